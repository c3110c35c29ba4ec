"""Maintenance mode on every topology, judged by what runs on the simulated hosts.

See docs/design/placement.md#maintenance.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.api.analysis.health import evaluate_health
from hbcore.api.analysis.incidents import list_incidents
from hbcore.api.schema.status import CheckStatus, ClusterStatus
from hbcore.daemon.api.status import build_status
from hbcore.daemon.api.status_inputs import StatusInputs
from hbcore.engine.engine import Engine
from hbcore.engine.operator.postconditions import PendingCommand
from hbcore.model.commands import Command, CommandVerb
from hbcore.model.config import MS, SECOND, AllFail, CheckDef, CheckKind
from hbcore.model.effects import StoredState
from hbcore.model.events import OperationOutcome
from tests.sim.scenarios import lifecycle_scenario
from tests.support.engine.majority import DB, PROXY, MajoritySim, database_config, nodes_running, run_exclusively
from tests.support.engine.state_cache import cached_state
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.configs import build_cluster, with_constraint, with_fence_devices, with_ping_node

PAIR = pytest.param(2, 0, id="two nodes")
WITNESS = pytest.param(3, 1, id="two and a witness")
THREE = pytest.param(3, 0, id="three")
every_topology = pytest.mark.parametrize(("nodes", "witnesses"), [PAIR, WITNESS, THREE])
# For tests in which a third server would only be one more standby.
both_modes = pytest.mark.parametrize(("nodes", "witnesses"), [PAIR, WITNESS])
WEB, DATABASE = "httpd0", "mysqld0"


def engine(sim: MajoritySim, node: int) -> Engine:
    result = sim.node(node).engine
    assert result is not None
    return result


def submit(sim: MajoritySim, verb: str, *, on: int = 2, node: str = "", group: str = "") -> PendingCommand:
    assert sim.node(on).run_command(verb, node, group) == ""
    commands = engine(sim, on).pending_commands
    return commands[max(commands)]


def complete(sim: MajoritySim, verb: str, *, node: str = "", group: str = "", seconds: float = 1) -> None:
    command = submit(sim, verb, node=node, group=group)
    run_exclusively(sim, seconds)
    assert command.done_ns, command.unmet


@cached_state
def database_in_maintenance(nodes: int, witnesses: int) -> MajoritySim:
    sim = MajoritySim(with_fence_devices(with_ping_node(database_config(nodes, witnesses=witnesses))))
    complete(sim, "maintenance-on")
    sim.checker.counts.clear()
    return sim


def read_status(sim: MajoritySim, node: int = 2) -> ClusterStatus:
    engine(sim, node).state.extend_steady_state(sim.node(node).now)
    return build_status(engine(sim, node), StatusInputs(key_bits=256), sim.node(node).now)


def health(sim: MajoritySim, node: int = 2) -> tuple[str, set[str]]:
    result = evaluate_health(read_status(sim, node))
    return result.state, {problem.code for problem in result.problems}


def is_guarded(sim: MajoritySim) -> bool:
    return WEB in sim.node(1).kernel.gated_groups


def test_maintenance_begins_during_a_rolling_upgrade() -> None:
    sim = MajoritySim(with_ping_node(database_config(2)))
    engine(sim, 2).state.version = "later"
    complete(sim, "maintenance-on")


@every_topology
def test_running_group_in_maintenance_is_not_an_outage(nodes: int, witnesses: int) -> None:
    sim = database_in_maintenance(nodes, witnesses)
    for node in range(1, nodes + 1):
        assert [incident.kind for incident in list_incidents(read_status(sim, node))] == ["maintenance"]


@every_topology
def test_service_stopped_in_maintenance_leads_the_incidents(nodes: int, witnesses: int) -> None:
    sim = database_in_maintenance(nodes, witnesses)
    sim.node(1).kernel.services.discard(DB)
    sim.run(12)
    for node in range(1, nodes + 1):
        first = list_incidents(read_status(sim, node))[0]
        assert (first.kind, first.state, first.action.group) == ("maintenance-down", "warning", DATABASE)


@pytest.mark.parametrize(
    ("node", "resource", "kind"),
    [("node1", DB, "maintenance-down"), ("node1", "", "maintenance-down"), ("node2", "", "maintenance")],
)
def test_only_a_failing_check_on_the_owner_means_a_hung_service(node: str, resource: str, kind: str) -> None:
    status = read_status(database_in_maintenance(2, 0))
    check = CheckStatus(node=node, group=DATABASE, name="port", resource=resource, state="failing")
    assert list_incidents(replace(status, checks=[check]))[0].kind == kind


@both_modes
def test_group_stopped_before_maintenance_is_not_an_outage(nodes: int, witnesses: int) -> None:
    sim = MajoritySim(with_ping_node(build_cluster(nodes, witnesses=witnesses)))
    complete(sim, "group-stop", group=WEB)
    complete(sim, "maintenance-on")
    assert [incident.kind for incident in list_incidents(read_status(sim))] == ["maintenance"]


@both_modes
def test_address_stays_up_across_a_stop_of_hbcored_and_is_guarded_again(nodes: int, witnesses: int) -> None:
    sim = MajoritySim(with_ping_node(build_cluster(nodes, witnesses=witnesses)))
    sim.checker.counts.clear()
    complete(sim, "maintenance-on", group=WEB)
    assert (is_guarded(sim), health(sim)) == (False, ("warning", {"maintenance-running"}))
    sim.node(1).request_shutdown()
    sim.run(3)
    assert (sim.node(1).clean_exit, sim.owners(), health(sim)[0]) == (True, ["node1"], "critical")
    sim.node(1).start_hbcored()
    sim.run(2)
    command = submit(sim, "maintenance-off", group=WEB)
    while engine(sim, 2).state.maintenance_of(WEB) and sim.world.now < sim.world.started_ns + 20 * SECOND:
        sim.run(0.01)
    assert is_guarded(sim)
    sim.run(1)
    assert command.done_ns
    assert (sim.owners(), sim.checker.downtimes, sim.checker.counts["starts"]) == (["node1"], [], 0)
    sim.node(1).freeze()
    sim.run(2)
    assert sim.owners() == ["node2"]


@pytest.mark.system
@both_modes
def test_stopped_service_is_left_alone_and_started_afterwards(nodes: int, witnesses: int) -> None:
    sim = database_in_maintenance(nodes, witnesses)
    sim.node(1).kernel.services.discard(DB)
    run_exclusively(sim, 12)
    assert (nodes_running(sim), health(sim)) == ([], ("warning", {"maintenance-partly-running"}))
    complete(sim, "maintenance-off")
    assert (nodes_running(sim), sim.checker.counts["starts"], sim.checker.counts["resource-failed"]) == (
        ["node1"],
        2,  # the proxy follows the database
        0,
    )


@pytest.mark.system
@every_topology
def test_dead_owner_is_neither_fenced_nor_replaced_until_confirmed_off(nodes: int, witnesses: int) -> None:
    sim = database_in_maintenance(nodes, witnesses)
    sim.node(1).power_off()
    run_exclusively(sim, 9)
    assert health(sim)[0] == "critical" and "maintenance-owner-lost" in health(sim)[1]
    command = submit(sim, "maintenance-off")
    run_exclusively(sim, 2)
    assert [unmet.code for unmet in command.unmet] == ["maintenance-unaccounted"]
    assert (nodes_running(sim), sim.checker.counts["fencing"]) == ([], 0)
    submit(sim, "fence", node="node1")
    run_exclusively(sim, 3)
    assert command.done_ns and nodes_running(sim) == ["node2"]


@every_topology
def test_rebooted_owner_starts_nothing(nodes: int, witnesses: int) -> None:
    sim = database_in_maintenance(nodes, witnesses)
    sim.node(1).power_off()
    sim.node(1).boot()
    run_exclusively(sim, 4)
    assert sim.checker.counts["starts"] == 0
    complete(sim, "maintenance-off", seconds=3)
    assert nodes_running(sim) == ["node1"]


@pytest.mark.system
@every_topology
def test_duplicate_prevents_the_exit_and_a_moved_instance_is_adopted(nodes: int, witnesses: int) -> None:
    config = database_config(nodes, witnesses=witnesses)
    sim = MajoritySim(replace(config, groups=(replace(config.groups[0], failback=True),)))
    complete(sim, "maintenance-on")
    first, second = sim.node(1).kernel, sim.node(2).kernel
    first.services.discard(DB)
    second.services |= {DB, PROXY}
    sim.checker.counts.clear()
    command = submit(sim, "maintenance-off")
    run_exclusively(sim, 1)
    assert command.failed_ns and [unmet.code for unmet in command.unmet] == ["maintenance-duplicate"]
    first.services.clear()
    first.addresses, second.addresses = set(), first.addresses
    run_exclusively(sim, 10)
    assert engine(sim, 2).state.running_node(DATABASE, sim.node(2).now) == "node2"
    assert (nodes_running(sim), sim.checker.counts["starts"], health(sim)[0]) == (["node2"], 0, "ok")


@every_topology
def test_unknown_state_prevents_the_exit(nodes: int, witnesses: int) -> None:
    sim = database_in_maintenance(nodes, witnesses)
    sim.node(1).kernel.services.discard(DB)
    sim.node(2).agents[DB] = AgentBehavior(fixed_status=OperationOutcome.UNKNOWN)
    command = submit(sim, "maintenance-off")
    run_exclusively(sim, 2)
    assert ([unmet.code for unmet in command.unmet], nodes_running(sim)) == (["maintenance-probing"], [])


@every_topology
def test_owner_keeps_its_lease_until_every_server_has_stored_the_maintenance(nodes: int, witnesses: int) -> None:
    sim = MajoritySim(with_ping_node(build_cluster(nodes, witnesses=witnesses)))
    sim.node(2).disk_full = True
    command = submit(sim, "maintenance-on", on=1)
    sim.run(2)
    assert ([unmet.code for unmet in command.unmet], is_guarded(sim)) == (["maintenance-pending"], True)
    sim.node(2).disk_full = False
    sim.run(2)
    assert command.done_ns and not is_guarded(sim)


@both_modes
def test_report_from_an_earlier_maintenance_does_not_count(nodes: int, witnesses: int) -> None:
    """The pulse process of a hung daemon keeps sending its last report, in which the group is frozen."""
    sim = MajoritySim(with_ping_node(build_cluster(nodes, witnesses=witnesses)))
    complete(sim, "maintenance-on")
    sim.node(1).disk_latency_ns = SECOND // 2
    submit(sim, "maintenance-off", on=1)
    sim.run(0.3)
    sim.node(2).hang_daemon()
    sim.run(1.5)
    command = submit(sim, "maintenance-on", on=1)
    sim.run(2)
    assert is_guarded(sim) and not command.finished_ns


@both_modes
@pytest.mark.parametrize("reloads", [False, True])
def test_pending_maintenance_can_be_canceled_without_the_lost_node(nodes: int, witnesses: int, reloads: bool) -> None:
    sim = MajoritySim(with_ping_node(build_cluster(nodes, witnesses=witnesses)))
    sim.node(2).power_off()
    sim.run(1)
    entering = submit(sim, "maintenance-on", on=1)
    sim.run(1)
    if reloads:
        assert sim.node(1).hot_restart(sim.node(1).config) == ""
        sim.run(3)
    leaving = submit(sim, "maintenance-off", on=1)
    sim.run(1)
    assert (bool(entering.failed_ns), bool(leaving.done_ns), sim.checker.downtimes) == (not reloads, True, [])


@every_topology
def test_node_that_forgot_the_maintenance_does_not_take_over(nodes: int, witnesses: int) -> None:
    sim = MajoritySim(with_ping_node(build_cluster(nodes, witnesses=witnesses)))
    complete(sim, "maintenance-on")
    sim.node(1).kill_hbcored()
    sim.node(2).power_off()
    sim.node(2).kernel.stored = StoredState()
    sim.node(2).boot()
    sim.run(14)
    assert sim.owners() == ["node1"]


@pytest.mark.system
def test_node_with_a_restored_disk_stops_a_found_instance_before_it_hears_a_peer() -> None:
    """In this run, the database is started by hand on node3 just after it boots from a disk without the maintenance."""
    result = lifecycle_scenario.run_seed(944)
    assert [result.counts.get(key) for key in ("fault rollback", "maintenance in effect", "yielded")] == [1, 1, 1]
    assert not result.violations


def test_watchdog_is_disarmed_during_maintenance_and_armed_afterwards() -> None:
    sim = MajoritySim(replace(database_config(), watchdog="/dev/watchdog"))
    complete(sim, "maintenance-on")
    sim.node(1).kill_hbcored()
    run_exclusively(sim, 12)
    assert nodes_running(sim) == ["node1"]
    sim.node(1).start_hbcored()
    complete(sim, "maintenance-off", seconds=3)
    assert sim.node(1).kernel.watchdog_fed_ns


@every_topology
def test_node_in_maintenance_receives_no_group(nodes: int, witnesses: int) -> None:
    sim = MajoritySim(build_cluster(nodes, witnesses=witnesses))
    complete(sim, "maintenance-on", node="node2")
    sim.node(1).power_off()
    sim.run(2)
    assert sim.owners() == (["node3"] if nodes - witnesses == 3 else [])


def test_contradicting_commands_and_edits_are_refused() -> None:
    sim = database_in_maintenance(2, 0)
    owner, config = sim.node(1), sim.node(1).config
    refusals = [owner.run_command(verb, "", DATABASE) for verb in ("group-stop", "group-start", "group-move")]
    assert {*refusals, owner.run_command("standby")} == {"group-in-maintenance"}
    edited = replace(config.groups[0], resources=config.groups[0].resources[:2])
    assert owner.hot_restart(replace(config, groups=(edited,))) == "reload-group-in-maintenance"
    fence = engine(sim, 2).plan(sim.node(2).now, Command(CommandVerb.FENCE, "node1", device=True))
    assert "plan-maintenance-no-takeover" in [step.code for step in fence.steps]
    assert engine(sim, 1).plan(owner.now, Command(CommandVerb.SHUTDOWN)).refused == ""


def test_preview_names_the_groups_that_can_still_cause_fencing() -> None:
    sim = MajoritySim(with_fence_devices(build_cluster(3, groups=2, exclusive_groups=2)))
    plan = engine(sim, 1).plan(sim.node(1).now, Command(CommandVerb.MAINTENANCE_ON, group=DATABASE))
    assert dict(plan.warnings)["maintenance-may-fence"] == (("groups", "mysqld1"),)


@both_modes
@pytest.mark.parametrize("recovers", [True, False])
def test_exit_waits_for_a_failing_check_to_rise_but_no_longer(nodes: int, witnesses: int, recovers: bool) -> None:
    config = build_cluster(nodes, witnesses=witnesses)
    check = CheckDef("web", CheckKind.TCP, "127.0.0.1:80", 200 * MS, 200 * MS, rise=3)
    sim = MajoritySim(replace(config, groups=(replace(config.groups[0], checks=(check,), all_fail=AllFail.STOP),)))
    complete(sim, "maintenance-on")
    sim.node(1).failing_checks = {check.name}
    sim.run(0.6)
    sim.checker.counts.clear()
    sim.node(1).failing_checks = set() if recovers else {check.name}
    command = submit(sim, "maintenance-off")
    sim.run(2)
    assert command.done_ns, command.unmet
    assert (sim.owners(), sim.checker.counts["starts"] > 0) == ((["node1"], False) if recovers else (["node2"], True))


@both_modes
def test_stopped_service_is_started_although_its_status_always_succeeds(nodes: int, witnesses: int) -> None:
    agents = {DB: AgentBehavior(fixed_status=OperationOutcome.RUNNING_UNVERIFIED)}
    sim = MajoritySim(database_config(nodes, witnesses=witnesses), lambda sim: sim.node(1).agents.update(agents))
    complete(sim, "maintenance-on")
    sim.node(1).kernel.services.discard(DB)
    complete(sim, "maintenance-off")
    assert nodes_running(sim) == ["node1"]


@both_modes
@pytest.mark.parametrize(("maintenance", "restarts"), [(True, False), (True, True), (False, True)])
def test_service_without_a_usable_status_is_not_started_twice(
    nodes: int, witnesses: int, maintenance: bool, restarts: bool
) -> None:
    """Without an address, no probe shows that the group runs on node2 and must not start on its preferred node."""

    def prepare(sim: MajoritySim) -> None:
        for machine in sim.world.machines:
            machine.agents[DB] = AgentBehavior(fixed_status=OperationOutcome.UNSUPPORTED)

    config = database_config(nodes, witnesses=witnesses, services=("mysqld",))
    group = replace(config.groups[0], resources=config.groups[0].resources[1:])
    sim = MajoritySim(replace(config, groups=(group,)), prepare)
    complete(sim, "standby", node="node1", seconds=2)
    complete(sim, "online", node="node1", seconds=0.5)
    assert nodes_running(sim) == ["node2"]
    if maintenance:
        complete(sim, "maintenance-on")
    if restarts:
        sim.node(2).kill_hbcored()
        sim.node(2).start_hbcored()
        run_exclusively(sim, 1 if maintenance else 20)
    if maintenance:
        complete(sim, "maintenance-off")
        assert nodes_running(sim) == ["node2"]
    assert len(nodes_running(sim)) == 1
    complete(sim, "group-stop", group=group.name)
    assert nodes_running(sim) == []
    assert sim.node(2).kernel.records == {}


@both_modes
@pytest.mark.parametrize("returns", [True, False])
def test_node_that_left_earlier_must_be_probed_or_confirmed_off(nodes: int, witnesses: int, returns: bool) -> None:
    sim = MajoritySim(with_ping_node(database_config(nodes, witnesses=witnesses)))
    first, second = sim.node(1), sim.node(2)
    second.request_shutdown()
    sim.run(0.5)
    entering = submit(sim, "maintenance-on", on=1)
    sim.run(0.5)
    assert entering.done_ns
    first.kernel.services, second.kernel.services = set(), first.kernel.services
    first.kernel.addresses = set()
    leaving = submit(sim, "maintenance-off", on=1)
    run_exclusively(sim, 1)
    assert [unmet.code for unmet in leaving.unmet] == ["maintenance-unaccounted"]
    if returns:
        second.start_hbcored()
    else:
        second.power_off()
        submit(sim, "fence", on=1, node="node2")
    run_exclusively(sim, 3)
    assert leaving.done_ns and len(nodes_running(sim)) == 1


@both_modes
def test_returning_node_does_not_end_a_later_maintenance(nodes: int, witnesses: int) -> None:
    """node2 stores the end of the first maintenance, with a version that no other node has seen."""
    sim = database_in_maintenance(nodes, witnesses)
    sim.partition(2)
    for _ in range(4):
        submit(sim, "maintenance-off")
    run_exclusively(sim, 0.1)
    sim.node(2).power_off()
    run_exclusively(sim, 5)
    submit(sim, "maintenance-off", on=1)
    submit(sim, "maintenance-on", on=1)
    sim.node(1).kernel.services.discard(DB)
    sim.world.network.heartbeats_cut.clear()
    sim.node(2).boot()
    run_exclusively(sim, 3)
    override = engine(sim, 2).state.maintenance_of(DATABASE)
    assert override is not None and not override.ending and nodes_running(sim) == []


@pytest.mark.parametrize(("witnesses", "isolated"), [(1, 1), (0, 2)], ids=["former owner", "standby"])
def test_isolated_node_can_neither_end_the_maintenance_nor_force_quorum(witnesses: int, isolated: int) -> None:
    sim = database_in_maintenance(3, witnesses)
    if isolated == 1:
        sim.node(1).kernel.services, sim.node(1).kernel.addresses = set(), set()
        run_exclusively(sim, 5)
    sim.partition(isolated)
    run_exclusively(sim, 3)
    refusals = [sim.node(isolated).run_command(verb) for verb in ("force-quorum", "maintenance-off")]
    assert refusals == ["force-node-answers", "command-no-quorum"]


@every_topology
def test_edit_that_only_the_owner_has_loaded_does_not_prevent_the_exit(nodes: int, witnesses: int) -> None:
    """The owner finds a part of the new definition running, and the others cannot load it during the maintenance."""
    sim = MajoritySim(database_config(nodes, witnesses=witnesses))
    edited = database_config(nodes, witnesses=witnesses, services=("mysqld", "proxy", "added"))
    assert sim.node(1).hot_restart(edited) == ""
    submit(sim, "maintenance-on")
    assert sim.node(2).hot_restart(edited) == "reload-group-in-maintenance"
    submit(sim, "maintenance-off")
    run_exclusively(sim, 2)
    assert [machine.hot_restart(edited) for machine in sim.world.machines[1:]] == [""] * (nodes - 1)
    run_exclusively(sim, 2)
    assert nodes_running(sim) == nodes_running(sim, (DATABASE, "added")) == ["node1"]


@every_topology
def test_rename_that_only_a_standby_has_loaded_does_not_prevent_the_exit(nodes: int, witnesses: int) -> None:
    """The restarted owner can neither freeze nor confirm its ownership, because node2 does not know the group."""
    config = database_config(nodes, witnesses=witnesses)
    sim = MajoritySim(config)
    sim.world.shared_services = {"mysqld": DB, "proxy": PROXY}
    assert sim.node(2).hot_restart(replace(config, groups=(replace(config.groups[0], name="renamed"),))) == ""
    submit(sim, "maintenance-on", on=1)
    run_exclusively(sim, 0.3)
    sim.node(1).kernel.services.discard(PROXY)
    sim.node(1).kill_hbcored()
    sim.node(1).start_hbcored()
    run_exclusively(sim, 1)
    submit(sim, "maintenance-off", on=1)
    run_exclusively(sim, 1)
    assert (engine(sim, 1).state.maintenance_of(DATABASE), nodes_running(sim)) == (None, ["node1"])


@both_modes
def test_colocated_groups_that_were_moved_together_stay(nodes: int, witnesses: int) -> None:
    """The exit of the follower must not act on the recorded owner of a group whose own exit is still to come."""
    sim = MajoritySim(with_constraint(build_cluster(nodes, witnesses=witnesses, groups=2), "runs_with"))
    complete(sim, "maintenance-on")
    first, second = sim.node(1).kernel, sim.node(2).kernel
    first.services, second.services, first.addresses, second.addresses = set(), first.services, set(), first.addresses
    sim.run(5)
    sim.checker.counts.clear()
    complete(sim, "maintenance-off", group="httpd1", seconds=2)
    assert (sim.owners("httpd1"), sim.checker.counts["starts"]) == (["node2"], 0)


@both_modes
def test_owner_whose_address_answers_cannot_be_confirmed_off(nodes: int, witnesses: int) -> None:
    sim = database_in_maintenance(nodes, witnesses)
    sim.node(1).kill_hbcored()
    run_exclusively(sim, 1.5)
    assert sim.node(2).run_command("fence", "node1", "") == "fence-vip-responds"


def test_witness_runs_no_status_action() -> None:
    sim = database_in_maintenance(3, 1)
    sim.run(5)
    operations = [
        {entry.has_said_stopped for entry in engine(sim, node).state.groups[DATABASE].lifecycle.resources}
        for node in (2, 3)
    ]
    assert operations == [{True}, {False}]
