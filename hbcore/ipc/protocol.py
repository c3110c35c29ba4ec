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
MAX_PACKET = 1 << 20  # the files of 2,000 resources; it has to fit into half of what a socket holds
REPORTS_KEPT = 64  # the last one of each node, and some more
BUFFER = 4 << 20  # holds what pulse tells a daemon that hangs for 5 s, and more
LIFE_SIGN = b"\x00alive"  # the daemon's first packet, sent before it imports anything, and again after that


class Hello(Struct, frozen=True, tag="hello"):
    """Pulse's first message: all a daemon needs to begin or to go on. Times: ns of CLOCK_BOOTTIME.

    `heard_ns`: since when the peer's silence counts, 0 = never heard (PulseCore.silence_ns); `asked_ns`: of the ping
    nodes' newest answers (PulseCore.asked_ns).
    `keys`: so that a daemon that has to become the next pulse can go on with what was in force.
    """

    version: int
    node: str
    config: ClusterConfig
    config_dir: str
    born_ns: int
    heard_ns: int
    asked_ns: dict[str, int]
    resumed: bool
    incarnation: int
    generation: int
    keys: Keyring
    released: dict[str, int]
    votes: dict[int, int] = field(default_factory=dict)  # by group, as this node's heartbeats say them now
    heard_of: dict[int, tuple[int, bool]] = field(default_factory=dict)  # PulseCore.heard_of
    last_heartbeat_ns: int = 0  # PulseCore.last_heard_ns


class Ready(Struct, frozen=True, tag="daemon-ready"):
    """The daemon's first real message."""

    version: int


class Place(Struct, frozen=True):
    """Where pulse finds an address it may have to take off. `gated`: the guard has it; `neighbours`: its ARP alone.

    `valid_s`: how long the kernel keeps it unless it is refreshed, 0 = for ever.
    """

    group: str
    ifindex: int
    ip: str
    prefix: int
    gated: bool = False
    neighbours: bool = False
    valid_s: int = 0


class Places(Struct, frozen=True, tag="set-addresses"):
    places: tuple[Place, ...]


class Lifted(Struct, frozen=True, tag="gates-removed"):
    """These addresses are off the host, and the daemon lifts their gates now. `back`: they are put on after all by the
    right that there is, and the daemon has gated them again.
    """

    ips: tuple[str, ...]
    back: bool = False


class Watch(Struct, frozen=True, tag="add-ping-targets"):
    """More addresses to ping: gateways that vouch for a group's network."""

    pings: tuple[str, ...]


class Clients(Struct, frozen=True, tag="client-connections"):
    """Connections of clients: this node's on their way to the other, or the other's as it told them."""

    flows: FlowsByAddress


class Quit(Struct, frozen=True, tag="daemon-exiting"):
    """The daemon is done; `clean`: everything was stopped and released."""

    clean: bool


class Asked(Struct, frozen=True, tag="signal-received"):
    """SIGTERM came to pulse: "leave"."""

    what: str


class Retire(Struct, frozen=True, tag="handover-request"):
    """There is a successor, whose files have these groups: end, as soon as no start or stop is under way. `successor`:
    its process, which comes back with the answer: that may be about one that died meanwhile. `voters`, `digest`: of its
    files.
    """

    groups: tuple[GroupDef, ...]
    successor: int
    voters: Voters
    digest: int


class Retired(Struct, frozen=True, tag="handover-reply"):
    """The answer to Retire: the daemon ends now. Where `lacking`, it does not: the new files lack what runs here.
    `successor`: as in Retire.
    """

    lacking: bool
    successor: int


class Successor(Struct, frozen=True, tag="successor-ready"):
    """A pulse that is about to go on in the place of the one that started it: read its files, which have these groups,
    and is ready. `cluster`: the cluster's name; `digest`: ClusterConfig.digest().
    """

    version: int
    cluster: str
    node: str
    groups: tuple[GroupDef, ...]
    voters: Voters
    digest: int


class FormerPulse(Struct, frozen=True, tag="handover-state"):
    """What it gets, once the former daemon is gone: from now on it beats, and the former pulse does not. `managed`: the
    service manager stops the former just now in order to start it again, and learns of the successor then. `voters`:
    whom the numbers in `state` mean.
    """

    state: PulseState
    places: tuple[Place, ...]
    installed: tuple[str, ...]
    lifted: tuple[str, ...]
    born_ns: int
    managed: bool
    voters: Voters


class Told(Struct, frozen=True, tag="pulse-log-event"):
    """Something pulse has to say to a person: a code for words, as hbcore.model.effects.LogEvent."""

    code: str
    args: tuple[tuple[str, str], ...] = ()
    severity: str = "info"
    kind: str = "other"


class Keys(Struct, frozen=True, tag="keys-reloaded"):
    """New keys are in force."""

    keys: Keyring


class Counts(Struct, frozen=True, tag="link-statistics"):
    """Once a second: datagrams by class, and what is wrong with each link ("" = nothing).

    `own`: ucast lines that name an address of this machine, harmless and no path to anybody. `refused`: by link, what
    it lately brought that was no beat (Carriers.refused). `namesake`: MACs of a machine that beats in this node's name,
    () where none was heard of late; where this one refuses, of the one for which it does. `beside`: of one that beats
    in the peer's name beside the peer. `beats_from`: by node and link, from which address its last one came.
    """

    datagrams: dict[str, int]
    troubles: dict[str, tuple[str, dict[str, str]]]
    own: tuple[str, ...]
    realtime: str
    refused: dict[str, tuple[str, dict[str, str]]]
    namesake: tuple[bytes, ...] = ()
    beside: tuple[bytes, ...] = ()
    beats_from: dict[str, dict[str, str]] = field(default_factory=dict)


