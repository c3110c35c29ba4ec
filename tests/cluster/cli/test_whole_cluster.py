"""`hbctl cluster stop --all` and `hbctl cluster start --all` over real SSH, judged by what the agents were asked to do.

The lab's nodes have no systemd, so a script stands in for systemctl.
"""

from __future__ import annotations

import json
import shlex
from collections.abc import Sequence
from typing import Any

import pytest

from tests.support.cluster.harness import Cluster, RunResult
from tests.support.cluster.node_ssh import DIR, build_hbctl_argv, set_up_ssh
from tests.support.cluster.queries import HBCORED, name_first_home, until, write_file
from tests.support.guides import read_procedure

pytestmark = [pytest.mark.needs("sshd", "ssh", "ssh-keygen"), pytest.mark.timeout(300)]

DB, APP, SPARE = (f"192.168.100.{host}" for host in (100, 101, 102))
BOOT = ("sh", "-c", 'mount --bind /etc/ha.d/bin /usr/local/sbin && exec "$@"', "boot", *HBCORED)
SERVICE = """#!/bin/sh
case $2 in
start) touch /run/$1; echo "$(date +%s.%N) start $1" >>/var/log/calls ;;
stop) [ ! -e /run/$1 ] || echo "$(date +%s.%N) stop $1" >>/var/log/calls; rm -f /run/$1 ;;
status) [ ! -e /run/slow-probe ] || sleep 5; [ -e /run/$1 ] && echo running || echo stopped ;;
esac
"""
FENCE_AGENT = """#!/bin/sh
grep -Eq '^action=(off|reboot)' && echo "$(date +%s.%N) fence peer" >>/var/log/calls
exit 0
"""
SYSTEMCTL = f"""#!/bin/sh
[ $1 = start ] || exit 0
setsid {shlex.join(HBCORED)} >>/var/log/hbcored.err 2>&1 </dev/null &
until [ -S /run/hbcore/hbcore.sock ]; do sleep 0.1; done
"""
# /etc/systemd is a link, which leads to the host's gates.
PRETEND_SYSTEMD = "rm -f /etc/systemd; mkdir -p /run/systemd/system"


def configure(c: Cluster, nodes: Sequence[str]) -> None:
    devices = "".join(f"  {node}: {{agent: fence_log, cuts_power: true}}\n" for node in nodes)
    for node in nodes:
        config = c.directory(node, "config")
        write_file(config / "ha.cf", f"mcast eth0 225.100.0.1 694 1 0\nnode {' '.join(nodes)}\nping 192.168.100.254\n")
        write_file(
            config / "haresources",
            f"node1 {DB}/24/eth0 logged::db\nnode2 {APP}/24/eth0 logged::app\nnode1 {SPARE}/24/eth0 logged::spare\n",
        )
        groups = f"groups:\n  {DB}: {{exclusive: true}}\n  {APP}: {{exclusive: true, starts_after: [{DB}]}}\n"
        write_file(config / "hbcore.yaml", f"schema: 1\nprofile: vm\n{groups}fencing:\n{devices}")
        (config / "authkeys").write_text("auth 1\n1 sha256 00112233445566778899aabbccddeeff\n")
        (config / "bin").mkdir()
        write_file(config / "bin/systemctl", SYSTEMCTL, 0o755)
        for name, text in (("resource.d/logged", SERVICE), ("bin/fence_log", FENCE_AGENT)):
            write_file(config / name, text, 0o755)


def take_calls(c: Cluster, nodes: Sequence[str]) -> list[str]:
    """Return the starts, stops and fence operations on all nodes since the previous call, in order."""
    calls = []
    for node in nodes:
        path = c.directory(node, "log") / "calls"
        calls += [f"{line} {node}" for line in path.read_text().splitlines()] if path.exists() else []
        path.unlink(missing_ok=True)
    return [call.partition(" ")[2] for call in sorted(calls)]


def locate_groups(c: Cluster) -> dict[str, str]:
    return {group["name"]: group["node"] for group in c.status("node1", 30)["groups"] if group["state"] == "started"}


def read_reply(result: RunResult, code: int = 0) -> Any:
    assert result.code == code, result
    return json.loads(result.out)


@pytest.mark.system
def test_stop_all_stops_each_group_once_and_start_all_restores_them() -> None:
    nodes = ("node1", "node2")
    with Cluster(command=BOOT, nodes=nodes) as c:
        configure(c, nodes)
        c.start(*nodes)
        hbctl = set_up_ssh(c, "node1", {node: node for node in nodes[1:]}, "/etc/ha.d/bin")
        until(lambda: locate_groups(c) == {DB: "node1", APP: "node2", SPARE: "node1"}, 90)
        assert c.hbctl("node1", "group", "stop", SPARE).code == 0
        take_calls(c, nodes)

        assert read_reply(hbctl("cluster", "stop", "--all", "--json"))["changed"]
        until(lambda: not any(c.pids(node, "hbcore") for node in nodes))
        assert take_calls(c, nodes) == ["stop app node2", "stop db node1"]
        assert not read_reply(hbctl("cluster", "stop", "--all", "--json"))["changed"]

        run_block(c, nodes, PRETEND_SYSTEMD)
        run_block(c, nodes[-1:], "touch /run/slow-probe")  # the order of the probes must not affect placement
        assert read_reply(hbctl("cluster", "start", "--all", "--json"))["changed"]
        run_block(c, nodes[-1:], "rm /run/slow-probe")
        assert locate_groups(c) == {DB: "node1", APP: "node2"}
        assert take_calls(c, nodes) == ["start db node1", "start app node2"]
        assert not read_reply(hbctl("cluster", "start", "--all", "--json"))["changed"]

        # An operator's stop outlasts the suspension that it finds, here that of an interrupted `cluster stop --all`.
        assert c.call_api("node1", "act", verb="group-stop", group=APP, procedure="cluster-stop")["accepted"]
        until(lambda: "alarm-suspended" in c.hbctl("node2", "health", "--json").out)
        assert read_reply(c.hbctl("node2", "group", "stop", APP, "--json"))["changed"]
        assert not read_reply(hbctl("cluster", "start", "--all", "--json"))["changed"]
        assert take_calls(c, nodes) == ["stop app node2"]

        assert c.run("node2", "sh", "-c", f"kill $(cat {DIR}/pid)").code == 0
        assert read_reply(hbctl("cluster", "stop", "--all", "--json"), 1)["error"]["code"] == "stop-all-unreachable"
        assert take_calls(c, nodes) == []


