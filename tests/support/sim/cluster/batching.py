"""Let a daemon read routine events late and in batches, as on a busy host.

Most engine steps only take note of a repeated heartbeat, a ping reply or a probe. No event is dropped or reordered, and
the engine's timers still fire on time.
"""

from __future__ import annotations

from collections.abc import Iterable

from hbcore.engine.groups.address_probe import FRESH_ROUNDS, ROUND_NS
from hbcore.model.config import MS, NEVER
from hbcore.model.events import (
    AddressObserved,
    Event,
    HeartbeatReceived,
    PingReplied,
    ProbeFinished,
    ReceiveQueueDrained,
    SteadyStateBegan,
)
from hbcore.model.heartbeat import Heartbeat

PROBE_ROUND_NS = FRESH_ROUNDS * ROUND_NS - 10 * MS  # slower rounds would not count as a series


class EventBatcher:
    """The decision when one daemon reads its queue."""

    def __init__(self) -> None:
        self._heartbeats: dict[int, Heartbeat] = {}  # the latest that the engine has seen, by sender

    def on_step(self, events: Iterable[Event]) -> None:
        for event in events:
            if type(event) is HeartbeatReceived:
                self._heartbeats[event.heartbeat.header.nonce] = event.heartbeat

    def find_due_ns(self, event: Event) -> int:
        """Return the machine time by which the event is read: 0 for at once, and NEVER for the next step."""
        match event:
            case PingReplied() | ReceiveQueueDrained() | SteadyStateBegan() | AddressObserved(kind="probe"):
                return NEVER
            case ProbeFinished():
                return event.started_ns + PROBE_ROUND_NS
            case HeartbeatReceived(heartbeat=heartbeat):
                previous = self._heartbeats.get(heartbeat.header.nonce)
                if previous is not None and previous.report == heartbeat.report:
                    return NEVER
        return 0
