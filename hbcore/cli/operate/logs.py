"""`hbctl group logs` and `hbctl resource logs`: show the output of agents, and the logs of their services.

With --json, stdout has exactly one JSON value, or one per batch with --follow. A service's own output is not translated
or reworded.
"""

from __future__ import annotations

import asyncio
from collections.abc import Callable, Iterator, Sequence
from functools import partial
from typing import get_args

import click
from msgspec import Struct

from hbcore.admin import name_matching
from hbcore.api.analysis.log_causes import LogLine, find_cause, get_log_name, list_failures
from hbcore.api.client.connection import ApiClient, connect
from hbcore.api.client.journal import (
    MAX_EVENTS,
    JournalFollower,
    has_more,
    iter_log_notes,
    list_log_lines,
    list_log_nodes,
    list_output_lines,
)
from hbcore.api.client.peer_sessions import resolve_node_target
from hbcore.api.errors import ControlError
from hbcore.api.schema.agents import HOOKS_RESOURCE, JournalExcerpt, JournalParams, OperationOutput
from hbcore.api.schema.base import Operation
from hbcore.api.schema.status import ClusterStatus
from hbcore.cli import render
from hbcore.cli.command import Invocation, argument, command, option
from hbcore.cli.output import EXIT_FAILURE, EXIT_NOT_PERMITTED, EXIT_OK, print_json, print_lines, print_notice
from hbcore.cli.prompts import get_host_key_prompt
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbcore.messages.time_format import format_datetime

HOOK_EVENTS = ("active", "standby", "fault", "stop")
FOLLOW_INTERVAL_S = 1.0


class _Selection(Struct, frozen=True):
    """What a command shows.

    Attributes:
        name: The name of the resource or group, for messages.
        groups: The IDs of the groups. Only hooks can be in several.
        with_checks: Include the services that the group only checks.
        node: The only node to show; "" for those where the group has failed and where it runs.
    """

    name: str
    groups: list[str]
    resources: list[str]
    with_checks: bool = False
    node: str = ""


@command
@argument("group", help="help-group-name")
@option("--node", metavar="NODE", help="help-logs-node")
@option("--follow", "-f", is_flag=True, help="help-logs-follow")
def show_group_logs(invocation: Invocation, group: str, node: str | None, follow: bool) -> int:
    def select(status: ClusterStatus) -> _Selection:
        found = status.find_group(name_matching.resolve_cluster_group(group, status))
        assert found is not None
        resources = [*dict.fromkeys(get_log_name(found, item) for item in found.resources), HOOKS_RESOURCE]
        only = name_matching.resolve_name("node", node, [item.name for item in status.nodes]) if node else ""
        return _Selection(found.display_name, [found.name], resources, with_checks=True, node=only)

    return _show_logs(invocation, select, follow=follow)


@command
@argument("resource", help="help-output-resource")
@option("--group", metavar="GROUP", help="help-resource-group")
@option("--operation", type=click.Choice(get_args(Operation)), help="help-operation")
@option("--event", type=click.Choice(HOOK_EVENTS), help="help-output-event")
@option("--follow", "-f", is_flag=True, help="help-logs-follow")
def show_resource_logs(
    invocation: Invocation,
    resource: str,
    group: str | None,
    operation: Operation | None,
    event: str | None,
    follow: bool,
) -> int:
    def select(status: ClusterStatus) -> _Selection:
        if resource != HOOKS_RESOURCE:
            parent, name = name_matching.resolve_resource(resource, group, status)
            return _Selection(name, [parent], [name])
        groups = [name_matching.resolve_cluster_group(group, status)] if group else list(status.display_names)
        return _Selection(HOOKS_RESOURCE, groups, [HOOKS_RESOURCE])

    return _show_logs(invocation, select, operation, event, follow=follow)


class _Reader:
    """Reads the service logs of a selection, from whichever node the group moves to."""

    def __init__(self, invocation: Invocation, status: ClusterStatus, selection: _Selection) -> None:
        self._selection = selection
        self._group = "".join(selection.groups[:1])
        group = status.find_group(self._group)
        members = [item for item in group.resources if item.name in selection.resources] if group else []
        self._resources = {*selection.resources, *(get_log_name(group, item) for item in members if group)}
        ask_node = partial(_fetch_remote_journal, invocation, status)
        self._follower = JournalFollower(self._group, self._resources, ask_node, with_checks=selection.with_checks)

    async def fetch(
        self, client: ApiClient, status: ClusterStatus, outputs: Sequence[OperationOutput] = ()
    ) -> tuple[list[JournalExcerpt], LogLine | None]:
        """Return the new entries, and the line among them and `outputs` that most likely explains the last failure."""
        if (group := status.find_group(self._group)) is None:
            return [], None
        only = self._selection.node
        events = await client.get_events(limit=MAX_EVENTS, group=group.name)
        failures = list_failures(status, events, group, self._resources, with_checks=self._selection.with_checks)
        failures = [failure for failure in failures if only in ("", failure.node)]
        nodes = [only] if only else list_log_nodes(status, events, group, failures)
        excerpts = await self._follower.fetch(client, status, nodes, failures)
        lines = [*list_log_lines(excerpts), *(line for output in outputs for line in list_output_lines(output))]
        return excerpts, find_cause(sorted(lines, key=lambda line: line.at), failures[0]) if failures else None


