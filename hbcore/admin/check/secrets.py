"""Check that this host can read its secret files, and that no password is exposed to a witness."""

from __future__ import annotations

import contextlib
import os
from collections.abc import Iterator
from pathlib import Path

import yaml
from msgspec.structs import replace

from hbcore.agents.exit_status import AgentClass
from hbcore.agents.lookup import LDIRECTORD, AgentPaths, ResolvedAgent, find_agent
from hbcore.config.load import HBCORE_YAML, LDIRECTORD_CF, load_tunnel_credential, parse_draft, read_config_file
from hbcore.config.parsers import haresources, hbcore_yaml
from hbcore.config.parsers.alert_targets import URL
from hbcore.config.syntax.lines import ProblemReport
from hbcore.config.syntax.yaml_tree import FileLoader
from hbcore.file_text import decode_text, encode_text
from hbcore.host.storage.config_versions import VERSIONED_FILES, FileContents
from hbcore.host.storage.secret_files import read_secret
from hbcore.model.config import ClusterConfig, Problem, Severity
from hbcore.pasted_text import find_in_value
from hbcore.paths import TUNNEL_KEY
from hbcore.redact import find_secrets, mask_config_line

EXPOSURE_CODES = (
    "witness-sees-password",
    "witness-sees-command",
    "witness-sees-alert-url",
    "witness-sees-lvs-password",
)


def find_unusable_files(config: ClusterConfig, config_dir: Path, node: str) -> tuple[Problem, ...]:
    """Warn about the secret files that `node`, which is this host, needs but cannot use, or that seem to be pasted.

    These are not errors, because a running hbcored raises an alarm, and fetches a missing shared secret from a peer.
    """
    findings = ProblemReport(HBCORE_YAML)
    for path in config.list_secret_files(node):
        try:
            secret = read_secret(config_dir / path)
        except OSError as error:
            findings.warning(0, "secret-file-unusable", path=config_dir / path, reason=error.strerror or "")
            continue
        if secret != secret.strip() or find_in_value(secret):  # only a warning, as a password may contain anything
            findings.warning(0, "secret-file-pasted", path=config_dir / path)
    return findings.finish()


def check_credential(config: ClusterConfig, config_dir: Path, node: str) -> tuple[Problem, ...]:
    """Warn if the tunnel credential of `node`, which is this host, is unusable or does not fit its role.

    Having none is only a note, because heartbeat's three files suffice for failover.
    """
    credential = load_tunnel_credential(config_dir)
    findings = ProblemReport(TUNNEL_KEY)
    if node in config.witnesses and os.path.lexists(config_dir / TUNNEL_KEY):
        findings.warning(0, "tunnel-key-on-witness", node=node)
    elif node not in config.witnesses and credential.bundle:
        findings.warning(0, "tunnel-key-missing", node=node)
    elif not (credential.keys or credential.bundle or credential.problems):
        findings.note(0, "tunnel-credential-absent")
    return (*findings.finish(), *(replace(problem, severity=Severity.WARNING) for problem in credential.problems))


def list_director_files(config: ClusterConfig, config_dir: Path) -> Iterator[Path]:
    """Yield the files of `ldirectord` resources. They hold the passwords of checks, and may have any name."""
    for resource in (resource for group in config.groups for resource in (*group.resources, *group.disabled)):
        if resource.kind == LDIRECTORD:
            agent = find_agent(resource, AgentPaths(config_dir))
            if isinstance(agent, ResolvedAgent) and agent.kind is AgentClass.DIRECTOR:
                yield agent.path


def find_witness_leaks(files: FileContents) -> tuple[Problem, ...]:
    """If the cluster has a witness, return an error for each secret that is written out in the shared files.

    A witness stores these files unchanged, because the nodes compare their digests.
    """
    config = parse_draft(files)
    if not config.witnesses:
        return ()
    witness = config.witnesses[0]
    reports = {name: ProblemReport(name) for name in VERSIONED_FILES}
    for program in config.respawn:
        if find_secrets(program.argv):
            reports["ha.cf"].error(program.location.line, "witness-sees-command", node=witness)
    for file, line, name in dict.fromkeys(_locate_plain_secrets(files)):
        reports[file].error(line, "witness-sees-password", node=witness, resource=name)
    for target in config.alerts:
        if URL.fullmatch(target.to):
            reports[HBCORE_YAML].error(target.location.line, "witness-sees-alert-url", node=witness)
    reported = {problem.location.line for problem in reports[HBCORE_YAML].finish()}
    for line in set(_locate_embedded_secrets(decode_text(files.get(HBCORE_YAML)))) - reported:
        reports[HBCORE_YAML].error(line, "witness-sees-command", node=witness)
    for line, text in enumerate(decode_text(files.get(LDIRECTORD_CF)).split("\n"), 1):
        if not text.lstrip().startswith("#") and mask_config_line(text) != text:
            reports[LDIRECTORD_CF].error(line, "witness-sees-lvs-password", node=witness)
    return tuple(problem for report in reports.values() for problem in report.finish())


def read_files(config_dir: Path) -> dict[str, bytes | None]:
    """Return the configuration files other than the keys. One that cannot be read is empty."""
    texts = {name: read_config_file(config_dir, name, []) or "" for name in VERSIONED_FILES}
    return {name: encode_text(text) for name, text in texts.items()}


def _locate_embedded_secrets(text: str) -> Iterator[int]:
    """Yield the line of each YAML value that contains a secret, such as a hook's command or a check's URL."""
    with contextlib.suppress(yaml.YAMLError):  # the parser reports it
        for token in yaml.scan(text, FileLoader):
            if isinstance(token, yaml.ScalarToken) and token.start_mark and find_secrets(token.value.split()):
                yield token.start_mark.line + 1


def _locate_plain_secrets(files: FileContents) -> Iterator[tuple[str, int, str]]:
    """Yield the file, the line and the resource's name for each secret that is written out."""
    for group in haresources.parse(decode_text(files.get("haresources")))[0]:
        for resource, line in zip(group.resources, group.resource_lines, strict=True):
            if find_secrets(resource.args):
                yield "haresources", line, resource.name
    for options in hbcore_yaml.parse(decode_text(files.get(HBCORE_YAML)))[0].groups:
        for entry in options.policies:
            for parameter in entry.params:
                if not parameter.from_file and find_secrets([f"{parameter.key}={parameter.value}"]):
                    yield HBCORE_YAML, parameter.line, entry.resource
