"""Declare how each field of the engine's objects is encoded in the model's states.

Every field of every class must appear in exactly one category of its `FieldSpec`. `find_unknown_fields` reports a new
field until it has been classified here.
"""

from __future__ import annotations

from collections import OrderedDict
from collections.abc import Callable
from typing import Any

from msgspec import Struct

from hbcore.engine.groups.address_probe import AddressProbe
from hbcore.engine.groups.failback import FailbackLimiter
from hbcore.engine.groups.group import AddressConflict, Group
from hbcore.engine.groups.hooks import GroupHooks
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
from hbcore.model.timing import NO_TIMERS
from tests.sim.model.node import TICK_NS, EagerEngine, ModelNode, ModelSettings

NOW_NS = 100_000 * TICK_NS  # the current time of a decoded node
BASE_EPOCH = 100  # the lowest epoch that a decoded node knows
BASE_ID = 1000  # the ID of a decoded node's latest operation and probe

LEASE_TICKS = 4  # older evidence cannot renew a lease
DEAD_TICKS = 6
MAX_AGE_TICKS = 12  # exceeds two deadtimes and the intervals that are compared with them
STARTUP_TICKS = 16  # also exceeds initdead
# Also exceeds the time for which a ping target may answer only the peer (hbcore.engine.membership.connectivity).
PEER_ONLY_TICKS = 21

Encoded = tuple[Any, ...]


class FieldSpec(Struct, frozen=True):
    """The fields of one class, by how they are encoded.

    Attributes:
        ages: Timestamps, each with the number of ticks at which its age is capped.
        verbatim: Fields that are stored unchanged.
        constant: Fields that are copied from a template, because they are constant during a search or only displayed.
        reset: Fields that have no effect or always have the same value between ticks, each with a factory for the
            value.
        custom: Fields that codec.py or daemon_codec.py encodes itself.
    """

    ages: dict[str, int]
    verbatim: tuple[str, ...]
    constant: tuple[str, ...]
    reset: dict[str, Callable[[], Any]]
    custom: tuple[str, ...]

    def list_names(self) -> list[str]:
        return [*self.ages, *self.verbatim, *self.constant, *self.reset, *self.custom]


def _field_spec(
    *,
    constant: str = "",
    verbatim: str = "",
    custom: str = "",
    ages: dict[str, int] | None = None,
    reset: dict[str, Callable[[], Any]] | None = None,
) -> FieldSpec:
    return FieldSpec(ages or {}, tuple(verbatim.split()), tuple(constant.split()), reset or {}, tuple(custom.split()))


