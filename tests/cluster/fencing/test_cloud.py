"""The examples of docs/guide/cloud.md, on a network that answers ARP for node1 whatever its state.

The provider's API is a log on each node. The network never updates its table, which is the worst case.
"""

from __future__ import annotations

import re
import shlex
import sys
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from tests.support.cluster import containers
from tests.support.cluster.database import HA_CF, INSTALL_AGENT
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import (
    alarms,
    event_codes,
    has_address,
    peer_contact,
    until,
    wait_two_way,
    web_pids,
    write_file,
)
from tests.support.cluster.workstation import NEEDS_SERVERS, Workstation, admin
from tests.support.paths import ROOT

__all__ = ["admin"]  # fixtures

pytestmark = pytest.mark.slow

GUIDE = (ROOT / "docs/guide/cloud.md").read_text()
SCRIPT, COMMANDS, HARESOURCES, YAML, *_, CONFIRM = re.findall(r"```\w+\n(.*?)```", GUIDE, re.DOTALL)
NODES = ("node1", "node2")
CLOUD = """#!/bin/sh
case $1 in
assign) sleep 1; echo "$3" >> /var/log/assigned ;;
holder) tail -n 1 /var/log/assigned ;;
esac
"""
FENCE_CLOUD = """#!/bin/sh
case "$* $(cat)" in
*metadata*)
    echo '<resource-agent name="fence_cloud"><parameters><parameter name="plug"/></parameters></resource-agent>' ;;
*action=off*) touch /run/fenced ;;
*action=status*) [ ! -e /run/fenced ] || exit 2 ;;
esac
"""
NETWORK = """import os, socket, sys
mac = bytes.fromhex(sys.argv[1].replace(":", ""))
table = [socket.inet_aton(ip) for ip in sys.argv[2:]]
wire = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(0x806))
wire.bind(("eth0", 0))
if os.fork():
    sys.exit()
while frame := wire.recv(99):
    is_request, sender, target = frame[21] == 1, frame[22:32], frame[38:42]
    if is_request and target in table and sender[:6] != mac and sender[6:] != target:
        wire.send(frame[6:12] + wire.getsockname()[4] + frame[12:21] + bytes([2]) + mac + target + sender)
"""


@contextmanager
def running_pair(yaml: str) -> Iterator[Cluster]:
    with Cluster(nodes=NODES) as c:
        for node in NODES:
            config = c.directory(node, "config")
            write_file(config / "ha.cf", HA_CF.format(interface="eth0", nodes=" ".join(NODES)))
            write_file(config / "haresources", HARESOURCES)
            write_file(config / "hbcore.yaml", yaml.replace("fence_cloud", "fence_lab"))
            write_file(config / "resource.d/cloud-address", SCRIPT.replace("cloud ", "/etc/ha.d/cloud "), 0o755)
            write_file(config / "cloud", CLOUD, 0o755)
        c.start()
        for node in NODES:
            assert c.run(node, *shlex.split(INSTALL_AGENT)).code == 0
        c.wait_served(by="node1")
        wait_two_way(c)
        mac = c.ready["nodes"]["node1"]["mac"]
        assert c.run("client", sys.executable, "-c", NETWORK, mac, VIP, "192.168.100.1").code == 0
        yield c


def has_taken_over(c: Cluster) -> bool:
    is_assigned = (c.directory("node2", "log") / "assigned").exists()
    return is_assigned and has_address(c, "node2") and bool(web_pids(c, "node2"))


@pytest.mark.parametrize(
    "yaml", [YAML, YAML.replace("exclusive: false", "exclusive: true") + "profile: vm\n"], ids=["guide", "long-claim"]
)
def test_address_is_reassigned_after_a_power_loss(yaml: str) -> None:
    with running_pair(yaml.replace("port: node1", "port: node1, action: off")) as c:
        c.power_off("node1")
        until(lambda: has_taken_over(c), 30)
        codes = event_codes(c, "node2")
        assert codes.index("fenced") < codes.index("claiming")


def test_cutting_only_the_heartbeats_leaves_one_owner() -> None:
    """The fenced node boots into the partition, and must neither start the group nor fence back."""
    with running_pair(YAML) as c:
        servers = set(web_pids(c, "node1"))
        c.cut_heartbeats()
        until(lambda: has_address(c, "node2"))
        assert servers and not any(Path(f"/proc/{pid}").exists() for pid in servers)
        until(lambda: peer_contact(c, "node1") == "lost", 60)
        c.watch(8)
        assert has_taken_over(c) and not has_address(c, "node1") and not web_pids(c, "node1")


def test_default_veto_holds_until_the_operator_overrides_it() -> None:
    with running_pair(YAML.replace("arp_replies: untrusted", "")) as c:
        c.power_off("node1")
        until(lambda: "why-vip-answers" in alarms(c, "node2"))
        assert "arp_replies" in c.hbctl("node2", "status").out
        override = CONFIRM.split()[1:]
        assert c.hbctl("node2", "fence", "confirm", "node1", "--yes").code == 1
        assert c.hbctl("node2", *override).code != 0, "it needs a terminal or --yes"
        assert not has_address(c, "node2")
        assert c.hbctl("node2", *override, "--yes").code == 0
        assert has_taken_over(c)


class TestFreshServers:
    pytestmark = NEEDS_SERVERS

    def test_commands_work_although_the_router_answers_for_the_address(self, admin: Workstation) -> None:
        node1, node2, router = (admin.add_server() for _ in range(3))
        router.run(f"ip address add {containers.VIP}/32 dev lo")
        for server in (node1, node2):
            server.run("mkdir -p /etc/ha.d/resource.d")
            write_file(server.path("/etc/ha.d/resource.d/cloud-address"), SCRIPT, 0o755)
            write_file(server.path("/usr/bin/cloud"), CLOUD, 0o755)
            write_file(server.path("/usr/sbin/fence_cloud"), FENCE_CLOUD, 0o755)
        setup, *changes = (line.split()[1:] for line in COMMANDS.replace(VIP, containers.VIP).splitlines())
        admin.run(*setup, "--yes")
        for change in changes:
            command = ("--host", "node1", *change)
            assert "setup-address-in-use" not in admin.run(*command, "--dry-run", "--json")
            admin.run(*command, "--yes")
        assert node1.run("systemctl is-active apache2") == "active\n"
        until(lambda: node1.execute("hbctl health").returncode == 0)
        node1.power_off()
        until(lambda: node2.execute("systemctl is-active apache2").returncode == 0, 45)
        assert node2.run("cloud holder") == "node2\n"
        assert node2.path("/run/fenced").exists()
