"""`hbctl resource logs` and `hbctl agent`: show the output of resource agents, and list or describe the agents.

`agent` also works without hbcored, because haresources is written before the first start. With --json, stdout has
exactly one JSON value, or one per batch with --follow. An agent's own output is not translated or reworded.
"""

from __future__ import annotations

import asyncio
from collections.abc import Awaitable, Callable, Iterator, Sequence
from contextlib import suppress
from fnmatch import fnmatchcase
from functools import partial
from typing import Literal, TypeVar, get_args

import click
from msgspec import Struct

from hbcore.admin import name_matching
from hbcore.api.client.connection import ApiClient, connect
from hbcore.api.client.journal import JournalFollower, describe_log_file
from hbcore.api.client.peer_sessions import resolve_node_target
from hbcore.api.errors import ControlError
from hbcore.api.requests.fence import DescribeFenceAgent, ListFenceAgents
from hbcore.api.schema.agents import (
    HOOKS_RESOURCE,
    MAX_JOURNAL_ENTRIES,
    AgentClass,
    AgentDetails,
    AgentParameter,
    JournalExcerpt,
    JournalParams,
    OperationOutput,
)
from hbcore.api.schema.base import Operation
from hbcore.api.schema.status import ClusterStatus
from hbcore.cli import render
from hbcore.cli.changes import run_query
from hbcore.cli.command import Invocation, argument, command, option
from hbcore.cli.output import EXIT_FAILURE, EXIT_NOT_PERMITTED, EXIT_OK, print_json, print_lines, print_notice
from hbcore.cli.prompts import get_host_key_prompt
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbcore.messages.time_format import format_datetime

T = TypeVar("T")
HOOK_EVENTS = ("active", "standby", "fault", "stop")
FOLLOW_INTERVAL_S = 1.0


class _Logs(Struct, frozen=True):
    status: ClusterStatus
    resource: str
    outputs: list[OperationOutput]
    journals: list[JournalExcerpt]
    follower: JournalFollower


@command
@argument("resource", help="help-output-resource")
@option("--group", metavar="GROUP", help="help-resource-group")
@option("--operation", type=click.Choice(get_args(Operation)), help="help-operation")
@option("--event", type=click.Choice(HOOK_EVENTS), help="help-output-event")
@option("--follow", "-f", is_flag=True, help="help-logs-follow")
def logs(
    invocation: Invocation,
    resource: str,
    group: str | None,
    operation: Operation | None,
    event: str | None,
    follow: bool,
) -> int:
    """Print the stored output of a resource's operations or of hooks, and a unit's journal. Fail if there is none."""

    async def fetch_logs(client: ApiClient) -> _Logs:
        status = await client.get_full_status()
        groups, name = _resolve_log_source(resource, group, status)
        outputs = [output for parent in groups for output in await client.get_output(parent, name, operation)]
        outputs = [output for output in outputs if event in (None, output.event)]
        follower = JournalFollower(groups[0] if groups else "", [name], partial(_fetch_remote_journal, invocation))
        wants_journal = follow or not (operation or event)
        journals = await follower.fetch(client, status) if wants_journal else []
        return _Logs(status, name, outputs, journals, follower)

    found = invocation.query_api(fetch_logs)
    if follow and not found.journals:
        raise ControlError("journal-none", resource=found.resource)
    if invocation.json:
        print_json({"operations": found.outputs, "journals": found.journals})
    else:
        _print_logs(found)
    has_logs = bool(found.outputs) or any(excerpt.entries for excerpt in found.journals)
    errors = [excerpt.error for excerpt in found.journals if excerpt.error is not None]
    if errors and errors[0].code == "role-too-low" and (follow or not has_logs):
        return EXIT_NOT_PERMITTED
    if follow:
        _follow_journals(invocation, found)
    return EXIT_OK if has_logs else EXIT_FAILURE


def _resolve_log_source(resource: str, group: str | None, status: ClusterStatus) -> tuple[list[str], str]:
    """Return the groups to query, and the resource's full name. Only hooks can be in several groups."""
    if resource != HOOKS_RESOURCE:
        parent, name = name_matching.resolve_resource(resource, group, status)
        return [parent], name
    if group:
        return [name_matching.resolve_cluster_group(group, status)], HOOKS_RESOURCE
    return [item.name for item in status.groups], HOOKS_RESOURCE


async def _fetch_remote_journal(invocation: Invocation, params: JournalParams) -> JournalExcerpt:
    target = invocation.target
    if target is None or target.is_local:
        raise ControlError("journal-other-node", node=params.node)
    route = resolve_node_target(params.node, target)
    async with connect(route, tool=invocation.tool, host_key_prompt=get_host_key_prompt()) as client:
        return await client.get_journal(params)


def _print_logs(found: _Logs) -> None:
    """Print the outputs and journals, or raise ControlError if there are none."""
    if not found.outputs and not found.journals:
        code = "output-unsupported" if found.status.is_pacemaker else "output-none"
        raise ControlError(code, resource=found.resource)
    node = found.status.node
    print_lines([line for output in found.outputs for line in format_output(output, output.node or node)])
    _print_journals(found.journals)
    for hint in filter(None, map(describe_log_file, found.journals)):
        print_notice(hint)


