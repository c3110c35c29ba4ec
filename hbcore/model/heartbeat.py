"""What a beat says (safety.md 3). Shapes and bounds; the bytes are links', the meaning is the engine's.

Invariant: every field has a bound, and a Beat outside the bounds is never built from the wire.
A beat is made of two halves: `Frame` is pulse's (who, order, freshness), `NodeReport` is the engine's (what I hold and
want).
"""

from __future__ import annotations

import re
import struct
from enum import IntEnum

from msgspec import Struct

VERSION = 2  # wire version of UDP heartbeats; any other version is rejected
MAX_NODES = 32
MAX_GROUPS = 64
MAX_RULES = 16
MAX_MACS = 8
MAX_NAME = 64
MAX_REASON = 120
AGE_MAX_MS = 65535
MAX_BYTES = 1400  # one Ethernet frame with room for the signature


# What a terminal must never be sent: control, line separators, direction overrides, invisible, surrogates.
HIDDEN = "\x00-\x1f\x7f-\x9f\xad\u061c\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff\ud800-\udfff\ufff9-\ufffb"
NAME = rf"\A[^\s{HIDDEN}]*\Z"
_name = re.compile(NAME)


def is_name(text: str) -> bool:
    """Whether it can be the name of a node or group in a heartbeat."""
    return 0 < len(text) <= MAX_NAME and _name.match(text) is not None


