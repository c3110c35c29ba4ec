"""What pulse and the daemon say to each other, over one SEQPACKET pair.

Owns the messages and their bytes. Invariant: the first message each way carries VERSION; every message is one packet,
and one that cannot be sent now is dropped and counted, so neither process ever waits for the other.
A packet is a msgpack map of the message's fields, with its `tag` under the key "type". tests/data/golden pins both.
"""

from __future__ import annotations

import contextlib
import os
import socket
from functools import lru_cache
from typing import Any, get_args

import msgspec
from msgspec import Struct, field

from hbcore.engine.pulse.core import PulseState
from hbcore.model.config import ClusterConfig, GroupDef, Voters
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
    WatchdogStatus,
)
from hbcore.model.heartbeat import Heartbeat, HeartbeatHeader, NodeReport
from hbcore.model.keys import Keyring
from hbcore.model.tcp_flows import FlowsByAddress

VERSION = 1
MAX_PACKET_BYTES = 1 << 20  # the files of 2,000 resources; it has to fit into half of what a socket holds
REPORT_CACHE_SIZE = 64  # the last one of each node, and some more
SOCKET_BUFFER_BYTES = 4 << 20  # holds what pulse tells a daemon that hangs for 5 s, and more
ALIVE_PACKET = b"\x00alive"  # the daemon's first packet, sent before it imports anything, and again after that


class PulseHello(
    Struct,
    frozen=True,
    tag="hello",
    rename={
        "started_ns": "born_ns",
        "silent_since_ns": "heard_ns",
        "ping_answered_ns": "asked_ns",
        "released_epochs": "released",
        "peer_silence": "heard_of",
    },
):
    """Pulse's first message: all a daemon needs to begin or to go on. Times: ns of CLOCK_BOOTTIME.

    `heard_ns`: since when the peer's silence counts, 0 = never heard (PulseCore.silence_ns); `asked_ns`: of the ping
    nodes' newest answers (PulseCore.asked_ns).
    `keys`: so that a daemon that has to become the next pulse can go on with what was in force.
    """

    version: int
    node: str
    config: ClusterConfig
    config_dir: str
    started_ns: int
    silent_since_ns: int
    ping_answered_ns: dict[str, int]
    resumed: bool
    incarnation: int
    generation: int
    keys: Keyring
    released_epochs: dict[str, int]
    votes: dict[int, int] = field(default_factory=dict)  # by group, as this node's heartbeats say them now
    peer_silence: dict[int, tuple[int, bool]] = field(default_factory=dict)  # PulseCore.heard_of
    last_heartbeat_ns: int = 0  # PulseCore.last_heard_ns


class DaemonReady(Struct, frozen=True, tag="daemon-ready"):
    """The daemon's first real message."""

    version: int


class AddressBinding(Struct, frozen=True, rename={"arp_only": "neighbours", "valid_lifetime_s": "valid_s"}):
    """Where pulse finds an address it may have to take off. `gated`: the guard has it; `neighbours`: its ARP alone.

    `valid_s`: how long the kernel keeps it unless it is refreshed, 0 = for ever.
    """

    group: str
    ifindex: int
    ip: str
    prefix: int
    gated: bool = False
    arp_only: bool = False
    valid_lifetime_s: int = 0


class SetAddresses(Struct, frozen=True, tag="set-addresses", rename={"bindings": "places"}):
    bindings: tuple[AddressBinding, ...]


class GatesRemoved(Struct, frozen=True, tag="gates-removed", rename={"restored": "back"}):
    """These addresses are off the host, and the daemon lifts their gates now. `back`: they are put on after all by the
    right that there is, and the daemon has gated them again.
    """

    ips: tuple[str, ...]
    restored: bool = False


class AddPingTargets(Struct, frozen=True, tag="add-ping-targets", rename={"targets": "pings"}):
    """More addresses to ping: gateways that vouch for a group's network."""

    targets: tuple[str, ...]


class ClientFlows(Struct, frozen=True, tag="client-connections"):
    """Connections of clients: this node's on their way to the other, or the other's as it told them."""

    flows: FlowsByAddress


class DaemonExiting(Struct, frozen=True, tag="daemon-exiting"):
    """The daemon is done; `clean`: everything was stopped and released."""

    clean: bool


class SignalReceived(Struct, frozen=True, tag="signal-received", rename={"action": "what"}):
    """SIGTERM came to pulse: "leave"."""

    action: str


class HandoverRequest(Struct, frozen=True, tag="handover-request", rename={"successor_pid": "successor"}):
    """There is a successor, whose files have these groups: end, as soon as no start or stop is under way. `successor`:
    its process, which comes back with the answer: that may be about one that died meanwhile. `voters`, `digest`: of its
    files.
    """

    groups: tuple[GroupDef, ...]
    successor_pid: int
    voters: Voters
    digest: int


class HandoverReply(
    Struct, frozen=True, tag="handover-reply", rename={"refused": "lacking", "successor_pid": "successor"}
):
    """The answer to Retire: the daemon ends now. Where `lacking`, it does not: the new files lack what runs here.
    `successor`: as in Retire.
    """

    refused: bool
    successor_pid: int


class SuccessorReady(Struct, frozen=True, tag="successor-ready"):
    """A pulse that is about to go on in the place of the one that started it: read its files, which have these groups,
    and is ready. `cluster`: the cluster's name; `digest`: ClusterConfig.digest().
    """

    version: int
    cluster: str
    node: str
    groups: tuple[GroupDef, ...]
    voters: Voters
    digest: int


