"""Which fields of the engine's objects count for what comes next, and how each is written down.

Owns the lists. Invariant: every field of every class stands in exactly one list; one that is new is refused
(`unknown_fields`) until somebody said what it is. Must not know how a whole node is put together.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable
from typing import Any

from msgspec import Struct

from hbcore.engine.groups.address_probe import Probing
from hbcore.engine.groups.failback import Failback
from hbcore.engine.groups.group import Conflict, Group
from hbcore.engine.groups.lifecycle import Sequence
from hbcore.engine.groups.log_buffer import Notes
from hbcore.engine.groups.ownership import Claim, Right
from hbcore.engine.groups.resource_state import ResourceState
from hbcore.engine.membership.connectivity import Control
from hbcore.engine.membership.peer import PeerView, Rival, Shot
from hbcore.engine.pulse.core import PulseCore
from hbcore.engine.pulse.daemon_liveness import OwnDaemon
from hbcore.engine.pulse.duplicate_name import OwnName
from hbcore.engine.pulse.leases import Lease, Leases
from hbcore.engine.pulse.peer_session import Correspondent
from hbcore.engine.pulse.ping_schedule import Pings
from hbcore.engine.pulse.stall_detector import Standstill
from hbcore.engine.state import OwnFiles, Presence, PulseTold, World
from hbcore.model.config import NEVER
from tests.sim.model.node import TICK, Node, Restless, Settings

NOW = 100_000 * TICK  # when a node is that is made from what was written down
EPOCH = 100  # ... and the least epoch it then knows
COUNT = 1000  # ... and the last operation it began

LEASE = 4  # ticks; a proof that is older proves nothing
DEAD = 6
OLD = 12  # more than two deadtimes and what is compared with them
BORN = 16  # ... and initdead
ALONE = 21  # ... and for how long one may be answered alone (hbcore.engine.membership.connectivity)

Code = tuple[Any, ...]


class Fields(Struct, frozen=True):
    """`ages`: times, with the ticks after which they are only old. `plain`: as they are. `same`: constant in a search,
    or for a person only. `reset`: of no effect, or always so between two ticks. `hand`: see codec.py."""

    ages: dict[str, int]
    plain: tuple[str, ...]
    same: tuple[str, ...]
    reset: dict[str, Callable[[], Any]]
    hand: tuple[str, ...]

    def all(self) -> list[str]:
        return [*self.ages, *self.plain, *self.same, *self.reset, *self.hand]


def _fields(
    *, same: str = "", plain: str = "", hand: str = "", ages: dict[str, int] | None = None,
    reset: dict[str, Callable[[], Any]] | None = None,
) -> Fields:  # fmt: skip
    return Fields(ages or {}, tuple(plain.split()), tuple(same.split()), reset or {}, tuple(hand.split()))


FIELDS: dict[type, Fields] = {
    PulseCore: _fields(
        same="lease _timing _elections _quorate _quiet",
        ages={"_told_ns": 1},
        hand="leases name others pings daemon _frame _sent _next_beat_ns _standstill",
        reset={"released": dict, "_sent_ns": int, "_renewed_ns": int, "_renew_ns": lambda: NEVER},
    ),
    Pings: _fields(same="written", hand="due_ns asked_ns"),
    OwnDaemon: _fields(
        same="controls", plain="vouched", hand="report alive_ns", reset={"last_words": int, "at_risk": lambda: None}
    ),
    Standstill: _fields(hand="expected_ns", reset={"looked_ns": int, "ended_ns": int}),
    OwnName: _fields(
        same="timing refused namesake met_ns", ages={"speaks_ns": 1}, reset={"proved_ns": int, "lives": OrderedDict}
    ),
    Correspondent: _fields(
        same="timing", plain="left", ages={"echo_ns": LEASE}, hand="lives current candidates",
        reset={
            "heard_ns": int, "beside": lambda: (0, ()), "report": lambda: None, "votes": dict,
            "voted_ns": int,
        },
    ),
    Leases: _fields(
        same="_lease", plain="guard _grace_ns", hand="by_group",
        reset={"_rebuilt_ns": int, "_rebuild_ns": int, "_proofs": tuple, "_quiet_until_ns": int},
    ),
    Lease: _fields(
        plain="reopen", hand="held",
        ages={"until_ns": OLD, "gate_ns": OLD, "lapsed_ns": OLD, "base_ns": LEASE, "neighbour_ns": LEASE},
        reset={"refreshed_ns": int},
    ),
    Restless: _fields(
        same="_peers_were _shape",
        hand="world _stored _ops _probes _said _hold _deadline_ns",
        reset={
            "tickets": dict, "generation": int, "_persisted": int,
            "_said_ns": int, "_gone": bool, "_scene": lambda: None, "_shapes": dict, "_views": dict,
        },
    ),
    World: _fields(
        same="me config lease book services former_macs wall_ns version related",
        hand="peers groups controls files pulse presence",
        reset={"announce": set, "notes": list, "persists": int, "kept": int},
    ),
    OwnFiles: _fields(same="digest next_digest other_list_ns", reset={"differ": bool}),
    PulseTold: _fields(same="watchdog calm answered", plain="guard", ages={"listened_ns": DEAD + 2}),
    Presence: _fields(
        same="refused namesake_ns", reset={"leaving": bool, "left": bool, "mute_until_ns": int}
    ),
    PeerView: _fields(
        same="name timing lease macs bases", plain="left", hand="born_ns began_ns incarnation report said rivals",
        ages={
            "heard_ns": OLD, "two_way_ns": OLD, "two_way_since_ns": OLD, "said_after_ns": DEAD + 1,
            "awake_ns": OLD, "woken_ns": BORN + 2,
        },
        reset={
            "paths": dict, "news": int, "left_ns": int, "fenced_incarnation": lambda: -1, "shot": Shot,
            "frame": lambda: None, "_lost_at_ns": int,
        },
    ),
    Control: _fields(
        same="name lease", plain="suspended", hand="born_ns", reset={"rtt_ns": int, "breaks": int},
        ages={"asked_ns": OLD, "steady_from_ns": DEAD, "both_no_since_ns": DEAD, "peer_alone_since_ns": ALONE},
    ),
    Group: _fields(
        same="definition deadtime_ns facts written number digest ballot",
        plain="settled",
        hand="right failback claim sequence probing notes agreed isolated_ns",
        reset={"cleared": int, "row": str, "conflict": Conflict, "rests_until_ns": int, "waits": bool},
    ),
    Right: _fields(
        plain="mine confirmed released contested", ages={"passed_ns": OLD, "written_ns": OLD},
        hand="epoch left_until_ns", reset={"licence": str, "start_after": int, "release_after": int, "held_epoch": int},
    ),
    Failback: _fields(plain="manual unplanned", hand="past_s"),
    Rival: _fields(ages={"control_ns": OLD, "without_ns": OLD}, hand="able_since_ns control_beats"),
    Claim: _fields(
        hand="begun_ns backoff_ns",
        reset={"rivals_ns": int},  # a back-off that is over is forgotten here, so the next is always the first of a row
    ),
    Notes: _fields(same="group", reset={"waiting": list}),
    Sequence: _fields(
        plain="phase shutting", ages={"lapsed_ns": OLD, "opened_ns": OLD + 1}, hand="notes resources then why",
        reset={
            "resumed": bool,  # it only counts for a status that says yes to everything, and there is none here
            "failed": bool, "doubted": bool, "since_ns": int,
        },
    ),
    ResourceState: _fields(
        same="resource", plain="state operation", hand="op",
        reset={
            "failures": int, "failed_ns": tuple, "proved": bool, "unproved": bool, "doubts": int, "monitor_ns": int,
            "tries": int,
            "retry_ns": int, "detail": str, "since_ns": int, "start_took_ns": int,
            "stop_took_ns": int,
        },
    ),
    Probing: _fields(
        same="ips deadtime_ns", plain="vetoed", ages={"machine_asked_ns": DEAD + 1, "neighbour_asked_ns": LEASE + 1},
        hand="asked asked_at_ns next_ns round_end_ns round_begun_ns silent_from_ns peer_answered_ns machine bases",
        reset={
            "peer_ever_answered": bool, "expected_rounds": int, "foreign_from_ns": int, "foreign_rounds": int,
            "foreign_macs": tuple, "answered_macs": tuple,
        },
    ),
}  # fmt: skip
FORGOTTEN = (LEASE, LEASE + 1, DEAD + 1)  # ages after which a time is as good as never


def unknown_fields() -> set[str]:
    """What the engine keeps and no list speaks of, or the other way round."""
    node = Node(Settings("light", "eth1"), 0)
    node.boot(NOW)
    assert node.heart is not None and node.engine is not None
    plain = {PulseCore: node.heart, Leases: node.heart.leases, Restless: node.engine}
    wrong: set[str] = set()
    for cls, known in FIELDS.items():
        real = [*getattr(cls, "__annotations__", {})] or list(vars(plain[cls]))
        names = known.all()
        wrong |= {f"{cls.__name__}.{name}" for name in set(real) ^ set(names)}
        wrong |= {f"{cls.__name__}.{name} twice" for name in names if names.count(name) > 1}
    return wrong


def age(value: int, now: int, ticks: int) -> int | None:
    """In whole ticks: heartbeats of one moment differ by a nanosecond. 0 is never; so is a proof that proves nothing
    any more.
    """
    if not value or (ticks in FORGOTTEN and value - now < -ticks * TICK):
        return None
    return max((value - now) // TICK * TICK, -ticks * TICK)


def until(value: int, now: int) -> int | None:
    """A moment to come, in whole microseconds; what is over is as good as never."""
    return (value - now) // 1000 * 1000 if value > now else None


def time(code: int | None) -> int:
    return 0 if code is None else NOW + code


def put(cls: type, it: Any, now: int) -> Code:
    """Its ages and plain fields."""
    known = FIELDS[cls]
    return (
        *[age(getattr(it, name), now, ticks) for name, ticks in known.ages.items()],
        *[getattr(it, name) for name in known.plain],
    )


def get(cls: type, code: Code, like: Any) -> Any:
    """A new one; what is the same for all is taken from `like`, the fields by hand are missing."""
    known = FIELDS[cls]
    it: Any = cls(*[None] * len(cls.__struct_fields__)) if issubclass(cls, Struct) else object.__new__(cls)
    at = 0
    for name in known.ages:
        setattr(it, name, time(code[at]))
        at += 1
    for name in known.plain:
        setattr(it, name, code[at])
        at += 1
    for name in known.same:
        setattr(it, name, getattr(like, name))
    for name, make in known.reset.items():
        setattr(it, name, make())
    return it
