"""What can happen to the daemon's engine: one closed union of facts.

Invariant: an event is a fact about the past with its own time; it never says what to do.
Each `tag` names the event in IPC and recordings, and must not change when the class is renamed.
"""

from __future__ import annotations

from enum import StrEnum

from msgspec import Struct

from hbcore.model.commands import Plan
from hbcore.model.heartbeat import Beat, Service


class Outcome(StrEnum):
    """What an agent's operation came to; UNKNOWN is never read as stopped."""

    OK = "ok"
    FAILED = "failed"
    RUNNING = "running"
    UNPROVED = "unproved"  # its status says yes, as a script says to everything that has no status
    STOPPED = "stopped"
    UNKNOWN = "unknown"
    HELD_UP = "held-up"  # of a status: what it looks at is on another machine, which does not answer
    LATE = "late"  # not begun: its not_after had passed
    UNREADY = "unready"  # not begun: this host lacks what it needs: a device, its subnet, a script


class Actor(Struct, frozen=True):
    """Who asked: kernel's word (uid, login uid), then the tool's."""

    uid: int = -1
    login: int = -1
    name: str = ""
    ssh: str = ""
    tool: str = ""
    reason: str = ""


class GroupFacts(Struct, frozen=True):
    """What the host says of a group: where its addresses live and what vouches for that network.

    `device` and `source` ("" where no address or no such interface); `control`: the name of the ping node or gateway on
    that network, "" where there is none; `problem`: code of what keeps it from starting here, "" where nothing does.
    """

    group: str
    device: str = ""
    source: str = ""
    control: str = ""
    problem: str = ""


class Facts(Struct, frozen=True, tag="interfaces-read"):
    """The host's interfaces as they are now."""

    services: tuple[Service, ...]
    groups: tuple[GroupFacts, ...]


class Wall(Struct, frozen=True, tag="wall-clock-read"):
    """The wall clock, for dates shown and expiries only."""

    unix_ns: int


class Heard(Struct, frozen=True, tag="heartbeat-received"):
    """An accepted beat of the peer. `echo_sent_ns`: when I sent the beat it echoes (0 = it echoes none of mine).

    `repeat`: the same beat by another link; it proves the link, its words were taken already. `rtt_ns`: how long both
    were on their way.
    """

    link: str
    at_ns: int
    beat: Beat
    echo_sent_ns: int = 0
    repeat: bool = False
    rtt_ns: int = 0


class Answered(Struct, frozen=True, tag="ping-replied"):
    """A ping node answered the request sent at `sent_ns`."""

    ping: str
    sent_ns: int
    at_ns: int


class Sighting(Struct, frozen=True):
    """`mac` answered for `ip`; confirmed: also when asked by unicast."""

    ip: str
    mac: bytes
    confirmed: bool


class Probed(Struct, frozen=True, tag="probe-finished"):
    """A probe round on one device is over. `neighbours`: at least one neighbour answered.

    `failed`: a frame did not leave, so the round says nothing, least of all by its silence.
    """

    probe: int
    begun_ns: int
    ended_ns: int
    answers: tuple[Sighting, ...] = ()
    neighbours: bool = False
    failed: bool = False


class Seen(Struct, frozen=True, tag="address-observed"):
    """Somebody else's ARP or NDP about a virtual IP of ours. kind: "announce" (says it has it) | "probe" (asks as nodes
    of this cluster do) | "question" (asks as anybody does).
    """

    device: str
    ip: str
    mac: bytes
    kind: str
    at_ns: int


class Done(Struct, frozen=True, tag="operation-finished"):
    """An agent's operation ended. `detail`: its last words, already bounded and clean. `sure`: it answers by an exit
    code or a state; else by what it prints, and some of these never say that they run.
    """

    op: int
    outcome: Outcome
    detail: str = ""
    took_ns: int = 0
    sure: bool = True


class Persisted(Struct, frozen=True, tag="state-persisted"):
    number: int
    error: str = ""  # errno name where the disk refused


