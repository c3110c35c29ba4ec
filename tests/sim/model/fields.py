"""Which fields of the engine's objects count for what comes next, and how each is written down.

Owns the lists. Invariant: every field of every class stands in exactly one list; one that is new is refused
(`unknown_fields`) until somebody said what it is. Must not know how a whole node is put together.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable
from typing import Any

from msgspec import Struct

from hbcore.engine.groups.address_probe import AddressProbe
from hbcore.engine.groups.failback import FailbackLimiter
from hbcore.engine.groups.group import AddressConflict, Group
from hbcore.engine.groups.lifecycle import GroupLifecycle
from hbcore.engine.groups.log_buffer import GroupLog
from hbcore.engine.groups.ownership import Ownership, TakeoverClaim
from hbcore.engine.groups.resource_state import ResourceState
from hbcore.engine.membership.connectivity import ConnectivityCheck
from hbcore.engine.membership.peer import FenceAttempt, PeerGroupHistory, PeerView
from hbcore.engine.pulse.core import PulseCore
from hbcore.engine.pulse.daemon_liveness import DaemonLiveness
from hbcore.engine.pulse.duplicate_name import DuplicateNameDetector
from hbcore.engine.pulse.leases import Lease, LeaseTable
from hbcore.engine.pulse.peer_session import PeerSession
from hbcore.engine.pulse.ping_schedule import PingSchedule
from hbcore.engine.pulse.stall_detector import StallDetector
from hbcore.engine.state import ConfigSync, EngineState, LocalMembership, PulseStatus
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
        same="lease_timing _timing _elections _uses_majority _steady_state",
        ages={"_last_received_ns": 1},
        hand="leases duplicate_detector peers pings daemon _frame _send_times _next_heartbeat_ns _stall_detector",
        reset={
            "released_epochs": dict,
            "_last_sent_ns": int,
            "_last_renewal_ns": int,
            "_next_renewal_ns": lambda: NEVER,
        },
    ),
    PingSchedule: _fields(same="configured", hand="due_ns last_answered_ns"),
    DaemonLiveness: _fields(
        same="ping_targets",
        plain="was_alive",
        hand="report last_alive_ns",
        reset={"final_heartbeats_left": int, "at_risk": lambda: None},
    ),
    StallDetector: _fields(hand="expected_ns", reset={"last_wakeup_ns": int, "stall_ended_ns": int}),
    DuplicateNameDetector: _fields(
        same="timing refused last_duplicate last_reported_ns",
        ages={"send_from_ns": 1},
        reset={"first_echoed_ns": int, "highest_seqs": OrderedDict},
    ),
    PeerSession: _fields(
        same="timing",
        plain="left",
        ages={"echo_ns": LEASE},
        hand="incarnations current candidates",
        reset={
            "last_heard_ns": int,
            "last_duplicate": lambda: (0, ()),
            "report": lambda: None,
            "votes": dict,
            "votes_echo_ns": int,
            "min_echo_ns": int,
        },
    ),
    LeaseTable: _fields(
        same="_timing",
        plain="guard_error _grace_ns",
        hand="by_group",
        reset={"_last_rebuild_ns": int, "_next_rebuild_ns": int, "_last_evidence": tuple, "_unchanged_until_ns": int},
    ),
    Lease: _fields(
        plain="needs_reopen",
        hand="spec",
        ages={"until_ns": OLD, "gate_until_ns": OLD, "expired_ns": OLD, "peer_address_ns": LEASE, "neighbor_ns": LEASE},
        reset={"refreshed_ns": int, "verified_until_ns": int},
    ),
    Restless: _fields(
        same="_logged_peer_states _cluster_fingerprint",
        hand="state _stored _operation_seq _probe_seq _last_report _last_leases _deadline_ns",
        reset={
            "pending_commands": dict,
            "generation": int,
            "_completed_persist_seq": int,
            "_last_report_ns": int,
            "_shutdown_emitted": bool,
            "_shared_inputs": lambda: None,
            "_group_fingerprints": dict,
            "_snapshots": dict,
        },
    ),
    EngineState: _fields(
        same="node_name config lease overrides interfaces former_macs wall_offset_ns version constraint_index"
        " alarm_flags",
        hand="peers groups connectivity config_sync pulse membership",
        reset={"pending_announcements": set, "log": list, "persist_seq": int, "durable_seq": int, "failed_seq": int},
    ),
    ConfigSync: _fields(same="digest pending_digest node_list_mismatch_ns", reset={"mismatch": bool}),
    PulseStatus: _fields(
        same="watchdog_error steady_state initial_ping_sent_ns", plain="guard_error", ages={"drained_ns": DEAD + 2}
    ),
    LocalMembership: _fields(
        same="refused duplicate_seen_ns incarnation quorum_seen_ns",
        reset={"leaving": bool, "left": bool, "abstain_until_ns": int, "observing_since_ns": int},
    ),
    PeerView: _fields(
        same="name timing lease macs base_ips",
        plain="left",
        hand="pulse_started_ns created_ns incarnation report group_reports group_histories",
        ages={
            "heard_ns": OLD,
            "two_way_ns": OLD,
            "two_way_since_ns": OLD,
            "report_as_of_ns": DEAD + 1,
            "stall_end_ns": OLD,
            "first_stall_end_ns": BORN + 2,
        },
        reset={
            "links": dict,
            "change_count": int,
            "left_ns": int,
            "fenced_incarnation": lambda: -1,
            "fenced_ns": int,
            "fenced_by_device": bool,
            "unreachable_since_ns": int,
            "fence_attempt": FenceAttempt,
            "frame": lambda: None,
            "_lost_at_ns": int,
        },
    ),
    ConnectivityCheck: _fields(
        same="name lease",
        plain="suspended",
        hand="started_ns",
        reset={"rtt_ns": int, "flap_count": int, "connected_since_ns": int},
        ages={
            "last_success_ns": OLD,
            "steady_since_ns": DEAD,
            "both_failing_since_ns": DEAD,
            "peer_only_since_ns": ALONE,
        },
    ),
    Group: _fields(
        same="definition deadtime_ns environment configured wire_id digest ballot carrier_lost_ns",
        plain="settled",
        hand="ownership failback claim lifecycle address_probe log last_shared isolated_since_ns",
        reset={
            "cleared_version": int,
            "located_resources": tuple,
            "decision": str,
            "conflict": AddressConflict,
            "stray_address": bool,
            "slow_stop_ns": int,
            "idle_until_ns": int,
            "takeover_delayed": bool,
        },
    ),
    Ownership: _fields(
        plain="assigned confirmed released contested",
        ages={"passed_on_ns": OLD, "persist_requested_ns": OLD},
        hand="epoch hold_off_until_ns",
        reset={
            "verified": bool,
            "acquired_by": str,
            "start_after_seq": int,
            "release_after_seq": int,
            "epoch_before_release": int,
        },
    ),
    FailbackLimiter: _fields(plain="manual unplanned", hand="history_s"),
    PeerGroupHistory: _fields(
        ages={"last_reply_ns": OLD, "not_holding_since_ns": OLD}, hand="eligible_since_ns peer_only_replies"
    ),
    TakeoverClaim: _fields(
        hand="started_ns backoff_until_ns",
        reset={
            "contended_since_ns": int
        },  # a back-off that is over is forgotten here, so the next is always the first of a row
    ),
    GroupLog: _fields(same="group", reset={"pending": list}),
    GroupLifecycle: _fields(
        plain="phase removing_addresses",
        ages={"expired_ns": OLD, "opened_ns": OLD + 1},
        hand="log resources after_stop stop_reason",
        reset={
            "resumed": bool,  # it only counts for a status that says yes to everything, and there is none here
            "failed": bool,
            "failed_earlier": bool,
            "failed_since_ns": int,
            "failure_streak": int,
            "has_started": bool,  # only a majority asks
            "since_ns": int,
        },
    ),
    ResourceState: _fields(
        same="resource",
        plain="state operation",
        hand="op",
        reset={
            "failures": int,
            "failure_times_ns": tuple,
            "status_trusted": bool,
            "presumed_running": bool,
            "failed_checks": int,
            "next_monitor_ns": int,
            "stop_failures": int,
            "stop_failing_since_ns": int,
            "retry_ns": int,
            "detail": str,
            "since_ns": int,
            "start_took_ns": int,
            "stop_took_ns": int,
        },
    ),
    AddressProbe: _fields(
        same="ips deadtime_ns",
        plain="vetoed",
        ages={"peer_host_seen_ns": DEAD + 1, "neighbour_seen_ns": LEASE + 1},
        hand="pending_id requested_ns next_round_ns round_end_ns round_start_ns silent_since_ns"
        " peer_answered_ns peer_host_answered peer_base_ips",
        reset={
            "peer_ever_answered": bool,
            "expected_rounds": int,
            "foreign_since_ns": int,
            "foreign_rounds": int,
            "foreign_macs": tuple,
            "peer_macs": tuple,
            "peer_silent_since_ns": int,
            "ping_target_seen_ns": int,
            "peer_probing_since_ns": int,
            "peer_probed_ns": int,
            "ping_ips": tuple,
        },
    ),
}
FORGOTTEN = (LEASE, LEASE + 1, DEAD + 1)  # ages after which a time is as good as never


def unknown_fields() -> set[str]:
    """What the engine keeps and no list speaks of, or the other way round."""
    node = Node(Settings("light", "eth1"), 0)
    node.boot(NOW)
    assert node.heart is not None and node.engine is not None
    plain = {PulseCore: node.heart, LeaseTable: node.heart.leases, Restless: node.engine}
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
