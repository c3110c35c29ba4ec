"""The doctor and report pages in a real terminal, with hbcored and with Pacemaker. hbctl must agree with them."""

from __future__ import annotations

import json
import os
import sys

import pytest

from tests.support.cluster.database import DatabaseCluster, Topology
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.node_ssh import set_up_ssh
from tests.support.cluster.queries import until
from tests.support.tui.tmux import WIDE, Tmux

pytestmark = [
    pytest.mark.slow,
    pytest.mark.needs("tmux", "timeout", "ip", "nsenter"),
    pytest.mark.skipif(os.geteuid() != 0, reason="sshd and Pacemaker change their user, which takes root"),
]

CONFIG = "/etc/haproxy/haproxy.cfg"
STOPPED_PROXY = """<primitive id="proxy" class="lsb" type="haproxy"><meta_attributes id="proxy-meta">
<nvpair id="proxy-role" name="target-role" value="Stopped"/></meta_attributes></primitive>"""


def write_config(c: Cluster, node: str, password: str) -> None:
    """Write the node's own file. At first, its /etc/haproxy is a link to that of the machine that runs the test."""
    script = (
        f"[ ! -L /etc/haproxy ] || rm /etc/haproxy; mkdir -p /etc/haproxy; echo 'stats auth admin:{password}' >{CONFIG}"
    )
    assert c.run(node, "sh", "-ec", script).code == 0


def find_difference_and_move(c: Cluster, tmux: Tmux, group: str, owner: str, standby: str) -> None:
    """Expect the standby's file to differ until it is corrected, and a move to appear in the open report."""
    tmux.shows("Overview", owner)
    tmux.press_until("E", lambda screen: "Doctor" in screen)
    tmux.shows(f"{CONFIG} differs from the copy on")
    assert "CANARY" not in tmux.screen()
    write_config(c, standby, "CANARY1")
    tmux.press("E")
    tmux.hides(CONFIG)
    tmux.press_until("%", lambda screen: "Summary" in screen)
    assert c.hbctl(owner, "group", "move", group, standby, "--yes").code == 0
    tmux.shows(f"{owner} → {standby}")
    outages = json.loads(c.hbctl(owner, "report", "--json").out)["outages"]
    tmux.shows(f"{len(outages)} outage")


@pytest.mark.needs("sshd", "ssh", "ssh-keygen")
def test_checked_service_is_compared_between_the_servers_but_not_with_the_witness() -> None:
    with DatabaseCluster(Topology("witness", ("node1", "node2"), ("node3",))) as c:
        c.start()
        c.wait_healthy()
        added = c.hbctl("node1", "group", "check", VIP, "--name", "haproxy", "--run", "/bin/true", "--yes")
        assert added.code == 0, added
        for node in c.nodes:
            write_config(c, node, f"CANARY{node[-1]}")
        hbctl = set_up_ssh(c, "node1", {node: node for node in c.nodes})
        output = hbctl("doctor", "--peer", "--json").out
        found = [(item["node"], item["code"]) for item in json.loads(output) if "service-file" in item["code"]]
        assert found == [("node2", "service-file-differs")] and "CANARY" not in output
        with Tmux([c.socket("node1")], WIDE, max_runtime_s=600) as tmux:
            find_difference_and_move(c, tmux, VIP, "node1", "node2")
            tmux.press_until("E", lambda screen: "Doctor" in screen)
            tmux.shows("3 nodes examined")
            assert "known services" not in tmux.screen()


@pytest.mark.needs("pacemakerd", "crm_mon", "corosync")
def test_service_of_pacemaker_is_compared() -> None:
    nodes = ("node1", "node2")
    with Cluster(command=(sys.executable, "-m", "hbcore.lab.pacemaker"), nodes=nodes) as c:
        c.start()
        c.wait_served(timeout=60)
        until(lambda: all(node["state"] == "online" for node in c.status("node1")["nodes"]), 60, 0.3)
        owner = next(group["node"] for group in c.status("node1")["groups"] if group["name"] == "website")
        standby = next(node for node in nodes if node != owner)
        write_config(c, owner, "CANARY1")
        write_config(c, standby, "CANARY2")
        assert c.run(owner, "cibadmin", "--create", "--scope", "resources", "--xml-text", STOPPED_PROXY).code == 0
        with Tmux([c.socket(node) for node in nodes], WIDE, max_runtime_s=600) as tmux:
            find_difference_and_move(c, tmux, "website", owner, standby)
