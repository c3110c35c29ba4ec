"""`hbctl metrics`: what the cluster's status says, for Prometheus: printed, kept in a file, or served.

Owns the question to the daemon and the way of the answer. Invariant: a daemon that does not answer is told as
`hbcore_up 0`, and a reader of the file sees the old text or the new one, whole. Must not know what the metrics are.
"""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import sys
import time
from collections.abc import Awaitable, Callable
from pathlib import Path
from typing import TypeVar

from hbcore.admin.metrics import prometheus
from hbcore.admin.metrics.prometheus import Metric
from hbcore.api.client.public import ApiClient, ConnectionTarget, ControlError, connect, parse_host, parse_target
from hbcore.api.schema import LvsDirector
from hbcore.cli.hbctl import DONE, EXITS, NO_DAEMON
from hbcore.host.storage import atomic_file
from hbcore.model.config import DIRECTOR_AGENTS

T = TypeVar("T")
LIMIT_S = 8.0  # who scrapes gives up after 10 s, as Prometheus and Nagios are set
DIRECTORS_S = 4.0  # of it; hbcored waits 3 s for other nodes


def metrics(args: argparse.Namespace) -> int:
    """Raises ControlError where not the daemon is at fault, but who asks."""
    if args.listen:
        from hbcore.admin.metrics import http_server

        host, port = args.listen
        return http_server.serve(host, port, lambda: asked(args))
    found = asyncio.run(asked(args))
    if args.output:
        put(Path(args.output), prometheus.format_metrics(found))
    elif args.json:
        from hbcore.cli.operate.status import put_json

        put_json(found)
    else:
        sys.stdout.write(prometheus.format_metrics(found))
    return DONE


async def asked(args: argparse.Namespace) -> list[Metric]:
    try:
        return await question(args, _told)
    except ControlError as error:
        if EXITS.get(error.code, NO_DAEMON) != NO_DAEMON:
            raise
        return prometheus.build_down_metrics(time.time())


async def _told(client: ApiClient) -> list[Metric]:
    status = await client.get_status()
    found: list[LvsDirector] = []
    offered = client.hello.abilities is not None and "directors" in client.hello.abilities.answers
    if offered and any(part.name.startswith(DIRECTOR_AGENTS) for group in status.groups for part in group.resources):
        with contextlib.suppress(ControlError, TimeoutError):  # the other nodes are asked, too, and may be down
            async with asyncio.timeout(DIRECTORS_S):
                found = await client.get_directors()
    return prometheus.build_metrics(status, [one for one in found if one.node == status.node])


async def question(args: argparse.Namespace, ask: Callable[[ApiClient], Awaitable[T]]) -> T:
    """To the daemon that `args` name, as somebody who may only look. Raises ControlError, within LIMIT_S."""
    from hbcore.cli.prompts import asker

    target: ConnectionTarget = parse_host(args.host) if args.host else parse_target(args.socket)
    try:
        async with (
            asyncio.timeout(LIMIT_S),
            connect(target, tool="hbctl", role="viewer", host_key_prompt=asker()) as client,
        ):
            return await ask(client)
    except TimeoutError:
        raise ControlError("no-answer", where=target, seconds=LIMIT_S) from None


def put(path: Path, text: str) -> None:
    """Readable by all, whatever the umask. Not forced to the disk: the next one comes soon."""
    atomic_file.replace_unsynced(path, text.encode(), 0o644)
