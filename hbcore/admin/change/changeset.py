"""Apply a change of the configuration files to a running cluster.

`prepare` validates the change on every node. `Changeset.write` then stores it, `Changeset.reload` activates it, and
`Changeset.verify` waits for its effects. Callers check `Changeset.has_errors` first, so that nothing is written that a
node would reject. If a node still refuses the write, either no node has changed, or the error lists those that have.
"""

from __future__ import annotations

import os
import pwd
import time
from collections.abc import Callable, Mapping
from pathlib import Path

import msgspec
from msgspec import Struct

from hbcore.admin.change import shared_secrets
from hbcore.admin.change.rollout import NodeWentDownError, Rollout, node_change_to_api
from hbcore.admin.change.staging import validate_files
from hbcore.admin.change.transition import NodeTransition, Transition
from hbcore.admin.diff import format_config_diff
from hbcore.api.errors import ControlError
from hbcore.api.schema import ConfigFinding, ConfigVersionInfo, HaCfChange, PlannedEffect, ValidateConfigResult
from hbcore.config.edit.node_edit import NodeEdit
from hbcore.config.load import parse_draft
from hbcore.engine.operator.config_forecast import REFUSAL_CODES, ProposedGroups
from hbcore.host.storage.config_versions import (
    LDIRECTORD_CF,
    SHARED_FILES,
    VERSIONED_FILES,
    ConcurrentChangeError,
    FileContents,
    VersionStore,
    compute_shared_digest,
    generate_version_id,
)
from hbcore.messages.coded_text import coded
from hbcore.model.config import Address, ClusterConfig, Resource, Voters


