"""Restart a group in place on an operator's request, exactly once (docs/design/placement.md#moves).

The request travels as the group's `RestartOverride`. The owner answers in the same override, so any node can follow
the progress:

    requested -> accepted -> done, or failed at any point

The request names the run of hbcored and the ownership epoch for which the restart is meant, so it is void after
a reboot or a failover. The owner stops nothing before "accepted" is on its disk, so a new daemon does not repeat it.
"""

from __future__ import annotations

import zlib

from msgspec.structs import replace

from hbcore.engine.groups.blockers import SCRIPT_MISSING
from hbcore.engine.groups.group import AcceptedRestart, Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.state import EngineState
from hbcore.model.config import SECOND
from hbcore.model.heartbeat import GroupRunState
from hbcore.model.override import RestartOverride, RestartStage

REQUEST_LIFETIME_S = 60  # a request that a partition or a reboot has delayed must not cause an outage much later
VERIFY_TIMEOUT_NS = 10 * SECOND  # several of the owner's routine address probes
UNDECIDED_PHASES = (GroupPhase.PROBING, GroupPhase.FOUND)  # a new daemon has not adopted the group yet


def build_request(state: EngineState, group: Group, owner: str, first_service: str, now_ns: int) -> RestartOverride:
    """Return the override that asks `owner` to restart the group's services from `first_service` onward."""
    return RestartOverride(
        group.name,
        RestartStage.REQUESTED,
        *_compute_target(state, group, owner, first_service),
        serial=state.overrides.max_version,
        expires_s=state.unix_s(now_ns) + REQUEST_LIFETIME_S,
    )


def _compute_target(state: EngineState, group: Group, owner: str, service: str) -> tuple[int, int, int]:
    """Return the `RestartOverride.target` of a service in the current ownership of a group."""
    if owner == state.node_name:
        incarnation, epoch = state.membership.incarnation, group.ownership.epoch
    else:
        incarnation, epoch = state.peers[owner].incarnation, state.reports.of(group)[owner].epoch
    return incarnation, epoch, zlib.crc32(f"{owner} {service}".encode())


def is_unanswered(state: EngineState, group: Group) -> bool:
    """True if a restart of the group has been requested, and its result is not known yet."""
    request = state.overrides.get(RestartOverride, group.name)
    return request is not None and request.stage in (RestartStage.REQUESTED, RestartStage.ACCEPTED)


def advance_restart(state: EngineState, group: Group, now_ns: int, *, may_start: bool) -> None:
    """Accept, begin or answer a requested restart.

    `may_start` is the result of `controller.can_start_resources`. Nothing is stopped that could not be started again.
    An owner without its peer is verified only for a moment after each address probe, so the restart waits for one.
    """
    request = state.overrides.get(RestartOverride, group.name)
    is_running = group.phase is GroupPhase.RUNNING and not group.lifecycle.needs_recovery
    # Without its script, a stop would fail, and that can get the node fenced.
    is_possible = (
        is_running and group.environment.problem != SCRIPT_MISSING and (may_start or not group.ownership.verified)
    )
    if (restart := group.restart) is not None:
        if result := _advance_accepted(state, group, restart, now_ns, is_possible=is_possible):
            group.restart = None
            if request and request.request_id == restart.request_id:  # otherwise a later request has replaced it
                _answer(state, request, result, now_ns)
    elif request and group.is_owner and group.phase not in UNDECIDED_PHASES and is_unanswered(state, group):
        service = (
            _find_service(state, group, request) if request.stage is RestartStage.REQUESTED and is_possible else ""
        )
        _answer(state, request, RestartStage.ACCEPTED if service else RestartStage.FAILED, now_ns)
        if service:
            group.restart = AcceptedRestart(request.request_id, service, state.next_persist_seq, now_ns)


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


def _find_service(state: EngineState, group: Group, request: RestartOverride) -> str:
    """Return the service that the request names, or "" if it is not meant for this owner."""
    names = (resource.name for resource in group.definition.resources)
    return next((name for name in names if _compute_target(state, group, state.node_name, name) == request.target), "")


def _answer(state: EngineState, request: RestartOverride, stage: RestartStage, now_ns: int) -> None:
    state.put_override(replace(request, stage=stage, expires_s=0, by="", reason=""), now_ns)
