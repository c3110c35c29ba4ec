"""Everything that is known about one DRBD resource on this host."""

from __future__ import annotations

from msgspec import Struct

from hbcore.model.replication import UNUSABLE_DISKS, ReplicaState


class ReplicaDetails(Struct, frozen=True):
    """The state of a DRBD resource in DRBD's own terms. With several volumes, each field describes the worst one.

    Attributes:
        state: The summary on which the engine decides.
        role: "Primary", "Secondary", "Down" if the resource is not up, or "Unknown" if its state could not be read.
        peer_role: "Primary", "Secondary" or "Unknown".
        connection: The state as in /proc/drbd, such as "Connected", "WFConnection", "StandAlone" or "SyncTarget".
        resync_percent: How much of a running resync is complete, from 0 to 100; None if there is none.
        out_of_sync_bytes: The amount of data that DRBD has marked as different from the peer's.
        devices: The block devices of its volumes, such as "/dev/drbd0".
        error: Why the state or the configuration could not be read, as a coded message; otherwise "".
        config_problems: Why `state.protected` is false, as coded messages.
    """

    state: ReplicaState = ReplicaState()
    role: str = "Unknown"
    peer_role: str = "Unknown"
    connection: str = ""
    resync_percent: float | None = None
    out_of_sync_bytes: int = 0
    devices: tuple[str, ...] = ()
    error: str = ""
    config_problems: tuple[str, ...] = ()

    @property
    def is_down(self) -> bool:
        """True if the resource is not up."""
        return self.role == "Down"

    @property
    def is_standalone(self) -> bool:
        """True if DRBD has no connection, and is not trying to establish one."""
        return self.connection == "StandAlone"

    @property
    def is_cut_off_from_data(self) -> bool:
        """True if this primary depended on its peer's disk and has lost the connection, so that its I/O fails.

        With several volumes, the summary does not prove that: one that is being added is Inconsistent and unconnected.
        """
        state = self.state
        return state.primary and not state.connected and state.disk in UNUSABLE_DISKS and len(self.devices) == 1