class Changeset(Struct, frozen=True):
    """A validated configuration change that is ready for review.

    Attributes:
        store: This node's version store.
        before: The current contents of the configuration files, by name.
        after: Their new contents, and any new secret files (`shared_secrets`).
        rollout: Access to the running cluster, or None to change only the local files.
        validations: The validation result of each node. The only key is "" if `rollout` is None.
        node_change: The edit of the node list that each node applies to its own ha.cf, if any.
        needs_quorum: Whether the change is refused without quorum; see `prepare`.
        effects: The stops, moves and starts that the change causes; see `add_forecast`.
        ha_cf: The other edits that each peer applies to its own ha.cf, if any.
        edited: This node's current files, if they have manual edits that are part of the change. `before` is then the
            configuration without them.
        transition: How the running nodes switch to new timers or local settings; None if the change affects neither.
    """

    store: VersionStore
    before: FileContents
    after: FileContents
    rollout: Rollout | None
    validations: Mapping[str, ValidateConfigResult]
    node_change: NodeEdit | None = None
    needs_quorum: bool = True
    effects: tuple[PlannedEffect, ...] = ()
    ha_cf: HaCfChange | None = None
    edited: FileContents | None = None
    transition: Transition | None = None

    @property
    def changed_files(self) -> list[str]:
        """The names of the files that change on any node."""
        current = self.edited or self.before
        return [
            name
            for name in VERSIONED_FILES
            if not self.before[name] == current[name] == self.after[name]
            or (name == "ha.cf" and any(result.ha_cf_diff for result in self.validations.values()))
        ]

    @property
    def has_errors(self) -> bool:
        return any(finding.severity == "error" for result in self.validations.values() for finding in result.findings)

    @property
    def removed_groups(self) -> list[str]:
        """The groups that the new configuration no longer contains, which must be stopped before it is written.

        This includes groups that were deleted from haresources by hand but are still loaded in the daemon.
        """
        known = self.rollout.groups if self.rollout is not None else _parse_groups(self.before)
        return sorted(set(known) - set(_parse_groups(self.after)))

    @property
    def restarted_groups(self) -> dict[str, list[str]]:
        """The enabled groups in which the change disables resources, each with those resources.

        A running group keeps the resources that it started with, so `write` stops these and `reload` starts them.
        A resource that was disabled by hand earlier may still run, but that is no reason for this change to restart it.
        """
        if self.rollout is None or not self.changed_files:
            return {}
        restarted, before = {}, _parse_groups(self.before)
        for group in parse_draft(self.after).groups:
            current = self.rollout.groups.get(group.name)
            if current is not None and current.target_state == "started":
                active = {resource.name for resource in current.resources if not resource.disabled}
                active &= before.get(group.name, {}).keys()
                if names := [resource.name for resource in group.disabled if resource.name in active]:
                    restarted[group.name] = names
        return restarted

    @property
    def renamed_groups(self) -> dict[str, str]:
        """A mapping from each group name that the change introduces to its old name, or to "" for a new group.

        By default a group is named after its first resource, so changing that resource renames the group.
        """
        before, after = _parse_groups(self.before), _parse_groups(self.after)
        by_position = dict(zip(after, before, strict=True)) if len(after) == len(before) else {}
        by_signature = {_compute_signature(resources): name for name, resources in before.items() if name not in after}
        return {
            name: by_position.get(name) or by_signature.get(_compute_signature(resources), "")
            for name, resources in after.items()
            if name not in before
        }

    @property
    def deferred_groups(self) -> list[str]:
        """The running groups with a changed or removed resource, which keep the old one until they start or move."""
        if self.rollout is None:
            return []
        after = _parse_groups(self.after)
        stopped = {name for name, group in self.rollout.groups.items() if group.state == "stopped"}
        immediate = stopped | self.restarted_groups.keys()
        return [
            group
            for group, before in _parse_groups(self.before).items()
            if group in after
            and group not in immediate
            and not set(_compute_signature(before)) <= set(_compute_signature(after[group]))
        ]

    @property
    def new_addresses(self) -> list[Address]:
        """The virtual IPs that the change introduces to a running cluster.

        A node may still have one that was disabled or removed by hand, so the daemon's resources count as well.
        """
        if self.rollout is None:
            return []
        known = {resource.name for group in self.rollout.groups.values() for resource in group.resources}
        known |= {address.ip for group in parse_draft(self.before).groups for address in group.addresses}
        return [item for group in parse_draft(self.after).groups for item in group.addresses if item.ip not in known]

    @property
    def down_nodes(self) -> list[str]:
        """The nodes that are down and will receive the change when they return."""
        return self.rollout.down_nodes if self.rollout is not None else []

    def add_forecast(self) -> Changeset:
        """Return this changeset with its `effects`, for a preview. If they are unavailable, a warning says so.

        Raises:
            ControlError: The change affects a group in maintenance, or would stop what could not start again.
        """
        rollout = self.rollout
        if rollout is None or self.has_errors:
            return self
        config = parse_draft(self.after)
        try:
            effects = rollout.forecast(ProposedGroups(config.groups, config.auto_failback, self.renamed_groups))
        except ControlError as error:
            if error.code in REFUSAL_CODES:
                raise
            text = coded("forecast-failed", reason=error.message.coded)
            warning = ConfigFinding(severity="warning", code="forecast-failed", text=text, location="haresources")
            validations = {
                node: msgspec.structs.replace(result, findings=[*result.findings, warning])
                for node, result in self.validations.items()
            }
            return msgspec.structs.replace(self, validations=validations)
        return msgspec.structs.replace(self, effects=tuple(effects))

    def diff_files(self) -> dict[str, list[str]]:
        """Return the unified diff of each changed file, without the header lines.

        If the lines that change in a peer's ha.cf are not the same as here, its diff follows as "ha.cf (NODE)".
        """
        diffs = {}
        for name in self.changed_files:
            old = self.before[name] if self.before[name] != self.after[name] else (self.edited or self.before)[name]
            if old != self.after[name]:
                diffs[name] = format_config_diff(old or b"", self.after[name] or b"", name, name)[2:]
        for node in self.rollout.peers if self.rollout else ():
            lines = self.validations[node].ha_cf_diff
            if lines and _select_changed_lines(lines) != _select_changed_lines(diffs.get("ha.cf", [])):
                diffs[f"ha.cf ({node})"] = lines
        return diffs

    def write(self, command: str, reason: str = "", author: str = "") -> int:
        """Stop the removed and restarted groups, and write the new files on every node that is up.

        The nodes are written in the order of their names, so the first node accepts only one of two concurrent changes.

        Args:
            command: The command line to record in the version history.
            reason: The operator's reason for the change.
            author: The user to record; by default, the invoking user.

        Returns:
            The number of the new version on this node.

        Raises:
            ControlError: There is no quorum, a removed group did not stop, or a node refused the change.
        """
        rollout = self.rollout
        files = {name: self.after[name] for name in SHARED_FILES}
        author, at = author or get_invoking_user(), time.time()
        version = ConfigVersionInfo(
            id=generate_version_id(),
            digest=compute_shared_digest(self.after),
            at=at,
            by=author,
            command=command,
            reason=reason,
            files=files,
            nodes=node_change_to_api(self.node_change),
            ha_cf=self.ha_cf if "ha.cf" in self.changed_files or (self.ha_cf and self.ha_cf.continues) else None,
        )
        if rollout is None:
            return self._write_locally(version)
        self.require_quorum()  # it may have been lost while the operator was reading the draft
        for name, old_name in self.renamed_groups.items():
            rollout.inherit_overrides(name, old_name, reason)
        stopped = rollout.stop_groups([*self.removed_groups, *self.restarted_groups], reason)
        number = 0
        updated_nodes: list[str] = []
        for node in sorted((rollout.local_node, *rollout.peers)):
            try:
                if node == rollout.local_node:
                    number = self._write_locally(version)
                else:
                    self._write_on_peer(rollout, node, version)
            except NodeWentDownError:
                if self.node_change is not None:
                    raise  # a change of the node list requires all remaining nodes to be up
                continue
            except ControlError as error:
                if updated_nodes:
                    rollout.start_groups(self.restarted_groups, reason)
                    raise ControlError(
                        "review-partly-written", node=node, reason=error, done=", ".join(updated_nodes)
                    ) from None
                rollout.start_groups(stopped, reason)
                raise ControlError("review-rejected-by-peer", node=node, reason=error) from None
            updated_nodes.append(node)
        return number

    def require_quorum(self) -> None:
        """Raise ControlError if this is a cluster-wide change that needs quorum, and quorum is missing."""
        if self.rollout is not None and self.needs_quorum:
            self.rollout.require_quorum()

    def require_current(self) -> None:
        """Raise ControlError if `write` would now be refused for lack of quorum or because of a concurrent change."""
        current = self.store.read_files()
        for name in VERSIONED_FILES:
            if current[name] != (self.edited or self.before).get(name):
                raise ControlError("review-changed", name=name)
        if self.rollout is not None:
            files = {node: _select_files(self.store.config_dir, self.after, node) for node in self.rollout.peers}
            for node, result in self.rollout.validate_on_peers(files, self.node_change, self.ha_cf).items():
                earlier = self.validations[node]
                if (result.base, result.ha_cf_base) != (earlier.base, earlier.ha_cf_base):
                    raise ControlError("review-changed", name=f"{node}:{self.store.config_dir}")
        self.require_quorum()

    def _write_on_peer(self, rollout: Rollout, node: str, version: ConfigVersionInfo) -> None:
        """Write the version on a peer.

        Raises:
            NodeWentDownError: The node was lost. The caller decides whether to continue without it.
            ControlError: The node refused the version, or quorum was lost with it.
        """
        try:
            files = _select_files(self.store.config_dir, self.after, node)
            ha_cf_base = self.validations[node].ha_cf_base if self.ha_cf else ""
            rollout.push_version(
                node, msgspec.structs.replace(version, files=files), compute_shared_digest(self.before), ha_cf_base
            )
        except NodeWentDownError:
            if self.node_change is None:
                self.require_quorum()
            raise

    def _write_locally(self, version: ConfigVersionInfo) -> int:
        try:
            shared_secrets.install(self.store.config_dir, self.after, self.rollout.local_node if self.rollout else "")
            committed = self.store.commit(
                self.edited or self.before,
                self.after,
                id=version.id,
                at=version.at,
                by=version.by,
                command=version.command,
                reason=version.reason,
                nodes=msgspec.to_builtins(version.nodes),
                ha_cf=msgspec.to_builtins(version.ha_cf),
                baseline=self.before if self.edited else None,
            )
            return committed.number
        except ConcurrentChangeError as name:
            raise ControlError("review-changed", name=name) from None
        except OSError as error:
            raise ControlError("receive-failed", path=error.filename or "-", error=error.strerror or error) from None

    def reload(self, reason: str = "", *, simultaneous: bool = False) -> None:
        """Make every running node load the new configuration, one at a time unless `simultaneous` is set.

        The version that `write` has stored is then logged as applied. The `restarted_groups` are started with the
        operator's `reason`, even if a node fails to load it.

        Raises:
            ControlError: A node did not load it, or a group was left stopped.
        """
        if self.rollout is None:
            return
        digests, local_digests = {node: result.config_digest for node, result in self.validations.items()}, None
        if self.transition is not None:
            local_digests = {name: node.new.digest for name, node in self.transition.nodes.items()}
            # If only the new ping node answers, a node that has it would take the groups from one that does not.
            simultaneous = simultaneous or self.transition.changes_pings
        try:
            self.rollout.reload(digests, simultaneous=simultaneous, local_digests=local_digests)
            if self.changed_files and (versions := self.store.list_versions()):
                self.rollout.log_applied(versions[0].number, versions[0].by)
        finally:
            self.rollout.start_groups(self.restarted_groups, reason)

    def verify(self, report_progress: Callable[[str], object]) -> None:
        """Wait until the loaded change has taken effect: links work, load balancers have it, and new groups run.

        `report_progress` receives a line of text now and then while a group is starting.

        Raises:
            ControlError: It did not take effect. The change is not rolled back.
        """
        if self.rollout is None:
            return
        if self.transition is not None:
            self.rollout.await_links(self.transition)
        if LDIRECTORD_CF in self.changed_files:
            self.rollout.await_directors(LDIRECTORD_CF)
        for name, old_name in self.renamed_groups.items():
            if not old_name:
                self.rollout.await_started(name, report_progress)
        for name, move in (dict.fromkeys(self.restarted_groups) | self._list_disturbed_groups()).items():
            self.rollout.await_started(name, report_progress, move)

    def _list_disturbed_groups(self) -> dict[str, PlannedEffect | None]:
        """Return the running groups that `effects` extend or move, each with its move, if any.

        A failback that has a delay is not included, as it may be minutes away.
        """
        before, groups = _parse_groups(self.before), parse_draft(self.after).groups
        started = {effect.subject for effect in self.effects if effect.kind == "start"}
        delayed = {group.name for group in groups if group.failback_delay_ns}
        extended = {
            group.name: None
            for group in groups
            if group.name in before and any(r.name in started - before[group.name].keys() for r in group.resources)
        }
        moves = [effect for effect in self.effects if effect.kind == "move" and effect.subject not in delayed]
        return extended | {effect.subject: effect for effect in moves}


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
) -> Changeset:
    """Create a changeset and validate it on every node that is up.

    Every cluster-wide configuration change passes through this function.

    Args:
        config_dir: The configuration directory.
        store: Its version store.
        before: The current contents of the configuration files, by name.
        after: Their new contents.
        local_only: Change only this node's files, even if the cluster is running.
        node_change: The edit of the node list, if any.
        needs_quorum: False only to finish or roll back a change of the node list whose first step had quorum.
        ha_cf: The edits that give each peer's ha.cf the changes that `after` has here, if any.
        edited: See `Changeset.edited`.

    Raises:
        ControlError: A node cannot take part or has a different configuration, a resource still runs under another
            group, a changed group is in maintenance, or there is no quorum (`Rollout.require_quorum`). Or the running
            nodes cannot switch to the new settings (`Transition.require_safe`), or one would lose access to its disks.
    """
    edits_ha_cf = node_change is not None or ha_cf is not None
    has_changes = edits_ha_cf or any(before[name] != after[name] for name in VERSIONED_FILES)
    rollout = Rollout.from_config_dir(config_dir) if has_changes and not local_only else None
    if rollout is not None and not parse_draft(before).storage_fenced_nodes:
        _require_no_lockout(rollout, parse_draft(after))
    running_digest = rollout.config_digest if rollout else ""
    validations = {rollout.local_node if rollout else "": validate_files(config_dir, after, running_digest)}
    if rollout is not None:
        validations |= rollout.validate_on_peers(
            {node: _select_files(config_dir, after, node) for node in rollout.peers}, node_change, ha_cf
        )
        for node in rollout.peers:
            if validations[node].base != compute_shared_digest(before):
                latest = rollout.fetch_latest_version(node)
                code = (
                    "config-newer-on-peer"
                    if latest.command and latest.digest == validations[node].base
                    else "config-differs-on-peer"
                )
                raise ControlError(code, node=node, local_node=rollout.local_node, by=latest.by, command=latest.command)
        new_groups = _parse_groups(after)
        for group, resource in ((group, resource) for group, names in new_groups.items() for resource in names):
            owners = rollout.groups_by_resource.get(resource, {group})
            former_owners = [owner for owner in owners if owner in new_groups and resource not in new_groups[owner]]
            if group not in owners and former_owners:  # a removed group is stopped first, so it is no obstacle
                raise ControlError(
                    "resource-still-in-use", resource=resource, group=rollout.display_name(former_owners[0])
                )
        old_groups = _parse_groups(before)
        # hbcored would refuse to load these changes (`reconfiguration.find_frozen_change`), so do not save them.
        toggled = _find_exclusive_groups(parse_draft(before)) ^ _find_exclusive_groups(parse_draft(after))
        rollout.require_managed(
            [name for name in rollout.groups if name in toggled or old_groups.get(name) != new_groups.get(name)]
        )
    draft = Changeset(store, before, after, rollout, validations, node_change, needs_quorum, ha_cf=ha_cf, edited=edited)
    if draft.changed_files or node_change is not None:
        draft.require_quorum()
    if rollout is None or node_change is not None or draft.has_errors:
        return draft
    return msgspec.structs.replace(draft, transition=_plan_transition(draft, rollout))


