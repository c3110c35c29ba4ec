"""The group lifecycle with real daemons at default timing, on nodes that differ from each other.

The verdict comes from the ledger that the database writes. Each test ends by watching past the longest takeover delay.
"""

from __future__ import annotations

import sys
import time

import pytest

from tests.support.cluster.database import (
    LONGEST_TAKEOVER_S,
    MANUAL_FAILBACK,
    PAIR,
    PAIR_WITH_WITNESS,
    THREE_NODES,
    DatabaseCluster,
    Topology,
)
from tests.support.cluster.harness import VIP
from tests.support.cluster.ledger import SERVICE_SCRIPT
from tests.support.cluster.node_ssh import set_up_ssh
from tests.support.cluster.queries import alarms, group_status, peer_contact, until, write_file
from tests.support.cluster.remote_admin import CLIENT

pytestmark = pytest.mark.slow

SECOND_VIP = "192.168.100.101"
FIVE = Topology("five nodes", ("node1", "node2", "node3", "node4", "node5"))


def start(c: DatabaseCluster) -> None:
    c.start()
    c.wait_serving("node1")
    c.wait_healthy()


def hbctl(c: DatabaseCluster, node: str, *arguments: str) -> None:
    result = c.hbctl(node, *arguments, "--yes")
    assert result.code == 0, result


def assert_outcome(c: DatabaseCluster, starts: list[str], fences: int) -> None:
    """Assert where the database has started, one instance at a time, and that the last of these nodes keeps serving."""
    c.wait_serving(starts[-1])
    time.sleep(LONGEST_TAKEOVER_S)
    assert (c.starts(), c.fence_count()) == (starts, fences)
    c.wait_serving(starts[-1])


def test_every_node_is_critical_while_the_database_starts_after_a_failover() -> None:
    with DatabaseCluster(PAIR_WITH_WITNESS, yaml=MANUAL_FAILBACK) as c:
        recovering = SERVICE_SCRIPT.replace("start)", "start)\n    until [ -e /var/log/recovered ]; do sleep 0.2; done")
        write_file(c.directory("node2", "config") / "resource.d/db", recovering, 0o755)
        start(c)
        c.power_off("node1")
        until(lambda: group_status(c, "node2")["state"] == "starting", 60)
        until(lambda: all(node["state"] == "online" for node in c.status("node2")["nodes"]), 60)  # it was power-cycled
        assert {c.hbctl(node, "health").code for node in c.nodes} == {2}
        c.configure("node2", "recovered")
        c.wait_serving("node2")
        c.wait_healthy()


def test_lone_owner_recovers_its_database_after_a_crash_of_pulse() -> None:
    with DatabaseCluster(PAIR) as c:
        start(c)
        c.kill("node2", "pulse", "TERM")
        until(lambda: "peer-left-cleanly" in c.read_logs("ha-log", ["node1"]))
        c.kill("node1", "pulse")
        until(lambda: c.read_logs("ha-log", ["node1"]).count(": group-started: ") == 2, 60)
        assert c.run("node1", "/etc/ha.d/resource.d/db", "stop").code == 0
        assert_outcome(c, ["node1", "node1"], fences=0)


@pytest.mark.parametrize("command", ["fence confirm", "node fence"])
def test_node_that_boots_alone_waits_for_an_operator(command: str) -> None:
    with DatabaseCluster(PAIR) as c:
        start(c)
        c.power_off("node2")
        c.power_off("node1")
        c.power_on("node2")
        until(lambda: "why-started-alone" in alarms(c, "node2"), 60)
        time.sleep(LONGEST_TAKEOVER_S)
        assert (c.starts(), c.hbctl("node2", "health").code) == (["node1"], 2)
        hbctl(c, "node2", *command.split(), "node1")
        c.wait_serving("node2")