FromPulse = (
    Hello
    | HeartbeatReceived
    | PingReplied
    | LeaseExpired
    | ProcessStalled
    | GroupsAbandoned
    | ElectionWon
    | GuardStatus
    | ReceiveQueueDrained
    | DuplicateNodeName
    | Asked
    | Retire
    | Told
    | Keys
    | Counts
    | Clients
    | WatchdogStatus
    | SteadyStateBegan
    | SteadyStateEnded
)
FromDaemon = Ready | PublishReport | SetLeases | ReportEvidence | Places | Lifted | Watch | Clients | Retired | Quit
Message = FromPulse | FromDaemon | Successor | FormerPulse


class _Tagged(Struct, frozen=True):
    """The tag of a message. Decoding this skips all other fields."""

    type: str


_encoder = msgspec.msgpack.Encoder()
_report = msgspec.msgpack.Decoder(NodeReport)
_tag = msgspec.msgpack.Decoder(_Tagged)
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


_TYPES = {
    kind.__struct_config__.tag: _RawHeartbeatReceived if kind is HeartbeatReceived else kind
    for kind in get_args(Message)
}


@lru_cache(REPORTS_KEPT)
def _report_out(report: NodeReport) -> msgspec.Raw:
    return msgspec.Raw(_encoder.encode(report))


@lru_cache(REPORTS_KEPT)
def _report_in(data: bytes) -> NodeReport:
    return _report.decode(data)


def _heard_out(event: HeartbeatReceived) -> _RawHeartbeatReceived:
    beat = event.heartbeat
    told = _RawHeartbeat(beat.header, _report_out(beat.report), beat.ping_ages_ms)
    return _RawHeartbeatReceived(event.link, event.at_ns, told, event.echo_sent_ns, event.duplicate, event.rtt_ns)


def _heard_in(told: _RawHeartbeatReceived) -> HeartbeatReceived:
    beat = Heartbeat(told.heartbeat.header, _report_in(bytes(told.heartbeat.report)), told.heartbeat.ping_ages_ms)
    return HeartbeatReceived(told.link, told.at_ns, beat, told.echo_sent_ns, told.duplicate, told.rtt_ns)


def encode(message: Message) -> bytes:
    """Encode a message as one packet."""
    return _encoder.encode(_heard_out(message) if isinstance(message, HeartbeatReceived) else message)


def decode(packet: bytes) -> Message:
    """Decode one packet. Raises ValueError if it is malformed or has an unknown tag."""
    tag = _tag.decode(packet).type
    decoder = _decoders.get(tag)
    if decoder is None:
        if tag not in _TYPES:
            raise ValueError(f"unknown message type {tag!r}")
        decoder = _decoders[tag] = msgspec.msgpack.Decoder(_TYPES[tag])
    message: Message | _RawHeartbeatReceived = decoder.decode(packet)
    return _heard_in(message) if isinstance(message, _RawHeartbeatReceived) else message


class Pipe:
    """One end. `lost`: messages that found no room; `alive`: the other side gave its sign; `closed`: it is gone."""

    def __init__(self, sock: socket.socket) -> None:
        self.sock = sock
        self.lost = 0
        self.alive = self.closed = False
        self._room = bytearray(MAX_PACKET)  # once: in pulse, whose memory is locked, a new one costs more than a beat
        sock.setblocking(False)
        for forced, plain in ((32, socket.SO_SNDBUF), (33, socket.SO_RCVBUF)):  # SO_SNDBUFFORCE, SO_RCVBUFFORCE
            try:
                sock.setsockopt(socket.SOL_SOCKET, forced, BUFFER)
            except PermissionError:
                sock.setsockopt(socket.SOL_SOCKET, plain, BUFFER)

    def fileno(self) -> int:
        return self.sock.fileno()

    def send(self, message: Message) -> None:
        try:
            self.sock.send(encode(message))
        except BlockingIOError:
            self.lost += 1
        except OSError:
            self.closed = True

    def drain(self) -> list[Message]:
        """All queued messages; a life sign is none, it sets `alive`."""
        out: list[Message] = []
        while not self.closed:
            try:
                packet = bytes(memoryview(self._room)[: self.sock.recv_into(self._room)])
            except BlockingIOError:
                break
            except OSError:
                packet = b""
            if not packet:
                self.closed = True
            elif packet == LIFE_SIGN:
                self.alive = True
            else:
                out.append(decode(packet))
        return out

    def close(self) -> None:
        with contextlib.suppress(OSError):
            self.sock.close()
        self.closed = True


def leave_behind(hello: Hello) -> int:
    """A descriptor of a nameless file with this message, for the program that this process turns into: no secret
    touches a disk, a command line or the environment. Inheritable; the reader closes it."""
    fd = os.memfd_create("hbcore", 0)
    os.write(fd, encode(hello))
    os.lseek(fd, 0, os.SEEK_SET)
    return fd


def left_behind(fd: int) -> Hello:
    """What `leave_behind` wrote before. Raises OSError, ValueError."""
    with os.fdopen(fd, "rb") as file:
        message = decode(file.read(MAX_PACKET))
    if not isinstance(message, Hello) or message.version != VERSION:
        raise ValueError("hello")
    return message


def pair() -> tuple[socket.socket, socket.socket]:
    return socket.socketpair(socket.AF_UNIX, socket.SOCK_SEQPACKET)
