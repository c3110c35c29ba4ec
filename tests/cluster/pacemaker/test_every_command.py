"""On real Pacemaker, each declared command and TUI action works, or is hidden and refused with its alternative.

The tests share one pair of nodes, and the last one powers a node off.
"""

from __future__ import annotations

import json
import shlex
import sys
from collections.abc import Iterator
from itertools import groupby, islice
from pathlib import Path

import pytest

from hbcore.api.command_support import COMMAND_SUPPORT, PACEMAKER, is_supported
from hbcore.cli import command_group, tree
from hbtui.widgets.live_table import LiveTable
from screens.app import HbApp
from screens.base import UiAction
from screens.tabs.configuration import ConfigurationTab
from tests.support.cluster.harness import VIP, Cluster, RunResult
from tests.support.cluster.pacemaker import (
    BOOT_COMMAND,
    REQUIREMENTS,
    START_TIMEOUT_S,
    WEBHOOK_URL,
    crm_mon,
    lengthen_token,
    online_nodes,
    start_webhook,
    status,
    website_owner,
)
from tests.support.cluster.queries import until
from tests.support.pacemaker.file_cluster import locate_resource, parse_xml
from tests.support.paths import ROOT
from tests.support.tui.memory_cluster import FakeCluster, healthy_status
from tests.support.tui.pilot import WIDE, TuiDriver

pytestmark = [*REQUIREMENTS, pytest.mark.slow, pytest.mark.timeout(1800)]

RECORDING = ROOT / "tests/data/incidents/cable-pulled/node1-1.gz"
KEEPALIVED_CONF = f"vrrp_instance web {{\ninterface eth0\nvirtual_router_id 1\nvirtual_ipaddress {{\n{VIP}/24\n}}\n}}\n"

SETUP = (
    "group add ocf:pacemaker:Stateful --name data --clone promotable",
    "group add ocf:pacemaker:Dummy ocf:heartbeat:Dummy --name app",
    "constraint add app starts-after data",
    "alert add ops --url-file /tmp/url",
)
# These must succeed, in this order. A command reports success only once its postcondition holds.
WORKING = (
    "status", "events", "health", "doctor", "report", "metrics", "help", "version", "stdio",
    "node list", "node show node2", "group list", "group show app", "resource list", "resource show website-ip",
    "constraint list", "alert list", "alert test", "risk list", "link list", "config show",
    "config schema", "agent list Stateful", "agent show ocf:pacemaker:Dummy", "simulate node-loss node2",
    "standby node2", "online node2", "maintenance on", "maintenance off", "group test website",
    "group promote data node2", "group move app node2", "group ban app node2", "group unpin app", "group stop app",
    "group start app", "group restart app", "group cleanup app", "group edit app --prefer node1",
    "resource edit app-dummy fake=1", "resource disable app-dummy", "resource enable app-dummy",
    "resource restart app-dummy", "resource cleanup app-dummy", "resource remove app-dummy",
    "resource add app ocf:pacemaker:Dummy",
    "constraint remove app starts-after data", "group remove app", "alert remove ops", "config set batch-limit 20",
    "config init /tmp/new --peer node2 --address 192.168.100.150/24", "config check /tmp/new",
    "config export pacemaker --config /tmp/new --output /tmp/exported",
    "config import keepalived node1=/tmp/keepalived.conf --peer node2 --output /tmp/imported",
    "system install service --pacemaker --prefix /tmp/root", "system install compat --prefix /tmp/root",
    "system install monitoring --prefix /tmp/root", "system remove-gates --dry-run",
    "lb setup-real-server 192.168.100.151 --dry-run", f"replay {RECORDING}",
)  # fmt: skip
TESTED_SEPARATELY = (
    "takeover",
    "undo",
    "group logs",
    "resource logs",
    "node fence",
    "fence confirm",
    "cluster migrate pacemaker",
    "cluster roll",
)
# The arguments of the refused commands that need some.
ARGUMENTS = {
    "node add": "node3", "node remove": "node2", "node replace": "node2 node3",
    "group check": "website --tcp 80", "resource check": "website-httpd --tcp 80", "fence add": "node2 fence_lab",
    "fence remove": "node2", "risk accept": "no-fencing --reason test", "risk revoke": "no-fencing",
    "link add": "bcast eth0", "link remove": "bcast eth0", "config save": "/tmp/saved", "config rollback": "1",
    "lb add": "10.0.0.1:80", "lb remove": "10.0.0.1:80", "lb drain": "10.0.0.1:80", "lb restore": "10.0.0.1:80",
    "drbd promote": "website", "drbd recover": "website",
}  # fmt: skip
REFUSED = [path for path in COMMAND_SUPPORT if not is_supported(path, PACEMAKER)]


