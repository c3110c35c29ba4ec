"""Two-node scenarios: boot, node loss, cut links, isolation, healing, failback and operator commands.

The real engine and pulse run in the simulator. The tests check which node has the address, which row of the decision
table applies, and that the group never has two owners.
"""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.engine.engine import Engine
from hbcore.engine.groups.blockers import Blocker
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.policy import eligibility
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.model.config import SECOND, Address, GroupDef, Resource
from hbcore.model.effects import LogEvent, StoredState
from hbcore.model.events import GuardStatus, WallClockRead
from hbcore.model.heartbeat import Connectivity
from hbcore.model.pulse_snapshot import PulseSnapshot
from tests.support.engine.two_nodes import NAMES, VIP, TwoNodeSim, boot_both, two_node_config, web_group


def decision_row(sim: TwoNodeSim, number: int) -> str:
    return str(web_group(sim, number).decision)


@pytest.mark.parametrize("resumed", [False, True])
def test_absent_peer_is_logged_once_if_the_daemon_starts_after_initdead(resumed: bool) -> None:
    config = two_node_config()
    now_ns = 2 * SECOND + config.timing.initdead_ns
    snapshot = PulseSnapshot(reported_ns=now_ns if resumed else 0)
    engine = Engine(
        config, NAMES[0], StoredState(), now_ns, pulse_started_ns=SECOND, snapshot=snapshot, resumed=resumed
    )
    codes = [effect.code for effect in engine.step(now_ns) if isinstance(effect, LogEvent)]
    assert codes.count("peer-not-seen") == (not resumed)


def test_takeover_right_after_a_planned_move_is_not_delayed() -> None:
    """The hold-off after a release ends as soon as the peer has taken the group."""
    sim = boot_both()
    assert not sim.command(0, "group-move", NAMES[1], "web").refused
    sim.until(lambda: sim.vip_owners() == (1,), 5)
    sim.run(0.05)
    sim.power_off(1)
    assert sim.until(lambda: sim.vip_owners() == (0,), 5) < 0.65


@pytest.mark.parametrize("delay_s", [0.01, 0.05, 0.09, 3.01, 3.05, 3.09])
def test_power_loss_is_survived_as_fast_right_after_start_as_later(delay_s: float) -> None:
    """The takeover needs the deadtime and one heartbeat interval, counted from the last heartbeat."""
    sim = TwoNodeSim()
    sim.boot(0)
    sim.boot(1)
    sim.until(lambda: sim.vip_owners() == (0,), 5)
    sim.run(delay_s)
    sim.power_off(0)
    assert sim.until(lambda: sim.vip_owners() == (1,), 5) < 0.65


def test_claim_lasts_two_heartbeats_without_a_ping_node() -> None:
    """Such an owner keeps its lease even if it cannot send, so it must get the time to hear the claim."""
    sim = boot_both(TwoNodeSim(two_node_config(pings=())))
    sim.power_off(0)
    sim.until(lambda: web_group(sim, 1).phase is GroupPhase.CLAIMING, 5)
    assert sim.until(lambda: sim.vip_owners() == (1,), 5) >= 0.2


@pytest.mark.rule("token")
def test_preferred_node_starts_without_waiting_for_initdead_when_both_boot() -> None:
    sim = TwoNodeSim()
    sim.boot(0)
    sim.boot(1)
    assert sim.until(lambda: "httpd" in sim.nodes[0].running) < 1.0
    sim.run(20)
    assert sim.vip_owners() == (0,) and not sim.had_two_owners()


@pytest.mark.system
@pytest.mark.rule("S3", "boot")
def test_lone_node_waits_for_initdead_plus_a_deadtime_if_less_preferred() -> None:
    for number, extra in ((0, 0.0), (1, 0.5)):
        sim = TwoNodeSim()
        sim.boot(number)
        elapsed_s = sim.until(lambda: bool(sim.vip_owners()), 20)  # noqa: B023
        assert 12.0 + extra <= elapsed_s <= 12.9 + extra


