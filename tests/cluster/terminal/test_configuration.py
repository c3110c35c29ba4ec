"""Day-two jobs in a real terminal, judged by the files and services on both nodes."""

from __future__ import annotations

import json
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from hbcore.config.load import load_config
from hbcore.lab.lab import TEMPLATE_DIR
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import HOST, has_address, until, wait_events_shared, web_pids
from tests.support.cluster.remote_admin import CLIENT
from tests.support.cluster.tutorial_setups import copy_with_strong_key
from tests.support.paths import ROOT
from tests.support.processes.alert_receiver import read_alerts
from tests.support.tui import group_form
from tests.support.tui.group_form import THIRD_VIP
from tests.support.tui.tmux import APPLY_BUTTON, NARROW, Tmux, has_dialog

pytestmark = pytest.mark.slow

SECOND_VIP = "192.168.100.101"
TOKEN = "tok3nofthehook"
SECOND = 1_000_000_000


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


def get_group(c: Cluster, title: str, node: str = "node1") -> dict[str, Any]:
    return dict(next(group for group in c.status(node)["groups"] if group["title"] == title))


def wait_for_group(c: Cluster, title: str, **expected: str) -> None:
    until(lambda: all(expected.items() <= get_group(c, title, node).items() for node in HOST), 60)


def undo_last_change(tui: Tmux) -> None:
    tui.press_until("u", lambda screen: "$ hbctl" in screen or "Validating" in screen)
    group_form.apply_review(tui)


def open_section(tui: Tmux, label: str, column: str) -> None:
    tui.press_until("5", lambda screen: "Constraints" in screen)
    tui.click(label)
    tui.shows(column)


def test_setting_is_changed_shown_in_the_history_and_rolled_back(c: Cluster, tui: Tmux) -> None:
    before = web_pids(c)
    open_section(tui, "History", "initial configuration")  # the next visit must not start from this list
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
            files = read_on_all_nodes(c, "hbcore.yaml")
            assert all("secrets/alert-ops" in text for text in files), files
            tui.select("ops")
            tui.click("T Test")
            until(lambda: len(read_alerts(inbox)) >= 1 + len(HOST), 60)
        finally:
            stop.touch()


def test_constraint_is_added_by_mouse_and_removed(c: Cluster, tui: Tmux) -> None:
    open_section(tui, "Constraints", "OTHER GROUP")
    tui.click("a Add")
    tui.click("^R Review")
    tui.confirm(by_mouse=True)
    assert all("runs_with" in text for text in read_on_all_nodes(c, "hbcore.yaml"))
    tui.hides("$ hbctl")
    tui.select("web")
    tui.press_until("DC", has_dialog)
    tui.confirm()
    until(lambda: not any("runs_with" in text for text in read_on_all_nodes(c, "hbcore.yaml")), 60)


def test_file_is_edited_on_all_nodes(c: Cluster, tui: Tmux) -> None:
    open_section(tui, "Files", "LINES")
    tui.select("haresources")
    tui.press_until("e", has_dialog)
    tui.press("#edited", "Enter", "C-r")
    tui.confirm()
    assert all(text.startswith("#edited\n") for text in read_on_all_nodes(c, "haresources"))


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


def test_one_resource_is_restarted(c: Cluster, tui: Tmux) -> None:
    before, started = web_pids(c), time.monotonic()
    tui.select("web")
    tui.press("Right")
    tui.select("httpd")
    tui.press_until("R", has_dialog)
    tui.confirm()
    c.wait_served(by="node1")
    assert web_pids(c) not in ([], before)
    assert all(part["lost"] <= 0 for part in c.report(started)["undisturbed"]), "the address must stay up"


def test_http_check_is_added_to_a_running_group(c: Cluster, tui: Tmux) -> None:
    before = web_pids(c)
    tui.select("web")
    tui.press("h")
    tui.shows("> URL", "Must answer")  # the help is that of the focused field
    tui.press("C-r")
    group_form.apply_review(tui)
    assert all("http: /" in text for text in read_on_all_nodes(c, "hbcore.yaml"))
    until(lambda: [check["state"] for check in c.status("node1")["checks"]].count("passing") == 1, 60)
    assert web_pids(c) == before
    undo_last_change(tui)


def test_preferred_node_and_monitor_interval_are_changed_in_the_wizard(c: Cluster, tui: Tmux) -> None:
    group_form.open_editor(tui, "web")
    tui.shows("> Name")
    tui.press("Tab", "Right", "PageDown", "PageDown")
    tui.click("Monitor every")
    tui.shows("> Monitor every")
    tui.press("7s", "C-r")
    group_form.apply_review(tui)
    texts = [text.removeprefix("#edited\n") for text in read_on_all_nodes(c, "haresources")]  # from an earlier test
    assert all(text.startswith(f"{HOST['node2']} {VIP}") for text in texts)
    configs = [load_config(c.directory(node, "config")).draft for node in HOST]
    assert all(config and config.groups[0].resources[-1].policy.monitor_ns == 7 * SECOND for config in configs)
    c.wait_served(by="node2", timeout=60)
    undo_last_change(tui)
    c.wait_served(by="node1", timeout=60)
    wait_for_group(c, "web", state="started", node=HOST["node1"])


def test_preview_warns_only_of_a_new_address_that_another_host_answers_for(c: Cluster, tui: Tmux) -> None:
    def list_used(*arguments: str) -> set[str]:
        result = c.hbctl("node2", "--json", "group", *arguments, "--dry-run")
        assert result.code == 0, result
        findings = [item for found in json.loads(result.out)["findings"].values() for item in found]
        return {item["values"][0] for item in findings if item["code"] == "setup-address-in-use"}

    # The client has the free address on lo and hides it, like a real server for direct routing.
    hide = f"echo 1 >/proc/sys/net/ipv4/conf/all/arp_ignore && ip address add {THIRD_VIP}/32 dev lo"
    assert c.run("client", "sh", "-c", hide).code == 0
    assert list_used("add", THIRD_VIP, CLIENT) == {CLIENT}
    assert has_address(c, "node1") and not list_used("edit", "web", "--name", "site")

    group_form.open_wizard(tui)
    tui.press(*group_form.list_keys("vip", CLIENT))
    tui.shows(APPLY_BUTTON, "already in use")
