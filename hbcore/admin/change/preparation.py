"""Validate a change of the configuration files on every node, and refuse one that the cluster cannot take."""

from __future__ import annotations

from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import msgspec

from hbcore.admin import service
from hbcore.admin.change import commit_checks, new_keys, unloaded_edits
from hbcore.admin.change.changeset import (
    Changeset,
    EditPolicy,
    find_daemon,
    is_host_config,
    list_overrides,
    make_conflict_error,
    select_files,
)
from hbcore.admin.change.rollout import Rollout, version_from_ref
from hbcore.admin.change.staging import refuse_if, validate_files
from hbcore.admin.change.transition import NodeTransition, Transition
from hbcore.admin.change.version_sync import version_from_api
from hbcore.api.errors import ControlError
from hbcore.api.schema.replication import HaCfChange, ValidateConfigResult
from hbcore.config.edit.node_edit import NodeEdit
from hbcore.config.load import parse_draft
from hbcore.config.parsers.ha_cf import list_nodes
from hbcore.host.storage import node_state
from hbcore.host.storage.config_versions import (
    VERSIONED_FILES,
    FileContents,
    StoredVersion,
    VersionStore,
    compute_shared_digest,
    compute_wire_digest,
)
from hbcore.model.config import ClusterConfig, Voters
from hbcore.model.config_sync import is_ancestor, is_compatible
from hbcore.model.group_identity import find_edit_conflict
from hbcore.paths import get_local_node_name, get_state_dir


def prepare(
    config_dir: Path,
    store: VersionStore,
    before: FileContents,
    after: FileContents,
    *,
    local_only: bool = False,
    node_change: NodeEdit | None = None,
    needs_quorum: bool = True,
    ha_cf: HaCfChange | None = None,
    edited: FileContents | None = None,
    policy: EditPolicy = EditPolicy.REFUSE,
) -> Changeset:
    """Create a changeset and validate it on every node that is up.

    Every cluster-wide configuration change passes through this function.

    Args:
        config_dir: The configuration directory.
        store: Its version store.
        before: The current contents of the configuration files, by name.
        after: Their new contents.
        local_only: Commit on this node only, even if the cluster is running.
        node_change: The edit of the node list, if any.
        needs_quorum: False only to finish or roll back a change of the node list whose first step had quorum, or
            for a preview.
        ha_cf: The edits that give each peer's ha.cf the changes that `after` has here, if any.
        edited: See `Changeset.edited`.
        policy: What to do about manual edits and diverged versions in a running cluster.

    Raises:
        ControlError: A node cannot take part or has a different configuration, or there is no quorum
            (`Rollout.require_quorum`). Also raised if the running nodes cannot switch to the new settings
            (`Transition.require_safe`), or if one would lose access to its disks. See also `commit_checks`.
    """
    edits_ha_cf = node_change is not None or ha_cf is not None
    has_changes = edits_ha_cf or any(before[name] != after[name] for name in VERSIONED_FILES)
    rollout = Rollout.from_config_dir(config_dir) if has_changes and not local_only else None
    snapshot = store.read_snapshot()
    head = snapshot.committed
    if has_changes and is_host_config(config_dir) and compute_wire_digest(before) != head.ref.digest:
        if not snapshot.has_edits:
            raise make_conflict_error(head)
        raise ControlError("config-has-edits", node=rollout.local_node if rollout else get_local_node_name())

    if has_changes and node_change is None and is_host_config(config_dir):
        forces_nodes = local_only and policy is EditPolicy.FORCE and not service.find_pid()
        refuse_if(commit_checks.check_members(store, after, forces_nodes=forces_nodes))
    if has_changes and policy is not EditPolicy.FORCE and (daemon := rollout or find_daemon(config_dir)):
        new_keys.require_upgraded(daemon.status, before, after)
    if rollout is None:
        validations = {"": validate_files(config_dir, after)}
    else:
        new_config = parse_draft(after)
        rollout.witnesses = new_config.witnesses
        if policy is not EditPolicy.REFUSE and before["ha.cf"] == after["ha.cf"]:
            rollout.detach_unreachable(compute_wire_digest(after))
        _require_no_lockout(rollout, parse_draft(before), new_config)
        validations = _validate_on_all_nodes(config_dir, rollout, after, node_change, ha_cf)
    if has_changes and (latest := store.read_committed()).number > head.number:
        raise make_conflict_error(latest)

    draft = Changeset(
        store,
        before,
        after,
        rollout,
        validations,
        node_change,
        needs_quorum,
        ha_cf=ha_cf,
        edited=edited,
        parent=head.ref,
    )
    if has_changes and not draft.has_errors:
        error = commit_checks.check_groups(store, before, after, is_forced=policy is EditPolicy.FORCE)
        if error is not None:
            raise ControlError.from_message(error)
        is_alone = rollout is None and snapshot.accepted_ha_cf is not None  # a new cluster has no homes to miss
        old, new = parse_draft(before).groups, parse_draft(after).groups
        if conflict := find_edit_conflict(old, new, list_overrides(store), is_alone=is_alone):
            raise ControlError(conflict.code, **conflict.args)
    if rollout is not None and policy is not EditPolicy.FORCE:
        _require_common_base(draft, rollout, head)
    if is_host_config(config_dir) and (draft.changed_files or policy is not EditPolicy.REFUSE):
        draft = _add_other_versions(draft, head, policy, local_only=local_only)
    if draft.needs_commit or node_change is not None:
        draft.require_quorum()
    if rollout is not None and draft.needs_commit and not draft.has_errors:
        _require_peers_loaded(draft, rollout, policy)
    if rollout is None or node_change is not None or draft.has_errors:
        return draft
    return msgspec.structs.replace(draft, transition=_plan_transition(draft, rollout))