def _show_logs(
    invocation: Invocation,
    select: Callable[[ClusterStatus], _Selection],
    operation: Operation | None = None,
    event: str | None = None,
    *,
    follow: bool,
) -> int:
    """Print the stored output of operations, and the services' logs. Fail if there is none."""

    async def show(client: ApiClient) -> int:
        status = await client.get_full_status()
        selection = select(status)
        outputs = [
            output
            for group in selection.groups
            for name in selection.resources
            for output in await client.get_output(group, name, operation)
            if event in (None, output.event) and selection.node in ("", output.node)
        ]
        reader = _Reader(invocation, status, selection)
        wants_logs = follow or not (operation or event)
        excerpts, cause = await reader.fetch(client, status, outputs) if wants_logs else ([], None)
        if follow and not excerpts:
            raise ControlError("journal-none", resource=selection.name)
        if invocation.json:
            print_json({"operations": outputs, "journals": excerpts, "cause": cause and _describe_cause(cause)})
        elif not outputs and not excerpts:
            raise ControlError("output-unsupported" if status.is_pacemaker else "output-none", resource=selection.name)
        else:
            print_lines([line for output in outputs for line in format_output(output, output.node or status.node)])
            _print_excerpts(excerpts, set())
            if cause is not None:
                print_notice(format_message("logs-cause-line", line=_format_line(cause)))
        has_logs = bool(outputs or list_log_lines(excerpts))
        errors = [excerpt.error for excerpt in excerpts if excerpt.error is not None]
        if errors and errors[0].code == "role-too-low" and (follow or not has_logs):
            return EXIT_NOT_PERMITTED
        if follow:
            await _follow(invocation, client, reader, _collect_notes(excerpts))
        return EXIT_OK if has_logs else EXIT_FAILURE

    return invocation.query_api(show)


async def _follow(invocation: Invocation, client: ApiClient, reader: _Reader, reported: set[str]) -> None:
    """Print new entries until interrupted. `reported` has the notes that need not be repeated."""
    while True:
        excerpts, __ = await reader.fetch(client, await client.get_full_status())
        news = [item for item in excerpts if list_log_lines([item]) or _collect_notes([item]) - reported]
        if invocation.json and news:
            print_json({"operations": [], "journals": news, "cause": None})
        elif news:
            _print_excerpts(news, reported)
        reported = _collect_notes(excerpts)
        if not any(map(has_more, excerpts)):
            await asyncio.sleep(FOLLOW_INTERVAL_S)


async def _fetch_remote_journal(invocation: Invocation, status: ClusterStatus, params: JournalParams) -> JournalExcerpt:
    target = invocation.target
    if target is None or target.is_local:
        raise ControlError("journal-other-node", node=params.node)
    route = resolve_node_target(params.node, target)
    async with connect(route, tool=invocation.tool, host_key_prompt=get_host_key_prompt(), member_of=status) as client:
        return await client.get_journal(params)


def _collect_notes(excerpts: Sequence[JournalExcerpt]) -> set[str]:
    return {text for excerpt in excerpts for text, __ in iter_log_notes(excerpt)}


def _describe_cause(line: LogLine) -> dict[str, object]:
    return {"at": line.at, "node": line.node, "source": line.source, "text": line.text}


def _format_line(line: LogLine) -> str:
    return f"{format_datetime(line.at)}  {line.node}  {line.source}: {line.text}"


def _print_excerpts(excerpts: Sequence[JournalExcerpt], reported: set[str]) -> None:
    """Print the entries of all nodes in time order, in the format of journalctl, and what is missing."""
    print_lines([_format_line(line) for line in list_log_lines(excerpts)])
    for note in sorted(_collect_notes(excerpts) - reported):
        print_notice(note)


def format_output(output: OperationOutput, node: str) -> Iterator[str]:
    """Yield a header for one operation, followed by the agent's output."""
    code = "output-header" if output.exit_code is None else "output-header-exit"
    yield format_message(
        code,
        at=format_datetime(output.at),
        operation=output.event or output.operation,
        resource=output.resource,
        node=node,
        outcome=_(output.outcome),
        exit=output.exit_code,
        duration=render.format_ms(output.duration_ms),
    )
    is_hook = bool(output.event)  # only the detail names its command
    yield from (
        f"  {line}" for line in ([output.detail, *output.lines] if is_hook else output.lines or [output.detail])
    )
