"""Test that `cl_status` gives the output and exit codes that monitoring scripts expect.

Most tests run it as a process against a real control socket; the rest check how a status maps to its output.
"""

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

from hbcore.api.schema.status import ClusterStatus, EffectiveSetting, GroupStatus, NodeStatus, PingNodeStatus
from hbcore.cli.compat import cl_status
from hbcore.cli.compat.cl_status import ClStatusQuery, classify_held_resources, evaluate_query
from tests.support.api.hbctl import NODE1, NODE2, ServerThread
from tests.support.api.memory_backend import sample_status
from tests.support.forking import run_module

pytestmark = pytest.mark.system

PING_NODE = "192.168.100.254"


@pytest.fixture(scope="module")
def served() -> Iterator[ServerThread]:
    directory = Path(tempfile.mkdtemp(prefix="cl-"))
    server = ServerThread(directory)
    values = [
        EffectiveSetting(option="keepalive", value="100 ms", source="default"),
        EffectiveSetting(option="deadtime", value="1.5 s", source="file"),
        EffectiveSetting(option="auto_failback", value="on", source="default"),
    ]
    pings = [
        PingNodeStatus(name=PING_NODE, state="up"),
        PingNodeStatus(name="192.168.100.253", state="down"),
    ]
    server.cluster.current_status = msgspec.structs.replace(
        server.cluster.current_status, settings=values, pings=pings, version="1.2"
    )
    yield server
    server.close()
    shutil.rmtree(directory)


def run_cl_status(server: ServerThread, *args: str) -> tuple[int, str, str]:
    result = run_module("hbcore.cli.compat.cl_status", args, env=server.env)
    return result.returncode, result.stdout, result.stderr


@pytest.mark.parametrize(
    ("line", "code", "said"),
    [
        ("hbstatus", 0, "Heartbeat is running on this machine.\n"),
        ("listnodes", 0, f"{NODE1}\n{NODE2}\n{PING_NODE}\n192.168.100.253\n"),
        ("listnodes -n", 0, f"{NODE1}\n{NODE2}\n"),
        ("-p listnodes", 0, f"{PING_NODE}\n192.168.100.253\n"),
        (f"nodestatus {NODE2}", 0, "active\n"),
        (f"nodestatus {NODE2.upper()}", 0, "active\n"),  # heartbeat ignores case in node names
        (f"nodestatus {PING_NODE}", 0, "ping\n"),
        ("nodestatus 192.168.100.253", 1, "dead\n"),
        (f"nodetype {NODE1}", 0, "normal\n"),
        (f"nodetype {PING_NODE}", 0, "ping\n"),
        (f"nodeweight {NODE1}", 0, "100\n"),
        (f"listhblinks {NODE2}", 0, "\teth0\n"),
        (f"listhblinks {PING_NODE}", 0, f"\t{PING_NODE}\n"),
        (f"hblinkstatus {NODE2} eth0", 0, "up\n"),
        (f"hblinkstatus {PING_NODE} {PING_NODE}", 0, "up\n"),
        ("hbparameter -p keepalive", 0, "100ms\n"),
        ("parameter -p deadtime", 0, "1.5\n"),
        ("hbparameter -p auto_failback", 0, "on\n"),
        ("rscstatus", 0, "local\n"),
        (f"nodestatus -m {NODE2}", 0, f"{NODE2} is a normal node; its status is active.\n"),
    ],
)
def test_subcommands_give_heartbeat_compatible_output(served: ServerThread, line: str, code: int, said: str) -> None:
    assert run_cl_status(served, *line.split()) == (code, said, "")


def test_verbose_hbstatus_lists_version_nodes_and_links(served: ServerThread) -> None:
    code, stdout, _ = run_cl_status(served, "hbstatus", "-v")
    assert code == 0 and "version:\t1.2\n" in stdout and "managed by:\tharesources\n" in stdout
    assert f"{NODE2}\tactive\t(nodetype: normal)\n\teth0\tup\n" in stdout
    assert f"{PING_NODE}\tping\t(nodetype: ping)\n\t{PING_NODE}\tup\n" in stdout


@pytest.mark.parametrize(
    ("line", "code", "told"),
    [
        ("", 11, "SUB-COMMAND"),
        ("hbstatsu", 11, "did you mean hbstatus"),
        ("nodestatus", 11, "parameters for nodestatus: expected 1, got 0"),
        ("nodestatus node9.xiaofei.com", 11, "unknown node node9.xiaofei.com; closest match: node"),
        (f"hblinkstatus {NODE2} eth7", 11, "available: eth0"),
        ("hbparameter keepalive", 11, "hbparameter -p keepalive"),
        ("hbparameter", 11, "available: keepalive"),
        ("hbparameter -p watchdog", 1, "unknown parameter watchdog"),
        (f"hblinkstatus {NODE1} eth0", 1, f"query {NODE2} instead"),
        (f"clientstatus {NODE1} ipfail 100", 1, "built in"),
    ],
)
def test_invalid_or_unsupported_query_is_explained(served: ServerThread, line: str, code: int, told: str) -> None:
    exit_code, _, stderr = run_cl_status(served, *line.split())
    assert exit_code == code
    assert told in stderr and "Traceback" not in stderr


