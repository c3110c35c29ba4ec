"""Edits of running groups on every topology (docs/design/configuration.md#reconciling).

The real engine and pulse run in the simulator. The tests judge by the agents' operations and by what runs on the hosts.
"""

from __future__ import annotations

import re
from unittest import mock

import pytest
from msgspec.structs import replace

from hbcore.daemon.api.status import build_status
from hbcore.daemon.api.status_inputs import StatusInputs
from hbcore.daemon.uptime import LocalUptime
from hbcore.engine.engine import Engine
from hbcore.engine.groups.lifecycle import STOP_RETRIES
from hbcore.engine.operator.config_forecast import ProposedGroups, forecast_change
from hbcore.model.commands import CommandRefusedError, CommandVerb, PlanStep
from hbcore.model.config import (
    MANUAL_TAKEOVER,
    SECOND,
    Address,
    ClusterConfig,
    ConfigVersion,
    GroupDef,
    Resource,
    ResourcePolicy,
)
from hbcore.model.effects import Effect, FenceNode, RunOperation
from hbcore.model.group_change import list_concerned_groups
from hbcore.model.timing import PROFILES
from tests.support.engine.state_cache import cached_state
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.configs import DEVICE, build_cluster, with_fence_devices, with_ping_node
from tests.support.sim.invariants.majority import MajorityChecker

IPS = {"ip": "192.168.100.100", "alias": "192.168.100.101", "ip2": "192.168.100.102"}
SERVICES = ("fs", "db", "web", "MailTo")
POLICY = ResourcePolicy(monitor_ns=2 * SECOND, stop_ns=8 * SECOND)


class Cluster(MajorityChecker):
    """A simulated cluster in which no service or address may start while it runs anywhere.

    A layout is written as in haresources, with "|" between the groups. The group that begins with "ip2" prefers node2.
    A group is exclusive if it has "db" or "fs", unless it ends with "~".

    Attributes:
        operations: The starts and stops since the last commit, such as "-db +db:new". Those on node2 end with "@2".
        fencers: The node that made each fencing attempt.
    """

    def __init__(self, base: ClusterConfig, layout: str) -> None:
        super().__init__()
        self.operations: list[str] = []
        self.fencers: list[str] = []
        self.config = base
        all_groups = self.build("ip alias | ip2")
        self.config = self.build(layout)
        world = SimWorld(all_groups, self, configs=(self.config,) * len(base.nodes))
        world.shared_services = {name: ("ip", name) for name in SERVICES}
        self.first, self.second, *_ = world.machines
        for machine in world.machines:
            machine.boot()
        self.run(7)

    def build(self, layout: str, policy: ResourcePolicy = POLICY) -> ClusterConfig:
        groups = []
        for line in layout.split("|"):
            resources = tuple(build_resource(word, policy) for word in line.strip("~ ").split())
            name = resources[0].name
            prefer = sorted(self.config.resource_nodes, key=lambda node: name == "ip2" and node != "node2")
            exclusive = ("db" in line or "fs" in line) and "~" not in line
            groups.append(GroupDef(name, tuple(prefer), resources, exclusive))
        return replace(self.config, groups=tuple(groups), version=ConfigVersion(self.config.version.number + 1))

    def commit(self, layout: str, *, without: SimMachine | None = None, policy: ResourcePolicy = POLICY) -> None:
        self.operations.clear()
        self.config = self.build(layout, policy)
        for machine in self.world.machines:
            if machine is not without:
                machine.load_config(self.config)

    def move(self, layout: str, *, isolated: SimMachine | None = None) -> None:
        """Stop the groups concerned, commit, and start them. A node may be `isolated` just before the commit."""
        groups = self.build(layout).groups
        stopped = {group.name for group in self.config.groups} & set(list_concerned_groups(self.config.groups, groups))
        for name in sorted(stopped):
            assert self.second.run_command(CommandVerb.STOP, group=name) == ""
        self.run(7)  # past the time for which a former owner claims nothing
        if isolated is not None:
            self.isolate(isolated)
        self.commit(layout, without=isolated)
        for group in groups:
            if group.name in stopped:
                assert self.second.run_command(CommandVerb.START, group=group.name) == ""

    def forecast(self, layout: str) -> list[PlanStep]:
        assert self.first.engine is not None
        state = self.first.engine.state
        state.extend_steady_state(self.first.now)
        return forecast_change(state, ProposedGroups(self.build(layout).groups, False), self.first.now)

    def run(self, seconds: float) -> str:
        """Advance the simulation, and return the operations."""
        self.world.run(seconds)
        assert self.violations == []
        return " ".join(self.operations)

    def isolate(self, machine: SimMachine) -> None:
        self.world.network.interface_faults[machine.index, DEVICE] = "silent"

    def hosts(self, service: str) -> list[str]:
        return [machine.name for machine in self.world.machines if ("ip", service) in machine.kernel.services]

    def check_single_owner(self, machine: SimMachine, group: str) -> None:
        """Do nothing: services move between groups. `on_step` checks what the cluster starts."""

    def on_step(self, machine: SimMachine, engine: Engine, effects: list[Effect]) -> None:
        self.fencers += [machine.name for effect in effects if isinstance(effect, FenceNode)]
        for run in effects:
            if isinstance(run, RunOperation) and run.operation != "status":
                sign = "+" if run.operation == "start" else "-"
                suffix = "" if machine is self.first else f"@{machine.index + 1}"
                self.operations.append(sign + ":".join((run.resource.name, *run.resource.args)) + suffix)
                assert run.operation == "stop" or not self.hosts(run.resource.name)
                if run.operation == "start" and run.resource.address:
                    assert not any(self.answers(peer, run.resource.address.ip) for peer in machine.peers)

    def answers(self, machine: SimMachine, ip: str) -> bool:
        return machine.kernel.is_answering(self.world.group_of[ip], ip, machine.now)


