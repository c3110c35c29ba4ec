"""Add, edit and delete groups with the wizard, in tmux on a real cluster with Debian's Apache and MariaDB.

Judged by both nodes' status and files, and the pages that the client receives.
"""

from __future__ import annotations

import contextlib
import os
import shutil
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.cluster.harness import TUTORIAL, VIP, Cluster
from tests.support.cluster.queries import HOST, until, wait_events_shared
from tests.support.cluster.shared_disk import SharedDisk
from tests.support.cluster.tutorial_setups import DATA_DIR, copy_with_strong_key, init_database
from tests.support.tui import group_form
from tests.support.tui.group_form import DISK, MAKE_APACHE_DIRS, SECOND_VIP
from tests.support.tui.tmux import NARROW, WIDE, Tmux

pytestmark = [
    pytest.mark.needs("tmux", "timeout", "ip", "nsenter", "apache2", "/usr/lib/ocf/resource.d/heartbeat/Dummy"),
    pytest.mark.skipif(os.geteuid() != 0, reason="Apache's init script changes its user, which takes root"),
    pytest.mark.timeout(900),
]
YAML = "schema: 1\nprofile: vm\n"


@contextlib.contextmanager
def running_empty_cluster(tmp_path: Path, size: tuple[int, int]) -> Iterator[tuple[Cluster, Tmux]]:
    config = copy_with_strong_key(tmp_path, TUTORIAL)
    (config / "haresources").write_text("")
    (config / "hbcore.yaml").write_text(YAML)
    for page in ("index.php", "index.html"):
        shutil.copy(DATA_DIR / page, config)
    with Cluster(config=config) as c:
        c.start()
        for node in HOST:
            assert c.run(node, "sh", "-c", f"{MAKE_APACHE_DIRS}; cp /etc/ha.d/index.* /var/www/html").code == 0
        wait_events_shared(c)
        with Tmux([c.socket("node1")], size, max_runtime_s=900) as tmux:
            tmux.shows("s Standby")
            yield c, tmux


def list_groups(c: Cluster) -> dict[str, list[str]]:
    """Return the resources of each started group by title, or {} while the nodes disagree."""
    node1_view, node2_view = (
        {g["title"]: [r["name"] for r in g["resources"]] for g in c.status(node)["groups"] if g["state"] == "started"}
        for node in HOST
    )
    return node1_view if node1_view == node2_view else {}


def read_files(c: Cluster, name: str) -> set[str]:
    return {(c.directory(node, "config") / name).read_text() for node in HOST}


def fetch_page(c: Cluster, name: str, address: str = VIP) -> str:
    code = f"import urllib.request as u; print(u.urlopen('http://{address}/{name}', timeout=2).read().decode())"
    return c.run("client", sys.executable, "-c", code).out


def wait_for_checked_site(c: Cluster, address: str = VIP) -> None:
    until(lambda: list_groups(c) == {"web": [address, "apache2"]}, 60)
    until(lambda: "<h1>" in fetch_page(c, "index.html", address), 20)
    until(lambda: "passing" in [check["state"] for node in HOST for check in c.status(node)["checks"]], 60)


@pytest.mark.slow
def test_checked_web_site_takes_at_most_eight_keys_and_one_undo(tmp_path: Path) -> None:
    keys = ["a", *group_form.list_keys("web", VIP), "y"]
    assert len(keys) - len(VIP) <= 8
    with running_empty_cluster(tmp_path, NARROW) as (c, tmux):
        tmux.press(*keys[:-1])  # in one burst, as over a slow connection
        group_form.apply_review(tmux)
        wait_for_checked_site(c)
        tmux.press_until("u", lambda screen: "$ hbctl" in screen or "Validating" in screen)
        tmux.type_name("web")
        group_form.apply_review(tmux)
        assert (read_files(c, "haresources"), read_files(c, "hbcore.yaml")) == ({""}, {YAML})


@pytest.mark.slow
@pytest.mark.needs("nft")
def test_web_site_is_served_and_checked_at_its_new_address(tmp_path: Path) -> None:
    with running_empty_cluster(tmp_path, NARROW) as (c, tmux):
        group_form.add_group(tmux, "web", VIP)
        wait_for_checked_site(c)

        group_form.open_editor(tmux, "web")
        tmux.press("C-n")
        tmux.shows("> Address")
        tmux.press(*SECOND_VIP, "C-r")
        group_form.apply_review(tmux)
        wait_for_checked_site(c, SECOND_VIP)
        assert not fetch_page(c, "index.html")

        def count_failures() -> int:
            (group,) = c.status("node1")["groups"]
            return sum(resource["failcount"] for resource in group["resources"])

        assert count_failures() == 0
        # Apache keeps running and answers on every other address, so only a check of the new one notices this.
        chain = f"chain input {{ type filter hook input priority 0; ip daddr {SECOND_VIP} tcp dport 80 drop; }}"
        assert c.run("node1", "nft", f"table inet wall {{ {chain}; }}").code == 0
        until(count_failures, 60)
        assert c.run("node1", "nft", "delete table inet wall").code == 0
        wait_for_checked_site(c, SECOND_VIP)


@pytest.mark.slow
def test_web_site_is_added_by_mouse_then_extended_by_search_and_deleted(tmp_path: Path) -> None:
    with running_empty_cluster(tmp_path, WIDE) as (c, tmux):
        for text in ("a Add", "Web site", "^N Next"):
            tmux.click(text)
        tmux.shows("> Address")
        tmux.press(VIP)
        tmux.shows(VIP)
        tmux.click("4 Review")
        group_form.apply_review(tmux, by_mouse=True)
        wait_for_checked_site(c)

        group_form.open_editor(tmux, "web")
        tmux.press("/", *"beat:dum", "Enter", "S-Up", "C-r")
        group_form.apply_review(tmux)
        until(lambda: list_groups(c) == {"web": [VIP, "Dummy", "apache2"]}, 60)
        assert all("http: /" in text for text in read_files(c, "hbcore.yaml"))

        group_form.delete_group(tmux, "web")
        assert [text.strip() for text in read_files(c, "haresources")] == [""]


@pytest.mark.slow
@pytest.mark.needs("mariadbd", "mkfs.ext4", "losetup", "/usr/lib/ocf/resource.d/heartbeat/Filesystem")
def test_tutorial_group_of_four_needs_only_an_address_and_a_disk(tmp_path: Path) -> None:
    with SharedDisk(tmp_path) as disk:
        with disk.mount_locally() as mount_point:
            init_database(mount_point / "mysql")
        with running_empty_cluster(tmp_path, NARROW) as (c, tmux):
            for node, device in disk.devices.items():
                assert c.run(node, "ln", "-s", str(device), DISK).code == 0
            group_form.open_wizard(tmux)
            tmux.press(*group_form.list_keys("site", VIP, DISK))
            group_form.apply_review(tmux)
            until(lambda: list_groups(c) == {"site": [VIP, "Filesystem", "mysql", "apache2"]}, 90)
            until(lambda: "<title>0 posts</title>" in fetch_page(c, "index.php"), 20)
