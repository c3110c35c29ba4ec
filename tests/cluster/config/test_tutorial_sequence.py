"""The tutorial's setups 1 to 3 follow each other as with heartbeat: edit, copy to both nodes, and restart.

The daemons and files are real, and neither hbctl nor a tunnel is used. The lab has no NFS, so scripts stand in for the
mount and the services; tests/cluster/resources/test_nfs.py runs the real ones.
"""

from __future__ import annotations

import re
from collections.abc import Callable

import pytest

from tests.support.cluster.harness import TUTORIAL, VIP, Cluster
from tests.support.cluster.queries import start_hbcored, stop_hbcored, until, write_file

NODES = ("node1", "node2")
SECOND_VIP = "192.168.100.101"
EXPECTED = {
    "1-httpd": {VIP, "httpd"},
    "2-nfs": {SECOND_VIP, "Filesystem-html", "httpd"},
    "3-mysql": {SECOND_VIP, "Filesystem-mysql", "mysql"},
}
SCRIPT = """#!/bin/sh
for operation; do :; done
file=/var/log/running-${0##*/}${2:+-${2##*/}}
case $operation in
start) touch $file; [ -z "$2" ] || mount -n --mkdir -t tmpfs tmpfs "$2" ;;
stop) rm -f $file; [ -z "$2" ] || umount -n "$2" ;;
*) [ -e $file ] && echo running || exit 3 ;;
esac
"""


def copy_setup(c: Cluster, setup: str) -> None:
    text = (TUTORIAL.parents[1] / setup / "ha.d/haresources").read_text()
    text = text.replace("192.168.100.1/", f"{SECOND_VIP}/")  # in the lab, that is node1's own address
    # The option removes the implicit check of the file server, which would fail here and so prevent a failback.
    text = text.replace("::nfs", "::nfs::port=2049")
    for node in NODES:
        write_file(c.directory(node, "config") / "haresources", text)


def list_running(c: Cluster, node: str) -> set[str]:
    output = c.run(node, "sh", "-c", "ls /var/log; ip -o -4 address").out
    return {*re.findall(r"running-(\S+)", output), *(ip for ip in (VIP, SECOND_VIP) if f"{ip}/" in output)}


def await_setup(c: Cluster, setup: str) -> None:
    until(lambda: [list_running(c, node) for node in NODES] == [EXPECTED[setup], set()], 90, 0.5)
    until(lambda: not any(entry["edited_files"] for node in NODES for entry in c.status(node)["nodes"]), 30)


def restart(c: Cluster) -> None:
    """Request the hot restart that `systemctl restart` performs."""
    for node in NODES:
        c.kill(node, "pulse", "USR2")


def stop_and_start_both(c: Cluster) -> None:
    for node in reversed(NODES):
        stop_hbcored(c, node)
    for node in NODES:
        start_hbcored(c, node)


def stop_and_start_in_turn(c: Cluster) -> None:
    for node in NODES:
        stop_hbcored(c, node)
        start_hbcored(c, node)
        until(lambda: all(entry["state"] == "online" for name in NODES for entry in c.status(name)["nodes"]), 60)


@pytest.mark.slow
@pytest.mark.timeout(400)
@pytest.mark.parametrize("load", [restart, stop_and_start_both, stop_and_start_in_turn])
def test_setups_follow_each_other_without_hbctl_or_a_tunnel(load: Callable[[Cluster], None]) -> None:
    with Cluster(config=TUTORIAL) as c:
        for node in NODES:
            config = c.directory(node, "config")
            (config / "tunnel.key").unlink()
            (config / "resource.d").mkdir(exist_ok=True)
            for name in ("httpd", "Filesystem", "mysql"):
                write_file(config / "resource.d" / name, SCRIPT, 0o755)
        c.start()
        await_setup(c, "1-httpd")
        for setup in ("2-nfs", "3-mysql"):
            copy_setup(c, setup)
            load(c)
            await_setup(c, setup)
