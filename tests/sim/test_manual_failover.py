"""Manual and delayed failover through blackouts. Every run also checks invariant M."""

from __future__ import annotations

from itertools import permutations

import pytest
from msgspec.structs import replace

from hbcore.engine.controller import find_obstacle
from hbcore.engine.groups.blockers import Obstacle
from hbcore.model.commands import Command, CommandVerb
from hbcore.model.config import MANUAL_TAKEOVER, MS, SECOND
from hbcore.model.heartbeat import MAX_OVERRIDES
from hbcore.model.override import HomeOverride, StopOverride, Tombstone
from tests.sim.scenarios import random_cluster
from tests.support.engine.majority import DB, MajoritySim, boot
from tests.support.engine.state_cache import cached_state
from tests.support.sim import faults
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.configs import DEVICE, build_cluster, with_fence_devices, with_ping_node, with_takeover_delay
from tests.support.sim.fault_spec import FaultSpec
from tests.support.sim.majority_scenario import run_majority_plan

WEB = "httpd0"
DATABASE = "mysqld0"
FAILS_TO_START = AgentBehavior(failing=frozenset({"start"}))
TOPOLOGIES = {"pair": (2, 0), "witness": (3, 1), "three": (3, 0)}  # nodes, and witnesses among them
BOOT_ORDERS = [(name, order) for name, (nodes, _) in TOPOLOGIES.items() for order in permutations(range(1, nodes + 1))]


@cached_state
def start_on_node2(topology: str, group: str, delay_ns: int) -> MajoritySim:
    """Return a cluster with fencing in which node2 runs the group, although node1 is preferred."""
    nodes, witnesses = TOPOLOGIES[topology]
    config = build_cluster(nodes, witnesses=witnesses, exclusive_groups=int(group == DATABASE))
    config = replace(config, groups=(replace(config.groups[0], failback=False),))
    sim = MajoritySim(with_takeover_delay(with_fence_devices(with_ping_node(config)), delay_ns))
    for verb in ("standby", "online"):
        assert sim.node(1).run_command(verb, "node1") == ""
        sim.run(1.5)
    assert sim.owners(group) == ["node2"]
    return sim


def black_out(sim: MajoritySim) -> None:
    for machine in sim.world.machines:
        machine.power_off()
    sim.run(1)


def add_overrides(sim: MajoritySim) -> None:
    """Give all nodes so many overrides that the replication of a change takes up to 20 heartbeats."""
    for machine in sim.world.machines:
        assert machine.engine is not None
        machine.engine.state.overrides.merge(
            Tombstone(f"old{n}", StopOverride.get_tag(), version=1) for n in range(20 * MAX_OVERRIDES)
        )
    sim.run(0.5)


@pytest.mark.parametrize(
    ("group", "interval_s"),
    [
        pytest.param(DATABASE, 1, marks=pytest.mark.system),
        pytest.param(WEB, 2, marks=pytest.mark.slow),
        *(pytest.param(group, gap_s, marks=pytest.mark.slow) for group in (WEB, DATABASE) for gap_s in (0.01, 30)),
    ],
)
@pytest.mark.parametrize(("topology", "order"), BOOT_ORDERS, ids=str)
def test_group_returns_to_its_owner_in_any_boot_order(
    topology: str, order: tuple[int, ...], group: str, interval_s: float
) -> None:
    sim = start_on_node2(topology, group, MANUAL_TAKEOVER)
    black_out(sim)
    for number in order:
        if not sim.node(number).powered:  # fencing may have powered it on
            sim.node(number).boot()
        sim.run(interval_s)
    sim.run(2)
    assert sim.owners(group) == ["node2"]


@pytest.mark.slow
@pytest.mark.parametrize("group", [WEB, DATABASE])
@pytest.mark.parametrize("topology", ["witness", "three"])
def test_group_of_a_missing_owner_waits_for_a_command(topology: str, group: str) -> None:
    sim = start_on_node2(topology, group, MANUAL_TAKEOVER)
    black_out(sim)
    sim.node(2).can_boot = False
    boot(sim, 1, 3)
    sim.run(25)
    assert sim.owners(group) == []
    assert sim.node(1).run_command("group-move", "node1", group) == ""
    sim.run(5)
    assert sim.owners(group) == ["node1"]