def hbctl(c: Cluster, line: str) -> RunResult:
    words = shlex.split(line)
    asks = any("--yes" in param.opts for param in command_group.load_command(tree.split_command(words)[0]).params)
    program = ("env", "DRBD_RESOURCE=r0", sys.executable, "-m", "hbcore.cli.hbctl")
    return c.run("node1", *program, *words, *(["--yes"] if asks else []), timeout=300)


def succeed(c: Cluster, line: str) -> str:
    result = hbctl(c, line)
    assert result.code == 0, (line, result)
    return result.out


@pytest.fixture(scope="module")
def c() -> Iterator[Cluster]:
    with Cluster(command=BOOT_COMMAND, nodes=("node1", "node2")) as lab:
        lab.start()
        until(lambda: website_owner(lab) and len(online_nodes(lab)) == 2, 2 * START_TIMEOUT_S, 1)
        lab.kill("node2", "hbcore")  # only node1's service is used
        lab.run("node1", "tee", "/tmp/url", stdin=WEBHOOK_URL)
        lab.run("node1", "tee", "/tmp/keepalived.conf", stdin=KEEPALIVED_CONF)
        start_webhook(lab)
        for line in SETUP:
            succeed(lab, line)
        yield lab


def test_no_declared_command_is_left_out() -> None:
    tested = {tree.split_command(line.split())[0] for line in (*SETUP, *WORKING, *TESTED_SEPARATELY)}
    assert tested == COMMAND_SUPPORT.keys() - set(REFUSED)


@pytest.mark.parametrize("path", [path for path in REFUSED if path != "cluster setup"])
def test_refusal_names_the_alternative(c: Cluster, path: str) -> None:
    result = hbctl(c, f"{path} {ARGUMENTS.get(path, '')}")
    assert f"hbctl {path}" in result.err and COMMAND_SUPPORT[path].alternative in result.err, result
    assert result.code == (3 if path in ("cluster stop", "system reload") else 1)


def test_help_omits_the_refused_commands(c: Cluster) -> None:
    for parent in {path.rpartition(" ")[0] for path in REFUSED}:
        sections = json.loads(succeed(c, f"help {parent} --json"))["commands"]
        listed = {f"{parent} {name}" for _, rows in sections for name, _ in rows}
        assert listed == {f"{parent} {name}" for name in tree.list_children(parent)} - set(REFUSED)


def test_doctor_reports_a_configured_hbcored(c: Cluster) -> None:
    ha_cf = c.directory("node1", "config") / "ha.cf"
    ha_cf.write_text("node node1 node2\n")
    result = hbctl(c, "doctor --json")
    ha_cf.unlink()
    assert {finding["code"] for finding in json.loads(result.out)} == {"two-managers", "unchecked-node"}


def test_host_can_be_neither_set_up_nor_migrated(c: Cluster) -> None:
    assert "setup-pacemaker" in hbctl(c, "cluster setup node1 node2 --json").out
    assert "pcmk-already-manages" in hbctl(c, "cluster migrate pacemaker --json").out


def test_logs_of_an_ocf_resource_refer_to_the_events(c: Cluster) -> None:
    """tests/cluster/resources/test_journal.py reads those of a systemd unit."""
    result = hbctl(c, "resource logs website-ip")
    assert result.code == 1 and "hbctl events" in result.err
    result = hbctl(c, "group logs website")
    assert result.code == 1 and "hbctl events" in result.err


