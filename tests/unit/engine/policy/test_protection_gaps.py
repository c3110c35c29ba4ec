"""Diagnostics in two-node mode: protection gaps, link states, and why a group is not running.

The tests check the codes that two simulated nodes report. See docs/design/index.md#protection-gaps.
"""

from __future__ import annotations

from collections.abc import Callable

import pytest
from msgspec.structs import replace

from hbcore.engine.controller import find_obstacle
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.membership.peer import LATE_WINDOW_NS, PeerLink
from hbcore.engine.policy.protection_gaps import ProtectionGap, find_protection_gaps, protection_level
from hbcore.model.config import MS, SECOND, GuardMode, Timing
from hbcore.model.events import CarrierChanged
from hbcore.model.timing import STANDARD, compute_lease_timing, needs_realtime
from tests.support.engine.two_nodes import PING, TwoNodeSim, boot_both, two_node_config, web_group
from tests.support.sim.configs import with_timed_takeover


def reported_gaps(sim: TwoNodeSim, number: int, bits: int = 160) -> list[ProtectionGap]:
    engine = sim.nodes[number].engine
    assert engine is not None
    return find_protection_gaps(engine.state, web_group(sim, number), bits, sim.world.machines[number].now)


def guarded(sim: TwoNodeSim) -> TwoNodeSim:
    for machine in sim.world.machines:
        machine.kernel.supports_guard = True
    return sim


def with_guard(guard: GuardMode) -> TwoNodeSim:
    (web,) = two_node_config().groups
    return guarded(TwoNodeSim(replace(two_node_config(), groups=(replace(web, guard=guard),))))


def without_status() -> TwoNodeSim:
    (web,) = two_node_config().groups
    *others, script = web.resources
    script = replace(script, policy=replace(script.policy, has_status=False))
    return guarded(TwoNodeSim(replace(two_node_config(), groups=(replace(web, resources=(*others, script)),))))


PING_TARGET_ARGS = (("ping_target", PING),)
CASES: dict[str, tuple[Callable[[], TwoNodeSim], int, list[ProtectionGap], str]] = {
    "non-exclusive": (lambda: guarded(TwoNodeSim()), 160, [("H2", PING_TARGET_ARGS), ("H5", ())], "two-node"),
    "has_status: false": (without_status, 160, [("H2", PING_TARGET_ARGS), ("H5", ()), ("no-status", ())], "two-node"),
    "a short key": (
        lambda: guarded(TwoNodeSim()),
        127,
        [("H2", PING_TARGET_ARGS), ("H5", ()), ("H7", (("bits", "127"),))],
        "two-node",
    ),
    "a key just long enough": (lambda: guarded(TwoNodeSim()), 128, [("H2", PING_TARGET_ARGS), ("H5", ())], "two-node"),
    "guard: off": (
        lambda: with_guard(GuardMode.OFF),
        160,
        [("H2", PING_TARGET_ARGS), ("H5", ()), ("H6", (("error", "guard: off"), ("seconds", "5")))],
        "two-node",
    ),
    "no ping node": (lambda: guarded(TwoNodeSim(two_node_config(pings=()))), 160, [("H3", ()), ("H5", ())], "two-node"),
    "exclusive": (lambda: TwoNodeSim(two_node_config(exclusive=True, pings=())), 160, [], "full"),
    "unfenced_disk: accept": (
        lambda: guarded(TwoNodeSim(with_timed_takeover(two_node_config(exclusive=True)))),
        160,
        [("H1", ()), ("H2", PING_TARGET_ARGS), ("H4", ()), ("H5", ())],
        "two-node",
    ),
    "no address": (
        lambda: guarded(TwoNodeSim(two_node_config(no_address=True))),
        160,
        [("H1", ()), ("H2", PING_TARGET_ARGS), ("H5", ())],
        "two-node",
    ),
    "neither address nor ping node": (
        lambda: guarded(TwoNodeSim(two_node_config(no_address=True, pings=()))),
        160,
        [("H1", ()), ("H3", ()), ("H5", ())],
        "none",
    ),
}


@pytest.mark.parametrize("case", CASES)
def test_exactly_the_applicable_protection_gaps_are_reported(case: str) -> None:
    make_sim, bits, expected, level = CASES[case]
    sim = make_sim()
    sim.boot(0)
    sim.boot(1)
    sim.run(12)
    for number in (0, 1):
        gaps = reported_gaps(sim, number, bits)
        assert gaps == expected
        assert protection_level(gaps, web_group(sim, number)) == level


def test_missing_guard_support_is_reported_with_its_error() -> None:
    sim = boot_both()
    (code, args), *_ = [gap for gap in reported_gaps(sim, 0) if gap[0] == "H6"]
    engine = sim.nodes[0].engine
    assert engine is not None and engine.state.pulse.guard_error
    assert (code, dict(args)) == ("H6", {"error": engine.state.pulse.guard_error, "seconds": "5"})


def test_owner_that_never_answers_address_probes_is_reported_as_a_gap() -> None:
    sim = guarded(TwoNodeSim())
    sim.lan_up = False  # heartbeats pass, but address probes do not
    sim.boot(0)
    sim.boot(1)
    sim.run(25)
    assert ("blind", (("peer", "node1"),)) in reported_gaps(sim, 1)
    assert "blind" not in dict(reported_gaps(sim, 0)), "the owner expects no reply from its peer"
    gaps = [gap for gap in reported_gaps(sim, 1) if gap[0] != "H2"]
    assert protection_level(gaps, web_group(sim, 1)) == "two-node"
    assert protection_level([*gaps, ("H3", ())], web_group(sim, 1)) == "none"
    address_probe = web_group(sim, 1).address_probe
    assert address_probe.expected_rounds > 1
    address_probe.expected_rounds = 1
    assert "blind" not in dict(reported_gaps(sim, 1)), "one round may be lost"
    sim.lan_up = True
    sim.run(25)
    assert "blind" not in dict(reported_gaps(sim, 1))


