"""`hbctl cluster roll` on real daemons, judged by a database's write ledger.

The lab stands in for systemd when a node reboots. `make installed ARGS=roll` uses the real one, and Pacemaker.
"""

from __future__ import annotations

import json
import os
import shlex
import subprocess
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import msgspec
import pytest

from hbcore.api.analysis.incidents import list_incidents
from hbcore.api.schema.status import ClusterStatus
from screens.app import HbApp
from screens.dialogs.roll import RollForm
from screens.pages.roll import RollPage
from tests.support.cluster.database import PAIR, PAIR_WITH_WITNESS, THREE_NODES, DatabaseCluster, Topology
from tests.support.cluster.harness import VIP, RunResult
from tests.support.cluster.queries import until
from tests.support.tui.memory_cluster import FakeCluster, healthy_status
from tests.support.tui.pilot import NARROW, TuiDriver, run_app

pytestmark = [pytest.mark.system, pytest.mark.timeout(900)]

TUI_TIMEOUT_S = 120.0
SECOND_VIP = "192.168.100.101"
TURNS = "/.storage/turns"  # all nodes share this directory
RECORD_TURN = f"hostname >>{TURNS}"
WAIT_FOR_RELEASE = f"{RECORD_TURN}; until [ -e /.storage/release ]; do sleep 0.2; done"


def run_cluster(topology: Topology, yaml: str = "") -> Iterator[DatabaseCluster]:
    with DatabaseCluster(topology, yaml=yaml) as c:
        c.start()
        c.wait_healthy()
        yield c
        c.starts()


@pytest.fixture(scope="module")
def three() -> Iterator[DatabaseCluster]:
    yield from run_cluster(THREE_NODES, f"groups:\n  {VIP}: {{failback: manual}}\n")


@pytest.fixture
def c(three: DatabaseCluster) -> DatabaseCluster:
    """The shared cluster: healthy, without a roll, and with the database on node1 and no pin."""
    three.run("node1", "touch", "/.storage/release")
    roll(three, "--abandon", "--yes")
    for node in three.nodes:
        three.hbctl("node1", "online", node)
    three.hbctl("node1", "group", "move", VIP, "node1")
    three.hbctl("node1", "group", "unpin", VIP)
    three.run("node1", "rm", "-f", TURNS, "/.storage/release")
    three.wait_healthy()
    return three


def roll(c: DatabaseCluster, *arguments: str, node: str = "node1") -> RunResult:
    return c.hbctl(node, "cluster", "roll", *arguments, timeout=400)


def roll_from_outside(c: DatabaseCluster, *arguments: str) -> RunResult:
    """Run hbctl where no reboot ends it, and give it node1's control socket."""
    argv = [sys.executable, "-m", "hbcore.cli.hbctl", "--socket", c.socket("node1"), "cluster", "roll", *arguments]
    result = subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=600, check=False)
    return RunResult(result.returncode, result.stdout, result.stderr)


def read_incarnations(c: DatabaseCluster) -> dict[str, int]:
    return {member["name"]: member["incarnation"] for member in c.status("node1")["nodes"]}


def list_turns(c: DatabaseCluster, node: str = "node1") -> list[str]:
    return c.run(node, "cat", TURNS).out.split()


def get_states(c: DatabaseCluster, node: str = "node1") -> dict[str, str]:
    return {member["name"]: member["state"] for member in c.status(node)["nodes"]}


def get_advice(c: DatabaseCluster, node: str) -> dict[str, str]:
    """Return the next command of each incident, by the code of its title."""
    incidents = list_incidents(msgspec.convert(c.status(node), ClusterStatus), [])
    return {incident.cause.code: incident.action.command for incident in incidents}


@pytest.mark.slow
def test_idle_nodes_go_first_and_the_group_moves_twice(c: DatabaseCluster) -> None:
    assert c.hbctl("node1", "standby", "node3").code == 0
    starts = len(c.starts())
    script = f"{RECORD_TURN}\nprintf '%s\\n' \"a\tb '$0' [red] password=$(echo hunter)2\" | tee /var/log/typed"

    boots = read_incarnations(c)

    result = roll_from_outside(c, "--run", script, "--reboot", "--yes")

    assert result.code == 0, result
    assert all(number > boots[node] for node, number in read_incarnations(c).items())
    assert not c.fence_count()
    assert list_turns(c) == ["node2", "node3", "node1"]
    assert c.starts()[starts:] == ["node2", "node1"]
    assert c.read_logs("typed", ["node2"]) == "a\tb '/bin/sh' [red] password=hunter2\n"
    assert "node2 | a       b '/bin/sh' [red] password=" in result.err
    assert "hunter2" not in result.out + result.err
    assert get_states(c) == {"node1": "online", "node2": "online", "node3": "standby"}
    assert not c.status("node1")["location_overrides"]


