"""Collect the status from the components, and send it to the subscribers and, as alarm flags, to the peers."""

from __future__ import annotations

import asyncio
import os
from collections.abc import Callable

from hbcore.api.roll_status import read_roll_status
from hbcore.api.schema.status import ClusterStatus
from hbcore.daemon.api.status import build_status, compute_alarm_flags
from hbcore.daemon.parts import DaemonParts
from hbcore.host import clock
from hbcore.model import events
from hbcore.model.config import SECOND

ALARM_INTERVAL_S = 5.0  # how often the alarms are evaluated for the heartbeats while there are none and nothing changes
MIN_PUBLISH_INTERVAL_S = 0.1  # changes closer together than this are published once


class StatusPublisher:
    """Builds this node's status, and tells the clients when it has changed."""

    def __init__(self, parts: DaemonParts, step: Callable[..., None]) -> None:
        self._parts = parts
        self._step = step
        self._loop = asyncio.get_running_loop()
        self._last_published = (-1, 0)
        self._announced: object = None
        self._alarms_evaluated = (-1, 0.0)  # the engine's generation, and the loop's time
        self._hostname = os.uname().nodename

    def build_status(self, *, for_merging: bool = False) -> ClusterStatus:
        parts = self._parts
        self._refresh_status_inputs()
        parts.inputs.last_served = parts.last_served.list_times()
        return build_status(parts.engine, parts.inputs, clock.now_ns(), for_merging=for_merging)

    def _refresh_status_inputs(self) -> None:
        parts, inputs = self._parts, self._parts.inputs
        inputs.missing_devices = parts.interfaces.missing_devices
        inputs.disk_flag, inputs.disk_error = parts.disk.get_fault()
        inputs.is_disk_full = parts.disk.is_full
        inputs.full_data_disks = tuple(sorted(parts.disk_space.full))
        inputs.impaired_mounts = tuple(parts.writable_mounts.iter_impaired())
        inputs.disk_probed, inputs.fencing_probed = parts.disk.probed, parts.fencer.verified
        inputs.busy_disks = parts.claims.list_busy()
        inputs.unreleased_disks = parts.release_check.list_busy()
        inputs.fence_results = parts.fencer.results
        inputs.directors = parts.directors.get_cached_statuses()
        inputs.checks = parts.checks.list_statuses() if parts.checks else []
        if parts.patroni:
            inputs.checks = parts.patroni.add_answers(inputs.checks)
        inputs.replicas = parts.drbd.list_details() if parts.drbd else {}
        inputs.unreachable, inputs.addresses = parts.peers.unreachable, parts.peers.addresses
        inputs.tunnel_faults = parts.tunnels.faults
        inputs.unit_warnings = parts.unit_gates.warnings
        inputs.unmonitored_groups = parts.unit_gates.unmonitored_groups
        inputs.alert_failures = parts.alerts.failures
        inputs.is_migrating = bool(parts.migration.step)
        inputs.roll = read_roll_status()
        inputs.scsi_key_error = parts.scsi_key.error
        inputs.new_hostname = hostname if (hostname := os.uname().nodename) != self._hostname else ""
        parts.engine.state.extend_steady_state(clock.now_ns())
        inputs.config.progress.update(parts.engine.state, clock.now_ns())

    def report_alarms(self) -> None:
        """Update the summary of this node's alarms that its heartbeats carry."""
        parts = self._parts
        (generation, at), now, reported = self._alarms_evaluated, self._loop.time(), parts.engine.state.alarm_flags
        if reported or generation != parts.engine.generation or now - at >= ALARM_INTERVAL_S:
            self._alarms_evaluated = parts.engine.generation, now
            self._refresh_status_inputs()
            if (flags := int(compute_alarm_flags(parts.engine.state, parts.inputs, clock.now_ns()))) != reported:
                self._step(events.AlarmsChanged(flags))

    def announce_step(self) -> None:
        """Wake the clients that wait. A routine step spares those of "await-change", which ask for a status next."""
        parts = self._parts
        parts.backend.steps.announce()
        state = parts.engine.state
        progress = parts.engine.generation, state.config.version, [peer.change_count for peer in state.peers.values()]
        if progress != self._announced:
            self._announced = progress
            parts.server.changes.announce()

    def publish(self, *, force: bool = False) -> None:
        parts = self._parts
        parts.inputs.uptimes.record_peer_reports(parts.engine.state.peers.values())
        generation, at = self._last_published
        now = clock.now_ns()
        if force or generation != parts.engine.generation:
            parts.last_served.observe(now)
        if force or (generation != parts.engine.generation and now - at >= MIN_PUBLISH_INTERVAL_S * SECOND):
            self._last_published = (parts.engine.generation, now)
            if parts.server.has_subscribers:
                parts.server.publish_status(self.build_status())
