"""The choice of the failure, and of the line that names its cause. The lines are those of the real services."""

from __future__ import annotations

import math

import pytest
from msgspec.structs import replace

from hbcore.api.analysis.log_causes import Failure, LogLine, find_cause, list_failures, rank_line
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import CheckStatus
from hbcore.messages.coded_text import coded
from tests.support.tui.memory_cluster import NODE1, NODE2, healthy_status

FAILURE = Failure(NODE1, at=100.0, since=0.0, until=101.0)
# The cause is marked with "*". Each line begins with its time.
LOGS = {
    "haproxy": """97 [ALERT]    (123) : Current worker (125) exited with code 143 (Terminated)
        98 10.0.0.9:5 [08/Jan/2027:12:24:38.1] site site/a 0/0/0/1/1 404 9 - - ---- "GET /no space left HTTP/1.1"
        98 *[ALERT]    (543) : config : parsing [/etc/haproxy/haproxy.cfg:37] : unknown keyword 'monitor-url'
        98 [ALERT]    (543) : config : Fatal errors found in configuration.
        99 haproxy.service: Main process exited, code=exited, status=1/FAILURE""",
    "second attempt": """50 [ALERT] config : parsing [/etc/haproxy/haproxy.cfg:37] : unknown keyword 'monitor-url'
        99 *[ALERT] config : backend 'site': unable to find required default_backend""",
    "restart after a crash": """94 haproxy.service: Main process exited, code=killed, status=9/KILL
        99.5 Starting haproxy.service - HAProxy Load Balancer...
        99 *[ALERT] config : backend 'site': unable to find required default_backend""",
    "silent restart": """94 *haproxy.service: Main process exited, code=dumped, status=11/SEGV
        99 Starting haproxy.service - HAProxy Load Balancer...""",
    "restart on a full disk": """94 *[436] PANIC:  could not write to file "pg_wal/x": No space left on device
        99 Starting postgresql@15-main.service - PostgreSQL Cluster 15-main...
        99 pg_ctl: could not start server""",
    "full disk": """90 [9] root@root FATAL:  role "root" does not exist
        95 [9] app@app ERROR:  syntax error at or near "selct" at character 1
        96 *[436] PANIC:  could not write to file "pg_wal/xlogtemp.436": No space left on device
        96 [432] LOG:  WAL writer process (PID 436) was terminated by signal 6: Aborted""",
    "text of a client": """97 [9] x@x FATAL:  role "" out of memory "" does not exist
        98 10.0.0.9 - corrupt [08/Jan/2027:12:24:38] "DELETE /corrupt HTTP/1.1" 405 0
        99 *[crit] pwrite() "/x" failed (28: No space left on device), client: ::1, request: "POST /u HTTP/1.1" """,
    "port": """99 AH00558: apache2: Could not reliably determine the server's fully qualified domain name
        99 *(98)Address already in use: AH00072: make_sock: could not bind to address [::]:80
        99 Action 'start' failed.""",
    "killed": """95 [error] 7#7: 1 open() "/srv/x" failed (2: No such file or directory), client: 10.0.0.9
        99 *nginx.service: Main process exited, code=killed, status=9/KILL""",
    "stopped by hand": """99 *Stopping apache2.service - The Apache HTTP Server...""",
    "silent": """95 [9] app@app FATAL:  password authentication failed for user "app"
        99 postgresql@15-main.service: Control process exited, code=exited, status=2/INVALIDARGUMENT
        100.5 Stopping postgresql@15-main.service - PostgreSQL Cluster 15-main...
        150 [9] PANIC:  an error long after the failure""",
}


@pytest.mark.parametrize("log", LOGS.values(), ids=LOGS)
def test_line_that_names_the_cause_is_chosen(log: str) -> None:
    rows = [row.strip().split(" ", 1) for row in log.splitlines()]
    lines = [
        LogLine(float(at), NODE1, "systemd", text, rank=rank_line("systemd", text.lstrip("*"))) for at, text in rows
    ]
    assert find_cause(lines, FAILURE) == next((line for line in lines if line.text.startswith("*")), None)


def test_errors_of_another_node_or_resource_are_no_cause() -> None:
    line = LogLine(99.0, NODE1, "", "out of memory", "httpd", rank_line("", "out of memory"))
    assert find_cause([line], replace(FAILURE, resource="httpd")) is line
    assert find_cause([line], replace(FAILURE, resource="mariadb")) is None
    assert find_cause([line], replace(FAILURE, node=NODE2)) is None


def test_check_that_still_fails_comes_first_and_a_recovery_limits_the_search() -> None:
    status = healthy_status(1000.0)
    (group,) = status.groups
    check = CheckStatus(node=NODE2, group=group.name, name="http", state="failing", since=500.0)
    events = [
        ClusterEvent(id=1, at=at, node=NODE1, code=code, subject=group.name, text=coded(code, resource="httpd"))
        for at, code in ((880.0, "group-started"), (900.0, "resource-failed"), (905.0, "group-started"))
    ]
    status = replace(status, checks=[check])
    restarted = Failure(NODE1, 900.0, 880.0, 901.0, "httpd", is_over=True)
    failures = list_failures(status, events, group, ["httpd"], with_checks=True)
    assert failures == [Failure(NODE2, 500.0, 380.0, math.inf), restarted]
    assert list_failures(status, events, group, ["httpd"], with_checks=False) == [restarted]
