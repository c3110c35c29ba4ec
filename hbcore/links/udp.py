"""The sockets of multicast, unicast and broadcast heartbeat links.

Only datagrams that arrive on a configured link's interface, port and destination address are delivered. Their content
is not inspected here. Once the links are open, an interface that goes down, disappears or returns never causes an
exception: errors are counted, and the socket is reopened.
"""

from __future__ import annotations

import contextlib
import errno
import math
import select
import socket
from collections.abc import Callable, Collection, Iterable, Mapping

from hbcore.links import flood_filter
from hbcore.links.address_family import IpFamily, Ipv4Family, Ipv6Family
from hbcore.links.sockets import (
    ADDRESS_POLL_INTERVAL_NS,
    ANCILLARY_BYTES,
    DEVICE_CHECK_INTERVAL_NS,
    SO_RCVBUFFORCE,
    TC_PRIO_INTERACTIVE,
    LinkClock,
    LinkError,
    PacketMetadata,
    build_source_option,
    describe_os_error,
    enable_packet_metadata,
    enlarge_send_buffer,
    get_broadcast_address,
    list_local_addresses,
    parse_ancillary,
)
from hbcore.links.stats import Datagram, LinkStats
from hbcore.model.config import LinkConfig, Media, Timing
from hbcore.model.heartbeat import MAX_BYTES

BATCH_DATAGRAMS = 64  # datagrams read from one socket before moving on to the next
BUFFER_DEADTIMES = 4  # a receive buffer holds the heartbeats of this many deadtimes
MAX_BUFFER_BYTES = (1 << 30) - 1  # the kernel doubles the value, and the result must fit into an int
MIN_BUFFER_BYTES = 1 << 20  # generous, because a buffer that fills up during a stall drops the newest heartbeats
HEARTBEAT_COST_BYTES = 2304  # the most that the kernel charges for a queued full-size heartbeat (skb->truesize)

_DEVICE_GONE_ERRNOS = frozenset({errno.ENODEV, errno.ENXIO})
_OPEN_ERROR_CODES = {
    errno.EACCES: "link-port-denied",
    errno.EPERM: "link-port-denied",
    errno.EADDRINUSE: "link-port-busy",
    errno.EAFNOSUPPORT: "link-open-retrying",  # the IPv6 module is not loaded yet, or IPv6 is disabled
    errno.ENETDOWN: "link-open-retrying",
    errno.ENOBUFS: "link-open-retrying",
    errno.ENOMEM: "link-open-retrying",
}
TRANSIENT_ERROR_CODES = frozenset(
    {"link-interface-missing", "link-port-busy", "link-open-retrying"}
)  # opening is retried
_SEND_ERROR_CODES = {
    errno.ENETUNREACH: "link-unreachable",
    errno.EHOSTUNREACH: "link-unreachable",
    errno.ENETDOWN: "link-unreachable",
}

JobSubmitter = Callable[[str, Callable[[], None]], None]
SourceFinder = Callable[[str, str], str]  # returns the source address for a target and an interface, or ""
LocalAddresses = tuple[set[str], dict[str, str]]  # this host's addresses, and the broadcast address by interface


def run_inline(_: str, job: Callable[[], None]) -> None:
    """Run a job immediately. This is the `JobSubmitter` for callers that may block."""
    job()