@cached_state
def boot_cluster(base: ClusterConfig, layout: str) -> Cluster:
    return Cluster(base, layout)


def build_resource(word: str, policy: ResourcePolicy) -> Resource:
    name, *args = word.split(":")
    if name in IPS:
        return Resource(name, "address", "IPaddr", address=Address(IPS[name], int(args[0]) if args else 24, DEVICE))
    return Resource(name, "script", name, tuple(args), policy=policy)


@pytest.fixture(
    params=[(2, 0), pytest.param((3, 1), marks=pytest.mark.system), pytest.param((3, 0), marks=pytest.mark.slow)],
    ids=["pair", "witness", "three"],
)
def base(request: pytest.FixtureRequest) -> ClusterConfig:
    nodes, witnesses = request.param
    config = replace(build_cluster(nodes, witnesses=witnesses), timing=PROFILES["vm"], auto_failback=False)
    return with_fence_devices(with_ping_node(config))


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        ("ip db", "ip db web", "+web"),
        ("ip db", "ip alias db", "+alias"),
        ("ip db", "ip MailTo db", "+MailTo"),
        ("ip MailTo db", "ip db", "-MailTo"),
        ("ip db web", "ip db", "-web"),
        ("ip db web", "ip fs db web", "-web -db +fs +db +web"),
        ("ip fs db web", "ip db web", "-web -db -fs +db +web"),
        ("ip fs db:old web alias", "ip fs db:new web alias", "-web -db:old +db:new +web"),
        ("ip fs db web", "ip fs web db", "-web -db +web +db"),
        ("ip db", "ip:25 db", "-db -ip +ip +db"),
    ],
)
def test_edit_restarts_exactly_what_it_affects(base: ClusterConfig, before: str, after: str, expected: str) -> None:
    cluster = boot_cluster(base, before)
    restarts = {step.subject for step in cluster.forecast(after) if step.kind == "move"}
    cluster.commit(after)
    assert cluster.run(6) == expected
    performed = {re.split("[:@]", operation)[0] for operation in cluster.operations}
    assert restarts == {name for name in (*IPS, *SERVICES) if {f"-{name}", f"+{name}"} <= performed}
    for machine in cluster.world.machines:
        assert machine.engine is not None
        assert not any(group.is_reconciling for group in machine.engine.state.groups.values())


@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        ("ip web", "ip web db", "+ip +web +db"),
        ("ip web db", "ip web", "+ip +web"),
        ("ip db", "ip2 ip db", "+ip2@2 +ip@2 +db@2"),
        ("ip web", "ip2 web", "+ip2@2 +web@2"),
        ("ip fs db", "ip fs | ip2 db", "+ip +fs +ip2@2 +db@2"),
        ("ip fs | ip2 db", "ip fs db", "+ip +fs +db"),
        ("ip fs | ip2 db", "ip db | ip2 fs", "+ip +db +ip2@2 +fs@2"),
        ("ip alias web | ip2", "ip web | ip2 alias", "+ip +web +ip2@2 +alias@2"),
    ],
)
def test_stopped_groups_start_with_moved_resources(base: ClusterConfig, before: str, after: str, expected: str) -> None:
    cluster = boot_cluster(base, before)
    cluster.move(after)
    assert sorted(cluster.run(5).split()) == sorted(expected.split())
    assert "vip-conflict" not in cluster.counts