@pytest.mark.rule("S6", "token")
def test_power_loss_causes_a_takeover_and_the_reboot_a_failback() -> None:
    sim = boot_both()
    start_ns = sim.now
    sim.power_off(0)
    assert sim.until(lambda: sim.vip_owners() == (1,), 5) <= 0.75
    sim.run(5)
    sim.boot(0)
    sim.until(lambda: sim.vip_owners() == (0,), 10)
    sim.run(5)
    assert sim.vip_owners() == (0,) and not sim.had_two_owners()
    assert sim.longest_outage_s(start_ns) <= 0.75
    assert "failback" in [dict(event.args).get("why") for event in sim.nodes[1].log_events]


@pytest.mark.rule("P5")
@pytest.mark.parametrize("is_answering", [False, True])
def test_confirmation_applies_to_a_peer_that_was_never_met(is_answering: bool) -> None:
    sim = TwoNodeSim(two_node_config(exclusive=True))
    if is_answering:
        sim.world.machines[1].powered = True
        sim.world.machines[1].kernel.addresses.add(VIP)
    sim.boot(0)
    sim.run(sim.world.config.timing.initdead_ns / SECOND + 2)
    assert "httpd" not in sim.nodes[0].running
    sim.command(0, "fence", NAMES[1])
    sim.run(5)
    assert ("httpd" in sim.nodes[0].running) is not is_answering


def test_cleanup_ends_the_longer_wait_after_recent_failbacks() -> None:
    sim = boot_both()
    owner = sim.world.machines[1]
    assert owner.engine is not None
    web_group(sim, 1).failback.history_s = (owner.engine.state.unix_s(owner.now),) * 2
    sim.power_off(0)
    sim.until(lambda: sim.vip_owners() == (1,), 5)
    sim.boot(0)
    normal_wait_s = owner.lease.failback_delay_ns / SECOND
    sim.run(2.5 * normal_wait_s)
    assert sim.vip_owners() == (1,)
    plan = sim.command(1, "cleanup", group="web")
    assert [step.code for step in plan.steps] == ["plan-failback-wait-reset", "by-failback"]
    sim.until(lambda: sim.vip_owners() == (0,), normal_wait_s)


@pytest.mark.system
@pytest.mark.rule("heal")
def test_fourth_failback_in_ten_minutes_waits_for_a_cleanup() -> None:
    sim = boot_both()
    for _ in range(3):
        sim.power_off(0)
        sim.until(lambda: sim.vip_owners() == (1,), 5)
        sim.run(3)
        sim.boot(0)
        sim.until(lambda: sim.vip_owners() == (0,), 10)
        sim.run(3)
    sim.power_off(0)
    sim.until(lambda: sim.vip_owners() == (1,), 5)
    sim.boot(0)
    sim.run(20)
    assert sim.vip_owners() == (1,) and web_group(sim, 1).failback.manual
    sim.command(0, "cleanup", group="web")  # sent to the node that does not hold the damping state
    sim.until(lambda: sim.vip_owners() == (0,), 10)
    assert not sim.had_two_owners()


@pytest.mark.rule("S1", "S6", "guard", "probe")
def test_owner_keeps_the_group_and_the_peer_is_vetoed_when_heartbeats_are_cut() -> None:
    sim = boot_both()
    sim.cut()
    sim.run(15)
    assert sim.vip_owners() == (0,) and decision_row(sim, 0) == "O4" and decision_row(sim, 1) == "S6"
    sim.heal()
    sim.run(5)
    assert sim.vip_owners() == (0,) and decision_row(sim, 1) == "S1" and len(sim.owner_history) == 1


@pytest.mark.system
@pytest.mark.rule("guard", "lease")
def test_owner_keeps_the_group_when_heartbeats_are_cut_one_way() -> None:
    for direction, owner_row, peer_row in (((0, 1), "O4", "S6"), ((1, 0), "O4", "S3")):
        sim = boot_both()
        sim.cut(direction)
        sim.run(15)
        assert sim.vip_owners() == (0,) and (decision_row(sim, 0), decision_row(sim, 1)) == (owner_row, peer_row), (
            direction
        )
        sim.heal()
        sim.run(3)
        assert sim.vip_owners() == (0,) and not sim.had_two_owners()


