"""Adding, editing and deleting groups from the TUI by keyboard, in tmux on a real cluster.

Judged by the screen, both nodes' status and files, and the pages that the client receives.
"""

from __future__ import annotations

import os
import shutil
import sys
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from hbcore.lab.lab import TEMPLATE_DIR
from tests.support.cluster.harness import TUTORIAL, VIP, Cluster
from tests.support.cluster.queries import HOST, until, wait_events_shared
from tests.support.cluster.shared_disk import SharedDisk
from tests.support.cluster.tutorial_setups import DATA_DIR, copy_with_strong_key, init_database
from tests.support.tui.group_form import (
    ADD_GROUP_KEYS,
    ADD_SITE_KEYS,
    DISK,
    MAKE_APACHE_DIRS,
    SECOND_VIP,
    THIRD_VIP,
    open_last_group,
    open_templates,
)
from tests.support.tui.tmux import NARROW, WIDE, Tmux

pytestmark = pytest.mark.needs("tmux", "timeout", "ip", "nsenter")


SITE = ("a", "Enter", *VIP, "Enter", "y")
PACE_S = 0.15  # delay between the keys of a fast typist


@pytest.fixture
def c(tmp_path: Path) -> Iterator[Cluster]:
    config = copy_with_strong_key(tmp_path, TEMPLATE_DIR)
    with Cluster(config=config) as cluster:
        cluster.start()
        cluster.wait_served(by="node1")
        wait_events_shared(cluster)  # Otherwise the review shows a warning, and a `y` typed ahead of it is ignored.
        yield cluster


def _groups(c: Cluster) -> dict[str, list[str]]:
    """Return the resources of each started group by name, or {} while the nodes disagree."""
    node1_view, node2_view = (
        {g["name"]: [r["name"] for r in g["resources"]] for g in c.status(node)["groups"] if g["state"] == "started"}
        for node in HOST
    )
    return node1_view if node1_view == node2_view else {}


@pytest.mark.slow
@pytest.mark.parametrize("size", [NARROW, WIDE])
def test_group_is_added_edited_and_deleted_by_keyboard(c: Cluster, size: tuple[int, int]) -> None:
    with Tmux([c.socket("node1")], size) as tmux:
        tmux.until(lambda screen: "httpd" in screen and "live" in screen)
        tmux.press(*ADD_GROUP_KEYS)  # in one burst, as over a slow connection
        tmux.shows("applied on all nodes")
        until(lambda: _groups(c).get(SECOND_VIP) == [SECOND_VIP], 30)
        tmux.close_dialog()

        open_last_group(tmux, "e", f"Edit {SECOND_VIP}")
        tmux.press("End", "C-u", *SECOND_VIP)  # repeats of the keys that opened the form may have reached the field
        tmux.press_until("F7", lambda screen: "Add a resource" in screen)
        tmux.press("Enter", *THIRD_VIP, "F2")
        tmux.shows(f"+{HOST['node2']} {SECOND_VIP} {THIRD_VIP}", "y Apply")
        tmux.press("y")
        until(lambda: _groups(c).get(SECOND_VIP) == [SECOND_VIP, THIRD_VIP], 30)
        tmux.shows("applied on all nodes")
        tmux.close_dialog()

        open_last_group(tmux, "DC", f"Delete {SECOND_VIP}")
        tmux.type_name(SECOND_VIP)
        tmux.press("Enter")
        original = (TEMPLATE_DIR / "haresources").read_text()
        until(lambda: {(c.directory(node, "config") / "haresources").read_text() for node in HOST} == {original}, 30)
        until(lambda: list(_groups(c)) == ["192.168.100.100"], 30)


def _type(tmux: Tmux, keys: tuple[str, ...], *, burst: bool) -> None:
    """Type the keys in one burst, or at human speed with a wait for the review before the final `y`."""
    open_templates(tmux)
    if burst:
        tmux.press(*keys[1:])
        return
    for key in keys[1:-1]:
        tmux.press(key)
        time.sleep(PACE_S)
    tmux.shows("y Apply")
    tmux.press_until(keys[-1], lambda screen: "y Apply" not in screen)


def _page(c: Cluster, name: str) -> str:
    code = f"import urllib.request as u; print(u.urlopen('http://{VIP}/{name}', timeout=2).read().decode())"
    return c.run("client", sys.executable, "-c", code).out


@pytest.mark.slow
@pytest.mark.needs("apache2", "mariadbd", "mkfs.ext4", "losetup", "/usr/lib/ocf/resource.d/heartbeat/Filesystem")
@pytest.mark.skipif(os.geteuid() != 0, reason="a loop device and its file system are root's to mount")
@pytest.mark.parametrize(("size", "burst"), [(NARROW, True), (WIDE, False)], ids=["narrow-burst", "wide"])
def test_tutorial_sites_are_created_within_the_keystroke_budget(
    size: tuple[int, int], burst: bool, tmp_path: Path
) -> None:
    """A static site, then one with a database, using Debian's default Apache and MariaDB configuration."""
    assert len(SITE) <= 20 and len(ADD_SITE_KEYS) <= 32
    config = copy_with_strong_key(tmp_path, TUTORIAL)
    (config / "haresources").write_text("")
    for page in ("index.php", "index.html"):
        shutil.copy(DATA_DIR / page, config)
    with SharedDisk(tmp_path) as disk:
        with disk.mount_locally() as mount_point:
            init_database(mount_point / "mysql")
        with Cluster(config=config) as c:
            c.start()
            for node, device in disk.devices.items():
                prepare = f"ln -s {device} {DISK}; cp /etc/ha.d/index.* /var/www/html"
                assert c.run(node, "sh", "-c", f"{MAKE_APACHE_DIRS}; {prepare}").code == 0
            wait_events_shared(c)
            with Tmux([c.socket("node1")], size) as tmux:
                tmux.until(lambda screen: "live" in screen)
                _type(tmux, SITE, burst=burst)
                until(lambda: _groups(c) == {VIP: [VIP, "apache2"]}, 60)
                until(lambda: "<h1>" in _page(c, "index.html"), 20)
                tmux.close_dialog()
                open_last_group(tmux, "DC", f"Delete {VIP}")
                tmux.type_name(VIP)
                tmux.press("Enter")
                tmux.shows("applied on all nodes")
                tmux.close_dialog()

                _type(tmux, ADD_SITE_KEYS, burst=burst)
                tmux.shows("applied on all nodes", seconds=90)
                until(lambda: len(_groups(c).get(VIP, ())) == 4, 90)
                until(lambda: "<title>0 posts</title>" in _page(c, "index.php"), 20)
