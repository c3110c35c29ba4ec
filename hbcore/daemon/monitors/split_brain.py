"""Remember that an exclusive group has run on two nodes, until an operator acknowledges it.

The node that notices it logs an event. Each node that receives the event or its acknowledgment stores it in the state
directory, so the alarm outlives the event log, a reboot and the loss of that node. No decision depends on it.
"""

from __future__ import annotations

import contextlib
import time
from collections.abc import Callable
from pathlib import Path

import msgspec

from hbcore.api.analysis.split_brain_advice import CLOCK_SKEW_S
from hbcore.api.schema.events import ClusterEvent
from hbcore.engine.state import ACTIVE_STATES, EngineState
from hbcore.history.event_log import ALARM_ACK_CODE
from hbcore.host.process.async_writer import AsyncWriter
from hbcore.host.storage import atomic_file
from hbcore.messages.coded_text import get_argument
from hbcore.model.effects import LogEvent

SPLIT_BRAIN_CODE = "alarm-split-brain"  # of the alarm and its event
SPLIT_BRAIN_FILE = "split-brain.json"


class _Records(msgspec.Struct):
    """The contents of SPLIT_BRAIN_FILE, by group. Peers repeat old events, so acknowledgments are kept too."""

    unacknowledged: dict[str, ClusterEvent] = {}
    acknowledged_at: dict[str, float] = {}


class SplitBrainMonitor:
    """The split brains that this node knows of.

    Attributes:
        unacknowledged: The event of each group's latest split brain, until it is acknowledged.
    """

    def __init__(self, state_dir: Path, log: Callable[[LogEvent], None]) -> None:
        self._path = state_dir / SPLIT_BRAIN_FILE
        self._log = log
        self._writer = AsyncWriter(self._write, lambda count: self._encode())
        records = _Records()
        with contextlib.suppress(OSError, msgspec.DecodeError):
            records = msgspec.json.decode(self._path.read_bytes(), type=_Records)
        self.unacknowledged = records.unacknowledged
        self._acknowledged_at = records.acknowledged_at

    def observe(self, event: ClusterEvent, state: EngineState) -> None:
        """Process a new event of any node."""
        is_local = event.node == state.node_name
        if event.code == ALARM_ACK_CODE:
            code, _, group = event.subject.partition(" ")
            if code == SPLIT_BRAIN_CODE and (group in state.groups or group in self.unacknowledged):
                self._acknowledge(group, event.at, is_local=is_local)
        elif event.code == SPLIT_BRAIN_CODE:
            if event.subject in state.groups and event.node not in state.config.witnesses:
                self._record(event, is_local=is_local)
        elif is_local and event.code in ("yielded", "both-hold"):
            peer = get_argument(event.coded, "peer") or ""
            if _has_run_twice(state, event.subject, peer, has_yielded=event.code == "yielded"):
                args = (("group", event.subject), ("nodes", ", ".join(sorted((event.node, peer)))))
                self._log(LogEvent(SPLIT_BRAIN_CODE, args, "error", "failure", event.subject))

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
        return msgspec.json.encode(_Records(self.unacknowledged, self._acknowledged_at))

    def _write(self, data: bytes) -> None:
        with contextlib.suppress(OSError):  # a full or failed disk has its own alarm
            atomic_file.write_bytes(self._path, data)


def _has_run_twice(state: EngineState, name: str, peer: str, *, has_yielded: bool) -> bool:
    """True if a contest with `peer` means that an exclusive group ran on both nodes. A stray copy has its own alarm."""
    group = state.groups.get(name)
    if group is None or not group.exclusive or not group.lifecycle.is_managed:
        return False
    report = state.peer_reports(group).get(peer)
    return has_yielded or (report is not None and report.state in ACTIVE_STATES and not report.stray)
