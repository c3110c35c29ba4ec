"""The tutorial's five setups with Apache, MariaDB and PHP from Debian, on a file system that both nodes can mount.

A power off cuts network and disk at once: what was not written is lost, and the database recovers. What it does not
simulate: a controller that acknowledges writes it has only in a cache, and a disk that tears a sector.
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
    assert_one_owner,
    event_codes,
    group_status,
    last_event_id,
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
    done = c.run(node, "pkill", "-KILL", programs)
    assert done.code == 0, f"no {programs} on {node}"


# -- web servers -------------------------------------------------------------------------------------------------------


@pytest.mark.parametrize("name", ["a", pytest.param("b", marks=pytest.mark.slow)])
def test_a_web_server_fails_over_and_home(name: str, tmp_path: Path) -> None:
    with running_site(name, tmp_path) as (c, _):
        c.wait_served(by="node1", timeout=20)
        off = c.power_off("node1")["at"]
        c.wait_served(by="node2", timeout=DATABASE_TIMEOUT_S)
        away = c.report(off)
        on = c.power_on("node1")["at"]
        c.wait_served(by="node1", timeout=DATABASE_TIMEOUT_S)
        back = c.report(on)
        print(f"{name}: power off: page away {away['page']['ms']} ms, failback: {back['page']['ms']} ms")
        assert_one_owner(away)
        assert_one_owner(back)


@pytest.mark.slow
def test_a_killed_apache_is_started_again_and_moved_when_that_does_not_help(tmp_path: Path) -> None:
    with running_site("b", tmp_path, f"      apache: {FAST_MONITOR}\n") as (c, _):
        c.wait_served(by="node1", timeout=20)
        for count in range(1, 4):
            after = last_event_id(c, "node1")
            kill(c, "node1", "apache2")
            failed = wait_event(c, "node1", "resource-failed", after)
            assert f"(failure {count})" in failed["text"]
            wait_event(c, "node1", "group-started", after, 20)
            assert resource(c, "node1", "apache")["failcount"] == count
        c.wait_served(by="node1", timeout=20)
        kill(c, "node1", "apache2")
        until(lambda: site_owner(c) == "node2", DATABASE_TIMEOUT_S)
        c.wait_served(by="node2", timeout=20)
        assert "moving" in event_codes(c, "node1")
        assert c.hbctl("node1", "group", "clear", VIP, "--yes").code == 0
        until(lambda: site_owner(c) == "node1", DATABASE_TIMEOUT_S)


@pytest.mark.slow
def test_two_nodes_active_each_with_a_service_of_its_own(tmp_path: Path) -> None:
    def served(address: str) -> str:
        code = "import sys, urllib.request as u; print(u.urlopen(f'http://{sys.argv[1]}/', timeout=2).read().decode())"
        return c.run("client", sys.executable, "-c", code, address).out

    with running_site("d", tmp_path) as (c, _):
        until(lambda: HOST["node1"] in served(VIP) and HOST["node2"] in served(SECOND_VIP), 20)
        c.power_off("node1")
        until(lambda: HOST["node2"] in served(VIP), 20)
        assert HOST["node2"] in served(SECOND_VIP), "it was never away"
        c.power_on("node1")
        until(lambda: HOST["node1"] in served(VIP), DATABASE_TIMEOUT_S)
        c.power_off("node2")
        until(lambda: HOST["node1"] in served(SECOND_VIP), 20)
        c.power_on("node2")
        until(lambda: HOST["node2"] in served(SECOND_VIP), DATABASE_TIMEOUT_S)


# -- a stop that hangs -------------------------------------------------------------------------------------------------

STUCK = """#!/bin/sh
case $1 in
start) touch /run/stuck ;;
stop) [ ! -e /run/stuck ] || sleep 600 ;;
status) [ ! -e /run/stuck ] || echo running ;;
esac
"""


@pytest.mark.slow
def test_a_stop_that_hangs_is_killed_and_blocks_and_nothing_is_mounted_twice(tmp_path: Path) -> None:
    setup = SETUPS["b"]
    with SharedDisk(tmp_path) as disk:
        populate_disk(setup, disk)
        config = write_setup_config(setup, tmp_path)
        line = (config / "haresources").read_text().rstrip()
        (config / "haresources").write_text(f"{line} stuck\n")
        (config / "hbcore.yaml").write_text(
            f"schema: 1\ngroups:\n  {VIP}:\n    resources:\n      stuck: {{stop: 1, status: 1}}\n"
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
            assert site_owner(c) == "", "node2 does not take what node1 could not let go"
            c.power_off("node1")
            until(lambda: site_owner(c) == "node2", DATABASE_TIMEOUT_S)
            assert disk.double_mounts == []


# -- databases ---------------------------------------------------------------------------------------------------------


def written(c: Cluster) -> None:
    """Returns when the table has ROWS more."""
    before = len(read_rows(c))
    until(lambda: len(read_rows(c)) >= before + ROWS, DATABASE_TIMEOUT_S, 0.2)


def moved(c: Cluster, to: str) -> None:
    until(lambda: site_owner(c) == to, DATABASE_TIMEOUT_S)
    both = [node for node in HOST if c.call_lab("state")["nodes"][node]["power"] == "on"]
    if len(both) == 2:
        wait_two_way(c)


def power(c: Cluster) -> None:
    c.power_off("node1")
    moved(c, "node2")
    c.power_on("node1")
    moved(c, "node1")


def standby(c: Cluster) -> None:
    c.call_api("node1", "act", verb="standby", node=HOST["node1"])
    moved(c, "node2")
    c.call_api("node1", "act", verb="online", node=HOST["node1"])
    moved(c, "node1")


def by_hand(c: Cluster) -> None:
    c.call_api("node1", "act", verb="group-move", group=VIP, node=HOST["node2"])
    moved(c, "node2")
    c.call_api("node2", "act", verb="group-clear", group=VIP)
    moved(c, "node1")


def clean_stop(c: Cluster) -> None:
    c.kill("node1", "pulse", "TERM")
    until(lambda: site_owner(c) == "node2", DATABASE_TIMEOUT_S)
    until(lambda: not c.pids("node1", "ours"), DATABASE_TIMEOUT_S)
    c.power_off("node1")
    c.power_on("node1")
    moved(c, "node1")


def killed(c: Cluster) -> None:
    for count in range(1, 5):
        kill(c, "node1", "mysqld_safe|mariadbd")  # the first would start the second again by itself
        until(lambda: resource(c, "node1", "mysql")["failcount"] == count or site_owner(c) == "node2", 20)  # noqa: B023
        until(lambda: site_owner(c) != "", DATABASE_TIMEOUT_S)
    moved(c, "node2")
    c.call_api("node2", "act", verb="group-clear", group=VIP)
    moved(c, "node1")


FAILOVERS: tuple[Callable[[Cluster], None], ...] = (power, standby, by_hand, clean_stop, killed)


@pytest.mark.parametrize("failovers", [FAILOVERS[:1], pytest.param(FAILOVERS, marks=pytest.mark.slow)], ids=["2", "10"])
def test_a_database_keeps_every_acknowledged_row_over_failovers(
    failovers: tuple[Callable[[Cluster], None], ...], tmp_path: Path
) -> None:
    with (
        running_site("c", tmp_path, f"      mysql: {FAST_MONITOR}\n") as (c, _),
        RowWriter(c, "database", tmp_path) as writer,
    ):
        begun = time.monotonic()
        for fail in failovers:
            written(c)
            fail(c)
            print(f"{fail.__name__}: there and home, {time.monotonic() - begun:.0f} s")
        written(c)
        writer.finish()
        found = read_rows(c)
    assert_no_rows_lost(writer, found)


@pytest.mark.slow
def test_a_page_that_writes_to_its_database_over_failovers(tmp_path: Path) -> None:
    with running_site("e", tmp_path) as (c, _), RowWriter(c, "page", tmp_path) as writer:
        c.wait_served(by="node1", timeout=30)
        for fail in (power, standby):
            written(c)
            fail(c)
        written(c)
        writer.finish()
        found = read_rows(c)
    assert_no_rows_lost(writer, found)
