"""The typed configuration: what every part of a node agrees on.

Owns the shapes that `formats` produces and the engine, the links and the agents consume.
Invariant: a `ClusterConfig` that exists is valid; problems are found before it is built.
Must not know files, sockets or sentences.
"""

from __future__ import annotations

import hashlib
from enum import StrEnum

from msgspec import Struct, msgpack

MS = 1_000_000
SECOND = 1_000_000_000
NEVER = 1 << 62  # later than any time


DIRECTORS = ("ldirectord", "ipvsadm")


class Weight(StrEnum):
    """Whether a group may run twice for a moment (safety.md 1)."""

    LIGHT = "light"
    HEAVY = "heavy"


class Guard(StrEnum):
    """Whether the kernel gates a group's addresses (safety.md 6)."""

    AUTO = "auto"  # where the kernel can, and says so where it cannot
    REQUIRED = "required"  # hbcored does not start where the kernel cannot
    OFF = "off"


class Severity(StrEnum):
    ERROR = "error"
    WARNING = "warning"
    NOTE = "note"


class Where(Struct, frozen=True):
    """A place in a file a person edits; line 0 means the file as a whole."""

    file: str
    line: int = 0


class Problem(Struct, frozen=True):
    """One thing wrong with what a person wrote; `words` turns the code into a sentence."""

    where: Where
    severity: Severity
    code: str
    args: tuple[tuple[str, str], ...] = ()


class Timing(Struct, frozen=True):
    """Nanoseconds; left as they are: profile standard. What follows from them is `lease`'s alone.

    The last three are the profile's share in the lease: W, the least slack, and the longest L (0: 0.6 D).
    """

    keepalive_ns: int = 100 * MS
    warntime_ns: int = 250 * MS
    deadtime_ns: int = 500 * MS
    initdead_ns: int = 12 * SECOND
    deadping_ns: int = 500 * MS
    ticket_ns: int = 50 * MS
    slack_ns: int = 50 * MS
    longest_ns: int = 0


class Chosen(Struct, frozen=True):
    """A value the files left out: what applies here and by which profile, and what heartbeat would have used."""

    option: str
    ours: str
    heartbeats: str
    profile: str = "standard"


class Media(StrEnum):
    MCAST = "mcast"
    UCAST = "ucast"
    BCAST = "bcast"
    MCAST6 = "mcast6"
    UCAST6 = "ucast6"
    SERIAL = "serial"


class Link(Struct, frozen=True):
    """One path for beats. `name` is unique, e.g. "eth0" or "eth0.2" for a second one on eth0.

    MCAST, MCAST6: `target` is the group, `ttl` and `loop` apply. UCAST, UCAST6: `target` is the peer's address;
    a ucast line naming one of my own addresses is harmless (ha.cf may be the same on all nodes). BCAST: to the
    broadcast address of the device, `target` is empty.
    SERIAL: `device` is a path, `baud` its speed; the other fields are empty.
    """

    name: str
    media: Media
    device: str
    target: str
    port: int
    ttl: int = 1
    loop: bool = False
    where: Where = Where("")
    baud: int = 0

    @property
    def on_network(self) -> bool:
        """`device` is a network device."""
        return self.media is not Media.SERIAL

    @property
    def to_peer(self) -> bool:
        """`target` is one machine's address."""
        return self.media in (Media.UCAST, Media.UCAST6)

    @property
    def to_group(self) -> bool:
        """`target` is a multicast group."""
        return self.media in (Media.MCAST, Media.MCAST6)


class Address(Struct, frozen=True):
    """An address resource as written; None means: found from the subnet's interface.

    `ip`: IPv4, or IPv6 in its canonical form, which has no broadcast; a link-local one comes with its device.
    """

    ip: str
    prefix: int | None = None
    device: str | None = None
    broadcast: str | None = None


class OnFail(StrEnum):
    """What follows when a resource fails by itself while it runs."""

    RESTART = "restart"  # here; on the other node once it failed too often
    MOVE = "move"  # to the other node at once
    IGNORE = "ignore"  # it is told, and nothing else


class Care(Struct, frozen=True):
    """How a resource is looked after, in nanoseconds. `monitor_ns`: how often its status is asked while it runs, 0 =
    never. `restarts`: so many failures within `forget_ns` are mended in place; one more moves the group.
    """

    monitor_ns: int = 10 * SECOND
    start_ns: int = 60 * SECOND
    stop_ns: int = 60 * SECOND
    status_ns: int = 20 * SECOND
    restarts: int = 3
    forget_ns: int = 600 * SECOND
    on_fail: OnFail = OnFail.RESTART


CARE = Care()
BY_ORDER = -1  # GroupDef.takeover_ns
NOTIFIERS = frozenset({"AudibleAlarm", "MailTo", "SysInfo", "WinPopup"})  # agents that tell somebody, and run nothing


