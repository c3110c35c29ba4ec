"""Test the Prometheus metrics: their content, text format, file output and HTTP server, using real processes."""

from __future__ import annotations

import asyncio
import http.client
import json
import random
import re
import select
import signal
import socket
import subprocess
import time
from collections.abc import Iterator
from contextlib import contextmanager, suppress
from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.admin.metrics import prometheus
from hbcore.admin.metrics.http_server import MetricsServer
from hbcore.admin.metrics.prometheus import Metric, Sample
from hbcore.api.schema.status import FenceDeviceStatus
from hbcore.messages import CATALOG
from tests.support.api.hbctl import HBCTL, NODE1, NODE2, ServerThread, runtime, served
from tests.support.api.metrics_status import full_status, sample_director

__all__ = ["runtime", "served"]

# Prometheus text format 0.0.4. Label values escape backslashes, double quotes and newlines.
SERIES = re.compile(
    r'([a-z_]+)(?:\{((?:[a-z_]+="(?:[^"\\\n]|\\[\\n"])*",?)*)\})? (-?[0-9]+(?:\.[0-9]+)?(?:e[+-][0-9]+)?)'
)


def parse_metrics(text: str) -> dict[str, float]:
    """Return the value of each series, asserting that the text is in valid exposition format."""
    values: dict[str, float] = {}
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
        assert series not in values, "a duplicate series fails the whole scrape"
        values[series] = float(match[3])
    return values


def test_every_part_of_the_status_is_exported() -> None:
    values = parse_metrics(prometheus.format_metrics(prometheus.build_metrics(full_status(), [sample_director()])))
    cluster_label = f'cluster="{NODE1}"'  # the cluster has the default name
    expected = {
        "hbcore_up": 1,
        "hbcore_data_timestamp_seconds": 1_700_000_000.25,
        f'hbcore_info{{{cluster_label},node="{NODE1}",software="hbcore"}}': 1,
        f"hbcore_quorum_votes{{{cluster_label}}}": 2,
        f'hbcore_datagrams_total{{class="accepted",{cluster_label}}}': 7,
        f'hbcore_alarms{{{cluster_label},severity="critical"}}': 1,
        f'hbcore_alarm{{{cluster_label},code="alarm-lost-node",severity="critical",subject="shop",'
        'text="\\"node2\\"\\\\ is | lost"}': 1,
        f'hbcore_location_override{{{cluster_label},group="shop",kind="ban",node="{NODE2}"}}': 1,
        f'hbcore_node_state{{{cluster_label},node="{NODE2}",state="offline"}}': 1,
        f'hbcore_node_state{{{cluster_label},node="{NODE2}",state="online"}}': 0,
        f'hbcore_node_network_up{{{cluster_label},node="{NODE1}"}}': 1,
        f'hbcore_fence_device_up{{agent="fence_ipmilan",{cluster_label},node="{NODE2}"}}': 0,
        f'hbcore_link_state{{{cluster_label},link="eth0",peer="{NODE2}",state="down"}}': 1,
        f'hbcore_link_heartbeat_age_seconds{{{cluster_label},link="eth0",peer="{NODE2}"}}': 4,
        f'hbcore_link_late_heartbeats{{{cluster_label},link="eth0",peer="{NODE2}"}}': 3,
        f'hbcore_ping_round_trip_seconds{{{cluster_label},ping="192.168.100.254"}}': 0.00025,
        f'hbcore_group_state{{{cluster_label},group="shop",state="started"}}': 1,
        f'hbcore_group_enabled{{{cluster_label},group="shop"}}': 1,
        f'hbcore_group_active{{{cluster_label},group="shop",node="{NODE1}"}}': 1,
        f'hbcore_resource_failures{{{cluster_label},group="shop",resource="httpd"}}': 0,
        f'hbcore_balancer_active{{{cluster_label},file="ldirectord.cf"}}': 1,
        f'hbcore_real_server_up{{{cluster_label},server="192.168.100.3:80",service="192.168.100.100:80"}}': 1,
        f'hbcore_real_server_up{{{cluster_label},server="192.168.100.4:80",service="192.168.100.100:80"}}': 0,
        f'hbcore_real_server_connections{{{cluster_label},server="192.168.100.3:80",service="192.168.100.100:80"}}': 12,
    }
    assert {series: values.get(series) for series in expected} == expected
    omitted_if_unknown = ("hbcore_node_network_up", "hbcore_fence_device_up", "hbcore_real_server_up")
    assert [sum(series.startswith(name) for series in values) for name in omitted_if_unknown] == [1, 1, 2]


