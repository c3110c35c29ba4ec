"""Real NetworkManager and systemd-networkd reconfigure the owner's interface, and the group stays in place.

They run inside a lab node, with its own network, /run, /var and system bus. A read-only /sys tells them not to wait for
udev (https://systemd.io/CONTAINER_INTERFACE/).
"""

from __future__ import annotations

import time
from pathlib import Path
from typing import NamedTuple

import pytest

from tests.support.cluster import gateway
from tests.support.cluster.gateway import NODES, sh, wait_source_address, write_config
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import assert_one_owner, event_codes, net_outage_ms, start_hbcored, until, web_pids

pytestmark = pytest.mark.slow

MAX_OUTAGE_MS = 2000
PREPARE = """
mount -o remount,bind,ro /sys
rm -f /etc/machine-id /etc/NetworkManager /etc/systemd  # links to the host's files
dbus-uuidgen >/etc/machine-id
mkdir /run/dbus
dbus-daemon --system --fork
ip -4 address flush dev eth0
"""
STOP = "pid=$(cat /run/manager.pid); kill $pid; while [ -e /proc/$pid/exe ]; do sleep 0.1; done"


class Manager(NamedTuple):
    """Shell commands that control a network manager."""

    configure: str
    run: str
    wait: str
    reapply: tuple[str, ...]

    @property
    def start(self) -> str:
        return f"setsid {self.run} >>/var/log/manager 2>&1 & echo $! >/run/manager.pid; {self.wait}"


NETWORK_MANAGER = Manager(
    configure="""
mkdir -p /etc/NetworkManager/system-connections /var/lib/NetworkManager
cd /etc/NetworkManager
printf '%s\\n' '[main]' plugins=keyfile dns=none hostname-mode=none auth-polkit=root-only >NetworkManager.conf
umask 077
nmcli --offline connection add type ethernet con-name lan ifname eth0 ipv6.method ignore \
    ipv4.method manual ipv4.addresses 192.168.100.1/24 ipv4.gateway 192.168.100.254 >system-connections/lan.nmconnection
ip address flush dev eth0
""",
    run="NetworkManager --debug",
    wait="until nmcli -t device | grep -q ':connected:lan$'; do sleep 0.2; done",
    reapply=("nmcli device reapply eth0", "nmcli connection up lan"),
)
NETWORKD = Manager(
    configure="""
mkdir -p /etc/systemd/network /run/systemd
printf '%s\\n' '[Match]' Name=eth0 '[Network]' Address=192.168.100.1/24 Gateway=192.168.100.254 \
    LinkLocalAddressing=no IPv6AcceptRA=no >/etc/systemd/network/lan.network
""",
    run="/lib/systemd/systemd-networkd",
    wait="until networkctl list eth0 | grep -q configured; do sleep 0.2; done",
    reapply=("networkctl reconfigure eth0",),
)


@pytest.mark.needs("dbus-daemon")
@pytest.mark.parametrize(
    ("manager", "exclusive"),
    [
        pytest.param(
            NETWORK_MANAGER, "true", marks=pytest.mark.needs("NetworkManager", "nmcli"), id="NetworkManager-permanent"
        ),
        pytest.param(NETWORKD, "false", marks=pytest.mark.needs("/lib/systemd/systemd"), id="networkd-expiring"),
    ],
)
def test_group_survives_a_reapply_and_a_restart(tmp_path: Path, manager: Manager, exclusive: str) -> None:
    yaml = gateway.NON_EXCLUSIVE.replace("false", exclusive)
    with Cluster(command=(), config=write_config(tmp_path, gateway.SOURCE_GROUP, yaml), nodes=NODES) as c:
        c.start()
        sh(c, "node1", PREPARE + manager.configure + manager.start)
        routes = sh(c, "node1", "ip route")
        assert "default" in routes
        for node in NODES:
            start_hbcored(c, node)
        wait_source_address(c, "node1")
        server = web_pids(c)
        started_at = time.monotonic()
        actions = (*manager.reapply, f"{STOP}; {manager.start}")

        for action in actions:
            sh(c, "node1", action)
            time.sleep(2)  # the managers work asynchronously
            wait_source_address(c, "node1")
            assert "group-started" not in event_codes(c, "node2"), action
            assert web_pids(c) == server, action
        assert net_outage_ms(c, c.report(started_at)["echo"]) < MAX_OUTAGE_MS

        # The manager must not have adopted the address or its routes, which it would then restore on a standby.
        assert c.hbctl("node1", "group", "move", VIP, "node2", "--yes", "--wait").code == 0
        wait_source_address(c, "node2")
        until(lambda: sh(c, "node1", "ip route") == routes, interval=0.2)
        sh(c, "node1", manager.reapply[0])
        time.sleep(2)
        assert sh(c, "node1", "ip route") == routes
        assert_one_owner(c.report(started_at))
