"""Give the daemon real-time scheduling while a group is being taken over or started.

Probe results, claims and starts expire within a few heartbeat intervals, and each stall of the daemon restarts its wait
for a silent peer. With many groups on an overloaded host, a takeover at normal priority would therefore never finish.
"""

from __future__ import annotations

import asyncio

from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.membership import off
from hbcore.engine.membership.off import Purpose
from hbcore.engine.policy.target_placement import locate_group
from hbcore.engine.state import EngineState
from hbcore.host.process import realtime

PRIORITY = 1  # the lowest real-time priority, so pulse still comes first
DURATION_S = 2.0


class PriorityBoost:
    """Temporary real-time scheduling for the event loop's thread. It has no effect where that is not permitted."""

    def __init__(self) -> None:
        self._votes: dict[str, str] = {}
        self._expiry: asyncio.TimerHandle | None = None

    def observe(self, state: EngineState, now_ns: int) -> None:
        """Renew the boost if a group is being claimed or started, a vote has changed, or an owner is silent."""
        groups = state.groups.values()
        is_acquiring = any(group.phase in (GroupPhase.CLAIMING, GroupPhase.STARTING) for group in groups)
        votes = {group.name: group.election.vote for group in groups if group.election.vote}
        if is_acquiring or votes != self._votes or _has_silent_owner(state, now_ns):
            self._votes = votes
            self.renew()

    def renew(self) -> None:
        """Use real-time scheduling for the next `DURATION_S` seconds."""
        if self._expiry is not None:
            self._expiry.cancel()
        error_code = realtime.enable_scheduling(PRIORITY)
        if not error_code:
            self._expiry = asyncio.get_running_loop().call_later(DURATION_S, realtime.disable_scheduling)


def _has_silent_owner(state: EngineState, now_ns: int) -> bool:
    """True if a group that should fail over is held by a peer that is silent, and not known to be off."""
    silent = {
        peer.name
        for peer in state.peers.values()
        if peer.is_late(now_ns) and not off.permits(state, peer, Purpose.STOP_WAITING, now_ns)
    }
    if not silent:
        return False
    managed = (group for group in state.groups.values() if state.is_enabled(group.name) and not group.frozen)
    return any(locate_group(state, group, now_ns) in silent for group in managed)
