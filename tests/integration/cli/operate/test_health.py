"""How well a cluster is; and `hbctl health` as Nagios and Icinga take it: one line, figures, an exit code of theirs."""

from __future__ import annotations

import re
from pathlib import Path
from subprocess import run

import pytest
from msgspec.structs import replace

from hbcore.api.analysis.health import evaluate_health
from hbcore.api.schema import Alarm, ClusterStatus, Quorum
from hbcore.cli.operate.health import CRITICAL, OK, UNKNOWN, WARNING, build_result, format_plugin_output
from tests.support.api.hbctl import HBCTL, ServerThread, runtime, served
from tests.support.api.memory_backend import sample_status
from tests.support.tui.memory_cluster import degraded_status, healthy_status

__all__ = ["runtime", "served"]

# Monitoring Plugins' guidelines: 'label'=value[UOM];[warn];[crit];[min];[max]
FIGURE = re.compile(r"[a-z_]+=[0-9.]+s?;[0-9.]*;[0-9.]*;[0-9.]*;[0-9.]*")


def test_health_of_the_rest() -> None:
    assert evaluate_health(healthy_status()).state == "ok" and evaluate_health(degraded_status()).state == "critical"
    status = healthy_status()
    for node_state in ("standby", "offline", "unclean", "joining", "maintenance"):
        node = replace(status.nodes[1], state=node_state)
        assert evaluate_health(replace(status, nodes=[status.nodes[0], node])).state == "warning"
    down = replace(status.pings[0], state="down")
    assert evaluate_health(replace(status, pings=[down])).state == "warning"
    quorum = replace(status.quorum, quorate=False)
    assert evaluate_health(replace(status, quorum=quorum)).state == "critical"


def alarming(severity: str, text: str = "node2 | is lost", about: str = "") -> ClusterStatus:
    found = [
        Alarm(code="a", text=text, since=1.0, about=about, severity="critical" if severity == "critical" else "warning")
    ]
    return replace(sample_status(), alarms=found)


def group(state: str, wanted: str = "started") -> ClusterStatus:
    now = sample_status()
    return replace(now, groups=[replace(now.groups[0], state=state, wanted=wanted)])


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
def test_health_of_groups(state: str, wanted: str, expected: str) -> None:
    assert evaluate_health(group(state, wanted)).state == expected


def away(state: str) -> ClusterStatus:
    """The other node has it."""
    now = sample_status()
    return replace(now, nodes=[now.nodes[0], replace(now.nodes[1], state=state)])


@pytest.mark.parametrize(
    ("now", "age", "state", "word"),
    [
        (sample_status(), 0.1, OK, "2 of 2 nodes online, 1 of 1 groups started"),
        (sample_status(), None, OK, "2 of 2"),
        (sample_status(), 31.0, UNKNOWN, "out of date"),
        (alarming("warning"), 0.1, WARNING, "node2 / is lost"),
        (alarming("critical"), 0.1, CRITICAL, "node2 / is lost"),
        (group("failed"), 0.1, CRITICAL, "vip is failed"),
        (group("starting"), 0.1, WARNING, "vip is starting"),
        (group("unknown"), 0.1, UNKNOWN, "vip is unknown"),
        (away("standby"), 0.1, WARNING, "node2.xiaofei.com is in standby"),
        (away("offline"), 0.1, WARNING, "node2.xiaofei.com is offline"),
        (group("stopped", "stopped"), 0.1, OK, "0 of 1"),
        (replace(alarming("critical", "why", "vip"), groups=group("failed").groups), 0.1, CRITICAL, "- why |"),
        (replace(alarming("warning"), groups=group("failed").groups), 0.1, CRITICAL, "no clients. (and 1 more"),
        (replace(sample_status(), quorum=Quorum(quorate=False, votes=1, expected=3, mode="")), 0.1, CRITICAL, "1 of 3"),
    ],
)  # fmt: skip
def test_the_worst_comes_first(now: ClusterStatus, age: float | None, state: int, word: str) -> None:
    found = build_result(now, age)
    said = format_plugin_output(found)
    assert found.state == state and word in said
    text, _, figures = said.partition(" | ")
    assert text.startswith(f"HBTUI {('OK', 'WARNING', 'CRITICAL', 'UNKNOWN')[state]} - ") and "\n" not in said
    assert "|" not in text + figures and all(FIGURE.fullmatch(one) for one in figures.split(" "))
    assert ("age=" in figures) == (age is not None)
    if age is None or age < 1:
        assert (evaluate_health(now).state == "ok") == (found.state == OK), "hbtui --once says the same"


def test_what_a_check_gets(served: ServerThread) -> None:
    done = served.hbctl("health")
    assert (done.returncode, done.stderr) == (0, "") and done.stdout.startswith("HBTUI OK - 2 of 2 nodes online")
    served.cluster.current_status = alarming("warning")
    done = served.hbctl("health")
    assert done.returncode == 1 and done.stdout.startswith("HBTUI WARNING - ")
    assert '"state":"WARNING"' in served.hbctl("health", "--json").stdout


def test_no_daemon_is_critical_and_a_wrong_line_unknown(runtime: Path) -> None:
    def check(*words: str) -> tuple[int, str]:
        done = run([*HBCTL, "health", *words], capture_output=True, text=True, timeout=60, check=False)
        return done.returncode, done.stdout

    code, said = check("--socket", str(runtime / "x.sock"))
    assert code == 2 and said.startswith("HBTUI CRITICAL - hbcored does not run") and said.count("\n") == 1
    assert check("--sockt", "x")[0] == 3
    code, said = check("--host", "-x@y")
    assert code == 3
