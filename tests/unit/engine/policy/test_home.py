"""What gives a group with manual failover its home, and what changes that. Every run also checks invariant M."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.daemon.api.refusals import describe_refusal
from hbcore.daemon.api.status import build_status
from hbcore.daemon.api.status_inputs import StatusInputs
from hbcore.engine.engine import Engine
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.operator import planner
from hbcore.engine.operator.config_forecast import ProposedGroups, forecast_change
from hbcore.engine.policy import admission
from hbcore.engine.policy.reconfiguration import find_proposal_refusal
from hbcore.model.commands import Command, CommandRefusedError, CommandVerb
from hbcore.model.config import MANUAL_TAKEOVER, MS, SECOND, ClusterConfig, ConfigVersion, Timing
from hbcore.model.effects import StoredState
from hbcore.model.events import StateConfirmed
from hbcore.model.omission import derive_omissions
from hbcore.model.override import HomeOverride
from hbcore.model.undo import Setting, SettingKind, StateChange
from tests.support.daemon.incidents import check_incidents
from tests.support.engine.majority import MajoritySim, boot
from tests.support.engine.state_cache import cached_state
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.configs import build_cluster, with_ping_node, with_takeover_delay

WEB = "httpd0"
APP = "httpd1"
TIMING = Timing(250 * MS, 600 * MS, SECOND, 2 * SECOND, SECOND)  # fewer heartbeats make a run cheaper
both_modes = pytest.mark.parametrize("nodes", [2, 3], ids=["pair", "witness"])


def build_config(nodes: int, delay_ns: int = MANUAL_TAKEOVER, groups: int = 1) -> ClusterConfig:
    config = with_ping_node(build_cluster(nodes, groups, witnesses=nodes - 2))
    return replace(with_takeover_delay(config, delay_ns), timing=TIMING)


@cached_state
def start_on_node2(nodes: int, delay_ns: int = MANUAL_TAKEOVER) -> MajoritySim:
    """Return a cluster whose group has been moved away from node1, which it prefers."""
    sim = MajoritySim(build_config(nodes, delay_ns))
    sim.run(1)
    assert sim.owners() == ["node1"]
    command(sim, 1, "group-move", "node2")
    assert sim.owners() == ["node2"]
    return sim


def command(sim: MajoritySim, number: int, verb: str, node: str = "", group: str = WEB) -> None:
    assert sim.node(number).run_command(verb, node, group) == ""
    sim.run(3)


def fail_over(sim: MajoritySim, number: int, absent: str, target: str, group: str = WEB) -> None:
    command(sim, number, "fence", absent, "")
    command(sim, number, "group-move", target, group)


def get_engine(sim: MajoritySim, number: int) -> Engine:
    engine = sim.node(number).engine
    assert engine is not None
    return engine


def assert_waits(sim: MajoritySim, number: int, code: str) -> None:
    """Check that the group is down, and that the node gives this reason and raises it as an alarm."""
    status = build_status(get_engine(sim, number), StatusInputs(), sim.node(number).now)
    check_incidents(status)
    assert sim.owners() == []
    assert code in [reason.code for reason in status.groups[0].reasons]
    assert code in [alarm.code for alarm in status.alarms]


def set_failover(sim: MajoritySim, delay_ns: int) -> None:
    for machine in sim.world.machines:
        assert machine.load_config(with_takeover_delay(sim.world.config, delay_ns))
    sim.run(1)


@both_modes
def test_shutdown_unpin_stop_and_start_keep_the_home(nodes: int) -> None:
    sim = start_on_node2(nodes)
    command(sim, 1, "group-unpin")
    assert get_engine(sim, 2).plan(sim.node(2).now, Command(CommandVerb.SHUTDOWN)).refused == "needs-explicit-move"
    sim.node(2).request_shutdown()
    sim.run(2)
    command(sim, 1, "group-stop")
    command(sim, 1, "group-start")
    assert_waits(sim, 1, "why-home-absent")
    status = build_status(get_engine(sim, 1), StatusInputs(), sim.node(1).now)
    assert check_incidents(status)[0].action.command == f"hbctl group move {WEB} node1"
    sim.node(2).power_off()
    boot(sim, 2)
    sim.run(4)
    assert sim.owners() == ["node2"]


@both_modes
def test_failure_and_standby_of_a_failed_home_move_nothing(nodes: int) -> None:
    sim = start_on_node2(nodes)
    sim.node(2).agents[WEB, "httpd"] = AgentBehavior(failing=frozenset({"start"}))
    command(sim, 1, "group-restart")
    command(sim, 1, "standby", "node2", "")
    assert sim.owners() == []
    command(sim, 1, "takeover", "node1", "")
    assert sim.owners() == ["node1"]


@both_modes
def test_rebuilt_home_needs_a_command_that_names_a_node(nodes: int) -> None:
    sim = start_on_node2(nodes)
    sim.world.enabled_services |= sim.node(2).kernel.services  # as after the installation of a package
    sim.node(2).power_off()
    sim.node(2).kernel.stored = StoredState()
    boot(sim, 2)
    sim.run(5)
    for number in range(1, nodes + 1):
        assert_waits(sim, number, "why-no-home")
    assert not sim.node(2).kernel.services
    assert sim.node(1).run_command("group-start", "", WEB) == "needs-failover"
    command(sim, 1, "group-move", "node2")
    assert sim.owners() == ["node2"]


def test_home_that_is_rebuilt_from_older_files_declines_a_group_that_they_lack() -> None:
    config = replace(build_config(2, groups=2), version=ConfigVersion(2))
    sim = MajoritySim(config)
    sim.run(2)
    assert sim.owners(APP) == ["node2"]
    sim.node(2).power_off()
    sim.node(2).kernel.stored = StoredState()
    sim.node(2).config = replace(config, groups=config.groups[:1], version=ConfigVersion(1))
    boot(sim, 2)
    sim.run(2)
    assert sim.node(2).load_config(config)
    sim.run(3)
    assert sim.owners(APP) == []
    command(sim, 1, "group-move", "node2", APP)
    assert sim.owners(APP) == ["node2"]


@both_modes
def test_group_has_no_home_after_every_node_has_lost_its_state_file(nodes: int) -> None:
    sim = start_on_node2(nodes)
    for machine in sim.world.machines:
        machine.power_off()
        machine.kernel.stored = StoredState(is_lost=True)
    for number in range(1, nodes + 1):
        boot(sim, number)
    sim.node(1).send_event(StateConfirmed())
    sim.run(5)
    assert_waits(sim, 1, "why-no-home")
    command(sim, 1, "group-move", "node2")
    assert sim.owners() == ["node2"]


@both_modes
@pytest.mark.parametrize("is_first_home_up", [True, False])
def test_home_that_loses_its_state_file_keeps_a_group_that_was_added_elsewhere(
    nodes: int, is_first_home_up: bool
) -> None:
    sim = start_on_node2(nodes)
    if not is_first_home_up:
        sim.node(1).request_shutdown()
        sim.run(2)
    machine = sim.node(2)
    services = set(machine.kernel.services)
    assert machine.hot_restart(replace(machine.config, overrides=(HomeOverride(WEB, "node1", version=9),))) == ""
    machine.kernel.stored = StoredState(is_lost=True)
    for _ in range(300):
        sim.run(0.01)
        assert machine.kernel.services == services
    home = get_engine(sim, 2).state.overrides.get(HomeOverride, WEB)
    assert home is not None and (home.node, sim.owners()) == ("node2", ["node2"])


def test_home_of_a_pair_that_boots_alone_needs_a_command() -> None:
    sim = start_on_node2(2)
    sim.node(2).power_off()
    sim.run(2)
    fail_over(sim, 1, "node2", "node1")
    assert sim.owners() == ["node1"]
    sim.node(1).power_off()
    boot(sim, 2)
    sim.run(6)
    assert_waits(sim, 2, "why-home-unconfirmed")
    for verb, node in (("group-start", ""), ("takeover", "node2"), ("group-move", "node2")):
        assert sim.node(2).run_command(verb, node, WEB), "its peer may be the home"
    fail_over(sim, 2, "node1", "node2")
    boot(sim, 1)
    sim.run(3)
    assert sim.owners() == ["node2"], "the later command wins"


def test_home_of_a_pair_that_was_cut_off_does_not_resume_alone() -> None:
    sim = start_on_node2(2)
    sim.world.network.interface_faults[1, "eth0"] = "silent"
    sim.run(5)
    fail_over(sim, 1, "node2", "node1")
    sim.node(1).power_off()
    sim.world.network.heal()
    sim.run(6)
    assert_waits(sim, 2, "why-home-unconfirmed")


def test_serving_home_of_a_pair_restarts_the_group_without_its_peer() -> None:
    sim = start_on_node2(2)
    sim.node(1).power_off()
    sim.run(4)
    sim.node(2).kill_daemon()
    sim.run(3)
    command(sim, 2, "group-stop")
    command(sim, 2, "group-start")
    assert sim.owners() == ["node2"]


@both_modes
def test_stopped_group_that_becomes_manual_again_has_no_home(nodes: int) -> None:
    sim = start_on_node2(nodes)
    set_failover(sim, 0)
    command(sim, 1, "group-move", "node1")
    command(sim, 1, "group-stop")
    proposed = ProposedGroups(build_config(nodes).groups, True, {WEB: WEB})
    assert [step.code for step in forecast_change(get_engine(sim, 1).state, proposed, sim.node(1).now)] == ["no-home"]
    set_failover(sim, MANUAL_TAKEOVER)
    command(sim, 1, "group-start")
    assert_waits(sim, 1, "why-no-home")


def test_edit_that_stops_a_group_cannot_also_make_its_failover_manual() -> None:
    sim = start_on_node2(2, 0)
    proposed = ProposedGroups((replace(build_config(2).groups[0], exclusive=True),), True, {WEB: WEB})
    with pytest.raises(CommandRefusedError, match="change-needs-home"):
        forecast_change(get_engine(sim, 1).state, proposed, sim.node(1).now)


def test_undo_checks_the_return_to_a_home_although_an_earlier_group_fails_back() -> None:
    config = build_config(2, groups=2)
    first, second = (replace(group, prefer=("node1", "node2")) for group in config.groups)
    groups = (replace(first, takeover_delay_ns=0), replace(second, starts_after=(WEB,)))
    sim = MajoritySim(replace(config, auto_failback=True, groups=groups))
    sim.run(3)
    earlier, present = Setting("node2"), Setting("node1")
    subjects = ((SettingKind.LOCATION, WEB), (SettingKind.LOCATION, APP), (SettingKind.HOME, APP))
    changes = tuple(StateChange(kind, name, earlier, present) for kind, name in subjects)
    plan = get_engine(sim, 1).plan(sim.node(1).now, Command(CommandVerb.UNDO, restore=changes))
    assert (plan.refused, plan.expected) == ("", ((APP, "node2"),))
    command(sim, 1, "maintenance-on", "node2", "")
    assert get_engine(sim, 1).plan(sim.node(1).now, plan.command).refused == "cannot-move"


@both_modes
def test_standby_can_be_undone_but_a_failover_cannot(nodes: int) -> None:
    sim = start_on_node2(nodes)
    node = sim.node(1)
    engine = get_engine(sim, 1)
    changes = planner.record_changes(
        engine.state, engine.plan(node.now, Command(CommandVerb.STANDBY, "node2")), node.now
    )
    command(sim, 1, "standby", "node2", "")
    assert sim.owners() == ["node1"]
    assert node.daemon is not None
    assert node.daemon.run_command(Command(CommandVerb.UNDO, restore=changes)) == ""
    sim.run(3)
    assert sim.owners() == ["node2"]
    sim.node(2).power_off()
    sim.run(2)
    command(sim, 1, "fence", "node2", "")
    failover = engine.plan(node.now, Command(CommandVerb.MOVE, "node1", WEB))
    assert failover.expected == ((WEB, "node1"),)
    assert "failover-may-lose-writes" in dict(failover.warnings)
    assert planner.record_changes(engine.state, failover, node.now) == ()


@both_modes
def test_dependent_follows_a_command_but_not_a_failover_of_its_primary(nodes: int) -> None:
    config = build_config(nodes, groups=2)
    web, app = config.groups
    sim = MajoritySim(replace(config, groups=(replace(web, takeover_delay_ns=0), replace(app, runs_with=(WEB,)))))
    sim.run(2)
    assert (app.prefer[0], sim.owners(APP)) == ("node2", ["node1"])
    for verb, refusal in ((CommandVerb.SHUTDOWN, "needs-standby"), (CommandVerb.STANDBY, "")):
        assert get_engine(sim, 1).plan(sim.node(1).now, Command(verb)).refused == refusal
    command(sim, 1, "group-move", "node2")
    command(sim, 1, "group-unpin")
    assert (sim.owners(), sim.owners(APP)) == (["node2"], ["node2"])
    sim.node(2).power_off()
    sim.run(4)
    assert (sim.owners(), sim.owners(APP)) == (["node1"], [])
    boot(sim, 2)
    sim.run(9)
    assert (sim.owners(), sim.owners(APP)) == (["node2"], ["node2"])


def test_failover_of_a_dependent_is_advised_to_the_node_of_its_primary() -> None:
    config = replace(with_takeover_delay(build_cluster(3, 2)), timing=TIMING)
    web, app = config.groups
    sim = MajoritySim(replace(config, groups=(replace(web, takeover_delay_ns=0), replace(app, runs_with=(WEB,)))))
    sim.run(1)
    assert sim.node(2).run_command("standby", "node2") == ""
    sim.node(1).power_off()
    sim.run(3)
    command(sim, 2, "online", "node2", "")
    assert sim.owners() == ["node3"]
    command(sim, 2, "fence", "node1", "")
    status = build_status(get_engine(sim, 2), StatusInputs(), sim.node(2).now)
    assert check_incidents(status)[0].action.command == f"hbctl group move {APP} node3"
    command(sim, 2, "group-move", "node3", APP)
    assert sim.owners(APP) == ["node3"]


@pytest.mark.parametrize("primary_delay_ns", [0, MANUAL_TAKEOVER])
def test_dependent_that_fails_on_its_home_can_be_moved_after_its_primary(primary_delay_ns: int) -> None:
    config = build_config(2, groups=2)
    web, app = config.groups
    groups = (replace(web, takeover_delay_ns=primary_delay_ns), replace(app, runs_with=(WEB,)))
    sim = MajoritySim(replace(config, groups=groups))
    sim.run(2)
    sim.node(1).agents[APP, "httpd"] = AgentBehavior(failing=frozenset({"start"}))
    command(sim, 1, "group-restart", group=APP)
    command(sim, 1, "group-move", "node2")
    assert (sim.owners(), sim.owners(APP)) == (["node2"], [])
    command(sim, 1, "group-move", "node2", APP)
    assert sim.owners(APP) == ["node2"]


@both_modes
@pytest.mark.parametrize("has_stray_copy", [False, True])
def test_group_from_files_waits_for_a_command_even_if_a_copy_runs(nodes: int, has_stray_copy: bool) -> None:
    config = build_config(nodes)
    (group,) = config.groups
    config = replace(config, groups=(replace(group, resources=group.resources[1:], exclusive=True),))

    def prepare(sim: MajoritySim) -> None:
        for machine in sim.world.machines:
            machine.kernel.stored = StoredState()
        if has_stray_copy:
            sim.node(2).kernel.services.add((WEB, "httpd"))

    def list_hosts() -> list[str]:
        return [machine.name for machine in sim.world.machines if machine.kernel.services]

    sim = MajoritySim(config, prepare)
    sim.run(6)
    assert list_hosts() == []
    assert_waits(sim, 1, "why-no-home")
    command(sim, 1, "group-move", "node2")
    assert list_hosts() == ["node2"]


@both_modes
@pytest.mark.parametrize("earlier_groups", [0, 1])
@pytest.mark.parametrize("home", ["node1", "node2"])
def test_home_that_is_committed_with_the_first_manual_group_is_accepted(
    nodes: int, earlier_groups: int, home: str
) -> None:
    config = build_config(nodes, 0, groups=2)
    web, app = config.groups
    earlier = (web,)[:earlier_groups]

    def prepare(sim: MajoritySim) -> None:
        for machine in sim.world.machines:
            machine.config = replace(config, groups=earlier)

    sim = MajoritySim(config, prepare)
    groups = (*earlier, replace(app, takeover_delay_ns=MANUAL_TAKEOVER, id="app"))
    added = replace(config, groups=groups, version=ConfigVersion(2), overrides=(HomeOverride("app", home, version=9),))
    for machine in sim.world.machines:
        assert machine.load_config(added)
    sim.run(4)
    assert sim.owners(APP) == [home]


def test_owner_that_became_the_home_without_its_peer_does_not_take_itself_for_rebuilt() -> None:
    sim = start_on_node2(2, 0)
    sim.node(1).power_off()
    sim.run(4)
    manual = with_takeover_delay(sim.world.config)
    assert sim.node(2).load_config(manual)
    sim.run(1)
    sim.node(2).power_off()
    sim.node(1).config = manual
    boot(sim, 1, 2)
    sim.run(5)
    assert sim.owners() == ["node2"]


def test_deleted_group_does_not_return_to_a_home_that_was_rebuilt_meanwhile() -> None:
    sim = start_on_node2(2)
    config = sim.world.config
    for machine in sim.world.machines:
        assert machine.load_config(replace(config, groups=(), version=ConfigVersion(2)))
    sim.run(2)
    sim.node(2).power_off()
    sim.node(2).kernel.stored = StoredState()
    boot(sim, 2)
    sim.run(2)
    for machine in sim.world.machines:
        assert machine.load_config(replace(config, version=ConfigVersion(3)))
    sim.run(3)
    assert_waits(sim, 1, "why-no-home")


def test_edited_files_that_would_lose_a_home_or_a_stop_do_not_commit_by_themselves() -> None:
    sim = start_on_node2(2, 0)
    config = sim.world.config
    edited = replace(config, groups=(replace(config.groups[0], name="other"),))

    def find_refusal(proposed: ClusterConfig) -> str:
        state = get_engine(sim, 1).state
        state.extend_steady_state(sim.node(1).now)
        refusal = find_proposal_refusal(state, proposed, sim.node(1).now)
        return refusal.code if refusal else ""

    assert find_refusal(edited) == ""
    command(sim, 1, "group-stop")
    assert find_refusal(edited) == "change-needs-id"
    assert find_refusal(replace(edited, groups=(replace(edited.groups[0], id=WEB),))) == ""
    command(sim, 1, "group-start")
    set_failover(sim, MANUAL_TAKEOVER)
    assert find_refusal(edited) == "change-needs-id"


@cached_state
def fail_on_node2() -> MajoritySim:
    """Return a pair whose home has released the group after a failed start, and could start it again."""
    sim = start_on_node2(2)
    sim.node(2).agents[WEB, "httpd"] = AgentBehavior(failing=frozenset({"start"}))
    command(sim, 1, "group-restart")
    sim.node(2).agents.clear()
    return sim


def test_failed_home_of_a_pair_that_missed_a_failover_does_not_retry_alone() -> None:
    sim = fail_on_node2()
    sim.partition(1)
    sim.run(2)
    fail_over(sim, 1, "node2", "node1")
    sim.node(1).power_off()
    command(sim, 2, CommandVerb.CLEANUP)
    assert_waits(sim, 2, "why-home-unconfirmed")


def test_failed_home_of_a_pair_retries_after_its_peer_has_shut_down() -> None:
    sim = fail_on_node2()
    sim.node(1).request_shutdown()
    sim.run(3)
    command(sim, 2, CommandVerb.CLEANUP)
    assert sim.owners() == ["node2"]


def test_failover_removes_the_pin_to_the_former_home() -> None:
    sim = start_on_node2(2)
    sim.node(2).power_off()
    sim.run(2)
    fail_over(sim, 1, "node2", "node1")
    assert get_engine(sim, 1).state.pinned_node(WEB) == ""


def test_start_fails_at_once_while_the_home_is_in_standby() -> None:
    sim = start_on_node2(2)
    command(sim, 1, "group-stop")
    command(sim, 1, "standby", "node2", "")
    command(sim, 1, "group-start")
    *_, start = get_engine(sim, 1).pending_commands.values()
    assert [step.kind for step in start.plan.steps] == ["blocked"]
    assert start.failed_ns
    assert [unmet.code for unmet in start.unmet] == ["why-target-standby"]


@both_modes
def test_maintenance_lasts_while_only_a_part_has_left_the_home(nodes: int) -> None:
    config = build_config(nodes)
    (group,) = config.groups
    service = group.resources[1]
    resources = (service, replace(service, name="proxy"))
    sim = MajoritySim(replace(config, groups=(replace(group, resources=resources, exclusive=True),)))
    command(sim, 1, "maintenance-on")
    sim.node(1).kernel.services.clear()
    sim.node(2).kernel.services.add((WEB, "httpd"))
    command(sim, 1, "maintenance-off")
    assert (sim.node(1).kernel.services, sim.node(2).kernel.services) == (set(), {(WEB, "httpd")})
    sim.node(2).kernel.services.add((WEB, "proxy"))
    command(sim, 1, "maintenance-on")
    sim.run(8)  # until the next monitor
    command(sim, 1, "maintenance-off")
    engine = get_engine(sim, 1)
    *_, ending = engine.pending_commands.values()
    assert ending.plan.steps[-1].code == "plan-new-home"
    assert engine.state.maintenance_of(WEB) is None
    assert sim.owners() == ["node2"]


def test_maintenance_ends_although_a_failed_move_has_left_a_part_on_the_owner() -> None:
    config = build_config(2)
    (group,) = config.groups
    sim = MajoritySim(replace(config, groups=(replace(group, resources=group.resources[::-1], exclusive=True),)))
    sim.run(1)
    sim.node(1).agents[WEB, "httpd"] = AgentBehavior(failing=frozenset({"stop"}))
    assert sim.node(1).run_command("group-move", "node2", WEB) == ""
    command(sim, 2, "maintenance-on")  # it has not heard of the move yet
    sim.run(11)
    assert get_engine(sim, 1).state.groups[WEB].phase is GroupPhase.BLOCKED
    sim.node(1).agents[WEB, "httpd"] = AgentBehavior()
    assert sim.node(1).run_command("maintenance-off", "", WEB) == ""
    command(sim, 1, "cleanup")
    sim.run(3)
    assert get_engine(sim, 1).state.maintenance_of(WEB) is None
    assert sim.owners() == ["node2"]


def test_edit_cannot_colocate_groups_with_different_homes() -> None:
    sim = MajoritySim(build_config(2, groups=2))
    web, app = sim.world.config.groups
    proposed = ProposedGroups((web, replace(app, runs_with=(WEB,))), True, {WEB: WEB, APP: APP})
    with pytest.raises(CommandRefusedError, match="cannot-move"):
        forecast_change(get_engine(sim, 1).state, proposed, sim.node(1).now)


def test_refusal_of_a_lone_start_names_the_peer_to_confirm_off() -> None:
    config = build_config(2)
    sim = MajoritySim(replace(config, groups=(replace(config.groups[0], exclusive=True),)))
    for machine in sim.world.machines:
        machine.power_off()
    boot(sim, 1)
    sim.run(4)
    plan = get_engine(sim, 1).plan(sim.node(1).now, Command(CommandVerb.MOVE, "node1", WEB))
    assert (plan.refused, dict(plan.refused_args).get("peer")) == ("why-started-alone", "node2")
    fail_over(sim, 1, "node2", "node1")
    assert sim.owners() == ["node1"]


def test_failover_to_the_witness_is_refused() -> None:
    sim = start_on_node2(3)
    sim.node(2).power_off()
    sim.run(3)
    assert sim.node(1).run_command("group-move", "node3", WEB) == "cannot-move"


@both_modes
def test_undo_that_would_leave_a_lost_home_advises_the_move_to_its_target(nodes: int) -> None:
    sim = start_on_node2(nodes)
    node = sim.node(2)
    engine = get_engine(sim, 2)
    move = engine.plan(node.now, Command(CommandVerb.MOVE, "node1", WEB))
    changes = planner.record_changes(engine.state, move, node.now)
    command(sim, 2, "group-move", "node1")
    sim.node(1).power_off()
    sim.run(3)
    command(sim, 2, "fence", "node1", "")
    plan = engine.plan(node.now, Command(CommandVerb.UNDO, restore=changes))
    text = describe_refusal(engine.state, plan.refused, plan.refused_args, node.now).text
    assert "its home, node1, is unavailable" in text and f"hbctl group move {WEB} node2" in text


@both_modes
def test_change_that_ends_manual_failover_must_leave_the_group_on_its_home(nodes: int) -> None:
    sim = start_on_node2(nodes)

    def find_refusal(*, failback: bool) -> str:
        state = get_engine(sim, 1).state
        state.extend_steady_state(sim.node(1).now)
        groups = [replace(group, takeover_delay_ns=0, failback=failback) for group in state.config.groups]
        refusal = admission.find_refusal(state, groups, sim.node(1).now)
        return refusal.code if refusal else ""

    assert find_refusal(failback=True) == "", "the move has pinned it"
    command(sim, 1, "group-unpin")
    assert (find_refusal(failback=True), find_refusal(failback=False)) == (admission.UNBINDS_HOME, "")
    sim.node(2).power_off()
    sim.run(3)
    assert find_refusal(failback=False) == admission.UNBINDS_HOME
    command(sim, 1, "group-stop")
    assert find_refusal(failback=True) == ""


@pytest.mark.parametrize("auto_failback", [True, False])
def test_end_of_manual_failover_is_judged_by_the_new_auto_failback(auto_failback: bool) -> None:
    sim = start_on_node2(2)
    command(sim, 1, "group-unpin")
    state = get_engine(sim, 1).state
    state.extend_steady_state(sim.node(1).now)
    state.config = replace(state.config, auto_failback=not auto_failback)
    groups = tuple(replace(group, takeover_delay_ns=0, failback=None) for group in state.config.groups)
    proposed = replace(state.config, groups=groups, auto_failback=auto_failback)
    refusal = find_proposal_refusal(state, proposed, sim.node(1).now)
    assert (refusal.code if refusal else "") == (admission.UNBINDS_HOME if auto_failback else "")


def test_end_of_manual_failover_must_not_make_the_group_follow_another_off_its_home() -> None:
    sim = MajoritySim(build_config(2, groups=2))
    sim.run(1)
    command(sim, 1, "group-move", "node2")
    command(sim, 1, "group-move", "node1", APP)
    assert (sim.owners(WEB), sim.owners(APP)) == (["node2"], ["node1"])
    state = get_engine(sim, 1).state
    state.extend_steady_state(sim.node(1).now)
    web, app = state.config.groups
    follower = replace(web, takeover_delay_ns=0, runs_with=(APP,))
    refusal = admission.find_refusal(state, [follower, app], sim.node(1).now)
    assert refusal is not None and refusal.code == admission.UNBINDS_HOME


def test_end_of_manual_failover_is_noticed_under_a_new_first_resource() -> None:
    sim = start_on_node2(2)
    command(sim, 1, "group-unpin")
    state = get_engine(sim, 1).state
    state.extend_steady_state(sim.node(1).now)
    renamed = replace(state.config.groups[0], name="other", id=WEB, takeover_delay_ns=0, failback=True)
    refusal = admission.find_refusal(state, [renamed], sim.node(1).now, is_preview=True)
    assert refusal is not None and refusal.code == admission.UNBINDS_HOME


def test_second_version_may_end_manual_failover_although_the_first_has_stopped_the_group() -> None:
    sim = start_on_node2(2)
    config = sim.world.config
    version = ConfigVersion(config.version.number + 1, config.version.digest)
    for machine in sim.world.machines:
        assert machine.load_config(replace(config, version=version, overrides=derive_omissions(version, [WEB], ())))
    sim.run(3)
    assert sim.owners() == []
    state = get_engine(sim, 1).state
    state.extend_steady_state(sim.node(1).now)
    edited = replace(config.groups[0], exclusive=True, takeover_delay_ns=0, failback=False)
    assert admission.find_refusal(state, [edited], sim.node(1).now) is None
