"""`hbctl doctor` on a running cluster, judged by its exit code and JSON findings.

A healthy cluster has only notes. Several faults are then injected on node2, and each must be reported both locally and
from node1 over SSH. The tests share one cluster and depend on their order.
"""

from __future__ import annotations

import json
import os
import shlex
import shutil
import subprocess
import sys
from collections.abc import Iterator, Mapping
from functools import partial
from itertools import permutations
from pathlib import Path
from typing import Any

import pytest

from hbcore.lab.lab import TEMPLATE_DIR
from tests.support import programs
from tests.support.api.sshd import SKIP_BASHRC
from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import HBCORED, HOST, alarms, event_codes, peer_contact, reset_cluster, until
from tests.support.paths import ROOT

pytestmark = pytest.mark.system

KEY = "auth 1\n1 sha256 6b1f0c9a7e2d4f58b3a1c0d9e8f706156b1f0c9a7e2d4f58b3a1c0d9e8f70615\n"
DISABLE_BOOT_SERVICES = "cd /etc && rm -f rc[2-5].d && mkdir rc2.d rc3.d rc4.d rc5.d"
HBCTL = f"env PYTHONPATH={ROOT} {sys.executable} -m hbcore.cli.hbctl"
SSHD = f"""Port 22
PidFile none
HostKey /var/log/ssh/host
AuthorizedKeysFile /var/log/ssh/key.pub
StrictModes no
UsePAM no
PermitRootLogin prohibit-password
SetEnv {SKIP_BASHRC}
"""
SSH = """User root
IdentityFile /var/log/ssh/key
UserKnownHostsFile /var/log/ssh/known
GlobalKnownHostsFile /dev/null
"""


