"""Stop or start a whole cluster. This runs in the client, with a channel to each node.

Both operations can be repeated after an interruption, and either one undoes the other.
"""

from __future__ import annotations

import time
from collections.abc import Callable, Collection
from functools import partial

from hbcore.admin.cluster_nodes import ClusterNodes, require_applied, require_preview
from hbcore.admin.dispatch import ChangePlan, ProgressCallback
from hbcore.admin.group_suspension import list_suspended
from hbcore.api.errors import ControlError, make_message
from hbcore.api.requests.host import DescribeNode, ResumeGroups, StartDaemon, StopDaemon, SuspendGroups
from hbcore.api.schema.base import Message
from hbcore.api.schema.changes import ApplyResult, DraftResult, Hazard
from hbcore.api.schema.status import ClusterStatus
from hbcore.messages.coded_text import coded

JOIN_TIMEOUT_S = 60.0
VERSION_TIMEOUT_S = 30.0  # for an outdated node to fetch and load the newest version
POLL_INTERVAL_S = 0.25
LIVE_CONTACTS = ("self", "two-way", "one-way")


def plan_stop(nodes: ClusterNodes, request: StopDaemon) -> ChangePlan:
    """Plan stopping all groups where they are, and then sending `request` to every node.

    Raises:
        ControlError: Without `request.force`, a running node cannot be reached or a group cannot be stopped.
    """
    running = {name: node.status for name, node in nodes.descriptions.items() if node.is_running}
    statuses = {name: status for name, status in running.items() if status is not None}
    for name, error in nodes.errors.items():
        if not request.force and not _is_known_down(name, statuses.values()):
            raise ControlError("stop-all-unreachable", node=name, error=error)
    suspend = SuspendGroups(timeout=request.timeout)
    # In a partition, the groups run on the side that has quorum.
    coordinator = max(statuses, key=lambda name: statuses[name].quorum.quorate, default=None)
    suspension = DraftResult(command="")
    try:
        if coordinator is not None:
            suspension = require_preview(nodes.channels[coordinator], suspend)
    except ControlError as error:
        if not request.force:
            raise ControlError("stop-refused", text=error) from None
    steps = [*suspension.steps, *(make_message("stop-step", node=name) for name in running)]

    def apply(on_progress: ProgressCallback) -> ApplyResult:
        try:
            if coordinator is not None and suspension.changed:
                _apply_unless_forced(nodes, coordinator, suspend, on_progress, force=request.force)
            for name in running:
                on_progress(make_message("stop-all-node", node=name))
                result = nodes.channels[name].apply(request, "", on_progress)
                if result.refusal is not None:
                    raise ControlError.from_message(result.refusal)
        except ControlError as error:
            return ApplyResult(changed=True, refusal=make_message("stop-all-incomplete", error=error))
        skipped = [make_message("nodes-skipped", node=name, error=error) for name, error in nodes.errors.items()]
        return ApplyResult(changed=True, messages=[*skipped, make_message("stop-all-done", nodes=", ".join(running))])

    preview = DraftResult(
        command=f"{request.format_command()} --all",
        effects=suspension.effects,
        steps=steps,
        display_names=suspension.display_names,
        details={"nodes": list(running)},
        cluster=nodes.cluster_name,
    )
    return ChangePlan(preview, apply)


def _apply_unless_forced(
    nodes: ClusterNodes, node: str, request: SuspendGroups, on_progress: ProgressCallback, *, force: bool
) -> None:
    try:
        require_applied(nodes.channels[node], request, on_progress)
    except ControlError as error:
        if not force:
            raise
        on_progress(make_message("stop-warning", text=error))


def _is_known_down(name: str, statuses: Collection[ClusterStatus]) -> bool:
    """True if there is a running node, and none hears the node `name`."""
    contacts = [node.contact for status in statuses for node in status.nodes if node.name == name]
    return bool(contacts) and not any(contact in LIVE_CONTACTS for contact in contacts)


def plan_start(nodes: ClusterNodes, request: StartDaemon) -> ChangePlan:
    """Plan sending `request` to every node, and then starting the groups that `plan_stop` has stopped.

    A node that cannot be reached or started does not hold up the others, but the result then has a refusal. The
    preview lists such nodes in `details["absent"]`, because a majority fences them to start an exclusive group.

    Raises:
        ControlError: There is such a node, and nothing else to do.
    """
    statuses = [node.status for node in nodes.descriptions.values() if node.status is not None]
    errors = {name: error for name, error in nodes.errors.items() if request.enable or _is_absent(name, statuses)}
    previews: dict[str, DraftResult] = {}
    for name, channel in nodes.channels.items():
        try:
            previews[name] = require_preview(channel, request)
        except ControlError as error:
            errors[name] = error
    steps = [step for preview in previews.values() for step in preview.steps]
    starts_daemon = any(not nodes.descriptions[name].is_running for name in previews)
    if starts_daemon or any(map(list_suspended, statuses)):
        steps.append(make_message("start-all-step-groups"))
    if not steps and (refusal := _describe_errors(errors)):
        raise ControlError.from_message(refusal)
    absent = [name for name in errors if _is_absent(name, statuses)]
    is_pair = all(len(node.nodes) == 2 for node in nodes.descriptions.values())  # it fences no peer that it never heard
    warning = "start-all-step-absent-peer" if is_pair else "start-all-step-absent"
    steps += [make_message(warning, node=name, error=errors[name]) for name in absent]
    details = {"nodes": list(previews), "absent": absent}
    draft = DraftResult(
        command=f"{request.format_command()} --all", steps=steps, details=details, cluster=nodes.cluster_name
    )
    plan = ChangePlan(draft, partial(_start_cluster, nodes, request, previews, errors))
    if is_pair and not statuses:  # a cold start, as after a blackout
        return plan
    return plan.add_hazard(_find_start_hazard(nodes, absent, statuses))


