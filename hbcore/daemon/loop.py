"""The daemon's event loop: pass events to the engine and execute its effects in order.

All pending messages from pulse are read before the engine evaluates a timeout, so that a peer is not considered lost
while its heartbeat is waiting to be read.
"""

from __future__ import annotations

import asyncio
import os
import socket

from hbcore import __version__
from hbcore.daemon import handover_files
from hbcore.daemon.config_loader import ConfigLoader
from hbcore.daemon.housekeeping import Housekeeping
from hbcore.daemon.parts import EVENTS_FILE, LOGGED_FILE, OUTPUT_FILE, UPTIME_FILE, DaemonCallbacks, DaemonParts
from hbcore.daemon.pulse_reader import PulseReader
from hbcore.daemon.status_publisher import StatusPublisher
from hbcore.engine.effect_dispatch import dispatch_effects
from hbcore.host import clock
from hbcore.host.process import async_writer, instance_lock, realtime, threads
from hbcore.host.process.spawn import spawn
from hbcore.ipc import protocol
from hbcore.model import events
from hbcore.model.config import SECOND
from hbcore.model.effects import Effect, LogEvent
from hbcore.model.events import GroupsAbandoned, Tick
from hbcore.model.heartbeat import AlarmFlag

FLUSH_TIMEOUT_S = 0.1  # how long to wait for each writer thread before this process replaces a dead pulse
BACKLOG_TIMEOUT_S = 5.0  # how long an exiting daemon waits for a stalled pulse to take its last messages
WORKER_THREADS = 2  # for work that is slow or may block on a disk


