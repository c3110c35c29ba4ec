"""Test pulse's side of a hot restart: the successor's arguments, and the raw messages that it may send."""

from __future__ import annotations

import os
import socket
import sys
from pathlib import Path
from typing import Any

import msgspec
import pytest

from hbcore.cli.hbcored import build_parser
from hbcore.host.process.instance_lock import SUCCESSOR_FD_ENV
from hbcore.host.storage.node_state import STATE_FORMAT
from hbcore.host.watchdog import SOFTDOG_WAIT_NS, Watchdog
from hbcore.ipc import protocol
from hbcore.model.keys import AuthKey, AuthMethod, Keyring
from hbcore.model.watchdog import WatchdogPolicy
from hbcore.pulse.hot_restart import HotRestart
from hbcore.pulse.loop import PulseSettings, build_successor_args
from hbcore.pulse.supervisor import DaemonSupervisor
from tests.support.engine.two_nodes import two_node_config

KEYS = Keyring(1, (AuthKey(1, AuthMethod.SHA256, b"k" * 32),))
CONFIG, NODE = two_node_config(), "node1"
CLUSTER = CONFIG.cluster
MISTYPED = "/nonexistent/wathcdog"
GROUP = {"name": "web", "prefer": [NODE, "node2"], "resources": [], "exclusive": "of another release"}


@pytest.mark.parametrize("told", [True, False])
def test_successor_inherits_the_node_name_only_if_it_was_explicit(monkeypatch: pytest.MonkeyPatch, told: bool) -> None:
    """Otherwise a renamed host would keep its old name across every hot restart."""
    monkeypatch.delenv("HBCORE_NODE", raising=False)
    settings = PulseSettings(
        NODE, two_node_config(), KEYS, Path("/c"), Path("/s"), Path("/r"), 1, 0, node_is_explicit=told
    )
    successor = build_parser().parse_args(build_successor_args(settings))
    assert (successor.config, successor.state, successor.runtime) == (Path("/c"), Path("/s"), Path("/r"))
    assert successor.node == (NODE if told else None)


@pytest.mark.parametrize(
    ("differences", "old_watchdog", "code"),
    [
        ({}, "", ""),
        ({"version": protocol.VERSION + 1}, "", "reload-incompatible-version"),
        ({"version": protocol.VERSION + 1, "groups": [GROUP]}, "", "reload-incompatible-version"),
        ({"state_format": STATE_FORMAT - 1}, "", "reload-older-release"),
        ({"cluster": "another"}, "", "reload-name-changed"),
        ({"node": "node2"}, "", "reload-name-changed"),
        ({"watchdog": "/dev/watchdog"}, "", ""),
        ({"watchdog": "/dev/watchdog"}, "/dev/watchdog", ""),
        ({"watchdog": "/dev/watchdog1"}, "/dev/watchdog", "reload-watchdog-changed"),
        ({}, "/dev/watchdog", "reload-watchdog-changed"),
        ({"watchdog": "/dev/watchdog"}, MISTYPED, ""),
    ],
)
def test_successor_with_another_version_name_or_watchdog_is_rejected(
    monkeypatch: pytest.MonkeyPatch, differences: dict[str, Any], old_watchdog: str, code: str
) -> None:
    successors: list[socket.socket] = []

    def spawn(argv: list[str], environment: dict[str, str]) -> int:
        successors.append(socket.socket(fileno=os.dup(int(environment[SUCCESSOR_FD_ENV]))))
        return 0

    monkeypatch.setattr("hbcore.pulse.hot_restart.spawn", spawn)
    hot_restart = HotRestart([], managed=False)
    fields = {
        "version": protocol.VERSION,
        "cluster": CLUSTER,
        "node": NODE,
        "groups": [],
        "voters": CONFIG.voters,
        "digest": 1,
        "state_format": STATE_FORMAT,
    }
    successors[0].send(msgspec.msgpack.encode({"type": "successor-ready", **fields, **differences}))
    running = msgspec.structs.replace(CONFIG, watchdog=old_watchdog)
    watchdog = Watchdog(WatchdogPolicy(old_watchdog))
    if old_watchdog == MISTYPED:
        for now_ns in (0, SOFTDOG_WAIT_NS):
            watchdog.feed(now_ns)
    refusal = hot_restart.read_messages(running, NODE, has_watchdog_failed=watchdog.has_failed)
    assert (refusal, bool(hot_restart.ready)) == (code, not code)
    successors[0].close()
    assert hot_restart.read_messages(CONFIG, NODE) == "reload-failed"
    hot_restart.pipe.close()


def test_successor_waits_for_the_end_of_slow_imports(monkeypatch: pytest.MonkeyPatch, tmp_path: Path) -> None:
    program = "import hbcore.daemon.__main__ as daemon; daemon.ALIVE_INTERVAL_S = 0.01; daemon.main()"
    monkeypatch.setattr("hbcore.pulse.supervisor.python_argv", lambda _, *args: [sys.executable, "-c", program, *args])
    supervisor = DaemonSupervisor(["--state", str(tmp_path), "--runtime", str(tmp_path)])
    with supervisor.start(0, preload=True).sock as sock:
        try:
            assert supervisor.wait_until_loaded()
            sock.shutdown(socket.SHUT_WR)  # a loaded daemon then exits without another packet
            sock.settimeout(60)
            assert sock.recv(64) == b"", "the daemon was still importing"
        finally:
            supervisor.kill()
            os.waitpid(supervisor.pid, 0)
