"""hbcored, `hbctl config check` and `hbctl doctor` agree on what is wrong with a standby."""

from __future__ import annotations

import json
import shutil
from collections.abc import Iterator

import pytest

from hbcore.lab.lab import TEMPLATE_DIR
from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import HBCORED, HOST, alarms, until

pytestmark = pytest.mark.slow

# Like the stock agents, it answers a probe with "not running" if its program is missing.
AGENT = """#!/bin/sh
case $1 in
validate-all) [ -e /run/program ] || { echo "ocf-exit-reason:no program"; exit 5; } ;;
start) [ -e /run/program ] && touch /run/app ;;
stop) rm -f /run/app ;;
monitor) [ -e /run/app ] || exit 7 ;;
esac
"""
FILESYSTEM = """#!/bin/sh
case $4 in
start) mount -n --bind "$2" "$2" ;;
stop) umount -n "$2" ;;
status) mountpoint -q "$2" && echo running || echo stopped ;;
esac
"""
BOOT = """mount --bind /etc/ha.d/ocf /usr/lib/ocf; touch /run/program /run/disk; mkdir /run/data
ip link add lan type veth peer name far; ip addr add 10.9.0.1/24 dev lan; ip link set lan up; ip link set far up
exec "$@"
"""
VIP = "192.168.100.100"
SCRIPT = "/etc/ha.d/resource.d/httpd"
# By the code of the finding: the alarm, the fault and its repair.
FAULTS = {
    "address-device-down": ("why-address-device-down", "ip link set lan down", "ip link set lan up"),
    "alarm-disk-missing": ("alarm-disk-missing", "rm /run/disk", "touch /run/disk"),
    "script-not-executable": ("why-script-missing-here", f"chmod -x {SCRIPT}", f"chmod +x {SCRIPT}"),
}


@pytest.fixture(scope="module")
def c(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    config = tmp_path_factory.mktemp("readiness") / "ha.d"
    shutil.copytree(TEMPLATE_DIR, config)
    (config / "ocf/resource.d/test").mkdir(parents=True)
    for name, text in (("ocf/resource.d/test/app", AGENT), ("resource.d/Filesystem", FILESYSTEM)):
        (config / name).write_text(text)
        (config / name).chmod(0o755)
    resources = "192.168.100.100/24/eth0 10.9.0.100 Filesystem::/run/disk::/run/data::ext4 httpd ocf:test:app"
    (config / "haresources").write_text(f"{HOST['node1']} {resources}\n")
    (config / "hbcore.yaml").write_text("schema: 1\nprofile: wan\n")
    with Cluster(("sh", "-c", BOOT, "boot", *HBCORED), config) as cluster:
        cluster.start()
        until(lambda: cluster.status("node2")["groups"][0]["state"] == "started", 120)
        yield cluster


def list_findings(c: Cluster) -> set[str]:
    """Return the codes of the standby's problems with haresources, which both commands must report alike."""
    checked = map(json.loads, c.hbctl("node2", "config", "check", "--json").out.splitlines())
    problems = [item for item in checked if item["file"] == "haresources" and item["severity"] != "note"]
    texts = {item["code"]: item["text"] for item in problems if not item["code"].startswith("power-loss")}
    examined = [item for item in json.loads(c.hbctl("node2", "doctor", "--json").out) if item["severity"] != "note"]
    assert {
        item["code"]: item["text"].partition(": ")[2] for item in examined if "/haresources" in item["text"]
    } == texts
    return set(texts)


@pytest.mark.parametrize("code", FAULTS)
def test_broken_standby_is_reported_by_all(c: Cluster, code: str) -> None:
    alarm, fault, repair = FAULTS[code]
    assert c.run("node2", "sh", "-ec", fault).code == 0
    try:
        until(lambda: alarm in alarms(c, "node2"), 90)
        assert list_findings(c) == {code}
    finally:
        c.run("node2", "sh", "-ec", repair)
    until(lambda: alarm not in alarms(c, "node2"), 90)


def test_standby_is_untested_until_it_has_run_the_present_resources(c: Cluster) -> None:
    def list_tested(node: str) -> list[bool]:
        (group,) = json.loads(c.hbctl(node, "status", "--json").out)["groups"]
        return [record["at"] is not None for record in group["last_served"]]

    def list_notes() -> list[tuple[str, str]]:
        findings = json.loads(c.hbctl("node1", "doctor", "--json").out)
        return [(item["node"], item["code"]) for item in findings if item["code"].startswith("standby-")]

    def read_metric() -> float:
        lines = c.hbctl("node1", "metrics").out.splitlines()
        (sample,) = (line for line in lines if line.startswith("hbcore_group_last_served") and HOST["node2"] in line)
        return float(sample.split()[-1])

    def run(*arguments: str) -> int:
        return c.hbctl("node1", "group", *arguments, "--yes").code

    c.run("node2", "rm", "/run/program")
    assert list_findings(c) == {"agent-validation-failed"}
    assert run("move", VIP, HOST["node2"]) == 1
    until(lambda: list_tested("node1") == list_tested("node2") == [True, False])
    assert list_notes() == [(HOST["node2"], "standby-untested")] and read_metric() == 0
    c.run("node2", "touch", "/run/program")
    assert list_findings(c) == set()
    assert run("cleanup", VIP) == run("move", VIP, HOST["node2"]) == run("move", VIP, HOST["node1"]) == 0
    assert list_notes() == [(HOST["node2"], "standby-ran")] and read_metric() > 0
    c.power_off("node2")
    until(lambda: list_notes() == [(HOST["node2"], "standby-unknown")], 90)
    c.power_on("node2")
    until(lambda: list_tested("node1") == [True, True] and c.hbctl("node1", "health").code == 0, 120)
    assert run("edit", VIP, "--name", "shop", "--note", "renamed") == 0
    until(lambda: list_tested("node1") == [True, True])
    assert run("edit", "shop", "--add", "192.168.100.105/24/eth0") == 0
    until(lambda: list_tested("node1") == list_tested("node2") == [True, False])
    until(lambda: c.hbctl("node1", "health").code == 0, 60)