def _follow_journals(invocation: Invocation, found: _Logs) -> None:
    """Print new journal entries until interrupted, from whichever node the resource moves to."""
    reported = {excerpt.error.text for excerpt in found.journals if excerpt.error is not None}

    async def poll(client: ApiClient) -> None:
        nonlocal reported
        while True:
            excerpts = await found.follower.fetch(client, await client.get_full_status())
            news = [item for item in excerpts if item.entries or (item.error and item.error.text not in reported)]
            reported = {excerpt.error.text for excerpt in excerpts if excerpt.error is not None}
            if invocation.json and news:
                print_json({"operations": [], "journals": news})
            elif news:
                _print_journals(news)
            if all(len(excerpt.entries) < MAX_JOURNAL_ENTRIES for excerpt in excerpts):
                await asyncio.sleep(FOLLOW_INTERVAL_S)

    invocation.query_api(poll)


def _print_journals(excerpts: Sequence[JournalExcerpt]) -> None:
    """Print the entries of all nodes in time order, in the format of journalctl, and what is missing."""
    entries = [(entry, excerpt.node) for excerpt in excerpts for entry in excerpt.entries]
    entries.sort(key=lambda item: item[0].at)
    print_lines([f"{format_datetime(entry.at)}  {node}  {entry.source}: {entry.text}" for entry, node in entries])
    for excerpt in excerpts:
        if excerpt.error is not None:
            print_notice(excerpt.error.text)
        elif not excerpt.cursor:
            print_notice(format_message("journal-empty", resource=excerpt.resource, node=excerpt.node))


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


@command
@argument("pattern", required=False, default="", help="help-agent-pattern")
@option("--class", "kind", type=click.Choice([*get_args(AgentClass), "stonith"]), help="help-class")
def list_agents(invocation: Invocation, pattern: str, kind: AgentClass | Literal["stonith"] | None) -> int:
    async def list_locally() -> list[str]:
        from hbcore.admin import offline_agents  # slow to import and rarely needed

        return await offline_agents.list_agents(kind)

    if kind == "stonith":
        names = _list_fence_agents(invocation)
    else:
        names = _query_agents(invocation, lambda client: client.list_agents(kind), list_locally)
    names = [name for name in names if fnmatchcase(name.lower(), f"*{pattern.lower()}*")]
    print_json(names) if invocation.json else print_lines(names)
    if pattern and not names and not invocation.json:
        print_notice(format_message("agents-no-match", pattern=pattern))
    return EXIT_OK


@command
@argument("name", metavar="AGENT", help="help-agent-name")
def show(invocation: Invocation, name: str) -> int:
    async def describe_locally() -> AgentDetails:
        from hbcore.admin import offline_agents

        return await offline_agents.describe_agent(name)

    if name.startswith("fence_"):
        agent = run_query(invocation, DescribeFenceAgent(agent=name))
    else:
        agent = _query_agents(invocation, lambda client: client.describe_agent(name), describe_locally)
    if invocation.json:
        print_json(agent)
    else:
        print_lines(_format_agent(agent))
        if agent.problem is not None:
            print_notice(f"{invocation.tool}: {agent.problem.text}")
    return EXIT_OK if agent.problem is None else EXIT_FAILURE


def _list_fence_agents(invocation: Invocation) -> list[str]:
    """Return the names under which a running Pacemaker knows the agents, or else those for `hbctl fence add`."""
    with suppress(ControlError):  # the second query needs no daemon, and reports any other problem
        if names := invocation.query_api(lambda client: client.list_agents(fencing=True)):
            return names
    return [agent.name for agent in run_query(invocation, ListFenceAgents())]


def _query_agents(
    invocation: Invocation, ask_daemon: Callable[[ApiClient], Awaitable[T]], inspect: Callable[[], Awaitable[T]]
) -> T:
    """Return the daemon's answer or, if none runs on this host, the result of inspecting the agents directly."""
    try:
        return invocation.query_api(ask_daemon)
    except ControlError as error:
        if error.code != "no-daemon" or invocation.socket or invocation.host:
            raise
    print_notice(f"{invocation.tool}: {format_message('agents-local')}")
    return invocation.run_until_interrupted(inspect())


def _format_agent(agent: AgentDetails) -> Iterator[str]:
    """Yield an agent's path, description and parameters, the required ones first."""
    if agent.path:
        yield format_message("agent-header", name=agent.name, kind=agent.kind or "-", path=agent.path)
    if agent.summary:
        yield f"  {agent.summary}"
    yield from ["", *(f"  {line}".rstrip() for line in agent.description)] if agent.description else ()
    for required in (True, False):
        parameters = [p for p in agent.parameters if p.required is required]
        if parameters:
            yield ""
            yield format_message("agent-required" if required else "agent-optional")
        for parameter in parameters:
            yield from _format_parameter(parameter)


def _format_parameter(parameter: AgentParameter) -> Iterator[str]:
    code = "agent-parameter" if parameter.default is None else "agent-parameter-default"
    yield format_message(code, name=parameter.name, type=parameter.type, default=parameter.default)
    if text := parameter.description or parameter.summary:
        yield f"      {text}"
