"""Check for incidents and outages once a second, queue notifications and have a helper process deliver them.

The incidents and the queue survive a restart of the daemon. No cluster decision waits for or depends on alerting, and
a bug here does not stop the daemon.
"""

from __future__ import annotations

import asyncio
import contextlib
import math
import time
import traceback
from collections import deque
from collections.abc import Awaitable, Callable, Sequence
from pathlib import Path

import msgspec
from msgspec import Struct, field
from msgspec.structs import replace

from hbcore import python_argv
from hbcore.alerts.compose import (
    AlertMessage,
    DeliveryRequest,
    DeliveryResult,
    compose_alert,
    compose_outage_alert,
    remove_cluster_name,
)
from hbcore.alerts.notifications import (
    Notification,
    NotificationTable,
    get_turn_delay_s,
    record_peer_notification,
    update_notifications,
)
from hbcore.alerts.outage_ledger import (
    ALERT_SENT,
    CLOCK_ERROR_S,
    OUTAGE_SENT,
    RESOLUTION_SENT,
    OutageLedger,
    get_reported_time,
)
from hbcore.api.analysis.alarms import get_alarm_kind
from hbcore.api.analysis.health import evaluate_health
from hbcore.api.analysis.incidents import list_incidents
from hbcore.api.analysis.node_losses import MANUAL_FENCE_CODES, TAKEN_OVER
from hbcore.api.analysis.outages import prepare_events
from hbcore.api.schema.base import Message
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import ClusterStatus
from hbcore.host.process.run import call_helper
from hbcore.host.storage import atomic_file
from hbcore.host.timer_alignment import sleep_until_tick
from hbcore.messages.coded_text import coded, get_argument, with_ref
from hbcore.model.config import AlertTarget
from hbcore.model.effects import LogEvent

RELEVANT_EVENT_CODES = (TAKEN_OVER, ALERT_SENT, RESOLUTION_SENT, OUTAGE_SENT, *MANUAL_FENCE_CODES)

POLL_INTERVAL_S = 1.0
IDLE_POLL_FACTOR = 5  # while nothing changes, the status is checked only on every fifth poll
# A last resort: the helper limits the delivery itself. Its imports can take minutes on an overloaded node, and a retry
# would begin them again. For the same reason, it must not run at a low priority.
HELPER_TIMEOUT_S = 300.0
RETRY_DELAYS_S = (5.0, 15.0, 60.0, 300.0)  # after consecutive failed deliveries
# Rate limit for delivery attempts. Messages that accumulate in the meantime are merged into the next one.
MAX_DELIVERIES_PER_PERIOD, RATE_LIMIT_PERIOD_S = 10, 600.0
MAX_QUEUED_MESSAGES, MAX_MESSAGE_AGE_S = 50, 3 * 86400.0
RESTART_DELAY_S = 60.0
MAX_INCIDENT_EVENTS = 1000
VIEW_INTERVAL_S, MAX_VIEW_AGE_S = 5.0, 15.0  # of the merged view, which is fetched only while there is an alarm
WARM_UP_S = 20.0  # after a reload, the monitors need this long to raise their alarms again


class AlertState(Struct):
    """The alerting state that is saved so that it survives a restart of the daemon.

    Attributes:
        incidents: What has been reported about the current and recently resolved incidents, by key.
        queue: The messages that have not reached every target yet.
        dropped: The number of messages discarded from the queue since the last successful delivery.
        manually_fenced: For each node that an operator has fenced, the incarnation (run of hbcored) that it had then.
            Losing that incarnation is not an incident.
        reported_until: For `OutageLedger`, the latest `AlertMessage.reports_until` of this node's alerts, by subject.
        watching_since: The Unix time from which this node reports outages; 0 before its first status.
    """

    incidents: dict[str, Notification] = field(default_factory=dict)
    queue: list[AlertMessage] = field(default_factory=list)
    dropped: int = 0
    manually_fenced: dict[str, int] = field(default_factory=dict)
    reported_until: dict[str, float] = field(default_factory=dict)
    watching_since: float = 0.0