@pytest.mark.parametrize("is_restarted", [False, True])
@pytest.mark.parametrize(
    ("before", "after", "expected"),
    [
        ("ip db:old", "ip2 db:new ~", "-db:old -ip +ip2 +db:new"),
        ("ip web", "ip2 web", "-web -ip +ip2 +web"),
        ("ip fs db | ip2 web ~", "ip fs | ip2 web db ~", "-db +db"),
        ("ip db ~", "ip db", "-db -ip +ip +db"),
        ("ip db", "ip db ~", "-db -ip +ip +db"),
    ],
)
def test_node_that_skips_the_stop_of_a_move_stops_before_it_starts(
    base: ClusterConfig, before: str, after: str, expected: str, is_restarted: bool
) -> None:
    cluster = boot_cluster(base, before)
    cluster.second.request_shutdown()
    cluster.run(3)
    for service in SERVICES:
        cluster.first.agents["ip", service] = AgentBehavior(stop_ns=2 * SECOND)
    if is_restarted:
        cluster.commit(after, without=cluster.first)
        assert cluster.first.hot_restart(cluster.config) == ""
    else:
        cluster.commit(after)
    assert cluster.run(10).replace("@3", "") == expected  # a third server may win the election after the stop


def test_group_that_is_removed_before_its_first_probe_is_forgotten(base: ClusterConfig) -> None:
    cluster = boot_cluster(base, "ip db")
    cluster.first.agents["ip", "db"] = AgentBehavior(stop_ns=SECOND)
    cluster.commit("ip2 db", without=cluster.second)
    cluster.run(1)
    assert cluster.second.engine is not None
    cluster.second.engine.load_config(cluster.config, cluster.second.now)  # it fetches both versions at once
    cluster.commit("ip db", without=cluster.first)
    cluster.run(0.1)
    cluster.first.load_config(cluster.config)
    cluster.run(6)
    assert len(cluster.hosts("db")) == 1
    for machine in cluster.world.machines:
        assert machine.engine is not None
        assert list(machine.engine.state.groups) == ["ip"]


def test_policy_applies_without_a_restart(base: ClusterConfig) -> None:
    cluster = boot_cluster(base, "ip db")
    cluster.commit("ip db", policy=replace(POLICY, monitor_ns=0))
    cluster.first.kernel.services.clear()
    assert cluster.run(4) == ""
    cluster.commit("ip db")
    assert cluster.run(1) == "-db +db"


@pytest.mark.parametrize("after", ["ip db:new", "ip2 db:new"])
def test_new_hbcored_stops_what_its_predecessor_started(base: ClusterConfig, after: str) -> None:
    cluster = boot_cluster(base, "ip db:old")
    cluster.first.kill_hbcored()
    cluster.commit(after)
    cluster.first.config = cluster.config
    cluster.first.start_hbcored()
    cluster.run(12)
    assert [item.removesuffix("@2") for item in cluster.operations if "db" in item] == ["-db:old", "+db:new"]


@pytest.mark.system
@pytest.mark.parametrize("after", ["ip db:new", "ip fs db:old"])
def test_owner_that_misses_an_edit_is_fenced_before_the_new_definition_starts(base: ClusterConfig, after: str) -> None:
    cluster = boot_cluster(base, "ip db:old")
    cluster.first.agents["ip", "db"] = AgentBehavior(failing=frozenset({"stop"}))
    cluster.isolate(cluster.first)
    cluster.commit(after, without=cluster.first)
    cluster.second.kill_daemon()
    cluster.run(1)
    cluster.first.can_boot = False
    for _ in range(45):
        cluster.run(1)
        if cluster.hosts("db") == ["node2"]:
            break
    cluster.run(5)  # past the deadtime and two monitors
    assert cluster.hosts("db") == ["node2"]


@pytest.mark.system
@pytest.mark.parametrize(
    ("before", "after"), [("ip db", "ip2 db"), ("ip db ~", "ip db"), ("ip db | ip2 fs", "ip2 fs db")]
)
def test_move_completes_without_a_server_that_is_lost_at_the_commit(
    base: ClusterConfig, before: str, after: str
) -> None:
    cluster = boot_cluster(base, before)
    cluster.first.can_boot = False
    cluster.move(after, isolated=cluster.first)
    cluster.run(25)
    assert cluster.hosts("db") == ["node2"]