@pytest.fixture(scope="module")
def c(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    config = tmp_path_factory.mktemp("doctor") / "ha.d"
    shutil.copytree(TEMPLATE_DIR, config)
    (config / "authkeys").write_text(KEY)
    (config / "authkeys").chmod(0o600)
    with Cluster(config=config) as cluster:
        cluster.start()
        reset_cluster(cluster)
        for node in HOST:
            result = cluster.run(node, "sh", "-ec", DISABLE_BOOT_SERVICES)
            assert result.code == 0, result.err
        # hbcored opens its TCP port only after the groups have had time to start.
        until(lambda: all(cluster.run(node, "ss", "-Hltn", "sport = 694").out for node in HOST), 30)
        yield cluster


DUPLICATE_NAME_ALARMS = {"alarm-duplicate-node-name", "alarm-join-refused"}
INJECT_FAULTS = """
cd /etc
echo "127.0.1.1 $(uname -n)" >hosts
rm ha.d/resource.d/httpd
cp /bin/sleep /run/keepalived
nft add table inet wall
nft add chain inet wall input '{ type filter hook input priority 0; policy accept; }'
nft add rule inet wall input udp dport 694 drop
/run/keepalived 1000 </dev/null >/dev/null 2>&1 &
"""


@pytest.fixture(scope="module")
def broken(c: Cluster) -> Cluster:
    """The shared cluster after node2 has been misconfigured for good and has lost contact with node1."""
    result = c.run("node2", "sh", "-ec", INJECT_FAULTS)
    assert result.code == 0, result.err
    until(lambda: peer_contact(c, "node2") == "lost")
    return c


def doctor(c: Cluster, node: str, *args: str) -> tuple[int, dict[tuple[str, str], dict[str, Any]]]:
    """Run `hbctl doctor` and return its exit code and its findings by (node, code), without the notes on standbys."""
    env = ["env", "HBCORE_SSH=ssh", "HBCORE_SSH_CONFIG=/var/log/ssh/ssh_config", f"HBCORE_REMOTE={HBCTL}"]
    result = c.run(node, *env, *shlex.split(HBCTL.removeprefix("env ")), "doctor", "--json", *args, timeout=40)
    assert result.err == "", result.err
    findings = (finding for finding in json.loads(result.out) if not finding["code"].startswith("standby-"))
    return result.code, {(finding["node"], finding["code"]): finding for finding in findings}


def set_up_ssh(c: Cluster, folder: Path) -> None:
    """Start sshd on node2 and authorize a key for node1."""
    for name in ("host", "key"):
        argv = ["ssh-keygen", "-q", "-t", "ed25519", "-N", "", "-C", "test", "-f", str(folder / name)]
        subprocess.run(argv, check=True, stdin=subprocess.DEVNULL)
    # Use a subdirectory, because the files in the log directory are printed on failure.
    client_dir, server_dir = (c.directory(node, "log") / "ssh" for node in HOST)
    for directory in (client_dir, server_dir):
        directory.mkdir()
    (server_dir / "sshd_config").write_text(SSHD)
    for name in ("host", "key.pub"):
        shutil.copy(folder / name, server_dir)
    (client_dir / "ssh_config").write_text(SSH)
    shutil.copy(folder / "key", client_dir)
    (client_dir / "known").write_text(f"{HOST['node2']} {(folder / 'host.pub').read_text()}")
    sshd = programs.find_program("sshd")
    result = c.run("node2", "sh", "-ec", f"mkdir -p -m 755 /run/sshd && {sshd} -f /var/log/ssh/sshd_config")
    assert result.code == 0, result.err


def list_problems(findings: Mapping[tuple[str, str], Any]) -> set[tuple[str, str]]:
    return {key for key, finding in findings.items() if finding["severity"] != "note"}


def test_healthy_cluster_has_no_problems_and_the_peer_is_listed_as_unchecked(c: Cluster) -> None:
    for node, peer in permutations(HOST):
        code, findings = doctor(c, node)
        assert (code, list_problems(findings)) == (0, set()), findings
        assert (HOST[peer], "unchecked-node") in findings and (HOST[node], "unchecked-port") not in findings


@pytest.mark.needs("nft")
def test_firewall_that_passes_only_established_connections_is_found_by_connecting(c: Cluster) -> None:
    """Like ufw's, its rules keep the heartbeats and the open tunnel working, and their verdict cannot be predicted."""
    rules = "tcp dport 694 tcp flags syn / syn,ack meta length > 1 drop"
    chain = f"chain input {{ type filter hook input priority 0; {rules}; }}"
    assert c.run("node2", "nft", f"table inet ufw {{ {chain}; }}").code == 0
    try:
        code, findings = doctor(c, "node1")
    finally:
        c.run("node2", "nft", "delete table inet ufw")
    assert (code, list_problems(findings)) == (1, {(HOST["node1"], "tunnel-port-blocked")}), findings
    assert HOST["node2"] in findings[HOST["node1"], "tunnel-port-blocked"]["fix"]


@pytest.mark.needs("nft", "getent")
def test_local_faults_are_reported_with_fixes(broken: Cluster) -> None:
    host = HOST["node2"]
    until(lambda: "why-script-missing-here" in alarms(broken, "node2"), 30)
    code, findings = doctor(broken, "node2")
    assert code == 1
    problems = list_problems(findings)
    fixes = {
        "loopback": host,
        "manager-running": "systemctl disable --now keepalived",
        "critical": "hbctl status",
    }
    assert {key for key in problems if not key[1].startswith("script-missing")} == {(host, name) for name in fixes}
    for name, fix in fixes.items():
        assert fix in findings[host, name]["fix"], findings
    assert len(problems) == len(fixes) + 1, "expected one more finding, for the missing script"
    assert (host, "unchecked-port") in findings


@pytest.mark.needs("nft", "sshd", "ssh", "ssh-keygen")
@pytest.mark.skipif(os.geteuid() != 0, reason="sshd in a user namespace cannot change its groups")
def test_peer_option_reports_remote_faults_over_ssh(broken: Cluster, tmp_path: Path) -> None:
    c = broken
    set_up_ssh(c, tmp_path)
    until(lambda: [link["state"] for link in c.status("node2")["links"]] == ["down"], 20)
    local, remote = HOST["node1"], HOST["node2"]
    code, findings = doctor(c, "node1", "--peer")
    assert code == 1
    assert {name for node, name in findings if node == remote} >= {"loopback", "manager-running", "link-down"}
    # The incident is critical while node2 tries to take over, which ends when its periodic check misses the script.
    assert {name for node, name in list_problems(findings) if node == local} <= {"link-down", "alarms", "critical"}
    (script,) = [finding for (node, name), finding in findings.items() if name.startswith("script-missing")]
    assert script["node"] == remote and f"{local} has it" in script["fix"]


def test_unreachable_peer_is_reported(c: Cluster) -> None:
    code, findings = doctor(c, "node1", "--peer", "root@192.168.100.99")
    assert code == 1
    (unreachable,) = [finding for (_, name), finding in findings.items() if name == "unchecked-peer"]
    assert "192.168.100.99" in unreachable["text"] and "ssh" in unreachable["fix"]


def duplicate_name_alarm(c: Cluster, node: str) -> str:
    """Return the node's duplicate name alarm once it includes a MAC address, or "" until then."""
    return next((text for code, text in alarms(c, node).items() if code in DUPLICATE_NAME_ALARMS and ":" in text), "")


def test_duplicate_node_name_is_reported_on_both_hosts_with_the_other_mac(c: Cluster) -> None:
    """On node2, hbcored is restarted under node1's name."""
    c.run("node2", "nft", "delete", "table", "inet", "wall")
    shutil.copy(TEMPLATE_DIR / "resource.d/httpd", c.directory("node2", "config") / "resource.d")
    c.kill("node2", "pulse", "TERM")
    until(lambda: not c.pids("node2", "hbcore"))
    name = HOST["node1"]
    start = f"setsid {shlex.join(HBCORED)} --node {name} </dev/null >>/var/log/hbcored.err 2>&1 &"
    assert c.run("node2", "sh", "-c", start).code == 0
    for node, other in (("node1", "node2"), ("node2", "node1")):
        mac = c.run(other, "cat", "/sys/class/net/eth0/address").out.strip()
        alarm = until(partial(duplicate_name_alarm, c, node), 20)
        assert mac in alarm
        assert "hostnamectl" in c.hbctl(node, "status").out
        assert DUPLICATE_NAME_ALARMS & set(event_codes(c, node))
