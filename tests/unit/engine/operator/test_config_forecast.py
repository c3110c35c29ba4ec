"""The forecast of a configuration change matches what the simulated cluster does when it loads the change."""

from __future__ import annotations

from collections.abc import Callable

import pytest
from msgspec.structs import replace

from hbcore.engine import checkpoint
from hbcore.engine.operator.config_forecast import REFUSAL_CODES, ProposedGroups, forecast_change
from hbcore.model.commands import CommandRefusedError
from hbcore.model.config import MS, AllFail, CheckDef, CheckKind, ConfigVersion, GroupDef, Resource
from hbcore.model.undo import Setting, SettingKind, StateChange
from tests.support.engine.majority import MajoritySim
from tests.support.engine.replicated import replicated_config
from tests.support.sim.configs import build_cluster

Groups = tuple[GroupDef, ...]
Step = tuple[str, str, str, str]
NAMES = ("a", "b")


def make_group(name: str, prefer: tuple[str, ...], *resources: str) -> GroupDef:
    return GroupDef(name, prefer, tuple(Resource(r, "script", r) for r in resources or (name,)), exclusive=False)


def prefer_node2(group: GroupDef) -> GroupDef:
    return replace(group, prefer=tuple(sorted(group.prefer, key=lambda node: node != "node2")))


# Each edit receives the groups a and b, which both run on node1.
CASES: dict[str, tuple[Callable[[GroupDef, GroupDef], Groups], list[Step]]] = {
    "preferred node": (lambda a, b: (prefer_node2(a), b), [("move", "a", "node1", "node2")]),
    "manual failback": (lambda a, b: (replace(prefer_node2(a), failback=False), b), []),
    "replaced resource": (
        lambda a, b: (make_group("a", a.prefer, "x"), b),
        [("stop", "a", "node1", ""), ("start", "x", "node1", "")],
    ),
    "follower": (
        lambda a, b: (prefer_node2(a), replace(b, runs_with=("a",))),
        [("move", "a", "node1", "node2"), ("move", "b", "node1", "node2")],
    ),
    "prefers_apart": (lambda a, b: (a, replace(b, prefers_apart=("a",))), [("move", "b", "node1", "node2")]),
    "new group": (lambda a, b: (a, b, prefer_node2(make_group("c", a.prefer))), [("start", "c", "node2", "")]),
    "new resource": (lambda a, b: (make_group("a", a.prefer, "a", "x"), b), [("start", "x", "node1", "")]),
}


def start_cluster(nodes: int, witnesses: int) -> MajoritySim:
    config = build_cluster(nodes, witnesses=witnesses)
    sim = MajoritySim(replace(config, groups=tuple(make_group(name, config.resource_nodes) for name in NAMES)))
    assert [sim.owners(name) for name in NAMES] == [["node1"], ["node1"]]
    return sim


def forecast(sim: MajoritySim, proposed: ProposedGroups) -> list[Step]:
    """Collect the forecast as hbctl does on the last node, which runs no group, and check that it changes nothing."""
    engines = [(machine.engine, machine.now) for machine in sim.world.machines if machine.engine is not None]
    for engine, now in engines:
        engine.state.extend_steady_state(now)
        engine.state.live_peers(now)  # fills a cache
    before = [checkpoint.encode(engine.checkpoint()) for engine, _ in engines]
    steps = forecast_change(engines[-1][0].state, proposed, engines[-1][1])
    assert [checkpoint.encode(engine.checkpoint()) for engine, _ in engines] == before
    return [(step.kind, step.subject, step.node, step.to) for step in steps]


@pytest.mark.parametrize(
    ("case", "nodes", "witnesses"),
    [
        *((case, 2, 0) for case in CASES),
        *((case, 3, 1) for case in CASES),
        # A third server matters only if a group has a choice of destinations.
        ("follower", 3, 0),
        ("prefers_apart", 3, 0),
    ],
)
def test_cluster_does_what_the_forecast_says(case: str, nodes: int, witnesses: int) -> None:
    sim = start_cluster(nodes, witnesses)
    edit, expected = CASES[case]
    config = replace(sim.node(1).config, groups=edit(*sim.node(1).config.groups), version=ConfigVersion(1))
    assert forecast(sim, ProposedGroups(config.groups, config.auto_failback)) == expected
    world = sim.world  # knows only the groups that it was created with
    world.ips["c"], world.is_gated["c"], world.can_be_gated["c"] = frozenset(), False, False
    for machine in sim.world.machines:
        assert machine.load_config(config)
        sim.world.run(0.5)
    sim.world.run(4)
    predicted = dict.fromkeys(NAMES, "node1") | {subject: to or node for _, subject, node, to in expected}
    for group in config.groups:
        running = [m.name for m in sim.world.machines if any(name == group.name for name, _ in m.kernel.services)]
        assert running == [predicted[group.name]]