class Resource(Struct, frozen=True):
    """One resource of a group.

    `agent`: "address" (built in: bare IP, IPaddr, IPaddr2), "script" (heartbeat's resource.d, then init.d), "ocf",
    "systemd" or "lsb".
    `kind` is the word in the file ("httpd", "IPaddr", "Filesystem"); `args` the `::` arguments, in order.
    """

    name: str
    agent: str
    kind: str
    args: tuple[str, ...] = ()
    address: Address | None = None
    care: Care = CARE

    @property
    def notifies(self) -> bool:
        """It only tells somebody: a group runs whether that works or not."""
        return self.kind.rpartition(":")[2] in NOTIFIERS


RELATIONS = ("together", "apart", "after")  # of GroupDef; see hbcore/engine/policy/constraints.py


class GroupDef(Struct, frozen=True):
    """A resource group: starts left to right, stops right to left, lives on one node.

    `weight_why` is a code for `words`: "weight-known-light" | "weight-unknown-agent" | "weight-tagged" with `weight_of`
    naming the resource (or file) that decided. `title`: what people call it, "" where it has no name but that of its
    first resource. `takeover_ns`: how long its owner is lost before another node takes it; BY_ORDER: not by itself.
    `failback`: whether it goes home by itself, None: as ClusterConfig.auto_failback. `together`, `apart`, `after`:
    other groups (hbcore/engine/policy/constraints.py).
    """

    name: str
    prefer: tuple[str, ...]
    resources: tuple[Resource, ...]
    weight: Weight = Weight.HEAVY
    weight_why: str = "weight-unknown-agent"
    weight_of: str = ""
    where: Where = Where("")
    guard: Guard = Guard.AUTO
    title: str = ""
    takeover_ns: int = 0
    failback: bool | None = None
    together: tuple[str, ...] = ()
    apart: tuple[str, ...] = ()
    after: tuple[str, ...] = ()

    @property
    def related(self) -> tuple[str, ...]:
        """All groups that have a say in where this one runs."""
        return (*self.together, *self.apart, *self.after)

    @property
    def addresses(self) -> tuple[Address, ...]:
        return tuple(r.address for r in self.resources if r.address is not None)

    @property
    def can_be_gated(self) -> bool:
        """safety.md 6: a heavy group is not gated without a watchdog, one without an address has nothing to gate."""
        return self.weight is Weight.LIGHT and bool(self.addresses)

    @property
    def gated(self) -> bool:
        """The kernel's guard has its addresses, where the kernel can."""
        return self.can_be_gated and self.guard is not Guard.OFF

    @property
    def director(self) -> bool:
        """An LVS director: its packets must pass to real servers that have the address too (safety.md 6)."""
        return any(r.kind in DIRECTORS for r in self.resources)

    def digest(self) -> int:
        """Return a 32-bit digest of the group's definition, by which nodes compare it. See `_digest`."""
        return _digest(
            {
                "name": self.name,
                "title": self.title,
                "preferred-nodes": self.prefer,
                "resources": [_resource_settings(resource) for resource in self.resources],
                "exclusive": self.weight is Weight.HEAVY,
                "guard": self.guard.value,
                "takeover-delay-ns": self.takeover_ns,
                "failback": self.failback,
                "together": self.together,
                "apart": self.apart,
                "after": self.after,
            }
        )


def _resource_settings(resource: Resource) -> dict[str, object]:
    address, policy = resource.address, resource.care
    return {
        "name": resource.name,
        "agent": resource.agent,
        "type": resource.kind,
        "args": resource.args,
        "address": address and (address.ip, address.prefix, address.device, address.broadcast),
        "monitor-interval-ns": policy.monitor_ns,
        "start-timeout-ns": policy.start_ns,
        "stop-timeout-ns": policy.stop_ns,
        "status-timeout-ns": policy.status_ns,
        "max-restarts": policy.restarts,
        "failure-timeout-ns": policy.forget_ns,
        "on-fail": policy.on_fail.value,
    }


def _digest(settings: dict[str, object]) -> int:
    """Return the first 32 bits of the SHA-256 of `settings`, encoded as msgpack with sorted keys.

    Heartbeats carry these digests, so the keys and values are part of the protocol. After the first release, include a
    new setting only if it differs from its default. Otherwise nodes report a mismatch during a rolling upgrade.
    """
    return int.from_bytes(hashlib.sha256(msgpack.encode(settings, order="deterministic")).digest()[:4], "big")


class PingGroup(Struct, frozen=True):
    """Machines that are asked as one: it is up while any of them answers."""

    name: str
    members: tuple[str, ...]


class Respawn(Struct, frozen=True):
    """A program kept running beside the resources, as `user`. `argv`: its whole path first."""

    user: str
    argv: tuple[str, ...]
    where: Where = Where("")


LOCKS = ("fence_scsi", "fence_mpath")
RESETS = ("fence_sbd",)


