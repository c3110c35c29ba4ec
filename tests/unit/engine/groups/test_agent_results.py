"""Imperfect agents, stray copies and the start order on every topology (docs/design/resources.md).

The real engine and pulse run in the simulator. The tests judge by what runs on the hosts, by fencing and by health.
"""

from __future__ import annotations

from typing import Any

import pytest
from msgspec.structs import replace

from hbcore.api.analysis.health import evaluate_health
from hbcore.daemon.api.status import build_status
from hbcore.daemon.api.status_inputs import StatusInputs
from hbcore.engine.engine import Engine
from hbcore.model.commands import Command, CommandVerb
from hbcore.model.config import MANUAL_TAKEOVER, MS, SECOND, ClusterConfig, OnFail, Resource, ResourcePolicy
from hbcore.model.effects import Effect, RunOperation
from hbcore.model.events import OperationOutcome
from hbcore.model.timing import PROFILES
from tests.support.engine.majority import database_config
from tests.support.engine.state_cache import cached_state
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.configs import DEVICE, build_cluster, with_fence_devices, with_ping_node, with_watchdog
from tests.support.sim.invariants.majority import MajorityChecker

GROUP = "mysqld0"
DISK, DB = (GROUP, "disk"), (GROUP, "db")
STOP, STATUS = frozenset({"stop"}), frozenset({"status"})
POLICY = ResourcePolicy(monitor_ns=2 * SECOND, stop_ns=2 * SECOND, status_ns=4 * SECOND, settle_ns=3 * SECOND)


class Cluster(MajorityChecker):
    """A simulated cluster with an address, a disk and a database, which must never start while it runs elsewhere.

    Attributes:
        operations: The starts and stops of services during the last `run`, such as "node1 stop db".
        queried: The services whose status action has ever been run.
        intervals_ns: The interval that each node has last given to a status action.
    """

    def __init__(self, config: ClusterConfig) -> None:
        super().__init__()
        self.operations: list[str] = []
        self.queried: set[str] = set()
        self.intervals_ns: dict[str, int] = {}
        self._inputs = {node: StatusInputs() for node in config.nodes}
        self.first, self.second, *_ = SimWorld(config, self).machines

    def check_single_owner(self, machine: SimMachine, group: str) -> None:
        """Do nothing: the tests start stray copies. `on_step` checks what the cluster starts."""

    def on_step(self, machine: SimMachine, engine: Engine, effects: list[Effect]) -> None:
        for run in effects:
            if not isinstance(run, RunOperation) or run.resource.address:
                continue
            if run.operation == "status":
                self.queried.add(run.resource.name)
                self.intervals_ns[machine.name] = run.interval_ns
                continue
            self.operations.append(f"{machine.name} {run.operation} {run.resource.name}")
            assert run.operation == "stop" or run.group != GROUP or set(self.hosts) <= {machine.name}

    def boot(self, seconds: float = 7) -> Cluster:
        for machine in self.world.machines:
            if not machine.powered:
                machine.boot()
        self.run(seconds)
        return self

    def run(self, seconds: float, verb: str = "", node: str = "") -> None:
        """Advance the simulation, after running a command for the group on node1 if `verb` is given."""
        self.operations.clear()
        if verb:
            assert self.first.run_command(verb, node, GROUP) == ""
        self.world.run(seconds)
        assert self.violations == []

    @property
    def hosts(self) -> list[str]:
        return [machine.name for machine in self.world.machines if DB in machine.kernel.services]

    @property
    def fenced(self) -> int:
        return self.counts["powered off by fencing"]

    def problems(self, machine: SimMachine) -> dict[str, str]:
        """Return the severity of each of the machine's health problems, by code."""
        assert machine.engine is not None
        machine.engine.state.extend_steady_state(machine.now)
        status = build_status(machine.engine, self._inputs[machine.name], machine.now)
        return {problem.code: problem.state for problem in evaluate_health(status).problems}


PAIR = pytest.param((2, 0), id="pair")
WITNESS = pytest.param((3, 1), id="witness", marks=pytest.mark.system)
THREE = pytest.param((3, 0), id="three", marks=pytest.mark.slow)
# For what a node decides about its own resources, without regard to votes.
node_local = pytest.mark.parametrize("config", [PAIR, THREE], indirect=True)


@pytest.fixture(params=[PAIR, WITNESS, THREE])
def config(request: pytest.FixtureRequest) -> ClusterConfig:
    nodes, witnesses = request.param
    base = database_config(nodes, witnesses=witnesses, services=("disk", "db"))
    return with_policy(with_fence_devices(with_ping_node(replace(base, timing=PROFILES["vm"]))))


@cached_state
def boot_cluster(config: ClusterConfig) -> Cluster:
    return Cluster(config).boot()


def with_resources(config: ClusterConfig, *resources: Resource) -> ClusterConfig:
    return replace(config, groups=(replace(config.groups[0], resources=resources),))


