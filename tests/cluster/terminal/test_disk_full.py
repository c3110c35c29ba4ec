"""A real MariaDB runs out of disk space, and the administrator recovers it while the TUI runs in tmux.

The alarm on the screen must name the file system. The administrator disables the database, clears the failure, frees
space and enables the database again, as described in docs/guide/troubleshooting.md.
"""

from __future__ import annotations

import os
from pathlib import Path

import pytest

from tests.support.cluster.harness import VIP
from tests.support.cluster.queries import HOST, until
from tests.support.cluster.tutorial_setups import MOUNT_POINT
from tests.support.cluster.web_site import DATABASE_TIMEOUT_S, running_site, site_owner
from tests.support.tui.tmux import WIDE, Tmux


@pytest.mark.slow
@pytest.mark.needs("tmux", "mariadbd", "mkfs.ext4", "losetup", "/usr/lib/ocf/resource.d/heartbeat/mysql")
@pytest.mark.skipif(os.geteuid() != 0, reason="a loop device and its file system are root's to mount")
def test_full_disk_is_named_in_the_alarm_and_cleanup_restarts_the_database(tmp_path: Path) -> None:
    with running_site("c", tmp_path) as (c, disk), Tmux([c.socket(node) for node in HOST], WIDE) as tmux:
        tmux.shows("HEALTHY", "mysql")
        c.run("node1", "sh", "-c", f"cat /dev/zero > {MOUNT_POINT}/backup; pkill -KILL mariadbd")
        tmux.select(VIP)
        tmux.press_until("Enter", lambda screen: "Details of" in screen)
        tmux.shows(*(f"start on {node}: no space left on {MOUNT_POINT}" for node in HOST), seconds=90)
        tmux.press_until("Escape", lambda screen: "STATE" in screen)

        result = c.hbctl("node1", "resource", "disable", "mysql", "--yes")
        assert result.code == 0, result
        result = c.hbctl("node1", "group", "cleanup", VIP, "--yes")
        assert result.code == 0, result
        owner = until(lambda: site_owner(c), DATABASE_TIMEOUT_S)
        assert disk.mounted_on() == [owner]
        assert c.run(owner, "rm", f"{MOUNT_POINT}/backup").code == 0
        result = c.hbctl("node1", "resource", "enable", "mysql", "--yes")
        assert result.code == 0, result
        until(lambda: bool(site_owner(c)), DATABASE_TIMEOUT_S)
        tmux.shows("HEALTHY", seconds=DATABASE_TIMEOUT_S)
