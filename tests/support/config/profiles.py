"""Load ha.cf and hbcore.yaml from text and return the result or the problems."""

from __future__ import annotations

from hbcore.admin.check.preflight import format_problems
from hbcore.config.cluster import ParsedFiles, build_draft, is_valid
from hbcore.config.parsers import ha_cf, haresources, hbcore_yaml
from hbcore.model.config import ClusterConfig, Problem, Severity

HA_CF = "node node1 node2\nmcast eth0 225.0.0.1 694 1 0\nping 10.0.0.254\n"
HARESOURCES = "node1 10.0.0.1 httpd\n"


def parse_config(timing: str, yaml: str, groups: str = HARESOURCES) -> tuple[ClusterConfig | None, tuple[Problem, ...]]:
    """Parse a two-node configuration, and return it (or None) with its problems.

    Args:
        timing: Appended to `HA_CF`, so it starts on line 4.
        yaml: The text of hbcore.yaml after the schema line, so it starts on line 2.
        groups: The text of haresources.
    """
    parsed_ha_cf, ha_problems = ha_cf.parse(HA_CF + timing)
    lines, res_problems = haresources.parse(groups)
    parsed_yaml, yaml_problems = hbcore_yaml.parse("schema: 1\n" + yaml)
    config, cross_problems = assemble(ParsedFiles(parsed_ha_cf, lines, parsed_yaml))
    return config, (*ha_problems, *res_problems, *yaml_problems, *cross_problems)


def parse_valid(timing: str, yaml: str, groups: str = HARESOURCES) -> ClusterConfig:
    config, problems = parse_config(timing, yaml, groups)
    assert problems == ()
    assert config is not None
    return config


def config_errors(timing: str, yaml: str, groups: str = HARESOURCES) -> list[str]:
    _, problems = parse_config(timing, yaml, groups)
    return format_problems(p for p in problems if p.severity is Severity.ERROR)


def assemble(parsed: ParsedFiles, node: str | None = None) -> tuple[ClusterConfig | None, tuple[Problem, ...]]:
    """Like `build_draft`, but with None in place of an invalid configuration."""
    draft, problems = build_draft(parsed, node)
    return (draft if is_valid(draft, problems) else None), problems
