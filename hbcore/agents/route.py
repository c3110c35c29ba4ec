"""Adapt the parameters of ocf:heartbeat:Route, so that it manages exactly its own route (docs/decisions/0051)."""

from __future__ import annotations

from collections.abc import Sequence

from hbcore.model.route_protocol import RouteProtocol

AGENT = "heartbeat:Route"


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
