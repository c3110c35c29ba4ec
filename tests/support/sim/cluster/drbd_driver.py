"""The simulated daemon's DRBD driver: it reports the replicas' states, changes their roles and serves the handler."""

from __future__ import annotations

from collections.abc import Callable
from functools import partial
from typing import TYPE_CHECKING

from hbcore.engine.policy import replication
from hbcore.engine.policy.replication_rules import is_promotion_valid
from hbcore.model.config import MS, SECOND
from hbcore.model.effects import OutdateReplica, RunOperation
from hbcore.model.events import (
    Event,
    ExclusionRequested,
    OperationFinished,
    OperationOutcome,
    OutdateFinished,
    ReplicaChanged,
    Tick,
)
from hbcore.model.replication import ExclusionResult, PromotionMode, ReplicaState
from tests.support.sim.cluster.drbd import SimReplica

if TYPE_CHECKING:
    from tests.support.sim.cluster.daemon import SimDaemon

COMMAND_NS = 20 * MS  # for one call of a DRBD tool
RENEWAL_NS = 2 * SECOND  # how often a waiting handler asks again


class SimDrbdDriver:
    """The DRBD driver of one daemon process. `reported` has the state last sent to the engine, by resource."""

    def __init__(self, daemon: SimDaemon) -> None:
        self.reported: dict[str, ReplicaState] = {}
        self._daemon = daemon
        self._machine = daemon.machine
        self._asked_ns: dict[str, int] = {}  # by the token of a handler
        self._pending: dict[int, RunOperation] = {}  # the operations without a result

    def poll(self, replica: SimReplica) -> None:
        """Report a changed state, and pass on the requests of waiting handlers and the answers to them."""
        machine = self._machine
        name = replica.volume.name
        if not machine.awake or machine.daemon_hung:
            return
        self._report(replica)
        for call in list(replica.handlers):
            if not self._daemon.alive:
                return
            found = replication.find_replica(self._daemon.engine.state, name)
            request = found[1].request if found is not None else None
            if replica.promoting and not self._is_starting(name):  # the promotion has timed out
                replica.finish_handler(call, ExclusionResult.REFUSED)
            elif request is not None and request.token == call.token and request.result is not None:
                replica.finish_handler(call, request.result)
            elif request is not None and request.token != call.token and request.result is None:
                continue  # handlers take turns
            elif machine.world.now - self._asked_ns.get(call.token, 0) >= RENEWAL_NS:
                self._asked_ns[call.token] = machine.world.now
                self._report(replica, ExclusionRequested(name, call.token))

    def _is_starting(self, name: str) -> bool:
        return any((run.operation, run.resource.drbd_resource) == ("start", name) for run in self._pending.values())

    def _report(self, replica: SimReplica, *events: Event) -> None:
        name = replica.volume.name
        state = replica.state
        if self.reported.get(name) != state:
            self.reported[name] = state
            events = (ReplicaChanged(name, state), *events)
        if events:
            self._daemon.send_events(*events)

    def _schedule(self, callback: Callable[[], None], delay_ns: int = COMMAND_NS) -> None:
        machine = self._machine
        machine.schedule_in_process(
            delay_ns,
            lambda: callback() if self._daemon.alive else None,
            is_blocked=lambda: machine.daemon_hung and self._daemon.alive,
        )

    def outdate(self, outdate: OutdateReplica) -> None:
        replica = self._machine.replicas[outdate.resource]

        def read_back() -> None:
            self.reported[outdate.resource] = replica.state
            self._daemon.send_events(OutdateFinished(outdate.resource, outdate.token, replica.state))

        def execute() -> None:
            replica.outdate()
            self._schedule(read_back)

        self._machine.schedule_in_kernel(COMMAND_NS, partial(replica.run_when_unlocked, execute))

    def run(self, run: RunOperation) -> None:
        """Run an operation of `drbddisk`."""
        replica = self._machine.replicas[run.resource.drbd_resource]
        self._pending[run.op] = run
        self._schedule(partial(self._finish, run, OperationOutcome.UNKNOWN), run.timeout_ns)
        action = {"start": self._start, "stop": self._stop, "status": self._read_status}[run.operation]
        self._schedule(partial(action, run, replica))

    def _finish(self, run: RunOperation, outcome: OperationOutcome) -> None:
        if self._pending.pop(run.op, None) is None:
            return
        self._report(self._machine.replicas[run.resource.drbd_resource], OperationFinished(run.op, outcome, "", MS))
        if outcome is OperationOutcome.NOT_READY:
            self._daemon.inspect_host()

    def _read_status(self, run: RunOperation, replica: SimReplica) -> None:
        outcome = OperationOutcome.RUNNING if replica.primary else OperationOutcome.STOPPED
        self._finish(run, OperationOutcome.UNKNOWN if replica.promoting else outcome)

    def _authorize(self, replica: SimReplica) -> PromotionMode | None:
        self._report(replica, Tick())
        state = self._daemon.engine.state
        return replication.authorize_promotion(state, replica.volume.name, self._machine.now)

    def _start(self, run: RunOperation, replica: SimReplica) -> None:
        mode = self._authorize(replica)
        if not self._daemon.alive:
            return
        if replica.primary or mode is None:
            self._finish(run, OperationOutcome.OK if replica.primary else OperationOutcome.NOT_READY)
            return

        def read_back() -> None:
            if not replica.primary:
                self._finish(run, OperationOutcome.FAILED if self._authorize(replica) else OperationOutcome.NOT_READY)
            elif not is_promotion_valid(mode, replica.state):
                self._machine.world.checker.count("DRBD promotions reverted")
                self._stop(run, replica, OperationOutcome.NOT_READY)
            else:
                self._finish(run, OperationOutcome.OK)

        force = mode is PromotionMode.FORCE
        replica.volume.stale_data_accepted |= force
        promote = partial(replica.promote, partial(self._schedule, read_back), force=force)
        self._machine.schedule_in_kernel(COMMAND_NS, partial(replica.run_when_unlocked, promote))

    def _stop(self, run: RunOperation, replica: SimReplica, success: OperationOutcome = OperationOutcome.OK) -> None:
        def demote() -> None:
            replica.demote()
            self._schedule(lambda: self._finish(run, OperationOutcome.FAILED if replica.primary else success))

        replica.run_when_unlocked(demote)
