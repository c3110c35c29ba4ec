"""Run the model check, an exhaustive search of two-node fault sequences, and write its report.

    python -m tests.sim.model [--only TEXT] [--fresh] [--table] [--jobs N] [--drbd]

Results go to build/measurements/model.jsonl. A search that was completed with the current code is not repeated, so the
check can be interrupted. The report is build/measurements/model.txt. Each family of searches runs in its own process;
the largest needs 6 GB.

The searches of the DRBD model run first, unless `--only` or `--table` is given. Their report is model-drbd.txt.
"""

from __future__ import annotations

import argparse
import multiprocessing
import sys
from concurrent.futures import ProcessPoolExecutor, as_completed

from tests.sim.model import replication_runs, report, result_store
from tests.sim.model.runs import FULL_SEARCHES, source_digest
from tests.sim.model.search_batch import group_by_family, search_family
from tests.tools.digest import current_commit


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.sim.model", description=__doc__)
    parser.add_argument("--only", default="", help="run only the searches whose name contains this text")
    parser.add_argument("--fresh", action="store_true", help="repeat searches even if the code is unchanged")
    parser.add_argument("--table", action="store_true", help="only regenerate the report")
    parser.add_argument("--jobs", type=int, default=2, help="number of parallel processes (default %(default)s)")
    parser.add_argument("--drbd", action="store_true", help="run only the searches of the DRBD model")
    options = parser.parse_args()
    if options.drbd or not (options.only or options.table):
        passed = replication_runs.write_report()
        if options.drbd or not passed:
            return 0 if passed else 1
    runs = [run for run in FULL_SEARCHES if options.only in run.name]
    digest = source_digest()
    if not options.table:
        missing = [run for run in runs if options.fresh or not result_store.has_record(run.name, digest)]
        print(f"{len(missing)} of {len(runs)} searches to run", flush=True)
        context = multiprocessing.get_context("spawn")
        with ProcessPoolExecutor(options.jobs, mp_context=context, max_tasks_per_child=1) as pool:
            for future in as_completed(
                [pool.submit(search_family, family, digest, current_commit()) for family in group_by_family(missing)]
            ):
                future.result()
    order = {run.name: number for number, run in enumerate(FULL_SEARCHES)}
    records = [record for record in result_store.load_records() if record["code"] == digest and record["run"] in order]
    records.sort(key=lambda record: order[record["run"]])
    print(f"wrote {report.write(records, len(FULL_SEARCHES))}")
    return 1 if any(result_store.list_violations(record) for record in records) else 0


if __name__ == "__main__":
    sys.exit(main())
