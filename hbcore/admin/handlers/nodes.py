"""Change the node list of a running cluster.

A change takes one or two steps, each applied by `hbcore.admin.change.changeset`. Nothing is written until every
remaining node is up (see `_check_preconditions` for forced quorum) and has validated the files of all steps. Each
daemon decides in `hbcore.engine.policy.reconfiguration` whether it may switch to the new list.
"""

from __future__ import annotations

import time
from collections.abc import Iterator, Sequence
from pathlib import Path

from msgspec import Struct
from msgspec.structs import replace

from hbcore.admin import local_daemon, service
from hbcore.admin.change import changeset, commit, preparation, verification
from hbcore.admin.change.file_change import build_preview
from hbcore.admin.change.ha_cf_change import decode_file, read_last_node_change
from hbcore.admin.change.rollout import Rollout
from hbcore.admin.change.staging import refuse_if
from hbcore.admin.check import members, unicast
from hbcore.admin.dispatch import AdminContext, ChangePlan, ProgressCallback, answer_query, plan_change
from hbcore.admin.doctor.collect import resolve_hostname
from hbcore.api.errors import ControlError, make_message
from hbcore.api.requests.nodes import (
    AddNode,
    CancelNodeChange,
    DraftNodeChange,
    NodeDraft,
    NodeRequest,
    RemoveNode,
    ReplaceNode,
)
from hbcore.api.schema.base import Message
from hbcore.api.schema.changes import ApplyResult
from hbcore.api.schema.replication import ConfigFinding, NodeChange
from hbcore.api.schema.status import LocalSettings
from hbcore.config.edit import node_edit
from hbcore.config.edit.node_edit import NodeEdit
from hbcore.config.load import load_config, parse_draft
from hbcore.config.members import MIN_RESOURCE_NODES
from hbcore.config.parsers import ha_cf, haresources
from hbcore.config.syntax import values
from hbcore.file_text import encode_text
from hbcore.host.storage.config_versions import FileContents
from hbcore.messages.coded_text import coded
from hbcore.model.config import SECOND

SETTLE_TIMEOUT_S = 30.0  # for the remaining nodes to reconnect after a step

_Step = tuple[FileContents, NodeEdit]


class _NodeListChange(Struct, frozen=True):
    """A requested change of the node list.

    Attributes:
        current: The files on disk.
        after: The files at the end.
        edit: The change to the running node list; empty if that is already as requested.
        steps: The result of `_plan_steps`.
        cluster: The running cluster; None to change only the local files.
    """

    current: FileContents
    after: FileContents
    edit: NodeEdit
    steps: list[_Step]
    cluster: Rollout | None


@answer_query.register
def draft_node_change(request: DraftNodeChange, context: AdminContext) -> NodeDraft:
    after = _build_change(request.change, context).after
    return NodeDraft(nodes=_list_nodes(after), files={name: data for name, data in after.items() if data is not None})


