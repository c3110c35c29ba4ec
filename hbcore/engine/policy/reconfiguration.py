"""Decide whether a running node may load a new configuration.

Each node checks its pending configuration for itself. Two node lists that are in use at the same time differ by at most
one added, removed or replaced node, so their majorities share a live node. `hbcore.engine.pulse.renumbering` carries
pulse's state over to the new list. See docs/design/quorum.md#membership and docs/design/placement.md#maintenance.
"""

from __future__ import annotations

from collections.abc import Iterable

from hbcore.engine.membership import off
from hbcore.engine.membership.off import Purpose
from hbcore.engine.membership.peer import PeerView
from hbcore.engine.policy import admission, forced_quorum, moves
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.engine.state import EngineState
from hbcore.model.config import ClusterConfig, LinkConfig, Voters
from hbcore.model.config_sync import NodeVersion
from hbcore.model.group_change import list_stops


def list_node_versions(state: EngineState, now_ns: int) -> list[NodeVersion]:
    """Return the version of this node, followed by those of the live peers that have reported one."""
    live = state.live_peers(now_ns)
    nodes = [NodeVersion(state.node_name, state.config.version, state.config_sync.proposal, state.is_witness)]
    for name, peer in state.peers.items():
        report = peer.report
        if name in live and report.config_version.number:
            is_witness = name in state.config.witnesses
            has_same_overrides = report.overrides_digest == state.overrides.digest()
            nodes.append(NodeVersion(name, report.config_version, report.proposal, is_witness, has_same_overrides))
    return nodes


def list_still_held(state: EngineState, held: Iterable[str], now_ns: int) -> tuple[str, ...]:
    """Return the groups `held` since the boot, without those that a node now runs under this node's version.

    Taking such a group over only continues what the cluster does already (docs/design/configuration.md#edited-files).
    """
    return tuple(name for name in held if not _find_current_owner(state, name, now_ns))


def _find_current_owner(state: EngineState, name: str, now_ns: int) -> str:
    """Return the live node that runs the group under this node's version; "" if there is none."""
    if name not in state.groups or state.maintenance_of(name):  # its recorded owner may not run it
        return ""
    owner = state.running_node(name, now_ns)
    if owner in state.peers and state.peers[owner].report.config_version != state.config.version:
        return ""
    return owner


def find_proposal_refusal(state: EngineState, proposed: ClusterConfig, now_ns: int) -> admission.Refusal | None:
    """Return why edited files may not commit by themselves, or None. All but `admission.PENDING` need an operator.

    They must be admitted like any change, and must neither stop nor lock out a running exclusive resource.
    """
    refusal = admission.find_refusal(
        state, proposed.groups, now_ns, auto_failback=proposed.auto_failback, local_only=True
    )
    if refusal:
        return refusal
    definitions = {group.name: group for group in proposed.groups}
    interrupted = moves.list_interrupted(state, proposed.groups)
    for name, group in state.groups.items():
        owner = _find_current_owner(state, name, now_ns) if group.lifecycle.stopped else state.node_name
        if not group.exclusive or not owner:
            continue
        if others := state.config.list_reserving_nodes(proposed, group.definition) - {owner}:
            return admission.Refusal("fence-storage-in-use", {"group": name, "owner": owner, "node": min(others)})
        if name in interrupted or list_stops(group.definition, definitions.get(name)):
            return admission.Refusal("edits-stop-exclusive", {"group": name})
    return None


def find_impatient_peers(state: EngineState, unaware: Iterable[int], now_ns: int) -> list[str]:
    """Return the peers that could take over too early if this node lengthened its leases now.

    `unaware` are the indexes of the peers that have not confirmed the longer deadtime or grace period. One that is off
    does not matter. Neither do lost peers that cannot form a majority.
    """
    peers = [state.peers[state.config.name_of(index)] for index in unaware]
    peers = [peer for peer in peers if not off.permits(state, peer, Purpose.RECONFIGURE, now_ns)]
    if state.uses_majority and len(state.config.nodes) - len(peers) >= state.majority:
        peers = [peer for peer in peers if peer.state(now_ns) not in (PeerState.LOST, PeerState.NEVER_SEEN)]
    return [peer.name for peer in peers]


def find_severed_peers(state: EngineState, links: Iterable[LinkConfig], now_ns: int) -> list[str]:
    """Return the peers that have a working link to this node, but none among `links`.

    A one-way link does not count as working, so that a reload can repair it. See docs/design/configuration.md#links.
    """
    new = {link.channel for link in links}
    kept = {link.name for link in state.config.links if link.channel in new}
    severed = []
    for peer in state.peers.values():
        oldest_ns = max(0, now_ns - peer.timing.deadtime_ns)
        working = {name for name, link in peer.links.items() if link.two_way_ns > oldest_ns}
        if working and working.isdisjoint(kept):
            severed.append(peer.name)
    return severed


def check_membership_change(state: EngineState, new: Voters, digest: int, now_ns: int) -> tuple[str, str]:
    """Check whether this node may switch to a new node list.

    If a peer already reports the new digest, it has checked the state of the cluster, and this node may switch too.
    Otherwise every remaining peer must have been in the current list for one deadtime. The peer need not be heard right
    now: it may have switched already, and it never returns to an older list. Under forced quorum, a remaining peer may
    instead be confirmed off.

    Args:
        state: The engine state, with the current list.
        new: The new list.
        digest: `ClusterConfig.digest()` of the new configuration.
        now_ns: The current time.

    Returns:
        The message code of the refusal and the nodes or group it refers to, or ("", "") if the switch is allowed.
    """
    old = state.config.voters
    removed, added = set(old.nodes) - set(new.nodes), set(new.nodes) - set(old.nodes)
    if new == old:
        return "", ""
    if state.node_name in removed:
        return "reload-local-node-removed", state.node_name
    if len(removed) > 1 or len(added) > 1:
        return "reload-multiple-node-changes", ", ".join(sorted(removed | added))
    if (removed or added) and old.uses_majority is not new.uses_majority:
        return "reload-needs-two-steps", ", ".join(sorted(removed | added))
    # A report that this daemon has only inherited may date from before the current list.
    if any(peer.last_header is not None and peer.report.config_digest == digest for peer in state.peers.values()):
        return "", ""
    for name in sorted(removed):
        if not off.permits(state, state.peers[name], Purpose.RECONFIGURE, now_ns):
            return "reload-node-not-stopped", name
    forced = bool(forced_quorum.find_forced_node(state, now_ns))
    for name, peer in state.peers.items():
        if name in removed or (forced and off.permits(state, peer, Purpose.RECONFIGURE, now_ns)):
            continue
        if not peer.two_way_since_ns or now_ns - peer.two_way_since_ns < state.lease.deadtime_ns:
            return "reload-node-unreachable", name
        if peer.report.config_digest != state.config_sync.digest:
            return "reload-config-mismatch", name
        if state.uses_majority and (group := _find_vote_disagreement(state, peer)):
            return "reload-owner-disputed", group
    return "", ""


def _find_vote_disagreement(state: EngineState, peer: PeerView) -> str:
    """Return an exclusive group for which the peer's vote differs from this node's, or "".

    Such votes never expire, and those of a removed node are lost, so all remaining nodes must agree on them.
    """
    for group in state.groups.values():
        report = peer.group_report(group.wire_id)
        if group.exclusive and (report is None or report.vote != state.encode_vote(group.election.vote)):
            return group.name
    return ""
