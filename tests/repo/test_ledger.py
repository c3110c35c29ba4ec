"""Overlap detection in the ledger, which decides whether `make chaos` passes."""

from __future__ import annotations

from tests.support.cluster.ledger import find_overlaps


def test_only_interleaved_records_are_an_overlap() -> None:
    assert find_overlaps("aabbcc") == set()
    assert find_overlaps("aababcc") == {("a", "b")}
