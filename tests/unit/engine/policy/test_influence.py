"""A primary moves for a colocated group that cannot run on its node, and only if that can help."""

from __future__ import annotations

from typing import Any

import pytest
from msgspec.structs import replace

from hbcore.model.commands import Command, CommandPlan, CommandVerb
from hbcore.model.config import (
    MANUAL_TAKEOVER,
    SECOND,
    AllFail,
    CheckDef,
    CheckKind,
    GroupDef,
    Resource,
    ResourcePolicy,
)
from hbcore.model.timing import PROFILES
from tests.support.engine.state_cache import cached_state
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.configs import build_cluster, with_fence_devices
from tests.support.sim.invariants.majority import MajorityChecker
from tests.support.sim.placement_cases import get_engine

DB, APP = "httpd0", "httpd1"
THIRD = "httpd2"
FAILURE_TIMEOUT_S = 40
FAILS_TO_START = AgentBehavior(failing=frozenset({"start"}))
KEEPS_DYING = AgentBehavior(lifetime_ns=3 * SECOND)
every_failure = pytest.mark.parametrize("behavior", [FAILS_TO_START, KEEPS_DYING], ids=["start", "monitor"])


class ColocatedGroups:
    """Two exclusive groups that run on node1, and fail back to it. APP runs with DB.

    `options` changes fields of `GroupDef`, by group name. An entry for THIRD adds that group.
    """

    def __init__(
        self, nodes: int, witnesses: int, options: dict[str, dict[str, Any]] | None = None, *, fencing: bool = False
    ) -> None:
        options = options or {}
        config = build_cluster(nodes, 3 if THIRD in options else 2, witnesses)
        if fencing:
            config = with_fence_devices(config)
        policy = ResourcePolicy(restarts=1, monitor_ns=SECOND, failure_timeout_ns=FAILURE_TIMEOUT_S * SECOND)
        groups = []
        for group in config.groups:
            resources = (group.resources[0], Resource(group.name, "script", group.name, policy=policy))
            runs_with = (DB,) if group.name == APP else ()
            definition = GroupDef(group.name, group.prefer, resources, True, failback=True, runs_with=runs_with)
            groups.append(replace(definition, **options.get(group.name, {})))
        self.servers = config.resource_nodes
        self.checker = MajorityChecker()
        self.world = SimWorld(replace(config, groups=tuple(groups), timing=PROFILES["wan"]), self.checker)
        self.nodes = {machine.name: machine for machine in self.world.machines}
        self.visited: list[str] = []  # the node of each start of DB
        for machine in self.world.machines:
            machine.boot()
        assert self.run(15) == ("node1", "node1")

    def locate(self, group: str) -> str:
        return "+".join(name for name, machine in self.nodes.items() if (group, group) in machine.kernel.services)

    def run(self, seconds: float) -> tuple[str, str]:
        """Advance the simulation, and return the nodes of DB and APP."""
        for _ in range(round(seconds * 100)):
            before = self.locate(DB)
            self.world.run(0.01)
            if self.locate(DB) not in ("", before):
                self.visited.append(self.locate(DB))
        assert self.checker.violations == []
        return self.locate(DB), self.locate(APP)

    def set_behavior(self, behavior: AgentBehavior, *nodes: str, group: str = APP) -> None:
        """Change the group's agent on the nodes, and kill its service there."""
        for node in nodes:
            self.nodes[node].agents[group, group] = behavior
            self.nodes[node].kernel.services.discard((group, group))

    def set_problem(self, node: str, problem: str) -> None:
        self.nodes[node].host_problems[APP] = problem
        daemon = self.nodes[node].daemon
        assert daemon is not None
        daemon.inspect_host()

    def command(self, verb: str, group: str, node: str = "") -> None:
        assert self.nodes["node2"].run_command(verb, node, group) == ""

    def plan(self, command: Command) -> CommandPlan:
        """Return the plan, on whose outcome all servers must agree."""
        plans = [get_engine(self.nodes[node]).plan(self.nodes[node].now, command) for node in self.servers]
        assert len({(plan.refused, frozenset(plan.expected)) for plan in plans}) == 1
        return plans[0]


