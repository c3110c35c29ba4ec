"""The tutorial's setups with Debian's Apache, MariaDB and PHP, on a file system that both nodes can mount.

Judged by the client, the acknowledged database rows and the mounts. A power-off cuts network and disk at once, so
unwritten data is lost and the database must recover. Volatile controller caches and torn sectors are not simulated.
"""

from __future__ import annotations

import os
import sys
import time
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pytest

from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import (
    HOST,
    alarms,
    confirm_off,
    group_status,
    until,
    wait_event,
    wait_two_way,
)
from tests.support.cluster.shared_disk import SharedDisk
from tests.support.cluster.tutorial_setups import SECOND_VIP, SETUPS, populate_disk, write_setup_config
from tests.support.cluster.web_site import (
    DATABASE_TIMEOUT_S,
    FAST_MONITOR,
    NEEDED_PROGRAMS,
    RowWriter,
    assert_no_rows_lost,
    read_rows,
    running_site,
    site_owner,
)

pytestmark = [
    pytest.mark.needs(*NEEDED_PROGRAMS),
    pytest.mark.timeout(400),
    pytest.mark.skipif(os.geteuid() != 0, reason="a loop device and its file system are root's to mount"),
]
ROWS = 60  # written before each failover, and after the last


def resource(c: Cluster, node: str, name: str) -> dict[str, Any]:
    return next(dict(r) for r in group_status(c, node)["resources"] if r["name"] == name)


def kill(c: Cluster, node: str, programs: str) -> None:
    result = c.run(node, "pkill", "-KILL", programs)
    assert result.code == 0, f"no {programs} on {node}"


# -- web servers -------------------------------------------------------------------------------------------------------


@pytest.mark.slow
def test_active_active_groups_fail_over_independently(tmp_path: Path) -> None:
    def fetch_page(address: str) -> str:
        code = "import sys, urllib.request as u; print(u.urlopen(f'http://{sys.argv[1]}/', timeout=2).read().decode())"
        return c.run("client", sys.executable, "-c", code, address).out

    with running_site("d", tmp_path) as (c, _):
        until(lambda: HOST["node1"] in fetch_page(VIP) and HOST["node2"] in fetch_page(SECOND_VIP), 20)
        c.power_off("node1")
        until(lambda: HOST["node2"] in fetch_page(VIP), 20)
        assert HOST["node2"] in fetch_page(SECOND_VIP), "the second group must not be affected"
        c.power_on("node1")
        until(lambda: HOST["node1"] in fetch_page(VIP), DATABASE_TIMEOUT_S)
        c.power_off("node2")
        until(lambda: HOST["node1"] in fetch_page(SECOND_VIP), 20)
        c.power_on("node2")
        until(lambda: HOST["node2"] in fetch_page(SECOND_VIP), DATABASE_TIMEOUT_S)


# -- hung stop ---------------------------------------------------------------------------------------------------------

STUCK = """#!/bin/sh
case $1 in
start) touch /run/stuck ;;
stop) [ ! -e /run/stuck ] || sleep 600 ;;
status) [ ! -e /run/stuck ] || echo running ;;
esac
"""


@pytest.mark.slow
def test_hung_stop_blocks_the_group_and_the_disk_is_never_mounted_twice(tmp_path: Path) -> None:
    setup = SETUPS["b"]
    with SharedDisk(tmp_path) as disk:
        populate_disk(setup, disk)
        config = write_setup_config(setup, tmp_path)
        line = (config / "haresources").read_text().rstrip()
        (config / "haresources").write_text(f"{line} stuck\n")
        (config / "hbcore.yaml").write_text(
            f"schema: 1\ngroups:\n  {VIP}:\n    resources:\n      stuck: {{stop_timeout: 1, monitor_timeout: 1}}\n"
        )
        script = config / "resource.d/stuck"
        script.parent.mkdir(exist_ok=True)
        script.write_text(STUCK)
        with Cluster(config=config) as c:
            disk.attach(c)
            c.start()
            until(lambda: site_owner(c) == "node1", DATABASE_TIMEOUT_S)
            c.call_api("node1", "act", verb="standby", node=HOST["node1"])
            wait_event(c, "node1", "stop-failed", timeout=20)
            wait_event(c, "node1", "stop-blocked", timeout=60)
            assert "blocked" in str(alarms(c, "node1")) and disk.mounted_on() == ["node1"]
            assert site_owner(c) == "", "node2 must not start a group that node1 could not stop"
            c.power_off("node1")
            confirm_off(c, "node2", HOST["node1"])
            until(lambda: site_owner(c) == "node2", DATABASE_TIMEOUT_S)
            assert disk.double_mounts == []