@pytest.mark.system
@pytest.mark.parametrize("group", [WEB, DATABASE])
@pytest.mark.parametrize("topology", ["pair", pytest.param("witness", marks=pytest.mark.slow)])
def test_preview_of_a_takeover_announces_its_fencing(topology: str, group: str) -> None:
    sim = start_on_node2(topology, group, MANUAL_TAKEOVER)
    sim.node(2).power_off()
    sim.run(2)
    survivor = sim.node(1)
    assert survivor.engine is not None
    plan = survivor.engine.plan(survivor.now, Command(CommandVerb.MOVE, "node1", group))
    assert survivor.run_command("group-move", "node1", group) == ""
    sim.run(10)
    announced = sum(step.code == "plan-power-off" for step in plan.steps)
    assert announced == sim.checker.counts["fenced"] == 1


@pytest.mark.parametrize("failback", [False, True])
@pytest.mark.parametrize(("nodes", "exclusive"), [(2, True), (2, False), pytest.param(3, True, marks=pytest.mark.slow)])
def test_preview_of_online_announces_the_fencing_of_a_lost_owner(nodes: int, exclusive: bool, failback: bool) -> None:
    config = with_ping_node(build_cluster(nodes, witnesses=nodes - 2, exclusive_groups=int(exclusive)))
    config = replace(with_fence_devices(config), trusts_arp=exclusive)
    sim = MajoritySim(replace(config, groups=(replace(config.groups[0], failback=failback),)))
    survivor = sim.node(1)
    assert survivor.run_command("standby", "node1") == ""
    sim.run(1)
    sim.node(2).power_off()
    sim.run(1)
    assert survivor.engine is not None
    plan = survivor.engine.plan(survivor.now, Command(CommandVerb.ONLINE, "node1"))
    assert [step.node for step in plan.steps if step.code == "plan-fence-first"] == ["node2"]


@pytest.mark.parametrize("number", [1, 2])
def test_start_during_a_stop_uses_the_node_of_its_preview(number: int) -> None:
    sim = start_on_node2("pair", DATABASE, 0)
    sim.node(2).agents[DATABASE, "mysqld"] = AgentBehavior(stop_ns=SECOND)
    node = sim.node(number)
    assert node.run_command("group-stop", "", DATABASE) == ""
    sim.run(0.5)
    assert node.engine is not None
    plan = node.engine.plan(node.now, Command(CommandVerb.START, "", DATABASE))
    assert node.run_command("group-start", "", DATABASE) == ""
    sim.run(1.5)
    assert sim.owners(DATABASE) == [step.node for step in plan.steps]


def reboot_with_agent(topology: str, agent: AgentBehavior, *, is_blackout: bool = True) -> MajoritySim:
    """Return a cluster whose owner, node2, is back from a power loss with that agent for its database."""
    sim = start_on_node2(topology, DATABASE, MANUAL_TAKEOVER)
    sim.node(2).power_off()
    if is_blackout:
        black_out(sim)
    sim.run(2)
    sim.node(2).agents[DATABASE, "mysqld"] = agent
    for machine in sim.world.machines:
        if not machine.powered:
            machine.boot()
    sim.run(5)
    return sim


@pytest.mark.system
@pytest.mark.parametrize("is_blackout", [True, pytest.param(False, marks=pytest.mark.slow)])
@pytest.mark.parametrize("topology", ["pair", "witness"])
def test_failed_start_after_a_power_loss_is_retried_on_the_owner(topology: str, is_blackout: bool) -> None:
    sim = reboot_with_agent(topology, FAILS_TO_START, is_blackout=is_blackout)
    assert sim.owners(DATABASE) == []
    sim.node(2).agents.clear()
    sim.run(12)
    assert sim.owners(DATABASE) == ["node2"]


