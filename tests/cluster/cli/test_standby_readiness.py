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
start) touch /run/mounted ;;
stop) rm -f /run/mounted ;;
status) [ -e /run/mounted ] && echo running || echo stopped ;;
esac
"""
BOOT = """mount --bind /etc/ha.d/ocf /usr/lib/ocf; touch /run/program /run/disk; mkdir /run/data
ip link add lan type veth peer name far; ip addr add 10.9.0.1/24 dev lan; ip link set lan up; ip link set far up
exec "$@"
"""
SCRIPT = "/etc/ha.d/resource.d/httpd"
# By the code of the finding: the alarm, the fault and its repair.
FAULTS = {
    "address-device-down": ("why-address-device-down", "ip link set lan down", "ip link set lan up"),
    "address-no-subnet": ("why-address-no-subnet", "ip -4 addr flush lan", "ip addr add 10.9.0.1/24 dev lan"),
    "address-on-port": ("why-address-on-port", "ip link add z type bridge; ip link set lan master z", "ip link del z"),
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
    examined = json.loads(c.hbctl("node2", "doctor", "--json").out)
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


def test_standby_is_not_verified_until_it_has_run_the_group(c: Cluster) -> None:
    def list_notes() -> list[list[str]]:
        nodes = json.loads(c.hbctl("node1", "status", "--json").out)["nodes"]
        return [[reason["code"] for reason in node["reasons"]] for node in nodes]

    c.run("node2", "rm", "/run/program")
    assert list_findings(c) == {"agent-validation-failed"}
    until(lambda: list_notes() == [[], ["standby-not-verified"]])
    c.run("node2", "touch", "/run/program")
    assert list_findings(c) == set()
    for node in ("node2", "node1"):
        result = c.hbctl("node1", "group", "move", "192.168.100.100", HOST[node], "--yes")
        assert result.code == 0, result
    until(lambda: list_notes() == [[], []])
