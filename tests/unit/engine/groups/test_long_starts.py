"""A database that needs minutes to start, in its start operation or until its check passes.

The real engine and pulse run in the simulator. The tests judge by what runs on the hosts, by fencing and by alarms.
See docs/design/resources.md#long-starts.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.api.analysis.health import evaluate_health
from hbcore.api.schema.status import ClusterStatus
from hbcore.daemon.api.status import build_status
from hbcore.daemon.api.status_inputs import StatusInputs
from hbcore.engine.engine import Engine
from hbcore.model.config import SECOND, CheckDef, CheckKind, ResourcePolicy
from hbcore.model.effects import Effect, RunOperation
from hbcore.model.events import ShutdownRequested
from hbcore.model.timing import PROFILES
from tests.support.engine.majority import database_config
from tests.support.engine.state_cache import cached_state
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.configs import with_fence_devices, with_ping_node
from tests.support.sim.invariants.majority import MajorityChecker

GROUP = "mysqld0"
DB = (GROUP, "db")
CHECK = CheckDef("db", CheckKind.TCP, "127.0.0.1:3306")
POLICY = ResourcePolicy(start_ns=80 * SECOND, monitor_ns=2 * SECOND, kill_after_ns=30 * SECOND)

both_modes = pytest.mark.parametrize("nodes", [2, pytest.param(3, marks=pytest.mark.slow)])
both_stages = pytest.mark.parametrize("stage", ["operation", "check"])


class Recovery(MajorityChecker):
    """A cluster whose database is starting on node1: for 70 s in the "operation", or until its "check" is repaired.

    Attributes:
        stops: The node of each stop of the database.
    """

    def __init__(self, stage: str, nodes: int = 2, *, has_fencing: bool = True) -> None:
        super().__init__()
        self.stops: list[str] = []
        config = with_ping_node(replace(database_config(nodes, services=("db",)), timing=PROFILES["vm"]))
        address, database = config.groups[0].resources
        resources = (address, replace(database, policy=POLICY, check=CHECK))
        group = replace(config.groups[0], resources=resources, checks=(replace(CHECK, name="uplink"),))
        config = replace(config, groups=(group,))
        if has_fencing:
            config = with_fence_devices(config)
        self.owner, self.peer, *_ = SimWorld(config, self).machines
        if stage == "operation":
            self.owner.agents[DB] = AgentBehavior(start_ns=70 * SECOND)
        else:
            self.owner.failing_checks.add(CHECK.name)
        for machine in self.world.machines:
            machine.boot()
        self.run(12)

    def on_step(self, machine: SimMachine, engine: Engine, effects: list[Effect]) -> None:
        super().on_step(machine, engine, effects)
        for run in effects:
            if isinstance(run, RunOperation) and (run.resource.name, run.operation) == ("db", "stop"):
                self.stops.append(machine.name)

    def run(self, seconds: float) -> None:
        self.world.run(seconds)
        assert self.violations == []

    def set_check(self, check: CheckDef | None) -> None:
        (group,) = self.owner.config.groups
        address, database = group.resources
        group = replace(group, resources=(address, replace(database, check=check)))
        for machine in self.world.machines:
            assert machine.load_config(replace(machine.config, groups=(group,)))

    @property
    def hosts(self) -> list[str]:
        machines = self.world.machines
        return [one.name for one in machines if DB in one.kernel.services or DB in one.kernel.long_starts]

    @property
    def status(self) -> ClusterStatus:
        assert self.owner.engine is not None
        self.owner.engine.state.extend_steady_state(self.owner.now)
        return build_status(self.owner.engine, StatusInputs(), self.owner.now)

    @property
    def summary(self) -> tuple[str, set[str]]:
        """The group's state and the codes of its alarms."""
        status = self.status
        return status.groups[0].state, {alarm.code for alarm in status.alarms if alarm.subject == GROUP}


start_recovery = cached_state(Recovery)


@pytest.mark.system
@both_modes
@both_stages
def test_long_start_survives_restarts_and_raises_an_alarm_after_a_minute(stage: str, nodes: int) -> None:
    c = start_recovery(stage, nodes)
    assert c.owner.hot_restart(c.owner.config) == ""
    c.run(10)
    c.world.crash(c.owner, "daemon")
    c.run(30)
    assert c.summary == ("starting", set())
    c.run(16)
    assert c.summary == ("starting", {"alarm-start-slow"})
    c.owner.failing_checks.clear()
    c.run(10)
    assert c.summary == ("started", set())
    assert (c.hosts, c.stops, c.counts["powered off by fencing"]) == (["node1"], [], 0)


