"""Neighbours on the service interfaces: telling them where an address is, asking who has it, hearing who says so.

By ARP for IPv4, by Neighbour Discovery for IPv6 (protocol.py). Owns one packet socket for each of them on an interface.
Invariants: an answer of our own cards is nobody's answer; silence after a round that could not be sent is marked as
such; however many addresses there are, their frames leave at the pace that switches bear (announcing.Pace).
Questions carry the cluster's mark, for a node that never heard the other one has nothing else to tell it from clients
(decision 15). Must not know groups, owners or peers: who a MAC belongs to is the engine's question.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence

from hbcore.host import sysctl
from hbcore.host.neighbor import ndp, protocol
from hbcore.host.neighbor.announcer import Announcing, Has, Pace, Silenced
from hbcore.host.neighbor.arp_frames import REQUEST, Spoken
from hbcore.host.neighbor.packet_socket import Port
from hbcore.host.neighbor.probe import ProbeResult, Round
from hbcore.host.neighbor.protocol import Spelling
from hbcore.model.config import MS
from hbcore.model.events import AddressObserved

WINDOW_NS = 100 * MS
SEEN_PER_WINDOW = 64  # sightings told per interface and window, and one more for each address; the rest is counted only
TOGETHER_S = 0.005  # what is seen within this time is told at once: another node asks for all addresses in one go
MARGIN_S = 0.005


class ArpBook:
    """All interfaces of one daemon, in its running loop.

    `mark`: 6 bytes in the questions of this cluster's nodes. `has`, `silenced`: see announcing.Announcing.
    `on_seen`: told of what others say about watched addresses, each (MAC, address, kind) at most once in 100 ms. `own`:
    MACs of all our cards, which the caller keeps current.
    """

    def __init__(
        self, has: Has, on_seen: Callable[[list[AddressObserved]], None], mark: bytes, own: Collection[bytes] = (),
        silenced: Silenced = lambda ip: False,
    ) -> None:  # fmt: skip
        self._has = has
        self._mark = mark
        self._silenced = silenced
        self._on_seen = on_seen
        self._ports: dict[tuple[str, Spelling], Port] = {}
        self._watched: dict[str, frozenset[str]] = {}
        self._rounds: defaultdict[str, defaultdict[str, set[Round]]] = defaultdict(lambda: defaultdict(set))
        self._announcing: dict[str, Announcing] = {}
        self._paces: defaultdict[str, Pace] = defaultdict(Pace)
        self._seen: list[AddressObserved] = []
        self._telling: asyncio.TimerHandle | None = None
        self._told: dict[str, tuple[int, set[tuple[bytes, str, str]]]] = {}
        self.own = frozenset(own)
        self.unsaid = 0  # sightings above the bound

    def watch(self, addresses: Mapping[str, Iterable[str]]) -> dict[str, str]:
        """Listen on exactly these devices for what is said about these addresses; again after a device came back.

        Gives the devices that cannot be listened on, each with the name of its errno (ENODEV, EPERM).
        """
        deaf: dict[str, str] = {}
        for device in set(self._watched) - set(addresses):
            del self._watched[device]
            self._settle(device)
        for device, ips in addresses.items():
            self._watched[device] = frozenset(ips)
            try:
                self._settle(device)
            except OSError as error:
                deaf[device] = errno.errorcode.get(error.errno or 0, "EIO")
        return deaf

    def announce(self, device: str, ips: Sequence[str], sure_ns: int = 0) -> None:
        """Tell all, in every form they may listen to, where these addresses are, again and again until `hush`.

        `sure_ns`: until then nobody need be asked before the first time.
        """
        for one in self._announcing.values():  # they may have been on another device
            one.end(ips)
        if device not in self._announcing:
            self._announcing[device] = Announcing(
                device, lambda ip: self._tell(device, ip), self._has, self._silenced
            )  # fmt: skip
        self._announcing[device].begin(ips, sure_ns)

    def hush(self, ips: Sequence[str]) -> None:
        for device in [device for device, one in self._announcing.items() if not one.end(ips)]:
            del self._announcing[device]
            with contextlib.suppress(OSError):
                self._settle(device)

    async def probe(
        self,
        device: str,
        targets: Iterable[str],
        source: str = "",
        confirm: Collection[bytes] = (),
        rounds: int = 3,
        gap_ms: int = 30,
        others: Iterable[str] = (),
    ) -> ProbeResult:
        """Ask for all targets at once, `rounds` times `gap_ms` apart; takes rounds x gap + 5 ms, a gap more in doubt.

        `source`: our base address there, `others`: more of ours, for targets of the other family and to ask again from.
        An answer from a MAC in `confirm` is asked again by unicast, since a switch may answer for a machine that is
        gone. Errors of the card are in the result, not raised.
        """
        one = Round(targets, (source, *others), confirm)
        try:
            ports = {how: self._port(device, how) for how in one.spellings}
        except OSError as error:
            return Round.impossible(one.targets, error)
        for ip in one.targets:
            self._rounds[device][ip].add(one)
        if not all(port.hears([ip for ip in one.targets if protocol.of(ip) is how]) for how, port in ports.items()):
            self._settle(device)
        try:
            loop = asyncio.get_running_loop()
            for number in range(rounds):
                for how, port in ports.items():
                    await self._ask(port, one, one.ask(how, port.mac, self._mark))
                await asyncio.sleep(max(0.0, one.begun_s + (number + 1) * gap_ms / 1000 - loop.time()))
            await asyncio.sleep(MARGIN_S)
            self._drain(ports.values())  # judge only after all that the kernel has was read
            if one.doubtful():
                for how, port in ports.items():
                    await self._ask(port, one, one.ask_again(how, port.mac))
                await asyncio.sleep(gap_ms / 1000)
                self._drain(ports.values())
            return one.result()
        finally:
            for ip in one.targets:
                self._rounds[device][ip].discard(one)
                if not self._rounds[device][ip]:
                    del self._rounds[device][ip]
            if device not in self._watched:  # else these are heard until it is watched anew: others may ask, too
                with contextlib.suppress(OSError):  # the card went away meanwhile; the result says so
                    self._settle(device)

    def close(self) -> None:
        if self._telling is not None:
            self._telling.cancel()
        for one in self._announcing.values():
            one.close()
        for port in self._ports.values():
            port.close()
        self._ports.clear()

    def _port(self, device: str, how: Spelling) -> Port:
        port = self._ports.get((device, how))
        if port is not None and not port.lost:
            return port
        if port is not None:
            self._ports.pop((device, how)).close()
        self._ports[device, how] = fresh = Port(device, how, self._heard)
        fresh.listen(self._interesting(device, how))
        return fresh

    def _interesting(self, device: str, how: Spelling) -> set[str]:
        return {ip for ip in self._rounds[device].keys() | self._watched.get(device, ()) if protocol.of(ip) is how}

    def _settle(self, device: str) -> None:
        """Have the kernel pass what we want to hear on `device`, and close what we need not hear."""
        for how in protocol.BOTH:
            ips = self._interesting(device, how)
            if ips:
                self._port(device, how).listen(ips)
            elif (device, how) in self._ports and device in self._announcing:
                self._ports[device, how].listen(ips)
            elif (device, how) in self._ports:
                self._ports.pop((device, how)).close()
        if device not in self._watched:
            self._told.pop(device, None)

    @staticmethod
    def _drain(ports: Iterable[Port]) -> None:
        for port in ports:
            port.drain()

    async def _ask(self, port: Port, one: Round, questions: Iterable[bytes]) -> None:
        for frame in questions:
            await self._paces[port.device].turn()  # meanwhile the answers are read
            one.note_sent(port.send(frame))

    def _tell(self, device: str, ip: str) -> bool:
        how = protocol.of(ip)
        try:
            port = self._port(device, how)
        except OSError:  # no such card now: it is told when it is back
            return True
        frames = how.tell(port.mac, ip, router=how is ndp and sysctl.is_router(device))
        if not self._paces[device].room(len(frames)):
            return False
        for frame in frames:
            port.send(frame)
        return True

    def _heard(self, port: Port, spoken: Spoken, at_ns: int, mac: bytes) -> None:
        if any(source == mac or source in self.own for source in (spoken.source, spoken.frame_source)):
            return
        for one in tuple(self._rounds[port.device].get(spoken.sender, ())):
            again = one.take(spoken, at_ns, mac)
            if again is not None:
                one.note_sent(port.send(again))
        watched = self._watched.get(port.device, frozenset())
        if spoken.sender in watched:
            self._sight(AddressObserved(port.device, spoken.sender, spoken.source, "announce", at_ns))
        elif spoken.op == REQUEST and spoken.target in watched:
            kind = "probe" if spoken.mark == self._mark else "question"
            self._sight(AddressObserved(port.device, spoken.target, spoken.source, kind, at_ns))

    def _sight(self, seen: AddressObserved) -> None:
        begun, told = self._told.get(seen.device, (0, set()))
        if seen.at_ns - begun >= WINDOW_NS:
            begun, told = seen.at_ns, set()
            self._told[seen.device] = (begun, told)
        key = (seen.mac, seen.ip, seen.kind)
        if key in told:
            return
        if len(told) >= SEEN_PER_WINDOW + len(self._watched.get(seen.device, ())):
            self.unsaid += 1
            return
        told.add(key)
        self._seen.append(seen)
        if self._telling is None:
            self._telling = asyncio.get_running_loop().call_later(TOGETHER_S, self._tell_seen)

    def _tell_seen(self) -> None:
        seen, self._seen, self._telling = self._seen, [], None
        self._on_seen(seen)
