"""`hbctl group add | edit | remove | test`."""

from __future__ import annotations

from collections.abc import Sequence
from typing import Any, Literal

import click

from hbcore.api.requests.failover import RunFailoverTest
from hbcore.api.requests.group import AddGroup, EditGroup, GroupSettings, RemoveGroup, ResourceAddition
from hbcore.cli.changes import run_change
from hbcore.cli.command import (
    HbctlCommand,
    Invocation,
    argument,
    combine_decorators,
    command,
    confirmation_options,
    edit_options,
    option,
)
from hbcore.cli.passwords import fill_passwords
from hbcore.group_options import GROUP_OPTIONS
from hbcore.messages import format_message

_OPTION_ORDER = "hbctl.option_order"  # a key in `click.Context.meta`


def _split_names(ctx: click.Context, param: click.Parameter, values: Sequence[str]) -> list[str] | None:
    """Split the values of a repeatable option at commas and spaces. Return None if the option was not given."""
    return " ".join(values).replace(",", " ").split() if values else None


_GROUP_LIST: dict[str, Any] = {"metavar": "GROUP", "multiple": True, "callback": _split_names}
_settings_options = combine_decorators(
    option("--name", metavar="NAME", help="help-group-set-name"),
    option("--prefer", metavar="NODE", help="help-group-prefer"),
    option("--nodes", metavar="NODE,...", multiple=True, callback=_split_names, help="help-group-nodes"),
    option("--note", metavar="TEXT", help="help-group-note"),
    *(
        option(f"--{declared.name}", metavar="|".join(declared.forms), help=declared.help_code)
        for declared in GROUP_OPTIONS.values()
    ),
    option("--starts-after", help="help-group-starts-after", **_GROUP_LIST),
    option("--runs-with", help="help-group-runs-with", **_GROUP_LIST),
    option("--prefers-apart", help="help-group-prefers-apart", **_GROUP_LIST),
    option("--policy", metavar="RESOURCE:KEY=VALUE", multiple=True, help="help-group-policy"),
    option("--resource-check", metavar="RESOURCE KEY=VALUE", nargs=2, multiple=True, help="help-group-resource-check"),
    option("--check", metavar="NAME KEY=VALUE", nargs=2, multiple=True, help="help-group-set-check"),
    option("--force", is_flag=True, help="help-health-check-force"),
    option("--clone", type=click.Choice(("yes", "promotable", "no")), pacemaker_only=True, help="help-group-clone"),
    option("--meta", metavar="NAME=VALUE", multiple=True, pacemaker_only=True, help="help-meta"),
)


def _build_settings(**settings: Any) -> GroupSettings:
    lists: dict[str, Any] = {name: list(settings[name]) for name in ("policy", "resource_check", "check", "meta")}
    given = {key: settings.pop(key) for key in GROUP_OPTIONS}
    options = {key: value for key, value in given.items() if value is not None}
    return GroupSettings(**settings | lists, options=options)


@command
@argument("resources", metavar="RESOURCE...", nargs=-1, required=True, help="help-group-resource")
@_settings_options
@option("--servers", metavar="SERVER,...", multiple=True, callback=_split_names, help="help-group-servers")
@option("--storage-fencing", type=click.Choice(("yes", "no")), help="help-group-storage-fencing")
@edit_options
def add(
    invocation: Invocation,
    resources: Sequence[str],
    servers: list[str] | None,
    force: bool,
    storage_fencing: Literal["yes", "no"] | None,
    **settings: Any,
) -> int:
    request = AddGroup(
        resources=fill_passwords(resources),
        settings=_build_settings(**settings),
        servers=servers or [],
        force=force,
        storage_fencing=storage_fencing or "",
    )
    return run_change(invocation, request)


class _OrderedCommand(HbctlCommand):
    """A command that records the order of its options, which Click does not pass on."""

    def parse_args(self, ctx: click.Context, args: list[str]) -> list[str]:
        ctx.meta[_OPTION_ORDER] = [param.name for param in self.make_parser(ctx).parse_args(list(args))[2]]
        return super().parse_args(ctx, args)


def _record_option_order(plain: HbctlCommand) -> HbctlCommand:
    return _OrderedCommand(plain.name, callback=plain.callback, params=plain.params)


def _pair_additions(resources: Sequence[str], predecessors: Sequence[str]) -> list[ResourceAddition]:
    """Give each --after to the --add that precedes it."""
    ctx = click.get_current_context()
    remaining = iter(predecessors)
    after: list[str | None] = []
    for name in ctx.meta[_OPTION_ORDER]:
        if name == "added":
            after.append(None)
        elif name == "after" and after:
            after[-1] = next(remaining)
        elif name == "after":
            raise click.UsageError(format_message("usage-after"), ctx)
    return [ResourceAddition(resource=spec, after=n) for spec, n in zip(fill_passwords(resources), after, strict=True)]


@_record_option_order
@command
@argument("group", help="help-group-full-name")
@_settings_options
@option("--add", "added", metavar="RESOURCE", multiple=True, help="help-group-add-resource")
@option("--after", metavar="RESOURCE", multiple=True, help="help-group-after")
@option("--set", "replaced", metavar="OLD NEW", nargs=2, multiple=True, help="help-group-set")
@option("--drop", metavar="RESOURCE", multiple=True, help="help-group-remove-resource")
@option("--start-order", metavar="RESOURCE", multiple=True, help="help-group-start-order")
@edit_options
def edit(
    invocation: Invocation,
    *,
    group: str,
    added: Sequence[str],
    after: Sequence[str],
    replaced: Sequence[tuple[str, str]],
    drop: Sequence[str],
    start_order: Sequence[str],
    force: bool,
    **settings: Any,
) -> int:
    request = EditGroup(
        group=group,
        settings=_build_settings(**settings),
        drop=list(drop),
        add=_pair_additions(added, after),
        set=[(old, fill_passwords([new])[0]) for old, new in replaced],
        start_order=list(start_order),
        force=force,
    )
    return run_change(invocation, request)


@command
@argument("group", help="help-group-full-name")
@option("--keep-comments", is_flag=True, help="help-group-comments")
@edit_options
def remove(invocation: Invocation, group: str, keep_comments: bool) -> int:
    return run_change(invocation, RemoveGroup(group=group, keep_comments=keep_comments))


@command
@argument("group", help="help-group-full-name")
@option("--port", "ports", metavar="PORT", type=click.IntRange(1, 65535), multiple=True, help="help-group-test-port")
@confirmation_options
def test_failover(invocation: Invocation, group: str, ports: Sequence[int]) -> int:
    return run_change(invocation, RunFailoverTest(group=group, port=list(ports)))
