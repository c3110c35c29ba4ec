"""Announce, probe for and watch virtual IPs on the service interfaces, by ARP and NDP.

Packets from this host's own interfaces are ignored. A probe whose requests could not be sent reports an error, so that
it is not mistaken for an unanswered one. Announcements and probe rounds share one `FrameRateLimiter` per interface.

Probes carry the cluster's mark, because a node that has never heard its peer has no other way to distinguish the peer's
requests from those of clients (docs/design/two-nodes.md#claims). The engine decides which node a MAC address belongs
to.
"""

from __future__ import annotations

import asyncio
import contextlib
import errno
from collections import defaultdict
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from functools import partial

from hbcore.host import clock, sysctl
from hbcore.host.neighbor import ndp, protocol
from hbcore.host.neighbor.announcer import FrameRateLimiter, InterfaceAnnouncer, PresenceCheck, SilenceCheck
from hbcore.host.neighbor.arp_frames import REQUEST, NeighborPacket
from hbcore.host.neighbor.packet_socket import PacketSocket
from hbcore.host.neighbor.probe import NeighborProbe, ProbeResult
from hbcore.host.neighbor.protocol import NeighborCodec
from hbcore.model.config import MS
from hbcore.model.events import AddressObserved

RATE_WINDOW_NS = 100 * MS
# Per interface, plus one for each watched address. Further observations are only counted.
MAX_OBSERVATIONS_PER_WINDOW = 64
COALESCE_S = 0.005  # observations are batched, because a peer probes for all its addresses at once
REPLY_MARGIN_S = 0.005