@pytest.mark.system
@pytest.mark.rule("O3", "P2", "lease", "takeover")
def test_ping_node_outage_of_a_minute_moves_nothing() -> None:
    sim = boot_both()
    before = len(sim.owner_history)
    sim.ping_reachable = {0: False, 1: False}
    sim.run(60)
    assert len(sim.owner_history) == before
    verdicts = [
        node.engine.state.group_connectivity(web_group(sim, node.number), sim.now) for node in sim.nodes if node.engine
    ]
    assert verdicts == [Connectivity.SUSPENDED, Connectivity.SUSPENDED]
    sim.heal()
    sim.run(3)
    assert len(sim.owner_history) == before


def test_owner_hands_over_if_it_alone_loses_the_ping_node() -> None:
    sim = boot_both()
    sim.ping_reachable[0] = False
    sim.until(lambda: sim.vip_owners() == (1,), 3)
    assert decision_row(sim, 1) in ("O1", "O4") and not sim.had_two_owners()


def test_isolated_owner_removes_its_address_before_the_takeover() -> None:
    sim = boot_both()
    start_ns = sim.now
    sim.cut()
    sim.ping_reachable[0] = sim.lan_up = False
    sim.until(lambda: sim.vip_owners() == (1,), 5)
    assert not sim.had_two_owners(), "the lease ends before deadtime"
    assert sim.longest_outage_s(start_ns) < 0.75
    sim.run(5)
    sim.heal()
    sim.until(lambda: sim.vip_owners() == (0,), 10)
    assert not sim.had_two_owners()


@pytest.mark.rule("O6", "O7", "probe")
def test_frozen_owner_vetoes_the_takeover_and_resumes_after_the_thaw() -> None:
    sim = boot_both()
    sim.freeze(0)
    sim.run(8)
    assert sim.vip_owners() == (0,) and decision_row(sim, 1) == "S6"
    sim.thaw(0)
    sim.run(5)
    assert sim.vip_owners() == (0,) and not sim.had_two_owners()
    assert "stalled" in sim.nodes[0].codes() and "lease-reacquired" in sim.nodes[0].codes()


@pytest.mark.rule("S7")
def test_frozen_owner_of_an_exclusive_group_blocks_the_takeover() -> None:
    sim = boot_both(TwoNodeSim(two_node_config(exclusive=True)))
    sim.freeze(0)
    sim.nodes[0].running.discard(VIP)  # the service address no longer answers, but the host does
    sim.run(8)
    assert sim.vip_owners() == () and decision_row(sim, 1) == "S7"


def test_clean_shutdown_hands_over_immediately() -> None:
    sim = boot_both()
    start_ns = sim.now
    sim.shut_down(0)
    sim.until(lambda: sim.vip_owners() == (1,), 2)
    assert sim.nodes[0].left is True and sim.longest_outage_s(start_ns) < 0.1 and not sim.had_two_owners()


@pytest.mark.rule("P8", "takeover")
def test_standby_moves_the_group_until_online() -> None:
    sim = boot_both()
    plan = sim.command(1, "standby", node="node1")
    assert [(step.kind, step.subject) for step in plan.steps] == [("move", "web"), ("mode", "node1")]
    sim.until(lambda: sim.vip_owners() == (1,), 2)
    sim.run(30)
    assert sim.vip_owners() == (1,), "standby lasts until online"
    sim.command(0, "online", node="node1")
    sim.until(lambda: sim.vip_owners() == (0,), 5)
    assert not sim.had_two_owners()


@pytest.mark.rule("takeover")
def test_takeover_pins_until_unpinned() -> None:
    sim = boot_both()
    sim.command(1, "takeover")
    sim.until(lambda: sim.vip_owners() == (1,), 2)
    sim.run(30)
    assert sim.vip_owners() == (1,)
    sim.command(0, "group-unpin", group="web")
    sim.until(lambda: sim.vip_owners() == (0,), 5)
    assert not sim.had_two_owners()


