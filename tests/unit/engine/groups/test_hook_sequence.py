"""The hooks that run on the simulated hosts, on every topology. The simulator also checks invariant K throughout."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.engine.groups.hooks import MAX_WAITING_EVENTS, GroupHooks
from hbcore.model.config import SECOND, AllFail, CheckDef, CheckKind, ClusterConfig, Hook, HookEvent
from hbcore.model.events import CheckChanged
from tests.support.engine.majority import DB, PROXY, MajoritySim, database_config, nodes_running
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.configs import with_hooks

every_topology = pytest.mark.parametrize(("nodes", "witnesses"), [(2, 0), (3, 1), (3, 0)])
# For the hooks of node1 and node2 alone, it makes no difference whether the third voter is a server.
both_modes = pytest.mark.parametrize(("nodes", "witnesses"), [(2, 0), (3, 1)])
GROUP = "mysqld0"


def start(nodes: int = 2, witnesses: int = 0) -> MajoritySim:
    """Return a cluster that runs the database on node1, with the hooks of its cold start forgotten."""
    sim = MajoritySim(with_hooks(database_config(nodes, witnesses=witnesses)))
    take_hooks(sim)
    return sim


def take_hooks(sim: MajoritySim) -> list[str]:
    """Return the commands that node1 and node2 have completed since the last call."""
    commands = [" ".join(sim.node(number).finished_hooks) for number in (1, 2)]
    for machine in sim.world.machines:
        machine.finished_hooks.clear()
    return commands


def command(sim: MajoritySim, verb: str, node: str = "", seconds: float = 1.5) -> None:
    assert sim.node(1).run_command(verb, node, GROUP) == ""
    sim.run(seconds)


def with_group(config: ClusterConfig, **changes: object) -> ClusterConfig:
    return replace(config, groups=(replace(config.groups[0], **changes),))


@every_topology
def test_cold_start_move_and_shutdown(nodes: int, witnesses: int) -> None:
    sim = MajoritySim(with_hooks(database_config(nodes, witnesses=witnesses)))
    if nodes == 3:
        assert sim.node(3).finished_hooks == ([] if witnesses else ["standby"])
    assert take_hooks(sim) == ["standby active", "standby"]
    command(sim, "group-move", "node2")
    assert take_hooks(sim) == ["standby", "active"]
    sim.node(2).hook_duration_ns = 2 * SECOND
    sim.node(2).request_shutdown()
    sim.run(1)
    assert (nodes_running(sim), sim.node(2).clean_exit) == (["node1"], None), "only the exit waits for the hook"
    sim.run(1.5)
    assert (take_hooks(sim), sim.node(2).clean_exit) == (["active", "stop"], True)


@both_modes
def test_restarts_and_adoption_run_no_hook(nodes: int, witnesses: int) -> None:
    sim = start(nodes, witnesses)
    command(sim, "group-restart", seconds=0.5)
    for machine in map(sim.node, (1, 2)):
        assert machine.hot_restart(machine.config) == ""
        sim.run(0.5)
        machine.kill_daemon()
        sim.run(0.7)
    sim.node(1).kill_hbcored()
    sim.node(1).start_hbcored()
    sim.run(2)
    assert (take_hooks(sim), nodes_running(sim), sim.checker.counts["group-stopped"]) == (["", ""], ["node1"], 0)


def test_hooks_that_a_reload_adds_wait_for_the_next_transition() -> None:
    sim = MajoritySim(database_config(2))
    for machine in sim.world.machines:
        assert machine.hot_restart(with_hooks(machine.config)) == ""
    sim.run(1)
    assert take_hooks(sim) == ["", ""]
    command(sim, "group-move", "node2")
    assert take_hooks(sim) == ["standby", "active"]


def test_hooks_that_are_added_during_a_restart_do_not_run() -> None:
    sim = MajoritySim(database_config(2))
    sim.node(1).agents[DB] = AgentBehavior(stop_ns=SECOND)
    command(sim, "group-restart", seconds=0.3)
    engine = sim.node(1).engine
    assert engine is not None
    group, hooks = engine.state.groups[GROUP], GroupHooks()
    for _ in range(200):
        hooks.follow(group.lifecycle, with_hooks(sim.node(1).config).groups[0].hooks, fault=False, leaving=False)
        sim.run(0.01)
    assert (hooks.state, hooks.waiting) == (HookEvent.ACTIVE, [])


@both_modes
def test_hook_that_a_daemon_crash_interrupts_runs_again(nodes: int, witnesses: int) -> None:
    sim = start(nodes, witnesses)
    sim.node(2).hook_duration_ns = 2 * SECOND
    command(sim, "group-move", "node2", 1)
    sim.node(2).kill_daemon()
    sim.run(3)
    assert (take_hooks(sim), sim.checker.counts["hooks-interrupted"]) == (["standby", "active"], 1)


@pytest.mark.system
@both_modes
def test_active_hook_is_killed_or_dropped_once_the_group_has_left(nodes: int, witnesses: int) -> None:
    sim = start(nodes, witnesses)
    for machine in sim.world.machines:
        machine.hook_duration_ns = 5 * SECOND
    for target in ("node2", "node1", "node2"):
        command(sim, "group-move", target)
        assert nodes_running(sim) == [target], "a slow hook must not delay a move"
    command(sim, "group-stop", seconds=7.5)
    assert take_hooks(sim) == ["standby standby", "standby standby"]


@every_topology
def test_failed_start_is_a_fault_until_it_is_cleared(nodes: int, witnesses: int) -> None:
    sim = start(nodes, witnesses)
    sim.node(2).agents[PROXY] = AgentBehavior(failing=frozenset({"start"}))
    command(sim, "group-move", "node2", 2.5)
    assert take_hooks(sim)[1] == "fault"
    command(sim, "cleanup", seconds=0.5)
    assert take_hooks(sim) == ["", "standby"]


def build_checked_config(all_fail: AllFail) -> ClusterConfig:
    checks = (CheckDef("web", CheckKind.RUN, "true"),)
    return with_group(with_hooks(database_config(2)), checks=checks, all_fail=all_fail)


@pytest.mark.parametrize(("all_fail", "event"), [(AllFail.KEEP, "standby"), (AllFail.STOP, "fault")])
def test_all_fail_selects_the_hook_of_an_owner_whose_check_fails(all_fail: AllFail, event: str) -> None:
    sim = MajoritySim(build_checked_config(all_fail))
    sim.run(4)
    take_hooks(sim)
    sim.node(1).send_event(CheckChanged(GROUP, "web", False))
    sim.run(8)
    assert take_hooks(sim) == [event, "active"]


def test_only_a_failed_check_is_a_fault_and_the_queue_is_bounded() -> None:
    sim = MajoritySim(build_checked_config(AllFail.STOP))
    sim.run(4)
    assert take_hooks(sim)[1] == "standby"
    for passing, expected in ((None, ""), (False, "fault"), (None, ""), (True, "standby")):
        sim.node(2).send_event(CheckChanged(GROUP, "web", passing))
        sim.run(0.1)
        assert take_hooks(sim)[1] == expected
    sim.node(2).hook_duration_ns = SECOND // 5
    for passing in (False, True) * 10:
        sim.node(2).send_event(CheckChanged(GROUP, "web", passing))
    sim.run(1.5)
    assert take_hooks(sim)[1].split() == ["fault", *["fault", "standby"] * (MAX_WAITING_EVENTS // 2)]


def test_failed_command_is_remembered_and_does_not_stop_the_next() -> None:
    hooks = (Hook(HookEvent.ACTIVE, "false"), Hook(HookEvent.ACTIVE, "second"))
    sim = MajoritySim(with_group(database_config(2), hooks=hooks))
    assert (take_hooks(sim), nodes_running(sim, DB)) == (["false second", ""], ["node1"])
    assert sim.node(1).hot_restart(sim.node(1).config) == ""
    sim.run(0.5)
    engine = sim.node(1).engine
    assert engine is not None
    before = engine.state.groups[GROUP].hooks.failed
    command(sim, "cleanup", seconds=0.1)
    assert (before, engine.state.groups[GROUP].hooks.failed) == ((HookEvent.ACTIVE,), ())


def test_shutdown_that_cannot_stop_the_group_is_a_fault() -> None:
    sim = start()
    sim.node(1).agents[PROXY] = AgentBehavior(failing=frozenset({"stop"}))
    sim.node(1).request_shutdown()
    sim.run(13)
    assert (take_hooks(sim)[0], sim.node(1).clean_exit) == ("fault", False)


def test_reload_that_removes_a_failed_hook_ends_its_warning() -> None:
    standby = Hook(HookEvent.STANDBY, "true")
    sim = MajoritySim(with_group(database_config(2), hooks=(Hook(HookEvent.ACTIVE, "false"), standby)))
    failed = []
    for config in (sim.node(1).config, with_group(database_config(2), hooks=(standby,))):
        assert sim.node(1).hot_restart(config) == ""
        sim.run(0.5)
        engine = sim.node(1).engine
        assert engine is not None
        failed.append(engine.state.groups[GROUP].hooks.failed)
    assert failed == [(HookEvent.ACTIVE,), ()]


@both_modes
def test_maintenance_runs_no_hook(nodes: int, witnesses: int) -> None:
    sim = start(nodes, witnesses)
    command(sim, "maintenance-on", seconds=1)
    command(sim, "maintenance-off", seconds=2)
    command(sim, "group-restart", seconds=0.3)  # refused unless the maintenance has ended
    assert take_hooks(sim) == ["", ""]


@every_topology
@pytest.mark.parametrize(("event", "failed_on"), [("active", 1), ("standby", 2)])
def test_failed_hook_is_cleared_from_another_node(nodes: int, witnesses: int, event: str, failed_on: int) -> None:
    sim = MajoritySim(with_group(database_config(nodes, witnesses=witnesses), hooks=(Hook(HookEvent(event), "false"),)))
    engine, other = sim.node(failed_on).engine, sim.node(nodes if failed_on == 1 else 1)
    assert engine is not None and engine.state.groups[GROUP].hooks.failed
    if other.engine is not None:
        other.engine.state.groups[GROUP].hooks.failed = ()  # its own hook has succeeded since
    assert other.run_command("cleanup", group=GROUP) == ""
    sim.run(0.3)
    assert not engine.state.groups[GROUP].hooks.failed
