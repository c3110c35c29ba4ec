"""One director at work: what the servers answer becomes the kernel's table.

Owns that loop. Invariants: a file that cannot be read changes nothing; while the other director has the addresses, the
table here is empty, since this machine may be one of the real servers, and would pass their packets on again.
Connections that were copied need no table until then.
"""

from __future__ import annotations

import asyncio
import signal
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

from hbcore.api.schema import Message
from hbcore.config.lvs.model import DirectorConfig, LvsEndpoint, VirtualServiceConfig, format_endpoint
from hbcore.engine.groups.log_buffer import abbreviate_names
from hbcore.host.netlink.ipvs import IpvsEntry, IpvsServiceKey, IpvsTable
from hbcore.lvs import desired_table
from hbcore.lvs.checks.base import CheckResult, HealthCheck
from hbcore.lvs.checks.runner import CheckRunner
from hbcore.lvs.config_watcher import LvsConfigWatcher
from hbcore.lvs.fallback_command import FallbackCommandRunner
from hbcore.lvs.health_monitor import HealthMonitor, ServerHealth
from hbcore.lvs.ipvs_sync import ConnectionSyncConfig, IpvsSynchronizer, ManagedServices
from hbcore.lvs.resolver import HostResolver
from hbcore.messages.coded_text import coded

FIRST_CHECK_TIMEOUT_S = 1.0  # a start waits so long for the first answers of the servers
CONFIG_POLL_INTERVAL_S = 1.0  # how often the file and the folder of maintenance are looked at
TABLE_POLL_INTERVAL_S = 10.0  # how often the kernel's table is: for what others did to it, and for the connections

LogCallback = Callable[[str, dict[str, str], str], None]  # code for `words`, its arguments, severity


