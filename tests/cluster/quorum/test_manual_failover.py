"""`failover: manual` through shutdowns and blackouts, with real daemons and fencing, judged by a write ledger."""

from __future__ import annotations

import time
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from tests.support.cluster.database import (
    LONGEST_TAKEOVER_S,
    PAIR,
    PAIR_WITH_WITNESS,
    THREE_NODES,
    DatabaseCluster,
    Topology,
)
from tests.support.cluster.harness import VIP
from tests.support.cluster.queries import alarms, name_first_home, stop_hbcored, until

BOOT_INTERVAL_S = 3  # enough for the first two nodes to hold an election


@contextmanager
def start_on_node2(topology: Topology) -> Iterator[DatabaseCluster]:
    """Yield a cluster whose database has moved from its preferred node to node2."""
    with DatabaseCluster(topology, yaml=f"groups:\n  {VIP}: {{failover: manual, failback: manual}}\n") as c:
        for node in c.nodes:
            c.configure(node, "boot-seconds", 0)
        c.start()
        name_first_home(c, "node1")
        c.wait_serving("node1")
        c.wait_healthy()
        for command in ("standby", "online"):
            result = c.hbctl("node1", command, "node1", "--yes")
            assert result.code == 0, result
        c.wait_serving("node2")
        yield c


def black_out(c: DatabaseCluster, boot_order: tuple[str, ...]) -> None:
    for node in sorted(c.nodes, key=lambda node: node == "node2"):  # no node may witness the loss of the owner
        c.power_off(node)
    for node in boot_order:
        c.power_on(node)
        time.sleep(BOOT_INTERVAL_S)


@pytest.mark.system
def test_database_waits_for_its_owner_that_boots_last() -> None:
    with start_on_node2(PAIR_WITH_WITNESS) as c:
        black_out(c, ("node1", "node3", "node2"))
        until(c.sole_writer, 90)
        assert c.starts() == ["node1", "node2", "node2"]


@pytest.mark.slow
@pytest.mark.parametrize(
    ("topology", "clean", "stop_order"),
    [
        pytest.param(PAIR, ("node1", "node2"), ("node2", "node1"), id="pair, owner shuts down first"),
        pytest.param(PAIR, ("node1",), ("node1", "node2"), id="pair, owner loses power last"),
        pytest.param(PAIR_WITH_WITNESS, ("node2",), ("node2", "node1", "node3"), id="witness, only owner shuts down"),
        pytest.param(
            PAIR_WITH_WITNESS, ("node1", "node2", "node3"), ("node2", "node1", "node3"), id="witness, all shut down"
        ),
    ],
)
def test_database_keeps_its_home_through_shutdowns(
    topology: Topology, clean: tuple[str, ...], stop_order: tuple[str, ...]
) -> None:
    """The nodes in `clean` shut down, and the others lose power. A witness boots first, and the owner last."""
    with start_on_node2(topology) as c:
        for node in stop_order:
            if node in clean:
                stop_hbcored(c, node)
            c.power_off(node)
            time.sleep(BOOT_INTERVAL_S)
        for node in (*topology.witnesses, "node1", "node2"):
            c.power_on(node)
            time.sleep(BOOT_INTERVAL_S)
        until(c.sole_writer, 90)
        c.wait_healthy()
        assert c.starts() == ["node1", "node2", "node2"]
        assert c.fence_count() == 0


@pytest.mark.slow
def test_database_of_a_missing_owner_waits_for_a_command() -> None:
    with start_on_node2(THREE_NODES) as c:
        black_out(c, ("node1", "node3"))
        until(lambda: "peer-not-seen" in c.read_logs("ha-log", ["node1"]), 60)
        time.sleep(LONGEST_TAKEOVER_S)
        assert (c.starts(), c.fence_count()) == (["node1", "node2"], 0)
        assert c.hbctl("node1", "health").code == 2
        assert "why-home-absent" in alarms(c, "node1")
        result = c.hbctl("node3", "group", "move", VIP, "node1", "--yes")
        assert result.code == 0, result
        c.wait_serving("node1")


@pytest.mark.slow
def test_end_of_manual_failover_does_not_move_the_database() -> None:
    with start_on_node2(PAIR) as c:
        edit = ("group", "edit", VIP, "--failover", "auto", "--yes")
        for options in ((), ("--local",)):
            result = c.hbctl("node1", *edit, "--failback", "auto", *options)
            assert result.code == 1 and "could leave its home, node2" in result.err, result
        assert c.hbctl("node1", *edit).code == 0
        c.wait_healthy()
        assert c.starts() == ["node1", "node2"]