class UdpLinks:
    """All UDP links of this node, behind one file descriptor.

    A port is bound again when its interface returns, so the process must keep CAP_NET_BIND_SERVICE for ports below
    1024.

    Attributes:
        stats: The statistics of each link, by link name.
        is_drained: The last `drain` left nothing unread. If not, drain again before declaring a peer silent.
    """

    def __init__(
        self,
        links: Iterable[LinkConfig],
        timing: Timing,
        clock: LinkClock,
        peers: int = 1,
        submit_job: JobSubmitter = run_inline,
        find_source: SourceFinder | None = None,
    ) -> None:
        """Prepare the sockets without opening them.

        Args:
            links: The network links.
            timing: The heartbeat interval and deadtime, for sizing the receive buffers.
            clock: The clock for arrival times and retry intervals.
            peers: The number of other nodes that send to this one, for sizing the receive buffers.
            submit_job: Called with a name and a function that may block. It should run the function in the
                background, so that heartbeats are not delayed.
            find_source: Selects the source of IPv4 unicast heartbeats. The kernel's choice may become a virtual IP at
                any time, which the guard or a peer's firewall could block.
        """
        by_socket: dict[tuple[object, ...], list[LinkConfig]] = {}
        for link in links:
            by_socket.setdefault(_get_socket_key(link), []).append(link)
        self.stats = {link.name: LinkStats() for members in by_socket.values() for link in members}
        self._broadcast_devices = {
            link.device for members in by_socket.values() for link in members if link.media is Media.BCAST
        }
        self.stray_count = 0  # datagrams that the last `drain` discarded
        self.is_drained = True
        self._clock = clock
        self._next_check_ns = self._next_poll_ns = 0
        self._submit_job = submit_job
        self._find_source = find_source
        self._polled_addresses: LocalAddresses | None = None  # the latest poll result, until it is applied
        self._poll = select.epoll()
        mcast_ports = {members[0].port for members in by_socket.values() if members[0].is_multicast}
        self._sockets = [
            _UdpSocket(
                members,
                members[0].port in mcast_ports,
                _compute_buffer_bytes(timing, peers * len(members)),
                self.stats,
                self._poll,
            )
            for members in by_socket.values()
        ]

    def fileno(self) -> int:
        """Return a descriptor that is readable while any link has input. Reopening a socket does not change it."""
        return self._poll.fileno()

    def open(self) -> None:
        """Open all links. Errors in TRANSIENT_ERROR_CODES are only recorded in `stats`, and `send` retries them.

        Raises:
            LinkError: A link failed permanently (`link-port-denied`, `link-open-failed`). No link is left open.
        """
        for sock in self._sockets:
            error = sock.open()
            if error is not None and error.code not in TRANSIENT_ERROR_CODES:
                self.close()
                raise error
        self._poll_addresses()
        self._apply_addresses()

    def close(self) -> None:
        """Close all sockets; `open` opens them again."""
        for sock in self._sockets:
            sock.close()

    def send(self, data: bytes) -> None:
        """Send one datagram on every link. Send errors are counted in `stats`.

        At intervals, this also reopens sockets and refreshes this host's addresses.
        """
        if self._clock.now_ns() >= self._next_check_ns:
            self._next_check_ns = self._clock.now_ns() + DEVICE_CHECK_INTERVAL_NS
            reopened = [sock.reopen_if_needed() for sock in self._sockets]
            if any(reopened):
                self._next_poll_ns = 0
        if self._clock.now_ns() >= self._next_poll_ns:
            self._next_poll_ns = self._clock.now_ns() + ADDRESS_POLL_INTERVAL_NS
            self._submit_job("look", self._poll_addresses)
        self._apply_addresses()
        for sock in self._sockets:
            sock.send(data)

    def _poll_addresses(self) -> None:
        """Query this host's addresses for `_apply_addresses`. The kernel can block this call for seconds."""
        if self._find_source is not None:
            for sock in self._sockets:
                sock.select_sources(self._find_source)
        with contextlib.suppress(OSError):
            self._polled_addresses = (
                list_local_addresses(),
                {device: get_broadcast_address(device) for device in self._broadcast_devices},
            )

    def _apply_addresses(self) -> None:
        if self._polled_addresses is not None:
            (addresses, broadcasts), self._polled_addresses = self._polled_addresses, None
            for sock in self._sockets:
                sock.update_local_addresses(addresses, broadcasts)

    def set_flood_filter(self, allowlist: Collection[flood_filter.UdpSource] | None) -> None:
        """Filter all sockets with `flood_filter`, exempting `allowlist`. None removes the filter."""
        for sock in self._sockets:
            sock.set_flood_filter(allowlist)

    def drain(self, limit: int = 10_000) -> list[Datagram]:
        """Return the queued datagrams, in order of arrival for each socket. Update `is_drained` and `stray_count`.

        At most `limit` datagrams are read, including stray ones.
        """
        floor_ns = self._clock.now_ns()
        datagrams: list[Datagram] = []
        pending = list(self._sockets)
        read_count = 0
        while pending and read_count < limit:
            for sock in tuple(pending):
                batch = min(BATCH_DATAGRAMS, limit - read_count)
                count = sock.read(batch, self._clock, datagrams)
                read_count += count
                if count < batch:  # the socket was empty at some time after floor_ns
                    sock.floor_ns = floor_ns
                    pending.remove(sock)
        self.is_drained = not pending
        self.stray_count = read_count - len(datagrams)
        return datagrams


def _get_socket_key(link: LinkConfig) -> tuple[object, ...]:
    """Return a key that is equal for links that share a socket.

    Each multicast group has its own socket. All other links with the same family, interface and port must share one,
    because the kernel delivers a unicast packet to only one of the sockets on a port.
    """
    return _is_ipv6(link), link.device, link.port, link.target if link.is_multicast else ""


