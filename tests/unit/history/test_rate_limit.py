"""Test that repeated log events are written a few times and then counted, without displacing other events."""

from __future__ import annotations

from pathlib import Path

import pytest

from hbcore.api import rate_limit
from hbcore.api.rate_limit import MAX_RATE_LIMIT_KEYS, MAX_REPEATS, RATE_LIMIT_PERIOD_S, EventRateLimiter
from hbcore.history.event_log import EventLog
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
    monkeypatch.setattr(rate_limit, "RATE_LIMIT_PERIOD_S", 0.0)
    log.flush_suppressed()
    last = log.events[-1]
    assert (last.code, last.severity, last.subject) == ("message-repeated", "error", "web")
    assert f"repeated {50_000 - MAX_REPEATS} times" in last.text and "00:00:00:00:c3:4f" in last.text
    assert async_writer.flush_all(60) and (tmp_path / "ha-log").stat().st_size < 4096


def test_record_of_a_command_is_never_suppressed() -> None:
    log = EventLog("node1", None, lambda event: None)
    for _ in range(500):
        log.write(LogEvent("asked-standby", (("about", "node1"), ("scope", "all")), actor=Actor(uid=0)))
    assert len(log.events) == 500


def test_confirmation_of_a_key_reload_is_never_suppressed() -> None:
    log = EventLog("node1", None, lambda event: None)
    for _ in range(2 * MAX_REPEATS):
        log.write(LogEvent("authkeys-reloaded", (("id", "1"), ("method", "sha256"))))
    assert len(log.events) == 2 * MAX_REPEATS


def test_limit_is_per_subject() -> None:
    limiter = EventRateLimiter()
    assert all(
        limiter.admit(conflict(0, f"group{n}"), 0.0) for n in range(MAX_RATE_LIMIT_KEYS) for _ in range(MAX_REPEATS)
    )
    assert sum(limiter.admit(conflict(0, f"stranger{n}"), 0.0) for n in range(MAX_RATE_LIMIT_KEYS)) == MAX_REPEATS
    assert limiter.pop_suppressed(RATE_LIMIT_PERIOD_S - 1) == []
    assert sorted(count for _, count in limiter.pop_suppressed(RATE_LIMIT_PERIOD_S)) == [
        MAX_RATE_LIMIT_KEYS - MAX_REPEATS,
    ]
    assert limiter.admit(conflict(0), RATE_LIMIT_PERIOD_S)