class Stalled(Struct, frozen=True, tag="process-stalled"):
    """This node did not run between the two times (pulse or daemon paused, or the machine slept)."""

    from_ns: int
    to_ns: int


class Listened(Struct, frozen=True, tag="receive-queue-drained"):
    """Pulse had read all there was, and nobody had said anything: it does not stand still."""

    at_ns: int


class Calm(Struct, frozen=True, tag="steady-state-began"):
    """All goes on as it was told last, and will until pulse says otherwise (hbcore/engine/pulse/steady_state.py): by
    these links other nodes are heard in time, by their numbers, and these ping nodes answer.
    """

    at_ns: int
    links: tuple[tuple[int, str], ...]
    pings: tuple[str, ...]


class Stirred(Struct, frozen=True, tag="steady-state-ended"):
    """It does not any more. `heard`: node, arrival of its newest heartbeat, and when the one was sent that it echoes.
    `asked`: when each ping node was asked what it answered last.
    """

    heard: tuple[tuple[int, int, int], ...]
    asked: tuple[tuple[str, int], ...]


class Lapsed(Struct, frozen=True, tag="lease-expired"):
    """Pulse could not renew the lease of a group in time. `refused`: by the kernel, so pulse was late, not alone."""

    group: str
    at_ns: int
    refused: bool = False


class Elected(Struct, frozen=True, tag="election-won"):
    """A majority of the voters votes for this node to run a group. `group`: its number in heartbeats."""

    group: int
    at_ns: int


class Guarded(Struct, frozen=True, tag="guard-status"):
    """The kernel's guard: "" it stands, "lost": somebody removed it, else an errno's name: this kernel gives none."""

    trouble: str


class Abandoned(Struct, frozen=True, tag="groups-abandoned"):
    """Pulse vouched no longer for this daemon and gave these groups away: (group, epoch of that release)."""

    released: tuple[tuple[str, int], ...]


class AddressGone(Struct, frozen=True, tag="address-removed"):
    """An address of ours is no longer on the host, and we did not take it off."""

    ip: str
    at_ns: int


class Namesake(Struct, frozen=True, tag="duplicate-node-name"):
    """Another live machine has this node's name. `refused`: this one came later, and takes no part from now on."""

    at_ns: int
    refused: bool


class Carrier(Struct, frozen=True, tag="carrier-changed"):
    """`other_mac`: it had a link before, and has got another hardware address."""

    device: str
    up: bool
    other_mac: bool = False


class Asked(Struct, frozen=True, tag="command-received"):
    """An operator's order, allowed by role. The plan was made by this engine just now, and is not refused."""

    ticket: int
    plan: Plan
    actor: Actor


class Watched(Struct, frozen=True, tag="watchdog-status"):
    """`trouble`: why this machine's watchdog does not run, "" where it does."""

    trouble: str


class Fenced(Struct, frozen=True, tag="fence-finished"):
    """A machine was switched off, as its device confirms; or, with `error`, it was not. `life`: as in effects.Fence."""

    node: str
    life: int
    error: str = ""


class OtherList(Struct, frozen=True, tag="node-list-mismatch"):
    """A machine with our key sends heartbeats by another list of nodes."""

    at_ns: int


class NextFiles(Struct, frozen=True, tag="config-pending"):
    """This node is ready to go on by other files (ClusterConfig.digest()); 0: it is not any more."""

    digest: int


class Leave(Struct, frozen=True, tag="shutdown-requested"):
    """SIGTERM: release everything and hand over."""


class Tick(Struct, frozen=True, tag="tick"):
    """A deadline of the engine may have passed."""


Sensed = (
    Wall | Facts | Heard | Answered | Probed | Seen | Done | Stalled | Lapsed | AddressGone | Carrier | Abandoned
    | Elected | Guarded | Listened | Calm | Stirred | Namesake | OtherList | NextFiles | Fenced | Watched | Leave | Tick
)  # fmt: skip
Event = Sensed | Persisted | Asked
