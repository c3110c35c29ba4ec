"""Short network outages and stalls in a simulated cluster that has setup's configuration.

See docs/design/addresses.md#suspension.
"""

from __future__ import annotations

from itertools import product

import pytest
from msgspec.structs import replace

from hbcore.api.analysis.health import evaluate_health
from hbcore.config.load import parse_draft
from hbcore.model.config import SECOND, CheckDef, CheckKind, ClusterConfig, GuardMode
from hbcore.model.timing import PROFILES
from tests.support.cluster.database import PAIR, PAIR_WITH_WITNESS, THREE_NODES, TOPOLOGIES, Topology
from tests.support.cluster.harness import VIP
from tests.support.config.setup_files import render_setup_files
from tests.support.engine.majority import MajoritySim, nodes_running
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.configs import DEVICE, with_hooks
from tests.support.sim.health_observer import status_of
from tests.support.sim.network_faults import report_carrier

HTTPD = (VIP, "httpd")
every_topology = pytest.mark.parametrize("topology", TOPOLOGIES, ids=lambda topology: topology.name)
both_policies = pytest.mark.parametrize("topology", [PAIR, THREE_NODES], ids=lambda topology: topology.name)


def build_config(topology: Topology, *, has_gateway: bool = True, **group_settings: object) -> ClusterConfig:
    files = render_setup_files(topology, has_gateway=has_gateway)
    config = parse_draft({name: text.encode() for name, text in files.items()})
    # A simulated link reaches every peer, so one replaces the `ucast` lines.
    return replace(config, links=config.links[:1], groups=(replace(config.groups[0], **group_settings),))


def start_cluster(config: ClusterConfig) -> MajoritySim:
    """Return a cluster in which node1 serves. Any further start of the service takes two seconds."""
    sim = MajoritySim(config)
    assert sim.owners(VIP) == ["node1"]
    for machine in sim.world.machines:
        machine.agents[HTTPD] = AgentBehavior(start_ns=2 * SECOND)
    sim.checker.counts.clear()
    return sim


def fail_switch(sim: MajoritySim, fault: str = "silent") -> None:
    for machine in sim.world.machines:
        sim.world.network.interface_faults[machine.index, DEVICE] = fault
        if fault == "down":
            report_carrier(machine, DEVICE)


def restore_ports(sim: MajoritySim, *numbers: int) -> None:
    """Restore the ports of these nodes, or else of all."""
    for machine in [sim.node(number) for number in numbers] or sim.world.machines:
        if sim.world.network.interface_faults.pop((machine.index, DEVICE), "") == "down":
            report_carrier(machine, DEVICE)


def assert_undisturbed(sim: MajoritySim) -> None:
    assert sim.owners(VIP) == nodes_running(sim, HTTPD) == ["node1"]
    assert not sim.checker.counts["group-stopped"]


def test_setup_installs_standard_timing_and_manual_failback() -> None:
    config = build_config(PAIR)
    assert config.timing.deadtime_ns == PROFILES["standard"].deadtime_ns
    assert config.auto_failback and not config.has_auto_failback(config.groups[0])


@pytest.mark.parametrize(
    ("topology", "fault", "has_gateway"),
    [
        (PAIR, "silent", True),  # without a gateway, each node must assume that the other has failed (gap H3)
        (PAIR, "down", True),
        (PAIR, "down", False),
        (PAIR_WITH_WITNESS, "silent", True),
        (PAIR_WITH_WITNESS, "down", False),
        (THREE_NODES, "silent", False),
        (THREE_NODES, "down", True),
    ],
)
def test_switch_outage_restarts_nothing(topology: Topology, fault: str, has_gateway: bool) -> None:
    sim = start_cluster(build_config(topology, has_gateway=has_gateway))
    for seconds in (1, 2.03, 3.06):  # they end at different points of the heartbeat interval
        fail_switch(sim, fault)
        sim.run(seconds)
        restore_ports(sim)
        sim.run(1.5)
        assert_undisturbed(sim)


@every_topology
def test_owner_that_is_heard_last_after_an_outage_keeps_the_group(topology: Topology) -> None:
    sim = start_cluster(build_config(topology))
    fail_switch(sim)
    sim.run(1)
    restore_ports(sim, *range(2, len(sim.world.machines) + 1))
    sim.run(0.3)
    restore_ports(sim)
    sim.run(1.5)
    assert_undisturbed(sim)


