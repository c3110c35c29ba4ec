"""`hbctl metrics`: print Prometheus metrics, write them to a file, or serve them over HTTP.

A daemon that does not answer is reported as `hbcore_up 0`. The file is replaced atomically.
`hbcore.admin.metrics.prometheus` defines the metrics.
"""

from __future__ import annotations

import asyncio
import contextlib
import sys
import time
from collections.abc import Awaitable, Callable
from ipaddress import ip_address
from pathlib import Path
from typing import TypeVar

import click

from hbcore.admin.metrics import prometheus
from hbcore.admin.metrics.prometheus import Metric
from hbcore.api.client.connection import ApiClient, query_node
from hbcore.api.client.target import parse_target
from hbcore.api.errors import ControlError
from hbcore.api.schema.lvs import LvsDirector
from hbcore.api.schema.status import ClusterStatus
from hbcore.cli.command import Invocation, command, option
from hbcore.cli.operate.status import fetch_status
from hbcore.cli.output import EXIT_CODES, EXIT_NO_DAEMON, EXIT_OK, print_json, print_notice
from hbcore.cli.prompts import get_host_key_prompt
from hbcore.host.storage import atomic_file
from hbcore.messages import format_message
from hbcore.model.config import DIRECTOR_AGENTS
from hbcore.trusted_paths import pin_parent

T = TypeVar("T")
TIMEOUT_S = 8.0  # Prometheus and Nagios time out after 10 s by default
DIRECTORS_TIMEOUT_S = 4.0  # part of TIMEOUT_S; hbcored waits 3 s for other nodes


def _parse_listen_address(ctx: click.Context, param: click.Parameter, text: str | None) -> tuple[str, int] | None:
    """Parse ADDRESS:PORT into (address, port). Port 0 selects any free port."""
    if text is None:
        return None
    host, __, port = text.rpartition(":")
    with contextlib.suppress(ValueError):
        ip = str(ip_address(host.removeprefix("[").removesuffix("]")))
        if port.isascii() and port.isdigit() and int(port) < 65536:
            return ip, int(port)
    raise click.BadParameter(format_message("usage-listen", value=text))


@command
@option("--output", metavar="FILE", help="help-metrics-output")
@option("--listen", metavar="ADDRESS:PORT", callback=_parse_listen_address, help="help-metrics-listen")
def metrics(invocation: Invocation, output: str | None, listen: tuple[str, int] | None) -> int:
    """Print, write or serve the metrics.

    Raises:
        ControlError: The caller is at fault, as with a bad target or missing permission. A daemon that is down is not
            an error.
    """
    if listen and output:
        raise click.UsageError(format_message("usage-output-or-listen"))
    if listen:
        from hbcore.admin.metrics import http_server

        return http_server.serve(*listen, lambda: _collect_for_scrape(invocation), print_notice)
    collected = invocation.run_until_interrupted(collect_metrics(invocation))
    if output:
        write_textfile(Path(output), prometheus.format_metrics(collected))
    elif invocation.json:
        print_json(collected)
    else:
        sys.stdout.write(prometheus.format_metrics(collected))
    return EXIT_OK


async def collect_metrics(invocation: Invocation) -> list[Metric]:
    """Query the daemon and return its metrics, or `hbcore_up 0` if it does not answer."""
    try:
        return await query_as_viewer(invocation, lambda client: _fetch_metrics(invocation, client))
    except ControlError as error:
        if EXIT_CODES.get(error.code, EXIT_NO_DAEMON) != EXIT_NO_DAEMON:
            raise
        return prometheus.build_down_metrics(time.time())


async def _collect_for_scrape(invocation: Invocation) -> list[Metric]:
    """Like `collect_metrics`, but an inaccessible socket also counts as a daemon that is down.

    The runtime directory is private until the daemon listens, so this is how an unprivileged exporter sees a daemon
    that has failed to start.
    """
    try:
        return await collect_metrics(invocation)
    except ControlError as error:
        if error.code != "socket-not-permitted":
            raise
        print_notice(str(error))
        return prometheus.build_down_metrics(time.time())


async def _fetch_metrics(invocation: Invocation, client: ApiClient) -> list[Metric]:
    status = await client.get_status()
    # Both wait for peers that may be down, so one after the other could exceed TIMEOUT_S.
    view, directors = await asyncio.gather(fetch_status(invocation, client), _fetch_directors(client, status))
    return prometheus.build_metrics(status, directors, view)


async def _fetch_directors(client: ApiClient, status: ClusterStatus) -> list[LvsDirector]:
    """Return the responding node's load balancers, or none if it does not answer in time."""
    capabilities = client.hello.capabilities
    if capabilities is None or "directors" not in capabilities.queries:
        return []
    if not any(resource.name.startswith(DIRECTOR_AGENTS) for group in status.groups for resource in group.resources):
        return []
    try:
        async with asyncio.timeout(DIRECTORS_TIMEOUT_S):
            return [director for director in await client.get_directors() if director.node == status.node]
    except (ControlError, TimeoutError):
        return []


async def query_as_viewer(invocation: Invocation, request: Callable[[ApiClient], Awaitable[T]]) -> T:
    """Connect with the viewer role to the invocation's target, and return the result of `request`.

    Raises:
        ControlError: The connection or the request failed, or they took longer than `TIMEOUT_S` together.
    """
    target = invocation.target or parse_target(None)
    prompt = None if target.is_local else get_host_key_prompt()
    try:
        # This limit is for monitoring systems. A user may need longer for a prompt, and each API call has a timeout.
        async with asyncio.timeout(None if prompt else TIMEOUT_S):
            return await query_node(request, target, tool="hbctl", role="viewer", host_key_prompt=prompt)
    except TimeoutError:
        raise ControlError("no-response", target=target, seconds=TIMEOUT_S) from None


def write_textfile(path: Path, text: str) -> None:
    """Replace the metrics file atomically, and make it world-readable regardless of the umask.

    The file is not synced to disk, because it will soon be rewritten.
    """
    with pin_parent(path) as pinned:
        atomic_file.replace_unsynced(pinned, text.encode(), 0o644)