def test_without_a_daemon_hbstatus_reports_stopped_and_queries_fail(served: ServerThread, tmp_path: Path) -> None:
    argv = [sys.executable, "-m", "hbcore.cli.compat.cl_status"]
    env = {**served.env, "HBCORE_RUNTIME": str(tmp_path)}
    result = subprocess.run([*argv, "hbstatus"], env=env, capture_output=True, text=True, timeout=60, check=False)
    assert (result.returncode, result.stdout) == (1, "Heartbeat is stopped on this machine.\n")
    result = subprocess.run([*argv, "listnodes"], env=env, capture_output=True, text=True, timeout=60, check=False)
    assert result.returncode == 1 and result.stdout == "" and "is not running on this node" in result.stderr


def test_silent_daemon_exits_12(served: ServerThread) -> None:
    """The original cl_status timed out after five seconds with exit code 12."""
    runtime = Path(tempfile.mkdtemp(prefix="cl-"))
    with socket.socket(socket.AF_UNIX) as silent:
        silent.bind(str(runtime / "hbcore.sock"))
        silent.listen()
        env = {**served.env, "HBCORE_RUNTIME": str(runtime)}
        argv = [sys.executable, "-m", "hbcore.cli.compat.cl_status", "hbstatus"]
        result = subprocess.run(argv, env=env, capture_output=True, text=True, timeout=60, check=False)
    shutil.rmtree(runtime)
    assert result.returncode == 12 and result.stdout == "" and "did not respond within" in result.stderr


def test_invalid_server_response_exits_13(served: ServerThread) -> None:
    runtime = Path(tempfile.mkdtemp(prefix="cl-"))
    with socket.socket(socket.AF_UNIX) as listener:
        listener.bind(str(runtime / "hbcore.sock"))
        listener.listen()
        env = {**served.env, "HBCORE_RUNTIME": str(runtime)}
        argv = [sys.executable, "-m", "hbcore.cli.compat.cl_status", "hbstatus"]
        with subprocess.Popen(argv, env=env, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
            connection, _ = listener.accept()
            with connection:
                connection.sendall(b'{"jsonrpc": "2.0"}\n')
                stdout, stderr = process.communicate(timeout=60)
    shutil.rmtree(runtime)
    assert (process.returncode, stdout) == (13, "") and "does not come from hbcored" in stderr


def status_with(**fields: Any) -> ClusterStatus:
    return msgspec.structs.replace(sample_status(), **fields)


def nodes_with_contact(contact: str, state: Any = "offline") -> list[NodeStatus]:
    return [NodeStatus(name=NODE1, state="online"), NodeStatus(name=NODE2, state=state, contact=contact)]


@pytest.mark.parametrize(
    ("how", "said", "code"), [("lost", "dead", 1), ("left", "dead", 1), ("never", "init", 1), ("one-way", "active", 0)]
)
def test_nodestatus_reflects_contact_with_the_peer(how: str, said: str, code: int) -> None:
    result = evaluate_query(ClStatusQuery("nodestatus", (NODE2,)), status_with(nodes=nodes_with_contact(how)))
    assert (result.lines, result.exit_code) == ((said,), code)


def test_one_way_link_is_reported_dead() -> None:
    link = msgspec.structs.replace(sample_status().links[0], state="one-way")
    result = evaluate_query(ClStatusQuery("hblinkstatus", (NODE2, "eth0")), status_with(links=[link]))
    assert (result.lines, result.exit_code) == (
        ("dead",),
        cl_status.EXIT_FAILURE,
    ) and "receives none" in result.stderr


def groups_owned_by(*owners: str | None, state: Any = "started") -> list[GroupStatus]:
    """Return one group per owner. The preferred node alternates between node1 and node2."""
    template = sample_status().groups[0]
    preferences = ([NODE1, NODE2], [NODE2, NODE1])
    return [
        msgspec.structs.replace(template, name=f"g{n}", prefer=preferences[n % 2], node=owner, state=state)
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
        ((NODE1,), "lost", "all", False),  # heartbeat also reports "all" when the peer is dead
        ((NODE1, NODE2, NODE2), "two-way", "local", True),
        ((NODE1, NODE1, NODE1, NODE2), "two-way", "local", True),
        ((NODE1, NODE1, NODE2), "two-way", "foreign", True),
    ],
)
def test_held_resources_are_classified_by_owner_and_preferred_node(
    owners: tuple[str, ...], other: str, said: str, partly: bool
) -> None:
    status = status_with(groups=groups_owned_by(*owners), nodes=nodes_with_contact(other, "online"))
    assert classify_held_resources(status) == (said, partly)


def test_starting_group_is_classified_as_transition() -> None:
    assert classify_held_resources(status_with(groups=groups_owned_by(NODE1, state="starting"))) == (
        "transition",
        False,
    )
