"""Failures without the guard: with `guard: off`, and on a kernel without nf_tables.

The address keeps answering when hbcored is killed or frozen. The peer must then wait and report why, and the status
must show protection gap H6. Judged by the client's ARP probes and by a capture on the switch.
tests/cluster/faults/test_process_failures.py and test_guard.py cover these faults with the guard.
"""

from __future__ import annotations

import shutil
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import (
    HBCORED,
    MOVE_CODES,
    alarms,
    assert_no_split_brain,
    assert_nothing_lost,
    event_codes,
    group_status,
    has_address,
    last_event_id,
    placement_reasons,
    read_ha_log,
    reset_cluster,
    start_hbcored,
    until,
    wait_event,
    wait_two_way,
    web_pids,
)
from tests.support.cluster.switchover_scenario import TEMPLATE

NO_NFTABLES = (sys.executable, "-m", "tests.support.processes.seccomp_exec", "--without-nftables", *HBCORED[2:])


def write_config(folder: Path, guard: str) -> Path:
    """Copy the lab's configuration with the given `guard` setting, and return its directory."""
    copy = folder / "ha.d"
    shutil.copytree(TEMPLATE, copy)
    (copy / "hbcore.yaml").write_text(f"schema: 1\nguard: {guard}\n")
    return copy


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    with Cluster(config=write_config(tmp_path_factory.mktemp("unguarded"), "off")) as c:
        c.start()
        reset_cluster(c)
        yield c


@pytest.fixture
def c(shared: Cluster) -> Cluster:
    for node, state in shared.call_lab("state")["nodes"].items():
        if state["power"] == "on" and not shared.pids(node, "pulse"):
            shared.power_off(node)
    reset_cluster(shared)
    return shared


def gap_text(c: Cluster, node: str = "node1") -> str:
    """Return the node's message for protection gap H6, or "" if it reports none."""
    return "".join(gap["text"] for gap in group_status(c, node)["protection"]["gaps"] if gap["code"] == "H6")


def wait_address_refreshed(c: Cluster) -> None:
    """Wait until the address has 5 s to live. Pulse refreshes it every 2 s (`address_refresh_ns`)."""
    until(lambda: "valid_lft 5sec" in c.run("node1", "ip", "-o", "addr", "show", "eth0").out, interval=0.02)


@pytest.mark.slow
def test_guard_off_reports_gap_h6_and_creates_no_nftables_table(c: Cluster) -> None:
    assert "(guard: off)" in gap_text(c) and "delayed by that time" in gap_text(c)
    assert gap_text(c) in c.hbctl("node1", "status", "--wide").out.replace("\n   ", "")
    assert not c.run("node1", "nft", "list", "tables").out
    assert "guard-unavailable" not in event_codes(c, "node1"), "a disabled guard must not be reported as missing"


@pytest.mark.slow
def test_killed_pulse_is_replaced_without_failover(c: Cluster) -> None:
    """The new pulse cannot know whether the lease expired, so the address is removed until the peer is heard."""
    pulse, daemon, service_pids = c.pids("node1", "pulse"), c.pids("node1", "daemon"), web_pids(c)
    after = last_event_id(c, "node2")
    with assert_no_split_brain(c):
        killed = c.kill("node1", "pulse")["at"]
        until(lambda: c.pids("node1", "daemon") not in ([], daemon))
        until(lambda: group_status(c, "node1")["state"] == "started")
        wait_two_way(c)
        time.sleep(0.5)
        report = c.report(killed)
        assert {owner["node"] for owner in report["owners"]} == {"node1"} and report["echo"]["ms"] < 500, report
    assert c.pids("node1", "pulse") not in ([], pulse) and web_pids(c) == service_pids
    assert not MOVE_CODES & set(event_codes(c, "node2", after))
    assert "pulse-died" in read_ha_log(c, "node1")


@pytest.mark.slow
@pytest.mark.exclusive  # on a busy host, the address expires before hbcored has started
def test_killed_hbcored_raises_peer_alarm_and_adopts_resources_on_restart(c: Cluster) -> None:
    service_pids = web_pids(c)
    with assert_no_split_brain(c):
        wait_address_refreshed(c)
        killed = c.kill("node1", "hbcore")["at"]
        alarm = until(lambda: alarms(c, "node2").get("why-vip-answers"))
        assert f"still answers for {VIP}" in alarm
        assert "alarm-lost-node" in alarms(c, "node2")
        time.sleep(1)  # two more deadtimes; hbcored needs the rest of the address's 5 s to start
        assert_nothing_lost(c.report(killed))
        assert "why-vip-answers" in placement_reasons(c, "node2")

        restarted_at = time.monotonic()
        start_hbcored(c, "node1")
        until(lambda: group_status(c, "node1")["state"] == "started", 15)
        wait_two_way(c)
        wait_event(c, "node1", "group-found")
        time.sleep(0.5)
        assert_nothing_lost(c.report(restarted_at))
    assert web_pids(c) == service_pids
    until(lambda: not alarms(c, "node2"))