def _require_no_lockout(rollout: Rollout, new_config: ClusterConfig) -> None:
    """Refuse the first SCSI reservation if it could come from another node than the owner of an exclusive group.

    From then on, the owner's writes would fail until it has registered a key of its own.
    """
    exclusive_after = _find_exclusive_groups(new_config)
    for group in rollout.groups.values():
        is_exclusive = group.exclusive or group.name in exclusive_after
        if is_exclusive and group.node and (others := new_config.storage_fenced_nodes - {group.node}):
            raise ControlError("fence-storage-in-use", node=min(others), owner=group.node, group=group.display_name)


def _plan_transition(draft: Changeset, rollout: Rollout) -> Transition | None:
    """Return the value for `Changeset.transition`. Raise ControlError if a reload cannot make the change safely."""
    status, config = rollout.status, parse_draft(draft.after)
    if config.cluster != status.cluster:
        raise ControlError("change-cluster-name", name=status.cluster)
    running_voters = Voters(tuple(sorted(rollout.nodes)), status.quorum.mode == "majority")
    if config.voters != running_voters:
        raise ControlError("change-voters", nodes=", ".join(rollout.nodes))
    if draft.ha_cf is None and draft.validations[rollout.local_node].settings == status.local_settings:
        return None
    names = (rollout.local_node, *rollout.peers)
    transition = Transition(
        {name: NodeTransition(rollout.fetch_status(name), draft.validations[name]) for name in names}
    )
    transition.require_safe(rollout.down_nodes)
    return transition


