"""The optional service hbtui-pacemaker: the control socket, the history and the alerts of a Pacemaker node.

The control socket exists only while Pacemaker responds, so no client is given an old status. Alerts and history go on
without it. The only configuration is the `alerts` section of hbcore.yaml, which is read again when it changes.
"""

from __future__ import annotations

import asyncio
import contextlib
import fcntl
import os
import signal
import time
from collections.abc import Mapping
from pathlib import Path

from msgspec.structs import replace

from hbcore import __version__
from hbcore.alerts.dispatcher import AlertDispatcher
from hbcore.alerts.outage_ledger import ALERT_SENT, OUTAGE_SENT, RESOLUTION_SENT
from hbcore.api.analysis.alarms import ROLL_STOPPED, make_alarm
from hbcore.api.errors import ControlError
from hbcore.api.roll_status import read_roll_status
from hbcore.api.schema.base import Role
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.protocol import API_VERSION
from hbcore.api.schema.status import Alarm, ClusterStatus, NodeStatus, Protection, Quorum
from hbcore.api.server.auth import OPERATOR_GROUP, VIEWER_GROUP
from hbcore.api.server.server import ApiServer
from hbcore.api.tasks import run_until_first_done
from hbcore.config.load import HBCORE_YAML, load_alert_targets
from hbcore.history.event_log import MAX_EVENTS, EventLog
from hbcore.history.store import HistoryStore
from hbcore.messages.coded_text import coded
from hbcore.model.config import AlertTarget
from hbcore.model.effects import LogEvent
from hbcore.pacemaker import alert_relay, tools
from hbcore.pacemaker.backend import PacemakerBackend
from hbcore.pacemaker.history import parse_fence_history
from hbcore.pacemaker.snapshot import parse_key_values
from hbcore.paths import PACEMAKER_LOCK_FILE, get_config_dir, get_runtime_dir, get_state_dir

# Pacemaker itself grants the haclient group full access, unless its ACLs are enabled.
GROUP_ROLES: Mapping[str, Role] = {OPERATOR_GROUP: "admin", VIEWER_GROUP: "viewer"}
EVENTS_FILE, ALERTS_FILE = "pacemaker-events.json", "pacemaker-alerts.json"  # in the runtime directory
TICK_S = 1.0
FLUSH_TIMEOUT_S = 2.0
RETRY_INTERVAL_S = 2.0  # while Pacemaker is not running
CONFIG_POLL_INTERVAL_S = 3.0
RELAY_INTERVAL_S, IDLE_RELAY_INTERVAL_S = 3.0, 30.0  # with and without an open incident
# How long a node may be out of the cluster before it says so itself. If Corosync has failed, the other nodes fence it
# within the first delay, and theirs is the only alert. The second covers a start and the election of a DC.
DOWN_DELAY_S, JOIN_DELAY_S = 30.0, 120.0
SAME_FENCING_S = 30.0  # Pacemaker may repeat an operator's fencing of a node when it notices that the node is gone