def test_confirmed_survivor_serves_although_the_ping_node_has_failed_too() -> None:
    with DatabaseCluster(PAIR, fencing=False) as c:
        start(c)
        assert c.run("node2", "bash", "-c", f"echo >/dev/udp/{CLIENT}/9").code == 0  # the survivor needs a neighbor
        c.power_off("node1")
        c.set_ping_node(on=False)
        until(lambda: "alarm-lost-node" in alarms(c, "node2"))
        until(lambda: c.hbctl("node2", "fence", "confirm", "node1", "--yes").code == 0, interval=2)
        assert_outcome(c, ["node1", "node2"], fences=0)


def test_database_found_at_boot_stops_before_it_moves_on_slow_disks() -> None:
    with DatabaseCluster(PAIR) as c:
        for node in c.nodes:
            c.configure(node, "fsync-ms", 150)
        c.configure("node2", "db-stop-seconds", 4)
        c.start_at_next_boot("node2", "db")
        c.start()
        assert_outcome(c, ["node2", "node1"], fences=0)


def test_fenced_owner_that_boots_with_a_service_running_does_not_start_the_database() -> None:
    """The heartbeats stay cut, so it boots with nothing but its stored state."""
    with DatabaseCluster(PAIR, yaml=MANUAL_FAILBACK) as c:
        start(c)
        c.start_at_next_boot("node1", "proxy")
        for node in c.nodes[1:]:
            c.cut_heartbeats("node1", node)
            c.cut_heartbeats(node, "node1")
        until(lambda: peer_contact(c, "node2") == "lost")
        hbctl(c, "node2", "node", "fence", "node1")  # a peer whose host answers is not fenced automatically
        assert_outcome(c, ["node1", "node2"], fences=1)


def test_failed_stop_is_fenced_although_the_other_disks_are_full() -> None:
    with DatabaseCluster(PAIR_WITH_WITNESS, yaml=MANUAL_FAILBACK) as c:
        start(c)
        for node in c.nodes[1:]:
            c.fill_disk(node)
        c.configure("node1", "db-stop-fails")
        c.hbctl("node2", "standby", "node1", "--yes")  # may report the failed stop
        assert_outcome(c, ["node1", "node2"], fences=1)


def test_database_moved_by_hand_to_a_non_exclusive_group_needs_a_command() -> None:
    with DatabaseCluster(PAIR) as c:
        start(c)
        for node in c.nodes:
            config = c.directory(node, "config")
            write_file(config / "haresources", f"node1 {VIP}/24 proxy\nnode2 192.168.100.101/24 db\n")
            with (config / "hbcore.yaml").open("a") as file:
                file.write("groups:\n  192.168.100.101: {exclusive: false}\n")
        for node in c.nodes:
            c.hbctl(node, "system", "reload")
        time.sleep(5)
        assert (c.starts(), c.sole_writer()) == (["node1"], "node1")
        assert c.hbctl("node1", "config", "apply").code == 1, "a restart needs confirmation"
        hbctl(c, "node1", "config", "apply")
        until(lambda: c.sole_writer() == "node2")
        assert c.starts() == ["node1", "node2"]


def test_rename_with_a_failing_stop_completes_after_the_fencing() -> None:
    """A rename stops the group first. That stop fails, so the owner is fenced and the command is repeated."""
    with DatabaseCluster(THREE_NODES, yaml=MANUAL_FAILBACK) as c:
        start(c)
        c.configure("node1", "db-stop-fails")
        rename = ("group", "edit", VIP, "--set", f"{VIP}/24", "192.168.100.102/24", "--yes")
        assert c.hbctl("node2", *rename).code == 1
        until(lambda: c.hbctl("node2", *rename).code == 0, 90, interval=3)
        until(lambda: c.starts()[1:], 90)
        time.sleep(LONGEST_TAKEOVER_S)
        assert (c.starts(), c.fence_count()) == (["node1", c.sole_writer()], 1)


