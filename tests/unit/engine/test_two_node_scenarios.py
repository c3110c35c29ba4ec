"""Two nodes, told as stories: boot, loss, cuts, isolation, heal, failback, orders. Nobody ever runs it twice."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.engine.groups.blockers import Blocker
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.policy.two_node_table import PeerState
from hbcore.model.config import SECOND, Address, GroupDef, Resource, Weight
from hbcore.model.effects import StoredState
from hbcore.model.events import GuardStatus, WallClockRead
from hbcore.model.heartbeat import Connectivity
from tests.support.engine.two_nodes import NAMES, VIP, TwoNodeSim, boot_both, two_node_config, web_group


def row(duo: TwoNodeSim, number: int) -> str:
    return str(web_group(duo, number).decision)


def test_who_dies_just_after_a_planned_move_is_followed_as_soon_as_any_other() -> None:
    """The hold-off after a release ends as soon as the peer has taken the group."""
    duo = boot_both()
    assert not duo.command(0, "group-move", NAMES[1], "web").refused
    duo.until(lambda: duo.vip_owners() == (1,), 5)
    duo.run(0.05)
    duo.power_off(1)
    assert duo.until(lambda: duo.vip_owners() == (0,), 5) < 0.65


@pytest.mark.parametrize("delay_s", [0.01, 0.05, 0.09, 3.01, 3.05, 3.09])
def test_power_loss_is_survived_as_fast_right_after_start_as_later(delay_s: float) -> None:
    """The takeover needs the deadtime and one heartbeat interval, counted from the last heartbeat."""
    duo = TwoNodeSim()
    duo.boot(0)
    duo.boot(1)
    duo.until(lambda: duo.vip_owners() == (0,), 5)
    duo.run(delay_s)
    duo.power_off(0)
    assert duo.until(lambda: duo.vip_owners() == (1,), 5) < 0.65


def test_claim_lasts_two_heartbeats_without_a_ping_node() -> None:
    """Such an owner keeps its lease even if it cannot send, so it must get the time to hear the claim."""
    duo = boot_both(TwoNodeSim(two_node_config(pings=())))
    duo.power_off(0)
    duo.until(lambda: web_group(duo, 1).phase is GroupPhase.CLAIMING, 5)
    assert duo.until(lambda: duo.vip_owners() == (1,), 5) >= 0.2


@pytest.mark.rule("token")
def test_both_boot_and_the_preferred_one_serves_without_waiting_for_initdead() -> None:
    duo = TwoNodeSim()
    duo.boot(0)
    duo.boot(1)
    assert duo.until(lambda: "httpd" in duo.nodes[0].running) < 1.0
    duo.run(20)
    assert duo.vip_owners() == (0,) and not duo.had_two_owners()


@pytest.mark.rule("S3", "boot")
def test_a_lone_node_waits_for_initdead_and_the_less_preferred_one_a_deadtime_more() -> None:
    for number, extra in ((0, 0.0), (1, 0.5)):
        duo = TwoNodeSim()
        duo.boot(number)
        took = duo.until(lambda: bool(duo.vip_owners()), 20)  # noqa: B023
        assert 12.0 + extra <= took <= 12.9 + extra


@pytest.mark.rule("S6", "token")
def test_power_off_takeover_and_failback() -> None:
    duo = boot_both()
    begun = duo.now
    duo.power_off(0)
    assert duo.until(lambda: duo.vip_owners() == (1,), 5) <= 0.75
    duo.run(5)
    duo.boot(0)
    duo.until(lambda: duo.vip_owners() == (0,), 10)
    duo.run(5)
    assert duo.vip_owners() == (0,) and not duo.had_two_owners()
    assert duo.longest_outage_s(begun) <= 0.75
    assert "failback" in [dict(n.args).get("why") for n in duo.nodes[1].log_events]


@pytest.mark.rule("heal")
def test_the_fourth_failback_in_ten_minutes_stays_and_says_why() -> None:
    duo = boot_both()
    for _ in range(3):
        duo.power_off(0)
        duo.until(lambda: duo.vip_owners() == (1,), 5)
        duo.run(3)
        duo.boot(0)
        duo.until(lambda: duo.vip_owners() == (0,), 10)
        duo.run(3)
    duo.power_off(0)
    duo.until(lambda: duo.vip_owners() == (1,), 5)
    duo.boot(0)
    duo.run(20)
    assert duo.vip_owners() == (1,) and web_group(duo, 1).failback.manual
    duo.command(0, "group-clear", group="web")  # on the node that knows nothing of the damping
    duo.until(lambda: duo.vip_owners() == (0,), 10)
    assert not duo.had_two_owners()


@pytest.mark.rule("S1", "S6", "guard", "probe")
def test_heartbeats_cut_both_ways_the_owner_keeps_and_the_other_is_vetoed() -> None:
    duo = boot_both()
    duo.cut()
    duo.run(15)
    assert duo.vip_owners() == (0,) and row(duo, 0) == "O4" and row(duo, 1) == "S6"
    duo.heal()
    duo.run(5)
    assert duo.vip_owners() == (0,) and row(duo, 1) == "S1" and len(duo.owner_history) == 1


@pytest.mark.rule("guard", "lease")
def test_heartbeats_cut_one_way() -> None:
    for way, mine, theirs in (((0, 1), "O4", "S6"), ((1, 0), "O4", "S3")):
        duo = boot_both()
        duo.cut(way)
        duo.run(15)
        assert duo.vip_owners() == (0,) and (row(duo, 0), row(duo, 1)) == (mine, theirs), way
        duo.heal()
        duo.run(3)
        assert duo.vip_owners() == (0,) and not duo.had_two_owners()


@pytest.mark.rule("O3", "0003.2", "lease", "takeover")
def test_the_ping_node_gone_for_a_minute_moves_nothing() -> None:
    duo = boot_both()
    before = len(duo.owner_history)
    duo.ping_reachable = {0: False, 1: False}
    duo.run(60)
    assert len(duo.owner_history) == before
    verdicts = [b.engine.state.group_connectivity(web_group(duo, b.number), duo.now) for b in duo.nodes if b.engine]
    assert verdicts == [Connectivity.SUSPENDED, Connectivity.SUSPENDED]
    duo.heal()
    duo.run(3)
    assert len(duo.owner_history) == before


def test_only_the_owner_loses_the_ping_node_and_hands_over() -> None:
    duo = boot_both()
    duo.ping_reachable[0] = False
    duo.until(lambda: duo.vip_owners() == (1,), 3)
    assert row(duo, 1) in ("O1", "O4") and not duo.had_two_owners()


def test_an_owner_cut_off_from_everything_lets_go_before_the_other_takes_over() -> None:
    duo = boot_both()
    begun = duo.now
    duo.cut()
    duo.ping_reachable[0] = duo.lan_up = False
    duo.until(lambda: duo.vip_owners() == (1,), 5)
    assert not duo.had_two_owners(), "the lease ends before deadtime"
    assert duo.longest_outage_s(begun) < 0.75
    duo.run(5)
    duo.heal()
    duo.until(lambda: duo.vip_owners() == (0,), 10)
    assert not duo.had_two_owners()


@pytest.mark.rule("O6", "O7", "probe")
def test_a_frozen_owner_keeps_its_address_and_the_other_is_vetoed_then_all_is_well() -> None:
    duo = boot_both()
    duo.freeze(0)
    duo.run(8)
    assert duo.vip_owners() == (0,) and row(duo, 1) == "S6"
    duo.thaw(0)
    duo.run(5)
    assert duo.vip_owners() == (0,) and not duo.had_two_owners()
    assert "stalled" in duo.nodes[0].codes() and "lapse-reopened" in duo.nodes[0].codes()


@pytest.mark.rule("S7")
def test_a_frozen_heavy_owner_blocks_the_takeover() -> None:
    duo = boot_both(TwoNodeSim(two_node_config(Weight.HEAVY)))
    duo.freeze(0)
    duo.nodes[0].running.discard(VIP)  # even when the address does not answer, its machine does
    duo.run(8)
    assert duo.vip_owners() == () and row(duo, 1) == "S7"


def test_a_clean_leave_hands_over_at_once() -> None:
    duo = boot_both()
    begun = duo.now
    duo.shut_down(0)
    duo.until(lambda: duo.vip_owners() == (1,), 2)
    assert duo.nodes[0].left is True and duo.longest_outage_s(begun) < 0.1 and not duo.had_two_owners()


@pytest.mark.rule("0003.8", "takeover")
def test_standby_and_online() -> None:
    duo = boot_both()
    plan = duo.command(1, "standby", node="node1")
    assert [(line.kind, line.subject) for line in plan.steps] == [("move", "web"), ("mode", "node1")]
    duo.until(lambda: duo.vip_owners() == (1,), 2)
    duo.run(30)
    assert duo.vip_owners() == (1,), "standby lasts until online"
    duo.command(0, "online", node="node1")
    duo.until(lambda: duo.vip_owners() == (0,), 5)
    assert not duo.had_two_owners()


@pytest.mark.rule("takeover")
def test_takeover_pins_until_clear() -> None:
    duo = boot_both()
    duo.command(1, "takeover")
    duo.until(lambda: duo.vip_owners() == (1,), 2)
    duo.run(30)
    assert duo.vip_owners() == (1,)
    duo.command(0, "group-clear", group="web")
    duo.until(lambda: duo.vip_owners() == (0,), 5)
    assert not duo.had_two_owners()


@pytest.mark.rule("takeover")
def test_a_pin_expires() -> None:
    duo = boot_both()
    duo.command(1, "takeover")
    duo.until(lambda: duo.vip_owners() == (1,), 2)
    duo.run(5)
    assert duo.vip_owners() == (1,)
    for number in (0, 1):
        duo.step(number, WallClockRead(1_700_000_000 * SECOND + duo.now + 8 * 3600 * SECOND))
    duo.until(lambda: duo.vip_owners() == (0,), 5)


def test_standby_of_the_last_node_is_refused() -> None:
    duo = boot_both()
    duo.power_off(1)
    duo.run(2)
    plan = duo.command(0, "standby", node="node1")
    assert plan.refused == "no-other-node" and duo.vip_owners() == (0,)


@pytest.mark.rule("takeover")
def test_a_stopped_group_stays_stopped_also_over_a_loss() -> None:
    duo = boot_both()
    duo.command(1, "group-stop", group="web")
    duo.until(lambda: duo.vip_owners() == () and not duo.nodes[0].running, 2)
    duo.power_off(0)
    duo.run(20)
    assert duo.vip_owners() == ()
    duo.command(1, "group-start", group="web")
    duo.until(lambda: duo.vip_owners() == (1,), 5)


@pytest.mark.rule("takeover")
def test_a_start_that_fails_goes_to_the_other_node_and_does_not_come_back() -> None:
    duo = TwoNodeSim()
    duo.nodes[0].fails.add("start httpd")
    duo.boot(0)
    duo.boot(1)
    duo.until(lambda: "httpd" in duo.nodes[1].running, 5)
    duo.run(30)
    assert duo.vip_owners() == (1,) and not duo.had_two_owners()
    assert duo.nodes[0].codes().count("start-failed") == 1
    duo.nodes[0].fails.clear()
    duo.command(0, "group-clear", group="web")
    duo.until(lambda: duo.vip_owners() == (0,), 5)


@pytest.mark.rule("order")
def test_a_stop_that_fails_blocks_and_keeps_the_right() -> None:
    duo = boot_both()
    duo.nodes[0].fails.add("stop httpd")
    duo.command(1, "standby", node="node1")
    duo.run(20)
    assert (
        duo.vip_owners() == (0,)
        and web_group(duo, 0).phase is GroupPhase.BLOCKED
        and "httpd" not in duo.nodes[1].running
    )
    duo.nodes[0].fails.clear()
    duo.command(1, "group-clear", group="web")
    duo.until(lambda: duo.vip_owners() == (1,), 5)
    assert not duo.had_two_owners()


def test_a_new_daemon_adopts_what_runs() -> None:
    duo = boot_both()
    before = len(duo.owner_history)
    duo.lose_daemon(0)
    duo.run(0.4)
    duo.restart_daemon(0)
    duo.run(5)
    assert len(duo.owner_history) == before and web_group(duo, 0).phase is GroupPhase.RUNNING


@pytest.mark.rule("processes")
def test_a_daemon_that_stays_away_is_abandoned_by_pulse() -> None:
    duo = boot_both()
    box = duo.nodes[0]
    assert box.pulse is not None
    duo.lose_daemon(0)
    duo.until(lambda: duo.vip_owners() == (1,), 7)
    assert not duo.had_two_owners() and box.pulse.released_epochs == {"web": web_group(duo, 1).ownership.epoch}


@pytest.mark.rule("boot")
def test_both_boot_with_the_service_running_only_one_keeps_it() -> None:
    duo = TwoNodeSim()
    duo.boot(0, running={"httpd"})
    duo.boot(1, running={"httpd"})
    duo.run(5)
    assert duo.vip_owners() == (0,) and "httpd" not in duo.nodes[1].running and not duo.had_two_owners()


def test_a_node_that_boots_with_the_service_running_does_not_disturb_the_owner() -> None:
    duo = boot_both()
    duo.power_off(1)
    duo.run(3)
    duo.boot(1, running={"httpd"})
    duo.run(5)
    assert duo.vip_owners() == (0,) and "httpd" not in duo.nodes[1].running and not duo.had_two_owners()


def test_a_boot_in_the_dark_is_vetoed_by_the_living_owner() -> None:
    duo = boot_both()
    duo.power_off(1)
    duo.cut()
    duo.boot(1)
    duo.run(30)
    assert duo.vip_owners() == (0,) and row(duo, 1) == "S6"


@pytest.mark.rule("S9")
def test_a_foreign_holder_is_waited_for_three_seconds_and_named() -> None:
    duo = boot_both()
    duo.foreign_host = True
    duo.power_off(0)
    assert 3.0 <= duo.until(lambda: duo.vip_owners() == (1,), 10) <= 4.5
    assert "vip-conflict" in duo.nodes[1].codes()


@pytest.mark.rule("S4")
def test_an_isolated_standby_node_does_not_take_over() -> None:
    duo = boot_both()
    duo.cut()
    duo.ping_reachable[1] = duo.lan_up = False
    duo.run(30)
    assert duo.vip_owners() == (0,) and row(duo, 1) == "S4"


@pytest.mark.rule("S4")
def test_no_control_configured_takes_over_and_owner_goes_on_alone() -> None:
    duo = boot_both(TwoNodeSim(two_node_config(pings=())))
    duo.power_off(1)
    duo.run(10)
    assert duo.vip_owners() == (0,)
    duo.boot(1)
    duo.run(5)
    duo.power_off(0)
    assert duo.until(lambda: duo.vip_owners() == (1,), 5) <= 0.75


def test_fence_confirm_off_frees_a_blocked_takeover() -> None:
    duo = boot_both(TwoNodeSim(two_node_config(Weight.HEAVY)))
    duo.freeze(0)
    duo.nodes[0].running.discard(VIP)
    duo.run(5)
    assert row(duo, 1) == "S7"
    duo.power_off(0)
    plan = duo.command(1, "fence", node="node1")
    assert plan.level == 4 and not plan.refused
    duo.until(lambda: duo.vip_owners() == (1,), 3)


def test_fencing_a_node_that_is_heard_is_refused() -> None:
    duo = boot_both()
    assert duo.command(1, "fence", node="node1").refused == "fence-heard"


@pytest.mark.rule("probe")
def test_auto_failback_off_stays() -> None:
    duo = boot_both(TwoNodeSim(two_node_config(failback=False)))
    duo.power_off(0)
    duo.until(lambda: duo.vip_owners() == (1,), 5)
    duo.boot(0)
    duo.run(30)
    assert duo.vip_owners() == (1,)


def test_both_lose_power_and_come_back_to_the_same_place() -> None:
    duo = boot_both()
    duo.power_off(0)
    duo.power_off(1)
    duo.run(10)
    duo.boot(1)
    duo.run(0.05)
    duo.boot(0)
    duo.run(5)
    assert duo.vip_owners() == (0,) and not duo.had_two_owners()


def test_epochs_never_go_back_over_reboots() -> None:
    duo = boot_both()
    seen = []
    for _ in range(3):
        duo.command(1, "group-move", group="web", node="node2")
        duo.run(3)
        seen.append(web_group(duo, 1).ownership.epoch)
        duo.command(1, "group-move", group="web", node="node1")
        duo.run(3)
        seen.append(web_group(duo, 0).ownership.epoch)
    assert seen == sorted(set(seen)) and not duo.had_two_owners()
    for box in duo.nodes:
        assert box.engine is not None
        box.engine.state.extend_steady_state(duo.now)
        assert box.engine.state.peer.state(duo.now) is PeerState.TWO_WAY


@pytest.mark.rule("disk")
def test_a_full_disk_delays_a_takeover_by_no_more_than_200_ms() -> None:
    duo = boot_both()
    duo.nodes[1].disk_ns = 60 * SECOND
    duo.power_off(0)
    assert duo.until(lambda: duo.vip_owners() == (1,), 5) <= 0.95


@pytest.mark.rule("0003.11", "order")
def test_files_that_differ_start_nothing_changed_but_the_last_agreed_may_be_taken_over() -> None:
    duo = TwoNodeSim()
    other = two_node_config()
    changed = replace(other.groups[0], resources=(*other.groups[0].resources, Resource("new", "script", "new")))
    duo.configs[1] = replace(other, groups=(changed,))
    duo.boot(0)
    duo.boot(1)
    duo.run(20)
    assert duo.vip_owners() == (), "they never agreed on anything"
    duo.configs[1] = other
    duo.boot(1)
    duo.until(lambda: duo.vip_owners() == (0,), 5)
    duo.run(2)
    duo.power_off(1)
    duo.configs[1] = replace(other, groups=(changed,))
    duo.boot(1)
    duo.run(3)
    assert duo.command(1, "takeover").refused == "cannot-move"
    duo.shut_down(0)
    duo.until(lambda: duo.vip_owners() == (1,), 5)
    duo.run(1)
    assert duo.nodes[1].running.names() == {VIP, "httpd"}, "by the definition both had last"


OTHER = Resource("10.0.0.9", "address", "10.0.0.9", (), Address("10.0.0.9", 24, "eth0"))
MOVED = GroupDef("web", NAMES, (OTHER,), Weight.LIGHT)


def differing() -> TwoNodeSim:
    """Node 1 came up again with files that give the group another address; node 0 runs what both had."""
    duo = boot_both()
    duo.power_off(1)
    duo.configs[1] = replace(two_node_config(), groups=(MOVED,))
    duo.boot(1)
    duo.run(3)
    assert duo.vip_owners() == (0,)
    return duo


@pytest.mark.rule("0003.11")
def test_who_would_take_over_the_definition_last_agreed_asks_for_its_address() -> None:
    """Files with another one made node 1 ask for that, which was free, and take what node 0 still had."""
    duo = differing()
    duo.cut()
    duo.run(10)
    assert duo.vip_owners() == (0,) and not duo.had_two_owners()
    duo.power_off(0)
    duo.until(lambda: duo.vip_owners() == (1,), 5)


@pytest.mark.rule("0003.11")
def test_a_new_daemon_goes_on_with_the_definition_that_runs() -> None:
    duo = differing()
    duo.power_off(0)
    duo.until(lambda: duo.vip_owners() == (1,), 5)
    duo.run(1)
    duo.lose_daemon(1)
    duo.restart_daemon(1)
    duo.run(5)
    assert duo.nodes[1].running.names() == {VIP, "httpd"}
    duo.shut_down(1)
    duo.run(3)
    assert duo.nodes[1].running.names() == set(), "and stops all of it"


@pytest.mark.rule("0003.11")
def test_nothing_starts_by_a_definition_the_host_was_not_looked_at_for() -> None:
    """Pulse has to know the places, and the gates their addresses, before the first start may open one."""
    duo = boot_both()
    engine = duo.nodes[1].engine
    assert engine is not None
    group = engine.state.groups["web"]
    group.use_definition(MOVED)
    assert (
        engine.definitions == (MOVED,) and engine.state.find_local_blocker(group, duo.now) == Blocker.HOST_NOT_INSPECTED
    )
    assert VIP in {a.ip for d in group.definitions for a in d.addresses}, "and it is still known as a virtual one"


def isolate(duo: TwoNodeSim, number: int) -> None:
    """The node's only cable is out."""
    duo.cut()
    duo.ping_reachable[number] = duo.lan_up = False


