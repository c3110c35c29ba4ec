"""The load balancer's main loop, which turns the configuration and the health checks into the IPVS table.

An invalid configuration file changes nothing. While another director has the virtual addresses, this node's table has
none of the services: this node may also be a real server, and would forward that director's packets again. Connections
synchronized from that director need no table entries until this node takes over.
"""

from __future__ import annotations

import asyncio
import signal
import time
from collections.abc import Callable, Iterator
from contextlib import suppress
from pathlib import Path

from hbcore.api.errors import make_message
from hbcore.api.schema.base import Message
from hbcore.checks.base import CheckResult, HealthCheck
from hbcore.checks.health_monitor import HealthMonitor, ServerHealth
from hbcore.checks.runner import CheckRunner
from hbcore.config.lvs.model import DirectorConfig, LvsEndpoint, VirtualServiceConfig, format_endpoint
from hbcore.engine.groups.log_buffer import abbreviate_names
from hbcore.host.netlink.ipvs import IpvsEntry, IpvsServiceKey, IpvsTable
from hbcore.lvs import desired_table
from hbcore.lvs.config_watcher import LvsConfigWatcher
from hbcore.lvs.fallback_command import FallbackCommandRunner
from hbcore.lvs.ipvs_sync import ConnectionSyncConfig, IpvsSynchronizer, ManagedServices
from hbcore.lvs.resolver import HostResolver
from hbcore.messages.coded_text import coded

FIRST_CHECK_TIMEOUT_S = 1.0  # how long `start` waits for the first result of every check
CONFIG_POLL_INTERVAL_S = 1.0  # how often the file and the maintenance directory are polled
TABLE_POLL_INTERVAL_S = 10.0  # how often the IPVS table is read, for external changes and connection counts

LogCallback = Callable[[str, dict[str, str], str], None]  # message code, arguments, severity


