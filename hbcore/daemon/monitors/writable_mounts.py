"""Fail the monitor of a mount whose file system no longer accepts writes (docs/design/storage.md#mounting).

Agents and systemd only look at the mount table, in which a file system stays after its disk has died. A successful
monitor of a mount, whatever its agent, is therefore followed by a `WriteProbe`. The engine sees only the monitor's
result, so its interval, `on_fail` and `restarts` apply, and maintenance suspends the probe.

A full or slow file system is no failure: another node would mount the same one, and the stop would interrupt a service
that may still work.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator
from contextlib import suppress
from pathlib import Path
from typing import Literal

from msgspec import Struct

from hbcore.config.mounts import find_mount_point, is_read_only_mount, is_writable_local_mount
from hbcore.engine.groups.group import Group
from hbcore.host import clock
from hbcore.host.storage.write_probe import WriteProbe, WriteResult
from hbcore.messages.coded_text import coded
from hbcore.model.config import SECOND
from hbcore.model.effects import RunOperation
from hbcore.model.events import RUNNING_OUTCOMES, OperationFinished, OperationOutcome

# With the default monitor interval, every other monitor writes. A probe costs as much CPU as a second of an idle node.
MIN_INTERVAL_NS = 15 * SECOND
SLOW_AFTER_S = 15.0  # a busy disk can take several seconds for a sync


class ImpairedMount(Struct, frozen=True):
    """A file system that does not take writes as it should, but has not failed."""

    group: str
    directory: str
    condition: Literal["full", "slow", "read-only"]


class _WatchedMount(Struct):
    directory: str
    probe: WriteProbe
    result: WriteResult = WriteResult.UNKNOWN  # the latest that was conclusive
    next_probe_ns: int = 0  # set only while nothing is wrong


class WritableMountMonitor:
    """The probes of the file systems that groups have mounted on this node.

    A file in `directory` records that a mount has accepted a write, so that the next daemon knows it too.
    """

    def __init__(self, groups: Callable[[], Iterable[Group]], directory: Path) -> None:
        self._groups = groups
        self._directory = directory
        self._mounts: dict[str, _WatchedMount] = {}  # by `Resource.instance_name`
        self._failed: set[str] = set()  # the mounts that have failed here, and have accepted no write since

    async def prepare(self, run: RunOperation) -> None:
        """Forget a mount that is about to be started or stopped. Call this before an operation.

        One that has failed keeps its record. mount(8) falls back to read-only on a write-protected disk, so the restart
        would otherwise pass for a repair, and the group would never move to a node that can write.
        """
        if run.operation == "status" or not find_mount_point(run.resource):
            return
        if run.resource.instance_name not in self._failed:
            with suppress(OSError):
                (self._directory / run.resource.instance_name).unlink()
        if (mount := self._mounts.pop(run.resource.instance_name, None)) is not None:
            await mount.probe.close()

    async def verify(self, run: RunOperation, result: OperationFinished) -> OperationFinished:
        """Return the agent's result, or a failure if it is that of a monitor and the file system has failed."""
        resource = run.resource
        is_monitor = run.operation == "status" and run.interval_ns > 0
        if not is_monitor or result.outcome not in RUNNING_OUTCOMES or is_read_only_mount(resource):
            return result
        if not (directory := find_mount_point(resource)):
            return result
        began_ns = clock.now_ns() - result.duration_ns
        mount = self._mounts.setdefault(resource.instance_name, _WatchedMount(directory, WriteProbe(directory)))
        if clock.now_ns() < mount.next_probe_ns:
            return result
        found = await mount.probe.run()
        if found in (WriteResult.WRITTEN, WriteResult.UNKNOWN):
            mount.next_probe_ns = clock.now_ns() + MIN_INTERVAL_NS
        marker = self._directory / resource.instance_name
        if found in (WriteResult.WRITTEN, WriteResult.FULL) and found is not mount.result:
            self._failed.discard(resource.instance_name)
            with suppress(OSError):
                self._directory.mkdir(mode=0o700, exist_ok=True)
                marker.touch()
        if found not in (WriteResult.PENDING, WriteResult.UNKNOWN):
            mount.result = found
        # The configuration does not show every mount that is read-only by nature, such as a bind mount of a read-only
        # directory, or an image whose type is detected. Restarting one would stop a healthy group for good.
        if found is WriteResult.IO_ERROR or (found is WriteResult.READ_ONLY and marker.exists()):
            self._failed.add(resource.instance_name)
            code = "disk-io-error" if found is WriteResult.IO_ERROR else "disk-became-read-only"
            detail = coded(code, directory=directory)
            return OperationFinished(run.op, OperationOutcome.FAILED, detail, clock.now_ns() - began_ns)
        return result

    def iter_impaired(self) -> Iterator[ImpairedMount]:
        """Yield the mounts of the managed groups that deserve an alarm."""
        for group in self._groups() if self._mounts else ():
            for entry in () if group.frozen else group.lifecycle.running:
                if not entry.resource.is_storage or (mount := self._mounts.get(entry.resource.instance_name)) is None:
                    continue
                if mount.probe.pending_s >= SLOW_AFTER_S:
                    yield ImpairedMount(group.name, mount.directory, "slow")
                elif mount.result is WriteResult.FULL:
                    yield ImpairedMount(group.name, mount.directory, "full")
                elif mount.result is WriteResult.READ_ONLY and is_writable_local_mount(entry.resource):
                    yield ImpairedMount(group.name, mount.directory, "read-only")
