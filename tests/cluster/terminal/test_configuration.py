"""Day-two jobs in the configuration tab, in a real terminal, judged by the files and services on both nodes."""

from __future__ import annotations

import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from hbcore.lab.lab import TEMPLATE_DIR
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import HOST, until, wait_events_shared, web_pids
from tests.support.cluster.remote_admin import CLIENT
from tests.support.cluster.tutorial_setups import copy_with_strong_key
from tests.support.paths import ROOT
from tests.support.processes.alert_receiver import read_alerts
from tests.support.tui.tmux import NARROW, Tmux, has_dialog

pytestmark = pytest.mark.system

SECOND_VIP = "192.168.100.101"
TOKEN = "tok3nofthehook"


@pytest.fixture(scope="module")
def c(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    config = copy_with_strong_key(tmp_path_factory.mktemp("configuration"), TEMPLATE_DIR)
    with (config / "haresources").open("a") as file:
        file.write(f"{HOST['node1']} {SECOND_VIP}/24\n")
    groups = f"  {VIP}: {{name: web}}\n  {SECOND_VIP}: {{name: dns}}\n"
    (config / "hbcore.yaml").write_text(f"schema: 1\nprofile: vm\ngroups:\n{groups}")
    with Cluster(config=config) as cluster:
        cluster.start()
        cluster.wait_served(by="node1", timeout=120)
        wait_events_shared(cluster)
        yield cluster


@pytest.fixture
def tui(c: Cluster) -> Iterator[Tmux]:
    with Tmux([c.socket("node2")], NARROW) as tmux:
        tmux.shows("dns")
        yield tmux


def read_on_all_nodes(c: Cluster, name: str) -> list[str]:
    return [(c.directory(node, "config") / name).read_text() for node in HOST]


def open_section(tui: Tmux, label: str, column: str) -> None:
    tui.press_until("6", lambda screen: "Constraints" in screen)
    tui.click(label)
    tui.shows(column)


def test_setting_is_changed_shown_in_the_history_and_rolled_back(c: Cluster, tui: Tmux) -> None:
    before = web_pids(c)
    open_section(tui, "Settings", "SETTING")
    tui.select("auto_failback")
    tui.press_until("e", has_dialog)
    tui.press("Left", "Enter")
    tui.confirm()
    assert all("auto_failback off" in text for text in read_on_all_nodes(c, "ha.cf"))

    open_section(tui, "History", "VERSION")
    tui.shows("+auto_failback off")
    tui.press("Down")
    tui.hides("+auto_failback off")
    tui.press_until("b", has_dialog)
    tui.confirm()
    assert not any("auto_failback" in text for text in read_on_all_nodes(c, "ha.cf"))
    assert web_pids(c) == before


def test_alert_recipient_is_tested_before_it_is_saved(c: Cluster, tui: Tmux, tmp_path: Path) -> None:
    inbox, stop = tmp_path / "inbox", tmp_path / "stop"
    argv = map(str, (sys.executable, ROOT / "tests/support/processes/alert_receiver.py", inbox, 2525, 8080, stop))
    with ThreadPoolExecutor(1) as pool:
        pool.submit(c.run, "client", *argv, timeout=240)
        try:
            open_section(tui, "Alerts", "LAST TEST")
            tui.press_until("a", has_dialog)
            tui.press("ops", "Enter", f"http://{CLIENT}:8080/{TOKEN}", "C-t")
            until(lambda: inbox.exists() and len(read_alerts(inbox)) == 1, 60)
            assert TOKEN not in tui.screen()
            assert not any("alerts" in text for text in read_on_all_nodes(c, "hbcore.yaml"))
            tui.click("^R Review")
            tui.confirm()
            assert all("secrets/alert-ops" in text for text in read_on_all_nodes(c, "hbcore.yaml"))
            tui.select("ops")
            tui.click("T Test")
            until(lambda: len(read_alerts(inbox)) >= 1 + len(HOST), 60)
        finally:
            stop.touch()


@pytest.mark.slow
def test_constraint_is_added_by_mouse_and_removed(c: Cluster, tui: Tmux) -> None:
    open_section(tui, "Constraints", "OTHER GROUP")
    tui.click("a Add")
    tui.click("^R Review")
    tui.confirm(by_mouse=True)
    assert all("together" in text for text in read_on_all_nodes(c, "hbcore.yaml"))
    tui.hides("$ hbctl")
    tui.select("web")
    tui.press_until("DC", has_dialog)
    tui.confirm()
    until(lambda: not any("together" in text for text in read_on_all_nodes(c, "hbcore.yaml")), 60)


@pytest.mark.slow
def test_file_is_edited_on_all_nodes(c: Cluster, tui: Tmux) -> None:
    open_section(tui, "Files", "LINES")
    tui.select("haresources")
    tui.press_until("e", has_dialog)
    tui.press("#edited", "Enter", "C-r")
    tui.confirm()
    assert all(text.startswith("#edited\n") for text in read_on_all_nodes(c, "haresources"))


@pytest.mark.slow
def test_resource_is_disabled_and_enabled(c: Cluster, tui: Tmux) -> None:
    tui.select("web")
    tui.press("Right")
    tui.select("httpd")
    tui.press_until("d", has_dialog)
    tui.confirm()
    assert not any(web_pids(c, node) for node in HOST)
    tui.shows("d Enable")
    tui.press_until("d", has_dialog)
    tui.confirm()
    c.wait_served(by="node1")
