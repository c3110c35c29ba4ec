"""Apply a change of the configuration files to a running cluster.

`prepare` validates the change on every node, and `Changeset.write` commits it. The daemons do the rest by themselves
(docs/design/configuration.md#versions), so `Changeset.await_loaded` and `Changeset.verify` only wait. Callers check
`has_errors` first, so that nothing is committed that a node would reject.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable, Mapping
from concurrent.futures import ThreadPoolExecutor
from enum import Enum, auto
from pathlib import Path

import msgspec
from msgspec import Struct

from hbcore.admin import service
from hbcore.admin.change import commit_checks, identities, new_keys, shared_secrets, unloaded_edits
from hbcore.admin.change.ha_cf_change import read_last_node_change
from hbcore.admin.change.rollout import NodeWentDownError, Rollout, node_change_to_api, version_from_ref
from hbcore.admin.change.staging import refuse_if, validate_files
from hbcore.admin.change.transition import NodeTransition, Transition
from hbcore.admin.change.version_sync import version_from_api, version_to_api
from hbcore.admin.check.preflight import get_local_node_name
from hbcore.admin.diff import format_config_diff
from hbcore.api.client.last_command import get_invoking_user
from hbcore.api.errors import RETRYABLE_ERRORS, ControlError, describe_write_error
from hbcore.api.schema.actions import PlannedEffect
from hbcore.api.schema.replication import ConfigFinding, ConfigVersionInfo, HaCfChange, ValidateConfigResult
from hbcore.api.undo_id import UndoRecord, encode_record
from hbcore.config.edit.node_edit import NodeEdit
from hbcore.config.load import parse_draft
from hbcore.config.parsers.ha_cf import list_nodes
from hbcore.daemon.api.config_worker import store_prepared
from hbcore.engine.groups.blockers import Blocker
from hbcore.engine.operator.config_forecast import REFUSAL_CODES, ProposedGroups
from hbcore.engine.policy.constraints import sort_primaries_first
from hbcore.host.storage import node_state
from hbcore.host.storage.config_versions import (
    LDIRECTORD_CF,
    SHARED_FILES,
    VERSIONED_FILES,
    ConcurrentChangeError,
    FileContents,
    StoredVersion,
    VersionStore,
    compute_shared_digest,
    compute_wire_digest,
    generate_version_id,
)
from hbcore.messages.coded_text import coded
from hbcore.model.config import Address, ClusterConfig, ConfigVersion, Voters
from hbcore.model.config_sync import is_ancestor, is_compatible
from hbcore.model.effects import StoredState
from hbcore.model.group_change import has_same_resources, is_structural
from hbcore.model.group_identity import find_edit_conflict, find_predecessors
from hbcore.model.override import HomeOverride, Override
from hbcore.model.undo import Setting, SettingKind, StateChange, list_changes
from hbcore.paths import get_config_dir, get_state_dir


class EditPolicy(Enum):
    """What a change does about files that were edited by hand."""

    REFUSE = auto()
    COMMIT = auto()  # this node's edits are part of the change
    FORCE = auto()  # like COMMIT, but replaces diverged versions, and skips `checked_addresses` and `new_keys`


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
        parent: The committed version on which the change is based.
        superseded: The other nodes' versions that it replaces too (`EditPolicy.FORCE`).
        lost_number: The number of a newer version that this node has heard of but lacks; 0 if there is none.
        restore: If the change is an undo, the overrides and locations that it restores.
        undo_record: See `StoredVersion.undo_record`.
        names_homes: The command gives the groups that it adds their first home; see `first_homes`.
        concerned: The groups that an intermediate version must omit first (`hbcore.admin.change.two_versions`).
        omitted: If this is that intermediate version, those groups.
        resumed: The groups that `parent` omits. They may start again with this change.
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
    parent: ConfigVersion = ConfigVersion()
    superseded: tuple[ConfigVersion, ...] = ()
    lost_number: int = 0
    restore: tuple[StateChange, ...] = ()
    undo_record: str = ""
    names_homes: bool = False
    concerned: tuple[str, ...] = ()
    omitted: tuple[str, ...] = ()
    resumed: tuple[str, ...] = ()

    @property
    def needs_commit(self) -> bool:
        """False if the nodes at most have to load their ha.cf."""
        return bool(self.changed_files or self.superseded or self.lost_number or self.resumed)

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
    def is_structural(self) -> bool:
        """True if the change adds, removes or alters resources."""
        return is_structural(parse_draft(self.before).groups, parse_draft(self.after).groups)

    @property
    def _needs_admission(self) -> bool:
        """True if the change is structural, or may be so for a node that has a superseded version."""
        return self.is_structural or bool(self.superseded)

    @property
    def predecessors(self) -> dict[str, str]:
        """The previous `GroupDef.name` of each group that keeps its ID, by its new one."""
        old, new = parse_draft(self.before).groups, parse_draft(self.after).groups
        return find_predecessors(old, new, list_overrides(self.store))

    @property
    def first_homes(self) -> dict[str, str]:
        """The home of each added group with manual failover: its preferred node, or that of the group it runs with."""
        if not self.names_homes or self.has_errors or not self._commits_overrides(self.store.read_committed()):
            return {}
        groups = {group.name: group for group in parse_draft(self.after).groups}
        overrides = identities.read_overrides(self.store.read_committed())
        overrides.configure(tuple(groups.values()), ())
        homes = {}
        for name in groups.keys() - self.predecessors.keys():
            if not groups[name].has_manual_failover:
                continue
            primary = groups[name]
            while primary.runs_with:
                primary = groups[primary.runs_with[0]]
            home = overrides.get(HomeOverride, primary.name) if primary.has_manual_failover else None
            shown = self.rollout.groups.get(primary.name) if self.rollout else None
            node = home.node if home is not None else shown.node if shown is not None else ""
            homes[name] = node if node and primary.name != name else primary.prefer[0]
        return homes

    @property
    def homeless_groups(self) -> set[str]:
        """The groups that, according to `effects`, will wait for an operator to name their home."""
        code = f"why-{Blocker.NO_HOME}"
        return {effect.subject for effect in self.effects if effect.message and effect.message.code == code}

    @property
    def removed_groups(self) -> list[str]:
        """The first resources with which no group begins any longer."""
        return sorted(parse_draft(self.before).display_names.keys() - parse_draft(self.after).display_names.keys())

    @property
    def deleted_groups(self) -> list[str]:
        """The groups that end with this change."""
        return sorted(set(self.removed_groups) - set(self.predecessors.values()))

    @property
    def new_addresses(self) -> list[Address]:
        """The virtual IPs that the change introduces to a running cluster.

        A node may still have one that was disabled or removed by hand, so the daemon's resources count as well.
        """
        if self.rollout is None:
            return []
        known = {resource.name for group in self.rollout.groups.values() for resource in group.resources}
        known |= parse_draft(self.before).virtual_ips
        return [item for group in parse_draft(self.after).groups for item in group.addresses if item.ip not in known]

    @property
    def down_nodes(self) -> list[str]:
        """The nodes that are down and will receive the change when they return."""
        return self.rollout.down_nodes if self.rollout is not None else []

    def add_forecast(self) -> Changeset:
        """Return this changeset with its `effects`, for a preview. If they are unavailable, a warning says so.

        Raises:
            ControlError: The daemon refuses the change (`forecast_change`), or cannot judge a structural one.
        """
        rollout = self.rollout
        if self.has_errors:
            return self
        if rollout is None:
            self.require_admission()
            return self
        proposed = msgspec.structs.replace(
            self._propose_groups(), restore=self.restore, overrides=self._derive_overrides(self.store.read_committed())
        )
        try:
            effects = rollout.forecast(proposed, wait=self._needs_admission)
        except ControlError as error:
            if self._needs_admission or error.code in REFUSAL_CODES:
                raise
            text = coded("forecast-failed", reason=error.message.coded)
            warning = ConfigFinding(severity="warning", code="forecast-failed", text=text, location="haresources")
            validations = {
                node: msgspec.structs.replace(result, findings=[*result.findings, warning])
                for node, result in self.validations.items()
            }
            return msgspec.structs.replace(self, validations=validations)
        return msgspec.structs.replace(self, effects=tuple(effects))

    def require_admission(self, *, is_preview: bool = False) -> None:
        """Raise ControlError if this is a structural change of a running cluster that may not be committed now."""
        if self.rollout is not None and self._needs_admission:
            proposed = msgspec.structs.replace(self._propose_groups(), is_preview=is_preview)
            self.rollout.forecast(proposed, wait=True, admit_only=True)
        elif self.is_structural and (daemon := find_daemon(self.store.config_dir)):
            proposed = msgspec.structs.replace(self._propose_groups(), local_only=True, parent=None)
            daemon.forecast(proposed, wait=True, admit_only=True)

    def _propose_groups(self) -> ProposedGroups:
        config = parse_draft(self.after)
        return ProposedGroups(
            config.groups,
            config.auto_failback,
            self.predecessors,
            parent=self.parent if self.is_structural else None,
            superseded=self.superseded,
        )

    def _derive_overrides(self, head: StoredVersion, author: str = "") -> tuple[Override, ...]:
        """Return the new version's `overrides`."""
        if not self._commits_overrides(head):
            return head.overrides
        return identities.derive_overrides(head, self.after, self.first_homes, self.restore, author)

    def _commits_overrides(self, head: StoredVersion) -> bool:
        """False unless hbcored has run here with this directory. A joining node must not change any home."""
        has_run = self.rollout is not None or bool(head.overrides) or node_state.peek(get_state_dir()) != StoredState()
        return has_run and is_host_config(self.store.config_dir)

    def record_changes(self) -> str:
        """Return the `undo_record` for the groups that the change removes or, according to `effects`, moves."""
        before = self.rollout.read_settings() if self.rollout is not None else {}
        removed = self.removed_groups
        deleted = self.deleted_groups
        after = {}
        for (kind, group), setting in before.items():
            if group not in removed or (group not in deleted and kind is not SettingKind.LOCATION):
                after[kind, group] = setting
        for effect in self.effects:
            if effect.kind == "move" and not effect.group:
                after[SettingKind.LOCATION, effect.subject] = Setting(effect.to or "")
        changes = [
            change
            for change in list_changes(before, after)
            if change.subject not in removed or change.before != change.after
        ]
        for name, old_name in self.predecessors.items():
            # Its return must not override a later move.
            if old_name in removed and (SettingKind.LOCATION, old_name) in before:
                pin = before.get((SettingKind.PIN, old_name), Setting())
                changes.append(StateChange(SettingKind.PIN, name, pin, pin))
        return encode_record(UndoRecord(tuple(changes)))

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

    def write(self, command: str, reason: str = "", author: str = "") -> ConfigVersion:
        """Commit the change on every node that is up to date, and return the new version. The others fetch it.

        The server whose name sorts first commits first, so that it accepts only one of two concurrent changes.

        Args:
            command: The command line to record in the version history.
            reason: The operator's reason for the change.
            author: The user to record; by default, the invoking user.

        Raises:
            ControlError: There is no quorum, the change is no longer admitted, or a node refused it.
        """
        versions = self._build_versions(command, reason, author or get_invoking_user())
        rollout = self.rollout
        if rollout is None:
            self._write_locally(versions)
            return versions[-1].ref
        # A node may have been lost while the operator was reading the draft.
        if self._needs_admission:
            self.require_admission()  # which implies quorum
        else:
            self.require_quorum()
        rollout.begin_commit()
        remaining = self._list_committers(rollout)
        first_server = remaining[0]
        witnesses = parse_draft(self.before).witnesses
        self._prepare_on_servers(rollout, [node for node in remaining[1:] if node not in witnesses], versions[-1])
        committed: list[str] = []
        while remaining and not committed:
            node = remaining.pop(0)
            if node in witnesses:  # every server that was offered the change went down
                raise ControlError("review-outcome-unknown", node=first_server, reason=NodeWentDownError(first_server))
            self._write_in_parallel(rollout, [node], versions, committed)
        if remaining:
            self._write_in_parallel(rollout, remaining, versions, committed)
        return versions[-1].ref

    def _prepare_on_servers(self, rollout: Rollout, nodes: list[str], version: StoredVersion) -> None:
        """Leave a copy on `nodes`, which would be outdated if the first server were lost just after its commit."""

        def prepare_on(node: str) -> None:
            if node == rollout.local_node:
                store_prepared(self.store, self._export(version, node))
            else:
                rollout.prepare_version(node, self._export(version, node))

        with ThreadPoolExecutor(len(nodes) or 1) as pool:
            writes = {node: pool.submit(prepare_on, node) for node in nodes}
        for node, write in writes.items():
            try:
                write.result()
            except NodeWentDownError:
                if self.node_change is not None:
                    raise
                self.require_quorum()
                self.require_admission()
            except ControlError as error:
                raise ControlError("review-rejected-by-peer", node=node, reason=error) from None

    def _export(self, version: StoredVersion, node: str) -> ConfigVersionInfo:
        """Return the version with the shared files, and the secrets that `node` needs."""
        files = _select_files(self.store.config_dir, self.after, node)
        return msgspec.structs.replace(version_to_api(version, with_files=True), files=files)

    def _write_in_parallel(
        self, rollout: Rollout, nodes: list[str], versions: list[StoredVersion], committed: list[str]
    ) -> None:
        """Commit the change on `nodes`, and append those that accept it to `committed`."""
        with ThreadPoolExecutor(len(nodes)) as pool:
            writes = {node: pool.submit(self._write_on, rollout, node, versions) for node in nodes}
        committed += [node for node, write in writes.items() if write.exception() is None]
        for node, write in writes.items():
            try:
                write.result()
            except NodeWentDownError:
                if self.node_change is not None and not committed:
                    raise  # a change of the node list begins only while all remaining nodes are up
            except ControlError as error:
                if committed:
                    code = "review-partly-written"
                elif node in rollout.down_nodes or error.code in RETRYABLE_ERRORS:
                    code = "review-outcome-unknown"
                else:
                    code = "review-rejected-by-peer"
                raise ControlError(code, node=node, reason=error, done=", ".join(committed)) from None

    def _list_committers(self, rollout: Rollout) -> list[str]:
        """Return the nodes to write, in order. Witnesses come last, because nobody could fetch the change from one."""
        accepted = (self.parent, *self.superseded)
        peers = [node for node in rollout.peers if version_from_ref(self.validations[node].version) in accepted]
        witnesses = parse_draft(self.before).witnesses
        nodes = sorted((rollout.local_node, *peers), key=lambda node: (node in witnesses, node))
        if nodes[0] in witnesses:
            raise ControlError("change-on-witness", node=rollout.local_node)
        return nodes

    def _build_versions(self, command: str, reason: str, author: str) -> list[StoredVersion]:
        """Return the new version, preceded by one for any manual edits in a directory that hbcored does not use."""
        head = self.store.read_committed()
        if head.ref != self.parent:
            raise _make_conflict_error(head)
        versions = []
        if compute_wire_digest(self.before) != head.ref.digest:
            head = head.derive(self.before, time.time())
            versions.append(head)
        changes_ha_cf = "ha.cf" in self.changed_files or (self.ha_cf and self.ha_cf.continues)
        version = msgspec.structs.replace(
            head.derive(self.after, time.time(), self.lost_number + 1, self.superseded),
            id=generate_version_id(),
            by=author,
            command=command,
            reason=reason,
            nodes=msgspec.to_builtins(node_change_to_api(self.node_change)),
            ha_cf=msgspec.to_builtins(self.ha_cf) if changes_ha_cf else None,
            replay_after=0,
            undo_record=self.undo_record,
            overrides=self._derive_overrides(head, author),
        )
        if self.omitted:
            version = identities.omit_groups(version, self.omitted)
        return [*versions, version.attach_to(head)]

    def require_quorum(self) -> None:
        """Raise ControlError if this is a cluster-wide change that needs quorum, and quorum is missing."""
        if self.rollout is not None and self.needs_quorum:
            self.rollout.require_quorum()

    def require_ha_cf_loaded(self) -> None:
        """Raise ControlError if a node would load a manual edit of ha.cf that needs the checks of a `Transition`.

        Every commit loads each node's ha.cf from disk. This is for a node command, which has no `transition`.
        """
        if self.rollout is None or self.has_errors:
            return
        # A node that has yet to load a committed change of the list still runs the links of the previous one.
        removed_addresses = read_last_node_change(self.store).removed_addresses
        removed_addresses = [*removed_addresses, *(self.node_change.old_addresses if self.node_change else ())]
        for name, validation in self.validations.items():
            node = NodeTransition(self.rollout.fetch_status(name), validation)
            if changed := node.list_changed_settings(removed_addresses):
                raise ControlError("change-ha-cf-not-loaded", node=name, settings=", ".join(changed))

    def require_current(self) -> None:
        """Raise ControlError if `write` would now be refused, for example because of a concurrent change."""
        current = self.store.read_files()
        for name in VERSIONED_FILES:
            if current[name] != (self.edited or self.before).get(name):
                raise ControlError("review-changed", name=name)
        if self.rollout is not None:
            files = {node: _select_files(self.store.config_dir, self.after, node) for node in self.rollout.peers}
            for node, result in self.rollout.validate_on_peers(files, self.node_change, self.ha_cf).items():
                earlier = self.validations[node]
                if (result.version, result.ha_cf_base) != (earlier.version, earlier.ha_cf_base):
                    raise ControlError("review-changed", name=f"{node}:{self.store.config_dir}")
        self.require_quorum()
        self.require_admission(is_preview=True)

    def _write_on(self, rollout: Rollout, node: str, versions: list[StoredVersion]) -> None:
        """Commit the change on a node.

        Raises:
            NodeWentDownError: The node was lost. The caller decides whether to continue without it.
            ControlError: The node refused the version, or quorum was lost with it.
        """
        if node == rollout.local_node:
            self._write_locally(versions)
            with contextlib.suppress(ControlError):  # it also notices the version by itself
                rollout.request_load(node)
            return
        try:
            ha_cf_base = self.validations[node].ha_cf_base if self.ha_cf else ""
            rollout.push_version(node, self._export(versions[-1], node), ha_cf_base)
        except NodeWentDownError:
            if self.node_change is None:
                self.require_quorum()
            raise

    def _write_locally(self, versions: list[StoredVersion]) -> None:
        try:
            shared_secrets.install(self.store.config_dir, self.after, self.rollout.local_node if self.rollout else "")
            replaced = {} if self.omitted else self.edited or self.before  # manual edits await the second version
            self.store.commit(versions, replaced, old_ha_cf=self.before["ha.cf"])
        except ConcurrentChangeError as name:
            head = self.store.read_committed()
            if head.number > self.parent.number and head.command:
                raise ControlError("config-changed-by", by=head.by, command=head.command) from None
            raise ControlError("review-changed", name=name) from None
        except OSError as error:
            raise ControlError.from_message(describe_write_error(error)) from None

    def await_loaded(self, version: ConfigVersion) -> None:
        """Wait until every node that is up runs `version`. Raises ControlError if one does not."""
        if self.rollout is not None:
            involves_ha_cf = self.transition is not None or self.node_change is not None
            self.rollout.await_loaded(version, self.validations if involves_ha_cf else {})

    def verify(self, report_progress: Callable[[str], object]) -> None:
        """Wait until the loaded change has taken effect: links work, load balancers have it, and changed groups run.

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
        for name in self.removed_groups:
            self.rollout.await_removed(name)
        for name, move in self._list_disturbed_groups(self.rollout).items():
            dropped = _list_resource_names(self.before, name) - _list_resource_names(self.after, name)
            self.rollout.await_started(name, report_progress, move, dropped)

    def _list_disturbed_groups(self, rollout: Rollout) -> dict[str, PlannedEffect | None]:
        """Return the groups that start, and the running ones that change or move, each with its move, if any.

        A failback that has a delay is not included, as it may be minutes away. Nor is a start that waits for a home.
        """
        before = {group.name: group for group in parse_draft(self.before).groups}
        running = {name for name, group in rollout.groups.items() if group.state in ("started", "starting")}
        moves = {effect.subject: effect for effect in self.effects if effect.kind == "move" and not effect.group}
        starts = {effect.subject for effect in self.effects if effect.kind == "start" and not effect.group}
        disturbed: dict[str, PlannedEffect | None] = {}
        waiting = self.homeless_groups - running
        # A dependent that restarts may not even have stopped until its primary has applied the change.
        for group in sort_primaries_first(parse_draft(self.after).groups):
            old = before.get(group.name)
            if group.name in waiting or (old is None and waiting & {*group.runs_with, *group.starts_after}):
                waiting.add(group.name)
            elif old is None or group.name in starts:
                disturbed[group.name] = None
            elif group.name in moves and not group.failback_delay_ns:
                disturbed[group.name] = moves[group.name]
            elif group.name in running and (group.name in self.concerned or not has_same_resources(old, group)):
                disturbed[group.name] = None
        return disturbed


def _list_resource_names(files: FileContents, name: str) -> set[str]:
    """Return the names of a group's enabled resources."""
    return {item.name for group in parse_draft(files).groups if group.name == name for item in group.resources}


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
            raise _make_conflict_error(head)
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
        raise _make_conflict_error(latest)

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
    files = {node: _select_files(config_dir, after, node) for node in rollout.peers}
    with ThreadPoolExecutor(1) as pool:
        remote = pool.submit(rollout.validate_on_peers, files, node_change, ha_cf)
        local = validate_files(config_dir, after, rollout.config_digest)
    return {rollout.local_node: local, **remote.result()}


