"""`fallbackcommand`: a program that is told when a service has no healthy server, and when it has one again."""

from __future__ import annotations

import asyncio
import shlex
from collections.abc import Collection, Sequence
from contextlib import suppress

from hbcore.config.lvs.model import VirtualServiceConfig, format_endpoint
from hbcore.host.netlink.ipvs import IpvsServiceKey
from hbcore.lvs import desired_table
from hbcore.lvs.checks.base import Check
from hbcore.lvs.checks.external import run

LIMIT_S = 60.0  # then it is ended


class LastResort:
    """ldirectord(8): `fallbackcommand start|stop ADDRESS:PORT PROTOCOL`."""

    def __init__(self) -> None:
        self._told = set[IpvsServiceKey]()  # that they have no server
        self._running = set[asyncio.Task[None]]()

    def look(self, virtuals: Sequence[VirtualServiceConfig], healthy: Collection[Check], *, serving: bool) -> None:
        """`serving`: they are balanced here, else no program is needed."""
        for virtual in virtuals:
            service = desired_table.service_of(virtual)
            lost = serving and not any(
                desired_table.check_of(virtual, real) in healthy for real in virtual.real_servers
            )
            if not virtual.fallbackcommand or lost is (service in self._told):
                continue
            (self._told.add if lost else self._told.remove)(service)
            argv = [*shlex.split(virtual.fallbackcommand), "start" if lost else "stop", _named(virtual)]
            task = asyncio.create_task(_limited([*argv, virtual.protocol]))
            self._running.add(task)
            task.add_done_callback(self._running.discard)


def _named(virtual: VirtualServiceConfig) -> str:
    return format_endpoint(virtual.endpoint.host, virtual.endpoint.port) if virtual.endpoint else str(virtual.mark)


async def _limited(argv: Sequence[str]) -> None:
    with suppress(OSError, TimeoutError):
        async with asyncio.timeout(LIMIT_S):
            await run(argv)
