"""`hbctl resource check` and `hbctl group check`."""

from __future__ import annotations

from typing import Any, Literal

import click

from hbcore.api.requests.health_check import CheckSettings, SetGroupCheck, SetResourceCheck
from hbcore.cli.changes import run_change
from hbcore.cli.command import Invocation, argument, combine_decorators, command, edit_options, option

_check_options = combine_decorators(
    option("--http", metavar="URL", help="help-health-check-http"),
    option("--tcp", metavar="[HOST:]PORT", help="help-health-check-tcp"),
    option("--run", metavar="COMMAND", help="help-health-check-run"),
    option("--systemd", metavar="UNIT", help="help-health-check-systemd"),
    option("--link", metavar="INTERFACE", help="help-health-check-link"),
    option("--interval", metavar="DURATION", help="help-health-check-interval"),
    option("--timeout", metavar="DURATION", help="help-health-check-timeout"),
    option("--fall", metavar="N", type=int, help="help-health-check-fall"),
    option("--rise", metavar="N", type=int, help="help-health-check-rise"),
    option("--user", metavar="USER", help="help-health-check-user"),
    option("--leader", metavar="true|false", type=click.Choice(("true", "false", "")), help="help-health-check-leader"),
    option("--patroni", metavar="URL", help="help-health-check-patroni"),
    option("--password-file", metavar="FILE", help="help-health-check-password-file"),
    option("--ca", metavar="FILE", help="help-health-check-ca"),
    option("--cert", metavar="FILE", help="help-health-check-cert"),
    option("--remove", is_flag=True, help="help-health-check-remove"),
    option("--force", is_flag=True, help="help-health-check-force"),
)


@command
@argument("resource", help="help-resource-full-name")
@_check_options
@option("--group", metavar="GROUP", help="help-resource-of-group")
@edit_options
def resource_check(
    invocation: Invocation, resource: str, group: str | None, *, remove: bool, force: bool, **check: Any
) -> int:
    request = SetResourceCheck(resource=resource, group=group, check=CheckSettings(**check), remove=remove, force=force)
    return run_change(invocation, request)


@command
@argument("group", help="help-group-full-name")
@_check_options
@option("--name", metavar="NAME", help="help-health-check-name")
@option("--all-fail", type=click.Choice(("keep", "stop")), help="help-group-all-fail")
@edit_options
def group_check(
    invocation: Invocation,
    *,
    group: str,
    name: str | None,
    all_fail: Literal["keep", "stop"] | None,
    remove: bool,
    force: bool,
    **check: Any,
) -> int:
    request = SetGroupCheck(
        group=group, name=name, check=CheckSettings(**check), all_fail=all_fail, remove=remove, force=force
    )
    return run_change(invocation, request)
