"""The choice of a run's features, and the tools that search for violations and print them."""

from __future__ import annotations

import itertools

import pytest
from msgspec import json

from hbcore.engine.groups.blockers import Blocker
from hbcore.engine.policy import eligibility
from tests.sim import __main__ as seed_printer
from tests.sim.scenarios.registry import SCENARIOS
from tests.support.sim.swarm import FULL_MIX, Swarm
from tests.tools.soak import simulator


def test_seeds_select_every_small_combination() -> None:
    selections = {tuple(Swarm(seed).sample("faults", "abcde", most=2)) for seed in range(200)}
    assert selections == {*itertools.combinations("abcde", 1), *itertools.combinations("abcde", 2)}


def test_full_mix_keeps_all_features_and_has_no_options() -> None:
    weights = {"power": 3.0, "freeze": 1.0}
    assert FULL_MIX.select("faults", weights, most=1) == weights
    assert not FULL_MIX.enables("blackout", 1.0)


def test_search_reaches_every_scenario_early_and_repeats_no_seed() -> None:
    seeds = list(itertools.islice(simulator.iter_seeds(SCENARIOS), 300))
    assert len(set(seeds)) == len(seeds)
    assert {name for name, _ in seeds[:60]} == set(SCENARIOS)


@pytest.mark.slow
def test_search_stops_at_a_defect_and_its_seed_reproduces_it(
    monkeypatch: pytest.MonkeyPatch, capsys: pytest.CaptureFixture[str]
) -> None:
    monkeypatch.setattr(simulator.Totals, "save", lambda _: pytest.fail("nothing is saved without --record"))
    monkeypatch.setattr(eligibility, "find_local_blocker", lambda *_, **__: Blocker.NO_CARRIER)
    monkeypatch.setattr("sys.argv", ["simulator", "--runs=5", "--processes=1", "--fail-fast", "--json"])
    assert simulator.main() == 1
    report = json.decode(capsys.readouterr().out, type=simulator.SearchReport)
    (failure,) = report.failures

    monkeypatch.setattr("sys.argv", ["sim", failure.scenario, str(failure.seed), "--json"])
    assert seed_printer.main() == 1
    printed = json.decode(capsys.readouterr().out)
    assert (printed["violations"], printed["features"]) == (failure.violations, failure.features)
