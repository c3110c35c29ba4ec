"""Health checks and alarms of real daemons, mainly on two servers and a witness that are connected by unicast."""

from __future__ import annotations

import json
from collections.abc import Iterator

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import GROUP, HBCORED, HOST, alarms, group_status, until, write_file

pytestmark = pytest.mark.system

NODES = ("node1", "node2", "node3")
STATE = "/var/lib/hbcore"
HA_CF = """logfile /var/log/ha-log
node node1 node2 node3
ucast eth0 192.168.100.1
ucast eth0 192.168.100.2
ucast eth0 192.168.100.3
ping 192.168.100.254
keepalive 200ms
deadtime 1500ms
initdead 60
"""
SERVICE = """#!/bin/sh
case $1 in
start) touch /run/db ;;
stop) rm -f /run/db ;;
status) [ -e /run/db ] && echo running || { echo stopped; exit 3; } ;;
esac
"""
DIRECTOR = """checkinterval=1
checktimeout=1
virtual=10.9.9.9:80
    real=192.168.100.200:81 gate
    checktype=connect
"""
BOOT = ("sh", "-c", f'mount -t tmpfs -o size=2m,mode=700 tmpfs {STATE}; exec "$@"', "boot", *HBCORED)


@pytest.fixture
def c() -> Iterator[Cluster]:
    with Cluster(nodes=NODES, command=BOOT) as cluster:
        for node in NODES:
            folder = cluster.directory(node, "config")
            write_file(folder / "ha.cf", HA_CF)
            write_file(folder / "hbcore.yaml", "schema: 1\nwitness: [node3]\n")
            write_file(folder / "haresources", f"node1 {GROUP}/24/eth0 db\n")
            write_file(folder / "authkeys", f"auth 1\n1 sha256 {'5d9a8133' * 2}0e52d4c7b1a98e00d1f2a32b\n")
            write_file(folder / "resource.d/db", SERVICE, 0o755)
        cluster.start()
        wait_health(cluster, "OK")
        yield cluster


def wait_health(c: Cluster, state: str) -> None:
    for node in NODES:
        until(lambda node=node: json.loads(c.hbctl(node, "health", "--json").out)["state"] == state, 60, 1.0)  # type: ignore[misc]


def disk_alarms(c: Cluster, node: str) -> list[str]:
    status = c.status(node)
    all_alarms = [*status["alarms"], *(alarm for peer in status["nodes"] for alarm in peer["alarms"])]
    return [
        alarm["subject"]
        for alarm in all_alarms
        if alarm["code"] == "alarm-disk" and "read-only" in alarm["text"].lower()
    ]


@pytest.mark.slow
def test_read_only_disk_is_reported_everywhere_and_full_disks_still_vote(c: Cluster) -> None:
    links = [(link["name"], link["peer"], link["state"]) for link in c.status("node1")["links"]]
    assert links == [("eth0#2", "node2", "up"), ("eth0#3", "node3", "up")]

    assert c.run("node3", "sh", "-c", f"mount --bind {STATE} {STATE} && mount -o remount,bind,ro {STATE}").code == 0
    until(lambda: all(disk_alarms(c, node) == ["node3"] for node in NODES), 60, 0.5)
    assert c.hbctl("node1", "health").code == 1
    assert c.run("node3", "umount", "-l", STATE).code == 0
    until(lambda: not any(disk_alarms(c, node) for node in NODES), 60, 0.5)

    for node in ("node2", "node3"):
        assert c.run(node, "sh", "-c", f"cat /dev/zero >{STATE}/fill; ! echo x >{STATE}/more").code == 0
    c.power_off("node1")
    until(lambda: "alarm-lost-node-quorum" in alarms(c, "node2"))
    assert c.hbctl("node2", "fence", "confirm", "node1", "--yes").code == 0
    until(lambda: (group_status(c, "node2")["node"], group_status(c, "node2")["state"]) == ("node2", "started"), 60)


def test_failed_real_server_is_found_by_polling_the_load_balancer() -> None:
    """The kernel may lack IPVS, so the group is never started; a standby checks its real servers all the same."""
    with Cluster() as pair:
        for node in NODES[:2]:
            folder = pair.directory(node, "config")
            write_file(folder / "haresources", f"{HOST['node1']} 10.9.9.9/24/absent0 ldirectord::lb.cf\n")
            write_file(folder / "lb.cf", DIRECTOR)
        pair.start()
        until(lambda: "alarm-no-real-server-standby" in alarms(pair, "node2"), 60, 0.5)
