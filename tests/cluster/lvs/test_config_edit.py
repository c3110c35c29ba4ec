"""Real servers are changed on one node, with hbctl or the TUI, and both nodes must then report the same states.

The lab's kernel may lack IPVS; the health checks run without it.
"""

from __future__ import annotations

import json
import time
from collections.abc import Iterator

import pytest

from hbcore.lab.lab import TEMPLATE_DIR
from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import HOST, find_undo_id, until, wait_events_shared
from tests.support.cluster.tutorial_setups import copy_with_strong_key
from tests.support.tui.tmux import NARROW, Tmux, has_dialog

pytestmark = pytest.mark.system

SERVER1, SERVER2 = "10.9.0.1:80", "10.9.0.2:80"
FILE = f"""virtual=192.168.100.101:80
    real={SERVER1} gate 5
    real={SERVER2} gate
    checktype=on
"""


@pytest.fixture(scope="module")
def pair(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    config = copy_with_strong_key(tmp_path_factory.mktemp("balanced"), TEMPLATE_DIR)
    (config / "ldirectord.cf").write_text(FILE)
    with (config / "haresources").open("a") as file:
        file.write(f"{HOST['node1']} 192.168.100.101 ldirectord::ldirectord.cf\n")
    with Cluster(config=config) as cluster:
        cluster.start()
        wait_events_shared(cluster)
        yield cluster


def server_states(pair: Cluster) -> dict[str, dict[str, str]]:
    """Return each real server's state, by node and server address. Nothing is returned while node2 reloads."""
    result = pair.hbctl("node2", "lb", "status", "--json")
    directors = json.loads(result.out) if result.code == 0 else []
    return {
        director["node"]: {
            server["endpoint"]: server["state"] for service in director["services"] for server in service["servers"]
        }
        for director in directors
    }


def wait_states(pair: Cluster, state1: str, state2: str) -> None:
    """Wait until both nodes report these states for the two real servers."""
    until(lambda: server_states(pair) == {node: {SERVER1: state1, SERVER2: state2} for node in HOST.values()}, 30)


def test_drain_and_restore_apply_on_both_nodes(pair: Cluster) -> None:
    wait_states(pair, "up", "up")
    result = pair.hbctl("node1", "lb", "drain", "10.9.0.1")
    assert result.code == 0 and f"real={SERVER1} gate 0  # drained, weight was 5" in result.out, result
    assert server_states(pair) == {node: {SERVER1: "drained", SERVER2: "up"} for node in HOST.values()}, (
        "applied before hbctl exits"
    )
    metrics = [
        line for line in pair.hbctl("node1", "metrics").out.splitlines() if line.startswith("hbcore_real_server")
    ]
    metrics = [line.partition("server=")[2] for line in metrics if SERVER1 in line]
    labels = f'"{SERVER1}",service="192.168.100.101:80"}}'
    assert metrics == [f"{labels} 1.0", f"{labels} 0.0"], "a drained server must be healthy and have weight 0"
    assert pair.hbctl("node2", "lb", "restore", "10.9.0.1").code == 0
    wait_states(pair, "up", "up")
    assert {(pair.directory(node, "config") / "ldirectord.cf").read_text() for node in ("node1", "node2")} == {FILE}
    result = pair.hbctl("node2", "lb", "drain", "10.9.0.7")
    assert result.code == 1 and "available: 10.9.0.1, 10.9.0.2" in result.err, result


@pytest.mark.slow
def test_manual_edit_applies_only_once_it_is_committed(pair: Cluster) -> None:
    wait_states(pair, "up", "up")
    (pair.directory("node1", "config") / "ldirectord.cf").write_text(FILE.replace("gate 5", "gate 0"))
    time.sleep(3)  # longer than the load balancer takes to reread a file
    assert server_states(pair)[HOST["node1"]][SERVER1] == "up"
    applied = pair.hbctl("node1", "config", "apply", "--yes")
    assert applied.code == 0, applied
    wait_states(pair, "drained", "up")
    assert pair.hbctl("node1", "undo", find_undo_id(applied.out), "--yes").code == 0


@pytest.mark.slow
@pytest.mark.needs("tmux")
def test_tui_drains_restores_and_adds_real_servers(pair: Cluster) -> None:
    wait_states(pair, "up", "up")
    with Tmux([pair.socket("node1")], NARROW) as tmux:
        tmux.shows("Balancer")
        tmux.press_until("7", lambda screen: SERVER1 in screen and SERVER2 in screen)
        tmux.open_plan(SERVER1, "d", f"Drain {SERVER1} in")
        tmux.confirm()
        wait_states(pair, "drained", "up")
        tmux.shows("d Restore")
        tmux.open_plan(SERVER1, "d", f"Restore {SERVER1} in")
        tmux.confirm()
        wait_states(pair, "up", "up")
        tmux.press_until("a", has_dialog)
        tmux.press("C-u", *"10.9.0.3", "C-r")  # a repeated "a" may have reached the field
        tmux.shows("$ hbctl lb add 10.9.0.3 --service 192.168.100.101:80", "ldirectord.cf +1 -0")


@pytest.mark.slow
def test_hung_load_balancer_process_is_replaced(pair: Cluster) -> None:
    """Otherwise the node could not balance after a failover."""
    wait_states(pair, "up", "up")
    process = ("pgrep", "-o", "-f", "hbcore.lvs")
    old = pair.run("node2", *process).out.strip()
    assert pair.run("node2", "kill", "-STOP", old).code == 0
    until(lambda: pair.run("node2", *process).out.strip() not in (old, ""), 60)
    wait_states(pair, "up", "up")
