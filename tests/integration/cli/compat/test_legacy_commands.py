"""Test `hb_standby`, `hb_takeover` and `send_arp` as processes, by the commands and ARP frames that they send."""

from __future__ import annotations

import os
import shutil
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from hbcore.host.neighbor import arp_frames
from tests.support.api.hbctl import NODE1, ServerThread
from tests.support.forking import run_module
from tests.support.net.netns import in_namespace, namespace_pair
from tests.support.paths import ROOT
from tests.support.wait import until

pytestmark = pytest.mark.system

COMPAT = [sys.executable, "-m", "hbcore.cli.compat.main"]


@pytest.fixture
def served() -> Iterator[ServerThread]:
    directory = Path(tempfile.mkdtemp(prefix="old-"))
    server = ServerThread(directory)
    yield server
    server.close()
    shutil.rmtree(directory)


def run_legacy(served: ServerThread, *args: str) -> subprocess.CompletedProcess[str]:
    return run_module("hbcore.cli.compat.main", args, env=served.env)


@pytest.mark.parametrize("scope", ["", "all", "local", "foreign", "failback"])
@pytest.mark.parametrize("name", ["hb_standby", "hb_takeover"])
def test_legacy_command_sends_the_hbctl_action_under_its_own_name(served: ServerThread, name: str, scope: str) -> None:
    result = run_legacy(served, name, *([scope] if scope else []))
    assert (result.returncode, result.stderr) == (0, "")
    (action,) = served.cluster.actions
    assert (action.verb, action.node, action.scope) == (name.removeprefix("hb_"), NODE1, scope or "all")
    assert [actor.tool for actor in served.cluster.actors] == [name]


@pytest.mark.parametrize("name", ["hb_standby", "hb_takeover"])
def test_legacy_command_gives_no_consent(served: ServerThread, name: str) -> None:
    served.cluster.levels = [4]
    result = run_legacy(served, name)
    assert (result.returncode, served.cluster.actions) == (1, [])
    assert "--yes" in result.stderr


@pytest.mark.parametrize("words", [["al"], ["node2"], ["all", "local"], ["--yes"]])
def test_invalid_arguments_print_usage_and_send_nothing(served: ServerThread, words: list[str]) -> None:
    result = run_legacy(served, "hb_standby", *words)
    assert result.returncode == 1 and words[0] in result.stderr and "usage: hb_standby [all|local|" in result.stderr
    assert served.cluster.actions == []


def test_help_prints_usage_and_sends_nothing(served: ServerThread) -> None:
    result = run_legacy(served, "hb_takeover", "--help")
    assert result.returncode == 0 and result.stdout.startswith("usage: hb_takeover [all|")
    assert served.cluster.actions == []


def test_missing_daemon_is_an_error(served: ServerThread, tmp_path: Path) -> None:
    """The original script exited with 0 whether or not anything read its request."""
    env = {**served.env, "HBCORE_RUNTIME": str(tmp_path)}
    result = subprocess.run([*COMPAT, "hb_standby"], env=env, capture_output=True, text=True, timeout=60, check=False)
    assert result.returncode == 1 and result.stderr.startswith("hb_standby: hbcored is not running")


def test_unknown_command_lists_the_valid_names(served: ServerThread) -> None:
    result = run_legacy(served, "hb_dance")
    assert result.returncode == 1 and "hb_standby, hb_takeover" in result.stderr


# -- send_arp ----------------------------------------------------------------------------------------------------------


def send_arp(*args: str) -> subprocess.CompletedProcess[str]:
    env = {**os.environ, "PYTHONPATH": str(ROOT)}
    return subprocess.run(
        [*COMPAT, "send_arp", *args], env=env, capture_output=True, text=True, timeout=60, check=False
    )


@in_namespace
def test_send_arp_sends_request_and_reply_pairs() -> None:
    a, b = namespace_pair()
    with b:
        capture = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(arp_frames.ETHERTYPE))
        capture.bind(("eth0", arp_frames.ETHERTYPE))
    with a:
        with socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as nic:
            nic.bind(("eth0", 0))
            nic_mac = bytes(nic.getsockname()[4])
        result = send_arp("-i", "10", "-r", "2", "eth0:0", "10.0.0.100", "auto", "10.0.0.255", "ffffffffffff")
        assert (result.returncode, result.stderr) == (0, "")
        result = send_arp("eth0", "10.0.0.101", "02:00:00:00:00:09", "not_used", "not_used", "-i", "0")
        assert (result.returncode, result.stderr) == (0, "")
    received: list[tuple[int, bytes, str, str]] = []
    capture.settimeout(2)
    while len(received) < 6:
        packet = arp_frames.parse_frame(capture.recv(200))
        if packet is not None and packet.sender_ip in ("10.0.0.100", "10.0.0.101"):
            received.append((packet.op, packet.sender_mac, packet.sender_ip, packet.target_ip))
            assert packet.frame_mac == nic_mac
    auto_ip, explicit_ip = "10.0.0.100", "10.0.0.101"
    explicit_mac = bytes.fromhex("020000000009")
    pair = [(arp_frames.REQUEST, nic_mac, auto_ip, auto_ip), (arp_frames.REPLY, nic_mac, auto_ip, auto_ip)]
    assert received == pair * 2 + [
        (op, explicit_mac, explicit_ip, explicit_ip) for op in (arp_frames.REQUEST, arp_frames.REPLY)
    ]


@in_namespace
def test_send_arp_pidfile_terminates_only_the_previous_instance() -> None:
    a, _ = namespace_pair()
    folder = Path(tempfile.mkdtemp())
    path = folder / "run" / "send_arp-10.0.0.100"
    args = ["-p", str(path), "-r", "1000", "-i", "1000", "eth0", "10.0.0.100", "auto", "x", "x"]
    with a:
        first = subprocess.Popen([*COMPAT, "send_arp", *args])
        until(lambda: path.exists() and path.read_text() == f"{first.pid}\n", 10)
        second = subprocess.Popen([*COMPAT, "send_arp", *args])
        assert first.wait(60) == 0
        until(lambda: path.exists() and path.read_text() == f"{second.pid}\n", 10)
        second.terminate()
        assert second.wait(60) == 0 and not path.exists()
        # stands in for a process that reused the PID of a killed send_arp
        unrelated = subprocess.Popen(["sleep", "60"])
        path.write_text(f"{unrelated.pid}\n")
        result = send_arp("-p", str(path), "eth0", "10.0.0.100", "auto", "x", "x")
        assert result.returncode == 0, result.stderr
        time.sleep(0.05)
        assert unrelated.poll() is None
        unrelated.kill()
        unrelated.wait()
    shutil.rmtree(folder)


@pytest.mark.parametrize(
    ("line", "told"),
    [
        ("", "required: device"),
        ("eth0 10.0.0.300 auto x x", "10.0.0.300 is not an IPv4 address"),
        ("eth0 10.0.0.1 0011 x x", "0011 is not a MAC address"),
        ("-r 0 eth0 10.0.0.1 auto x x", "0 is not between 1 and"),
        ("-p here eth0 10.0.0.1 auto x x", "cannot use here as the pidfile: the path must be absolute"),
        ("no-such0 10.0.0.1 auto x x", "cannot send on no-such0: "),
    ],
)
def test_send_arp_reports_invalid_arguments(line: str, told: str) -> None:
    result = send_arp(*line.split())
    assert result.returncode == 1 and told in result.stderr and "Traceback" not in result.stderr
