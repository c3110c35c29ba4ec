"""`hbctl lb setup-real-server`: with the virtual IP on lo, a host serves direct routing without announcing the address.

This includes real servers that are also cluster nodes and sometimes own the address. Judged by the ARP and Neighbor
Discovery replies that other hosts receive.
"""

from __future__ import annotations

import json
import shutil
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from hbcore.host.net.real_server import SCRIPT_PATH
from hbcore.lab.machines.node import ECHO_PORT
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import (
    HOST,
    alarms,
    assert_no_split_brain,
    event_codes,
    last_event_id,
    start_hbcored,
    until,
    wait_event,
    wait_two_way,
)
from tests.support.cluster.switchover_scenario import TEMPLATE
from tests.support.cluster.uml import UmlCluster

pytestmark = pytest.mark.system

VIP6 = "fd00:100::100"
NODE1_MAC = "02:68:62:00:00:01"
FOREIGN_MAC = "02:68:62:00:00:42"
BALANCER = f"{VIP}/24/eth0 ipvsadm httpd"
CONFLICT_CODES = {"vip-conflict", "vip-conflict-director", "peer-answers", "both-hold", "address-gone"}
CONF = "/proc/sys/net/ipv4/conf/all"

# Prints the name of the host that answers at an address ("" if unreachable), and whether any host claimed the address
# by ARP or Neighbor Discovery. argv: ADDRESS PORT
PROBE = """
import errno, socket, sys
from hbcore.host.neighbor import protocol
ip, port = sys.argv[1], int(sys.argv[2])
how, six = protocol.get_codec(ip), ":" in ip
with (
    socket.socket(socket.AF_PACKET, socket.SOCK_RAW | socket.SOCK_NONBLOCK, socket.htons(how.ETHERTYPE)) as wire,
    socket.socket(socket.AF_INET6 if six else socket.AF_INET, socket.SOCK_DGRAM) as client,
):
    client.setsockopt(*((socket.IPPROTO_IPV6, 25) if six else (socket.IPPROTO_IP, 11)), 1)  # *_RECVERR
    client.settimeout(20)
    client.connect((ip, port))
    client.send(b"who")
    try:
        name = client.recv(99).decode().split()[1]
    except OSError as error:
        if error.errno != errno.EHOSTUNREACH:
            raise
        name = ""
    said = set()
    try:
        while True:
            said.add(getattr(how.parse_frame(wire.recv(2000)), "sender_ip", ""))
    except BlockingIOError:
        print(name, "claimed" if ip in said else "unclaimed", sep=",")
"""


def host_prefix(ip: str) -> int:
    return 128 if ":" in ip else 32


def sh(c: Cluster, node: str, script: str) -> str:
    result = c.run(node, "sh", "-c", script)
    assert result.code == 0, (script, result)
    return result.out


def real_server(c: Cluster, node: str, *args: str) -> str:
    result = c.hbctl(node, "lb", "setup-real-server", *args)
    assert result.code == 0, result
    return result.out


def probe(c: Cluster, ip: str, mac: str = "") -> str:
    """Probe `ip` from node2. With `mac`, send directly to that MAC address, as a director does."""
    sh(c, "node1", "ip neigh flush dev eth0")
    sh(c, "node2", f"ip neigh flush dev eth0; {f'ip neigh replace {ip} lladdr {mac} dev eth0' if mac else ''}")
    result = c.run("node2", sys.executable, "-c", PROBE, ip, str(ECHO_PORT))
    sh(c, "node2", f"ip neigh del {ip} dev eth0 || :")
    assert result.code == 0, result
    return result.out.strip()


def host_state(c: Cluster, node: str = "node1") -> str:
    """Return everything that the command may change. Sorted, because the kernel lists the newest IPv6 address first."""
    return sh(
        c, node, f"ip -o addr show lo | sort; cat {CONF}/arp_ignore {CONF}/arp_announce; ls {SCRIPT_PATH} 2>&1 || :"
    )


# -- the command, on machines without hbcored --------------------------------------------------------------------------


@pytest.fixture(scope="module", params=[VIP, VIP6])
def bare(request: pytest.FixtureRequest) -> Iterator[tuple[Cluster, str]]:
    with Cluster(command=(), address=request.param) as c:
        c.start()
        yield c, request.param


