"""Test the formatting of timestamps, including invalid ones from other nodes."""

from __future__ import annotations

import math

import pytest

from hbcore.messages.time_format import format_datetime, format_time


@pytest.mark.parametrize("said", [1e300, -1e300, math.inf, math.nan])
def test_out_of_range_timestamp_is_formatted_as_a_question_mark(said: float) -> None:
    """Regression test: an event dated 1e300 crashed the TUI."""
    assert format_time(said) == format_datetime(said) == "?"


def test_valid_timestamp_is_formatted_as_time_and_date() -> None:
    assert len(format_time(0.0)) == 8 and format_datetime(86400.0 * 365).startswith("197")
