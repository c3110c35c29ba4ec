"""The real servers of a load balancer are changed on one node, and counted alike by both.

The kernel of the lab may have no IPVS: the servers are checked without it. Must not know how files travel.
"""

from __future__ import annotations

import json
from collections.abc import Iterator

import pytest

from hbcore.lab.lab import TEMPLATE_DIR
from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import HOST, until, wait_events_shared
from tests.support.cluster.tutorial_setups import copy_with_strong_key
from tests.support.tui.tmux import NARROW, Tmux

pytestmark = pytest.mark.system

ONE, TWO = "10.9.0.1:80", "10.9.0.2:80"
FILE = f"""virtual=192.168.100.101:80
    real={ONE} gate 5
    real={TWO} gate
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


def states(pair: Cluster) -> dict[str, dict[str, str]]:
    """Of the servers, by node."""
    found = json.loads(pair.hbctl("node2", "lvs", "status", "--json").out or "[]")
    return {
        one["node"]: {server["place"]: server["state"] for service in one["services"] for server in service["servers"]}
        for one in found
    }


def both(pair: Cluster, one: str, two: str) -> None:
    """Returns when both nodes have them so."""
    until(lambda: states(pair) == {node: {ONE: one, TWO: two} for node in HOST.values()}, 30)


def test_a_server_is_drained_and_comes_back_on_both_nodes(pair: Cluster) -> None:
    both(pair, "up", "up")
    done = pair.hbctl("node1", "lvs", "drain", "10.9.0.1")
    assert done.code == 0 and f"real={ONE} gate 0  # drained, weight 5 before" in done.out, done
    assert states(pair) == {node: {ONE: "drained", TWO: "up"} for node in HOST.values()}, "applied before hbctl exits"
    told = [line for line in pair.hbctl("node1", "metrics").out.splitlines() if line.startswith("hbcore_real_server")]
    told = [line.partition("server=")[2] for line in told if ONE in line]
    place = f'"{ONE}",service="192.168.100.101:80"}}'
    assert told == [f"{place} 1.0", f"{place} 0.0"], "it passes its checks, and has no weight"
    assert pair.hbctl("node2", "lvs", "restore", "10.9.0.1").code == 0
    both(pair, "up", "up")
    assert {(pair.directory(node, "config") / "ldirectord.cf").read_text() for node in ("node1", "node2")} == {FILE}
    done = pair.hbctl("node2", "lvs", "drain", "10.9.0.7")
    assert done.code == 1 and "it has 10.9.0.1, 10.9.0.2" in done.err, done


@pytest.mark.needs("tmux")
def test_the_window_does_the_same_by_keys(pair: Cluster) -> None:
    both(pair, "up", "up")
    with Tmux([pair.socket("node1")], NARROW) as tmux:
        tmux.until(lambda screen: "live" in screen)
        tmux.press_until("b", lambda screen: ONE in screen and TWO in screen)
        tmux.press_until("d", lambda screen: "drained, weight 5 before" in screen)
        tmux.press("y")
        both(pair, "drained", "up")
        tmux.close_dialog()
        tmux.until(lambda screen: any(ONE in line and " drained " in line for line in screen.splitlines()))
        tmux.press_until("d", lambda screen: f"Put {ONE} back" in screen and "y Apply" in screen)
        tmux.press("y")
        both(pair, "up", "up")
        tmux.close_dialog()
        tmux.press_until("a", lambda screen: "address of the new server" in screen)
        tmux.press("C-u", *"10.9.0.3", "Enter")  # a repeated "a" may have reached the field
        tmux.shows("+    real=10.9.0.3:80 gate")


def test_a_process_that_stands_still_is_replaced(pair: Cluster) -> None:
    """Else the node could not balance when the other one dies."""
    both(pair, "up", "up")
    process = ("pgrep", "-o", "-f", "hbcore.lvs")
    old = pair.run("node2", *process).out.strip()
    assert pair.run("node2", "kill", "-STOP", old).code == 0
    until(lambda: pair.run("node2", *process).out.strip() not in (old, ""), 60)
    both(pair, "up", "up")