class PacemakerService:
    """The state of the service, which outlasts each connection to Pacemaker."""

    def __init__(self) -> None:
        node = os.uname().nodename  # until Pacemaker has told its name for this node
        self._event_log = EventLog(node, None, self._on_event, program="hbtui-pacemaker")
        self._history = HistoryStore(node, get_state_dir(), get_runtime_dir())
        self._alerts = self._create_dispatcher(())
        self._targets: tuple[AlertTarget, ...] = ()
        self._backend: PacemakerBackend | None = None
        self._server: ApiServer | None = None
        self._error: ControlError | None = None  # why there is no backend
        self._is_member = False  # as of the latest tick
        self._member_at_s = time.monotonic()  # when this node was last a member, or stopped on purpose
        self._down_delay_s = JOIN_DELAY_S
        self._is_leaving = True  # the last status showed a shutdown or planned work, or there has been none
        self._down_status: ClusterStatus | None = None  # set after `_down_delay_s` without membership
        self._contacts: dict[str, str] = {}  # by node
        self._relay_due = asyncio.Event()
        self._is_relay_current = False  # the other nodes' notices have been read since this node joined

    async def run(self, stopping: asyncio.Event) -> None:
        """Run until `stopping` is set. Errors propagate, so that systemd logs them and restarts the service."""
        self._event_log.restore(get_runtime_dir() / EVENTS_FILE)
        self._event_log.merge(await self._history.load_recent_events())
        error = await run_until_first_done(
            stopping.wait(), self._serve_clients(), self._tick_loop(), self._alert_loop(), self._relay_loop()
        )
        self._event_log.save(get_runtime_dir() / EVENTS_FILE)
        self._history.stop()
        self._history.flush(FLUSH_TIMEOUT_S)
        if error is not None:
            raise error

    def _on_event(self, event: ClusterEvent) -> None:
        self._history.record_event(event)
        self._alerts.record_event(event)
        if self._server is not None:
            self._server.publish_event(event)
        if event.code in (ALERT_SENT, RESOLUTION_SENT, OUTAGE_SENT):
            self._relay_due.set()

    def _log(self, code: str, severity: str = "info", kind: str = "other", about: str = "", **args: str) -> None:
        self._event_log.write(LogEvent(code, tuple(args.items()), severity, kind, about))

    # -- Pacemaker -----------------------------------------------------------------------------------------------------

    async def _serve_clients(self) -> None:
        """Serve the control socket whenever Pacemaker responds. Raises ControlError if it cannot be created."""
        while True:
            try:
                backend = await PacemakerBackend.create(self._event_log, self._history)
            except ControlError as error:
                self._error = error
                await asyncio.sleep(RETRY_INTERVAL_S)
                continue
            server = ApiServer(backend, group_roles=GROUP_ROLES, excludes_operators=backend.uses_acls)
            await server.start()
            self._backend = backend
            self._server = server
            self._error = None
            try:
                self._error = await backend.watch(server)
            finally:
                self._backend = self._server = None
                await server.close()

    async def _tick_loop(self) -> None:
        while True:
            await asyncio.sleep(TICK_S)
            self._event_log.flush_suppressed()
            if self._backend is not None:
                self._backend.set_service_alarms([*self._list_delivery_alarms(), *self._list_roll_alarms()])
            flags = self._get_flags(self._backend.get_status().node) if self._backend else frozenset()
            if "online" in flags:
                self._is_leaving = not flags.isdisjoint(("shutdown", "standby", "maintenance"))
            has_dc = self._backend is not None and self._backend.get_status().coordinator is not None
            if self._backend and has_dc and "online" in flags and flags.isdisjoint(("pending", "shutdown")):
                self._observe_cluster(self._backend.get_status())
            else:
                await self._observe_absence(is_stopping="shutdown" in flags)

    def _get_flags(self, node: str) -> frozenset[str]:
        return self._backend.snapshot.list_node_flags().get(node, frozenset()) if self._backend else frozenset()

    def _observe_cluster(self, status: ClusterStatus) -> None:
        """Record the status of a cluster that this node has joined. Before that, all nodes appear to be lost."""
        if not self._contacts:
            self._event_log.node = self._history.node = status.node
            self._log("pcmk-service-started", version=__version__)
        if not self._is_member:
            self._relay_due.set()
        self._is_member, self._member_at_s = True, time.monotonic()
        self._down_status = None
        self._down_delay_s = DOWN_DELAY_S
        for node in status.nodes:
            if node.contact == "lost" != self._contacts.get(node.name, "lost"):
                self._log("pcmk-peer-lost", "error", "node", node.name, node=node.name)
            elif node.contact == "two-way" != self._contacts.get(node.name, "two-way"):
                self._log("peer-two-way", "info", "node", node.name, node=node.name)
        self._contacts = {node.name: node.contact for node in status.nodes}
        self._history.sample_status(self._compute_generation(), lambda: status)

    async def _observe_absence(self, *, is_stopping: bool) -> None:
        """Raise an alarm if this node has been out of the cluster for too long, unless an operator stopped it."""
        self._is_member = self._is_relay_current = False
        node = self._event_log.node
        alarms = self._down_status.alarms if self._down_status else []
        if not alarms and time.monotonic() - self._member_at_s >= self._down_delay_s:
            if is_stopping or (self._backend is None and await self._is_stopped_on_purpose()):
                self._member_at_s = time.monotonic()
                self._down_delay_s = JOIN_DELAY_S
            elif self._down_status is not None:  # it was stopped on purpose, and has been started since
                self._member_at_s = time.monotonic()
                self._down_status = None
                return
            else:
                reason = self._error.coded if self._error else coded("pcmk-not-joined")
                text = coded("pcmk-not-responding", node=node, reason=reason)
                since = time.time() - self._down_delay_s
                alarms = [make_alarm("pcmk-not-responding", text, since, node)]
                self._log("pcmk-not-responding", "error", "failure", node, reason=reason)
            self._down_status = _build_down_status(node, alarms)
        if (down := self._down_status) is not None:
            self._history.sample_status(len(alarms), lambda: replace(down, at=time.time()))

    async def _is_stopped_on_purpose(self) -> bool:
        """True if systemd has stopped Pacemaker or never started it. Without systemd, go by the last status."""
        if not await asyncio.to_thread(Path("/run/systemd/system").is_dir):
            return self._is_leaving
        try:
            results = [
                await tools.run("systemctl", "show", "--property=ActiveState,ExecMainStatus", unit)
                for unit in ("pacemaker", "corosync")
            ]
        except ControlError:
            return False
        pacemaker, corosync = (parse_key_values(result.stdout) for result in results)
        # systemd counts exit code 100, with which Pacemaker stays down after a fatal error, as a success.
        is_stopped = pacemaker == {"ActiveState": "inactive", "ExecMainStatus": "0"}
        return is_stopped and corosync.get("ActiveState") != "failed"

    def _compute_generation(self) -> int:
        if self._backend is None:
            return 0
        status = self._backend.get_status()
        return hash((status.generation, *((alarm.code, alarm.subject) for alarm in status.alarms)))

    # -- Alerts --------------------------------------------------------------------------------------------------------

    def _create_dispatcher(self, targets: tuple[AlertTarget, ...]) -> AlertDispatcher:
        return AlertDispatcher(
            targets,
            get_runtime_dir() / ALERTS_FILE,
            get_status=self._get_alert_status,
            get_generation=self._compute_generation,
            is_standby=self._is_out_of_service,
            log_event=self._event_log.write,
            get_events=lambda limit: self._event_log.query(None, limit),
            config_dir=str(get_config_dir().absolute()),
        )

    def _list_delivery_alarms(self) -> list[Alarm]:
        node = self._event_log.node
        alarms = []
        for failure in self._alerts.failures:
            text = coded("alarm-alert-delivery", node=node, target=failure.target, reason=failure.reason)
            alarms.append(make_alarm("alarm-alert-delivery", text, time.time(), failure.location, node=node))
        return alarms

    def _list_roll_alarms(self) -> list[Alarm]:
        if (roll := read_roll_status()) is None or roll.failure is None:
            return []
        text = coded(ROLL_STOPPED, reason=roll.failure.coded)
        return [make_alarm(ROLL_STOPPED, text, time.time(), node=self._event_log.node)]

    def _get_alert_status(self) -> ClusterStatus | None:
        """Return the status from which incidents are derived, or None while this node's view is incomplete."""
        if self._down_status is not None and self._down_status.alarms:
            return replace(self._down_status, at=time.time())
        if self._backend is None or not self._is_member or not self._is_relay_current:
            return None
        status = self._backend.get_status()
        if any(node.state == "unknown" for node in status.nodes):
            # Corosync delivers nothing until it has dropped the silent node, so every node would send the same alert.
            return None
        # Remote and guest nodes send no alerts, so no node may wait for them. A guest is lost along with its host.
        others = {item.get("name"): item for item in self._backend.snapshot.mon.iterfind("nodes/node[@type='remote']")}
        nodes = [
            node
            for node in status.nodes
            if node.name not in others or (node.contact == "lost" and not others[node.name].get("id_as_resource"))
        ]
        return replace(status, nodes=nodes) if status.coordinator else None

    def _is_out_of_service(self, node: str) -> bool:
        """True if an operator has put the node in standby or maintenance, or has fenced it."""
        flags = self._get_flags(node)
        if self._backend is None or "standby_onfail" in flags or "pending" in flags:
            return False
        if not flags.isdisjoint(("standby", "maintenance")):
            return True
        status = self._backend.get_status()
        since = next((alarm.since for alarm in status.alarms if alarm.subject == node), None)
        return since is not None and any(
            record.is_manual and record.state != "failed" and (not record.at or record.at > since - SAME_FENCING_S)
            for record in parse_fence_history(self._backend.snapshot.mon)
            if record.node == node
        )

    async def _alert_loop(self) -> None:
        """Run a dispatcher for the current targets. If hbcore.yaml is invalid and names none, they are kept."""
        config_dir = get_config_dir()
        reported = None
        task = asyncio.create_task(self._alerts.run())
        try:
            while True:
                targets, problem = await asyncio.to_thread(load_alert_targets, config_dir)
                if problem is not None and problem != reported:
                    location = f"{config_dir / HBCORE_YAML}:{problem.location.line}"
                    error = coded(problem.code, **dict(problem.args))
                    self._log("pcmk-alerts-invalid", "warning", "config", location=location, error=error)
                reported = problem
                if targets != self._targets and (targets or problem is None):
                    task.cancel()
                    self._targets, self._alerts = targets, self._create_dispatcher(targets)
                    task = asyncio.create_task(self._alerts.run())
                    self._is_relay_current = False
                    self._relay_due.set()
                    self._log("pcmk-alerts-loaded", kind="config", path=HBCORE_YAML, count=str(len(targets)))
                await asyncio.sleep(CONFIG_POLL_INTERVAL_S)
        finally:
            task.cancel()

    async def _relay_loop(self) -> None:
        exchanged_at_s = 0.0
        while True:
            with contextlib.suppress(TimeoutError):
                await asyncio.wait_for(self._relay_due.wait(), RELAY_INTERVAL_S)
            is_open = any(not item.resolved for item in self._alerts.incidents.values())
            is_due = self._relay_due.is_set() or is_open or self._alerts.has_unreported_outages
            self._relay_due.clear()
            if (
                self._targets
                and self._is_member
                and (is_due or time.monotonic() - exchanged_at_s > IDLE_RELAY_INTERVAL_S)
            ):
                with contextlib.suppress(ControlError):
                    await self._exchange_notices()
                exchanged_at_s = time.monotonic()
                self._is_relay_current = True

    async def _exchange_notices(self) -> None:
        notices = alert_relay.select_notices(self._event_log.query(None, MAX_EVENTS), self._alerts.incidents)
        received = await alert_relay.exchange(self._event_log.node, notices)
        for event in alert_relay.drop_superseded(received, self._event_log.query(None, MAX_EVENTS)):
            self._event_log.add_peer_event(event)
            if event.subject not in self._alerts.incidents:  # the event log survives a reboot, but the incidents do not
                self._alerts.record_event(event)


def _build_down_status(node: str, alarms: list[Alarm]) -> ClusterStatus:
    """Return the status of a node that knows nothing about the cluster."""
    return ClusterStatus(
        api=API_VERSION,
        cluster="",
        node=node,
        coordinator=None,
        generation=0,
        quorum=Quorum(quorate=False, votes=0, expected=0, mode=""),
        protection=Protection(level="none", gaps=[]),
        nodes=[NodeStatus(name=node, state="unclean" if alarms else "offline")],
        links=[],
        groups=[],
        location_overrides=[],
        version="Pacemaker",
        alarms=alarms,
    )


async def run_service() -> int:
    """Run the service until SIGTERM or SIGINT, and return the exit code. A second instance waits for the first."""
    get_runtime_dir().mkdir(mode=0o700, exist_ok=True)
    fcntl.flock(os.open(get_runtime_dir() / PACEMAKER_LOCK_FILE, os.O_WRONLY | os.O_CREAT, 0o600), fcntl.LOCK_EX)
    stopping = asyncio.Event()
    for signum in (signal.SIGTERM, signal.SIGINT):
        asyncio.get_running_loop().add_signal_handler(signum, stopping.set)
    await PacemakerService().run(stopping)
    return 0
