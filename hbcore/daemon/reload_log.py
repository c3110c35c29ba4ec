"""Keep the side effects of a reload out of the event log.

The nodes' configurations differ until the last one has reloaded. That is logged only if it outlasts the rollout.
This affects only the log, never a decision or an alarm. `hbcore.daemon.uptime` does the same for groups.
"""

from __future__ import annotations

from collections.abc import Iterator

import msgspec
from msgspec import Struct

from hbcore.daemon.api.config_worker import ROLLOUT_GRACE_S
from hbcore.engine.state import EngineState
from hbcore.model.config import SECOND
from hbcore.model.effects import Effect, LogEvent

ROLLOUT_STEP_NS = int(ROLLOUT_GRACE_S * SECOND)  # a rollout counts as stalled if no node has reloaded for this long


class LoggedState(Struct):
    """What the log has already reported, which one daemon passes to the next.

    Attributes:
        versions_mtime_ns: See `ConfigWorkerClient.reported_mtime_ns`.
    """

    versions_mtime_ns: int | None = None


class ReloadLogFilter:
    """A filter for the engine's log events about the peers' configuration."""

    def __init__(self, state: EngineState, created_ns: int) -> None:
        self._state = state
        self._mismatch: LogEvent | None = None  # withheld while the rollout makes progress
        self._digests: list[int] = []
        self._progress_ns = created_ns

    def filter_effects(self, effects: list[Effect], now_ns: int) -> list[Effect]:
        """Return the effects of an engine step without the events that are withheld, and with those that are due."""
        admitted = [effect for effect in effects if not isinstance(effect, LogEvent) or self._admit(effect, now_ns)]
        return [*self._take_due(now_ns), *admitted]

    def _admit(self, entry: LogEvent, now_ns: int) -> bool:
        if entry.code == "config-mismatch":
            self._mismatch, self._digests, self._progress_ns = entry, self._list_digests(), now_ns
            return False
        if entry.code == "config-in-sync":
            withheld, self._mismatch = self._mismatch, None
            return withheld is None
        return True

    def _take_due(self, now_ns: int) -> Iterator[LogEvent]:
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