def with_policy(config: ClusterConfig, **changes: object) -> ClusterConfig:
    address, disk, database = config.groups[0].resources
    return with_resources(
        config, address, replace(disk, policy=POLICY), replace(database, policy=replace(POLICY, **changes))
    )


def restart_hbcored(machine: SimMachine) -> None:
    machine.kill_hbcored()
    machine.start_hbcored()


# -- Stops -------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "agent",
    [
        AgentBehavior(closes_first=True, hanging=STOP),
        AgentBehavior(closes_first=True, failing=STOP),
        AgentBehavior(fixed_status=OperationOutcome.UNSUPPORTED, failing=STOP),
    ],
    ids=["timeout", "error", "no status"],
)
@pytest.mark.parametrize("crashes", [False, True])
def test_failed_stop_ends_in_fencing_whatever_the_status_says(
    config: ClusterConfig, agent: AgentBehavior, crashes: bool
) -> None:
    c = boot_cluster(config)
    c.first.agents[DB] = agent
    c.run(0.5, "group-move", "node2")
    if crashes:
        restart_hbcored(c.first)
    c.run(25)
    assert (c.fenced, c.hosts) == (1, ["node2"])


@pytest.mark.slow
def test_owner_counts_as_fenced_only_while_its_sbd_runs(config: ClusterConfig) -> None:
    c = Cluster(config)
    c.first.lacks_sbd = True
    c.boot()
    c.first.pause()  # a pair fences no host that answers
    c.second.kill_daemon()
    c.run(50)
    assert (c.fenced, c.hosts) == (0, ["node1"])
    c.first.resume()
    c.first.lacks_sbd = False
    c.first.kill_daemon()  # the simulator does not poll the host
    c.run(10)
    c.first.pause()
    c.run(70)
    assert c.fenced == 1


def boot_with_watchdog() -> Cluster:
    base = database_config(3, witnesses=1, services=("disk", "db"))
    return Cluster(with_policy(with_watchdog(replace(base, timing=PROFILES["vm"])))).boot()


@pytest.mark.system
@pytest.mark.parametrize(("verb", "node", "resets", "host"), [("group-move", "node2", 1, 2), ("group-stop", "", 0, 1)])
def test_failed_stop_ends_in_a_watchdog_reset_if_another_node_waits(
    verb: str, node: str, resets: int, host: int
) -> None:
    c = boot_with_watchdog()
    c.first.agents[DB] = AgentBehavior(failing=STOP)
    c.run(60, verb, node)
    assert (c.counts["restarted by the watchdog"], c.hosts) == (resets, [f"node{host}"])


@pytest.mark.slow
@pytest.mark.parametrize(
    "agent",
    [
        AgentBehavior(lifetime_ns=2 * SECOND, hanging=STOP),
        AgentBehavior(failing=frozenset({"start"}), fails_to_stop_if_dead=True),
    ],
    ids=["crash", "failed start"],
)
def test_service_that_neither_runs_nor_stops_causes_no_reset_loop(agent: AgentBehavior) -> None:
    c = boot_with_watchdog()
    for machine in c.world.machines:
        machine.agents[DB] = agent
    c.first.kernel.services.remove(DB)
    c.run(150)
    assert c.counts["restarted by the watchdog"] == 1


@pytest.mark.system
def test_disk_that_is_mounted_at_boot_does_not_keep_a_failed_group_on_its_node() -> None:
    c = boot_with_watchdog()
    c.world.enabled_services.add(DISK)
    c.first.agents[DB] = AgentBehavior(failing=frozenset({"start"}), fails_to_stop_if_dead=True)
    c.first.kernel.services.remove(DB)
    c.run(70)
    assert (c.counts["restarted by the watchdog"], c.hosts) == (1, ["node2"])


@pytest.mark.system
def test_disk_that_is_mounted_at_boot_does_not_keep_a_failed_dependent_on_its_node() -> None:
    base = boot_with_watchdog().world.config
    service = Resource("app", "script", "app", policy=POLICY)
    dependent = replace(base.groups[0], name="app", resources=(service,), runs_with=(GROUP,))
    c = Cluster(replace(base, groups=(*base.groups, dependent))).boot()
    c.world.enabled_services.add(DISK)
    c.first.agents["app", "app"] = AgentBehavior(failing=frozenset({"start"}), fails_to_stop_if_dead=True)
    c.first.kernel.services.remove(("app", "app"))
    c.run(70)
    assert (c.counts["restarted by the watchdog"], c.second.kernel.services) == (1, {DISK, DB, ("app", "app")})


@pytest.mark.system
@pytest.mark.parametrize("has_fencing", [False, True])
def test_owner_that_lacks_an_agent_for_a_minute_is_fenced(config: ClusterConfig, has_fencing: bool) -> None:
    c = Cluster(config if has_fencing else replace(config, fencing=())).boot()
    missing = AgentBehavior(fixed_status=OperationOutcome.NOT_INSTALLED, failing=STOP)
    for agent, seconds in ((missing, 20), (AgentBehavior(), 5), (missing, 55)):
        c.first.agents[DB] = agent
        c.run(seconds)
        assert c.operations == []
    c.run(30)
    if has_fencing:
        assert (c.fenced, c.hosts) == (1, ["node2"])
    else:
        assert c.operations == []


