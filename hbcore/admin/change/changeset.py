"""A validated change of the configuration files, and what follows from it.

`preparation.prepare` creates a changeset, `commit.write` commits it, and `verification` waits for its effects.
"""

from __future__ import annotations

from collections.abc import Mapping
from enum import Enum, auto
from pathlib import Path

import msgspec
from msgspec import Struct

from hbcore.admin.change import identities, shared_secrets
from hbcore.admin.change.ha_cf_change import read_last_node_change
from hbcore.admin.change.rollout import Rollout
from hbcore.admin.change.transition import NodeTransition, Transition
from hbcore.admin.diff import format_config_diff
from hbcore.api.errors import ControlError
from hbcore.api.schema.actions import PlannedEffect
from hbcore.api.schema.replication import ConfigFinding, HaCfChange, ValidateConfigResult
from hbcore.api.undo_id import UndoRecord, encode_record
from hbcore.config.edit.node_edit import NodeEdit
from hbcore.config.load import parse_draft
from hbcore.engine.groups.blockers import Blocker
from hbcore.engine.operator.config_forecast import REFUSAL_CODES, ProposedGroups
from hbcore.host.storage import node_state
from hbcore.host.storage.config_versions import (
    SHARED_FILES,
    VERSIONED_FILES,
    FileContents,
    StoredVersion,
    VersionStore,
)
from hbcore.messages.coded_text import coded
from hbcore.model.config import Address, ConfigVersion
from hbcore.model.effects import StoredState
from hbcore.model.group_change import is_structural
from hbcore.model.group_identity import find_predecessors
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
        needs_quorum: Whether the change is refused without quorum; see `preparation.prepare`.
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
    def needs_admission(self) -> bool:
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
            self._propose_groups(), restore=self.restore, overrides=self.derive_overrides(self.store.read_committed())
        )
        try:
            effects = rollout.forecast(proposed, wait=self.needs_admission)
        except ControlError as error:
            if self.needs_admission or error.code in REFUSAL_CODES:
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
        if self.rollout is not None and self.needs_admission:
            proposed = msgspec.structs.replace(self._propose_groups(), is_preview=is_preview)
            self.rollout.forecast(proposed, wait=True, admit_only=True)
        elif (self.is_structural or self._ends_manual_failover()) and (daemon := find_daemon(self.store.config_dir)):
            proposed = msgspec.structs.replace(self._propose_groups(), local_only=True, parent=None)
            daemon.forecast(proposed, wait=True, admit_only=True)

    def _ends_manual_failover(self) -> bool:
        """True if the change may free a group from its home, which only the daemon can judge."""
        before, after = (
            {group.name for group in parse_draft(files).groups if group.has_manual_failover}
            for files in (self.before, self.after)
        )
        return not before <= after

    def _propose_groups(self) -> ProposedGroups:
        config = parse_draft(self.after)
        return ProposedGroups(
            config.groups,
            config.auto_failback,
            self.predecessors,
            parent=self.parent if self.is_structural else None,
            superseded=self.superseded,
        )

    def derive_overrides(self, head: StoredVersion, author: str = "") -> tuple[Override, ...]:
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
        """Raise ControlError if `commit.write` would now be refused, for example because of a concurrent change."""
        current = self.store.read_files()
        for name in VERSIONED_FILES:
            if current[name] != (self.edited or self.before).get(name):
                raise ControlError("review-changed", name=name)
        if self.rollout is not None:
            files = {node: select_files(self.store.config_dir, self.after, node) for node in self.rollout.peers}
            for node, result in self.rollout.validate_on_peers(files, self.node_change, self.ha_cf).items():
                earlier = self.validations[node]
                if (result.version, result.ha_cf_base) != (earlier.version, earlier.ha_cf_base):
                    raise ControlError("review-changed", name=f"{node}:{self.store.config_dir}")
        self.require_quorum()
        self.require_admission(is_preview=True)


def make_conflict_error(head: StoredVersion) -> ControlError:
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


def _select_changed_lines(diff: list[str]) -> list[str]:
    return sorted(line for line in diff if line.startswith(("+", "-")))


def select_files(config_dir: Path, files: FileContents, node: str) -> dict[str, bytes | None]:
    """Return what a peer receives: the replicated files, and the secrets that it needs."""
    shared_secrets.require_no_leak(files)
    return {**{name: files[name] for name in SHARED_FILES}, **shared_secrets.collect(config_dir, files, node)}