class HandoverState(
    Struct,
    frozen=True,
    tag="handover-state",
    rename={
        "bindings": "places",
        "installed_gates": "installed",
        "removed_gates": "lifted",
        "started_ns": "born_ns",
        "service_restart": "managed",
    },
):
    """What it gets, once the former daemon is gone: from now on it beats, and the former pulse does not. `managed`: the
    service manager stops the former just now in order to start it again, and learns of the successor then. `voters`:
    whom the numbers in `state` mean.
    """

    state: PulseState
    bindings: tuple[AddressBinding, ...]
    installed_gates: tuple[str, ...]
    removed_gates: tuple[str, ...]
    started_ns: int
    service_restart: bool
    voters: Voters


class PulseLogEvent(Struct, frozen=True, tag="pulse-log-event"):
    """Something pulse has to say to a person: a code for words, as hbcore.model.effects.LogEvent."""

    code: str
    args: tuple[tuple[str, str], ...] = ()
    severity: str = "info"
    kind: str = "other"


class KeysReloaded(Struct, frozen=True, tag="keys-reloaded"):
    """New keys are in force."""

    keys: Keyring


class LinkStatistics(
    Struct,
    frozen=True,
    tag="link-statistics",
    rename={
        "link_errors": "troubles",
        "self_links": "own",
        "rejected": "refused",
        "duplicate_macs": "namesake",
        "peer_duplicate_macs": "beside",
        "heartbeat_sources": "beats_from",
    },
):
    """Once a second: datagrams by class, and what is wrong with each link ("" = nothing).

    `own`: ucast lines that name an address of this machine, harmless and no path to anybody. `refused`: by link, what
    it lately brought that was no beat (Carriers.refused). `namesake`: MACs of a machine that beats in this node's name,
    () where none was heard of late; where this one refuses, of the one for which it does. `beside`: of one that beats
    in the peer's name beside the peer. `beats_from`: by node and link, from which address its last one came.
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
    | GatesRemoved
    | AddPingTargets
    | ClientFlows
    | HandoverReply
    | DaemonExiting
)
IpcMessage = FromPulse | FromDaemon | SuccessorReady | HandoverState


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
    """Encodes exactly like `HeartbeatReceived`, but lets the long and rarely changing report be cached."""

    link: str
    at_ns: int
    heartbeat: _RawHeartbeat
    echo_sent_ns: int = 0
    duplicate: bool = False
    rtt_ns: int = 0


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
    return _RawHeartbeatReceived(event.link, event.at_ns, raw, event.echo_sent_ns, event.duplicate, event.rtt_ns)


def _from_raw_event(raw: _RawHeartbeatReceived) -> HeartbeatReceived:
    heartbeat = Heartbeat(raw.heartbeat.header, _decode_report(bytes(raw.heartbeat.report)), raw.heartbeat.ping_ages_ms)
    return HeartbeatReceived(raw.link, raw.at_ns, heartbeat, raw.echo_sent_ns, raw.duplicate, raw.rtt_ns)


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
    """One end. `lost`: messages that found no room; `alive`: the other side gave its sign; `closed`: it is gone."""

    def __init__(self, sock: socket.socket) -> None:
        self.sock = sock
        self.dropped = 0
        self.alive = self.closed = False
        self._receive_buffer = bytearray(
            MAX_PACKET_BYTES
        )  # once: in pulse, whose memory is locked, a new one costs more than a beat
        sock.setblocking(False)
        for force_option, option in ((32, socket.SO_SNDBUF), (33, socket.SO_RCVBUF)):  # SO_SNDBUFFORCE, SO_RCVBUFFORCE
            try:
                sock.setsockopt(socket.SOL_SOCKET, force_option, SOCKET_BUFFER_BYTES)
            except PermissionError:
                sock.setsockopt(socket.SOL_SOCKET, option, SOCKET_BUFFER_BYTES)

    def fileno(self) -> int:
        return self.sock.fileno()

    def send(self, message: IpcMessage) -> None:
        try:
            self.sock.send(encode(message))
        except BlockingIOError:
            self.dropped += 1
        except OSError:
            self.closed = True

    def drain(self) -> list[IpcMessage]:
        """All queued messages; a life sign is none, it sets `alive`."""
        messages: list[IpcMessage] = []
        while not self.closed:
            try:
                packet = bytes(memoryview(self._receive_buffer)[: self.sock.recv_into(self._receive_buffer)])
            except BlockingIOError:
                break
            except OSError:
                packet = b""
            if not packet:
                self.closed = True
            elif packet == ALIVE_PACKET:
                self.alive = True
            else:
                messages.append(decode(packet))
        return messages

    def close(self) -> None:
        with contextlib.suppress(OSError):
            self.sock.close()
        self.closed = True


def write_hello_memfd(hello: PulseHello) -> int:
    """A descriptor of a nameless file with this message, for the program that this process turns into: no secret
    touches a disk, a command line or the environment. Inheritable; the reader closes it."""
    fd = os.memfd_create("hbcore", 0)
    os.write(fd, encode(hello))
    os.lseek(fd, 0, os.SEEK_SET)
    return fd


def read_hello_memfd(fd: int) -> PulseHello:
    """What `leave_behind` wrote before. Raises OSError, ValueError."""
    with os.fdopen(fd, "rb") as file:
        message = decode(file.read(MAX_PACKET_BYTES))
    if not isinstance(message, PulseHello) or message.version != VERSION:
        raise ValueError("hello")
    return message


def create_socket_pair() -> tuple[socket.socket, socket.socket]:
    return socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
