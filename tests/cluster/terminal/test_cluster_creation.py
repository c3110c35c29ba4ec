"""The first run in a real terminal, against fresh servers with real systemd, sshd, Apache and keepalived.

Judged by the page that a client gets from the virtual IP, and by the servers' files, units and status.
"""

from __future__ import annotations

import re
import sys

import pytest

from hbtui import settings
from tests.support.cluster.containers import VIP
from tests.support.cluster.queries import until
from tests.support.cluster.workstation import (
    ADD_SUDO_USER,
    BLOCK_HEARTBEATS,
    NEEDS_SERVERS,
    UNIT_STATES,
    Workstation,
    admin,
)
from tests.support.paths import ROOT
from tests.support.tui.tmux import NARROW, Tmux

__all__ = ["admin"]  # fixtures

pytestmark = [*NEEDS_SERVERS, pytest.mark.slow, pytest.mark.needs("tmux", "timeout")]
STEP_TIMEOUT_S = 240
FENCE_AGENT = """#!/bin/sh
grep -q action=metadata || exit 0
echo '<resource-agent name="fence_xvm"><parameters><parameter name="ip"/><parameter name="password"/></parameters>
</resource-agent>'
"""


def open_tui(admin: Workstation, *arguments: str) -> Tmux:
    directory = str(admin.network.directory)
    environment = admin.environment | dict.fromkeys(("XDG_CONFIG_HOME", "HBCORE_CONFIG", "HBCORE_RUNTIME"), directory)
    program = [*admin.network.prefix, "env", *(f"{name}={value}" for name, value in environment.items())]
    return Tmux(arguments, NARROW, program=[*program, sys.executable, "-m", "hbtui"], max_runtime_s=600)


def enter(tmux: Tmux, label: str, text: str) -> None:
    """Click on a field, and replace its text. A later click could overtake keys, so wait until the text is shown."""
    tmux.click(label)
    tmux.shows(f"> {label}")
    tmux.press("End", "C-u")
    tmux.paste(text)
    tmux.until(lambda screen: bool(re.search(rf"> {re.escape(label)}.* ({re.escape(text)}|•+)", screen)))


def apply_review(tmux: Tmux, button: str) -> None:
    tmux.shows("until you confirm", seconds=STEP_TIMEOUT_S)
    tmux.press_until("y", lambda screen: button in screen)


@pytest.mark.needs("sudo")
def test_cluster_is_created_from_the_welcome_screen_and_gets_a_third_node(admin: Workstation) -> None:
    servers = node1, node2, _ = admin.add_server(), admin.add_server(is_known=False), admin.add_server()
    for server in servers:
        server.run(ADD_SUDO_USER)
        server.path("/usr/sbin/fence_xvm").write_text(FENCE_AGENT)
        server.path("/usr/sbin/fence_xvm").chmod(0o755)
    node1.run(BLOCK_HEARTBEATS)
    with open_tui(admin) as tmux:
        tmux.click("Create a cluster")
        enter(tmux, "Nodes *", "alice@node1 alice@node2")
        enter(tmux, "Cluster name *", "shop")
        tmux.click("^N Next")
        tmux.click("Trust until I quit")
        tmux.shows("Root privileges are required on node2")
        tmux.click("Esc Back")
        tmux.click("run hbctl as root")
        tmux.click("^N Next")
        tmux.until(lambda screen: bool(re.search(r"firewall +✔ ok +✖", screen)), STEP_TIMEOUT_S)
        assert "ufw allow 694" in " ".join(tmux.screen().split())
        node1.run("nft delete table t")
        tmux.click("Check again")
        tmux.shows("No check has failed", seconds=STEP_TIMEOUT_S)
        tmux.click("Enter Next")
        enter(tmux, "Fence agent", "fence_xvm")
        for node in ("node1", "node2"):
            enter(tmux, f"Device of {node}", f"ip={node}-bmc")
            tmux.press("Down")
            tmux.paste("hunter2")
            tmux.until(lambda screen: bool(re.search("> Password +•", screen)))
        enter(tmux, "Alert URL", "http://127.0.0.1:9/hook")
        tmux.click("^N Next")
        tmux.shows("until you confirm", seconds=STEP_TIMEOUT_S)
        assert "hunter2" not in tmux.screen() and not any(server.path("/etc/ha.d").exists() for server in servers)
        apply_review(tmux, "Add group")
        tmux.shows("The cluster is running", seconds=STEP_TIMEOUT_S)
        assert node2.run("cat /etc/ha.d/secrets/*").count("hunter2") >= 1
        assert "127.0.0.1" in node2.run("hbctl alert list")
        tmux.click("Add group")
        tmux.shows("Basics", seconds=STEP_TIMEOUT_S)
        tmux.click("^N Next")
        enter(tmux, "Address *", VIP)
        tmux.click("^N Next")
        tmux.shows("apache2")
        tmux.press("C-r")
        tmux.shows("y Apply", seconds=STEP_TIMEOUT_S)
        tmux.press_until("y", lambda screen: "y Apply" not in screen)
        tmux.shows(" shop ", "2/2", "started", seconds=STEP_TIMEOUT_S)
        assert until(admin.network.fetch_page, 60) == "node1"
        tmux.until(lambda screen: "Esc C" not in screen, STEP_TIMEOUT_S)

        tmux.press_until("n", lambda screen: "New node" in screen)
        enter(tmux, "New node", "node3")
        tmux.click("^N Next")
        tmux.shows("No check has failed", seconds=STEP_TIMEOUT_S)
        tmux.click("Enter Next")
        apply_review(tmux, "Open dashboard")
        tmux.shows("node3 has joined", "no fence device", seconds=STEP_TIMEOUT_S)
        tmux.click("Open dashboard")
        tmux.shows("3/3", "node3")
    assert node1.status()["quorum"]["votes"] == 3 and admin.network.fetch_page() == "node1"
    for server in servers:
        assert server.run(UNIT_STATES, check=False).split() == ["enabled", "disabled", "active"]
    saved = settings.load(admin.network.directory / "hbtui/hbtui.conf").clusters
    assert saved == {"shop": ["sudo+alice@node1", "sudo+alice@node2"]}


