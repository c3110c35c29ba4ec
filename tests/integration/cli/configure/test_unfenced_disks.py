"""Commands accept a shared disk in a pair without fencing, and say that its group then waits for proof."""

from __future__ import annotations

import json
from pathlib import Path

from tests.support.config.invalid_configs import BASE, write_config
from tests.support.forking import run_module

GROUP = "192.168.100.100"
DISK = "Filesystem::/dev/sdb1::/srv::ext4"


def write_pair(directory: Path, resources: str = "") -> Path:
    return write_config(directory / "ha.d", {**BASE, "haresources": f"node1 {GROUP}/24/eth0 {resources}\n"})


def list_outcomes(config_dir: Path, line: str) -> list[str]:
    """Run hbctl, check that it succeeds, and return the codes of what it forecasts for a power loss."""
    result = run_module("hbcore.cli.hbctl", [*line.split(), "--config", str(config_dir), "--json", "--yes"])
    assert result.returncode == 0, result
    codes = (finding["code"] for finding in json.loads(result.stdout)["findings"][""])
    return [code for code in codes if code.startswith("power-loss-")]


def test_new_group_with_a_disk_waits_for_proof_unless_it_accepts_the_risk(tmp_path: Path) -> None:
    pair = write_pair(tmp_path)
    assert list_outcomes(pair, f"group add 192.168.100.101 {DISK}") == ["power-loss-confirm-pair"]
    assert list_outcomes(pair, "group edit 192.168.100.101 --unfenced-disk accept") == ["power-loss-unfenced"]


def test_group_without_a_disk_can_accept_the_risk(tmp_path: Path) -> None:
    pair = write_pair(tmp_path)
    assert list_outcomes(pair, f"group edit {GROUP} --exclusive true") == ["power-loss-confirm-pair"]
    assert list_outcomes(pair, f"group edit {GROUP} --unfenced-disk accept") == ["power-loss-unfenced"]


def test_removal_of_a_nodes_last_fence_device_says_that_its_group_waits(tmp_path: Path) -> None:
    pair = write_pair(tmp_path, DISK)
    (pair / "hbcore.yaml").write_text("schema: 1\nfencing:\n  node1: {agent: fence_apc}\n")
    assert list_outcomes(pair, "fence remove node1") == ["power-loss-confirm-pair"]
