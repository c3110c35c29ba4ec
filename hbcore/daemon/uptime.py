"""Preserve the uptime of groups across a hot restart.

A new daemon probes and adopts every running group, so to its engine they have just started. The previous daemon
therefore saves their start times. They remain valid until a resource of the group is started or stopped, and until
then its adoption is not logged. This affects only the status and the log, never a decision.
"""

from __future__ import annotations

import contextlib
from pathlib import Path

import msgspec
from msgspec import Struct, field

from hbcore.api.schema import ClusterStatus
from hbcore.model.effects import Effect, LogEvent, RunOperation

ADOPTION_CODES = ("group-found", "group-started")


class LocalUptime(Struct, frozen=True):
    """The Unix times at which a group and its resources, by name, started on this node."""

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
        local: The groups that have run on this node, untouched, since before this daemon started.
        remote: The groups that were last seen on a peer. `hbcore.daemon.api.status` updates them.
    """

    local: dict[str, LocalUptime] = field(default_factory=dict)
    remote: dict[str, RemoteState] = field(default_factory=dict)

    @classmethod
    def load(cls, path: Path, *, resumed: bool) -> Uptimes:
        """Read and delete the file of the previous daemon. It counts only if this one directly replaces that one."""
        try:
            data = path.read_bytes()
            path.unlink()
            return msgspec.json.decode(data, type=cls) if resumed else cls()
        except (OSError, msgspec.DecodeError):
            return cls()

    def save(self, path: Path, status: ClusterStatus) -> None:
        """Save the start times for the next daemon. Errors are ignored, because the times are only displayed."""
        local = {
            group.name: LocalUptime(group.since, {resource.name: resource.since for resource in group.resources})
            for group in status.groups
            if (group.state, group.node) == ("started", status.node)
        }
        remote = {group.name: self.remote[group.name] for group in status.groups if group.name in self.remote}
        with contextlib.suppress(OSError):
            path.write_bytes(msgspec.json.encode(Uptimes(local, remote)))

    def filter_effects(self, effects: list[Effect]) -> list[Effect]:
        """Forget the groups that `effects` start or stop, and return the effects without the adoption of the others."""
        if not self.local:
            return effects
        for effect in effects:
            if isinstance(effect, RunOperation) and effect.operation != "status":
                self.local.pop(effect.group, None)
        return [
            effect
            for effect in effects
            if not (isinstance(effect, LogEvent) and effect.code in ADOPTION_CODES and effect.about in self.local)
        ]