@pytest.mark.rule("token")
def test_of_two_stored_rights_only_the_newer_one_counts() -> None:
    for weight in Weight:
        duo = boot_both(TwoNodeSim(two_node_config(weight)))
        duo.power_off(0)
        duo.until(lambda: duo.vip_owners() == (1,), 20)  # noqa: B023
        duo.run(3)
        duo.power_off(1)
        duo.run(2)
        duo.boot(0)
        duo.boot(1)
        duo.run(8)
        assert duo.vip_owners() == (0,) and not duo.had_two_owners(), (
            "home by failback, from the one that had the newer right"
        )
        assert "yielded" not in duo.nodes[0].codes()


def test_an_isolated_owner_lets_the_address_go_though_a_script_takes_its_time() -> None:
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
    for duo in (starting, stopping, blocked):
        assert duo.vip_owners() == (0,)
        isolate(duo, 0)
        duo.until(lambda: duo.vip_owners() == (1,), 5)  # noqa: B023
        assert not duo.had_two_owners()


@pytest.mark.rule("O6", "O7", "S4", "processes")
def test_a_lapse_while_no_daemon_listens_is_told_to_the_next_one() -> None:
    for weight in Weight:
        duo = boot_both(TwoNodeSim(two_node_config(weight)))
        box = duo.nodes[0]
        assert box.pulse is not None
        duo.lose_daemon(0)
        isolate(duo, 0)
        duo.run(0.6)
        duo.restart_daemon(0)
        duo.run(6)
        assert not box.running, "shut, stopped and released"


