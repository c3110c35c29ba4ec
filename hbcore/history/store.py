"""What this node knew and did, on disk for 30 days: its status as changes, and the events of all nodes.

Owns the files in STATE/history, each of which begins with the whole status and is thrown away whole. Invariant: nothing
waits for the disk but threads of its own; what it refused is missing, and the next file begins without it; what a loss
of power left behind can be read up to where it was cut off. Must not know what counts as a change
(hbcore.api.analysis.status_delta).
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import time
import traceback
from collections import deque
from collections.abc import Callable, Iterator
from itertools import pairwise
from pathlib import Path

import msgspec

from hbcore.api.analysis import status_delta
from hbcore.api.errors import ControlError
from hbcore.api.schema import ClusterEvent, ClusterStatus, HistoryRecord, HistorySegment
from hbcore.history import quota
from hbcore.host.process import async_writer, threads

BOOTED = "history.boot"  # in the runtime folder, which is empty after a boot
KEPT_S = 30 * 86400.0
PART_BYTES, PART_S = 256 << 10, 86400.0  # a file is no longer, unless the status is long
BLOCK = 4096  # a shorter file takes as much
CALM_S, ALARMED_S = 30.0, 10.0  # between two looks where nothing was told
EARLY = 1000
SETTLED_S = 3.0  # after a change: what follows from it takes a moment
REFUSED_S = 60.0  # after the disk refused something
SYNC_S = 3.0  # after the last change, so that the disk has time for what others wait for
READ_S = 5.0
RECALLED, PARTS_RECALLED = 500, 8  # events for the next daemon, and from how many files at most
_WHOLE = b'"whole":{'


class Chronicle:
    """One per daemon."""

    def __init__(self, node: str, state: Path, runtime: Path) -> None:
        self._node = node
        self._folder = state / quota.HISTORY
        marker = runtime / BOOTED
        self._booted = not marker.exists()
        with contextlib.suppress(OSError):
            marker.touch(0o600)
        self._outlet = async_writer.AsyncWriter(self._put, self._lost)
        self._reader = threads.start_pool(1, "history")
        self._fd = -1
        self._status: ClusterStatus | None = None  # as it was written down last; None: the next one is written whole
        self._early: deque[HistoryRecord] = deque(maxlen=EARLY)  # events for which there is no file yet
        self._generation = -1
        self._heard = False  # an event since the last look
        self._looked = self._refused = self._begun = float("-inf")  # monotonic seconds
        self._changed = float("-inf")  # monotonic seconds
        self._broken = False  # set by a thread: something is missing, on which what follows would build
        self._written = self._room = 0  # bytes of this part, and how many it may have
        self._unsynced = False

    def hear(self, event: ClusterEvent) -> None:
        """Of this node, or of another one."""
        self._heard = True
        record = HistoryRecord(at=event.at, event=event)
        if self._status is None or self._broken:
            self._early.append(record)
        else:
            self._write(record)

    def look(self, generation: int, status: Callable[[], ClusterStatus]) -> None:
        """Once a second. `generation` grows with each change of what the engine knows."""
        try:
            self._look(generation, status, time.monotonic())
        except Exception:  # a fault of ours here is no reason to end the daemon
            traceback.print_exc()
            self._broken = True

    def _look(self, generation: int, status: Callable[[], ClusterStatus], now: float) -> None:
        if self._broken:
            self._status, self._refused, self._broken = None, now, False
        alarmed = self._status is None or bool(self._status.alarms)
        calm = generation == self._generation and not self._heard and now - self._changed > SETTLED_S
        if calm and now - self._looked < (ALARMED_S if alarmed else CALM_S):
            if self._unsynced and now - self._looked >= SYNC_S:
                self._unsynced = False
                self._outlet.put(b"")
            return
        self._looked, self._generation, self._heard = now, generation, False
        if now - self._refused < REFUSED_S:
            return
        found = status_delta.stabilize(status(), self._status)
        if self._status is None or self._written > self._room or now - self._begun > PART_S:
            self._begin(found, now)
        else:
            try:
                changed = status_delta.compute_delta(self._status, found)
            except ValueError:
                self._begin(found, now)
            else:
                if changed is not None:
                    self._changed = now
                    self._write(HistoryRecord(at=found.at, changes=changed))
        self._status = found

    def _begin(self, status: ClusterStatus, now: float) -> None:
        self._written, self._begun = 0, now
        self._write(HistoryRecord(at=status.at, whole=status, booted=self._booted))
        self._room = max(PART_BYTES, 3 * self._written)
        self._booted = False
        while self._early:
            self._write(self._early.popleft())

    def _write(self, record: HistoryRecord) -> None:
        line = msgspec.json.encode(record) + b"\n"
        self._written += len(line)
        self._unsynced = True
        self._outlet.put(line)

    def _lost(self, count: int) -> bytes:
        """Called where lines were lost, since the disk stood still. Nobody reads beyond a line that is none."""
        self._broken = True
        return b"lost\n"

    def close(self, limit_s: float) -> bool:
        """Whether no reader waits for the disk any more within `limit_s`."""
        return threads.wait_until_idle(self._reader, limit_s)

    async def read(self, at: float) -> msgspec.Raw:
        """A Past, as it is sent. Raises ControlError where the disk does not answer."""
        try:
            async with asyncio.timeout(READ_S):
                return await asyncio.get_running_loop().run_in_executor(self._reader, self._read, at)
        except (OSError, TimeoutError) as error:
            raise ControlError("past-unread", path=self._folder, why=str(error) or "timeout") from None

    async def events(self) -> list[ClusterEvent]:
        """The last ones that were written down, oldest first; [] where they cannot be read."""
        try:
            async with asyncio.timeout(READ_S):
                return await asyncio.get_running_loop().run_in_executor(self._reader, recalled, self._folder)
        except (OSError, TimeoutError, msgspec.MsgspecError):
            return []

    # -- in threads ----------------------------------------------------------------------------------------------------

    def _put(self, line: bytes) -> None:
        try:
            if not line:
                if self._fd >= 0:
                    os.fdatasync(self._fd)
            elif _WHOLE in line[:64]:
                path = self._open(time.time())
                try:
                    async_writer.write_all(self._fd, line)
                except OSError:
                    path.unlink(missing_ok=True)  # without it nobody can read what follows
                    raise
            elif self._fd >= 0:
                async_writer.write_all(self._fd, line)
        except OSError:
            self._close()
            self._broken = True

    def _open(self, now: float) -> Path:
        self._close()
        self._folder.mkdir(mode=0o750, parents=True, exist_ok=True)
        _throw_away(self._folder, now, quota.room(self._folder.parent, quota.HISTORY))
        path = self._folder / f"{int(now * 1000):013d}"
        self._fd = os.open(path, os.O_WRONLY | os.O_APPEND | os.O_CREAT | os.O_CLOEXEC, 0o640)
        return path

    def _close(self) -> None:
        if self._fd >= 0:
            os.close(self._fd)
            self._fd = -1

    def _read(self, at: float) -> msgspec.Raw:
        self._outlet.flush(1.0)
        return read(self._folder, self._node, at)


def recalled(folder: Path) -> list[ClusterEvent]:
    """Raises OSError."""
    found: list[ClusterEvent] = []
    for name in _parts(folder)[: -PARTS_RECALLED - 1 : -1]:
        told = [msgspec.json.decode(line, type=_Told) for line in _lines((folder / name).read_bytes())]
        found = [*(one.event for one in told if one.event is not None), *found]
        if len(found) >= RECALLED:
            break
    return found[-RECALLED:]


def _parts(folder: Path) -> list[str]:
    """The oldest first."""
    return sorted(entry.name for entry in os.scandir(folder) if entry.name.isdecimal()) if folder.is_dir() else []


def read(folder: Path, node: str, at: float) -> msgspec.Raw:
    """The part that was written around unix time `at`: of what is there the nearest one. Raises OSError."""
    names = _parts(folder)
    if not names:
        return msgspec.Raw(msgspec.json.encode(HistorySegment(node=node, now=time.time())))
    found = max((n for n, name in enumerate(names) if int(name) <= round(at * 1000)), default=0)
    lines = list(_lines((folder / names[found]).read_bytes()))
    until = int(names[found + 1]) / 1000 if found + 1 < len(names) else None
    before = int(names[found - 1]) / 1000 if found else None
    rest = msgspec.json.encode({"until": until, "before": before, "node": node, "now": time.time()})
    return msgspec.Raw(b'{"records":[%s],%s' % (b",".join(lines), rest[1:]))


def _lines(data: bytes) -> Iterator[bytes]:
    """Those that are whole; what follows a damaged one is not to be trusted."""
    for line in data.splitlines():
        if line:
            try:
                msgspec.json.decode(line, type=_Stamp)
            except msgspec.MsgspecError:
                return
            yield line


class _Stamp(msgspec.Struct):
    at: float


class _Told(msgspec.Struct):
    """Of a Record, without its status."""

    event: ClusterEvent | None = None


def _throw_away(folder: Path, now: float, room: int) -> None:
    """The oldest parts, before a new one begins. `room`: bytes for all. Of those that are too old one at a time: the
    clock may be wrong.
    """
    sizes = {e.name: max(e.stat().st_size, BLOCK) for e in os.scandir(folder) if e.name.isdecimal()}
    names = sorted(sizes)
    total = sum(sizes.values())
    most = room - PART_BYTES
    starts = [*names, f"{int(now * 1000)}"]  # a part covers the time until the next one begins
    for number, (name, following) in enumerate(pairwise(starts)):
        if total <= most and (number or now - int(following) / 1000 < KEPT_S):
            break
        (folder / name).unlink(missing_ok=True)
        total -= sizes[name]
