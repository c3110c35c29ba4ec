"""Pulse's loop: reads everything, lets the PulseCore judge, sends.

Owns the sockets, the signals and the order "drain, then judge". Invariant: no decision is taken here and nothing waits:
a slow disk, a slow daemon or a slow name server cannot delay a beat. Must not know groups beyond their addresses.
"""

from __future__ import annotations

import contextlib
import os
import select
import signal
import sys
import threading
import time
from collections.abc import Callable
from pathlib import Path

from msgspec import Struct
from msgspec.structs import replace

from hbcore.engine.pulse.core import PulseCore
from hbcore.engine.pulse.effects import (
    CloseGates,
    ForwardEvent,
    LeaseRenewal,
    PulseEffect,
    RebuildGuard,
    RefreshAddresses,
    RemoveAddresses,
    RenewLeases,
    SendHeartbeat,
    SendPing,
)
from hbcore.engine.pulse.leases import RenewalResult, RenewalResults
from hbcore.engine.pulse.peer_session import HeartbeatClass
from hbcore.engine.pulse.renumbering import renumber_state
from hbcore.host import clock
from hbcore.host.process import realtime
from hbcore.host.process.worker_thread import WorkerThread
from hbcore.host.sd_notify import SystemdNotifier
from hbcore.host.watchdog import Watchdog
from hbcore.ipc import protocol
from hbcore.links.codec.envelope import RejectReason
from hbcore.links.link_set import LinkSet
from hbcore.links.ping import PingerSet
from hbcore.messages import format_message
from hbcore.model.config import SECOND, ClusterConfig
from hbcore.model.effects import PublishReport, ReportEvidence, SetLeases
from hbcore.model.events import DuplicateNodeName, GuardStatus, PingReplied, ProcessStalled, WatchdogStatus
from hbcore.model.keys import Keyring
from hbcore.model.tcp_flows import FlowPage
from hbcore.pulse.counters import PulseCounters
from hbcore.pulse.flow_relay import FlowRelay
from hbcore.pulse.guard_renewal import GuardRenewer
from hbcore.pulse.hot_restart import HotRestart
from hbcore.pulse.supervisor import DaemonSupervisor

HOT_RESTART_SIGNALS = frozenset({signal.SIGUSR1, signal.SIGUSR2})
GOODBYE_COUNT = 3
MAX_DATAGRAMS_PER_READ = 200  # datagrams: some ms of work
STALL_THRESHOLD_NS = 10_000_000
SMALL_CLUSTER_NODES = 8  # more of them send so much that it pays to read it less often
REJECT_COALESCE_NS = 5_000_000
GOODBYE_INTERVAL_S = 0.02
HANG_TIMEOUT_NS = 10 * SECOND  # a daemon that showed no life for so long is ended, so that a new one can adopt
STARTUP_TIMEOUT_NS = (
    60 * SECOND
)  # one that begins: a busy machine may need long to load it, and the next one is no quicker
SWITCH_INTERVAL_S = (
    0.0002  # a renewal gets the interpreter back from a thread that reads files; Python's own 5 ms are too long
)
SHUTDOWN_TIMEOUT_NS = 300 * SECOND


ReloadResult = tuple[Keyring | None, list[protocol.PulseLogEvent]]  # new keys or None, and what to tell
KeyLoader = Callable[[], ReloadResult]  # from the disk, in a thread


class PulseSettings(Struct, frozen=True):
    """What pulse starts from. `incarnation` stays over a restart of pulse alone, `generation` counts those. `told`:
    whether `node` is what somebody told it to be; else it is the machine's own name.
    """

    node: str
    config: ClusterConfig
    keys: Keyring
    config_dir: Path
    state_dir: Path
    runtime_dir: Path
    incarnation: int
    generation: int
    node_is_explicit: bool = True