@pytest.mark.needs("keepalived")
def test_import_over_ssh_leaves_the_address_to_keepalived(admin: Workstation) -> None:
    servers = node1, node2 = admin.add_server(), admin.add_server()
    text = (ROOT / "tests/data/keepalived/01-checks.conf").read_text().replace("198.18.0.", "192.168.100.10")
    for server, priority in zip(servers, (101, 100), strict=True):
        server.run("mkdir -p /etc/keepalived/conf.d; echo 'include conf.d/*.conf' >/etc/keepalived/keepalived.conf")
        server.path("/etc/keepalived/conf.d/web.conf").write_text(text.replace("255", str(priority)))
        server.run("systemctl start keepalived")
    until(lambda: "192.168.100.102" in node1.run("ip addr"), 60)
    with open_tui(admin, "node1") as tmux:
        tmux.shows("no cluster on node1")
        tmux.click("Import keepalived")
        enter(tmux, "Nodes *", "node1 node2")
        tmux.click("^N Next")
        tmux.shows("192.168.100.102/24", "node2:/etc/keepalived/conf.d/web.conf:12")
        tmux.click("Enter Next")
        tmux.shows("install it on the nodes")
        tmux.click("^N Next")
        apply_review(tmux, "Enter Close")
        tmux.shows("node1 has the virtual IPs", seconds=STEP_TIMEOUT_S)
        assert re.findall(r"\d  (node\d)  systemctl", tmux.screen()) == ["node2", "node2", "node1", "node1"]
        assert node1.run("cat /etc/ha.d/*") == node2.run("cat /etc/ha.d/*") != ""
        tmux.click("Enter Close")

        tmux.click("Start hbcored")
        tmux.shows("keepalived is running", "Fix the errors")
        tmux.press("y")
        for server in servers:
            states = server.run("systemctl is-active keepalived hbcored; systemctl is-enabled hbcored", check=False)
            assert states.split() == ["active", "inactive", "disabled"]
            server.run("systemctl stop keepalived")
        node2.run("systemctl start hbcored")
        tmux.click("Check again")
        apply_review(tmux, "Open dashboard")
        tmux.shows("✔ hbcored", seconds=STEP_TIMEOUT_S)
        tmux.click("Open dashboard")
        tmux.shows("2/2", "vi1")


def test_setup_that_is_left_midway_resumes(admin: Workstation) -> None:
    node1, node2 = admin.add_server(), admin.add_server()
    with open_tui(admin) as tmux:
        for is_first in (True, False):
            tmux.click("Create a cluster")
            enter(tmux, "Nodes *", "node1 node2")
            enter(tmux, "Cluster name *", "shop")
            tmux.click("^N Next")
            tmux.shows("No check has failed", seconds=STEP_TIMEOUT_S)
            tmux.click("Enter Next")
            tmux.shows("Fence agent")
            tmux.click("^N Next")
            apply_review(tmux, "Add group" if is_first else "Open dashboard")
            if is_first:
                until(node1.path("/etc/ha.d/ha.cf").exists, 60)
                tmux.press_until(("Escape", "Escape"), lambda screen: "Create a cluster" in screen)
                key = node1.run("cat /etc/ha.d/authkeys")
        tmux.shows("The cluster is running", seconds=STEP_TIMEOUT_S)
    assert node2.status()["quorum"]["votes"] == 2 and node2.run("cat /etc/ha.d/authkeys") == key
