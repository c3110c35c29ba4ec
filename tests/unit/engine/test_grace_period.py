"""The grace period, fencing causes, damping and failure expiry, on every topology (docs/design/fencing.md).

The real engine and pulse run in the simulator. The tests judge by the services and the power of the simulated hosts,
and watch past the longest takeover delay.
"""

from __future__ import annotations

from collections.abc import Callable

import pytest
from msgspec.structs import replace

from hbcore.api.analysis.health import evaluate_health
from hbcore.model.commands import Command, CommandVerb
from hbcore.model.config import MS, SECOND, ClusterConfig, FenceDevice, OnFail, ResourcePolicy
from hbcore.model.events import Actor, CommandReceived
from tests.support.engine.majority import DB, MajoritySim, database_config, nodes_running, run_exclusively
from tests.support.sim.cluster import fence_driver
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.cluster.fence_driver import POWER_OFF_DELAY_NS
from tests.support.sim.cluster.world import NetworkNoise
from tests.support.sim.configs import (
    DEVICE,
    build_cluster,
    with_fence_devices,
    with_ping_node,
    with_timed_takeover,
    with_watchdog,
)
from tests.support.sim.health_observer import status_of
from tests.support.sim.network_faults import report_carrier

GROUP = "mysqld0"
GRACE_S, PAST_EVERY_DELAY_S = 5, 20
PAIR, WITNESS, THREE = (
    with_ping_node(database_config(nodes, witnesses=count)) for nodes, count in ((2, 0), (3, 1), (3, 0))
)
TIMED_PAIR = with_timed_takeover(PAIR)
FENCED = {
    "two nodes": with_fence_devices(PAIR),
    "two and a witness": with_fence_devices(WITNESS),
    "three nodes": with_fence_devices(THREE),
}
SETUPS = {
    "two nodes": FENCED["two nodes"],
    "three nodes": FENCED["three nodes"],
    "two nodes, unfenced": PAIR,
    "watchdog": with_watchdog(WITNESS),
}


def on(setups: dict[str, ClusterConfig]) -> pytest.MarkDecorator:
    """Run a test on each setup. At most the first is in tier 1."""
    cases = [
        pytest.param(config, id=name, marks=[pytest.mark.system] if index else [])
        for index, (name, config) in enumerate(setups.items())
    ]
    return pytest.mark.parametrize("config", cases)


with_fencing, every_setup = on(FENCED), on(SETUPS)
both_policies = on({"two nodes": PAIR, "three nodes": THREE})


def settled(config: ClusterConfig) -> MajoritySim:
    sim = MajoritySim(config)
    assert nodes_running(sim) == ["node1"]
    sim.checker.counts.clear()
    return sim


def resets(sim: MajoritySim) -> int:
    return sim.checker.counts["powered off by fencing"] + sim.checker.counts["restarted by the watchdog"]


def partition_owner(sim: MajoritySim) -> None:
    """Cut the owner off from its peers, but not from the ping node. A pair would not fence a host that answers."""
    sim.partition(1)
    sim.world.network.lan_cut = not sim.node(1).config.uses_majority


def assert_undisturbed(sim: MajoritySim) -> None:
    assert (nodes_running(sim), sim.checker.counts["group-stopped"], resets(sim)) == (["node1"], 0, 0)
    assert sim.owners(GROUP) == ["node1"]


def seconds_until(sim: MajoritySim, condition: Callable[[], object], limit_s: float = 30) -> float:
    start_ns = sim.world.now
    while not condition():
        assert sim.world.now - start_ns < limit_s * SECOND, sim.checker.describe_state()
        run_exclusively(sim, 0.05)
    return (sim.world.now - start_ns) / SECOND


def health_states(sim: MajoritySim) -> set[str]:
    return {evaluate_health(status).state for machine in sim.world.machines if (status := status_of(machine))}


def unplug(sim: MajoritySim, *numbers: int) -> None:
    sim.world.network.interface_faults |= {(number - 1, DEVICE): "silent" for number in numbers}