class LoadBalancer:
    """The load balancer for one configuration file.

    Attributes:
        watcher: The source of the configuration.
        ipvs: Reads and writes the kernel's IPVS table.
        monitor: The health of the real servers.
        virtuals: The virtual services whose address is known, with host names resolved.
        maintenance: The real servers that are listed in the maintenance directory.
        serving: This node is balancing, so the services belong in the kernel's table.
        ready: Set once `run` has initialized; `start` and `stop` must not be called earlier.
    """

    def __init__(
        self,
        watcher: LvsConfigWatcher,
        sync: ConnectionSyncConfig | None,
        log: LogCallback,
        state_file: Path | None = None,
    ) -> None:
        """Create an idle load balancer.

        Args:
            watcher: The source of the configuration.
            sync: How connections are synchronized with the other director, or None to disable that.
            log: Called for new errors, and when real servers go up or down.
            state_file: Where the managed services are recorded for the next process, or None.
        """
        self.watcher = watcher
        self.ipvs = IpvsSynchronizer(sync)
        self._runner = CheckRunner()
        self.monitor = HealthMonitor(self._runner, self._on_health_changed)
        self.virtuals: list[VirtualServiceConfig] = []
        self.maintenance: frozenset[LvsEndpoint] = frozenset()
        self.serving = False
        self.ready = asyncio.Event()
        self._log = log
        self._managed = ManagedServices(state_file)
        self._initial_table: IpvsTable = {}  # the kernel's table when this process started
        self._partly_resolved: set[IpvsServiceKey] = set()  # services with real servers that are not resolved yet
        self._wake = asyncio.Event()
        self._resolver = HostResolver(self._wake.set)
        self._lock = asyncio.Lock()
        self._fallback = FallbackCommandRunner()
        self._stopping = False
        self._applied: object = None  # the configuration that the kernel's table was last matched to
        self._table_read_at = 0.0  # time.monotonic()
        self._maintenance_files = frozenset[str]()
        self._logged_errors: set[str] = set()  # errors that were logged and still apply
        self._transitions: list[tuple[HealthCheck, ServerHealth]] = []  # health changes that are not logged yet

    @property
    def errors(self) -> list[Message]:
        """The current errors in the configuration, name resolution, IPVS, and the checks that cannot run."""
        unresolved = [make_message("lvs-unresolved", name=name) for name in self._resolver.unresolved]
        results = (health.last_result for health in self.monitor.health.values() if not health.ran)
        unchecked = [make_message(result.code, **dict(result.args)) for result in dict.fromkeys(results) if result]
        return [*self.watcher.errors, *unresolved, *self.ipvs.setup_errors, *self.ipvs.errors, *unchecked]

    def is_current(self) -> bool:
        """True if the file's current content is loaded and, if this node is balancing, applied to the kernel."""
        table_outdated = bool(self.ipvs.errors) and not self._managed.services.isdisjoint(self.ipvs.table)
        return self._applied is self.watcher.config and not table_outdated and self.watcher.is_current()

    async def run(self, *, standalone: bool) -> None:
        """Run the health checks and maintain the IPVS table until SIGTERM.

        With `standalone`, balancing starts at once and the services are removed on exit. Otherwise, `start` and `stop`
        control it, and the table is left as it is on exit.
        """
        loop = asyncio.get_running_loop()
        loop.add_signal_handler(signal.SIGTERM, self._on_sigterm)
        loop.add_signal_handler(signal.SIGHUP, self._on_sighup)
        self.watcher.poll(force=True)
        await self._refresh_table()
        self._initial_table = self.ipvs.table
        async with self._runner:
            self._resolve_virtuals()
            # If the previous process was balancing, continue, so that a restart removes no service.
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
        """Start balancing, after a short wait for the first check results. Failures are reported in `errors`."""
        with suppress(TimeoutError):
            async with asyncio.timeout(FIRST_CHECK_TIMEOUT_S):
                await self.monitor.wait_until_checked()
        self.serving = True
        await self._sync_table()

    async def stop(self) -> None:
        """Stop balancing: remove this load balancer's services from the kernel's IPVS table. Health checks continue."""
        self.serving = False
        await self._sync_table()

    def _on_sigterm(self) -> None:
        self._stopping = True
        self._wake.set()

    def _on_sighup(self) -> None:
        self.watcher.poll(force=True)
        self._wake.set()

    async def _wait_for_change(self) -> None:
        """Wait until a server's health changes, or the configuration or the IPVS table may have changed."""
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
        self._wake.set()
        if not (health.up and was_up is None):  # a successful first check is not worth logging
            self._transitions.append((check, health))

    def _log_errors(self) -> None:
        """Log each error once when it appears."""
        errors = {error.coded for error in self.errors}
        for text in sorted(errors - self._logged_errors):
            self._log("lvs-problem", {"file": str(self.watcher.file), "error": text}, "error")
        self._logged_errors = errors

    def _log_transitions(self) -> None:
        """Log the real servers that went up or down: one message for all recovered ones, and one per failure reason."""
        grouped: dict[tuple[bool, str], dict[str, None]] = {}
        for check, health in self._transitions:
            reason = format_result(health.last_result) if health.last_result and not health.up else ""
            grouped.setdefault((bool(health.up), reason), {})[format_endpoint(check.ip, check.port)] = None
        for (up, reason), servers in grouped.items():
            args = {"servers": abbreviate_names(list(servers)), "reason": reason}
            self._log("lvs-server-up" if up else "lvs-server-down", args, "info" if up else "warning")
        self._transitions.clear()

    def _resolve_virtuals(self) -> None:
        """Rebuild `virtuals` from the configuration and the resolved host names, and reread `maintenance`.

        The services are also recorded as belonging to this load balancer, which allows it to delete them from IPVS
        later.
        """
        config = self.watcher.config or DirectorConfig()
        self._maintenance_files = self.watcher.list_maintenance()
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
        """The IPVS keys of the resolved services in the current configuration."""
        return {desired_table.to_service(virtual) for virtual in self.virtuals}

    def _update_checks(self) -> None:
        """Update the set of health checks. A new check starts with the state that the kernel's table implies."""
        checks = set[HealthCheck]()
        up = set[HealthCheck]()
        for virtual in self.virtuals:
            checks.update(desired_table.build_check(virtual, real) for real in virtual.real_servers)
            if entry := self.ipvs.table.get(desired_table.to_service(virtual)):
                up.update(desired_table.list_presumed_healthy(virtual, entry, self.maintenance))
        self.monitor.set_checks(checks, up)

    async def _sync_table(self) -> None:
        async with self._lock:
            await self.ipvs.apply(dict(self._desired_entries()) if self.serving else {}, self._managed.services)
            if not self.ipvs.errors:  # unconfigured services are now removed, and another process may take them over
                self._managed.save(self._configured_services)
        self._fallback.update(self.virtuals, self.monitor.healthy, serving=self.serving)

    def _desired_entries(self) -> Iterator[tuple[IpvsServiceKey, IpvsEntry]]:
        healthy = self.monitor.healthy
        for virtual in self.virtuals:
            service = desired_table.to_service(virtual)
            servers = desired_table.select_servers(virtual, healthy, self.maintenance)
            if service in self._partly_resolved and (entry := self._initial_table.get(service)):
                # Keep servers that may belong to an unresolved name: this process may have restarted during a DNS
                # outage.
                known = {real.endpoint.host for real in (*virtual.real_servers, virtual.fallback) if real}
                servers |= {server: options for server, options in entry.servers.items() if server.ip not in known}
            yield service, IpvsEntry(desired_table.build_service_options(virtual, service.ipv6), servers)


def format_result(result: CheckResult) -> str:
    """Return the message for a check result, as text that retains its message code."""
    return coded(result.code, **dict(result.args))


def _list_endpoints(virtual: VirtualServiceConfig) -> Iterator[LvsEndpoint]:
    """Yield the endpoints of a virtual service, its fallback server and its real servers."""
    yield from (endpoint for endpoint in (virtual.endpoint, virtual.fallback and virtual.fallback.endpoint) if endpoint)
    yield from (real.endpoint for real in virtual.real_servers)


def _parse_endpoint(name: str) -> LvsEndpoint:
    """Parse a file name in `maintenancedir`: HOST or HOST:PORT, where HOST is an address or a name."""
    host, _, port = name.rpartition(":")
    has_port = host and port.isdecimal() and (host.startswith("[") or ":" not in host)
    return LvsEndpoint(host.strip("[]"), int(port)) if has_port else LvsEndpoint(name.strip("[]"))
