"""A server that has missed a change or an override catches up before it starts anything.

See docs/design/configuration.md#outdated-nodes.
"""

from __future__ import annotations

import fcntl
import os
import time
from concurrent.futures import ThreadPoolExecutor

import pytest

from hbcore.host.storage import node_state
from hbcore.host.storage.config_versions import VersionStore
from tests.support.cluster.database import MANUAL_FAILBACK, PAIR, PAIR_WITH_WITNESS, THREE_NODES, DatabaseCluster
from tests.support.cluster.harness import VIP
from tests.support.cluster.ledger import SERVICE_SCRIPT
from tests.support.cluster.queries import alarms, start_hbcored, stop_hbcored, until, write_file

pytestmark = pytest.mark.slow

YAML = f"profile: vm\n{MANUAL_FAILBACK}"
BLOCK_TUNNEL = (
    "add table inet fault; add chain inet fault input { type filter hook input priority 0; }; "
    "add rule inet fault input tcp dport 694 drop; add rule inet fault input tcp sport 694 drop"
)


def run(c: DatabaseCluster, node: str, command: str) -> None:
    result = c.hbctl(node, *command.split(), "--yes")
    assert result.code == 0, result


def start_on_node1(c: DatabaseCluster) -> None:
    c.start()
    c.wait_serving("node1")
    until(lambda: not any(node["unreachable"] for node in c.status("node1")["nodes"]), 60)


def install_app(c: DatabaseCluster, *nodes: str) -> None:
    for node in nodes:
        write_file(c.directory(node, "config") / "resource.d/app", SERVICE_SCRIPT, 0o755)


def test_standby_without_a_new_agent_prevents_no_reload_change_or_failover() -> None:
    with DatabaseCluster(THREE_NODES, yaml=YAML) as c:
        install_app(c, "node1", "node2")
        start_on_node1(c)
        stop_hbcored(c, "node3")
        run(c, "node1", f"resource add {VIP} app")
        start_hbcored(c, "node3")
        until(lambda: "why-script-missing-here" in alarms(c, "node3"), 60)
        run(c, "node1", "resource edit db --restarts 2")
        assert c.hbctl("node3", "system", "reload").code == 0
        path = c.directory("node3", "config") / "haresources"
        write_file(path, path.read_text() + "# edited\n")
        assert c.hbctl("node3", "system", "reload").code == 0
        (c.directory("node1", "config") / "resource.d/app").unlink()
        assert c.hbctl("node1", "system", "reload").code == 1
        c.power_off("node1")
        c.wait_serving("node2")
        assert c.starts() == ["node1", "node2"]


def test_standby_without_a_new_agent_uses_the_fence_devices_of_that_version() -> None:
    with DatabaseCluster(PAIR, fencing=False, yaml=YAML) as c:
        install_app(c, "node1")
        start_on_node1(c)
        stop_hbcored(c, "node2")
        devices = "fencing:\n  node1: {agent: fence_lab}\n  node2: {agent: fence_lab}\n"
        for name, text in (("haresources", "node1 192.168.100.101/24 app\n"), ("hbcore.yaml", devices)):
            path = c.directory("node1", "config") / name
            write_file(path, path.read_text() + text)
        run(c, "node1", "config apply")
        start_hbcored(c, "node2")
        until(lambda: "why-script-missing-here" in alarms(c, "node2"), 60)
        c.configure("node1", "boot-seconds", 600)
        c.freeze("node1", whole_node=True)
        c.wait_serving("node2")
        assert (c.fence_count(), c.starts()) == (1, ["node1", "node2"])


def test_lost_version_prevents_a_takeover_until_the_operator_gives_it_up() -> None:
    with DatabaseCluster(PAIR_WITH_WITNESS, yaml=YAML) as c:
        start_on_node1(c)
        stop_hbcored(c, "node2")
        run(c, "node1", "resource edit db --restarts 2")
        c.configure("node1", "boot-seconds", 600)
        c.power_off("node1")
        start_hbcored(c, "node2")
        until(lambda: "alarm-config-lost" in alarms(c, "node2"), 60)
        assert c.sole_writer() is None
        run(c, "node2", "config apply --local --force --others-stopped")
        c.wait_serving("node2")
        until(lambda: VersionStore(c.directory("node3", "config")).read_committed().number == 3, 60)


def test_survivor_commits_its_prepared_copy_if_the_committer_is_lost() -> None:
    with DatabaseCluster(PAIR, yaml=YAML) as c, ThreadPoolExecutor(1) as pool:
        start_on_node1(c)
        c.configure("node1", "boot-seconds", 600)
        c.configure("node2", "fsync-ms", 1500)  # leaves time to hold back the commit on node1
        store = VersionStore(c.directory("node2", "config"))
        pool.submit(c.hbctl, "node1", "resource", "edit", "db", "--restarts", "2", "--yes")
        until(lambda: store.read_prepared(2), 60)
        lock = os.open(c.directory("node1", "config") / ".versions", os.O_RDONLY)
        try:
            fcntl.flock(lock, fcntl.LOCK_EX)
            c.configure("node2", "fsync-ms", 0)
            time.sleep(5)  # for node2's reply
            c.run("node2", "nft", BLOCK_TUNNEL)
        finally:
            os.close(lock)
        until(lambda: node_state.peek(c.directory("node2", "state")).newest_version.number == 2, 60)
        c.power_off("node1")
        c.wait_serving("node2")
        assert "--restarts" in store.read_committed().command and not store.read_prepared(2)


def test_witness_that_cannot_fetch_a_version_still_votes_for_a_failover() -> None:
    with DatabaseCluster(PAIR_WITH_WITNESS, yaml=YAML) as c:
        start_on_node1(c)
        stop_hbcored(c, "node3")
        run(c, "node1", "resource edit db --restarts 2")
        c.run("node3", "nft", BLOCK_TUNNEL)
        start_hbcored(c, "node3")
        until(lambda: "alarm-config-outdated" in alarms(c, "node3"), 60)
        until(lambda: c.status("node2")["groups"][0]["failover_blocker"] is None, 60)
        c.configure("node1", "boot-seconds", 600)
        c.power_off("node1")
        c.wait_serving("node2")
        assert VersionStore(c.directory("node3", "config")).read_committed().number == 1


def test_edits_do_not_postpone_a_failback() -> None:
    with DatabaseCluster(PAIR, yaml=YAML) as c:
        start_on_node1(c)
        assert c.hbctl("node1", "group", "edit", VIP, "--failback", "after 30s", "--yes").code == 0
        stop_hbcored(c, "node1")
        c.wait_serving("node2")
        start_hbcored(c, "node1")
        path = c.directory("node2", "config") / "haresources"
        for _ in range(12):
            time.sleep(5)
            if c.starts()[-1] == "node1":
                break
            write_file(path, path.read_text() + "# edited\n")
            run(c, "node2", "config apply --local")
        assert c.starts() == ["node1", "node2", "node1"]