@cached_state
def boot_groups(nodes: int, witnesses: int) -> ColocatedGroups:
    return ColocatedGroups(nodes, witnesses)


@pytest.fixture(
    params=[(2, 0), pytest.param((3, 1), marks=pytest.mark.slow), pytest.param((3, 0), marks=pytest.mark.slow)],
    ids=["pair", "witness", "three"],
)
def sim(request: pytest.FixtureRequest) -> ColocatedGroups:
    return boot_groups(*request.param)


@pytest.mark.system
@every_failure
def test_primary_avoids_the_node_until_the_failure_expires(sim: ColocatedGroups, behavior: AgentBehavior) -> None:
    sim.set_behavior(behavior, "node1")
    assert sim.run(FAILURE_TIMEOUT_S - 5) == ("node2", "node2")
    sim.set_behavior(AgentBehavior(), "node1")
    assert sim.run(30) == ("node1", "node1")
    assert sim.visited == ["node1", "node2", "node1"]


@pytest.mark.system
@every_failure
def test_dependent_that_fails_everywhere_tries_each_node_once(sim: ColocatedGroups, behavior: AgentBehavior) -> None:
    sim.set_behavior(behavior, *sim.servers)
    sim.run(FAILURE_TIMEOUT_S)
    sim.nodes["node1"].power_off()
    sim.nodes["node1"].boot()
    assert sim.run(2 * FAILURE_TIMEOUT_S)[0] == sim.servers[-1]
    assert sim.visited == list(sim.servers)
    sim.set_behavior(AgentBehavior(), "node1")
    sim.command("cleanup", APP)
    assert sim.run(25) == ("node1", "node1")


@pytest.mark.system
def test_pinned_primary_moves_and_returns_after_a_cleanup(sim: ColocatedGroups) -> None:
    sim.command("group-move", DB, "node2")
    sim.run(15)
    sim.set_behavior(FAILS_TO_START, "node2")
    assert sim.run(20) == ("node1", "node1")
    sim.set_behavior(AgentBehavior(), "node2")
    assert sim.plan(Command(CommandVerb.CLEANUP, group=APP)).expected == ((DB, "node2"), (APP, "node2"))
    sim.command("cleanup", APP)
    assert sim.run(10) == ("node2", "node2")


def test_operator_moves_the_primary_back_once_the_backoff_has_ended(sim: ColocatedGroups) -> None:
    sim.set_behavior(FAILS_TO_START, "node1")
    sim.run(8)
    assert dict(sim.plan(Command(CommandVerb.MOVE, "node1", DB)).refused_args)["reason"] == "dependent-cannot-run"
    sim.set_behavior(AgentBehavior(), "node1")
    sim.run(10)
    sim.command("group-move", DB, "node1")
    assert sim.run(10) == ("node1", "node1")
    assert sim.visited == ["node1", "node2", "node1"]


def test_stopped_dependent_moves_its_primary_only_when_it_is_started(sim: ColocatedGroups) -> None:
    sim.command("group-stop", APP)
    sim.set_problem("node1", "script-missing-here")
    assert sim.run(20) == ("node1", "")
    assert dict(sim.plan(Command(CommandVerb.START, group=APP)).expected) == {DB: "node2", APP: "node2"}
    sim.command("group-start", APP)
    assert sim.run(30) == ("node2", "node2")
    assert sim.visited == ["node1", "node2"]


def test_fault_moves_the_primary_only_after_the_grace_period(sim: ColocatedGroups) -> None:
    sim.set_problem("node1", "sbd-stopped")
    sim.run(3)
    sim.set_problem("node1", "script-missing-here")  # it does not affect a running group
    sim.run(20)
    assert sim.visited == ["node1"]
    sim.set_problem("node1", "sbd-stopped")
    assert sim.run(30) == ("node2", "node2")
    assert sim.visited == ["node1", "node2"]


@pytest.mark.system
@pytest.mark.parametrize("group", [DB, APP])
def test_nothing_moves_during_maintenance(sim: ColocatedGroups, group: str) -> None:
    sim.command("maintenance-on", group)
    sim.run(5)
    sim.set_behavior(FAILS_TO_START, "node1")
    sim.set_problem("node1", "script-missing-here")
    assert sim.run(25) == ("node1", "")
    sim.command("maintenance-off", group)
    assert sim.run(25) == ("node2", "node2")


