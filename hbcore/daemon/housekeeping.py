"""The daemon's periodic work that no single monitor or driver owns."""

from __future__ import annotations

import asyncio

from hbcore.daemon.monitors import installation
from hbcore.daemon.monitors.link_state import find_unrelated_links
from hbcore.daemon.parts import DaemonParts
from hbcore.daemon.status_publisher import StatusPublisher
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.host import clock
from hbcore.host.timer_alignment import sleep_until_tick

HOST_POLL_INTERVAL_S = 5.0
PUBLISH_INTERVAL_S = 1.0
TUNNEL_START_DELAY_S = 0.5  # after cluster communication begins, so that more urgent work comes first


class Housekeeping:
    """The background tasks that combine several components. The event loop starts each public method as a task."""

    def __init__(self, parts: DaemonParts, status: StatusPublisher) -> None:
        self._parts = parts
        self._status = status
        self._loop = asyncio.get_running_loop()

    async def run_housekeeping(self) -> None:
        """Publish the status every second and poll the host every few seconds.

        Also start the `respawn` programs and the tunnel once cluster communication has begun.
        """
        parts = self._parts
        polled_at = self._loop.time()
        helpers_started = False
        while True:
            await sleep_until_tick(PUBLISH_INTERVAL_S)
            parts.engine.state.extend_steady_state(clock.now_ns())
            for peer, monitor in parts.link_monitors:
                for entry in monitor.poll(
                    find_unrelated_links(parts.engine.state, peer, parts.inputs.own_links), clock.now_ns()
                ):
                    parts.event_log.write(entry)
            parts.inputs.hung_mounts = parts.mounts.hung
            parts.runner.trim_output_files()
            parts.records.retry_writes()
            parts.inputs.record_error = parts.records.error
            self._status.report_alarms()
            self._status.publish(force=True)
            parts.history.sample_status(parts.engine.generation, self._status.build_status)
            if not helpers_started and self._is_communicating() and not parts.engine.state.membership.leaving:
                helpers_started = True
                parts.tasks.spawn(parts.respawner.run())
                parts.tasks.spawn(parts.peers.run(0.0 if parts.hello.resumed else TUNNEL_START_DELAY_S))
            if self._loop.time() - polled_at >= HOST_POLL_INTERVAL_S:
                polled_at = self._loop.time()
                frozen_groups = {group.name for group in parts.engine.state.groups.values() if group.frozen}
                parts.network.gates.remove_restored_gates(frozen_groups)
                await parts.interfaces.refresh()
                parts.event_log.flush_suppressed()

    def _is_communicating(self) -> bool:
        """True once a peer's heartbeat has arrived or initdead has passed, as in the legacy heartbeat daemon."""
        return any(
            peer.state(clock.now_ns()) is not PeerState.NEVER_SEEN for peer in self._parts.engine.state.peers.values()
        )

    async def load_past_events(self) -> None:
        """Add recent events from the on-disk history, which survives a reboot, to the event log."""
        self._parts.event_log.merge(await self._parts.history.load_recent_events())

    async def release_unused_units(self) -> None:
        """Release the systemd units of removed resources. A running group keeps its old definition until it stops."""
        state = self._parts.engine.state
        while not state.is_witness:
            definitions = (definition for group in self._parts.list_own_groups() for definition in group.definitions)
            await self._parts.runner.release_unused_units(r for definition in definitions for r in definition.resources)
            await sleep_until_tick(HOST_POLL_INTERVAL_S)

    async def diagnose_links(self) -> None:
        """Diagnose silent links periodically. This is a separate task because reading the firewall can take seconds."""
        parts = self._parts
        while True:
            parts.engine.state.extend_steady_state(clock.now_ns())
            parts.inputs.link_causes = await parts.link_diagnoser.diagnose(parts.engine.state, parts.inputs)
            await sleep_until_tick(PUBLISH_INTERVAL_S)

    async def watch_installation(self) -> None:
        """Check periodically that a new daemon could start if this one died."""
        await asyncio.sleep(installation.FIRST_CHECK_DELAY_S)
        while True:
            self._parts.inputs.install_error = await installation.check_imports()
            await asyncio.sleep(installation.CHECK_INTERVAL_S)

    async def watch_fence_devices(self) -> None:
        if not self._parts.engine.state.is_witness:  # it has no passwords for them
            await self._parts.fencer.watch(self._is_node_running)

    def _is_node_running(self, node: str) -> bool:
        state = self._parts.engine.state
        peer = state.peers.get(node)
        if peer is None:
            return False
        now_ns = clock.now_ns()
        state.extend_steady_state(now_ns)
        return peer.is_in_contact(now_ns) and not peer.is_late(now_ns)