def test_rename_with_a_failing_stop_and_no_fencing_completes_after_a_cleanup() -> None:
    with DatabaseCluster(PAIR, fencing=False, yaml=MANUAL_FAILBACK) as c:
        start(c)
        c.configure("node1", "db-stop-fails")
        assert c.hbctl("node2", "group", "edit", VIP, "--set", f"{VIP}/24", "192.168.100.102/24", "--yes").code == 1
        assert c.starts() == ["node1"]
        (c.directory("node1", "log") / "db-stop-fails").unlink()
        hbctl(c, "node2", "group", "cleanup", VIP)
        hbctl(c, "node2", "group", "edit", VIP, "--set", f"{VIP}/24", "192.168.100.102/24")
        until(lambda: c.starts()[1:] == [c.sole_writer()], 30)


def test_node_that_missed_a_rename_stops_its_leftovers_and_catches_up() -> None:
    """The group is renamed on node1 before hbcored starts there, so no command has stopped it under its old name."""
    with DatabaseCluster(PAIR_WITH_WITNESS) as c:
        rename = f"group edit {VIP} --set {VIP}/24 192.168.100.102/24 --yes"
        c.configure("node1", "next-boot", f"{sys.executable} -m hbcore.cli.hbctl {rename}")
        c.start_at_next_boot("node2", "proxy")
        c.configure("node2", "boot-seconds", 5)
        c.start()
        until(c.sole_writer, 60)
        c.wait_healthy()
        assert group_status(c, "node2")["name"] == "192.168.100.102"
        time.sleep(LONGEST_TAKEOVER_S)
        assert (c.starts(), c.sole_writer(), c.fence_count()) == (["node1"], "node1", 0)


def test_unplugged_owner_of_an_unfenced_pair_is_the_only_writer_however_slowly_it_stops() -> None:
    with DatabaseCluster(PAIR, fencing=False, yaml=MANUAL_FAILBACK) as c:
        c.configure("node1", "db-stop-seconds", LONGEST_TAKEOVER_S)
        start(c)
        c.cut_link("node1")
        time.sleep(LONGEST_TAKEOVER_S)
        assert c.starts() == ["node1"]
        health = c.hbctl("node2", "health")
        assert health.code == 2 and "hbctl fence confirm node1" in health.out
        c.heal()
        until(lambda: len(c.starts()) == 2, 90)
        c.wait_healthy()


def test_unplugged_owner_stops_before_a_timed_takeover() -> None:
    yaml = f"groups:\n  {VIP}: {{failback: manual, unfenced_disk: accept}}\n"
    with DatabaseCluster(PAIR, fencing=False, yaml=yaml) as c:
        c.configure("node1", "db-stop-seconds", 5)
        start(c)
        c.cut_link("node1")
        c.wait_serving("node2")
        c.heal()
        assert_outcome(c, ["node1", "node2"], fences=0)


def test_former_owner_that_hangs_in_its_boot_is_fenced_after_a_power_failure() -> None:
    """Its kernel answers ARP, and the other nodes have stored their votes for it."""
    with DatabaseCluster(THREE_NODES) as c:
        start(c)
        for node in c.nodes:
            c.power_off(node)
        c.configure("node1", "boot-seconds", 3600)
        c.start()
        assert_outcome(c, ["node1", "node2"], fences=1)


def test_rolled_back_voters_fence_the_owner_that_they_do_not_know() -> None:
    """The witness misses a move, and node1 is restored from a snapshot, while node2 runs on behind a partition."""
    with DatabaseCluster(PAIR_WITH_WITNESS, yaml=MANUAL_FAILBACK) as c:
        start(c)
        c.save_state("node1")
        c.power_off("node3")
        hbctl(c, "node1", "group", "move", VIP, "node2")
        c.wait_serving("node2")
        c.power_off("node1")
        c.cut_link("node2", silent=True)
        c.roll_back_at_next_boot("node1")
        c.start()
        until(lambda: c.starts()[2:], 90)
        assert_outcome(c, ["node1", "node2", "node1"], fences=1)


