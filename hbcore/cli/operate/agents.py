"""The commands about what runs resources: output, agents.

Owns what they print, and that agents answers without hbcored too: haresources is written before it runs. Invariant:
with --json one JSON value and nothing else on standard output; a script's own words stand as it printed them. Must not
know where scripts are.
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Iterator

from hbcore.admin import name_matching
from hbcore.api.client.public import ConnectionTarget, ControlError, connect
from hbcore.api.client.transport import HostKeyPrompt
from hbcore.api.schema import AgentDetails, AgentParameter, OperationOutput
from hbcore.cli import render
from hbcore.cli.operate.status import put_json, put_lines
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbcore.messages.time_format import format_datetime


async def output(args: argparse.Namespace, target: ConnectionTarget, ask: HostKeyPrompt | None) -> int:
    """Exit 1 where nothing is kept."""
    async with connect(target, tool=args.tool, host_key_prompt=ask) as client:
        status = await client.get_status()
        group, resource = name_matching.resolve_resource(args.resource, args.group, status)
        found = await client.get_output(group, resource, args.operation)
    if args.json:
        put_json(found)
    elif not found:
        raise ControlError("output-none", resource=resource, node=status.node)
    else:
        put_lines([line for one in found for line in output_lines(one, one.node or status.node)])
    return 0 if found else 1


def output_lines(one: OperationOutput, node: str) -> Iterator[str]:
    code = "output-head" if one.exit is None else "output-head-exit"
    yield format_message(
        code, at=format_datetime(one.at), operation=one.operation, resource=one.resource, node=node,
        outcome=_(one.outcome), exit=one.exit, took=render.millis(one.took_ms),
    )  # fmt: skip
    yield from (f"  {line}" for line in one.lines or [one.said])


async def agents(args: argparse.Namespace, target: ConnectionTarget, ask: HostKeyPrompt | None) -> int:
    try:
        async with connect(target, tool=args.tool, host_key_prompt=ask) as client:
            if args.act is None:
                fencing = args.kind == "stonith"
                return _listed(args, await client.list_agents(None if fencing else args.kind, fencing=fencing))
            return _described(args, await client.describe_agent(args.agent))
    except ControlError as error:
        if error.code != "no-daemon" or args.socket:
            raise
    from hbcore.admin import offline_agents  # slow, and seldom needed

    sys.stderr.write(f"{args.tool}: {format_message('agents-here')}\n")
    if args.act is None:
        return _listed(args, await offline_agents.list_agents(args.kind))
    return _described(args, await offline_agents.describe_agent(args.agent))


def _listed(args: argparse.Namespace, found: list[str]) -> int:
    put_json(found) if args.json else put_lines(found)
    return 0


def _described(args: argparse.Namespace, found: AgentDetails) -> int:
    if args.json:
        put_json(found)
    else:
        put_lines(list(agent_lines(found)))
        if found.problem is not None:
            sys.stderr.write(f"{args.tool}: {found.problem.text}\n")
    return 0 if found.problem is None else 1


def agent_lines(found: AgentDetails) -> Iterator[str]:
    if found.path:
        yield format_message("agent-at", name=found.name, kind=found.kind or "-", path=found.path)
    if found.short:
        yield f"  {found.short}"
    yield from ["", *(f"  {line}".rstrip() for line in found.about)] if found.about else ()
    for required in (True, False):
        chosen = [p for p in found.parameters if p.required is required]
        yield from ["", format_message("agent-required" if required else "agent-optional")] if chosen else ()
        for parameter in chosen:
            yield from _parameter(parameter)


def _parameter(one: AgentParameter) -> Iterator[str]:
    code = "agent-parameter" if one.default is None else "agent-parameter-default"
    yield format_message(code, name=one.name, type=one.type, default=one.default)
    if text := one.about or one.short:
        yield f"      {text}"
