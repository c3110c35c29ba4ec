"""Start and stop the resources of a group in order on this node.

Tracks the group's phase, the state of each resource and the reason for an involuntary stop. Whether to start or stop is
decided in `hbcore.engine.policy`. A stop that cannot be confirmed blocks the group.
"""

from __future__ import annotations

from collections.abc import Iterable
from dataclasses import dataclass, field
from enum import StrEnum
from itertools import dropwhile, takewhile

from hbcore.engine.groups.log_buffer import Notes
from hbcore.engine.groups.resource_state import AFTER_STOP, FAILED, MONITOR, STATUS_RETRY_NS, Res, ResourceState
from hbcore.model.commands import Args
from hbcore.model.config import SECOND, Resource
from hbcore.model.effects import Run
from hbcore.model.events import Done, Outcome
from hbcore.model.heartbeat import State

STOP_RETRY_NS = SECOND
NOTICE_NS = 5 * SECOND  # so long a message may hold up what starts or stops after it
STOP_RETRIES = 10  # heartbeat: one stop and ten more, each a second after the end of the last one


class Loss(StrEnum):
    """Each is a code for `words`, too: why-CODE and cause-CODE."""

    LAPSED = "lapsed"  # the lease could not be renewed
    ISOLATED = "isolated"  # nothing is reached from here
    ONE_WAY_CLAIM = "one-way-claim"  # the other node, which does not hear this one, takes the group
    YIELDED = "yielded"  # the other node has the better right
    PEER_ANSWERS = "peer-answers"  # the other node's machine uses the address
    NO_QUORUM = "no-quorum"  # no majority votes for this node any more

    @property
    def addresses_first(self) -> bool:
        """The addresses go at once, whatever else is under way: somebody else may use them already."""
        return self is not Loss.PEER_ANSWERS


# After a stop for one of these the right is given away, also where the other node does not listen.
FINAL = frozenset(Loss) - {Loss.YIELDED}


class Phase(StrEnum):
    PROBING = "probing"  # asking what runs here already
    FOUND = "found"  # it ran when the daemon came; the right to it is not proved yet
    IDLE = "idle"  # nothing of it runs
    CLAIMING = "claiming"
    STARTING = "starting"
    RUNNING = "running"
    MENDING = "mending"  # a resource failed by itself: it and all behind it stop, then start again
    SHUT = "shut"  # lapsed: addresses off, waiting for proof or the end of D
    STOPPING = "stopping"
    BLOCKED = "blocked"  # a stop did not work


ACTIVE = (Phase.RUNNING, Phase.STARTING, Phase.MENDING, Phase.FOUND)
AT_REST = (Phase.IDLE, Phase.CLAIMING, Phase.FOUND)


class Then(StrEnum):
    """What follows a complete stop."""

    KEEP = "keep"  # the operator wants it stopped: the right stays
    RELEASE = "release"
    YIELD = "yield"  # the peer holds already
    STAY_SHUT = "stay-shut"  # lapse: only the addresses go first


STATES = {
    Phase.PROBING: State.UNKNOWN,
    Phase.FOUND: State.STARTED,
    Phase.IDLE: State.STOPPED,
    Phase.CLAIMING: State.STOPPED,
    Phase.STARTING: State.STARTING,
    Phase.RUNNING: State.STARTED,
    Phase.MENDING: State.STARTING,
    Phase.SHUT: State.STOPPING,
    Phase.STOPPING: State.STOPPING,
    Phase.BLOCKED: State.BLOCKED,
}


