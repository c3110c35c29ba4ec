"""Manage fence devices and heartbeat links in a real terminal, judged by the daemons of a two-node cluster."""

from __future__ import annotations

import re
import sys
from collections.abc import Iterator

import pytest

from hbcore.lab.lab import TEMPLATE_DIR
from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import HOST, event_codes, until, wait_events_shared
from tests.support.cluster.tutorial_setups import copy_with_strong_key
from tests.support.tui.tmux import NARROW, Tmux, has_dialog

pytestmark = [pytest.mark.slow, pytest.mark.needs("tmux", "timeout", "ip", "nsenter")]

INSTALL_AGENT = (sys.executable, "-c", "from hbcore.lab.pacemaker import install_fence_agent; install_fence_agent()")
APPLY_TIMEOUT_S = 150.0  # a change reloads both daemons in turn


@pytest.fixture(scope="module")
def pair(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    config = copy_with_strong_key(tmp_path_factory.mktemp("fencing-and-links"), TEMPLATE_DIR)
    (config / "hbcore.yaml").write_text("schema: 1\nprofile: vm\n")
    with Cluster(config=config) as cluster:
        cluster.start()
        for node in HOST:
            assert cluster.run(node, *INSTALL_AGENT).code == 0
        wait_events_shared(cluster)
        yield cluster


def read_files(pair: Cluster, name: str) -> list[str]:
    return [(pair.directory(node, "config") / name).read_text() for node in HOST]


def list_fenced_nodes(pair: Cluster) -> list[str]:
    return [device["node"] for device in pair.status("node2", 10).get("fence_devices", [])]


def test_fence_device_is_tested_added_tested_again_and_removed(pair: Cluster) -> None:
    before = read_files(pair, "hbcore.yaml")
    with Tmux([pair.socket("node1")], NARROW, max_runtime_s=600) as tmux:
        tmux.shows("Fencing")
        tmux.press_until("4", lambda screen: "node1 has no fence device" in screen)
        tmux.press_until("a", has_dialog)
        tmux.press("C-u", *"lab")
        tmux.shows("> fence_lab")
        tmux.press("Enter")
        tmux.shows("port *")
        tmux.press_until("Down", lambda screen: "> port *" in screen)
        tmux.press(*"node9", "C-t")
        tmux.shows("from node2: the agent failed")
        tmux.press("BSpace", "1")
        tmux.click("^T Test")
        tmux.shows("responds to node2")
        assert read_files(pair, "hbcore.yaml") == before
        tmux.press("C-r")
        tmux.shows("$ hbctl fence add")
        tmux.confirm(APPLY_TIMEOUT_S)
        assert list_fenced_nodes(pair) == [HOST["node1"]]

        tmux.shows("T Test", "port=node1")
        tmux.press_until("T", lambda screen: "from node2: power is on" in screen)
        tmux.open_plan("node1", "DC", "Remove fence device")
        tmux.confirm(APPLY_TIMEOUT_S)
        until(lambda: not list_fenced_nodes(pair), 60)
        tmux.shows("node1 has no fence device")


def test_second_link_is_added_and_removed(pair: Cluster) -> None:
    before = read_files(pair, "ha.cf")
    for node in HOST:
        script = f"ip link add link eth0 name eth1 up type macvlan; ip addr add 10.0.0.{node[-1]}/24 dev eth1"
        assert pair.run(node, "sh", "-ec", script).code == 0
    with Tmux([pair.socket("node1")], NARROW, max_runtime_s=600) as tmux:
        tmux.shows("Network")
        tmux.press_until("3", lambda screen: "only heartbeat link" in screen)
        tmux.press_until("a", has_dialog)
        tmux.press("Enter", *"eth7", "Enter", *"10.0.0.1", "Enter", *"10.0.0.2", "Enter")
        tmux.shows("Refused")
        tmux.press("Escape")
        tmux.shows("> Interface")  # the refusal names its value
        tmux.press("BSpace", "1", "C-r")
        tmux.shows("$ hbctl link add ucast eth1")
        tmux.confirm(APPLY_TIMEOUT_S)
        until(lambda: [link["state"] for link in pair.status("node2", 10)["links"]] == ["up", "up"], 60)
        tmux.shows("10.0.0.1 10.0.0.2")
        tmux.open_plan("eth1", "DC", "Remove heartbeat link ucast eth1")
        tmux.confirm(APPLY_TIMEOUT_S)
        until(lambda: read_files(pair, "ha.cf") == before, 60)


def test_second_device_starts_from_the_first_and_fences_the_displayed_node(pair: Cluster) -> None:
    """This test comes last, because it resets a node."""
    result = pair.hbctl("node1", "fence", "add", HOST["node2"], "fence_lab", "port=node2", "timeout=47", "--yes")
    assert result.code == 0, result
    with Tmux([pair.socket(node) for node in HOST], NARROW, max_runtime_s=600) as tmux:
        tmux.shows("Fencing")
        tmux.press_until("4", lambda screen: re.search(r"fence_lab .* node2", screen) is not None)
        tmux.press_until("a", has_dialog)
        tmux.shows("> fence_lab")
        tmux.press("Enter")
        tmux.shows("Copied from the device of node2", "47")
        tmux.press_until("Down", lambda screen: "> port *" in screen)
        tmux.press(*"node1", "C-r")
        tmux.shows("port=node1", "timeout=47")
        tmux.confirm(APPLY_TIMEOUT_S)
        tmux.shows("Del Remove")
        displayed = "node1" if "via node1" in tmux.screen() else "node2"  # whichever has answered first
        other = "node2" if displayed == "node1" else "node1"
        old_pids = pair.pids(displayed, "pulse")
        tmux.press_until("j" if displayed == "node2" else "k", lambda screen: f"Fencing of {displayed}" in screen)
        tmux.press_until("F", has_dialog)
        tmux.shows(f"The command is sent to {other}")
        tmux.type_name(displayed)
        tmux.confirm(APPLY_TIMEOUT_S)
        until(lambda: "fenced" in event_codes(pair, other), 60)
        assert pair.pids(displayed, "pulse") != old_pids
