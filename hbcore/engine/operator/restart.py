"""Restart a group in place on an operator's request, exactly once (docs/decisions/0035).

The request travels as the group's "restart" override, whose value is STAGE.TOKEN. The owner answers in the same
override, so any node can follow the progress:

    requested -> accepted -> done, or failed at any point

The token names the run of hbcored and the ownership epoch for which the restart is meant, so the request is void after
a reboot or a failover. The owner stops nothing before "accepted" is on its disk, so a new daemon does not repeat it.
"""

from __future__ import annotations

import zlib
from enum import StrEnum

from hbcore.engine.groups.blockers import SCRIPT_MISSING
from hbcore.engine.groups.group import AcceptedRestart, Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.state import EngineState
from hbcore.model.config import SECOND
from hbcore.model.heartbeat import MAX_NAME, GroupRunState

RESTART_OVERRIDE = "restart"
REQUEST_LIFETIME_S = 60  # a request that a partition or a reboot has delayed must not cause an outage much later
VERIFY_TIMEOUT_NS = 10 * SECOND  # several of the owner's routine address probes
UNDECIDED_PHASES = (GroupPhase.PROBING, GroupPhase.FOUND)  # a new daemon has not adopted the group yet


class RestartStage(StrEnum):
    """The progress of a requested restart."""

    REQUESTED = "requested"
    ACCEPTED = "accepted"
    DONE = "done"
    FAILED = "failed"  # it could not begin, or did not end with the group running on the same node


def build_request(state: EngineState, group: Group, owner: str, first_service: str) -> str:
    """Return the override value that asks `owner` to restart the group's services from `first_service` onward."""
    serial = state.overrides.max_version  # distinguishes this request from earlier ones
    return f"{RestartStage.REQUESTED}.{_encode_target(state, group, owner, first_service)}.{serial:x}"


def parse_value(value: str) -> tuple[str, str]:
    """Split the value of a "restart" override into its stage and its token."""
    stage, _, token = value.partition(".")
    return stage, token


def _encode_target(state: EngineState, group: Group, owner: str, service: str) -> str:
    """Identify a service in the current ownership of a group. Resource names may not fit in an override."""
    if owner == state.node_name:
        incarnation, epoch = state.membership.incarnation, group.ownership.epoch
    else:
        incarnation, epoch = state.peers[owner].incarnation, state.peer_reports(group)[owner].epoch
    return f"{incarnation:x}.{epoch:x}.{zlib.crc32(f'{owner} {service}'.encode()):x}"


def is_unanswered(state: EngineState, group: Group) -> bool:
    """True if a restart of the group has been requested, and its result is not known yet."""
    stage, _ = parse_value(state.overrides.value(RESTART_OVERRIDE, group.name))
    return stage in (RestartStage.REQUESTED, RestartStage.ACCEPTED)


def advance_restart(state: EngineState, group: Group, now_ns: int, *, may_start: bool) -> None:
    """Accept, begin or answer a requested restart.

    `may_start` is the result of `controller.can_start_resources`. Nothing is stopped that could not be started again.
    An owner without its peer is verified only for a moment after each address probe, so the restart waits for one.
    """
    stage, token = parse_value(state.overrides.value(RESTART_OVERRIDE, group.name))
    is_running = group.phase is GroupPhase.RUNNING and not group.lifecycle.needs_recovery
    # Without its script, a stop would fail, and that can get the node fenced.
    is_possible = (
        is_running and group.environment.problem != SCRIPT_MISSING and (may_start or not group.ownership.verified)
    )
    if (restart := group.restart) is not None:
        if result := _advance_accepted(state, group, restart, now_ns, is_possible=is_possible):
            group.restart = None
            if token == restart.token:  # otherwise a later request has replaced it
                _answer(state, group, result, token, now_ns)
    elif group.is_owner and group.phase not in UNDECIDED_PHASES and is_unanswered(state, group):
        service = _find_service(state, group, token) if stage == RestartStage.REQUESTED and is_possible else ""
        _answer(state, group, RestartStage.ACCEPTED if service else RestartStage.FAILED, token, now_ns)
        if service:
            group.restart = AcceptedRestart(token, service, state.next_persist_seq, now_ns)


def _advance_accepted(
    state: EngineState, group: Group, restart: AcceptedRestart, now_ns: int, *, is_possible: bool
) -> RestartStage | None:
    """Begin an accepted restart once that is on disk. Return its result, or None while it is in progress."""
    if restart.begun_ns:
        if group.lifecycle.run_state is GroupRunState.STARTING:
            return None
        # After a lease expiry, the group resumes without stopping the remaining services.
        has_restarted = any(
            entry.resource.name == restart.first_service and entry.since_ns >= restart.begun_ns
            for entry in group.lifecycle.running
        )
        return RestartStage.DONE if has_restarted and group.phase is GroupPhase.RUNNING else RestartStage.FAILED
    is_saved = state.durable_seq >= restart.after_seq
    if not is_possible or (not is_saved and state.disk_unusable):
        return RestartStage.FAILED
    if not group.ownership.verified:
        return RestartStage.FAILED if now_ns - restart.accepted_ns >= VERIFY_TIMEOUT_NS else None
    if is_saved:
        restart.begun_ns = now_ns
        group.log.add("restarting", kind="stop", resource=restart.first_service)
        group.lifecycle.begin_recovery(now_ns, restart.first_service)
    return None


def _find_service(state: EngineState, group: Group, token: str) -> str:
    """Return the service that `token` names, or "" if the request is not meant for this owner."""
    target = token.rpartition(".")[0]
    names = (resource.name for resource in group.definition.resources)
    return next((name for name in names if _encode_target(state, group, state.node_name, name) == target), "")


def _answer(state: EngineState, group: Group, stage: RestartStage, token: str, now_ns: int) -> None:
    value = f"{stage}.{token}"[:MAX_NAME]
    state.overrides.put(RESTART_OVERRIDE, group.name, value, now_s=state.unix_s(now_ns), by=state.node_name)
