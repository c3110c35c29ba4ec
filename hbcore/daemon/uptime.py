"""Track the uptime of groups on peers, and preserve all uptimes across a hot restart.

Heartbeats carry no start times, so the uptime of a group on a peer counts from when this node heard that it started.

A new daemon probes and adopts every running group, so to its engine they have just started. The previous daemon
therefore saves their start times. That of a resource remains valid until it is started or stopped, and that of a group
until it is interrupted. The adoption is not logged. This affects only the status and the log, never a decision.
"""

from __future__ import annotations

import time
from collections.abc import Iterable, Mapping
from pathlib import Path

from msgspec import Struct, field

from hbcore.api.schema.status import ClusterStatus
from hbcore.daemon import handover_files
from hbcore.engine.groups.group import Group
from hbcore.engine.membership.peer import PeerView
from hbcore.model.effects import Effect, LogEvent, RunOperation
from hbcore.model.heartbeat import GroupRunState


class LocalUptime(Struct, frozen=True):
    """The Unix times at which a group and its resources, by name, started on this node.

    `since` is None once the group has been interrupted. A resource that is started or stopped is no longer listed.
    """

    since: float | None
    resources: dict[str, float | None]


class RemoteState(Struct, frozen=True):
    """The state of a group on a peer, and the Unix time at which it began; None if before the peer was first heard."""

    state: GroupRunState
    epoch: int
    since: float | None


class Uptimes(Struct):
    """The start times that the engine does not know.

    Attributes:
        local: The groups that have run on this node since before this daemon started.
        remote: The state of the groups on each peer that has been heard, by node name and wire ID.
        change_counts: Each peer's `change_count` when its report was last recorded. Not saved.
    """

    local: dict[str, LocalUptime] = field(default_factory=dict)
    remote: dict[str, dict[int, RemoteState]] = field(default_factory=dict)
    change_counts: dict[str, int] = field(default_factory=dict)

    def record_peer_reports(self, peers: Iterable[PeerView]) -> None:
        """Record the changes in the peers' reports. Call this as heartbeats arrive, not only for a status request."""
        for peer in peers:
            if peer.change_count == self.change_counts.get(peer.name, 0):
                continue
            self.change_counts[peer.name] = peer.change_count
            since = time.time() if peer.name in self.remote else None
            previous = self.remote.get(peer.name, {})
            current = self.remote[peer.name] = {}
            for wire_id, report in peer.group_reports.items():
                entry = previous.get(wire_id)
                is_probing = report.state is GroupRunState.UNKNOWN  # as after a reload, which interrupts nothing
                state = GroupRunState.STARTED if report.stays_up else report.state
                if entry is None or not (is_probing or (entry.state, entry.epoch) == (state, report.epoch)):
                    entry = RemoteState(state, report.epoch, since)
                current[wire_id] = entry

    def get_remote_since(self, node: str, wire_id: int) -> float | None:
        """Return the Unix time at which a group entered its state on a peer; None if unknown."""
        entry = self.remote.get(node, {}).get(wire_id)
        return entry.since if entry else None

    def save(self, path: Path, status: ClusterStatus) -> None:
        """Save the start times for the next daemon."""
        # A group that is still being probed keeps the times of the daemon before this one.
        local = {group.name: self.local[group.name] for group in status.groups if group.name in self.local}
        for group in status.groups:
            running = {item.name: item.since for item in group.resources if item.state == "started"}
            if group.node == status.node and group.state in ("started", "maintenance") and running:
                is_complete = all(item.name in running or item.disabled for item in group.resources)
                local[group.name] = LocalUptime(group.since if is_complete else None, running)
        handover_files.save(path, Uptimes(local, self.remote))

    def filter_effects(self, effects: list[Effect], groups: Mapping[str, Group]) -> list[Effect]:
        """Forget the times that `effects` invalidate, and return the effects without the events of an adoption."""
        if not self.local:
            return effects
        for effect in effects:
            if isinstance(effect, RunOperation) and effect.operation != "status" and effect.group in self.local:
                resources = self.local[effect.group].resources
                resources.pop(effect.resource.name, None)
                if not groups[effect.group].stays_up:
                    self.local[effect.group] = LocalUptime(None, resources)
                if not resources:
                    del self.local[effect.group]
            elif isinstance(effect, LogEvent) and effect.code == "group-stopped":  # finding it running again is news
                self.local.pop(effect.about, None)
        return [effect for effect in effects if not (isinstance(effect, LogEvent) and self._is_adoption(effect))]

    def _is_adoption(self, entry: LogEvent) -> bool:
        uptime = self.local.get(entry.about)
        return uptime is not None and (
            entry.code == "group-found" or (entry.code == "group-started" and uptime.since is not None)
        )
