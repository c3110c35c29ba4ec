"""A load balancer's address on lo, for direct routing: who has it there serves, and answers nobody who asks for it.

Also where that machine is a node that runs the address's group at times. What answers is judged by others on the wire.
Must not know the engine, nor IPVS.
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

SIX = "fd00:100::100"
MAC = "02:68:62:00:00:01"  # of node1
FOREIGN = "02:68:62:00:00:42"
BALANCER = f"{VIP}/24/eth0 ipvsadm httpd"
RIVALS = {"vip-conflict", "vip-conflict-director", "peer-answers", "both-hold", "address-gone"}
CONF = "/proc/sys/net/ipv4/conf/all"

# Who answers at this address ("": the kernel finds nobody who has it), and whether anybody said by ARP or Neighbour
# Discovery that it has it. argv: address, port
ASK = """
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


def bits(ip: str) -> int:
    return 128 if ":" in ip else 32


def sh(c: Cluster, node: str, script: str) -> str:
    ran = c.run(node, "sh", "-c", script)
    assert ran.code == 0, (script, ran)
    return ran.out


def real_server(c: Cluster, node: str, *words: str) -> str:
    ran = c.hbctl(node, "lvs", "real-server", *words)
    assert ran.code == 0, ran
    return ran.out


def who(c: Cluster, ip: str, at: str = "") -> str:
    """As node2 finds out now. `at`: the MAC to which it sends, as a balancer does, which knows its real servers."""
    sh(c, "node1", "ip neigh flush dev eth0")
    sh(c, "node2", f"ip neigh flush dev eth0; {f'ip neigh replace {ip} lladdr {at} dev eth0' if at else ''}")
    ran = c.run("node2", sys.executable, "-c", ASK, ip, str(ECHO_PORT))
    sh(c, "node2", f"ip neigh del {ip} dev eth0 || :")
    assert ran.code == 0, ran
    return ran.out.strip()


def state(c: Cluster, node: str = "node1") -> str:
    """All that the command may change. (The kernel lists addresses of IPv6 the newest first.)"""
    return sh(
        c, node, f"ip -o addr show lo | sort; cat {CONF}/arp_ignore {CONF}/arp_announce; ls {SCRIPT_PATH} 2>&1 || :"
    )


# -- the command, on machines without hbcored --------------------------------------------------------------------------


@pytest.fixture(scope="module", params=[VIP, SIX])
def bare(request: pytest.FixtureRequest) -> Iterator[tuple[Cluster, str]]:
    with Cluster(command=(), address=request.param) as c:
        c.start()
        yield c, request.param


def test_it_serves_in_silence_now_and_after_a_boot_and_goes_without_a_trace(bare: tuple[Cluster, str]) -> None:
    c, ip = bare
    before = state(c)
    said = real_server(c, "node1", ip)
    assert SCRIPT_PATH in said and f"{ip}/{bits(ip)}" in said
    after = state(c)
    assert after != before
    assert [who(c, ip), who(c, ip, MAC)] == [",unclaimed", "node1,unclaimed"]
    assert "Nothing changes" in real_server(c, "node1", ip) and state(c) == after
    sh(c, "node1", f"ip addr del {ip}/{bits(ip)} dev lo; echo 0 >{CONF}/arp_ignore; echo 0 >{CONF}/arp_announce")
    sh(c, "node1", f"sh {SCRIPT_PATH}")
    assert state(c) == after, "what a boot does"
    real_server(c, "node1", ip, "--undo")
    assert state(c) == before
    assert "Nothing changes" in real_server(c, "node1", ip, "--undo")


def test_an_address_on_lo_alone_is_answered_for(lab: Cluster) -> None:
    """What the command is for, and that the test above can fail."""
    sh(lab, "node1", f"ip addr add {VIP}/32 dev lo")
    assert [who(lab, VIP), who(lab, VIP, MAC)] == ["node1,claimed"] * 2
    before = state(lab)
    real_server(lab, "node1", VIP)
    assert who(lab, VIP) == ",unclaimed"
    real_server(lab, "node1", VIP, "--undo")
    assert state(lab) == before, "it was there before, so it stays"