@plan_change.register(AddNode)
@plan_change.register(RemoveNode)
@plan_change.register(ReplaceNode)
@plan_change.register(CancelNodeChange)
def plan_node_change(request: NodeRequest, context: AdminContext) -> ChangePlan:
    change = _build_change(request, context)
    # A rebuilt node of a pair is listed already. Adding it commits nothing, so its absence cannot cause a conflict.
    is_rejoin = isinstance(request, AddNode) and change.after == change.current and len(_list_nodes(change.after)) == 2
    drafts = [
        preparation.prepare(
            context.config_dir,
            context.store,
            change.current,
            texts,
            local_only=context.local_only,
            node_change=edit,
            needs_quorum=not is_rejoin,
        )
        for texts, edit in change.steps
    ]
    if drafts[0].needs_commit or drafts[-1].needs_commit:
        drafts[0].require_ha_cf_loaded()
    draft = next((draft for draft in reversed(drafts) if draft.has_errors), drafts[-1])
    nodes = _list_nodes(change.after)
    down = [node for node in draft.down_nodes if node in nodes]  # a removed node does not get the change
    preview = replace(build_preview(draft, context), down=down, details={"nodes": nodes, "joined": None})
    if (cluster := change.cluster) and cluster.config_digest != draft.validations[cluster.local_node].config_digest:
        preview = replace(preview, steps=[make_message("node-step-load", nodes=", ".join(nodes))])
    if removed := change.edit.remove:
        # Until the first step is done, a peer's ha.cf still lists the node, which then looks like an unfenced server.
        findings = {
            node: [item for item in found if (item.code, item.values) != ("node-not-fenced", [removed])]
            for node, found in preview.findings.items()
        }
        preview = replace(preview, findings=findings)
    if note := _explain_no_change(request, change):
        preview = replace(preview, findings={node: [*found, note] for node, found in preview.findings.items()})

    def apply(on_progress: ProgressCallback) -> ApplyResult:
        version = _execute_steps(context, change, on_progress)
        messages = list(_describe_result(context, nodes, change.edit))
        if change.cluster:
            lost = _query_offline_nodes().intersection(change.cluster.peers)
            messages += [make_message("node-lost-during-change", node=node) for node in sorted(lost)]
            if len(nodes) == 2 and removed:  # a pair does not accept the confirmations of a forced quorum
                messages += [make_message("node-confirm-again", node=node) for node in down]
        return ApplyResult(changed=True, version=version, messages=messages, details={"joined": False})

    plan = ChangePlan(preview, apply)
    if not removed:
        return plan
    for group in cluster.status.groups if cluster else ():
        if group.home == removed:
            text = coded("node-loses-home", node=removed, group=group.display_name)
            warning = ConfigFinding(severity="warning", code="node-loses-home", text=text, location="ha.cf")
            plan = plan.add_findings([warning])
    return plan


def _explain_no_change(request: NodeRequest, change: _NodeListChange) -> ConfigFinding | None:
    """Return a note on why a removal or cancellation has nothing to do; None for any other request."""
    nodes = ", ".join(_list_nodes(change.after))
    if isinstance(request, RemoveNode) and not change.edit.remove:
        code, text = "node-not-member", coded("node-not-member", node=request.node, nodes=nodes)
    elif isinstance(request, CancelNodeChange) and change.after == change.current:
        code, text = "node-nothing-to-cancel", coded("node-nothing-to-cancel", nodes=nodes)
    else:
        return None
    return ConfigFinding(severity="note", code=code, text=text, location="ha.cf")


def _build_change(request: NodeRequest, context: AdminContext) -> _NodeListChange:
    """Work out the steps of a request. Raises ControlError if it is invalid or is not possible now."""
    current = context.read_files()
    if current["ha.cf"] is None:
        raise ControlError("node-no-config", path=context.config_dir / "ha.cf")
    cluster = None if context.local_only else Rollout.from_config_dir(context.config_dir)
    if cluster is None and not context.local_only:
        raise ControlError("node-no-daemon")
    if cluster is None:
        refuse_if(members.check_node_list(context.store.read_accepted_ha_cf(), current["ha.cf"]))
    daemon = cluster or changeset.find_daemon(context.config_dir)
    running = daemon.status.nodes if daemon else []
    revert = _plan_revert(current, cluster, read_last_node_change(context.store))
    before = _apply_edit(current, revert, witness=any(node.witness for node in running if node.name == revert.add))
    edit = _build_edit(request, before)
    after = _apply_edit(before, edit, witness=isinstance(request, AddNode) and request.witness and bool(edit.add))
    for node in running:  # a removal that was never loaded has not proved that the node is stopped
        if node.name == edit.add and node.witness != (node.name in parse_draft(after).witnesses):
            raise ControlError("node-other-role", node=node.name)
    if cluster is None and edit != NodeEdit() and changeset.is_host_config(context.config_dir) and service.find_pid():
        # The running nodes would fetch the list and load it, without the checks of their quorum and their links.
        raise ControlError("node-local-running")
    if cluster is not None and edit != NodeEdit():
        # A version carries one edit of the node list, so the peers could not also revert the pending one.
        if revert != NodeEdit() and set(_list_nodes(after)) != set(_list_nodes(current)):
            raise ControlError("node-change-pending", nodes=", ".join(_list_nodes(current)))
        _check_preconditions(cluster, edit)
        refuse_if(unicast.check_removed_addresses(cluster.local_node, edit.old_addresses))
    steps = list(_plan_steps(before, after, edit, revert)) if cluster else [(after, edit)]
    return _NodeListChange(current, after, edit, steps, cluster)


