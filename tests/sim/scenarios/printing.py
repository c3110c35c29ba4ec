"""Name a scenario's own faults, and print one of its runs."""

from __future__ import annotations

import sys
from collections.abc import Callable

from hbcore.model.config import (
    SECOND,
)
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.majority_scenario import MajorityRunResult


def fault_kind(inject: Callable[..., object]) -> str:
    """Return the name under which a fault is counted, from its function: "lone-survivor" for `_lone_survivor`."""
    return inject.__name__[1:].replace("_", "-")


def print_run(run_scenario: Callable[[int, Callable[[SimWorld], None]], MajorityRunResult]) -> None:
    """Run the seed given on the command line, and print its log and violations."""
    worlds: list[SimWorld] = []
    result = run_scenario(int(sys.argv[1]), worlds.append)
    for entry in worlds[0].log:
        print(f"{(entry.at_ns - worlds[0].started_ns) / SECOND:8.4f} {entry.node:6} {entry.code} {dict(entry.args)}")
    violations = [
        f"{(violation.at_ns - worlds[0].started_ns) / SECOND:.4f} "
        f"{violation.invariant} {violation.group}: {violation.text}"
        for violation in result.violations
    ]
    print(result.nodes, "nodes:", *(violations or ["no violations"]), sep="\n")
