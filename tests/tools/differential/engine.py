"""Run a case on real engines in the simulator. Only their effects are observed, never their state."""

from __future__ import annotations

from collections.abc import Sequence
from functools import partial

from hbcore.agents.exit_status import AgentClass, classify_exit, classify_status, is_hard_error
from hbcore.model import events
from hbcore.model.config import (
    MS,
    SECOND,
    Address,
    ClusterConfig,
    ConfigVersion,
    FenceDevice,
    GroupDef,
    LinkConfig,
    Media,
    Resource,
    ResourcePolicy,
    Timing,
)
from hbcore.model.effects import RunOperation
from hbcore.model.events import FenceFinished, OperationFinished, OperationOutcome
from tests.support.sim.cluster.daemon import SimDaemon
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.cluster.pulse import SimPulse
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.invariants.checker import InvariantChecker
from tests.support.sim.invariants.majority import MajorityChecker
from tests.support.sim.scenario import PING_NODE_IP, SERVICE_INTERFACE
from tests.tools.differential.cases import ADDRESS, NOTIFIER, SAYS_STOPPED, Case, Event, EventKind, Operation, Result
from tests.tools.differential.subject import Action, Machines, Subject

GROUP = "group"
AGENTS = {NOTIFIER: "heartbeat:MailTo", "fs": "heartbeat:ZFS"}  # the engine recognizes notifiers and storage
VIP = "192.168.100.100"
# Most of the CPU time goes into heartbeats, so they are rare.
TIMING = Timing(keepalive_ns=SECOND, warntime_ns=3 * SECOND, deadtime_ns=5 * SECOND, deadping_ns=5 * SECOND)
OPERATION_NS = 20 * MS
TIMEOUT_NS = SECOND
MONITOR_NS = 2 * SECOND
# The cluster counts as stable after one of these times without an action.
QUIET_S = 6  # if it is in good order: a few monitors
TROUBLED_QUIET_S = 20  # if it is not: longer than it takes to fence a node
OUTAGE_QUIET_S = 45  # if nothing runs: longer than a takeover without fencing, and than the ban after a third failure
STRAY_QUIET_S = 75  # after a change on a standby: longer than the interval of its probes
EXPIRY_S = 16  # with QUIET_S, the time between a failover and the next event, so that the ban has expired
MAX_ACTIONS = 60  # ends an endless recovery
_OUTCOMES_WITHOUT_EXIT = {
    Result.TIMEOUT: OperationOutcome.UNKNOWN,
    Result.HUNG_SHARE: OperationOutcome.REMOTE_UNRESPONSIVE,
    Result.MISSING_SCRIPT: OperationOutcome.NOT_INSTALLED,
}


