"""Send and receive on all of this node's links, using the wire format that belongs to each transport."""

from __future__ import annotations

import select

from msgspec import Struct

from hbcore.links.codec import envelope, serial_payload, tcp_flows
from hbcore.links.codec.envelope import RejectReason
from hbcore.links.flood_filter import FloodDetector, UdpSource
from hbcore.links.serial import SerialLinks
from hbcore.links.sockets import LinkClock
from hbcore.links.stats import Datagram, LinkStats
from hbcore.links.udp import JobSubmitter, SourceFinder, UdpLinks, run_inline
from hbcore.model.config import SECOND, ClusterConfig
from hbcore.model.heartbeat import Heartbeat, IncarnationKey
from hbcore.model.keys import AuthKey, Keyring
from hbcore.model.tcp_flows import FlowPage, FlowsByAddress

REJECTION_TTL_NS = 3 * SECOND  # how long a rejection is reported in `recent_rejections`


class ReceivedMessage(Struct, frozen=True):
    """A datagram or serial frame after decoding.

    Attributes:
        link: The name of the link on which it arrived.
        at_ns: Its arrival time on CLOCK_BOOTTIME.
        message: Its authenticated content, or the reason why it was rejected.
        source: The sender's IP address, or the path of the serial device.
        port: The sender's UDP port, or None on a serial link.
    """

    link: str
    at_ns: int
    message: Heartbeat | FlowPage | RejectReason
    source: str
    port: int | None = None


class LinkSet:
    """All UDP and serial links of this node, behind one file descriptor.

    Attributes:
        stats: The statistics of each link, by link name. They are updated in place.
    """

    def __init__(
        self,
        config: ClusterConfig,
        clock: LinkClock,
        submit_job: JobSubmitter = run_inline,
        find_source: SourceFinder | None = None,
    ) -> None:
        """Prepare the configured links without opening them. For `submit_job` and `find_source`, see `UdpLinks`."""
        self._cluster = config.cluster_id
        self._node_count = len(config.nodes)
        self._udp = UdpLinks(
            [link for link in config.links if link.is_network],
            config.timing,
            clock,
            peers=self._node_count - 1,
            submit_job=submit_job,
            find_source=find_source,
        )
        self._serial = SerialLinks(config.links, clock)
        self.stats: dict[str, LinkStats] = {
            link.name: (self._udp if link.is_network else self._serial).stats[link.name] for link in config.links
        }
        self._clock = clock
        self._flood_detector = FloodDetector()
        self._rejected_count = 0  # valid heartbeats that the caller has not accepted since the last `drain`
        self._rejections: dict[str, tuple[int, str, dict[str, str]]] = {}  # by link: time, message code, arguments
        self._heard_links: set[str] = set()  # the UDP links that have ever carried an accepted heartbeat
        self._poll = select.epoll()
        for transport in (self._udp, self._serial):
            self._poll.register(transport.fileno(), select.EPOLLIN)

    @property
    def is_drained(self) -> bool:
        """True if the last `drain` left nothing unread. If not, drain again before declaring a peer silent."""
        return self._udp.is_drained and self._serial.is_drained

    def fileno(self) -> int:
        """Return a descriptor that is readable while any link has input. It never changes."""
        return self._poll.fileno()

    def open(self) -> None:
        """Open all links. A missing device is not an error; it is retried while heartbeats are sent.

        Raises:
            LinkError: A UDP link failed permanently. No link is left open.
        """
        self._udp.open()
        self._serial.open()

    def close(self) -> None:
        self._udp.close()
        self._serial.close()

    def send(self, heartbeat: Heartbeat, key: AuthKey) -> None:
        """Send one heartbeat on every link. Send errors are counted in `stats`."""
        self._udp.send(envelope.encode(heartbeat, key))
        self._serial.send(lambda extended: serial_payload.encode(heartbeat, key, extended=extended))

    def send_flows(self, node: int, incarnation_key: IncarnationKey, flows: FlowsByAddress, key: AuthKey) -> None:
        """Send a list of client connections on the UDP links. It is optional data, too large for serial links."""
        for datagram in tcp_flows.encode(node, incarnation_key, self._clock.now_ns(), flows, self._cluster, key):
            self._udp.send(datagram)

    def drain(self, limit: int, keys: Keyring) -> list[ReceivedMessage]:
        """Read from all links, then decode the input. Each link's messages are returned in order of arrival.

        Every datagram or frame yields one message, even if it is rejected. This also turns the flood filter on or off.

        Args:
            limit: The maximum number of UDP datagrams to read, and of reads from each serial port.
            keys: The authentication keys that are accepted.
        """
        datagrams = self._udp.drain(limit)
        frames = self._serial.drain(limit)
        received = []
        rejected = self._rejected_count + self._udp.stray_count
        self._rejected_count = 0
        for datagram in datagrams:
            message = decode_datagram(datagram.data, keys, self._cluster, self._node_count)
            if isinstance(message, RejectReason):
                rejected += 1
                self._record_rejection(
                    datagram, _get_reject_code(datagram.data, message, self._cluster), key_id=datagram.data[5:6]
                )
            received.append(ReceivedMessage(datagram.link, datagram.at_ns, message, datagram.source, datagram.port))
        if self._flood_detector.update(self._clock.now_ns(), rejected):
            self._udp.set_flood_filter(self._flood_detector.allowlist)
        for frame in frames:
            message = serial_payload.decode(frame.data, keys, self._cluster, self._node_count)
            if isinstance(message, RejectReason):
                key_id = bytes([frame.data[0] & 15]) if frame.data else b""
                self._record_rejection(frame, _SERIAL_REJECT_CODES.get(message, "link-serial-noise"), key_id=key_id)
            received.append(ReceivedMessage(frame.link, frame.at_ns, message, frame.source, frame.port))
        return received

    def record_verdict(self, received: ReceivedMessage, *, accepted: bool) -> None:
        """Record whether the caller accepted a heartbeat.

        The source of an accepted heartbeat is exempt from the flood filter. Other heartbeats count toward a flood.
        """
        if not accepted:
            self._rejected_count += 1
        elif received.port is not None:
            self._flood_detector.trust(UdpSource(received.source, received.port))
            self._heard_links.add(received.link)

    def _record_rejection(self, datagram: Datagram, code: str, *, key_id: bytes) -> None:
        """Record why input was rejected, unless it is unrelated to this cluster and so cannot explain a silent link.

        The peers' addresses are known once the link has worked. A sender that has this cluster's key always counts.
        """
        is_other_host = datagram.link in self._heard_links and not self._flood_detector.has_address(datagram.source)
        if is_other_host and code not in ("link-foreign-cluster", "link-other-version"):
            return
        details = {"source": datagram.source, "key": str(int.from_bytes(key_id, "big"))}
        self._rejections[datagram.link] = (datagram.at_ns, code, details)

    @property
    def recent_rejections(self) -> dict[str, tuple[str, dict[str, str]]]:
        """Why each link last rejected input, as (message code, arguments), if within REJECTION_TTL_NS."""
        now_ns = self._clock.now_ns()
        return {
            link: (code, details)
            for link, (at_ns, code, details) in self._rejections.items()
            if now_ns - at_ns <= REJECTION_TTL_NS
        }


