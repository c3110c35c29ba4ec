"""Clients' old connections: those of the addresses held here are told to the other node; the other's are reset here.

Owns the looks at this host's connections, what the other node last told, and when its clients are made to ask.
Invariant: a packet leaves only from an address that is put on here and open at that moment; what fails costs no more
than a client that waits. Must not know why an address comes or goes (docs/decisions/0013-old-connections.md).
"""

from __future__ import annotations

import asyncio
import errno
from collections.abc import Awaitable, Callable, Iterable, Mapping
from math import ceil

from hbcore.daemon.state_writer import LogCallback
from hbcore.engine.groups.resource_state import ResourcePhase
from hbcore.engine.state import EngineState
from hbcore.host import clock
from hbcore.host.net import tcp_tickle
from hbcore.host.process import threads
from hbcore.host.timer_alignment import seconds_until_tick
from hbcore.ipc.protocol import ClientFlows
from hbcore.model.config import SECOND
from hbcore.model.tcp_flows import Flow, FlowsByAddress, FlowTracker

MIN_POLL_INTERVAL_S, MAX_POLL_INTERVAL_S = 1.0, 5.0
POLL_COST_FACTOR = (
    300  # a look that takes long comes so much less often: the kernel goes through all sockets of the machine
)
UNSUPPORTED_RETRY_S = 60.0  # a kernel that lists nothing is asked again; its module may be loaded
# A client answers one such packet in 500 ms (tcp_invalid_ratelimit), or is away.
TICKLE_SCHEDULE_S: tuple[float, ...] = (0.0, 0.6, 2.0, 5.0)
GATE_TIMEOUT_S = 10.0  # for so long an address that was put on is waited for to open
MIN_GATE_POLL_S, GATE_POLL_DIVISOR = 0.01, 4  # then ever less often: hundreds may wait
BATCH_SIZE, BATCH_GAP_S = 50, 0.01  # clients, then a pause: 1,000 within 0.3 s
UNSUPPORTED_ERRNOS = (errno.ENOENT, errno.EPROTONOSUPPORT, errno.EAFNOSUPPORT)  # no sock_diag, inet_diag or tcp_diag


def find_started_ips(state: EngineState) -> set[str]:
    """The addresses that are up here."""
    members = (member for group in state.groups.values() for member in group.lifecycle.resources)
    return {m.resource.address.ip for m in members if m.resource.address and m.state is ResourcePhase.STARTED}