@pytest.mark.system
@pytest.mark.parametrize("is_restored", [False, True])
def test_owner_whose_new_daemon_lacks_an_agent_for_a_minute_is_fenced(config: ClusterConfig, is_restored: bool) -> None:
    c = boot_cluster(config)
    c.first.agents[DB] = AgentBehavior(is_missing=True)
    c.first.kill_daemon()
    c.run(50)
    assert c.operations == []
    c.first.agents[DB].is_missing = not is_restored
    c.run(35)
    if is_restored:
        assert (c.operations, c.hosts) == ([], ["node1"])
    else:
        assert (c.fenced, c.hosts) == (1, ["node2"])


@pytest.mark.system
def test_missing_agent_does_not_stop_a_group_with_manual_failover(config: ClusterConfig) -> None:
    group = replace(config.groups[0], takeover_delay_ns=MANUAL_TAKEOVER)
    c = Cluster(replace(config, groups=(group,))).boot(15)
    c.first.agents[DISK] = AgentBehavior(fixed_status=OperationOutcome.NOT_INSTALLED, failing=STOP)
    c.run(75)
    assert (c.operations, c.hosts) == ([], ["node1"])


@pytest.mark.system
@pytest.mark.parametrize("restarts", [False, pytest.param(True, marks=pytest.mark.slow)])
def test_nonexclusive_group_leaves_a_node_that_has_lost_an_agent(config: ClusterConfig, restarts: bool) -> None:
    c = Cluster(replace(config, groups=(replace(config.groups[0], exclusive=False),))).boot()
    c.first.agents[DB] = AgentBehavior(is_missing=True)
    c.first.kernel.services.remove(DB)
    if restarts:
        restart_hbcored(c.first)
    c.run(85)
    assert (c.fenced, c.hosts) == (0, ["node2"])


@pytest.mark.system
@pytest.mark.parametrize("service", [DISK, DB])
def test_node_that_never_had_the_software_is_not_fenced(config: ClusterConfig, service: tuple[str, str]) -> None:
    c = Cluster(config)
    c.second.agents[service] = AgentBehavior(lacks_software=True)
    c.boot()
    has_alarm = "alarm-not-installed" in c.problems(c.second)
    c.run(20, "group-move", "node2")
    assert c.fenced == 0
    assert c.hosts in (["node1"], ["node3"])  # node1 is no candidate just after its handover
    assert has_alarm == (service == DISK)


def test_owner_whose_software_is_removed_is_fenced(config: ClusterConfig) -> None:
    c = boot_cluster(config)
    c.first.agents[DB] = AgentBehavior(lacks_software=True)
    c.run(30)
    assert (c.fenced, c.hosts) == (1, ["node2"])


@node_local
def test_only_the_owner_runs_recurring_monitors(config: ClusterConfig) -> None:
    c = boot_cluster(config)
    assert (c.intervals_ns["node1"], c.intervals_ns["node2"]) == (POLICY.monitor_ns, 0)
    c.run(4, "group-move", "node2")
    assert (c.intervals_ns["node1"], c.intervals_ns["node2"]) == (0, POLICY.monitor_ns)


@node_local
def test_dead_service_whose_stop_fails_restarts_in_place(config: ClusterConfig) -> None:
    c = boot_cluster(config)
    c.first.agents[DB] = AgentBehavior(fails_to_stop_if_dead=True)
    c.first.kernel.services.remove(DB)
    c.run(3)
    assert c.operations == ["node1 stop db", "node1 start db"]


def test_services_that_die_together_restart_in_place(config: ClusterConfig) -> None:
    c = boot_cluster(config)
    c.first.agents[DB] = AgentBehavior(fails_to_stop_if_dead=True, status_ns=60 * MS)
    c.first.kill_services()
    c.run(3)
    assert c.operations == ["node1 stop db", "node1 stop disk", "node1 start disk", "node1 start db"]


def test_restart_in_place_survives_a_crash_after_the_failed_stop(config: ClusterConfig) -> None:
    c = boot_cluster(replace(config, fencing=()))
    c.first.agents[DB] = AgentBehavior(fails_to_stop_if_dead=True)
    c.first.agents[DISK] = AgentBehavior(start_ns=3 * SECOND)
    c.first.kill_services()
    c.run(2.5)
    assert c.operations[-1] == "node1 start disk"
    c.first.kill_daemon()
    c.run(10)
    assert c.hosts == ["node1"]