def _plan_revert(current: FileContents, cluster: Rollout | None, last: NodeChange) -> NodeEdit:
    """Return the edit that makes the node list in ha.cf match the running cluster's again.

    The two differ if a node change was written but never loaded. The edit is empty if they match, or if `cluster` is
    None. If that change is the `last` one, its unicast links are reverted too.
    """
    if cluster is None:
        return NodeEdit()
    configured = _list_nodes(current)
    added, removed = (
        [n for n in configured if n not in cluster.nodes],
        [n for n in cluster.nodes if n not in configured],
    )
    if len(added) > 1 or len(removed) > 1:
        raise ControlError("node-list-mismatch", nodes=", ".join(configured), running=", ".join(cluster.nodes))
    revert = NodeEdit("".join(removed), "".join(added))
    if (revert.add, revert.remove) != (last.remove, last.add):
        return revert
    running = [link.directive.split() for link in (cluster.status.local_settings or LocalSettings()).links]
    return replace(
        revert,
        ucast=tuple(" ".join(words[1:]) for words in running if words[-1] in last.removed_addresses),
        old_addresses=tuple(words.split()[-1] for words in last.ucast),
    )


def _list_nodes(texts: FileContents) -> list[str]:
    return [node.word for node in ha_cf.parse(decode_file(texts))[0].nodes]


def _build_edit(request: NodeRequest, before: FileContents) -> NodeEdit:
    """Return the change of the node list that a request needs, which is empty if the list is already as requested.

    Raises:
        ControlError: The request is incomplete or conflicts with the current configuration, `before`.
    """
    if isinstance(request, CancelNodeChange):
        return NodeEdit()
    nodes = _list_nodes(before)
    targets = {link.target for link in ha_cf.parse(decode_file(before, "ha.cf"))[0].links if link.is_unicast}
    if isinstance(request, RemoveNode):
        old = _find_member(request.node, nodes)
        if not old:
            return NodeEdit()
        _require_not_preferred(old, before)
        _require_other_nodes(old, before)
        return NodeEdit(remove=old, old_addresses=_find_old_addresses(request, old, targets))
    if isinstance(request, AddNode):
        new = _parse_node_name(request.node)
        if new not in nodes:
            return NodeEdit(new, ucast=_list_new_links(request, new, targets))
        if request.witness != (new in parse_draft(before).witnesses):
            raise ControlError("node-other-role", node=new)
        return NodeEdit()
    new = _parse_node_name(request.new)
    old = _find_member(request.old, nodes)
    if new in nodes:
        if old:
            raise ControlError("node-already-member", node=new)
        return NodeEdit()
    if not old:
        raise ControlError("node-not-member", node=request.old, nodes=", ".join(nodes))
    return NodeEdit(new, old, _list_new_links(request, new, targets), _find_old_addresses(request, old, targets))


def _require_not_preferred(node: str, files: FileContents) -> None:
    """Raise ControlError if a line of haresources begins with `node`."""
    for group in haresources.parse(decode_file(files, "haresources"))[0]:
        if group.node == node:
            name = parse_draft(files).display_names.get(group.name, group.name)
            raise ControlError("node-remove-preferred", node=node, group=name)


def _require_other_nodes(node: str, files: FileContents) -> None:
    """Raise ControlError if a group that is limited to some nodes would be left with only one of them."""
    for group in parse_draft(files).groups:
        if group.excluded and node in group.prefer and len(group.prefer) <= MIN_RESOURCE_NODES:
            raise ControlError("node-remove-limited", node=node, group=group.display_name)


def _list_new_links(request: AddNode | ReplaceNode, node: str, targets: set[str]) -> tuple[str, ...]:
    """Return the new node's unicast links. It needs some if ha.cf has unicast `targets`."""
    if targets and not request.ucast:
        raise ControlError("node-ucast", node=node)
    return tuple(" ".join(pair) for pair in request.ucast)


