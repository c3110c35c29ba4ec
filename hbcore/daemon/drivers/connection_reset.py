"""Reset stale client connections after a takeover (docs/design/addresses.md#connections).

The node that holds an address sends the list of its TCP connections to the peer. After a takeover, the new owner sends
each listed client a tickle ACK. The client's reply provokes a reset, so it reconnects without waiting for a timeout.

Tickles are sent only from an address that is present on this host and not blocked by the nftables guard. A failure here
is harmless, except that a client waits longer.
"""

from __future__ import annotations

import asyncio
import errno
from collections.abc import Awaitable, Callable, Iterable, Mapping
from math import ceil

from hbcore.engine.groups.resource_state import ResourcePhase
from hbcore.engine.state import EngineState
from hbcore.host import clock
from hbcore.host.net import tcp_tickle
from hbcore.host.process import threads
from hbcore.host.timer_alignment import seconds_until_tick
from hbcore.ipc.protocol import ClientFlows
from hbcore.model.config import SECOND
from hbcore.model.effects import LogCallback
from hbcore.model.tcp_flows import Flow, FlowsByAddress, FlowTracker

MIN_POLL_INTERVAL_S, MAX_POLL_INTERVAL_S = 1.0, 5.0
POLL_COST_FACTOR = (
    300  # The poll interval is this multiple of a poll's duration, because the kernel scans every socket of the host.
)
UNSUPPORTED_RETRY_S = 60.0  # retry if the kernel cannot list connections; its module may be loaded later
# Tickles are repeated because a client answers at most one per 500 ms (tcp_invalid_ratelimit) or may be unreachable.
TICKLE_SCHEDULE_S: tuple[float, ...] = (0.0, 0.6, 2.0, 5.0)
GATE_TIMEOUT_S = 10.0  # how long to wait for the gate of a newly added address to open
MIN_GATE_POLL_S, GATE_POLL_DIVISOR = 0.01, 4  # polling backs off, because hundreds of addresses may be waiting
BATCH_SIZE, BATCH_GAP_S = 50, 0.01  # clients per batch and the pause after it: 1,000 clients in 0.3 s
UNSUPPORTED_ERRNOS = (errno.ENOENT, errno.EPROTONOSUPPORT, errno.EAFNOSUPPORT)  # no sock_diag, inet_diag or tcp_diag


def find_started_ips(state: EngineState) -> set[str]:
    """Return the addresses whose resources are started on this node."""
    resources = (entry for group in state.groups.values() for entry in group.lifecycle.resources)
    return {r.resource.address.ip for r in resources if r.resource.address and r.state is ResourcePhase.STARTED}


