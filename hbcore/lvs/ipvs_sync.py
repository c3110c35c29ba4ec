"""Synchronize the kernel's IPVS table with the desired table.

Netlink calls run in their own thread, because pyroute2 blocks and has its own event loop. A change that the kernel
refuses is reported and retried in the next round, and the other changes are still applied. `ManagedServices` records on
disk which services this process created, so that they can be removed after a crash or a configuration change.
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
from hbcore.api.schema.base import Message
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


class ConnectionSyncConfig(Struct, frozen=True):
    """The settings of the kernel's IPVS connection synchronization between directors.

    Attributes:
        device: The interface that carries the synchronization messages.
        sync_id: The ID that both directors use, 1 to 255.
    """

    device: str
    sync_id: int


class IpvsSynchronizer:
    """Asynchronous access to the kernel's IPVS table.

    Attributes:
        table: The kernel's table as last read or written.
        setup_errors: Why connection expiry or synchronization is not enabled. Each `refresh` retries them.
    """

    def __init__(self, sync: ConnectionSyncConfig | None) -> None:
        self.table: IpvsTable = {}
        self.setup_errors: list[Message] = []
        self._read_errors: list[Message] = []
        self._change_errors: list[Message] = []
        self._sync = sync
        self._ipvs: IpvsClient | None = None
        self._thread = ThreadPoolExecutor(1)

    @property
    def errors(self) -> list[Message]:
        """The current IPVS errors: any failure to read the table, and the changes that the kernel last refused."""
        return [*self._read_errors, *self._change_errors]

    async def refresh(self) -> None:
        """Read the table. Connect to IPVS and configure it first, if that is still necessary."""
        await asyncio.get_running_loop().run_in_executor(self._thread, self._refresh)

    async def apply(self, desired: IpvsTable, managed: Collection[IpvsServiceKey]) -> None:
        """Change the kernel's table to `desired`, deleting only services in `managed`. Failures go to `errors`."""
        await asyncio.get_running_loop().run_in_executor(self._thread, self._apply, desired, managed)

    async def close(self) -> None:
        """Stop connection synchronization and disconnect. The kernel's table is left as it is."""
        await asyncio.get_running_loop().run_in_executor(self._thread, self._close)
        self._thread.shutdown()

    # -- Methods that run in the netlink thread ------------------------------------------------------------------------

    def _refresh(self) -> None:
        try:
            if self._ipvs is None:
                self._ipvs = IpvsClient()
                self._configure(self._ipvs)
            elif self.setup_errors:
                self._configure(self._ipvs)
            self.table = self._ipvs.read_table()
            self._read_errors = []
        except OSError as error:
            self._read_errors = [_describe_read_failure(error)]

    def _configure(self, ipvs: IpvsClient) -> None:
        """Enable connection expiry and synchronization.

        A failure is not fatal: balancing still works, but connections are lost when a director fails.
        """
        try:
            ipvs.enable_expiry()
            if self._sync:
                ipvs.start_sync_daemons(self._sync.device, self._sync.sync_id)
            self.setup_errors = []
        except OSError as error:
            self.setup_errors = [make_message("lvs-sync-failed", error=error.strerror)]

    def _close(self) -> None:
        if self._ipvs is not None:
            with suppress(OSError):  # no sync daemon was running
                self._ipvs.stop_sync_daemons()
            self._ipvs.close()

    def _apply(self, desired: IpvsTable, managed: Collection[IpvsServiceKey]) -> None:
        if self._ipvs is None:
            return
        failed = set[IpvsServiceKey]()
        errors = list[Message]()
        changes = list(desired_table.diff(self.table, desired, managed))
        for change in changes:
            if change.service in failed:
                continue
            try:
                self._apply_change(self._ipvs, change)
            except OSError as error:
                if change.server is None:
                    failed.add(change.service)
                errors.append(_describe_failure(change, error))
        self._change_errors = errors
        if self.errors:
            try:
                self.table = self._ipvs.read_table()
            except OSError as error:
                self._read_errors = [_describe_read_failure(error)]
        elif changes:
            unmanaged = {service: entry for service, entry in self.table.items() if service not in managed}
            self.table = {
                **unmanaged,
                **{service: self._with_connections(service, entry) for service, entry in desired.items()},
            }

    def _with_connections(self, service: IpvsServiceKey, entry: IpvsEntry) -> IpvsEntry:
        """Return `entry` with the connection counts that were last read for the service."""
        previous = self.table.get(service)
        return replace(entry, connections=previous.connections) if previous else entry

    @staticmethod
    def _apply_change(ipvs: IpvsClient, change: desired_table.IpvsChange) -> None:
        if change.server is None:
            ipvs.change_service(
                change.verb,
                change.service,
                change.settings if isinstance(change.settings, IpvsServiceOptions) else None,
            )
        else:
            ipvs.change_server(
                change.verb,
                change.service,
                change.server,
                change.settings if isinstance(change.settings, IpvsServerOptions) else None,
            )


def _describe_read_failure(error: OSError) -> Message:
    return make_message(
        "lvs-no-kernel" if error.errno == errno.ENOENT else "lvs-table-unreadable", error=error.strerror
    )


def _describe_failure(change: desired_table.IpvsChange, error: OSError) -> Message:
    """Return the message for a change that the kernel refused.

    ENOENT for a service means that its scheduler is unknown (ip_vs_ctl.c, ip_vs_add_service).
    """
    service = desired_table.format_service(change.service)
    reason = os.strerror(error.errno or 0)
    if isinstance(change.settings, IpvsServiceOptions) and error.errno == errno.ENOENT:
        return make_message("lvs-no-scheduler", service=service, scheduler=change.settings.scheduler)
    server = format_endpoint(change.server.ip, change.server.port) if change.server else service
    return make_message("lvs-refused", service=service, server=server, error=reason)


class ManagedServices:
    """The IPVS services that this load balancer may delete, persisted in `path` for its next process.

    If `path` is None, as in standalone mode, they are kept only in memory.
    """

    def __init__(self, path: Path | None) -> None:
        self.services: AbstractSet[IpvsServiceKey] = frozenset()
        self._path = path
        with suppress(OSError, ValueError):
            if path is not None:
                self.services = frozenset(msgspec.json.decode(path.read_bytes(), type=list[IpvsServiceKey]))

    def save(self, services: AbstractSet[IpvsServiceKey]) -> None:
        """Replace the set of services, and write it to the file if it has changed. Write errors are ignored."""
        if services == self.services:
            return
        self.services = frozenset(services)
        if self._path is not None:
            with suppress(OSError):  # the next change writes the whole set again
                atomic_file.replace_unsynced(self._path, msgspec.json.encode(list(services)))
