"""`hbctl --host` with the name of a saved cluster, whose nodes are API servers on local sockets."""

from __future__ import annotations

import contextlib
import json
import shlex
from collections.abc import Iterator
from pathlib import Path
from unittest.mock import AsyncMock

import pytest
from msgspec.structs import replace

from hbcore.cli import command_group
from hbcore.cli.candidates import find_candidates
from hbcore.cli.saved_cluster import NODE_COMMANDS
from tests.support.api.hbctl import ServerThread, hbctl, runtime
from tests.support.api.memory_backend import sample_status

__all__ = ["runtime"]  # fixtures


def save_cluster(home: Path, *words: object) -> None:
    (home / "hbtui").mkdir(exist_ok=True)
    (home / "hbtui/hbtui.conf").write_text(f"theme x\ncluster {shlex.join(map(str, words))}  # a comment\n")


@pytest.fixture
def servers(runtime: Path, monkeypatch: pytest.MonkeyPatch) -> Iterator[list[ServerThread]]:
    """Save the cluster "shop": a node that is down, one without quorum, and one with it."""
    monkeypatch.setenv("XDG_CONFIG_HOME", str(runtime))
    with contextlib.ExitStack() as stack:
        started = []
        for name, is_quorate in (("minority", False), ("majority", True)):
            (runtime / name).mkdir()
            server = stack.enter_context(contextlib.closing(ServerThread(runtime / name)))
            status = sample_status()
            server.cluster.current_status = replace(
                status, label=name, quorum=replace(status.quorum, quorate=is_quorate)
            )
            started.append(server)
        save_cluster(runtime, "shop", *(runtime / name / "hbcore.sock" for name in ("down", "minority", "majority")))
        yield started


def test_command_goes_to_a_node_that_has_quorum(servers: list[ServerThread]) -> None:
    assert json.loads(hbctl("--host", "shop", "status", "--json").stdout)["label"] == "majority"
    assert hbctl("standby", "node2", "--host", "shop", "--yes", "--no-wait").returncode == 0
    assert [len(server.cluster.actions) for server in servers] == [0, 1]
    assert [item.value for item in find_candidates("[USER@]HOST|CLUSTER", "sh", is_local=True)] == ["shop"]


@pytest.mark.parametrize(("victim", "asked"), [("node2", [1, 0]), ("Node1", [0, 1])])
def test_node_is_not_asked_to_fence_itself(
    servers: list[ServerThread], monkeypatch: pytest.MonkeyPatch, victim: str, asked: list[int]
) -> None:
    planners = [AsyncMock(wraps=server.cluster.plan_action) for server in servers]
    for server, planner, node in zip(servers, planners, sample_status().nodes, strict=True):
        server.cluster.current_status = replace(sample_status(), node=node.name)
        monkeypatch.setattr(server.cluster, "plan_action", planner)
    hbctl("--host", "shop", "node", "fence", victim, "--dry-run")
    assert [planner.call_count for planner in planners] == asked


@pytest.mark.parametrize(
    "command",
    ["standby", "standby all", "takeover local", "cluster stop", "cluster force-quorum", "config set name x --local"],
)
def test_command_for_one_node_is_refused(servers: list[ServerThread], command: str) -> None:
    result = hbctl("--host", "shop", *command.split(), "--yes")
    assert result.returncode == 2 and "shop is a cluster" in result.stderr
    assert not any(server.cluster.actions for server in servers)


def test_cluster_that_is_down_or_invalid_is_reported(runtime: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("XDG_CONFIG_HOME", str(runtime))
    save_cluster(runtime, "shop", runtime / "a", runtime / "b")
    result = hbctl("--host", "shop", "health")
    assert result.returncode == 2 and result.stdout.startswith("HBTUI CRITICAL")
    save_cluster(runtime, "shop", "-oProxyCommand=x")
    result = hbctl("--host", "shop", "status")
    assert result.returncode == 2 and "invalid node" in result.stderr


def test_table_of_node_commands_names_real_commands_and_parameters() -> None:
    for path, parameter in NODE_COMMANDS.items():
        assert parameter in ("", *(item.name for item in command_group.load_command(path).params)), path
