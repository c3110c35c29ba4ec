"""Which ping targets are remembered, and for how long."""

from __future__ import annotations

from pathlib import Path

from msgspec.structs import replace

from hbcore.daemon.monitors.ping_targets import PingTargetMemory
from hbcore.model.config import ClusterConfig
from hbcore.model.events import GroupEnvironment
from tests.support.config.profiles import parse_config

GATEWAY = "10.0.0.254"


def build_config(*, accepts: bool = True) -> ClusterConfig:
    policy = "accept" if accepts else "refuse"
    config, _ = parse_config("", f"groups: {{10.0.0.1: {{exclusive: true, unfenced_disk: {policy}}}}}")
    assert config is not None
    return config


def inspect(runtime_dir: Path, config: ClusterConfig, found: str) -> str:
    """Return the ping target that a new daemon uses if its inspection has found `found`."""
    environments = [GroupEnvironment(config.groups[0].name, ping_target=found)]
    return PingTargetMemory(runtime_dir).complete(config, config.groups, environments)[0].ping_target


def test_target_is_kept_until_there_is_another(tmp_path: Path) -> None:
    used = [inspect(tmp_path, build_config(), found) for found in ("", GATEWAY, "", "10.0.0.253", "")]
    assert used == ["", GATEWAY, GATEWAY, "10.0.0.253", "10.0.0.253"]


def test_target_is_forgotten_when_the_ping_nodes_change(tmp_path: Path) -> None:
    inspect(tmp_path, replace(build_config(), pings=(GATEWAY,)), GATEWAY)
    assert inspect(tmp_path, replace(build_config(), pings=()), "") == ""


def test_group_that_needs_proof_of_a_stop_follows_the_host(tmp_path: Path) -> None:
    assert [inspect(tmp_path, build_config(accepts=False), found) for found in (GATEWAY, "")] == [GATEWAY, ""]


def test_damaged_record_is_replaced(tmp_path: Path) -> None:
    (tmp_path / "ping-targets.json").write_bytes(b"\xff{")
    assert [inspect(tmp_path, build_config(), found) for found in ("", GATEWAY, "")] == ["", GATEWAY, GATEWAY]
