"""A real MariaDB runs out of disk space, and the administrator recovers it from the TUI in tmux.

The alarm on the screen must name the file system. The administrator stops the group, frees space, clears the failure
and starts the group again, as described in docs/guide/setups.md.
"""

from __future__ import annotations

import os
import time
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
def test_full_disk_is_named_in_the_alarm_and_cleanup_restarts_the_database(
    tmp_path: Path, capsys: pytest.CaptureFixture[str]
) -> None:
    with running_site("c", tmp_path) as (c, disk), Tmux([c.socket(node) for node in HOST], WIDE) as tmux:
        tmux.shows("HEALTHY", "mysql")
        c.run("node1", "sh", "-c", f"cat /dev/zero > {MOUNT_POINT}/backup; pkill -KILL mariadbd")
        tmux.select(VIP)
        tmux.press_until("Enter", lambda screen: "Details of" in screen)
        tmux.shows(*(f"start on {node}: no space left on {MOUNT_POINT}" for node in HOST), seconds=90)
        tmux.key_count, started_at = 0, time.monotonic()
        tmux.press_until("Escape", lambda screen: "UPTIME" in screen)

        # Until the group is stopped, a node may still have the disk mounted, or mount it for the next attempt.
        tmux.open_plan(VIP, "X", f"Stop {VIP}")
        tmux.type_name(VIP)
        tmux.confirm(60)
        assert disk.mounted_on() == []
        result = c.run("node1", "sh", "-c", "mount /etc/ha.d/disk /mnt && rm /mnt/backup; umount /mnt")
        assert result.code == 0, result

        tmux.open_plan(VIP, "c", f"Clean up {VIP}")
        tmux.confirm(60)
        tmux.open_plan(VIP, "S", f"Start {VIP}")
        tmux.confirm(60)
        until(lambda: bool(site_owner(c)), DATABASE_TIMEOUT_S)
        tmux.shows("HEALTHY")
        with capsys.disabled():
            print(f"\ndatabase, disk full: {tmux.key_count} keys, {time.monotonic() - started_at:.0f} s")