def _validate_on_all_nodes(
    config_dir: Path, rollout: Rollout, after: FileContents, node_change: NodeEdit | None, ha_cf: HaCfChange | None
) -> dict[str, ValidateConfigResult]:
    """Validate the new files here and on the peers at the same time. Return the results by node."""
    files = {node: select_files(config_dir, after, node) for node in rollout.peers}
    with ThreadPoolExecutor(1) as pool:
        remote = pool.submit(rollout.validate_on_peers, files, node_change, ha_cf)
        local = validate_files(config_dir, after, rollout.config_digest)
    return {rollout.local_node: local, **remote.result()}


def _require_common_base(draft: Changeset, rollout: Rollout, head: StoredVersion) -> None:
    """Raise ControlError if a peer has a version or manual edits that the change would ignore."""
    for node in rollout.peers:
        result = draft.validations[node]
        version = version_from_ref(result.version)
        if not is_ancestor(version, head.lineage):
            latest = rollout.fetch_latest_version(node)
            is_newer = is_ancestor(head.ref, version_from_api(latest).lineage)
            code = "config-newer-on-peer" if is_newer else "config-differs-on-peer"
            raise ControlError(code, node=node, local_node=rollout.local_node, by=latest.by, command=latest.command)
        if not result.base.startswith(f"{version.digest:08x}") and result.base != compute_shared_digest(draft.after):
            raise ControlError("config-has-edits", node=node)


def _require_peers_loaded(draft: Changeset, rollout: Rollout, policy: EditPolicy) -> None:
    """Raise ControlError if the change would make a peer load a manual edit of ha.cf that is not part of it.

    `config apply` includes the directives that were edited on this node too, as when the file was copied to all nodes.
    A node command accepts what `Changeset.require_ha_cf_loaded` does, because the new node's links may be prepared.
    """
    own = draft.validations[rollout.local_node].edited_ha_cf
    included = set(own.keywords) if own is not None and policy is not EditPolicy.REFUSE else set()
    for edit in unloaded_edits.list_edits(rollout, {node: draft.validations[node] for node in rollout.peers}):
        is_included = draft.node_change is not None or included.issuperset(edit.keywords)
        if edit.renames_cluster or not is_included:
            raise edit.build_refusal()