def test_takeover_moves_everything_and_undo_returns_it(c: Cluster) -> None:
    def locate() -> list[list[str]]:
        mon = parse_xml(crm_mon(c))
        primary = locate_resource(mon, "data-stateful", "Promoted")
        return [locate_resource(mon, "website-httpd"), locate_resource(mon, "app-dummy"), primary]

    before = locate()
    other = "node1" if before[2] == ["node2"] else "node2"
    plan = json.loads(succeed(c, f"takeover {other} --json"))["plan"]
    assert locate() == [[other]] * 3
    succeed(c, f"undo {plan['undo_id']}")
    assert locate() == before and "cli-prefer" not in c.run("node1", "cibadmin", "--query").out


def test_roll_takes_the_groups_and_the_primary_back(c: Cluster) -> None:
    """The lab has no SSH, so node2 is skipped. `make installed ARGS=roll` reboots all nodes of a cluster."""
    plan = json.loads(succeed(c, "takeover node1 --json"))["plan"]
    pins = status(c)["location_overrides"]
    succeed(c, "cluster roll --skip node2 --run 'crm_mon --output-as=xml >/tmp/during-roll'")
    during = parse_xml(c.run("node1", "cat", "/tmp/during-roll").out)
    for mon, node in ((during, "node2"), (parse_xml(crm_mon(c)), "node1")):
        assert locate_resource(mon, "website-httpd") == locate_resource(mon, "data-stateful", "Promoted") == [node]
    assert status(c)["location_overrides"] == pins
    succeed(c, f"undo {plan['undo_id']}")


def test_failed_roll_starts_a_confined_group_and_lets_no_other_return(c: Cluster) -> None:
    plan = json.loads(succeed(c, "takeover node1 --json"))["plan"]
    succeed(c, "group add ocf:pacemaker:Dummy --name confined")
    location = '<rsc_location id="confine" rsc="confined" node="node2" score="-INFINITY"/>'
    assert c.run("node1", "cibadmin", "--create", "--scope=constraints", f"--xml-text={location}").code == 0
    until(lambda: any(group["takeover"] == "manual" and group["node"] == "node1" for group in status(c)["groups"]), 60)
    pins = {(pin["group"], pin["node"]) for pin in status(c)["location_overrides"]}
    result = hbctl(c, "cluster roll --skip node2 --stop-manual --run 'test -e /tmp/repaired'")
    assert "exit status 1" in result.err and "hbctl group unpin website" in result.out, result
    assert [group["node"] for group in status(c)["groups"] if group["name"] == "confined"] == ["node1"]
    assert website_owner(c) == "node2" and locate_resource(parse_xml(crm_mon(c)), "data-stateful", "Promoted") == [
        "node2"
    ]
    assert "alarm-roll-stopped" in [alarm["code"] for alarm in status(c)["alarms"]]
    c.run("node1", "touch", "/tmp/repaired")
    succeed(c, "cluster roll --resume")
    assert website_owner(c) == "node1"
    assert {(pin["group"], pin["node"]) for pin in status(c)["location_overrides"]} == pins
    succeed(c, "group remove confined")
    succeed(c, f"undo {plan['undo_id']}")


# -- The TUI -----------------------------------------------------------------------------------------------------------

ROWS_PER_KIND = 2
# test_pacemaker_tasks.py and test_both_backends.py, in tests/cluster/terminal, apply each of these by keyboard.
# They only preview group.test and node.test, whose request is applied below. The actions of a roll use
# hbctl's session, and tests/cluster/cli/test_roll.py applies them.
# tests/cluster/terminal/test_doctor_and_report.py covers ui.doctor and ui.report.
APPLIED_ACTIONS = {
    "node.standby", "node.online", "node.takeover", "node.maintenance", "node.maintenance_off", "node.fence",
    "node.simulate_loss", "cluster.maintenance", "cluster.maintenance_off", "group.move", "group.restart",
    "group.maintenance", "group.maintenance_off", "group.start", "group.stop", "group.unpin", "group.cleanup",
    "group.test", "group.standby", "group.ban", "group.promote", "group.add", "group.edit", "group.remove",
    "resource.disable", "resource.enable", "resource.remove", "fencing.fence", "setting.add", "setting.edit",
    "setting.reset", "alert.add", "alert.test", "alert.edit", "alert.remove", "constraint.add", "constraint.edit",
    "constraint.remove", "override.clear", "ui.undo", "node.test", "cluster.roll", "roll.start",
    "roll.resume", "roll.abandon", "ui.doctor", "ui.report",
}  # fmt: skip


