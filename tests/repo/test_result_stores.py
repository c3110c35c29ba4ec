"""The result stores of soak tests, benchmarks and the model check.

Regenerating a page must keep its other results, and outdated or partial results must not be published.
"""

from __future__ import annotations

from pathlib import Path

import pytest

from tests.sim.model import report as model
from tests.sim.model.runs import source_digest as model_digest
from tests.tools.bench import result_store as bench
from tests.tools.soak import __main__ as soak
from tests.tools.soak import result_store
from tests.tools.soak.result_store import source_digest as soak_digest


def test_soak_summary_keeps_sections_without_new_results(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    tracked = result_store.PAGE.read_text()
    monkeypatch.setattr(result_store, "RESULTS_FILE", tmp_path / "build/soak.jsonl")
    monkeypatch.setattr(result_store, "PAGE", tmp_path / "measurements.md")
    monkeypatch.setattr("sys.argv", ["soak", "--table"])
    result_store.PAGE.write_text(tracked)
    before = result_store.read_sections(result_store.PAGE)
    assert soak.main() == 1, "there are no results for the current source"
    assert result_store.PAGE.read_text() == tracked

    result_store.append_record("kill", {"ok": True, "cleanup_ms": 1234})
    result_store.append_record("move", {"ok": True, "code": "of an older source"})
    assert soak.main() == 1
    after = result_store.read_sections(result_store.PAGE)
    assert "| 1234 |" in after["kill"] and after == {**before, "kill": after["kill"]}
    assert set(after) == set(soak.SCENARIOS) and len(result_store.RESULTS_FILE.read_text().splitlines()) == 2


def test_benchmark_replaces_only_its_own_row(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    tracked = bench.PAGE.read_text()
    monkeypatch.setattr(bench, "RESULTS_FILE", tmp_path / "build/bench.jsonl")
    monkeypatch.setattr(bench, "PAGE", tmp_path / "bench.md")
    bench.PAGE.write_text(tracked)
    member = {"cpu": 3.5, "pulse": 2.0, "daemon": 1.5, "memory": 66.0}
    costs = {"figures": {"owner": member, "standby": {**member, "cpu": 1.25}}}
    for name, result in (("before", {"error": "refused"}), ("now", {"error": "too slow"}), ("now", costs)):
        bench.save_record({**bench.collect_metadata(name), "kind": "idle", "what": "one group", **result})
    page = bench.PAGE.read_text().splitlines()
    before, now = (line for line in page if line.startswith("| one group"))
    assert "| before | refused |" in before and "| now | 3.5 (2.0, 1.5) | 1.25 (2.0, 1.5) |" in now
    assert [line for line in page if line not in (before, now)] == tracked.splitlines()


def test_partial_model_check_leaves_the_tracked_page(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(model, "PAGE", tmp_path / "model.md")
    monkeypatch.setattr(model, "RAW_RESULTS", tmp_path / "build")
    assert model.write([], planned=1) == tmp_path / "build/model.md"
    assert not model.PAGE.exists()


def test_source_digests_find_all_their_files() -> None:
    """`digest_sources` raises if a pattern has no match; otherwise results would survive changes to a moved file."""
    assert len({model_digest(), soak_digest("sim"), soak_digest("failover")}) == 3