@pytest.mark.parametrize("is_restarted", [False, True])
def test_majority_fences_a_server_that_is_lost_before_it_probes_a_new_service(is_restarted: bool) -> None:
    cluster = boot_cluster(with_fence_devices(build_vm_cluster(3, witnesses=1)), "ip fs")
    cluster.second.kernel.services.add(("ip", "db"))
    cluster.second.can_boot = False
    cluster.isolate(cluster.second)
    cluster.commit("ip fs db", without=cluster.second)
    if is_restarted:
        cluster.first.kill_daemon()
    assert cluster.run(20) == "+db"
    assert cluster.fencers == ["node1"]


def test_owner_recovers_its_group_while_a_new_resource_waits(base: ClusterConfig) -> None:
    cluster = boot_cluster(base, "ip db | ip2")
    cluster.commit("ip db web | ip2", without=cluster.second)
    assert cluster.run(1) == ""
    cluster.first.kernel.services.clear()
    assert cluster.run(4) == "-db +db"
    cluster.second.load_config(cluster.config)
    assert cluster.run(2) == "-db +db +web"


def interrupt_network(cluster: Cluster) -> None:
    """Isolate all nodes until node1 has lost its address. The outage ends when the simulation continues."""
    cluster.operations.clear()
    for machine in cluster.world.machines:
        cluster.isolate(machine)
    cluster.run(2)
    assert not cluster.answers(cluster.first, IPS["ip"])
    cluster.world.network.interface_faults.clear()


@pytest.mark.parametrize("after", ["ip web MailTo", "ip web MailTo | ip2"])
def test_outdated_group_resumes_after_an_outage(base: ClusterConfig, after: str) -> None:
    cluster = boot_cluster(base, "ip web")
    cluster.commit(after, without=cluster.first)
    cluster.run(3)
    interrupt_network(cluster)
    assert [step for step in cluster.run(6).split() if "@" not in step] == ["-ip", "+ip"]


def test_outdated_node_does_not_resume_a_group_of_which_nothing_runs(base: ClusterConfig) -> None:
    cluster = boot_cluster(base, "ip alias")
    cluster.commit("ip", without=cluster.first)
    cluster.run(1)
    interrupt_network(cluster)
    assert "+alias" not in cluster.run(3)


def test_groups_resume_while_the_nodes_have_diverged(base: ClusterConfig) -> None:
    cluster = boot_cluster(base, "ip web")
    other = cluster.build("ip web MailTo | ip2 alias")
    cluster.commit("ip web", without=cluster.second)
    cluster.second.load_config(other)
    cluster.run(3)
    interrupt_network(cluster)
    assert "-web" not in cluster.run(6)
    assert cluster.answers(cluster.first, IPS["ip"])


def test_change_is_refused_if_the_group_could_not_start_again(base: ClusterConfig) -> None:
    cluster = boot_cluster(base, "ip db:old")
    cluster.second.power_off()
    cluster.run(5)
    for layout in ("ip db:new", "ip2 db:old", "ip db:old web"):
        with pytest.raises(CommandRefusedError, match="change-node-unreachable"):
            cluster.forecast(layout)
    assert cluster.first.run_command("fence", "node2") == ""
    cluster.run(1)
    assert [step.kind for step in cluster.forecast("ip db:new")] == ["move"]
    cluster.commit("ip db:new")
    assert cluster.run(3) == "-db:old +db:new"


@pytest.mark.parametrize("after", ["ip db:new", "ip2 db:new"])
def test_change_that_overlaps_with_maintenance_waits_for_its_end(base: ClusterConfig, after: str) -> None:
    cluster = boot_cluster(base, "ip db:old")
    assert cluster.first.run_command("maintenance-on") == ""
    cluster.run(2)
    with pytest.raises(CommandRefusedError, match="group-in-maintenance"):
        cluster.forecast(after)
    cluster.commit(after)
    assert cluster.run(4) == ""
    assert cluster.first.run_command("maintenance-off") == ""
    cluster.run(8)
    assert [item.removesuffix("@2") for item in cluster.operations if "db" in item] == ["-db:old", "+db:new"]