@pytest.mark.rule("takeover")
def test_group_fails_back_when_its_pin_expires() -> None:
    sim = boot_both()
    sim.world.machines[1].run_command("takeover", duration_s=8 * 3600)
    sim.until(lambda: sim.vip_owners() == (1,), 2)
    sim.run(5)
    assert sim.vip_owners() == (1,)
    for number in (0, 1):
        sim.step(number, WallClockRead(1_700_000_000 * SECOND + sim.now + 8 * 3600 * SECOND))
    sim.until(lambda: sim.vip_owners() == (0,), 5)


def test_standby_of_the_last_node_is_refused() -> None:
    sim = boot_both()
    sim.power_off(1)
    sim.run(2)
    plan = sim.command(0, "standby", node="node1")
    assert plan.refused == "no-other-node" and sim.vip_owners() == (0,)


@pytest.mark.rule("takeover")
def test_stopped_group_stays_stopped_after_its_owner_is_lost() -> None:
    sim = boot_both()
    sim.command(1, "group-stop", group="web")
    sim.until(lambda: sim.vip_owners() == () and not sim.nodes[0].running, 2)
    sim.power_off(0)
    sim.run(20)
    assert sim.vip_owners() == ()
    sim.command(1, "group-start", group="web")
    sim.until(lambda: sim.vip_owners() == (1,), 5)


@pytest.mark.rule("takeover")
def test_failed_start_moves_the_group_to_the_peer_until_cleared() -> None:
    sim = TwoNodeSim()
    sim.nodes[0].fails.add("start httpd")
    sim.boot(0)
    sim.boot(1)
    sim.until(lambda: "httpd" in sim.nodes[1].running, 5)
    sim.run(30)
    assert sim.vip_owners() == (1,) and not sim.had_two_owners()
    assert sim.nodes[0].codes().count("start-failed") == 1
    sim.nodes[0].fails.clear()
    sim.command(0, "cleanup", group="web")
    sim.until(lambda: sim.vip_owners() == (0,), 5)


@pytest.mark.rule("order")
def test_failed_stop_blocks_the_group_and_keeps_ownership() -> None:
    sim = boot_both()
    sim.nodes[0].fails.add("stop httpd")
    sim.command(1, "standby", node="node1")
    sim.run(20)
    assert (
        sim.vip_owners() == (0,)
        and web_group(sim, 0).phase is GroupPhase.BLOCKED
        and "httpd" not in sim.nodes[1].running
    )
    sim.nodes[0].fails.clear()
    sim.command(1, "cleanup", group="web")
    sim.until(lambda: sim.vip_owners() == (1,), 5)
    assert not sim.had_two_owners()


def test_restarted_daemon_adopts_the_running_group() -> None:
    sim = boot_both()
    before = len(sim.owner_history)
    sim.lose_daemon(0)
    sim.run(0.4)
    sim.restart_daemon(0)
    sim.run(5)
    assert len(sim.owner_history) == before and web_group(sim, 0).phase is GroupPhase.RUNNING


@pytest.mark.rule("processes")
def test_pulse_releases_the_group_if_the_daemon_does_not_return() -> None:
    sim = boot_both()
    node = sim.nodes[0]
    assert node.pulse is not None
    sim.lose_daemon(0)
    sim.until(lambda: sim.vip_owners() == (1,), 7)
    assert not sim.had_two_owners() and node.pulse.released_epochs == {"web": web_group(sim, 1).ownership.epoch}


@pytest.mark.rule("boot")
def test_service_running_on_both_nodes_at_boot_is_kept_on_one() -> None:
    sim = TwoNodeSim()
    sim.boot(0, running={"httpd"})
    sim.boot(1, running={"httpd"})
    sim.run(5)
    assert sim.vip_owners() == (0,) and "httpd" not in sim.nodes[1].running and not sim.had_two_owners()


