"""Only the journal gets a priority before each line; `podman logs` and a terminal would show it."""

from __future__ import annotations

import os
import sys

import pytest

from hbcore.history.event_log import EventLog
from hbcore.model.effects import LogEvent


@pytest.mark.parametrize("is_journal", [False, True])
def test_line_has_either_a_priority_or_the_name_of_the_program(
    capfd: pytest.CaptureFixture[str], monkeypatch: pytest.MonkeyPatch, is_journal: bool
) -> None:
    status = os.fstat(sys.stderr.fileno())
    monkeypatch.setenv("JOURNAL_STREAM", f"{status.st_dev}:{status.st_ino}" if is_journal else "0:0")
    EventLog("node1", None, lambda event: None).write(LogEvent("leaving"))
    prefix = "<6>" if is_journal else f"hbcored[{os.getpid()}]: "
    assert capfd.readouterr().err.startswith(f"{prefix}info: leaving: ")


def test_quoted_name_cannot_forge_a_line(capsys: pytest.CaptureFixture[str]) -> None:
    args = (("group", "db"), ("resource", "disk"), ("detail", "held by a\n<0>b\x1b[2J"))
    EventLog("node1", None, lambda _: None).write(LogEvent("start-failed", args, "error"))
    (line,) = capsys.readouterr().err.splitlines()
    assert "held by a <0>b [2J" in line