@pytest.mark.system
@pytest.mark.parametrize("crashes_later", [False, True])
def test_service_that_neither_runs_nor_stops_causes_no_fence_loop(config: ClusterConfig, crashes_later: bool) -> None:
    c = boot_cluster(config)
    for machine in c.world.machines:
        if crashes_later:
            machine.agents[DB] = AgentBehavior(lifetime_ns=2 * SECOND, hanging=STOP)
        else:
            machine.agents[DB] = AgentBehavior(failing=frozenset({"start"}), fails_to_stop_if_dead=True)
    c.first.kernel.services.remove(DB)
    c.run(50)
    c.first.kill_daemon()
    c.run(10)
    assert c.problems(c.first)["health-group-down"] == "critical"
    for machine in c.world.machines:
        machine.agents.clear()
    c.run(6, CommandVerb.CLEANUP)
    assert (c.fenced, len(c.hosts)) == (len(config.resource_nodes) - 1, 1)


@pytest.mark.system
@pytest.mark.parametrize("constraints", [{}, {"runs_with": (GROUP,)}, {"starts_after": (GROUP,)}], ids=str)
def test_groups_that_are_broken_on_different_nodes_cause_no_fence_loop(constraints: dict[str, Any]) -> None:
    pair = with_policy(with_fence_devices(replace(database_config(2, services=("disk", "db")), timing=PROFILES["vm"])))
    service, app = Resource("app", "script", "app", policy=POLICY), ("app", "app")
    other = replace(pair.groups[0], name="app", resources=(service,), **constraints)
    c = Cluster(replace(with_ping_node(pair), groups=(*pair.groups, other))).boot(10)
    broken = AgentBehavior(failing=frozenset({"start"}), fails_to_stop_if_dead=True)
    c.first.agents[app] = c.second.agents[DB] = broken
    c.first.kernel.services.remove(app)
    c.run(70)
    assert c.fenced == 1
    c.first.agents.clear()
    assert c.first.run_command(CommandVerb.CLEANUP, "node1", "app") == ""
    c.run(20)
    assert (c.fenced, c.first.kernel.services) == (2, {DISK, DB, app})


def test_failed_group_recovers_after_a_crash_while_the_peer_is_away(config: ClusterConfig) -> None:
    c = boot_cluster(config)
    c.second.request_shutdown()
    c.run(3)
    c.first.agents[DB] = AgentBehavior(failing=frozenset({"start"}))
    c.first.agents[DISK] = AgentBehavior(failing=STOP)
    c.first.kernel.services.remove(DB)
    c.run(3)
    c.first.agents.clear()
    c.first.kill_daemon()
    c.run(60)
    assert len(c.hosts) == 1


@node_local
def test_database_does_not_restart_before_the_monitor_of_its_disk_has_ended(config: ClusterConfig) -> None:
    c = boot_cluster(config)
    c.first.agents[DISK] = AgentBehavior(status_ns=300 * MS)
    c.first.kill_services()
    c.run(3)
    assert c.operations == ["node1 stop db", "node1 stop disk", "node1 start disk", "node1 start db"]


def test_shutdown_does_not_wait_for_an_inconclusive_probe(config: ClusterConfig) -> None:
    c = boot_cluster(config)
    c.first.agents[DISK] = AgentBehavior(fixed_status=OperationOutcome.REMOTE_UNRESPONSIVE)
    c.first.kill_daemon()
    c.first.request_shutdown()
    c.run(4)
    assert c.hosts == ["node2"]


@node_local
def test_dead_service_whose_stop_times_out_does_not_restart_in_place(config: ClusterConfig) -> None:
    c = boot_cluster(replace(config, fencing=()))
    c.first.agents[DB] = AgentBehavior(hanging=STOP)
    c.first.kernel.services.remove(DB)
    c.run(3)
    c.first.agents[DB] = AgentBehavior(fails_to_stop_if_dead=True)
    c.run(8)
    assert set(c.operations) == {"node1 stop db"}


@pytest.mark.system
@pytest.mark.parametrize("has_status", [True, False])
def test_only_a_confirmed_cleanup_replaces_a_successful_stop(config: ClusterConfig, has_status: bool) -> None:
    c = Cluster(with_policy(replace(config, fencing=()), has_status=has_status)).boot()
    c.first.agents[DB] = AgentBehavior(closes_first=True, failing=STOP)
    c.run(13, "group-move", "node2")
    c.run(13, "group-start")
    assert c.problems(c.first)["group-blocked"] == "critical"
    assert c.second.engine is not None
    assert c.second.engine.plan(c.second.now, Command(CommandVerb.CLEANUP, group=GROUP)).level == 4
    c.first.kernel.services.remove(DB)
    c.run(4, CommandVerb.CLEANUP)
    assert c.hosts == ["node2"]


# -- Probes ------------------------------------------------------------------------------------------------------------


def test_failed_probe_leads_to_a_stop_and_then_a_start(config: ClusterConfig) -> None:
    c = Cluster(config)
    c.first.agents[DB] = AgentBehavior(has_stale_pid_file=True)
    c.boot()
    assert c.operations == ["node1 stop db", "node1 start disk", "node1 start db"]


