"""Adapt the parameters of ocf:heartbeat:Route, so that it manages exactly its own route.

See docs/design/addresses.md#routes.
"""

from __future__ import annotations

from collections.abc import Sequence

from hbcore.agents.lookup import ResolvedAgent
from hbcore.model.route_protocol import RouteProtocol

AGENT = "heartbeat:Route"
NUMBER_PARAMETER = "number"  # ignored by the agent; it tells apart resources that differ only in their `params`


def add_protocol(args: Sequence[str]) -> tuple[str, ...]:
    """Return the agent's NAME=VALUE parameters with a routing protocol, unless they already have one.

    Without it, the agent takes a similar route of the host for its own, whatever the metric, and deletes it. It has no
    parameter for the protocol, but passes `table` to ip-route(8) word by word.
    """
    parameters = dict(arg.split("=", 1) for arg in args)
    table = parameters.get("table") or "main"
    if not {"proto", "protocol"} & set(table.split()):
        parameters["table"] = f"{table} protocol {RouteProtocol.ROUTE_AGENT}"
    return tuple(f"{name}={value}" for name, value in parameters.items())


def has_ipv6_source(agent: ResolvedAgent) -> bool:
    """True for a Route whose route outlives its source address. The kernel then only clears that attribute."""
    return agent.name == AGENT and any(arg.startswith("source=") and ":" in arg for arg in agent.args)


def build_parameters(agent: ResolvedAgent, operation: str) -> tuple[str, ...]:
    """Return the parameters for an operation of the agent. A stop must also find a route that has lost its source."""
    args = add_protocol(agent.args)
    if operation == "stop" and has_ipv6_source(agent):
        return tuple(arg for arg in args if not arg.startswith("source="))
    return args
