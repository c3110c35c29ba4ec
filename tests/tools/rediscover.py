"""Measure how soon the simulator rediscovers past engine defects (docs/internals/verification/defects.md).

Each patch in tests/data/defects is applied to its own temporary copy of hbcore. The copies take turns at the same
sequence of random runs, until each has had a violation or the CPU budget is spent. A run that also fails without the
patch does not count. The exit status is 0 however many defects are found.
"""

from __future__ import annotations

import argparse
import os
import shutil
import subprocess
import sys
import tempfile
from functools import cache
from pathlib import Path

from msgspec import Struct, field, json

from tests.support.paths import ROOT
from tests.tools.soak.simulator import SearchReport

PATCHES = ROOT / "tests/data/defects"
TURN_CPU_S = 20  # long enough that starting Python takes little of the budget


class Defect(Struct):
    """The search for one defect. `cpu_s` includes starting Python, and repeating failed runs without the patch."""

    name: str
    runs: int = 0
    cpu_s: float = 0
    scenario: str | None = None
    seed: int | None = None
    violations: list[str] = field(default_factory=list)

    def __str__(self) -> str:
        result = f"{self.scenario} {self.seed}: {self.violations[0]}" if self.violations else "not found"
        return f"{self.name:<38}{self.cpu_s:>7.1f} s{self.runs:>6} runs  {result}"


def build_tree(patch: Path, tree: Path) -> None:
    """Create a source tree with a patched copy of hbcore. Exit if the patch does not apply."""
    shutil.copytree(ROOT / "hbcore", tree / "hbcore")
    (tree / "tests").symlink_to(ROOT / "tests")
    # Below the top of a repository, git would silently skip the patch.
    environment = os.environ | {"GIT_CEILING_DIRECTORIES": str(tree.parent)}
    if subprocess.run(["git", "apply", patch], cwd=tree, env=environment, check=False).returncode:
        raise SystemExit(f"{patch} does not apply. Update it, and check that its regression test still fails with it.")


def run_simulator(tree: Path, first: int, limit: str) -> SearchReport:
    """Search from run number `first` until a violation occurs or the option `limit` ends the search."""
    argv = [sys.executable, "-m", "tests.tools.soak.simulator", "--json", "--fail-fast", "--processes=1"]
    result = subprocess.run([*argv, f"--first={first}", limit], cwd=tree, capture_output=True, text=True, check=False)
    if not result.stdout:
        raise SystemExit(f"The simulator failed in {tree.name}:\n{result.stderr}")
    return json.decode(result.stdout, type=SearchReport)


@cache
def fails_unpatched(run: int) -> bool:
    failures = run_simulator(ROOT, run, "--runs=1").failures
    for failure in failures:
        print(f"Ignoring {failure.scenario} {failure.seed}, which also fails without a patch", file=sys.stderr)
    return bool(failures)


def _get_children_cpu_s() -> float:
    times = os.times()
    return times.children_user + times.children_system


def take_turn(defect: Defect, tree: Path, limit_s: float) -> None:
    """Continue the search for a defect. The run in progress at `limit_s` CPU seconds is completed."""
    started_s = _get_children_cpu_s()
    report = run_simulator(tree, defect.runs, f"--cpu-seconds={limit_s}")
    defect.runs += report.runs
    if report.failures and not fails_unpatched(defect.runs - 1):
        failure = report.failures[0]
        defect.scenario = failure.scenario
        defect.seed = failure.seed
        defect.violations = failure.violations
    defect.cpu_s += _get_children_cpu_s() - started_s


def search(patches: list[Path], folder: Path, budget_s: float) -> list[Defect]:
    """Share `budget_s` CPU seconds evenly among the defects that have not been found yet."""
    for patch in patches:
        build_tree(patch, folder / patch.stem)
    defects = [Defect(patch.stem) for patch in patches]
    turn_s = min(TURN_CPU_S, budget_s / len(defects))
    while pending := [defect for defect in defects if not defect.violations]:
        remaining_s = budget_s - sum(defect.cpu_s for defect in defects)
        if remaining_s <= 0:
            break
        defect = min(pending, key=lambda defect: defect.cpu_s)
        take_turn(defect, folder / defect.name, min(turn_s, remaining_s))
        print(defect, file=sys.stderr)
    return defects


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.tools.rediscover", description=__doc__)
    parser.add_argument("patches", nargs="*", type=Path, metavar="PATCH", help="default: all in tests/data/defects")
    parser.add_argument(
        "--cpu-seconds", type=float, default=3600, help="the total budget (default: 3600); 0 only applies the patches"
    )
    parser.add_argument("--json", action="store_true", help="print the result as JSON; progress goes to stderr")
    options = parser.parse_args()
    patches = sorted({path.resolve() for path in options.patches or PATCHES.glob("*.patch")})
    with tempfile.TemporaryDirectory(prefix="rediscover-") as folder:
        defects = search(patches, Path(folder), options.cpu_seconds)
    if options.json:
        print(json.encode(defects).decode())
        return
    found = sum(bool(defect.violations) for defect in defects)
    print(*defects, sep="\n")
    print(f"Found {found} of {len(defects)} defects in {sum(defect.cpu_s for defect in defects):.0f} CPU seconds")


if __name__ == "__main__":
    main()
