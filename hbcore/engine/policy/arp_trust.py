"""Decide which ARP and NDP replies count as evidence (docs/design/two-nodes.md#untrusted-arp).

A virtual network may answer from its own table, even for a machine that is off. With `arp_replies: untrusted`, or after
`hbctl fence confirm --ignore-arp`, the replies for a node are therefore discarded, but only once it is known to be off.
Discarding them any earlier would turn them into silence, which other rules accept as evidence.
"""

from __future__ import annotations

from msgspec.structs import replace

from hbcore.engine.groups.group import Group
from hbcore.engine.membership import off
from hbcore.engine.membership.off import Purpose
from hbcore.engine.membership.peer import PeerView
from hbcore.engine.membership.reports import REACHABLE_STATES
from hbcore.engine.state import EngineState
from hbcore.model.events import ProbeFinished
from hbcore.model.override import IgnoreArpOverride


def filter_replies(state: EngineState, group: Group, event: ProbeFinished, now_ns: int) -> ProbeFinished:
    """Return a probe round of the group without the replies that are attributed to the network itself."""
    ping_ips = group.address_probe.ping_ips
    replies = tuple(reply for reply in event.replies if reply.ip in ping_ips or is_evidence(state, reply.mac, now_ns))
    return replace(event, replies=replies)


def _is_impersonated(state: EngineState, peer: PeerView, now_ns: int) -> bool:
    """True if a reply with the peer's MAC address cannot mean that the peer runs a group."""
    if peer.state(now_ns) in REACHABLE_STATES:
        return False
    if state.config.trusts_arp:
        override = state.overrides.get(IgnoreArpOverride, peer.name)
        is_ignored = override is not None and override.incarnation >= peer.incarnation
        return is_ignored and off.permits(state, peer, Purpose.SKIP_FENCING, now_ns)
    # A peer that has left is not fenced. If it has restarted unnoticed, it starts nothing without fencing or votes.
    return off.runs_nothing(state, peer, now_ns)


def is_evidence(state: EngineState, mac: bytes, now_ns: int) -> bool:
    """True if a packet that maps an IP address to `mac` shows that a machine uses that address."""
    absent = [peer for peer in state.peers.values() if _is_impersonated(state, peer, now_ns)]
    if state.config.trusts_arp and not absent:
        return True
    if mac in state.peer_macs:
        return not any(mac in peer.macs for peer in absent)
    if not state.cluster_macs:  # it may be from any server whose MAC addresses are unknown
        return any(not peer.macs and peer not in absent for peer in state.server_peers)
    # Some networks answer for every address with their router's MAC address, which is no conflict.
    return state.config.trusts_arp or mac in state.cluster_macs