def freeze_removed_group_on_witness(*, lost: bool = False) -> tuple[Cluster, SimMachine]:
    """Return a cluster and its witness, the only node that still has "ip2". With `lost`, node2 failed beforehand."""
    cluster = boot_cluster(replace(build_cluster(3, witnesses=1), timing=PROFILES["vm"]), "ip db | ip2")
    witness = cluster.world.machines[2]
    if lost:
        cluster.second.can_boot = False
        cluster.second.power_off()
    cluster.commit("ip db", without=witness)
    cluster.run(6)
    assert witness.run_command("maintenance-on", "", "ip2") == ""
    cluster.run(2)
    witness.load_config(cluster.config)
    cluster.run(2)
    return cluster, witness


def list_nodes_in_maintenance(cluster: Cluster, group: str) -> list[str]:
    machines = cluster.world.machines
    return [machine.name for machine in machines if machine.engine and machine.engine.state.maintenance_of(group)]


def list_unmet(machine: SimMachine) -> list[str]:
    """Return the codes of what the latest command on this node still waits for."""
    assert machine.engine is not None
    *_, command = machine.engine.pending_commands.values()
    return [unmet.code for unmet in command.unmet]


@pytest.mark.parametrize("index", [0, 2], ids=["server", "witness"])
def test_any_node_ends_the_maintenance_of_a_group_that_no_server_has(index: int) -> None:
    cluster, witness = freeze_removed_group_on_witness()
    assert cluster.world.machines[index].run_command("maintenance-off") == ""
    cluster.run(4)
    assert list_nodes_in_maintenance(cluster, "ip2") == []
    assert witness.engine is not None
    assert list(witness.engine.state.groups) == ["ip"]


def test_maintenance_of_a_removed_group_ends_once_its_lost_server_is_confirmed_off() -> None:
    cluster, _ = freeze_removed_group_on_witness(lost=True)
    assert cluster.first.run_command("maintenance-off") == ""
    cluster.run(4)
    assert list_nodes_in_maintenance(cluster, "ip2") == ["node1", "node3"]
    assert list_unmet(cluster.first) == ["maintenance-unaccounted"]
    assert cluster.first.run_command("fence", "node2") == ""
    cluster.run(4)
    assert list_nodes_in_maintenance(cluster, "ip2") == []


def test_end_of_maintenance_waits_for_the_groups_that_have_not_been_removed() -> None:
    cluster, _ = freeze_removed_group_on_witness()
    assert cluster.first.run_command("maintenance-on", "", "ip") == ""
    cluster.run(2)
    cluster.second.kernel.services.add(("ip", "db"))
    assert cluster.first.run_command("maintenance-off") == ""
    cluster.run(4)
    assert "maintenance-duplicate" in list_unmet(cluster.first)


def test_maintenance_of_a_group_that_no_node_has_can_be_ended() -> None:
    cluster, witness = freeze_removed_group_on_witness()
    witness.kill_hbcored()
    witness.start_hbcored()
    cluster.run(6)
    assert cluster.first.run_command("maintenance-off") == ""
    cluster.run(2)
    assert list_nodes_in_maintenance(cluster, "ip2") == list_unmet(cluster.first) == []


def test_owner_that_cannot_stop_an_obsolete_resource_is_fenced(base: ClusterConfig) -> None:
    cluster = boot_cluster(base, "ip db:old")
    cluster.first.agents["ip", "db"] = AgentBehavior(failing=frozenset({"stop"}))
    cluster.first.can_boot = False
    cluster.commit("ip db:new")
    assert cluster.run(20).endswith("-db:old +ip@2 +db:new@2")


def test_changed_service_waits_for_the_probe_of_a_live_server(base: ClusterConfig) -> None:
    cluster = boot_cluster(base, "ip db:old")
    cluster.commit("ip db:new", without=cluster.second)
    assert cluster.run(3) == "-db:old"
    cluster.second.load_config(cluster.config)
    assert cluster.run(2) == "-db:old +db:new"


def test_standby_that_cannot_probe_a_new_service_is_fenced_before_it_starts(base: ClusterConfig) -> None:
    cluster = boot_cluster(base, "ip db")
    cluster.second.kernel.services.add(("ip", "fs"))
    cluster.second.agents["ip", "fs"] = AgentBehavior(failing=frozenset({"stop", "status"}))
    cluster.second.can_boot = False
    cluster.commit("ip fs db")
    assert cluster.run(20).endswith("-fs@2 +fs +db")


def test_address_and_notifier_do_not_wait_for_an_absent_standby(base: ClusterConfig) -> None:
    cluster = boot_cluster(base, "ip db")
    cluster.second.kill_hbcored()
    cluster.run(10)
    cluster.commit("ip alias db MailTo")
    assert cluster.run(3) == "+alias +MailTo"
    assert cluster.second.powered