@pytest.mark.parametrize("errors", [("", "timeout"), ("timeout", "")])
def test_failed_fence_device_is_not_hidden_by_another_with_the_same_agent(errors: tuple[str, str]) -> None:
    devices = [FenceDeviceStatus(node=NODE2, agent="fence_apc", checked_at=1.0, error=error) for error in errors]
    metrics = prometheus.build_metrics(replace(full_status(), fence_devices=devices), [])
    values = parse_metrics(prometheus.format_metrics(metrics))
    assert [value for series, value in values.items() if series.startswith("hbcore_fence_device_up")] == [0]


def test_metrics_and_help_texts_match_one_to_one() -> None:
    names = {metric.name for metric in prometheus.build_metrics(full_status(), [sample_director()])}
    assert {f"metric-{name}" for name in names} == {code for code in CATALOG if code.startswith("metric-")}


def test_label_values_are_escaped_and_duplicate_series_are_dropped() -> None:
    malicious = 'a"} 1\nhbcore_up 0 # \\'
    metric = Metric(
        "hbcore_alarm", [Sample({"text": malicious}, 1), Sample({"text": malicious}, 0), Sample({"text": "é" * 999}, 1)]
    )
    assert list(parse_metrics(prometheus.format_metrics([metric])).values()) == [1, 1]


def test_cluster_label_is_the_configured_name_or_independent_of_node_order() -> None:
    assert prometheus.get_cluster_label(replace(full_status(), cluster="shop")) == "shop"
    assert prometheus.get_cluster_label(replace(full_status(), nodes=full_status().nodes[::-1])) == NODE1, (
        "both nodes must use the same label"
    )


def test_metrics_are_printed_or_written_to_a_file(served: ServerThread) -> None:
    result = served.hbctl("metrics")
    assert result.returncode == 0 and result.stderr == ""
    assert parse_metrics(result.stdout)["hbcore_up"] == 1
    assert abs(parse_metrics(result.stdout)["hbcore_data_timestamp_seconds"] - time.time()) < 60
    file = served.runtime / "hbtui.prom"
    file.write_text("old")
    result = served.hbctl("metrics", "--output", str(file))
    assert (result.returncode, result.stdout, result.stderr) == (0, "", "")
    assert parse_metrics(file.read_text())["hbcore_up"] == 1 and file.stat().st_mode & 0o777 == 0o644
    assert sorted(path.name for path in served.runtime.iterdir()) == ["hbcore.sock", "hbtui.prom"]
    assert {"name": "hbcore_up", "kind": "gauge", "samples": [{"labels": {}, "value": 1}]} in json.loads(
        served.hbctl("metrics", "--json").stdout
    )
    result = served.hbctl("metrics", "--output", str(served.runtime / "none/x.prom"))
    assert result.returncode == 1 and "none" in result.stderr and "Traceback" not in result.stderr


def test_missing_daemon_is_exported_as_hbcore_up_0(runtime: Path) -> None:
    result = subprocess.run(
        [*HBCTL, "metrics", "--socket", str(runtime / "x.sock")],
        capture_output=True,
        text=True,
        timeout=60,
        check=False,
    )
    assert result.returncode == 0 and result.stderr == ""
    values = parse_metrics(result.stdout)
    assert values["hbcore_up"] == 0 and abs(values["hbcore_data_timestamp_seconds"] - time.time()) < 60


