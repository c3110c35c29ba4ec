"""Remember that an exclusive group has run on two nodes, until an operator acknowledges it.

The node that notices it logs an event. Each node that receives the event or its acknowledgment stores it in the state
directory, so the alarm outlives the event log, a reboot and the loss of that node. No decision depends on it.

A machine that was paused, and locked out of the disks meanwhile, still runs the group when it resumes. That is no split
brain, because it cannot write. Only the disks can tell it so, and they are asked before the event is logged.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Callable, Coroutine
from pathlib import Path
from typing import Any

import msgspec

from hbcore.api.analysis.split_brain_advice import CLOCK_SKEW_S
from hbcore.api.schema.events import ClusterEvent
from hbcore.engine.state import ACTIVE_STATES, EngineState
from hbcore.history.event_log import ALARM_ACK_CODE
from hbcore.host.process.async_writer import AsyncWriter
from hbcore.host.storage import atomic_file, scsi_reservations
from hbcore.host.storage.record_file import RecordFile
from hbcore.messages.coded_text import get_argument
from hbcore.model.config import FenceDevice
from hbcore.model.effects import LogEvent

SPLIT_BRAIN_CODE = "alarm-split-brain"  # of the alarm and its event
SPLIT_BRAIN_FILE = "split-brain.json"
DISK_ATTEMPTS, DISK_RETRY_S = 30, 1.0  # a machine that resumes has to reconnect to its disks first


class _Records(msgspec.Struct):
    """The contents of SPLIT_BRAIN_FILE, by group. Peers repeat old events, so acknowledgments are kept too."""

    unacknowledged: dict[str, ClusterEvent] = {}
    acknowledged_at: dict[str, float] = {}


def _migrate_bare(records: dict[str, Any]) -> dict[str, Any]:
    """Require both keys. An envelope that has lost one of its own would otherwise pass for empty records."""
    return {key: records[key] for key in ("unacknowledged", "acknowledged_at")}


STORE = RecordFile(SPLIT_BRAIN_FILE, 1, _Records, {0: _migrate_bare})


class SplitBrainMonitor:
    """The split brains that this node knows of.

    Attributes:
        unacknowledged: The event of each group's latest split brain, until it is acknowledged.
        damaged_files: The file, if it was unusable. That is reported at each start, until it is acknowledged or a
            split brain is recorded.
    """

    def __init__(
        self, state_dir: Path, log: Callable[[LogEvent], None], spawn: Callable[[Coroutine[Any, Any, None]], None]
    ) -> None:
        self._spawn = spawn
        self._path = state_dir / SPLIT_BRAIN_FILE
        self._log = log
        self._writer = AsyncWriter(self._write, lambda count: self._encode())
        stored, self.damaged_files = STORE.load(state_dir)
        records = stored or _Records()
        self.unacknowledged = records.unacknowledged
        self._acknowledged_at = records.acknowledged_at
        self._frozen_copies: set[tuple[str, str]] = set()  # (group, peer), as of the last `inspect_frozen_groups`

    def observe(self, event: ClusterEvent, state: EngineState) -> None:
        """Process a new event of any node."""
        is_local = event.node == state.node_name
        if event.code == ALARM_ACK_CODE:
            # An acknowledgment covers every alarm up to its date. A witness is not trusted, so it must not be able to
            # cover those that are yet to come. Correcting the date would not do, because peers repeat old events.
            if event.node in state.config.witnesses and not is_local and event.at > time.time() + CLOCK_SKEW_S:
                return
            code, _, group = event.subject.partition(" ")
            if code == SPLIT_BRAIN_CODE and (group in state.groups or group in self.unacknowledged):
                self._acknowledge(group, event.at, is_local=is_local)
            elif any(code == file.code and event.at >= file.at_s for file in self.damaged_files):
                self._writer.put(self._encode())
        elif event.code == SPLIT_BRAIN_CODE:
            if event.subject in state.groups and event.node not in state.config.witnesses:
                self._record(event, is_local=is_local)
        elif is_local and event.code in ("yielded", "both-hold"):
            peer = get_argument(event.coded, "peer") or ""
            if _has_run_twice(state, event.subject, peer, has_yielded=event.code == "yielded"):
                self._report(state, event.subject, peer)

    def inspect_frozen_groups(self, state: EngineState, now_ns: int) -> None:
        """Report each group in maintenance that the cluster has started both here and on a peer. Call after each step.

        A frozen group has no owner, so no node contests it, and `observe` would get no event.
        """
        copies = {
            (group.name, name)
            for group in state.groups.values()
            if group.frozen and group.lifecycle.run_state in ACTIVE_STATES
            for name, peer in state.peers.items()
            if peer.is_in_contact(now_ns) and _has_run_twice(state, group.name, name, has_yielded=False)
        }
        found, self._frozen_copies = copies - self._frozen_copies, copies
        for group, peer in sorted(found):
            self._report(state, group, peer)

    def _report(self, state: EngineState, group: str, peer: str) -> None:
        both = sorted((state.node_name, peer))
        alarm = LogEvent(SPLIT_BRAIN_CODE, (("group", group), ("nodes", ", ".join(both))), "error", "failure", group)
        nodes = [node for node in both if state.is_lockout_proof(node, state.groups[group])]
        match [device for device in state.config.fencing if device.node in nodes and device.is_storage_fence]:
            case [first, second]:
                self._spawn(self._log_unless_locked_out(alarm, first, second))
            case _:
                self._log(alarm)

    async def _log_unless_locked_out(self, alarm: LogEvent, first: FenceDevice, second: FenceDevice) -> None:
        for _ in range(DISK_ATTEMPTS):
            try:
                if await _is_one_locked_out(first, second):
                    return
                break
            except OSError:
                await asyncio.sleep(DISK_RETRY_S)
        self._log(alarm)

    def _record(self, event: ClusterEvent, *, is_local: bool) -> None:
        known = self.unacknowledged.get(event.subject)
        known_until = known.at if known is not None else self._acknowledged_at.get(event.subject, 0.0)
        if is_local or event.at > known_until:
            self.unacknowledged[event.subject] = event
            self._writer.put(self._encode())

    def _acknowledge(self, group: str, at: float, *, is_local: bool) -> None:
        if (event := self.unacknowledged.get(group)) is not None:
            if not is_local and at < min(event.at, time.time()) - CLOCK_SKEW_S:
                return  # it was meant for an earlier one
            del self.unacknowledged[group]
            at = max(at, event.at)
        self._acknowledged_at[group] = max(at, self._acknowledged_at.get(group, 0.0))
        self._writer.put(self._encode())

    def _encode(self) -> bytes:
        return STORE.encode(_Records(self.unacknowledged, self._acknowledged_at))

    def _write(self, data: bytes) -> None:
        with contextlib.suppress(OSError):  # a full or failed disk has its own alarm
            atomic_file.write_bytes(self._path, data)


def _has_run_twice(state: EngineState, name: str, peer: str, *, has_yielded: bool) -> bool:
    """True if a contest with `peer` means that an exclusive group ran on both nodes. A stray copy has its own alarm."""
    group = state.groups.get(name)
    if group is None or not group.exclusive or not group.lifecycle.is_managed:
        return False
    report = state.reports.of(group).get(peer)
    return has_yielded or (report is not None and report.state in ACTIVE_STATES and not report.stray)


async def _is_one_locked_out(first: FenceDevice, second: FenceDevice) -> bool:
    """True if the disks have the key of one of the two devices' nodes, and none has that of the other.

    Raises OSError if a disk cannot be read.
    """
    keys = {first.reservation_key, second.reservation_key}
    disks = dict.fromkeys((*first.reserved_disks, *second.reserved_disks))
    found = {frozenset(keys & (await asyncio.to_thread(scsi_reservations.read_keys, disk)).keys) for disk in disks}
    return found in ({frozenset([key])} for key in keys)
