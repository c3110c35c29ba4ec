"""A simulated network that answers ARP for node1 and its virtual IP, even while it is off.

See docs/design/two-nodes.md#untrusted-arp.
"""

from __future__ import annotations

import random

import pytest
from msgspec.structs import replace

from hbcore.engine.operator import planner
from hbcore.model.commands import Command, CommandVerb
from hbcore.model.config import SECOND, ClusterConfig
from hbcore.model.events import Actor, CommandReceived, ShutdownRequested
from hbcore.model.override import IgnoreArpOverride
from tests.support.engine.majority import MajoritySim, database_config
from tests.support.sim.cluster.daemon import GATEWAY_MAC
from tests.support.sim.configs import build_cluster, with_fence_devices, with_ping_node

WEB_PAIR = with_ping_node(with_fence_devices(build_cluster(2)))
DATABASE_PAIR = with_ping_node(with_fence_devices(database_config(2)))
both_kinds = pytest.mark.parametrize("config", [WEB_PAIR, DATABASE_PAIR], ids=["web", "database"])


def start(config: ClusterConfig, *, trusts_arp: bool = False, mac: bytes = b"") -> MajoritySim:
    timing = replace(config.timing, grace_ns=2 * SECOND, initdead_ns=2 * SECOND, fence_delay_ns=3 * SECOND)
    sim = MajoritySim(replace(config, timing=timing, trusts_arp=trusts_arp))
    ips = (sim.node(1).base_ip, *sim.world.group_of)
    sim.world.network.arp_table = dict.fromkeys(ips, mac or sim.node(1).mac)
    return sim


def serving(sim: MajoritySim) -> list[str]:
    return [machine.name for machine in sim.world.machines if machine.kernel.services]


def confirm_off(sim: MajoritySim, *, ignore_arp: bool = False) -> str:
    """Confirm on node2 that node1 is off, and return the code of the refusal, if any."""
    machine = sim.node(2)
    assert machine.engine is not None
    command = Command(CommandVerb.FENCE, "node1", ignore_arp=ignore_arp)
    plan = planner.plan_command(machine.engine.state, command, machine.now)
    if not plan.refused:
        assert plan.level == 4
        machine.send_event(CommandReceived(command_id=1, plan=plan, actor=Actor(uid=0, name="root")))
    sim.run(3)
    return plan.refused


def stop_and_start(sim: MajoritySim) -> None:
    """Make node2 start its group anew, which it does only if no reply contradicts its ownership."""
    (group,) = sim.node(2).config.groups
    for verb in ("group-stop", "group-start"):
        sim.run(2)
        assert sim.node(2).run_command(verb, group=group.name) == ""
    sim.run(2)


@pytest.mark.system
@both_kinds
def test_pair_takes_over_only_after_fencing(config: ClusterConfig) -> None:
    sim = start(config)
    sim.partition(1)
    sim.run(1.9)
    assert serving(sim) == ["node1"]
    sim.run(2)
    assert serving(sim) == ["node2"]
    sim.run(12)
    assert sim.node(1).powered, "it has booted into the partition"
    assert (serving(sim), sim.checker.counts["fenced"]) == (["node2"], 1)


@pytest.mark.parametrize("mac", [b"", GATEWAY_MAC], ids=["node", "router"])
def test_pair_waits_for_the_operator_if_fencing_fails(mac: bytes) -> None:
    sim = start(WEB_PAIR, mac=mac)
    sim.world.fence_devices_fail = True
    sim.node(1).power_off()
    sim.run(6)
    assert serving(sim) == []
    assert (confirm_off(sim), serving(sim)) == ("", ["node2"])
    assert not [entry for entry in sim.world.log if "conflict" in entry.code]


@both_kinds
def test_reply_overrules_a_fence_device_by_default(config: ClusterConfig) -> None:
    sim = start(config, trusts_arp=True)
    sim.partition(1)
    sim.node(1).power_off()
    sim.run(6)
    assert serving(sim) == []


@both_kinds
@pytest.mark.parametrize("shuts_down", [False, True])
def test_planned_move_needs_no_fencing(config: ClusterConfig, shuts_down: bool) -> None:
    sim = start(config)
    if shuts_down:
        sim.node(1).send_event(ShutdownRequested())
    else:
        assert sim.node(1).run_command("standby", "node1") == ""
    stop_and_start(sim)
    assert (serving(sim), sim.checker.counts["fenced"], sim.checker.counts["peer-answers"]) == (["node2"], 0, 0)


