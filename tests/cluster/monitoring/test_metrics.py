"""What other monitoring is told of real nodes: by metrics and a check, and through a real Prometheus."""

from __future__ import annotations

import json
import re
import shlex
import shutil
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from hbcore.lab.lab import TEMPLATE_DIR
from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import HOST, group_status, until, wait_events_shared
from tests.support.paths import ROOT

pytestmark = pytest.mark.system

HERE = re.compile(r"^hbcore_group_here\{.*\} ([01])\.0$", re.M)
FILES = ROOT / "hbcore/cli/files"
DASHBOARD = json.loads((FILES / "grafana-dashboard.json").read_text())
NODES = ("192.168.100.1:9694", "192.168.100.2:9694")
PROMETHEUS = "127.0.0.1:9090"
QUERY = ("promtool", "query", "instant", f"http://{PROMETHEUS}")
CONFIG = f"""global: {{scrape_interval: 1s, evaluation_interval: 1s}}
rule_files: [prometheus-rules.yml]
scrape_configs: [{{job_name: node, static_configs: [{{targets: {json.dumps(NODES)}}}]}}]
"""
BALANCER = """virtual=192.168.100.101:80
    real=10.9.0.1:80 gate
    checktype=on
"""


def test_metrics_and_check_follow_a_takeover() -> None:
    with Cluster() as c:
        c.start()
        c.wait_served(by="node1")
        for node, here in (("node1", "1"), ("node2", "0")):
            until(lambda: HERE.findall(c.hbctl(node, "metrics").out) == [here], 30, 0.5)  # noqa: B023
        until(lambda: c.hbctl("node2", "health").code == 0, 30, 0.5)

        c.power_off("node1")
        c.wait_served(by="node2")
        until(lambda: group_status(c, "node2")["state"] == "started")
        check = c.hbctl("node2", "health")
        assert check.code == 1 and "node1.xiaofei.com is lost" in check.out.partition(" | ")[0], check
        now = c.hbctl("node2", "metrics").out
        assert HERE.findall(now) == ["1"]
        assert re.search(r'^hbcore_alarm\{about="node1\.xiaofei\.com".*severity="critical".*\} 1\.0$', now, re.M), now

        assert c.hbctl("node2", "stop", "--force").code == 0
        gone = c.hbctl("node2", "metrics")
        assert gone.code == 0 and "\nhbcore_up 0.0\n" in gone.out and "hbcore_group" not in gone.out


@pytest.fixture
def watched(tmp_path: Path) -> Iterator[Cluster]:
    """A cluster with a load balancer, and on node1 a Prometheus that reads both nodes and has our alerting rules."""
    config = tmp_path / "ha.d"
    shutil.copytree(TEMPLATE_DIR, config)
    (config / "ldirectord.cf").write_text(BALANCER)
    with (config / "haresources").open("a") as file:
        file.write(f"{HOST['node1']} 192.168.100.101 ldirectord::ldirectord.cf\n")
    with Cluster(config=config) as c:
        c.start()
        wait_events_shared(c)
        for node, place in zip(HOST, NODES, strict=True):
            background(c, node, sys.executable, "-m", "hbcore.cli.hbctl", "metrics", "--listen", place)
        logs = c.directory("node1", "log")
        shutil.copy(FILES / "prometheus-rules.yml", logs)
        (logs / "prometheus.yml").write_text(CONFIG)
        options = ("--config.file=/var/log/prometheus.yml", "--storage.tsdb.path=/run/prometheus")
        background(c, "node1", "prometheus", *options, f"--web.listen-address={PROMETHEUS}")
        until(lambda: c.run("node1", *QUERY, "hbcore_up").code == 0, 20)
        yield c


def background(c: Cluster, node: str, *argv: str) -> None:
    start = f"setsid {shlex.join(argv)} </dev/null >>/var/log/{Path(argv[0]).name}.err 2>&1 &"
    assert c.run(node, "sh", "-c", start).code == 0


def series(c: Cluster, expression: str) -> list[tuple[set[str], float]]:
    """What Prometheus answers now: of each series the names of its labels, and its value."""
    done = c.run("node1", *QUERY, expression)
    assert done.code == 0, (expression, done)
    found = re.findall(r"^(.*) => (\S+) @", done.out, re.M)
    return [(set(re.findall(r'(\w+)="', labels)), float(value)) for labels, value in found]


@pytest.mark.slow
@pytest.mark.needs("prometheus", "promtool")
def test_each_panel_of_the_dashboard_has_data_from_a_real_prometheus(watched: Cluster) -> None:
    """Grafana itself is in no registry that we may use: its part here is to write the cluster's name for $cluster."""
    watched.kill("node1", "web")  # a failure
    watched.set_ping_node(False)  # an alarm
    until(lambda: len(series(watched, f'hbcore_info{{cluster="{HOST["node1"]}"}}')) == 2, 20)
    for panel in DASHBOARD["panels"]:
        for target in panel["targets"]:
            asked = target["expr"].replace("$cluster", HOST["node1"])
            found = until(lambda: series(watched, asked), 20)  # noqa: B023
            shown = set(re.findall(r"{{(\w+)}}", target.get("legendFormat", "")))
            assert all(shown <= labels for labels, _ in found), panel["title"]
            if panel["type"] == "stat":
                until(lambda: series(watched, asked)[0][1] >= 0, 20)  # noqa: B023
                silent = series(watched, target["expr"].replace("$cluster", "silent"))
                assert silent == [(set(), -1)], "of a silent cluster no panel may look well"
    until(lambda: series(watched, 'ALERTS{alertname="HbtuiAlarm"}'), 20)