@contextmanager
def run_exporter(served: ServerThread, address: str = "127.0.0.1:0") -> Iterator[tuple[str, str]]:
    """Run `hbctl metrics --listen`, and yield its URL and its stderr up to that URL."""
    argv = [*HBCTL, "metrics", "--listen", address]
    with subprocess.Popen(argv, env=served.env, stderr=subprocess.PIPE, text=True) as process:
        assert process.stderr is not None
        stderr = ""
        try:
            while not (url := re.search(r"http://\S+", stderr)):
                stderr += process.stderr.readline() or pytest.fail(stderr)
            yield url[0], stderr
        finally:
            process.send_signal(signal.SIGINT)
            process.wait(60)


def http_request(url: str, path: str = "/metrics", method: str = "GET") -> tuple[int, str]:
    connection = http.client.HTTPConnection(url.split("/")[2], timeout=30)
    connection.request(method, path)
    response = connection.getresponse()
    return response.status, response.read().decode()


async def test_concurrent_scrapes_share_one_daemon_query() -> None:
    queries, answered = [], asyncio.Event()

    async def query() -> list[Metric]:
        queries.append(1)
        await answered.wait()
        return prometheus.build_down_metrics(1.0)

    server = MetricsServer(query)
    scrapes = [asyncio.create_task(server.get_metrics_text()) for _ in range(50)]
    await asyncio.sleep(0)  # let all scrapes start waiting
    answered.set()
    assert len(set(await asyncio.gather(*scrapes))) == len(queries) == 1


def test_exporter_serves_only_get_and_head_of_metrics(served: ServerThread) -> None:
    with run_exporter(served) as (url, stderr):
        assert stderr.count("\n") == 1, "no warning expected on loopback"
        code, text = http_request(url)
        assert code == 200 and parse_metrics(text)["hbcore_up"] == 1
        assert http_request(url, method="HEAD") == (200, "")
        assert [http_request(url, path)[0] for path in ("/metrics?x=1", "/", "/etc/passwd")] == [200, 404, 404]
        assert http_request(url, method="POST")[0] == 405


def test_idle_and_oversized_requests_do_not_block_scrapes(served: ServerThread) -> None:
    with run_exporter(served) as (url, _):
        port = int(url.split(":")[2].split("/")[0])
        idle = [socket.create_connection(("127.0.0.1", port)) for _ in range(40)]
        oversized = socket.create_connection(("127.0.0.1", port))
        oversized.sendall(b"GET /metrics HTTP/1.1\r\nX: " + b"x" * 20_000)
        assert parse_metrics(http_request(url)[1])["hbcore_up"] == 1
        assert select.select([oversized], [], [], 30)[0], "the server must close the connection"
        for sock in (*idle, oversized):
            sock.close()


def test_exporter_survives_mutated_requests(served: ServerThread) -> None:
    request = b"GET /metrics HTTP/1.1\r\nHost: x\r\n\r\n"
    rng = random.Random(1)
    with run_exporter(served) as (url, _):
        port = int(url.split(":")[2].split("/")[0])
        for at in rng.choices(range(len(request)), k=200):
            with socket.create_connection(("127.0.0.1", port), 30) as sock, suppress(OSError):
                sock.sendall(request[:at] + rng.randbytes(rng.choice((0, 1, 3, 9000))) + request[at + 1 :])
                sock.shutdown(socket.SHUT_WR)
                sock.recv(1)
        assert parse_metrics(http_request(url)[1])["hbcore_up"] == 1


def test_non_loopback_listen_address_causes_a_warning(served: ServerThread) -> None:
    with run_exporter(served, "0.0.0.0:0") as (_, stderr):
        assert "Anyone who can reach 0.0.0.0" in stderr


def test_busy_or_invalid_listen_address_is_reported(served: ServerThread) -> None:
    with socket.create_server(("127.0.0.1", 0)) as taken:
        result = served.hbctl("metrics", "--listen", f"127.0.0.1:{taken.getsockname()[1]}")
    assert result.returncode == 1 and "in use" in result.stderr
    for invalid in ("9694", "localhost:1", "127.0.0.1:99999", "[::1]"):
        result = served.hbctl("metrics", "--listen", invalid)
        assert result.returncode == 2 and "127.0.0.1:9694" in result.stderr