@pytest.mark.rule("O7", "guard")
def test_an_owner_left_alone_that_loses_the_ping_node_keeps_while_neighbours_answer() -> None:
    for leave in (TwoNodeSim.power_off, TwoNodeSim.shut_down):
        duo = boot_both()
        leave(duo, 1)
        duo.neighbors = True
        duo.run(5.37)
        before = len(duo.owner_history)
        duo.ping_reachable = {0: False, 1: False}
        duo.run(20)
        assert duo.vip_owners() == (0,) and len(duo.owner_history) == before and row(duo, 0) == "O7"
        duo.neighbors = False
        duo.run(3)
        assert duo.vip_owners() == (), "nobody answers: light shuts"


@pytest.mark.rule("0003.16", "token")
def test_a_node_that_lost_its_disk_can_still_hand_over() -> None:
    duo = boot_both()
    for name in ("node2", "node1", "node2"):
        duo.command(0, "group-move", group="web", node=name)
        duo.run(3)
    duo.power_off(0)
    duo.run(2)
    duo.power_off(1)
    duo.nodes[1].disk = StoredState()
    duo.boot(1)
    duo.until(lambda: duo.vip_owners() == (1,), 20)
    isolate(duo, 1)
    duo.run(5)
    duo.boot(0)
    duo.heal()
    duo.until(lambda: duo.vip_owners() != (), 20)
    assert not duo.had_two_owners()