def with_delay(config: ClusterConfig, seconds: int) -> ClusterConfig:
    options = (("delay", str(seconds)),)
    return replace(config, fencing=tuple(FenceDevice(node, "fence_lab", options) for node in config.nodes))


# -- Short faults ------------------------------------------------------------------------------------------------------


@pytest.mark.system
@every_setup
def test_short_faults_cause_no_restart_and_no_fencing(config: ClusterConfig) -> None:
    sim = settled(config)
    owner, network = sim.node(1), sim.world.network
    for begin, end in (
        (owner.freeze, owner.thaw),
        (owner.pause, owner.resume),
        (lambda: unplug(sim, 1), network.heal),
        (lambda: network.switches_down.add(DEVICE), network.heal),
        (owner.kill_pulse, lambda: None),
    ):
        begin()
        run_exclusively(sim, 3)
        end()
        run_exclusively(sim, 1)
    run_exclusively(sim, PAST_EVERY_DELAY_S)
    assert_undisturbed(sim)


@every_setup
def test_packet_loss_causes_no_restart(config: ClusterConfig) -> None:
    sim = settled(config)
    sim.world.noises[0] = NetworkNoise(loss=0.2)
    run_exclusively(sim, PAST_EVERY_DELAY_S)
    assert_undisturbed(sim)


@pytest.mark.system
@with_fencing
@pytest.mark.parametrize("outage_s", [1.2, 12])
def test_switch_reboot_with_a_late_port_causes_no_fencing(config: ClusterConfig, outage_s: float) -> None:
    sim = settled(config)
    sim.world.network.switches_down.add(DEVICE)
    unplug(sim, 1)
    run_exclusively(sim, outage_s)
    sim.world.network.switches_down.clear()
    run_exclusively(sim, 3)
    sim.world.network.heal()
    run_exclusively(sim, 8)
    assert (len(nodes_running(sim)), resets(sim)) == (1, 0)


@both_policies
def test_gateway_that_drops_pings_does_not_move_the_database(config: ClusterConfig) -> None:
    sim = settled(config)
    sim.world.network.icmp_dropped.add(0)
    run_exclusively(sim, 12)
    assert_undisturbed(sim)


@both_policies
def test_unreachable_gateway_moves_the_database_after_the_grace_period(config: ClusterConfig) -> None:
    sim = settled(config)
    sim.world.network.pings_cut.add(0)
    assert GRACE_S - 0.2 <= seconds_until(sim, lambda: nodes_running(sim) == ["node2"]) <= GRACE_S + 1


# -- Takeover ----------------------------------------------------------------------------------------------------------


@with_fencing
def test_frozen_owner_is_fenced_once_after_the_grace_period(config: ClusterConfig) -> None:
    sim = settled(config)
    sim.node(1).freeze()
    sim.world.network.lan_cut = not config.uses_majority  # a pair does not fence a host that answers
    took_s = seconds_until(sim, lambda: nodes_running(sim) == ["node2"]) - POWER_OFF_DELAY_NS / SECOND
    assert GRACE_S - 0.2 <= took_s <= GRACE_S + 1
    run_exclusively(sim, 6)
    assert (nodes_running(sim), resets(sim)) == (["node2"], 1)


@pytest.mark.system
@pytest.mark.parametrize("stop_s", [0.1, 10])
def test_unfenced_takeover_waits_for_the_isolated_owner_to_stop(stop_s: float) -> None:
    sim = settled(TIMED_PAIR)
    sim.node(1).agents[DB] = AgentBehavior(stop_ns=int(stop_s * SECOND))
    unplug(sim, 1)
    assert seconds_until(sim, lambda: nodes_running(sim) == ["node2"]) <= 20


@pytest.mark.system
def test_unfenced_takeover_counts_from_the_silence_of_the_machine() -> None:
    """The heartbeats fail long before the owner is isolated."""
    sim = settled(TIMED_PAIR)
    sim.node(1).agents[DB] = AgentBehavior(stop_ns=10 * SECOND)
    sim.partition(1)
    run_exclusively(sim, 18)
    unplug(sim, 1)
    seconds_until(sim, lambda: nodes_running(sim) == ["node2"])


