"""Detect late heartbeats, and links that are silent while the peer's heartbeats still arrive on other links.

The results are only logged and shown; no cluster decision depends on them. `link_diagnosis` finds out why a link is
silent.
"""

from __future__ import annotations

from collections.abc import Collection, Iterator

from hbcore.engine.membership.peer import PeerView
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.engine.state import EngineState
from hbcore.model.config import SECOND
from hbcore.model.effects import LogEvent

IN_CONTACT_STATES = (PeerState.TWO_WAY, PeerState.ONE_WAY)
LINK_GRACE_NS = 5 * SECOND  # after first contact, the links may come up one at a time


def find_unrelated_links(state: EngineState, peer: PeerView, own_links: Collection[str]) -> set[str]:
    """Return the links that do not lead to `peer`: unicast links to this node (`own_links`) and to other peers.

    ha.cf does not specify which node a unicast address belongs to, so that is learned from the heartbeats that arrive.
    A link that has never received one is assumed to lead to `peer`, unless another unicast link on the same interface
    does.
    """
    unicast = [link for link in state.config.links if link.is_unicast and link.name not in own_links]
    if len(state.peers) == 1 or not unicast:
        return set(own_links)
    reached_on = {(link.device, link.media) for link in unicast if peer.links[link.name].heard_ns}
    return set(own_links) | {
        link.name
        for link in unicast
        if not peer.links[link.name].heard_ns
        and ((link.device, link.media) in reached_on or any(p.links[link.name].heard_ns for p in state.peers.values()))
    }


def find_silent_links(peer: PeerView, unrelated: Collection[str], now_ns: int) -> list[str]:
    """Return the links that receive no heartbeats from the peer, provided that another link still does.

    The `unrelated` links do not lead to the peer, and are ignored (see `find_unrelated_links`).
    """
    if peer.state(now_ns) not in IN_CONTACT_STATES or now_ns - peer.two_way_since_ns < LINK_GRACE_NS:
        return []
    links = (link for link in peer.links.values() if link.name not in unrelated)
    states = {link.name: link.state(now_ns, peer.timing, peer.lease) for link in links}
    down = [name for name, state in states.items() if state == "down"]
    return down if len(down) < len(states) else []


def format_remaining_links(peer: PeerView, unrelated: Collection[str], silent: Collection[str]) -> str:
    """Return the links that still receive the peer's heartbeats, as a comma-separated list for messages."""
    return ", ".join(name for name in peer.links if name not in unrelated and name not in silent)


class PeerLinkMonitor:
    """A monitor that reports when a link to one peer is lost or restored, or the peer's heartbeats are late."""

    def __init__(self, peer: PeerView) -> None:
        self._peer = peer
        self._silent: list[str] = []
        self._late = False

    def poll(self, unrelated: Collection[str], now_ns: int) -> Iterator[LogEvent]:
        """Yield a log event for each change since the last call. Call this about once a second."""
        peer = self._peer.for_display()
        silent = find_silent_links(peer, unrelated, now_ns)
        in_contact = peer.state(now_ns) in IN_CONTACT_STATES
        remaining = format_remaining_links(peer, unrelated, silent)
        for name in silent:
            if name not in self._silent:
                args = (("node", peer.name), ("link", name), ("left", remaining))
                yield LogEvent("link-lost", args, "warning", "link", name)
        for name in self._silent:
            if name not in silent and in_contact:
                yield LogEvent("link-restored", (("node", peer.name), ("link", name)), "info", "link", name)
        self._silent = silent
        late = in_contact and peer.silent_ns(now_ns) >= peer.timing.warntime_ns
        if late and not self._late:
            seconds, limit = (f"{ns / SECOND:.1f}" for ns in (peer.silent_ns(now_ns), peer.timing.deadtime_ns))
            args = (("node", peer.name), ("seconds", seconds), ("deadtime", limit))
            yield LogEvent("heartbeat-late", args, "warning", "link", peer.name)
        self._late = late
