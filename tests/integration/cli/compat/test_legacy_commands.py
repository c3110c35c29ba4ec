"""hb_standby, hb_takeover and send_arp under their old names: real processes, a real socket, real frames."""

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
    made = ServerThread(directory)
    yield made
    made.close()
    shutil.rmtree(directory)


def old(served: ServerThread, *words: str) -> subprocess.CompletedProcess[str]:
    return run_module("hbcore.cli.compat.main", words, env=served.env)


@pytest.mark.parametrize("scope", ["", "all", "local", "foreign", "failback"])
@pytest.mark.parametrize("name", ["hb_standby", "hb_takeover"])
def test_it_asks_what_hbctl_asks_under_its_own_name(served: ServerThread, name: str, scope: str) -> None:
    done = old(served, name, *([scope] if scope else []))
    assert (done.returncode, done.stderr) == (0, "")
    (action,) = served.cluster.actions
    assert (action.verb, action.node, action.scope) == (name.removeprefix("hb_"), NODE1, scope or "all")
    assert [actor.tool for actor in served.cluster.actors] == [name]


@pytest.mark.parametrize("words", [["al"], ["node2"], ["all", "local"], ["--yes"]])
def test_other_words_do_nothing(served: ServerThread, words: list[str]) -> None:
    done = old(served, "hb_standby", *words)
    assert done.returncode == 1 and words[0] in done.stderr and "usage: hb_standby [all|local|" in done.stderr
    assert served.cluster.actions == []


def test_help_needs_no_daemon(served: ServerThread) -> None:
    done = old(served, "hb_takeover", "--help")
    assert done.returncode == 0 and done.stdout.startswith("usage: hb_takeover [all|")
    assert served.cluster.actions == []


def test_where_nothing_can_be_done_it_is_said(served: ServerThread, tmp_path: Path) -> None:
    """heartbeat's script wrote its message and answered 0, whether somebody read it or not."""
    env = {**served.env, "HBCORE_RUNTIME": str(tmp_path)}
    done = subprocess.run([*COMPAT, "hb_standby"], env=env, capture_output=True, text=True, timeout=60, check=False)
    assert done.returncode == 1 and done.stderr.startswith("hb_standby: hbcored does not run")


def test_a_name_nobody_had(served: ServerThread) -> None:
    done = old(served, "hb_dance")
    assert done.returncode == 1 and "hb_standby, hb_takeover" in done.stderr


# -- send_arp ----------------------------------------------------------------------------------------------------------


def send_arp(*words: str) -> subprocess.CompletedProcess[str]:
    env = {**os.environ, "PYTHONPATH": str(ROOT)}
    return subprocess.run(
        [*COMPAT, "send_arp", *words], env=env, capture_output=True, text=True, timeout=60, check=False
    )


@in_namespace
def test_the_neighbours_hear_pairs_of_request_and_reply() -> None:
    a, b = namespace_pair()
    with b:
        ear = socket.socket(socket.AF_PACKET, socket.SOCK_RAW, socket.htons(arp_frames.ETHERTYPE))
        ear.bind(("eth0", arp_frames.ETHERTYPE))
    with a:
        with socket.socket(socket.AF_PACKET, socket.SOCK_RAW) as card:
            card.bind(("eth0", 0))
            hers = bytes(card.getsockname()[4])
        done = send_arp("-i", "10", "-r", "2", "eth0:0", "10.0.0.100", "auto", "10.0.0.255", "ffffffffffff")
        assert (done.returncode, done.stderr) == (0, "")
        done = send_arp("eth0", "10.0.0.101", "02:00:00:00:00:09", "not_used", "not_used", "-i", "0")
        assert (done.returncode, done.stderr) == (0, "")
    heard: list[tuple[int, bytes, str, str]] = []
    ear.settimeout(2)
    while len(heard) < 6:
        spoken = arp_frames.parse_frame(ear.recv(200))
        if spoken is not None and spoken.sender_ip in ("10.0.0.100", "10.0.0.101"):
            heard.append((spoken.op, spoken.sender_mac, spoken.sender_ip, spoken.target_ip))
            assert spoken.frame_mac == hers
    mine, given = "10.0.0.100", "10.0.0.101"
    theirs = bytes.fromhex("020000000009")
    both = [(arp_frames.REQUEST, hers, mine, mine), (arp_frames.REPLY, hers, mine, mine)]
    assert heard == both * 2 + [(op, theirs, given, given) for op in (arp_frames.REQUEST, arp_frames.REPLY)]


@in_namespace
def test_the_pidfile_ends_the_one_before_and_nobody_else() -> None:
    a, _ = namespace_pair()
    folder = Path(tempfile.mkdtemp())
    path = folder / "run" / "send_arp-10.0.0.100"
    words = ["-p", str(path), "-r", "1000", "-i", "1000", "eth0", "10.0.0.100", "auto", "x", "x"]
    with a:
        first = subprocess.Popen([*COMPAT, "send_arp", *words])
        until(lambda: path.exists() and path.read_text() == f"{first.pid}\n", 10)
        second = subprocess.Popen([*COMPAT, "send_arp", *words])
        assert first.wait(60) == 0
        until(lambda: path.exists() and path.read_text() == f"{second.pid}\n", 10)
        second.terminate()
        assert second.wait(60) == 0 and not path.exists()
        other = subprocess.Popen(["sleep", "60"])  # has got the number of a send_arp that was killed
        path.write_text(f"{other.pid}\n")
        done = send_arp("-p", str(path), "eth0", "10.0.0.100", "auto", "x", "x")
        assert done.returncode == 0, done.stderr
        time.sleep(0.05)
        assert other.poll() is None
        other.kill()
        other.wait()
    shutil.rmtree(folder)


@pytest.mark.parametrize(
    ("line", "told"),
    [
        ("", "required: device"),
        ("eth0 10.0.0.300 auto x x", "10.0.0.300 is no IPv4 address"),
        ("eth0 10.0.0.1 0011 x x", "0011 is no hardware address"),
        ("-r 0 eth0 10.0.0.1 auto x x", "0 is not between 1 and"),
        ("-p here eth0 10.0.0.1 auto x x", "here cannot be the pidfile: a whole path is needed"),
        ("no-such0 10.0.0.1 auto x x", "no-such0 cannot be sent on: "),
    ],
)
def test_what_cannot_be_sent_is_said(line: str, told: str) -> None:
    done = send_arp(*line.split())
    assert done.returncode == 1 and told in done.stderr and "Traceback" not in done.stderr