class DaemonLoop:
    """The event loop of one daemon process, from its first step to its shutdown or hot restart."""

    def __init__(
        self, sock: socket.socket, hello: protocol.PulseHello, arguments: dict[str, str], restart_argv: list[str]
    ) -> None:
        """Load the persistent state and create all components. Requires a running asyncio loop.

        Args:
            sock: The socket to pulse.
            hello: Pulse's first message, with the configuration.
            arguments: The paths of the "state" and "runtime" directories.
            restart_argv: The hbcored command line to execute if pulse dies.
        """
        self._timer: asyncio.TimerHandle | None = None
        self._exit_status: int | None = None  # set when the engine has requested the shutdown
        self._restart_argv = restart_argv
        self._loop = asyncio.get_running_loop()
        self._loop.set_default_executor(threads.start_pool(WORKER_THREADS, "daemon"))
        callbacks = DaemonCallbacks(
            self._step,
            self._step_engine,
            self._on_addresses_observed,
            self._begin_shutdown,
            # The objects behind these two need the components, and so do not exist yet.
            lambda config, is_retry: self._config.activate_config(config, is_retry),  # noqa: PLW0108
            lambda **options: self._status.build_status(**options),  # noqa: PLW0108
        )
        self._parts: DaemonParts = DaemonParts(sock, hello, arguments, callbacks)
        self._config: ConfigLoader = ConfigLoader(self._parts, self._step)
        self._status: StatusPublisher = StatusPublisher(self._parts, self._step)
        self._housekeeping = Housekeeping(self._parts, self._status)
        self._pulse = PulseReader(self._parts)
        self._config.name_groups()
        self._config.distribute_definitions()

    async def run(self) -> int:
        """Run until shutdown or a hot restart, and return the exit status. Exceptions of background tasks propagate."""
        parts = self._parts
        if orphans := parts.runner.kill_orphans():
            parts.event_log.write(
                LogEvent("orphaned-scripts-killed", (("count", str(orphans)),), "warning", "failure", parts.hello.node)
            )
        await parts.network.remove_stale_gates()
        await parts.scsi_key.start()
        released = [GroupsAbandoned(tuple(parts.hello.released_epochs.items()))] if parts.hello.released_epochs else []
        history_events = parts.follower.report_damage(parts.hello.damaged_version)
        await parts.interfaces.refresh(*history_events, *released, events.AlarmsChanged(int(AlarmFlag.UNVERIFIED)))
        await parts.server.start()
        self._loop.add_reader(parts.pipe.fileno(), self._on_pulse_readable)
        parts.pipe.send(protocol.DaemonReady(protocol.VERSION))
        self._log_start()
        for damaged in parts.inputs.damaged_files:
            parts.event_log.write(LogEvent(damaged.code, damaged.args, "warning", "failure", parts.hello.node))
        self._on_pulse_readable()
        for coroutine in (
            parts.interfaces.watch(),
            parts.interfaces.run_scheduled_refreshes(),
            parts.interfaces.watch_generated_units(),
            self._housekeeping.load_past_events(),
            self._housekeeping.run_housekeeping(),
            self._housekeeping.release_unused_units(),
            parts.unit_gates.run(),
            self._housekeeping.diagnose_links(),
            parts.network.resetter.watch(),
            parts.disk.watch(),
            parts.follower.run(),
            self._housekeeping.watch_installation(),
            parts.mounts.watch(),
            parts.disk_space.watch(),
            parts.tunnels.watch(),
            self._housekeeping.watch_fence_devices(),
            parts.scsi_key.watch(),
            parts.directors.run(),
        ):
            parts.tasks.spawn(coroutine)
        parts.tasks.restart("alerts", parts.alerts.run())
        self._config.restart_config_monitors()
        parts.ready.set()
        try:
            return await parts.tasks.exit_status
        finally:
            await parts.server.close()
            self._loop.remove_reader(parts.pipe.fileno())
            if self._timer is not None:
                self._timer.cancel()
            await parts.tasks.cancel()
            parts.pipe.wait_until_sent(BACKLOG_TIMEOUT_S)
            parts.network.close()
            parts.disk.close()
            parts.recorder.close()
            parts.history.stop()

    def _log_start(self) -> None:
        """Log this daemon's start, unless it is one step of a rollout, which has a single event for all nodes."""
        parts = self._parts
        if parts.follower.logged_version != parts.hello.config.version.number:
            parts.inputs.config.progress.resume(parts.engine.state, clock.now_ns())
            return
        code = "daemon-reloaded" if parts.hello.resumed else "daemon-started"
        parts.event_log.write(LogEvent(code, (("version", __version__),), kind="node", about=parts.hello.node))

    # -- Engine input and effects --------------------------------------------------------------------------------------

    def _on_pulse_readable(self) -> None:
        """Process the messages from pulse. If pulse has exited, finish the shutdown or else replace pulse."""
        if received := self._pulse.drain_pulse():
            self._step_engine(*received)
        self._hand_over_if_idle()
        if self._parts.pipe.closed and not self._parts.tasks.exit_status.done():
            if self._exit_status is None:
                self._become_pulse()
            else:  # pulse exited as part of the shutdown
                self._parts.tasks.finish(self._exit_status)

    def _become_pulse(self) -> None:
        """Replace this process with a new pulse, because the old one has died.

        The new pulse starts a daemon that adopts the running resources. A node that refused to join because of a
        duplicate node name exits instead: the next hbcored must check for the duplicate again.
        """
        parts = self._parts
        parts.event_log.write(LogEvent("pulse-died", (), "error", "failure", parts.hello.node))
        if parts.engine.state.membership.refused:
            parts.tasks.finish(1)
            return
        os.environ[instance_lock.RESUME_ENV_VAR] = str(protocol.write_hello_memfd(parts.hello))
        realtime.enable_scheduling()  # no heartbeats are sent until the new pulse runs
        closed = (
            parts.disk.close(FLUSH_TIMEOUT_S)
            and parts.history.close(FLUSH_TIMEOUT_S)
            and async_writer.flush_all(FLUSH_TIMEOUT_S)
        )
        if closed and parts.recorder.is_idle():
            os.execv(self._restart_argv[0], self._restart_argv)
        spawn(self._restart_argv, os.environ)  # exec would wait for the thread that is blocked on a disk
        async_writer.exit_now(0)

    def _step(self, *new_events: events.Event) -> None:
        """Pass events to the engine, preceded by any unread ones from pulse.

        Otherwise a peer could be considered lost while its heartbeat is waiting to be read.
        """
        self._step_engine(*self._pulse.drain_pulse(), *new_events)
        self._hand_over_if_idle()

    def _step_engine(self, *new_events: events.Event) -> None:
        """Run one engine step and execute its effects. An exception ends the daemon, and pulse starts a new one."""
        try:
            self._execute(self._parts.recorder.step(clock.now_ns(), *new_events))
        except Exception as error:
            self._parts.tasks.fail(error)
            raise

    def _on_addresses_observed(self, observed: list[events.AddressObserved]) -> None:
        if relevant := [event for event in observed if self._parts.engine.is_relevant(event)]:
            self._step(*relevant)

    def _tick(self) -> None:
        self._timer = None
        self._step(Tick())

    def _execute(self, effects: list[Effect]) -> None:
        parts = self._parts
        parts.boost.observe(parts.engine.state, clock.now_ns())
        self._config.follow_definitions()
        parts.unit_gates.sync_permits()
        parts.claims.sync()
        dispatch_effects(parts.inputs.uptimes.filter_effects(effects, parts.engine.state.groups), parts.executor)
        if parts.checks:
            parts.checks.sync()
        if parts.drbd:
            parts.drbd.sync()
        if self._timer is not None:
            self._timer.cancel()
        delay = max(0, parts.engine.next_deadline() - clock.now_ns()) / SECOND
        self._timer = self._loop.call_later(delay, self._tick)
        parts.follower.observe(clock.now_ns())
        parts.split_brains.inspect_frozen_groups(parts.engine.state, clock.now_ns())
        self._status.announce_step()
        self._status.publish()

    # -- Shutdown and hot restart --------------------------------------------------------------------------------------

    def _begin_shutdown(self, clean: bool) -> None:
        self._exit_status = 0 if clean else 1
        self._parts.tasks.spawn(self._shut_down(clean))

    async def _shut_down(self, clean: bool) -> None:
        """Stop the `respawn` programs and load balancers, then exit. This runs last, after the groups have stopped."""
        parts = self._parts
        await parts.respawner.stop()
        await parts.directors.stop()
        if clean and not parts.records.load():  # a group in maintenance keeps its file systems mounted
            parts.scsi_key.clear_state()
        parts.event_log.save(parts.runtime / EVENTS_FILE)
        parts.pipe.send(protocol.DaemonExiting(clean))
        await asyncio.sleep(0.2)
        parts.tasks.finish(0 if clean else 1)

    def _hand_over_if_idle(self) -> None:
        """Answer a new hbcored's pending request for a hot restart, unless a start, stop or hook is running."""
        parts = self._parts
        due = parts.handover.take_due(clock.now_ns(), is_busy=parts.executor.active_operations > 0)
        if parts.handover.ready_digest != parts.engine.state.config_sync.pending_digest:
            self._step_engine(events.ConfigPending(parts.handover.ready_digest))
        if due is not None:
            parts.tasks.spawn(self._answer_handover(*due))

    async def _answer_handover(self, request: protocol.HandoverRequest, refusal: LogEvent | None) -> None:
        parts = self._parts
        accepted = parts.handover.decide(request, lambda: parts.executor.active_operations, refusal)
        if accepted is None:
            return
        if accepted:
            parts.event_log.save(parts.runtime / EVENTS_FILE)
            parts.inputs.uptimes.save(parts.runtime / UPTIME_FILE, self._status.build_status())
            handover_files.save(parts.runtime / LOGGED_FILE, parts.follower.logged_version)
            handover_files.save_outputs(parts.runtime / OUTPUT_FILE, parts.runner.outputs)
        parts.pipe.send(protocol.HandoverReply(not accepted, request.successor_pid))
        if accepted:
            parts.tasks.finish(0)
