"""What a pulse makes of what its successor says, by the bytes that another release may send."""

from __future__ import annotations

import os
import socket
from pathlib import Path
from typing import Any

import msgspec
import pytest

from hbcore.cli.hbcored import build_parser
from hbcore.ipc import protocol
from hbcore.model.keys import AuthKey, AuthMethod, Keyring
from hbcore.pulse.hot_restart import SUCCESSOR_FD_ENV, HotRestart
from hbcore.pulse.loop import PulseSettings, build_successor_args
from tests.support.engine.two_nodes import two_node_config

KEYS = Keyring(1, (AuthKey(1, AuthMethod.SHA256, b"k" * 32),))
CONFIG, NODE = two_node_config(), "node1"
CLUSTER = CONFIG.cluster
GROUP = {"name": "web", "prefer": [NODE, "node2"], "resources": [], "weight": "of another release"}


@pytest.mark.parametrize("told", [True, False])
def test_a_successor_has_the_machines_name_of_now_unless_another_was_told(
    monkeypatch: pytest.MonkeyPatch, told: bool
) -> None:
    """With the name of before, a machine that was renamed would go on under it, however often it is restarted."""
    monkeypatch.delenv("HBCORE_NODE", raising=False)
    start = PulseSettings(
        NODE, two_node_config(), KEYS, Path("/c"), Path("/s"), Path("/r"), 1, 0, node_is_explicit=told
    )
    successor = build_parser().parse_args(build_successor_args(start))
    assert (successor.config, successor.state, successor.runtime) == (Path("/c"), Path("/s"), Path("/r"))
    assert successor.node == (NODE if told else None)


@pytest.mark.parametrize(
    ("version", "cluster", "node", "groups", "code"),
    [
        (protocol.VERSION, CLUSTER, NODE, [], ""),
        (protocol.VERSION + 1, CLUSTER, NODE, [], "successor-version"),
        (protocol.VERSION + 1, CLUSTER, NODE, [GROUP], "successor-version"),
        (protocol.VERSION, "another", NODE, [], "successor-cluster"),
        (protocol.VERSION, CLUSTER, "node2", [], "successor-cluster"),
    ],
)
def test_a_successor_of_another_release_is_not_our_end(
    monkeypatch: pytest.MonkeyPatch, version: int, cluster: str, node: str, groups: list[Any], code: str
) -> None:
    successors: list[socket.socket] = []

    def spawn(argv: list[str], environment: dict[str, str]) -> int:
        successors.append(socket.socket(fileno=os.dup(int(environment[SUCCESSOR_FD_ENV]))))
        return 0

    monkeypatch.setattr("hbcore.pulse.hot_restart.spawn", spawn)
    succession = HotRestart([], managed=False)
    said = {
        "version": version,
        "cluster": cluster,
        "node": node,
        "groups": groups,
        "voters": CONFIG.voters,
        "digest": 1,
    }
    successors[0].send(msgspec.msgpack.encode({"type": "successor-ready", **said}))
    assert (succession.read_messages(CONFIG, NODE), bool(succession.ready)) == (code, not code)
    successors[0].close()
    assert succession.read_messages(CONFIG, NODE) == "successor-failed"
    succession.pipe.close()