def _add_other_versions(draft: Changeset, head: StoredVersion, policy: EditPolicy, *, local_only: bool) -> Changeset:
    """Return the changeset with `superseded` and `lost_number`.

    Raises:
        ControlError: It would ignore a newer version without being told to, or only a witness would have it.
    """
    node = get_local_node_name()
    is_witness = node in parse_draft(draft.after).witnesses
    is_local_edit = draft.rollout is None and compute_wire_digest(draft.after) != head.ref.digest
    forces_nodes = draft.node_change is None and list_nodes(draft.before["ha.cf"]) != list_nodes(draft.after["ha.cf"])
    # If the committed version no longer fits its ha.cf, a witness cannot start, and so cannot fetch a newer one.
    if is_witness and is_local_edit and not forces_nodes and not service.list_config_errors(draft.store.config_dir):
        raise ControlError("change-on-witness", node=node)
    daemon = draft.rollout or find_daemon(draft.store.config_dir)
    refs = [entry.config_version for entry in daemon.status.nodes] if daemon else []
    refs += [result.version for result in draft.validations.values()]
    heard = dict.fromkeys(version_from_ref(ref) for ref in refs if ref is not None)
    others = tuple(version for version in heard if not is_ancestor(version, head.lineage))
    newest = max(version.number for version in (node_state.peek(get_state_dir()).newest_version, *others))
    if policy is EditPolicy.FORCE:
        draft = msgspec.structs.replace(draft, superseded=others)
    if newest <= head.number:
        return draft
    if not local_only and policy is not EditPolicy.FORCE:
        raise ControlError("change-outdated", node=node, newest=newest)
    return msgspec.structs.replace(draft, lost_number=newest)


def _require_no_lockout(rollout: Rollout, old_config: ClusterConfig, new_config: ClusterConfig) -> None:
    """Refuse a disk's first SCSI reservation if it could come from another node than the owner of an exclusive group.

    From then on, the owner's writes would fail until it has registered a key of its own.
    """
    exclusive_after = _find_exclusive_groups(new_config)
    for definition in old_config.groups:
        group = rollout.groups.get(definition.name)
        if group is None or not group.node or not (group.exclusive or group.name in exclusive_after):
            continue
        if others := old_config.list_reserving_nodes(new_config, definition) - {group.node}:
            raise ControlError("fence-storage-in-use", node=min(others), owner=group.node, group=group.display_name)


def _plan_transition(draft: Changeset, rollout: Rollout) -> Transition | None:
    """Return the value for `Changeset.transition`. Raise ControlError if a reload cannot make the change safely."""
    status = rollout.status
    config = parse_draft(draft.after)
    if config.cluster != status.cluster:
        raise ControlError("change-cluster-name", name=status.cluster)
    running_voters = Voters(tuple(sorted(rollout.nodes)), status.quorum.mode == "majority")
    if config.voters != running_voters:
        raise ControlError("change-voters", nodes=", ".join(rollout.nodes))
    if draft.ha_cf is None and draft.validations[rollout.local_node].settings == status.local_settings:
        return None
    names = (rollout.local_node, *rollout.peers)
    transition = Transition(
        {name: NodeTransition(rollout.fetch_status(name), draft.validations[name]) for name in names},
        [node for node in rollout.peers if node in config.witnesses],
    )
    transition.require_safe([*rollout.down_nodes, *rollout.detached])
    # A node that loses its peer may be unable to load the timing, and could then take nothing over.
    if transition.lengthens_leases and not is_compatible(parse_draft(draft.before), config):
        raise ControlError("change-timing-with-resources")
    return transition


def _find_exclusive_groups(config: ClusterConfig) -> set[str]:
    return {group.name for group in config.groups if group.exclusive}