@both_policies
def test_service_runs_without_its_address_until_the_grace_period_ends(topology: Topology) -> None:
    sim = start_cluster(build_config(topology))
    fail_switch(sim)
    sim.run(0.4)
    assert not sim.owners(VIP)
    sim.run(4)
    assert nodes_running(sim, HTTPD) == ["node1"]
    status = status_of(sim.node(1))
    assert status is not None and evaluate_health(status).state != "ok"
    (group,) = status.groups
    assert [reason.code for reason in group.reasons] == ["why-suspended"]
    assert [resource.state for resource in group.resources] == ["stopped", "started"]
    sim.run(1)
    assert not nodes_running(sim, HTTPD)


def test_check_that_needs_the_address_causes_no_restart() -> None:
    address, service = build_config(PAIR).groups[0].resources
    check = CheckDef("page", CheckKind.TCP, f"{VIP}:80", SECOND, SECOND)
    sim = start_cluster(build_config(PAIR, resources=(address, replace(service, check=check))))
    fail_switch(sim)
    sim.node(1).failing_checks.add(check.name)
    sim.run(3)
    sim.node(1).failing_checks.clear()
    restore_ports(sim)
    sim.run(1.5)
    assert_undisturbed(sim)


def test_service_does_not_wait_for_a_peer_that_was_lost_long_before() -> None:
    sim = start_cluster(build_config(PAIR))
    sim.node(2).power_off()
    sim.run(5)
    sim.node(1).freeze()
    sim.run(1)
    sim.node(1).thaw()
    sim.run(4)
    assert sim.owners(VIP) == ["node1"]


def test_unguarded_service_stops_a_deadtime_after_the_lease() -> None:
    sim = start_cluster(build_config(PAIR, guard=GuardMode.OFF))
    fail_switch(sim)
    sim.run(1)
    assert not nodes_running(sim, HTTPD)


@both_policies
def test_one_way_contact_ends_the_wait_after_a_deadtime(topology: Topology) -> None:
    sim = start_cluster(build_config(topology))
    fail_switch(sim)
    sim.run(1)
    sim.partition(1)
    sim.world.network.heartbeats_cut.remove((DEVICE, 1, 0))
    sim.world.network.pings_cut.add(1)  # so node2 cannot take over, which would also end the wait
    restore_ports(sim, 1, 2)
    sim.run(0.4)
    assert nodes_running(sim, HTTPD) == ["node1"]
    sim.run(0.4)
    assert not nodes_running(sim, HTTPD)


@pytest.mark.parametrize(
    ("topology", "seconds"), [*product([PAIR, THREE_NODES], [0.4, 0.6, 1, 3]), (PAIR_WITH_WITNESS, 0.6)]
)
def test_stall_of_the_owner_moves_the_service_at_most_once(topology: Topology, seconds: float) -> None:
    sim = start_cluster(build_config(topology))
    sim.node(1).freeze()
    sim.run(seconds)
    sim.node(1).thaw()
    sim.run(5)
    assert len(sim.owners(VIP)) == 1 and sim.owners(VIP) == nodes_running(sim, HTTPD)
    assert sim.checker.counts["group-stopped"] <= 1


@both_policies
def test_failback_waits_until_the_group_has_started(topology: Topology) -> None:
    sim = start_cluster(build_config(topology, failback=True))
    sim.world.log.clear()
    sim.node(1).freeze()
    sim.run(1)
    sim.node(1).thaw()
    sim.run(5)
    codes = [entry.code for entry in sim.world.log if entry.node == "node2"]
    assert [code for code in codes if code in ("group-started", "moving")] == ["group-started", "moving"]
    assert sim.owners(VIP) == ["node1"]


def test_split_without_a_majority_restarts_nothing() -> None:
    sim = start_cluster(build_config(Topology("four nodes", ("node1", "node2", "node3", "node4"))))
    sim.partition(1, 2)
    sim.run(2)
    sim.world.network.heal()
    sim.run(1.5)
    assert_undisturbed(sim)


@pytest.mark.parametrize("topology", [PAIR, PAIR_WITH_WITNESS], ids=lambda topology: topology.name)
def test_owner_that_was_replaced_meanwhile_runs_its_hook_again(topology: Topology) -> None:
    sim = MajoritySim(with_hooks(build_config(topology)))
    sim.world.network.interface_faults[0, DEVICE] = "silent"
    sim.run(1.5)
    assert sim.node(2).finished_hooks[-1] == "active"
    sim.node(2).power_off()
    if topology is PAIR:  # only the peer can confirm an ownership
        sim.node(2).boot()
    sim.run(1)
    sim.node(1).finished_hooks.clear()
    restore_ports(sim)
    sim.run(3)
    (owner,) = (machine for machine in sim.world.machines if [machine.name] == sim.owners(VIP))
    assert owner.finished_hooks[-2:] == ["standby", "active"]
