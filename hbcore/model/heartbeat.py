"""The contents and size limits of a heartbeat (docs/design/heartbeats.md#format).

A heartbeat has two parts. Pulse writes the `HeartbeatHeader`, which establishes the sender, ordering and freshness.
The engine writes the `NodeReport`, which lists the groups that the node owns and claims.

Every field is bounded. The decoders in `hbcore.links.codec` reject heartbeats that exceed the bounds.
"""

from __future__ import annotations

import re
import struct
import zlib
from enum import IntEnum, IntFlag, StrEnum

from msgspec import Struct

from hbcore.model.config import DEFAULT_FENCE_DELAY_NS, MS, ConfigVersion
from hbcore.model.override import Override

# The wire version. Builds with the same one can share a cluster, and reload into each other. It covers the datagrams,
# the serial frames, the digests and the messages between processes (docs/design/heartbeats.md#versions).
VERSION = 4
MAX_NODES = 32
MAX_LINKS = 2 * MAX_NODES  # unicast needs one link for each node and network
MAX_GROUPS = 64
MAX_OVERRIDES = 16
MAX_MACS = 8
MAX_NAME = 64
MAX_REASON = 120
MAX_CONFIG_VERSION = 2**29 - 1
AGE_MAX_MS = 65535
NOT_APPLIED = 0  # replaces a group's digest while its resources may still run under an older definition
GROUP_BYTES = 18  # of one group in a heartbeat
MAX_BYTES = 1419  # fits in one Ethernet frame with room for the signature


# Characters that must never reach a terminal: control characters, line separators, bidirectional overrides, invisible
# characters and surrogates.
UNSAFE_CHARS = "\x00-\x1f\x7f-\x9f\xad\u061c\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff\ud800-\udfff\ufff9-\ufffb"
NAME_PATTERN = rf"\A[^\s{UNSAFE_CHARS}]*\Z"
_NAME_RE = re.compile(NAME_PATTERN)


def compute_group_id(name: str) -> int:
    """Return the number that identifies the named group in heartbeats."""
    return zlib.crc32(name.encode())


def is_valid_name(text: str) -> bool:
    """True if `text` is allowed as a node or group name in a heartbeat."""
    return 0 < len(text) <= MAX_NAME and _NAME_RE.match(text) is not None


