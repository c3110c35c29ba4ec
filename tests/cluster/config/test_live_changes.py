"""Configuration changes take effect in the running processes, and disturb nothing else.

See docs/design/configuration.md#loading.
"""

from __future__ import annotations

import os
import re
import time
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import pytest

from tests.support.cluster.database import AUTHKEYS, HA_CF, INSTALL_AGENT
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import HBCORED, assert_no_event, assert_nothing_lost, peer_contact, until, write_file

pytestmark = pytest.mark.system

NODES = ("node1", "node2")
SECOND_IP = "192.168.100.101"
MOVED_IP = "192.168.100.102"
OTHER_IP = "192.168.100.110"
WEB = f"node1 {VIP}/24 httpd\n"
CHECKED = f"groups: {{{VIP}: {{checks: [carrier]}}}}\nchecks: {{carrier: {{link: eth0}}}}\n"
EVERYTHING = f"""\
fencing:
  node1: {{agent: fence_lab}}
  node2: {{agent: fence_lab}}
alerts:
  to: [http://127.0.0.1:9/ops]
accepted_risks:
  paused-vm: {{reason: physical}}
checks:
  carrier: {{link: eth0}}
  page: {{http: "http://{VIP}/"}}
groups:
  {VIP}: {{checks: [carrier]}}
  {OTHER_IP}:
    name: other
    checks: [page]
    starts_after: [{VIP}]
    hooks: {{active: "sh -c 'touch /var/log/active-$HBCORE_GROUP'"}}
"""
MAX_GROWTH_KB = 2048  # the event log and the address caches are bounded, but still grow by about 1 MB


@pytest.fixture
def c() -> Iterator[Cluster]:
    with Cluster(nodes=NODES, command=("sh", "-c", f'{INSTALL_AGENT}; exec "$@"', "boot", *HBCORED)) as cluster:
        for node in NODES:
            config = cluster.directory(node, "config")
            write_file(config / "ha.cf", HA_CF.format(interface="eth0", nodes=" ".join(NODES)))
            write_file(config / "haresources", WEB)
            write_file(config / "authkeys", AUTHKEYS)
        cluster.start()
        cluster.wait_served(by="node1")
        until(lambda: all(peer_contact(cluster, node) == "two-way" for node in NODES))  # a change needs both
        yield cluster


def run(c: Cluster, line: str) -> None:
    result = c.hbctl("node1", *line.split(), "--yes")
    assert result.code == 0, result


def apply_files(c: Cluster, haresources: str, yaml: str) -> None:
    write_file(c.directory("node1", "config") / "haresources", haresources)
    write_file(c.directory("node1", "config") / "hbcore.yaml", f"schema: 1\n{yaml}")
    run(c, "config apply")


def list_pids(c: Cluster) -> list[int]:
    return [pid for node in NODES for kind in ("pulse", "daemon") for pid in c.pids(node, kind)]


@contextmanager
def assert_undisturbed(c: Cluster) -> Iterator[None]:
    pids = list_pids(c)
    began = time.monotonic()
    yield
    assert_nothing_lost(c.watch(1.0, began))
    assert list_pids(c) == pids
    assert_no_event(c, "node1", {"lease-expired-stall", "guard-lost", "checker-exited", "recording-disabled"})


def wait_for_answer(c: Cluster, ip: str) -> None:
    until(lambda: c.run("node2", "timeout", "2", "bash", "-c", f": </dev/tcp/{ip}/80").code == 0)


def get_passing_since(c: Cluster, name: str) -> Any:
    checks = c.status("node1")["checks"]
    return next((check["since"] for check in checks if (check["name"], check["state"]) == (name, "passing")), None)


def test_each_kind_of_setting_changes_in_the_running_processes(c: Cluster) -> None:
    with assert_undisturbed(c):
        apply_files(c, f"node1 {VIP}/24 {SECOND_IP}/24 httpd\n", CHECKED)
        wait_for_answer(c, SECOND_IP)
        since = until(lambda: get_passing_since(c, "carrier"))

        apply_files(c, f"node1 {VIP}/24 {SECOND_IP}/24 httpd\nnode1 {OTHER_IP}/24 {MOVED_IP}/24\n", EVERYTHING)
        until((c.directory("node1", "log") / "active-other").exists)
        until(lambda: get_passing_since(c, "page"))
        assert get_passing_since(c, "carrier") == since
        assert all(len(c.status(node)["fence_devices"]) == 2 and c.status(node)["accepted_risks"] for node in NODES)

    pids = list_pids(c)  # the remaining changes restart the group, but no daemon
    merged = f"node1 {VIP}/24 {SECOND_IP}/24 httpd {MOVED_IP}/24\n"
    apply_files(c, merged, "")
    wait_for_answer(c, MOVED_IP)
    assert not c.status("node1")["checks"]

    apply_files(c, merged.replace(f" {MOVED_IP}/24", ""), f"groups: {{{VIP}: {{exclusive: true}}}}\n")
    until(lambda: VIP in c.run("node1", "ip", "address", "show", "permanent").out)
    assert "hbcore_guard" not in c.run("node1", "nft", "list", "tables").out
    assert OTHER_IP not in c.run("node1", "ls", "/run/hbcore/output").out
    assert list_pids(c) == pids

    (daemon,) = c.pids("node1", "daemon")
    c.kill("node1", "daemon")
    until(lambda: daemon not in c.pids("node1", "daemon"))
    assert until(lambda: c.status("node1"))["groups"][0]["exclusive"], "the next daemon must get the new configuration"


def count_descriptors(pid: int) -> int:
    return len(os.listdir(f"/proc/{pid}/fd"))


def read_memory_kb(pid: int) -> int:
    return int(re.findall(r"RssAnon:\s+(\d+)", Path(f"/proc/{pid}/status").read_text())[0])


@pytest.mark.slow
@pytest.mark.timeout(1800)
def test_consecutive_edits_lose_no_request_and_leak_nothing(c: Cluster, soak: bool) -> None:
    edit_count = 200 if soak else 40

    def replace_group(number: int) -> None:
        ip = f"10.1.0.{number + 1}"
        yaml = f"checks: {{c{number}: {{link: eth0}}}}\ngroups: {{{ip}: {{name: g{number}, checks: [c{number}]}}}}\n"
        apply_files(c, f"{WEB}node1 {ip}/32/eth0\n", yaml)

    with assert_undisturbed(c):
        for number in range(edit_count // 2):
            replace_group(number)
        descriptors = {pid: count_descriptors(pid) for pid in list_pids(c)}
        memory_kb = {pid: read_memory_kb(pid) for pid in descriptors}
        for number in range(edit_count // 2, edit_count):
            replace_group(number)
    until(lambda: all(count_descriptors(pid) <= count for pid, count in descriptors.items()))
    growth_kb = [read_memory_kb(pid) - before for pid, before in memory_kb.items()]
    assert max(growth_kb) < MAX_GROWTH_KB, growth_kb
    assert len(set(re.findall(r"10\.1\.0\.\d+", c.run("node1", "nft", "list", "ruleset").out))) == 1
