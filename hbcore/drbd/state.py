"""Read the state of DRBD resources from `drbdsetup events2`, which DRBD 8.4 and 9 both have (drbdsetup(8)).

Each line of its output has the form "ACTION OBJECT KEY:VALUE...". A reading takes no lock that a promotion holds, and
does no I/O on the volume, so it also works while the fence-peer handler runs.
"""

from __future__ import annotations

import asyncio
import contextlib
import subprocess
from collections.abc import Callable, Iterable, Mapping

from msgspec import Struct

from hbcore.agents.output import summarize_output
from hbcore.drbd import tools
from hbcore.drbd.details import ReplicaDetails
from hbcore.drbd.tools import DrbdError
from hbcore.host.process.run import KILL_TIMEOUT_S, kill_process
from hbcore.model.replication import DiskState, ReplicaState

DOWN = ReplicaDetails(ReplicaState(disk=DiskState.DISKLESS), role="Down")
END_OF_STATE = "exists -"  # follows the lines that describe the current state

_DISK_STATES = {state.value: state for state in DiskState} | dict.fromkeys(
    ("Attaching", "Detaching", "Failed", "Negotiating"), DiskState.DISKLESS
)
_ROLES = ("Primary", "Secondary")
_RESYNC_STATES = ("SyncTarget", "SyncSource", "PausedSyncT", "PausedSyncS")
# From worst to best. In the first two, writes are not replicated although the nodes are connected.
_REPLICATION_STATES = (
    *("Behind", "Ahead", *_RESYNC_STATES, "StartingSyncT", "StartingSyncS", "WFBitMapT", "WFBitMapS", "WFSyncUUID"),
    *("VerifyT", "VerifyS", "Established"),
)
# The names in /proc/drbd of a connection without replication, where they differ.
_CONNECTION_NAMES = {"Connecting": "WFConnection", "Connected": "WFReportParams"}


class StateChange(Struct, frozen=True):
    """One notification about a resource.

    Attributes:
        resource: The name of the resource.
        connected: Whether a volume is replicated now; None if the notification does not say.
        peer_disk: The new state of the peer's disk; UNKNOWN if the notification does not say.
        split_brain: DRBD has found a split brain that it cannot resolve.
    """

    resource: str
    connected: bool | None = None
    peer_disk: DiskState = DiskState.UNKNOWN
    split_brain: bool = False


async def read_state(resource: str) -> ReplicaDetails:
    """Return the kernel's state of a resource, without `split_brain`, `protected` and `config_problems`.

    Raises:
        DrbdError: The state is unknown.
    """
    if not tools.is_module_loaded():
        return DOWN
    return parse_state(await tools.query("drbdsetup", "events2", "--now", "--statistics", resource=resource), resource)


def parse_state(text: str, resource: str) -> ReplicaDetails:
    """Parse the output of `drbdsetup events2 --now --statistics RESOURCE`.

    Raises:
        DrbdError: The output is incomplete or not understood, or the resource has several peers.
    """
    lines = text.splitlines()
    objects: dict[str, list[dict[str, str]]] = {}
    try:
        for line in lines[: lines.index(END_OF_STATE)]:
            action, kind, fields = _split_line(line)
            if action != "exists" or fields["name"] != resource:
                raise ValueError(line)
            objects.setdefault(kind, []).append(fields)
        return _summarize(objects) if objects else DOWN
    except (KeyError, ValueError):
        raise DrbdError("drbd-output-unexpected", output=summarize_output(text, 120) or "-") from None


def _split_line(line: str) -> tuple[str, str, dict[str, str]]:
    """Return a line's action, object type and fields. Raise ValueError if it has fewer than two words."""
    action, kind, *words = line.split()
    return action, kind, {key: value for key, _, value in (word.partition(":") for word in words)}


