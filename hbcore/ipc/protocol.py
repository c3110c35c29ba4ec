"""Messages between pulse and the daemon, and their transport over a SOCK_SEQPACKET socket pair.

The first message in each direction carries `VERSION`. Each message is one packet. A message that cannot be sent
immediately waits in a backlog, so neither process blocks on the other, except for a daemon that is exiting.

A packet is a msgpack map of the message's fields, with its `tag` under the key "type". The files in tests/data/golden
pin the tags and the encoded field names.
"""

from __future__ import annotations

import contextlib
import os
import select
import socket
import time
from collections import deque
from functools import lru_cache
from typing import Any, get_args

import msgspec
from msgspec import Struct, field

from hbcore.engine.pulse.core import PulseState
from hbcore.model.config import ClusterConfig, GroupDef, LinkConfig, Voters
from hbcore.model.effects import PublishReport, ReportEvidence, SetLeases
from hbcore.model.events import (
    DuplicateNodeName,
    ElectionWon,
    GroupsAbandoned,
    GuardStatus,
    HeartbeatReceived,
    LeaseExpired,
    PingReplied,
    ProcessStalled,
    ReceiveQueueDrained,
    SteadyStateBegan,
    SteadyStateEnded,
    UnreadableHeartbeat,
    WatchdogStatus,
)
from hbcore.model.heartbeat import VERSION as WIRE_VERSION
from hbcore.model.heartbeat import Heartbeat, HeartbeatHeader, NodeReport
from hbcore.model.keys import Keyring
from hbcore.model.pulse_snapshot import PulseSnapshot
from hbcore.model.tcp_flows import FlowsByAddress
from hbcore.model.timing import NO_TIMERS, TakeoverTimers, TurnTimers

VERSION = WIRE_VERSION  # a reload must also keep the heartbeats readable, so one number covers both
MAX_PACKET_BYTES = 1 << 20  # enough to configure 2,000 resources; must fit into half of the socket buffer
REPORT_CACHE_SIZE = 64  # the latest report of each node, with room to spare
SOCKET_BUFFER_BYTES = 4 << 20  # holds more than pulse sends while the daemon hangs for 5 s
ALIVE_PACKET = b"\x00alive"  # the daemon sends this first, before its imports, and again after them


class PulseHello(Struct, frozen=True, tag="hello"):
    """Pulse's first message, with everything that a daemon needs to start or resume.

    Timestamps are in nanoseconds of CLOCK_BOOTTIME.

    Attributes:
        snapshot: What pulse knows about this node and its peers.
        resumed: True if this daemon replaces an earlier one, after a crash or a hot restart.
        keys: The keys in use. The daemon needs them if it has to replace a dead pulse.
        released_epochs: The new epoch of each group that pulse released itself, by group name.
        damaged_version: The number of the newest stored version if it was unreadable when hbcored started, or 0.
    """

    version: int
    node: str
    config: ClusterConfig
    config_dir: str
    started_ns: int
    snapshot: PulseSnapshot
    resumed: bool
    incarnation: int
    generation: int
    keys: Keyring
    released_epochs: dict[str, int]
    damaged_version: int = 0


class DaemonReady(Struct, frozen=True, tag="daemon-ready"):
    """The daemon's first message, not counting `ALIVE_PACKET`."""

    version: int


class SetConfig(Struct, frozen=True, tag="set-config"):
    """The configuration that the daemon is about to load. Pulse passes it to the daemon after a restart."""

    config: ClusterConfig


class ConfigAccepted(Struct, frozen=True, tag="config-accepted"):
    """Pulse's reply to `SetConfig`. It withdraws any earlier `HandoverRequest`."""


class AddressBinding(Struct, frozen=True):
    """The location of a virtual IP address that pulse may have to remove.

    Attributes:
        gated: The nftables guard blocks the address when its group's lease expires.
        arp_only: The guard blocks only ARP for the address, not its other traffic.
        valid_lifetime_s: How long the kernel keeps the address unless it is refreshed; 0 means forever.
    """

    group: str
    ifindex: int
    ip: str
    prefix: int
    gated: bool = False
    arp_only: bool = False
    valid_lifetime_s: int = 0


class SetAddresses(Struct, frozen=True, tag="set-addresses"):
    """The daemon's complete list of address bindings, which replaces the previous one."""

    bindings: tuple[AddressBinding, ...]


class GatesRemoved(Struct, frozen=True, tag="gates-removed"):
    """A notification that these addresses have left the host, and that the daemon is removing their nftables entries.

    If `restored` is set, the addresses are being added, and the daemon has installed those entries (their "gates").
    """

    ips: tuple[str, ...]
    restored: bool = False