def most_groups(nodes: int) -> int:
    """So many groups of so many nodes fit into a heartbeat: an echo has 15 bytes, a group 18, all else 190 at most."""
    return min(MAX_GROUPS, (MAX_BYTES - 190 - 15 * (nodes - 1)) // 18)


def age_ms(at_ns: int, now_ns: int) -> int:
    """How old something is, as a heartbeat says it: whole milliseconds, AGE_MAX_MS at most."""
    return min(AGE_MAX_MS, max(0, now_ns - at_ns) // 1_000_000)


LifeKey = tuple[int, int, int]  # incarnation, generation, nonce: two lives of one second differ in the last


class Stand(IntEnum):
    """What a node says of one group. NONE: not mine, and I gave nothing away; RELEASED: I stopped it, take it."""

    NONE = 0
    HOLDS = 1
    CLAIMS = 2
    RELEASED = 3


class State(IntEnum):
    """How far a group is on the sender; the names are those of the control API."""

    STOPPED = 0
    STARTING = 1
    STARTED = 2
    STOPPING = 3
    FAILED = 4
    BLOCKED = 5
    UNKNOWN = 6


class Verdict(IntEnum):
    """Control of a network (safety.md 1): does my own network work?"""

    NONE = 0  # no control configured
    OK = 1
    NO = 2
    SUSPENDED = 3


class Mode(IntEnum):
    """What a node as a whole says of itself."""

    JOINING = 0  # booted, resources not probed yet
    ONLINE = 1
    STANDBY = 2
    LEAVING = 3  # releasing everything, BYE follows
    BYE = 4  # clean leave: all stopped and released
    UNMANAGED = 5  # my daemon is gone; a heavy group goes on without a manager
    REFUSED = 6  # another machine has my name: I take no part, and say only which cards I have


class GroupReport(Struct, frozen=True):
    """One group as the sender sees it. `digest`: GroupDef.digest(), so that nodes can compare definitions.

    `epoch` < 2**63. `failed`: my start of it failed and nobody cleared that; with the state STOPPED that was in an
    earlier life of this node, and it would be tried again. `state`: how far it is here.
    `control`: my verdict on the network of its address. `vote`: whom I want to run it, by its number and 1; 0 = nobody.
    `armed`: it ends with its lease, even if hbcored is frozen: the kernel silences the address of a light group, and
    the watchdog restarts the machine of a heavy one.
    """

    group: int  # digest of the group's name: crc32
    stand: Stand
    epoch: int
    digest: int = 0
    failed: bool = False
    state: State = State.UNKNOWN
    ready: bool = False  # probed, allowed and able to run it
    control: Verdict = Verdict.NONE
    vote: int = 0
    armed: bool = False

    @property
    def refuses(self) -> bool:
        """A start failed there, and it is not tried again before somebody cleared that."""
        return self.failed and not self.doubted

    @property
    def doubted(self) -> bool:
        """A start failed there before that node was restarted: it would try again."""
        return self.failed and self.state is State.STOPPED


class Rule(Struct, frozen=True):
    """An operator's word, replicated by the beats until the peer has this `version` (Lamport clock; ties: by name).

    kind "mode": subject a node, value "online" | "standby". kind "run": subject a group, value "started" | "stopped".
    kind "pin": subject a group, value a node or "". kind "clear": subject a group, value "cleared"; each new version
    makes both nodes forget what they hold against the group. kind "off": subject a node, value the incarnation of its
    machine that is proved to be over. kind "reserved": subject a group, value the node that alone may run it for now.
    `expires_s`, `at_s`: unix seconds, 0 = never.
    """

    kind: str
    subject: str
    value: str
    version: int
    at_s: int = 0
    expires_s: int = 0
    by: str = ""
    reason: str = ""


class Service(Struct, frozen=True):
    """A service interface of the sender: its MAC and base address, so that address answers can be told apart."""

    mac: bytes  # 6 bytes
    ip: str  # IPv4, or where the interface has none IPv6, or ""


class NodeReport(Struct, frozen=True, cache_hash=True):
    """The engine's half of a beat. Nothing in it changes without news: how old things are stands in Frame and Beat."""

    mode: Mode = Mode.JOINING
    config: int = 0  # ClusterConfig.digest()
    groups: tuple[GroupReport, ...] = ()
    services: tuple[Service, ...] = ()
    rules_digest: int = 0  # 32 bits, of all rules I have; unequal ones are sent until they agree
    rules: tuple[Rule, ...] = ()  # those the peer lacks
    release: str = ""  # product version, for a mixed cluster
    deadtime_ms: int = 0  # the deadtime the sender's leases are made for, 0..2**32-1

    @property
    def macs(self) -> tuple[bytes, ...]:
        """Of the sender's service interfaces."""
        return tuple(service.mac for service in self.services)


class Echo(Struct, frozen=True):
    """What the sender last heard of another node: the nonce of its present life, its highest seq, and how long ago that
    came (0..2**32-1, capped).
    """

    node: int
    nonce: int
    seq: int
    age_us: int = 0


# An echo as bytes: node, nonce, the last 32 bits of its highest seq, its age in ms (half precision: three digits, 65 s
# at most).
ECHO = struct.Struct(">BQIe")


class Frame(Struct, frozen=True):
    """Pulse's half. (incarnation, generation, seq) is monotone for a node.

    `nonce`: mine, drawn when my pulse started. `echoes`: one for each other node that was heard. `reads`: the newest
    VERSION that my pulse reads. `many`: echoes in the form of ECHO, instead of `echoes`: thirty nodes send ten thousand
    of them a second, and one of each heartbeat is read.
    """

    cluster: bytes  # 8 bytes, ClusterConfig.cluster_id
    node: int  # index of the sender in the sorted list of node names
    incarnation: int
    generation: int
    seq: int
    nonce: int
    echoes: tuple[Echo, ...] = ()
    reads: int = VERSION
    many: bytes = b""

    @property
    def life(self) -> LifeKey:
        return self.incarnation, self.generation, self.nonce

    def echo(self, node: int) -> Echo | None:
        """What it says of that one."""
        if self.many:
            at = self.many[:: ECHO.size].find(node)
            return None if at < 0 else echo_in(*ECHO.unpack_from(self.many, at * ECHO.size))
        return next((echo for echo in self.echoes if echo.node == node), None)


def echo_in(node: int, nonce: int, seq: int, age_ms: float) -> Echo:
    """What these numbers of ECHO say."""
    return Echo(node, nonce, seq, round(age_ms * 1000))


class Beat(Struct, frozen=True):
    """`control_ages_ms`: for each group of the report the age of its control's last answer, 0..AGE_MAX_MS."""

    frame: Frame
    report: NodeReport
    control_ages_ms: tuple[int, ...] = ()