def test_settings_go_back_with_the_last_address_to_what_they_were(lab: Cluster) -> None:
    sh(lab, "node1", f"echo 2 >{CONF}/arp_ignore; echo 1 >{CONF}/arp_announce")
    before = state(lab)
    plan = json.loads(real_server(lab, "node1", VIP, "--dry-run", "--json"))
    assert (plan["added"], plan["settings"], plan["done"]) == (
        [f"{VIP}/32"], {"net.ipv4.conf.all.arp_announce": 2}, False,
    )  # fmt: skip
    assert state(lab) == before
    for ip in (VIP, "192.168.100.101", SIX):
        real_server(lab, "node1", ip)
    real_server(lab, "node1", VIP, "--undo")
    assert sh(lab, "node1", f"cat {CONF}/arp_ignore {CONF}/arp_announce").split() == ["2", "2"]
    real_server(lab, "node1", "192.168.100.101", "--undo")
    assert sh(lab, "node1", f"cat {CONF}/arp_ignore {CONF}/arp_announce").split() == ["2", "1"]
    real_server(lab, "node1", SIX, "--undo")
    assert state(lab) == before


def test_it_asks_on_a_terminal_and_refuses_what_is_no_balancers(lab: Cluster) -> None:
    before = state(lab)
    line = f"{sys.executable} -m hbcore.cli.hbctl lvs real-server {VIP}"
    asked = lab.run("node1", "script", "-qec", line, "/dev/null", stdin="n\n")
    assert asked.code == 1 and "Nothing was done" in asked.out and SCRIPT_PATH in asked.out, asked
    own = lab.hbctl("node1", "lvs", "real-server", "192.168.100.1")
    assert own.code == 1 and "own address on eth0" in own.err
    assert lab.hbctl("node1", "lvs", "real-server", f"{VIP}/24").code == 2
    assert state(lab) == before


@pytest.mark.slow
@pytest.mark.needs("linux.uml", "/lib/systemd/systemd", "dbus-daemon")
@pytest.mark.timeout(200)
def test_systemd_sets_it_at_boot(tmp_path: Path) -> None:
    unit = "lvs-real-server.service"
    with UmlCluster(("one",), tmp_path, VIP, systemd=True) as machines:
        said = machines.run("one", f"python -m hbcore.cli.hbctl lvs real-server {VIP}")
        assert unit in said and "rc.local" not in said
        assert machines.run("one", f"systemctl is-enabled {unit}").strip() == "enabled"
        assert unit not in machines.run("one", f"systemd-analyze verify {unit}"), "it names what it complains of"
        lost = f"ip addr del {VIP}/32 dev lo; echo 0 >{CONF}/arp_ignore; echo 0 >{CONF}/arp_announce"
        shown = machines.run("one", f"{lost}; systemctl start {unit}; ip -o addr show lo; cat {CONF}/arp_ignore")
        assert f" {VIP}/32 " in shown and shown.endswith("1\n"), shown
        machines.run("one", f"python -m hbcore.cli.hbctl lvs real-server {VIP} --undo")
        assert "not-found" in machines.run(
            "one", f"systemctl daemon-reload; systemctl is-enabled {unit} || echo not-found"
        )


# -- nodes that are real servers, too ----------------------------------------------------------------------------------


@pytest.fixture(scope="module", params=[BALANCER, f"IPv6addr::{SIX}/64 httpd"])
def both(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Cluster, str]]:
    """A load balancer, as the engine knows one by its script (IPVS itself does not matter); and an ordinary group."""
    config: Path = tmp_path_factory.mktemp("real") / "ha.d"
    shutil.copytree(TEMPLATE, config)
    script = config / "resource.d/ipvsadm"
    script.write_text(
        "#!/bin/sh\ncase $1 in start) touch /run/on ;; stop) rm -f /run/on ;;\n"
        "status) [ -e /run/on ] && echo running || echo stopped ;; esac\n"
    )
    (config / "haresources").write_text(f"{HOST['node1']} {request.param}\n")
    ip = SIX if SIX in request.param else VIP
    with Cluster(config=config, address=ip) as c:
        c.start()
        c.wait_served(by="node1", timeout=40)
        wait_two_way(c)
        assert "is on eth0, too" in real_server(c, "node1", ip)
        real_server(c, "node2", ip)
        yield c, ip


