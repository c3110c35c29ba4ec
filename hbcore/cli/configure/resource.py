"""`hbctl resource add | edit | remove | disable | enable`."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any

import click

from hbcore.api.requests.resource import (
    AddResource,
    DisableResource,
    EditResource,
    EnableResource,
    PolicySettings,
    RemoveResource,
)
from hbcore.cli.changes import run_change
from hbcore.cli.command import Invocation, argument, combine_decorators, command, edit_options, option
from hbcore.cli.passwords import fill_passwords, parse_params
from hbcore.messages import format_message

_policy_options = combine_decorators(
    option("--monitor-interval", metavar="DURATION", help="help-resource-monitor-interval"),
    option("--monitor-timeout", metavar="DURATION", help="help-resource-monitor-timeout"),
    option("--start-timeout", metavar="DURATION", help="help-resource-start-timeout"),
    option("--stop-timeout", metavar="DURATION", help="help-resource-stop-timeout"),
    option("--on-fail", metavar="restart|move|ignore", help="help-resource-on-fail"),
    option("--restarts", metavar="N", help="help-resource-restarts"),
    option("--failure-timeout", metavar="DURATION", help="help-resource-failure-timeout"),
    option("--settle", metavar="DURATION", help="help-resource-settle"),
    option("--kill-after", metavar="DURATION", help="help-resource-kill-after"),
    option("--has-status", metavar="true|false", help="help-resource-has-status"),
    option("--per-node", metavar="true|false", help="help-resource-per-node"),
    option("--promote-timeout", metavar="DURATION", pacemaker_only=True, help="help-resource-promote-timeout"),
    option("--demote-timeout", metavar="DURATION", pacemaker_only=True, help="help-resource-demote-timeout"),
    option(
        "--promoted-monitor-interval",
        metavar="DURATION",
        pacemaker_only=True,
        help="help-resource-promoted-monitor-interval",
    ),
    option("--meta", metavar="NAME=VALUE", multiple=True, pacemaker_only=True, help="help-meta"),
)


def _build_policy(meta: Sequence[str], **policy: str | None) -> PolicySettings:
    return PolicySettings(**policy, meta=list(meta))


@command
@argument("group", help="help-group-full-name")
@argument("resource", help="help-group-resource")
@argument("params", metavar="[NAME=VALUE]...", nargs=-1, help="help-resource-params")
@option("--after", metavar="RESOURCE", help="help-resource-after")
@option("--exclusive", metavar="true|false", help="help-group-exclusive")
@_policy_options
@edit_options
def add(
    invocation: Invocation,
    *,
    group: str,
    resource: str,
    params: Sequence[str],
    after: str | None,
    exclusive: str | None,
    **policy: Any,
) -> int:
    request = AddResource(
        group=group,
        resource=fill_passwords([resource])[0],
        params=parse_params(params),
        after=after,
        policy=_build_policy(**policy),
        exclusive=exclusive,
    )
    return run_change(invocation, request)


@command
@argument("resource", help="help-resource-full-name")
@argument("params", metavar="[NAME=VALUE]...", nargs=-1, help="help-resource-params")
@option("--group", metavar="GROUP", help="help-resource-of-group")
@_policy_options
@edit_options
def edit(invocation: Invocation, resource: str, params: Sequence[str], group: str | None, **policy: Any) -> int:
    if not params and _build_policy(**policy) == PolicySettings():
        raise click.UsageError(format_message("usage-resource-edit"), click.get_current_context())
    request = EditResource(resource=resource, params=parse_params(params), group=group, policy=_build_policy(**policy))
    return run_change(invocation, request)


@command
@argument("resource", help="help-resource-full-name")
@option("--group", metavar="GROUP", help="help-resource-of-group")
@edit_options
def remove(invocation: Invocation, resource: str, group: str | None) -> int:
    return run_change(invocation, RemoveResource(resource=resource, group=group))


@command
@argument("resource", help="help-resource-full-name")
@option("--group", metavar="GROUP", help="help-resource-of-group")
@edit_options
def disable(invocation: Invocation, resource: str, group: str | None) -> int:
    return run_change(invocation, DisableResource(resource=resource, group=group))


@command
@argument("resource", help="help-resource-full-name")
@option("--group", metavar="GROUP", help="help-resource-of-group")
@edit_options
def enable(invocation: Invocation, resource: str, group: str | None) -> int:
    return run_change(invocation, EnableResource(resource=resource, group=group))
