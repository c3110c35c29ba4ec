"""Test how script output and exit codes are classified, including output that heartbeat misreads."""

from __future__ import annotations

import pytest

from hbcore.agents.exit_status import AgentClass, classify_exit, classify_status
from hbcore.model.events import OperationOutcome

RUNNING, STOPPED, UNKNOWN = OperationOutcome.RUNNING, OperationOutcome.STOPPED, OperationOutcome.UNKNOWN
FAILED, UNCLEAR, SILENT = OperationOutcome.FAILED, OperationOutcome.UNCLEAR, OperationOutcome.STOPPED_UNVERIFIED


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
        ("", 0, SILENT),
        ("", 3, STOPPED),
        ("Usage: /etc/ha.d/resource.d/MailTo {start|stop|status}", 1, OperationOutcome.UNSUPPORTED),
        ("lookup of token failed", 1, STOPPED),
        # Heartbeat misreads these as running.
        ("NOT OK", 0, FAILED),
        ("NOT OK", 1, FAILED),
        ("NOT OK", 3, STOPPED),
        ("httpd isn't running", 0, FAILED),
        ("httpd isn't running", 3, STOPPED),
        ("no longer running", 0, FAILED),
        ("BROKEN", 1, UNCLEAR),
        ("BROKEN", 3, STOPPED),
        # Contradictory or nonstandard output: only the exit code can decide.
        ("nfsd running, mountd not running", 0, RUNNING),
        ("nfsd running, mountd not running", 3, STOPPED),
        ("nfsd running, mountd not running", 1, FAILED),
        ("RUNNING", 0, RUNNING),
        ("RUNNING", 3, STOPPED),
        ("ok", 0, RUNNING),
        ("started", 4, UNCLEAR),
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
    ("said", "code", "meant"),
    [
        ("httpd is running", 0, RUNNING),
        ("15/main (port 5432): online", 0, RUNNING),
        ("up, dead letters: 0, workers stopped: 0", 0, OperationOutcome.RUNNING_UNVERIFIED),
        ("0 dead letters", 0, OperationOutcome.RUNNING_UNVERIFIED),
        ("x.service\nLoaded: loaded\nActive: inactive (dead)\n\nx[7]: Usage: x start|stop", 3, STOPPED),
        ("Active: active (running)\nworker 3 stopped", 0, RUNNING),
        ("", 0, OperationOutcome.RUNNING_UNVERIFIED),
        ("httpd is not running", 0, FAILED),
        ("httpd dead but pid file exists", 1, STOPPED),
        ("", 1, SILENT),
        ("running", 2, SILENT),
        ("running", 3, STOPPED),
        ("", 3, STOPPED),
        ("", 4, UNCLEAR),
        ("stopped", 150, FAILED),
        ("running", -9, UNKNOWN),
    ],
)
def test_lsb_status_is_the_exit_code_and_its_output_confirms_it(said: str, code: int, meant: OperationOutcome) -> None:
    assert classify_status(AgentClass.LSB, code, said) is meant


@pytest.mark.parametrize("kind", [AgentClass.LSB, AgentClass.HEARTBEAT])
def test_only_the_usage_of_the_script_itself_means_that_it_has_no_status(kind: AgentClass) -> None:
    for code in (0, 1, 3):  # Debian's skeleton exits with 3
        assert classify_status(kind, code, "", "Usage: floating {start|stop}\n") is OperationOutcome.UNSUPPORTED
    assert classify_status(kind, 3, "", "kill: usage: kill [-s sigspec] pid\n") is STOPPED
    assert classify_status(kind, 0, "running\nMemory usage: 3 MB\n") is RUNNING


def test_start_and_stop_succeed_only_with_exit_code_zero() -> None:
    assert classify_exit(0) is OperationOutcome.OK
    assert [classify_exit(code) for code in (1, 5, 127, -9)] == [FAILED, FAILED, FAILED, UNKNOWN]