def test_node_booting_with_the_service_running_does_not_disturb_the_owner() -> None:
    sim = boot_both()
    sim.power_off(1)
    sim.run(3)
    sim.boot(1, running={"httpd"})
    sim.run(5)
    assert sim.vip_owners() == (0,) and "httpd" not in sim.nodes[1].running and not sim.had_two_owners()


@pytest.mark.system
def test_node_booting_without_heartbeats_is_vetoed_by_the_live_owner() -> None:
    sim = boot_both()
    sim.power_off(1)
    sim.cut()
    sim.boot(1)
    sim.run(30)
    assert sim.vip_owners() == (0,) and decision_row(sim, 1) == "S6"


@pytest.mark.rule("S9")
def test_foreign_host_delays_the_takeover_by_three_seconds_and_is_logged() -> None:
    sim = boot_both()
    sim.foreign_host = True
    sim.power_off(0)
    assert 3.0 <= sim.until(lambda: sim.vip_owners() == (1,), 10) <= 4.5
    assert "vip-conflict" in sim.nodes[1].codes()


@pytest.mark.system
@pytest.mark.rule("S4")
def test_isolated_non_owner_does_not_take_over() -> None:
    sim = boot_both()
    sim.cut()
    sim.ping_reachable[1] = sim.lan_up = False
    sim.run(30)
    assert sim.vip_owners() == (0,) and decision_row(sim, 1) == "S4"


@pytest.mark.rule("S4")
def test_owner_survives_peer_loss_and_takeover_works_without_a_ping_node() -> None:
    sim = boot_both(TwoNodeSim(two_node_config(pings=())))
    sim.power_off(1)
    sim.run(10)
    assert sim.vip_owners() == (0,)
    sim.boot(1)
    sim.run(5)
    sim.power_off(0)
    assert sim.until(lambda: sim.vip_owners() == (1,), 5) <= 0.75


def test_confirming_the_peer_off_unblocks_the_takeover() -> None:
    sim = boot_both(TwoNodeSim(two_node_config(exclusive=True)))
    sim.freeze(0)
    sim.nodes[0].running.discard(VIP)
    sim.run(5)
    assert decision_row(sim, 1) == "S7"
    sim.power_off(0)
    plan = sim.command(1, "fence", node="node1")
    assert plan.level == 4 and not plan.refused
    sim.until(lambda: sim.vip_owners() == (1,), 3)


def test_fencing_a_node_that_is_heard_is_refused() -> None:
    sim = boot_both()
    assert sim.command(1, "fence", node="node1").refused == "fence-node-alive"


@pytest.mark.system
@pytest.mark.rule("probe")
def test_group_does_not_fail_back_with_auto_failback_off() -> None:
    sim = boot_both(TwoNodeSim(two_node_config(failback=False)))
    sim.power_off(0)
    sim.until(lambda: sim.vip_owners() == (1,), 5)
    sim.boot(0)
    sim.run(30)
    assert sim.vip_owners() == (1,)


def test_group_returns_to_the_same_node_after_a_blackout() -> None:
    sim = boot_both()
    sim.power_off(0)
    sim.power_off(1)
    sim.run(10)
    sim.boot(1)
    sim.run(0.05)
    sim.boot(0)
    sim.run(5)
    assert sim.vip_owners() == (0,) and not sim.had_two_owners()


def test_epoch_increases_with_every_move() -> None:
    sim = boot_both()
    epochs = []
    for _ in range(3):
        sim.command(1, "group-move", group="web", node="node2")
        sim.run(3)
        epochs.append(web_group(sim, 1).ownership.epoch)
        sim.command(1, "group-move", group="web", node="node1")
        sim.run(3)
        epochs.append(web_group(sim, 0).ownership.epoch)
    assert epochs == sorted(set(epochs)) and not sim.had_two_owners()
    for node in sim.nodes:
        assert node.engine is not None
        node.engine.state.extend_steady_state(sim.now)
        assert node.engine.state.peer.state(sim.now) is PeerState.TWO_WAY


