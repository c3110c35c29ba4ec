"""Promotion of stale data on real DRBD, and the recovery from the split brain that follows."""

from __future__ import annotations

import json
import time
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pytest

from hbcore.api.analysis.health import evaluate_health
from tests.support.cluster.drbd import GROUP, PROGRAMS, RESOURCE, DrbdCluster, DrbdSetup
from tests.support.cluster.guest_pair import NODES
from tests.support.cluster.queries import until
from tests.support.cluster.tutorial_setups import MOUNT_POINT

TIMEOUT_S, POLL_S = 120, 0.5
OBSERVE_S = 5  # longer than a takeover or DRBD's connect-int
FILE = f"{MOUNT_POINT}/written-by"

pytestmark = [pytest.mark.slow, pytest.mark.needs(*PROGRAMS), pytest.mark.timeout(900)]


@pytest.fixture
def c(tmp_path: Path) -> Iterator[DrbdCluster]:
    with DrbdCluster(tmp_path, DrbdSetup(database=False, group_options="failback: manual")) as cluster:
        cluster.wait_served("node1", TIMEOUT_S)
        yield cluster


def wait(condition: Callable[[], object]) -> None:
    until(condition, TIMEOUT_S, POLL_S)


def run_json(c: DrbdCluster, node: str, *words: str) -> tuple[int, dict[str, Any]]:
    result = c.hbctl(node, *words, "--json")
    return result.code, json.loads(result.out)


def find_error(c: DrbdCluster, node: str, *words: str) -> str:
    code, output = run_json(c, node, *words)
    assert code == 1, output
    return str((output.get("error") or output["plan"]["refusal"])["code"])


def write_file(c: DrbdCluster, node: str, text: str) -> None:
    assert c.run(node, f"printf {text} >{FILE} && sync && echo done").strip() == "done"


def boot_stale_node_alone(c: DrbdCluster, current: str, stale: str) -> None:
    c.power_off(stale)
    wait(lambda: c.volume(current).disks == "UpToDate/Outdated" and not c.volume(current).suspended)
    write_file(c, current, "old-primary")
    c.power_off(current)
    c.power_on(stale)
    wait(lambda: "why-replica-unverified" in {reason.code for reason in c.status(stale).groups[0].reasons})
    # The end of initdead would invalidate an open preview.
    wait(lambda: any(node.name == current and node.contact == "lost" for node in c.status(stale).nodes))


def let_old_primary_return(c: DrbdCluster, old: str, promoted: str) -> None:
    c.wait_served(promoted, TIMEOUT_S)
    assert c.read(promoted, FILE) != "old-primary"
    write_file(c, promoted, "promoted")
    role_changes = c.count_role_changes()
    c.power_on(old)
    wait(lambda: all(any(replica.split_brain for replica in c.status(node).replicas) for node in NODES))
    time.sleep(OBSERVE_S)
    assert [evaluate_health(c.status(node)).state for node in NODES] == ["critical", "critical"]
    assert not any(c.volume(node).connection.startswith(("Connected", "Sync")) for node in NODES)
    assert c.read(promoted, FILE) == "promoted" and c.count_role_changes() == role_changes


def assert_both_copies_have(c: DrbdCluster, text: str) -> None:
    c.wait_in_sync(TIMEOUT_S)
    wait(lambda: all(evaluate_health(c.status(node)).state == "ok" for node in NODES))
    for node in NODES:
        assert c.hbctl(node, "group", "move", GROUP, node, "--yes").code == 0
        assert c.read(node, FILE) == text


def test_hbctl_promotes_the_stale_node_and_discards_the_old_primary(c: DrbdCluster) -> None:
    boot_stale_node_alone(c, "node1", "node2")
    assert find_error(c, "node2", "group", "start", GROUP) == "start-no-replica"
    assert find_error(c, "node2", "drbd", "promote", GROUP) == "consent-required"
    code, cleanup = run_json(c, "node2", "group", "cleanup", GROUP)
    assert (code, cleanup["result"]["messages"][0]["code"]) == (1, "why-replica-unverified")
    assert find_error(c, "node2", "drbd", "recover", GROUP, "--discard", "node1", "--yes") == "recover-unreachable"
    time.sleep(OBSERVE_S)
    assert c.volume("node2").roles == "Secondary/Unknown"

    promotion = c.hbctl("node2", "drbd", "promote", GROUP, "--yes", "--reason", "node1 is gone")
    assert promotion.code == 0, promotion
    let_old_primary_return(c, "node1", "node2")

    _, comparison = run_json(c, "node1", "drbd", "recover", GROUP)
    assert (comparison["diverged"], list(comparison["commands"])) == ([RESOURCE], list(NODES))
    assert [copy["runs_group"] for copy in comparison["copies"]] == [False, True]
    assert all(copy["resources"][0]["changed_bytes"] for copy in comparison["copies"])
    recover = ("drbd", "recover", GROUP, "--discard")
    _, preview = run_json(c, "node2", *recover, "node1", "--dry-run")
    assert (preview["discarded"]["node"], preview["kept"]["node"]) == NODES
    assert find_error(c, "node1", *recover, "node2", "--yes") == "recover-runs-group"
    assert find_error(c, "node2", *recover, "node1") == "consent-required"

    # After a failed attempt, an ordinary connection must not discard anything.
    c.set_replication_link(up=False)
    assert find_error(c, "node2", *recover, "node1", "--yes") == "recover-no-connection"
    assert c.volume("node1").connection == "StandAlone"
    c.set_replication_link(up=True)
    c.run("node1", f"drbdadm connect {RESOURCE}")
    wait(lambda: "StandAlone" in {c.volume(node).connection for node in NODES})

    recovery = c.hbctl("node2", *recover, "node1", "--yes", "--reason", "node2 has the orders")
    assert recovery.code == 0, recovery
    events = map(json.loads, c.hbctl("node2", "events", "--json").out.splitlines())
    actors = {event["code"]: event["actor"] for event in events}
    for event, reason in (("asked-drbd-promote", "node1 is gone"), ("split-brain-resolved", "node2 has the orders")):
        assert (actors[event]["name"], actors[event]["reason"]) == ("root", reason)
    assert_both_copies_have(c, "promoted")
    assert find_error(c, "node1", *recover, "node1", "--yes") == "recover-no-split-brain"