def _find_old_addresses(request: RemoveNode | ReplaceNode, node: str, targets: set[str]) -> tuple[str, ...]:
    """Return those of ha.cf's unicast `targets` that belong to the departing node."""
    if not targets:
        return ()
    addresses = targets.intersection(request.old_address or resolve_hostname(node))
    if not addresses:
        raise ControlError("node-old-address", node=node)
    return tuple(sorted(addresses))


def _find_member(name: str, nodes: Sequence[str]) -> str:
    """Return the node with this full or unqualified name, or "".

    A mere prefix does not match: repeating the removal of node1 must not remove node10.
    """
    name = name.lower()
    matches = [name] if name in nodes else [node for node in nodes if node.partition(".")[0] == name]
    return matches[0] if len(matches) == 1 else ""


def _parse_node_name(text: str) -> str:
    name = values.parse_node_name(text)
    if isinstance(name, values.ParseFailure):
        raise ControlError("node-name", text=coded(name.code, option="NODE", **dict(name.args)))
    return name


def _apply_edit(before: FileContents, edit: NodeEdit, *, witness: bool) -> FileContents:
    yaml = node_edit.edit_yaml(decode_file(before, "hbcore.yaml"), edit, witness=witness)
    edited = {
        "ha.cf": node_edit.edit_ha_cf(decode_file(before, "ha.cf"), edit),
        "haresources": node_edit.edit_haresources(decode_file(before, "haresources"), edit),
        "hbcore.yaml": node_edit.set_majority(yaml, enabled=False),
    }
    encoded = {name: encode_text(text, before.get(name)) for name, text in edited.items() if text}
    return {**before, **encoded}


def _plan_steps(before: FileContents, after: FileContents, edit: NodeEdit, revert: NodeEdit) -> Iterator[_Step]:
    """Yield the steps of a node list change, each as (new configuration file contents, node list edit).

    A cluster of two runs in two-node mode, and a larger one uses majority voting. A change between these sizes has an
    intermediate step: two nodes with majority voting, so that quorum needs both. This ensures that no node decides by
    the two-node rules while another decides by majority. `revert` is the result of `_plan_revert`.
    """
    majority_before, majority_after = len(_list_nodes(before)) > 2, len(_list_nodes(after)) > 2
    if majority_after and not majority_before:
        yield _enable_majority(before), revert
    if majority_before and not majority_after:
        yield _enable_majority(after), edit
        edit = revert = NodeEdit()  # that step has given every node the final list
    yield after, edit if edit != NodeEdit() else revert


def _enable_majority(texts: FileContents) -> FileContents:
    yaml = node_edit.set_majority(decode_file(texts, "hbcore.yaml"), enabled=True)
    return {**texts, "hbcore.yaml": encode_text(yaml, texts.get("hbcore.yaml"))}


def _check_preconditions(cluster: Rollout, edit: NodeEdit, restored: str = "") -> None:
    """Raise ControlError if the node to remove may be running, or if a remaining node is down.

    Under forced quorum, remaining nodes may be down if they have left cleanly, or are fenced or confirmed off. So may a
    node that is `restored` by canceling its removal, because it was stopped for that.
    """
    if edit.remove == cluster.local_node:
        raise ControlError("node-remove-self", node=edit.remove)
    if edit.remove in cluster.peers:
        raise ControlError("node-remove-running", node=edit.remove)
    if edit.remove and edit.remove not in cluster.confirmed_down:
        raise ControlError("node-remove-unfenced", node=edit.remove)
    down = [node for node in cluster.down_nodes if node not in (edit.remove, restored)]
    if cluster.quorum_forced:
        if unconfirmed := [node for node in down if node not in cluster.confirmed_down]:
            raise ControlError("node-remove-unfenced", node=unconfirmed[0])
    elif down:
        raise ControlError("node-down", node=", ".join(down))


