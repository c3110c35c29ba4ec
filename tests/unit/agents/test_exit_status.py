"""Test how script output and exit codes are classified, including output that heartbeat misreads."""

from __future__ import annotations

import pytest

from hbcore.agents.exit_status import AgentClass, classify_exit, classify_status
from hbcore.model.events import OperationOutcome

RUNNING, STOPPED, UNKNOWN = OperationOutcome.RUNNING, OperationOutcome.STOPPED, OperationOutcome.UNKNOWN


@pytest.mark.parametrize(
    ("said", "code", "meant"),
    [
        # The phrases that heartbeat recognizes decide on their own.
        ("running\n", 0, RUNNING),
        ("Running", 3, RUNNING),  # the exit code is ignored
        ("httpd (pid 4711) is running...", 0, RUNNING),
        ("OK", 0, RUNNING),
        ("INFO: Running OK", 0, RUNNING),
        ("not running", 0, STOPPED),
        ("Not Running", 1, STOPPED),
        ("INFO: httpd is not running", 3, STOPPED),
        ("httpd is stopped", 0, STOPPED),
        ("httpd dead but pid file exists", 1, STOPPED),
        # No status in the output: a running heartbeat script must print that it is running.
        ("", 0, STOPPED),
        ("", 3, STOPPED),
        ("Usage: /etc/ha.d/resource.d/MailTo {start|stop|status}", 1, STOPPED),
        ("lookup of token failed", 1, STOPPED),
        # Heartbeat misreads these as running.
        ("NOT OK", 0, UNKNOWN),
        ("NOT OK", 1, UNKNOWN),
        ("NOT OK", 3, STOPPED),
        ("httpd isn't running", 0, UNKNOWN),
        ("httpd isn't running", 3, STOPPED),
        ("no longer running", 0, UNKNOWN),
        ("BROKEN", 1, UNKNOWN),
        ("BROKEN", 3, STOPPED),
        # Contradictory or nonstandard output: only the exit code can decide.
        ("nfsd running, mountd not running", 0, RUNNING),
        ("nfsd running, mountd not running", 3, STOPPED),
        ("nfsd running, mountd not running", 1, UNKNOWN),
        ("RUNNING", 0, RUNNING),
        ("RUNNING", 3, STOPPED),
        ("ok", 0, RUNNING),
        ("started", 4, UNKNOWN),
        ("Active: inactive (dead)", 3, STOPPED),
        # The script was killed or could not be executed.
        ("running", -9, UNKNOWN),
        ("", -15, UNKNOWN),
        ("", 127, UNKNOWN),
        ("", 126, UNKNOWN),
    ],
)
def test_heartbeat_script_status_is_classified_by_output_and_exit_code(
    said: str, code: int, meant: OperationOutcome
) -> None:
    assert classify_status(AgentClass.HEARTBEAT, code, said) is meant


@pytest.mark.parametrize(
    ("code", "meant"),
    [(0, RUNNING), (1, STOPPED), (2, STOPPED), (3, STOPPED), (4, UNKNOWN), (5, UNKNOWN), (150, UNKNOWN), (-9, UNKNOWN)],
)
def test_lsb_status_is_the_exit_code(code: int, meant: OperationOutcome) -> None:
    for output in ("running", "not running", "NOT OK"):
        assert classify_status(AgentClass.LSB, code, output) is meant


def test_lsb_success_with_empty_or_usage_output_is_unverified() -> None:
    for output in ("", "Usage: /etc/init.d/floating {start|stop}\n"):
        assert classify_status(AgentClass.LSB, 0, output) is OperationOutcome.RUNNING_UNVERIFIED
        assert classify_status(AgentClass.LSB, 3, output) is STOPPED


def test_start_and_stop_succeed_only_with_exit_code_zero() -> None:
    assert classify_exit(0) is OperationOutcome.OK
    assert [classify_exit(code) for code in (1, 5, 127, -9)] == [OperationOutcome.FAILED] * 4
