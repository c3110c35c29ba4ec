"""Run a family of searches in sequence, sharing one transition cache.

Each result is saved before the next search begins.
"""

from __future__ import annotations

from collections.abc import Iterable
from functools import partial

from tests.sim.model import report, result_store
from tests.sim.model.pair import TransitionCache
from tests.sim.model.runs import SearchSpec


def group_by_family(runs: Iterable[SearchSpec]) -> list[list[SearchSpec]]:
    """Group searches by `SearchSpec.family`, in order of first appearance."""
    by_family: dict[tuple[object, ...], list[SearchSpec]] = {}
    for run in runs:
        by_family.setdefault(run.family, []).append(run)
    return list(by_family.values())


def search_family(family: list[SearchSpec], digest: str, commit: str) -> None:
    """Run the searches, and save and print each result. This is the body of a worker process."""
    cache = TransitionCache()
    for run in family:
        result = run.search(cache, progress=partial(print, "   ", f"{run.name}:", flush=True))
        result_store.save_record(run, result, digest, commit)
        print(f"{run.name}: {result_store.format_result(result)}", flush=True)
        for finding in result.findings:
            excuse = finding.gap if finding.gap in run.excused_gaps else f"NOT EXCUSED {finding.gap}"
            print("   ", excuse, finding.verdict, report.format_path(finding.path), flush=True)