@pytest.mark.system
@pytest.mark.parametrize("agent", [FAILS_TO_START, AgentBehavior(is_missing=True)], ids=["fails", "missing"])
@pytest.mark.parametrize("topology", ["pair", pytest.param("three", marks=pytest.mark.slow)])
def test_owner_that_cannot_start_after_a_blackout_is_replaced_by_command(topology: str, agent: AgentBehavior) -> None:
    sim = reboot_with_agent(topology, agent)
    sim.node(1).run_command("group-start", "", DATABASE)
    sim.run(3)
    assert sim.owners(DATABASE) == [], "that only retries on the home"
    assert sim.node(1).run_command("group-move", "node1", DATABASE) == ""
    sim.run(3)
    assert sim.owners(DATABASE) == ["node1"]


@pytest.mark.slow
@pytest.mark.parametrize("topology", ["pair", "witness"])
def test_only_a_move_interrupts_a_crash_recovery(topology: str) -> None:
    sim = reboot_with_agent(topology, AgentBehavior(start_ns=50 * SECOND))
    assert sim.node(1).run_command("standby", "node2") == "needs-explicit-move"
    assert sim.node(1).run_command("group-move", "node1", DATABASE) == ""
    sim.run(7)
    assert sim.owners(DATABASE) == ["node1"]


@pytest.mark.slow
@pytest.mark.parametrize("topology", ["pair", "witness"])
def test_planned_move_returns_only_on_command_if_the_start_fails(topology: str) -> None:
    sim = start_on_node2(topology, DATABASE, MANUAL_TAKEOVER)
    sim.node(1).agents[DATABASE, "mysqld"] = FAILS_TO_START
    assert sim.node(2).run_command("group-move", "node1", DATABASE) == ""
    sim.run(5)
    assert sim.checker.counts["start-failed"]
    assert sim.owners(DATABASE) == []
    assert sim.node(2).run_command("group-move", "", DATABASE) == ""
    sim.run(3)
    assert sim.owners(DATABASE) == ["node2"]


@pytest.mark.system
@pytest.mark.parametrize("group", [WEB, DATABASE])
def test_pair_returns_the_group_to_an_owner_that_was_cut_off(group: str) -> None:
    sim = start_on_node2("pair", group, MANUAL_TAKEOVER)
    faults.inject(sim.world, FaultSpec(0, "interface", 1, DEVICE, 8 * SECOND, detail="silent"))
    sim.run(7)
    faults.inject(sim.world, FaultSpec(0, "ping", 1, "", 3 * SECOND, detail="one"))  # it is heard before it is eligible
    sim.run(8)
    assert sim.owners(group) == ["node2"]


@pytest.mark.parametrize("wait_s", [0, pytest.param(1, marks=pytest.mark.system)])
def test_node_that_missed_the_new_home_does_not_outrun_its_replication(wait_s: int) -> None:
    sim = MajoritySim(with_takeover_delay(build_cluster(3, witnesses=1)))
    add_overrides(sim)
    sim.run(wait_s)
    sim.node(1).power_off()  # its disk says that it is the home
    sim.run(1)
    assert sim.node(2).run_command("fence", "node1") == ""
    assert sim.node(2).run_command("group-move", "node2", WEB) == ""
    while not sim.owners():
        assert sim.world.now - sim.world.started_ns < 20 * SECOND
        sim.run(0.01)
    black_out(sim)
    boot(sim, 1, 3)
    sim.run(5)
    assert sim.owners() == []


@pytest.mark.system
def test_planned_move_completes_while_replication_is_slow() -> None:
    sim = start_on_node2("three", DATABASE, MANUAL_TAKEOVER)
    add_overrides(sim)
    assert sim.node(2).run_command("group-move", "node1", DATABASE) == ""
    sim.run(7)
    assert sim.owners(DATABASE) == ["node1"]


def test_start_waits_until_a_majority_has_the_home_on_disk() -> None:
    sim = start_on_node2("witness", WEB, MANUAL_TAKEOVER)
    sim.node(2).disk_full = sim.node(3).disk_full = True
    assert sim.node(2).run_command("standby", "node2") == ""
    sim.run(2)
    assert sim.owners() == []
    sim.node(3).disk_full = False
    sim.node(3).disk_latency_ns = 400 * MS
    sim.run(2)
    assert sim.owners() == ["node1"]