class AddPingTargets(Struct, frozen=True, tag="add-ping-targets"):
    """The gateways to ping for connectivity checks, besides the configured ping nodes. Replaces the previous list."""

    targets: tuple[str, ...]


class ClientFlows(Struct, frozen=True, tag="client-connections"):
    """Client TCP connections: this node's when sent to pulse for the peer, or the peer's when sent by pulse."""

    flows: FlowsByAddress


class DaemonExiting(Struct, frozen=True, tag="daemon-exiting"):
    """A notification that the daemon is exiting. `clean` means that all groups were stopped and released."""

    clean: bool


class SignalReceived(Struct, frozen=True, tag="signal-received"):
    """A notification that pulse received SIGTERM or SIGINT. The only `action` is "leave"."""

    action: str


class HandoverRequest(Struct, frozen=True, tag="handover-request"):
    """A request that the daemon exit for a hot restart, as soon as no start or stop is in progress.

    Attributes:
        groups: The groups in the successor's configuration.
        successor_pid: Echoed in the reply, so that pulse can ignore a reply about a successor that has since died.
        voters: The voting nodes in the successor's configuration.
        digest: `ClusterConfig.digest()` of the successor's configuration.
        unaware_peers: The indexes of the peers that have not confirmed its longer deadtime or grace period.
        links: As in `SuccessorReady`.
    """

    groups: tuple[GroupDef, ...]
    successor_pid: int
    voters: Voters
    digest: int
    unaware_peers: tuple[int, ...] = ()
    links: tuple[LinkConfig, ...] = ()


class HandoverReply(Struct, frozen=True, tag="handover-reply"):
    """The reply to a `HandoverRequest`. The daemon exits now, unless it has refused.

    Attributes:
        refused: The daemon keeps running, for example because the new configuration omits a running resource.
        successor_pid: Copied from the request.
    """

    refused: bool
    successor_pid: int


class SuccessorReady(Struct, frozen=True, tag="successor-ready"):
    """The new hbcored's message to the old pulse in a hot restart: it has loaded its configuration and is ready.

    `cluster` (the cluster name), `groups`, `voters`, `digest` (`ClusterConfig.digest()`), `timers`, `links`, `keys`
    and `watchdog` describe that configuration. The last three are empty if its release does not report them.
    `state_format` is the newest format of the state file that it can read.
    """

    version: int
    cluster: str
    node: str
    groups: tuple[GroupDef, ...]
    voters: Voters
    digest: int
    timers: TakeoverTimers = NO_TIMERS
    links: tuple[LinkConfig, ...] = ()
    keys: Keyring | None = None
    watchdog: str = ""
    state_format: int = 1


class HandoverState(Struct, frozen=True, tag="handover-state"):
    """The state that pulse passes to its successor once the old daemon has exited.

    From this message on, only the successor sends heartbeats.

    Attributes:
        service_restart: The service manager is stopping the old pulse as part of a restart. It learns about the
            successor when it starts the service again.
        voters: The node list that the node indexes in `state` refer to.
    """

    state: PulseState
    bindings: tuple[AddressBinding, ...]
    installed_gates: tuple[str, ...]
    removed_gates: tuple[str, ...]
    started_ns: int
    service_restart: bool
    voters: Voters


class PulseLogEvent(Struct, frozen=True, tag="pulse-log-event"):
    """A log event from pulse, as a message code with arguments. See `hbcore.model.effects.LogEvent`."""

    code: str
    args: tuple[tuple[str, str], ...] = ()
    severity: str = "info"
    kind: str = "other"


class KeysReloaded(Struct, frozen=True, tag="keys-reloaded"):
    """A notification that pulse has switched to new authentication keys."""

    keys: Keyring


class LinkStatistics(Struct, frozen=True, tag="link-statistics"):
    """The state of the heartbeat links, which pulse sends once a second.

    Attributes:
        datagrams: The number of received datagrams, by class.
        link_errors: For each link, the message code and arguments of its error. The code is "" if there is none.
        self_links: Unicast links to one of this host's own addresses. They are harmless, but reach no peer.
        realtime: The message code of pulse's failure to set up real-time operation, or "".
        rejected: For each link, why recent input was not accepted as a heartbeat (`LinkSet.recent_rejections`).
        duplicate_macs: The MAC addresses of another host that has recently sent heartbeats under this node's name. If
            this node refuses to run because of a duplicate name, they are those of the host that caused it.
        peer_duplicate_macs: The MAC addresses of a second host that sends heartbeats under a peer's name.
        heartbeat_sources: The source address of the latest heartbeat, by node and link.
    """

    datagrams: dict[str, int]
    link_errors: dict[str, tuple[str, dict[str, str]]]
    self_links: tuple[str, ...]
    realtime: str
    rejected: dict[str, tuple[str, dict[str, str]]]
    duplicate_macs: tuple[bytes, ...] = ()
    peer_duplicate_macs: tuple[bytes, ...] = ()
    heartbeat_sources: dict[str, dict[str, str]] = field(default_factory=dict)