# -- databases ---------------------------------------------------------------------------------------------------------


def wait_for_rows(c: Cluster) -> None:
    """Wait until `ROWS` more rows have been written."""
    before = len(read_rows(c))
    until(lambda: len(read_rows(c)) >= before + ROWS, DATABASE_TIMEOUT_S, 0.2)


def wait_moved(c: Cluster, to: str) -> None:
    until(lambda: site_owner(c) == to, DATABASE_TIMEOUT_S)
    powered_on = [node for node in HOST if c.call_lab("state")["nodes"][node]["power"] == "on"]
    if len(powered_on) == 2:
        wait_two_way(c)


def power_cycle(c: Cluster) -> None:
    c.power_off("node1")
    confirm_off(c, "node2", HOST["node1"])
    wait_moved(c, "node2")
    c.power_on("node1")
    wait_moved(c, "node1")


def standby(c: Cluster) -> None:
    c.call_api("node1", "act", verb="standby", node=HOST["node1"])
    wait_moved(c, "node2")
    c.call_api("node1", "act", verb="online", node=HOST["node1"])
    wait_moved(c, "node1")


def manual_move(c: Cluster) -> None:
    c.call_api("node1", "act", verb="group-move", group=VIP, node=HOST["node2"])
    wait_moved(c, "node2")
    c.call_api("node2", "act", verb="group-unpin", group=VIP)
    wait_moved(c, "node1")


def clean_stop(c: Cluster) -> None:
    c.kill("node1", "pulse", "TERM")
    until(lambda: site_owner(c) == "node2", DATABASE_TIMEOUT_S)
    until(lambda: not c.pids("node1", "hbcore"), DATABASE_TIMEOUT_S)
    c.power_off("node1")
    c.power_on("node1")
    wait_moved(c, "node1")


def kill_database(c: Cluster) -> None:
    for count in range(1, 5):
        kill(c, "node1", "mysqld_safe|mariadbd")  # mysqld_safe would restart mariadbd
        until(lambda: resource(c, "node1", "mysql")["failcount"] == count or site_owner(c) == "node2", 20)  # noqa: B023
        until(lambda: site_owner(c) != "", DATABASE_TIMEOUT_S)
    wait_moved(c, "node2")
    c.call_api("node2", "act", verb="cleanup", group=VIP)
    wait_moved(c, "node1")


FAILOVERS: tuple[Callable[[Cluster], None], ...] = (power_cycle, standby, manual_move, clean_stop, kill_database)


@pytest.mark.slow
def test_database_keeps_every_acknowledged_row_across_failovers(tmp_path: Path) -> None:
    with (
        running_site("c", tmp_path, f"      mysql: {FAST_MONITOR}\n") as (c, _),
        RowWriter(c, "database", tmp_path) as writer,
    ):
        started_at = time.monotonic()
        for fail in FAILOVERS:
            wait_for_rows(c)
            fail(c)
            print(f"{fail.__name__}: there and home, {time.monotonic() - started_at:.0f} s")
        wait_for_rows(c)
        writer.finish()
        rows = read_rows(c)
    assert_no_rows_lost(writer, rows)


@pytest.mark.slow
def test_php_page_keeps_every_acknowledged_row_across_failovers(tmp_path: Path) -> None:
    with running_site("e", tmp_path) as (c, _), RowWriter(c, "page", tmp_path) as writer:
        c.wait_served(by="node1", timeout=30)
        for fail in (power_cycle, standby):
            wait_for_rows(c)
            fail(c)
        wait_for_rows(c)
        writer.finish()
        rows = read_rows(c)
    assert_no_rows_lost(writer, rows)