@pytest.mark.system
def test_unfenced_takeover_honours_the_longer_grace_period_of_the_owner() -> None:
    patient = replace(TIMED_PAIR, timing=replace(PAIR.timing, grace_ns=20 * SECOND))
    sim = MajoritySim(TIMED_PAIR, lambda sim: setattr(sim.node(1), "config", patient))
    unplug(sim, 1)
    seconds_until(sim, lambda: nodes_running(sim) == ["node2"], 40)


def test_stop_longer_than_the_allowance_is_reported_until_fencing_is_added() -> None:
    def has_alarm() -> bool:
        status = status_of(sim.node(1))
        assert status is not None
        return any(alarm.code == "stop-slow" for alarm in status.alarms)

    sim = settled(replace(TIMED_PAIR, timing=replace(PAIR.timing, stop_allowance_ns=SECOND)))
    sim.node(1).agents[DB] = AgentBehavior(stop_ns=2 * SECOND)
    assert sim.node(1).run_command("standby", "node1") == ""
    seconds_until(sim, lambda: nodes_running(sim) == ["node2"])
    assert sim.checker.counts["stop-slow"] == 1
    assert has_alarm()
    assert sim.node(1).load_config(with_fence_devices(sim.world.config))
    assert not has_alarm()


@pytest.mark.system
@pytest.mark.parametrize(
    ("power_off_ms", "power_on_ms"),
    [(800, 2000), (800, 50), (40, 10_000)],
    ids=["boots after the claim", "probes during the claim", "answers a probe just before the power cut"],
)
def test_fenced_node_that_boots_within_the_deadtime_does_not_block_the_takeover(
    power_off_ms: int, power_on_ms: int, monkeypatch: pytest.MonkeyPatch
) -> None:
    config = with_fence_devices(PAIR)
    timing = replace(config.timing, keepalive_ns=SECOND, deadtime_ns=10 * SECOND, warntime_ns=5 * SECOND)
    sim = MajoritySim(replace(config, timing=timing))
    sim.world.power_off_delay_ns = power_off_ms * MS
    monkeypatch.setattr(fence_driver, "POWER_ON_DELAY_NS", power_on_ms * MS)
    seconds_until(sim, lambda: nodes_running(sim) == ["node1"])
    run_exclusively(sim, 12)
    sim.partition(1)
    run_exclusively(sim, 11)
    assert sim.node(2).run_command("fence", "node1", device=True) == ""  # its host answers until the power is cut
    seconds_until(sim, lambda: resets(sim), 2)
    seconds_until(sim, lambda: nodes_running(sim) == ["node2"], 3)
    run_exclusively(sim, PAST_EVERY_DELAY_S)
    assert (nodes_running(sim), resets(sim), sim.node(1).powered) == (["node2"], 1, True)


@pytest.mark.parametrize("disk_ms", [150, 1500])
def test_slow_disks_delay_an_election_without_preventing_it(disk_ms: int) -> None:
    sim = settled(WITNESS)
    for machine in sim.world.machines:
        machine.disk_latency_ns = disk_ms * MS
    assert sim.node(1).run_command("standby", "node1") == ""
    assert seconds_until(sim, lambda: nodes_running(sim) == ["node2"]) <= 1 + 8 * disk_ms / 1000


@pytest.mark.parametrize("node", [2, 3], ids=["candidate", "witness"])
def test_election_completes_as_soon_as_a_failed_disk_is_repaired(node: int) -> None:
    sim = settled(WITNESS)
    sim.node(node).disk_full = True
    sim.node(1).request_shutdown()
    run_exclusively(sim, 3)
    assert nodes_running(sim) == []
    sim.node(node).disk_full = False
    seconds_until(sim, lambda: nodes_running(sim) == ["node2"], 2)


# -- Watchdog ----------------------------------------------------------------------------------------------------------