@node_local
def test_probe_of_an_unmonitored_disk_overrules_its_record(config: ClusterConfig) -> None:
    address, disk, database = config.groups[0].resources
    c = Cluster(with_resources(config, address, replace(disk, policy=replace(POLICY, monitor_ns=0)), database)).boot()
    c.first.kill_services()
    c.first.kill_daemon()
    c.run(4)
    assert c.first.kernel.services == {DISK, DB}


def test_hanging_probe_is_critical_until_a_stop_has_succeeded(config: ClusterConfig) -> None:
    c = Cluster(config)
    c.second.agents[DB] = AgentBehavior(hanging=STATUS)
    c.boot(3)
    assert "alarm-group-overdue" not in c.problems(c.first)
    c.run(8)
    assert c.problems(c.first)["alarm-group-overdue"] == "critical"
    c.run(10)
    assert c.operations == ["node2 stop db", "node1 start disk", "node1 start db"]


@pytest.mark.slow
@pytest.mark.parametrize(("boot_s", "hosts"), [(40, ["node1"]), (3, [])])
def test_broken_agent_on_a_standby_causes_one_watchdog_reset_when_a_start_waits(
    boot_s: int, hosts: list[str], monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr("tests.support.sim.cluster.machine.REBOOT_NS", boot_s * SECOND)
    c = boot_with_watchdog()
    c.second.agents[DB] = AgentBehavior(failing=STATUS | STOP)
    restart_hbcored(c.second)
    c.run(25)
    c.first.kernel.services.remove(DB)
    c.run(15)
    c.run(15, "group-stop")
    assert "self-fencing" not in {entry.code for entry in c.world.log}
    c.run(80, "group-start")
    assert (c.counts["restarted by the watchdog"], c.hosts) == (1, hosts)
    c.second.agents[DB] = AgentBehavior()
    c.run(65)
    assert c.hosts == ["node1"]


@pytest.mark.slow
def test_two_groups_with_broken_agents_cause_no_reset_loop(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr("tests.support.sim.cluster.machine.REBOOT_NS", 3 * SECOND)
    base = build_cluster(3, groups=2, witnesses=1, exclusive_groups=2)
    groups = []
    for group in base.groups:
        service = Resource(group.name, "script", group.name, policy=POLICY)
        groups.append(replace(group, prefer=("node1", "node2"), resources=(group.resources[0], service)))
    c = Cluster(with_watchdog(replace(base, groups=tuple(groups), timing=PROFILES["vm"]))).boot()
    for group in groups:
        c.second.agents[group.name, group.name] = AgentBehavior(failing=STATUS | STOP)
    restart_hbcored(c.second)
    c.run(25)
    for group in groups:
        assert c.first.run_command("group-stop", "", group.name) == ""
        c.run(10)
        assert c.first.run_command("group-start", "", group.name) == ""
        c.run(50)
        assert c.counts["restarted by the watchdog"] == 1


def test_broken_agent_on_a_standby_causes_fencing_only_when_a_start_waits(config: ClusterConfig) -> None:
    c = boot_cluster(config)
    c.second.agents[DB] = AgentBehavior(failing=STATUS | STOP)
    restart_hbcored(c.second)
    c.run(10)
    c.first.kill_daemon()
    c.run(3)
    c.first.kernel.services.remove(DB)
    c.run(5)
    assert (c.fenced, c.hosts, c.problems(c.second)["group-blocked"]) == (0, ["node1"], "warning")
    c.run(3, "group-stop")
    assert c.fenced == 0
    c.run(15, "group-start")
    assert (c.fenced, len(c.hosts)) == (1, 1)


@pytest.mark.system
def test_standby_with_a_broken_agent_fences_nobody_and_recovers_with_it(config: ClusterConfig) -> None:
    c = boot_cluster(config)
    c.second.agents[DB] = AgentBehavior(failing=STATUS | STOP)
    c.second.kill_daemon()
    c.run(10)
    c.world.network.heartbeats_cut |= {(DEVICE, 0, 1), (DEVICE, 1, 0)}
    c.run(12)
    c.world.network.heal()
    c.second.agents.clear()
    c.run(50)
    assert (c.fenced, c.hosts, c.problems(c.second)) == (0, ["node1"], {})


def test_timed_out_stop_after_a_failed_probe_is_remembered_by_the_next_daemon(config: ClusterConfig) -> None:
    c = Cluster(replace(config, fencing=()))
    c.second.kernel.services.add(DB)
    c.second.agents[DB] = AgentBehavior(closes_first=True, failing=STATUS, hanging=STOP)
    c.boot()
    c.second.agents[DB].failing = frozenset()
    c.second.kill_daemon()
    c.run(6)
    assert set(c.operations) == {"node2 stop db"}


def test_agent_that_is_broken_on_most_nodes_causes_no_fencing(config: ClusterConfig) -> None:
    c = Cluster(config)
    for machine in (c.first, c.second):
        machine.agents[DB] = AgentBehavior(failing=STATUS | STOP)
    c.boot(20)
    assert (c.fenced, c.problems(c.first)["group-blocked"]) == (0, "critical")


# -- Monitors ----------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("lifetime_ns", [1, 300 * MS])
def test_group_leaves_a_node_on_which_its_service_dies_at_once(config: ClusterConfig, lifetime_ns: int) -> None:
    c = boot_cluster(config)
    c.second.agents[DB] = AgentBehavior(lifetime_ns=lifetime_ns)
    c.run(12, "group-move", "node2")
    assert "node2 start db" in c.operations and c.hosts in (["node1"], ["node3"])


def test_third_node_is_tried_before_one_whose_start_has_failed() -> None:
    c = Cluster(with_policy(replace(database_config(3, witnesses=0, services=("disk", "db")), timing=PROFILES["vm"])))
    c.first.agents[DB] = AgentBehavior(lifetime_ns=1)
    c.second.agents[DB] = AgentBehavior(lifetime_ns=1, start_ns=10 * SECOND)  # outlasts node1's backoff
    c.boot(28)
    starts = [operation for operation in c.operations if operation.endswith("start db")]
    assert starts == ["node1 start db", "node2 start db", "node3 start db"]


def test_service_that_detaches_slowly_is_starting_until_its_status_says_running(config: ClusterConfig) -> None:
    c = boot_cluster(config)
    c.second.agents[DB] = AgentBehavior(fixed_status=OperationOutcome.STOPPED)
    c.run(2, "group-move", "node2")
    assert c.hosts == ["node2"] and "health-group" in c.problems(c.first)
    c.second.kill_daemon()
    c.run(1.5)
    assert c.operations == []
    c.second.agents.clear()
    c.run(5)
    assert (c.operations, c.problems(c.first)) == ([], {})


@node_local
@pytest.mark.parametrize(
    "status",
    [
        OperationOutcome.UNSUPPORTED,
        OperationOutcome.STOPPED_UNVERIFIED,
        OperationOutcome.UNCLEAR,
        OperationOutcome.RUNNING_UNVERIFIED,
    ],
)
def test_script_with_an_unusable_status_keeps_running_with_a_warning(
    config: ClusterConfig, status: OperationOutcome
) -> None:
    c = Cluster(config)
    c.first.agents[DB] = AgentBehavior(fixed_status=status)
    c.boot(10)
    assert c.problems(c.first) == {"status-unusable": "warning"}
    restart_hbcored(c.first)
    c.run(8)
    assert (c.operations, c.problems(c.first)) == ([], {"status-unusable": "warning"})


def test_script_without_a_status_is_never_queried_and_its_record_ends_with_a_reboot(config: ClusterConfig) -> None:
    config = with_policy(config, has_status=False)
    c = Cluster(with_resources(config, config.groups[0].resources[2])).boot()
    restart_hbcored(c.first)
    c.run(8)
    assert (c.operations, c.hosts, c.problems(c.first)) == ([], ["node1"], {})
    c.first.power_off()
    c.boot(10)
    assert (len(c.hosts), c.queried) == (1, set())


@node_local
def test_health_is_not_ok_without_a_successful_monitor(config: ClusterConfig) -> None:
    c = Cluster(with_policy(config, on_fail=OnFail.IGNORE)).boot()
    c.first.agents[DB] = AgentBehavior(fixed_status=OperationOutcome.REMOTE_UNRESPONSIVE)
    c.run(3)
    assert c.problems(c.first) == {"unverified-monitor": "unknown"}
    c.first.agents[DB] = AgentBehavior(fixed_status=OperationOutcome.STOPPED)
    c.run(3)
    assert c.problems(c.first) == {"alarm-failure-ignored": "critical"}


# -- Order and adoption ------------------------------------------------------------------------------------------------


def test_database_started_at_boot_is_stopped_before_its_disk_is_mounted(config: ClusterConfig) -> None:
    c = Cluster(config)
    c.first.kernel.services.add(DB)
    c.second.kernel.services.add(DB)
    c.boot()
    assert c.operations == ["node2 stop db", "node1 stop db", "node1 start disk", "node1 start db"]


def test_added_resource_starts_in_order_once_the_standbys_have_probed_it(config: ClusterConfig) -> None:
    address, _, database = config.groups[0].resources
    c = Cluster(with_resources(config, address, database)).boot()
    c.second.kernel.services.add(DISK)
    assert c.first.hot_restart(config) == ""
    c.run(2)
    assert c.operations == ["node1 stop db"]
    for machine in c.first.peers:
        assert machine.hot_restart(config) == ""
    c.run(3)
    assert c.operations == ["node2 stop disk", "node1 start disk", "node1 start db"]


def test_order_is_restored_at_the_end_of_maintenance(config: ClusterConfig) -> None:
    c = boot_cluster(config)
    c.run(2, "maintenance-on")
    c.first.kernel.services.remove(DISK)
    c.run(4, "maintenance-off")
    assert c.operations == ["node1 stop db", "node1 start disk", "node1 start db"]


@node_local
def test_database_is_stopped_before_a_disk_whose_status_always_succeeds(config: ClusterConfig) -> None:
    c = Cluster(config)
    c.first.agents[DISK] = AgentBehavior(fixed_status=OperationOutcome.RUNNING_UNVERIFIED)
    c.first.kernel.services.add(DB)
    c.boot()
    assert c.operations == ["node1 stop db", "node1 start disk", "node1 start db"]


@pytest.mark.parametrize("status", [OperationOutcome.RUNNING, OperationOutcome.FAILED])
def test_copy_started_since_the_last_probe_is_stopped_before_a_takeover(
    config: ClusterConfig, status: OperationOutcome
) -> None:
    c = Cluster(with_policy(config, monitor_ns=0))
    c.second.agents[DB] = AgentBehavior(fixed_status=OperationOutcome.FAILED)  # as long as its disk is not mounted
    c.boot()
    c.second.agents[DB].fixed_status = status
    c.second.kernel.services.add(DB)
    c.run(3, "group-move", "node2")
    assert c.operations[2:] == ["node2 stop db", "node2 start disk", "node2 start db"]


def test_service_whose_status_has_become_unclear_is_stopped_before_a_takeover(config: ClusterConfig) -> None:
    c = boot_cluster(config)
    c.second.agents[DB] = AgentBehavior(fixed_status=OperationOutcome.UNCLEAR)
    c.second.kernel.services.add(DB)
    c.run(3, "group-move", "node2")
    assert c.operations[2:] == ["node2 stop db", "node2 start disk", "node2 start db"]


def test_missing_address_or_notifier_restarts_nothing(config: ClusterConfig) -> None:
    c = Cluster(with_resources(config, Resource("MailTo", "script", "MailTo"), *config.groups[0].resources))
    c.first.kernel.services |= {DISK, DB}
    c.first.agents[GROUP, "MailTo"] = AgentBehavior(failing=STATUS)
    c.boot()
    assert c.operations == ["node1 start MailTo"]


def test_resource_is_stopped_by_its_record_after_a_crash_and_an_edit(config: ClusterConfig) -> None:
    c = boot_cluster(config)
    for machine in c.world.machines:
        machine.config = with_resources(config, *config.groups[0].resources[:2])
        restart_hbcored(machine)
    c.run(8)
    assert c.operations == ["node1 stop db"]


# -- Stray copies ------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("owner_probes", [False, True])
def test_copy_on_the_preferred_node_does_not_outrank_the_owner(config: ClusterConfig, owner_probes: bool) -> None:
    c = boot_cluster(config)
    c.first.request_shutdown()
    c.run(5)
    c.first.start_hbcored()
    c.run(5)
    c.first.power_off()
    c.first.kernel.services |= {DISK, DB}
    if owner_probes:
        c.second.agents[DB] = AgentBehavior(status_ns=3 * SECOND)
        c.second.kill_daemon()
    c.boot(10)
    assert (c.operations, c.hosts) == (["node1 stop db", "node1 stop disk"], ["node2"])


@pytest.mark.parametrize(("is_mounted", "hosts"), [(False, ["node1"]), (True, [])])
def test_missing_agent_blocks_the_other_nodes_only_if_a_part_of_the_group_is_found(
    config: ClusterConfig, is_mounted: bool, hosts: list[str]
) -> None:
    c = Cluster(config)
    c.second.agents[DB] = AgentBehavior(fixed_status=OperationOutcome.NOT_INSTALLED)
    c.second.boot()
    if is_mounted:
        c.second.kernel.services.add(DISK)
    c.boot(15)
    assert (c.hosts, c.fenced) == (hosts, 0)


def test_missing_agent_does_not_block_the_other_nodes_after_another_probe_has_failed(config: ClusterConfig) -> None:
    c = Cluster(config)
    c.second.agents[DISK] = AgentBehavior(failing=STATUS)
    c.second.agents[DB] = AgentBehavior(fixed_status=OperationOutcome.NOT_INSTALLED)
    c.boot(15)
    assert (c.hosts, c.fenced) == (["node1"], 0)
    assert "node2 stop disk" in c.operations


@node_local
def test_stray_copy_is_stopped_although_another_script_is_missing(config: ClusterConfig) -> None:
    c = boot_cluster(config)
    c.second.agents[DISK] = AgentBehavior(fixed_status=OperationOutcome.NOT_INSTALLED)
    c.second.kill_daemon()
    c.run(1)
    c.second.kernel.services.add(DB)
    c.run(61)
    assert c.operations == ["node2 stop db"] and "alarm-stray-copy" in c.problems(c.second)


@pytest.mark.system
def test_stray_copy_is_stopped_although_another_agent_blocks_the_standby(config: ClusterConfig) -> None:
    c = boot_cluster(config)
    c.second.agents[DISK] = AgentBehavior(failing=STATUS | STOP)
    c.second.agents[DB] = AgentBehavior(has_stale_pid_file=True)
    restart_hbcored(c.second)
    c.run(15)
    c.second.kernel.services.add(DB)
    c.run(60)
    assert (c.fenced, c.hosts) == (0, ["node1"])


@pytest.mark.system
def test_stray_copy_that_a_broken_agent_keeps_from_stopping_ends_in_fencing(config: ClusterConfig) -> None:
    c = boot_cluster(config)
    c.second.agents[DISK] = AgentBehavior(failing=STATUS)
    c.second.agents[DB] = AgentBehavior(failing=STATUS | STOP)
    restart_hbcored(c.second)
    c.run(15)
    del c.second.agents[DISK]
    c.second.kernel.services.add(DISK)
    c.run(60)
    assert (c.fenced, c.hosts) == (1, ["node1"])


@pytest.mark.parametrize("commanded", [0, 1])
def test_group_start_waits_for_the_stop_of_a_new_stray_copy(config: ClusterConfig, commanded: int) -> None:
    c = boot_cluster(config)
    c.run(3, "group-stop")
    c.second.agents[DB] = AgentBehavior(status_ns=3 * SECOND)
    c.second.kernel.services |= {DISK, DB}
    assert c.world.machines[commanded].run_command("group-start", "", GROUP) == ""
    c.run(6)
    assert c.operations == ["node2 stop db", "node2 stop disk", "node1 start disk", "node1 start db"]


def test_stray_copy_is_stopped_within_a_minute_and_raises_an_alarm(config: ClusterConfig) -> None:
    c = boot_cluster(config)
    c.second.kernel.services |= {DISK, DB}
    c.run(60)
    assert c.operations == ["node2 stop db", "node2 stop disk"]
    assert c.problems(c.second) == {"alarm-stray-copy": "warning"}
    assert c.second.run_command(CommandVerb.CLEANUP, "", GROUP) == ""
    assert c.problems(c.second) == {}


@pytest.mark.system
@pytest.mark.parametrize("is_found_at_startup", [False, True])
def test_stray_mount_of_a_disk_in_use_stays_critical(config: ClusterConfig, is_found_at_startup: bool) -> None:
    address, disk, database = config.groups[0].resources
    mount = replace(disk, agent="script", kind="Filesystem", args=("/dev/vg/db", "/srv", "ext4"))
    c = boot_cluster(with_resources(config, address, mount, database))
    c.second.kernel.services.add(DISK)
    if is_found_at_startup:
        restart_hbcored(c.second)
    c.run(60)
    assert c.operations == ["node2 stop disk"]
    assert c.problems(c.second) == {"alarm-stray-copy": "critical"}


def test_status_that_fails_after_a_stop_only_warns(config: ClusterConfig) -> None:
    c = boot_cluster(config)
    c.first.agents[DB] = AgentBehavior(fixed_status=OperationOutcome.FAILED, status_ns=100 * MS)
    c.run(8, "group-move", "node2")
    assert c.operations.count("node1 stop db") == 1
    assert c.problems(c.first) == {"status-not-stopped": "warning"}


def test_status_that_keeps_saying_running_after_a_stop_shows_a_stray_copy(config: ClusterConfig) -> None:
    c = boot_cluster(config)
    c.first.agents[DB] = AgentBehavior(fixed_status=OperationOutcome.RUNNING, status_ns=100 * MS)
    c.run(8, "group-move", "node2")
    assert c.operations.count("node1 stop db") > 1
    assert "node2 stop db" not in c.operations
    assert "alarm-stray-copy" in c.problems(c.first)


@pytest.mark.system
@node_local
@pytest.mark.parametrize("is_declared", [True, False])
def test_service_of_the_node_or_of_another_group_is_no_stray_copy(config: ClusterConfig, is_declared: bool) -> None:
    web = Resource("web", "script", "web", policy=replace(POLICY, per_node=is_declared))
    config = with_resources(config, *config.groups[0].resources, web)
    other = replace(config.groups[0], name="other", prefer=("node2", "node1"), resources=(web,), exclusive=False)
    c = Cluster(config if is_declared else replace(config, groups=(*config.groups, other)))
    c.world.shared_services = {"web": (GROUP, "web")}
    c.boot()
    c.second.kernel.services.add((GROUP, "web"))
    c.second.kill_daemon()
    c.run(65)
    assert (c.operations, c.problems(c.second)) == ([], {})
    c.second.kernel.services.add(DB)
    c.second.kill_daemon()
    c.run(3)
    assert c.operations == ["node2 stop db"]


def test_service_is_a_stray_copy_once_its_other_group_is_removed(config: ClusterConfig) -> None:
    web = Resource("web", "script", "web", policy=POLICY)
    config = with_resources(config, *config.groups[0].resources, web)
    other = replace(config.groups[0], name="other", prefer=("node2", "node1"), resources=(web,), exclusive=False)
    c = Cluster(replace(config, groups=(*config.groups, other)))
    c.world.shared_services = {"web": (GROUP, "web")}
    c.boot()
    for machine in c.world.machines:
        assert machine.load_config(config)
    c.run(5)
    assert not c.second.kernel.services
    c.second.kernel.services.add((GROUP, "web"))
    c.run(65)
    assert c.operations == ["node2 stop web"]
