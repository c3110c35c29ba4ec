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

from hbcore.admin.change.rollout import Cluster, Gone, told
from hbcore.admin.change.staging import examine_offered
from hbcore.api.errors import ControlError
from hbcore.api.schema import ConfigVersionInfo, ValidateConfigResult
from hbcore.cli.render import difference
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


class Draft(Struct, frozen=True):
    """`cluster` None: only the files here. `found`: by node, "" where there is no cluster. `nodes`: what changes in
    each node's ha.cf. `needs_quorum`: see `make`.
    """

    versions: VersionStore
    before: FileContents
    after: FileContents
    cluster: Cluster | None
    found: Mapping[str, ValidateConfigResult]
    nodes: NodeEdit | None = None
    needs_quorum: bool = True

    @property
    def names(self) -> list[str]:
        """Of the files that change."""
        return [name for name in VERSIONED_FILES if self.before[name] != self.after[name]]

    @property
    def refused(self) -> bool:
        return any(one.severity == "error" for there in self.found.values() for one in there.found)

    @property
    def gone(self) -> list[str]:
        """Groups that are stopped first: also those that run here though somebody took them out of the files."""
        known = self.cluster.groups if self.cluster is not None else _groups(self.before)
        return sorted(set(known) - set(_groups(self.after)))

    @property
    def renamed(self) -> dict[str, str]:
        """Each new name of a group, with the one that it had, "" for a new group. A group is called by its first
        resource, so a change of that is another name.
        """
        before, after = _groups(self.before), _groups(self.after)
        places = dict(zip(after, before, strict=True)) if len(after) == len(before) else {}
        former = {_words(resources): name for name, resources in before.items() if name not in after}
        return {
            name: places.get(name) or former.get(_words(resources), "")
            for name, resources in after.items()
            if name not in before
        }

    @property
    def later(self) -> list[str]:
        """Groups of which something that runs is changed or dropped: that counts from their next start or move."""
        after = _groups(self.after) if self.cluster is not None else {}
        return [
            group
            for group, before in _groups(self.before).items()
            if group in after and any(after[group].get(name) != one for name, one in before.items())
        ]

    @property
    def down(self) -> list[str]:
        """Nodes that take the change on their return."""
        return self.cluster.down if self.cluster is not None else []

    def differences(self) -> dict[str, list[str]]:
        """By file, as diff -u has them."""
        return {n: difference(self.before[n] or b"", self.after[n] or b"", n, n)[2:] for n in self.names}

    def write(self, what: str, reason: str = "", by: str = "") -> int:
        """The number of the new version here. The nodes replace their files in the order of their names, so of two
        changes at the same time the first node takes one and refuses the other. Raises ControlError.
        """
        cluster = self.cluster
        files = {name: self.after[name] for name in SHARED_FILES}
        by, at = by or who(), time.time()
        version = ConfigVersionInfo(
            id=generate_version_id(), digest=compute_shared_digest(self.after), at=at, by=by, what=what, reason=reason, files=files,
            nodes=told(self.nodes),
        )  # fmt: skip
        if cluster is None:
            return self._write_here(version)
        self.require_quorum()  # it may have been lost while the operator was reading the draft
        for name, former in self.renamed.items():
            cluster.inherit(name, former, reason)
        stopped = cluster.stop(self.gone, reason)
        number = 0
        done: list[str] = []
        for node in sorted((cluster.me, *cluster.others)):
            try:
                if node == cluster.me:
                    number = self._write_here(version)
                else:
                    self._write_on_peer(cluster, node, version)
            except Gone:
                if self.nodes is not None:
                    raise  # who stays has to be up
                continue
            except ControlError as error:
                if done:
                    raise ControlError("review-partly", node=node, why=error, done=", ".join(done)) from None
                cluster.start(stopped, reason)
                raise ControlError("review-elsewhere", node=node, why=error) from None
            done.append(node)
        return number

    def require_quorum(self) -> None:
        """Raise ControlError if the change is replicated and the cluster may not accept it now."""
        if self.cluster is not None and self.needs_quorum:
            self.cluster.require_quorum()

    def _write_on_peer(self, cluster: Cluster, node: str, version: ConfigVersionInfo) -> None:
        """Raise Gone if the node was lost and the change can go on without it, otherwise ControlError on failure."""
        try:
            cluster.take(node, version, compute_shared_digest(self.before))
        except Gone:
            if self.nodes is None:
                self.require_quorum()
            raise

    def _write_here(self, new: ConfigVersionInfo) -> int:
        try:
            made = self.versions.commit(
                self.before, self.after, id=new.id, at=new.at, by=new.by, command=new.what, reason=new.reason,
                nodes=msgspec.to_builtins(new.nodes),
            )  # fmt: skip
            return made.number
        except ConcurrentChangeError as name:
            raise ControlError("review-changed", name=name) from None
        except OSError as error:
            raise ControlError("receive-failed", path=error.filename or "-", error=error.strerror or error) from None

    def load(self, *, together: bool = False) -> None:
        """All nodes run by the new files then. `together`: in the same moment. Raises ControlError."""
        if self.cluster is not None:
            self.cluster.load({node: there.definition for node, there in self.found.items()}, together=together)

    def verify(self) -> None:
        """Wait until the loaded change has taken effect: load balancers have applied it, and new groups run.

        Raises ControlError otherwise. The change stays in place.
        """
        if self.cluster is None:
            return
        if LDIRECTORD_CF in self.names:
            self.cluster.await_directors(LDIRECTORD_CF)
        for name, former in self.renamed.items():
            if not former:
                self.cluster.await_started(name)


