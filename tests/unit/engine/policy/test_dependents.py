"""A group that runs with and starts after another stops before it, and starts again afterward."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.api.analysis.incidents import list_incidents
from hbcore.engine.operator.config_forecast import ProposedGroups, forecast_change
from hbcore.engine.operator.postconditions import PendingCommand
from hbcore.engine.policy import interruption
from hbcore.model.commands import Command, CommandVerb
from hbcore.model.config import MANUAL_TAKEOVER, SECOND, ConfigVersion, GroupDef, Resource, ResourcePolicy
from hbcore.model.events import Actor, CommandReceived
from hbcore.model.timing import PROFILES
from tests.support.engine.state_cache import cached_state
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.configs import build_cluster, with_constraint, with_fence_devices, with_ping_node
from tests.support.sim.health_observer import status_of
from tests.support.sim.invariants.majority import MajorityChecker
from tests.support.sim.placement_cases import get_engine

DISK, DB, APP = "httpd0", "httpd1", "httpd2"
SERVICES = {DISK: "disk", DB: "db", APP: "app"}
STOPS = ["-app@node1", "-db@node1", "-disk@node1"]
FAILS_TO_STOP = AgentBehavior(failing=frozenset({"stop"}))
TOPOLOGIES = [
    pytest.param((2, 0), id="pair"),
    pytest.param((3, 1), id="witness", marks=pytest.mark.slow),
    pytest.param((3, 0), id="three", marks=pytest.mark.slow),
]


def starts(node: str) -> list[str]:
    return [f"+{service}@{node}" for service in SERVICES.values()]


class Chain:
    """Three groups on node1. APP depends on DB, and DB on DISK. Each takes longer to stop than its primary."""

    def __init__(
        self,
        topology: tuple[int, int],
        *,
        fencing: bool = False,
        disk_agent: str = "Filesystem",
        exclusive: tuple[str, ...] = (DISK, DB),
    ) -> None:
        config = with_constraint(build_cluster(topology[0], 3, topology[1]), "runs_with", "starts_after")
        groups = []
        for group in config.groups:
            name = SERVICES[group.name]
            agent = disk_agent if group.name == DISK else name
            service = Resource(name, "script", agent, policy=ResourcePolicy(monitor_ns=SECOND))
            groups.append(replace(group, resources=(group.resources[0], service), exclusive=group.name in exclusive))
        self.config = replace(config, groups=tuple(groups), timing=PROFILES["wan"], version=ConfigVersion(1))
        if fencing:
            self.config = with_fence_devices(self.config)
        self.checker = MajorityChecker()
        self.world = SimWorld(self.config, self.checker)
        self.owner = self.world.machines[0]
        self.standby = self.world.machines[1]
        for machine in self.world.machines:
            for number, key in enumerate(SERVICES.items(), 1):
                machine.agents[key] = AgentBehavior(SECOND // 4, number * SECOND // 4)
            machine.boot()
            machine.can_boot = False
        assert self.run() == starts("node1")

    def run(self, seconds: int = 20) -> list[str]:
        """Advance the simulation, and return the services that have started (+) and ended (-), in order."""
        changes = []
        for _ in range(seconds * 10):
            before = self._list_services()
            self.world.run(0.1)
            after = self._list_services()
            changes += sorted(f"-{name}" for name in before - after) + sorted(f"+{name}" for name in after - before)
        assert self.checker.violations == []
        return changes

    def _list_services(self) -> set[str]:
        return {f"{name}@{machine.name}" for machine in self.world.machines for _, name in machine.kernel.services}

    def command(self, verb: CommandVerb, group: str = "", node: str = "") -> PendingCommand:
        engine = get_engine(self.standby)
        plan = engine.plan(self.standby.now, Command(verb, node, group))
        assert plan.refused == ""
        self.checker.manual_failover.on_plan(self.standby, plan)
        self.standby.send_event(CommandReceived(1, plan, Actor(0, name="root")))
        self.world.run(0.01)
        return engine.pending_commands[1]

    def edit(self, *groups: GroupDef) -> set[tuple[str, str]]:
        """Load the groups on all nodes. Return the kind and subject of the forecast steps for whole groups."""
        steps = forecast_change(get_engine(self.standby).state, ProposedGroups(groups, True), self.standby.now)
        version = ConfigVersion(get_engine(self.standby).state.config.version.number + 1)
        for machine in self.world.machines:
            machine.load_config(replace(self.config, groups=groups, version=version))
        return {(step.kind, step.subject) for step in steps if not step.group}

    def list_frozen(self) -> list[str]:
        return [name for name, group in get_engine(self.owner).state.groups.items() if group.frozen]


@cached_state
def boot_chain(topology: tuple[int, int]) -> Chain:
    return Chain(topology)


@pytest.fixture(params=TOPOLOGIES)
def sim(request: pytest.FixtureRequest) -> Chain:
    return boot_chain(request.param)


def test_standby_and_failback_stop_dependents_first(sim: Chain) -> None:
    standby = sim.command(CommandVerb.STANDBY, node="node1")
    assert sim.run() == STOPS + starts("node2")
    assert standby.done_ns
    sim.command(CommandVerb.ONLINE, node="node1")
    assert sim.run(30) == ["-app@node2", "-db@node2", "-disk@node2", *starts("node1")]


def test_stop_for_a_move_names_the_destination(sim: Chain) -> None:
    sim.command(CommandVerb.MOVE, DISK, "node2")
    sim.run(1)
    status = status_of(sim.owner)
    assert status is not None
    reason = status.groups[0].reasons[0]
    assert reason.code == "stopping-because"
    assert "node2" in reason.text


def test_shutdown_stops_dependents_first(sim: Chain) -> None:
    sim.owner.request_shutdown()
    assert sim.run() == STOPS + starts("node2")


def test_stop_and_start_of_the_primary_include_its_dependents(sim: Chain) -> None:
    stop = sim.command(CommandVerb.STOP, DISK)
    assert dict(stop.plan.expected) == dict.fromkeys(SERVICES, "")
    assert sim.run() == STOPS
    start = sim.command(CommandVerb.START, DISK)
    assert dict(start.plan.expected) == dict.fromkeys(SERVICES, "node1")
    assert sim.run() == starts("node1")
    assert stop.done_ns
    assert start.done_ns


def test_restart_succeeds_only_when_the_dependents_run_again(sim: Chain) -> None:
    restart = sim.command(CommandVerb.RESTART, DISK)
    changes: list[str] = []
    for _ in range(20):
        changes += sim.run(1)
        assert not restart.done_ns or changes == STOPS + starts("node1")
    assert restart.done_ns


@pytest.mark.system
def test_wait_for_a_slow_restart_of_the_primary_is_planned(sim: Chain) -> None:
    sim.owner.agents[DISK, "disk"] = AgentBehavior(stop_ns=15 * SECOND)
    sim.command(CommandVerb.RESTART, DISK)
    assert sim.run(12) == STOPS[:2]
    state = get_engine(sim.owner).state
    assert interruption.classify(state, state.groups[DB], sim.owner.now) == "planned"


def test_recovery_restarts_only_what_depends_on_the_failed_service(sim: Chain) -> None:
    sim.owner.kernel.services.discard((DB, "db"))
    assert sim.run() == ["-app@node1", "+db@node1", "+app@node1"]


@pytest.mark.system
def test_lost_address_and_daemon_restart_stop_nothing(sim: Chain) -> None:
    sim.owner.remove_address(sim.config.groups[0].addresses[0].ip)
    assert sim.run(3) == []
    sim.owner.kill_daemon()
    assert sim.run(10) == []


@pytest.mark.system
def test_order_survives_a_daemon_restart_during_the_stop(sim: Chain) -> None:
    sim.owner.agents[APP, "app"] = AgentBehavior(stop_ns=3 * SECOND, status_ns=SECOND)
    sim.command(CommandVerb.STANDBY, node="node1")
    assert sim.run(1) == []
    sim.owner.kill_daemon()
    assert sim.run(30) == STOPS + starts("node2")


def test_edit_of_the_primary_restarts_its_dependents(sim: Chain) -> None:
    disk, db, app = sim.config.groups
    changed = replace(disk, resources=(disk.resources[0], replace(disk.resources[1], args=("/dev/sdb", "/srv"))))
    assert sim.edit(changed, db, app) == {("move", DB), ("move", APP)}
    assert sim.run() == STOPS + starts("node1")


def test_edit_of_the_primary_can_delete_a_dependent_that_is_stopping(sim: Chain) -> None:
    disk, db, _ = sim.config.groups
    changed = replace(disk, resources=(disk.resources[0], replace(disk.resources[1], args=("/dev/sdb", "/srv"))))
    sim.command(CommandVerb.STANDBY, node="node1")
    sim.world.run(0.2)
    assert ("move", APP) not in sim.edit(changed, db)


@pytest.mark.system
def test_deleted_groups_keep_their_order(sim: Chain) -> None:
    app = replace(sim.config.groups[2], prefer=sim.config.resource_nodes, runs_with=(), starts_after=())
    assert sim.edit(app) == {("stop", DISK), ("stop", DB), ("move", APP)}
    changes = sim.run(30)
    assert [change for change in changes if change in STOPS] == STOPS
    assert changes[-1] == "+app@node1"


@pytest.mark.system
def test_order_of_deleted_groups_survives_daemon_restarts(sim: Chain) -> None:
    sim.owner.agents[APP, "app"] = AgentBehavior(stop_ns=6 * SECOND)
    for machine in sim.world.machines:
        assert machine.hot_restart(replace(sim.config, groups=(), version=ConfigVersion(2))) == ""
    assert sim.run(4) == []
    sim.owner.kill_daemon()
    assert sim.run() == STOPS


@pytest.mark.system
def test_dependents_stay_stopped_while_the_storage_is_disabled(sim: Chain) -> None:
    disk, db, app = sim.config.groups
    disabled = replace(disk, resources=disk.resources[:1], disabled=disk.resources[1:])
    assert sim.edit(disabled, db, app) == {("stop", DB), ("stop", APP)}
    assert sim.run() == STOPS
    status = status_of(sim.owner)
    assert status is not None
    assert [incident.kind for incident in list_incidents(status)] == ["disabled"]
    assert sim.edit(disk, db, app) == {("start", DB), ("start", APP)}
    assert sim.run() == starts("node1")


def test_failed_stop_keeps_the_storage_until_the_dependent_is_cleaned_up(sim: Chain) -> None:
    sim.owner.agents[APP, "app"] = FAILS_TO_STOP
    standby = sim.command(CommandVerb.STANDBY, node="node1")
    assert sim.run() == ["-db@node1"]  # it has no storage
    assert standby.failed_ns
    sim.owner.agents[APP, "app"] = AgentBehavior()
    sim.command(CommandVerb.CLEANUP, APP)
    assert sim.run() == ["-app@node1", "-disk@node1", *starts("node2")]


@pytest.mark.system
@pytest.mark.parametrize("topology", TOPOLOGIES)
@pytest.mark.parametrize("exclusive", [DISK, DB])
def test_failed_stop_over_storage_fences_the_node(topology: tuple[int, int], exclusive: str) -> None:
    sim = Chain(topology, fencing=True, exclusive=(exclusive,))
    sim.owner.agents[DB, "db"] = FAILS_TO_STOP
    sim.command(CommandVerb.STANDBY, node="node1")
    assert sim.run(60) == STOPS + starts("node2")
    assert not sim.owner.powered


@pytest.mark.parametrize("topology", TOPOLOGIES)
@pytest.mark.system
def test_primary_without_storage_leaves_despite_a_failed_stop(topology: tuple[int, int]) -> None:
    sim = Chain(topology, disk_agent="cache")
    sim.owner.agents[DB, "db"] = FAILS_TO_STOP
    sim.command(CommandVerb.STANDBY, node="node1")
    assert sim.run() == ["-app@node1", "-disk@node1", "+disk@node2"]


@pytest.mark.system
def test_lost_quorum_removes_the_address_at_once_and_the_storage_last() -> None:
    sim = Chain((3, 0), exclusive=(DB,))
    sim.owner.agents[DB, "db"] = AgentBehavior(stop_ns=15 * SECOND)
    for machine in sim.owner.peers:
        machine.power_off()
    changes = sim.run(6)
    assert sim.config.groups[0].addresses[0].ip not in sim.owner.kernel.addresses
    assert changes + sim.run(60) == STOPS


@pytest.mark.system
def test_manual_failover_of_a_dependent_holds_if_its_primary_is_lost() -> None:
    sim = Chain((3, 1), exclusive=(DB,))
    disk, db, app = sim.config.groups
    sim.edit(replace(disk, failback=False), replace(db, takeover_delay_ns=MANUAL_TAKEOVER), app)
    assert sim.run(5) == []
    sim.owner.suspend_pulse()
    changes = sim.run(20)
    sim.owner.resume_pulse()
    changes += sim.run(20)
    assert [change for change in changes if change.startswith("+")] == ["+disk@node2", *starts("node1")]


@pytest.mark.slow
@pytest.mark.parametrize("topology", TOPOLOGIES)
def test_primary_returns_to_the_home_of_a_manual_dependent(topology: tuple[int, int]) -> None:
    sim = Chain(topology, exclusive=())
    disk, db, app = sim.config.groups
    sim.edit(replace(disk, failback=False), replace(db, takeover_delay_ns=MANUAL_TAKEOVER), app)
    assert sim.run(4) == []
    sim.owner.power_off()
    assert sim.run() == ["+disk@node2"]
    sim.owner.can_boot = True
    sim.owner.boot()
    assert sim.run() == ["-disk@node2", *starts("node1")]


@pytest.mark.slow
def test_primary_stays_while_a_manual_dependent_retries_after_a_blackout(sim: Chain) -> None:
    sim.edit(*(replace(group, takeover_delay_ns=MANUAL_TAKEOVER) for group in sim.config.groups))
    assert sim.run(4) == []
    sim.owner.agents[DB, "db"] = AgentBehavior(failing=frozenset({"start"}))
    for machine in sim.world.machines:
        machine.power_off()
        machine.can_boot = True
        machine.boot()
    assert sim.run(25) == ["+disk@node1"]
    sim.owner.agents.clear()
    assert sorted(sim.run(30)) == ["+app@node1", "+db@node1"]
    sim.command(CommandVerb.STANDBY, node="node1")
    assert sim.run(15)[3:] == starts("node2")


def test_maintenance_includes_primaries_and_dependents(sim: Chain) -> None:
    sim.command(CommandVerb.MAINTENANCE_ON, DB)
    assert sim.run(5) == []
    assert sim.list_frozen() == [DISK, DB, APP]
    sim.command(CommandVerb.MAINTENANCE_OFF, DB)
    assert sim.run(10) == []
    assert sim.list_frozen() == []


@pytest.mark.system
def test_dependent_does_not_restart_on_storage_that_was_unmounted_in_maintenance(sim: Chain) -> None:
    sim.command(CommandVerb.MAINTENANCE_ON, DISK)
    sim.run(5)
    sim.owner.kernel.services.discard((DISK, "disk"))
    sim.owner.kernel.services.discard((APP, "app"))
    assert sim.run(12) == []
    sim.command(CommandVerb.MAINTENANCE_OFF, DISK)
    assert sim.run() == ["-db@node1", *starts("node1")]


def start_pair_with_exclusive_dependent() -> SimWorld:
    config = with_constraint(with_ping_node(build_cluster(2, 2)), "runs_with", "starts_after")
    primary, dependent = config.groups
    world = SimWorld(replace(config, groups=(primary, replace(dependent, exclusive=True))), MajorityChecker())
    for machine in world.machines:
        machine.boot()
    world.run(3)
    assert world.active_nodes(DB) == [0]
    return world


@pytest.mark.system
def test_exclusive_dependent_follows_its_primary_from_a_node_that_receives_nothing() -> None:
    world = start_pair_with_exclusive_dependent()
    world.network.interface_faults[0, "eth0"] = "no-rx"
    world.run(20)
    assert (world.active_nodes(DB), world.checker.violations) == ([1], [])


@pytest.mark.system
def test_lone_survivor_restarts_an_exclusive_dependent_after_a_network_outage() -> None:
    world = start_pair_with_exclusive_dependent()
    world.machines[1].can_boot = False
    world.machines[1].power_off()
    world.run(8)
    world.network.interface_faults[0, "eth0"] = "silent"
    world.run(2)
    world.network.interface_faults.clear()
    world.run(4)
    assert (world.active_nodes(DB), world.checker.violations) == ([0], [])


@pytest.mark.system
def test_node_whose_primary_is_blocked_does_not_keep_fencing_for_a_dependent() -> None:
    chain = Chain((2, 0), fencing=True, exclusive=(DISK, DB, APP))
    disk, database, app = chain.config.groups
    volume = Resource("volume", "script", "volume")
    disk = replace(disk, resources=(disk.resources[0], volume, disk.resources[1]))
    chain.edit(disk, replace(database, starts_after=()), app)
    chain.run()
    chain.command(CommandVerb.MOVE, DISK, "node2")
    chain.run()
    for machine in chain.world.machines:
        machine.can_boot = True
        machine.agents = dict.fromkeys(SERVICES.items(), AgentBehavior(failing=frozenset({"status", "stop"})))
    chain.run(90)
    assert chain.checker.counts["powered off by fencing"] == 1


@pytest.mark.system
def test_dependent_without_its_script_is_not_abandoned_over_exclusive_storage() -> None:
    sim = Chain((2, 0), exclusive=(DISK,))
    sim.owner.agents[DB, "db"] = AgentBehavior(is_missing=True)
    sim.owner.request_shutdown()
    assert sim.run(60) == ["-app@node1"]
