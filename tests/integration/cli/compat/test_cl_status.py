"""cl_status as a monitor asks it: real processes against a real control socket, and the table of its words."""

from __future__ import annotations

import shutil
import socket
import subprocess
import sys
import tempfile
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import msgspec
import pytest

from hbcore.api import schema
from hbcore.cli.compat import cl_status
from hbcore.cli.compat.cl_status import ClStatusQuery, classify_held_resources, evaluate_query
from tests.support.api.hbctl import NODE1, NODE2, ServerThread
from tests.support.api.memory_backend import sample_status
from tests.support.forking import run_module

pytestmark = pytest.mark.system

PING = "192.168.100.254"


@pytest.fixture(scope="module")
def served() -> Iterator[ServerThread]:
    directory = Path(tempfile.mkdtemp(prefix="cl-"))
    made = ServerThread(directory)
    values = [
        schema.EffectiveSetting(option="keepalive", value="100 ms", source="ours"),
        schema.EffectiveSetting(option="deadtime", value="1.5 s", source="file"),
        schema.EffectiveSetting(option="auto_failback", value="on", source="ours"),
    ]
    pings = [schema.PingNodeStatus(name=PING, state="up"), schema.PingNodeStatus(name="192.168.100.253", state="down")]
    made.cluster.current_status = msgspec.structs.replace(
        made.cluster.current_status, values=values, pings=pings, version="1.2"
    )
    yield made
    made.close()
    shutil.rmtree(directory)


def ask(served: ServerThread, *words: str) -> tuple[int, str, str]:
    done = run_module("hbcore.cli.compat.cl_status", words, env=served.env)
    return done.returncode, done.stdout, done.stderr


@pytest.mark.parametrize(
    ("line", "code", "said"),
    [
        ("hbstatus", 0, "Heartbeat is running on this machine.\n"),
        ("listnodes", 0, f"{NODE1}\n{NODE2}\n{PING}\n192.168.100.253\n"),
        ("listnodes -n", 0, f"{NODE1}\n{NODE2}\n"),
        ("-p listnodes", 0, f"{PING}\n192.168.100.253\n"),
        (f"nodestatus {NODE2}", 0, "active\n"),
        (f"nodestatus {NODE2.upper()}", 0, "active\n"),  # heartbeat folds names of nodes
        (f"nodestatus {PING}", 0, "ping\n"),
        ("nodestatus 192.168.100.253", 1, "dead\n"),
        (f"nodetype {NODE1}", 0, "normal\n"),
        (f"nodetype {PING}", 0, "ping\n"),
        (f"nodeweight {NODE1}", 0, "100\n"),
        (f"listhblinks {NODE2}", 0, "\teth0\n"),
        (f"listhblinks {PING}", 0, f"\t{PING}\n"),
        (f"hblinkstatus {NODE2} eth0", 0, "up\n"),
        (f"hblinkstatus {PING} {PING}", 0, "up\n"),
        ("hbparameter -p keepalive", 0, "100ms\n"),
        ("parameter -p deadtime", 0, "1.5\n"),
        ("hbparameter -p auto_failback", 0, "on\n"),
        ("rscstatus", 0, "local\n"),
        (f"nodestatus -m {NODE2}", 0, f"{NODE2} is a normal node and active.\n"),
    ],
)
def test_it_answers_as_scripts_expect(served: ServerThread, line: str, code: int, said: str) -> None:
    assert ask(served, *line.split()) == (code, said, "")


def test_more_words_where_asked_for(served: ServerThread) -> None:
    code, said, _ = ask(served, "hbstatus", "-v")
    assert code == 0 and "version:\t1.2\n" in said and "managed by:\tharesources\n" in said
    assert f"{NODE2}\tactive\t(nodetype: normal)\n\teth0\tup\n" in said
    assert f"{PING}\tping\t(nodetype: ping)\n\t{PING}\tup\n" in said


@pytest.mark.parametrize(
    ("line", "code", "told"),
    [
        ("", 11, "SUB-COMMAND"),
        ("hbstatsu", 11, "did you mean hbstatus"),
        ("nodestatus", 11, "nodestatus wants parameters: 1; given: 0"),
        ("nodestatus node9.xiaofei.com", 11, "there is no node node9.xiaofei.com; nearest: node"),
        (f"hblinkstatus {NODE2} eth7", 11, "there are: eth0"),
        ("hbparameter keepalive", 11, "hbparameter -p keepalive"),
        ("hbparameter", 11, "there are: keepalive"),
        ("hbparameter -p watchdog", 1, "hbcored has no parameter watchdog"),
        (f"hblinkstatus {NODE1} eth0", 1, f"ask about {NODE2}"),
        (f"clientstatus {NODE1} ipfail 100", 1, "built in"),
    ],
)
def test_what_is_wrong_or_not_there_is_said(served: ServerThread, line: str, code: int, told: str) -> None:
    found, _, note = ask(served, *line.split())
    assert found == code
    assert told in note and "Traceback" not in note


