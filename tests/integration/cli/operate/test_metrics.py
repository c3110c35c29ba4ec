"""The metrics: what is in them, their text, their file, and their address, by real processes and sockets."""

from __future__ import annotations

import asyncio
import http.client
import json
import re
import select
import signal
import socket
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.admin.metrics import prometheus
from hbcore.admin.metrics.http_server import MetricsServer
from hbcore.admin.metrics.prometheus import Metric, Sample
from hbcore.api.schema import (
    Alarm,
    ClusterStatus,
    FenceDeviceStatus,
    LinkStatus,
    LocationOverride,
    LvsDirector,
    LvsServer,
    LvsService,
    NodeStatus,
    PingNodeStatus,
)
from hbcore.messages import CATALOG
from tests.support.api.hbctl import HBCTL, NODE1, NODE2, ServerThread, runtime, served
from tests.support.api.memory_backend import sample_status

__all__ = ["runtime", "served"]

# The text format of Prometheus, 0.0.4: a label's value escapes \, " and the end of a line.
SERIES = re.compile(
    r'([a-z_]+)(?:\{((?:[a-z_]+="(?:[^"\\\n]|\\[\\n"])*",?)*)\})? (-?[0-9]+(?:\.[0-9]+)?(?:e[+-][0-9]+)?)'
)


def read(text: str) -> dict[str, float]:
    """By the series as it is written. Fails on what is no such text."""
    found: dict[str, float] = {}
    typed = set()
    for line in text.splitlines():
        if line.startswith("# "):
            _, kind, name, _ = line.split(" ", 3)
            assert kind == "HELP" or name not in typed
            typed |= {name} if kind == "TYPE" else set()
            continue
        match = SERIES.fullmatch(line)
        assert match and match[1] in typed, line
        series = line.rpartition(" ")[0]
        assert series not in found, "who reads it refuses all of it"
        found[series] = float(match[3])
    return found


def full() -> ClusterStatus:
    """With something of everything."""
    now = sample_status()
    return replace(
        now,
        at=1_700_000_000.25,
        cluster="linux-ha",
        counters={"accepted": 7},
        nodes=[
            NodeStatus(name=NODE1, state="online", control="ok"),
            NodeStatus(name=NODE2, state="offline", control="none"),
        ],
        links=[
            LinkStatus(name="eth0", peer=NODE2, state="down", rtt_ms=None, reason="cut", age_ms=4000.0, late=3),
            LinkStatus(name="eth1", peer=NODE2, state="up", rtt_ms=0.5, reason=None),
        ],
        pings=[PingNodeStatus(name="192.168.100.254", state="up", rtt_ms=0.25)],
        alarms=[Alarm(code="alarm-lost", text='"node2"\\ is | lost', since=1.0, about="vip", severity="critical")],
        rules=[LocationOverride(group="vip", node=NODE2, kind="ban", by="", at="", expires=None, reason=None)],
        power=[
            FenceDeviceStatus(node=NODE1, agent="fence_ipmilan"),
            FenceDeviceStatus(node=NODE2, agent="fence_ipmilan", asked=1_699_999_990.0, error="no answer"),
        ],
        groups=[replace(now.groups[0], title="shop")],
    )


def balancer() -> LvsDirector:
    up = LvsServer(place="192.168.100.3:80", state="up", connections=12)
    down = LvsServer(place="192.168.100.4:80", state="down", weight=0)
    unknown = LvsServer(place="192.168.100.5:80")
    service = LvsService(place="192.168.100.100:80", servers=[up, down, unknown])
    return LvsDirector(node=NODE1, file="ldirectord.cf", serving=True, services=[service])


