"""What repeats is told a few times, then counted; nothing else is lost by it."""

from __future__ import annotations

from pathlib import Path

import pytest

from hbcore.daemon import event_log
from hbcore.daemon.event_log import (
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


def test_a_host_with_ever_new_hardware_addresses_fills_neither_log_nor_memory(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    journal = EventLog("node1", str(tmp_path / "ha-log"), lambda event: None)
    journal.write(LogEvent("leaving"))
    for number in range(50_000):
        journal.write(conflict(number))
    assert [event.code for event in journal.events] == ["leaving", *["vip-conflict"] * MAX_REPEATS]
    monkeypatch.setattr(event_log, "RATE_LIMIT_PERIOD_S", 0.0)
    journal.flush_suppressed()
    last = journal.events[-1]
    assert (last.code, last.severity, last.about) == ("said-again", "error", "web")
    assert f"said {50_000 - MAX_REPEATS} times more" in last.text and "00:00:00:00:c3:4f" in last.text
    assert async_writer.flush_all(60) and (tmp_path / "ha-log").stat().st_size < 4096


def test_an_operator_is_heard_longer_and_each_thing_has_its_own_count() -> None:
    seen = EventRateLimiter()
    ours = LogEvent("asked-standby", actor=Actor(uid=0))
    assert sum(seen.admit(ours, 0.0) for _ in range(2 * MAX_OPERATOR_REPEATS)) == MAX_OPERATOR_REPEATS
    assert all(
        seen.admit(conflict(0, f"group{n}"), 0.0) for n in range(MAX_RATE_LIMIT_KEYS - 1) for _ in range(MAX_REPEATS)
    )
    assert sum(seen.admit(conflict(0, f"stranger{n}"), 0.0) for n in range(MAX_RATE_LIMIT_KEYS)) == MAX_REPEATS
    assert seen.pop_suppressed(RATE_LIMIT_PERIOD_S - 1) == []
    assert sorted(count for _, count in seen.pop_suppressed(RATE_LIMIT_PERIOD_S)) == [
        MAX_OPERATOR_REPEATS,
        MAX_RATE_LIMIT_KEYS - MAX_REPEATS,
    ]
    assert seen.admit(conflict(0), RATE_LIMIT_PERIOD_S)