def _is_ipv6(link: LinkConfig) -> bool:
    return link.media in (Media.MCAST6, Media.UCAST6)


def _compute_buffer_bytes(timing: Timing, senders: int) -> int:
    heartbeats = math.ceil(timing.deadtime_ns / timing.keepalive_ns) * senders
    return min(MAX_BUFFER_BYTES, max(MIN_BUFFER_BYTES, BUFFER_DEADTIMES * heartbeats * HEARTBEAT_COST_BYTES))


class _UdpSocket:
    """A socket for one multicast link, or for all unicast and broadcast links of an interface and port."""

    def __init__(
        self,
        links: list[LinkConfig],
        shares_port: bool,
        buffer_bytes: int,
        stats: dict[str, LinkStats],
        poll: select.epoll,
    ) -> None:
        self.floor_ns = 0  # when the socket was last known to be empty; a lower bound for arrival times
        self._links = links
        self._shares_port = shares_port  # a multicast link uses this port too, so both need SO_REUSEADDR
        self._buffer_bytes = buffer_bytes
        self._stats = {link.name: stats[link.name] for link in links}
        self._poll = poll
        self._sock: socket.socket | None = None
        self._allowlist: Collection[flood_filter.UdpSource] | None = None
        self._ifindex = 0
        self._dropped = 0
        self._family: IpFamily = Ipv6Family() if _is_ipv6(links[0]) else Ipv4Family()
        self._by_source = {link.target: link.name for link in links if link.is_unicast}
        self._broadcast_link = next((link.name for link in links if link.media is Media.BCAST), None)
        self._broadcast_ip = ""
        self._sources: dict[str, str] = {}  # by target

    # -- Opening -------------------------------------------------------------------------------------------------------

    def open(self) -> LinkError | None:
        """Open the socket. Return the error, which is also recorded in the links' statistics, or None."""
        assert self._sock is None, "the socket is already open"
        link = self._links[0]
        try:
            self._ifindex = socket.if_nametoindex(link.device)
            flags = socket.SOCK_NONBLOCK | socket.SOCK_CLOEXEC
            sock = socket.socket(self._family.socket_family, socket.SOCK_DGRAM | flags)
            try:
                self._configure(sock, link)
                self._poll.register(sock.fileno(), select.EPOLLIN)
            except BaseException:
                sock.close()
                raise
        except OSError as error:
            return self._set_error(self._to_link_error(error, link))
        self._sock = sock
        self._dropped = 0
        if self._allowlist is not None:
            flood_filter.set_filter(sock, self._allowlist)
        return self._set_error(None)

    def _configure(self, sock: socket.socket, link: LinkConfig) -> None:
        """Set the options, then bind, so that no packet is queued without a timestamp or from another interface."""
        enable_packet_metadata(sock)
        enlarge_send_buffer(sock)
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_PRIORITY, TC_PRIO_INTERACTIVE)
        self._family.configure(sock)
        try:
            sock.setsockopt(socket.SOL_SOCKET, SO_RCVBUFFORCE, self._buffer_bytes)
        except PermissionError:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, self._buffer_bytes)  # capped at net.core.rmem_max
        try:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_BINDTODEVICE, link.device.encode())
        except PermissionError:  # needs CAP_NET_RAW before Linux 5.7; `_find_link` still checks the interface
            self._family.set_egress_interface(sock, self._ifindex)
        if not link.is_multicast:
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, self._shares_port)
            sock.setsockopt(socket.SOL_SOCKET, socket.SO_BROADCAST, self._broadcast_link is not None)
            sock.bind(("", link.port))
            return
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        sock.bind(self._family.to_sockaddr(link.target, link.port, self._ifindex))
        self._family.join_group(sock, link.target, self._ifindex, link.ttl, link.loop)

    def _to_link_error(self, error: OSError, link: LinkConfig) -> LinkError:
        # if_nametoindex reports a missing interface as ENODEV, or as an error without an errno.
        if error.errno is None or error.errno in _DEVICE_GONE_ERRNOS:
            return LinkError("link-interface-missing", device=link.device)
        code = _OPEN_ERROR_CODES.get(error.errno, "link-open-failed")
        return LinkError(code, device=link.device, port=str(link.port), error=describe_os_error(error))

    def _set_error(self, error: LinkError | None) -> LinkError | None:
        for stats in self._stats.values():
            stats.error_code, stats.details = (error.code, error.details) if error else ("", {})
        return error

    def update_local_addresses(self, addresses: set[str], broadcasts: Mapping[str, str]) -> None:
        """Mark the links whose target is one of this host's `addresses`, and update the broadcast address.

        `broadcasts` maps interface names to broadcast addresses.
        """
        for link in self._links:
            self._stats[link.name].is_local = link.target in addresses
        if self._broadcast_link is not None:
            self._broadcast_ip = broadcasts[self._links[0].device]

    def select_sources(self, find_source: SourceFinder) -> None:
        """Update the source address of each IPv4 unicast link. This may block, and may run in another thread."""
        links = (link for link in self._links if link.media is Media.UCAST and not self._stats[link.name].is_local)
        self._sources = {link.target: find_source(link.target, link.device) for link in links}

    def reopen_if_needed(self) -> bool:
        """Reopen the socket if it is closed, or if its interface was removed or recreated.

        Returns:
            True if a new socket was opened.
        """
        if self._sock is not None:
            with contextlib.suppress(OSError):
                if socket.if_nametoindex(self._links[0].device) == self._ifindex:
                    return False
            self.close()
        self.open()
        return self._sock is not None

    def close(self) -> None:
        if self._sock is not None:
            self._poll.unregister(self._sock.fileno())
            self._sock.close()
            self._sock = None
        self._set_error(LinkError("link-closed"))

    def set_flood_filter(self, allowlist: Collection[flood_filter.UdpSource] | None) -> None:
        self._allowlist = allowlist
        if self._sock is not None:
            flood_filter.set_filter(self._sock, allowlist)

    # -- Sending and receiving -----------------------------------------------------------------------------------------

    def send(self, data: bytes) -> None:
        for link in self._links:
            stats = self._stats[link.name]
            if stats.is_local:
                continue
            if self._sock is None:
                stats.send_errors += 1
                continue
            target = link.target or self._broadcast_ip
            if not target:
                stats.send_errors += 1
                stats.error_code, stats.details = "link-no-broadcast", {"device": link.device}
                continue
            try:
                self._send_to(self._sock, data, target, link.port)
            except OSError as error:
                stats.send_errors += 1
                code = _SEND_ERROR_CODES.get(error.errno or 0, "link-send-failed")
                stats.error_code = code
                stats.details = {"device": link.device, "target": target, "error": describe_os_error(error)}
            else:
                stats.sent += 1
                stats.error_code, stats.details = "", {}

    def _send_to(self, sock: socket.socket, data: bytes, target: str, port: int) -> None:
        destination = self._family.to_sockaddr(target, port, self._ifindex)
        if source := self._sources.get(target):
            try:
                sock.sendmsg([data], [build_source_option(source)], 0, destination)
                return
            except OSError:  # the host may have lost that address since it was selected
                pass
        sock.sendto(data, destination)

    def read(self, limit: int, clock: LinkClock, datagrams: list[Datagram]) -> int:
        """Read up to `limit` datagrams, and append all but the stray ones to `datagrams`. Return the number read."""
        if self._sock is None:
            return 0
        for count in range(limit):
            try:
                data, ancillary, _, (source, port, *_) = self._sock.recvmsg(MAX_BYTES + 1, ANCILLARY_BYTES)
            except BlockingIOError:
                return count
            except OSError:  # a pending socket error, which this call has cleared
                continue
            metadata = parse_ancillary(ancillary)
            source = source.partition("%")[0]
            link = self._find_link(source, metadata)
            stats = self._stats[link or self._links[0].name]
            if metadata.dropped:  # the kernel omits the counter while it is zero
                stats.dropped += (metadata.dropped - self._dropped) % 2**32
                self._dropped = metadata.dropped
            if link is None:
                stats.stray += 1
            else:
                stats.received += 1
                datagrams.append(Datagram(link, data, metadata.compute_arrival_ns(clock, self.floor_ns), source, port))
        return limit

    def _find_link(self, source: str, metadata: PacketMetadata) -> str | None:
        """Return the name of the link to which a packet belongs, or None if it belongs to none.

        A unicast packet from an unconfigured source, such as another address of the peer, is attributed to the first
        unicast link with a remote target. The sender is identified by the signed content, not by the source address.
        """
        if metadata.ifindex != self._ifindex:
            return None
        if self._links[0].is_multicast:
            return (
                self._links[0].name
                if metadata.destination == self._family.pack_address(self._links[0].target)
                else None
            )
        if metadata.destination != metadata.local:  # not unicast
            is_broadcast = self._broadcast_ip and metadata.destination == self._family.pack_address(self._broadcast_ip)
            return self._broadcast_link if is_broadcast else None
        if source in self._by_source:
            return self._by_source[source]
        remote_links = (name for name in self._by_source.values() if not self._stats[name].is_local)
        return next(remote_links, next(iter(self._by_source.values()), None))
