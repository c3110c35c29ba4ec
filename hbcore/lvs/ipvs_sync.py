"""Synchronize the kernel's IPVS table with the desired table.

Netlink calls run in their own thread, because pyroute2 blocks and has its own event loop. A change that the kernel
refuses is reported and retried in the next round, and the other changes are still applied. `Ours` records on disk which
services this process created, so that they can be removed after a crash or a configuration change.
"""

from __future__ import annotations

import asyncio
import errno
import os
from collections.abc import Collection
from collections.abc import Set as AbstractSet
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from pathlib import Path

import msgspec
from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.errors import make_message
from hbcore.api.schema import Message
from hbcore.config.lvs.model import format_endpoint
from hbcore.host.netlink.ipvs import (
    IpvsClient,
    IpvsEntry,
    IpvsServerOptions,
    IpvsServiceKey,
    IpvsServiceOptions,
    IpvsTable,
)
from hbcore.host.storage import atomic_file
from hbcore.lvs import desired_table


class Copying(Struct, frozen=True):
    """Through which device connections are copied to the other director, and the number both use (1 to 255)."""

    device: str
    number: int


class Kernel:
    """`table`: as it was at the last look. `troubles`: what the kernel refuses now."""

    def __init__(self, copying: Copying | None) -> None:
        self.table: IpvsTable = {}
        self.troubles: list[Message] = []
        self._copying = copying
        self._balancer: IpvsClient | None = None
        self._thread = ThreadPoolExecutor(1)

    async def look(self) -> None:
        """Reads the table, and opens the way to it where that was impossible."""
        await asyncio.get_running_loop().run_in_executor(self._thread, self._look)

    async def match(self, wanted: IpvsTable, ours: Collection[IpvsServiceKey]) -> None:
        """Makes the table `wanted`, but for services that are not `ours`."""
        await asyncio.get_running_loop().run_in_executor(self._thread, self._match, wanted, ours)

    async def close(self) -> None:
        """Connections are copied no more. What is in the table stays."""
        await asyncio.get_running_loop().run_in_executor(self._thread, self._end)
        self._thread.shutdown()

    # -- in the thread -------------------------------------------------------------------------------------------------

    def _look(self) -> None:
        self.troubles = []
        try:
            if self._balancer is None:
                self._balancer = IpvsClient()
                self._begin(self._balancer)
            self.table = self._balancer.read_table()
        except OSError as error:
            code = "lvs-no-kernel" if error.errno == errno.ENOENT else "lvs-no-right"
            self.troubles = [make_message(code, error=error.strerror)]

    def _begin(self, balancer: IpvsClient) -> None:
        """Without these it balances as well, but for the connections of a director that dies."""
        try:
            balancer.enable_expiry()
            if self._copying:
                balancer.start_sync_daemons(self._copying.device, self._copying.number)
        except OSError as error:
            self.troubles.append(make_message("lvs-no-copies", error=error.strerror))

    def _end(self) -> None:
        if self._balancer is not None:
            with suppress(OSError):  # it copied none
                self._balancer.stop_sync_daemons()
            self._balancer.close()

    def _match(self, wanted: IpvsTable, ours: Collection[IpvsServiceKey]) -> None:
        if self._balancer is None:
            return
        lost = set[IpvsServiceKey]()
        changes = list(desired_table.changes(self.table, wanted, ours))
        for change in changes:
            if change.service in lost:
                continue
            try:
                self._make(self._balancer, change)
            except OSError as error:
                if change.server is None:
                    lost.add(change.service)
                self.troubles.append(_refused(change, error))
        if self.troubles:
            self.table = self._balancer.read_table()
        elif changes:
            others = {service: entry for service, entry in self.table.items() if service not in ours}
            self.table = {**others, **{service: self._counted(service, entry) for service, entry in wanted.items()}}

    def _counted(self, service: IpvsServiceKey, entry: IpvsEntry) -> IpvsEntry:
        """With the connections of the last look."""
        before = self.table.get(service)
        return replace(entry, connections=before.connections) if before else entry

    @staticmethod
    def _make(balancer: IpvsClient, change: desired_table.Change) -> None:
        if change.server is None:
            balancer.change_service(
                change.verb, change.service, change.to if isinstance(change.to, IpvsServiceOptions) else None
            )
        else:
            balancer.change_server(
                change.verb,
                change.service,
                change.server,
                change.to if isinstance(change.to, IpvsServerOptions) else None,
            )


def _refused(change: desired_table.Change, error: OSError) -> Message:
    """ENOENT for a service: the kernel knows no such scheduler (ip_vs_ctl.c, ip_vs_add_service)."""
    service, why = desired_table.called(change.service), os.strerror(error.errno or 0)
    if isinstance(change.to, IpvsServiceOptions) and error.errno == errno.ENOENT:
        return make_message("lvs-no-scheduler", service=service, scheduler=change.to.scheduler)
    server = format_endpoint(change.server.ip, change.server.port) if change.server else service
    return make_message("lvs-refused", service=service, server=server, error=why)


class Ours:
    """`path`: where they are noted; None for a director that nobody replaces."""

    def __init__(self, path: Path | None) -> None:
        self.services: AbstractSet[IpvsServiceKey] = frozenset()
        self._path = path
        with suppress(OSError, ValueError):
            if path is not None:
                self.services = frozenset(msgspec.json.decode(path.read_bytes(), type=list[IpvsServiceKey]))

    def put(self, services: AbstractSet[IpvsServiceKey]) -> None:
        if services == self.services:
            return
        self.services = frozenset(services)
        if self._path is not None:
            with suppress(OSError):  # the next change notes them again
                atomic_file.replace_unsynced(self._path, msgspec.json.encode(list(services)))