@pytest.mark.parametrize(("nodes", "witnesses"), [(2, 0), (3, 1)])
@pytest.mark.parametrize("preferred", ["node1", "node2"])
def test_new_drbd_group_is_forecast_to_start(nodes: int, witnesses: int, preferred: str) -> None:
    sim = start_cluster(nodes, witnesses)
    groups, (new,) = sim.node(1).config.groups, replicated_config().groups
    new = prefer_node2(new) if preferred == "node2" else new
    assert forecast(sim, ProposedGroups((*groups, new), True)) == [("start", new.name, preferred, "")]


def test_forecast_of_a_move_lists_the_restart_of_unchanged_resources() -> None:
    config = build_cluster(2)
    nodes = config.resource_nodes
    before = (make_group("a", nodes, "a1", "a2"), make_group("b", nodes, "b1", "x"))
    after = (make_group("a", nodes, "a1", "a2", "x"), make_group("b", nodes, "b1"))
    steps = forecast(MajoritySim(replace(config, groups=before)), ProposedGroups(after, True))
    restarted = {subject for kind, subject, node, to in steps if kind == "move" and node == to}
    assert restarted == {"a", "a1", "a2", "x", "b", "b1"}


def test_forecast_follows_standby_and_the_overrides_of_a_group_with_a_new_first_resource() -> None:
    sim = start_cluster(3, 0)
    a, b = sim.node(1).config.groups
    renamed = ProposedGroups((prefer_node2(a), replace(prefer_node2(b), name="c", id="b")), True, {"a": "a", "c": "b"})
    assert sim.node(1).run_command("standby", "node2", "") == ""
    sim.run(1)
    assert forecast(sim, renamed) == [
        ("stop", "b", "node1", ""),
        ("start", "c", "node1", ""),
        ("move", "b", "node1", "node1"),
    ]
    assert sim.node(1).run_command("group-stop", "", "b") == ""
    sim.run(1)
    assert forecast(sim, renamed) == []


@pytest.mark.parametrize("nodes", [2, 3])
def test_forecast_shows_the_stop_of_a_group_whose_check_fails_everywhere(nodes: int) -> None:
    config = build_cluster(nodes)
    check = CheckDef("web", CheckKind.TCP, "127.0.0.1:80", 200 * MS, 200 * MS)
    group = replace(make_group("a", config.resource_nodes), checks=(check,))

    def fail_check(sim: MajoritySim) -> None:
        for machine in sim.world.machines:
            machine.failing_checks = {check.name}

    sim = MajoritySim(replace(config, groups=(group,)), fail_check)
    assert forecast(sim, ProposedGroups((group,), True)) == []
    assert forecast(sim, ProposedGroups((replace(group, all_fail=AllFail.STOP),), True)) == [("stop", "a", "node1", "")]


def test_forecast_names_no_node_for_a_new_group_that_follows_a_leader() -> None:
    config = build_cluster(3)
    check = CheckDef("leader", CheckKind.TCP, "127.0.0.1:80", leader=True)
    group = replace(make_group("a", config.resource_nodes), checks=(check,), all_fail=AllFail.STOP)
    assert forecast(MajoritySim(config), ProposedGroups((*config.groups, group), True)) == [("start", "a", "", "")]


@pytest.mark.parametrize(("nodes", "witnesses"), [(2, 0), (3, 1)])
def test_undo_is_refused_while_the_earlier_node_is_down(nodes: int, witnesses: int) -> None:
    sim = start_cluster(nodes, witnesses)
    machine = sim.world.machines[0]
    assert machine.engine is not None
    state = machine.engine.state
    moved = StateChange(SettingKind.LOCATION, "a", Setting("node2"), Setting("node1"))
    proposed = ProposedGroups(state.config.groups, False, restore=(moved,))
    state.extend_steady_state(machine.now)
    assert [step.to for step in forecast_change(state, proposed, machine.now)] == ["node2"]
    sim.world.machines[1].power_off()
    sim.world.run(3)
    state.extend_steady_state(machine.now)
    with pytest.raises(CommandRefusedError) as refusal:
        forecast_change(state, proposed, machine.now)
    assert refusal.value.code == "cannot-move" and refusal.value.code in REFUSAL_CODES


@pytest.mark.parametrize("nodes", [2, 3])
@pytest.mark.parametrize("after", [("good",), ("good", "other"), ("other",), ("good", "bad", "other"), ()], ids=str)
def test_editing_checks_that_fail_everywhere_moves_nothing(nodes: int, after: tuple[str, ...]) -> None:
    checks = {name: CheckDef(name, CheckKind.TCP, "127.0.0.1:80") for name in ("good", "bad", "other")}
    config = build_cluster(nodes)
    group = replace(make_group("a", config.resource_nodes), checks=(checks["good"], checks["bad"]))

    def fail_check(sim: MajoritySim) -> None:
        for machine in sim.world.machines:
            machine.failing_checks = {"bad"}

    sim = MajoritySim(replace(config, groups=(group,)), fail_check)
    assert sim.owners("a") == ["node1"]
    edited = replace(group, checks=tuple(checks[name] for name in after))
    assert forecast(sim, ProposedGroups((edited,), True)) == []
