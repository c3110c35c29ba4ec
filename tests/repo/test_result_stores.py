"""The results of soak tests, benchmarks and the model check.

Partial results must not count, and a page must follow from the figures.
"""

from __future__ import annotations

import re
from pathlib import Path

import pytest

from tests.sim.model import report as model
from tests.sim.model.runs import source_digest as model_digest
from tests.support.paths import ROOT
from tests.tools.bench import page
from tests.tools.bench.results import BenchResults, Measurement
from tests.tools.bench.setups import SETUPS
from tests.tools.soak import result_store

README_ROWS = {
    "README.md": (
        "Virtual IP failover",
        "Database failover with fencing",
        "Idle CPU, share of one core",
        "Idle memory",
    ),
    "README.zh.md": ("虚拟 IP 故障切换", "数据库故障切换（有隔离）", "空闲时的 CPU 占用（单核）", "空闲时的内存占用"),
}
README_METRICS = (page.ADDRESS_FAILOVER, page.DATABASE_FAILOVER, page.CPU, page.MEMORY)


def test_soak_passes_only_with_enough_current_runs_within_the_limits(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(result_store, "get_results_directory", lambda: tmp_path)
    assert not result_store.print_summary({"kill": 1})
    result_store.append_record("kill", {"ok": True, "cleanup_ms": 100})
    assert result_store.print_summary({"kill": 1})
    assert not result_store.print_summary({"kill": 2})
    result_store.append_record("kill", {"ok": True, "cleanup_ms": 9000})
    assert not result_store.print_summary({"kill": 1})


def make_bench_results(samples_by_setup: dict[str, dict[str, list[float]]]) -> BenchResults:
    measurements = [
        Measurement(setup, "all", "2026-01-02T03:04:05Z", 0.2, 1.0, samples, [] if samples else ["it broke"])
        for setup, samples in samples_by_setup.items()
    ]
    return BenchResults("machine", "versions", measurements)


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
    text = page.render_page(results)
    assert "- **hbtui:** Virtual IP failover; Idle memory, active node; Stall of 1 s: moved.\n" in text
    assert "- **hbtui, tuned:** None." in text


def test_bench_page_lists_the_effects_of_a_stall_that_occurred() -> None:
    samples = {"stall_1s_outage": [0.5, 0.7, 0.6], "stall_1s_moved": [1.0, 0, 1], "stall_1s_fenced": [0.0, 0, 0]}
    assert "| hbtui | – | 0.60 (0.50–0.70), moved 2/3 | – |" in page.render_page(make_bench_results({"hbtui": samples}))


@pytest.mark.parametrize(("seconds", "is_missed"), [(0.59, False), (0.61, True)])
def test_bench_target_is_relative_to_keepalived(seconds: float, is_missed: bool) -> None:
    results = make_bench_results({"hbtui": {"address_failover": [seconds]}, "keepalived": {"address_failover": [3]}})
    assert results.misses_target is is_missed


def test_bench_page_reports_a_failed_measurement() -> None:
    assert "it broke" in page.render_page(make_bench_results({"hbtui": {"memory": [60]}, "Pacemaker": {}}))


def read_cells(path: Path) -> dict[tuple[str, str], str]:
    """Return the cells of a page's tables, by the first cell of their row and the title of their column."""
    cells: dict[tuple[str, str], str] = {}
    for table in re.findall(r"(?:^\|.*\n)+", path.read_text(), re.MULTILINE):
        titles, _, *rows = ([cell.strip() for cell in line.split("|")[1:-1]] for line in table.splitlines())
        cells |= {(row[0], title): cell for row in rows for title, cell in zip(titles, row, strict=False)}
    return cells


@pytest.mark.parametrize("readme", README_ROWS)
def test_readme_repeats_the_figures_of_the_measurements(readme: str) -> None:
    measured, repeated = read_cells(ROOT / "docs/internals" / page.PAGE), read_cells(ROOT / readme)
    for label, metric in zip(README_ROWS[readme], README_METRICS, strict=True):
        cells = [cell for (row, _), cell in repeated.items() if row == label][1:]
        medians = [measured[setup.name, metric.heading].partition(" (")[0] for setup in SETUPS if not setup.tuning]
        figures = [median if median == "–" else f"{median} {metric.unit}" for median in medians]
        assert [cell if cell[0].isdigit() else "–" for cell in cells] == figures


def test_report_of_a_partial_model_check_says_so(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(model, "REPORT", tmp_path / "build/model.txt")
    assert model.write([], planned=1).read_text().startswith("0 of 1 ")


def test_source_digest_of_the_model_check_finds_all_its_files() -> None:
    """`digest_sources` raises if a pattern has no match; otherwise results would survive changes to a moved file."""
    assert model_digest()


@pytest.mark.parametrize(("status_ms", "outcome"), [(90, "0.30"), (120, "**0.40, missed**")])
def test_bench_page_compares_with_the_other_products_of_the_same_run(status_ms: float, outcome: str) -> None:
    results = make_bench_results(
        {
            "hbtui": {"3 nodes: status": [status_ms], "3 nodes, SSH: status": [900], "address_failover": [0.6]},
            "keepalived, tuned": {"address_failover": [0.3]},
            "Pacemaker": {"Its own tools: status": [300]},
        }
    )
    text = page.render_page(results)
    assert f"| `status` | {status_ms}/900 | – | – | 300 |" in text
    assert f"- 3 nodes, against Pacemaker's `status`: `status` {outcome} (0.33)." in text
    assert "2.0 times keepalived's time at 0.1 s" in text