@pytest.mark.system
def test_watchdog_is_no_proof_for_a_node_with_a_fence_device() -> None:
    sim = settled(with_watchdog(with_fence_devices(THREE)))
    sim.world.fence_devices_fail = True
    sim.node(1).pause()
    run_exclusively(sim, 30)
    sim.node(1).resume()
    run_exclusively(sim, 3)
    assert_undisturbed(sim)


@pytest.mark.system
@pytest.mark.parametrize("restart_after_s", [3, 9, 14])
def test_restarting_hbcored_does_not_postpone_the_watchdog(restart_after_s: int) -> None:
    sim = settled(with_watchdog(THREE))
    sim.node(1).agents[DB] = AgentBehavior(hanging=frozenset({"stop"}))
    unplug(sim, 1)
    run_exclusively(sim, restart_after_s)
    sim.node(1).kill_pulse()
    seconds_until(sim, lambda: nodes_running(sim) == ["node2"])
    assert resets(sim) == 1


# -- Fencing causes ----------------------------------------------------------------------------------------------------


@pytest.mark.system
@with_fencing
def test_owner_that_receives_nothing_is_fenced(config: ClusterConfig) -> None:
    sim = settled(config)
    sim.world.network.firewalled.add(0)
    assert seconds_until(sim, lambda: nodes_running(sim) == ["node2"]) >= GRACE_S
    run_exclusively(sim, PAST_EVERY_DELAY_S)
    assert (nodes_running(sim), resets(sim)) == (["node2"], 1)


def test_owner_that_receives_nothing_gives_up_a_non_exclusive_group() -> None:
    sim = MajoritySim(with_ping_node(build_cluster(2)))
    sim.world.network.firewalled.add(0)
    sim.run(10)
    assert sim.owners() == ["node2"]


@pytest.mark.system
@pytest.mark.parametrize("exclusive", [False, True])
def test_stopped_group_starts_although_its_last_owner_receives_nothing(exclusive: bool) -> None:
    config = with_fence_devices(PAIR if exclusive else with_ping_node(build_cluster(2)))
    group = config.groups[0].name
    sim = MajoritySim(config)
    assert sim.node(1).run_command("group-stop", group=group) == ""
    sim.run(2)
    sim.world.network.firewalled.add(0)
    sim.run(2 * GRACE_S)
    assert resets(sim) == 0
    assert sim.node(2).run_command("group-start", group=group) == ""
    sim.run(2 * PAST_EVERY_DELAY_S)
    assert (sim.owners(group), resets(sim)) == (["node2"], int(exclusive))


@pytest.mark.system
def test_owner_that_sends_nothing_gives_up_a_non_exclusive_group() -> None:
    sim = MajoritySim(with_ping_node(build_cluster(2)))
    sim.world.network.heartbeats_cut.add(("eth0", 0, 1))
    sim.world.network.icmp_dropped.add(0)
    sim.run(GRACE_S - 1)
    assert sim.owners() == ["node1"]
    sim.run(5)
    assert sim.owners() == ["node2"]
    sim.run(10)
    assert (sim.owners(), len(sim.checker.downtimes)) == (["node2"], 1)


def test_lost_heartbeats_and_lost_gateway_do_not_stop_a_non_exclusive_group() -> None:
    sim = MajoritySim(with_ping_node(build_cluster(2)))
    sim.partition(1)
    sim.world.network.ping_down = True
    sim.run(10)
    assert (sim.owners(), sim.checker.downtimes) == (["node1"], [])


@with_fencing
def test_failed_stop_leads_to_fencing(config: ClusterConfig) -> None:
    sim = settled(config)
    sim.node(1).agents[DB] = AgentBehavior(failing=frozenset({"stop"}))
    assert sim.node(1).run_command("standby", "node1") == ""
    seconds_until(sim, lambda: nodes_running(sim) == ["node2"], 10)
    run_exclusively(sim, 6)
    assert (nodes_running(sim), resets(sim)) == (["node2"], 1)