@dataclass(slots=True)
class Sequence:
    """The resources of one group, in the order in which they start. Times in ns, 0 = never."""

    notes: Notes
    resumed: bool = False  # what runs was started by the daemon before this one
    resources: list[ResourceState] = field(default_factory=list)
    phase: Phase = Phase.PROBING
    since_ns: int = 0  # when that phase began
    then: Then = Then.KEEP
    why: tuple[str, Args] = ("", ())  # code and arguments of why it stops, or stopped
    failed: bool = False  # a start failed here, and nobody cleared that
    doubted: bool = False  # one failed before this node was restarted: the group does not return here by itself
    shutting: bool = False  # its addresses go at once, whatever else is under way
    opened_ns: int = 0  # when the right to open its addresses was last given
    lapsed_ns: int = 0  # when the lease ended that has not been followed by another right

    def use(self, resources: Iterable[Resource]) -> None:
        """Run these from now on; those of the same name keep their state."""
        kept = {one.resource.name: one for one in self.resources}
        self.resources = []
        for resource in resources:
            one = kept.get(resource.name) or ResourceState(resource)
            one.resource = resource
            self.resources.append(one)

    def resume(self, *, failed: bool) -> None:
        """What runs was started by the daemon before this one."""
        self.resumed, self.failed = True, failed

    def skip_probe(self) -> None:
        """Mark all resources as stopped without probing them. Only for a witness, which never runs any."""
        for one in self.resources:
            one.state = Res.STOPPED

    # -- what it is ----------------------------------------------------------------------------------------------------

    @property
    def busy(self) -> bool:
        """A monitor holds nothing up: who starts or stops a resource ends the question."""
        return any(one.op and one.operation != MONITOR for one in self.resources)

    @property
    def stopped(self) -> bool:
        return not self.busy and all(one.state is Res.STOPPED for one in self.resources)

    @property
    def known(self) -> bool:
        """Of each resource it is known whether it runs."""
        return all(one.state is not Res.UNKNOWN for one in self.resources)

    @property
    def running(self) -> list[ResourceState]:
        return [one for one in self.resources if one.state is Res.STARTED]

    @property
    def fully_running(self) -> bool:
        """True if every resource is known to run, so that starting the group would start nothing."""
        return all(one.state is Res.STARTED and not one.unproved for one in self.resources)

    @property
    def ailing(self) -> bool:
        """It runs, and something in it failed."""
        return self.phase is Phase.RUNNING and any(one.state is Res.FAILED for one in self.resources)

    @property
    def state(self) -> State:
        """How far it is, in the words of heartbeats and of the control API."""
        if self.phase is Phase.FOUND and len(self.running) < len(self.resources):
            return State.STARTING
        return State.FAILED if self.phase is Phase.IDLE and self.failed else STATES[self.phase]

    # -- what is to happen ---------------------------------------------------------------------------------------------

    def enter(self, phase: Phase, now_ns: int) -> None:
        if phase is not self.phase:
            self.phase, self.since_ns = phase, now_ns

    def settle(self, now_ns: int) -> None:
        """Back to rest: what was found running stays found."""
        self.enter(Phase.FOUND if self.running else Phase.IDLE, now_ns)

    def begin_start(self, now_ns: int) -> None:
        """By right, so nobody else runs it now. What only seems to run is started, which changes nothing where it does
        (LSB 5.0, "Init Script Actions"); that it runs was good enough to keep others from it.
        """
        for one in self.resources:
            if one.unproved and one.state is Res.STARTED:
                one.set(Res.STOPPED, now_ns)
                self.notes.add("status-unproved", "warning", resource=one.resource.name)
            one.unproved = False
        self.opened_ns, self.lapsed_ns, self.shutting = now_ns, 0, False
        self.enter(Phase.STARTING, now_ns)

    def begin_mending(self, now_ns: int) -> None:
        """Stop what failed and all that started after it, then start again; the right to the group stays."""
        for one in self.resources:
            one.tries, one.retry_ns = 0, 0
        self.enter(Phase.MENDING, now_ns)

    def begin_stop(self, now_ns: int, then: Then, code: str, **args: str) -> None:
        """Stop all, in order. `code`: why; a Loss may demand more."""
        self.then, self.why = then, (code, tuple(args.items()))
        self.shutting = self.shutting or (isinstance(code, Loss) and code.addresses_first)
        for one in self.resources:
            one.tries, one.retry_ns = 0, 0
        self.enter(Phase.SHUT if then is Then.STAY_SHUT else Phase.STOPPING, now_ns)

    def lapse(self, at_ns: int) -> None:
        """Its lease ended then; 0: it did not, as it turned out."""
        self.lapsed_ns = at_ns

    def shut(self, loss: Loss) -> None:
        """It stops already, and now its addresses have to go at once."""
        self.shutting, self.why = True, (loss, ())

    def forget(self, now_ns: int) -> None:
        """Failures are forgotten; where a stop was given up it is asked anew what runs."""
        self.failed = self.doubted = False
        for one in self.resources:
            one.failures = one.tries = one.retry_ns = 0
            one.failed_ns = ()
        if self.phase is Phase.BLOCKED:
            for one in self.resources:
                one.state = Res.UNKNOWN
            self.enter(Phase.PROBING, now_ns)

    def advance(self, now_ns: int, next_op: int, *, may_start: bool, not_after_ns: int) -> list[Run]:
        """The operations that are due now. `next_op`: first free number; nothing starts after `not_after_ns`."""
        asks = [one for one in self.resources if one.operation == AFTER_STOP and not one.op]
        if asks:
            return [self._ask(one, "status", next_op + k) for k, one in enumerate(asks)]
        if self.phase is Phase.PROBING:
            due = [one for one in self.resources if one.state is Res.UNKNOWN and not one.op and now_ns >= one.retry_ns]
            return [self._ask(one, "status", next_op + k) for k, one in enumerate(due)]
        if self.phase is Phase.STARTING:
            return self._next_start(now_ns, next_op, not_after_ns) if may_start else []
        if self.phase is Phase.RUNNING:
            due = [one for one in self.resources if one.monitor_ns and now_ns >= one.monitor_ns and not one.op]
            return [self._ask(one, MONITOR, next_op + k) for k, one in enumerate(due)]
        if self.phase is Phase.MENDING:
            return self._mend(now_ns, next_op)
        if self.phase in (Phase.STOPPING, Phase.SHUT, Phase.BLOCKED):
            return self._shut(now_ns, next_op) or self._next_stop(now_ns, next_op)
        return []

    def _next_start(self, now_ns: int, next_op: int, not_after_ns: int) -> list[Run]:
        due = _together(self.resources, Res.STARTED)
        if not due:
            self.enter(Phase.RUNNING, now_ns)
            self.failed = self.doubted = False
            for one in self.resources:
                one.plan_monitor(now_ns, first=True)
            self.notes.add("group-started", kind="start")
            return []
        if self.busy:
            return []
        return [self._start(one, now_ns, next_op + k, not_after_ns) for k, one in enumerate(due)]

    def _start(self, one: ResourceState, now_ns: int, op: int, not_after_ns: int) -> Run:
        one.state, one.since_ns = Res.STARTING, now_ns
        return self._run(one, "start", _limit_ns(one, one.resource.care.start_ns), op, not_after_ns)

    def _mend(self, now_ns: int, next_op: int) -> list[Run]:
        """From the last back to the first that failed; then all is started that is not. Addresses stay: no client is
        better off without, and a gate that was lifted asks for a new right.
        """
        ours = [one for one in self.resources if one.resource.agent != "address"]
        first = next((n for n, one in enumerate(ours) if one.state not in (Res.STARTED, Res.STOPPED)), None)
        if first is None:
            self.enter(Phase.STARTING, now_ns)
            return []
        one = next(one for one in reversed(ours[first:]) if one.state is not Res.STOPPED)
        return [] if self.busy or now_ns < one.retry_ns else [self._stop(one, now_ns, next_op)]

    def _shut(self, now_ns: int, next_op: int) -> list[Run]:
        """All addresses off at once, beside a script that takes its time and in a blocked group, too."""
        if not self.shutting:
            return []
        due = [one for one in self.resources if one.resource.agent == "address" and one.state is not Res.STOPPED]
        due = [one for one in due if not one.op and now_ns >= one.retry_ns]
        return [self._stop(one, now_ns, next_op + k) for k, one in enumerate(due)]

    def _next_stop(self, now_ns: int, next_op: int) -> list[Run]:
        if self.busy or self.phase is not Phase.STOPPING:
            return []
        due = [one for one in _together(reversed(self.resources), Res.STOPPED) if now_ns >= one.retry_ns]
        return [self._stop(one, now_ns, next_op + k) for k, one in enumerate(due)]

    def _stop(self, one: ResourceState, now_ns: int, op: int) -> Run:
        one.state, one.since_ns = Res.STOPPING, now_ns
        return self._run(one, "stop", _limit_ns(one, one.resource.care.stop_ns), op)

    def next_ns(self) -> int:
        """When a retry or a monitor is due, 0 = none."""
        due = [one.retry_ns for one in self.resources if one.retry_ns and not one.op]
        if self.phase is Phase.RUNNING:
            due += [one.monitor_ns for one in self.resources if one.monitor_ns and not one.op]
        return min(due, default=0)

    def _ask(self, one: ResourceState, operation: str, op: int) -> Run:
        """Its status, under the name that tells later what the answer is for."""
        run = self._run(one, "status", one.resource.care.status_ns, op)
        one.operation = operation
        return run

    def _run(self, one: ResourceState, operation: str, timeout_ns: int, op: int, not_after_ns: int = 0) -> Run:
        one.op, one.operation = op, operation
        return Run(op, self.notes.group, one.resource, operation, timeout_ns, not_after_ns)

    def done(self, now_ns: int, event: Done) -> bool:
        """Take an operation's result; False where it is not one of mine."""
        one = next((one for one in self.resources if one.op and one.op == event.op), None)
        if one is None:
            return False
        one.op, one.detail = 0, event.detail or one.detail
        DONE[one.operation](self, now_ns, one, event)
        return True

    def _status_done(self, now_ns: int, one: ResourceState, event: Done) -> None:
        if self.phase in (Phase.STOPPING, Phase.SHUT, Phase.BLOCKED, Phase.MENDING):  # asked after a stop that failed
            if event.outcome is Outcome.STOPPED:
                one.set(Res.STOPPED, now_ns)
            else:
                self._stop_again(now_ns, one)
            return
        one.proved = one.proved or event.outcome is Outcome.RUNNING
        one.unproved = event.outcome is Outcome.UNPROVED and not self.resumed
        known = KNOWN.get(event.outcome, Res.UNKNOWN)
        one.set(known, now_ns)
        one.retry_ns = now_ns + STATUS_RETRY_NS if known is Res.UNKNOWN else 0
        if known is Res.UNKNOWN:
            self.notes.add("status-unknown", "warning", "failure", resource=one.resource.name, detail=event.detail)

    def _monitor_done(self, now_ns: int, one: ResourceState, event: Done) -> None:
        one.plan_monitor(now_ns)
        if self.phase is not Phase.RUNNING or one.state is not Res.STARTED:
            return
        if code := one.monitored(now_ns, event):
            count = {"count": str(one.failures)} if code == FAILED else {}
            severity = "error" if code == FAILED else "warning"
            self.notes.add(code, severity, "failure", resource=one.resource.name, **count, detail=event.detail)
        self.failed = self.failed or one.spent

    def _start_done(self, now_ns: int, one: ResourceState, event: Done) -> None:
        one.start_took_ns = event.took_ns
        if event.outcome is Outcome.OK:
            one.set(Res.STARTED, now_ns)
            return
        if event.outcome is Outcome.LATE:  # nothing was done: the table decides anew, by what is known now
            one.set(Res.STOPPED, now_ns)
            return
        if event.outcome is Outcome.UNREADY:  # a device went since the host was looked at: that has to be done anew
            one.set(Res.STOPPED, now_ns)
            if self.phase is Phase.STARTING:
                self.begin_stop(now_ns, Then.RELEASE, "start-unready", resource=one.resource.name)
            return
        one.failures += 1
        if one.resource.notifies:
            self._not_told(now_ns, one, Res.STARTED, event.detail)
            return
        one.set(Res.FAILED, now_ns)
        self.failed = True
        self.notes.add("start-failed", "error", "failure", resource=one.resource.name, detail=event.detail)
        if self.phase is Phase.STARTING:
            self.begin_stop(now_ns, Then.RELEASE, "start-failed", resource=one.resource.name, detail=event.detail)

    def _stop_done(self, now_ns: int, one: ResourceState, event: Done) -> None:
        one.stop_took_ns = event.took_ns
        if event.outcome is Outcome.OK:
            one.set(Res.STOPPED, now_ns)
            return
        one.failures += 1
        if one.resource.notifies:
            self._not_told(now_ns, one, Res.STOPPED, event.detail)
            return
        self.notes.add("stop-failed", "error", "failure", resource=one.resource.name, detail=event.detail)
        one.set(Res.UNKNOWN, now_ns)
        one.operation = AFTER_STOP  # ask what is true before trying again, as heartbeat's ResourceManager did

    def _not_told(self, now_ns: int, one: ResourceState, state: Res, detail: str) -> None:
        """A message that could not be sent keeps nobody's service away."""
        one.set(state, now_ns)
        self.notes.add("notice-failed", "warning", "failure", resource=one.resource.name, detail=detail)

    def _stop_again(self, now_ns: int, one: ResourceState) -> None:
        one.tries += 1
        one.set(Res.FAILED, now_ns)
        one.retry_ns = now_ns + STOP_RETRY_NS
        if one.tries > STOP_RETRIES and self.phase is not Phase.BLOCKED:
            self.enter(Phase.BLOCKED, now_ns)
            self.notes.add("stop-blocked", "error", "failure", resource=one.resource.name)

    def address_gone(self, ip: str, now_ns: int) -> bool:
        """Somebody took an address of a running group off; it starts again in its place."""
        for one in self.resources:
            if one.resource.address and one.resource.address.ip == ip and one.state is Res.STARTED:
                one.set(Res.STOPPED, now_ns)
                if self.phase is Phase.RUNNING:
                    self.enter(Phase.STARTING, now_ns)
                return True
        return False


def _together(resources: Iterable[ResourceState], done: Res) -> list[ResourceState]:
    """The next that are to start or stop: one resource, or all addresses that stand side by side. `done`: the state of
    those that are behind us.
    """
    due = list(dropwhile(lambda one: one.state is done, resources))
    addresses = list(takewhile(lambda one: one.resource.agent == "address", due))
    return [one for one in addresses if one.state is not done] or due[:1]


def _limit_ns(one: ResourceState, care_ns: int) -> int:
    return min(care_ns, NOTICE_NS) if one.resource.notifies else care_ns


KNOWN = {Outcome.RUNNING: Res.STARTED, Outcome.UNPROVED: Res.STARTED, Outcome.STOPPED: Res.STOPPED}
DONE = {
    "status": Sequence._status_done,
    MONITOR: Sequence._monitor_done,
    "start": Sequence._start_done,
    "stop": Sequence._stop_done,
}
