"""Test that repeated log events are written a few times and then counted, without displacing other events."""

from __future__ import annotations

from pathlib import Path

import pytest

from hbcore.history import event_log
from hbcore.history.event_log import (
    MAX_OPERATOR_REPEATS,
    MAX_RATE_LIMIT_KEYS,
    MAX_REPEATS,
    RATE_LIMIT_PERIOD_S,
    EventLog,
    EventRateLimiter,
)
from hbcore.host.process import async_writer
from hbcore.model.effects import LogEvent
from hbcore.model.events import Actor


def conflict(number: int, about: str = "web") -> LogEvent:
    mac = number.to_bytes(6, "big").hex(":")
    return LogEvent("vip-conflict", (("group", about), ("mac", mac), ("ip", "10.0.0.1")), "error", "failure", about)


def test_flood_of_conflicts_with_new_macs_fills_neither_log_nor_memory(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    log = EventLog("node1", str(tmp_path / "ha-log"), lambda event: None)
    log.write(LogEvent("leaving"))
    for number in range(50_000):
        log.write(conflict(number))
    assert [event.code for event in log.events] == ["leaving", *["vip-conflict"] * MAX_REPEATS]
    monkeypatch.setattr(event_log, "RATE_LIMIT_PERIOD_S", 0.0)
    log.flush_suppressed()
    last = log.events[-1]
    assert (last.code, last.severity, last.subject) == ("message-repeated", "error", "web")
    assert f"repeated {50_000 - MAX_REPEATS} times" in last.text and "00:00:00:00:c3:4f" in last.text
    assert async_writer.flush_all(60) and (tmp_path / "ha-log").stat().st_size < 4096


def test_limit_is_per_subject_and_higher_for_operator_events() -> None:
    limiter = EventRateLimiter()
    operator_event = LogEvent("asked-standby", actor=Actor(uid=0))
    assert sum(limiter.admit(operator_event, 0.0) for _ in range(2 * MAX_OPERATOR_REPEATS)) == MAX_OPERATOR_REPEATS
    assert all(
        limiter.admit(conflict(0, f"group{n}"), 0.0) for n in range(MAX_RATE_LIMIT_KEYS - 1) for _ in range(MAX_REPEATS)
    )
    assert sum(limiter.admit(conflict(0, f"stranger{n}"), 0.0) for n in range(MAX_RATE_LIMIT_KEYS)) == MAX_REPEATS
    assert limiter.pop_suppressed(RATE_LIMIT_PERIOD_S - 1) == []
    assert sorted(count for _, count in limiter.pop_suppressed(RATE_LIMIT_PERIOD_S)) == [
        MAX_OPERATOR_REPEATS,
        MAX_RATE_LIMIT_KEYS - MAX_REPEATS,
    ]
    assert limiter.admit(conflict(0), RATE_LIMIT_PERIOD_S)