@pytest.mark.slow
def test_nothing_runs_without_consent_or_when_the_roll_is_refused(c: DatabaseCluster) -> None:
    def assert_refused(text: str, *arguments: str, code: int = 1) -> None:
        result = roll(c, *arguments)
        assert (result.code, text in result.err) == (code, True), result

    assert_refused("add --yes", "--run", RECORD_TURN)
    assert_refused("the command is empty", "--run", "", "--reboot", code=2)
    assert_refused("only one of", "--resume", "--reboot", code=2)
    assert_refused("no unfinished roll", "--resume", "--yes")
    assert c.hbctl("node1", "maintenance", "on", "--group", VIP).code == 0
    assert_refused("is in maintenance", "--run", RECORD_TURN, "--yes")
    assert c.hbctl("node1", "maintenance", "off", "--group", VIP).code == 0
    for node in ("node2", "node3"):
        assert c.hbctl("node1", "standby", node).code == 0
    assert_refused("node1 cannot enter standby", "--run", RECORD_TURN, "--yes")
    assert not list_turns(c)


def test_failure_stops_the_roll_and_resume_repeats_only_that_node(c: DatabaseCluster) -> None:
    c.run("node1", "touch", "/run/broken")

    result = roll(c, "--run", f"{RECORD_TURN}; [ ! -e /run/broken ] || exit 7", "--yes", "--json")

    outcome = json.loads(result.out)
    assert (result.code, outcome["state"]) == (1, "stopped")
    assert "failed on node1 with exit status 7" in outcome["error"]["text"]
    assert get_states(c)["node1"] == "standby"
    c.wait_serving("node2")
    advice = get_advice(c, "node2")
    assert advice["incident-roll-stopped"] == advice["incident-standby"] == "hbctl cluster roll --follow"
    assert "unfinished" in roll(c, "--run", "true", "--yes").err
    c.run("node1", "rm", "/run/broken")
    assert roll(c, "--resume", "--yes", node="node3").code == 0
    assert list_turns(c) == ["node2", "node3", "node1", "node1"]
    c.wait_serving("node1")
    c.wait_healthy()


@pytest.mark.slow
def test_command_cannot_write_to_the_files_of_the_host(c: DatabaseCluster) -> None:
    paths = ["/etc/passwd", "/etc/default", "/usr/bin", os.getcwd()]
    script = f"for path in {shlex.join(paths)} /etc/ha.d; do [ ! -w $path ] || echo $path >>{TURNS}; done"
    assert roll(c, "--run", script, "--skip", "node1", "--skip", "node2", "--yes").code == 0
    assert list_turns(c) == ["/etc/ha.d"]


@pytest.mark.slow
def test_roll_outlives_its_client_and_abandon_lets_the_command_finish(c: DatabaseCluster) -> None:
    hbctl = shlex.join([sys.executable, "-m", "hbcore.cli.hbctl", "cluster", "roll", "--yes", "--run"])
    start = f"setsid {hbctl} {shlex.quote(WAIT_FOR_RELEASE + '; echo finished')} >/dev/null 2>&1 &"
    c.run("node1", "sh", "-c", f"{start} until [ -s {TURNS} ]; do sleep 0.1; done; kill -HUP -$!", timeout=200)

    assert get_advice(c, "node3")["incident-standby"] == "hbctl cluster roll --follow"
    assert roll(c, "--abandon", "--yes", "--no-wait", node="node3").code == 0
    c.run("node1", "touch", "/.storage/release")
    result = roll(c, "--follow")

    assert "node2 | finished" in result.err
    assert result.code == 1 and "abandoned" in result.err and "hbctl online node2" in result.out
    assert list_turns(c) == ["node2"]
    assert get_advice(c, "node3")["incident-standby"] == "hbctl online node2"


@pytest.mark.slow
def test_of_two_simultaneous_rolls_at_most_one_runs(c: DatabaseCluster) -> None:
    def start(node: str) -> RunResult:
        return roll(c, "--run", f"echo {node} >>{TURNS}", "--yes", node=node)

    with ThreadPoolExecutor() as pool:
        results = dict(zip(("node1", "node2"), pool.map(start, ("node1", "node2")), strict=True))

    winners = [node for node, result in results.items() if "complete" in result.out]
    assert len(winners) <= 1, results
    assert list_turns(c) == 3 * winners


@pytest.mark.slow
async def test_tui_starts_resumes_and_abandons_a_roll(c: DatabaseCluster) -> None:
    async def confirm(name: str = "") -> None:
        await tui.wait_for_preview()
        await tui.press(*name, *(["enter"] if name else []), "y")
        await tui.until(lambda: app.screen is app.dashboard, TUI_TIMEOUT_S)

    app = HbApp([c.socket("node1")])
    async with run_app(app, NARROW) as pilot:
        tui = TuiDriver(app, pilot, FakeCluster(healthy_status()), Path(c.socket("node1")))  # the fake is not served
        await tui.until(lambda: app.model.status is not None)
        name = c.status("node1")["cluster"]
        await tui.press("U")
        await tui.shows("no group moves", "→ node2", seconds=TUI_TIMEOUT_S)
        await tui.press("enter")
        assert isinstance(app.screen, RollForm)
        app.screen.form.set_values({"command": f"{RECORD_TURN}; echo [b]$((6*7)); false", "reboot": ""})
        await tui.press("ctrl+r")
        await confirm(name)
        await tui.shows("[b]42", "failed on node2 with exit status 1", "Enter Resume", seconds=TUI_TIMEOUT_S)
        await tui.until(lambda: (state := app.get_view(RollPage).progress) is not None and not state.is_active, 120)
        await tui.press("enter")
        await confirm(name)
        await tui.until(lambda: len(list_turns(c)) == 2, TUI_TIMEOUT_S)
        await tui.press("X")
        await confirm()
        await tui.shows("was abandoned", "hbctl online node2", seconds=TUI_TIMEOUT_S)
        await tui.press("escape")
    assert list_turns(c) == ["node2", "node2"]


