"""`hbctl lvs status`: show the load balancers, as reported by each node."""

from __future__ import annotations

import argparse
import sys
import time
from collections.abc import Iterator, Sequence

from hbcore.api.client.public import ConnectionTarget, connect
from hbcore.api.client.transport import HostKeyPrompt
from hbcore.api.schema import LvsDirector, LvsServer, LvsService
from hbcore.cli.output import print_json, print_lines
from hbcore.cli.render import Colorizer, format_duration, format_table
from hbcore.messages import format_message


async def run_lvs_status(
    args: argparse.Namespace, target: ConnectionTarget, host_key_prompt: HostKeyPrompt | None
) -> int:
    """Print each director's services and real servers. Return 1 if there is no director, otherwise 0."""
    async with connect(target, tool="hbctl", host_key_prompt=host_key_prompt) as client:
        directors = await client.get_directors()
    if args.json:
        print_json(directors)
    else:
        print_lines(
            [line for director in directors for line in format_director(director, Colorizer(sys.stdout), time.time())]
            or [format_message("lvs-none")]
        )
    return 0 if directors else 1


def format_director(director: LvsDirector, colorize: Colorizer, now: float) -> Iterator[str]:
    """Yield a director's state, problems, services and real servers. `now` is in Unix seconds."""
    yield format_message("lvs-active" if director.serving else "lvs-standby", node=director.node, file=director.file)
    yield from (f"  {problem.text}" for problem in director.errors)
    for service in director.services:
        yield f"  {_format_service_title(service)}"
        yield from format_table([_build_server_row(server, now) for server in service.servers], colorize, "    ")


def _format_service_title(service: LvsService) -> str:
    return "  ".join(filter(None, (service.endpoint, service.title, service.scheduler)))


def _build_server_row(server: LvsServer, now: float) -> Sequence[str]:
    since = format_message("lvs-since", age=format_duration(now - server.since)) if server.since else ""
    connections = "" if server.connections is None else format_message("lvs-connections", count=server.connections)
    return (
        server.endpoint,
        server.name,
        server.state,
        format_message("lvs-weight", weight=server.weight),
        connections,
        since,
        server.detail,
    )
