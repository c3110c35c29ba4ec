"""Starting many addresses on one node under CPU load: status and events must show that all start and none moves."""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from hbcore.host.process import realtime
from tests.support.cluster.harness import TUTORIAL, Cluster
from tests.support.cluster.queries import HOST, event_codes, read_ha_log, until
from tests.support.cluster.tutorial_setups import copy_with_strong_key
from tests.support.processes.load import cpu_load

ADDRESSES = [f"192.168.100.{number}" for number in range(110, 150)]


@pytest.mark.slow
@pytest.mark.parametrize("lines", [40, 1])
def test_forty_addresses_start_under_cpu_load_without_moving(lines: int, tmp_path: Path) -> None:
    config = copy_with_strong_key(tmp_path, TUTORIAL)
    per_group = len(ADDRESSES) // lines
    groups = [ADDRESSES[start : start + per_group] for start in range(0, len(ADDRESSES), per_group)]
    (config / "haresources").write_text("".join(f"{HOST['node1']} {' '.join(group)}\n" for group in groups))
    with cpu_load(2), Cluster(config=config) as c:
        c.start()
        until(lambda: _count_started(c) == len(ADDRESSES), 100, interval=0.2)
        assert not {"group-stopped", "moving", "start-failed"} & {*event_codes(c, "node1"), *event_codes(c, "node2")}


@pytest.mark.slow
@pytest.mark.exclusive  # its busy loops starve other tests, and their load would reduce the share further
def test_fifty_groups_start_on_a_starved_daemon(tmp_path: Path) -> None:
    """With a small share of one core, the daemon cannot start 500 addresses before one start deadline."""
    if realtime.probe_scheduling():
        pytest.skip("requires real-time scheduling")
    config = copy_with_strong_key(tmp_path, TUTORIAL)
    groups = [" ".join(f"10.0.{group}.{host}/16/eth0" for host in range(1, 11)) for group in range(50)]
    (config / "haresources").write_text("".join(f"{HOST['node1']} {group}\n" for group in groups))
    with Cluster(config=config) as c:
        c.start("node1")
        until(lambda: "daemon-started" in read_ha_log(c, "node1"))
        (daemon,) = c.pids("node1", "daemon")
        core = {min(os.sched_getaffinity(0))}
        os.sched_setaffinity(daemon, core)
        with cpu_load(12) as loops:
            for loop in loops:
                os.sched_setaffinity(loop, core)
            c.start("node2")
            until(lambda: read_ha_log(c, "node1").count("group-started") >= len(groups), 50, interval=0.5)
        until(
            lambda: (
                _count_started(c) == 500 and os.sched_getscheduler(daemon) & ~os.SCHED_RESET_ON_FORK == os.SCHED_OTHER
            )
        )


def _count_started(c: Cluster) -> int:
    groups = c.status("node1", timeout=10)["groups"]
    return sum(resource["state"] == "started" for group in groups for resource in group["resources"])
