"""Pulse's event loop: read all input, pass it to `PulseCore`, and execute the resulting effects.

Sockets are drained before timeouts are evaluated, so an unread heartbeat does not count as silence. The loop makes no
cluster decisions and never blocks: a slow disk, daemon or name server cannot delay a heartbeat.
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
    UnguardAddresses,
)
from hbcore.engine.pulse.leases import RenewalResults
from hbcore.engine.pulse.peer_session import HeartbeatClass
from hbcore.engine.pulse.renumbering import renumber_state
from hbcore.host import clock, stop_deadline
from hbcore.host.netlink.routes import find_own_source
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
from hbcore.model.keys import INCOMPATIBLE_CODE, Keyring
from hbcore.model.renewal import RenewalResult
from hbcore.model.tcp_flows import FlowPage
from hbcore.model.timing import NO_TIMERS
from hbcore.model.watchdog import derive_watchdog_policy
from hbcore.pulse.counters import PulseCounters
from hbcore.pulse.flow_relay import FlowRelay
from hbcore.pulse.guard_renewal import GuardRenewer
from hbcore.pulse.hot_restart import HotRestart
from hbcore.pulse.supervisor import DaemonSupervisor

HOT_RESTART_SIGNALS = frozenset({signal.SIGUSR1, signal.SIGUSR2})
RELOAD_SIGNALS = HOT_RESTART_SIGNALS | {signal.SIGHUP}
GOODBYE_COUNT = 3
MAX_DATAGRAMS_PER_READ = 200  # a few milliseconds of work
STALL_THRESHOLD_NS = 10_000_000
BATCHES_PER_INTERVAL = 4  # how often routine heartbeats are read if there are more peers than this
REJECT_COALESCE_NS = 5_000_000
GOODBYE_INTERVAL_S = 0.02
HANG_TIMEOUT_NS = 10 * SECOND  # a daemon that is silent for longer is killed, so that a new one can adopt its groups
# Replaces HANG_TIMEOUT_NS until the daemon is ready. It may load slowly on a busy host, and so would a replacement.
STARTUP_TIMEOUT_NS = 60 * SECOND
SWITCH_INTERVAL_S = (
    0.0002  # How soon a renewal gets the GIL back from a thread that reads files. Python's default of 5 ms is too long.
)
MIN_SHUTDOWN_TIMEOUT_NS = 300 * SECOND
SHUTDOWN_MARGIN_NS = 30 * SECOND  # TimeoutStopSec= in hbcored.service is the sum of this and the minimum


ReloadResult = tuple[Keyring | None, list[protocol.PulseLogEvent]]  # the new keys or None, and the events to log
KeyLoader = Callable[[ClusterConfig], ReloadResult]  # takes the running configuration; called in a thread


class PulseSettings(Struct, frozen=True):
    """The settings that pulse starts with.

    Attributes:
        incarnation: Identifies this run of hbcored. It is kept when only pulse restarts.
        generation: The number of pulse restarts within the incarnation.
        node_is_explicit: `node` was specified by the user rather than derived from the hostname.
        damaged_version: The number of the newest stored version if it was unreadable when hbcored started, or 0.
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
    damaged_version: int = 0


