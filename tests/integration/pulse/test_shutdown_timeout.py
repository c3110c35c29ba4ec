"""How long pulse waits for a shutdown."""

from __future__ import annotations

import pytest

from hbcore.model.config import SECOND
from hbcore.pulse.loop import compute_shutdown_timeout_ns
from tests.support.config.profiles import parse_valid


@pytest.mark.parametrize(
    ("options", "seconds"),
    [
        ("hooks: {stop: a}", 300),
        ("hooks: {stop: [a, {run: b, timeout: 10m}]}", 60 + 30 + 600 + 30),
        ("resources: {httpd: {stop_timeout: 600}}", 600 + 30),
    ],
)
def test_shutdown_outlasts_the_timeouts_of_stops_and_hooks(options: str, seconds: int) -> None:
    assert compute_shutdown_timeout_ns(parse_valid("", f"groups: {{10.0.0.1: {{{options}}}}}\n")) == seconds * SECOND