def test_all_that_a_status_has_is_there() -> None:
    found = read(prometheus.format_metrics(prometheus.build_metrics(full(), [balancer()])))
    of = f'cluster="{NODE1}"'  # nobody gave the cluster a name
    want = {
        "hbcore_up": 1,
        "hbcore_data_timestamp_seconds": 1_700_000_000.25,
        f'hbcore_info{{{of},node="{NODE1}",software="hbcore"}}': 1,
        f"hbcore_quorum_votes{{{of}}}": 2,
        f'hbcore_datagrams_total{{class="accepted",{of}}}': 7,
        f'hbcore_alarms{{{of},severity="critical"}}': 1,
        f'hbcore_alarm{{about="shop",{of},code="alarm-lost",severity="critical",text="\\"node2\\"\\\\ is | lost"}}': 1,
        f'hbcore_rule{{{of},group="shop",kind="ban",node="{NODE2}"}}': 1,
        f'hbcore_node_state{{{of},node="{NODE2}",state="offline"}}': 1,
        f'hbcore_node_state{{{of},node="{NODE2}",state="online"}}': 0,
        f'hbcore_node_network_up{{{of},node="{NODE1}"}}': 1,
        f'hbcore_fence_device_up{{agent="fence_ipmilan",{of},node="{NODE2}"}}': 0,
        f'hbcore_link_state{{{of},link="eth0",peer="{NODE2}",state="down"}}': 1,
        f'hbcore_link_silence_seconds{{{of},link="eth0",peer="{NODE2}"}}': 4,
        f'hbcore_link_late_beats{{{of},link="eth0",peer="{NODE2}"}}': 3,
        f'hbcore_ping_round_trip_seconds{{{of},ping="192.168.100.254"}}': 0.00025,
        f'hbcore_group_state{{{of},group="shop",state="started"}}': 1,
        f'hbcore_group_wanted{{{of},group="shop"}}': 1,
        f'hbcore_group_here{{{of},group="shop",node="{NODE1}"}}': 1,
        f'hbcore_resource_failures{{{of},group="shop",resource="httpd"}}': 0,
        f'hbcore_balancer_active{{{of},file="ldirectord.cf"}}': 1,
        f'hbcore_real_server_up{{{of},server="192.168.100.3:80",service="192.168.100.100:80"}}': 1,
        f'hbcore_real_server_up{{{of},server="192.168.100.4:80",service="192.168.100.100:80"}}': 0,
        f'hbcore_real_server_connections{{{of},server="192.168.100.3:80",service="192.168.100.100:80"}}': 12,
    }
    assert {series: found.get(series) for series in want} == want
    unasked = ("hbcore_node_network_up", "hbcore_fence_device_up", "hbcore_real_server_up")
    assert [sum(series.startswith(name) for series in found) for name in unasked] == [1, 1, 2]


def test_each_metric_is_explained_and_each_explanation_used() -> None:
    told = {metric.name for metric in prometheus.build_metrics(full(), [balancer()])}
    assert {f"metric-{name}" for name in told} == {code for code in CATALOG if code.startswith("metric-")}


def test_names_from_outside_break_no_line_and_no_series_comes_twice() -> None:
    bad = 'a"} 1\nhbcore_up 0 # \\'
    twice = Metric("hbcore_alarm", [Sample({"text": bad}, 1), Sample({"text": bad}, 0), Sample({"text": "é" * 999}, 1)])
    assert list(read(prometheus.format_metrics([twice])).values()) == [1, 1]


def test_a_named_cluster_keeps_its_name() -> None:
    assert prometheus.get_cluster_label(replace(full(), cluster="shop")) == "shop"
    assert prometheus.get_cluster_label(replace(full(), nodes=full().nodes[::-1])) == NODE1, (
        "both nodes have to say the same"
    )


def test_hbctl_prints_them_and_puts_them_into_a_file(served: ServerThread) -> None:
    done = served.hbctl("metrics")
    assert done.returncode == 0 and done.stderr == ""
    assert read(done.stdout)["hbcore_up"] == 1
    assert abs(read(done.stdout)["hbcore_data_timestamp_seconds"] - time.time()) < 60
    file = served.runtime / "hbtui.prom"
    file.write_text("old")
    done = served.hbctl("metrics", "--output", str(file))
    assert (done.returncode, done.stdout, done.stderr) == (0, "", "")
    assert read(file.read_text())["hbcore_up"] == 1 and file.stat().st_mode & 0o777 == 0o644
    assert sorted(path.name for path in served.runtime.iterdir()) == ["hbcore.sock", "hbtui.prom"]
    assert {"name": "hbcore_up", "kind": "gauge", "samples": [{"labels": {}, "value": 1}]} in json.loads(
        served.hbctl("metrics", "--json").stdout
    )
    done = served.hbctl("metrics", "--output", str(served.runtime / "none/x.prom"))
    assert done.returncode == 1 and "none" in done.stderr and "Traceback" not in done.stderr