def test_shutdown_during_a_change_hands_over_the_new_group(base: ClusterConfig) -> None:
    cluster = boot_cluster(base, "ip db")
    cluster.first.agents["ip", "db"] = AgentBehavior(stop_ns=SECOND)
    cluster.commit("ip2 db")
    cluster.run(0.5)
    cluster.first.request_shutdown()
    assert cluster.run(6) == "-db -ip +ip2@2 +db@2"


def test_mistyped_parameter_can_be_reverted(base: ClusterConfig) -> None:
    cluster = boot_cluster(base, "ip db")
    cluster.second.agents["ip", "web"] = AgentBehavior(failing=frozenset({"stop", "status"}))
    cluster.commit("ip db web:typo")
    cluster.run(2)
    cluster.commit("ip db")
    cluster.run(1)
    cluster.first.request_shutdown()
    assert cluster.run(4) == "-db -ip +ip@2 +db@2"


def test_edit_ends_the_backoff_of_a_failed_group(base: ClusterConfig) -> None:
    cluster = boot_cluster(base, "ip fs")
    for machine in cluster.world.machines:
        machine.agents["ip", "db"] = AgentBehavior(failing=frozenset({"start"}))
    cluster.commit("ip fs db")
    cluster.run(1)
    for machine in cluster.world.machines:
        machine.agents.clear()
    cluster.commit("ip fs:corrected db")
    cluster.run(7)
    assert cluster.hosts("db")


@pytest.mark.system
@pytest.mark.parametrize("layout", ["ip db:new", "ip fs db"])
def test_only_one_node_fences_an_owner_whose_stop_fails_in_an_edit(layout: str) -> None:
    cluster = boot_cluster(with_fence_devices(with_ping_node(build_cluster(3))), "ip db")
    cluster.first.agents["ip", "db"] = AgentBehavior(failing=frozenset({"stop"}))
    cluster.commit(layout)
    cluster.run(15)
    assert (cluster.fencers, cluster.hosts("db")) == (["node2"], ["node2"])


@pytest.mark.system
def test_cleanup_of_a_removed_group_lets_its_successor_start() -> None:
    cluster = boot_cluster(with_ping_node(build_cluster(2)), "ip db")
    cluster.first.agents["ip", "db"] = AgentBehavior(failing=frozenset({"stop"}))
    cluster.commit("ip2 db")
    cluster.run(12)
    cluster.first.agents.clear()
    assert "+db" not in cluster.run(2)
    assert cluster.second.run_command("cleanup", group="ip") == ""
    assert cluster.run(4).endswith("-db -ip +ip2@2 +db@2")


