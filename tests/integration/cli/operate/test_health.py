"""Test health evaluation, and that `hbctl health` gives the output and exit codes of a Nagios or Icinga plugin."""

from __future__ import annotations

import json
import re
import socket
from contextlib import ExitStack
from pathlib import Path
from subprocess import PIPE, Popen, run

import pytest
from msgspec.structs import replace

from hbcore.api.analysis.health import evaluate_health
from hbcore.api.analysis.incidents import list_incidents
from hbcore.api.schema.status import Alarm, ClusterStatus, Quorum
from hbcore.api.server.server import MAX_CLIENTS
from hbcore.cli.operate.health import CRITICAL, OK, UNKNOWN, WARNING, build_result, format_plugin_output
from hbtui import text_mode
from tests.support.api.hbctl import HBCTL, ServerThread, runtime, served
from tests.support.api.memory_backend import sample_status
from tests.support.cluster.queries import until
from tests.support.tui.memory_cluster import degraded_status, healthy_status

__all__ = ["runtime", "served"]

# Monitoring Plugins' guidelines: 'label'=value[UOM];[warn];[crit];[min];[max]
PERFDATA = re.compile(r"[a-z_]+=[0-9.]+s?;[0-9.]*;[0-9.]*;[0-9.]*;[0-9.]*")


def test_health_reflects_nodes_ping_nodes_and_quorum() -> None:
    assert evaluate_health(healthy_status()).state == "ok" and evaluate_health(degraded_status()).state == "critical"
    status = healthy_status()
    for node_state in ("standby", "offline", "unclean", "joining", "maintenance", "unknown"):
        node = replace(status.nodes[1], state=node_state)
        assert evaluate_health(replace(status, nodes=[status.nodes[0], node])).state == "warning"
    down = replace(status.pings[0], state="down")
    assert evaluate_health(replace(status, pings=[down])).state == "warning"
    quorum = replace(status.quorum, quorate=False)
    assert evaluate_health(replace(status, quorum=quorum)).state == "critical"


def status_with_alarm(severity: str, text: str = "node2 | is lost", about: str = "") -> ClusterStatus:
    alarms = [
        Alarm(
            code="a", text=text, since=1.0, subject=about, severity="critical" if severity == "critical" else "warning"
        )
    ]
    return replace(sample_status(), alarms=alarms)


def status_with_group(state: str, wanted: str = "started") -> ClusterStatus:
    status = sample_status()
    return replace(status, groups=[replace(status.groups[0], state=state, target_state=wanted)])


@pytest.mark.parametrize(
    ("state", "wanted", "expected"),
    [
        ("started", "started", "ok"),
        ("failed", "started", "critical"),
        ("blocked", "started", "critical"),
        ("stopped", "started", "critical"),
        ("stopped", "stopped", "ok"),
        ("starting", "started", "warning"),
        ("unknown", "started", "unknown"),
    ],
)
def test_health_reflects_actual_and_desired_group_state(state: str, wanted: str, expected: str) -> None:
    assert evaluate_health(status_with_group(state, wanted)).state == expected


def status_with_peer(state: str) -> ClusterStatus:
    status = sample_status()
    return replace(status, nodes=[status.nodes[0], replace(status.nodes[1], state=state)])


@pytest.mark.parametrize(
    ("now", "age", "state", "word"),
    [
        (sample_status(), 0.1, OK, "2 of 2 nodes online, 1 of 1 groups started"),
        (sample_status(), None, OK, "2 of 2"),
        (sample_status(), 31.0, UNKNOWN, "out of date"),
        (status_with_alarm("warning"), 0.1, WARNING, "node2 / is lost"),
        (status_with_alarm("critical"), 0.1, CRITICAL, "node2 / is lost"),
        (status_with_group("failed"), 0.1, CRITICAL, "vip is down"),
        (status_with_group("starting"), 0.1, WARNING, "vip is starting"),
        (status_with_group("unknown"), 0.1, UNKNOWN, "vip may be down"),
        (status_with_peer("standby"), 0.1, WARNING, "hbctl online node2.xiaofei.com"),
        (status_with_peer("offline"), 0.1, WARNING, "node2 is offline"),
        (status_with_group("stopped", "stopped"), 0.1, OK, "0 of 1"),
        (
            replace(status_with_alarm("warning"), groups=status_with_group("failed").groups),
            0.1,
            CRITICAL,
            "(and 1 more",
        ),
        (replace(sample_status(), quorum=Quorum(quorate=False, votes=1, expected=3, mode="")), 0.1, CRITICAL, "1 of 3"),
    ],
)
def test_plugin_output_leads_with_the_worst_incident(
    now: ClusterStatus, age: float | None, state: int, word: str
) -> None:
    result = build_result(now, list_incidents(now), age)
    output = format_plugin_output(result)
    assert result.state == state and word in output
    text, _, perfdata = output.partition(" | ")
    assert text.startswith(f"HBTUI {('OK', 'WARNING', 'CRITICAL', 'UNKNOWN')[state]} - ") and "\n" not in output
    assert "|" not in text + perfdata and all(PERFDATA.fullmatch(field) for field in perfdata.split(" "))
    assert ("age=" in perfdata) == (age is not None)
    if age is None or age < 1:
        assert (evaluate_health(now).state == "ok") == (result.state == OK), "must agree with hbtui --once"


