"""The rules by which nodes agree on one committed configuration (docs/design/configuration.md#versions).

The functions are pure. `hbcore.daemon.config_follower` acts on them, and tests/sim/model/versions.py searches their
interleavings.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Sequence
from enum import StrEnum

from msgspec import Struct
from msgspec.structs import replace

from hbcore.model.config import ClusterConfig, ConfigVersion, GroupDef
from hbcore.model.group_change import has_same_resources
from hbcore.model.heartbeat import Proposal

MAX_ANCESTORS = 1000  # a node that has missed more versions counts as diverged


class NodeVersion(Struct, frozen=True):
    """What a node's heartbeats say about its shared files."""

    node: str
    version: ConfigVersion
    proposal: Proposal = Proposal()
    is_witness: bool = False
    has_same_overrides: bool = True  # as the local node

    @property
    def files_digest(self) -> int:
        return self.proposal.digest or self.version.digest


class SyncAction(StrEnum):
    ADOPT = "adopt"  # commit a peer's version, whose contents this node has already
    FETCH = "fetch"  # copy a peer's version, and commit it if it descends from this node's
    RECOVER = "recover"  # commit a version that no live server has, if this node has its contents
    PROPOSE = "propose"  # commit the edited files, which all nodes have
    OMIT = "omit"  # commit the present contents again, without the groups between which the edit moves resources


class SyncStep(Struct, frozen=True):
    """One way to reach a newer `version`. `node` is the peer that has it, and `parents` are a proposal's parents."""

    action: SyncAction
    version: ConfigVersion
    node: str = ""
    parents: tuple[ConfigVersion, ...] = ()
    omitted: tuple[str, ...] = ()  # the groups of an OMIT

    @property
    def is_announced(self) -> bool:
        """True if another node has committed the version."""
        return self.action in (SyncAction.ADOPT, SyncAction.FETCH, SyncAction.RECOVER)

    @property
    def is_new_edit(self) -> bool:
        """True for a proposal, unless one of the newest versions has these contents, and so has their overrides."""
        return bool(self.parents) and ConfigVersion(self.parents[0].number, self.version.digest) not in self.parents


def is_ancestor(version: ConfigVersion, lineage: Iterable[ConfigVersion]) -> bool:
    """True if a version with this `lineage` may replace `version`.

    Equal contents under a higher number count, as for a reinstalled node. Under a lower number they do not, because
    `version` then undoes a change that the lineage still has.
    """
    return any(entry.digest == version.digest and entry.number >= version.number for entry in lineage)


def merge_lineages(*lineages: Iterable[ConfigVersion]) -> tuple[ConfigVersion, ...]:
    """Return the newest MAX_ANCESTORS of all these versions, newest first."""
    versions = {version for lineage in lineages for version in lineage}
    return tuple(sorted(versions, key=lambda version: (-version.number, version.digest))[:MAX_ANCESTORS])


def derive_lineage(
    parent: Iterable[ConfigVersion], digest: int, number: int = 0, merged: Iterable[ConfigVersion] = ()
) -> tuple[ConfigVersion, ...]:
    """Return a child of the lineage `parent`, followed by its ancestors.

    The child is numbered at least `number`, and also replaces the `merged` versions.
    """
    ancestors = merge_lineages(parent, merged)
    return ConfigVersion(max(number, ancestors[0].number + 1), digest), *ancestors


def are_siblings(first: ConfigVersion, second: ConfigVersion) -> bool:
    """True if the heartbeats alone show that two histories have diverged."""
    return first.number == second.number and first.digest != second.digest


