"""The TUI on a real Pacemaker cluster: the tutorial's site is created, moved and recovered by keyboard.

Results are verified with Pacemaker's own tools and by the client.
"""

from __future__ import annotations

import os
import re
import shutil
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.cluster.harness import TUTORIAL, VIP, Cluster
from tests.support.cluster.pacemaker import NODES, START_TIMEOUT_S, crm_mon, online_nodes
from tests.support.cluster.queries import until
from tests.support.cluster.shared_disk import SharedDisk
from tests.support.cluster.tutorial_setups import DATA_DIR, copy_with_strong_key, init_database
from tests.support.tui.group_form import DISK, MAKE_APACHE_DIRS, add_group
from tests.support.tui.tmux import WIDE, Tmux

pytestmark = [
    pytest.mark.needs(
        "tmux",
        "timeout",
        "pacemakerd",
        "crm_mon",
        "corosync",
        "apache2",
        "mariadbd",
        "mkfs.ext4",
        "losetup",
        "/usr/lib/ocf/resource.d/heartbeat/Filesystem",
    ),
    pytest.mark.timeout(300),
    pytest.mark.skipif(os.geteuid() != 0, reason="Pacemaker's processes change their user, which takes root"),
]
RESOURCES = ["site-ip", "site-disk", "site-mysql", "site-apache2"]


@pytest.fixture
def c(tmp_path: Path) -> Iterator[Cluster]:
    """Three nodes with no groups and a shared disk that holds an initialized database."""
    config = copy_with_strong_key(tmp_path, TUTORIAL)
    for page in ("index.php", "index.html"):
        shutil.copy(DATA_DIR / page, config)
    with SharedDisk(tmp_path, NODES) as disk:
        with disk.mount_locally() as mount_point:
            init_database(mount_point / "mysql")
        with Cluster(config=config, command=(sys.executable, "-m", "hbcore.lab.pacemaker"), nodes=NODES) as cluster:
            cluster.start()
            for node, device in disk.devices.items():
                prepare = f"ln -s {device} {DISK}; cp /etc/ha.d/index.* /var/www/html"
                assert cluster.run(node, "sh", "-c", f"{MAKE_APACHE_DIRS}; {prepare}").code == 0
            until(lambda: len(online_nodes(cluster)) == 3, START_TIMEOUT_S, 0.5)
            assert cluster.hbctl("node1", "group", "remove", "website", "--yes").code == 0
            yield cluster
        assert disk.double_mounts == [], "the disk was mounted on two nodes"


def site_owner(c: Cluster) -> str:
    """Return the node that runs all four resources according to crm_mon, or "" if there is none."""
    started = re.findall(r'<resource id="(site[^"]*)"[^>]*role="Started".*?<node name="([^"]*)"', crm_mon(c), re.S)
    nodes = {node for _, node in started}
    return nodes.pop() if [name for name, _ in started] == RESOURCES and len(nodes) == 1 else ""


def page(c: Cluster) -> str:
    code = f"import urllib.request as u; print(u.urlopen('http://{VIP}/index.php', timeout=2).read().decode())"
    return c.run("client", sys.executable, "-c", code).out


@pytest.mark.slow
def test_tutorial_site_is_created_moved_and_cleaned_up_by_keyboard(c: Cluster) -> None:
    with Tmux([c.socket("node1")], WIDE) as tmux:
        tmux.shows("s Standby")
        add_group(tmux, "site", VIP, DISK)
        first = site_owner(c)
        assert first and "<title>0 posts</title>" in page(c)

        tmux.open_plan("site", "m", "Move site to node")
        tmux.confirm(90)
        second = site_owner(c)
        assert second not in ("", first) and "<title>" in page(c)

        tmux.open_plan(second, "s", f"Standby {second}")
        tmux.confirm(90)
        assert site_owner(c) not in ("", second) and "<title>" in page(c)
        tmux.open_plan(second, "s", f"Online {second}")
        tmux.confirm(90)

        assert c.run(site_owner(c), "pkill", "-KILL", "maria|mysql").code == 0
        until(lambda: 'fail-count="1"' in crm_mon(c) and site_owner(c), 90, 0.5)
        tmux.open_plan("site", "c", "Clean up site")
        tmux.confirm()
        assert "fail-count" not in crm_mon(c) and "<title>" in page(c)
