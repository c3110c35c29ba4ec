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

from hbcore.daemon.drivers.fencing import LOOK_S, run
from hbcore.host.reboot import reboot
from hbcore.host.storage import atomic_file, scsi_reservations
from hbcore.host.storage.scsi_reservations import RegisteredKeys
from hbcore.messages.coded_text import coded
from hbcore.model.config import FenceDevice

FIRST_S = 3.0  # a daemon that starts waits no longer for a disk


class DiskLock:
    """`devices`: all of `fencing`. `kept`: a file that is gone after a restart of the machine. `changed` is called when
    `trouble` changes, `locked_out` with the disk before the machine restarts.
    """

    def __init__(
        self, devices: Sequence[FenceDevice], node: str, kept: Path, changed: Callable[[], None],
        locked_out: Callable[[str], None],
    ) -> None:  # fmt: skip
        self._device = next((one for one in devices if one.node == node and one.is_storage_fence), None)
        options = dict(self._device.options) if self._device is not None else {}
        self._key, self._disks = int(options.get("key", "0"), 16), options.get("devices", "").split(",")
        self.trouble = "" if self._device is None else coded("disk-key-not-yet")
        self._kept, self._changed, self._locked_out = kept, changed, locked_out
        self._first: asyncio.Task[None] | None = None
        self._seen: dict[str, int] = {}  # by disk: its generation when the key was last there
        with contextlib.suppress(OSError, ValueError):
            self._seen = dict(json.loads(kept.read_text()).get(f"{self._key:x}", {}))  # else the key is a new one

    async def begin(self) -> None:
        """What is known soon enough is known before the daemon looks at its groups."""
        if self._device is not None:
            self._first = asyncio.create_task(self._look())
            await asyncio.wait({self._first}, timeout=FIRST_S)

    async def watch(self) -> None:
        """As long as the daemon lives, after `begin`."""
        if self._first is not None:
            await self._first
            self._changed()
        while self._device is not None:
            before = self.trouble
            await self._look()
            if self.trouble != before:
                self._changed()
            await asyncio.sleep(LOOK_S)

    def leave(self) -> None:
        """Everything here is stopped, so the next daemon may register the key anew."""
        self._kept.unlink(missing_ok=True)

    async def _look(self) -> None:
        if self._device is None:
            return
        try:
            found = await self._read()
            for disk, registered in found.items():
                if taken_away(self._seen.get(disk), registered, self._key):
                    self._locked_out(disk)
                    reboot()
            error = ""
            if any(self._key not in registered.keys for registered in found.values()):
                code, said = await run(self._device, "on")
                found = await self._read()
                missing = any(self._key not in registered.keys for registered in found.values())
                error = (said if code else coded("disk-key-not-yet")) if missing else ""
            self._remember({disk: one.generation for disk, one in found.items() if self._key in one.keys})
            self.trouble = error
        except OSError as error:
            self.trouble = f"{error.filename}: {error.strerror}"

    async def _read(self) -> dict[str, RegisteredKeys]:
        """Raises OSError."""
        return {disk: await asyncio.to_thread(scsi_reservations.read_keys, disk) for disk in self._disks}

    def _remember(self, seen: dict[str, int]) -> None:
        """Before anything can be mounted here. Raises OSError."""
        if seen != self._seen:
            atomic_file.write_bytes(self._kept, json.dumps({f"{self._key:x}": seen}).encode())
            self._seen = seen


def taken_away(seen: int | None, now: RegisteredKeys, key: int) -> bool:
    """Another node removed the key. `seen`: the disk's generation when it was last there, None: never since this
    machine started. A disk that lost all keys with its power counts from 0 again, and that is nobody's doing.
    """
    return seen is not None and key not in now.keys and now.generation > seen