FromPulse = (
    PulseHello
    | HeartbeatReceived
    | UnreadableHeartbeat
    | PingReplied
    | LeaseExpired
    | ProcessStalled
    | GroupsAbandoned
    | ElectionWon
    | GuardStatus
    | ReceiveQueueDrained
    | DuplicateNodeName
    | SignalReceived
    | HandoverRequest
    | PulseLogEvent
    | KeysReloaded
    | ConfigAccepted
    | LinkStatistics
    | ClientFlows
    | WatchdogStatus
    | SteadyStateBegan
    | SteadyStateEnded
)
FromDaemon = (
    DaemonReady
    | PublishReport
    | SetLeases
    | ReportEvidence
    | SetAddresses
    | SetConfig
    | GatesRemoved
    | AddPingTargets
    | ClientFlows
    | HandoverReply
    | DaemonExiting
)
IpcMessage = FromPulse | FromDaemon | SuccessorReady | HandoverState
# Sent repeatedly, and each replaces the previous one of its type.
SUPERSEDING_MESSAGES = (PublishReport, AddPingTargets, ClientFlows, LinkStatistics)


class _MessageTag(Struct, frozen=True):
    """The tag of a message. Decoding this skips all other fields."""

    type: str


_encoder = msgspec.msgpack.Encoder()
_report_decoder = msgspec.msgpack.Decoder(NodeReport)
_tag_decoder = msgspec.msgpack.Decoder(_MessageTag)
_decoders: dict[str, msgspec.msgpack.Decoder[Any]] = {}  # built on first use, to keep pulse's start fast


class _RawHeartbeat(Struct, frozen=True):
    header: HeartbeatHeader
    report: msgspec.Raw
    ping_ages_ms: tuple[int, ...] = ()


class _RawHeartbeatReceived(Struct, frozen=True, tag=HeartbeatReceived.__struct_config__.tag):
    """A `HeartbeatReceived` whose node report is already encoded, so that the encoding can be cached.

    The report is long and rarely changes. Both types produce the same bytes.
    """

    link: str
    at_ns: int
    heartbeat: _RawHeartbeat
    echo_sent_ns: int = 0
    duplicate: bool = False
    rtt_ns: int = 0
    turn_timers: TurnTimers = NO_TIMERS


_TYPES_BY_TAG = {
    message_type.__struct_config__.tag: _RawHeartbeatReceived if message_type is HeartbeatReceived else message_type
    for message_type in get_args(IpcMessage)
}


@lru_cache(REPORT_CACHE_SIZE)
def _encode_report(report: NodeReport) -> msgspec.Raw:
    return msgspec.Raw(_encoder.encode(report))


@lru_cache(REPORT_CACHE_SIZE)
def _decode_report(data: bytes) -> NodeReport:
    return _report_decoder.decode(data)


def _to_raw_event(event: HeartbeatReceived) -> _RawHeartbeatReceived:
    heartbeat = event.heartbeat
    raw = _RawHeartbeat(heartbeat.header, _encode_report(heartbeat.report), heartbeat.ping_ages_ms)
    return _RawHeartbeatReceived(
        event.link, event.at_ns, raw, event.echo_sent_ns, event.duplicate, event.rtt_ns, event.turn_timers
    )


def _from_raw_event(raw: _RawHeartbeatReceived) -> HeartbeatReceived:
    heartbeat = Heartbeat(raw.heartbeat.header, _decode_report(bytes(raw.heartbeat.report)), raw.heartbeat.ping_ages_ms)
    return HeartbeatReceived(
        raw.link, raw.at_ns, heartbeat, raw.echo_sent_ns, raw.duplicate, raw.rtt_ns, raw.turn_timers
    )


def encode(message: IpcMessage) -> bytes:
    """Encode a message as one packet."""
    return _encoder.encode(_to_raw_event(message) if isinstance(message, HeartbeatReceived) else message)


def decode(packet: bytes) -> IpcMessage:
    """Decode one packet. Raises ValueError if it is malformed or has an unknown tag."""
    tag = _tag_decoder.decode(packet).type
    decoder = _decoders.get(tag)
    if decoder is None:
        if tag not in _TYPES_BY_TAG:
            raise ValueError(f"unknown message type {tag!r}")
        decoder = _decoders[tag] = msgspec.msgpack.Decoder(_TYPES_BY_TAG[tag])
    message: IpcMessage | _RawHeartbeatReceived = decoder.decode(packet)
    return _from_raw_event(message) if isinstance(message, _RawHeartbeatReceived) else message