def make(
    folder: Path, versions: VersionStore, before: FileContents, after: FileContents, *, only_here: bool = False,
    nodes: NodeEdit | None = None, needs_quorum: bool = True,
) -> Draft:  # fmt: skip
    """Draft a change and validate it on every node that is up.

    Raises ControlError if a node cannot take part or has a different configuration, if a resource still runs under
    another group, or if there is no quorum (`Cluster.require_quorum`).

    Every replicated edit passes through this function. `needs_quorum` is False only to finish or roll back a change of
    the node list whose first step had quorum.
    """
    changes = nodes is not None or any(before[name] != after[name] for name in VERSIONED_FILES)
    cluster = Cluster.around(folder) if changes and not only_here else None
    running = cluster.definition if cluster else ""
    found = {cluster.me if cluster else "": examine_offered(folder, after, running)}
    if cluster is not None:
        found |= cluster.examine({name: after[name] for name in SHARED_FILES}, nodes)
        for node in cluster.others:
            if found[node].base != compute_shared_digest(before):
                newest = cluster.newest(node)
                code = "files-newer" if newest.what and newest.digest == found[node].base else "files-differ"
                raise ControlError(code, node=node, here=cluster.me, by=newest.by, what=newest.what)
        wanted = _groups(after)
        for group, resource in ((group, resource) for group, names in wanted.items() for resource in names):
            owners = cluster.running.get(resource, {group})
            left = [owner for owner in owners if owner in wanted and resource not in wanted[owner]]
            if group not in owners and left:  # a group that is gone from the files is stopped first
                raise ControlError("still-runs", resource=resource, group=left[0])
    draft = Draft(versions, before, after, cluster, found, nodes, needs_quorum)
    draft.require_quorum()
    return draft


def stop_leftovers(folder: Path) -> None:
    """Stop what runs on this node of groups that the configuration in `folder` no longer has.

    A node that missed a rename or deletion may boot with a service of the old group running. That keeps it from loading
    the change, which in turn keeps the new group from starting. A group that is started is left to the operator.
    Raises ControlError if a group does not stop.
    """
    if (cluster := Cluster.around(folder)) is not None:
        gone = set(cluster.groups) - set(_groups(VersionStore(folder).read_files()))
        cluster.stop([name for name in sorted(gone) if cluster.is_partly_running_here(name)], "")


def who() -> str:
    """The user who called sudo, else the user of this process."""
    with_sudo = os.environ.get("SUDO_USER", "")
    try:
        return with_sudo or pwd.getpwuid(os.getuid()).pw_name
    except KeyError:
        return str(os.getuid())


def _words(resources: Mapping[str, Resource]) -> tuple[object, ...]:
    """Agent, arguments and address of each resource, without its name."""
    return tuple((one.agent, one.kind, one.args, one.address) for one in resources.values())


def _groups(texts: FileContents) -> dict[str, dict[str, Resource]]:
    """Groups and their resources, by name."""
    groups = haresources.parse((texts["haresources"] or b"").decode("utf-8", "replace"))[0]
    return {group.name: {one.name: one for one in group.resources} for group in groups}