@both_kinds
def test_group_is_taken_over_if_a_clean_shutdown_is_noticed_late(config: ClusterConfig) -> None:
    sim = start(config)
    sim.node(2).hang_daemon()
    sim.node(1).request_shutdown()
    sim.run(1.5)
    sim.node(2).resume_daemon()
    sim.run(3)
    assert (serving(sim), sim.checker.counts["fencing"]) == (["node2"], 0)
    sim.partition(1)
    sim.node(1).start_hbcored()
    sim.run(6)
    assert (serving(sim), sim.checker.counts["fencing"]) == (["node2"], 0)


def test_new_owner_fences_a_peer_that_is_lost_before_the_address_is_reassigned() -> None:
    sim = start(DATABASE_PAIR)
    assert sim.node(1).run_command("standby", "node1") == ""
    sim.run(2)
    sim.node(1).power_off()
    stop_and_start(sim)
    sim.run(8)  # the peer has not heard of the stop, so node2 waits for turn 3
    assert (serving(sim), sim.checker.counts["fenced"]) == (["node2"], 1)


def test_owner_that_drops_all_input_is_fenced() -> None:
    sim = start(WEB_PAIR)
    sim.world.network.firewalled.add(0)
    sim.run(6)
    assert (serving(sim), sim.checker.counts["fenced"]) == (["node2"], 1)


def test_lost_standby_is_not_fenced() -> None:
    sim = start(WEB_PAIR)
    sim.node(2).power_off()
    sim.run(8)
    assert (serving(sim), sim.checker.counts["fencing"]) == (["node1"], 0)


def test_majority_moves_a_non_exclusive_group_without_fencing_or_a_conflict() -> None:
    sim = start(with_fence_devices(build_cluster(3, witnesses=1)))
    sim.node(1).power_off()
    sim.run(5)
    assert (serving(sim), sim.checker.counts["fencing"]) == (["node2"], 0)
    assert not [entry for entry in sim.world.log if "conflict" in entry.code]


def test_majority_still_needs_proof_for_an_exclusive_group() -> None:
    sim = start(database_config(witnesses=1))
    sim.node(1).power_off()
    sim.run(5)
    assert serving(sim) == []
    assert (confirm_off(sim), serving(sim)) == ("", ["node2"])


@pytest.mark.parametrize("trusts_arp", [False, True])
def test_only_trusted_replies_prevent_forcing_quorum(trusts_arp: bool) -> None:
    sim = start(build_cluster(3), trusts_arp=trusts_arp)
    sim.node(1).power_off()
    sim.node(3).power_off()
    sim.run(4)
    if trusts_arp:
        assert sim.node(2).run_command("force-quorum") == "force-node-answers"
        assert confirm_off(sim, ignore_arp=True) == ""
    assert sim.node(2).run_command("force-quorum") == ""


@pytest.mark.parametrize("nodes", [2, 3])
def test_override_applies_until_the_node_returns(nodes: int) -> None:
    sim = start(database_config(nodes), trusts_arp=True)
    sim.node(1).power_off()
    sim.run(2)
    assert (confirm_off(sim), serving(sim)) == ("fence-vip-responds", [])
    assert (confirm_off(sim, ignore_arp=True), serving(sim)) == ("", ["node2"])
    sim.node(1).boot()
    sim.run(4)
    engine = sim.node(2).engine
    assert engine is not None and not engine.state.overrides.get(IgnoreArpOverride, "node1")


@pytest.mark.slow
@both_kinds
@pytest.mark.parametrize("seed", range(5))
def test_random_faults_never_give_a_pair_two_owners(config: ClusterConfig, seed: int) -> None:
    rng = random.Random(seed)
    sim = start(config)
    network = sim.world.network
    for _ in range(5):
        machine = rng.choice(sim.world.machines)
        match rng.choice(["power", "partition", "one-way", "split", "unplug", "firewall", "heal"]):
            case "power" if machine.powered:
                machine.power_off()
            case "partition":
                sim.partition(1)
            case "one-way":
                network.heartbeats_cut.add(("eth0", machine.index, 1 - machine.index))
            case "split":
                network.pairs_cut.add("eth0")
            case "unplug":
                network.interface_faults[machine.index, "eth0"] = "silent"
            case "firewall":
                network.firewalled.add(machine.index)
            case _:
                network.heal()
        for _ in range(rng.randrange(60)):
            sim.run(0.1)
            assert len(serving(sim)) <= 1
    network.heal()
    for machine in sim.world.machines:
        if not machine.powered:
            machine.boot()
    sim.run(15)
    assert len(serving(sim)) == 1
