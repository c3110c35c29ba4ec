"""`hbctl output` and `hbctl agents`: show the output of resource agents, and list or describe the agents.

`agents` also works without hbcored, because haresources is written before the first start. With --json, stdout has
exactly one JSON value. An agent's own output is not translated or reworded.
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Iterator

from hbcore.admin import name_matching
from hbcore.api.client.public import ConnectionTarget, ControlError, connect
from hbcore.api.client.transport import HostKeyPrompt
from hbcore.api.schema import HOOKS_RESOURCE, AgentDetails, AgentParameter, OperationOutput
from hbcore.cli import render
from hbcore.cli.output import print_json, print_lines
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbcore.messages.time_format import format_datetime


async def run_output(args: argparse.Namespace, target: ConnectionTarget, host_key_prompt: HostKeyPrompt | None) -> int:
    """Print the stored output of a resource's operations, or of hooks, and return 0.

    If there is none, return 1 with --json, and otherwise raise ControlError.
    """
    async with connect(target, tool=args.tool, host_key_prompt=host_key_prompt) as client:
        status = await client.get_status()
        if args.resource != HOOKS_RESOURCE:
            group, resource = name_matching.resolve_resource(args.resource, args.group, status)
            groups = [group]
        else:
            resource, all_groups = HOOKS_RESOURCE, [item.name for item in status.groups]
            groups = [name_matching.resolve_cluster_group(args.group, status)] if args.group else all_groups
        outputs = [output for name in groups for output in await client.get_output(name, resource, args.operation)]
    outputs = [output for output in outputs if args.event in (None, output.event)]
    if args.json:
        print_json(outputs)
    elif not outputs:
        raise ControlError("output-none", resource=resource, node=status.node)
    else:
        print_lines([line for output in outputs for line in format_output(output, output.node or status.node)])
    return 0 if outputs else 1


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


async def run_agents(args: argparse.Namespace, target: ConnectionTarget, host_key_prompt: HostKeyPrompt | None) -> int:
    """List the agents or describe one, and return the exit code. Without a local daemon, inspect them directly."""
    try:
        async with connect(target, tool=args.tool, host_key_prompt=host_key_prompt) as client:
            if args.act is None:
                fencing = args.kind == "stonith"
                return _print_agent_list(
                    args, await client.list_agents(None if fencing else args.kind, fencing=fencing)
                )
            return _print_agent(args, await client.describe_agent(args.agent))
    except ControlError as error:
        if error.code != "no-daemon" or args.socket:
            raise
    from hbcore.admin import offline_agents  # slow to import and rarely needed

    sys.stderr.write(f"{args.tool}: {format_message('agents-local')}\n")
    if args.act is None:
        return _print_agent_list(args, await offline_agents.list_agents(args.kind))
    return _print_agent(args, await offline_agents.describe_agent(args.agent))


def _print_agent_list(args: argparse.Namespace, names: list[str]) -> int:
    print_json(names) if args.json else print_lines(names)
    return 0


def _print_agent(args: argparse.Namespace, agent: AgentDetails) -> int:
    if args.json:
        print_json(agent)
    else:
        print_lines(list(format_agent(agent)))
        if agent.problem is not None:
            sys.stderr.write(f"{args.tool}: {agent.problem.text}\n")
    return 0 if agent.problem is None else 1


def format_agent(agent: AgentDetails) -> Iterator[str]:
    """Yield an agent's path, description and parameters, the required ones first."""
    if agent.path:
        yield format_message("agent-header", name=agent.name, kind=agent.kind or "-", path=agent.path)
    if agent.summary:
        yield f"  {agent.summary}"
    yield from ["", *(f"  {line}".rstrip() for line in agent.description)] if agent.description else ()
    for required in (True, False):
        parameters = [p for p in agent.parameters if p.required is required]
        yield from ["", format_message("agent-required" if required else "agent-optional")] if parameters else ()
        for parameter in parameters:
            yield from _format_parameter(parameter)


def _format_parameter(parameter: AgentParameter) -> Iterator[str]:
    code = "agent-parameter" if parameter.default is None else "agent-parameter-default"
    yield format_message(code, name=parameter.name, type=parameter.type, default=parameter.default)
    if text := parameter.description or parameter.summary:
        yield f"      {text}"
