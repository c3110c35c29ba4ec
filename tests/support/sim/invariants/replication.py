"""Check the invariants of DRBD volumes, in every kind of run that has one.

    D1  A replica that can write, or is the source of a resync, has every acknowledged write.
    D2  DRBD never detects a split brain.
    D3  The two replicas can never write at the same time.
    D4  A primary is not stopped for a move to a replica that DRBD has reported as not in sync.

`stale_data: allow` and an operator's promotion excuse D1 and D2. They excuse D3 only for two nodes without fencing,
where the protection gaps permit two owners.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from hbcore.model.effects import LogEvent
from hbcore.model.replication import DiskState

if TYPE_CHECKING:
    from tests.support.sim.cluster.drbd import SimVolume
    from tests.support.sim.cluster.machine import SimMachine

LOST_WRITES, SPLIT_BRAINS = "DRBD volumes that lost writes", "DRBD split brains"  # counters


class ReplicationChecker:
    """The checks D1 to D4. Each is reported at most once per volume."""

    def __init__(self, record_violation: Callable[[str, str, str], None]) -> None:
        self._record_violation = record_violation
        self._seen: set[tuple[str, str]] = set()  # (invariant, volume)

    def _report(self, invariant: str, volume: SimVolume, text: str, counter: str = "") -> None:
        """Record a violation. One with a `counter` is only counted if stale data was accepted."""
        if (invariant, volume.name) in self._seen:
            return
        self._seen.add((invariant, volume.name))
        if counter and volume.stale_data_accepted:
            volume.world.checker.count(counter)
        else:
            self._record_violation(invariant, volume.group, f"{volume.name}: {text}")

    def check_volume(self, volume: SimVolume) -> None:
        for replica in volume.replicas:
            is_source = replica.connected and replica.disk is DiskState.UP_TO_DATE and volume.is_replicating
            is_serving = replica.can_write and volume.users <= replica.machine.kernel.services
            if (is_source or is_serving) and (lost := (volume.acknowledged & ~replica.writes).bit_count()):
                self._report("D1", volume, f"{replica.machine.name} lacks {lost} acknowledged writes", LOST_WRITES)
        if all(replica.can_write for replica in volume.replicas):
            config = volume.world.config
            if not (volume.stale_data_accepted and not config.uses_majority and not config.fencing):
                self._report("D3", volume, "both replicas are primary and can write")

    def on_split_brain(self, volume: SimVolume) -> None:
        self._report("D2", volume, "DRBD has detected a split brain", SPLIT_BRAINS)

    def on_log_event(self, machine: SimMachine, event: LogEvent) -> None:
        if event.code != "moving" or machine.daemon is None:
            return
        for name, state in machine.daemon.drbd.reported.items():
            volume = machine.world.volumes[name]
            if ("group", volume.group) in event.args and state.primary and not state.is_peer_in_sync:
                self._report("D4", volume, f"{machine.name} stops the group, but the other replica is not in sync")