class ConnectionResetter:
    """One of Addresses' announcers. `held`: the addresses that are up here now. `send`: to the other node. `has`,
    `silenced`: as for hbcore.host.neighbor.service.ArpBook.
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
        self._vips = frozenset(vips)
        self._started_ips, self._send, self._log, self._find_present, self._is_silenced = (
            started_ips,
            send,
            log,
            find_present,
            is_silenced,
        )
        self._tracker = FlowTracker()
        self._local_ips: set[str] = set()  # were put on, or seen, and not taken off since
        self._leaving: set[str] = set()
        self._wake = asyncio.Event()
        self._unsupported = False
        self._cached_flows: dict[str, list[Flow]] = {}
        self._cache_key: tuple[set[str], tuple[int, int]] | None = None  # for which addresses and counts that is true
        self._peer_flows: dict[str, tuple[Flow, ...]] = {}
        self._added: dict[
            str, tuple[str, float]
        ] = {}  # what was put on here: its device, and how long it counts as new
        self._resets: dict[str, asyncio.Task[None]] = {}
        self._thread = threads.start_pool(1, "clients")

    def close(self) -> None:
        for task in self._resets.values():
            task.cancel()
        self._thread.shutdown(wait=False, cancel_futures=True)

    # -- ours, told ----------------------------------------------------------------------------------------------------

    async def watch(self) -> None:
        """Looks at them, as long as the daemon lives."""
        while True:
            delay_s = await self._poll()
            try:
                await asyncio.wait_for(self._wake.wait(), seconds_until_tick(ceil(delay_s)))
            except TimeoutError:
                pass
            self._wake.clear()

    async def _poll(self) -> float:
        """Tell what is to be told; the pause until the next look."""
        leaving, self._leaving = self._leaving, set()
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
                self._log("clients-unseen", {"error": errno.errorcode[error.errno or 0]}, "warning")
            return UNSUPPORTED_RETRY_S
        now = clock.now_ns()
        if self._tracker.update(flows, now):
            self._send(ClientFlows(self._tracker.flows))
        return min(MAX_POLL_INTERVAL_S, max(MIN_POLL_INTERVAL_S, POLL_COST_FACTOR * (now - started_ns) / SECOND))

    async def _list_connections(self, ips: set[str]) -> dict[str, list[Flow]]:
        """Looked at anew only where this machine accepted or ended one since: it takes the kernel milliseconds."""
        key = ips, tcp_tickle.read_tcp_counters()
        if key != self._cache_key:
            self._cached_flows = await asyncio.get_running_loop().run_in_executor(
                self._thread, tcp_tickle.list_established, ips
            )
            self._cache_key = key
        return self._cached_flows

    # -- theirs, reset -------------------------------------------------------------------------------------------------

    def on_peer_flows(self, flows: FlowsByAddress) -> None:
        """What the other node tells of the addresses that it names. Of others it tells nothing, so what it said of them
        stays: it may have given them away just now, or be dead."""
        reported = {ip: clients for ip, clients in flows if ip in self._vips}
        self._peer_flows |= reported
        for ip in reported.keys() & self._added.keys() - self._resets.keys():
            self._start_reset(ip)

    def announce(self, device: str, ips: Iterable[str], verified_until_ns: int = 0) -> None:
        """These addresses are on this host, and the neighbours are told so."""
        for ip in ips:
            self._cancel_reset(ip)
            self._local_ips.add(ip)
            self._added[ip] = device, _now_s() + GATE_TIMEOUT_S
            self._start_reset(ip)

    def stop_announcing(self, ips: Iterable[str]) -> None:
        """They go: their connections are looked at once more, so that the other node knows the youngest, too. They stay
        in the kernel after them."""
        for ip in ips:
            self._cancel_reset(ip)
            if ip in self._local_ips:
                self._local_ips.remove(ip)
                self._leaving.add(ip)
                self._wake.set()

    def _start_reset(self, ip: str) -> None:
        """Where the other node told of clients, and the address came just now."""
        device, deadline = self._added[ip]
        if self._peer_flows.get(ip) and _now_s() < deadline:
            self._resets[ip] = asyncio.get_running_loop().create_task(self._reset(device, ip), name=f"reset {ip}")

    def _cancel_reset(self, ip: str) -> None:
        self._added.pop(ip, None)
        task = self._resets.pop(ip, None)
        if task is not None:
            task.cancel()

    async def _reset(self, device: str, ip: str) -> None:
        started, logged = 0.0, False
        for delay_s in TICKLE_SCHEDULE_S:
            await asyncio.sleep(max(0.0, started + delay_s - _now_s()) if started else 0.0)
            if not await self._wait_for_gate(device, ip):
                return
            started = started or _now_s()
            local_flows = set(
                dict(self._tracker.flows).get(ip, ())
            )  # who came back to us with the same port is left alone
            stale = [flow for flow in self._peer_flows.get(ip, ()) if flow not in local_flows]
            sent = 0
            for offset in range(0, len(stale), BATCH_SIZE):
                try:
                    sent += tcp_tickle.send_tickles(ip, stale[offset : offset + BATCH_SIZE], device)
                except OSError:
                    return  # it is gone, or its device
                await asyncio.sleep(BATCH_GAP_S)
            if sent and not logged:
                logged = True
                self._log("clients-told", {"ip": ip, "count": str(sent)}, "info")
        self._peer_flows.pop(ip, None)

    async def _wait_for_gate(self, device: str, ip: str) -> bool:
        """Waits until the guard lets packets of this address out; False where it does not, or the address is gone."""
        started = _now_s()
        while self._is_silenced(ip):
            waited = _now_s() - started
            if waited > GATE_TIMEOUT_S:
                return False
            await asyncio.sleep(max(MIN_GATE_POLL_S, waited / GATE_POLL_DIVISOR))
        return bool(await self._find_present({ip: device}))


def _now_s() -> float:
    return asyncio.get_running_loop().time()
