"""Search all interleavings of the version protocol; see `tests.sim.model.versions`."""

from __future__ import annotations

import pytest

from tests.sim.model.versions import VersionModel


@pytest.mark.parametrize(
    ("size", "witnesses", "budget"),
    [
        (2, 0, 3),
        (3, 1, 2),
        (3, 0, 2),
        *(pytest.param(*case, marks=pytest.mark.slow) for case in ((2, 0, 4), (3, 1, 3))),
    ],
)
def test_no_change_is_discarded_and_nodes_converge_or_report_it(size: int, witnesses: int, budget: int) -> None:
    assert VersionModel(size, witnesses).search(budget) > 100


def test_higher_number_alone_would_discard_a_change() -> None:
    with pytest.raises(AssertionError):
        VersionModel(2, is_ancestor=lambda *_: True).search(3)