class NeighborService:
    """The daemon's ARP and NDP service for all interfaces. Use it within the running event loop.

    Args:
        filter_present: Takes a mapping from addresses to interfaces, and returns the addresses that this host has.
        on_observed: Receives batches of observations of other hosts' packets about watched addresses. Each combination
            of MAC, address and kind is reported at most once per RATE_WINDOW_NS.
        mark: Six bytes that identify the probes of this cluster's nodes.
        local_macs: The MAC addresses of this host. The caller keeps the attribute of the same name up to date.
        is_silenced: Returns whether the nftables guard blocks an address because it has no valid lease.
    """

    def __init__(
        self,
        filter_present: PresenceCheck,
        on_observed: Callable[[list[AddressObserved]], None],
        mark: bytes,
        local_macs: Collection[bytes] = (),
        is_silenced: SilenceCheck = lambda ip: False,
    ) -> None:
        self._filter_present = filter_present
        self._mark = mark
        self._is_silenced = is_silenced
        self._on_observed = on_observed
        self._sockets: dict[tuple[str, NeighborCodec], PacketSocket] = {}
        self._watched: dict[str, frozenset[str]] = {}
        self._probes: defaultdict[str, defaultdict[str, set[NeighborProbe]]] = defaultdict(lambda: defaultdict(set))
        self._announcers: dict[str, InterfaceAnnouncer] = {}
        self._limiters: defaultdict[str, FrameRateLimiter] = defaultdict(FrameRateLimiter)
        self._observations: list[AddressObserved] = []
        self._flush_timer: asyncio.TimerHandle | None = None
        self._rate_windows: dict[str, tuple[int, set[tuple[bytes, str, str]]]] = {}
        self.local_macs = frozenset(local_macs)
        self.suppressed = 0  # observations dropped by the rate limit

    def watch(self, addresses: Mapping[str, Iterable[str]]) -> dict[str, str]:
        """Replace the watched addresses, given by interface. Call this again when an interface reappears.

        Returns:
            The interfaces that cannot be watched, each with the name of its errno, such as ENODEV or EPERM.
        """
        errors: dict[str, str] = {}
        for device in set(self._watched) - set(addresses):
            del self._watched[device]
            self._sync_sockets(device)
        for device, ips in addresses.items():
            self._watched[device] = frozenset(ips)
            try:
                self._sync_sockets(device)
            except OSError as error:
                errors[device] = errno.errorcode.get(error.errno or 0, "EIO")
        return errors

    def announce(self, device: str, ips: Sequence[str], verified_until_ns: int = 0) -> None:
        """Send gratuitous ARP or NDP for addresses on an interface repeatedly, until `stop_announcing` is called.

        Until `verified_until_ns`, the first announcement is sent without checking that the address is on this host and
        not blocked by the nftables guard.
        """
        for announcer in self._announcers.values():  # the addresses may have moved from another interface
            announcer.remove(ips)
        if device not in self._announcers:
            self._announcers[device] = InterfaceAnnouncer(
                device, partial(self._send_announcement, device), self._filter_present, self._is_silenced
            )
        self._announcers[device].add(ips, verified_until_ns)

    def stop_announcing(self, ips: Sequence[str]) -> None:
        for device in [device for device, announcer in self._announcers.items() if not announcer.remove(ips)]:
            del self._announcers[device]
            with contextlib.suppress(OSError):
                self._sync_sockets(device)

    async def probe(
        self,
        device: str,
        targets: Iterable[str],
        source: str = "",
        confirm_macs: Collection[bytes] = (),
        rounds: int = 3,
        gap_ms: int = 30,
        other_sources: Iterable[str] = (),
    ) -> ProbeResult:
        """Find out which other hosts have the target addresses.

        This takes `rounds` * `gap_ms` + 5 ms, and one more gap if a reply is still unconfirmed. Interface errors are
        returned in the result instead of being raised.

        Args:
            device: The interface to probe on.
            targets: The addresses, which are probed together.
            source: This host's base address on the interface.
            confirm_macs: Replies from these MAC addresses are confirmed by a unicast request, because a switch may
                reply on behalf of a host that is down.
            rounds: How many requests to send for each target.
            gap_ms: The interval between rounds.
            other_sources: Further local addresses, for targets of the other family and for NDP confirmations.
        """
        probe = NeighborProbe(targets, (source, *other_sources), confirm_macs)
        try:
            sockets = {codec: self._get_socket(device, codec) for codec in probe.codecs}
        except OSError as error:
            return NeighborProbe.build_failure(probe.targets, error)
        for ip in probe.targets:
            self._probes[device][ip].add(probe)
        if not all(
            sock.is_listening([ip for ip in probe.targets if protocol.get_codec(ip) is codec])
            for codec, sock in sockets.items()
        ):
            self._sync_sockets(device)
        try:
            loop = asyncio.get_running_loop()
            for round_index in range(rounds):
                for codec, sock in sockets.items():
                    await self._send_requests(sock, probe, probe.build_requests(codec, sock.mac, self._mark))
                await asyncio.sleep(max(0.0, probe.started_s + (round_index + 1) * gap_ms / 1000 - loop.time()))
            await asyncio.sleep(REPLY_MARGIN_S)
            self._drain(sockets.values())  # evaluate only after reading the replies that the kernel has queued
            if probe.list_unconfirmed():
                for codec, sock in sockets.items():
                    await self._send_requests(sock, probe, probe.begin_confirmation(codec, sock.mac))
                await asyncio.sleep(gap_ms / 1000)
                self._drain(sockets.values())
            return probe.build_result()
        finally:
            for ip in probe.targets:
                self._probes[device][ip].discard(probe)
                if not self._probes[device][ip]:
                    del self._probes[device][ip]
            # On a watched interface, keep the wider filter until it is next updated: other probes may follow.
            if device not in self._watched:
                with contextlib.suppress(OSError):  # the interface has disappeared; the result reports that
                    self._sync_sockets(device)

    def close(self) -> None:
        if self._flush_timer is not None:
            self._flush_timer.cancel()
        for announcer in self._announcers.values():
            announcer.close()
        for sock in self._sockets.values():
            sock.close()
        self._sockets.clear()

    def _get_socket(self, device: str, codec: NeighborCodec) -> PacketSocket:
        sock = self._sockets.get((device, codec))
        if sock is not None and not sock.is_stale:
            return sock
        if sock is not None:
            self._sockets.pop((device, codec)).close()
        self._sockets[device, codec] = new_sock = PacketSocket(device, codec, self._handle_packet)
        new_sock.listen(self._get_filter_ips(device, codec))
        return new_sock

    def _get_filter_ips(self, device: str, codec: NeighborCodec) -> set[str]:
        return {
            ip for ip in self._probes[device].keys() | self._watched.get(device, ()) if protocol.get_codec(ip) is codec
        }

    def _sync_sockets(self, device: str) -> None:
        """Update the filters of an interface's sockets, and close the sockets that are no longer needed."""
        for codec in protocol.CODECS:
            ips = self._get_filter_ips(device, codec)
            if ips:
                self._get_socket(device, codec).listen(ips)
            elif (device, codec) in self._sockets and device in self._announcers:
                self._sockets[device, codec].listen(ips)
            elif (device, codec) in self._sockets:
                self._sockets.pop((device, codec)).close()
        if device not in self._watched:
            self._rate_windows.pop(device, None)

    @staticmethod
    def _drain(sockets: Iterable[PacketSocket]) -> None:
        for sock in sockets:
            sock.drain()

    async def _send_requests(self, sock: PacketSocket, probe: NeighborProbe, frames: Iterable[bytes]) -> None:
        for frame in frames:
            await self._limiters[sock.device].acquire()  # replies are read while this waits
            probe.record_send(sock.send(frame))

    def _send_announcement(self, device: str, ip: str, not_after_ns: int) -> bool:
        """Send the announcement for an address. Return False if the rate limit or `not_after_ns` was reached."""
        codec = protocol.get_codec(ip)
        try:
            sock = self._get_socket(device, codec)
        except OSError:  # the interface is missing; a later announcement tries again
            return True
        frames = codec.build_announcements(sock.mac, ip, router=codec is ndp and sysctl.is_router(device))
        if not self._limiters[device].try_acquire(len(frames)):
            return False
        for frame in frames:
            # The process may have stalled in any system call since the lease was checked, including the previous send.
            if clock.now_ns() > not_after_ns:
                return False
            sock.send(frame)
        return True

    def _handle_packet(self, sock: PacketSocket, packet: NeighborPacket, at_ns: int, mac: bytes) -> None:
        if any(source == mac or source in self.local_macs for source in (packet.sender_mac, packet.frame_mac)):
            return
        for probe in tuple(self._probes[sock.device].get(packet.sender_ip, ())):
            confirm_request = probe.handle_packet(packet, at_ns, mac)
            if confirm_request is not None:
                probe.record_send(sock.send(confirm_request))
        watched = self._watched.get(sock.device, frozenset())
        if packet.sender_ip in watched:
            self._queue_observation(
                AddressObserved(sock.device, packet.sender_ip, packet.sender_mac, "announce", at_ns)
            )
        elif packet.op == REQUEST and packet.target_ip in watched:
            kind = "probe" if packet.mark == self._mark else "question"
            self._queue_observation(AddressObserved(sock.device, packet.target_ip, packet.sender_mac, kind, at_ns))

    def _queue_observation(self, observation: AddressObserved) -> None:
        started_ns, reported = self._rate_windows.get(observation.device, (0, set()))
        if observation.at_ns - started_ns >= RATE_WINDOW_NS:
            started_ns = observation.at_ns
            reported = set()
            self._rate_windows[observation.device] = (started_ns, reported)
        key = (observation.mac, observation.ip, observation.kind)
        if key in reported:
            return
        if len(reported) >= MAX_OBSERVATIONS_PER_WINDOW + len(self._watched.get(observation.device, ())):
            self.suppressed += 1
            return
        reported.add(key)
        self._observations.append(observation)
        if self._flush_timer is None:
            self._flush_timer = asyncio.get_running_loop().call_later(COALESCE_S, self._flush_observations)

    def _flush_observations(self) -> None:
        observations = self._observations
        self._observations = []
        self._flush_timer = None
        for observation in observations:
            if observation.kind == "announce" and (announcer := self._announcers.get(observation.device)):
                announcer.record_conflict(observation.ip)
        self._on_observed(observations)
