"""`hbctl resource logs` and `hbctl agent`: show the output of resource agents, and list or describe the agents.

`agent` also works without hbcored, because haresources is written before the first start. With --json, stdout has
exactly one JSON value. An agent's own output is not translated or reworded.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator
from fnmatch import fnmatchcase
from typing import Literal, TypeVar, get_args

import click

from hbcore.admin import name_matching
from hbcore.api.client.connection import ApiClient
from hbcore.api.errors import ControlError
from hbcore.api.schema import HOOKS_RESOURCE, AgentClass, AgentDetails, AgentParameter, Operation, OperationOutput
from hbcore.cli import render
from hbcore.cli.command import Invocation, argument, command, option
from hbcore.cli.output import EXIT_FAILURE, EXIT_OK, print_json, print_lines, print_notice
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbcore.messages.time_format import format_datetime

T = TypeVar("T")
HOOK_EVENTS = ("active", "standby", "fault", "stop")


@command
@argument("resource", help="help-output-resource")
@option("--group", metavar="GROUP", help="help-resource-group")
@option("--operation", type=click.Choice(get_args(Operation)), help="help-operation")
@option("--event", type=click.Choice(HOOK_EVENTS), help="help-output-event")
def logs(
    invocation: Invocation, resource: str, group: str | None, operation: Operation | None, event: str | None
) -> int:
    """Print the stored output of a resource's operations, or of hooks. It fails if there is none."""

    async def fetch_outputs(client: ApiClient) -> tuple[str, str, list[OperationOutput]]:
        status, capabilities = await client.get_status(), client.hello.capabilities
        if capabilities is not None and "output" not in capabilities.queries:
            raise ControlError("output-unsupported")
        if resource != HOOKS_RESOURCE:
            parent, name = name_matching.resolve_resource(resource, group, status)
            groups = [parent]
        else:
            name, all_groups = HOOKS_RESOURCE, [item.name for item in status.groups]
            groups = [name_matching.resolve_cluster_group(group, status)] if group else all_groups
        outputs = [output for parent in groups for output in await client.get_output(parent, name, operation)]
        return status.node, name, [output for output in outputs if event in (None, output.event)]

    node, name, outputs = invocation.query_api(fetch_outputs)
    if invocation.json:
        print_json(outputs)
    elif not outputs:
        raise ControlError("output-none", resource=name)
    else:
        print_lines([line for output in outputs for line in format_output(output, output.node or node)])
    return EXIT_OK if outputs else EXIT_FAILURE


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

    names = _query_agents(
        invocation,
        lambda client: client.list_agents(fencing=True) if kind == "stonith" else client.list_agents(kind),
        list_locally,
    )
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

    agent = _query_agents(invocation, lambda client: client.describe_agent(name), describe_locally)
    if invocation.json:
        print_json(agent)
    else:
        print_lines(format_agent(agent))
        if agent.problem is not None:
            print_notice(f"{invocation.tool}: {agent.problem.text}")
    return EXIT_OK if agent.problem is None else EXIT_FAILURE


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
