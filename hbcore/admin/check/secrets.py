"""Check that this host can read its secret files, and that no password is exposed to other users."""

from __future__ import annotations

import contextlib
import os
import stat
from collections.abc import Iterator
from pathlib import Path

from msgspec.structs import replace

from hbcore.config.load import HBCORE_YAML, load_tunnel_credential, read_config_file
from hbcore.config.parsers import haresources, hbcore_yaml
from hbcore.config.syntax.lines import ProblemReport
from hbcore.host.storage.secret_files import read_secret
from hbcore.model.config import ClusterConfig, Problem, Severity
from hbcore.model.keys import TUNNEL_KEY
from hbcore.redact import find_secrets


def find_unusable_files(config: ClusterConfig, config_dir: Path, node: str) -> tuple[Problem, ...]:
    """Warn about the secret files that `node`, which is this host, needs but cannot use.

    These are not errors, because a running hbcored raises an alarm, and fetches a missing shared secret from a peer.
    """
    findings = ProblemReport(HBCORE_YAML)
    for path in config.list_secret_files(node):
        try:
            read_secret(config_dir / path)
        except OSError as error:
            findings.warning(0, "secret-file-unusable", path=config_dir / path, reason=error.strerror or "")
    return findings.finish()


def check_credential(config: ClusterConfig, config_dir: Path, node: str) -> tuple[Problem, ...]:
    """Warn if the tunnel credential of `node`, which is this host, is unusable or does not fit its role.

    Having none is no problem: heartbeat's three files are a complete configuration.
    """
    credential = load_tunnel_credential(config_dir)
    findings = ProblemReport(TUNNEL_KEY)
    if node in config.witnesses and os.path.lexists(config_dir / TUNNEL_KEY):
        findings.warning(0, "tunnel-key-on-witness", node=node)
    elif node not in config.witnesses and credential.bundle:
        findings.warning(0, "tunnel-key-missing", node=node)
    return (*findings.finish(), *(replace(problem, severity=Severity.WARNING) for problem in credential.problems))


def find_exposed_secrets(config: ClusterConfig, config_dir: Path) -> tuple[Problem, ...]:
    """Warn about passwords in world-readable files, and about those that a script receives on its command line."""
    resources = [(group, resource) for group in config.groups for resource in (*group.resources, *group.disabled)]
    reports = {name: ProblemReport(name) for name in ("haresources", HBCORE_YAML)}
    for group, resource in resources:
        if resource.secrets and resource.agent != "ocf":
            reports["haresources"].warning(group.location.line, "secret-in-arguments", resource=resource.name)
    if any(find_secrets(resource.args) for _, resource in resources):
        for file, line, name in dict.fromkeys(_locate_plain_secrets(config_dir)):
            with contextlib.suppress(OSError):
                if (config_dir / file).stat().st_mode & stat.S_IROTH:
                    reports[file].warning(line, "secret-readable", resource=name, path=config_dir / file)
    return tuple(problem for report in reports.values() for problem in report.finish())


def _locate_plain_secrets(config_dir: Path) -> Iterator[tuple[str, int, str]]:
    """Yield the file, the line and the resource's name for each secret that is written out."""
    for group in haresources.parse(read_config_file(config_dir, "haresources", []) or "")[0]:
        for resource, line in zip(group.resources, group.resource_lines, strict=True):
            if find_secrets(resource.args):
                yield "haresources", line, resource.name
    for options in hbcore_yaml.parse(read_config_file(config_dir, HBCORE_YAML, []) or "")[0].groups:
        for entry in options.policies:
            for parameter in entry.params:
                if find_secrets([f"{parameter.key}={parameter.value}"]):
                    yield HBCORE_YAML, parameter.line, entry.resource
