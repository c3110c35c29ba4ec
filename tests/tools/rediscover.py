"""Measure how soon the simulator rediscovers past engine defects (docs/internals/results.md).

The random runs use a temporary copy of hbcore with all patches in tests/data/defects. A defect is found when a failed
run also fails with that patch alone, and passes without any. Its patch is then removed, and the search continues.
The exit status is 0 however many defects are found.

Each defect is one of hbcore/engine or hbcore/model whose effect is visible from outside, and they are spread over the
engine's mechanisms. A patch's header names its effect and its regression test. If a second safeguard covers the same
case, the patch removes that too. The simulator has faults and invariants that were added for these very defects, so
an unbiased figure needs a new sample. It misses those that need two faults during the stop of a deleted group, two
nodes that act at almost the same moment, or a diskless DRBD replica, which the random runs do not model.

The patches are not updated with every change of the engine. To measure:

1. Run the tool with `--cpu-seconds 5`, and update any patch that no longer applies. They must all apply together.
2. Check that each regression test fails with its patch, for the reason in the header. A patch that refers to a renamed
   variable can still apply, and its crash would count as a discovery.
3. Run the tool, and leave the working tree unchanged meanwhile. It prints the first failing seed for each defect.
4. Check that each violation follows from its defect: apply the patch, and print the run with
   `python -m tests.sim SCENARIO SEED`.
"""

from __future__ import annotations

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path

from msgspec import Struct, json

from tests.support.paths import ROOT
from tests.tools.soak.simulator import SearchReport

PATCHES = ROOT / "tests/data/defects"


class Discovery(Struct, frozen=True):
    """The run that found a defect. `cpu_s` counts from the start of the search, and includes the repeated runs."""

    defect: str
    cpu_s: float
    scenario: str
    seed: int
    violations: list[str]

    def __str__(self) -> str:
        return f"{self.defect:<38}{self.cpu_s:>5.0f} s  {self.scenario} {self.seed}: {self.violations[0]}"


def build_tree(patches: list[Path], tree: Path) -> None:
    """Create a source tree with a patched copy of hbcore. Exit if a patch does not apply."""
    shutil.copytree(ROOT / "hbcore", tree / "hbcore")
    (tree / "tests").symlink_to(ROOT / "tests")
    # Below the top of a repository, git would silently skip the patch.
    environment = os.environ | {"GIT_CEILING_DIRECTORIES": str(tree.parent)}
    for patch in patches:
        if subprocess.run(["git", "apply", patch], cwd=tree, env=environment, check=False).returncode:
            raise SystemExit(f"{patch} does not apply. Update it, and check that its regression test fails with it.")


def run_simulator(patches: list[Path], first: int, limit: str = "--runs=1") -> SearchReport:
    """Search from run number `first` until a violation occurs or the option `limit` ends the search."""
    argv = [sys.executable, "-m", "tests.tools.soak.simulator", "--json", "--fail-fast", "--processes=1"]
    argv += [f"--first={first}", limit]
    with tempfile.TemporaryDirectory(prefix="rediscover-") as tree:
        build_tree(patches, Path(tree))
        result = subprocess.run(argv, cwd=tree, capture_output=True, text=True, check=False)
    if not result.stdout:
        raise SystemExit(f"The simulator failed:\n{result.stderr}")
    return json.decode(result.stdout, type=SearchReport)


def _get_used_cpu_s() -> float:
    times = os.times()
    return times.user + times.system + times.children_user + times.children_system


def find_cause(patches: list[Path], run: int) -> Discovery | None:
    """Bisect the patches for one that makes a failed run fail by itself. Return None if it takes several."""
    while len(patches) > 1:
        middle = len(patches) // 2
        if run_simulator(patches[:middle], run).failures:
            patches = patches[:middle]
        else:
            patches = patches[middle:]
    for failure in run_simulator(patches, run).failures:
        return Discovery(patches[0].stem, _get_used_cpu_s(), failure.scenario, failure.seed, failure.violations)
    return None


def search(patches: list[Path], budget_s: float) -> Iterator[Discovery]:
    """Yield the defects that are found within `budget_s` CPU seconds. Progress is printed to stderr."""
    next_run = 0
    while patches and (remaining_s := budget_s - _get_used_cpu_s()) > 0:
        report = run_simulator(patches, next_run, f"--cpu-seconds={remaining_s}")
        next_run += report.runs
        if not report.failures:
            return
        failure = report.failures[0]
        if run_simulator([], next_run - 1).failures:
            print(f"Ignoring {failure.scenario} {failure.seed}, which also fails without a patch", file=sys.stderr)
        elif discovery := find_cause(patches, next_run - 1):
            print(discovery, file=sys.stderr)
            patches = [patch for patch in patches if patch.stem != discovery.defect]
            if discovery.cpu_s <= budget_s:
                yield discovery
        else:
            print(f"Ignoring {failure.scenario} {failure.seed}, which needs several patches", file=sys.stderr)


def main() -> None:
    parser = argparse.ArgumentParser(
        prog="python -m tests.tools.rediscover",
        description=__doc__,
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument("patches", nargs="*", type=Path, metavar="PATCH", help="default: all in tests/data/defects")
    parser.add_argument("--cpu-seconds", type=float, default=3600, help="the total budget (default: 3600)")
    parser.add_argument("--json", action="store_true", help="print the result as JSON; progress goes to stderr")
    options = parser.parse_args()
    patches = sorted({path.resolve() for path in options.patches or PATCHES.glob("*.patch")})
    discoveries = list(search(patches, options.cpu_seconds))
    if options.json:
        print(json.encode(discoveries).decode())
        return
    found = {discovery.defect: discovery for discovery in discoveries}
    for patch in patches:
        print(found.get(patch.stem, f"{patch.stem:<38}not found"))
    print(f"Found {len(found)} of {len(patches)} defects in {_get_used_cpu_s():.0f} CPU seconds")


if __name__ == "__main__":
    main()