@pytest.mark.rule("0003.8")
def test_a_pin_that_expires_by_two_clocks_moves_once() -> None:
    duo = boot_both()
    duo.command(1, "takeover")
    duo.until(lambda: duo.vip_owners() == (1,), 2)
    duo.step(1, WallClockRead(1_700_000_000 * SECOND + duo.now + 9 * 3600 * SECOND))  # this clock is an hour ahead
    duo.run(10)
    assert duo.vip_owners() == (0,)
    assert [n.code for b in duo.nodes for n in b.log_events].count("moving") == 2


def test_the_operators_word_ends_when_the_node_is_heard_again() -> None:
    duo = boot_both(TwoNodeSim(two_node_config(Weight.HEAVY)))
    duo.cut()
    duo.lan_up = False
    duo.freeze(0)
    duo.nodes[0].running.discard(VIP)
    duo.run(3)
    assert not duo.command(1, "fence", node="node1").refused
    duo.thaw(0)
    duo.heal()
    duo.run(10)
    duo.owner_history.clear()
    duo.cut()
    duo.run(10)
    assert not duo.had_two_owners()


@pytest.mark.rule("0003.15")
def test_deadtimes_that_differ_are_judged_by_the_longer_one() -> None:
    duo = TwoNodeSim()
    slow = replace(two_node_config(), timing=replace(two_node_config().timing, deadtime_ns=2 * SECOND))
    duo.configs[0] = slow
    duo.boot(0)
    duo.boot(1)
    duo.until(lambda: duo.vip_owners() == (0,), 5)
    duo.run(2)
    isolate(duo, 0)
    duo.until(lambda: duo.vip_owners() == (1,), 10)
    assert not duo.had_two_owners()


