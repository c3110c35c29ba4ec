"""What a group is not protected against is said, all of it, as long as it applies (safety.md 4); and how links look."""

from __future__ import annotations

from collections.abc import Callable

import pytest
from msgspec.structs import replace

from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.membership.peer import LATE_WINDOW_NS, PeerLink
from hbcore.engine.policy.protection_gaps import ProtectionGap, find_protection_gaps, protection_level
from hbcore.engine.policy.two_node import explain_not_running
from hbcore.model.config import MS, SECOND, GuardMode, Timing, Weight
from hbcore.model.events import CarrierChanged
from hbcore.model.timing import STANDARD, compute_lease_timing, needs_realtime
from tests.support.engine.two_nodes import PING, TwoNodeSim, boot_both, two_node_config, web_group


def said(duo: TwoNodeSim, number: int, bits: int = 160) -> list[ProtectionGap]:
    engine = duo.nodes[number].engine
    assert engine is not None
    return find_protection_gaps(engine.state, web_group(duo, number), bits, duo.world.machines[number].now)


def guarded(duo: TwoNodeSim) -> TwoNodeSim:
    for machine in duo.world.machines:
        machine.kernel.supports_guard = True
    return duo


def with_guard(guard: GuardMode) -> TwoNodeSim:
    (web,) = two_node_config().groups
    return guarded(TwoNodeSim(replace(two_node_config(), groups=(replace(web, guard=guard),))))


CONTROL = (("control", PING),)
CASES: dict[str, tuple[Callable[[], TwoNodeSim], int, list[ProtectionGap], str]] = {
    "light": (lambda: guarded(TwoNodeSim()), 160, [("H2", CONTROL), ("H5", ())], "classic"),
    "a short key": (
        lambda: guarded(TwoNodeSim()),
        127,
        [("H2", CONTROL), ("H5", ()), ("H7", (("bits", "127"),))],
        "classic",
    ),
    "a key just long enough": (lambda: guarded(TwoNodeSim()), 128, [("H2", CONTROL), ("H5", ())], "classic"),
    "guard: off": (
        lambda: with_guard(GuardMode.OFF),
        160,
        [("H2", CONTROL), ("H5", ()), ("H6", (("error", "guard: off"), ("seconds", "5")))],
        "classic",
    ),
    "no ping node": (lambda: guarded(TwoNodeSim(two_node_config(pings=()))), 160, [("H3", ()), ("H5", ())], "classic"),
    "heavy": (
        lambda: guarded(TwoNodeSim(two_node_config(Weight.HEAVY))),
        160,
        [("H1", ()), ("H2", CONTROL), ("H4", ()), ("H5", ())],
        "classic",
    ),
    "no address": (
        lambda: guarded(TwoNodeSim(two_node_config(no_address=True))),
        160,
        [("H1", ()), ("H2", CONTROL), ("H5", ())],
        "classic",
    ),
    "neither address nor ping node": (
        lambda: guarded(TwoNodeSim(two_node_config(no_address=True, pings=()))),
        160,
        [("H1", ()), ("H3", ()), ("H5", ())],
        "none",
    ),
}


@pytest.mark.parametrize("case", CASES)
def test_each_hole_that_applies_is_said_and_no_other(case: str) -> None:
    make, bits, expected, weakest = CASES[case]
    duo = make()
    duo.boot(0)
    duo.boot(1)
    duo.run(12)
    for number in (0, 1):
        found = said(duo, number, bits)
        assert found == expected
        assert protection_level(found, web_group(duo, number)) == weakest


def test_a_kernel_that_cannot_guard_is_named_with_its_reason() -> None:
    duo = boot_both()
    (code, args), *_ = [hole for hole in said(duo, 0) if hole[0] == "H6"]
    engine = duo.nodes[0].engine
    assert engine is not None and engine.state.pulse.guard_error
    assert (code, dict(args)) == ("H6", {"error": engine.state.pulse.guard_error, "seconds": "5"})


def test_who_never_answers_for_its_address_cannot_veto() -> None:
    duo = guarded(TwoNodeSim())
    duo.lan_up = False  # beats go by, questions for addresses do not
    duo.boot(0)
    duo.boot(1)
    duo.run(25)
    assert ("blind", (("peer", "node1"),)) in said(duo, 1)
    assert "blind" not in dict(said(duo, 0)), "its owner asks nobody"
    found = [hole for hole in said(duo, 1) if hole[0] != "H2"]
    assert protection_level(found, web_group(duo, 1)) == "classic"
    assert protection_level([*found, ("H3", ())], web_group(duo, 1)) == "none"
    probing = web_group(duo, 1).address_probe
    assert probing.expected_rounds > 1
    probing.expected_rounds = 1
    assert "blind" not in dict(said(duo, 1)), "one round may be lost"
    duo.lan_up = True
    duo.run(25)
    assert "blind" not in dict(said(duo, 1))