@pytest.mark.rule("disk")
def test_hung_disk_delays_a_takeover_by_at_most_200_ms() -> None:
    sim = boot_both()
    sim.nodes[1].disk_ns = 60 * SECOND
    sim.power_off(0)
    assert sim.until(lambda: sim.vip_owners() == (1,), 5) <= 0.95


@pytest.mark.rule("P11", "order")
def test_group_that_differs_between_two_first_versions_does_not_start() -> None:
    sim = TwoNodeSim()
    config = two_node_config()
    changed = replace(config.groups[0], resources=(*config.groups[0].resources, Resource("new", "script", "new")))
    sim.configs[1] = replace(config, groups=(changed,))
    sim.boot(0)
    sim.boot(1)
    sim.run(20)
    assert sim.vip_owners() == (), "the nodes have no shared definition"
    sim.configs[1] = config
    sim.boot(1)
    sim.until(lambda: sim.vip_owners() == (0,), 5)
    sim.run(2)
    sim.power_off(1)
    sim.configs[1] = replace(config, groups=(changed,))
    sim.boot(1)
    sim.run(3)
    assert sim.command(1, "takeover").refused == "cannot-move"
    sim.shut_down(0)
    sim.run(3)
    assert sim.vip_owners() == ()


OTHER_ADDRESS = Resource("10.0.0.9", "address", "10.0.0.9", (), Address("10.0.0.9", 24, "eth0"))
READDRESSED_GROUP = GroupDef("web", NAMES, (OTHER_ADDRESS,), exclusive=False)


@pytest.mark.rule("P11")
def test_new_definition_blocks_a_start_until_the_host_is_inspected() -> None:
    """Pulse must know the interfaces, and the gates their addresses, before a start may open a gate."""
    sim = boot_both()
    engine = sim.nodes[1].engine
    assert engine is not None
    group = engine.state.groups["web"]
    group.configure(READDRESSED_GROUP, sim.now)
    group.switch_definition(sim.now)
    assert (
        engine.definitions == (READDRESSED_GROUP,)
        and eligibility.find_local_blocker(engine.state, group, sim.now) == Blocker.HOST_NOT_INSPECTED
    )


def isolate(sim: TwoNodeSim, number: int) -> None:
    """Unplug the node's only network cable."""
    sim.cut()
    sim.ping_reachable[number] = sim.lan_up = False


@pytest.mark.system
@pytest.mark.rule("token")
def test_newer_stored_ownership_wins_when_both_nodes_boot() -> None:
    for exclusive in (False, True):
        sim = boot_both(TwoNodeSim(two_node_config(exclusive)))
        sim.power_off(0)
        sim.run(1)
        assert not sim.command(1, "fence", node="node1").refused
        sim.until(lambda: sim.vip_owners() == (1,), 20)  # noqa: B023
        sim.run(3)
        sim.power_off(1)
        sim.run(2)
        sim.boot(0)
        sim.boot(1)
        sim.run(8)
        assert sim.vip_owners() == (0,) and not sim.had_two_owners(), (
            "node2 has the newer ownership, and the group then fails back"
        )
        assert "yielded" not in sim.nodes[0].codes()


def test_isolated_owner_removes_its_address_despite_a_slow_or_failed_script() -> None:
    starting = TwoNodeSim()
    starting.nodes[0].start_ns = 20 * SECOND
    starting.boot(0)
    starting.boot(1)
    starting.until(lambda: starting.vip_owners() == (0,), 5)
    starting.run(2)
    stopping = boot_both()
    stopping.nodes[0].stop_ns = 20 * SECOND
    stopping.command(0, "standby", node="node1")
    stopping.run(1)
    blocked = boot_both()
    blocked.nodes[0].fails.add("stop httpd")
    blocked.command(0, "standby", node="node1")
    blocked.run(20)
    for sim in (starting, stopping, blocked):
        assert sim.vip_owners() == (0,)
        isolate(sim, 0)
        sim.until(lambda: sim.vip_owners() == (1,), 5)  # noqa: B023
        assert not sim.had_two_owners()