@pytest.mark.rule("order")
def test_one_unknown_status_keeps_only_its_own_group() -> None:
    two = two_node_config()
    other = replace(two.groups[0], name="other", resources=(Resource("other", "script", "other"),))
    duo = TwoNodeSim(replace(two, groups=(*two.groups, other)))
    duo.nodes[0].fails.add("status other")
    duo.boot(0)
    duo.boot(1)
    duo.until(lambda: duo.vip_owners() == (0,), 5)
    duo.run(4)
    assert not any("other" in b.running for b in duo.nodes), "it may run there already"


def test_both_leave_at_once() -> None:
    duo = boot_both()
    duo.shut_down(0)
    duo.run(0.005)
    duo.shut_down(1)
    duo.run(3)
    assert [b.left for b in duo.nodes] == [True, True] and duo.vip_owners() == ()


def test_standby_of_both_is_refused_and_harmless_when_both_said_it_at_once() -> None:
    duo = boot_both()
    duo.command(0, "standby", node="node1")
    duo.run(2)
    assert duo.command(1, "standby", node="node2").refused == "other-standby"
    both = boot_both()
    both.command(0, "standby", node="node1")
    both.command(1, "standby", node="node2")
    both.run(5)
    assert len(both.vip_owners()) == 1 and not both.had_two_owners()


