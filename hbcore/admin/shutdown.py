"""Stop hbcored on this node if that causes no outage, and report where each group runs afterwards.

`systemctl stop` and system shutdown signal hbcored directly, so they are never refused.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Container
from pathlib import Path

import msgspec

from hbcore.admin import local_daemon, service
from hbcore.admin.dispatch import ChangePlan, ProgressCallback
from hbcore.api.client.connection import ApiClient, connect
from hbcore.api.client.target import ConnectionTarget
from hbcore.api.errors import ControlError, make_message
from hbcore.api.schema.actions import Action, ActionPlan
from hbcore.api.schema.base import Message
from hbcore.api.schema.changes import ApplyResult, DraftResult
from hbcore.api.schema.status import ClusterStatus, GroupStatus
from hbcore.paths import get_local_node_name, get_runtime_dir
from hbcore.tunnel.protocol import node_socket_path

EXIT_POLL_S = 0.05  # interval of checks for hbcored's exit
PEER_POLL_S = 0.2  # interval of attempts to connect to another node
PROGRESS_INTERVAL_S = 5.0  # interval of progress messages while resources are stopping
CONNECT_TIMEOUT_S = 30.0  # the tunnel comes up a few seconds after hbcored
IDLE_TIMEOUT_S = 15.0  # stop waiting for the other nodes once no group has been starting or stopping for this long
OUTAGE_TIMEOUT_S = 2.0  # replaces IDLE_TIMEOUT_S once a predicted outage has occurred
SHUTDOWN = Action(verb="shutdown", tool="hbctl")


def plan_shutdown(command: str, *, force: bool, timeout_s: float) -> ChangePlan:
    """Plan stopping hbcored. Without `force`, the result has a refusal if a group does not come up elsewhere.

    Raises:
        ControlError: Without `force`, a group would go down or hbcored cannot predict the impact (stop-refused).
    """
    if not (pid := service.find_pid()):
        return ChangePlan(DraftResult(command=command), lambda _: ApplyResult())
    node = get_local_node_name()
    before, plan, obstacle = _forecast()
    if obstacle is not None and not force:
        raise ControlError("stop-refused", text=obstacle)
    stops = {effect.subject for effect in plan.effects if effect.kind == "stop"} if plan else set()

    def apply(on_progress: ProgressCallback) -> ApplyResult:
        duration_ms, after = asyncio.run(
            _stop_and_observe(before, on_progress, safe=not (obstacle or stops), timeout_s=timeout_s)
        )
        groups_after = {group.name: group for group in after.groups} if after else {}
        groups = {group.name: groups_after.get(group.name) for group in before.groups} if before else {}
        states = {name: _group_to_json(group) for name, group in groups.items()}
        done = make_message("stop-done", node=node, duration=round(duration_ms / 1000, 1))
        survived = force or before is None or _groups_survived(before, groups_after, stops)
        return ApplyResult(
            changed=True,
            refusal=None if survived else make_message("stop-groups-down"),
            messages=[done, *(_describe_group(name, group) for name, group in groups.items())],
            details={"pid": pid, "duration_ms": duration_ms, "groups": states},
        )

    return ChangePlan(_build_preview(command, node, before, plan, obstacle), apply)


def _build_preview(
    command: str, node: str, status: ClusterStatus | None, plan: ActionPlan | None, obstacle: Message | None
) -> DraftResult:
    """Return the preview for the result of `_forecast`."""
    warnings = plan.warnings if plan else []
    if obstacle is not None:
        warnings = [obstacle]
    return DraftResult(
        command=command,
        effects=[effect for effect in plan.effects if effect.kind != "mode"] if plan else [],
        steps=[make_message("stop-step", node=node), *(make_message("stop-warning", text=item) for item in warnings)],
        display_names=status.display_names if status else {},
        details={"warnings": msgspec.to_builtins(warnings)},
    )


def _group_to_json(group: GroupStatus | None) -> dict[str, str | None]:
    if group is None:
        return {"state": "unknown", "node": None}
    return {"state": group.state, "node": group.node}


def _groups_survived(before: ClusterStatus, after: dict[str, GroupStatus], stops: Container[str]) -> bool:
    """True if the groups that ran on the stopped node now run elsewhere, and no other running group went down.

    `stops` are exempt, because the preview has shown them: a shutdown does not move Patroni's leader.
    """
    for group in before.groups:
        current = after.get(group.name)
        if group.name not in _list_running_groups(before) or group.name in stops:
            continue
        moved = current is not None and current.state == "started" and current.node != before.node
        if (group.node == before.node and not moved) or (current is not None and current.is_down):
            return False
    return True


def _forecast() -> tuple[ClusterStatus | None, ActionPlan | None, Message | None]:
    """Return the cluster status, the predicted effects of stopping hbcored, and why that is not safe.

    The status and the prediction are None if they could not be fetched.
    """
    status = None
    try:
        status = local_daemon.get_status()
        plan = local_daemon.query(lambda client: client.plan_action(SHUTDOWN))
    except ControlError as error:
        return status, None, make_message("stop-no-preview", error=error)
    return status, plan, plan.refusal


async def _stop_and_observe(
    before: ClusterStatus | None, on_progress: ProgressCallback, *, safe: bool, timeout_s: float
) -> tuple[int, ClusterStatus | None]:
    """Stop hbcored, and watch from a peer where its groups go.

    `before` is the status before the stop, and `safe` is True if no outage was predicted.

    Returns:
        The duration of the stop in milliseconds, and the peer's final status, or None if no peer answered.
    """
    async with contextlib.AsyncExitStack() as stack:
        # Connect first: the tunnel accepts no new connections once hbcored has stopped.
        peer = await _connect_peer(stack, get_runtime_dir(), before) if before else None
        started = time.monotonic()
        await _terminate(on_progress, timeout_s)
        duration_ms = round((time.monotonic() - started) * 1000)
        if peer is not None and before is not None:
            with contextlib.suppress(ControlError):
                return duration_ms, await _wait_until_settled(peer, before, safe=safe, deadline=started + timeout_s)
        return duration_ms, None


async def _connect_peer(stack: contextlib.AsyncExitStack, runtime: Path, status: ClusterStatus) -> ApiClient | None:
    """Connect to the API of any live peer through hbcored's tunnel, or return None if none answers in time."""
    nodes = [node.name for node in status.nodes if node.contact == "two-way" and node.unreachable is None]
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(CONNECT_TIMEOUT_S):
            while nodes:
                for node in nodes:
                    with contextlib.suppress(ControlError):
                        target = ConnectionTarget(socket=node_socket_path(runtime, node))
                        return await stack.enter_async_context(connect(target, tool="hbctl"))
                await asyncio.sleep(PEER_POLL_S)
    return None