@pytest.mark.rule("O6", "O7", "S4", "processes")
def test_lease_expiry_without_a_daemon_is_reported_to_the_next_daemon() -> None:
    for exclusive in (False, True):
        sim = boot_both(TwoNodeSim(two_node_config(exclusive)))
        node = sim.nodes[0]
        assert node.pulse is not None
        sim.lose_daemon(0)
        isolate(sim, 0)
        sim.run(0.6)
        sim.restart_daemon(0)
        sim.run(6)
        assert not node.running, "the group must be stopped"


@pytest.mark.rule("O7", "guard")
def test_lone_owner_without_the_ping_node_keeps_the_group_while_neighbors_answer() -> None:
    for leave in (TwoNodeSim.power_off, TwoNodeSim.shut_down):
        sim = boot_both()
        leave(sim, 1)
        sim.neighbors = True
        sim.run(5.37)
        before = len(sim.owner_history)
        sim.ping_reachable = {0: False, 1: False}
        sim.run(20)
        assert sim.vip_owners() == (0,) and len(sim.owner_history) == before and decision_row(sim, 0) == "O7"
        sim.neighbors = False
        sim.run(3)
        assert sim.vip_owners() == (), "a non-exclusive group stops when no host answers"


@pytest.mark.rule("P16", "token")
def test_node_that_lost_its_stored_state_can_still_hand_over() -> None:
    sim = boot_both()
    for name in ("node2", "node1", "node2"):
        sim.command(0, "group-move", group="web", node=name)
        sim.run(3)
    sim.power_off(0)
    sim.run(2)
    sim.power_off(1)
    sim.nodes[1].disk = StoredState()
    sim.boot(1)
    sim.until(lambda: sim.vip_owners() == (1,), 20)
    isolate(sim, 1)
    sim.run(5)
    sim.boot(0)
    sim.heal()
    sim.until(lambda: sim.vip_owners() != (), 20)
    assert not sim.had_two_owners()


@pytest.mark.rule("P8")
def test_pin_expiry_with_differing_clocks_moves_the_group_once() -> None:
    sim = boot_both()
    sim.world.machines[1].run_command("takeover", duration_s=8 * 3600)
    sim.until(lambda: sim.vip_owners() == (1,), 2)
    # this clock is an hour past the pin's expiry
    sim.step(1, WallClockRead(1_700_000_000 * SECOND + sim.now + 9 * 3600 * SECOND))
    sim.run(10)
    assert sim.vip_owners() == (0,)
    assert [event.code for node in sim.nodes for event in node.log_events].count("moving") == 2


def test_power_off_confirmation_ends_when_the_node_is_heard_again() -> None:
    sim = boot_both(TwoNodeSim(two_node_config(exclusive=True)))
    sim.cut()
    sim.lan_up = False
    sim.freeze(0)
    sim.nodes[0].running.discard(VIP)
    sim.run(3)
    assert not sim.command(1, "fence", node="node1").refused
    sim.thaw(0)
    sim.heal()
    sim.run(10)
    sim.owner_history.clear()
    sim.cut()
    sim.run(10)
    assert not sim.had_two_owners()


@pytest.mark.rule("P15")
def test_takeover_uses_the_longer_of_two_differing_deadtimes() -> None:
    sim = TwoNodeSim()
    slow = replace(two_node_config(), timing=replace(two_node_config().timing, deadtime_ns=2 * SECOND))
    sim.configs[0] = slow
    sim.boot(0)
    sim.boot(1)
    sim.until(lambda: sim.vip_owners() == (0,), 5)
    sim.run(2)
    isolate(sim, 0)
    sim.until(lambda: sim.vip_owners() == (1,), 10)
    assert not sim.had_two_owners()


@pytest.mark.rule("order")
def test_unknown_status_blocks_only_its_own_group() -> None:
    config = two_node_config()
    other = replace(config.groups[0], name="other", resources=(Resource("other", "script", "other"),), exclusive=True)
    sim = TwoNodeSim(replace(config, groups=(*config.groups, other)))
    sim.nodes[0].fails |= {"status other", "stop other"}
    sim.boot(0)
    sim.boot(1)
    sim.until(lambda: sim.vip_owners() == (0,), 5)
    sim.run(4)
    assert not any("other" in node.running for node in sim.nodes), "the group may already be running on node1"