def _select_changed_lines(diff: list[str]) -> list[str]:
    return sorted(line for line in diff if line.startswith(("+", "-")))


def _select_files(config_dir: Path, files: FileContents, node: str) -> dict[str, bytes | None]:
    """Return what a peer receives: the replicated files, and the secrets that it needs."""
    return {**{name: files[name] for name in SHARED_FILES}, **shared_secrets.collect(config_dir, files, node)}


def stop_leftovers(config_dir: Path) -> None:
    """Stop the groups that are partly running on this node but no longer in the configuration in `config_dir`.

    A node that was down when a group was renamed or deleted may boot with one of that group's services running. That
    service prevents the node from loading the new configuration, so the new group cannot start. Fully started groups
    are not stopped; the operator must decide about those.

    Raises:
        ControlError: A group did not stop.
    """
    if (rollout := Rollout.from_config_dir(config_dir)) is not None:
        removed = set(rollout.groups) - set(_parse_groups(VersionStore(config_dir).read_files()))
        rollout.stop_groups([name for name in sorted(removed) if rollout.is_partly_running_locally(name)], "")


def get_invoking_user() -> str:
    """Return the user who called sudo, or else the user of this process."""
    sudo_user = os.environ.get("SUDO_USER", "")
    try:
        return sudo_user or pwd.getpwuid(os.getuid()).pw_name
    except KeyError:
        return str(os.getuid())


def _compute_signature(resources: Mapping[str, Resource]) -> tuple[object, ...]:
    """Return a key that is equal for two groups with the same resources in the same order, whatever their names."""
    return tuple((resource.agent, resource.kind, resource.args, resource.address) for resource in resources.values())


def _find_exclusive_groups(config: ClusterConfig) -> set[str]:
    return {group.name for group in config.groups if group.exclusive}


def _parse_groups(files: FileContents) -> dict[str, dict[str, Resource]]:
    """Parse the files into a mapping of group name to resource name to resource."""
    groups = parse_draft(files).groups
    return {group.name: {resource.name: resource for resource in group.resources} for group in groups}