async def _terminate(on_progress: ProgressCallback, timeout_s: float) -> None:
    """Ask hbcored to stop and wait until it has exited."""
    pid = service.request_stop()
    started = reported = time.monotonic()
    while service.find_pid():
        now = time.monotonic()
        if now - started > timeout_s:
            raise ControlError("stop-timed-out", pid=pid, seconds=round(timeout_s))
        if now - reported > PROGRESS_INTERVAL_S:
            reported = now
            on_progress(make_message("stop-in-progress", seconds=round(now - started)))
        await asyncio.sleep(EXIT_POLL_S)


async def _wait_until_settled(peer: ApiClient, before: ClusterStatus, *, safe: bool, deadline: float) -> ClusterStatus:
    """Follow `peer` until the stopped node's groups run elsewhere, and return its last status.

    The wait also ends at `deadline`, in monotonic seconds, or when no group has been starting or stopping for a while.
    `safe` is True if no outage was predicted.
    """
    last_active = time.monotonic()
    while True:
        status = await peer.get_status()
        now = time.monotonic()
        noticed = all(node.contact != "two-way" for node in status.nodes if node.name == before.node)
        elsewhere = {group.name for group in status.groups if group.state == "started" and group.node != before.node}
        if any(group.state in ("starting", "stopping") for group in status.groups):
            last_active = now
        elif noticed and _list_running_groups(before) <= elsewhere and safe:
            return status
        outage = not safe and noticed and not elsewhere
        if now > min(deadline, last_active + (OUTAGE_TIMEOUT_S if outage else IDLE_TIMEOUT_S)):
            return status
        await peer.await_change()


def _list_running_groups(status: ClusterStatus) -> set[str]:
    """Return the names of the groups that are started or starting on any node."""
    return {group.name for group in status.groups if group.state in ("started", "starting")}


def _describe_group(name: str, group: GroupStatus | None) -> Message:
    if group is None or group.state == "unknown":
        return make_message("stop-group-unknown", group=group.display_name if group else name)
    if group.state == "maintenance":
        return make_message("stop-group-maintenance", group=group.display_name)
    if group.state == "started":
        return make_message("stop-group-running", group=group.display_name, node=group.node)
    return make_message("stop-group-not-running", group=group.display_name, state=group.state)