@pytest.mark.system
@pytest.mark.parametrize("fault", ["standby left", "witness left"])
def test_failed_stop_does_not_fence_an_indispensable_node(fault: str) -> None:
    sim = settled(with_fence_devices(WITNESS))
    sim.node(1).agents[DB] = AgentBehavior(failing=frozenset({"stop"}))
    assert sim.node(1).run_command("standby", "node1") == ""
    sim.node(2 if fault == "standby left" else 3).request_shutdown()
    run_exclusively(sim, 15)
    assert (nodes_running(sim), resets(sim)) == (["node1"], 0)


@with_fencing
def test_unsent_fence_is_cancelled_when_contact_returns(config: ClusterConfig) -> None:
    sim = settled(with_delay(config, 4))
    partition_owner(sim)
    seconds_until(sim, lambda: sim.checker.counts["fencing"])
    sim.world.network.heal()
    run_exclusively(sim, 10)
    assert_undisturbed(sim)
    assert (sim.checker.counts["fencing"], sim.checker.counts["fence-canceled"]) == (1, 1)


@pytest.mark.system
def test_unsent_fence_is_cancelled_when_the_stop_succeeds() -> None:
    (group,) = THREE.groups
    impatient = tuple(replace(resource, policy=ResourcePolicy(stop_ns=SECOND)) for resource in group.resources)
    sim = settled(with_delay(replace(THREE, groups=(replace(group, resources=impatient),)), 6))
    sim.node(1).agents[DB] = AgentBehavior(hanging=frozenset({"stop"}))
    assert sim.node(1).run_command("standby", "node1") == ""
    seconds_until(sim, lambda: sim.checker.counts["fencing-stop-failed"])
    sim.node(1).kernel.services.discard(DB)
    assert sim.node(1).run_command(CommandVerb.CLEANUP, "", GROUP) == ""
    run_exclusively(sim, 10)
    assert (nodes_running(sim), resets(sim)) == (["node2"], 0)


@with_fencing
def test_nothing_starts_on_a_node_while_its_fence_is_in_flight(config: ClusterConfig) -> None:
    sim = settled(config)
    sim.node(1).freeze()
    sim.world.network.lan_cut = not config.uses_majority
    seconds_until(sim, lambda: sim.checker.counts["fencing"])
    run_exclusively(sim, 0.05)
    sim.world.network.heal()
    sim.node(1).kill_services()
    sim.node(1).thaw()
    run_exclusively(sim, 0.3)
    sim.node(1).kill_daemon()  # its successor finds the database stopped
    while not resets(sim):
        run_exclusively(sim, 0.01)
        assert nodes_running(sim) == []
    seconds_until(sim, lambda: nodes_running(sim))


def test_unsent_fence_is_cancelled_when_the_fencer_loses_quorum() -> None:
    sim = settled(with_delay(WITNESS, 4))
    sim.partition(1)
    seconds_until(sim, lambda: sim.checker.counts["fencing"])
    sim.world.network.heal()
    sim.partition(2)
    run_exclusively(sim, 6)
    assert_undisturbed(sim)


@pytest.mark.system
def test_two_nodes_that_have_stopped_everything_do_not_fence_each_other() -> None:
    sim = settled(with_fence_devices(PAIR))
    sim.world.network.switches_down.add(DEVICE)
    partition_owner(sim)
    run_exclusively(sim, 10)
    sim.world.network.switches_down.clear()
    seconds_until(sim, lambda: nodes_running(sim))
    assert sim.checker.counts["fencing"] == 1


def test_standby_without_carrier_does_not_fence_the_owner() -> None:
    sim = settled(with_fence_devices(database_config(2)))  # without a ping node
    sim.world.network.interface_faults[1, DEVICE] = "down"
    report_carrier(sim.node(2), DEVICE)
    run_exclusively(sim, 8)
    assert_undisturbed(sim)


