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
from hbcore.pulse.counters import Counts
from hbcore.pulse.flow_relay import Lists
from hbcore.pulse.guard_renewal import Gates
from hbcore.pulse.hot_restart import Succession
from hbcore.pulse.supervisor import Child

SUCCEED = frozenset({signal.SIGUSR1, signal.SIGUSR2})
BYES = 3
READ_AT_ONCE = 200  # datagrams: some ms of work
STALL_NS = 10_000_000
FEW_NODES = 8  # more of them send so much that it pays to read it less often
GATHER_NS = 5_000_000
BYE_GAP_S = 0.02
HANG_KILL_NS = 10 * SECOND  # a daemon that showed no life for so long is ended, so that a new one can adopt
BEGIN_KILL_NS = 60 * SECOND  # one that begins: a busy machine may need long to load it, and the next one is no quicker
SWITCH_S = 0.0002  # a renewal gets the interpreter back from a thread that reads files; Python's own 5 ms are too long
GIVE_UP_LEAVING_NS = 300 * SECOND


Found = tuple[Keyring | None, list[protocol.PulseLogEvent]]  # new keys or None, and what to tell
Reread = Callable[[], Found]  # from the disk, in a thread


class Start(Struct, frozen=True):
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
    told: bool = True


class Pulse:
    """`run()` returns the exit status."""

    def __init__(
        self, start: Start, reread: Reread, former: protocol.HandoverState | None = None, child: Child | None = None
    ) -> None:
        """`former`: of a pulse that ended for this one, which brings a daemon that waits for its first message."""
        self._start = start
        self._keys = start.keys
        self._reread = reread
        self._reading = False
        self._found: Found | None = None
        now = clock.now_ns()
        config = start.config
        beside = WorkerThread().submit
        self._gates = Gates(beside)
        self._nodes = sorted(config.nodes)
        self._core = PulseCore(
            node_index=self._nodes.index(start.node),
            cluster=config.cluster_id,
            incarnation=start.incarnation,
            generation=start.generation,
            nonce=int.from_bytes(os.urandom(8), "big") or 1,
            timing=config.timing,
            ping_targets=config.pings,
            now_ns=now,
            resumed=start.generation > 0,
            guard_error=self._gates.trouble,
            node_count=len(self._nodes),
            force_majority=config.majority,
            filter_steady_state=True,
        )
        self._born_ns = now
        self._links = LinkSet(config, clock, beside)
        self._lists = Lists(self._nodes.index(start.node), self._core, self._links)
        six = any(":" in ip for name in config.pings for ip in config.ping_addresses(name))
        self._pinger = PingerSet({group.name: group.members for group in config.ping_groups}, clock, ipv6=six)
        self._child = child or Child(arguments(start))
        self._counts = Counts(config.timing.deadtime_ns)
        self._poll = select.poll()
        self._signals, self._wake = os.pipe2(os.O_NONBLOCK | os.O_CLOEXEC)
        self._pending: set[int] = set()
        self._leaving_ns = 0
        self._daemon_seen_ns = now
        self._counted = 0  # in which second
        self._exit: int | None = None
        self._resumed = start.generation > 0
        self._realtime = ""
        self._service_manager = SystemdNotifier(
            successor=start.generation > 0 or former is not None,
            silent=former is not None and former.service_restart,
        )
        self._watchdog = Watchdog(config.watchdog)
        self._watched = ""  # what the daemon was told of it
        self._gather_ns = 0  # until the next multiple of this nothing is read, and then all in one go; 0: at once
        self._together_ns = start.config.timing.keepalive_ns // (8 if len(start.config.nodes) <= FEW_NODES else 4)
        self._calm: list[ForwardEvent] = []  # to be told along with the next of our own heartbeats
        self._ready = False  # this daemon was, once
        self._succession: Succession | None = None
        if former is not None:
            self._go_on_from(former, now)

    # -- life ----------------------------------------------------------------------------------------------------------

    def run(self) -> int:
        """Raises LinkError where a link cannot be opened; everything later is counted or told, never raised."""
        self._links.open()
        self._pinger.open()
        sys.setswitchinterval(SWITCH_S)
        self._realtime = realtime.minimize_latency()
        for number in (signal.SIGTERM, signal.SIGINT, signal.SIGHUP, signal.SIGCHLD, *SUCCEED):
            signal.signal(number, lambda n, _: self._pending.add(n))
        signal.set_wakeup_fd(self._wake, warn_on_full_buffer=False)
        signal.pthread_sigmask(signal.SIG_UNBLOCK, SUCCEED)  # hbcored blocks them as long as they would end it
        for fd in (self._links.fileno(), self._pinger.fileno(), self._signals):
            self._poll.register(fd, select.POLLIN)
        self._birth(clock.now_ns())
        while self._exit is None:
            self._turn()
        self._links.close()
        return self._exit

    def _turn(self) -> None:
        now = clock.now_ns()
        deadline = min(self._core.next_deadline(now), self._gates.next_ns())
        if self._child.pipe is None:
            deadline = min(deadline, max(self._child.due_ns, now))
        if self._gather_ns:  # neither strangers nor thirty other nodes set our pace: what they send is read in one go
            time.sleep(min(self._gather_ns - now % self._gather_ns, max(0, deadline - now)) / SECOND)
            self._gather_ns, now = 0, clock.now_ns()
        # as long as all is in time, answers of ping nodes are read along with heartbeats, and wake nobody
        self._poll.register(self._pinger.fileno(), 0 if self._core.can_defer_ping_replies(now) else select.POLLIN)
        ready = {fd for fd, _ in self._poll.poll(max(0, -(-(deadline - now) // 1_000_000)))}
        now = clock.now_ns()
        stalled = now - deadline > STALL_NS  # then more may have come since the kernel was asked
        beats = self._links.fileno() in ready
        answers = self._pinger.drain() if stalled or beats or not self._core.can_defer_ping_replies(now) else ()
        if stalled or beats:
            self._hear()
        for answer in answers:  # told right after the heartbeat, so that the daemon has to wake up only once for both
            if (tell := self._core.on_ping_reply(PingReplied(answer.target, answer.sent_ns, answer.at_ns))) is not None:
                self._tell(tell)
        if self._child.pipe is not None and (stalled or self._child.pipe.fileno() in ready):
            self._obey(self._child.pipe)
        if self._succession is not None and self._succession.pipe.fileno() in ready:
            self._hear_successor(self._succession)
        now = clock.now_ns()
        if self._gates.gone(now) and self._missing():
            self._carry_out(self._core.leases.on_guard_lost(now))
        if self._pending or self._signals in ready:
            self._handle_signals(now)
        self._carry_out(self._core.on_timer(now))
        self._look_after_child(now)
        if self._exit is None and self._core.can_feed_watchdog(now):
            self._watchdog.feed(now)
        if self._child.pipe is not None and self._watched != self._watchdog.error:
            self._watched = self._watchdog.error
            self._child.pipe.send(WatchdogStatus(self._watched))
        if now // SECOND > self._counted:
            self._counted = now // SECOND
            if self._child.pipe is not None:
                self._child.pipe.send(self._counts.told(self._links, self._realtime, self._core, now))
            if self._ready and now - self._daemon_seen_ns < HANG_KILL_NS:
                self._service_manager.notify_watchdog(now)

    def _birth(self, now: int) -> None:
        """Start a daemon and tell it all it needs."""
        child = self._child.pipe
        if child is None:
            try:
                child = self._child.start(now)
            except OSError:  # this machine has no process left to give: heartbeats and leases go on without it
                self._child.due_ns = now + SECOND
                return
        else:
            self._core.on_daemon_changed(now)
        self._poll.register(child.fileno(), select.POLLIN)
        self._daemon_seen_ns = now
        start = self._start
        child.send(
            protocol.PulseHello(
                protocol.VERSION,
                start.node,
                start.config,
                str(start.config_dir),
                self._born_ns,
                self._core.silent_since_ns,
                dict(self._core.pings.last_answered_ns),
                self._resumed,
                start.incarnation,
                start.generation,
                self._keys,
                dict(self._core.released_epochs),
                self._core.votes,
                self._core.peer_silence,
                self._core.last_heard_ns,
            )
        )
        self._resumed = True
        child.send(GuardStatus(self._core.leases.guard_error))
        self._watched = self._watchdog.error
        child.send(WatchdogStatus(self._watched))
        if self._core.duplicate_detector.refused:
            child.send(DuplicateNodeName(now, refused=True))
        self._lists.tell(child)
        if self._leaving_ns:
            child.send(protocol.SignalReceived("leave"))
        if self._succession is not None:  # beside it a daemon died, perhaps for want of memory, and had not agreed
            self._tell_person("successor-dropped", "error")
            self._forget_successor(self._succession)

    def _look_after_child(self, now: int) -> None:
        if self._child.pipe is None:
            if self._succession is not None and self._succession.agreed:
                self._hand_over(self._succession)
            elif now >= self._child.due_ns:
                self._birth(now)
        elif now - self._daemon_seen_ns > (HANG_KILL_NS if self._ready else BEGIN_KILL_NS):
            self._daemon_seen_ns = now
            self._child.kill()
        if self._leaving_ns and now - self._leaving_ns > GIVE_UP_LEAVING_NS:
            self._finish(1)

    # -- who comes after -----------------------------------------------------------------------------------------------

    def _succeed(self, *, managed: bool) -> None:
        """A new pulse, by the code and the files on the disk, is to go on in our place. One that only waits, as with
        another list of nodes, is given up for it: it has read older files.
        """
        if (waiting := self._succession) is not None and waiting.ready and not waiting.agreed:
            self._forget_successor(waiting)
        if self._succession is not None or self._leaving_ns or self._child.pipe is None:
            return
        try:
            self._succession = Succession(successors_arguments(self._start), managed=managed)
        except OSError as error:
            self._tell_person("successor-failed", "error", error=error.strerror or "")
            return
        self._poll.register(self._succession.pipe.fileno(), select.POLLIN)

    def _hear_successor(self, succession: Succession) -> None:
        was = succession.ready
        if code := succession.heard(self._start.config, self._start.node):
            self._tell_person("successor-failed-managed" if succession.managed else code, "error")
            self._forget_successor(succession)
        elif (ready := succession.ready) and not was and self._child.pipe is not None:
            self._child.pipe.send(protocol.HandoverRequest(ready.groups, succession.pid, ready.voters, ready.digest))

    def _forget_successor(self, succession: Succession) -> None:
        self._poll.unregister(succession.pipe.fileno())
        succession.pipe.close()
        self._succession = None

    def _hand_over(self, succession: Succession) -> None:
        """The daemon is gone: all that is left to do is to end. The links go first, their ports are the successor's."""
        self._links.close()
        places, installed, lifted = self._gates.export()
        state = self._core.export_state()
        former = protocol.HandoverState(
            state, places, installed, lifted, self._born_ns, succession.managed, self._start.config.voters
        )
        if succession.hand_over(former):
            self._finish(0)
            return
        self._forget_successor(succession)
        self._links.open()

    def _go_on_from(self, former: protocol.HandoverState, now: int) -> None:
        self._gates.adopt(former.bindings, former.installed_gates, former.removed_gates)
        config = self._start.config
        state = renumber_state(former.state, self._start.node, former.voters, config.voters)
        self._core.restore_state(state, now)
        self._start = replace(self._start, incarnation=state.incarnation, generation=state.generation)
        self._born_ns = former.started_ns
        self._resumed = True

    def _tell_person(self, code: str, severity: str, **args: str) -> None:
        if self._child.pipe is not None:
            self._child.pipe.send(protocol.PulseLogEvent(code, tuple(args.items()), severity, "node"))

    # -- reading -------------------------------------------------------------------------------------------------------

    def _hear(self) -> None:
        """Everything queued, before anybody is judged; where more comes than can be read, nobody is judged."""
        begun = clock.now_ns()
        while True:
            for received in self._links.drain(READ_AT_ONCE, self._keys):
                beat = received.message
                if isinstance(beat, RejectReason):
                    self._gather_ns = GATHER_NS
                    self._counts.add(beat.value)
                    continue
                if isinstance(beat, FlowPage):
                    self._counts.add(self._lists.hear(beat, self._child.pipe).value)
                    continue
                kind, tell = self._core.receive_heartbeat(received.link, received.at_ns, beat)
                self._counts.add(kind.value)
                if tell is not None:
                    self._tell(tell)
                elif (
                    len(self._nodes) > 2 and self._core.in_steady_state
                ):  # what others send may be read along with the next one
                    self._gather_ns = self._gather_ns or self._together_ns
                if kind is HeartbeatClass.ACCEPTED:
                    self._counts.heard(self._nodes[beat.header.node], received.link, received.source)
                if kind is not HeartbeatClass.OWN:
                    self._links.record_verdict(
                        received, accepted=kind in (HeartbeatClass.ACCEPTED, HeartbeatClass.REPEAT)
                    )
            if self._links.is_drained:
                break
            now = clock.now_ns()
            if now - begun >= self._start.config.timing.keepalive_ns // 2:  # beats and leases must go on
                self._tell(ForwardEvent(ProcessStalled(begun, now)))
                break

    def _obey(self, child: protocol.IpcChannel) -> None:
        messages = child.drain()
        if child.alive:
            child.alive = False
            self._core.on_daemon_changed(clock.now_ns())
        for message in messages:
            now = clock.now_ns()
            self._daemon_seen_ns = now
            match message:
                case protocol.DaemonReady():
                    self._core.on_daemon_changed(now)
                    self._ready = True
                    self._service_manager.notify_ready()
                case PublishReport() | SetLeases() | ReportEvidence():
                    self._carry_out(self._core.handle_daemon_message(now, message))
                case protocol.SetAddresses(places):
                    self._gates.put(places)
                case protocol.GatesRemoved(ips, restored=True):
                    self._core.leases.mark_for_reopen(self._gates.back(ips))
                case protocol.GatesRemoved(ips):
                    self._gates.lifted(ips)
                case protocol.AddPingTargets(pings):
                    self._core.pings.set_discovered_targets(pings, now)
                case protocol.ClientFlows():
                    self._lists.send(message, self._keys.signing_key)
                case protocol.HandoverReply(lacking, pid) if (
                    self._succession is not None and pid == self._succession.pid
                ):
                    self._succession.agreed = not lacking
                    if lacking:
                        self._forget_successor(self._succession)
                case protocol.DaemonExiting(clean):
                    if clean:
                        self._watchdog.stop()
                    self._bye()
                    self._finish(0 if clean else 1)
        if child.closed and self._exit is None:
            now = clock.now_ns()
            self._poll.unregister(child.fileno())
            self._ready = False
            self._core.on_daemon_changed(now)
            self._child.ended(now)

    # -- doing ---------------------------------------------------------------------------------------------------------

    def _carry_out(self, effects: list[PulseEffect]) -> None:
        for effect in effects:
            match effect:
                case SendHeartbeat(beat):
                    self._links.send(beat, self._keys.signing_key)
                    self._tell_calm()
                case SendPing(ping):
                    self._pinger.send(ping, clock.now_ns())
                case ForwardEvent():
                    self._tell(effect)
                case RenewLeases(renews):
                    answers = self._renewed(renews)
                    self._carry_out(self._core.on_renewal_results(clock.now_ns(), answers))
                case RebuildGuard():
                    trouble = self._gates.rebuild()
                    self._carry_out(self._core.leases.on_guard_rebuilt(clock.now_ns(), trouble))
                case RefreshAddresses(groups):
                    self._gates.refresh(groups)
                case CloseGates(groups):
                    self._gates.shut(groups)
                case RemoveAddresses(groups):
                    self._gates.take_off(groups)
                    if groups:
                        print(format_message("pulse-abandons", groups=", ".join(groups)), file=sys.stderr)

    def _renewed(self, renews: tuple[LeaseRenewal, ...]) -> RenewalResults:
        """Gates that the daemon lifted meanwhile are not lost, and the rest of their group did not lapse."""
        answers = self._gates.renew(renews, self._core.lease_timing.token_ns)
        if {RenewalResult.GUARD_MISSING, RenewalResult.EXPIRED}.isdisjoint(answers.values()):
            return answers
        missing = self._missing()
        for renew, answer in answers.items():
            if (answer is RenewalResult.GUARD_MISSING and not missing) or (
                answer is RenewalResult.EXPIRED and self._gates.is_other(renew)
            ):
                answers[renew] = RenewalResult.FAILED
        return answers

    def _missing(self) -> bool:
        """Whether rules of ours are gone, and the daemon did not lift them: it says so before, if it was read yet."""
        if self._child.pipe is not None:
            self._obey(self._child.pipe)
        return not self._gates.stands()

    def _tell(self, tell: ForwardEvent) -> None:
        if tell.deferrable:
            self._calm.append(tell)
            self._gather_ns = self._gather_ns or self._together_ns
            return
        self._tell_calm()
        if self._child.pipe is not None:
            if tell.preceded_by is not None:
                self._child.pipe.send(tell.preceded_by)
            self._child.pipe.send(tell.event)

    def _tell_calm(self) -> None:
        calm, self._calm = self._calm, []
        if self._child.pipe is not None:
            for tell in calm:
                self._child.pipe.send(tell.event)

    def _bye(self) -> None:
        """The last words again, in case a copy is lost."""
        for _ in range(BYES):
            self._carry_out(self._core.send_goodbye(clock.now_ns()))
            select.select([], [], [], BYE_GAP_S)

    def _finish(self, status: int) -> None:
        self._exit = status

    # -- signals -------------------------------------------------------------------------------------------------------

    def _handle_signals(self, now: int) -> None:
        with contextlib.suppress(BlockingIOError):
            os.read(self._signals, 256)
        pending, self._pending = self._pending, set()
        if signal.SIGCHLD in pending:
            self._child.reap()
        if self._found is not None:
            self._take(*self._found)
        if signal.SIGHUP in pending:
            self._reload()
        if successors := pending & SUCCEED:
            self._succeed(managed=signal.SIGUSR1 in successors)
        if pending & {signal.SIGTERM, signal.SIGINT}:
            self._service_manager.notify_stopping()
            if not self._leaving_ns and self._child.pipe is not None:
                self._child.pipe.send(protocol.SignalReceived("leave"))
            self._leaving_ns = self._leaving_ns or now

    def _reload(self) -> None:
        """A thread reads the files: their disk may stand still. What is asked for meanwhile is done after that."""
        if self._reading:
            self._pending.add(signal.SIGHUP)
            return
        self._reading = True
        self._service_manager.notify_reloading()
        try:
            threading.Thread(target=self._read, name="files", daemon=True).start()
        except RuntimeError as error:  # the system has no thread for us now
            self._take(*_unread(error))

    def _read(self) -> None:
        realtime.enable_scheduling()  # as an ordinary one on a busy machine it would keep the interpreter from the other thread
        try:
            self._found = self._reread()
        except Exception as error:  # a folder that went stale, for one: the next signal reads again
            self._found = _unread(error)
        with contextlib.suppress(BlockingIOError):  # full: it wakes anyway
            os.write(self._wake, b"\0")

    def _take(self, keys: Keyring | None, notes: list[protocol.PulseLogEvent]) -> None:
        """New keys are taken when the file is right; a bad one leaves the old keys in force."""
        self._found, self._reading = None, False
        if keys is not None:
            self._keys = keys
        if self._child.pipe is not None:
            self._child.pipe.send(protocol.KeysReloaded(self._keys))
            for note in notes:
                self._child.pipe.send(note)
        self._service_manager.notify_ready()


def _unread(error: Exception) -> Found:
    """The files could not be read: what is in force stays so."""
    return None, [
        protocol.PulseLogEvent("keys-kept", (("problem", f"{type(error).__name__}: {error}"),), "error", "config")
    ]


def successors_arguments(start: Start) -> list[str]:
    """The successor's command line. A machine that was renamed has another name than ours, and a successor of that name
    is refused: it needs a stop and a start.
    """
    where = ["--config", str(start.config_dir), "--state", str(start.state_dir), "--runtime", str(start.runtime_dir)]
    return [*where, "--node", start.node] if start.told else where


def arguments(start: Start) -> list[str]:
    """The daemon's command line."""
    return ["--state", str(start.state_dir), "--runtime", str(start.runtime_dir)]