@both_modes
@both_stages
@pytest.mark.parametrize("is_resumed", [False, pytest.param(True, marks=pytest.mark.system)])
@pytest.mark.parametrize(("verb", "hosts"), [("group-stop", []), ("standby", ["node2"]), ("shutdown", ["node2"])])
def test_operator_interrupts_a_long_start(
    stage: str, nodes: int, is_resumed: bool, verb: str, hosts: list[str]
) -> None:
    c = start_recovery(stage, nodes)
    if is_resumed:
        assert c.owner.hot_restart(c.owner.config) == ""
        c.run(3)
    if verb == "shutdown":
        c.owner.send_event(ShutdownRequested())
    else:
        assert c.owner.run_command(verb, "node1", GROUP) == ""
    c.run(3)
    assert (c.hosts, c.stops) == (hosts, ["node1"])
    assert c.counts["start-failed"] == c.counts["powered off by fencing"] == 0


def test_loss_of_ownership_interrupts_a_long_start() -> None:
    c = start_recovery("operation", has_fencing=False)
    network = c.world.network
    network.interface_faults[c.owner.index, network.service_interface] = "silent"
    c.run(15)
    assert (c.hosts, c.stops) == ([], ["node1"])


def test_check_that_never_passes_fails_the_start_at_its_timeout() -> None:
    c = start_recovery("check")
    c.run(65)
    assert c.stops == []
    c.run(15)
    assert (c.hosts, c.counts["start-failed"]) == (["node2"], 1)


def test_service_that_exits_before_its_check_passes_fails_the_start() -> None:
    c = start_recovery("check")
    c.owner.kill_services()
    c.run(4)
    assert (c.hosts, c.counts["start-failed"]) == (["node2"], 1)


def test_first_passed_check_ends_the_allowance() -> None:
    c = start_recovery("check")
    c.owner.failing_checks.clear()
    c.run(5)
    c.owner.failing_checks.add(CHECK.name)
    c.run(5)
    assert (c.stops, c.counts["resource-failed"]) == (["node1"], 1)


def begin_own_recovery() -> Recovery:
    c = start_recovery("check")
    c.owner.failing_checks.clear()
    c.run(5)
    c.owner.is_recovering = True
    c.owner.failing_checks.add(CHECK.name)
    c.run(6)
    return c


def test_recovery_of_a_running_database_is_an_outage_without_a_restart() -> None:
    c = begin_own_recovery()
    assert c.owner.hot_restart(c.owner.config) == ""
    c.run(20)
    assert (c.summary, c.counts["resource-recovering"]) == (("starting", set()), 1)
    c.owner.failing_checks.clear()
    c.run(6)
    assert (c.summary, c.stops, c.counts["group-started"]) == (("started", set()), [], 2)


def test_database_that_exits_during_its_recovery_moves() -> None:
    c = begin_own_recovery()
    c.owner.kill_services()
    c.run(4)
    assert (c.hosts, c.counts["start-failed"]) == (["node2"], 1)


@pytest.mark.parametrize("has_failed", [True, False])
def test_only_the_stop_after_a_failure_is_limited_and_shows_its_remaining_time(has_failed: bool) -> None:
    c = start_recovery("check")
    c.owner.failing_checks.clear()
    c.run(5)
    c.owner.agents[DB] = AgentBehavior(hanging=frozenset({"stop"}))
    if has_failed:
        c.owner.failing_checks.add(CHECK.name)
    else:
        c.owner.send_event(ShutdownRequested())
    while not c.stops:
        c.run(0.5)
    c.run(10)
    shown = [reason.text for reason in c.status.groups[0].reasons if reason.code == "why-stop-kills"]
    assert shown == ["stopping db after a failure; it is killed in 20 s"] * has_failed
    c.run(42)
    assert c.counts["stop-failed"] == has_failed


@pytest.mark.parametrize("remedy", ["passes", "corrected", "removed"])
def test_start_is_logged_only_when_the_check_is_no_longer_awaited(remedy: str) -> None:
    """That event ends the outage whose duration is reported."""
    c = start_recovery("check")
    assert c.counts["group-started"] == 0
    if remedy == "passes":
        c.owner.failing_checks.clear()
    else:
        c.set_check(replace(CHECK, name="corrected") if remedy == "corrected" else None)
    c.run(6)
    assert (c.summary, c.counts["group-started"], c.stops) == (("started", set()), 1, [])


def test_mistyped_check_of_a_running_service_is_critical_until_it_is_removed() -> None:
    c = start_recovery("check")
    c.set_check(None)
    c.run(3)
    c.set_check(CHECK)
    c.run(6)
    assert (evaluate_health(c.status).state, c.stops) == ("critical", ["node1"])
    c.set_check(None)
    c.run(1)
    assert (evaluate_health(c.status).state, c.stops) == ("ok", ["node1"])