def _find_start_hazard(
    nodes: ClusterNodes, absent: Collection[str], statuses: Collection[ClusterStatus]
) -> Hazard | None:
    """Return the hazard of starting without a node that has a fence device, and is not known to be down."""
    fenceable = {name for node in nodes.descriptions.values() for name in node.fenceable}
    down = {node.name for status in statuses for node in status.nodes if node.contact == "left" or node.is_declared_off}
    for name in absent:
        if name in fenceable and name not in down:
            return Hazard(message=make_message("hazard-fence", node=name), name=name)
    return None


def _start_cluster(
    nodes: ClusterNodes,
    request: StartDaemon,
    previews: dict[str, DraftResult],
    errors: dict[str, ControlError],
    on_progress: ProgressCallback,
) -> ApplyResult:
    """Start the nodes that have a preview, and then the groups. Nodes that fail to start are added to `errors`."""
    for name, preview in previews.items():
        if not preview.changed:
            continue
        try:
            on_progress(make_message("start-all-node", node=name))
            require_applied(nodes.channels[name], request, on_progress)
        except ControlError as error:
            errors[name] = error
    started = [name for name in previews if name not in errors]
    try:
        resumed = _resume_groups(nodes, started, on_progress)
    except ControlError as error:
        resumed = ApplyResult(refusal=make_message("start-all-incomplete", error=error))
    messages = [make_message("start-done", node=", ".join(started))] if started else []
    messages += resumed.messages
    if errors and resumed.refusal is not None:  # the result has room for only one refusal
        messages.append(resumed.refusal)
    return ApplyResult(changed=True, messages=messages, refusal=_describe_errors(errors) or resumed.refusal)


def _is_absent(name: str, statuses: Collection[ClusterStatus]) -> bool:
    """True unless the node `name` is known to be running."""
    return not statuses or _is_known_down(name, statuses)


def _describe_errors(errors: dict[str, ControlError]) -> Message | None:
    """Return one message with each node's own error, since they may need different remedies."""
    message = None
    for name, error in reversed(errors.items()):
        text = error if message is None else coded("start-all-failed-too", error=error, others=message.coded)
        message = make_message("start-all-failed", nodes=name, error=text)
    return message


def _resume_groups(nodes: ClusterNodes, names: Collection[str], on_progress: ProgressCallback) -> ApplyResult:
    """Wait until the nodes have joined and caught up, so that every group can start on its preferred node."""
    on_progress(make_message("start-all-joining"))
    if waiting := _wait_for_nodes(nodes, names, _has_joined, JOIN_TIMEOUT_S):
        raise ControlError("start-all-not-joined", nodes=", ".join(waiting), seconds=round(JOIN_TIMEOUT_S))
    # A node that stays outdated must not keep the groups down on the others.
    _wait_for_nodes(nodes, names, _has_same_version, VERSION_TIMEOUT_S)
    for name in names:
        status = nodes.channels[name].query(DescribeNode()).status
        if status is not None and list_suspended(status):
            result = nodes.channels[name].apply(ResumeGroups(), "", on_progress)
            if result.refusal is not None and not result.changed:
                raise ControlError.from_message(result.refusal)
            return result
    return ApplyResult()


def _wait_for_nodes(
    nodes: ClusterNodes,
    names: Collection[str],
    is_ready: Callable[[ClusterStatus, Collection[str]], bool],
    timeout_s: float,
) -> list[str]:
    """Wait until `is_ready(status, names)` holds on each node in `names`. Return those on which it does not."""
    deadline = time.monotonic() + timeout_s
    while True:
        statuses = {name: nodes.channels[name].query(DescribeNode()).status for name in names}
        waiting = [name for name, status in statuses.items() if status is None or not is_ready(status, names)]
        if not waiting or time.monotonic() > deadline:
            return waiting
        time.sleep(POLL_INTERVAL_S)


def _has_joined(status: ClusterStatus, names: Collection[str]) -> bool:
    return all(
        node.contact in ("self", "two-way") and node.state != "joining" for node in status.nodes if node.name in names
    )


def _has_same_version(status: ClusterStatus, names: Collection[str]) -> bool:
    return len({node.config_version for node in status.nodes if node.name in names}) == 1