@pytest.mark.slow
def test_commands_for_one_host_work_over_ssh() -> None:
    nodes = ("node1", "node2")
    with Cluster(command=BOOT, nodes=nodes) as c:
        configure(c, nodes)
        c.start(*nodes)
        hbctl = set_up_ssh(c, "node1", {"node2": "node2"})
        until(lambda: len(locate_groups(c)) == 3, 90)
        (c.directory("node1", "config") / "haresources").unlink()  # the answers must come from node2

        def run_on_node2(*arguments: str) -> Any:
            return read_reply(hbctl(*arguments, "--host", "root@node2", "--json"))

        assert "225.100.0.1" in run_on_node2("system", "firewall")["nftables"][0]
        assert run_on_node2("replay")["node"] == "node2"
        assert run_on_node2("lb", "setup-real-server", "192.168.100.200")["added"] == ["192.168.100.200/32"]
        assert "192.168.100.200" in c.run("node2", "ip", "address", "show", "lo").out
        new_pid = run_on_node2("system", "reload")["new_pid"]
        assert c.run("node2", "cat", "/run/hbcore/hbcored.lock").out.strip() == str(new_pid)
        until(lambda: c.hbctl("node2", "cluster", "stop", "--dry-run").code == 0, 60)
        assert run_on_node2("cluster", "stop")["groups"][APP] == {"state": "started", "node": "node1"}


def run_block(c: Cluster, nodes: Sequence[str], block: str) -> None:
    """Run shell commands on each node in turn. `set_up_ssh` must have been called."""
    prelude = f'HOME={DIR}; hbctl() {{ {shlex.join(build_hbctl_argv("/etc/ha.d/bin"))} "$@"; }}\n'
    for node in nodes:
        result = c.run(node, "sh", "-ec", prelude + block, timeout=120)
        assert result.code == 0, (node, result)


@pytest.mark.slow
def test_cluster_is_backed_up_and_restored_as_documented() -> None:
    nodes = ("node1", "node2")
    (back_up,) = read_procedure("operation.md", "Back up the configuration")
    stop, restore, start = read_procedure("operation.md", "Restore a cluster")
    with Cluster(command=BOOT, nodes=nodes) as c:
        configure(c, nodes)
        c.start(*nodes)
        set_up_ssh(c, "node1", {"node2": "node2"})
        until(lambda: len(locate_groups(c)) == 3, 90)
        run_block(c, nodes, back_up)
        run_block(c, ["node1"], f"hbctl resource add {DB} logged::first --yes")
        run_block(c, ["node2"], f"hbctl resource add {DB} logged::second --yes")

        run_block(c, ["node1"], stop)
        take_calls(c, nodes)
        run_block(c, nodes, "umount /usr/local/sbin")  # the restore replaces the directory that is mounted there
        run_block(c, nodes, restore)
        run_block(c, nodes, f"mount --bind /etc/ha.d/bin /usr/local/sbin; {PRETEND_SYSTEMD}")
        run_block(c, ["node1"], start)
        assert sorted(take_calls(c, nodes)) == ["start app node2", "start db node1", "start spare node1"]
        run_block(c, ["node1"], f"hbctl group move {DB} node2 --yes")
        assert locate_groups(c)[DB] == "node2"


@pytest.mark.slow
def test_nodes_are_renamed_as_documented() -> None:
    names = {"node1": "db1", "node2": "db2", "node3": "db3"}
    nodes = tuple(names)
    stop, rename, start = read_procedure("operation.md", "Rename the nodes")
    with Cluster(command=BOOT, nodes=nodes) as c:
        configure(c, nodes)
        for node in nodes:
            file = c.directory(node, "config") / "hbcore.yaml"
            write_file(file, file.read_text().replace("true}", "true, failover: manual}", 1) + "witness: [node3]\n")
        c.start(*nodes)
        set_up_ssh(c, "node1", {node: f"{node},{names[node]}" for node in nodes[1:]})
        name_first_home(c, "node1", DB)
        until(lambda: len(locate_groups(c)) == 3, 90)
        assert c.hbctl("node1", "group", "stop", SPARE).code == 0

        run_block(c, ["node1"], stop)
        take_calls(c, nodes)
        for node, name in names.items():
            run_block(c, [node], f"hostname {name}; sed -i s/node/db/g /etc/hosts; {PRETEND_SYSTEMD}")
        run_block(c, nodes, rename)
        start_all, rotate_key = start.strip().splitlines()
        run_block(c, ["node1"], f"! {start_all}")
        assert take_calls(c, nodes) == [], "a home does not follow a new name"
        run_block(c, ["node1"], f"hbctl group move {DB} db1 --yes; {rotate_key}")
        until(lambda: locate_groups(c) == {DB: "db1", APP: "db2"})
        assert take_calls(c, nodes) == ["start db node1", "start app node2"]
        run_block(c, ["node1"], "hbctl config set auto_failback off --yes")
        assert "auto_failback off" in (c.directory("node3", "config") / "ha.cf").read_text()