class Device(Struct, frozen=True):
    """What switches one node off and on: a fence agent (ClusterLabs, "Fence Agent API") and its options. `secrets`: by
    option, the file that has its value. `reboot`: on again after that. The next device of a node is tried where the one
    before failed; those with one number in `together` (0: none) have to be off at the same time.
    """

    node: str
    agent: str
    options: tuple[tuple[str, str], ...] = ()
    secrets: tuple[tuple[str, str], ...] = ()
    timeout_ns: int = 60 * SECOND
    reboot: bool = True
    together: int = 0
    where: Where = Where("")

    @property
    def locks(self) -> bool:
        """It locks the node out of shared disks, and the machine runs on."""
        return self.agent in LOCKS

    @property
    def resets(self) -> bool:
        """It has the node restart, and cannot keep it off."""
        return self.agent in RESETS


class AlertTarget(Struct, frozen=True):
    """Where messages go: an address as apprise has it, or a file with such addresses."""

    to: str
    where: Where = Where("")


class Voters(Struct, frozen=True):
    """`nodes`: their names, sorted: heartbeats and votes name their places. `quorate`: a majority of them decides."""

    nodes: tuple[str, ...]
    quorate: bool


class ClusterConfig(Struct, frozen=True):
    """One node's whole configuration, without the keys (keys.py). `pings`: addresses, and names of groups."""

    cluster: str
    nodes: tuple[str, ...]
    links: tuple[Link, ...]
    pings: tuple[str, ...]
    groups: tuple[GroupDef, ...]
    timing: Timing = Timing()
    auto_failback: bool = True
    logfile: str | None = None
    debugfile: str | None = None
    logfacility: str | None = None
    chosen: tuple[Chosen, ...] = ()
    respawn: tuple[Respawn, ...] = ()  # each node's own affair: no part of the digest
    ping_groups: tuple[PingGroup, ...] = ()
    witness: tuple[str, ...] = ()  # nodes that vote, and never run a group
    fencing: tuple[Device, ...] = ()
    watchdog: str = ""  # the device, each node's own affair
    majority: bool = False  # it decides with two nodes, too, so both have to agree
    alerts: tuple[AlertTarget, ...] = ()  # each node's own affair

    @property
    def quorate(self) -> bool:
        """A majority of the votes decides who runs a group; two nodes alone go by the decision table."""
        return self.majority or len(self.nodes) > 2

    @property
    def voters(self) -> Voters:
        """Who votes, in the order of their numbers."""
        return Voters(tuple(sorted(self.nodes)), self.quorate)

    @property
    def fenceable(self) -> tuple[str, ...]:
        """The nodes that can be switched off."""
        return tuple(dict.fromkeys(device.node for device in self.fencing))

    @property
    def runners(self) -> tuple[str, ...]:
        """The nodes that may run groups."""
        return tuple(node for node in self.nodes if node not in self.witness)

    def goes_home(self, group: GroupDef) -> bool:
        """By itself, once its home can run it again."""
        return self.auto_failback if group.failback is None else group.failback

    def others_of(self, node: str) -> tuple[str, ...]:
        return tuple(one for one in self.nodes if one != node)

    def asked(self, ping: str) -> tuple[str, ...]:
        """The addresses behind one of `pings`, or that of a gateway."""
        return next((group.members for group in self.ping_groups if group.name == ping), (ping,))

    @property
    def cluster_id(self) -> bytes:
        """8 bytes that tell this cluster from another on the same wire with the same key."""
        return hashlib.sha256("\0".join((self.cluster, *sorted(self.nodes))).encode()).digest()[:8]

    def digest(self) -> int:
        """Return a 32-bit digest of the settings that must be equal on all nodes. See `_digest`."""
        timing = self.timing
        return _digest(
            {
                "nodes": sorted(self.nodes),
                "witnesses": sorted(self.witness),
                "majority": self.majority,
                "auto-failback": self.auto_failback,
                "groups": [group.digest() for group in self.groups],
                "fencing": [(device.node, device.agent, device.options, device.together) for device in self.fencing],
                "keepalive-ns": timing.keepalive_ns,
                "warntime-ns": timing.warntime_ns,
                "deadtime-ns": timing.deadtime_ns,
                "initdead-ns": timing.initdead_ns,
                "deadping-ns": timing.deadping_ns,
                "lease-renewal-ns": timing.ticket_ns,
                "lease-slack-ns": timing.slack_ns,
                "lease-max-ns": timing.longest_ns,
            }
        )

    def name_of(self, number: int) -> str:
        """The node that a heartbeat's number means: its place in the sorted list of names."""
        return sorted(self.nodes)[number]

    def peer_of(self, node: str) -> str:
        """The other node; exactly two in classic mode."""
        (peer,) = [n for n in self.nodes if n != node]
        return peer
