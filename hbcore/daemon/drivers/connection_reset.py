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

from hbcore.daemon.state_writer import Told
from hbcore.engine.groups.resource_state import ResourcePhase
from hbcore.engine.state import EngineState
from hbcore.host import clock
from hbcore.host.net import tcp_tickle
from hbcore.host.process import threads
from hbcore.host.timer_alignment import seconds_until_tick
from hbcore.ipc.protocol import ClientFlows
from hbcore.model.config import SECOND
from hbcore.model.tcp_flows import Flow, FlowsByAddress, FlowTracker

EVERY_S, SELDOM_S = 1.0, 5.0
SHARE = 300  # a look that takes long comes so much less often: the kernel goes through all sockets of the machine
BLIND_S = 60.0  # a kernel that lists nothing is asked again; its module may be loaded
# A client answers one such packet in 500 ms (tcp_invalid_ratelimit), or is away.
ROUNDS_S: tuple[float, ...] = (0.0, 0.6, 2.0, 5.0)
SHUT_S = 10.0  # for so long an address that was put on is waited for to open
LOOK_AGAIN_S, LOOK_SHARE = 0.01, 4  # then ever less often: hundreds may wait
AT_ONCE, GAP_S = 50, 0.01  # clients, then a pause: 1,000 within 0.3 s
WHERE_NONE = (errno.ENOENT, errno.EPROTONOSUPPORT, errno.EAFNOSUPPORT)  # no sock_diag, inet_diag or tcp_diag


def held(state: EngineState) -> set[str]:
    """The addresses that are up here."""
    members = (member for group in state.groups.values() for member in group.lifecycle.resources)
    return {m.resource.address.ip for m in members if m.resource.address and m.state is ResourcePhase.STARTED}


class OldConnections:
    """One of Addresses' announcers. `held`: the addresses that are up here now. `send`: to the other node. `has`,
    `silenced`: as for hbcore.host.neighbor.service.ArpBook.
    """

    def __init__(
        self,
        vips: Iterable[str],
        held: Callable[[], set[str]],
        send: Callable[[ClientFlows], None],
        tell: Told,
        has: Callable[[Mapping[str, str]], Awaitable[set[str]]],
        silenced: Callable[[str], bool],
    ) -> None:
        self._vips = frozenset(vips)
        self._held, self._send, self._tell, self._has, self._silenced = held, send, tell, has, silenced
        self._roll = FlowTracker()
        self._here: set[str] = set()  # were put on, or seen, and not taken off since
        self._leaving: set[str] = set()
        self._wake = asyncio.Event()
        self._blind = False
        self._seen: dict[str, list[Flow]] = {}
        self._seen_at: tuple[set[str], tuple[int, int]] | None = None  # for which addresses and counts that is true
        self._theirs: dict[str, tuple[Flow, ...]] = {}
        self._came: dict[str, tuple[str, float]] = {}  # what was put on here: its device, and how long it counts as new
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
            pause_s = await self._look()
            try:
                await asyncio.wait_for(self._wake.wait(), seconds_until_tick(ceil(pause_s)))
            except TimeoutError:
                pass
            self._wake.clear()

    async def _look(self) -> float:
        """Tell what is to be told; the pause until the next look."""
        leaving, self._leaving = self._leaving, set()
        held = self._held() & self._vips
        self._here |= held
        ips = held | leaving
        begun = clock.now_ns()
        if not ips:
            self._roll.update({}, begun)
            return EVERY_S
        try:
            seen = await self._connections(ips)
        except OSError as error:
            if error.errno not in WHERE_NONE:
                return EVERY_S
            if not self._blind:
                self._blind = True
                self._tell("clients-unseen", {"error": errno.errorcode[error.errno or 0]}, "warning")
            return BLIND_S
        now = clock.now_ns()
        if self._roll.update(seen, now):
            self._send(ClientFlows(self._roll.flows))
        return min(SELDOM_S, max(EVERY_S, SHARE * (now - begun) / SECOND))

    async def _connections(self, ips: set[str]) -> dict[str, list[Flow]]:
        """Looked at anew only where this machine accepted or ended one since: it takes the kernel milliseconds."""
        at = ips, tcp_tickle.read_tcp_counters()
        if at != self._seen_at:
            self._seen = await asyncio.get_running_loop().run_in_executor(
                self._thread, tcp_tickle.list_established, ips
            )
            self._seen_at = at
        return self._seen

    # -- theirs, reset -------------------------------------------------------------------------------------------------

    def heard(self, flows: FlowsByAddress) -> None:
        """What the other node tells of the addresses that it names. Of others it tells nothing, so what it said of them
        stays: it may have given them away just now, or be dead."""
        told = {ip: clients for ip, clients in flows if ip in self._vips}
        self._theirs |= told
        for ip in told.keys() & self._came.keys() - self._resets.keys():
            self._begin(ip)

    def announce(self, device: str, ips: Iterable[str], verified_until_ns: int = 0) -> None:
        """These addresses are on this host, and the neighbours are told so."""
        for ip in ips:
            self._stop(ip)
            self._here.add(ip)
            self._came[ip] = device, _now_s() + SHUT_S
            self._begin(ip)

    def stop_announcing(self, ips: Iterable[str]) -> None:
        """They go: their connections are looked at once more, so that the other node knows the youngest, too. They stay
        in the kernel after them."""
        for ip in ips:
            self._stop(ip)
            if ip in self._here:
                self._here.remove(ip)
                self._leaving.add(ip)
                self._wake.set()

    def _begin(self, ip: str) -> None:
        """Where the other node told of clients, and the address came just now."""
        device, until = self._came[ip]
        if self._theirs.get(ip) and _now_s() < until:
            self._resets[ip] = asyncio.get_running_loop().create_task(self._reset(device, ip), name=f"reset {ip}")

    def _stop(self, ip: str) -> None:
        self._came.pop(ip, None)
        task = self._resets.pop(ip, None)
        if task is not None:
            task.cancel()

    async def _reset(self, device: str, ip: str) -> None:
        begun, said = 0.0, False
        for after in ROUNDS_S:
            await asyncio.sleep(max(0.0, begun + after - _now_s()) if begun else 0.0)
            if not await self._opens(device, ip):
                return
            begun = begun or _now_s()
            mine = set(dict(self._roll.flows).get(ip, ()))  # who came back to us with the same port is left alone
            old = [flow for flow in self._theirs.get(ip, ()) if flow not in mine]
            sent = 0
            for at in range(0, len(old), AT_ONCE):
                try:
                    sent += tcp_tickle.send_tickles(ip, old[at : at + AT_ONCE], device)
                except OSError:
                    return  # it is gone, or its device
                await asyncio.sleep(GAP_S)
            if sent and not said:
                said = True
                self._tell("clients-told", {"ip": ip, "count": str(sent)}, "info")
        self._theirs.pop(ip, None)

    async def _opens(self, device: str, ip: str) -> bool:
        """Waits until the guard lets packets of this address out; False where it does not, or the address is gone."""
        begun = _now_s()
        while self._silenced(ip):
            waited = _now_s() - begun
            if waited > SHUT_S:
                return False
            await asyncio.sleep(max(LOOK_AGAIN_S, waited / LOOK_SHARE))
        return bool(await self._has({ip: device}))


def _now_s() -> float:
    return asyncio.get_running_loop().time()
