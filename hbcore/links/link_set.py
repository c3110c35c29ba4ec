"""All links of this node as one: what a beat is on each kind of them, and what became of each beat received.

Owns which format goes with which carrier. Invariant: `drain` reads every carrier before it says anything, and each
datagram comes out as a beat, as a page of connections, or as one reason why it is neither. Must not judge a peer.
"""

from __future__ import annotations

import select

from msgspec import Struct

from hbcore.links.codec import envelope, serial_payload, tcp_flows
from hbcore.links.codec.envelope import RejectReason
from hbcore.links.flood_filter import FloodDetector
from hbcore.links.serial import SerialLinks
from hbcore.links.sockets import LinkClock
from hbcore.links.stats import Datagram, LinkStats
from hbcore.links.udp import JobSubmitter, UdpLinks, run_inline
from hbcore.model.config import SECOND, ClusterConfig
from hbcore.model.heartbeat import Heartbeat, IncarnationKey
from hbcore.model.keys import AuthKey, Keyring
from hbcore.model.tcp_flows import FlowPage, FlowsByAddress

REJECTION_TTL_NS = 3 * SECOND  # how long it is told what a link brought that was no beat


class ReceivedMessage(Struct, frozen=True):
    """A datagram or frame of a link, read. `at_ns`: when it came, CLOCK_BOOTTIME; `source`: from which address."""

    link: str
    at_ns: int
    message: Heartbeat | FlowPage | RejectReason
    source: str


class LinkSet:
    """`health`: by link. `beside`: see UdpLinks."""

    def __init__(self, config: ClusterConfig, clock: LinkClock, submit_job: JobSubmitter = run_inline) -> None:
        self._cluster, self._node_count = config.cluster_id, len(config.nodes)
        self._udp = UdpLinks(
            [link for link in config.links if link.is_network], config.timing, clock, submit_job=submit_job
        )
        self._serial = SerialLinks(config.links, clock)
        self.stats: dict[str, LinkStats] = {
            link.name: (self._udp if link.is_network else self._serial).stats[link.name] for link in config.links
        }
        self._clock = clock
        self._flood_detector = FloodDetector()
        self._rejected_count = 0  # well-formed heartbeats that did not count
        self._rejections: dict[str, tuple[int, str, dict[str, str]]] = {}  # by link: when, and why, as words say it
        self._poll = select.epoll()
        for transport in (self._udp, self._serial):
            self._poll.register(transport.fileno(), select.EPOLLIN)

    @property
    def is_drained(self) -> bool:
        """Whether the last `drain` read all there was; where not, drain again before judging anyone."""
        return self._udp.is_drained and self._serial.is_drained

    def fileno(self) -> int:
        """For the caller's poll; it stays the same."""
        return self._poll.fileno()

    def open(self) -> None:
        """Raises LinkError; then nothing stays open. A device that is not there is no error."""
        self._udp.open()
        self._serial.open()

    def close(self) -> None:
        self._udp.close()
        self._serial.close()

    def send(self, heartbeat: Heartbeat, key: AuthKey) -> None:
        """Send one heartbeat on every link. Send errors are counted in `health`."""
        self._udp.send(envelope.encode(heartbeat, key))
        self._serial.send(lambda extended: serial_payload.encode(heartbeat, key, extended=extended))

    def send_flows(self, node: int, incarnation_key: IncarnationKey, flows: FlowsByAddress, key: AuthKey) -> None:
        """A list of connections, on the network links only: it is for convenience, and serial lines are narrow."""
        for datagram in tcp_flows.encode(node, incarnation_key, self._clock.now_ns(), flows, self._cluster, key):
            self._udp.send(datagram)

    def drain(self, limit: int, keys: Keyring) -> list[ReceivedMessage]:
        """All that came, those of one link in order of arrival; of datagrams at most `most`."""
        datagrams, frames = self._udp.drain(limit), self._serial.drain(limit)
        udp_messages = [(d, decode_datagram(d.data, keys, self._cluster, self._node_count)) for d in datagrams]
        rejected, self._rejected_count = (
            self._rejected_count + sum(isinstance(message, RejectReason) for _, message in udp_messages),
            0,
        )
        if self._flood_detector.update(self._clock.now_ns(), rejected):
            self._udp.set_flood_filter(self._flood_detector.allowlist)
        for datagram, message in udp_messages:
            if isinstance(message, RejectReason):
                self._record_rejection(
                    datagram, _get_reject_code(datagram.data, message, self._cluster), key_id=datagram.data[5:6]
                )
        serial_messages = [(d, serial_payload.decode(d.data, keys, self._cluster, self._node_count)) for d in frames]
        for frame, message in serial_messages:
            if isinstance(message, RejectReason):
                key_id = bytes([frame.data[0] & 15]) if frame.data else b""
                self._record_rejection(frame, _SERIAL_REJECT_CODES.get(message, "link-noise"), key_id=key_id)
        return [ReceivedMessage(d.link, d.at_ns, message, d.source) for d, message in (*udp_messages, *serial_messages)]

    def record_verdict(self, received: ReceivedMessage, *, accepted: bool) -> None:
        """Whether that heartbeat counted: all of its sender's are read then, also while others flood us."""
        if accepted:
            self._flood_detector.trust(received.source)
        else:
            self._rejected_count += 1

    def _record_rejection(self, datagram: Datagram, code: str, *, key_id: bytes) -> None:
        details = {"source": datagram.source, "key": str(int.from_bytes(key_id, "big"))}
        self._rejections[datagram.link] = (datagram.at_ns, code, details)

    @property
    def recent_rejections(self) -> dict[str, tuple[str, dict[str, str]]]:
        """By link: the last thing it brought that was no beat, where that was lately; as `words` say it."""
        now_ns = self._clock.now_ns()
        return {
            link: (code, details)
            for link, (at_ns, code, details) in self._rejections.items()
            if now_ns - at_ns <= REJECTION_TTL_NS
        }


def decode_datagram(data: bytes, keys: Keyring, cluster: bytes, node_count: int) -> Heartbeat | FlowPage | RejectReason:
    """What a datagram is; `nodes`: how many the configuration has."""
    decode = tcp_flows.decode if data.startswith(tcp_flows.MAGIC) else envelope.decode
    return decode(data, keys, cluster, node_count)


_SERIAL_REJECT_CODES = {RejectReason.BAD_SIGNATURE: "link-wrong-key", RejectReason.UNKNOWN_KEY: "link-unknown-key"}


def _get_reject_code(data: bytes, reject: RejectReason, cluster: bytes) -> str:
    """The code for `words`. Whose key is not ours, and who does not even say that it is of this cluster, is of
    another.
    """
    match reject:
        case RejectReason.BAD_SIGNATURE | RejectReason.UNKNOWN_KEY if envelope.peek_cluster_id(data) != cluster:
            return "link-stranger"
        case RejectReason.BAD_SIGNATURE:
            return "link-wrong-key"
        case RejectReason.UNKNOWN_KEY:
            return "link-unknown-key"
        case RejectReason.FOREIGN_CLUSTER:
            return "link-foreign-cluster"
        case RejectReason.LEGACY_HEARTBEAT:
            return "link-old-heartbeat"
        case RejectReason.VERSION:
            return "link-other-version"
        case _:
            return "link-no-beats"