class ConnectionResetter:
    """A driver that makes clients reconnect promptly after a takeover, by sending them TCP tickle ACKs.

    It reports this node's client connections to the peer, and tickles those that the peer reported once their address
    moves here. As one of `VipManager.announcers`, it is notified when addresses are added and removed.
    """

    def __init__(
        self,
        vips: Iterable[str],
        started_ips: Callable[[], set[str]],
        send: Callable[[ClientFlows], None],
        log: LogCallback,
        find_present: Callable[[Mapping[str, str]], Awaitable[set[str]]],
        is_silenced: Callable[[str], bool],
    ) -> None:
        """Set up the resetter. Connections are not polled until `watch` runs.

        Args:
            vips: All virtual IP addresses of the cluster.
            started_ips: Returns the addresses that are started on this node.
            send: Sends a connection list to the peer, through pulse.
            log: Writes to the event log.
            find_present: Takes interface names by address, and returns the addresses that are present on this host.
            is_silenced: Returns whether the nftables guard blocks an address because it has no valid lease.
        """
        self._vips = frozenset(vips)
        self._started_ips = started_ips
        self._send = send
        self._log = log
        self._find_present = find_present
        self._is_silenced = is_silenced
        self._tracker = FlowTracker()
        self._local_ips: set[str] = set()  # added or seen started here, and not removed since
        self._leaving: set[str] = set()
        self._wake = asyncio.Event()
        self._unsupported = False
        self._cached_flows: dict[str, list[Flow]] = {}
        self._cache_key: tuple[set[str], tuple[int, int]] | None = None  # the addresses and TCP counters of that list
        self._peer_flows: dict[str, tuple[Flow, ...]] = {}
        # by added address: its interface, and the deadline for starting a reset
        self._added: dict[str, tuple[str, float]] = {}
        self._resets: dict[str, asyncio.Task[None]] = {}
        self._thread = threads.start_pool(1, "clients")

    def set_vips(self, vips: Iterable[str]) -> None:
        """Replace the virtual IP addresses of the cluster."""
        self._vips = frozenset(vips)
        self._peer_flows = {ip: flows for ip, flows in self._peer_flows.items() if ip in self._vips}

    def close(self) -> None:
        for task in self._resets.values():
            task.cancel()
        self._thread.shutdown(wait=False, cancel_futures=True)

    # -- Reporting local connections -----------------------------------------------------------------------------------

    async def watch(self) -> None:
        """Poll the local connections and report them to the peer, until canceled."""
        while True:
            delay_s = await self._poll()
            try:
                await asyncio.wait_for(self._wake.wait(), seconds_until_tick(ceil(delay_s)))
            except TimeoutError:
                pass
            self._wake.clear()

    async def _poll(self) -> float:
        """Send the connection list to the peer if that is due. Return the seconds until the next poll."""
        leaving = self._leaving
        self._leaving = set()
        active = self._started_ips() & self._vips
        self._local_ips |= active
        ips = active | leaving
        started_ns = clock.now_ns()
        if not ips:
            self._tracker.update({}, started_ns)
            return MIN_POLL_INTERVAL_S
        try:
            flows = await self._list_connections(ips)
        except OSError as error:
            if error.errno not in UNSUPPORTED_ERRNOS:
                return MIN_POLL_INTERVAL_S
            if not self._unsupported:
                self._unsupported = True
                self._log("connection-list-failed", {"error": errno.errorcode[error.errno or 0]}, "warning")
            return UNSUPPORTED_RETRY_S
        now = clock.now_ns()
        if self._tracker.update(flows, now):
            self._send(ClientFlows(self._tracker.flows))
        return min(MAX_POLL_INTERVAL_S, max(MIN_POLL_INTERVAL_S, POLL_COST_FACTOR * (now - started_ns) / SECOND))

    async def _list_connections(self, ips: set[str]) -> dict[str, list[Flow]]:
        """Return the established connections by address.

        Listing takes the kernel milliseconds, so the result is cached until the addresses or the TCP counters change.
        """
        key = ips, tcp_tickle.read_tcp_counters()
        if key != self._cache_key:
            self._cached_flows = await asyncio.get_running_loop().run_in_executor(
                self._thread, tcp_tickle.list_established, ips
            )
            self._cache_key = key
        return self._cached_flows

    # -- Resetting the peer's connections ------------------------------------------------------------------------------

    def on_peer_flows(self, flows: FlowsByAddress) -> None:
        """Store the peer's list of client connections, and reset those to addresses that have just moved here.

        Addresses that the list omits keep their previous entries: the peer may have just released them, or have died.
        """
        reported = {ip: clients for ip, clients in flows if ip in self._vips}
        self._peer_flows |= reported
        for ip in reported.keys() & self._added.keys() - self._resets.keys():
            self._start_reset(ip)

    def announce(self, device: str, ips: Iterable[str], verified_until_ns: int = 0) -> None:
        """Start resetting the stale client connections of addresses that have just moved here from the peer."""
        for ip in ips:
            self._cancel_reset(ip)
            self._local_ips.add(ip)
            self._added[ip] = device, _now_s() + GATE_TIMEOUT_S
            self._start_reset(ip)

    def stop_announcing(self, ips: Iterable[str]) -> None:
        """Cancel the resets for addresses that are being removed, and list their connections one last time.

        The kernel keeps connections after their address is removed, so the peer learns of even the newest ones.
        """
        for ip in ips:
            self._cancel_reset(ip)
            if ip in self._local_ips:
                self._local_ips.remove(ip)
                self._leaving.add(ip)
                self._wake.set()

    def _start_reset(self, ip: str) -> None:
        """Start a reset task if the address was added recently and the peer has reported connections to it."""
        device, deadline = self._added[ip]
        if self._peer_flows.get(ip) and _now_s() < deadline:
            self._resets[ip] = asyncio.get_running_loop().create_task(self._reset(device, ip), name=f"reset {ip}")

    def _cancel_reset(self, ip: str) -> None:
        self._added.pop(ip, None)
        task = self._resets.pop(ip, None)
        if task is not None:
            task.cancel()

    async def _reset(self, device: str, ip: str) -> None:
        started = 0.0
        logged = False
        for delay_s in TICKLE_SCHEDULE_S:
            await asyncio.sleep(max(0.0, started + delay_s - _now_s()) if started else 0.0)
            if not await self._wait_for_gate(device, ip):
                return
            started = started or _now_s()
            # Spare clients that have reconnected to this node from the same port.
            local_flows = set(dict(self._tracker.flows).get(ip, ()))
            stale = [flow for flow in self._peer_flows.get(ip, ()) if flow not in local_flows]
            sent = 0
            for offset in range(0, len(stale), BATCH_SIZE):
                try:
                    sent += tcp_tickle.send_tickles(ip, stale[offset : offset + BATCH_SIZE], device)
                except OSError:
                    return  # the address or its interface is gone
                await asyncio.sleep(BATCH_GAP_S)
            if sent and not logged:
                logged = True
                self._log("connections-reset", {"ip": ip, "count": str(sent)}, "info")
        self._peer_flows.pop(ip, None)

    async def _wait_for_gate(self, device: str, ip: str) -> bool:
        """Wait until the address passes traffic. Return False on timeout or if it was removed."""
        started = _now_s()
        while self._is_blocked(device, ip):
            waited = _now_s() - started
            if waited > GATE_TIMEOUT_S:
                return False
            await asyncio.sleep(max(MIN_GATE_POLL_S, waited / GATE_POLL_DIVISOR))
        return bool(await self._find_present({ip: device}))

    def _is_blocked(self, device: str, ip: str) -> bool:
        try:
            return self._is_silenced(ip) or tcp_tickle.awaits_local_route(ip, device)
        except OSError:  # the interface is gone
            return True


def _now_s() -> float:
    return asyncio.get_running_loop().time()
