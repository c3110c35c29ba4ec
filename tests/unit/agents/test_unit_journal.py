"""The summary of a failed unit's journal keeps the line that names the cause."""

from __future__ import annotations

import json

from hbcore.agents.output import MAX_SUMMARY_CHARS
from hbcore.agents.unit_journal import summarize_journal

CAUSE = 'unknown directive "sendfil" in /etc/nginx/conf.d/site.conf:1'
TEST_FAILED = "nginx: configuration file /etc/nginx/nginx.conf test failed"
EXITED = "nginx.service: Control process exited, code=exited, status=1/FAILURE"
RESULT = "nginx.service: Failed with result 'exit-code'."
FAILED = "Failed to start nginx.service - A high performance web server and a reverse proxy server."


def summarize(*messages: str | list[int], complaint: str = EXITED, unit: str = "nginx.service") -> str:
    """Summarize the journal of a start during which the service has written these messages."""
    own = [(message, "812", "6") for message in messages]
    lines = [
        ("Starting nginx.service...", "1", "6"),
        *own,
        (complaint, "1", "5"),
        (RESULT, "1", "4"),
        (FAILED, "1", "3"),
    ]
    records = (dict(zip(("MESSAGE", "_PID", "PRIORITY"), line, strict=True)) for line in lines)
    return summarize_journal("\n".join(map(json.dumps, records)).encode() + b'\n{"MESSAGE": "cut o', unit)


def test_lines_of_the_service_come_before_those_of_systemd() -> None:
    assert (
        summarize(f"2027/01/05 10:00:00 [emerg] 812#812: {CAUSE}", TEST_FAILED) == f"{CAUSE} | {TEST_FAILED} | {EXITED}"
    )


def test_systemd_does_not_displace_a_long_cause() -> None:
    cause = CAUSE.ljust(MAX_SUMMARY_CHARS - len(TEST_FAILED) - 3, "x")
    assert summarize(cause, TEST_FAILED) == f"{cause} | {TEST_FAILED}"


def test_timeout_is_named_although_the_service_has_written_something() -> None:
    timeout = "nginx.service: start operation timed out. Terminating."
    assert summarize("Loading the cache", complaint=timeout) == f"Loading the cache | {timeout}"


def test_silent_service_leaves_the_complaints_of_systemd() -> None:
    assert summarize() == f"{EXITED} | {RESULT} | {FAILED}"


def test_lines_that_debian_copies_from_the_log_of_postgresql_are_not_quoted() -> None:
    unit, failed = "postgresql@15-main.service", "pg_ctl: could not start server"
    copied = (
        "Error: /usr/lib/postgresql/15/bin/pg_ctl start -D /var/lib/postgresql/15/main exited with status 1:",
        "2027-01-05 10:00:00.000 UTC [812] shop@shop STATEMENT:  UPDATE cards",
        "SET number = '4111'",
    )
    assert summarize(*copied, failed, "Examine the log output.", unit=unit) == f"{failed} | {EXITED}"
    missing = "/var/lib/postgresql/15/main is not accessible or does not exist"
    assert missing in summarize(f"Error: {missing}", unit=unit)


def test_colored_message_is_decoded() -> None:
    assert summarize(list(b"\x1b[31mno spool\x1b[0m")).startswith("no spool | ")