class PulseLoop:
    """The event loop of the pulse process."""

    def __init__(
        self,
        settings: PulseSettings,
        load_keys: KeyLoader,
        handover: protocol.HandoverState | None = None,
        daemon: DaemonSupervisor | None = None,
    ) -> None:
        """Set up the loop. The links are not opened until `run`.

        Args:
            settings: The configuration and identity of this node.
            load_keys: Rereads the authentication keys on SIGHUP.
            handover: In a hot restart, the state of the old pulse.
            daemon: In a hot restart, the supervisor of a daemon that is already waiting for its `PulseHello`.
        """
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
        self._links = LinkSet(config, clock, submit, find_own_source)
        self._flow_relay = FlowRelay(self._nodes.index(settings.node), self._core, self._links)
        ipv6 = any(":" in ip for name in config.pings for ip in config.ping_addresses(name))
        self._pinger = PingerSet({group.name: group.members for group in config.ping_groups}, clock, ipv6=ipv6)
        self._daemon = daemon or DaemonSupervisor(build_daemon_args(settings))
        self._counters = PulseCounters(config.timing.deadtime_ns)
        self._poll = select.poll()
        self._wakeup_read_fd, self._wakeup_write_fd = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        self._pending_signals: set[int] = set()
        self._shutdown_ns = 0
        self._shutdown_timeout_ns = compute_shutdown_timeout_ns(config)
        self._daemon_seen_ns = now
        self._last_report_s = 0  # the second in which link statistics were last sent
        self._exit_status: int | None = None
        self._resumed = settings.generation > 0
        self._realtime_error = ""
        self._service_manager = SystemdNotifier(
            successor=settings.generation > 0 or handover is not None,
            silent=handover is not None and handover.service_restart,
        )
        self._watchdog = Watchdog(derive_watchdog_policy(config))
        self._watchdog_error = ""  # as last reported to the daemon
        self._coalesce_ns = 0  # if not 0, delay the next read until the clock reaches a multiple of this
        self._steady_coalesce_ns = 0  # with few peers, waiting for a batch adds more wakeups than it saves
        if len(self._core.peers) > BATCHES_PER_INTERVAL:
            self._steady_coalesce_ns = config.timing.keepalive_ns // BATCHES_PER_INTERVAL
        self._deferred: list[ForwardEvent] = []  # forwarded with this node's next heartbeat
        self._daemon_ready = False  # the current daemon has sent DaemonReady
        self._hot_restart: HotRestart | None = None
        self._unsent_logs: list[protocol.PulseLogEvent] = []  # for the next daemon
        if handover is not None:
            self._resume_from(handover, now)

    @property
    def _is_between_daemons(self) -> bool:
        """True while no daemon runs, or the daemon is exiting for a handover."""
        return self._daemon.pipe is None or (self._hot_restart is not None and self._hot_restart.accepted)

    # -- Main loop -----------------------------------------------------------------------------------------------------

    def run(self) -> int:
        """Run until shutdown or handover, and return the exit status.

        Raises:
            LinkError: A link cannot be opened at startup. Later link errors are only counted or reported.
        """
        self._links.open()
        self._pinger.open()
        sys.setswitchinterval(SWITCH_INTERVAL_S)
        self._realtime_error = realtime.minimize_latency()
        for signum in (signal.SIGTERM, signal.SIGINT, signal.SIGCHLD, *RELOAD_SIGNALS):
            signal.signal(signum, lambda n, _: self._pending_signals.add(n))
        signal.set_wakeup_fd(self._wakeup_write_fd, warn_on_full_buffer=False)
        # hbcored blocks these signals until their handlers are installed, because they would terminate it.
        signal.pthread_sigmask(signal.SIG_UNBLOCK, RELOAD_SIGNALS)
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
        if self._daemon.pipe is None and not self._core.handover.is_waiting:
            deadline = min(deadline, max(self._daemon.next_start_ns, now))
        if self._coalesce_ns:  # batch reads, so that unauthenticated hosts or many peers cannot set the wakeup rate
            time.sleep(min(self._coalesce_ns - now % self._coalesce_ns, max(0, deadline - now)) / SECOND)
            self._coalesce_ns, now = 0, clock.now_ns()
        # While nothing is late, ping replies are read together with heartbeats and cause no wakeup of their own.
        self._poll.register(self._pinger.fileno(), 0 if self._core.can_defer_ping_replies(now) else select.POLLIN)
        ready = {fd for fd, _ in self._poll.poll(max(0, -(-(deadline - now) // 1_000_000)))}
        now = clock.now_ns()
        stalled = now - deadline > STALL_THRESHOLD_NS  # more input may have arrived since poll() returned
        links_ready = self._links.fileno() in ready
        replies = self._pinger.drain() if stalled or links_ready or not self._core.can_defer_ping_replies(now) else ()
        if stalled or links_ready:
            self._read_links()
        for reply in replies:  # forwarded right after the heartbeats, so that the daemon wakes up only once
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
        self._tend_watchdog(now)
        if self._daemon.pipe is not None and self._watchdog_error != self._watchdog.error:
            self._watchdog_error = self._watchdog.error
            self._daemon.pipe.send(WatchdogStatus(self._watchdog_error))
        if now // SECOND > self._last_report_s:
            self._last_report_s = now // SECOND
            if self._daemon.pipe is not None:
                self._daemon.pipe.send(self._counters.build_report(self._links, self._realtime_error, self._core, now))
            if self._daemon_ready and now - self._daemon_seen_ns < HANG_TIMEOUT_NS:
                # The kernel feeds the watchdog when pulse is killed. If systemd did that in the middle of a hang, it
                # would postpone the reset, so its own timeout must run from the start of the hang too.
                ends_hangs = not self._watchdog.error and not self._watchdog.policy.is_relied_on
                self._service_manager.notify_watchdog(now, force=ends_hangs)

    def _tend_watchdog(self, now: int) -> None:
        """Feed the watchdog, disarm it, or let it run out."""
        policy = self._watchdog.policy
        if self._core.daemon.disarm_watchdog:
            self._watchdog.suspend()
        elif self._exit_status is None and self._core.can_feed_watchdog(now, policy):
            self._watchdog.feed(now)

    def _start_daemon(self, now: int) -> None:
        """Start a daemon, unless a hot restart has preloaded one, and send it the current state."""
        pipe = self._daemon.pipe
        if pipe is None:
            try:
                pipe = self._daemon.start(now)
            except OSError:  # no process can be created now; heartbeats and leases continue without a daemon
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
                self._core.take_snapshot(),
                self._resumed,
                settings.incarnation,
                settings.generation,
                self._keys,
                dict(self._core.released_epochs),
                settings.damaged_version,
            )
        )
        self._resumed = True
        pipe.send(GuardStatus(self._core.leases.guard_error))
        self._watchdog_error = self._watchdog.error
        pipe.send(WatchdogStatus(self._watchdog_error))
        if self._core.duplicate_detector.refused:
            pipe.send(DuplicateNodeName(now, refused=True))
        self._flow_relay.send_to_daemon(pipe)
        while self._unsent_logs:
            pipe.send(self._unsent_logs.pop(0))
        if self._shutdown_ns:
            pipe.send(protocol.SignalReceived("leave"))
        # The previous daemon died before it agreed to the handover, perhaps because the successor used up the memory.
        if self._hot_restart is not None:
            self._log("reload-process-died", "error")
            self._abort_hot_restart(self._hot_restart)

    def _supervise_daemon(self, now: int) -> None:
        """Restart a dead daemon, kill a hung one, request or complete a handover, and time out a shutdown."""
        self._request_handover(now)
        if self._daemon.pipe is None:
            if self._hot_restart is not None and self._hot_restart.accepted:
                self._hand_over_if_due(self._hot_restart, now)
            elif now >= self._daemon.next_start_ns:
                self._start_daemon(now)
        elif now - self._daemon_seen_ns > (HANG_TIMEOUT_NS if self._daemon_ready else STARTUP_TIMEOUT_NS):
            self._daemon_seen_ns = now
            self._daemon.kill()
        if self._shutdown_ns and now - self._shutdown_ns > self._shutdown_timeout_ns:
            # The limit begins again when the slowest unit has had its own timeout.
            self._shutdown_ns = max(self._shutdown_ns, stop_deadline.read(self._settings.runtime_dir))
            remaining_ns = self._shutdown_ns + self._shutdown_timeout_ns - now
            if remaining_ns < 0:
                self._finish(1)
            else:
                self._service_manager.extend_timeout(remaining_ns + SHUTDOWN_MARGIN_NS)

    # -- Hot restart ---------------------------------------------------------------------------------------------------

    def _begin_hot_restart(self, *, managed: bool) -> None:
        """Start the hbcored that will replace this one, with the code and configuration that are on disk now.

        A successor that is still waiting for approval, e.g. of a new node list, is replaced because its configuration
        is older.
        """
        if (waiting := self._hot_restart) is not None and waiting.ready and not waiting.accepted:
            self._abort_hot_restart(waiting)
        if self._hot_restart is not None or self._shutdown_ns or self._daemon.pipe is None:
            return
        try:
            self._hot_restart = HotRestart(build_successor_args(self._settings), managed=managed)
        except OSError as error:
            self._log("reload-failed", "error", error=error.strerror or "")
            return
        self._poll.register(self._hot_restart.pipe.fileno(), select.POLLIN)

    def _read_successor(self, restart: HotRestart) -> None:
        config, node = self._settings.config, self._settings.node
        if code := restart.read_messages(config, node, has_watchdog_failed=self._watchdog.has_failed):
            self._fail_hot_restart(restart, code)
        elif restart.ready is not None and not restart.requested and self._would_lose_peers(restart.ready.keys):
            self._fail_hot_restart(restart, INCOMPATIBLE_CODE)

    def _would_lose_peers(self, keys: Keyring | None) -> bool:
        """True if switching to `keys` could end the contact with a peer, which may then fence this node.

        The peer's keys are unknown, so they are assumed to be the current ones. Without contact, any keys may be
        loaded, because that may be the repair.
        """
        if keys is None or keys.is_compatible_with(self._keys):
            return False
        oldest_ns = max(0, clock.now_ns() - self._settings.config.timing.deadtime_ns)
        return any(peer.echo_ns > oldest_ns and not peer.left for peer in self._core.peers.values())

    def _fail_hot_restart(self, restart: HotRestart, code: str) -> None:
        if not restart.managed or code != "reload-failed":  # that message says that the old hbcored keeps running
            self._log(code, "error")
        if restart.managed:
            self._log("reload-failed-systemd", "error")
        self._abort_hot_restart(restart)

    def _request_handover(self, now: int) -> None:
        """Ask the daemon to exit for a successor that is ready, once the peers have had time to confirm its timers."""
        restart, pipe = self._hot_restart, self._daemon.pipe
        if restart is None or (ready := restart.ready) is None or restart.requested or pipe is None:
            return
        self._core.announce_timers(ready.timers, now)
        if (unaware := self._core.find_unaware_peers(now)) is not None:
            restart.requested = True
            pipe.send(
                protocol.HandoverRequest(ready.groups, restart.pid, ready.voters, ready.digest, unaware, ready.links)
            )

    def _abort_hot_restart(self, restart: HotRestart) -> None:
        self._poll.unregister(restart.pipe.fileno())
        restart.pipe.close()
        self._core.announce_timers(NO_TIMERS, 0)
        self._core.handover.cancel()
        self._hot_restart = None

    def _hand_over_if_due(self, restart: HotRestart, now: int) -> None:
        assert restart.ready is not None
        changes_nodes = restart.ready.voters.nodes != self._settings.config.voters.nodes
        if self._shutdown_ns:  # the successor would not know of the request
            self._abort_hot_restart(restart)
        elif self._core.poll_handover(now, with_peers=changes_nodes):
            peers = self._core.peers.values()
            if changes_nodes and self._core.handover.would_strand_peer(peers, restart.ready.digest, now):
                self._abort_hot_restart(restart)  # the next daemon requests it again
            else:
                self._hand_over(restart)

    def _hand_over(self, restart: HotRestart) -> None:
        """Complete a hot restart by sending the state to the new hbcored and exiting. Keep running if that fails.

        This is called once the old daemon has exited. The links are closed first, because the successor needs their
        ports. So is the watchdog, which only one process can open: the successor would retry only after the watchdog's
        timeout.
        """
        self._links.close()
        # The successor may have no use for a pair's watchdog, as with a third node. One that it replaces had failed
        # when it asked, but a retry may have armed it since.
        is_replaced = restart.ready is not None and self._settings.config.watchdog not in ("", restart.ready.watchdog)
        if self._watchdog.policy.is_pair_watchdog or is_replaced:
            self._watchdog.suspend()
        self._watchdog.close_armed()
        placements, installed, removed = self._gates.export_state()
        state = self._core.export_state()
        handover = protocol.HandoverState(
            state, placements, installed, removed, self._started_ns, restart.managed, self._settings.config.voters
        )
        if restart.hand_over(handover):
            self._forward_signals(restart)
            self._finish(0)
            return
        self._fail_hot_restart(restart, "reload-failed")
        self._links.open()

    def _forward_signals(self, restart: HotRestart) -> None:
        """Forward the reload signals received during the handover. The successor blocks them until it is ready."""
        with contextlib.suppress(ProcessLookupError):
            if restart.has_stale_keys or signal.SIGHUP in self._pending_signals:
                os.kill(restart.pid, signal.SIGHUP)
            if signal.SIGUSR2 in self._pending_signals:
                os.kill(restart.pid, signal.SIGUSR2)

    def _resume_from(self, handover: protocol.HandoverState, now: int) -> None:
        self._gates.restore_state(handover.bindings, handover.installed_gates, handover.removed_gates)
        config = self._settings.config
        state = renumber_state(handover.state, self._settings.node, handover.voters, config.voters)
        self._core.restore_state(state, now)
        self._core.handover.record_takeover(now)
        self._settings = replace(self._settings, incarnation=state.incarnation, generation=state.generation)
        self._started_ns = handover.started_ns
        self._resumed = True

    def _log(self, code: str, severity: str, **args: str) -> None:
        self._send_log(protocol.PulseLogEvent(code, tuple(args.items()), severity, "node"))

    def _send_log(self, entry: protocol.PulseLogEvent) -> None:
        if self._is_between_daemons:
            self._unsent_logs.append(entry)
        else:
            assert self._daemon.pipe is not None
            self._daemon.pipe.send(entry)

    # -- Input ---------------------------------------------------------------------------------------------------------

    def _read_links(self) -> None:
        """Read all queued datagrams before any peer's timeout is evaluated.

        If they arrive faster than they can be read, stop and report a stall, so that no peer is declared lost.
        """
        started_ns = clock.now_ns()
        while True:
            for received in self._links.drain(MAX_DATAGRAMS_PER_READ, self._keys):
                message = received.message
                if isinstance(message, RejectReason):
                    self._coalesce_ns = REJECT_COALESCE_NS
                    self._counters.increment(message)
                    if message.is_unreadable and (forward := self._core.receive_unreadable(received.at_ns)):
                        self._forward(forward)
                    continue
                if isinstance(message, FlowPage):
                    self._counters.increment(self._flow_relay.receive_page(message, self._daemon.pipe))
                    continue
                kind, forward = self._core.receive_heartbeat(received.link, received.at_ns, message)
                self._counters.increment(kind)
                if forward is not None:
                    self._forward(forward)
                # In the steady state, heartbeats from several peers can be read in one batch.
                elif self._core.in_steady_state:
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
            if now - started_ns >= self._settings.config.timing.keepalive_ns // 2:  # heartbeats and renewals are due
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
                    self._core.leases.mark_for_reopen(self._gates.set_placements(placements))
                case protocol.SetConfig(config):
                    self._set_config(config)
                    pipe.send(protocol.ConfigAccepted())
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
                    elif not self._watchdog.policy.is_relied_on:  # a failed stop is for the peer to fence, or not
                        self._watchdog.suspend()
                    self._send_goodbye()
                    self._finish(0 if clean else 1)
        if pipe.closed and self._exit_status is None:
            now = clock.now_ns()
            self._poll.unregister(pipe.fileno())
            self._daemon_ready = False
            self._core.on_daemon_changed(now)
            is_expected = self._is_between_daemons
            self._daemon.on_exit(now)
            if not is_expected:
                self._log("daemon-died", "warning")

    def _set_config(self, config: ClusterConfig) -> None:
        """Keep the daemon's new configuration. It differs in nothing that heartbeats or leases depend on."""
        self._settings = replace(self._settings, config=config)
        self._watchdog.set_policy(derive_watchdog_policy(config))
        # Resources of the previous configuration may still have to stop.
        self._shutdown_timeout_ns = max(self._shutdown_timeout_ns, compute_shutdown_timeout_ns(config))
        restart = self._hot_restart
        if restart is not None and not restart.accepted:  # the successor may have read an older version
            self._abort_hot_restart(restart)
            self._begin_hot_restart(managed=restart.managed)

    # -- Effects -------------------------------------------------------------------------------------------------------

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
                case UnguardAddresses(groups):
                    self._gates.unguard(groups)
                case CloseGates(groups):
                    self._gates.close_gates(groups)
                case RemoveAddresses(groups):
                    self._gates.remove_addresses(groups)
                    if groups:
                        print(format_message("pulse-removes-vips", groups=", ".join(groups)), file=sys.stderr)

    def _renew_leases(self, renewals: tuple[LeaseRenewal, ...]) -> RenewalResults:
        """Renew leases in the kernel, and return the result of each renewal.

        A renewal can be rejected because the daemon has just removed an address's nftables entry (its gate). That is
        reported as FAILED, because it does not mean that the nftables rules are missing or that the lease has expired.
        """
        results = self._gates.renew(renewals, self._core.lease_timing)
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
        """Return True if the guard's nftables rules are damaged, ignoring entries that the daemon removed on purpose.

        The daemon announces each removal in advance, so its pending messages are processed first.
        """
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
        """Send the final heartbeat several times, in case one is lost."""
        for _ in range(GOODBYE_COUNT):
            self._execute(self._core.send_goodbye(clock.now_ns()))
            select.select([], [], [], GOODBYE_INTERVAL_S)

    def _finish(self, status: int) -> None:
        self._exit_status = status

    # -- Signals -------------------------------------------------------------------------------------------------------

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
        if self._is_between_daemons:  # the request waits for the next daemon, or is passed to the successor
            self._pending_signals |= pending & {signal.SIGUSR2}
        elif restart_signals := pending & HOT_RESTART_SIGNALS:
            self._begin_hot_restart(managed=signal.SIGUSR1 in restart_signals)
        if pending & {signal.SIGTERM, signal.SIGINT}:
            self._service_manager.notify_stopping()
            if self._shutdown_timeout_ns > MIN_SHUTDOWN_TIMEOUT_NS:
                self._service_manager.extend_timeout(self._shutdown_timeout_ns + SHUTDOWN_MARGIN_NS)
            if not self._shutdown_ns and self._daemon.pipe is not None:
                self._daemon.pipe.send(protocol.SignalReceived("leave"))
            self._shutdown_ns = self._shutdown_ns or now

    def _reload(self) -> None:
        """Reload the keys in a thread, because the disk may hang. A request during a reload runs after it."""
        if self._hot_restart is not None:
            self._hot_restart.has_stale_keys = True
        if self._reloading:
            self._pending_signals.add(signal.SIGHUP)
            return
        self._reloading = True
        self._service_manager.notify_reloading()
        try:
            threading.Thread(target=self._reload_in_thread, name="files", daemon=True).start()
        except RuntimeError as error:  # no thread can be created now
            self._finish_reload(*_failed_reload(error))

    def _reload_in_thread(self) -> None:
        # At normal priority on a busy host, this thread could be preempted while holding the GIL and stall the loop.
        realtime.enable_scheduling()
        try:
            self._reload_result = self._load_keys(self._settings.config)
        except Exception as error:  # e.g. a stale directory; the next SIGHUP tries again
            self._reload_result = _failed_reload(error)
        with contextlib.suppress(BlockingIOError):  # a full pipe wakes the loop anyway
            os.write(self._wakeup_write_fd, b"\0")

    def _finish_reload(self, keys: Keyring | None, entries: list[protocol.PulseLogEvent]) -> None:
        """Switch to the new keys, unless `keys` is None or the peers would reject them, and notify the daemon."""
        self._reload_result, self._reloading = None, False
        if self._would_lose_peers(keys):
            entries = [protocol.PulseLogEvent(INCOMPATIBLE_CODE, (), "error", "config")]
        elif keys is not None:
            self._keys = keys
        if self._daemon.pipe is not None:
            self._daemon.pipe.send(protocol.KeysReloaded(self._keys))
        for entry in entries:
            self._send_log(entry)
        self._service_manager.notify_ready()


def compute_shutdown_timeout_ns(config: ClusterConfig) -> int:
    """Return how long a shutdown may take: long enough for any group's stops and hooks to reach their own timeouts.

    The hooks of every event count, because earlier ones may still be queued when the `stop` hooks become due.
    """
    durations_ns = (
        sum(resource.policy.stop_ns for resource in group.resources if resource.address is None)
        + sum(hook.timeout_ns for hook in group.hooks)
        for group in config.groups
    )
    return max(MIN_SHUTDOWN_TIMEOUT_NS, max(durations_ns, default=0) + SHUTDOWN_MARGIN_NS)


def _failed_reload(error: Exception) -> ReloadResult:
    """Return the result of a reload that could not read the configuration: the old keys stay in use."""
    return None, [
        protocol.PulseLogEvent(
            "authkeys-invalid", (("problem", f"{type(error).__name__}: {error}"),), "error", "config"
        )
    ]


def build_successor_args(settings: PulseSettings) -> list[str]:
    """Return the command-line arguments for the new hbcored (the successor) in a hot restart.

    The node name is passed only if it was explicit. After a hostname change, the successor therefore has a different
    name and is refused: renaming a node requires a full stop and start.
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
    """Return the daemon's command-line arguments, except for `--fd`."""
    return ["--state", str(settings.state_dir), "--runtime", str(settings.runtime_dir)]