@pytest.mark.parametrize("group", [WEB, pytest.param(DATABASE, marks=pytest.mark.system)])
def test_running_group_is_protected_once_its_failover_becomes_manual(group: str) -> None:
    sim = start_on_node2("witness", group, 0)
    for number in (2, 1, 3):
        assert sim.node(number).load_config(with_takeover_delay(sim.world.config))
        sim.run(0.1)
    black_out(sim)
    boot(sim, 1, 3)
    sim.run(3)
    boot(sim, 2)
    sim.run(3)
    assert sim.owners(group) == ["node2"]


@pytest.mark.system
@pytest.mark.parametrize(("topology", "delay_ns"), [("pair", MANUAL_TAKEOVER), ("pair", 0), ("witness", 0)])
def test_group_returns_to_an_owner_that_lost_power_in_maintenance(topology: str, delay_ns: int) -> None:
    sim = start_on_node2(topology, DATABASE, delay_ns)
    assert sim.node(1).run_command("maintenance-on", "", DATABASE) == ""
    sim.run(1)
    for machine in sim.world.machines:
        assert machine.load_config(with_takeover_delay(sim.world.config))
    sim.run(1)
    sim.node(2).power_off()
    boot(sim, 2)
    sim.run(3)
    assert sim.node(1).run_command("maintenance-off", "", DATABASE) == ""
    sim.run(4)
    assert sim.owners(DATABASE) == ["node2"]


@pytest.mark.slow
@pytest.mark.parametrize("topology", TOPOLOGIES)
def test_group_that_was_moved_by_hand_in_maintenance_belongs_to_its_new_node(topology: str) -> None:
    sim = start_on_node2(topology, DATABASE, MANUAL_TAKEOVER)
    assert sim.node(1).run_command("maintenance-on", "", DATABASE) == ""
    sim.run(1)
    old = sim.node(2).kernel
    new = sim.node(1).kernel
    new.services, old.services = old.services, new.services
    new.addresses, old.addresses = old.addresses, new.addresses
    assert sim.node(1).run_command("maintenance-off", "", DATABASE) == ""
    sim.run(5)
    assert sim.owners(DATABASE) == ["node1"]
    black_out(sim)
    boot(sim, *range(len(sim.world.machines), 0, -1))
    sim.run(5)
    assert sim.owners(DATABASE) == ["node1"]


@pytest.mark.parametrize("is_blackout", [False, True])
def test_delay_counts_from_the_loss_and_not_from_the_start(is_blackout: bool) -> None:
    sim = start_on_node2("three", WEB, 4 * SECOND)
    sim.run(5)
    sim.node(2).power_off()
    if is_blackout:
        black_out(sim)
        boot(sim, 1, 3)
    sim.run(4)
    assert sim.owners() == []
    sim.run(3)
    assert sim.owners() == ["node1"]


@pytest.mark.slow
@pytest.mark.parametrize("seed", range(5))
def test_random_faults_and_a_blackout_cause_no_takeover(seed: int) -> None:
    assert run_majority_plan(random_cluster.draw_plan(seed, manual=True)).violations == []


def test_group_of_a_pair_returns_to_its_home_if_the_peer_has_missed_the_outage() -> None:
    sim = start_on_node2("pair", WEB, MANUAL_TAKEOVER)
    sim.node(1).hang_daemon()
    sim.world.network.switches_down.add("eth0")
    sim.run(3)
    sim.node(1).power_off()
    sim.run(5)
    assert not sim.node(2).kernel.services
    sim.world.network.heal()
    sim.node(1).boot()
    sim.run(5)
    assert sim.owners(WEB) == ["node2"]


@pytest.mark.system
def test_owner_that_is_elected_by_its_stored_vote_keeps_the_group_after_a_failed_start() -> None:
    sim = start_on_node2("three", DATABASE, MANUAL_TAKEOVER)
    owner = sim.node(2)
    owner.agents[DATABASE, "mysqld"] = replace(FAILS_TO_START, status_ns=SECOND)  # it hears its voters while probing
    owner.power_off()
    owner.boot()
    sim.run(8)
    assert sim.owners(DATABASE) == []


