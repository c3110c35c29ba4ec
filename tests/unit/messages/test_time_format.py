"""Times that another node tells: an event dated 1e300 ended the window."""

from __future__ import annotations

import math

import pytest

from hbcore.messages.time_format import format_datetime, format_time


@pytest.mark.parametrize("said", [1e300, -1e300, math.inf, math.nan])
def test_a_time_that_no_clock_can_show(said: float) -> None:
    assert format_time(said) == format_datetime(said) == "?"


def test_times_as_people_read_them() -> None:
    assert len(format_time(0.0)) == 8 and format_datetime(86400.0 * 365).startswith("197")
