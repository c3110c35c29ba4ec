"""Situations on a real Pacemaker cluster in which hbctl once reported a false OK or success, or gave no way forward."""

from __future__ import annotations

import json
import shlex
from collections.abc import Iterator
from typing import Any

import pytest

from tests.support.cluster.pacemaker import (
    REQUIREMENTS,
    START_TIMEOUT_S,
    SampleCluster,
    run_sample_cluster,
)
from tests.support.cluster.queries import until

pytestmark = [*REQUIREMENTS, pytest.mark.slow]

WARNING = 1  # an exit code of hbctl health


@pytest.fixture(scope="module")
def cluster() -> Iterator[SampleCluster]:
    with run_sample_cluster() as started:
        yield started


@pytest.fixture
def c(cluster: SampleCluster) -> SampleCluster:
    cluster.reset()
    wait_for_health(cluster, 0)
    return cluster


def hbctl(c: SampleCluster, line: str, exit_code: int = 0) -> Any:
    result = c.lab.hbctl("node1", *shlex.split(line), "--json")
    assert result.code == exit_code, result
    return json.loads(result.out)


def wait_for_health(c: SampleCluster, exit_code: int, *texts: str) -> None:
    def is_reported() -> bool:
        result = c.lab.hbctl("node1", "health")
        return result.code == exit_code and all(text in result.out for text in texts)

    until(is_reported, START_TIMEOUT_S, 1)


def test_forecast_for_two_nodes_matches_the_failover() -> None:
    """This comes first, so that the shared cluster is not running yet."""
    with run_sample_cluster(("node1", "node2")) as c:
        c.reset()
        hbctl(c, "group move app node2")
        forecast = hbctl(c, "simulate node-loss node2")
        assert "pcmk-quorum-kept" in str(forecast)
        assert ("move", "app", "node1") in [(item["kind"], item["subject"], item["to"]) for item in forecast["effects"]]
        c.lab.power_off("node2")
        until(lambda: c.locate("web") == ["node1"], START_TIMEOUT_S, 0.5)


@pytest.mark.needs("pcs")
def test_disabled_monitor_is_a_warning_until_manage_enables_it(c: SampleCluster) -> None:
    """ClusterLabs/pcs#604."""
    c.run("""cibadmin --modify --xml-text '<op id="web-monitor" enabled="false"/>'""")
    c.settle()
    c.run("crm_resource --resource web --force-stop --force")
    wait_for_health(c, WARNING, "pcs resource manage --monitor app")
    c.run("pcs resource manage --monitor app")
    until(lambda: c.read_mon("failures/failure[@op_key='web_monitor_10000']"), START_TIMEOUT_S, 0.5)


def test_promotion_with_an_old_schema_works_after_the_advised_upgrade(c: SampleCluster) -> None:
    c.run("""cibadmin --modify --xml-text '<op id="db-monitor-promoted" role="Master"/>'""")
    c.run("""cibadmin --modify --xml-text '<cib validate-with="pacemaker-3.0"/>'""")
    if c.run("crm_mon --version").startswith("Pacemaker 2."):  # in Pacemaker 3, crm_resource needs no upgrade
        refusal, advice = str(hbctl(c, "group promote data node2", 1)), "cibadmin --upgrade --force"
        assert "pcmk-old-schema" in refusal and advice in refusal
        c.run(advice)
    hbctl(c, "group promote data node2")
    assert c.locate("db", "Promoted") == ["node2"]
