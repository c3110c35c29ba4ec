"""The results of soak tests, benchmarks and the model check.

Outdated or partial results must not count, and a generated page must follow from the figures.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.sim.model import report as model
from tests.sim.model.runs import source_digest as model_digest
from tests.tools.bench import page
from tests.tools.bench.results import BenchResults, Measurement
from tests.tools.bench.results import source_digest as bench_digest
from tests.tools.bench.setups import HBTUI
from tests.tools.soak import result_store
from tests.tools.soak.result_store import source_digest as soak_digest


def test_soak_passes_only_with_enough_current_runs_within_the_limits(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(result_store, "RESULTS_FILE", tmp_path / "build/soak.jsonl")
    result_store.append_record("kill", {"ok": True, "cleanup_ms": 100, "code": "of an older source"})
    assert not result_store.print_summary({"kill": 1})
    result_store.append_record("kill", {"ok": True, "cleanup_ms": 100})
    assert result_store.print_summary({"kill": 1})
    result_store.append_record("kill", {"ok": True, "cleanup_ms": 9000})
    assert not result_store.print_summary({"kill": 1})


def make_bench_results(samples_by_setup: dict[str, dict[str, list[float]]]) -> BenchResults:
    measurements = [
        Measurement(setup, "all", "2026-01-02T03:04:05Z", "abc1234", 0.2, 1.0, samples, [] if samples else ["it broke"])
        for setup, samples in samples_by_setup.items()
    ]
    return BenchResults("source", "machine", "versions", measurements)


def test_bench_losses_are_the_figures_in_which_another_product_is_better() -> None:
    results = make_bench_results(
        {
            "hbtui": {
                "address_failover": [0.5, 0.6, 9],
                "memory": [60],
                "stall_1s_moved": [0, 0, 1],
                "stall_1s_fenced": [0],
            },
            "hbtui, tuned": {"address_failover": [0.1]},
            "keepalived": {"address_failover": [0.58], "memory": [4], "cpu": [0]},
            "keepalived, tuned": {"address_failover": [0.3], "memory": [3]},
            "Pacemaker": {"address_failover": [7], "stall_1s_moved": [0, 0, 0], "stall_1s_fenced": [0]},
        }
    )
    assert {metric.key: [setup.name for setup in better] for metric, better in page.find_losses(results, HBTUI)} == {
        "address_failover": ["keepalived, tuned"],
        "memory": ["keepalived, tuned", "keepalived"],
        "stall_1s_moved": ["Pacemaker"],
    }


@pytest.mark.parametrize(("seconds", "is_missed"), [(0.59, False), (0.61, True)])
def test_bench_target_is_relative_to_keepalived(seconds: float, is_missed: bool) -> None:
    results = make_bench_results({"hbtui": {"address_failover": [seconds]}, "keepalived": {"address_failover": [3]}})
    assert results.misses_target is is_missed


def test_bench_page_reports_a_failed_measurement() -> None:
    assert "it broke" in page.render_page(make_bench_results({"hbtui": {"memory": [60]}, "Pacemaker": {}}))


@pytest.mark.parametrize("readme", page.README_TABLES, ids=lambda path: path.name)
def test_bench_rewrites_exactly_its_rows_of_the_readme(readme: Path) -> None:
    words, rows = page.README_TABLES[readme]
    results = make_bench_results({"hbtui": {metric.key: [4321] for metric in rows.values()}})
    old = readme.read_text()
    lines = zip(old.splitlines(), page.update_readme(old, results, words, rows).splitlines(), strict=True)
    changed = [after.split(" | ") for before, after in lines if before != after]
    assert len(changed) == len(rows) and all(len(cells) == 4 and "4321" in cells[1] for cells in changed)


def test_partial_model_check_leaves_the_tracked_page(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(model, "PAGE", tmp_path / "model.md")
    monkeypatch.setattr(model, "RAW_RESULTS", tmp_path / "build")
    assert model.write([], planned=1) == tmp_path / "build/model.md"
    assert not model.PAGE.exists()


def test_source_digests_find_all_their_files() -> None:
    """`digest_sources` raises if a pattern has no match; otherwise results would survive changes to a moved file."""
    assert len({model_digest(), soak_digest("sim"), soak_digest("failover"), bench_digest()}) == 4
