"""The simulated pulse process, which runs the real `PulseCore` and executes its effects as `hbcore.pulse.loop` does.

While the process is stopped, its socket queues fill. When it resumes, it finishes the interrupted work, then reads
everything that is queued, and only then checks its timers.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Generator
from typing import TYPE_CHECKING

from msgspec import Struct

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
from hbcore.engine.pulse.leases import RenewalResults, RenewalSteps, run_renewals
from hbcore.engine.pulse.peer_session import HeartbeatClass
from hbcore.model.config import NEVER, SECOND
from hbcore.model.effects import PublishReport, ReportEvidence, SetLeases
from hbcore.model.events import PingReplied
from hbcore.model.heartbeat import Heartbeat
from hbcore.model.renewal import GateUpdate, RenewalResult, RenewalToken

if TYPE_CHECKING:
    from tests.support.sim.cluster.machine import SimMachine

DAEMON_HANG_TIMEOUT_NS = 10 * SECOND  # hbcore.pulse.loop.HANG_TIMEOUT_NS
MAX_QUEUED_DATAGRAMS = 4096  # per socket
MAX_REPLAYABLE_HEARTBEATS = 64  # accepted heartbeats that are kept for the replay fault
RenewalGenerator = Generator[RenewalSteps, tuple[RenewalResults, int], RenewalResults]


class InterruptedRenewal(Struct):
    """Lease renewals that a simulated freeze interrupted halfway, and the effects that were to follow them.

    A renewal takes two kernel transactions, of which the first is done. `steps` holds the next one, which normally
    extends the leases.
    """

    renewals: RenewalGenerator
    steps: RenewalSteps
    remaining_effects: list[PulseEffect]


class SimPulse:
    """One pulse process.

    Attributes:
        due_ns: When its timer fires, in world time.
        daemon_seen_ns: When the daemon was last known to be alive, in machine time.
    """

    def __init__(self, machine: SimMachine, *, nonce: int, generation: int) -> None:
        self.machine = machine
        config = machine.config
        kernel = machine.kernel
        self.started_ns = machine.now
        self.core = PulseCore(
            node_index=sorted(config.nodes).index(machine.name),
            cluster=config.cluster_id,
            incarnation=kernel.incarnation,
            generation=generation,
            nonce=nonce,
            timing=config.timing,
            ping_targets=config.pings,
            now_ns=machine.now,
            resumed=generation > 0,
            guard_error="" if kernel.supports_guard else "EOPNOTSUPP",
            node_count=len(config.nodes),
            force_majority=config.majority,
            filter_steady_state=True,
        )
        self.due_ns = NEVER
        self.daemon_seen_ns = machine.now
        self.accepted_heartbeats: deque[tuple[str, Heartbeat]] = deque(maxlen=MAX_REPLAYABLE_HEARTBEATS)
        self.renewal_pause_ns = 0  # freezes the next renewal for this long between its token and its gate update
        self.interrupted: InterruptedRenewal | None = None
        self._heartbeat_queue: deque[tuple[str, int, Heartbeat | None]] = deque(maxlen=MAX_QUEUED_DATAGRAMS)
        self._ping_replies: deque[PingReplied] = deque(maxlen=MAX_QUEUED_DATAGRAMS)

    @property
    def alive(self) -> bool:
        """True until this process exits or is replaced."""
        return self.machine.pulse is self

    # -- Input ---------------------------------------------------------------------------------------------------------

    def receive_heartbeat(self, link: str, heartbeat: Heartbeat | None) -> None:
        """Queue a heartbeat (None if it is unreadable), and process it at once unless pulse is stopped."""
        self._heartbeat_queue.append((link, self.machine.now, heartbeat))
        self._wake()

    def receive_ping_reply(self, ping: str, sent_ns: int) -> None:
        self._ping_replies.append(PingReplied(ping, sent_ns, self.machine.now))
        if not self.core.can_defer_ping_replies(self.machine.now):
            self._wake()

    def _wake(self) -> None:
        if self.machine.awake and not self.machine.pulse_suspended and self.interrupted is None:
            self._drain_queues()
            self.machine.deliver_messages()
            self.on_timer()

    def _drain_queues(self) -> None:
        read_pings = bool(self._heartbeat_queue) or not self.core.can_defer_ping_replies(self.machine.now)
        while self._heartbeat_queue:
            link, at_ns, heartbeat = self._heartbeat_queue.popleft()
            if heartbeat is None:
                forward = self.core.receive_unreadable(at_ns)
            else:
                kind, forward = self.core.receive_heartbeat(link, at_ns, heartbeat)
                if kind in (HeartbeatClass.ACCEPTED, HeartbeatClass.REPEAT):
                    self.accepted_heartbeats.append((link, heartbeat))
            if forward is not None:
                self._forward_event(forward)
        while read_pings and self._ping_replies:
            if (forward := self.core.on_ping_reply(self._ping_replies.popleft())) is not None:
                self._forward_event(forward)

    def _forward_event(self, forward: ForwardEvent) -> None:
        if forward.preceded_by is not None:
            self.machine.queue_event(forward.preceded_by)
        self.machine.queue_event(forward.event)

    def handle_daemon_message(self, message: PublishReport | SetLeases | ReportEvidence) -> None:
        self.daemon_seen_ns = self.machine.now
        self.execute_effects(self.core.handle_daemon_message(self.machine.now, message))

    def on_timer(self) -> None:
        machine = self.machine
        if not machine.awake or machine.pulse_suspended or self.interrupted is not None or not self.alive:
            return
        if not self._heartbeat_queue:  # otherwise resume() reads the queues
            self._drain_queues()
        now = machine.now
        self.execute_effects(self.core.on_timer(now))
        policy = machine.watchdog_policy
        if self.core.daemon.disarm_watchdog or not policy.device:
            machine.kernel.watchdog_fed_ns = 0
        elif self.core.can_feed_watchdog(now, policy):
            machine.feed_watchdog()
        if self.alive and machine.awake:
            self.due_ns = machine.to_world_time(self.core.next_deadline(now)) + 1
            if now - self.daemon_seen_ns > DAEMON_HANG_TIMEOUT_NS:
                self.daemon_seen_ns = now
                machine.kill_daemon()
        machine.deliver_messages()

    def drop_queued_heartbeats(self) -> None:
        """Discard the queued heartbeats, which are lost when the machine is paused."""
        self._heartbeat_queue.clear()

    def resume(self) -> None:
        """Continue after a stop: finish any interrupted renewals, then read the queues and check the timers."""
        if self.interrupted is not None:
            interrupted = self.interrupted
            self.interrupted = None
            self._finish_renewals(interrupted.renewals, interrupted.steps)
            self.execute_effects(interrupted.remaining_effects)
        if self.alive:
            self._wake()

    # -- Effects -------------------------------------------------------------------------------------------------------

    def execute_effects(self, effects: list[PulseEffect]) -> None:
        machine = self.machine
        for index, effect in enumerate(effects):
            if not self.alive:
                return
            match effect:
                case SendHeartbeat(heartbeat):
                    machine.world.send_heartbeat(machine, heartbeat)
                case SendPing(name):
                    machine.world.send_ping(machine, name)
                case ForwardEvent():
                    self._forward_event(effect)
                case RenewLeases(renewals):
                    if not self._renew_leases(renewals, effects[index + 1 :]):
                        return
                case RebuildGuard():
                    self.execute_effects(
                        self.core.leases.on_guard_rebuilt(
                            machine.now, machine.kernel.install_guard(machine.gated_groups())
                        )
                    )
                case RefreshAddresses():
                    # address lifetimes are not simulated: runs must pass without this second line of defense
                    pass
                case UnguardAddresses(groups):
                    for group in groups:
                        machine.kernel.remove_gate(group)
                        machine.world.checker.check_single_owner(machine, group)
                case CloseGates(groups):
                    for group in groups:
                        machine.kernel.close_gate(group)
                case RemoveAddresses(groups):
                    for group in groups:
                        machine.kernel.close_gate(group)
                        for ip in sorted(machine.world.ips[group]):
                            machine.remove_address(ip)

    def _renew_leases(self, renewals: tuple[LeaseRenewal, ...], remaining_effects: list[PulseEffect]) -> bool:
        """Renew the leases in the simulated kernel, and return True if that has finished.

        If `renewal_pause_ns` is set, freeze hbcored halfway for that long and return False. `remaining_effects` are
        then executed when pulse resumes.
        """
        machine = self.machine
        if opening := [renewal.group for renewal in renewals if renewal.open_gate]:
            machine.kernel.install_guard(opening)
        generator = run_renewals(renewals, machine.lease.token_ns)
        steps = self._run_renewal_steps(generator, next(generator))
        if not steps or not self.renewal_pause_ns:
            self._finish_renewals(generator, steps)
            return True
        pause_ns = self.renewal_pause_ns
        self.renewal_pause_ns = 0
        self.interrupted = InterruptedRenewal(generator, steps, remaining_effects)
        machine.freeze()
        machine.world.schedule(pause_ns, lambda: machine.thaw() if machine.frozen and self.alive else None)
        return False

    def _run_renewal_steps(self, generator: RenewalGenerator, steps: RenewalSteps) -> RenewalSteps:
        """Execute one round of renewal steps in the kernel. Return the next round, or {} when the renewals are done."""
        machine = self.machine
        kernel = self.machine.kernel
        results: RenewalResults = {}
        for renewal, step in steps.items():
            match step:
                case RenewalToken(timeout_ns):
                    results[renewal] = kernel.add_token(renewal.group, machine.now, timeout_ns)
                case GateUpdate(remaining_ns, open_gate):
                    results[renewal] = kernel.update_gate(renewal.group, machine.now, remaining_ns, open_gate=open_gate)
                    if results[renewal] is RenewalResult.DONE:
                        machine.world.checker.on_gate_updated(machine, renewal)
                        if strict := machine.world.checker.strict:
                            strict.on_lease_renewed(machine, renewal.group, remaining_ns)
        try:
            return generator.send((results, machine.now))
        except StopIteration as done:
            self._on_renewal_results(done.value)
            return {}

    def _finish_renewals(self, generator: RenewalGenerator, steps: RenewalSteps) -> None:
        while steps:
            steps = self._run_renewal_steps(generator, steps)

    def _on_renewal_results(self, results: RenewalResults) -> None:
        for result in results.values():
            if result is RenewalResult.EXPIRED:
                self.machine.world.checker.count("renewals refused")
        self.execute_effects(self.core.on_renewal_results(self.machine.now, results))

    def on_guard_changed(self) -> None:
        """Handle the kernel's notification that the nftables ruleset has changed."""
        if not self.machine.kernel.guard_installed:
            self.execute_effects(self.core.leases.on_guard_lost(self.machine.now))
            self.machine.deliver_messages()