class IpcChannel:
    """One non-blocking end of the socket pair between pulse and the daemon.

    Most messages are sent only once, so none may be lost while the other process is stalled. Those that do not fit into
    the socket wait, in order, for a later call of `send` or `drain`. Only the latest of each of the
    `SUPERSEDING_MESSAGES` waits. Pulse discards the backlog whenever it kills a daemon that hangs.

    Attributes:
        backlog: The messages that have not been sent yet, oldest first.
        alive: `ALIVE_PACKET` has been received.
        closed: Either end has been closed, or the socket has failed.
    """

    def __init__(self, sock: socket.socket) -> None:
        self.sock = sock
        self.backlog: deque[IpcMessage] = deque()
        self.alive = self.closed = False
        # Allocated once: pulse's memory is locked, so a new buffer would cost more than processing a heartbeat.
        self._receive_buffer = bytearray(MAX_PACKET_BYTES)
        sock.setblocking(False)
        for force_option, option in ((32, socket.SO_SNDBUF), (33, socket.SO_RCVBUF)):  # SO_SNDBUFFORCE, SO_RCVBUFFORCE
            try:
                sock.setsockopt(socket.SOL_SOCKET, force_option, SOCKET_BUFFER_BYTES)
            except PermissionError:
                sock.setsockopt(socket.SOL_SOCKET, option, SOCKET_BUFFER_BYTES)

    def fileno(self) -> int:
        return self.sock.fileno()

    def send(self, message: IpcMessage) -> None:
        """Send a message without blocking. A failure sets `closed` instead of raising."""
        if self.backlog and isinstance(message, SUPERSEDING_MESSAGES):
            if isinstance(message, PublishReport) and self._has_urgent_report():
                message = msgspec.structs.replace(message, urgent=True)
            self.backlog = deque(waiting for waiting in self.backlog if type(waiting) is not type(message))
        self.backlog.append(message)
        self._flush()

    def _has_urgent_report(self) -> bool:
        return any(isinstance(waiting, PublishReport) and waiting.urgent for waiting in self.backlog)

    def wait_until_sent(self, timeout_s: float) -> None:
        """Block until the backlog is sent, the other end is closed, or the timeout expires."""
        deadline_s = time.monotonic() + timeout_s
        while self.backlog and (remaining_s := deadline_s - time.monotonic()) > 0:
            select.select([], [self.sock], [], remaining_s)
            self._flush()

    def _flush(self) -> None:
        while self.backlog:
            try:
                self.sock.send(encode(self.backlog[0]))
            except BlockingIOError:
                return
            except OSError:
                self.closed = True
            self.backlog.popleft()

    def drain(self) -> list[IpcMessage]:
        """Receive all queued messages and retry the backlog, without blocking. `ALIVE_PACKET` only sets `alive`."""
        messages: list[IpcMessage] = []
        while True:  # even if a send has failed, because the last messages of a process outlast it
            try:
                packet = bytes(memoryview(self._receive_buffer)[: self.sock.recv_into(self._receive_buffer)])
            except BlockingIOError:
                break
            except ConnectionResetError:  # it left messages unread; Linux reports that once, ahead of the queue
                continue
            except OSError:
                packet = b""
            if not packet:
                self.closed = True
                break
            if packet == ALIVE_PACKET:
                self.alive = True
            else:
                messages.append(decode(packet))
        self._flush()
        return messages

    def close(self) -> None:
        with contextlib.suppress(OSError):
            self.sock.close()
        self.closed = True


def write_hello_memfd(hello: PulseHello) -> int:
    """Write `hello` to an anonymous in-memory file, and return a descriptor that survives exec.

    This passes the keys to the next program without exposing them on disk, on the command line or in the environment.
    The reader closes the descriptor.
    """
    fd = os.memfd_create("hbcore", 0)
    os.write(fd, encode(hello))
    os.lseek(fd, 0, os.SEEK_SET)
    return fd


def read_hello_memfd(fd: int) -> PulseHello:
    """Read the message that `write_hello_memfd` wrote, and close `fd`.

    Raises:
        OSError: The descriptor cannot be read.
        ValueError: The content is not a `PulseHello` of this protocol version.
    """
    with os.fdopen(fd, "rb") as file:
        message = decode(file.read(MAX_PACKET_BYTES))
    if not isinstance(message, PulseHello) or message.version != VERSION:
        raise ValueError("hello")
    return message


def create_socket_pair() -> tuple[socket.socket, socket.socket]:
    return socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
