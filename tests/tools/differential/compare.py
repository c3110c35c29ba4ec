"""Compare hbcored's engine with the reference in one case, and reduce a case that shows a difference."""

from __future__ import annotations

from collections.abc import Iterator

from msgspec import Struct
from msgspec.structs import replace

from tests.tools.differential.cases import Case
from tests.tools.differential.engine import SimulatedHbcored
from tests.tools.differential.reference import Reference, Rule
from tests.tools.differential.subject import Trace, format_trace


class Comparison(Struct, frozen=True):
    case: Case
    expected: Trace
    actual: Trace
    rules: set[Rule]

    @property
    def differs(self) -> bool:
        return self.expected != self.actual

    def __str__(self) -> str:
        return f"{self.case}\n  expected: {format_trace(self.expected)}\n  hbcored:  {format_trace(self.actual)}"


def compare(case: Case) -> Comparison:
    reference = Reference(case)
    return Comparison(case, reference.run(), SimulatedHbcored(case).run(), reference.applied)


def shrink(comparison: Comparison) -> Comparison:
    """Remove events, faults and initial states from the case for as long as a difference remains."""
    smaller = next((other for other in map(compare, _simplify(comparison.case)) if other.differs), None)
    return comparison if smaller is None else shrink(smaller)


def _simplify(case: Case) -> Iterator[Case]:
    for name in ("events", "faults", "initial"):
        items = getattr(case, name)
        for index in reversed(range(len(items))):
            yield replace(case, **{name: items[:index] + items[index + 1 :]})