FIELDS: dict[type, FieldSpec] = {
    PulseCore: _field_spec(
        constant="lease_timing _timing _elections _uses_majority _steady_state _advertised handover _unreadable_ns",
        ages={"_last_received_ns": 1},
        custom="leases duplicate_detector peers pings daemon _last_header _send_times _next_heartbeat_ns"
        " _stall_detector",
        reset={
            "released_epochs": dict,
            "_last_sent_ns": int,
            "_sent_turn_timers": lambda: NO_TIMERS,
        },
    ),
    PingSchedule: _field_spec(constant="configured", custom="due_ns last_answered_ns"),
    DaemonLiveness: _field_spec(
        constant="ping_targets",
        verbatim="was_alive",
        custom="report last_alive_ns",
        reset={
            "final_heartbeats_left": int,
            "at_risk": lambda: None,
            "unprobed_at_risk": tuple,
            "disarm_watchdog": bool,
            "reported_ns": int,
        },
    ),
    StallDetector: _field_spec(custom="expected_ns", reset={"last_wakeup_ns": int, "stall_ended_ns": int}),
    DuplicateNameDetector: _field_spec(
        constant="timing refused last_duplicate last_reported_ns",
        ages={"send_from_ns": 1},
        reset={"first_echoed_ns": int, "highest_seqs": OrderedDict},
    ),
    PeerSession: _field_spec(
        constant="timing",
        verbatim="left",
        ages={"echo_ns": LEASE_TICKS},
        custom="incarnations current candidates",
        reset={
            "last_heard_ns": int,
            "last_duplicate": lambda: (0, ()),
            "report": lambda: None,
            "votes": dict,
            "votes_echo_ns": int,
            "min_echo_ns": int,
            "heard_since_ns": int,
            "turn_timers": lambda: NO_TIMERS,
        },
    ),
    LeaseTable: _field_spec(
        constant="_timing",
        verbatim="guard_error _grace_ns",
        custom="by_group",
        reset={
            "frozen": tuple,
            "_last_rebuild_ns": int,
            "_next_rebuild_ns": int,
            "_last_evidence": tuple,
            "_unchanged_until_ns": int,
        },
    ),
    Lease: _field_spec(
        verbatim="needs_reopen",
        custom="spec",
        ages={
            "until_ns": MAX_AGE_TICKS,
            "gate_until_ns": MAX_AGE_TICKS,
            "expired_ns": MAX_AGE_TICKS,
            "peer_address_ns": LEASE_TICKS,
            "neighbor_ns": LEASE_TICKS,
        },
        reset={"refreshed_ns": int, "verified_until_ns": int},
    ),
    EagerEngine: _field_spec(
        constant="_logged_peer_states _cluster_fingerprint",
        custom="state _stored _operation_seq _probe_seq _last_report _last_leases _deadline_ns",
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
    EngineState: _field_spec(
        constant="node_name config lease overrides interfaces former_macs wall_offset_ns version constraint_index"
        " alarm_flags unverified_replicas damped_on_peers placement_cache"
        " unbound_groups confirmed_homes has_compared_homes deferred_commands",
        custom="peers groups connectivity config_sync pulse membership",
        reset={"pending_announcements": set, "log": list, "persist_seq": int, "durable_seq": int, "failed_seq": int},
    ),
    ConfigSync: _field_spec(
        constant="digest pending_digest node_list_mismatch_ns proposal damaged_version newest compatible_version",
        reset={"mismatch": bool},
    ),
    PulseStatus: _field_spec(
        constant="watchdog_error steady_state initial_ping_sent_ns",
        verbatim="guard_error",
        ages={"drained_ns": DEAD_TICKS + 2},
    ),
    LocalMembership: _field_spec(
        constant="refused duplicate_seen_ns incarnation quorum_seen_ns known_timers may_start_alone",
        reset={"leaving": bool, "left": bool, "abstain_until_ns": int, "observing_since_ns": int},
    ),
    PeerView: _field_spec(
        constant="name timing lease macs base_ips unreadable_ns",
        verbatim="left",
        custom="pulse_started_ns created_ns incarnation report group_reports group_histories",
        ages={
            "heard_ns": MAX_AGE_TICKS,
            "two_way_ns": MAX_AGE_TICKS,
            "two_way_since_ns": MAX_AGE_TICKS,
            "report_as_of_ns": DEAD_TICKS + 1,
            "stall_end_ns": MAX_AGE_TICKS,
            "first_stall_end_ns": STARTUP_TICKS + 2,
        },
        reset={
            "links": dict,
            "change_count": int,
            "has_matched_overrides": bool,  # the model has no overrides
            "left_ns": int,
            "known_lost_ns": int,  # only the status reads it
            "heard_since_ns": int,  # matters only if the grace period is longer than the deadtime
            "turn_timers": lambda: NO_TIMERS,  # the timing never changes, so the node's own applies
            "confirmation": lambda: None,
            "unreachable_since_ns": int,
            "fence_attempt": FenceAttempt,
            "last_header": lambda: None,
            "_lost_at_ns": int,
        },
    ),
    ConnectivityCheck: _field_spec(
        constant="name lease",
        verbatim="suspended",
        custom="started_ns",
        reset={"rtt_ns": int, "flap_count": int, "connected_since_ns": int},
        ages={
            "last_success_ns": MAX_AGE_TICKS,
            "steady_since_ns": DEAD_TICKS,
            "both_failing_since_ns": DEAD_TICKS,
            "peer_only_since_ns": PEER_ONLY_TICKS,
        },
    ),
    Group: _field_spec(
        constant="definition deadtime_ns environment configured wire_id digest election network_lost_ns checks"
        " sharing_groups is_removed",
        verbatim="settled",
        custom="ownership failback claim lifecycle address_probe log isolated_since_ns",
        reset={
            "restart": lambda: None,
            "written_record": lambda: None,
            "hooks": GroupHooks,
            "replicas": tuple,
            "cleanup_version": int,
            "is_located": bool,
            "configured_ns": int,
            "maintenance_version": int,
            "maintenance_seq": int,
            "decision": str,
            "conflict": AddressConflict,
            "primaries": tuple,
            "stray_address": bool,
            "slow_stop_ns": int,
            "fault_since_ns": int,
            "needs_reset": bool,
            "idle_until_ns": int,
            "written_home": type(None),
            "home_seq": int,
            "in_outage": bool,
            "last_active_ns": int,
        },
    ),
    Ownership: _field_spec(
        verbatim="assigned confirmed released contested",
        ages={"passed_on_ns": MAX_AGE_TICKS, "persist_requested_ns": MAX_AGE_TICKS},
        custom="epoch hold_off_until_ns",
        reset={
            "verified": bool,
            "declined_start": bool,
            "acquired_by": str,
            "start_after_seq": int,
            "release_after_seq": int,
            "epoch_before_release": int,
            "inheritable": bool,
        },
    ),
    FailbackLimiter: _field_spec(verbatim="manual unplanned", custom="history_s"),
    PeerGroupHistory: _field_spec(
        ages={"last_reply_ns": MAX_AGE_TICKS, "not_holding_since_ns": MAX_AGE_TICKS},
        custom="eligible_since_ns peer_only_replies",
        reset={"health": lambda: None, "health_since_ns": int, "check_failed_ns": int},  # no checks here
    ),
    TakeoverClaim: _field_spec(
        custom="started_ns backoff_until_ns",
        # The model forgets an expired backoff, so the next one is always the first of a series.
        reset={"contended_since_ns": int},
    ),
    GroupLog: _field_spec(constant="group", reset={"pending": list}),
    GroupLifecycle: _field_spec(
        constant="exclusive",
        verbatim="phase removing_addresses has_started",
        ages={"expired_ns": MAX_AGE_TICKS, "opened_ns": MAX_AGE_TICKS + 1},
        custom="log resources after_stop stop_reason",
        reset={
            "stray_copies": tuple,
            "stray_since_ns": int,
            "seeks_stray_copies": bool,
            "found_complete": bool,  # matters only for a group with health checks
            "failed": bool,
            "failed_earlier": bool,
            "failed_before_restart": bool,
            "restart_from": str,
            "failed_since_ns": int,
            "failure_streak": int,
            "since_ns": int,
            "up_since_ns": int,
        },
    ),
    ResourceState: _field_spec(
        constant="resource is_obsolete deferral",
        verbatim="state operation record",
        custom="op",
        reset={
            "failures": int,
            "failure_times_ns": tuple,
            "record_before_start": lambda: None,
            "finding": lambda: None,
            "verified_ns": int,
            "long_start_since_ns": int,
            "agent_missing_since_ns": int,
            "lacks_software": bool,
            "has_said_running": bool,
            "has_said_stopped": bool,
            "start_evidence": lambda: None,
            "stop_evidence": lambda: None,
            "needs_restore": bool,
            "restore_until_ns": int,
            "stop_due_ns": int,
            "is_stop_confirmed": bool,
            "is_used_by_other_group": bool,
            "has_timed_out": bool,
            "next_monitor_ns": int,
            "stop_failures": int,
            "stop_failing_since_ns": int,
            "retry_ns": int,
            "detail": str,
            "since_ns": int,
            "check_passing": lambda: None,
            "check_output": str,
        },
    ),
    AddressProbe: _field_spec(
        constant="ips deadtime_ns",
        verbatim="vetoed",
        ages={"peer_host_seen_ns": DEAD_TICKS + 1, "neighbour_seen_ns": LEASE_TICKS + 1},
        custom="pending_id requested_ns next_round_ns round_end_ns round_start_ns silent_since_ns"
        " peer_answered_ns peer_host_answered peer_base_ips",
        reset={
            "peer_ever_answered": bool,
            "neighbour_since_ns": int,  # the model omits starts without the ping node after the peer has left
            "expected_rounds": int,
            "foreign_since_ns": int,
            "foreign_rounds": int,
            "foreign_macs": tuple,
            "peer_macs": tuple,
            "peer_confirmed_ns": int,  # only fencing reads it
            "peer_silent_since_ns": int,
            "ping_target_seen_ns": int,
            "peer_probing_since_ns": int,
            "peer_waiting_since_ns": int,
            "peer_probed_ns": int,
            "ping_ips": tuple,
        },
    ),
}
EXPIRING_AGES = (LEASE_TICKS, LEASE_TICKS + 1, DEAD_TICKS + 1)  # a time older than one of these caps means "never"


def find_unknown_fields() -> set[str]:
    """Return the fields that are missing from `FIELDS`, are listed twice, or no longer exist."""
    node = ModelNode(ModelSettings("non-exclusive", "eth1"), 0)
    node.boot(NOW_NS)
    assert node.pulse is not None and node.engine is not None
    instances = {PulseCore: node.pulse, LeaseTable: node.pulse.leases, EagerEngine: node.engine}
    mismatches: set[str] = set()
    for cls, spec in FIELDS.items():
        actual = [*getattr(cls, "__annotations__", {})] or list(vars(instances[cls]))
        names = spec.list_names()
        mismatches |= {f"{cls.__name__}.{name}" for name in set(actual) ^ set(names)}
        mismatches |= {f"{cls.__name__}.{name} twice" for name in names if names.count(name) > 1}
    return mismatches


def encode_age(value: int, now: int, max_ticks: int) -> int | None:
    """Return a timestamp as nanoseconds relative to `now`, with its age capped at `max_ticks`.

    The result is rounded down to whole ticks, because simultaneous heartbeats differ by a nanosecond. None means
    "never": the timestamp is 0, or it is evidence that has expired (see `EXPIRING_AGES`).
    """
    if not value or (max_ticks in EXPIRING_AGES and value - now < -max_ticks * TICK_NS):
        return None
    return max((value - now) // TICK_NS * TICK_NS, -max_ticks * TICK_NS)


def encode_deadline(value: int, now: int) -> int | None:
    """Return the nanoseconds until a deadline, rounded down to microseconds, or None if it has passed."""
    return (value - now) // 1000 * 1000 if value > now else None


def decode_time(code: int | None) -> int:
    return 0 if code is None else NOW_NS + code


def encode_fields(cls: type, obj: Any, now: int) -> Encoded:
    """Encode the `ages` and `verbatim` fields of an object."""
    spec = FIELDS[cls]
    return (
        *[encode_age(getattr(obj, name), now, ticks) for name, ticks in spec.ages.items()],
        *[getattr(obj, name) for name in spec.verbatim],
    )


def decode_fields(cls: type, code: Encoded, template: Any) -> Any:
    """Build an instance of `cls`, copying its `constant` fields from `template`.

    The caller must set the `custom` fields.
    """
    spec = FIELDS[cls]
    obj: Any = cls(*[None] * len(cls.__struct_fields__)) if issubclass(cls, Struct) else object.__new__(cls)
    index = 0
    for name in spec.ages:
        setattr(obj, name, decode_time(code[index]))
        index += 1
    for name in spec.verbatim:
        setattr(obj, name, code[index])
        index += 1
    for name in spec.constant:
        setattr(obj, name, getattr(template, name))
    for name, factory in spec.reset.items():
        setattr(obj, name, factory())
    return obj
