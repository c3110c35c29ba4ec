"""The same TUI keys control an hbcored cluster and a Pacemaker cluster.

The lab's client verifies which node serves the page.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Iterator
from pathlib import Path

import pytest
from msgspec import Struct

from hbcore.lab.lab import TEMPLATE_DIR
from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import until, wait_events_shared
from tests.support.cluster.tutorial_setups import copy_with_strong_key
from tests.support.tui.tmux import NARROW, WIDE, Tmux, get_selected_rows, has_dialog

pytestmark = [pytest.mark.system, pytest.mark.needs("tmux", "timeout", "ip", "nsenter")]
PACEMAKER = pytest.param(
    "pacemaker",
    marks=[
        pytest.mark.needs("pacemakerd", "crm_mon", "corosync"),
        pytest.mark.skipif(os.geteuid() != 0, reason="Pacemaker's processes change their user, which takes root"),
    ],
)


class Engine(Struct):
    """A running cluster of either backend.

    Attributes:
        c: The cluster.
        site: The name of the group that serves the page.
    """

    c: Cluster
    site: str


@pytest.fixture(params=[pytest.param("hbcore", marks=pytest.mark.slow), PACEMAKER])
def engine(request: pytest.FixtureRequest, tmp_path: Path) -> Iterator[Engine]:
    if request.param == "hbcore":
        with Cluster(config=copy_with_strong_key(tmp_path, TEMPLATE_DIR)) as c:
            c.start()
            c.wait_served()
            wait_events_shared(c)
            yield Engine(c, "192.168.100.100")
    else:
        command = sys.executable, "-m", "hbcore.lab.pacemaker"
        with Cluster(command=command, nodes=("node1", "node2")) as c:
            c.start()
            c.wait_served(timeout=60)
            until(lambda: all(node["state"] == "online" for node in c.status("node1")["nodes"]), 60, 0.3)
            yield Engine(c, "website")


def groups(c: Cluster) -> dict[str, str]:
    return {group["name"]: group["state"] for group in c.status("node1")["groups"]}


def owner(c: Cluster, name: str) -> str:
    node = next(group["node"] for group in c.status("node1")["groups"] if group["name"] == name)
    return str(node).partition(".")[0]


def test_standby_and_takeover_take_three_keys_or_only_the_mouse(engine: Engine) -> None:
    c, site = engine.c, engine.site
    node = owner(c, site)
    other = "node2" if node == "node1" else "node1"

    def press_action_key(row: str, key: str) -> None:
        """Press the first two keys: an arrow unless the row is selected, and the action's key."""
        if row not in get_selected_rows(tmux.screen())[0].split():
            tmux.press_until("Up" if row == "node1" else "Down", lambda s: row in get_selected_rows(s)[0].split())
        tmux.press_until(key, has_dialog)

    def wait_for_owner(name: str) -> None:
        c.wait_served(by=name, timeout=40)
        until(lambda: (groups(c)[site], owner(c, site)) == ("started", name), 20)

    def use_menu(row: str, entry: str) -> None:
        tmux.click(row, button="right")
        tmux.shows("Enter Run")  # until then, the entry would be found in the footer
        tmux.click(entry)
        tmux.confirm(by_mouse=True)

    with Tmux([c.socket("node1")], NARROW) as tmux:
        tmux.shows("s Standby", site)
        press_action_key(node, "s")
        tmux.shows(f"Standby {node}", f"{node} → {other}")
        tmux.confirm()
        wait_for_owner(other)
        tmux.click("u Undo")
        tmux.confirm(by_mouse=True)
        wait_for_owner(node)
        press_action_key(other, "t")
        tmux.confirm()
        wait_for_owner(other)
        use_menu(f"✔ {node} ", "Takeover")
        wait_for_owner(node)
        tmux.click(f"✔ {node} ")
        tmux.shows(f"{node}: s Standby")
        tmux.click("s Standby")
        tmux.confirm(by_mouse=True)
        wait_for_owner(other)


@pytest.mark.slow
def test_dashboard_forecasts_a_failover_and_shows_only_what_the_backend_knows(engine: Engine) -> None:
    c, site = engine.c, engine.site
    node = owner(c, site)
    other = "node2" if node == "node1" else "node1"
    with Tmux([c.socket(other)], WIDE) as tmux:
        tmux.select(site)
        tmux.shows(f"If {node} fails", f"→ {other}")
        if c.status(other)["version"].startswith("Pacemaker"):
            assert "untested" not in tmux.screen(), "Pacemaker does not record where a group has run"
            return
        tmux.shows("untested there")
        tmux.press_until("T", has_dialog)
        tmux.confirm()
        tmux.shows(f"If {node} fails", "ran there")
        c.power_off(node)
        c.wait_served(by=other)
