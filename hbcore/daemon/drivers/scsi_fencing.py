"""Register this node's SCSI reservation key on the shared disks, and reboot if another node removes it.

A node without a registered key cannot write to the disks (fence_scsi(8), fence_mpath(8)). A key that was removed is
never registered again before a reboot, because a file system that is still mounted here may now also be mounted on
another node.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
from collections.abc import Callable, Collection, Sequence
from pathlib import Path

from msgspec.structs import replace

from hbcore.daemon.drivers.fencing import KEY_POLL_INTERVAL_S, run_fence_agent
from hbcore.host.reboot import reboot
from hbcore.host.storage import atomic_file, scsi_reservations
from hbcore.host.storage.scsi_reservations import RegisteredKeys
from hbcore.messages.coded_text import coded
from hbcore.model.config import FenceDevice

STATE_FILE = "disk-keys"  # in the runtime directory
FIRST_POLL_TIMEOUT_S = 3.0  # how long the daemon's startup waits for the disks


class ScsiKeyMonitor:
    """The monitor of this node's reservation key. It does nothing if the node has no storage fence device.

    Attributes:
        awaited_disks: The disks that a change has added to the groups, until every node in contact has registered its
            key there. No group starts on them meanwhile, because it could not fail over.
    """

    def __init__(
        self,
        devices: Sequence[FenceDevice],
        node: str,
        state_file: Path,
        on_change: Callable[[], None],
        on_fenced: Callable[[str], None],
        is_in_use: Callable[[], bool],
        list_live_peers: Callable[[], Collection[str]] = tuple,
    ) -> None:
        """Load each disk's generation (its counter of SCSI key changes) as recorded by a previous daemon.

        Args:
            devices: The fence devices of all nodes.
            node: This node's name.
            state_file: Where the generations are recorded. It must not survive a reboot.
            on_change: Called after the first poll, and whenever `error` or `awaited_disks` changes.
            on_fenced: Called with the disk from which the key was removed, just before the reboot.
            is_in_use: Returns True if an exclusive group may be running on this node.
            list_live_peers: Returns the other nodes that are in contact.
        """
        self._node = node
        self._state_file = state_file
        self._on_change = on_change
        self._on_fenced = on_fenced
        self._is_in_use = is_in_use
        self._list_live_peers = list_live_peers
        self._devices = devices
        self.awaited_disks: frozenset[str] = frozenset()
        self._first_poll: asyncio.Task[None] | None = None
        self._device_changed = asyncio.Event()
        self._configured = self._find_device(devices)
        self._use_configured_device()

    @property
    def error(self) -> str:
        """Why the key is not known to be registered on all disks, or "" if it is or none is needed."""
        if self._configured is None:
            return ""
        return self._error if self._device == self._configured else coded("disk-key-unregistered")

    def set_devices(self, devices: Sequence[FenceDevice]) -> None:
        """Replace the devices. The old key is polled once more, so that a change cannot hide its removal."""
        known = {disk for device in self._devices for disk in device.reserved_disks} - self.awaited_disks
        self._devices = devices
        self._configured = device = self._find_device(devices)
        self.awaited_disks = frozenset(device.reserved_disks if device and device.follows_groups else ()) - known
        if self._configured != self._device:
            self._device_changed.set()

    def _find_device(self, devices: Sequence[FenceDevice]) -> FenceDevice | None:
        return next((device for device in devices if device.node == self._node and device.is_storage_fence), None)

    def _use_configured_device(self) -> None:
        self._device_changed.clear()
        self._device = self._configured
        self._key = self._device.reservation_key if self._device is not None else 0
        self._disks = self._device.reserved_disks if self._device is not None else ()
        self._error: str = coded("disk-key-unregistered")
        self._generations: dict[str, int] = {}  # by disk: its generation when the key was last seen there
        with contextlib.suppress(OSError, ValueError):
            # There is no entry if the configured key has changed.
            self._generations = dict(json.loads(self._state_file.read_text()).get(f"{self._key:x}", {}))
        # A key outlives a reboot, but the files without which the agent cannot fence do not. Neither may the paths to
        # the disk that the key was registered for. Pacemaker also unfences a node whenever it joins.
        self._needs_unfencing = not self._generations.keys() >= set(self._disks)

    async def start(self) -> None:
        """Start the first poll and wait briefly, so that its result is normally known before groups are evaluated."""
        if self._device is not None:
            self._first_poll = asyncio.create_task(self._poll())
            await asyncio.wait({self._first_poll}, timeout=FIRST_POLL_TIMEOUT_S)

    async def watch(self) -> None:
        """Poll the disks until canceled. Call `start` first."""
        if self._first_poll is not None:
            await self._first_poll
            self._on_change()
        while True:
            previous = self.error, self.awaited_disks
            await self._poll()
            has_changed = self._device_changed.is_set()
            if has_changed:
                if self._configured is None and not self._error:
                    # The operator may now clear the keys, which must not count as fencing if a device is added again.
                    self.clear_state()
                self._use_configured_device()
                await self._poll()
            if has_changed or (self.error, self.awaited_disks) != previous:
                self._on_change()
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(KEY_POLL_INTERVAL_S if self._device else None):
                    await self._device_changed.wait()

    def clear_state(self) -> None:
        """Delete the state file, so that the next daemon may register the key again.

        Call this only after all groups have stopped, or if the node is known not to be fenced.
        """
        self._state_file.unlink(missing_ok=True)

    async def _poll(self) -> None:
        if self._device is None:
            return
        try:
            registrations = await self._read_registrations()
            for disk, registered in registrations.items():
                if self._may_be_fenced(disk, registered):
                    self._on_fenced(disk)
                    reboot()
            error = ""
            if self._needs_unfencing or not self._is_registered(registrations):
                code, output = await _register_key(self._device)
                registrations = await self._read_registrations()
                self._needs_unfencing = code != 0
                if code:
                    error = output
                elif not self._is_registered(registrations):
                    error = coded("disk-key-unregistered")
            self._save_generations({disk: r.generation for disk, r in registrations.items() if self._key in r.keys})
            self._error = error
            self.awaited_disks -= {disk for disk, r in registrations.items() if self._has_all_keys(disk, r)}
        except OSError as error:
            self._error = f"{error.filename}: {error.strerror}"

    def _may_be_fenced(self, disk: str, current: RegisteredKeys) -> bool:
        """True if the key has disappeared from a disk, and must not be registered again before a reboot.

        A disk's generation counts its key changes. It restarts at 0 when the disk loses all keys in a power failure,
        which also erases the evidence of an earlier removal. Only a node that has nothing mounted can ignore that.
        """
        if disk not in self._generations or self._key in current.keys:
            return False
        return current.generation > self._generations[disk] or self._is_in_use()

    def _has_all_keys(self, disk: str, registered: RegisteredKeys) -> bool:
        peers = self._list_live_peers()
        devices = (device for device in self._devices if device.node in peers and disk in device.reserved_disks)
        return all(device.reservation_key in registered.keys for device in devices)

    def _is_registered(self, registrations: dict[str, RegisteredKeys]) -> bool:
        return all(self._key in registered.keys for registered in registrations.values())

    async def _read_registrations(self) -> dict[str, RegisteredKeys]:
        """Return the registered keys by disk. Raises OSError if a disk cannot be read."""
        return {disk: await asyncio.to_thread(scsi_reservations.read_keys, disk) for disk in self._disks}

    def _save_generations(self, generations: dict[str, int]) -> None:
        """Store each disk's generation (its counter of key changes), so a later daemon can detect a removed key.

        This must happen before anything is mounted. Raises OSError on failure.
        """
        if generations != self._generations:
            atomic_file.write_bytes(self._state_file, json.dumps({f"{self._key:x}": generations}).encode())
            self._generations = generations


def list_registered_disks(state_file: Path) -> set[str]:
    """Return the disks on which this node has seen its key since it booted."""
    try:
        return {disk for generations in json.loads(state_file.read_text()).values() for disk in generations}
    except (OSError, ValueError):
        return set()


async def _register_key(device: FenceDevice) -> tuple[int, str]:
    """Run the agent's `on`, with `aptpl` for the disks that can keep their keys through a power failure.

    A disk that cannot rejects the whole registration (SPC-4). The device's own `aptpl` takes precedence.
    """
    if device.agent != "fence_scsi" or "aptpl" in dict(device.options):
        return await run_fence_agent(device, "on")
    disks = {disk: await asyncio.to_thread(scsi_reservations.can_persist, disk) for disk in device.reserved_disks}
    for persists in sorted(set(disks.values())):
        options = dict(device.options, devices=",".join(disk for disk in disks if disks[disk] == persists))
        # Linux's target reports the capability even if it has no directory in which to store the keys.
        for attempt in (options | {"aptpl": "1"}, options) if persists else (options,):
            code, output = await run_fence_agent(replace(device, options=tuple(attempt.items())), "on")
            if not code:
                break
        if code:
            return code, output
    return 0, ""
