"""`hbctl lvs status`: the load balancers of the cluster, as each node has them."""

from __future__ import annotations

import argparse
import sys
import time
from collections.abc import Iterator, Sequence

from hbcore.api.client.public import ConnectionTarget, connect
from hbcore.api.client.transport import HostKeyPrompt
from hbcore.api.schema import LvsDirector, LvsServer, LvsService
from hbcore.cli.operate.status import put_json, put_lines
from hbcore.cli.render import Paint, format_duration, table
from hbcore.messages import format_message


async def status(args: argparse.Namespace, target: ConnectionTarget, ask: HostKeyPrompt | None) -> int:
    """Exit 1 where there is no load balancer."""
    async with connect(target, tool="hbctl", host_key_prompt=ask) as client:
        found = await client.get_directors()
    if args.json:
        put_json(found)
    else:
        put_lines(
            [line for one in found for line in lines(one, Paint(sys.stdout), time.time())]
            or [format_message("lvs-none")]
        )
    return 0 if found else 1


def lines(director: LvsDirector, paint: Paint, now: float) -> Iterator[str]:
    """`now`: unix seconds."""
    yield format_message("lvs-serves" if director.serving else "lvs-waits", node=director.node, file=director.file)
    yield from (f"  {one.text}" for one in director.troubles)
    for service in director.services:
        yield f"  {_title(service)}"
        yield from table([_row(server, now) for server in service.servers], paint, "    ")


def _title(service: LvsService) -> str:
    return "  ".join(filter(None, (service.place, service.title, service.scheduler)))


def _row(server: LvsServer, now: float) -> Sequence[str]:
    since = format_message("lvs-since", age=format_duration(now - server.since)) if server.since else ""
    open_ = "" if server.connections is None else format_message("lvs-connections", count=server.connections)
    return (
        server.place,
        server.name,
        server.state,
        format_message("lvs-weight", weight=server.weight),
        open_,
        since,
        server.said,
    )
