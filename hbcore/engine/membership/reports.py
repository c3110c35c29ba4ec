"""Answer questions about a group from the peers' latest reports.

A report outlasts the contact with its sender, because what a lost node ran last decides whether it must be fenced. Each
question therefore says whether it counts all peers or only the live ones.
"""

from __future__ import annotations

from msgspec import Struct

from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.membership.peer import PeerView
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.model.heartbeat import GroupReport, GroupRunState

REACHABLE_STATES = (PeerState.TWO_WAY, PeerState.ONE_WAY)


class PeerReports(Struct, frozen=True):
    """The view of the node `node_name` on its `peers`. It stores nothing, so it is never out of date."""

    node_name: str
    peers: dict[str, PeerView]

    def of(self, group: Group) -> dict[str, GroupReport]:
        """Return each peer's latest report on the group, by node name. Peers without one are omitted."""
        wire_id = group.wire_id
        return {name: report for name, peer in self.peers.items() if (report := peer.group_report(wire_id)) is not None}

    def live(self, group: Group, now_ns: int) -> dict[str, GroupReport]:
        """Like `of`, for the peers that are heard, whether or not they hear this node."""
        reports = self.of(group).items()
        return {name: report for name, report in reports if self.peers[name].state(now_ns) in REACHABLE_STATES}

    def live_run_states(self, group: Group, now_ns: int) -> dict[str, GroupRunState]:
        """Return the group's state on this node and on each live peer that reports it, by node name."""
        states = {name: report.state for name, report in self.live(group, now_ns).items()}
        return {self.node_name: group.lifecycle.run_state, **states}

    def next_epoch(self, group: Group) -> int:
        """Return an epoch higher than this node's and than any that a peer has reported."""
        return max([group.ownership.epoch, *(report.epoch for report in self.of(group).values())]) + 1

    def blocked_nodes(self, group: Group) -> list[str]:
        """Return the nodes, possibly including this one, that have given up stopping the group."""
        peers = [node for node, report in self.of(group).items() if report.is_blocked]
        return [self.node_name, *peers] if group.phase is GroupPhase.BLOCKED else peers

    def has_failed_earlier(self, node: str, group: Group) -> bool:
        """True if the group has a failure on `node` whose backoff has passed, but which has not expired yet.

        Such a node may take the group over, but the group does not fail back to it automatically.
        """
        if node == self.node_name:
            return group.lifecycle.failed_earlier
        report = self.peers[node].group_report(group.wire_id)
        return report is not None and report.failed_earlier

    def has_definition_mismatch(self, group: Group) -> bool:
        """True if any peer defines the group differently or not at all."""
        return any(definition_differs(peer, group) for peer in self.peers.values())


def definition_differs(peer: PeerView, group: Group) -> bool:
    """True if the peer has not applied this node's definition of the group. False until it has sent a report."""
    if not peer.report.groups and not peer.report.config_digest:
        return False
    peer_report = peer.group_report(group.wire_id)
    return peer_report is None or peer_report.digest != group.digest
