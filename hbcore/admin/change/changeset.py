"""A change of the configuration's files, from the wish to the running cluster.

Owns what it does on each node, and its two steps: `write` and `load`. Invariant: nothing is written that a node would
refuse, and a node that refuses leaves the others as they were, or it is said who has the change. Must not know what the
change is, nor how it is shown or agreed to.
"""

from __future__ import annotations

import os
import pwd
import time
from collections.abc import Mapping
from pathlib import Path

import msgspec
from msgspec import Struct

from hbcore.admin.change.rollout import NodeWentDownError, Rollout, node_change_to_api
from hbcore.admin.change.staging import validate_files
from hbcore.api.errors import ControlError
from hbcore.api.schema import ConfigVersionInfo, ValidateConfigResult
from hbcore.cli.render import format_diff
from hbcore.config.edit.node_edit import NodeEdit
from hbcore.config.parsers import haresources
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
from hbcore.model.config import Resource


class Changeset(Struct, frozen=True):
    """`cluster` None: only the files here. `found`: by node, "" where there is no cluster. `nodes`: what changes in
    each node's ha.cf. `needs_quorum`: see `make`.
    """

    store: VersionStore
    before: FileContents
    after: FileContents
    rollout: Rollout | None
    validations: Mapping[str, ValidateConfigResult]
    node_change: NodeEdit | None = None
    needs_quorum: bool = True

    @property
    def changed_files(self) -> list[str]:
        """Of the files that change."""
        return [name for name in VERSIONED_FILES if self.before[name] != self.after[name]]

    @property
    def has_errors(self) -> bool:
        return any(finding.severity == "error" for result in self.validations.values() for finding in result.found)

    @property
    def removed_groups(self) -> list[str]:
        """Groups that are stopped first: also those that run here though somebody took them out of the files."""
        known = self.rollout.groups if self.rollout is not None else _parse_groups(self.before)
        return sorted(set(known) - set(_parse_groups(self.after)))

    @property
    def renamed_groups(self) -> dict[str, str]:
        """Each new name of a group, with the one that it had, "" for a new group. A group is called by its first
        resource, so a change of that is another name.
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
        """Groups of which something that runs is changed or dropped: that counts from their next start or move."""
        after = _parse_groups(self.after) if self.rollout is not None else {}
        return [
            group
            for group, before in _parse_groups(self.before).items()
            if group in after and any(after[group].get(name) != resource for name, resource in before.items())
        ]

    @property
    def down_nodes(self) -> list[str]:
        """Nodes that take the change on their return."""
        return self.rollout.down_nodes if self.rollout is not None else []

    def diff_files(self) -> dict[str, list[str]]:
        """By file, as diff -u has them."""
        return {n: format_diff(self.before[n] or b"", self.after[n] or b"", n, n)[2:] for n in self.changed_files}

    def write(self, command: str, reason: str = "", author: str = "") -> int:
        """The number of the new version here. The nodes replace their files in the order of their names, so of two
        changes at the same time the first node takes one and refuses the other. Raises ControlError.
        """
        rollout = self.rollout
        files = {name: self.after[name] for name in SHARED_FILES}
        author, at = author or get_invoking_user(), time.time()
        version = ConfigVersionInfo(
            id=generate_version_id(), digest=compute_shared_digest(self.after), at=at, by=author, what=command, reason=reason, files=files,
            nodes=node_change_to_api(self.node_change),
        )  # fmt: skip
        if rollout is None:
            return self._write_locally(version)
        self.require_quorum()  # it may have been lost while the operator was reading the draft
        for name, old_name in self.renamed_groups.items():
            rollout.inherit_overrides(name, old_name, reason)
        stopped = rollout.stop_groups(self.removed_groups, reason)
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
                    raise  # who stays has to be up
                continue
            except ControlError as error:
                if updated_nodes:
                    raise ControlError("review-partly", node=node, why=error, done=", ".join(updated_nodes)) from None
                rollout.start_groups(stopped, reason)
                raise ControlError("review-elsewhere", node=node, why=error) from None
            updated_nodes.append(node)
        return number

    def require_quorum(self) -> None:
        """Raise ControlError if the change is replicated and the cluster may not accept it now."""
        if self.rollout is not None and self.needs_quorum:
            self.rollout.require_quorum()

    def _write_on_peer(self, rollout: Rollout, node: str, version: ConfigVersionInfo) -> None:
        """Raise Gone if the node was lost and the change can go on without it, otherwise ControlError on failure."""
        try:
            rollout.push_version(node, version, compute_shared_digest(self.before))
        except NodeWentDownError:
            if self.node_change is None:
                self.require_quorum()
            raise

    def _write_locally(self, version: ConfigVersionInfo) -> int:
        try:
            committed = self.store.commit(
                self.before, self.after, id=version.id, at=version.at, by=version.by, command=version.what, reason=version.reason,
                nodes=msgspec.to_builtins(version.nodes),
            )  # fmt: skip
            return committed.number
        except ConcurrentChangeError as name:
            raise ControlError("review-changed", name=name) from None
        except OSError as error:
            raise ControlError("receive-failed", path=error.filename or "-", error=error.strerror or error) from None

    def reload(self, *, simultaneous: bool = False) -> None:
        """All nodes run by the new files then. `together`: in the same moment. Raises ControlError."""
        if self.rollout is not None:
            self.rollout.reload(
                {node: result.definition for node, result in self.validations.items()}, simultaneous=simultaneous
            )

    def verify(self) -> None:
        """Wait until the loaded change has taken effect: load balancers have applied it, and new groups run.

        Raises ControlError otherwise. The change stays in place.
        """
        if self.rollout is None:
            return
        if LDIRECTORD_CF in self.changed_files:
            self.rollout.await_directors(LDIRECTORD_CF)
        for name, old_name in self.renamed_groups.items():
            if not old_name:
                self.rollout.await_started(name)


def prepare(
    config_dir: Path, store: VersionStore, before: FileContents, after: FileContents, *, local_only: bool = False,
    node_change: NodeEdit | None = None, needs_quorum: bool = True,
) -> Changeset:  # fmt: skip
    """Draft a change and validate it on every node that is up.

    Raises ControlError if a node cannot take part or has a different configuration, if a resource still runs under
    another group, or if there is no quorum (`Cluster.require_quorum`).

    Every replicated edit passes through this function. `needs_quorum` is False only to finish or roll back a change of
    the node list whose first step had quorum.
    """
    has_changes = node_change is not None or any(before[name] != after[name] for name in VERSIONED_FILES)
    rollout = Rollout.from_config_dir(config_dir) if has_changes and not local_only else None
    running_digest = rollout.config_digest if rollout else ""
    validations = {rollout.local_node if rollout else "": validate_files(config_dir, after, running_digest)}
    if rollout is not None:
        validations |= rollout.validate_on_peers({name: after[name] for name in SHARED_FILES}, node_change)
        for node in rollout.peers:
            if validations[node].base != compute_shared_digest(before):
                latest = rollout.fetch_latest_version(node)
                code = "files-newer" if latest.what and latest.digest == validations[node].base else "files-differ"
                raise ControlError(code, node=node, here=rollout.local_node, by=latest.by, what=latest.what)
        new_groups = _parse_groups(after)
        for group, resource in ((group, resource) for group, names in new_groups.items() for resource in names):
            owners = rollout.groups_by_resource.get(resource, {group})
            former_owners = [owner for owner in owners if owner in new_groups and resource not in new_groups[owner]]
            if group not in owners and former_owners:  # a group that is gone from the files is stopped first
                raise ControlError("still-runs", resource=resource, group=former_owners[0])
    draft = Changeset(store, before, after, rollout, validations, node_change, needs_quorum)
    draft.require_quorum()
    return draft


def stop_leftovers(config_dir: Path) -> None:
    """Stop what runs on this node of groups that the configuration in `folder` no longer has.

    A node that missed a rename or deletion may boot with a service of the old group running. That keeps it from loading
    the change, which in turn keeps the new group from starting. A group that is started is left to the operator.
    Raises ControlError if a group does not stop.
    """
    if (rollout := Rollout.from_config_dir(config_dir)) is not None:
        removed = set(rollout.groups) - set(_parse_groups(VersionStore(config_dir).read_files()))
        rollout.stop_groups([name for name in sorted(removed) if rollout.is_partly_running_locally(name)], "")


def get_invoking_user() -> str:
    """The user who called sudo, else the user of this process."""
    sudo_user = os.environ.get("SUDO_USER", "")
    try:
        return sudo_user or pwd.getpwuid(os.getuid()).pw_name
    except KeyError:
        return str(os.getuid())


def _compute_signature(resources: Mapping[str, Resource]) -> tuple[object, ...]:
    """Agent, arguments and address of each resource, without its name."""
    return tuple((resource.agent, resource.kind, resource.args, resource.address) for resource in resources.values())


def _parse_groups(files: FileContents) -> dict[str, dict[str, Resource]]:
    """Groups and their resources, by name."""
    groups = haresources.parse((files["haresources"] or b"").decode("utf-8", "replace"))[0]
    return {group.name: {resource.name: resource for resource in group.resources} for group in groups}