class DeliveryFailure(Struct, frozen=True):
    """Why alerts do not reach a target. No field contains a secret.

    Attributes:
        location: As in `DeliveryResult`, or "" if the helper process itself has failed.
        target: The label of the target.
    """

    location: str
    target: str
    reason: str


class _PeerAlarms:
    """The details of the peers' alarms, which are fetched in the background while the heartbeats show any alarm."""

    def __init__(self, fetch_view: Callable[[], Awaitable[ClusterStatus]] | None) -> None:
        self._fetch_view = fetch_view
        self._fetch_needed = asyncio.Event()
        self._known: set[tuple[str, str, str]] = set()  # the alarms that were known when the view was last requested
        self._requested_at = 0.0  # monotonic, as is the next
        self._fetched_at = 0.0
        self._view: ClusterStatus | None = None

    @property
    def is_active(self) -> bool:
        return bool(self._known)

    async def run(self) -> None:
        while self._fetch_view is not None:
            await self._fetch_needed.wait()
            self._fetch_needed.clear()
            self._view = await self._fetch_view()
            self._fetched_at = time.monotonic()

    def add_to(self, status: ClusterStatus) -> ClusterStatus:
        """Return a node's own status with the peers' alarms from the latest view, and request a new one if it is due.

        Everything else is taken from `status`, which is newer.
        """
        now = time.monotonic()
        kinds = ((alarm, get_alarm_kind(alarm.code)) for alarm in status.all_alarms)
        known = {(a.code, a.subject, a.node) for a, kind in kinds if kind.delay_s is not None or kind.is_summary}
        if known and (known != self._known or now - self._requested_at >= VIEW_INTERVAL_S):
            self._requested_at = now
            self._fetch_needed.set()
        self._known = known
        if not known or now - self._fetched_at > MAX_VIEW_AGE_S:
            self._view = None
        if self._view is None:
            return status
        alarms = {node.name: node.alarms for node in self._view.nodes if node.contact == "two-way"}
        nodes = [
            replace(node, alarms=alarms[node.name]) if node.contact == "two-way" and node.name in alarms else node
            for node in status.nodes
        ]
        return replace(status, nodes=nodes, other_partitions=self._view.other_partitions)


