"""Load ha.cf and hbcore.yaml from text and return the result or the problems."""

from __future__ import annotations

from hbcore.admin.check.preflight import format_problems
from hbcore.config.cluster import ParsedFiles, assemble
from hbcore.config.parsers import ha_cf, haresources, hbcore_yaml
from hbcore.model.config import ClusterConfig, Problem, Severity

HA_CF = "node node1 node2\nmcast eth0 225.0.0.1 694 1 0\nping 10.0.0.254\n"  # times begin in line 4
LIGHT = "node1 10.0.0.1 httpd\n"


def read(times: str, yaml: str, groups: str = LIGHT) -> tuple[ClusterConfig | None, tuple[Problem, ...]]:
    """`yaml`: what follows the schema, from line 2 on."""
    ha, ha_problems = ha_cf.parse(HA_CF + times)
    lines, res_problems = haresources.parse(groups)
    said, yaml_problems = hbcore_yaml.parse("schema: 1\n" + yaml)
    config, crossed = assemble(ParsedFiles(ha, lines, said))
    return config, (*ha_problems, *res_problems, *yaml_problems, *crossed)


def accepted(times: str, yaml: str, groups: str = LIGHT) -> ClusterConfig:
    config, problems = read(times, yaml, groups)
    assert problems == ()
    assert config is not None
    return config


def told(times: str, yaml: str, groups: str = LIGHT) -> list[str]:
    _, problems = read(times, yaml, groups)
    return format_problems(p for p in problems if p.severity is Severity.ERROR)