def test_health_command_prints_the_state_and_sets_the_exit_code(served: ServerThread) -> None:
    result = served.hbctl("health")
    assert (result.returncode, result.stderr) == (0, "") and result.stdout.startswith("HBTUI OK - 2 of 2 nodes online")
    served.cluster.current_status = status_with_alarm("warning")
    result = served.hbctl("health")
    assert result.returncode == 1 and result.stdout.startswith("HBTUI WARNING - ")
    assert '"state":"WARNING"' in served.hbctl("health", "--json").stdout


def test_state_of_a_newer_version_is_unknown(served: ServerThread) -> None:
    status = served.cluster.current_status
    served.cluster.current_status = replace(status, groups=[replace(status.groups[0], state="migrating")])
    assert served.hbctl("health").returncode == 3
    result = served.hbctl("status", "--json")
    assert (result.returncode, json.loads(result.stdout)["error"]["code"]) == (1, "bad-response")


def test_daemon_with_too_many_clients_is_unknown(served: ServerThread) -> None:
    with ExitStack() as stack:
        for _ in range(MAX_CLIENTS):
            client = stack.enter_context(socket.socket(socket.AF_UNIX))
            client.connect(str(served.server.path))
            assert client.recv(1), "the greeting shows that the client is admitted"
        result = served.hbctl("health", "--json")
        assert result.returncode == UNKNOWN and str(MAX_CLIENTS) in json.loads(result.stdout)["text"]
        assert text_mode.run([str(served.server.path)], as_json=True) == UNKNOWN


def test_missing_daemon_is_critical_and_usage_error_is_unknown(runtime: Path) -> None:
    def check(*args: str) -> tuple[int, str]:
        result = run([*HBCTL, "health", *args], capture_output=True, text=True, timeout=60, check=False)
        return result.returncode, result.stdout

    code, output = check("--socket", str(runtime / "x.sock"))
    assert code == 2 and output.startswith("HBTUI CRITICAL - hbcored is not running") and output.count("\n") == 1
    assert check("--sockt", "x")[0] == 3
    code, output = check("--host", "-x@y")
    assert code == 3


def test_wait_returns_when_a_status_arrives_that_is_ok(served: ServerThread) -> None:
    served.cluster.current_status = status_with_peer("standby")
    with Popen([*HBCTL, "health", "--wait"], env=served.env, stdout=PIPE, text=True) as process:
        try:
            until(lambda: any(client.subscribed for client in served.server._connections))
            assert process.poll() is None
            served.cluster.current_status = sample_status()
            served.loop.call_soon_threadsafe(served.server.publish_status, sample_status())
            assert process.communicate(timeout=60)[0].startswith("HBTUI OK") and process.returncode == 0
        finally:
            process.kill()


def test_wait_ends_with_the_current_verdict_at_its_timeout(served: ServerThread, tmp_path: Path) -> None:
    served.cluster.current_status = status_with_peer("standby")
    result = served.hbctl("health", "--wait", "--timeout", "500ms")
    assert result.returncode == WARNING and "standby" in result.stdout
    assert served.hbctl("health", "--wait", "--timeout", "500ms", "--socket", f"{tmp_path}/x").returncode == CRITICAL
    assert served.hbctl("health", "--timeout", "1s").returncode == UNKNOWN