def test_a_suspended_veto_is_said_until_the_ping_node_answers() -> None:
    duo = boot_both(guarded(TwoNodeSim()))
    duo.ping_reachable = {0: False, 1: False}
    duo.run(5)
    assert ("suspended", CONTROL) in said(duo, 0) and ("suspended", CONTROL) in said(duo, 1)
    duo.ping_reachable = {0: True, 1: True}
    duo.run(5)
    assert "suspended" not in dict(said(duo, 0))


# -- links -------------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    ("heard", "two_way", "state"),
    [(0, 0, "up"), (249, 249, "up"), (250, 250, "late"), (499, 499, "late"), (500, 500, "down"), (499, 500, "late"),
     (0, 299, "up"), (0, 300, "one-way"), (249, 300, "one-way"), (250, 300, "late"), (0, 5000, "one-way")],
)  # fmt: skip
def test_a_link_is_up_late_one_way_or_down(heard: int, two_way: int, state: str) -> None:
    """By the ms since its last beat, and since the last that said we are heard; L is 300 ms."""
    timing = Timing(100 * MS, 250 * MS, 500 * MS, 1000 * MS, 500 * MS)
    now = 100 * SECOND
    path = PeerLink("eth0", "mcast", heard_ns=now - heard * MS, two_way_ns=now - two_way * MS)
    assert path.state(now, timing, compute_lease_timing(timing)) == state


def test_a_link_that_was_never_heard_is_down_and_late_beats_are_counted_for_five_minutes() -> None:
    path = PeerLink("eth0", "mcast")
    assert path.state(100 * MS, Timing(), compute_lease_timing(Timing())) == "down"
    now = 1000 * SECOND
    path.late_times_ns.extend([now - LATE_WINDOW_NS, now - LATE_WINDOW_NS + 1, now])
    assert path.count_recent_late(now) == 2


def test_a_carrier_is_told_once_each_way() -> None:
    duo = boot_both()
    for is_up in (False, True):
        duo.step(0, CarrierChanged("eth0", is_up))
        duo.run(0.2)
    told = [(n.code, n.severity, n.about) for n in duo.nodes[0].log_events if n.code.startswith("carrier")]
    assert told == [("carrier-down", "warning", "eth0"), ("carrier-up", "info", "eth0")]


def test_real_time_scheduling_is_asked_for_by_a_short_ticket_or_a_short_slack() -> None:
    assert not needs_realtime(STANDARD)
    assert needs_realtime(replace(STANDARD, token_ns=STANDARD.token_ns - 1))
    assert needs_realtime(replace(STANDARD, slack_ns=STANDARD.slack_ns - 1))


# -- why not here ------------------------------------------------------------------------------------------------------


def why(duo: TwoNodeSim, number: int = 1) -> str:
    engine = duo.nodes[number].engine
    assert engine is not None
    return explain_not_running(engine.state, web_group(duo, number), duo.world.machines[number].now)


def seen(duo: TwoNodeSim, seconds: float, number: int = 1) -> list[str]:
    """What it says in turn while it does not run the group."""
    codes: list[str] = []
    for _ in range(round(seconds * 100)):
        duo.run(0.01)
        if duo.nodes[number].engine is not None and web_group(duo, number).phase is not GroupPhase.RUNNING:
            code = why(duo, number)
            codes += [code] * (codes[-1:] != [code])
    return codes


def test_a_node_says_in_turn_why_it_does_not_run_a_group_yet() -> None:
    duo = TwoNodeSim()
    duo.boot(1)
    duo.run(1)
    assert why(duo) == "initdead"
    assert seen(duo, 15)[:3] == ["initdead", "less-preferred-waits", "claiming-now"]


def test_a_veto_a_lost_ping_node_and_a_beat_in_one_direction_are_each_said() -> None:
    duo = boot_both()
    assert why(duo) == ""
    duo.cut()
    duo.run(3)
    assert why(duo) == "vip-answers"
    duo = boot_both()
    duo.ping_reachable = {0: True, 1: False}
    duo.run(2)
    duo.power_off(0)
    duo.run(1)
    assert why(duo) == "control-lost"
    duo.ping_reachable = {0: True, 1: True}
    assert "control-unsteady" in seen(duo, 1.0)
    duo = boot_both()
    duo.cut((1, 0))
    assert "one-way" in seen(duo, 0.6)


def test_a_machine_that_answers_and_a_foreign_host_are_each_said() -> None:
    duo = TwoNodeSim(two_node_config(no_address=True))
    duo.boot(0)
    duo.boot(1)
    duo.run(14)
    duo.cut()
    duo.run(3)
    assert why(duo) == "machine-answers"
    duo = boot_both()
    duo.foreign_host = True
    duo.power_off(0)
    assert "vip-foreign" in seen(duo, 4)