@pytest.mark.slow
def test_real_server_setup_is_silent_idempotent_persistent_and_reversible(bare: tuple[Cluster, str]) -> None:
    c, ip = bare
    before = host_state(c)
    output = real_server(c, "node1", ip)
    assert SCRIPT_PATH in output and f"{ip}/{host_prefix(ip)}" in output
    after = host_state(c)
    assert after != before
    assert [probe(c, ip), probe(c, ip, NODE1_MAC)] == [",unclaimed", "node1,unclaimed"]
    assert not json.loads(real_server(c, "node1", ip, "--json"))["changed"] and host_state(c) == after
    sh(c, "node1", f"ip addr del {ip}/{host_prefix(ip)} dev lo; echo 0 >{CONF}/arp_ignore; echo 0 >{CONF}/arp_announce")
    sh(c, "node1", f"sh {SCRIPT_PATH}")
    assert host_state(c) == after, "the boot script must restore the setup"
    real_server(c, "node1", ip, "--undo")
    assert host_state(c) == before
    assert not json.loads(real_server(c, "node1", ip, "--undo", "--json"))["changed"]


def test_address_on_lo_answers_arp_until_real_server_is_set_up(lab: Cluster) -> None:
    """Shows why the command is needed, and that the previous test can fail."""
    sh(lab, "node1", f"ip addr add {VIP}/32 dev lo")
    assert [probe(lab, VIP), probe(lab, VIP, NODE1_MAC)] == ["node1,claimed"] * 2
    before = host_state(lab)
    real_server(lab, "node1", VIP)
    assert probe(lab, VIP) == ",unclaimed"
    real_server(lab, "node1", VIP, "--undo")
    assert host_state(lab) == before, "an address that existed before must be kept"


def test_undo_restores_arp_sysctls_with_the_last_ipv4_address(lab: Cluster) -> None:
    sh(lab, "node1", f"echo 2 >{CONF}/arp_ignore; echo 1 >{CONF}/arp_announce")
    before = host_state(lab)
    plan = json.loads(real_server(lab, "node1", VIP, "--dry-run", "--json"))
    assert (plan["added"], plan["settings"], plan["done"]) == (
        [f"{VIP}/32"],
        {"net.ipv4.conf.all.arp_announce": 2},
        False,
    )
    assert host_state(lab) == before
    for ip in (VIP, "192.168.100.101", VIP6):
        real_server(lab, "node1", ip)
    real_server(lab, "node1", VIP, "--undo")
    assert sh(lab, "node1", f"cat {CONF}/arp_ignore {CONF}/arp_announce").split() == ["2", "2"]
    real_server(lab, "node1", "192.168.100.101", "--undo")
    assert sh(lab, "node1", f"cat {CONF}/arp_ignore {CONF}/arp_announce").split() == ["2", "1"]
    real_server(lab, "node1", VIP6, "--undo")
    assert host_state(lab) == before


def test_real_server_prompts_on_a_terminal_and_rejects_invalid_addresses(lab: Cluster) -> None:
    before = host_state(lab)
    line = f"{sys.executable} -m hbcore.cli.hbctl lb setup-real-server {VIP}"
    declined = lab.run("node1", "script", "-qec", line, "/dev/null", stdin="n\n")
    assert declined.code == 1 and "No changes were made" in declined.out and SCRIPT_PATH in declined.out, declined
    own = lab.hbctl("node1", "lb", "setup-real-server", "192.168.100.1")
    assert own.code == 1 and "own address on eth0" in own.err
    assert lab.hbctl("node1", "lb", "setup-real-server", f"{VIP}/24").code == 2
    assert host_state(lab) == before


@pytest.mark.slow
@pytest.mark.needs("linux.uml", "/lib/systemd/systemd", "dbus-daemon")
@pytest.mark.timeout(200)
def test_real_server_setup_installs_a_systemd_unit_for_boot(tmp_path: Path) -> None:
    unit = "lvs-real-server.service"
    with UmlCluster(("one",), tmp_path, VIP, systemd=True) as machines:
        output = machines.run("one", f"python -m hbcore.cli.hbctl lb setup-real-server {VIP}")
        assert unit in output and "rc.local" not in output
        assert machines.run("one", f"systemctl is-enabled {unit}").strip() == "enabled"
        assert unit not in machines.run("one", f"systemd-analyze verify {unit}"), (
            "systemd-analyze reported a problem with the unit"
        )
        reset = f"ip addr del {VIP}/32 dev lo; echo 0 >{CONF}/arp_ignore; echo 0 >{CONF}/arp_announce"
        restored = machines.run("one", f"{reset}; systemctl start {unit}; ip -o addr show lo; cat {CONF}/arp_ignore")
        assert f" {VIP}/32 " in restored and restored.endswith("1\n"), restored
        machines.run("one", f"python -m hbcore.cli.hbctl lb setup-real-server {VIP} --undo")
        assert "not-found" in machines.run(
            "one", f"systemctl daemon-reload; systemctl is-enabled {unit} || echo not-found"
        )


# -- nodes that are real servers, too ----------------------------------------------------------------------------------


