"""Messages to people when something is wrong: looked for once a second, and sent by a process of their own.

Owns what was told, and what could not be sent yet, both over a restart of hbcored. Invariant: nothing that decides
waits for it or depends on it, and a fault of ours here ends no daemon. Must not know what an incident is
(incidents.py), nor what a message says (compose.py).
"""

from __future__ import annotations

import asyncio
import contextlib
import time
import traceback
from collections import deque
from collections.abc import Callable
from pathlib import Path

import msgspec
from msgspec import Struct, field
from msgspec.structs import replace

from hbcore import low_priority_argv
from hbcore.alerts.compose import AlertMessage, DeliveryRequest, DeliveryResult, compose_alert, format_cause
from hbcore.alerts.incidents import TAKEN_OVER, Incident, record_peer_notification, update_incidents
from hbcore.api.schema import Alarm, ClusterEvent, ClusterStatus
from hbcore.host.process.run import call_helper
from hbcore.host.storage import atomic_file
from hbcore.messages.coded_text import coded, get_argument, with_ref
from hbcore.model.config import AlertTarget
from hbcore.model.effects import LogEvent

ALERT_SENT, RESOLUTION_SENT = "alert-sent", "alert-end-sent"  # events: the other nodes learn by them what was told
MANUAL_FENCE_CODES = ("asked-fence", "asked-power-off")
RELEVANT_EVENT_CODES = (TAKEN_OVER, ALERT_SENT, RESOLUTION_SENT, *MANUAL_FENCE_CODES)

POLL_INTERVAL_S = 1.0
IDLE_POLL_FACTOR = 5  # so many looks later, where nothing has changed
HELPER_TIMEOUT_S = 40.0  # for the process that sends; it has shorter limits of its own
RETRY_DELAYS_S = (5.0, 15.0, 60.0, 300.0)  # after a failure
MAX_DELIVERIES_PER_PERIOD, RATE_LIMIT_PERIOD_S = (
    10,
    600.0,
)  # so many processes within that time; what comes meanwhile goes into the next message
MAX_QUEUED_MESSAGES, MAX_MESSAGE_AGE_S = 50, 3 * 86400.0
RESTART_DELAY_S = 60.0


class AlertState(Struct):
    """What the next daemon has to know. `ordered`: by node that was switched off by order, which life of it."""

    incidents: dict[str, Incident] = field(default_factory=dict)
    queue: list[AlertMessage] = field(default_factory=list)
    dropped: int = 0
    manually_fenced: dict[str, int] = field(default_factory=dict)


