"""Commit a change that moves resources, or changes `exclusive`, as two versions.

The first one has the old files, and omits the groups concerned. Commands, whole files and the wizard all use this.
See docs/design/configuration.md#two-versions.
"""

from __future__ import annotations

from collections.abc import Collection

from msgspec.structs import replace

from hbcore.admin.change import commit, identities, unloaded_edits
from hbcore.admin.change.changeset import Changeset, EditPolicy, is_host_config
from hbcore.admin.change.rollout import Rollout, version_from_ref
from hbcore.admin.dispatch import AdminContext
from hbcore.api.errors import ControlError, make_message
from hbcore.api.schema.changes import DraftResult
from hbcore.api.schema.status import VersionRef
from hbcore.config.load import parse_draft
from hbcore.host.storage.config_versions import FileContents, compute_wire_digest
from hbcore.model.config import ConfigVersion
from hbcore.model.group_change import list_abandoned_groups, list_concerned_groups
from hbcore.model.omission import list_omitted


def add_concerned(draft: Changeset) -> Changeset:
    """Return the changeset with `concerned`. A local change has none, because one node orders its own operations.

    Raises:
        ControlError: A server's groups are unknown, or the first version cannot be committed safely. That is the case
            if it would load a manual edit of ha.cf, or exclude a server from a group that is running there.
    """
    rollout = draft.rollout
    if rollout is None or draft.has_errors:
        return draft
    old = parse_draft(draft.before)
    names = set(list_concerned_groups(old.groups, parse_draft(draft.after).groups))
    _require_known_groups(draft, rollout, old.witnesses)
    for node in rollout.peers if draft.superseded else ():
        if node not in old.witnesses:
            diverged = parse_draft({**draft.before, **rollout.fetch_latest_version(node).files})
            _require_stopped_if_excluded(rollout, node, list_abandoned_groups(node, diverged.groups, old.groups))
            names.update(list_concerned_groups(diverged.groups, old.groups))
            names.update(list_concerned_groups(diverged.groups, parse_draft(draft.after).groups))
    if names and old.needs_restart(parse_draft(_select_first_files(draft))):
        raise ControlError("change-move-with-ha-cf")
    # A node that had to restart for the first version would meanwhile start the groups that it omits.
    for edit in unloaded_edits.list_edits(rollout, draft.validations) if names else ():
        if edit.needs_restart:
            raise edit.build_refusal()
    return replace(draft, concerned=tuple(sorted(names)))


def _require_known_groups(draft: Changeset, rollout: Rollout, witnesses: Collection[str]) -> None:
    """Refuse to replace a server's version that cannot be fetched, because it may have a resource in any group."""
    known = {compute_wire_digest(draft.before), compute_wire_digest(draft.after)}
    for node in rollout.status.nodes:
        if node.name in rollout.detached and node.name not in witnesses:
            version = version_from_ref(node.config_version)
            if version in draft.superseded and version.digest not in known:
                raise ControlError("change-diverged-unreachable", node=node.name)


def _require_stopped_if_excluded(rollout: Rollout, node: str, names: Collection[str]) -> None:
    """Refuse to replace a server's version while it runs one of `names`, the groups that exclude it locally.

    The first version has this node's files, so the other nodes would stop waiting for that server's probe at once.
    """
    for group in rollout.fetch_status(node).groups if names else ():
        if group.name in names and group.node == node and group.state != "stopped":
            is_unmanaged = group.state in ("blocked", "maintenance")  # a stop would be refused
            code = "change-diverged-excludes-unmanaged" if is_unmanaged else "change-diverged-excludes"
            raise ControlError(code, group=group.display_name, node=node)


def add_resumed(draft: Changeset, policy: EditPolicy) -> Changeset:
    """Return the changeset with `resumed`.

    Raises:
        ControlError: The command would succeed with "no changes", and leave the omitted groups stopped. Only
            `config apply` commits unchanged files, because the other change may still be in progress.
    """
    if not is_host_config(draft.store.config_dir):
        return draft
    head = draft.store.read_committed()
    omitted = tuple(list_omitted(head.ref, identities.read_overrides(head).all()))
    if omitted and policy is EditPolicy.REFUSE and not draft.needs_commit:
        raise ControlError("change-still-incomplete", version=head.number)
    return replace(draft, resumed=omitted)


def extend_preview(preview: DraftResult, draft: Changeset) -> DraftResult:
    """Add the offer to stop the running groups concerned, or say that an interrupted change ends."""
    if draft.resumed:
        preview = replace(preview, steps=[*preview.steps, make_message("review-resumes")])
    groups = draft.rollout.groups.values() if draft.rollout else ()
    running = [group for group in groups if group.name in draft.concerned and group.state in ("started", "starting")]
    if not running:
        return preview
    names = [group.display_name for group in running]
    successors = {old: new for new, old in draft.predecessors.items()}  # the preview has the new names
    commands = "; ".join(f"hbctl group stop {name}" for name in names)
    return replace(
        preview,
        stops=[successors.get(group.name, group.name) for group in running],
        steps=[*preview.steps, make_message("review-two-versions")],
        unconfirmed=make_message("change-needs-stop", groups=", ".join(names), commands=commands),
    )


def commit_first(draft: Changeset, context: AdminContext) -> ConfigVersion:
    """Commit the version that omits the groups concerned. Raises ControlError like `commit.write`."""
    draft.require_current()
    if not draft.superseded and set(draft.concerned) <= set(draft.resumed):  # an interrupted command has done so
        return draft.parent
    files = _select_first_files(draft)
    first = Changeset(
        draft.store,
        files,
        files,
        draft.rollout,
        draft.validations,
        parent=draft.parent,
        superseded=draft.superseded,
        lost_number=draft.lost_number,
        omitted=draft.concerned,
    )
    return commit.write(first, context.command, context.reason, context.user)


def commit_second(draft: Changeset, first: ConfigVersion, context: AdminContext) -> ConfigVersion:
    """Wait until the groups that `first` omits have stopped everywhere, and commit the change.

    Raises:
        ControlError: A group did not stop, a node was lost, or another change came in between.
    """
    assert draft.rollout is not None
    draft.rollout.await_loaded(first, {})
    loaded = VersionRef(number=first.number, digest=first.digest)
    validations = {node: replace(result, version=loaded) for node, result in draft.validations.items()}
    second = replace(draft, parent=first, validations=validations, lost_number=0)
    try:
        second.require_admission()
        return commit.write(second, context.command, context.reason, context.user)
    except ControlError:
        # If all nodes have loaded the same edited files, they commit them by themselves once the groups have stopped.
        head = draft.store.read_committed()
        if head.command or head.ref.digest != compute_wire_digest(draft.after) or "ha.cf" in draft.changed_files:
            raise
        return head.ref


def _select_first_files(draft: Changeset) -> FileContents:
    return {**draft.before, "ha.cf": (draft.edited or draft.before)["ha.cf"]}