@pytest.mark.slow
def test_placed_group_moves_once_to_a_node_that_is_done(c: DatabaseCluster) -> None:
    starts = len(c.starts())
    result = roll(c, "--run", RECORD_TURN, "--place", f"{VIP}=node3", "--skip", "node2", "--yes")
    assert result.code == 0, result
    assert list_turns(c) == ["node3", "node1"]
    assert c.starts()[starts:] == ["node3"]


@pytest.mark.slow
def test_power_loss_during_the_command_is_never_followed_by_another_turn(c: DatabaseCluster) -> None:
    assert roll(c, "--run", WAIT_FOR_RELEASE, "--timeout", "20s", "--yes", "--no-wait").code == 0
    until(lambda: list_turns(c), 120)

    c.power_off("node2")
    c.run("node1", "touch", "/.storage/release")
    result = roll(c, "--follow")

    assert result.code == 1 and "node2 has not reported" in result.err, result
    assert roll(c, "--abandon", "--yes").code == 0
    assert "cannot spare node3" in roll(c, "--run", RECORD_TURN, "--skip", "node2", "--yes").err
    assert list_turns(c) == ["node2"]
    c.repair()
    until(lambda: roll(c, "--run", "true", "--dry-run").code == 0, 120, 2)  # node2 has missed the end of the roll
    until(lambda: "incident-roll-stopped" in get_advice(c, "node2"), 60)
    assert roll(c, "--abandon", "--yes").code == 0
    assert "incident-roll-stopped" not in get_advice(c, "node2")


@pytest.mark.slow
def test_group_never_moves_to_a_node_whose_check_the_command_has_broken() -> None:
    checks = "checks:\n  backend: {run: test ! -e /var/log/check-fails}\n"
    for c in run_cluster(PAIR, f"{checks}groups:\n  {VIP}: {{checks: [backend]}}\n"):
        starts = len(c.starts())
        result = roll(c, "--run", f"{RECORD_TURN}; touch /var/log/check-fails", "--timeout", "15s", "--yes")
        assert result.code == 1 and "do not pass on node2" in result.out + result.err, result
        assert roll(c, "--abandon", "--yes").code == 0 and c.hbctl("node1", "online", "node2").code == 0
        assert "do not pass on node2" in roll(c, "--run", RECORD_TURN, "--yes").err
        assert (list_turns(c), c.starts()[starts:]) == (["node2"], [])


@pytest.mark.slow
@pytest.mark.parametrize("topology", [PAIR, PAIR_WITH_WITNESS], ids=("pair", "witness"))
def test_manual_group_needs_its_own_consent_and_keeps_its_home(topology: Topology) -> None:
    for c in run_cluster(topology):
        assert c.hbctl("node1", "group", "edit", VIP, "--failover", "manual", "--yes").code == 0
        home = "node1"
        add = c.hbctl("node1", "group", "add", f"{SECOND_VIP}/24", "--prefer", home, "--failback", "auto", "--yes")
        assert add.code == 0, add
        c.wait_healthy()
        assert [group["node"] for group in c.status("node1")["groups"]] == [home, home]
        starts = len(c.starts())
        assert "--stop-manual" in roll(c, "--run", RECORD_TURN, "--yes").err
        if topology.witnesses:
            assert "the witness node3" in roll(c, "--run", "echo 'token: hunter2'", "--stop-manual", "--yes").err
        c.run(home, "touch", "/run/broken")

        command = f"{RECORD_TURN}; [ ! -e /run/broken ]"
        result = roll_from_outside(c, "--run", command, "--reboot", "--stop-manual", "--yes")
        assert result.code == 1 and f"hbctl group unpin {SECOND_VIP}" in result.out, result
        c.wait_serving(home)  # a failure does not leave it down
        assert c.status("node1")["groups"][1]["node"] == "node2"  # but nothing fails back to that node
        c.run(home, "rm", "/run/broken")
        result = roll_from_outside(c, "--resume", "--yes")

        assert result.code == 0, result
        c.wait_serving(home)
        assert c.starts()[starts:] == [home, home]
        assert c.status("node1")["groups"][0]["home"] == home
        assert c.status("node1")["groups"][1]["node"] == home
        assert not c.status("node1")["location_overrides"]
        assert set(list_turns(c)) == set(c.nodes)
