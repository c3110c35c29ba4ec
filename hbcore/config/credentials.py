"""Refuse the settings that would expose a credential, or do without one (docs/design/administration.md#secrets).

Every local user can read the arguments of every process (proc(5)), so a password must not become one. Each rule is a
refusal, because a program that has always read its password there must keep getting it until it is adapted.
"""

from __future__ import annotations

import shlex

from hbcore.config.parsers.params import takes_secrets
from hbcore.config.syntax.lines import ProblemReport
from hbcore.model.config import CheckKind, ClusterConfig, GroupDef, Problem, Resource
from hbcore.model.keys import AuthMethod, Keyring
from hbcore.redact import find_secrets, has_command_secret


def find_secret_arguments(config: ClusterConfig) -> tuple[Problem, ...]:
    """Refuse each resource, check, hook and `respawn` program that would have a password in its arguments."""
    ha_cf, haresources, yaml = map(ProblemReport, ("ha.cf", "haresources", "hbcore.yaml"))
    for respawn in config.respawn:
        if has_command_secret(respawn.argv):
            ha_cf.refuse(respawn.location.line, "secret-in-program", program=respawn.argv[0])
    for group in config.groups:
        for resource in (*group.resources, *group.disabled):
            _check_resource(resource, group, haresources)
        for hook in group.hooks:
            _check_command(hook.command, 0, yaml)
    for check in dict.fromkeys(check for group in config.groups for check in group.all_checks):
        if check.kind is CheckKind.RUN:
            _check_command(check.target, check.location.line, yaml)
    return (*ha_cf.finish(), *haresources.finish(), *yaml.finish())


def _check_resource(resource: Resource, group: GroupDef, report: ProblemReport) -> None:
    """OCF agents, including those behind heartbeat's wrappers, get their parameters in the environment."""
    if resource.filesystem is not None:
        if find_secrets(resource.mount_options):  # they are arguments of mount(8), whatever the agent
            report.refuse(group.location.line, "secret-in-mount-options", directory=resource.filesystem[1])
    elif takes_secrets(resource) and (resource.secrets != resource.environment_secrets or find_secrets(resource.args)):
        report.refuse(group.location.line, "secret-in-arguments", resource=resource.kind)


def _check_command(command: str, line: int, report: ProblemReport) -> None:
    if has_command_secret(argv := shlex.split(command)):
        report.refuse(line, "secret-in-command", program=argv[0])


def find_forgeable_keys(config: ClusterConfig, keys: Keyring | None) -> tuple[Problem, ...]:
    """Refuse `crc` and guessable keys unless all links are serial lines.

    That includes the keys that `auth` does not select, because a heartbeat may be signed with any.
    """
    report = ProblemReport("authkeys")
    if keys is not None and any(link.is_network for link in config.links):
        for key in keys.keys:
            if key.method is AuthMethod.CRC:
                report.refuse(0, "key-crc-network", id=key.id)
            elif key.is_guessable:
                report.refuse(0, "key-guessable", id=key.id)
    return report.finish()
