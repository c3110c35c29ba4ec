"""`hbctl agent`: list or describe the resource agents.

It also works without hbcored, because haresources is written before the first start.
"""

from __future__ import annotations

from collections.abc import Awaitable, Callable, Iterator
from contextlib import suppress
from fnmatch import fnmatchcase
from typing import Literal, TypeVar, get_args

import click

from hbcore.api.client.connection import ApiClient
from hbcore.api.errors import ControlError
from hbcore.api.requests.fence import DescribeFenceAgent, ListFenceAgents
from hbcore.api.schema.agents import (
    AgentClass,
    AgentDetails,
    AgentParameter,
)
from hbcore.cli.changes import run_query
from hbcore.cli.command import Invocation, argument, command, option
from hbcore.cli.output import EXIT_FAILURE, EXIT_OK, print_json, print_lines, print_notice
from hbcore.messages import format_message

T = TypeVar("T")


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
