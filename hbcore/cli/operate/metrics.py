"""`hbctl metrics`: print Prometheus metrics, write them to a file, or serve them over HTTP.

A daemon that does not answer is reported as `hbcore_up 0`. The file is replaced atomically.
`hbcore.admin.metrics.prometheus` defines the metrics.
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
TIMEOUT_S = 8.0  # Prometheus and Nagios time out after 10 s by default
DIRECTORS_TIMEOUT_S = 4.0  # part of TIMEOUT_S; hbcored waits 3 s for other nodes


def run_metrics(args: argparse.Namespace) -> int:
    """Print, write or serve the metrics, and return the exit code.

    Raises:
        ControlError: The caller is at fault, as with a bad target or missing permission. A daemon that is down is not
            an error.
    """
    if args.listen:
        from hbcore.admin.metrics import http_server

        host, port = args.listen
        return http_server.serve(host, port, lambda: collect_metrics(args))
    metrics = asyncio.run(collect_metrics(args))
    if args.output:
        write_textfile(Path(args.output), prometheus.format_metrics(metrics))
    elif args.json:
        from hbcore.cli.output import print_json

        print_json(metrics)
    else:
        sys.stdout.write(prometheus.format_metrics(metrics))
    return EXIT_OK


async def collect_metrics(args: argparse.Namespace) -> list[Metric]:
    """Query the daemon and return its metrics, or `hbcore_up 0` if it does not answer."""
    try:
        return await query_as_viewer(args, _fetch_metrics)
    except ControlError as error:
        if EXIT_CODES.get(error.code, EXIT_NO_DAEMON) != EXIT_NO_DAEMON:
            raise
        return prometheus.build_down_metrics(time.time())


async def _fetch_metrics(client: ApiClient) -> list[Metric]:
    status = await client.get_status()
    directors: list[LvsDirector] = []
    supported = client.hello.capabilities is not None and "directors" in client.hello.capabilities.queries
    if supported and any(
        resource.name.startswith(DIRECTOR_AGENTS) for group in status.groups for resource in group.resources
    ):
        with contextlib.suppress(ControlError, TimeoutError):  # this also queries the peers, which may be down
            async with asyncio.timeout(DIRECTORS_TIMEOUT_S):
                directors = await client.get_directors()
    return prometheus.build_metrics(status, [director for director in directors if director.node == status.node])


async def query_as_viewer(args: argparse.Namespace, request: Callable[[ApiClient], Awaitable[T]]) -> T:
    """Connect with the viewer role to the daemon that `args` select, and return the result of `request`.

    Raises:
        ControlError: The connection or the request failed, or they took longer than `TIMEOUT_S` together.
    """
    from hbcore.cli.prompts import get_host_key_prompt

    target: ConnectionTarget = parse_host(args.host) if args.host else parse_target(args.socket)
    try:
        async with (
            asyncio.timeout(TIMEOUT_S),
            connect(target, tool="hbctl", role="viewer", host_key_prompt=get_host_key_prompt()) as client,
        ):
            return await request(client)
    except TimeoutError:
        raise ControlError("no-response", target=target, seconds=TIMEOUT_S) from None


def write_textfile(path: Path, text: str) -> None:
    """Replace the metrics file atomically, and make it world-readable regardless of the umask.

    The file is not synced to disk, because it will soon be rewritten.
    """
    atomic_file.replace_unsynced(path, text.encode(), 0o644)