def decode_datagram(data: bytes, keys: Keyring, cluster: bytes, node_count: int) -> Heartbeat | FlowPage | RejectReason:
    """Decode a UDP datagram as a connection list page or a heartbeat, depending on its magic.

    The arguments are as for `envelope.decode`.
    """
    decode = tcp_flows.decode if data.startswith(tcp_flows.MAGIC) else envelope.decode
    return decode(data, keys, cluster, node_count)


_SERIAL_REJECT_CODES = {
    RejectReason.BAD_SIGNATURE: "link-wrong-key",
    RejectReason.UNKNOWN_KEY: "link-unknown-key",
    RejectReason.VERSION: "link-other-version",
    RejectReason.MALFORMED: "link-other-version",
}


def _get_reject_code(data: bytes, reject: RejectReason, cluster: bytes) -> str:
    """Return the message code for a rejected UDP datagram.

    A datagram that fails authentication and has another cluster ID is reported as foreign, not as a key mismatch.
    """
    match reject:
        case RejectReason.BAD_SIGNATURE | RejectReason.UNKNOWN_KEY if envelope.peek_cluster_id(data) != cluster:
            return "link-shared-multicast-group"
        case RejectReason.BAD_SIGNATURE:
            return "link-wrong-key"
        case RejectReason.UNKNOWN_KEY:
            return "link-unknown-key"
        case RejectReason.FOREIGN_CLUSTER:
            return "link-foreign-cluster"
        case RejectReason.LEGACY_HEARTBEAT:
            return "link-old-heartbeat"
        case RejectReason.VERSION | RejectReason.MALFORMED:
            return "link-other-version"
        case _:
            return "link-foreign-packets"
