"""A group that is limited to some nodes (docs/reference/changes.md). The real engine and pulse run in the simulator."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.engine.groups.blockers import Blocker
from hbcore.engine.policy import admission, moves
from hbcore.engine.policy.reconfiguration import find_proposal_refusal
from hbcore.engine.state import EngineState
from hbcore.model.commands import Command, CommandVerb
from hbcore.model.config import MANUAL_TAKEOVER, SECOND, ClusterConfig, ConfigVersion
from hbcore.model.group_identity import DROPS_HOME, DROPS_REPLICA, find_edit_conflict
from hbcore.model.omission import derive_omissions
from tests.sim.scenarios.edits import ADDRESSES, SERVICES, build_group
from tests.sim.scenarios.shapes import with_group_nodes
from tests.support.engine.state_cache import cached_state
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.configs import SLOW_TIMING, build_cluster, with_ping_node
from tests.support.sim.invariants.majority import MajorityChecker
from tests.support.sim.scenario import with_drbd

GROUP, DATABASE = "ip0", ("ip0", "db::a")


class Cluster(MajorityChecker):
    """Three servers without fencing, and one database. Its nodes are written as digits, the preferred one first."""

    def __init__(self, nodes: str, takeover_delay_ns: int = 0) -> None:
        super().__init__()
        self.takeover_delay_ns = takeover_delay_ns
        self.config = replace(with_ping_node(build_cluster(3)), auto_failback=False, timing=SLOW_TIMING)
        self.config = self.build(nodes)
        self.first, self.second, self.third = SimWorld(self.config, self).machines
        if "3" not in nodes:
            self.third.missing_agents = {"db"}
        for machine in self.world.machines:
            machine.boot()
        assert self.run(12) == nodes[0]

    def build(self, nodes: str) -> ClusterConfig:
        group = build_group(tuple(f"node{digit}" for digit in nodes), ADDRESSES[0], SERVICES["db"][0])
        group = replace(group, takeover_delay_ns=self.takeover_delay_ns)
        version = ConfigVersion(self.config.version.number + 1)
        return with_group_nodes(replace(self.config, groups=(group,), version=version, overrides=()))

    def run(self, seconds: float) -> str:
        """Advance the simulation, and return the digits of the nodes that run the database."""
        self.world.run(seconds)
        assert self.violations == []
        return "".join(machine.name[-1] for machine in self.world.machines if DATABASE in machine.kernel.services)

    def find_refusal(self, nodes: str, *, is_preview: bool = False) -> str:
        groups = self.build(nodes).groups
        refusal = admission.find_refusal(get_state(self.first), groups, self.first.now, is_preview=is_preview)
        return refusal.code if refusal else ""

    def omit(self, nodes: str) -> None:
        new = self.build(nodes)
        omissions = derive_omissions(new.version, moves.list_concerned(get_state(self.first), new.groups), ())
        self.load(replace(new, groups=self.config.groups, overrides=omissions))

    def commit(self, nodes: str) -> None:
        assert self.find_refusal(nodes) == ""
        self.load(self.build(nodes))

    def load(self, config: ClusterConfig) -> None:
        self.config = config
        for machine in self.world.machines:
            machine.load_config(config)


boot_cluster = cached_state(Cluster)


def get_state(machine: SimMachine) -> EngineState:
    assert machine.engine is not None
    machine.engine.state.extend_steady_state(machine.now)
    return machine.engine.state


def test_excluded_node_needs_no_agent_and_is_no_target() -> None:
    c = boot_cluster("12")
    for machine in (c.first, c.third):
        assert machine.engine is not None
        plan = machine.engine.plan(machine.now, Command(CommandVerb.MOVE, "node3", GROUP))
        assert (plan.refused, dict(plan.refused_args)["reason"]) == ("cannot-move", Blocker.EXCLUDED)
    assert c.third.run_command(CommandVerb.STANDBY, "node1") == ""
    assert c.run(8) == "2"
    assert c.third.run_command(CommandVerb.STANDBY, "node2") != ""


def test_maintenance_ends_although_the_excluded_node_cannot_probe() -> None:
    c = boot_cluster("12")
    for verb in (CommandVerb.MAINTENANCE_ON, CommandVerb.MAINTENANCE_OFF):
        assert c.third.run_command(verb, group=GROUP) == ""
        assert c.run(8) == "1"
        is_frozen = verb is CommandVerb.MAINTENANCE_ON
        assert {get_state(machine).groups[GROUP].frozen for machine in c.world.machines} == {is_frozen}
        assert c.find_refusal("123") == ("group-in-maintenance" if is_frozen else "")


def test_node_is_dropped_only_once_the_group_has_stopped_there_and_cannot_start() -> None:
    c = boot_cluster("312")
    c.third.agents[DATABASE] = AgentBehavior(stop_ns=6 * SECOND)
    assert c.find_refusal("12") == "change-not-omitted"
    c.omit("12")
    assert (c.run(3), c.find_refusal("12")) == ("3", admission.STOPPING)
    assert c.run(8) == ""
    c.commit("12")
    c.third.missing_agents = {"db"}
    assert c.run(15) == "1"
    assert not get_state(c.first).pinned_node(GROUP)


def test_node_with_a_failed_stop_is_not_dropped() -> None:
    c = boot_cluster("312")
    c.third.agents[DATABASE] = AgentBehavior(failing=frozenset({"stop"}))
    c.omit("12")
    assert (c.run(30), c.find_refusal("12")) == ("3", "change-group-blocked")


def test_node_whose_probe_fails_is_not_dropped() -> None:
    c = boot_cluster("123")
    c.third.agents[DATABASE] = AgentBehavior(failing=frozenset({"status", "stop"}))
    c.third.kill_daemon()
    c.run(40)
    c.first.run_command(CommandVerb.STOP, group=GROUP)
    c.run(3)
    assert c.find_refusal("12", is_preview=True) == admission.NOT_STOPPED
    c.omit("12")
    c.run(3)
    assert c.find_refusal("12") == admission.STOPPING


def test_absent_node_is_dropped_only_with_proof() -> None:
    c = boot_cluster("312")
    c.third.can_boot = False
    c.world.crash(c.third, "power")
    c.run(15)
    assert c.find_refusal("12", is_preview=True) == admission.NODE_UNREACHABLE
    assert c.first.run_command(CommandVerb.FENCE, "node3") == ""
    c.run(8)
    assert c.find_refusal("12", is_preview=True) == ""


def test_node_does_not_drop_itself_by_a_local_change_while_it_runs_the_group() -> None:
    c = boot_cluster("312")
    refusal = find_proposal_refusal(get_state(c.third), c.build("12"), c.third.now)
    assert refusal == admission.Refusal(admission.NOT_STOPPED, {"group": GROUP, "node": "node3"})


@pytest.mark.parametrize("is_restart", [False, True])
def test_node_that_is_dropped_without_admission_stops_before_another_starts(is_restart: bool) -> None:
    c = boot_cluster("312")
    c.third.agents[DATABASE] = AgentBehavior(stop_ns=8 * SECOND)
    c.load(c.build("12"))
    if is_restart:
        c.third.kill_daemon()
    assert c.run(7) == "3"
    assert c.run(20) == "1"


def test_joining_node_is_probed_before_the_group_starts_anywhere() -> None:
    c = boot_cluster("12")
    c.first.run_command(CommandVerb.STOP, group=GROUP)
    c.run(4)
    c.third.missing_agents.clear()
    c.third.agents[DATABASE] = AgentBehavior(status_ns=6 * SECOND)
    c.third.kernel.services.add(DATABASE)
    c.commit("123")
    c.first.run_command(CommandVerb.START, group=GROUP)
    assert c.run(5) == "3"
    assert len(c.run(30)) == 1


def test_joining_node_restarts_nothing_and_can_take_over() -> None:
    c = boot_cluster("12")
    c.third.missing_agents.clear()
    c.commit("132")
    assert {c.run(0.1) for _ in range(40)} == {"1"}
    c.first.request_shutdown()
    assert c.run(10) == "3"


def test_excluded_node_accepts_no_confirmation_while_the_owner_answers() -> None:
    c = boot_cluster("12")
    c.first.kill_hbcored()
    c.run(15)
    assert c.third.run_command(CommandVerb.FENCE, "node1") == "fence-excluded-unprobed"
    c.first.can_boot = False
    c.world.crash(c.first, "power")
    c.run(8)
    assert c.third.run_command(CommandVerb.FENCE, "node1") == ""
    assert c.run(10) == "2"


def test_home_is_not_dropped() -> None:
    c = boot_cluster("312", MANUAL_TAKEOVER)
    assert (c.find_refusal("12", is_preview=True), c.find_refusal("32", is_preview=True)) == (DROPS_HOME, "")


def test_replica_is_not_dropped() -> None:
    c = boot_cluster("12")
    old, new = ([with_drbd(c.build(nodes).groups[0], "r0")] for nodes in ("12", "13"))
    assert find_edit_conflict(old, new, ()) == (DROPS_REPLICA, {"group": GROUP, "node": "node2"})