@pytest.mark.system
def test_cleanup_fails_while_a_removed_group_does_not_stop() -> None:
    cluster = boot_cluster(with_ping_node(build_cluster(2)), "ip db")
    behavior = AgentBehavior(failing=frozenset({"stop"}), status_ns=SECOND // 2)
    cluster.first.agents["ip", "db"] = behavior
    cluster.commit("ip2 db")
    cluster.run(18)
    assert cluster.second.run_command("cleanup", group="ip") == ""
    assert "+db" not in cluster.run(18)
    assert cluster.second.engine is not None
    (command,) = cluster.second.engine.pending_commands.values()
    assert command.failed_ns and command.unmet[0].code == "stop-failed-on-node"


@pytest.mark.system
def test_edit_fences_no_node_for_the_failed_stop_of_an_unrelated_non_exclusive_group() -> None:
    cluster = boot_cluster(with_fence_devices(with_ping_node(build_cluster(2))), "ip db | web")
    cluster.first.agents["web", "web"] = AgentBehavior(failing=frozenset({"stop"}))
    cluster.first.agents["ip", "db"] = AgentBehavior(stop_ns=3 * SECOND)
    cluster.commit("ip db")
    cluster.run(14)
    cluster.commit("ip2 db")
    cluster.run(8)
    assert (cluster.fencers, cluster.hosts("web"), len(cluster.hosts("db"))) == ([], ["node1"], 1)


def build_vm_cluster(nodes: int, witnesses: int = 0) -> ClusterConfig:
    config = build_cluster(nodes, witnesses=witnesses)
    return with_ping_node(replace(config, timing=PROFILES["vm"], auto_failback=False))


def cut_heartbeats(cluster: Cluster, first: SimMachine, second: SimMachine) -> None:
    cluster.world.network.heartbeats_cut |= {(DEVICE, first.index, second.index), (DEVICE, second.index, first.index)}
    cluster.run(3)


def test_new_address_starts_although_only_the_witness_hears_the_other_server() -> None:
    cluster = boot_cluster(build_vm_cluster(3, witnesses=1), "ip web | ip2")
    cut_heartbeats(cluster, cluster.first, cluster.second)
    cluster.commit("ip alias web:new | ip2 MailTo")
    cluster.run(3)
    assert {"+alias", "+web:new"} <= set(cluster.operations)


def test_new_address_of_an_exclusive_group_needs_no_fencing_after_a_daemon_crash() -> None:
    cluster = boot_cluster(build_vm_cluster(2), "ip db")
    cluster.second.power_off()
    cluster.run(5)
    cluster.commit("ip alias db", without=cluster.second)
    cluster.first.kill_daemon()
    assert cluster.run(8) == "+alias"


def test_restart_with_a_new_address_does_not_wait_for_a_lost_peer() -> None:
    cluster = boot_cluster(build_vm_cluster(2), "ip web")
    cluster.second.power_off()
    cluster.run(5)
    cluster.commit("ip alias web:new", without=cluster.second)
    assert cluster.run(3) == "-web +alias +web:new"


class UptimeCluster(Cluster):
    """A cluster that tracks uptimes as the daemons do."""

    def __init__(self, base: ClusterConfig, layout: str) -> None:
        self.inputs = {node: StatusInputs() for node in base.nodes}
        super().__init__(base, layout)

    def on_step(self, machine: SimMachine, engine: Engine, effects: list[Effect]) -> None:
        uptimes = self.inputs[machine.name].uptimes
        uptimes.record_peer_reports(engine.state.peers.values())
        super().on_step(machine, engine, uptimes.filter_effects(effects, engine.state.groups))

    def read_start_time(self, machine: SimMachine) -> float | None:
        assert machine.engine is not None
        machine.engine.state.extend_steady_state(machine.now)
        with mock.patch("time.time", return_value=machine.now / SECOND):
            return build_status(machine.engine, self.inputs[machine.name], machine.now).groups[0].since


@pytest.mark.parametrize("was_reloaded", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_only_a_restart_resets_the_uptime(base: ClusterConfig, was_reloaded: bool) -> None:
    cluster = UptimeCluster(base, "ip db")
    if was_reloaded:
        cluster.inputs["node1"].uptimes.local["ip"] = LocalUptime(1.0, {"ip": 1.0, "db": 1.0})
    before = [(machine, cluster.read_start_time(machine)) for machine in cluster.world.machines]
    for layout, starts in (("ip alias db MailTo web", 1), ("ip alias db", 1), ("ip alias db:new", 2)):
        cluster.commit(layout)
        assert cluster.run(2)
        assert cluster.counts["group-started"] == starts
        for machine, since in before:
            assert (cluster.read_start_time(machine) == pytest.approx(since, abs=0.01)) == (starts == 1)


def test_group_becomes_exclusive_while_its_node_has_lost_its_vote() -> None:
    cluster = boot_cluster(with_fence_devices(replace(build_cluster(3), timing=PROFILES["vm"])), "ip db ~")
    cluster.first.kill_pulse()
    cluster.run(1)
    cluster.commit("ip db")
    assert "-db" in cluster.run(8)
    (owner,) = (machine for machine in cluster.world.machines if machine.name in cluster.hosts("db"))
    assert cluster.answers(owner, IPS["ip"])


def restart_with_obsolete_service(cluster: Cluster, agent: AgentBehavior, layout: str) -> None:
    """Let a new hbcored on the first node find nothing but a database that `layout` replaces."""
    cluster.first.agents["ip", "db"] = agent
    cluster.first.kill_hbcored()
    cluster.first.kernel.addresses.clear()
    cluster.commit(layout)
    cluster.first.config = cluster.config
    cluster.first.start_hbcored()


def test_election_does_not_end_the_stop_of_a_found_service() -> None:
    cluster = boot_cluster(build_vm_cluster(3), "ip db:old")
    restart_with_obsolete_service(cluster, AgentBehavior(stop_ns=4 * SECOND), "ip db:new")
    assert "+db:new" in cluster.run(10)
    assert len(cluster.hosts("db")) == 1


def test_claim_in_a_pair_does_not_hide_a_found_service() -> None:
    cluster = boot_cluster(build_vm_cluster(2), "ip db:old ~")
    restart_with_obsolete_service(cluster, AgentBehavior(hanging=frozenset({"stop"})), "ip db:new ~")
    cluster.second.power_off()
    cluster.counts.clear()
    assert "+db:new" not in cluster.run(15)
    assert cluster.counts["claiming"] > 0


def test_withdrawn_claim_does_not_repeat_a_blocked_stop() -> None:
    cluster = boot_cluster(replace(build_cluster(3), timing=PROFILES["vm"]), "ip db:old")
    restart_with_obsolete_service(cluster, AgentBehavior(failing=frozenset({"stop"})), "ip db:new")
    cluster.isolate(cluster.first)
    assert cluster.run(15).split() == ["-db:old"] * (1 + STOP_RETRIES)


def test_new_daemon_finishes_stopping_a_removed_group_without_a_majority() -> None:
    cluster = boot_cluster(replace(build_cluster(3), timing=PROFILES["vm"]), "ip fs db | ip2")
    cluster.first.agents["ip", "fs"] = AgentBehavior(stop_ns=SECOND)
    cluster.commit("ip2")
    assert cluster.run(0.3) == "-db -fs"
    cluster.isolate(cluster.first)
    cluster.first.kill_daemon()
    cluster.run(2)
    assert cluster.hosts("fs") == []
    assert cluster.first.kernel.addresses == set()


# -- IDs (docs/design/configuration.md#ids) ----------------------------------------------------------------------------


def commit_named(
    c: Cluster, layout: str, *, without: SimMachine | None = None, delay_ns: int = 0, web_id: str = "web"
) -> None:
    """Like `Cluster.commit`, but give each group the kind of its last resource as its name and its ID."""
    config = c.build(layout)
    titled = (replace(group, title=group.resources[-1].kind, takeover_delay_ns=delay_ns) for group in config.groups)
    groups = (replace(group, id=web_id if group.title == "web" else group.title) for group in titled)
    c.operations.clear()
    c.config = replace(config, groups=tuple(groups))
    for machine in c.world.machines:
        if machine is not without:
            machine.load_config(c.config)


def start_named(nodes: int, layout: str, delay_ns: int = 0) -> Cluster:
    c = Cluster(with_fence_devices(with_ping_node(build_cluster(nodes))), layout)
    commit_named(c, layout, delay_ns=delay_ns)
    assert c.run(1) == "", "a new name restarts nothing"
    return c


@pytest.mark.system
@pytest.mark.parametrize("nodes", [2, 3])
@pytest.mark.parametrize("is_late", [False, True])
def test_stop_stays_with_its_group_when_addresses_are_exchanged(nodes: int, is_late: bool) -> None:
    c = start_named(nodes, "ip fs | ip2 db")
    assert c.first.run_command(CommandVerb.STOP, group="ip") == ""
    c.run(2)
    commit_named(c, "ip2 fs | ip db", without=c.second if is_late else None)
    c.run(2)
    c.second.load_config(c.config)
    assert "+fs" not in c.run(5)
    assert len(c.hosts("db")) == 1


@pytest.mark.system
@pytest.mark.parametrize("nodes", [2, 3])
def test_node_that_was_away_does_not_stop_the_successor_of_a_deleted_group(nodes: int) -> None:
    c = start_named(nodes, "ip db | ip2 web")
    assert c.second.run_command(CommandVerb.STOP, group="ip2") == ""
    c.run(2)
    c.world.crash(c.second, "power")
    for layout in ("ip db", "ip db | ip2 web"):
        commit_named(c, layout, without=c.second, web_id="web-2")
        c.run(2)
    c.second.config = c.config
    c.second.boot()
    c.run(25)
    assert c.hosts("web") == ["node2"]


def test_pin_follows_a_new_address() -> None:
    c = start_named(2, "ip2 db")
    assert c.first.run_command(CommandVerb.MOVE, "node1", "ip2") == ""
    c.run(3)
    for layout in ("ip db", "ip2 db"):
        commit_named(c, layout)
        assert "@2" not in c.run(4)
        assert c.hosts("db") == ["node1"]


def test_home_keeps_a_manual_group_with_a_new_address_on_its_node() -> None:
    c = start_named(3, "ip2 db", MANUAL_TAKEOVER)
    commit_named(c, "ip db", delay_ns=MANUAL_TAKEOVER)
    assert next(step for step in c.run(8).split() if step.startswith("+db")) == "+db@2"