def list_steps(local: NodeVersion, peers: Sequence[NodeVersion], node_count: int) -> list[SyncStep]:
    """Return the steps that a node may take, best first. `peers` are the live ones of `node_count` nodes."""
    newer = [peer for peer in peers if peer.version.number > local.version.number]
    newer.sort(key=lambda peer: -peer.version.number)
    steps = []
    for peer in newer:
        if not peer.is_witness:  # unlike a heartbeat, a fetch also brings the author and the edits of ha.cf
            steps.append(SyncStep(SyncAction.FETCH, peer.version, peer.node))
        # Edited files lack the overrides that were committed with the version, such as the removal of a home.
        has_files = peer.version.digest == local.files_digest and peer.has_same_overrides
        if peer.version.digest == local.version.digest or has_files:
            steps.append(SyncStep(SyncAction.ADOPT, peer.version, peer.node))
    nodes = [local, *peers]
    is_unanimous = len(nodes) == node_count and all(_supports(node, local.proposal.digest) for node in nodes)
    # Nobody could fetch a version that only a witness has.
    has_source = not local.is_witness or any(not peer.is_witness and not peer.proposal.digest for peer in peers)
    # A version's overrides follow from the newest version, so an outdated node leaves the commit to another.
    is_committed = any(peer.version.digest == local.files_digest for peer in newer)
    if is_unanimous and has_source and not steps and not is_committed:
        parents = merge_lineages(node.version for node in nodes)
        version = ConfigVersion(parents[0].number + 1, local.proposal.digest)
        steps.append(SyncStep(SyncAction.PROPOSE, version, parents=parents))
    return steps


def restrict_omissions(steps: Iterable[SyncStep], peers: Sequence[NodeVersion]) -> Iterator[SyncStep]:
    """Yield the `steps`, but no OMIT that would replace a version with other contents.

    The nodes have agreed to replace their versions with the edited files, whereas an intermediate version has this
    node's old ones. A peer that has already committed the edit would accept it as a descendant, and overwrite its
    files. So an OMIT has no parent but the local version. A server with other contents might then never load it, and
    the groups would stay down, so the step waits for that server. A witness can follow with the second version.
    """
    for step in steps:
        if step.action is not SyncAction.OMIT:
            yield step
        elif all(peer.is_witness or peer.version.digest == step.version.digest for peer in peers):
            yield replace(step, parents=())


def list_recovery_steps(local: NodeVersion, peers: Sequence[NodeVersion], newest: ConfigVersion) -> list[SyncStep]:
    """Return the step to the `newest` version that this node has heard of, unless a live server can supply it."""
    servers = [local, *(peer for peer in peers if not peer.is_witness)]
    if local.is_witness or any(server.version.number >= newest.number for server in servers):
        return []
    # The overrides of edited files follow from the previous version, as they do for a proposal.
    has_files = newest == ConfigVersion(local.version.number + 1, local.files_digest)
    return [SyncStep(SyncAction.RECOVER, newest, parents=(local.version,) if has_files else ())]


def _supports(node: NodeVersion, digest: int) -> bool:
    return node.files_digest == digest and (node.proposal.is_ready or not node.proposal.digest)


def is_compatible(running: ClusterConfig, committed: ClusterConfig) -> bool:
    """True if groups may start under the `running` configuration while the `committed` one awaits a hot restart.

    A new node list or deadtime cannot be loaded while a peer is lost, which is just when a failover is needed.
    """
    if committed.trusts_arp != running.trusts_arp:
        return False
    if any(node in running.nodes and node not in running.fenceable_nodes for node in committed.fenceable_nodes):
        return False
    new = {group.name: group for group in committed.groups}
    return all(old.name in new and has_same_resources(old, new[old.name]) for old in running.groups)


def list_edited_groups(committed: Iterable[GroupDef], edited: Iterable[GroupDef]) -> list[str]:
    """Return the groups whose resources an edit changes, if they are exclusive before or after it."""
    by_name = {group.name: group for group in edited}
    names = []
    for old in committed:
        new = by_name.get(old.name)
        if new is None:
            is_edited = old.exclusive
        else:
            is_edited = (old.exclusive or new.exclusive) and not has_same_resources(old, new)
        if is_edited:
            names.append(old.name)
    return names
