"""A command succeeds only once it has taken effect."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.api.command_support import HBCORED, is_supported
from hbcore.cli import command_group, tree
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.operator.postconditions import POSTCONDITIONS, PendingCommand
from hbcore.model.commands import PREVIEW_ONLY, Command, CommandVerb
from hbcore.model.config import SECOND, FenceDevice
from hbcore.model.events import Actor, CommandReceived, FenceFinished, Tick
from hbcore.model.heartbeat import GroupRunState
from tests.support.engine.majority import MajoritySim, database_config
from tests.support.engine.plan_states import A, B, running_groups, sim_in_state, two_groups
from tests.support.engine.single_node import owner_node
from tests.support.paths import ROOT
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.configs import build_cluster, with_fence_devices

# Commands with --dry-run that change only the host, or need Pacemaker. Any other is in the table of postconditions.
HOST_ONLY = {"lb setup-real-server", *(f"system install {name}" for name in tree.list_children("system install"))}


def execute(machine: SimMachine, verb: str, node: str = "", group: str = "") -> PendingCommand:
    assert machine.engine is not None
    plan = machine.engine.plan(machine.now, Command(CommandVerb(verb), node, group))
    assert not plan.refused
    command_id = machine.now
    machine.send_event(CommandReceived(command_id, plan, Actor(0, name="root")))
    return machine.engine.pending_commands[command_id]


def result(command: PendingCommand) -> tuple[str, set[str]]:
    outcome = "done" if command.done_ns else "failed" if command.failed_ns else "pending"
    return outcome, {unmet.code for unmet in command.unmet if unmet.final or outcome == "pending"}


def test_every_engine_command_has_a_postcondition() -> None:
    assert set(POSTCONDITIONS) == set(CommandVerb) - set(PREVIEW_ONLY)


def test_every_state_changing_hbctl_command_has_a_documented_postcondition() -> None:
    section = (ROOT / "docs/reference/hbctl.md").read_text().partition("\n## Postconditions\n")[2].partition("\n## ")[0]
    first_column = " ".join(line.split("|")[1] for line in section.splitlines() if line.startswith("|"))
    changing = {
        path for path in tree.COMMANDS if any(p.name == "dry_run" for p in command_group.load_command(path).params)
    }
    changing -= {*HOST_ONLY, *tree.HIDDEN, *(path for path in changing if not is_supported(path, HBCORED))}
    assert "group move" in changing
    assert {name for name in changing if f"`{name}`" not in first_column} == set()


def test_command_is_pending_until_the_peer_has_received_it() -> None:
    sim = two_groups(preferred=A)
    sim.cut((0, 1))
    command = execute(sim.world.machines[0], "standby", B)
    sim.run(2)
    assert result(command) == ("pending", {"command-not-received"})
    sim.heal()
    sim.run(2)
    assert result(command) == ("done", set())


@pytest.mark.parametrize("asked", [0, 1], ids=["on the node", "on its peer"])
def test_standby_right_after_a_reload_waits_until_the_node_has_stopped_its_groups(asked: int) -> None:
    """The new daemon is still probing, so the plan may not know that the groups run there."""
    sim = two_groups(preferred=A)
    owner = sim.world.machines[0]
    sim.nodes[0].status_ns = SECOND
    assert owner.engine is not None and owner.hot_restart(owner.engine.state.config) == ""
    sim.run(0.6)
    assert {group.phase for group in owner.engine.state.groups.values()} == {GroupPhase.PROBING}
    command = execute(sim.world.machines[asked], "standby", A)
    for _ in range(5000):
        if command.finished_ns:
            break
        sim.run(0.002)
    assert result(command) == ("done", set())
    assert {group.lifecycle.run_state for group in owner.engine.state.groups.values()} == {GroupRunState.STOPPED}


def test_command_fails_if_it_cannot_be_saved() -> None:
    sim = two_groups(preferred=A)
    sim.world.machines[0].disk_full = True
    command = execute(sim.world.machines[0], "standby", B)
    sim.run(1)
    assert result(command) == ("failed", {"command-save-failed"})


def test_command_fails_if_a_later_one_reverts_it() -> None:
    sim = two_groups()
    command = execute(sim.world.machines[0], "group-stop", group="job")
    sim.run(0.001)
    execute(sim.world.machines[0], "group-start", group="job")
    sim.run(2)
    assert result(command) == ("failed", {"command-superseded"})


@pytest.mark.system
@pytest.mark.parametrize(("group", "runs_on"), [("web", 0), ("job", 1)])
def test_stop_is_pending_while_the_group_runs_on_an_unreachable_node(group: str, runs_on: int) -> None:
    sim = sim_in_state("heartbeats cut")
    command = execute(sim.world.machines[1 - runs_on], "group-stop", group=group)
    sim.run(3)
    assert group in running_groups(sim)[runs_on]
    assert result(command) == ("pending", {"stop-unconfirmed"})
    sim.heal()
    sim.run(3)
    assert group not in running_groups(sim)[runs_on]
    assert result(command) == ("done", set())


def test_stop_is_pending_if_the_unreachable_peer_takes_the_group_over() -> None:
    sim = sim_in_state("heartbeats cut")
    command = execute(sim.world.machines[0], "group-stop", group="web")
    sim.run(6)
    assert "web" in running_groups(sim)[1]
    assert result(command) == ("pending", {"stop-unconfirmed"})


def test_stop_without_quorum_is_pending() -> None:
    sim = MajoritySim(database_config())
    sim.partition(3)
    sim.run(2)
    command = execute(sim.node(3), "group-stop", group=sim.world.config.groups[0].name)
    sim.run(1)
    assert result(command) == ("pending", {"command-no-majority", "stop-unconfirmed"})
    sim.world.network.heal()
    sim.run(3)
    assert result(command) == ("done", set())


@pytest.mark.parametrize("exclusive", [True, False])
def test_cleanup_after_a_stop_by_hand_leaves_no_failure(exclusive: bool) -> None:
    sim = two_groups(exclusive=exclusive)
    sim.nodes[1].fails = {"stop cron"}
    sim.run(0.1)
    execute(sim.world.machines[0], "group-stop", group="job")
    sim.run(14)
    sim.nodes[1].fails = set()
    sim.world.machines[1].kill_services()
    command = execute(sim.world.machines[0], "cleanup", group="job")
    sim.run(3)
    engine = sim.world.machines[1].engine
    assert engine is not None and result(command) == ("done", set())
    assert {entry.failures for entry in engine.state.groups["job"].lifecycle.resources} == {0}


@pytest.mark.parametrize("asked", [0, 1], ids=["on the node", "on its peer"])
@pytest.mark.parametrize(("verb", "node", "group"), [("group-stop", "", "job"), ("standby", A, "")])
def test_command_fails_if_a_probe_and_its_stop_have_failed(asked: int, verb: str, node: str, group: str) -> None:
    sim = two_groups()
    standby = sim.world.machines[0]
    sim.nodes[0].fails = {"status cron", "stop cron"}
    assert standby.engine is not None and standby.hot_restart(standby.engine.state.config) == ""
    sim.run(14)
    lifecycle = standby.engine.state.groups["job"].lifecycle
    assert (lifecycle.phase, lifecycle.run_state) == (GroupPhase.BLOCKED, GroupRunState.UNKNOWN)
    command = execute(sim.world.machines[asked], verb, node, group)
    sim.run(3)
    assert result(command) == ("failed", {"stop-failed-on-node"})


def test_cleanup_fails_if_the_stop_fails_again() -> None:
    sim = two_groups()
    sim.nodes[1].fails = {"stop cron"}
    sim.run(0.1)
    for verb in ("group-stop", "cleanup"):
        command = execute(sim.world.machines[0], verb, group="job")
        sim.run(14)
        assert "job" in running_groups(sim)[1]
        assert result(command) == ("failed", {"stop-failed-on-node"}), verb


@pytest.mark.parametrize(
    ("failing", "expected"), [((0,), ("done", set())), ((0, 1), ("failed", {"start-failed-on-node"}))]
)
def test_start_succeeds_on_any_node(failing: tuple[int, ...], expected: tuple[str, set[str]]) -> None:
    sim = sim_in_state("web stopped")
    for number in failing:
        sim.nodes[number].fails = {"start httpd"}
    command = execute(sim.world.machines[0], "group-start", group="web")
    sim.run(3)
    assert result(command) == expected


def test_failure_does_not_blame_a_group_that_is_still_starting() -> None:
    sim = two_groups(preferred=A)
    sim.nodes[1].fails = {"start httpd"}
    sim.nodes[1].status_ns = SECOND
    command = execute(sim.world.machines[0], "standby", A)
    sim.run(5)
    assert [unmet.code for unmet in command.unmet] == ["start-failed-on-node"]


def test_cleanup_fails_if_the_planned_failback_fails() -> None:
    sim = sim_in_state("web fails on node1")
    command = execute(sim.world.machines[1], "cleanup", group="web")
    sim.run(8)
    assert "web" in running_groups(sim)[1]
    assert result(command) == ("failed", {"start-failed-on-node"})


@pytest.mark.parametrize(
    ("error", "expected"), [("", ("done", set())), ("no route to host", ("failed", {"fence-device-failed"}))]
)
def test_fence_of_an_idle_node_waits_for_the_device(error: str, expected: tuple[str, set[str]]) -> None:
    node = owner_node()
    state = node.engine.state
    state.config = replace(state.config, fencing=(FenceDevice(B, "fence_lab"),))
    plan = node.engine.plan(node.now, Command(CommandVerb.FENCE, B, device=True))
    node.engine.step(node.now, CommandReceived(1, plan, Actor(0)))
    command = node.engine.pending_commands[1]
    assert result(command) == ("pending", {"fence-pending"})
    node.engine.step(node.now, FenceFinished(B, state.peer.incarnation, error))
    for _ in range(20):
        node.now += state.lease.keepalive_ns
        state.pulse.mark_drained(node.now)
        node.engine.step(node.now, Tick())
    assert result(command) == expected


def test_fence_succeeds_if_the_node_reboots_within_the_deadtime() -> None:
    config = with_fence_devices(database_config(2))
    sim = MajoritySim(replace(config, timing=replace(config.timing, deadtime_ns=10 * SECOND, initdead_ns=20 * SECOND)))
    machine = sim.node(1)
    assert machine.engine is not None
    assert machine.run_command("fence", "node2", device=True) == ""
    sim.world.run(6)
    (command,) = machine.engine.pending_commands.values()
    assert result(command) == ("done", set())


def test_fence_succeeds_if_the_rebooted_node_starts_its_group_again() -> None:
    config = with_fence_devices(database_config(2))
    sim = MajoritySim(replace(config, timing=replace(config.timing, deadtime_ns=3 * SECOND)))
    sim.world.run(30)
    machine, group = sim.node(2), config.groups[0].name
    assert machine.engine is not None
    assert machine.run_command("fence", "node1", device=True) == ""
    (command,) = machine.engine.pending_commands.values()
    assert (group, "node2") in command.plan.expected
    sim.world.run(6)
    assert (sim.owners(group), result(command)) == (["node1"], ("done", set()))


def test_fence_does_not_await_a_rival_that_the_reboot_has_spared() -> None:
    config = with_fence_devices(build_cluster(3, 3, exclusive_groups=3))
    first, *others = (replace(group, failback=False) for group in config.groups)
    orders = (("node2", "node3", "node1"), ("node3", "node2", "node1"))
    rivals = [
        replace(group, prefer=order, prefers_apart=(first.name,)) for group, order in zip(others, orders, strict=True)
    ]
    groups = (replace(first, prefer=config.nodes), *rivals)
    sim = MajoritySim(replace(config, groups=groups, timing=replace(config.timing, deadtime_ns=3 * SECOND)))
    sim.world.run(30)
    machine = sim.node(2)
    assert machine.engine is not None
    assert machine.run_command("fence", "node1", device=True) == ""
    (command,) = machine.engine.pending_commands.values()
    assert len(command.plan.expected) == 2
    sim.world.run(10)
    assert (sim.owners(first.name), result(command)) == (["node1"], ("done", set()))


def test_online_does_not_wait_for_a_stopped_group() -> None:
    sim = sim_in_state("node1 in standby")
    assert not sim.command(1, "group-stop", "", "web").refused
    sim.run(1)
    command = execute(sim.world.machines[1], "online", A)
    sim.run(3)
    assert result(command) == ("done", set())
