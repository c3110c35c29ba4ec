"""What `hbctl config check` and a preview say about a power loss."""

from __future__ import annotations

import pytest

from hbcore.admin.check.outcomes import list_outcomes
from hbcore.config.load import parse_valid
from hbcore.model.config import ClusterConfig

WEB = "node1 10.0.0.100\n"
DB = "node1 db\n"
DRBD = "node1 drbddisk::r0\n"
FENCING = "fencing: {node1: {agent: fence_ipmilan}, node2: {agent: fence_ipmilan}}\n"
TIMED = "groups: {db: {unfenced_disk: accept}}\n"


def parse(haresources: str, ha_cf: str = "", yaml: str = "") -> ClusterConfig:
    texts = {
        "ha.cf": f"bcast eth0\nnode node1 node2\n{ha_cf}",
        "haresources": haresources,
        "hbcore.yaml": f"schema: 1\n{yaml}",
    }
    config = parse_valid({name: text.encode() for name, text in texts.items()})
    assert config is not None
    return config


@pytest.mark.parametrize(
    ("haresources", "ha_cf", "yaml", "expected"),
    [
        (WEB + DB, "", "", "timed confirm-pair"),
        (WEB + DB, "", TIMED, "timed unfenced"),
        (DB, "watchdog /dev/watchdog\n", "", "confirm-pair"),
        (DB, "", "fencing: {node2: {agent: fence_ipmilan}}", "confirm-pair"),
        (DB, "", FENCING + TIMED, "fenced"),
        (DB, "node node3\n", TIMED, "confirm"),
        (WEB + DB, "", FENCING, "timed fenced"),
        (WEB + DB, "", FENCING + "groups: {10.0.0.100: {runs_with: [db]}}", "fenced fenced"),
        (WEB + DB, "node node3\n", "groups: {10.0.0.100: {starts_after: [db]}}", "dependent confirm"),
        (DB, "node node3\nwatchdog /dev/watchdog\n", "", "timed"),
        (DB, "", "groups: {db: {failover: manual}}", "manual-confirm"),
        (DB, "", FENCING + "groups: {db: {failover: manual}}", "manual"),
        (DB, "node node3\nwatchdog /dev/watchdog\n", "groups: {db: {failover: manual}}", "manual"),
        (DB, "", "groups: {db: {failover: after 5m}}", "confirm-pair"),
        (DB, "", "groups: {db: {failover: after 5m, unfenced_disk: accept}}", "delayed"),
        (DRBD, "deadtime 30\n", "", "drbd-unfenced"),
        (DRBD, "", FENCING, "fenced"),
        (DRBD, "", "groups: {'drbddisk::r0': {stale_data: allow}}", "confirm-pair"),
        (DRBD, "", "groups: {'drbddisk::r0': {stale_data: allow, unfenced_disk: accept}}", "unfenced"),
    ],
)
def test_each_group_has_one_outcome(haresources: str, ha_cf: str, yaml: str, expected: str) -> None:
    outcomes = list_outcomes(parse(haresources, ha_cf, yaml), check_host=False)
    assert [outcome.code for outcome in outcomes] == [f"power-loss-{word}" for word in expected.split()]


def test_sample_timers_give_the_whole_wait_and_its_remedy() -> None:
    outcome, remedy = list_outcomes(parse("node2 db\n", "keepalive 2\ndeadtime 30\n", TIMED))
    assert {("node", "node2"), ("to", "node1"), ("delay", "97 s")} <= set(outcome.args)
    assert remedy.code == "deadtime-slow"


def test_change_lists_only_the_groups_that_it_affects() -> None:
    for previous in (parse(WEB), parse(WEB + DB, yaml=FENCING)):
        assert [dict(outcome.args)["group"] for outcome in list_outcomes(parse(WEB + DB), previous)] == ["db"]


def test_outcome_concerns_the_node_that_runs_the_group() -> None:
    config = parse(WEB + DB, yaml="groups: {10.0.0.100: {runs_with: [db]}}")
    outcomes = list_outcomes(config, locations={"db": "node2", "deleted": "node1"})
    assert [dict(outcome.args)["node"] for outcome in outcomes] == ["node2", "node2"]