def max_groups(nodes: int) -> int:
    """Return how many groups fit in a heartbeat of a cluster with `nodes` nodes.

    A heartbeat needs 15 bytes per echo, 18 bytes per group, `NodeReport.departures`, and at most 251 further bytes.
    With three or more nodes, the remainder always has room for the one byte of `NodeReport.deaf_node`.
    """
    departures_bytes = 1 if nodes <= 7 else 5  # msgpack fits seven bits into one byte
    return min(MAX_GROUPS, (MAX_BYTES - 251 - departures_bytes - 15 * (nodes - 1)) // GROUP_BYTES)


def age_ms(at_ns: int, now_ns: int) -> int:
    """Return the age of `at_ns` as sent in heartbeats: whole milliseconds, clamped to 0..AGE_MAX_MS."""
    return min(AGE_MAX_MS, max(0, now_ns - at_ns) // 1_000_000)


# (incarnation, generation, nonce). The nonce distinguishes two starts within the same second.
IncarnationKey = tuple[int, int, int]


class OwnershipState(IntEnum):
    """The sender's ownership of a group."""

    NONE = 0  # neither owned nor released
    HOLDS = 1
    CLAIMS = 2  # the sender intends to take over
    RELEASED = 3  # the sender has stopped the group, and the peer may take it


class GroupRunState(IntEnum):
    """The state of a group on the sender. The names match those of the control API."""

    STOPPED = 0
    STARTING = 1
    STARTED = 2
    STOPPING = 3
    FAILED = 4
    BLOCKED = 5
    UNKNOWN = 6


class Connectivity(IntEnum):
    """The result of a node's connectivity check for one network (docs/design/two-nodes.md#connectivity)."""

    NONE = 0  # no ping target is configured
    OK = 1
    FAILED = 2
    SUSPENDED = 3  # the target answers neither node, so its silence proves nothing


class CheckHealth(StrEnum):
    """The combined result of a group's health checks on one node."""

    PASSING = "passing"  # also if the group has no checks
    UNKNOWN = "unknown"  # none fails, but one has no result
    FAILING = "failing"
    FOLLOWER = "follower"  # only leader checks fail (`CheckDef.leader`), which is no fault

    @property
    def has_failed(self) -> bool:
        """True if a check has a negative result, whether or not that is a fault."""
        return self in (CheckHealth.FAILING, CheckHealth.FOLLOWER)


class NodeMode(IntEnum):
    """The overall state of the sender."""

    JOINING = 0  # started, but resources have not been probed yet
    ONLINE = 1
    STANDBY = 2
    LEAVING = 3  # releasing all groups; BYE follows
    BYE = 4  # left cleanly: all groups are stopped and released
    UNMANAGED = 5  # the daemon is gone; an exclusive group keeps running unmanaged
    REFUSED = 6  # duplicate node name: the sender takes no part and only reports its interfaces


class AlarmFlag(IntFlag):
    """The kinds of alarm that a node has. Peers use them for health only, never for a decision."""

    UNVERIFIED = 1 << 0  # a periodic check has no current result
    CONTACT = 1 << 1  # a node or a heartbeat link is lost
    PING = 1 << 2
    GROUP_WARNING = 1 << 3
    GROUP_CRITICAL = 1 << 4
    HOST_WARNING = 1 << 5  # HOST_* covers every alarm that has no other flag
    HOST_CRITICAL = 1 << 6
    DISK_FULL = 1 << 7  # DISK_*: why the state cannot be written
    DISK_READ_ONLY = 1 << 8
    DISK_HANGS = 1 << 9
    DISK_ERROR = 1 << 10
    FENCE_DEVICE = 1 << 11
    LOAD_BALANCER = 1 << 12
    NO_REAL_SERVER = 1 << 13
    CONFIG_DIVERGED = 1 << 14


MAX_ALARM_FLAGS = int(~AlarmFlag(0))  # the first 14 bits take two bytes on a serial line


class GroupReport(Struct, frozen=True):
    """The sender's view of one group.

    Attributes:
        group: The group's ID, which is the CRC-32 of its name.
        epoch: A counter that increases when ownership changes hands. Heartbeats carry up to 35 bits of it.
        digest: `GroupDef.digest()`, by which nodes compare definitions, or NOT_APPLIED.
        failed: A start failed on the sender, and that has not expired. See also `failed_earlier`.
        ready: The sender has probed the group and is allowed and able to run it, apart from its health checks.
        connectivity: The sender's connectivity check for the network of the group's address.
        vote: The number of the node that the sender votes for, plus 1. 0 means no vote.
        armed: Lease expiry is enforced even if hbcored is frozen: the guard blocks the addresses of a non-exclusive
            group, and the watchdog reboots the owner of an exclusive one.
        located: No node runs the resources of this exclusive group, except the sender or the one it votes for.
        unhealthy: One of the group's health checks fails on the sender, or has no result yet. Read it with `health`.
        frozen: The sender has stored that the group is in maintenance, and will not start or stop it.
        unchecked: The sender is `unhealthy` only because a check has no result. Without `unhealthy`, it means that the
            sender is a follower.
        replicas_protected: The group has DRBD resources, and all are `ReplicaState.protected` on the sender.
        replicas_blocked: The sender must not promote one of its DRBD replicas, and is therefore not `ready`.
        replicas_connected: The group has DRBD resources, and all are connected on the sender.
        stray: Resources run on the sender, but the cluster has neither started nor adopted any of them.
        unresolved: The state remains UNKNOWN because the stop that followed a failed probe has failed too.
        holders_silent: The sender has probed the lost nodes that may be running the group, and none has answered.
        stays_up: The state is STARTING only because an edit adds or removes resources, so the uptime continues.
        faulty: The group runs with another, and a fault other than a failed resource keeps it off the sender.
        home_unsaved: The latest change of the group's home is not on the sender's disk yet.
        in_outage: The group has not served since an unplanned loss. Peers use this for health only.
    """

    group: int
    ownership: OwnershipState
    epoch: int
    digest: int = 0
    failed: bool = False
    state: GroupRunState = GroupRunState.UNKNOWN
    ready: bool = False
    connectivity: Connectivity = Connectivity.NONE
    vote: int = 0
    armed: bool = False
    located: bool = False
    unhealthy: bool = False
    frozen: bool = False
    unchecked: bool = False
    replicas_protected: bool = False
    replicas_blocked: bool = False
    replicas_connected: bool = False
    stray: bool = False
    unresolved: bool = False
    holders_silent: bool = False
    stays_up: bool = False
    faulty: bool = False
    home_unsaved: bool = False
    in_outage: bool = False

    @property
    def is_blocked(self) -> bool:
        """True if the sender has given up stopping one of the group's resources."""
        return self.state is GroupRunState.BLOCKED or self.unresolved

    @property
    def health(self) -> CheckHealth:
        if not self.unhealthy:
            return CheckHealth.FOLLOWER if self.unchecked else CheckHealth.PASSING
        return CheckHealth.UNKNOWN if self.unchecked else CheckHealth.FAILING

    @property
    def refuses_start(self) -> bool:
        """True if a start failed on the sender, which will not retry until its backoff has passed."""
        return self.failed and not self.failed_earlier

    @property
    def failed_earlier(self) -> bool:
        """True if a start failed on the sender, which is willing to retry: its backoff has passed, or it restarted."""
        return self.failed and self.state is GroupRunState.STOPPED


class InterfaceInfo(Struct, frozen=True):
    """A service interface of the sender. Peers use it to recognize the sender's replies to address probes."""

    mac: bytes  # 6 bytes
    ip: str  # base address: IPv4 if the interface has one, else IPv6, else ""


class Proposal(Struct, frozen=True):
    """The shared files on the sender's disk, if they were edited by hand.

    See docs/design/configuration.md#edited-files.
    """

    digest: int = 0  # like ConfigVersion.digest; 0 if the files are those of the committed version
    is_ready: bool = False  # the sender has loaded them, and agrees to commit them without an operator


class NodeReport(Struct, frozen=True, cache_hash=True):
    """The state of a node and its groups, as carried in its heartbeats. The engine builds it.

    It changes only when the node's state does. Ages, which change constantly, are in `HeartbeatHeader` and `Heartbeat`.
    """

    mode: NodeMode = NodeMode.JOINING
    config_digest: int = 0  # ClusterConfig.digest()
    groups: tuple[GroupReport, ...] = ()
    interfaces: tuple[InterfaceInfo, ...] = ()
    overrides_digest: int = 0  # 32-bit digest of all overrides; they are resent until the digests match
    overrides: tuple[Override, ...] = ()  # those that the peer lacks
    release: str = ""  # product version, for clusters with mixed versions
    deadtime_ms: int = 0  # the deadtime on which the sender's leases are based, 0..2**32-1
    grace_ms: int = 0  # how much longer the leases of its exclusive groups last, 0..2**32-1
    alarm_flags: int = 0  # AlarmFlag bits
    config_version: ConfigVersion = ConfigVersion()  # ClusterConfig.version
    proposal: Proposal = Proposal()
    is_handing_over: bool = False  # set by pulse: the daemon has exited for a hot restart
    fence_delay_ms: int = DEFAULT_FENCE_DELAY_NS // MS  # the sender's `Timing.fence_delay_ns`, 0..2**32-1
    departures: int = 0  # bit N: the last that the sender heard of node number N was a clean shutdown
    deaf_node: int = 0  # a node that the sender hears, but that does not hear it; numbered like a vote, 0 for none

    @property
    def macs(self) -> tuple[bytes, ...]:
        """The MAC addresses of the sender's service interfaces."""
        return tuple(interface.mac for interface in self.interfaces)


class Echo(Struct, frozen=True):
    """An acknowledgment of the latest heartbeat that the sender received from another node."""

    node: int
    nonce: int  # nonce of that node's current incarnation
    seq: int  # highest sequence number received
    age_us: int = 0  # time since it arrived, capped at 2**32-1


# Wire format of an echo: node, nonce, low 32 bits of seq, and age in milliseconds as a half-precision float (three
# significant digits, at most 65 s).
PACKED_ECHO = struct.Struct(">BQIe")


class HeartbeatHeader(Struct, frozen=True):
    """Pulse's part of a heartbeat. (incarnation, generation, seq) increases monotonically for each node.

    Attributes:
        cluster: `ClusterConfig.cluster_id`, 8 bytes.
        node: The sender's index in the sorted list of node names.
        nonce: A random number chosen when the sender's pulse process started.
        echoes: One echo for each node that the sender has received heartbeats from.
        max_version: The highest wire version that the sender can decode.
        packed_echoes: The echoes in PACKED_ECHO format, used instead of `echoes`. They are decoded on demand, because
            30 nodes send about 10,000 echoes per second and a receiver needs only one from each heartbeat.
    """

    cluster: bytes
    node: int
    incarnation: int
    generation: int
    seq: int
    nonce: int
    echoes: tuple[Echo, ...] = ()
    max_version: int = VERSION
    packed_echoes: bytes = b""

    @property
    def incarnation_key(self) -> IncarnationKey:
        return self.incarnation, self.generation, self.nonce

    def find_echo(self, node: int) -> Echo | None:
        """Return the echo for node number `node`, or None if there is none."""
        if self.packed_echoes:
            index = self.packed_echoes[:: PACKED_ECHO.size].find(node)
            return (
                None
                if index < 0
                else decode_echo(*PACKED_ECHO.unpack_from(self.packed_echoes, index * PACKED_ECHO.size))
            )
        for echo in self.echoes:
            if echo.node == node:
                return echo
        return None


def decode_echo(node: int, nonce: int, seq: int, age_ms: float) -> Echo:
    """Build an `Echo` from the unpacked fields of PACKED_ECHO."""
    return Echo(node, nonce, seq, round(age_ms * 1000))


class Heartbeat(Struct, frozen=True):
    """A complete heartbeat.

    Attributes:
        ping_ages_ms: For each group in the report, the age of the last reply from its ping target, 0..AGE_MAX_MS.
    """

    header: HeartbeatHeader
    report: NodeReport
    ping_ages_ms: tuple[int, ...] = ()
