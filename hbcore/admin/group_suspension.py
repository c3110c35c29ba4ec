"""Stop all groups before a shutdown of the whole cluster, and start the same groups afterwards.

The groups are stopped with ordinary stop overrides. These are replicated and stored on every node, so nothing fails
over while the daemons stop or start one by one, and an interruption loses nothing. Their `procedure` tells them from
the stops of an operator, which stay in force.
"""

from __future__ import annotations

import time
from collections.abc import Collection, Iterator, Sequence
from graphlib import CycleError, TopologicalSorter

from hbcore.admin import local_daemon
from hbcore.admin.dispatch import AdminContext, ChangePlan, ProgressCallback
from hbcore.api.client.connection import ApiClient
from hbcore.api.errors import ControlError, make_message
from hbcore.api.schema.actions import Action, ActionPlan, PlannedEffect
from hbcore.api.schema.changes import ApplyResult, DraftResult
from hbcore.api.schema.status import ClusterStatus, GroupStatus
from hbcore.config.load import parse_draft
from hbcore.model.config import GroupDef
from hbcore.model.override import Procedure

SUSPENSION_REASON = "hbctl cluster stop --all"
ACTIVE_STATES = ("started", "starting", "stopping")
COMMAND_TIMEOUT_S = 60.0  # for sending the commands for all groups
START_TIMEOUT_S = 1200.0  # longer than a service's default start timeout
IDLE_TIMEOUT_S = 15.0  # stop waiting for a start once no group has been starting for this long


def list_suspended(status: ClusterStatus) -> list[GroupStatus]:
    """Return the groups that a stop of the whole cluster has stopped."""
    names = {o.subject for o in status.state_overrides if o.kind == "stopped" and o.procedure == Procedure.CLUSTER_STOP}
    return [group for group in status.groups if group.name in names]


def plan_suspension(context: AdminContext, timeout_s: float) -> ChangePlan:
    """Plan stopping every group that is not in maintenance. Raises ControlError if one cannot be stopped."""
    status = local_daemon.get_status()
    groups = {group.name: group for group in status.groups if group.maintenance == "off"}
    if not status.quorum.quorate:  # nothing runs on these nodes, and they accept no commands
        groups = {}
    actions = {
        name: Action(verb="group-stop", group=name, reason=SUSPENSION_REASON, procedure=Procedure.CLUSTER_STOP.value)
        for name, group in groups.items()
        if group.target_state == "started"
    }
    _send(list(actions.values()), preview=True)
    pending = [group for name, group in groups.items() if name in actions or group.state not in ("stopped", "failed")]
    active = [group for group in pending if group.state in ACTIVE_STATES]

    def apply(on_progress: ProgressCallback) -> ApplyResult:
        deadline = time.monotonic() + timeout_s
        definitions = parse_draft(context.store.read_committed().files).groups
        # An idle group comes first, so that it cannot start in the place of one that has stopped.
        idle = [group.name for group in pending if group not in active]
        for batch in filter(None, [idle, *order_for_stop([group.name for group in active], definitions)]):
            on_progress(make_message("stop-all-stopping", groups=", ".join(groups[n].display_name for n in batch)))
            _send([actions[name] for name in batch if name in actions], deadline=deadline)
            _wait_until_stopped(batch, deadline)
        return ApplyResult(changed=True)

    preview = DraftResult(
        command=context.command,
        effects=[PlannedEffect(kind="stop", subject=group.name, node=group.node) for group in active],
        steps=[make_message("stop-all-step", groups=_join_names(pending))] if pending else [],
        display_names=status.display_names,
    )
    return ChangePlan(preview, apply)


def order_for_stop(names: Sequence[str], definitions: Sequence[GroupDef]) -> Iterator[list[str]]:
    """Yield the groups in batches, so that each stops before the groups that it starts after or runs with.

    Within a batch, later groups come first: of two groups that keep apart, the later one would move to the freed node.
    """
    dependents = {
        name: [g.name for g in definitions if g.name in names and name in (*g.starts_after, *g.runs_with)]
        for name in names
    }
    sorter = TopologicalSorter(dependents)
    try:
        sorter.prepare()
    except CycleError:  # the files on disk may be invalid
        yield list(reversed(names))
        return
    while ready := sorter.get_ready():
        yield [name for name in reversed(names) if name in ready]
        sorter.done(*ready)


def _wait_until_stopped(names: Collection[str], deadline: float) -> None:
    for _ in local_daemon.watch_changes():
        groups = [
            g for g in local_daemon.get_status().groups if g.name in names and g.state not in ("stopped", "failed")
        ]
        if not groups:
            return
        if time.monotonic() > deadline or not any(group.state in ACTIVE_STATES for group in groups):
            raise ControlError("stop-all-not-stopped", group=groups[0].display_name, state=groups[0].state)


def plan_resumption(context: AdminContext) -> ChangePlan:
    """Plan starting the groups in `list_suspended`. Raises ControlError if the cluster would refuse that."""
    suspended = list_suspended(local_daemon.get_status())
    actions = [Action(verb="group-start", group=group.name, reason=context.command) for group in suspended]
    _send(actions, preview=True)

    def apply(on_progress: ProgressCallback) -> ApplyResult:
        on_progress(make_message("start-all-starting", groups=_join_names(suspended)))
        _send(actions)
        groups = wait_until_started({group.name for group in suspended})
        running = [group for group in groups if group.state == "started"]
        failed = [group for group in groups if group.state != "started"]
        return ApplyResult(
            changed=True,
            messages=[
                make_message("stop-group-running", group=group.display_name, node=group.node) for group in running
            ],
            refusal=make_message("start-all-not-running", groups=_join_names(failed)) if failed else None,
        )

    steps = [make_message("start-all-step", groups=_join_names(suspended))] if suspended else []
    return ChangePlan(DraftResult(command=context.command, steps=steps), apply)


def wait_until_started(names: Collection[str]) -> list[GroupStatus]:
    """Return the status of the groups once all run, or nothing happens any more."""
    started_at = last_active = time.monotonic()
    for _ in local_daemon.watch_changes():
        groups = [group for group in local_daemon.get_status().groups if group.name in names]
        now = time.monotonic()
        if any(group.state in ("starting", "stopping") for group in groups):
            last_active = now
        if all(g.state == "started" for g in groups) or now > min(
            started_at + START_TIMEOUT_S, last_active + IDLE_TIMEOUT_S
        ):
            break
    return groups


def _send(actions: Sequence[Action], *, preview: bool = False, deadline: float = 0.0) -> None:
    """Execute or only plan the actions. Raise ControlError at the first refusal.

    With a monotonic `deadline`, also wait for the last action, which includes storing the overrides on every live node.
    """
    wait_s = max(0.0, deadline - time.monotonic())

    def check(plan: ActionPlan) -> None:
        if plan.refusal is not None:
            raise ControlError.from_message(plan.refusal)

    async def send_all(client: ApiClient) -> None:
        for action in actions:
            if preview:
                check(await client.plan_action(action))
                continue
            response = await client.execute_action(action)
            check(response.plan)
            if wait_s and action is actions[-1]:
                await client.wait_settled(response.command_id, wait_s)

    if actions:
        local_daemon.call(send_all, timeout_s=COMMAND_TIMEOUT_S + wait_s)


def _join_names(groups: Sequence[GroupStatus]) -> str:
    return ", ".join(group.display_name for group in groups)
