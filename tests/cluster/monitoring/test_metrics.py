"""The Grafana dashboard's queries on a real Prometheus that scrapes `hbctl metrics`."""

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
from tests.support.cluster.queries import HOST, until, wait_events_shared
from tests.support.paths import ROOT

pytestmark = pytest.mark.system

FILES = ROOT / "hbcore/admin/install/templates"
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


@pytest.fixture
def watched(tmp_path: Path) -> Iterator[Cluster]:
    """A cluster with a load balancer, scraped by a Prometheus on node1 that has the shipped alerting rules."""
    config = tmp_path / "ha.d"
    shutil.copytree(TEMPLATE_DIR, config)
    (config / "ldirectord.cf").write_text(BALANCER)
    with (config / "haresources").open("a") as file:
        file.write(f"{HOST['node1']} 192.168.100.101 ldirectord::ldirectord.cf\n")
    with Cluster(config=config) as c:
        c.start()
        wait_events_shared(c)
        for node, endpoint in zip(HOST, NODES, strict=True):
            start_in_background(c, node, sys.executable, "-m", "hbcore.cli.hbctl", "metrics", "--listen", endpoint)
        logs = c.directory("node1", "log")
        shutil.copy(FILES / "prometheus-rules.yml", logs)
        (logs / "prometheus.yml").write_text(CONFIG)
        options = ("--config.file=/var/log/prometheus.yml", "--storage.tsdb.path=/run/prometheus")
        start_in_background(c, "node1", "prometheus", *options, f"--web.listen-address={PROMETHEUS}")
        until(lambda: c.run("node1", *QUERY, "hbcore_up").code == 0, 20)
        yield c


def start_in_background(c: Cluster, node: str, *argv: str) -> None:
    start = f"setsid {shlex.join(argv)} </dev/null >>/var/log/{Path(argv[0]).name}.err 2>&1 &"
    assert c.run(node, "sh", "-c", start).code == 0


def query_series(c: Cluster, expression: str) -> list[tuple[set[str], float]]:
    """Run an instant query and return the label names and the value of each series."""
    result = c.run("node1", *QUERY, expression)
    assert result.code == 0, (expression, result)
    samples = re.findall(r"^(.*) => (\S+) @", result.out, re.M)
    return [(set(re.findall(r'(\w+)="', labels)), float(value)) for labels, value in samples]


@pytest.mark.slow
@pytest.mark.needs("prometheus", "promtool")
def test_every_dashboard_panel_gets_data_from_prometheus(watched: Cluster) -> None:
    """Grafana is not available as a package here, so the test substitutes `$cluster` itself."""
    watched.kill("node1", "web")  # causes a resource failure
    watched.set_ping_node(False)  # causes an alarm
    until(lambda: len(query_series(watched, f'hbcore_info{{cluster="{HOST["node1"]}"}}')) == 2, 20)
    for panel in DASHBOARD["panels"]:
        for target in panel["targets"]:
            query = target["expr"].replace("$cluster", HOST["node1"])
            series = until(lambda: query_series(watched, query), 20)  # noqa: B023
            legend_labels = set(re.findall(r"{{(\w+)}}", target.get("legendFormat", "")))
            assert all(legend_labels <= labels for labels, _ in series), panel["title"]
            if panel["type"] == "stat":
                until(lambda: query_series(watched, query)[0][1] >= 0, 20)  # noqa: B023
                silent = query_series(watched, target["expr"].replace("$cluster", "silent"))
                assert silent == [(set(), -1)], "no panel may look healthy when the cluster sends no data"
    until(lambda: query_series(watched, 'ALERTS{alertname="HbtuiAlarm"}'), 20)
