"""Try the new and changed health checks of running services once, before a command commits them.

A mistyped check would otherwise restart a working service. The trial is the first step of applying a change, and never
part of a preview: the wizard previews while the operator types, and half of a command must not be executed.

The daemon of the service's node runs the trial, also if that is this node. It requires the admin role, as a commit
does, and the check gets the privileges, namespaces and limits that it will have in the checker.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping

from msgspec import Struct
from msgspec.structs import replace

from hbcore.admin import local_daemon
from hbcore.admin.change.changeset import Changeset, find_daemon
from hbcore.admin.change.rollout import Rollout, query_peers
from hbcore.admin.dispatch import ChangePlan, ProgressCallback
from hbcore.api.errors import ControlError, make_message
from hbcore.api.requests.adoption import ResourceRef
from hbcore.api.requests.health_check import TrialResult, TryCheck
from hbcore.api.schema.changes import ApplyResult
from hbcore.api.schema.replication import ConfigFinding
from hbcore.config.load import parse_draft
from hbcore.messages.coded_text import coded
from hbcore.model.config import CheckDef, CheckKind, GroupDef
from hbcore.model.group_change import list_stops

TRIAL_TIMEOUT_S = 180.0  # the daemon ends a request before that


class CheckTrial(Struct, frozen=True):
    """A new or changed check, and where to try it.

    Attributes:
        check: Its new definition.
        group: The ID of its group.
        resource: The name of its resource; "" for a check of the group.
        nodes: It must pass on one of these. There are none if it cannot be tried before the change.
    """

    check: CheckDef
    group: str
    resource: str
    nodes: tuple[str, ...]


class _Behavior(Struct, frozen=True):
    """The settings of a check on which the result of a single run depends."""

    kind: CheckKind
    target: str
    user: str
    timeout_ns: int
    tls_files: tuple[str, str]


def add_trials(plan: ChangePlan, draft: Changeset) -> ChangePlan:
    """Return `plan`, preceded by the trial of its checks, and with a note on each check that cannot be tried."""
    if plan.preview.has_errors or not _has_checks(draft):
        return plan
    rollout = draft.rollout or find_daemon(draft.store.config_dir)
    if rollout is None:  # the cluster runs nothing with these files
        return plan
    owners = {group.name: group.node for group in rollout.groups.values() if group.node and group.is_up}
    trials = list_trials(draft, owners, plan.adopted)
    possible = [trial for trial in trials if trial.nodes]
    steps = [make_message("check-trial", check=trial.check.name, nodes=", ".join(trial.nodes)) for trial in possible]

    def apply(on_progress: ProgressCallback) -> ApplyResult:
        for trial in possible:
            on_progress(make_message("check-trying", check=trial.check.name))
            _require_pass(trial, draft, rollout)
        return plan.apply(on_progress)

    extended = replace(plan, preview=replace(plan.preview, steps=[*steps, *plan.preview.steps]), apply=apply)
    return extended.add_findings([_make_note(trial) for trial in trials if not trial.nodes])


def _has_checks(draft: Changeset) -> bool:
    return any(group.all_checks for group in parse_draft(draft.after).groups)


def list_trials(draft: Changeset, owners: Mapping[str, str], adopted: Mapping[ResourceRef, str]) -> list[CheckTrial]:
    """Return a trial for each check that the change adds or alters.

    Args:
        draft: The change.
        owners: The node of each group that is up, even in maintenance, by its present ID.
        adopted: See `ChangePlan.adopted`.
    """
    old_config = parse_draft(draft.before)
    new_config = parse_draft(draft.after)
    old_groups = {group.name: group for group in old_config.groups}
    predecessors = draft.predecessors
    new_ips = new_config.virtual_ips - old_config.virtual_ips
    trials: dict[tuple[_Behavior, tuple[str, ...]], CheckTrial] = {}  # groups can share a check
    for group in new_config.groups:
        old = old_groups.get(predecessors.get(group.name, ""))
        owner = owners.get(old.name, "") if old else ""
        running = {ref.name: node for ref, node in adopted.items() if ref.group == group.name}
        if old is not None and owner and group.name not in draft.concerned:
            stops = list_stops(old, group)
            kept = {resource.identity for resource in old.resources if resource not in stops}
            running |= {resource.name: owner for resource in group.resources if resource.identity in kept}
        for trial in (*_list_group_trials(group, old, owner), *_list_resource_trials(group, old, running)):
            needs_new_ip = any(_names_address(trial.check, ip) for ip in new_ips)
            nodes = () if needs_new_ip else trial.nodes
            trials.setdefault((_get_behavior(trial.check), nodes), replace(trial, nodes=nodes))
    return list(trials.values())


def _list_group_trials(group: GroupDef, old: GroupDef | None, owner: str) -> Iterator[CheckTrial]:
    known = [_get_behavior(check) for check in old.checks] if old else []
    for check in group.checks:
        is_implied = check.location == group.location  # by a network share, which the command may be adding
        if is_implied or _get_behavior(check) in known:
            continue
        nodes = [owner] if owner else []
        if owner and check.leader:  # it passes only on the leader, to which the group is meant to move
            nodes += [node for node in group.prefer if node != owner]
        yield CheckTrial(check, group.name, "", tuple(nodes))


def _list_resource_trials(group: GroupDef, old: GroupDef | None, running: Mapping[str, str]) -> Iterator[CheckTrial]:
    """`running` has the node of each resource that runs now, and that the change does not restart."""
    old_resources = old.resources if old else ()
    known = [(resource.identity, _get_behavior(resource.check)) for resource in old_resources if resource.check]
    for resource in group.resources:
        if resource.check and (resource.identity, _get_behavior(resource.check)) not in known:
            nodes = (running[resource.name],) if resource.name in running else ()
            yield CheckTrial(resource.check, group.name, resource.name, nodes)


def _get_behavior(check: CheckDef) -> _Behavior:
    return _Behavior(check.kind, check.target, check.user, check.timeout_ns, (check.ca, check.cert))


def _names_address(check: CheckDef, ip: str) -> bool:
    return re.search(rf"(?<![\w.]){re.escape(ip)}(?![\w.])", check.target) is not None


def _make_note(trial: CheckTrial) -> ConfigFinding:
    text = coded("check-not-tried", check=trial.check.name)
    return ConfigFinding(severity="note", code="check-not-tried", text=text, location="hbcore.yaml")


def _require_pass(trial: CheckTrial, draft: Changeset, rollout: Rollout) -> None:
    """Raise ControlError, with the result on the first node, unless the check passes on one of the trial's nodes."""
    request = TryCheck(
        haresources=draft.after["haresources"] or b"",
        yaml=draft.after["hbcore.yaml"] or b"",
        group=trial.group,
        resource=trial.resource,
        name=trial.check.name,
    )
    refusals = []
    for node in trial.nodes:
        result = _send_request(request, node, rollout)
        if isinstance(result, ControlError):
            refusals.append(ControlError("check-trial-impossible", check=request.name, node=node, reason=result.coded))
        elif result.passed:
            return
        else:
            refusals.append(
                ControlError("check-trial-failed", check=request.name, node=node, output=result.output.coded)
            )
    raise refusals[0]


def _send_request(request: TryCheck, node: str, rollout: Rollout) -> TrialResult | ControlError:
    if node != rollout.local_node:
        return query_peers(rollout, [node], request)[node]
    try:
        return local_daemon.call(lambda client: client.query(request, local_only=True), timeout_s=TRIAL_TIMEOUT_S)
    except ControlError as error:
        return error
