"""Situations on a real Pacemaker cluster in which hbctl once reported a false OK or success, or gave no way forward."""

from __future__ import annotations

import json
import shlex
from collections.abc import Iterator
from typing import Any

import pytest

from tests.support.cluster.pacemaker import (
    PRIMITIVE,
    REQUIREMENTS,
    START_TIMEOUT_S,
    SampleCluster,
    run_sample_cluster,
    status,
)
from tests.support.cluster.queries import until

pytestmark = [*REQUIREMENTS, pytest.mark.slow]

WARNING, CRITICAL = 1, 2  # exit codes of hbctl health
# As written by DRBD's crm-fence-peer.9.sh.
DRBD_FENCE = """<rsc_location id="drbd-fence" rsc="data"><rule id="rule" role="Promoted" score="-INFINITY">
  <expression id="not-here" attribute="#uname" operation="ne" value="node1"/></rule></rsc_location>"""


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


def read_group(c: SampleCluster, name: str) -> dict[str, Any]:
    return next(group for group in status(c.lab)["groups"] if group["name"] == name)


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


def test_clone_without_a_primary_is_critical_and_names_the_constraint(c: SampleCluster) -> None:
    hbctl(c, "constraint add app runs-with data")
    c.add_constraint(DRBD_FENCE)
    hbctl(c, "standby node1", 1)
    assert not c.locate("db", "Promoted") and not c.locate("web")
    wait_for_health(c, CRITICAL, "drbd-fence")
    assert [reason["code"] for reason in read_group(c, "app")["reasons"]] == ["pcmk-why-needs-primary"]


def test_stopped_instances_are_listed_with_their_reasons(c: SampleCluster) -> None:
    c.add_constraint(DRBD_FENCE.replace(' role="Promoted"', ""))
    c.settle()
    assert c.locate("db") == ["node1"]
    wait_for_health(c, WARNING, "1 of 3")
    stopped = {item["name"]: item["reasons"] for item in read_group(c, "data")["resources"] if not item["node"]}
    assert list(stopped) == ["db@node2", "db@node3"] and all("drbd-fence" in why[0]["text"] for why in stopped.values())


def test_group_follows_a_switchover(c: SampleCluster) -> None:
    hbctl(c, "group edit app --runs-with data --starts-after data")
    assert c.read_cib("rsc_order[@first='data'][@first-action='promote']")
    hbctl(c, "group promote data node2")
    assert c.locate("web") == c.locate("db", "Promoted") == ["node2"]
    assert c.read_last_call("disk", "node2")[1] > c.read_last_call("db", "node2")[1], "started after the promotion"


def test_promotion_on_a_banned_node_is_refused_and_leaves_nothing(c: SampleCluster) -> None:
    c.add_constraint(DRBD_FENCE)
    assert "pcmk-would-not-promote" in str(hbctl(c, "group promote data node2", 1))
    c.run("cibadmin --delete --xpath //rsc_location")
    c.settle()
    assert not c.read_cib("rsc_location") and c.locate("db", "Promoted") == ["node1"]


@pytest.mark.needs("pcs")
def test_disabled_monitor_is_a_warning_until_manage_enables_it(c: SampleCluster) -> None:
    """ClusterLabs/pcs#604."""
    c.run("""cibadmin --modify --xml-text '<op id="web-monitor" enabled="false"/>'""")
    c.settle()
    c.run("crm_resource --resource web --force-stop --force")
    wait_for_health(c, WARNING, "pcs resource manage --monitor app")
    c.run("pcs resource manage --monitor app")
    until(lambda: c.read_mon("failures/failure[@op_key='web_monitor_10000']"), START_TIMEOUT_S, 0.5)


def test_manage_ends_maintenance_and_online_ends_a_standby_until_reboot(c: SampleCluster) -> None:
    """ClusterLabs/pcs#234 and crmsh#893."""
    c.run("crm_resource --resource app --meta --set-parameter maintenance --parameter-value true")
    hbctl(c, "maintenance off --group app")
    assert not c.read_mon("resources//resource[@managed='false']")
    c.run("crm_attribute --node node2 --lifetime reboot --name standby --update on")
    until(lambda: "node2" not in c.locate("db"), START_TIMEOUT_S, 0.5)
    hbctl(c, "online node2")
    assert not c.read_mon("nodes/node[@standby='true']") and "node2" in c.locate("db")


def test_resource_that_is_alone_in_a_set_is_deleted(c: SampleCluster) -> None:
    """A variant of ClusterLabs/crmsh#140."""
    c.run(f"cibadmin --create --scope resources --xml-text '{PRIMITIVE.format('x', 'Dummy', '')}'")
    sets = "".join(f'<resource_set id="{n}-set"><resource_ref id="{n}"/></resource_set>' for n in ("x", "data", "app"))
    c.add_constraint(f'<rsc_order id="sets">{sets}</rsc_order>')
    c.settle()
    hbctl(c, "group remove x --yes")
    assert [item.get("id") for item in c.read_cib("resource_ref")] == ["data", "app"] and not c.locate("x")
    assert c.locate("web") and c.locate("db", "Promoted")


def test_start_overrides_duplicate_target_roles(c: SampleCluster) -> None:
    """ClusterLabs/crmsh#720."""
    stop = '<meta_attributes id="m{0}"><nvpair id="p{0}" name="target-role" value="Stopped"/></meta_attributes>'
    c.run(f"cibadmin --modify --xml-text '<group id=\"app\">{stop.format(1)}{stop.format(2)}</group>'")
    c.settle()
    assert not c.locate("web")
    hbctl(c, "group start app")
    assert c.locate("web")


def test_promotion_with_an_old_schema_works_after_the_advised_upgrade(c: SampleCluster) -> None:
    c.run("""cibadmin --modify --xml-text '<op id="db-monitor-promoted" role="Master"/>'""")
    c.run("""cibadmin --modify --xml-text '<cib validate-with="pacemaker-3.0"/>'""")
    if c.run("crm_mon --version").startswith("Pacemaker 2."):  # in Pacemaker 3, crm_resource needs no upgrade
        refusal, advice = str(hbctl(c, "group promote data node2", 1)), "cibadmin --upgrade --force"
        assert "pcmk-old-schema" in refusal and advice in refusal
        c.run(advice)
    hbctl(c, "group promote data node2")
    assert c.locate("db", "Promoted") == ["node2"]