def _summarize(objects: Mapping[str, list[dict[str, str]]]) -> ReplicaDetails:
    """Combine the objects of one resource. Raise KeyError or ValueError if a field is missing or invalid."""
    (resource,) = objects["resource"]
    devices = objects.get("device", [])
    peer_devices = objects.get("peer-device", [])
    connection, *others = objects.get("connection") or [{"connection": "StandAlone", "role": "Unknown"}]
    if others:
        raise DrbdError("drbd-several-peers")
    if resource["role"] not in _ROLES or connection["role"] not in (*_ROLES, "Unknown"):
        raise ValueError("role")
    replication = [peer["replication"] for peer in peer_devices]
    established = sorted((state for state in replication if state != "Off"), key=_REPLICATION_STATES.index)
    connected = connection["connection"] == "Connected" and 0 < len(devices) == len(established)
    if connected:
        connection_name = "Connected" if established[0] == "Established" else established[0]
    else:
        connection_name = _CONNECTION_NAMES.get(connection["connection"], connection["connection"])
    size_kib = sum(int(device.get("size", 0)) for device in devices)  # a volume without a disk may lack statistics
    out_of_sync_kib = sum(int(peer.get("out-of-sync", 0)) for peer in peer_devices)
    is_resyncing = size_kib > 0 and any(state in _RESYNC_STATES for state in replication)
    return ReplicaDetails(
        ReplicaState(
            disk=_find_worst((device["disk"] for device in devices), DiskState.DISKLESS),
            peer_disk=_find_worst((peer["peer-disk"] for peer in peer_devices), DiskState.UNKNOWN),
            primary=resource["role"] == "Primary",
            peer_primary=connection["role"] == "Primary",
            connected=connected,
            suspended=resource["suspended"] != "no",
        ),
        role=resource["role"],
        peer_role=connection["role"],
        connection=connection_name[:32],
        resync_percent=max(0, 1000 * (size_kib - out_of_sync_kib) // size_kib) / 10 if is_resyncing else None,
        out_of_sync_bytes=out_of_sync_kib << 10,
        devices=tuple(f"/dev/drbd{int(device['minor'])}" for device in devices),
    )


def _find_worst(names: Iterable[str], default: DiskState) -> DiskState:
    return max((_DISK_STATES[name] for name in names), key=list(DiskState).index, default=default)


def parse_change(line: str) -> StateChange | None:
    """Parse a line of `drbdsetup events2`. Return None unless it reports a change of a resource."""
    try:
        action, kind, fields = _split_line(line)
    except ValueError:
        return None
    if action == "exists" or "name" not in fields:
        return None
    if kind == "helper":
        return StateChange(fields["name"], split_brain=True) if fields.get("helper") == "split-brain" else None
    return StateChange(
        fields["name"],
        connected=fields["replication"] != "Off" if "replication" in fields else None,
        peer_disk=_DISK_STATES.get(fields.get("peer-disk", ""), DiskState.UNKNOWN),
    )


async def follow_changes(on_ready: Callable[[], None], on_change: Callable[[StateChange], None]) -> None:
    """Report the changes of all resources until drbdsetup exits. Return at once if it cannot be run.

    drbdsetup exits when its output is closed, so it does not outlive a process that is killed.

    Args:
        on_ready: Called once no further change can be missed.
        on_change: Called for each notification.
    """
    if not tools.is_module_loaded():
        return
    try:
        process = await asyncio.create_subprocess_exec(
            *(tools.find_tool("drbdsetup"), "events2", "all"),
            stdin=subprocess.DEVNULL,
            stdout=subprocess.PIPE,
            stderr=subprocess.DEVNULL,
            env=tools.build_environment(),
        )
    except (DrbdError, OSError):
        return
    assert process.stdout is not None, "stdout must be a pipe"
    try:
        with contextlib.suppress(ValueError):  # a line exceeds the stream's limit
            while line := (await process.stdout.readline()).decode(errors="replace"):
                if line.rstrip() == END_OF_STATE:
                    on_ready()
                elif change := parse_change(line):
                    on_change(change)
    finally:
        kill_process(process)
        with contextlib.suppress(TimeoutError):
            await asyncio.wait_for(process.communicate(), KILL_TIMEOUT_S)