@pytest.mark.slow
def test_peer_takes_over_once_the_node_with_killed_hbcored_loses_power(c: Cluster) -> None:
    """The takeover is blocked until the address has been silent for one deadtime."""
    with assert_no_split_brain(c):
        wait_address_refreshed(c)
        c.kill("node1", "hbcore")
        until(lambda: "why-vip-answers" in placement_reasons(c, "node2"))
        time.sleep(0.5)  # let the address answer a probe that was sent after the node was lost
        powered_off_at = c.power_off("node1")["at"]
        c.wait_served(by="node2", timeout=15)
        report = c.report(powered_off_at)
        assert 400 < report["echo"]["ms"] < 5000, report
        print(f"taken after {report['echo']['ms']} ms")


@pytest.mark.slow
def test_peer_takes_over_when_the_unrefreshed_address_expires(c: Cluster) -> None:
    """The address lifetime (`valid_lft`, 5 s) is a slower safeguard that also works without the guard."""
    with assert_no_split_brain(c):
        wait_address_refreshed(c)
        killed = c.kill("node1", "hbcore")["at"]
        c.wait_served(by="node2", timeout=15)
        gap = c.report(killed)["echo"]
        assert 3.5 < gap["from"] - killed < 5.5 and gap["ms"] < 3000, gap
        print(f"silent {gap['from'] - killed:.1f} s after the kill, taken {gap['ms']} ms later")
        assert not has_address(c, "node1")


@pytest.mark.slow
def test_peer_does_not_take_over_while_the_frozen_owner_answers(c: Cluster) -> None:
    service_pids = web_pids(c)
    with assert_no_split_brain(c):
        wait_address_refreshed(c)
        frozen = c.freeze("node1")["at"]
        until(lambda: "why-vip-answers" in alarms(c, "node2"))
        time.sleep(max(0.0, 3 - (time.monotonic() - frozen)))
        assert "why-vip-answers" in placement_reasons(c, "node2")
        assert_nothing_lost(c.report(frozen))
        thawed = c.thaw("node1")["at"]
        wait_two_way(c)
        until(lambda: group_status(c, "node1")["state"] == "started")
        c.wait_served(by="node1")
        report = c.report(thawed)
        assert {owner["node"] for owner in report["owners"]} == {"node1"} and report["echo"]["ms"] < 1000
        print(f"after the thaw: {report['echo']['ms']} ms, page {report['page']['ms']} ms")
    assert web_pids(c) == service_pids or "lapsed" in event_codes(c, "node1")


# -- a kernel without nf_tables ----------------------------------------------------------------------------------------


@pytest.mark.slow
def test_guard_auto_warns_and_runs_without_nf_tables(tmp_path: Path) -> None:
    with Cluster(command=NO_NFTABLES, config=write_config(tmp_path, "auto")) as c:
        c.start()
        reset_cluster(c)
        assert "(EPROTONOSUPPORT)" in gap_text(c), gap_text(c)
        event = wait_event(c, "node1", "guard-unavailable")
        assert event["severity"] == "warning" and "EPROTONOSUPPORT" in event["text"] and "H6" in event["text"]
        with assert_no_split_brain(c):
            c.freeze("node1")
            until(lambda: "why-vip-answers" in alarms(c, "node2"))
            c.thaw("node1")
            wait_two_way(c)


@pytest.mark.slow
def test_guard_required_refuses_to_start_without_nf_tables(tmp_path: Path) -> None:
    with Cluster(command=NO_NFTABLES, config=write_config(tmp_path, "required")) as c:
        c.start("node1")
        lines = until(lambda: startup_errors(c))
        (error,) = [line for line in lines if "hbcore.yaml: " in line]
        assert "EPROTONOSUPPORT" in error and VIP in error, error
        assert not any("Traceback" in line for line in lines)
        assert not has_socket(c)


def startup_errors(c: Cluster) -> list[str]:
    """Return the stderr lines of node1's hbcored once it has failed to start, or [] until then."""
    lines = (c.directory("node1", "log") / "hbcored.err").read_text().splitlines()
    return lines if lines and lines[-1].startswith("hbcored did not start") and not c.pids("node1", "hbcore") else []


def has_socket(c: Cluster) -> bool:
    return Path(c.socket("node1")).exists()