async def try_action(tui: TuiDriver, action: UiAction) -> bool:
    """Press the key of a hidden action, and wait for its refusal. Return False if it has no key here."""
    app = tui.app
    offered = app.list_offered_actions()
    assert action not in offered
    keys = set(app.get_keys(action)).difference(*map(app.get_keys, offered))
    if not keys or not action.applies_to_selection(app):
        return False
    await tui.press(min(keys))
    await tui.shows(COMMAND_SUPPORT[action.requires].alternative.partition(":")[0])
    return True


async def try_all_rows(tui: TuiDriver, untried: dict[str, UiAction]) -> None:
    app = tui.app
    await tui.until(lambda: any(table.rows for table in app.view.query(LiveTable)))
    keys = [row.key for table in app.view.query(LiveTable) if table.can_focus for row in table.rows]
    for _, of_one_kind in groupby(sorted(keys), lambda key: key.partition(":")[0]):
        for key in islice(of_one_kind, ROWS_PER_KIND):
            await try_row(tui, key, untried)


async def try_row(tui: TuiDriver, key: str, untried: dict[str, UiAction]) -> None:
    await tui.select(key)
    for action in (*tui.app.view.ACTIONS, *tui.app.global_actions):
        if action.id in untried and await try_action(tui, action):
            del untried[action.id]


async def test_tui_actions_are_tested_elsewhere_or_hidden_and_refused(c: Cluster) -> None:
    app = HbApp([c.socket("node1")])
    untried = {action.id: action for action in app.all_actions if action.requires in REFUSED}
    async with app.run_test(size=WIDE, notifications=True) as pilot:
        tui = TuiDriver(app, pilot, FakeCluster(healthy_status()), Path(c.socket("node1")))  # the fake is not served
        await tui.until(lambda: app.model.status is not None)
        commands = [action for action in app.all_actions if action.mutates or action.requires in COMMAND_SUPPORT]
        assert {action.id for action in commands if app.model.source.supports(action.requires)} == APPLIED_ACTIONS
        await tui.select("group:website")
        await tui.press("right")
        for tab in ("overview", "network", "fencing"):
            app.show_tab(tab)
            await pilot.pause()
            await try_all_rows(tui, untried)
        app.show_tab("configuration")
        await tui.until(lambda: isinstance(app.view, ConfigurationTab))
        for section in app.get_view(ConfigurationTab).sections:
            app.get_view(ConfigurationTab).show_section(section)
            await try_all_rows(tui, untried)
        # The others have no key, or need a row that this cluster lacks.
        assert not [name for name in untried if name.startswith(("group.check", "node.add", "link.", "fencing."))]


# -- Commands that change the shared cluster ---------------------------------------------------------------------------


@pytest.mark.parametrize("line", WORKING, ids=lambda line: " ".join(line.split()[:3]).partition(" /")[0])
def test_command_succeeds(c: Cluster, line: str) -> None:
    succeed(c, line)


def test_groups_of_a_silent_owner_are_unknown_until_it_is_fenced(c: Cluster) -> None:
    def read_states() -> tuple[str, str]:
        current = status(c)
        return current["nodes"][1]["state"], next(g["state"] for g in current["groups"] if g["name"] == "website")

    succeed(c, "takeover node2")
    assert {item["node"] for item in status(c)["fence_devices"] if item["checked_at"]} == {"node1", "node2"}
    lengthen_token(c, ("node1", "node2"))
    c.power_off("node2")
    until(lambda: read_states() == ("unknown", "unknown"), START_TIMEOUT_S, 1)
    until(lambda: read_states() == ("offline", "started"), 3 * START_TIMEOUT_S, 3)
    succeed(c, "fence confirm node2")
    succeed(c, "node fence node2")