@pytest.fixture(scope="module", params=[BALANCER, pytest.param(f"IPv6addr::{VIP6}/64 httpd", marks=pytest.mark.slow)])
def both(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Cluster, str]]:
    """A cluster whose nodes are also real servers, with either a load balancer or an ordinary IPv6 group.

    The engine recognizes a load balancer by the name of its script, so IPVS is not needed.
    """
    config: Path = tmp_path_factory.mktemp("real") / "ha.d"
    shutil.copytree(TEMPLATE, config)
    script = config / "resource.d/ipvsadm"
    script.write_text(
        "#!/bin/sh\ncase $1 in start) touch /run/on ;; stop) rm -f /run/on ;;\n"
        "status) [ -e /run/on ] && echo running || echo stopped ;; esac\n"
    )
    (config / "haresources").write_text(f"{HOST['node1']} {request.param}\n")
    ip = VIP6 if VIP6 in request.param else VIP
    with Cluster(config=config, address=ip) as c:
        c.start()
        c.wait_served(by="node1", timeout=40)
        wait_two_way(c)
        assert "is also assigned to eth0" in real_server(c, "node1", ip)
        real_server(c, "node2", ip)
        yield c, ip


def interfaces_with(c: Cluster, node: str, ip: str) -> set[str]:
    return {line.split()[1] for line in sh(c, node, "ip -o addr").splitlines() if f" {ip}/" in line}


def switch_over_and_back(c: Cluster, ip: str) -> None:
    """Move the group to node2 and back, and assert that neither node reports an address conflict."""
    after = {node: last_event_id(c, node) for node in HOST}
    assert [interfaces_with(c, node, ip) for node in HOST] == [{"lo", "eth0"}, {"lo"}]
    with assert_no_split_brain(c):
        assert c.hbctl("node1", "standby", "--wait").code == 0
        c.wait_served(by="node2")
        assert [interfaces_with(c, node, ip) for node in HOST] == [{"lo"}, {"lo", "eth0"}]
        assert c.hbctl("node1", "online").code == 0
        c.wait_served(by="node1")
    assert [interfaces_with(c, node, ip) for node in HOST] == [{"lo", "eth0"}, {"lo"}]
    assert not [code for node in HOST for code in event_codes(c, node, after[node]) if code in CONFLICT_CODES]


def test_address_moves_between_nodes_that_are_real_servers(both: tuple[Cluster, str]) -> None:
    """The old owner keeps the address on lo without announcing it. A restarted daemon does not adopt it from there."""
    c, ip = both
    c.kill("node2", "hbcore")
    start_hbcored(c, "node2")
    wait_two_way(c)
    switch_over_and_back(c, ip)
    assert "group-found" not in event_codes(c, "node2")


@pytest.mark.needs("nft")
def test_real_server_takes_over_from_a_frozen_owner(both: tuple[Cluster, str]) -> None:
    c, ip = both
    after = last_event_id(c, "node2")
    with assert_no_split_brain(c):
        c.freeze("node1")
        c.wait_served(by="node2")
        c.thaw("node1")
        c.wait_served(by="node1", timeout=40)
    wait_two_way(c)
    assert "taken-over" in event_codes(c, "node2", after)
    assert interfaces_with(c, "node2", ip) == {"lo"}


@pytest.mark.slow
def test_foreign_real_server_that_answers_arp_is_reported_with_the_fix(both: tuple[Cluster, str]) -> None:
    c, ip = both
    after, director = last_event_id(c, "node1"), ip == VIP
    code = "vip-conflict-director" if director else "vip-conflict"
    c.set_foreign_host(True)
    text = wait_event(c, "node1", code, after)["text"]
    assert FOREIGN_MAC in text
    assert FOREIGN_MAC in until(lambda: alarms(c, "node1").get(code))
    assert (f"hbctl lb setup-real-server {ip}" in c.hbctl("node1", "status").out) is director
    c.set_foreign_host(False)
    until(lambda: code not in alarms(c, "node1"), 30)


@pytest.mark.slow
@pytest.mark.parametrize("both", [BALANCER], indirect=True)  # Linux sends no advertisements for IPv6 addresses on lo
def test_node_that_answers_arp_from_lo_is_reported_and_the_group_stays(both: tuple[Cluster, str]) -> None:
    c, ip = both
    real_server(c, "node2", ip, "--undo")
    after = last_event_id(c, "node1")
    sh(c, "node2", f"ip addr add {ip}/32 dev lo")
    wait_event(c, "node1", "vip-conflict-director", after)
    assert f"`hbctl lb setup-real-server {ip}`" in c.hbctl("node2", "config", "check").out
    real_server(c, "node2", ip)
    assert f"`hbctl lb setup-real-server {ip}`" not in c.hbctl("node2", "config", "check").out
    until(lambda: "vip-conflict-director" not in alarms(c, "node1"), 30)
    assert "group-stopped" not in event_codes(c, "node1", after), (
        "moving the load balancer would not resolve the conflict"
    )
    switch_over_and_back(c, ip)