class AlertDispatcher:
    """One per daemon. `path`: in the runtime folder, which is in memory and never waits for a disk. `generation`: grows
    with each change of what the engine knows. `standby`: whether somebody took that node out of service.
    """

    def __init__(
        self, targets: tuple[AlertTarget, ...], path: Path, *, get_status: Callable[[], ClusterStatus],
        get_generation: Callable[[], int], is_standby: Callable[[str], bool], log_event: Callable[[LogEvent], None],
    ) -> None:  # fmt: skip
        self._targets, self._path = targets, path
        self._get_status, self._get_generation, self._is_standby, self._log_event = (
            get_status,
            get_generation,
            is_standby,
            log_event,
        )
        self._events: deque[ClusterEvent] = deque(maxlen=1000)
        self._errors: dict[str, str] = {}  # by place of an address: why it was not reached the last time
        self._delivery_needed = asyncio.Event()
        self._state = AlertState()
        self._saved_state = b""

    def record_event(self, event: ClusterEvent) -> None:
        """Of this node, or of another one."""
        if event.code in RELEVANT_EVENT_CODES:
            self._events.append(event)

    async def run(self) -> None:
        """Until it is cancelled."""
        if not self._targets:
            return
        with contextlib.suppress(OSError, msgspec.MsgspecError):
            self._state = msgspec.json.decode(self._path.read_bytes(), type=AlertState)
            now = time.monotonic()  # a folder that outlives the machine's restart has times of another clock
            self._state.incidents = {
                subject: incident
                for subject, incident in self._state.incidents.items()
                if max(incident.first_seen_at, incident.cleared_at) <= now
            }
        while True:
            try:
                async with asyncio.TaskGroup() as tasks:
                    tasks.create_task(self._poll_loop())
                    tasks.create_task(self._delivery_loop())
            except Exception:
                traceback.print_exc()
                await asyncio.sleep(RESTART_DELAY_S)

    # -- what is to be told --------------------------------------------------------------------------------------------

    async def _poll_loop(self) -> None:
        polls, last_generation = 0, -1
        while True:
            await asyncio.sleep(POLL_INTERVAL_S)
            polls, generation = polls + 1, self._get_generation()
            if generation != last_generation or self._events or self._state.incidents or polls % IDLE_POLL_FACTOR == 0:
                last_generation = generation
                self._process_status(self._get_status())

    def _process_status(self, status: ClusterStatus) -> None:
        now, state = time.monotonic(), self._state
        takeovers = [
            alarm for event in self._drain_events() if (alarm := self._apply_event(event, status, now)) is not None
        ]
        incarnations = {node.name: node.incarnation for node in status.nodes}
        state.manually_fenced = {
            node: incarnation
            for node, incarnation in state.manually_fenced.items()
            if incarnations.get(node) == incarnation
        }
        planned = {node for node in incarnations if self._is_standby(node)} | state.manually_fenced.keys()
        incidents, to_notify = update_incidents(state.incidents, status, planned, takeovers, now)
        state.incidents = dict(incidents)
        for item in to_notify:
            self._drop_superseded(item.subject, resolved=item.resolved)
            state.queue.append(compose_alert(item, status))
        recent = [item for item in state.queue if status.at - item.at < MAX_MESSAGE_AGE_S][-MAX_QUEUED_MESSAGES:]
        state.dropped += len(state.queue) - len(recent)
        state.queue = recent
        if to_notify:
            self._delivery_needed.set()
        self._save_state()

    def _drain_events(self) -> list[ClusterEvent]:
        events = list(self._events)
        self._events.clear()
        return events

    def _apply_event(self, event: ClusterEvent, status: ClusterStatus, now: float) -> Alarm | None:
        """An event that says what was told, or ordered. That of a takeover here is returned as an alarm."""
        if event.code in MANUAL_FENCE_CODES:
            self._state.manually_fenced |= {
                node.name: node.incarnation for node in status.nodes if node.name == event.about
            }
        elif event.code == TAKEN_OVER:
            alarm = Alarm(code=TAKEN_OVER, text=event.coded, since=event.at, about=event.about, severity="critical")
            return alarm if event.node == status.node else None
        elif event.node != status.node:
            resolved = event.code == RESOLUTION_SENT
            text = get_argument(event.coded, "cause") or event.text
            alarm = Alarm(code=ALERT_SENT, text=text, since=event.at, about=event.about, severity="critical")
            self._state.incidents = dict(
                record_peer_notification(self._state.incidents, event.about, alarm, event.node, now, resolved=resolved)
            )
            self._drop_superseded(event.about, resolved=resolved)
        return None

    def _drop_superseded(self, subject: str, *, resolved: bool) -> None:
        """Nobody has to get the beginning any more that was told meanwhile, or is over."""
        self._state.queue = [
            message
            for message in self._state.queue
            if message.subject != subject or (message.resolved and not resolved)
        ]

    def _save_state(self) -> None:
        data = msgspec.json.encode(self._state)
        if data == self._saved_state:
            return
        with contextlib.suppress(OSError):
            atomic_file.replace_unsynced(self._path, data)
            self._saved_state = data

    # -- sending -------------------------------------------------------------------------------------------------------

    async def _delivery_loop(self) -> None:
        start_times: deque[float] = deque(maxlen=MAX_DELIVERIES_PER_PERIOD)
        failures = 0
        while True:
            self._delivery_needed.clear()
            if not self._state.queue:
                await self._delivery_needed.wait()
                continue
            if len(start_times) == MAX_DELIVERIES_PER_PERIOD:
                await asyncio.sleep(start_times[0] + RATE_LIMIT_PERIOD_S - time.monotonic())
            start_times.append(time.monotonic())
            if await self._send_queued():
                failures = 0
                continue
            with contextlib.suppress(TimeoutError):
                async with asyncio.timeout(RETRY_DELAYS_S[min(failures, len(RETRY_DELAYS_S) - 1)]):
                    await self._delivery_needed.wait()
            failures += 1

    async def _send_queued(self) -> bool:
        """Whether each address has all messages."""
        request = DeliveryRequest(self._targets, tuple(self._state.queue), self._state.dropped)
        try:
            reply = await call_helper(
                low_priority_argv("hbcore.alerts.delivery"), msgspec.json.encode(request), HELPER_TIMEOUT_S
            )
            results = msgspec.json.decode(reply, type=list[DeliveryResult])
        except (OSError, TimeoutError, msgspec.MsgspecError) as error:
            results = []
            self._log_failure(
                "", "alert-broken", why=str(error) or coded("alert-silent", seconds=f"{HELPER_TIMEOUT_S:g}")
            )
        else:
            self._errors.pop("", None)
        for item in results:
            if item.error:
                self._log_failure(
                    item.place, "alert-failed", target=item.shown, why=with_ref(item.error, item.error_ref)
                )
            else:
                self._errors.pop(item.place, None)
        delivered_to = [item.place for item in results if not item.error]
        complete = bool(results) and len(delivered_to) == len(results)
        self._state.queue = [
            remaining
            for item in self._state.queue
            if (remaining := self._record_delivery(item, request, delivered_to, complete)) is not None
        ]
        self._state.dropped -= request.dropped if delivered_to else 0
        self._save_state()
        return complete

    def _record_delivery(
        self, message: AlertMessage, request: DeliveryRequest, delivered_to: list[str], complete: bool
    ) -> AlertMessage | None:
        """What is left to do of a message; None where all have it. The other nodes learn that somebody has it."""
        if message not in request.messages:
            return message
        if delivered_to and not message.delivered_to:
            cause = next(
                (format_cause(i) for i in self._state.incidents.values() if i.subject == message.subject),
                message.texts[0],
            )
            self._log_event(
                LogEvent(
                    RESOLUTION_SENT if message.resolved else ALERT_SENT, (("cause", cause),), about=message.subject
                )
            )
        return (
            None
            if complete
            else replace(message, delivered_to=tuple({*message.delivered_to, *delivered_to}), delayed=True)
        )

    def _log_failure(self, location: str, code: str, **args: str) -> None:
        """Once, until it works again."""
        if location not in self._errors:
            self._log_event(LogEvent(code, tuple(args.items()), "warning", "failure"))
        self._errors[location] = args["why"]