class LoadBalancer:
    """`virtuals`: the services whose address is known. `serving`: the table is to hold them. `told` hears of servers
    that come and go.
    """

    def __init__(
        self,
        watcher: LvsConfigWatcher,
        sync: ConnectionSyncConfig | None,
        log: LogCallback,
        state_file: Path | None = None,
    ) -> None:
        self.watcher, self.ipvs = watcher, IpvsSynchronizer(sync)
        self.virtuals: list[VirtualServiceConfig] = []
        self.maintenance: frozenset[LvsEndpoint] = frozenset()
        self.serving = False
        self.ready = asyncio.Event()  # for `start` and `stop`
        self._log = log
        self._managed = ManagedServices(state_file)
        self._initial_table: IpvsTable = {}  # the kernel's when this process began
        self._partly_resolved: set[IpvsServiceKey] = set()  # servers of theirs are still looked up
        self._wake = asyncio.Event()
        self._resolver = HostResolver(self._wake.set)
        self._lock = asyncio.Lock()
        self._fallback = FallbackCommandRunner()
        self._stopping = False
        self._applied: object = None  # the configuration that the kernel's table was last matched to
        self._table_read_at = 0.0  # at the table, by the monotonic clock
        self._maintenance_files = frozenset[str]()
        self._logged_errors: set[str] = set()  # what was told, and is still so
        self._transitions: list[tuple[HealthCheck, ServerHealth]] = []  # servers that came or went, and nobody was told

    @property
    def errors(self) -> list[Message]:
        unresolved = [Message(code="lvs-name", text=coded("lvs-name", name=name)) for name in self._resolver.unresolved]
        return [*self.watcher.errors, *unresolved, *self.ipvs.errors]

    def is_current(self) -> bool:
        """True if the file as it is now has been read and, if this node balances, applied to the kernel."""
        table_outdated = bool(self.ipvs.errors) and not self._managed.services.isdisjoint(self.ipvs.table)
        return self._applied is self.watcher.config and not table_outdated and self.watcher.is_current()

    async def run(self, *, standalone: bool) -> None:
        """Until SIGTERM. `alone`: serves at once, and leaves an empty table; else `start` and `stop` say when."""
        loop = asyncio.get_running_loop()
        loop.add_signal_handler(signal.SIGTERM, self._on_sigterm)
        loop.add_signal_handler(signal.SIGHUP, self._on_sighup)
        self.watcher.poll(force=True)
        await self._refresh_table()
        self._initial_table = self.ipvs.table
        async with CheckRunner() as runner:
            self.monitor = HealthMonitor(runner, self._on_health_changed)
            self._resolve_virtuals()
            # a former process was serving: nothing is taken out by the new one being new
            self.serving = standalone or not self._managed.services.isdisjoint(self.ipvs.table)
            self._update_checks()
            self._applied = None if self.serving else self.watcher.config
            self.ready.set()
            while not self._stopping:
                await self._wait_for_change()
                self._resolve_virtuals()
                self._update_checks()
                await self._sync_table()
                self._applied = self.watcher.config
                self._log_transitions()
                self._log_errors()
            await self.monitor.close()
        if standalone:
            await self.stop()
        await self.ipvs.close()

    async def start(self) -> None:
        """Returns when the kernel balances, or it is known what is in the way."""
        with suppress(TimeoutError):
            async with asyncio.timeout(FIRST_CHECK_TIMEOUT_S):
                await self.monitor.wait_until_checked()
        self.serving = True
        await self._sync_table()

    async def stop(self) -> None:
        """Returns when the kernel has none of our services any more."""
        self.serving = False
        await self._sync_table()

    def _on_sigterm(self) -> None:
        self._stopping = True
        self._wake.set()

    def _on_sighup(self) -> None:
        self.watcher.poll(force=True)
        self._wake.set()

    async def _wait_for_change(self) -> None:
        """Returns when a server came or went, or the files or the table may have changed."""
        while not self._wake.is_set():
            with suppress(TimeoutError):
                async with asyncio.timeout(CONFIG_POLL_INTERVAL_S):
                    await self._wake.wait()
            stale = time.monotonic() - self._table_read_at > TABLE_POLL_INTERVAL_S
            if stale:
                await self._refresh_table()
            changed = self.watcher.poll()
            self._log_errors()
            if changed or self.watcher.list_maintenance() != self._maintenance_files or stale:
                break
        self._wake.clear()

    async def _refresh_table(self) -> None:
        await self.ipvs.refresh()
        self._table_read_at = time.monotonic()

    def _on_health_changed(self, check: HealthCheck, health: ServerHealth, was_up: bool | None) -> None:
        """A server came or went."""
        self._wake.set()
        if not (health.up and was_up is None):  # the first look at a healthy server is no news
            self._transitions.append((check, health))

    def _log_errors(self) -> None:
        """Each once, as long as it lasts."""
        errors = {error.coded for error in self.errors}
        for text in sorted(errors - self._logged_errors):
            self._log("lvs-trouble", {"file": str(self.watcher.file), "said": text}, "error")
        self._logged_errors = errors

    def _log_transitions(self) -> None:
        """Those that came, and those that went since, in a sentence for each reason, however many they are."""
        grouped: dict[tuple[bool, str], dict[str, None]] = {}
        for check, health in self._transitions:
            reason = format_result(health.last_result) if health.last_result and not health.up else ""
            grouped.setdefault((bool(health.up), reason), {})[format_endpoint(check.ip, check.port)] = None
        for (up, reason), servers in grouped.items():
            args = {"servers": abbreviate_names(list(servers)), "said": reason}
            self._log("lvs-came" if up else "lvs-went", args, "info" if up else "warning")
        self._transitions.clear()

    def _resolve_virtuals(self) -> None:
        """Where the services and their servers are."""
        config, self._maintenance_files = self.watcher.config or DirectorConfig(), self.watcher.list_maintenance()
        self.maintenance = frozenset(map(_parse_endpoint, self._maintenance_files))
        self._resolver.set_names(item.host for virtual in config.services for item in _list_endpoints(virtual))
        pairs = [(item, desired_table.resolve_virtual(item, self._resolver.addresses)) for item in config.services]
        self.virtuals = [resolved for _, resolved in pairs if resolved]
        self._partly_resolved = {
            desired_table.to_service(resolved)
            for item, resolved in pairs
            if resolved and len(resolved.real_servers) < len(item.real_servers)
        }
        self._managed.save(self._managed.services | self._configured_services)

    @property
    def _configured_services(self) -> set[IpvsServiceKey]:
        """By the file as it is."""
        return {desired_table.to_service(virtual) for virtual in self.virtuals}

    def _update_checks(self) -> None:
        """What the table has already counts as healthy until it is asked."""
        checks, up = set[HealthCheck](), set[HealthCheck]()
        for virtual in self.virtuals:
            entry = self.ipvs.table.get(desired_table.to_service(virtual))
            active_ips = (
                {server.ip for server, options in entry.servers.items() if options.weight} if entry else set[str]()
            )
            for real in virtual.real_servers:
                check = desired_table.build_check(virtual, real)
                checks.add(check)
                if check.ip in active_ips:
                    up.add(check)
        self.monitor.set_checks(checks, up)

    async def _sync_table(self) -> None:
        async with self._lock:
            await self.ipvs.apply(dict(self._desired_entries()) if self.serving else {}, self._managed.services)
            if not self.ipvs.errors:  # what the file has no more is gone, and may be another director's now
                self._managed.save(self._configured_services)
        self._fallback.update(self.virtuals, self.monitor.healthy, serving=self.serving)

    def _desired_entries(self) -> Iterator[tuple[IpvsServiceKey, IpvsEntry]]:
        healthy = self.monitor.healthy
        for virtual in self.virtuals:
            service = desired_table.to_service(virtual)
            servers = desired_table.select_servers(virtual, healthy, self.maintenance)
            if service in self._partly_resolved and (entry := self._initial_table.get(service)):
                # a server whose name is still looked up stays: this process may be new, and the name server down
                known = {real.endpoint.host for real in (*virtual.real_servers, virtual.fallback) if real}
                servers |= {server: options for server, options in entry.servers.items() if server.ip not in known}
            yield service, IpvsEntry(desired_table.build_service_options(virtual, service.ipv6), servers)


def format_result(result: CheckResult) -> str:
    """In words."""
    return coded(result.code, **dict(result.args))


def _list_endpoints(virtual: VirtualServiceConfig) -> Iterator[LvsEndpoint]:
    """All that it names."""
    yield from (endpoint for endpoint in (virtual.endpoint, virtual.fallback and virtual.fallback.endpoint) if endpoint)
    yield from (real.endpoint for real in virtual.real_servers)


def _parse_endpoint(name: str) -> LvsEndpoint:
    """Of a file in `maintenancedir`: ADDRESS or ADDRESS:PORT, where the address may be a name."""
    host, _, port = name.rpartition(":")
    has_port = host and port.isdigit() and (host.startswith("[") or ":" not in host)
    return LvsEndpoint(host.strip("[]"), int(port)) if has_port else LvsEndpoint(name.strip("[]"))