class AlertDispatcher:
    """The daemon's alerting service. Each daemon has one instance."""

    def __init__(
        self,
        targets: tuple[AlertTarget, ...],
        path: Path,
        *,
        get_status: Callable[[], ClusterStatus | None],
        get_generation: Callable[[], int],
        is_standby: Callable[[str], bool],
        log_event: Callable[[LogEvent], None],
        get_events: Callable[[int], Sequence[ClusterEvent]],
        fetch_view: Callable[[], Awaitable[ClusterStatus]] | None = None,
        config_dir: str = "",
    ) -> None:
        """Create a dispatcher, which does nothing until `run` is called.

        Args:
            targets: Where to send notifications.
            path: The state file. It must be in the runtime directory, which is in memory, so that writes never block.
            get_status: Builds the current status. While it returns None, no incident begins or ends.
            get_generation: Returns a number that changes with the cluster's state, such as `Engine.generation`.
            is_standby: Returns True if an operator has taken the named node out of service.
            log_event: Adds an event to the cluster's event log.
            get_events: Returns the given number of the newest events in that log.
            fetch_view: Fetches the merged view, for the details of the peers' alarms. No alert waits for it. None if
                the status has them already.
            config_dir: As in `DeliveryRequest`.
        """
        self._targets = targets
        self._path = path
        self._config_dir = config_dir
        self._get_status = get_status
        self._get_generation = get_generation
        self._is_standby = is_standby
        self._log_event = log_event
        self._get_events = get_events
        self._peer_alarms = _PeerAlarms(fetch_view)
        self._events: deque[ClusterEvent] = deque(maxlen=1000)
        self._failures: list[DeliveryFailure] = []  # of the latest attempt
        self._delivery_needed = asyncio.Event()
        self._state = AlertState()
        self._saved_state = b""
        self._reachable_count = 0
        self._warm_up_until = 0.0  # monotonic, as are the next two
        self._started_at = time.monotonic()
        self._outages_due_at = math.inf  # when this node must send the next alert about outages
        self._has_new_events = True  # since the outages were last computed

    @property
    def incidents(self) -> NotificationTable:
        """The current and recently resolved incidents."""
        return self._state.incidents

    @property
    def has_unreported_outages(self) -> bool:
        """True while this node would send an alert about an outage, unless it learns that another node has."""
        return self._outages_due_at < math.inf

    @property
    def failures(self) -> Sequence[DeliveryFailure]:
        """The targets for which an alert is waiting because its delivery has failed."""
        return self._failures if self._state.queue and self._targets else ()

    def set_targets(self, targets: tuple[AlertTarget, ...]) -> None:
        """Replace the alert targets. The caller must restart `run` if the old or the new list is empty."""
        if not self._targets:
            self._events.clear()
        if [target.to for target in targets] != [target.to for target in self._targets]:
            self._failures = []
            self._delivery_needed.set()  # a corrected target does not wait for the next retry
        self._targets = targets

    def record_event(self, event: ClusterEvent) -> None:
        """Queue an event from any node for the next poll, if it is relevant to alerting."""
        self._has_new_events = True
        if event.code in RELEVANT_EVENT_CODES:
            self._events.append(event)

    async def run(self) -> None:
        """Detect incidents and deliver notifications until canceled. Return at once if there are no targets."""
        if not self._targets:
            return
        self._started_at = time.monotonic()
        with contextlib.suppress(OSError, msgspec.MsgspecError):
            self._state = msgspec.json.decode(self._path.read_bytes(), type=AlertState)
            # A state file that survived a reboot has times from the previous monotonic clock.
            now = time.monotonic()
            self._state.incidents = {
                subject: incident
                for subject, incident in self._state.incidents.items()
                if max(incident.first_seen_at, incident.cleared_at) <= now
            }
            if any(not incident.resolved for incident in self._state.incidents.values()):
                self._warm_up_until = now + WARM_UP_S
        while True:
            try:
                async with asyncio.TaskGroup() as tasks:
                    tasks.create_task(self._poll_loop())
                    tasks.create_task(self._delivery_loop())
                    tasks.create_task(self._peer_alarms.run())
            except Exception:
                traceback.print_exc()
                await asyncio.sleep(RESTART_DELAY_S)

    # -- Detection -----------------------------------------------------------------------------------------------------

    async def _poll_loop(self) -> None:
        polls = 0
        last_generation = -1
        while True:
            await sleep_until_tick(POLL_INTERVAL_S)
            polls += 1
            generation = self._get_generation()
            is_busy = self._events or self._state.incidents or self._peer_alarms.is_active
            if generation != last_generation or is_busy or self._must_check_outages() or polls % IDLE_POLL_FACTOR == 0:
                last_generation = generation
                if (status := self._get_status()) is not None:
                    self._process_status(self._peer_alarms.add_to(status))

    def _process_status(self, status: ClusterStatus) -> None:
        now = time.monotonic()
        state = self._state
        taken_over = {event.subject for event in self._drain_events() if self._apply_event(event, status, now)}
        incarnations = {node.name: node.incarnation for node in status.nodes}
        state.manually_fenced = {
            node: incarnation
            for node, incarnation in state.manually_fenced.items()
            if incarnations.get(node) == incarnation
        }
        planned = {node for node in incarnations if self._is_standby(node)} | state.manually_fenced.keys()
        is_open = any(not entry.resolved for entry in state.incidents.values())
        incidents = []
        started_at = {}
        if taken_over or is_open or evaluate_health(status).problems:  # an idle node does not read its events
            events = self._get_events(MAX_INCIDENT_EVENTS)
            incidents = list_incidents(status, events)
            started_at = {
                item.node: item.at for item in prepare_events(events, status) if item.code == "daemon-started"
            }
        is_warming_up = now < self._warm_up_until
        table, to_notify = update_notifications(
            state.incidents,
            status,
            incidents,
            now,
            planned=planned,
            taken_over=taken_over,
            warming_up=is_warming_up,
            started_at=started_at,
        )
        state.incidents = dict(table)
        has_queued = bool(to_notify or self._must_check_outages()) and self._queue_alerts(to_notify, status, now)
        recent = [item for item in state.queue if status.at - item.at < MAX_MESSAGE_AGE_S][-MAX_QUEUED_MESSAGES:]
        recent = recent or state.queue[-1:]  # only its delivery shows that a failed target works again
        state.dropped += len(state.queue) - len(recent)
        state.queue = recent
        has_regained_contact = 0 < self._reachable_count < len(status.reachable_nodes)  # the targets may be back too
        self._reachable_count = len(status.reachable_nodes)
        if has_queued or has_regained_contact:
            self._delivery_needed.set()
        self._save_state()

    def _must_check_outages(self) -> bool:
        return self._has_new_events or time.monotonic() >= self._outages_due_at

    def _queue_alerts(self, to_notify: Sequence[Notification], status: ClusterStatus, now: float) -> bool:
        """Queue the alerts about incidents, then those that are due about other outages. Return True if any was."""
        state = self._state
        started_at = status.at - (now - self._started_at)
        state.watching_since = min(state.watching_since or started_at, status.at)  # the clock may have been set back
        state.reported_until = {
            key: at for key, at in state.reported_until.items() if status.at - at < MAX_MESSAGE_AGE_S
        }
        events = self._get_events(MAX_INCIDENT_EVENTS)
        ledger = OutageLedger(events, status, state.reported_until, state.watching_since)
        messages = []
        for entry in to_notify:
            self._drop_superseded(entry.key, resolved=entry.resolved)
            outages = ledger.list_for_incident(entry.key, entry.since, entry.until or status.at)
            messages.append(compose_alert(entry, status, outages))
            if not entry.resolved:
                ledger.mark_reported(entry.key, status.at)
        self._has_new_events = False
        self._outages_due_at = math.inf
        for key, outages in ledger.list_unreported().items():
            # A daemon that has just started may not have received the other nodes' events yet.
            due_at = max(ledger.get_due_time(outages[0]), started_at + WARM_UP_S) + get_turn_delay_s(status)
            if due_at <= status.at:
                messages.append(compose_outage_alert(key, outages, status))
            else:
                self._outages_due_at = min(self._outages_due_at, now + due_at - status.at)
        state.reported_until |= {message.subject: message.reports_until for message in messages if not message.resolved}
        state.queue += messages
        return bool(messages)

    def _drain_events(self) -> list[ClusterEvent]:
        events = list(self._events)
        self._events.clear()
        return events

    def _apply_event(self, event: ClusterEvent, status: ClusterStatus, now: float) -> bool:
        """Update the alerting state from one cluster event.

        An operator's fencing of a node is remembered, and so is a notification that a peer has already sent.

        Returns:
            True if the event is an unplanned takeover by this node.
        """
        if any(node.witness for node in status.nodes if node.name == event.node):
            return False  # it sends no alerts, so it must not suppress any
        if event.code in MANUAL_FENCE_CODES:
            self._state.manually_fenced |= {
                node.name: node.incarnation for node in status.nodes if node.name == event.subject
            }
        elif event.code == TAKEN_OVER:
            is_planned = get_argument(event.coded, "peer") in self._state.manually_fenced  # it may have rebooted by now
            return event.node == status.node and not is_planned
        elif event.code == OUTAGE_SENT:
            if event.node != status.node:  # it has taken its turn because this node could not deliver
                until = get_reported_time(event) + CLOCK_ERROR_S
                queue = self._state.queue
                self._state.queue = [
                    item for item in queue if item.subject != event.subject or item.outages_until > until
                ]
        elif event.node != status.node or event.subject not in self._state.incidents:  # or its own, before a reboot
            resolved = event.code == RESOLUTION_SENT
            cause = Message(code=ALERT_SENT, text=get_argument(event.coded, "cause") or event.text)
            self._state.incidents = dict(
                record_peer_notification(
                    self._state.incidents, event.subject, cause, event.node, event.at, now, resolved=resolved
                )
            )
            self._drop_superseded(event.subject, resolved=resolved)
        return False

    def _drop_superseded(self, subject: str, *, resolved: bool) -> None:
        """Remove the queued messages about the incident `subject`, because a newer notification replaces them.

        A queued message that reports the incident's end is removed only if the newer one does too (`resolved`).
        """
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

    # -- Delivery ------------------------------------------------------------------------------------------------------

    async def _delivery_loop(self) -> None:
        start_times: deque[float] = deque(maxlen=MAX_DELIVERIES_PER_PERIOD)
        failures = 0
        while True:
            self._delivery_needed.clear()
            if not self._state.queue:
                self._failures = []  # a peer may have delivered the alert instead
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
        """Make one delivery attempt, and return True if every target received all its messages."""
        request = DeliveryRequest(self._targets, tuple(self._state.queue), self._state.dropped, self._config_dir)
        try:
            reply = await call_helper(
                python_argv("hbcore.alerts.delivery"), msgspec.json.encode(request), HELPER_TIMEOUT_S
            )
            results = msgspec.json.decode(reply, type=list[DeliveryResult])
        except (OSError, TimeoutError, msgspec.MsgspecError) as error:
            results = []
            reason = str(error) or coded("alert-timeout", seconds=f"{HELPER_TIMEOUT_S:g}")
            failures = [DeliveryFailure("", coded("alert-any-recipient"), reason)]
        else:
            failures = [
                DeliveryFailure(result.location, result.target, with_ref(result.error, result.error_ref))
                for result in results
                if result.error
            ]
        self._record_failures(failures)
        delivered_to = [result.location for result in results if not result.error]
        complete = bool(results) and len(delivered_to) == len(results)
        self._state.queue = [
            remaining
            for message in self._state.queue
            if (remaining := self._record_delivery(message, request, delivered_to, complete)) is not None
        ]
        self._state.dropped -= request.dropped if delivered_to else 0
        self._save_state()
        return complete

    def _record_delivery(
        self, message: AlertMessage, request: DeliveryRequest, delivered_to: list[str], complete: bool
    ) -> AlertMessage | None:
        """Update a queued message after a delivery attempt. Return it, or None if all targets have received it.

        Its first successful delivery is logged as an event, so that the other nodes do not send the same notification.
        """
        if message not in request.messages:
            return message
        if delivered_to and not message.delivered_to:
            entry = self._state.incidents.get(message.subject)
            title = message.texts[0]
            cause = (
                entry.cause.coded if entry is not None else remove_cluster_name(get_argument(title, "cause") or title)
            )
            code = OUTAGE_SENT if message.outages_until else RESOLUTION_SENT if message.resolved else ALERT_SENT
            # The message says nothing about the outages that have happened while it was waiting.
            age = ("seconds", f"{time.time() - message.reports_until:.2f}")
            self._log_event(LogEvent(code, (("cause", cause), age), about=message.subject))
        return (
            None
            if complete
            else replace(message, delivered_to=tuple({*message.delivered_to, *delivered_to}), delayed=True)
        )

    def _record_failures(self, failures: list[DeliveryFailure]) -> None:
        """Keep the failures of an attempt. Each is logged once, until its target works again."""
        known = {failure.location for failure in self._failures}
        for failure in failures:
            if failure.location not in known:
                code = "alert-failed" if failure.location else "alert-sender-failed"
                args = ("target", failure.target), ("reason", failure.reason)
                self._log_event(LogEvent(code, args, "warning", "failure"))
        self._failures = failures
