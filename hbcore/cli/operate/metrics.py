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
from hbcore.cli.hbctl import EXIT_CODES, EXIT_NO_DAEMON, EXIT_OK
from hbcore.host.storage import atomic_file
from hbcore.model.config import DIRECTOR_AGENTS

T = TypeVar("T")
TIMEOUT_S = 8.0  # who scrapes gives up after 10 s, as Prometheus and Nagios are set
DIRECTORS_TIMEOUT_S = 4.0  # of it; hbcored waits 3 s for other nodes


def run_metrics(args: argparse.Namespace) -> int:
    """Raises ControlError where not the daemon is at fault, but who asks."""
    if args.listen:
        from hbcore.admin.metrics import http_server

        host, port = args.listen
        return http_server.serve(host, port, lambda: collect_metrics(args))
    metrics = asyncio.run(collect_metrics(args))
    if args.output:
        write_textfile(Path(args.output), prometheus.format_metrics(metrics))
    elif args.json:
        from hbcore.cli.operate.status import print_json

        print_json(metrics)
    else:
        sys.stdout.write(prometheus.format_metrics(metrics))
    return EXIT_OK


async def collect_metrics(args: argparse.Namespace) -> list[Metric]:
    try:
        return await query_as_viewer(args, _fetch_metrics)
    except ControlError as error:
        if EXIT_CODES.get(error.code, EXIT_NO_DAEMON) != EXIT_NO_DAEMON:
            raise
        return prometheus.build_down_metrics(time.time())


async def _fetch_metrics(client: ApiClient) -> list[Metric]:
    status = await client.get_status()
    directors: list[LvsDirector] = []
    supported = client.hello.abilities is not None and "directors" in client.hello.abilities.answers
    if supported and any(
        resource.name.startswith(DIRECTOR_AGENTS) for group in status.groups for resource in group.resources
    ):
        with contextlib.suppress(ControlError, TimeoutError):  # the other nodes are asked, too, and may be down
            async with asyncio.timeout(DIRECTORS_TIMEOUT_S):
                directors = await client.get_directors()
    return prometheus.build_metrics(status, [director for director in directors if director.node == status.node])


async def query_as_viewer(args: argparse.Namespace, request: Callable[[ApiClient], Awaitable[T]]) -> T:
    """To the daemon that `args` name, as somebody who may only look. Raises ControlError, within LIMIT_S."""
    from hbcore.cli.prompts import get_host_key_prompt

    target: ConnectionTarget = parse_host(args.host) if args.host else parse_target(args.socket)
    try:
        async with (
            asyncio.timeout(TIMEOUT_S),
            connect(target, tool="hbctl", role="viewer", host_key_prompt=get_host_key_prompt()) as client,
        ):
            return await request(client)
    except TimeoutError:
        raise ControlError("no-answer", where=target, seconds=TIMEOUT_S) from None


def write_textfile(path: Path, text: str) -> None:
    """Readable by all, whatever the umask. Not forced to the disk: the next one comes soon."""
    atomic_file.replace_unsynced(path, text.encode(), 0o644)
