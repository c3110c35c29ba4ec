"""This node's own key on the shared disks: who has none cannot write there (fence_scsi(8), fence_mpath(8)).

Owns when the key is registered, and what happens where another node took it away: this machine restarts at once.
Invariant: a key that was taken away is never registered again before the machine has restarted, since until then a file
system may be mounted here that another node has mounted, too. Must not know groups.
"""

from __future__ import annotations

import asyncio
import contextlib
import json
from collections.abc import Callable, Sequence
from pathlib import Path

from hbcore.daemon.drivers.fencing import KEY_POLL_INTERVAL_S, run_fence_agent
from hbcore.host.reboot import reboot
from hbcore.host.storage import atomic_file, scsi_reservations
from hbcore.host.storage.scsi_reservations import RegisteredKeys
from hbcore.messages.coded_text import coded
from hbcore.model.config import FenceDevice

FIRST_POLL_TIMEOUT_S = 3.0  # a daemon that starts waits no longer for a disk


class ScsiKeyMonitor:
    """`devices`: all of `fencing`. `kept`: a file that is gone after a restart of the machine. `changed` is called when
    `trouble` changes, `locked_out` with the disk before the machine restarts.
    """

    def __init__(
        self, devices: Sequence[FenceDevice], node: str, state_file: Path, on_change: Callable[[], None],
        on_fenced: Callable[[str], None],
    ) -> None:  # fmt: skip
        self._device = next((d for d in devices if d.node == node and d.is_storage_fence), None)
        options = dict(self._device.options) if self._device is not None else {}
        self._key, self._disks = int(options.get("key", "0"), 16), options.get("devices", "").split(",")
        self.error = "" if self._device is None else coded("disk-key-not-yet")
        self._state_file, self._on_change, self._on_fenced = state_file, on_change, on_fenced
        self._first_poll: asyncio.Task[None] | None = None
        self._generations: dict[str, int] = {}  # by disk: its generation when the key was last there
        with contextlib.suppress(OSError, ValueError):
            self._generations = dict(
                json.loads(state_file.read_text()).get(f"{self._key:x}", {})
            )  # else the key is a new one

    async def start(self) -> None:
        """What is known soon enough is known before the daemon looks at its groups."""
        if self._device is not None:
            self._first_poll = asyncio.create_task(self._poll())
            await asyncio.wait({self._first_poll}, timeout=FIRST_POLL_TIMEOUT_S)

    async def watch(self) -> None:
        """As long as the daemon lives, after `begin`."""
        if self._first_poll is not None:
            await self._first_poll
            self._on_change()
        while self._device is not None:
            previous_error = self.error
            await self._poll()
            if self.error != previous_error:
                self._on_change()
            await asyncio.sleep(KEY_POLL_INTERVAL_S)

    def clear_state(self) -> None:
        """Everything here is stopped, so the next daemon may register the key anew."""
        self._state_file.unlink(missing_ok=True)

    async def _poll(self) -> None:
        if self._device is None:
            return
        try:
            registrations = await self._read_registrations()
            for disk, registered in registrations.items():
                if was_preempted(self._generations.get(disk), registered, self._key):
                    self._on_fenced(disk)
                    reboot()
            error = ""
            if any(self._key not in registered.keys for registered in registrations.values()):
                code, output = await run_fence_agent(self._device, "on")
                registrations = await self._read_registrations()
                missing = any(self._key not in registered.keys for registered in registrations.values())
                error = (output if code else coded("disk-key-not-yet")) if missing else ""
            self._save_generations({disk: r.generation for disk, r in registrations.items() if self._key in r.keys})
            self.error = error
        except OSError as error:
            self.error = f"{error.filename}: {error.strerror}"

    async def _read_registrations(self) -> dict[str, RegisteredKeys]:
        """Raises OSError."""
        return {disk: await asyncio.to_thread(scsi_reservations.read_keys, disk) for disk in self._disks}

    def _save_generations(self, generations: dict[str, int]) -> None:
        """Before anything can be mounted here. Raises OSError."""
        if generations != self._generations:
            atomic_file.write_bytes(self._state_file, json.dumps({f"{self._key:x}": generations}).encode())
            self._generations = generations


def was_preempted(last_generation: int | None, current: RegisteredKeys, key: int) -> bool:
    """Another node removed the key. `seen`: the disk's generation when it was last there, None: never since this
    machine started. A disk that lost all keys with its power counts from 0 again, and that is nobody's doing.
    """
    return last_generation is not None and key not in current.keys and current.generation > last_generation