def test_owner_that_serves_clients_cannot_be_confirmed_off() -> None:
    with DatabaseCluster(PAIR, fencing=False) as c:
        start(c)
        for node in c.nodes[1:]:
            c.cut_heartbeats("node1", node)
            c.cut_heartbeats(node, "node1")
        until(lambda: any(code.startswith("alarm-lost-node") for code in alarms(c, "node2")))
        assert c.hbctl("node2", "fence", "confirm", "node1", "--yes").code == 1
        assert_outcome(c, ["node1"], fences=0)


def test_rebooted_nodes_cannot_confirm_off_an_owner_that_serves_clients() -> None:
    with DatabaseCluster(PAIR_WITH_WITNESS, fencing=False) as c:
        start(c)
        for node in c.nodes[1:]:
            c.power_off(node)
            c.cut_heartbeats("node1", node)
            c.cut_heartbeats(node, "node1")
        c.start()
        time.sleep(LONGEST_TAKEOVER_S)
        assert c.hbctl("node2", "fence", "confirm", "node1", "--yes").code == 1
        assert_outcome(c, ["node1"], fences=0)


@pytest.mark.needs("sshd", "ssh", "ssh-keygen")
def test_five_nodes_survive_two_failures_and_the_removal_of_a_node() -> None:
    with DatabaseCluster(FIVE, yaml=MANUAL_FAILBACK) as c:
        start(c)
        c.power_off("node5")
        c.freeze("node1")
        c.wait_serving("node2")
        until(lambda: c.status("node2")["quorum"]["votes"] == 4, 90)  # the fence device has restarted node1
        hbctl(c, "node2", "fence", "confirm", "node5")
        run_with_ssh = set_up_ssh(c, "node2", {node: node for node in ("node1", "node3", "node4")})
        assert run_with_ssh("node", "remove", "node5", "--yes").code == 0  # health needs the rotation of the keys
        c.wait_healthy()
        c.freeze("node2")
        assert_outcome(c, ["node1", "node2", "node1"], fences=2)


def test_node_that_missed_a_move_to_a_non_exclusive_group_catches_up() -> None:
    """node1 runs both groups with the new configuration, and nothing runs on node2."""
    with DatabaseCluster(PAIR, yaml=MANUAL_FAILBACK) as c:
        start(c)
        c.power_off("node2")
        until(lambda: c.hbctl("node1", "fence", "confirm", "node2", "--yes").code == 0, 30, interval=2)
        hbctl(c, "node1", "group", "stop", VIP, "--wait")
        hbctl(c, "node1", "group", "edit", VIP, "--drop", "proxy")
        hbctl(c, "node1", "group", "start", VIP, "--wait")
        hbctl(c, "node1", "group", "add", f"{SECOND_VIP}/24", "proxy", "--prefer", "node1", "--exclusive", "false")
        c.wait_serving("node1")
        c.start()
        time.sleep(LONGEST_TAKEOVER_S)
        assert len(c.status("node2")["groups"]) == 2
        c.wait_healthy(20)


def test_node_that_missed_a_rename_catches_up_although_its_database_stops_slowly() -> None:
    with DatabaseCluster(PAIR) as c:
        rename = f"group edit {VIP} --set {VIP}/24 192.168.100.102/24 --yes"
        c.configure("node1", "next-boot", f"{sys.executable} -m hbcore.cli.hbctl {rename}")
        c.start_at_next_boot("node2", "db")
        c.configure("node2", "db-stop-seconds", 28)
        c.configure("node2", "boot-seconds", 5)
        c.start()
        until(lambda: "group-stopped" in c.read_logs("ha-log", ["node2"]), 70)
        until(lambda: c.sole_writer() == "node1", 60)
        assert group_status(c, "node2")["name"] == "192.168.100.102"