def test_no_daemon_is_an_answer(runtime: Path) -> None:
    done = subprocess.run(
        [*HBCTL, "metrics", "--socket", str(runtime / "x.sock")],
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert done.returncode == 0 and done.stderr == ""
    found = read(done.stdout)
    assert found["hbcore_up"] == 0 and abs(found["hbcore_data_timestamp_seconds"] - time.time()) < 60


@contextmanager
def listening(served: ServerThread, address: str = "127.0.0.1:0") -> Iterator[tuple[str, str]]:
    """The address that it tells, and all that it said before."""
    argv = [*HBCTL, "metrics", "--listen", address]
    with subprocess.Popen(argv, env=served.env, stderr=subprocess.PIPE, text=True) as process:
        assert process.stderr is not None
        said = ""
        try:
            while not (url := re.search(r"http://\S+", said)):
                said += process.stderr.readline() or pytest.fail(said)
            yield url[0], said
        finally:
            process.send_signal(signal.SIGINT)
            process.wait(60)


def visit(url: str, path: str = "/metrics", method: str = "GET") -> tuple[int, str]:
    link = http.client.HTTPConnection(url.split("/")[2], timeout=30)
    link.request(method, path)
    answer = link.getresponse()
    return answer.status, answer.read().decode()


async def test_however_many_ask_the_daemon_is_asked_once() -> None:
    asked, answered = [], asyncio.Event()

    async def ask() -> list[Metric]:
        asked.append(1)
        await answered.wait()
        return prometheus.build_down_metrics(1.0)

    door = MetricsServer(ask)
    visits = [asyncio.create_task(door.get_metrics_text()) for _ in range(50)]
    await asyncio.sleep(0)  # each of them waits now
    answered.set()
    assert len(set(await asyncio.gather(*visits))) == len(asked) == 1


def test_an_address_serves_the_metrics_and_nothing_else(served: ServerThread) -> None:
    with listening(served) as (url, said):
        assert said.count("\n") == 1, "nothing to warn of"
        code, text = visit(url)
        assert code == 200 and read(text)["hbcore_up"] == 1
        assert visit(url, method="HEAD") == (200, "")
        assert [visit(url, path)[0] for path in ("/metrics?x=1", "/", "/etc/passwd")] == [200, 404, 404]
        assert visit(url, method="POST")[0] == 405


def test_whoever_holds_its_visits_open_keeps_nobody_away(served: ServerThread) -> None:
    with listening(served) as (url, _):
        port = int(url.split(":")[2].split("/")[0])
        silent = [socket.create_connection(("127.0.0.1", port)) for _ in range(40)]
        endless = socket.create_connection(("127.0.0.1", port))
        endless.sendall(b"GET /metrics HTTP/1.1\r\nX: " + b"x" * 20_000)
        assert read(visit(url)[1])["hbcore_up"] == 1
        assert select.select([endless], [], [], 30)[0], "it was hung up on"
        for one in (*silent, endless):
            one.close()


def test_an_address_for_others_comes_with_a_warning(served: ServerThread) -> None:
    with listening(served, "0.0.0.0:0") as (_, said):
        assert "Whoever reaches 0.0.0.0" in said


def test_an_address_that_is_taken_or_none_is_told(served: ServerThread) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        done = served.hbctl("metrics", "--listen", f"127.0.0.1:{taken.getsockname()[1]}")
    assert done.returncode == 1 and "in use" in done.stderr
    for wrong in ("9694", "localhost:1", "127.0.0.1:99999", "[::1]"):
        done = served.hbctl("metrics", "--listen", wrong)
        assert done.returncode == 2 and "127.0.0.1:9694" in done.stderr