def test_maintenance_of_the_dependent_causes_no_failback(sim: ColocatedGroups) -> None:
    sim.set_behavior(FAILS_TO_START, "node1")
    sim.run(20)
    sim.command("maintenance-on", APP)
    assert sim.run(15) == ("node2", "node2")
    assert sim.visited == ["node1", "node2"]


@pytest.mark.system
def test_failover_skips_a_node_that_cannot_run_the_dependent() -> None:
    sim = ColocatedGroups(3, 0)
    sim.set_problem("node2", "script-missing-here")
    sim.run(2)
    assert dict(sim.plan(Command(CommandVerb.STANDBY, "node1")).expected) == {DB: "node3", APP: "node3"}
    sim.command("standby", "", "node1")
    assert sim.run(15) == ("node3", "node3")
    assert sim.visited == ["node1", "node3"]


@pytest.mark.system
@pytest.mark.parametrize("nodes", [2, pytest.param(3, marks=pytest.mark.slow)])
def test_failed_stop_of_a_dependent_ends_in_fencing(nodes: int) -> None:
    sim = ColocatedGroups(nodes, 0, fencing=True)
    sim.set_behavior(AgentBehavior(failing=frozenset({"start", "stop"})), "node1")
    assert sim.run(40) == ("node2", "node2")


@pytest.mark.system
def test_failed_stop_of_a_dependent_spares_a_primary_with_manual_failover() -> None:
    sim = ColocatedGroups(2, 0, {DB: {"takeover_delay_ns": MANUAL_TAKEOVER}}, fencing=True)
    sim.set_behavior(AgentBehavior(failing=frozenset({"start", "stop"})), "node1")
    assert sim.run(30) == ("node1", "")
    assert sim.visited == ["node1"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("exclusive", "fencing", "expected"),
    [(False, False, ("node2", "node2")), (True, True, ("node2", "node2")), (True, False, ("node1", ""))],
)
def test_lost_agent_moves_the_primary_if_the_dependent_can_follow(
    exclusive: bool, fencing: bool, expected: tuple[str, str]
) -> None:
    sim = ColocatedGroups(2, 0, {APP: {"exclusive": exclusive}}, fencing=fencing)
    sim.set_behavior(AgentBehavior(is_missing=True), "node1")
    sim.set_problem("node1", "script-missing-here")
    assert sim.run(55) == ("node1", "")
    assert sim.run(55) == expected


@pytest.mark.system
def test_dependents_that_fail_on_different_nodes_do_not_take_turns() -> None:
    sim = ColocatedGroups(2, 0, {THIRD: {"runs_with": (DB,)}})
    sim.set_behavior(FAILS_TO_START, "node1")
    sim.set_behavior(FAILS_TO_START, "node2", group=THIRD)
    sim.run(2 * FAILURE_TIMEOUT_S)
    assert sim.visited == ["node1", "node2"]


@pytest.mark.system
def test_chain_returns_to_the_node_that_runs_most_of_it() -> None:
    sim = ColocatedGroups(2, 0, {THIRD: {"runs_with": (APP,)}})
    sim.set_behavior(FAILS_TO_START, "node1", group=THIRD)
    sim.set_behavior(FAILS_TO_START, "node2")
    assert sim.run(2 * FAILURE_TIMEOUT_S) == ("node1", "node1")
    assert sim.visited == ["node1", "node2", "node1"]


@pytest.mark.system
def test_failback_waits_for_the_mandatory_check_of_a_dependent() -> None:
    check = CheckDef("backend", CheckKind.TCP, "192.0.2.1:80")
    sim = ColocatedGroups(2, 0, {APP: {"checks": (check,), "all_fail": AllFail.STOP}})
    node = sim.nodes["node1"]
    node.failing_checks.add(check.name)
    assert sim.run(30) == ("node2", "node2")
    node.checker_down = True
    node.kill_daemon()
    assert sim.run(45) == ("node2", "node2")
