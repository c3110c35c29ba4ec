"""Plan and run a migration or its rollback. This runs in the client, with a channel to each node.

The client keeps no state. Whatever remains to be done follows from the nodes' records, so any client can continue.
"""

from __future__ import annotations

from collections.abc import Callable, Collection, Sequence
from contextlib import ExitStack

from msgspec.structs import replace

from hbcore.admin.channel import AdminChannel, PeerChannelFactory
from hbcore.admin.cluster_nodes import ClusterNodes, open_nodes, require_applied, require_preview
from hbcore.admin.dispatch import ChangePlan, ProgressCallback
from hbcore.admin.migration import sequence
from hbcore.admin.migration.sequence import NodeStates, Schedule
from hbcore.api.errors import ControlError, make_message
from hbcore.api.requests.migration import (
    BeginMigration,
    ExportHandover,
    HandoverExport,
    InspectMigration,
    MigrationStep,
    RunMigrationStep,
)
from hbcore.api.schema.base import Message
from hbcore.api.schema.changes import ApplyResult, DraftResult, Hazard
from hbcore.api.schema.replication import ConfigFinding

COMMAND = f"hbctl {BeginMigration.COMMAND}"
StepCallback = Callable[[MigrationStep, str, Message], object]  # the step that is about to run, its node and its text


def open_cluster(stack: ExitStack, first: AdminChannel, open_host: PeerChannelFactory) -> ClusterNodes:
    """Like `open_nodes`, for a cluster whose nodes may belong to either backend."""
    return open_nodes(stack, first, open_host, describe=lambda channel: channel.query(InspectMigration()).description)


def plan_migration(
    nodes: ClusterNodes,
    addresses: Sequence[str],
    absent: Collection[str],
    on_step: StepCallback,
    *,
    trusts_witnesses: bool,
) -> ChangePlan:
    """Plan a new migration, or the rest of an interrupted one.

    Args:
        nodes: The result of `open_cluster`.
        addresses: NODE=IP[,IP] for Corosync, or nothing for the heartbeat addresses. A resume keeps those of before.
        absent: The unreachable nodes that the operator has confirmed to be off.
        on_step: Called before each step on each node.
        trusts_witnesses: The operator lets a witness become a Pacemaker node.

    Raises:
        ControlError: The migration is refused. Nothing was changed.
    """
    states = _inspect(nodes, absent)
    schedule = sequence.schedule_forward(states, absent)
    begin, findings = (
        _check_cluster(nodes, states, addresses, trusts_witnesses) if sequence.is_new(states) else (None, {})
    )
    notes = [] if sequence.is_new(states) else [make_message("migration-note-resume")]
    if any(step == "commit" for step, _ in schedule):
        notes.append(make_message("migration-note-no-failover"))
    preview = replace(_build_preview(COMMAND, schedule, notes), findings=findings, cluster=nodes.cluster_name)

    def apply(on_progress: ProgressCallback) -> ApplyResult:
        result = _run_schedule(nodes, states, schedule, absent, on_step, on_progress, begin)
        return _conclude(result, "migration-done", "migration-stopped", absent)

    return ChangePlan(preview, apply).add_hazard(_find_hazard(absent))


def plan_rollback(nodes: ClusterNodes, absent: Collection[str], on_step: StepCallback) -> ChangePlan:
    """Plan returning an incomplete migration's cluster to hbcored. Arguments and errors are as in `plan_migration`."""
    states = _inspect(nodes, absent)
    schedule = sequence.schedule_rollback(states, absent)
    for step, node in schedule:
        if step == "abort":  # which cannot be undone
            require_preview(nodes.channels[node], _build_request(states, step, node, absent))

    def apply(on_progress: ProgressCallback) -> ApplyResult:
        result = _run_schedule(nodes, states, schedule, absent, on_step, on_progress)
        return _conclude(result, "migration-rolled-back", "migration-rollback-stopped", absent)

    return ChangePlan(_build_preview(f"{COMMAND} --rollback", schedule, []), apply).add_hazard(_find_hazard(absent))


def _find_hazard(absent: Collection[str]) -> Hazard | None:
    """Return the hazard of confirming nodes as off, which is that of `hbctl fence confirm`."""
    if not absent:
        return None
    return Hazard(message=make_message("hazard-confirm-off", nodes=", ".join(absent)), name=min(absent))