def _make_conflict_error(head: StoredVersion) -> ControlError:
    """Return the refusal of a change that was prepared before this node committed `head`."""
    return ControlError("config-changed-here", by=head.by or "-", command=head.command or "-")


def is_host_config(config_dir: Path) -> bool:
    """True if this host's hbcored uses the directory."""
    return config_dir.resolve() == get_config_dir().resolve()


def list_overrides(store: VersionStore) -> tuple[Override, ...]:
    """Return the overrides that apply to the groups in the store's directory."""
    head = store.read_committed()
    return identities.read_overrides(head).all() if is_host_config(store.config_dir) else head.overrides


def find_daemon(config_dir: Path) -> Rollout | None:
    """Return access to the local daemon for a local change, which also works if the daemon does not answer."""
    try:
        return Rollout.from_config_dir(config_dir)
    except ControlError:
        return None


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


def _select_changed_lines(diff: list[str]) -> list[str]:
    return sorted(line for line in diff if line.startswith(("+", "-")))


def _select_files(config_dir: Path, files: FileContents, node: str) -> dict[str, bytes | None]:
    """Return what a peer receives: the replicated files, and the secrets that it needs."""
    shared_secrets.require_no_leak(files)
    return {**{name: files[name] for name in SHARED_FILES}, **shared_secrets.collect(config_dir, files, node)}


def _find_exclusive_groups(config: ClusterConfig) -> set[str]:
    return {group.name for group in config.groups if group.exclusive}
