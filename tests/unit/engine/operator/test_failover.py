"""Which commands take a group with manual failover from an absent home, and when. Every run checks invariant M."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.daemon.api.status import build_status
from hbcore.daemon.api.status_inputs import StatusInputs
from hbcore.engine import checkpoint
from hbcore.engine.engine import Engine
from hbcore.engine.operator import planner
from hbcore.engine.operator.postconditions import PendingCommand
from hbcore.engine.policy import home
from hbcore.model.commands import CONSENT_LEVEL, Command, CommandPlan, CommandVerb
from hbcore.model.config import MANUAL_TAKEOVER, MS, SECOND, Timing
from tests.support.daemon.incidents import check_incidents
from tests.support.engine.majority import MajoritySim, boot
from tests.support.engine.replicated import boot_replicated, replicated_config
from tests.support.engine.state_cache import cached_state
from tests.support.sim.configs import DEVICE, build_cluster, with_fence_devices, with_ping_node, with_takeover_delay

DB = "mysqld0"
MOVE = Command(CommandVerb.MOVE, "node2", DB)
TIMING = Timing(250 * MS, 600 * MS, SECOND, 2 * SECOND, SECOND)  # fewer heartbeats make a run cheaper
both_modes = pytest.mark.parametrize("nodes", [2, 3], ids=["pair", "witness"])


@cached_state
def start(nodes: int, has_devices: bool = True, delay_ns: int = MANUAL_TAKEOVER) -> MajoritySim:
    """Return a cluster whose database runs on node1."""
    config = with_ping_node(build_cluster(nodes, witnesses=nodes - 2, exclusive_groups=1))
    config = replace(with_takeover_delay(config, delay_ns), timing=TIMING)
    sim = MajoritySim(with_fence_devices(config) if has_devices else config)
    sim.run(2)
    assert sim.owners(DB) == ["node1"]
    return sim


def lose_home(sim: MajoritySim) -> MajoritySim:
    sim.node(1).can_boot = False
    sim.node(1).power_off()
    sim.run(3)
    return sim


def restore_home(sim: MajoritySim) -> None:
    sim.node(1).can_boot = True
    boot(sim, 1)
    sim.run(6)


def get_engine(sim: MajoritySim, number: int = 2) -> Engine:
    engine = sim.node(number).engine
    assert engine is not None
    return engine


def plan(sim: MajoritySim, command: Command, number: int = 2) -> CommandPlan:
    return get_engine(sim, number).plan(sim.node(number).now, command)


def get_home(sim: MajoritySim) -> str:
    state = get_engine(sim).state
    return home.find_home(state, state.groups[DB], sim.node(2).now)


def get_advice(sim: MajoritySim) -> str:
    return check_incidents(build_status(get_engine(sim), StatusInputs(), sim.node(2).now))[0].action.command


def move(sim: MajoritySim) -> None:
    assert sim.node(2).run_command("group-move", "node2", DB) == ""


def wait_for_result(sim: MajoritySim, limit_s: int) -> PendingCommand:
    """Return the record of the move once it has ended."""
    for _ in range(10 * limit_s):
        pending = next(item for item in get_engine(sim).pending_commands.values() if item.plan.command == MOVE)
        if pending.finished_ns:
            return pending
        sim.run(0.1)
    raise AssertionError(pending)


@both_modes
@pytest.mark.parametrize("is_confirmed_off", [False, True])
def test_no_other_command_replaces_an_absent_home(nodes: int, is_confirmed_off: bool) -> None:
    sim = lose_home(start(nodes))
    if is_confirmed_off:
        assert sim.node(2).run_command("fence", "node1") == ""
        sim.run(1)
    for command in (
        Command(CommandVerb.START, group=DB),
        Command(CommandVerb.RESTART, group=DB),
        Command(CommandVerb.TAKEOVER, "node2"),
        Command(CommandVerb.STANDBY, "node1"),
        replace(MOVE, node=""),
        replace(MOVE, duration_s=60),
    ):
        assert plan(sim, command).refused, command
    assert plan(sim, MOVE).level == CONSENT_LEVEL


@both_modes
def test_undo_does_not_replace_an_absent_home(nodes: int) -> None:
    sim = start(nodes)
    move(sim)
    sim.run(3)
    back = plan(sim, replace(MOVE, node="node1"))
    assert (back.level, back.fenced_home) == (2, ""), "a move between live nodes is a plain command"
    changes = planner.record_changes(get_engine(sim).state, back, sim.node(2).now)
    assert sim.node(2).run_command("group-move", "node1", DB) == ""
    sim.run(3)
    homes = tuple(change for change in changes if change.kind.name == "HOME")
    assert plan(sim, Command(CommandVerb.UNDO, restore=homes)).refused == ""
    lose_home(sim)
    assert plan(sim, Command(CommandVerb.UNDO, restore=homes)).refused == "needs-failover"


@both_modes
def test_repeated_start_waits_for_the_home(nodes: int) -> None:
    sim = start(nodes)
    assert sim.node(1).run_command("group-stop", "", DB) == ""
    sim.run(2)
    lose_home(sim)
    assert [sim.node(2).run_command("group-start", "", DB) for _ in range(2)] == ["", "needs-failover"]
    restore_home(sim)
    assert sim.owners(DB) == ["node1"]


@both_modes
def test_move_without_a_fence_device_needs_a_confirmation(nodes: int) -> None:
    sim = lose_home(start(nodes, False))
    assert plan(sim, MOVE).refused == "failover-needs-confirmation"
    assert get_advice(sim) == "hbctl fence confirm node1"
    assert sim.node(2).run_command("fence", "node1") == ""
    sim.run(1)
    assert (get_home(sim), get_advice(sim)) == ("node1", f"hbctl group move {DB} node2")
    move(sim)
    assert wait_for_result(sim, 5).done_ns


@both_modes
def test_home_that_has_left_is_not_fenced(nodes: int) -> None:
    sim = start(nodes)
    sim.node(1).request_shutdown()
    sim.run(2)
    assert (plan(sim, MOVE).level, plan(sim, MOVE).fenced_home) == (CONSENT_LEVEL, "")
    move(sim)
    assert wait_for_result(sim, 5).done_ns
    assert not sim.checker.counts["fenced"]


@both_modes
@pytest.mark.parametrize("fault", ["partition", "deaf"])
def test_home_that_still_runs_is_fenced_before_it_is_replaced(nodes: int, fault: str) -> None:
    sim = start(nodes)
    sim.node(1).can_boot = False
    if fault == "partition":
        sim.partition(1)
    else:
        sim.world.network.firewalled.add(sim.node(1).index)
    sim.run(8)
    assert sim.node(1).powered
    sim.world.power_off_delay_ns = 2 * SECOND
    move(sim)
    sim.run(1)
    assert get_home(sim) == "node1"
    assert plan(sim, MOVE).refused == "fence-in-progress"
    restored = checkpoint.decode(checkpoint.encode(get_engine(sim).checkpoint()))
    assert restored.state.deferred_commands == get_engine(sim).state.deferred_commands != {}
    assert wait_for_result(sim, 10).done_ns
    assert (sim.node(1).powered, sim.owners(DB)) == (False, ["node2"])


@both_modes
def test_failed_fencing_fails_the_move_and_keeps_the_home(nodes: int) -> None:
    sim = lose_home(start(nodes))
    sim.world.fence_devices_fail = True
    assert get_advice(sim) == f"hbctl group move {DB} node2"
    move(sim)
    assert [unmet.code for unmet in wait_for_result(sim, 3).unmet] == ["failover-fence-failed", "failover-abandoned"]
    assert get_advice(sim) == "hbctl fence confirm node1"
    sim.world.fence_devices_fail = False
    restore_home(sim)
    assert sim.owners(DB) == ["node1"]


@both_modes
@pytest.mark.parametrize("interruption", ["daemon", "stop"])
def test_move_that_is_interrupted_during_its_fencing_keeps_the_home(nodes: int, interruption: str) -> None:
    sim = lose_home(start(nodes))
    sim.world.power_off_delay_ns = 2 * SECOND
    move(sim)
    sim.run(1)
    if interruption == "daemon":
        sim.node(2).kill_daemon()
    else:
        assert sim.node(2).run_command("group-stop", "", DB) == ""
        assert wait_for_result(sim, 3).failed_ns
    sim.run(4)
    assert (get_home(sim), sim.owners(DB)) == ("node1", [])


@both_modes
def test_home_that_rejoins_before_the_device_has_answered_keeps_its_group(
    nodes: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    sim = lose_home(start(nodes))
    monkeypatch.setattr("tests.support.sim.cluster.fence_driver.VERIFICATION_NS", 8 * SECOND)
    move(sim)
    sim.run(1.5)
    restore_home(sim)
    assert [unmet.code for unmet in wait_for_result(sim, 20).unmet] == ["failover-home-returned", "failover-abandoned"]
    sim.run(5)
    assert sim.owners(DB) == ["node1"]


@both_modes
def test_home_that_returns_before_the_device_is_reached_is_not_powered_off(nodes: int) -> None:
    sim = lose_home(start(nodes))
    sim.world.fence_status_delays_ns["node1"] = 8 * SECOND
    move(sim)
    restore_home(sim)
    assert wait_for_result(sim, 1).failed_ns
    sim.run(6)
    assert (sim.owners(DB), sim.checker.counts["powered off by fencing"]) == (["node1"], 0)


def test_silent_server_that_only_keeps_the_home_waiting_is_still_fenced() -> None:
    config = replace(with_takeover_delay(build_cluster(3, exclusive_groups=1)), timing=TIMING)
    sim = MajoritySim(with_fence_devices(config))
    sim.run(2)
    for machine in sim.world.machines:
        machine.power_off()
    sim.node(3).can_boot = False
    boot(sim, 1, 2)
    sim.run(15)
    assert sim.owners(DB) == ["node1"]


def test_home_that_the_other_voters_reach_is_not_fenced() -> None:
    sim = start(3)
    sim.world.network.heartbeats_cut |= {(DEVICE, 0, 1), (DEVICE, 1, 0)}
    sim.run(4)
    assert plan(sim, MOVE).refused == "failover-home-not-lost"


@both_modes
def test_only_a_move_ends_the_delay_of_a_failover(nodes: int) -> None:
    sim = lose_home(start(nodes, True, 300 * SECOND))
    assert plan(sim, Command(CommandVerb.START, group=DB)).refused == "needs-failover"
    assert plan(sim, MOVE).level == CONSENT_LEVEL, "the owner is fenced"
    move(sim)
    assert wait_for_result(sim, 30).done_ns


def test_delayed_failover_from_a_host_that_answers_begins_with_node_fence() -> None:
    sim = start(2, True, 300 * SECOND)
    sim.node(1).can_boot = False
    sim.partition(1)
    sim.run(8)
    assert get_advice(sim) == "hbctl node fence node1"
    assert sim.node(2).run_command("fence", "node1", device=True) == ""
    sim.run(3)
    move(sim)
    assert wait_for_result(sim, 5).done_ns


@pytest.mark.parametrize(("protected", "verb"), [(True, "group-move"), (False, "drbd-promote")])
def test_drbd_group_gets_its_new_home_only_after_the_fencing(protected: bool, verb: str) -> None:
    sim = boot_replicated(replicated_config(takeover_delay_ns=MANUAL_TAKEOVER), protected=protected)
    sim.lose(1)
    sim.run(5)
    sim.world.fence_devices_fail = True
    assert sim.node(2).run_command(verb, "node2", DB) == ""
    sim.until(lambda: "failover-abandoned" in sim.codes(2), 3)
    assert home.find_home(sim.state(2), sim.group(2), sim.node(2).now) == "node1"
    sim.world.fence_devices_fail = False
    sim.run(0.5)
    assert sim.node(2).run_command(verb, "node2", DB) == ""
    sim.until(lambda: sim.writers() == [2], 15)