def test_without_a_daemon(served: ServerThread, tmp_path: Path) -> None:
    argv = [sys.executable, "-m", "hbcore.cli.compat.cl_status"]
    env = {**served.env, "HBCORE_RUNTIME": str(tmp_path)}
    done = subprocess.run([*argv, "hbstatus"], env=env, capture_output=True, text=True, timeout=60, check=False)
    assert (done.returncode, done.stdout) == (1, "Heartbeat is stopped on this machine.\n")
    done = subprocess.run([*argv, "listnodes"], env=env, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 1 and done.stdout == "" and "does not run on this machine" in done.stderr


def test_one_who_takes_the_connection_and_says_nothing(served: ServerThread) -> None:
    """heartbeat's program was ended by its alarm after five seconds, with 12."""
    runtime = Path(tempfile.mkdtemp(prefix="cl-"))
    with socket.socket(socket.AF_UNIX) as mute:
        mute.bind(str(runtime / "hbcore.sock"))
        mute.listen()
        env = {**served.env, "HBCORE_RUNTIME": str(runtime)}
        argv = [sys.executable, "-m", "hbcore.cli.compat.cl_status", "hbstatus"]
        done = subprocess.run(argv, env=env, capture_output=True, text=True, timeout=60, check=False)
    shutil.rmtree(runtime)
    assert done.returncode == 12 and done.stdout == "" and "has said nothing" in done.stderr


def test_one_who_is_no_daemon(served: ServerThread) -> None:
    runtime = Path(tempfile.mkdtemp(prefix="cl-"))
    with socket.socket(socket.AF_UNIX) as other:
        other.bind(str(runtime / "hbcore.sock"))
        other.listen()
        env = {**served.env, "HBCORE_RUNTIME": str(runtime)}
        argv = [sys.executable, "-m", "hbcore.cli.compat.cl_status", "hbstatus"]
        with subprocess.Popen(argv, env=env, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as asking:
            caller, _ = other.accept()
            with caller:
                caller.sendall(b'{"jsonrpc": "2.0"}\n')
                said, note = asking.communicate(timeout=60)
    shutil.rmtree(runtime)
    assert (asking.returncode, said) == (13, "") and "not as hbcored does" in note


def changed(**fields: Any) -> schema.ClusterStatus:
    return msgspec.structs.replace(sample_status(), **fields)


def heard(how: str, state: Any = "offline") -> list[schema.NodeStatus]:
    return [schema.NodeStatus(name=NODE1, state="online"), schema.NodeStatus(name=NODE2, state=state, heard=how)]


@pytest.mark.parametrize(
    ("how", "said", "code"), [("lost", "dead", 1), ("left", "dead", 1), ("never", "init", 1), ("one-way", "active", 0)]
)
def test_a_node_that_is_not_there(how: str, said: str, code: int) -> None:
    found = evaluate_query(ClStatusQuery("nodestatus", (NODE2,)), changed(nodes=heard(how)))
    assert (found.lines, found.exit_code) == ((said,), code)


def test_a_link_heard_one_way_is_not_called_up() -> None:
    link = msgspec.structs.replace(sample_status().links[0], state="one-way")
    found = evaluate_query(ClStatusQuery("hblinkstatus", (NODE2, "eth0")), changed(links=[link]))
    assert (found.lines, found.exit_code) == (
        ("dead",),
        cl_status.EXIT_FAILURE,
    ) and "does not receive ours" in found.stderr


def groups(*owners: str | None, state: Any = "started") -> list[schema.GroupStatus]:
    """At home on node1, node2, node1, ... ; `owners`: where each is."""
    one = sample_status().groups[0]
    homes = ([NODE1, NODE2], [NODE2, NODE1])
    return [
        msgspec.structs.replace(one, name=f"g{n}", prefer=homes[n % 2], node=owner, state=state)
        for n, owner in enumerate(owners)
    ]


@pytest.mark.parametrize(
    ("owners", "other", "said", "partly"),
    [
        ((NODE1, NODE2), "two-way", "local", False),
        ((NODE1, NODE1), "two-way", "all", False),
        ((NODE2, NODE1), "two-way", "foreign", False),
        ((NODE2, NODE2), "two-way", "none", False),
        ((NODE1,), "two-way", "local", False),
        ((NODE1,), "lost", "all", False),  # heartbeat, too, holds all where the other is dead
        ((NODE1, NODE2, NODE2), "two-way", "local", True),
        ((NODE1, NODE1, NODE1, NODE2), "two-way", "local", True),
        ((NODE1, NODE1, NODE2), "two-way", "foreign", True),
    ],
)
def test_what_this_node_holds(owners: tuple[str, ...], other: str, said: str, partly: bool) -> None:
    found = changed(groups=groups(*owners), nodes=heard(other, "online"))
    assert classify_held_resources(found) == (said, partly)


def test_while_something_moves_it_is_a_transition() -> None:
    assert classify_held_resources(changed(groups=groups(NODE1, state="starting"))) == ("transition", False)