def test_gateway_that_fails_with_the_owner_does_not_prevent_the_takeover() -> None:
    sim = settled(with_fence_devices(WITNESS))
    sim.world.network.ping_down = True
    sim.node(1).power_off()
    seconds_until(sim, lambda: nodes_running(sim) == ["node2"], 8)


def test_node_fenced_under_forced_quorum_stays_off() -> None:
    sim = settled(with_fence_devices(THREE))
    sim.node(3).request_shutdown()
    run_exclusively(sim, 1)
    unplug(sim, 1)
    run_exclusively(sim, 3)
    assert sim.node(2).run_command("force-quorum") == ""
    daemon = sim.node(2).daemon
    assert daemon is not None
    daemon.send_events(
        CommandReceived(
            1, daemon.engine.plan(sim.node(2).now, Command(CommandVerb.FENCE, "node3", device=True)), Actor()
        )
    )
    seconds_until(sim, lambda: nodes_running(sim) == ["node2"])
    run_exclusively(sim, 4)
    assert [machine.powered for machine in sim.world.machines] == [False, True, False]


@pytest.mark.system
def test_five_nodes_choose_one_fencer() -> None:
    sim = settled(with_delay(database_config(5), 8))
    sim.node(1).freeze()
    seconds_until(sim, lambda: nodes_running(sim) == ["node2"])
    assert (sim.checker.counts["fencing"], resets(sim)) == (1, 1)


def test_owner_is_fenced_when_its_last_link_fails_long_after_the_others() -> None:
    sim = settled(with_fence_devices(WITNESS))
    sim.world.network.heartbeats_cut |= {(DEVICE, 0, 1), (DEVICE, 1, 0)}
    run_exclusively(sim, 8)
    sim.node(1).freeze()
    assert seconds_until(sim, lambda: nodes_running(sim) == ["node2"]) >= GRACE_S


@on({"three nodes": THREE, "two nodes": PAIR})
def test_node_that_answers_cannot_be_confirmed_off(config: ClusterConfig) -> None:
    sim = settled(config)
    sim.partition(1)
    run_exclusively(sim, 2)
    assert sim.node(2).run_command("fence", "node1") == "fence-vip-responds"
    sim.node(1).power_off()
    run_exclusively(sim, 2)
    assert sim.node(2).run_command("fence", "node1") == ""
    seconds_until(sim, lambda: nodes_running(sim) == ["node2"], 2)


@on({"two and a witness": WITNESS, "three nodes": THREE})
def test_rebooted_nodes_cannot_confirm_off_an_owner_that_answers(config: ClusterConfig) -> None:
    sim = settled(config)
    sim.partition(1)
    for number in (2, 3):
        sim.node(number).power_off()
        sim.node(number).boot()
    run_exclusively(sim, 14)
    assert sim.node(2).run_command("fence", "node1") == "fence-vip-responds"
    status = status_of(sim.node(2))
    assert status is not None
    assert (status.groups[0].state, status.groups[0].node, evaluate_health(status).state) == (
        "unknown",
        "node1",
        "critical",
    )
    sim.node(1).power_off()
    run_exclusively(sim, 3)
    assert sim.node(2).run_command("fence", "node1") == ""
    seconds_until(sim, lambda: nodes_running(sim) == ["node2"], 2)


@on({"two and a witness": WITNESS, "three nodes": THREE})
def test_rebooted_node_cannot_force_quorum_while_the_owner_answers(config: ClusterConfig) -> None:
    sim = settled(config)
    sim.partition(2)
    sim.node(2).power_off()
    sim.node(2).boot()
    run_exclusively(sim, 14)
    assert sim.node(2).run_command("force-quorum") == "force-node-answers"
    assert sim.node(2).run_command("fence", "node1") == "fence-vip-responds"


# -- Failure expiry and failback ---------------------------------------------------------------------------------------


@both_policies
def test_failed_move_is_not_repeated(config: ClusterConfig) -> None:
    sim = settled(config)
    sim.node(2).agents[DB] = AgentBehavior(failing=frozenset({"start"}))
    assert sim.node(1).run_command("group-move", "node2", GROUP) == ""
    run_exclusively(sim, 35)  # past two backoff periods
    assert (len(nodes_running(sim)), sim.checker.counts["start-failed"], sim.checker.counts["moving"]) == (1, 1, 1)


