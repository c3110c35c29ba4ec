"""Keep the side effects of a reload out of the event log.

A new daemon meets its peers anew, and the nodes' configurations differ until the last one has reloaded. Neither is
news. What does change is still logged: a peer that is lost or restarts, and a difference that outlasts the rollout.
This affects only the log, never a decision or an alarm. `hbcore.daemon.uptime` does the same for groups.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec
from msgspec import Struct, field

from hbcore.daemon.api.config_worker import ROLLOUT_GRACE_S
from hbcore.engine.engine import PEER_LOG_CODES
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.engine.state import EngineState
from hbcore.model.config import SECOND
from hbcore.model.effects import Effect, LogEvent

ROLLOUT_STEP_NS = int(ROLLOUT_GRACE_S * SECOND)  # a rollout counts as stalled if no node has reloaded for this long
JOINED_CODE = PEER_LOG_CODES[PeerState.TWO_WAY][0]
CONTACT_ENDED_CODES = {code for code, _ in PEER_LOG_CODES.values() if code != JOINED_CODE} | {
    "peer-not-seen",
    "peer-not-seen-quorum",
}


class LoggedState(Struct):
    """What the log has already reported, which one daemon passes to the next.

    Attributes:
        contacts: The incarnation of each peer that has joined and has not been reported as missing since.
        versions_mtime_ns: See `ConfigWorkerClient.reported_mtime_ns`.
    """

    contacts: dict[str, int] = field(default_factory=dict)
    versions_mtime_ns: int | None = None


class ReloadLogFilter:
    """A filter for the engine's log events about peers and their configuration.

    Attributes:
        contacts: As in `LoggedState`.
    """

    def __init__(self, state: EngineState, contacts: dict[str, int], created_ns: int) -> None:
        """Continue from the previous daemon's `contacts`, with an engine that was created at `created_ns`."""
        self.contacts = {name: incarnation for name, incarnation in contacts.items() if name in state.peers}
        self._state = state
        self._mismatch: LogEvent | None = None  # withheld while the rollout makes progress
        self._digests: list[int] = []
        self._progress_ns = created_ns
        self._missed: list[LogEvent] = []
        # The engine logs only changes from its initial state, so it would miss a loss between two daemons.
        for name in list(self.contacts):
            if (contact := state.peers[name].state(created_ns)) in (PeerState.LOST, PeerState.LEFT):
                code, severity = PEER_LOG_CODES[contact]
                self._missed.append(LogEvent(code, (("node", name),), severity, "node", name))
                del self.contacts[name]

    def filter_effects(self, effects: list[Effect], now_ns: int) -> list[Effect]:
        """Return the effects of an engine step without the events that are withheld, and with those that are due."""
        admitted = [effect for effect in effects if not isinstance(effect, LogEvent) or self._admit(effect, now_ns)]
        return [*self._take_due(now_ns), *admitted]

    def _admit(self, entry: LogEvent, now_ns: int) -> bool:
        peer = self._state.peers.get(entry.about)
        if entry.code == "config-mismatch":
            self._mismatch, self._digests, self._progress_ns = entry, self._list_digests(), now_ns
            return False
        if entry.code == "config-in-sync":
            withheld, self._mismatch = self._mismatch, None
            return withheld is None
        if entry.code == JOINED_CODE and peer is not None:
            known, self.contacts[peer.name] = self.contacts.get(peer.name), peer.incarnation
            return known != peer.incarnation
        if entry.code == "peer-restarted" and peer is not None and peer.name in self.contacts:
            self.contacts[peer.name] = peer.incarnation
        elif entry.code in CONTACT_ENDED_CODES:
            self.contacts.pop(entry.about, None)
        return True

    def _take_due(self, now_ns: int) -> Iterator[LogEvent]:
        while self._missed:
            yield self._missed.pop(0)
        if self._mismatch is None:
            return
        if (digests := self._list_digests()) != self._digests:
            self._digests, self._progress_ns = digests, now_ns
        elif now_ns - self._progress_ns >= ROLLOUT_STEP_NS:
            mismatch, self._mismatch = self._mismatch, None
            yield msgspec.structs.replace(mismatch, args=(("node", self._list_differing_nodes()),))

    def _list_digests(self) -> list[int]:
        return [peer.report.config_digest for peer in self._state.peers.values()]

    def _list_differing_nodes(self) -> str:
        """Return the peers that differ now. The peer that caused the withheld event may have caught up."""
        own = (0, self._state.config_sync.digest, self._state.config_sync.pending_digest)
        return ", ".join(name for name, peer in self._state.peers.items() if peer.report.config_digest not in own)