def _inspect(nodes: ClusterNodes, absent: Collection[str]) -> NodeStates:
    for name in absent:
        if name not in nodes.errors:
            raise ControlError("migration-not-absent", node=name)
    states = {name: channel.query(InspectMigration()) for name, channel in nodes.channels.items()}
    for name, error in nodes.errors.items():
        if name not in absent:
            has_begun = any(state.record is not None for state in states.values())
            raise ControlError("migration-node-lost" if has_begun else "migration-unreachable", node=name, error=error)
    return states


def _check_cluster(
    nodes: ClusterNodes, states: NodeStates, addresses: Sequence[str], trusts_witnesses: bool
) -> tuple[BeginMigration | None, dict[str, list[ConfigFinding]]]:
    """Return the request that begins a migration, or None if a finding is an error, and the findings by node."""
    for name, state in states.items():
        if not addresses and not state.addresses:
            raise ControlError("migration-no-address", node=name)
    links = [*addresses] or [f"{name}={','.join(state.addresses)}" for name, state in states.items()]
    request = ExportHandover(addresses=links, trusts_witnesses=trusts_witnesses)
    # Agents and secrets are looked up on each node, and a witness has neither.
    exports = {name: channel.query(request) for name, channel in nodes.channels.items()}
    findings = {name: export.findings for name, export in exports.items()}
    exports = {name: export for name, export in exports.items() if export.plan is not None}
    if not exports or DraftResult(command="", findings=findings).has_errors:
        return None, findings
    first, chosen = next(iter(exports.items()))
    for name, export in exports.items():
        if differing := _list_differences(chosen, export):
            raise ControlError("migration-exports-differ", first=first, second=name, files=", ".join(differing))
    assert chosen.plan is not None, "it was selected for that"
    begin = BeginMigration(plan=chosen.plan, files=chosen.files)
    for channel in nodes.channels.values():
        require_preview(channel, begin)
    return begin, findings


def _list_differences(first: HandoverExport, second: HandoverExport) -> list[str]:
    names = {*first.files, *second.files} - {"authkey"}  # each export has a new key
    return sorted(name for name in names if first.files.get(name) != second.files.get(name))


def _build_preview(command: str, schedule: Schedule, notes: Sequence[Message]) -> DraftResult:
    nodes_by_step: dict[MigrationStep, list[str]] = {}
    for step, node in schedule:
        nodes_by_step.setdefault(step, []).append(node)
    steps = [_describe_step(step, ", ".join(names)) for step, names in nodes_by_step.items()]
    return DraftResult(command=command, steps=[*steps, *notes] if steps else [], details={"remaining": nodes_by_step})


def _describe_step(step: MigrationStep, nodes: str) -> Message:
    return make_message(f"migration-step-{step}", nodes=nodes)


def _build_request(states: NodeStates, step: MigrationStep, node: str, absent: Collection[str]) -> RunMigrationStep:
    record = states[node].record
    assert record is not None, "only a node with a record has steps left"
    return RunMigrationStep(id=record.plan.id, step=step, absent=list(absent))


def _run_schedule(
    nodes: ClusterNodes,
    states: NodeStates,
    schedule: Schedule,
    absent: Collection[str],
    on_step: StepCallback,
    on_progress: ProgressCallback,
    begin: BeginMigration | None = None,
) -> ApplyResult:
    """Run the steps until one fails. The result then has that error, and the step and its node in `details`."""
    messages: dict[str, Message] = {}
    for step, node in schedule:
        request: BeginMigration | RunMigrationStep
        if begin is None:
            request = _build_request(states, step, node, absent)
        else:
            request = begin if step == "record" else RunMigrationStep(id=begin.plan.id, step=step)
        on_step(step, node, _describe_step(step, node))
        try:
            result = require_applied(nodes.channels[node], request, on_progress)
        except ControlError as error:
            details = {"step": step, "node": node, "cause": error.code}
            return ApplyResult(changed=True, refusal=error.message, details=details)
        messages |= {message.text: message for message in result.messages}
    return ApplyResult(changed=True, messages=list(messages.values()), details={"remaining": {}})


def _conclude(result: ApplyResult, done_code: str, stopped_code: str, absent: Collection[str]) -> ApplyResult:
    if result.refusal is not None:
        step = result.details["step"]
        node = result.details["node"]
        return replace(result, refusal=make_message(stopped_code, step=step, node=node, error=result.refusal.coded))
    reminders = [make_message("migration-absent-remains", node=node) for node in absent]
    return replace(result, messages=[*result.messages, make_message(done_code), *reminders])
