"""Run `fallbackcommand` when a virtual service loses its last healthy real server, and when it regains one."""

from __future__ import annotations

import asyncio
import shlex
from collections.abc import Collection, Sequence
from contextlib import suppress

from hbcore.checks.base import HealthCheck
from hbcore.checks.external import run_program
from hbcore.config.lvs.model import VirtualServiceConfig, format_endpoint
from hbcore.host.netlink.ipvs import IpvsServiceKey
from hbcore.lvs import desired_table

TIMEOUT_S = 60.0  # the command is killed after this time


class FallbackCommandRunner:
    """Runs `fallbackcommand start|stop ADDRESS:PORT PROTOCOL`, as defined by ldirectord(8)."""

    def __init__(self) -> None:
        self._in_fallback = set[IpvsServiceKey]()  # services for which `start` was run
        self._tasks = set[asyncio.Task[None]]()

    def update(
        self, virtuals: Sequence[VirtualServiceConfig], healthy: Collection[HealthCheck], *, serving: bool
    ) -> None:
        """Run the command in the background for each service that has entered or left the fallback state.

        A service is in that state if this node is `serving` and none of the service's checks is in `healthy`.
        """
        for virtual in virtuals:
            service = desired_table.to_service(virtual)
            all_down = serving and not any(
                desired_table.build_check(virtual, real) in healthy for real in virtual.real_servers
            )
            if not virtual.fallbackcommand or all_down is (service in self._in_fallback):
                continue
            (self._in_fallback.add if all_down else self._in_fallback.remove)(service)
            argv = [*shlex.split(virtual.fallbackcommand), "start" if all_down else "stop", _format_virtual(virtual)]
            task = asyncio.create_task(_run_with_timeout([*argv, virtual.protocol]))
            self._tasks.add(task)
            task.add_done_callback(self._tasks.discard)


def _format_virtual(virtual: VirtualServiceConfig) -> str:
    return format_endpoint(virtual.endpoint.host, virtual.endpoint.port) if virtual.endpoint else str(virtual.mark)


async def _run_with_timeout(argv: Sequence[str]) -> None:
    with suppress(OSError, TimeoutError):
        async with asyncio.timeout(TIMEOUT_S):
            await run_program(argv)
