"""Test which events a query of an archive selects."""

from __future__ import annotations

from hypothesis import given
from hypothesis import strategies as st

from hbcore.api.analysis.history_summary import make_event_selector
from hbcore.api.schema.events import ArchiveParams

TIMES = st.integers(0, 10)


@given(TIMES, st.lists(st.tuples(TIMES, TIMES), max_size=5))
def test_event_is_selected_unless_it_is_early_or_omitted(since: int, periods: list[tuple[int, int]]) -> None:
    """The periods come from a client, so they may be unsorted, overlapping or reversed."""
    is_requested = make_event_selector(ArchiveParams(archive="outages", since=since, omit={"node1": periods}))
    for at in (half / 2 for half in range(22)):
        is_omitted = any(first <= at <= last for first, last in periods)
        assert is_requested(at, "node1") == (at >= since and not is_omitted)
        assert is_requested(at, "node2") == (at >= since)