def devices(c: Cluster, node: str, ip: str) -> set[str]:
    return {line.split()[1] for line in sh(c, node, "ip -o addr").splitlines() if f" {ip}/" in line}


def there_and_back(c: Cluster, ip: str) -> None:
    """Nobody is taken for a second owner on the way."""
    after = {node: last_event_id(c, node) for node in HOST}
    assert [devices(c, node, ip) for node in HOST] == [{"lo", "eth0"}, {"lo"}]
    with assert_no_split_brain(c):
        assert c.hbctl("node1", "standby", "--wait").code == 0
        c.wait_served(by="node2")
        assert [devices(c, node, ip) for node in HOST] == [{"lo"}, {"lo", "eth0"}]
        assert c.hbctl("node1", "online").code == 0
        c.wait_served(by="node1")
    assert [devices(c, node, ip) for node in HOST] == [{"lo", "eth0"}, {"lo"}]
    assert not [code for node in HOST for code in event_codes(c, node, after[node]) if code in RIVALS]


def test_the_address_moves_between_real_servers(both: tuple[Cluster, str]) -> None:
    """Release and takeover: the one that gives it away keeps it on lo, and answers for it no more."""
    there_and_back(*both)


def test_a_new_daemon_finds_that_a_real_server_runs_no_group(both: tuple[Cluster, str]) -> None:
    c, ip = both
    c.kill("node2", "ours")
    start_hbcored(c, "node2")
    wait_two_way(c)
    there_and_back(c, ip)
    assert "group-found" not in event_codes(c, "node2")


@pytest.mark.needs("nft")
def test_a_real_server_takes_over_from_a_frozen_one(both: tuple[Cluster, str]) -> None:
    c, ip = both
    after = last_event_id(c, "node2")
    with assert_no_split_brain(c):
        c.freeze("node1")
        c.wait_served(by="node2")
        c.thaw("node1")
        c.wait_served(by="node1", timeout=40)
    wait_two_way(c)
    assert "taken-over" in event_codes(c, "node2", after)
    assert devices(c, "node2", ip) == {"lo"}


def test_a_real_server_that_answers_is_named_with_the_cure(both: tuple[Cluster, str]) -> None:
    c, ip = both
    after, director = last_event_id(c, "node1"), ip == VIP
    code = "vip-conflict-director" if director else "vip-conflict"
    c.set_foreign_host(True)
    text = wait_event(c, "node1", code, after)["text"]
    assert FOREIGN in text and (f"hbctl lvs real-server {ip}" in text) is director
    assert FOREIGN in until(lambda: alarms(c, "node1").get(code))
    c.set_foreign_host(False)
    until(lambda: code not in alarms(c, "node1"), 30)


@pytest.mark.parametrize("both", [BALANCER], indirect=True)  # nobody answers for an IPv6 address on lo
def test_a_node_that_answers_from_lo_is_named_with_the_cure_and_the_group_stays(both: tuple[Cluster, str]) -> None:
    c, ip = both
    real_server(c, "node2", ip, "--undo")
    after = last_event_id(c, "node1")
    sh(c, "node2", f"ip addr add {ip}/32 dev lo")
    assert f"`hbctl lvs real-server {ip}` there" in wait_event(c, "node1", "vip-conflict-director", after)["text"]
    assert f"`hbctl lvs real-server {ip}`" in c.hbctl("node2", "check").out
    real_server(c, "node2", ip)
    assert f"`hbctl lvs real-server {ip}`" not in c.hbctl("node2", "check").out
    until(lambda: "vip-conflict-director" not in alarms(c, "node1"), 30)
    assert "group-stopped" not in event_codes(c, "node1", after), "a load balancer has nothing to gain from a move"
    there_and_back(c, ip)
