"""What the engine wants done: one closed union, executed in order by the daemon.

Invariant: `Persist` is a barrier kept by the engine itself: what depends on it is emitted after `Persisted`.
Each `tag` names the effect in IPC and recordings, and must not change when the class is renamed.
"""

from __future__ import annotations

from msgspec import Struct

from hbcore.model.config import GroupDef, Resource
from hbcore.model.events import Actor
from hbcore.model.heartbeat import NodeReport, Rule


class Say(Struct, frozen=True, tag="publish-report"):
    """The daemon's half of the next heartbeats; `urgent`: send one now on every link.

    `controls`: for each group of the report the name of the ping node or gateway that proves its network, "" = none;
    pulse knows best how old its last answer is.
    """

    report: NodeReport
    urgent: bool = False
    controls: tuple[str, ...] = ()


class Held(Struct, frozen=True):
    """A group whose lease pulse keeps. `control`: the ping node that proves its network, "" = none configured.

    `alone`: any neighbour is proof enough (settled, suspended, or the peer left). `number`: the group's in beats.
    `light`: it serves by its addresses alone, and pulse takes them off when nobody manages them any more.
    `gated`: the kernel's guard has them.
    `opened_ns`: when the right to open the gate was last given; 0 = never here (found running): then it is only kept.
    """

    group: str
    number: int
    control: str
    alone: bool
    light: bool
    gated: bool = False
    opened_ns: int = 0
    voted: bool = False  # only a majority of the votes prolongs it


class Hold(Struct, frozen=True, tag="set-leases"):
    """All leases that run. `unsure`: groups of which a new daemon does not know yet whether they run here; a lease that
    pulse has for them goes on. `at_risk`: heavy groups of which something may run here, with a lease or without.
    """

    held: tuple[Held, ...]
    unsure: tuple[str, ...] = ()
    at_risk: tuple[str, ...] = ()


class Prove(Struct, frozen=True, tag="report-evidence"):
    """Evidence the daemon found, for pulse's lease: kind "base" (peer's base address) | "neighbour"."""

    group: str
    kind: str
    asked_ns: int


class StoredGroup(Struct, frozen=True):
    name: str
    epoch: int = 0
    mine: bool = False
    failed: bool = False
    failbacks: tuple[int, ...] = ()  # unix seconds of failbacks after an unplanned loss
    manual: bool = False  # damped: failback waits for the operator
    agreed: GroupDef | None = None  # definition both nodes had last
    used: GroupDef | None = None  # what it runs by, None: this node's files
    vote: str = ""  # of a heavy group, where a majority decides: it outlives this node's restart
    vote_life: int = 0  # the incarnation of that node which it was given to
    doubted: bool = False  # as in Sequence


class Stored(Struct, frozen=True):
    """All that survives a restart of the daemon."""

    groups: tuple[StoredGroup, ...] = ()
    rules: tuple[Rule, ...] = ()
    peer_macs: tuple[bytes, ...] = ()
    peer_bases: tuple[str, ...] = ()
    own_macs: tuple[bytes, ...] = ()  # newest first, also of cards that are no more


class Persist(Struct, frozen=True, tag="persist-state"):
    number: int
    stored: Stored


class Run(Struct, frozen=True, tag="run-operation"):
    """Run an agent. `operation`: start | stop | status. Not begun after `not_after_ns` (0 = any time)."""

    op: int
    group: str
    resource: Resource
    operation: str
    timeout_ns: int
    not_after_ns: int = 0


class Probe(Struct, frozen=True, tag="send-probe"):
    """One round of ARP probes on a device. `confirm`: MACs to ask again by unicast; `neighbours`: ask some too.
    `times`: how often each is asked, 30 ms apart.
    """

    probe: int
    device: str
    source: str
    targets: tuple[str, ...]
    confirm: tuple[bytes, ...] = ()
    neighbours: bool = False
    times: int = 3


class Fence(Struct, frozen=True, tag="fence-node"):
    """Switch a node's machine off. `life`: the incarnation of it that this ends. `look`: only ask whether it is off."""

    node: str
    life: int
    look: bool = False


class Announce(Struct, frozen=True, tag="announce-address"):
    """Send gratuitous ARP for an address of ours again."""

    device: str
    ip: str


class Note(Struct, frozen=True, tag="log-event"):
    """Something a person should be able to read later. `kind` as in the control API's Event."""

    code: str
    args: tuple[tuple[str, str], ...] = ()
    severity: str = "info"
    kind: str = "other"
    about: str = ""
    actor: Actor | None = None


class Gone(Struct, frozen=True, tag="shutdown"):
    """Everything is stopped and released (clean) or could not be (not clean): the daemon may end."""

    clean: bool


Effect = Say | Hold | Prove | Persist | Run | Probe | Fence | Announce | Note | Gone
