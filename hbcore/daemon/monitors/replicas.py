"""Keep the state of one DRBD resource current.

Readings never overlap, and each is reported as soon as it is complete, so an older one cannot follow a newer one. A
notification from DRBD causes a new reading. A connection that began between two readings is reported too, because it
voids any earlier proof that the peer is off.
"""

from __future__ import annotations

import asyncio
import contextlib
from collections.abc import Callable, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from msgspec.structs import replace

from hbcore.drbd.config import examine_resource
from hbcore.drbd.details import ReplicaDetails
from hbcore.drbd.kernel_log import read_split_brain
from hbcore.drbd.state import DOWN, StateChange, read_state
from hbcore.drbd.tools import DrbdError
from hbcore.host.storage import atomic_file
from hbcore.messages.coded_text import coded
from hbcore.model.replication import DiskState, ReplicaState
from hbcore.paths import is_present

IDLE_INTERVAL_S = 30.0  # between readings of the state, and of the configuration, while nothing changes
POLL_INTERVAL_S = 2.0  # during a resync, after an error, and while there are no notifications
CONFIG_RETRY_S = 5.0
BURST_S = 0.02  # one state change causes several notifications


class ReplicaMonitor:
    """The state of one DRBD resource on this node.

    Attributes:
        name: The name of the resource.
        details: The latest reading; None before the first. While drbd.conf cannot be read, it has an `error`, and a
            replica that could be promoted has only its `role`.
    """

    def __init__(self, name: str, marker: Path, report: Callable[[str, Sequence[ReplicaState]], None]) -> None:
        """Create the monitor. Nothing is read yet.

        Args:
            name: The name of the resource.
            marker: A file that exists during a split brain, which neither DRBD nor the kernel log remembers.
            report: Takes the name and the states that the resource has gone through, the current one last.
        """
        self.name = name
        self.details: ReplicaDetails | None = None
        self._marker = marker
        self._report = report
        self._split_brain = is_present(marker)
        self._marker_writer = ThreadPoolExecutor(1)  # a hung disk must not delay a reading
        self._reading = ReplicaDetails()  # without what is known from the configuration
        self._protected = False
        self._config_error = ""
        self._config_problems: tuple[str, ...] | None = None  # None until the configuration has been examined
        self._state_lock = asyncio.Lock()
        self._config_lock = asyncio.Lock()
        self._state_due = asyncio.Event()
        self._config_due = asyncio.Event()
        self._last_started = self._last_finished = 0  # serial numbers of readings
        self._changes, self._changes_read = 1, 0  # the number of notifications, and how many the reading includes
        self._followed = False
        self._notified_connected = False  # according to the latest notification
        self._lost_connection = False  # the connection of the latest reading has ended
        self._new_peer_disk: DiskState | None = None  # of a connection that may not have been reported yet
        self._has_gap = False  # notifications may have been lost

    # -- Notifications -------------------------------------------------------------------------------------------------

    def invalidate(self) -> None:
        """Have the state read again soon."""
        self._changes += 1
        self._state_due.set()

    def set_followed(self, followed: bool) -> None:
        """Record whether `record_change` is called for every change from now on."""
        if followed != self._followed:
            self._followed = followed
            self._has_gap = True
            self._notified_connected = False
            self.invalidate()

    def record_change(self, change: StateChange) -> None:
        if change.connected and not self._notified_connected:
            self._new_peer_disk = change.peer_disk
        if change.connected is False and self._reading.state.connected:
            self._lost_connection = True
        if change.connected is not None:
            self._notified_connected = change.connected
        if change.connected or change.split_brain:
            self._set_split_brain(change.split_brain)
        self.invalidate()

    # -- The state -----------------------------------------------------------------------------------------------------

    async def watch_state(self) -> None:
        """Read the state after each notification, and periodically, until canceled."""
        while True:
            self._state_due.clear()
            await self.read_if_stale()
            while not await _wait(self._state_due, POLL_INTERVAL_S if self._needs_polling else IDLE_INTERVAL_S):
                await self.read()
            await asyncio.sleep(BURST_S)

    @property
    def kernel_state(self) -> ReplicaDetails:
        """The latest reading, regardless of the configuration."""
        return self._reading

    @property
    def _needs_polling(self) -> bool:
        return not self._followed or bool(self._reading.error) or self._reading.resync_percent is not None

    async def read_if_stale(self) -> ReplicaDetails:
        """Like `read`, unless the notifications show that nothing has changed since the latest reading."""
        async with self._state_lock:
            if self.details is None or self._changes_read != self._changes or self._needs_polling:
                return await self._read()
            return self._publish()

    async def read(self) -> ReplicaDetails:
        """Return a reading that began after this call and has been reported. A failure gives the unknown state."""
        earlier = self._last_started
        async with self._state_lock:
            return self.details if self.details is not None and self._last_finished > earlier else await self._read()

    async def _read(self) -> ReplicaDetails:
        if self._config_problems is None:  # otherwise the resource would briefly appear to be unprotected
            await self.examine_config(only_once=True)
        self._last_started += 1
        changes = self._changes
        previous = self._reading
        try:
            reading = await read_state(self.name)
            await self._update_split_brain(reading)
            self._reading = replace(reading, state=replace(reading.state, split_brain=self._split_brain))
        except DrbdError as error:
            self._reading = ReplicaDetails(error=self.describe_error(error))
        self._last_finished = self._last_started
        self._changes_read = changes
        if self.details is not None and self._reading.state.connected != previous.state.connected:
            self._config_due.set()
        if self._needs_polling and self._followed and not previous.error and previous.resync_percent is None:
            self._state_due.set()  # `watch_state` may be in its long wait
        return self._publish(self._take_missed_states(previous.state, self._reading.state))

    def _take_missed_states(self, previous: ReplicaState, new: ReplicaState) -> list[ReplicaState]:
        """Return the states that the engine must see between two readings, in order to notice a new connection."""
        missed = [ReplicaState()] if self._has_gap else []
        is_latest = self._changes_read == self._changes
        self._has_gap &= not is_latest
        if self._new_peer_disk is not None and new.disk is not DiskState.UNKNOWN:
            if self._lost_connection:
                missed.append(replace(previous, connected=False))
                self._lost_connection = False
            has_ended = not (new.connected or self._notified_connected)
            if has_ended:
                missed.append(replace(new, connected=True, peer_disk=self._new_peer_disk))
            if new.connected or (has_ended and is_latest):
                self._new_peer_disk = None
        self._lost_connection &= new.connected
        return missed

    def _publish(self, missed: Sequence[ReplicaState] = ()) -> ReplicaDetails:
        reading = self._reading
        problems = self._config_problems or ()
        error = reading.error or self._config_error
        is_promotable = not reading.state.primary and reading.state.disk in (DiskState.UP_TO_DATE, DiskState.CONSISTENT)
        if error and (reading.error or is_promotable or reading.is_down):
            self.details = ReplicaDetails(role=reading.role, error=error, config_problems=problems)
            missed = ()
        else:
            state = replace(reading.state, protected=self._protected)
            self.details = replace(reading, state=state, error=error, config_problems=problems)
        self._report(self.name, [*missed, self.details.state])
        return self.details

    async def _update_split_brain(self, reading: ReplicaDetails) -> None:
        if reading == DOWN:
            return
        logged = False if reading.state.connected else await read_split_brain(reading.devices)
        if logged is not None:
            self._set_split_brain(logged)

    def _set_split_brain(self, split_brain: bool) -> None:
        if split_brain != self._split_brain:
            self._split_brain = split_brain
            self._marker_writer.submit(self._write_marker, split_brain)

    def _write_marker(self, split_brain: bool) -> None:
        with contextlib.suppress(OSError):  # an unusable state disk has its own alarm
            if split_brain:
                atomic_file.write_bytes(self._marker, b"")
            else:
                atomic_file.remove(self._marker)

    def describe_error(self, error: DrbdError) -> str:
        """Return the error as a coded message."""
        return coded(error.code, name=self.name, **error.arguments)

    # -- The configuration ---------------------------------------------------------------------------------------------

    async def watch_config(self) -> None:
        """Examine the configuration after each change of the connection, and periodically, until canceled."""
        await self.examine_config(only_once=True)
        while True:
            await _wait(self._config_due, CONFIG_RETRY_S if self._config_error else IDLE_INTERVAL_S)
            await self.examine_config()

    async def examine_config(self, *, only_once: bool = False) -> None:
        """Examine DRBD's configuration, and report the result. With `only_once`, an earlier result is sufficient."""
        async with self._config_lock:
            if only_once and self._config_problems is not None:
                return
            self._config_due.clear()
            report = await examine_resource(self.name)
            problems = tuple(coded(problem.code, **problem.arguments) for problem in report.problems)
            self._protected = report.protected
            self._config_problems = problems
            self._config_error = "" if report.readable else problems[0]
        if self.details is not None:
            self._publish()


async def _wait(event: asyncio.Event, timeout_s: float) -> bool:
    """Wait for an event. Return False after a timeout."""
    with contextlib.suppress(TimeoutError):
        async with asyncio.timeout(timeout_s):
            await event.wait()
    return event.is_set()