@pytest.mark.parametrize("is_ping_node_down", [False, True])
def test_node_without_a_network_does_not_fence_the_home_for_a_move(is_ping_node_down: bool) -> None:
    sim = start_on_node2("pair", DATABASE, MANUAL_TAKEOVER)
    sim.world.network.has_neighbors = True
    sim.world.network.ping_down = is_ping_node_down
    sim.run(2)
    sim.world.network.interface_faults[sim.node(1).index, DEVICE] = "silent"
    sim.run(8)
    assert sim.node(1).run_command("group-move", "node1", DATABASE) == "failover-from-isolated"
    sim.run(3)
    assert sim.owners(DATABASE) == ["node2"]


@pytest.mark.system
def test_owner_that_sends_only_arp_gives_way_once_the_takeover_is_approved() -> None:
    sim = MajoritySim(with_takeover_delay(with_fence_devices(with_ping_node(build_cluster(2))), MANUAL_TAKEOVER))
    sim.world.network.output_dropped.add(sim.node(1).index)
    sim.run(12)
    assert sim.owners() == ["node1"]
    assert sim.node(2).run_command("group-move", "node2", WEB) == ""
    sim.run(8)
    assert sim.owners() == ["node2"]


@pytest.mark.parametrize("group", [DATABASE, pytest.param(WEB, marks=pytest.mark.system)])
def test_service_that_is_enabled_at_boot_does_not_move_the_group(group: str) -> None:
    sim = start_on_node2("pair", group, MANUAL_TAKEOVER)
    sim.world.enabled_services |= sim.node(2).kernel.services
    black_out(sim)
    boot(sim, 1, 2)
    sim.run(5)
    assert sim.owners(group) == ["node2"]
    assert not sim.node(1).kernel.services


@pytest.mark.system
def test_standby_that_boots_with_a_stray_copy_and_without_a_network_does_not_become_the_home() -> None:
    sim = start_on_node2("pair", DATABASE, MANUAL_TAKEOVER)
    services = set(sim.node(2).kernel.services)
    black_out(sim)
    sim.world.network.interface_faults[0, "eth0"] = "silent"
    sim.node(1).kernel.services |= services
    sim.node(1).boot()
    sim.run(10)
    assert not sim.node(1).kernel.services
    stored = sim.node(1).kernel.stored.overrides
    assert "node1" not in [item.node for item in stored if isinstance(item, HomeOverride)]
    sim.world.network.interface_faults.clear()
    sim.node(2).boot()
    sim.run(10)
    assert sim.owners(DATABASE) == ["node2"]


def test_owner_whose_first_daemon_crashes_at_boot_keeps_the_group() -> None:
    sim = start_on_node2("pair", DATABASE, MANUAL_TAKEOVER)
    sim.node(2).agents = dict.fromkeys(sim.node(2).kernel.services, FAILS_TO_START)
    black_out(sim)
    sim.node(2).boot()
    sim.node(2).kill_daemon()
    sim.node(1).boot()
    sim.run(8)
    assert sim.owners(DATABASE) == []


@pytest.mark.system
@pytest.mark.parametrize("is_approved", [False, True])
def test_hung_daemon_of_a_pair_causes_a_takeover_only_with_approval(is_approved: bool) -> None:
    sim = start_on_node2("pair", WEB, MANUAL_TAKEOVER)
    sim.node(2).hang_daemon()
    sim.run(5)
    assert sim.owners(WEB) == []
    if is_approved:
        assert sim.node(1).run_command("group-move", "node1", WEB) == ""
    sim.run(15)
    assert sim.owners(WEB) == ["node1" if is_approved else "node2"]


def test_no_node_announces_the_fencing_of_a_former_home_that_is_lost_during_a_move() -> None:
    sim = start_on_node2("three", DATABASE, MANUAL_TAKEOVER)
    sim.node(2).agents[DB] = AgentBehavior(stop_ns=2 * SECOND)
    assert sim.node(1).run_command("group-move", "node1", DATABASE) == ""
    sim.run(0.5)
    sim.node(2).power_off()
    sim.run(10)
    assert sim.owners(DATABASE) == []
    for machine in (sim.node(1), sim.node(3)):
        assert machine.engine is not None
        state = machine.engine.state
        assert find_obstacle(state, state.groups[DATABASE], machine.now) == Obstacle.NEEDS_PROOF
    assert sim.node(1).run_command("fence", "node2", device=True) == ""
    sim.run(5)
    assert sim.owners(DATABASE) == ["node1"]