def test_simultaneous_shutdown_stops_the_group_and_both_exit_cleanly() -> None:
    sim = boot_both()
    sim.shut_down(0)
    sim.run(0.005)
    sim.shut_down(1)
    sim.run(3)
    assert [node.left for node in sim.nodes] == [True, True] and sim.vip_owners() == ()


def test_second_standby_is_refused_and_simultaneous_standby_keeps_one_owner() -> None:
    sim = boot_both()
    sim.command(0, "standby", node="node1")
    sim.run(2)
    assert sim.command(1, "standby", node="node2").refused == "other-standby"
    simultaneous = boot_both()
    simultaneous.command(0, "standby", node="node1")
    simultaneous.command(1, "standby", node="node2")
    simultaneous.run(5)
    assert len(simultaneous.vip_owners()) == 1 and not simultaneous.had_two_owners()


@pytest.mark.rule("O7")
def test_peer_loss_is_not_settled_before_the_peer_could_have_claimed() -> None:
    sim = boot_both()
    sim.neighbors = True
    sim.cut()
    sim.lan_up = False
    sim.run(0.6)
    sim.ping_reachable[0] = False
    sim.run(0.5)
    assert 0 not in sim.vip_owners(), "the peer may be taking over, so a neighbor's reply is not enough yet"


@pytest.mark.rule("O7")
def test_settled_peer_loss_is_reset_when_the_peer_returns() -> None:
    sim = boot_both()
    sim.power_off(1)
    sim.run(3)
    sim.boot(1)
    sim.run(3)
    sim.neighbors = True
    isolate(sim, 0)
    sim.until(lambda: sim.vip_owners() == (1,), 3)
    assert not sim.had_two_owners()


@pytest.mark.rule("O7")
def test_isolated_lone_owner_stops_an_exclusive_group_after_five_seconds() -> None:
    sim = boot_both(TwoNodeSim(two_node_config(exclusive=True)))
    sim.power_off(1)
    sim.run(3)
    sim.ping_reachable[0] = False
    elapsed_s = sim.until(lambda: not sim.nodes[0].running, 10)
    assert 5.0 <= elapsed_s <= 5.6


@pytest.mark.rule("takeover")
def test_group_with_manual_failback_does_not_return_to_its_pinned_node() -> None:
    sim = boot_both(TwoNodeSim(two_node_config(failback=False)))
    sim.command(1, "takeover")
    sim.until(lambda: sim.vip_owners() == (1,), 2)
    sim.power_off(1)
    sim.until(lambda: sim.vip_owners() == (0,), 5)
    sim.boot(1)
    sim.run(10)
    assert sim.vip_owners() == (0,)


@pytest.mark.rule("P11")
def test_group_does_not_fail_back_to_a_node_with_another_definition() -> None:
    sim = boot_both()
    sim.power_off(0)
    sim.until(lambda: sim.vip_owners() == (1,), 5)
    changed = replace(
        two_node_config().groups[0],
        resources=(*two_node_config().groups[0].resources, Resource("new", "script", "new")),
    )
    sim.configs[0] = replace(two_node_config(), groups=(changed,))
    sim.boot(0)
    sim.run(10)
    assert sim.vip_owners() == (1,)


def test_guard_restored_after_a_failed_rebuild_is_logged() -> None:
    sim = boot_both()
    sim.step(0, GuardStatus(""))
    for error in ("lost", "EBUSY", ""):
        sim.step(0, GuardStatus(error))
    codes = [code for code in sim.nodes[0].codes() if code.startswith("guard")]
    assert codes[-3:] == ["guard-lost", "guard-unavailable", "guard-restored"]


def test_simulated_cluster_uses_the_expected_node_names() -> None:
    assert boot_both().config.nodes == NAMES