class SimulatedHbcored(Subject):
    def __init__(self, case: Case) -> None:
        super().__init__(case)
        self._version = ConfigVersion(1)
        checker = MajorityChecker() if case.node_count > 2 else InvariantChecker()
        configs = (self._build_config(self.resources),) * case.node_count
        self.world = SimWorld(self._build_config(case.resources), checker, configs=configs)
        self.world.create_daemon = partial(_Daemon, self.machines)
        self._nodes = {machine.name: machine for machine in self.world.machines}
        self._event_kind: EventKind | None = None
        self._owner = case.nodes[0]
        self._has_moved = False

    def _build_config(self, resources: Sequence[str]) -> ClusterConfig:
        case = self.case
        return ClusterConfig(
            "differential",
            case.nodes,
            (LinkConfig(SERVICE_INTERFACE, Media.MCAST, SERVICE_INTERFACE, "225.100.0.1", 694),),
            (PING_NODE_IP,) if case.node_count == 2 else (),
            self._build_groups(resources),
            TIMING,
            auto_failback=False,
            fencing=tuple(FenceDevice(node, "fence_sim") for node in case.nodes if case.fencing),
            version=self._version,
        )

    def _build_groups(self, resources: Sequence[str]) -> tuple[GroupDef, ...]:
        case = self.case
        own = tuple(self._build_resource(name) for name in resources if name not in case.dependent)
        primary = GroupDef(GROUP, case.nodes, own, case.exclusive)
        if not case.dependent:
            return (primary,)
        others = tuple(self._build_resource(name) for name in resources if name in case.dependent)
        dependent = GroupDef("dependent", case.nodes, others, case.exclusive, runs_with=(GROUP,), starts_after=(GROUP,))
        return primary, dependent

    def _build_resource(self, name: str) -> Resource:
        if name == ADDRESS:
            return Resource(name, "address", "IPaddr", address=Address(VIP, 24, SERVICE_INTERFACE))
        timeout_ns = 2 * TIMEOUT_NS if name in self.long_timeouts else TIMEOUT_NS
        policy = ResourcePolicy(
            monitor_ns=MONITOR_NS,
            start_ns=timeout_ns,
            stop_ns=timeout_ns,
            status_ns=TIMEOUT_NS,
            settle_ns=TIMEOUT_NS,
            restarts=self.case.restarts,
            on_fail=self.case.on_fail,
        )
        args = (f"value={self.parameters[name]}",) if self.parameters[name] else ()
        return Resource(name, "ocf", AGENTS.get(name, f"test:{name}"), args, policy=policy)

    def set_status(self, node: str, resource: str, status: Result) -> None:
        super().set_status(node, resource, status)
        if resource == ADDRESS and status.is_running:
            self._nodes[node].kernel.addresses.add(VIP)
        elif resource == ADDRESS:
            self._nodes[node].remove_address(VIP)

    def boot(self) -> None:
        for machine in self.world.machines:
            machine.boot()
            machine.can_boot = False  # a fenced node stays off
        self.world.run(TIMING.deadtime_ns / SECOND)  # nobody votes before then

    def apply(self, event: Event, nodes: tuple[str, ...]) -> None:
        if self._has_moved:
            self.world.run(EXPIRY_S)
        self._event_kind = event.kind
        self._owner = nodes[0]
        super().apply(event, nodes)

    def settle(self) -> None:
        actions = self.machines.actions
        quiet_s = 0
        while quiet_s < self._get_quiet_limit_s() and len(actions) < MAX_ACTIONS:
            count = len(actions)
            self.world.run(1)
            quiet_s = quiet_s + 1 if len(actions) == count else 0
        self._has_moved = any(action.node != self._owner for action in actions)

    def _get_quiet_limit_s(self) -> int:
        actions = self.machines.actions
        owner = self.find_owner()
        active = {node for (node, _), status in self.machines.status.items() if status not in SAYS_STOPPED}
        if self._event_kind is EventKind.CHANGE and active - {self._owner} and not actions:
            return STRAY_QUIET_S
        if not active or (self.case.dependent and owner is None):
            return QUIET_S if self._event_kind is EventKind.STOP else OUTAGE_QUIET_S
        may_fence = actions[-1].result if actions else self._event_kind is EventKind.POWER_OFF
        return QUIET_S if active == {owner} and not may_fence else TROUBLED_QUIET_S

    def _run_command(self, verb: str, node: str = "", group: str = "") -> None:
        self._nodes[node or self.machines.powered[0]].run_command(verb, node, group)

    def begin_maintenance(self) -> None:
        self._run_command("maintenance-on", group=GROUP)
        self.world.run(2)

    def end_maintenance(self) -> None:
        self.world.run(1)
        self._run_command("maintenance-off", group=GROUP)

    def reconfigure(self) -> None:
        """Update the owner first, so that it must wait for the others to probe an added resource.

        Three nodes load the edit of a non-exclusive group at once. Otherwise, a failover could go to the last to load.
        """
        is_staggered = self.case.exclusive or self.case.node_count == 2
        self._version = ConfigVersion(self._version.number + 1)
        for node in sorted(self.machines.powered, key=lambda node: node != self._owner):
            self._nodes[node].load_config(self._build_config(self.resources))
            if is_staggered:
                self.world.run(1)

    def set_standby(self, node: str) -> None:
        self._run_command("standby", node)

    def power_off(self, node: str) -> None:
        self._nodes[node].power_off()

    def stop_group(self) -> None:
        self._run_command("group-stop", group=GROUP)


class _Daemon(SimDaemon):
    """A simulated daemon with the agents of a case.

    A start is recorded when it begins, and a stop or fencing when it ends, so that an overlap shows as a wrong order.
    """

    def __init__(self, machines: Machines, machine: SimMachine, pulse: SimPulse, *, resumed: bool) -> None:
        super().__init__(machine, pulse, resumed=resumed)
        self._machines = machines
        self._address_runs: dict[int, RunOperation] = {}

    def run_script(self, run: RunOperation, waited_ns: int = 0) -> None:
        action = self._run_agent(run)
        if action.result in _OUTCOMES_WITHOUT_EXIT:
            outcome = _OUTCOMES_WITHOUT_EXIT[action.result]
        elif action.operation is Operation.MONITOR:
            outcome = classify_status(AgentClass.OCF, action.result, "")
        else:
            outcome = classify_exit(action.result)
        duration_ns = run.timeout_ns if action.result is Result.TIMEOUT else OPERATION_NS
        if action.operation is Operation.START:
            self._machines.record(action)
        elif action.operation is Operation.STOP:
            self._schedule(duration_ns, partial(self._machines.record, action))
        finished = OperationFinished(run.op, outcome, "", duration_ns, is_hard_error(AgentClass.OCF, action.result))
        self._schedule(duration_ns, partial(self.send_events, finished))
        if outcome is OperationOutcome.NOT_INSTALLED:  # the engine awaits a new inspection, for which hbcored polls
            self._schedule(duration_ns, self.inspect_host)

    def _run_agent(self, run: RunOperation) -> Action:
        operation = Operation.MONITOR if run.operation == "status" else Operation(run.operation)
        result = self._machines.run_agent(operation, self.machine.name, run.resource.name)
        parameter = int(run.resource.parameters.get("value", 0))
        return Action(operation, self.machine.name, run.resource.name, result, parameter)

    def run_addresses(self, runs: Sequence[RunOperation]) -> None:
        self._address_runs |= {run.op: run for run in runs}
        super().run_addresses(runs)

    def send_events(self, *sent: events.Event) -> None:
        for event in sent:
            match event:
                case OperationFinished(op=op, outcome=OperationOutcome.OK) if op in self._address_runs:
                    self._machines.record(self._run_agent(self._address_runs[op]))
                case FenceFinished(node=node, error=""):
                    self._machines.power_off(node)
                    self._machines.record(Action(Operation.FENCE, node))
        super().send_events(*sent)