class PulseLoop:
    """`run()` returns the exit status."""

    def __init__(
        self,
        settings: PulseSettings,
        load_keys: KeyLoader,
        handover: protocol.HandoverState | None = None,
        daemon: DaemonSupervisor | None = None,
    ) -> None:
        """`former`: of a pulse that ended for this one, which brings a daemon that waits for its first message."""
        self._settings = settings
        self._keys = settings.keys
        self._load_keys = load_keys
        self._reloading = False
        self._reload_result: ReloadResult | None = None
        now = clock.now_ns()
        config = settings.config
        submit = WorkerThread().submit
        self._gates = GuardRenewer(submit)
        self._nodes = sorted(config.nodes)
        self._core = PulseCore(
            node_index=self._nodes.index(settings.node),
            cluster=config.cluster_id,
            incarnation=settings.incarnation,
            generation=settings.generation,
            nonce=int.from_bytes(os.urandom(8), "big") or 1,
            timing=config.timing,
            ping_targets=config.pings,
            now_ns=now,
            resumed=settings.generation > 0,
            guard_error=self._gates.error,
            node_count=len(self._nodes),
            force_majority=config.majority,
            filter_steady_state=True,
        )
        self._started_ns = now
        self._links = LinkSet(config, clock, submit)
        self._flow_relay = FlowRelay(self._nodes.index(settings.node), self._core, self._links)
        ipv6 = any(":" in ip for name in config.pings for ip in config.ping_addresses(name))
        self._pinger = PingerSet({group.name: group.members for group in config.ping_groups}, clock, ipv6=ipv6)
        self._daemon = daemon or DaemonSupervisor(build_daemon_args(settings))
        self._counters = PulseCounters(config.timing.deadtime_ns)
        self._poll = select.poll()
        self._wakeup_read_fd, self._wakeup_write_fd = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        self._pending_signals: set[int] = set()
        self._shutdown_ns = 0
        self._daemon_seen_ns = now
        self._last_report_s = 0  # in which second
        self._exit_status: int | None = None
        self._resumed = settings.generation > 0
        self._realtime_error = ""
        self._service_manager = SystemdNotifier(
            successor=settings.generation > 0 or handover is not None,
            silent=handover is not None and handover.service_restart,
        )
        self._watchdog = Watchdog(config.watchdog)
        self._watchdog_error = ""  # what the daemon was told of it
        self._coalesce_ns = 0  # until the next multiple of this nothing is read, and then all in one go; 0: at once
        self._steady_coalesce_ns = settings.config.timing.keepalive_ns // (
            8 if len(settings.config.nodes) <= SMALL_CLUSTER_NODES else 4
        )
        self._deferred: list[ForwardEvent] = []  # to be told along with the next of our own heartbeats
        self._daemon_ready = False  # this daemon was, once
        self._hot_restart: HotRestart | None = None
        if handover is not None:
            self._resume_from(handover, now)

    # -- life ----------------------------------------------------------------------------------------------------------

    def run(self) -> int:
        """Raises LinkError where a link cannot be opened; everything later is counted or told, never raised."""
        self._links.open()
        self._pinger.open()
        sys.setswitchinterval(SWITCH_INTERVAL_S)
        self._realtime_error = realtime.minimize_latency()
        for signum in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGCHLD, *HOT_RESTART_SIGNALS):
            signal.signal(signum, lambda n, _: self._pending_signals.add(n))
        signal.set_wakeup_fd(self._wakeup_write_fd, warn_on_full_buffer=False)
        signal.pthread_sigmask(
            signal.SIG_UNBLOCK, HOT_RESTART_SIGNALS
        )  # hbcored blocks them as long as they would end it
        for fd in (self._links.fileno(), self._pinger.fileno(), self._wakeup_read_fd):
            self._poll.register(fd, select.POLLIN)
        self._start_daemon(clock.now_ns())
        while self._exit_status is None:
            self._run_once()
        self._links.close()
        return self._exit_status

    def _run_once(self) -> None:
        now = clock.now_ns()
        deadline = min(self._core.next_deadline(now), self._gates.next_deadline())
        if self._daemon.pipe is None:
            deadline = min(deadline, max(self._daemon.next_start_ns, now))
        if self._coalesce_ns:  # neither strangers nor thirty other nodes set our pace: what they send is read in one go
            time.sleep(min(self._coalesce_ns - now % self._coalesce_ns, max(0, deadline - now)) / SECOND)
            self._coalesce_ns, now = 0, clock.now_ns()
        # as long as all is in time, answers of ping nodes are read along with heartbeats, and wake nobody
        self._poll.register(self._pinger.fileno(), 0 if self._core.can_defer_ping_replies(now) else select.POLLIN)
        ready = {fd for fd, _ in self._poll.poll(max(0, -(-(deadline - now) // 1_000_000)))}
        now = clock.now_ns()
        stalled = now - deadline > STALL_THRESHOLD_NS  # then more may have come since the kernel was asked
        links_ready = self._links.fileno() in ready
        replies = self._pinger.drain() if stalled or links_ready or not self._core.can_defer_ping_replies(now) else ()
        if stalled or links_ready:
            self._read_links()
        for reply in replies:  # told right after the heartbeat, so that the daemon has to wake up only once for both
            if (forward := self._core.on_ping_reply(PingReplied(reply.target, reply.sent_ns, reply.at_ns))) is not None:
                self._forward(forward)
        if self._daemon.pipe is not None and (stalled or self._daemon.pipe.fileno() in ready):
            self._read_daemon(self._daemon.pipe)
        if self._hot_restart is not None and self._hot_restart.pipe.fileno() in ready:
            self._read_successor(self._hot_restart)
        now = clock.now_ns()
        if self._gates.poll_guard_lost(now) and self._confirm_guard_missing():
            self._execute(self._core.leases.on_guard_lost(now))
        if self._pending_signals or self._wakeup_read_fd in ready:
            self._handle_signals(now)
        self._execute(self._core.on_timer(now))
        self._supervise_daemon(now)
        if self._exit_status is None and self._core.can_feed_watchdog(now):
            self._watchdog.feed(now)
        if self._daemon.pipe is not None and self._watchdog_error != self._watchdog.error:
            self._watchdog_error = self._watchdog.error
            self._daemon.pipe.send(WatchdogStatus(self._watchdog_error))
        if now // SECOND > self._last_report_s:
            self._last_report_s = now // SECOND
            if self._daemon.pipe is not None:
                self._daemon.pipe.send(self._counters.build_report(self._links, self._realtime_error, self._core, now))
            if self._daemon_ready and now - self._daemon_seen_ns < HANG_TIMEOUT_NS:
                self._service_manager.notify_watchdog(now)

    def _start_daemon(self, now: int) -> None:
        """Start a daemon and tell it all it needs."""
        pipe = self._daemon.pipe
        if pipe is None:
            try:
                pipe = self._daemon.start(now)
            except OSError:  # this machine has no process left to give: heartbeats and leases go on without it
                self._daemon.next_start_ns = now + SECOND
                return
        else:
            self._core.on_daemon_changed(now)
        self._poll.register(pipe.fileno(), select.POLLIN)
        self._daemon_seen_ns = now
        settings = self._settings
        pipe.send(
            protocol.PulseHello(
                protocol.VERSION,
                settings.node,
                settings.config,
                str(settings.config_dir),
                self._started_ns,
                self._core.silent_since_ns,
                dict(self._core.pings.last_answered_ns),
                self._resumed,
                settings.incarnation,
                settings.generation,
                self._keys,
                dict(self._core.released_epochs),
                self._core.votes,
                self._core.peer_silence,
                self._core.last_heard_ns,
            )
        )
        self._resumed = True
        pipe.send(GuardStatus(self._core.leases.guard_error))
        self._watchdog_error = self._watchdog.error
        pipe.send(WatchdogStatus(self._watchdog_error))
        if self._core.duplicate_detector.refused:
            pipe.send(DuplicateNodeName(now, refused=True))
        self._flow_relay.send_to_daemon(pipe)
        if self._shutdown_ns:
            pipe.send(protocol.SignalReceived("leave"))
        if self._hot_restart is not None:  # beside it a daemon died, perhaps for want of memory, and had not agreed
            self._log("successor-dropped", "error")
            self._abort_hot_restart(self._hot_restart)

    def _supervise_daemon(self, now: int) -> None:
        if self._daemon.pipe is None:
            if self._hot_restart is not None and self._hot_restart.accepted:
                self._hand_over(self._hot_restart)
            elif now >= self._daemon.next_start_ns:
                self._start_daemon(now)
        elif now - self._daemon_seen_ns > (HANG_TIMEOUT_NS if self._daemon_ready else STARTUP_TIMEOUT_NS):
            self._daemon_seen_ns = now
            self._daemon.kill()
        if self._shutdown_ns and now - self._shutdown_ns > SHUTDOWN_TIMEOUT_NS:
            self._finish(1)

    # -- who comes after -----------------------------------------------------------------------------------------------

    def _begin_hot_restart(self, *, managed: bool) -> None:
        """A new pulse, by the code and the files on the disk, is to go on in our place. One that only waits, as with
        another list of nodes, is given up for it: it has read older files.
        """
        if (waiting := self._hot_restart) is not None and waiting.ready and not waiting.accepted:
            self._abort_hot_restart(waiting)
        if self._hot_restart is not None or self._shutdown_ns or self._daemon.pipe is None:
            return
        try:
            self._hot_restart = HotRestart(build_successor_args(self._settings), managed=managed)
        except OSError as error:
            self._log("successor-failed", "error", error=error.strerror or "")
            return
        self._poll.register(self._hot_restart.pipe.fileno(), select.POLLIN)

    def _read_successor(self, restart: HotRestart) -> None:
        was_ready = restart.ready
        if code := restart.read_messages(self._settings.config, self._settings.node):
            self._log("successor-failed-managed" if restart.managed else code, "error")
            self._abort_hot_restart(restart)
        elif (ready := restart.ready) and not was_ready and self._daemon.pipe is not None:
            self._daemon.pipe.send(protocol.HandoverRequest(ready.groups, restart.pid, ready.voters, ready.digest))

    def _abort_hot_restart(self, restart: HotRestart) -> None:
        self._poll.unregister(restart.pipe.fileno())
        restart.pipe.close()
        self._hot_restart = None

    def _hand_over(self, restart: HotRestart) -> None:
        """The daemon is gone: all that is left to do is to end. The links go first, their ports are the successor's."""
        self._links.close()
        placements, installed, removed = self._gates.export_state()
        state = self._core.export_state()
        handover = protocol.HandoverState(
            state, placements, installed, removed, self._started_ns, restart.managed, self._settings.config.voters
        )
        if restart.hand_over(handover):
            self._finish(0)
            return
        self._abort_hot_restart(restart)
        self._links.open()

    def _resume_from(self, handover: protocol.HandoverState, now: int) -> None:
        self._gates.restore_state(handover.bindings, handover.installed_gates, handover.removed_gates)
        config = self._settings.config
        state = renumber_state(handover.state, self._settings.node, handover.voters, config.voters)
        self._core.restore_state(state, now)
        self._settings = replace(self._settings, incarnation=state.incarnation, generation=state.generation)
        self._started_ns = handover.started_ns
        self._resumed = True

    def _log(self, code: str, severity: str, **args: str) -> None:
        if self._daemon.pipe is not None:
            self._daemon.pipe.send(protocol.PulseLogEvent(code, tuple(args.items()), severity, "node"))

    # -- reading -------------------------------------------------------------------------------------------------------

    def _read_links(self) -> None:
        """Everything queued, before anybody is judged; where more comes than can be read, nobody is judged."""
        started_ns = clock.now_ns()
        while True:
            for received in self._links.drain(MAX_DATAGRAMS_PER_READ, self._keys):
                message = received.message
                if isinstance(message, RejectReason):
                    self._coalesce_ns = REJECT_COALESCE_NS
                    self._counters.increment(message.value)
                    continue
                if isinstance(message, FlowPage):
                    self._counters.increment(self._flow_relay.receive_page(message, self._daemon.pipe).value)
                    continue
                kind, forward = self._core.receive_heartbeat(received.link, received.at_ns, message)
                self._counters.increment(kind.value)
                if forward is not None:
                    self._forward(forward)
                elif (
                    len(self._nodes) > 2 and self._core.in_steady_state
                ):  # what others send may be read along with the next one
                    self._coalesce_ns = self._coalesce_ns or self._steady_coalesce_ns
                if kind is HeartbeatClass.ACCEPTED:
                    self._counters.record_source(self._nodes[message.header.node], received.link, received.source)
                if kind is not HeartbeatClass.OWN:
                    self._links.record_verdict(
                        received, accepted=kind in (HeartbeatClass.ACCEPTED, HeartbeatClass.REPEAT)
                    )
            if self._links.is_drained:
                break
            now = clock.now_ns()
            if now - started_ns >= self._settings.config.timing.keepalive_ns // 2:  # beats and leases must go on
                self._forward(ForwardEvent(ProcessStalled(started_ns, now)))
                break

    def _read_daemon(self, pipe: protocol.IpcChannel) -> None:
        messages = pipe.drain()
        if pipe.alive:
            pipe.alive = False
            self._core.on_daemon_changed(clock.now_ns())
        for message in messages:
            now = clock.now_ns()
            self._daemon_seen_ns = now
            match message:
                case protocol.DaemonReady():
                    self._core.on_daemon_changed(now)
                    self._daemon_ready = True
                    self._service_manager.notify_ready()
                case PublishReport() | SetLeases() | ReportEvidence():
                    self._execute(self._core.handle_daemon_message(now, message))
                case protocol.SetAddresses(placements):
                    self._gates.set_placements(placements)
                case protocol.GatesRemoved(ips, restored=True):
                    self._core.leases.mark_for_reopen(self._gates.on_gates_restored(ips))
                case protocol.GatesRemoved(ips):
                    self._gates.on_gates_removed(ips)
                case protocol.AddPingTargets(pings):
                    self._core.pings.set_discovered_targets(pings, now)
                case protocol.ClientFlows():
                    self._flow_relay.send_to_peer(message, self._keys.signing_key)
                case protocol.HandoverReply(refused, pid) if (
                    self._hot_restart is not None and pid == self._hot_restart.pid
                ):
                    self._hot_restart.accepted = not refused
                    if refused:
                        self._abort_hot_restart(self._hot_restart)
                case protocol.DaemonExiting(clean):
                    if clean:
                        self._watchdog.stop()
                    self._send_goodbye()
                    self._finish(0 if clean else 1)
        if pipe.closed and self._exit_status is None:
            now = clock.now_ns()
            self._poll.unregister(pipe.fileno())
            self._daemon_ready = False
            self._core.on_daemon_changed(now)
            self._daemon.on_exit(now)

    # -- doing ---------------------------------------------------------------------------------------------------------

    def _execute(self, effects: list[PulseEffect]) -> None:
        for effect in effects:
            match effect:
                case SendHeartbeat(heartbeat):
                    self._links.send(heartbeat, self._keys.signing_key)
                    self._flush_deferred()
                case SendPing(ping):
                    self._pinger.send(ping, clock.now_ns())
                case ForwardEvent():
                    self._forward(effect)
                case RenewLeases(renewals):
                    results = self._renew_leases(renewals)
                    self._execute(self._core.on_renewal_results(clock.now_ns(), results))
                case RebuildGuard():
                    error = self._gates.rebuild()
                    self._execute(self._core.leases.on_guard_rebuilt(clock.now_ns(), error))
                case RefreshAddresses(groups):
                    self._gates.refresh(groups)
                case CloseGates(groups):
                    self._gates.close_gates(groups)
                case RemoveAddresses(groups):
                    self._gates.remove_addresses(groups)
                    if groups:
                        print(format_message("pulse-abandons", groups=", ".join(groups)), file=sys.stderr)

    def _renew_leases(self, renewals: tuple[LeaseRenewal, ...]) -> RenewalResults:
        """Gates that the daemon lifted meanwhile are not lost, and the rest of their group did not lapse."""
        results = self._gates.renew(renewals, self._core.lease_timing.token_ns)
        if {RenewalResult.GUARD_MISSING, RenewalResult.EXPIRED}.isdisjoint(results.values()):
            return results
        guard_missing = self._confirm_guard_missing()
        for renewal, result in results.items():
            if (result is RenewalResult.GUARD_MISSING and not guard_missing) or (
                result is RenewalResult.EXPIRED and self._gates.has_addresses_changed(renewal)
            ):
                results[renewal] = RenewalResult.FAILED
        return results

    def _confirm_guard_missing(self) -> bool:
        """Whether rules of ours are gone, and the daemon did not lift them: it says so before, if it was read yet."""
        if self._daemon.pipe is not None:
            self._read_daemon(self._daemon.pipe)
        return not self._gates.is_intact()

    def _forward(self, forward: ForwardEvent) -> None:
        if forward.deferrable:
            self._deferred.append(forward)
            self._coalesce_ns = self._coalesce_ns or self._steady_coalesce_ns
            return
        self._flush_deferred()
        if self._daemon.pipe is not None:
            if forward.preceded_by is not None:
                self._daemon.pipe.send(forward.preceded_by)
            self._daemon.pipe.send(forward.event)

    def _flush_deferred(self) -> None:
        deferred, self._deferred = self._deferred, []
        if self._daemon.pipe is not None:
            for forward in deferred:
                self._daemon.pipe.send(forward.event)

    def _send_goodbye(self) -> None:
        """The last words again, in case a copy is lost."""
        for _ in range(GOODBYE_COUNT):
            self._execute(self._core.send_goodbye(clock.now_ns()))
            select.select([], [], [], GOODBYE_INTERVAL_S)

    def _finish(self, status: int) -> None:
        self._exit_status = status

    # -- signals -------------------------------------------------------------------------------------------------------

    def _handle_signals(self, now: int) -> None:
        with contextlib.suppress(BlockingIOError):
            os.read(self._wakeup_read_fd, 256)
        pending, self._pending_signals = self._pending_signals, set()
        if signal.SIGCHLD in pending:
            self._daemon.reap()
        if self._reload_result is not None:
            self._finish_reload(*self._reload_result)
        if signal.SIGHUP in pending:
            self._reload()
        if restart_signals := pending & HOT_RESTART_SIGNALS:
            self._begin_hot_restart(managed=signal.SIGUSR1 in restart_signals)
        if pending & {signal.SIGTERM, signal.SIGINT}:
            self._service_manager.notify_stopping()
            if not self._shutdown_ns and self._daemon.pipe is not None:
                self._daemon.pipe.send(protocol.SignalReceived("leave"))
            self._shutdown_ns = self._shutdown_ns or now

    def _reload(self) -> None:
        """A thread reads the files: their disk may stand still. What is asked for meanwhile is done after that."""
        if self._reloading:
            self._pending_signals.add(signal.SIGHUP)
            return
        self._reloading = True
        self._service_manager.notify_reloading()
        try:
            threading.Thread(target=self._reload_in_thread, name="files", daemon=True).start()
        except RuntimeError as error:  # the system has no thread for us now
            self._finish_reload(*_failed_reload(error))

    def _reload_in_thread(self) -> None:
        realtime.enable_scheduling()  # as an ordinary one on a busy machine it would keep the interpreter from the other thread
        try:
            self._reload_result = self._load_keys()
        except Exception as error:  # a folder that went stale, for one: the next signal reads again
            self._reload_result = _failed_reload(error)
        with contextlib.suppress(BlockingIOError):  # full: it wakes anyway
            os.write(self._wakeup_write_fd, b"\0")

    def _finish_reload(self, keys: Keyring | None, entries: list[protocol.PulseLogEvent]) -> None:
        """New keys are taken when the file is right; a bad one leaves the old keys in force."""
        self._reload_result, self._reloading = None, False
        if keys is not None:
            self._keys = keys
        if self._daemon.pipe is not None:
            self._daemon.pipe.send(protocol.KeysReloaded(self._keys))
            for entry in entries:
                self._daemon.pipe.send(entry)
        self._service_manager.notify_ready()


def _failed_reload(error: Exception) -> ReloadResult:
    """The files could not be read: what is in force stays so."""
    return None, [
        protocol.PulseLogEvent("keys-kept", (("problem", f"{type(error).__name__}: {error}"),), "error", "config")
    ]


def build_successor_args(settings: PulseSettings) -> list[str]:
    """The successor's command line. A machine that was renamed has another name than ours, and a successor of that name
    is refused: it needs a stop and a start.
    """
    args = [
        "--config",
        str(settings.config_dir),
        "--state",
        str(settings.state_dir),
        "--runtime",
        str(settings.runtime_dir),
    ]
    return [*args, "--node", settings.node] if settings.node_is_explicit else args


def build_daemon_args(settings: PulseSettings) -> list[str]:
    """The daemon's command line."""
    return ["--state", str(settings.state_dir), "--runtime", str(settings.runtime_dir)]
