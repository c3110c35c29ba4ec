"""Put the adoption of services (`hbcore.admin.change.adoption`) in front of a change to a running cluster.

The step wraps a finished plan. It needs the cluster's status and a way to send requests to the peers, but does not
depend on how the configuration is distributed.
"""

from __future__ import annotations

import hashlib
from collections.abc import Sequence
from concurrent.futures import ThreadPoolExecutor

import msgspec
from msgspec.structs import replace

from hbcore.admin import dispatch
from hbcore.admin.change import adoption
from hbcore.admin.change.adoption import AdoptionPlan, ClusterPlacement
from hbcore.admin.change.changeset import Changeset
from hbcore.admin.change.rollout import Rollout, query_peers
from hbcore.admin.dispatch import AdminContext, ChangePlan, ProgressCallback
from hbcore.api.errors import ControlError, make_message
from hbcore.api.requests.adoption import AdoptServices, InspectServices, ServiceCopy
from hbcore.api.schema.base import Message
from hbcore.api.schema.changes import ApplyResult, DraftResult
from hbcore.api.schema.replication import ConfigFinding
from hbcore.api.schema.status import ClusterStatus
from hbcore.config.load import parse_draft
from hbcore.messages.coded_text import coded
from hbcore.model.config import GroupDef


def add_adoption(plan: ChangePlan, context: AdminContext, draft: Changeset) -> ChangePlan:
    """Return `plan`, preceded by the adoption of the resources that it adds, or with a warning if that is impossible.

    Raises:
        ControlError: A node that is up could not inspect them.
    """
    rollout = draft.rollout
    old_groups = _list_loaded_groups(draft)
    inspection = adoption.build_inspection(draft.after, old_groups)
    if findings := list(adoption.check_disabled_mounts(old_groups, parse_draft(draft.after).groups)):
        plan = plan.add_findings(findings)
    if plan.preview.has_errors or not inspection.resources:
        return plan
    if rollout is None:
        names = dict.fromkeys(ref.name for ref in inspection.resources)
        return _add_warning(plan, make_message("adopt-skipped", resources=", ".join(names)))
    nodes = parse_draft(draft.after).resource_nodes
    copies = _inspect_nodes(inspection, nodes, context, rollout)
    placement = _predict_placement(rollout.status, plan.preview, old_groups)
    planned = adoption.plan_adoption(inspection, copies, replace(placement, homeless=draft.homeless_groups))

    def apply(on_progress: ProgressCallback) -> ApplyResult:
        if not planned.requests:
            return plan.apply(on_progress)
        draft.require_current()  # the probes took time, and an adoption is not rolled back
        attempted = []
        try:
            for node, request in planned.requests.items():
                attempted.append(node)  # even a request that fails may have stopped something
                _send_request(node, request, context, rollout, on_progress)
            return plan.apply(on_progress)
        except ControlError as error:
            messages = [make_message("adopt-incomplete", nodes=", ".join(attempted))]
            for node in attempted:
                messages += adoption.describe_undo(planned.requests[node], node)
            return ApplyResult(changed=True, refusal=error.message, messages=messages)

    extended = ChangePlan(
        _extend_preview(plan.preview, planned), apply, running_on=planned.running_on, adopted=planned.adopted
    )
    if extended.preview.base != plan.preview.base:
        extended = replace(extended, base_changed_code="adopt-changed")
    if absent := [node for node in nodes if node not in copies]:
        return _add_warning(extended, make_message("adopt-nodes-down", nodes=", ".join(absent)))
    return extended


def _list_loaded_groups(draft: Changeset) -> Sequence[GroupDef]:
    """Return the previous group definitions, limited to the groups and resources that the daemon has loaded."""
    groups = parse_draft(draft.before).groups
    if draft.rollout is None:
        return groups
    loaded = []
    for group in groups:
        if current := draft.rollout.groups.get(group.name):
            names = {resource.name for resource in current.resources if not resource.disabled}
            loaded.append(replace(group, resources=tuple(r for r in group.resources if r.name in names)))
    return loaded


def _add_warning(plan: ChangePlan, message: Message) -> ChangePlan:
    warning = ConfigFinding(severity="warning", code=message.code, text=message.coded, location="haresources")
    return plan.add_findings([warning])


def _inspect_nodes(
    inspection: InspectServices, nodes: Sequence[str], context: AdminContext, rollout: Rollout
) -> dict[str, list[ServiceCopy]]:
    copies = {}
    with ThreadPoolExecutor(1) as pool:
        remote = pool.submit(query_peers, rollout, [node for node in rollout.peers if node in nodes], inspection)
        if rollout.local_node in nodes:
            copies[rollout.local_node] = dispatch.run_query(inspection, context)
    for node, reply in remote.result().items():
        if not isinstance(reply, ControlError):
            copies[node] = reply
        elif node not in rollout.down_nodes:
            raise ControlError("adopt-failed", node=node, reason=reply.coded)
    return copies


def _predict_placement(status: ClusterStatus, preview: DraftResult, old_groups: Sequence[GroupDef]) -> ClusterPlacement:
    current = ClusterPlacement.from_status(status, old_groups)
    owners = dict(current.owners)
    for effect in preview.effects:
        if effect.group:
            continue
        if effect.kind == "start" and effect.node:
            owners.setdefault(effect.subject, effect.node)
        elif effect.kind == "move" and effect.to:
            owners[effect.subject] = effect.to
    return replace(current, owners=owners)


def _extend_preview(preview: DraftResult, planned: AdoptionPlan) -> DraftResult:
    steps = list(planned.summary)
    for node, request in planned.requests.items():
        for step in adoption.describe_steps(request):
            steps.append(Message(code=step.code, text=coded("setup-on-node", node=node, text=step.coded)))
    base = preview.base
    if planned.requests:  # so that nothing is stopped or disabled that the confirmed preview did not list
        actions = {node: replace(request, files={}) for node, request in planned.requests.items()}
        base += hashlib.sha256(msgspec.json.encode(actions)).hexdigest()[:16]
    effects = [
        replace(effect, node=planned.owners.get(effect.subject, effect.node)) if effect.kind == "start" else effect
        for effect in preview.effects
    ]
    findings = {node: [*found, *planned.findings.get(node, ())] for node, found in preview.findings.items()}
    return replace(preview, steps=[*steps, *preview.steps], base=base, effects=effects, findings=findings)


def _send_request(
    node: str, request: AdoptServices, context: AdminContext, rollout: Rollout, on_progress: ProgressCallback
) -> None:
    if node == rollout.local_node:
        result = dispatch.apply_change(request, context, "", on_progress)
    else:
        result = rollout.apply_on_peer(node, request, "", on_progress, wait=True)
    if result.refusal is not None:
        raise ControlError("adopt-failed", node=node, reason=result.refusal.coded)