def test_suspended_connectivity_check_is_reported_until_the_ping_node_answers() -> None:
    sim = boot_both(guarded(TwoNodeSim()))
    sim.ping_reachable = {0: False, 1: False}
    sim.run(5)
    assert ("suspended", PING_TARGET_ARGS) in reported_gaps(sim, 0) and (
        "suspended",
        PING_TARGET_ARGS,
    ) in reported_gaps(sim, 1)
    sim.ping_reachable = {0: True, 1: True}
    sim.run(5)
    assert "suspended" not in dict(reported_gaps(sim, 0))


# -- Links -------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("heard", "two_way", "state"),
    [
        (0, 0, "up"),
        (249, 249, "up"),
        (250, 250, "late"),
        (499, 499, "late"),
        (500, 500, "down"),
        (499, 500, "late"),
        (0, 299, "up"),
        (0, 300, "one-way"),
        (249, 300, "one-way"),
        (250, 300, "late"),
        (0, 5000, "one-way"),
    ],
)
def test_link_state_follows_the_age_of_its_last_heartbeat_and_echo(heard: int, two_way: int, state: str) -> None:
    """`heard` and `two_way` are the milliseconds since the last heartbeat and the last echo. The lease is 300 ms."""
    timing = Timing(100 * MS, 250 * MS, 500 * MS, 1000 * MS, 500 * MS)
    now = 100 * SECOND
    link = PeerLink("eth0", "mcast", heard_ns=now - heard * MS, two_way_ns=now - two_way * MS)
    assert link.state(now, timing, compute_lease_timing(timing)) == state


def test_unheard_link_is_down_and_late_heartbeats_count_for_five_minutes() -> None:
    link = PeerLink("eth0", "mcast")
    assert link.state(100 * MS, Timing(), compute_lease_timing(Timing())) == "down"
    now = 1000 * SECOND
    link.late_times_ns.extend([now - LATE_WINDOW_NS, now - LATE_WINDOW_NS + 1, now])
    assert link.count_recent_late(now) == 2


def test_each_carrier_change_is_logged_once() -> None:
    sim = boot_both()
    for is_up in (False, True):
        sim.step(0, CarrierChanged("eth0", is_up))
        sim.run(0.2)
    logged = [(n.code, n.severity, n.about) for n in sim.nodes[0].log_events if n.code.startswith("carrier")]
    assert logged == [("carrier-down", "warning", "eth0"), ("carrier-up", "info", "eth0")]


def test_short_token_lifetime_or_slack_needs_realtime_scheduling() -> None:
    assert not needs_realtime(STANDARD)
    assert needs_realtime(replace(STANDARD, token_ns=STANDARD.token_ns - 1))
    assert needs_realtime(replace(STANDARD, slack_ns=STANDARD.slack_ns - 1))


# -- Reasons for not running -------------------------------------------------------------------------------------------


def not_running_reason(sim: TwoNodeSim, number: int = 1) -> str:
    engine = sim.nodes[number].engine
    assert engine is not None
    return find_obstacle(engine.state, web_group(sim, number), sim.world.machines[number].now)


def collect_reasons(sim: TwoNodeSim, seconds: float, number: int = 1) -> list[str]:
    """Run for `seconds` and return the successive reasons why the node does not run the group."""
    codes: list[str] = []
    for _ in range(round(seconds * 100)):
        sim.run(0.01)
        if sim.nodes[number].engine is not None and web_group(sim, number).phase is not GroupPhase.RUNNING:
            code = not_running_reason(sim, number)
            codes += [code] * (codes[-1:] != [code])
    return codes


def test_node_booting_alone_reports_each_reason_for_waiting() -> None:
    sim = TwoNodeSim()
    sim.boot(1)
    sim.run(1)
    assert not_running_reason(sim) == "initdead"
    assert collect_reasons(sim, 15)[:3] == ["initdead", "less-preferred-waits", "claiming-now"]


def test_veto_lost_ping_node_and_one_way_contact_are_reported_as_reasons() -> None:
    sim = boot_both()
    assert not_running_reason(sim) == "left-to-peer"
    sim.cut()
    sim.run(3)
    assert not_running_reason(sim) == "vip-answers"
    sim = boot_both()
    sim.ping_reachable = {0: True, 1: False}
    sim.run(2)
    sim.power_off(0)
    sim.run(1)
    assert not_running_reason(sim) == "ping-target-lost"
    sim.ping_reachable = {0: True, 1: True}
    assert "ping-target-unstable" in collect_reasons(sim, 1.0)
    sim = boot_both()
    sim.cut((1, 0))
    assert "one-way" in collect_reasons(sim, 0.6)


def test_answering_peer_host_and_foreign_host_are_reported_as_reasons() -> None:
    sim = TwoNodeSim(two_node_config(no_address=True))
    sim.boot(0)
    sim.boot(1)
    sim.run(14)
    sim.cut()
    sim.run(3)
    assert not_running_reason(sim) == "host-answers"
    sim = boot_both()
    sim.foreign_host = True
    sim.power_off(0)
    assert "vip-foreign" in collect_reasons(sim, 4)