@both_policies
def test_health_warns_until_a_start_failure_expires(config: ClusterConfig) -> None:
    sim = settled(config)
    sim.node(2).agents[DB] = AgentBehavior(failing=frozenset({"start"}))
    assert sim.node(1).run_command("group-move", "node2", GROUP) == ""
    run_exclusively(sim, 15)  # past the backoff
    assert health_states(sim) == {"warning"}
    assert sim.node(1).run_command("cleanup", "", GROUP) == ""
    run_exclusively(sim, 2)
    assert health_states(sim) == {"ok"}


@both_policies
def test_failed_nodes_are_retried_with_backoff(config: ClusterConfig) -> None:
    sim = settled(config)
    for machine in sim.world.machines:
        machine.agents[DB] = AgentBehavior(failing=frozenset({"start"}))
    sim.node(1).kill_services()
    sim.node(1).kill_daemon()
    run_exclusively(sim, 25)
    assert sim.checker.counts["start-failed"] == 2 * len(config.nodes)  # at once, and after 10 s
    sim.node(2).agents.clear()
    seconds_until(sim, lambda: nodes_running(sim) == ["node2"], 15)


@both_policies
@pytest.mark.system
def test_node_whose_monitor_failed_once_is_used_again_as_the_last_resort(config: ClusterConfig) -> None:
    (group,) = config.groups
    policy = ResourcePolicy(monitor_ns=SECOND, on_fail=OnFail.MOVE)
    resources = tuple(replace(resource, policy=policy) for resource in group.resources)
    sim = settled(replace(config, groups=(replace(group, resources=resources),)))
    for number, machine in enumerate(sim.world.machines, 1):
        seconds_until(sim, lambda: nodes_running(sim))
        run_exclusively(sim, 2)  # a status is trusted only after it has reported "running"
        assert nodes_running(sim) == [f"node{number}"]
        machine.kill_services()
    machine.agents[DB] = AgentBehavior(failing=frozenset({"start"}))  # the last node does not recover
    seconds_until(sim, lambda: nodes_running(sim))
    run_exclusively(sim, PAST_EVERY_DELAY_S)
    assert nodes_running(sim) == ["node1"]


@both_policies
def test_failback_waits_until_the_failure_has_expired(config: ClusterConfig) -> None:
    (group,) = config.groups
    resources = tuple(
        replace(resource, policy=ResourcePolicy(failure_timeout_ns=15 * SECOND)) for resource in group.resources
    )
    config = replace(config, groups=(replace(group, resources=resources, failback=True),))
    sim = MajoritySim(config, lambda sim: sim.node(1).agents.update({DB: AgentBehavior(failing=frozenset({"start"}))}))
    seconds_until(sim, lambda: nodes_running(sim) == ["node2"])
    sim.node(1).agents.clear()
    assert seconds_until(sim, lambda: nodes_running(sim) == ["node1"]) >= 13


@pytest.mark.system
@pytest.mark.parametrize("nodes", [2, 3])
def test_failback_backs_off_and_ends_whatever_displaces_the_group(nodes: int) -> None:
    sim = MajoritySim(with_ping_node(build_cluster(nodes)))
    waits_s = []
    for _ in range(3):
        sim.world.network.pings_cut.add(0)
        seconds_until(sim, lambda: sim.owners() == ["node2"])
        sim.world.network.heal()
        waits_s.append(seconds_until(sim, lambda: sim.owners() == ["node1"]))
        sim.run(11)
    assert waits_s[0] + 0.5 < waits_s[1] < waits_s[2] - 1
    sim.world.network.pings_cut.add(0)
    seconds_until(sim, lambda: sim.owners() == ["node2"])
    sim.world.network.heal()
    sim.run(12)
    assert sim.owners() == ["node2"]
