"""Preserve the uptime of groups across a hot restart.

A new daemon probes and adopts every running group, so to its engine they have just started. The previous daemon
therefore saves their start times. That of a resource remains valid until it is started or stopped, and that of a group
until any of its resources is. The adoption is not logged. This affects only the status and the log, never a decision.
"""

from __future__ import annotations

from pathlib import Path

from msgspec import Struct, field

from hbcore.api.schema import ClusterStatus
from hbcore.daemon import handover_files
from hbcore.model.effects import Effect, LogEvent, RunOperation


class LocalUptime(Struct, frozen=True):
    """The Unix times at which a group and its resources, by name, started on this node.

    `since` is None once a resource has been started or stopped. That resource is then no longer listed.
    """

    since: float | None
    resources: dict[str, float | None]


class RemoteState(Struct, frozen=True):
    """The state of a group on a peer, and the Unix time since which this node has seen it; None if unknown."""

    state: str
    node: str
    epoch: int
    since: float | None


class Uptimes(Struct):
    """The start times that the engine does not know.

    Attributes:
        local: The groups that have run on this node since before this daemon started.
        remote: The groups that were last seen on a peer. `hbcore.daemon.api.status` updates them.
    """

    local: dict[str, LocalUptime] = field(default_factory=dict)
    remote: dict[str, RemoteState] = field(default_factory=dict)

    def save(self, path: Path, status: ClusterStatus) -> None:
        """Save the start times for the next daemon."""
        # A group that is still being probed keeps the times of the daemon before this one.
        local = {group.name: self.local[group.name] for group in status.groups if group.name in self.local}
        for group in status.groups:
            running = {item.name: item.since for item in group.resources if item.state == "started"}
            if group.node == status.node and group.state in ("started", "maintenance") and running:
                is_complete = all(item.name in running or item.disabled for item in group.resources)
                local[group.name] = LocalUptime(group.since if is_complete else None, running)
        remote = {group.name: self.remote[group.name] for group in status.groups if group.name in self.remote}
        handover_files.save(path, Uptimes(local, remote))

    def filter_effects(self, effects: list[Effect]) -> list[Effect]:
        """Forget the times that `effects` invalidate, and return the effects without the events of an adoption."""
        if not self.local:
            return effects
        for effect in effects:
            if isinstance(effect, RunOperation) and effect.operation != "status" and effect.group in self.local:
                resources = self.local[effect.group].resources
                resources.pop(effect.resource.name, None)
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