def _execute_steps(context: AdminContext, change: _NodeListChange, on_progress: ProgressCallback) -> int:
    """Write and load each step of a node list change, and return the number of the last version."""
    config_dir = context.config_dir
    version = 0
    if change.edit.remove and change.cluster:
        _sleep_deadtime(config_dir)  # the node may have left only a moment ago
    for index, (texts, step_edit) in enumerate(change.steps):
        if change.cluster:
            on_progress(make_message("node-loading", step=index + 1, steps=len(change.steps)))
        # The last step from three nodes to two must not require quorum: if it were refused, a pair that has just lost a
        # node would run no groups.
        needs_quorum = index == 0 or bool(step_edit.add)
        try:
            step = preparation.prepare(
                config_dir,
                context.store,
                change.steps[index - 1][0] if index else change.current,
                texts,
                local_only=context.local_only,
                node_change=step_edit,
                needs_quorum=needs_quorum,
            )
            if index == 0:
                step.require_ha_cf_loaded()  # the daemons do not check their links when the voters change
            if step.rollout is not None and step_edit.add:  # a node may have gone down since the previous step
                _check_preconditions(step.rollout, change.edit, restored="" if change.edit.add else step_edit.add)
            committed = commit.write(step, context.command, context.reason, context.user)
            version = committed.number
            verification.await_loaded(step, committed)
            if step.rollout is not None:
                _wait_until_settled(step.rollout, config_dir)
        except ControlError as error:
            # Once the new list is committed, a node may have loaded it, and could not return to two-node mode.
            if not version or not change.edit.add or change.edit.add in _list_nodes(context.read_files()):
                raise
            _roll_back(context, change.steps[0][0])
            raise ControlError("node-change-rolled-back", reason=error) from None
    return version


def _roll_back(context: AdminContext, majority_texts: FileContents) -> None:
    """Return to two-node mode after a failed attempt to add a third node."""
    _sleep_deadtime(context.config_dir)  # so that a lost node is declared down
    yaml = node_edit.set_majority(decode_file(majority_texts, "hbcore.yaml"), enabled=False)
    before = {**majority_texts, "hbcore.yaml": encode_text(yaml, majority_texts.get("hbcore.yaml"))}
    step = preparation.prepare(
        context.config_dir, context.store, context.read_files(), before, node_change=NodeEdit(), needs_quorum=False
    )
    verification.await_loaded(step, commit.write(step, context.command, context.reason, context.user))


def _wait_until_settled(cluster: Rollout, config_dir: Path) -> None:
    """After a change of the node list, wait until all running peers have reconnected, then for one more deadtime.

    Raises:
        ControlError: A peer that is up did not reconnect within `SETTLE_TIMEOUT_S`.
    """
    deadline = time.monotonic() + SETTLE_TIMEOUT_S
    for _ in local_daemon.watch_changes():
        if not (missing := set(cluster.peers) - _query_connected_nodes()):
            break
        if time.monotonic() > deadline:
            if missing <= _query_offline_nodes():  # quorum may now depend on the next step, or on the new node
                break
            raise ControlError("node-list-not-loaded", nodes=", ".join(sorted(missing)))
    _sleep_deadtime(config_dir)


def _sleep_deadtime(config_dir: Path) -> None:
    """Sleep for one deadtime plus a margin."""
    config = load_config(config_dir, None).config
    time.sleep(0.5 + (config.timing.deadtime_ns / SECOND if config else 0))


def _query_connected_nodes() -> set[str]:
    """Return the nodes with which this node exchanges heartbeats in both directions."""
    try:
        return {node.name for node in local_daemon.get_status().nodes if node.contact == "two-way"}
    except ControlError:  # the daemon is reloading its configuration
        return set()


def _query_offline_nodes() -> set[str]:
    try:
        return {node.name for node in local_daemon.get_status().nodes if node.state == "offline"}
    except ControlError:  # the daemon is reloading its configuration
        return set()


def _describe_result(context: AdminContext, nodes: list[str], edit: NodeEdit) -> Iterator[Message]:
    yield make_message("node-listed", nodes=", ".join(nodes))
    if context.local_only:
        yield make_message("node-change-local-only")
    elif edit.add:
        yield make_message("node-start-after-copy", node=edit.add)
    if edit.remove:
        yield make_message("node-removed-old-config", node=edit.remove)
        yield make_message("node-removed-has-gates", node=edit.remove)
        yield make_message("node-removed-has-keys", node=edit.remove)