@pytest.mark.rule("O7")
def test_a_loss_is_not_settled_before_the_other_could_have_claimed() -> None:
    duo = boot_both()
    duo.neighbors = True
    duo.cut()
    duo.lan_up = False
    duo.run(0.6)
    duo.ping_reachable[0] = False
    duo.run(0.5)
    assert 0 not in duo.vip_owners(), "the other may be taking over: a neighbour proves nothing yet"


@pytest.mark.rule("O7")
def test_who_was_alone_is_not_for_ever() -> None:
    duo = boot_both()
    duo.power_off(1)
    duo.run(3)
    duo.boot(1)
    duo.run(3)
    duo.neighbors = True
    isolate(duo, 0)
    duo.until(lambda: duo.vip_owners() == (1,), 3)
    assert not duo.had_two_owners()


@pytest.mark.rule("O7")
def test_a_heavy_owner_alone_and_cut_off_stops_its_service_after_five_seconds() -> None:
    duo = boot_both(TwoNodeSim(two_node_config(Weight.HEAVY)))
    duo.power_off(1)
    duo.run(3)
    duo.ping_reachable[0] = False
    took = duo.until(lambda: not duo.nodes[0].running, 10)
    assert 5.0 <= took <= 5.6


@pytest.mark.rule("takeover")
def test_a_pin_ends_with_the_node_it_names() -> None:
    duo = boot_both(TwoNodeSim(two_node_config(failback=False)))
    duo.command(1, "takeover")
    duo.until(lambda: duo.vip_owners() == (1,), 2)
    duo.power_off(1)
    duo.until(lambda: duo.vip_owners() == (0,), 5)
    duo.boot(1)
    duo.run(10)
    assert duo.vip_owners() == (0,)


@pytest.mark.rule("0003.11")
def test_nothing_fails_back_to_files_that_differ() -> None:
    duo = boot_both()
    duo.power_off(0)
    duo.until(lambda: duo.vip_owners() == (1,), 5)
    changed = replace(
        two_node_config().groups[0],
        resources=(*two_node_config().groups[0].resources, Resource("new", "script", "new")),
    )
    duo.configs[0] = replace(two_node_config(), groups=(changed,))
    duo.boot(0)
    duo.run(10)
    assert duo.vip_owners() == (1,)


def test_a_guard_that_comes_back_after_a_failed_rebuild_is_told() -> None:
    duo = boot_both()
    duo.step(0, GuardStatus(""))
    for trouble in ("lost", "EBUSY", ""):
        duo.step(0, GuardStatus(trouble))
    said = [code for code in duo.nodes[0].codes() if code.startswith("guard")]
    assert said[-3:] == ["guard-lost", "guard-none", "guard-restored"]


def test_names() -> None:
    assert boot_both().config.nodes == NAMES
