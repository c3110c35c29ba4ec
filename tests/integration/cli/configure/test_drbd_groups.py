"""Check and change a configuration that has a DRBD group with hbctl, on a host without DRBD's tools."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest

from hbcore.config.load import load_config
from hbcore.drbd import tools
from hbcore.model.config import ClusterConfig, StaleData
from tests.support.config.invalid_configs import BASE, write_config
from tests.support.forking import run_module


@pytest.fixture
def directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    monkeypatch.setattr(tools, "SEARCH_PATH", str(tmp_path))
    files = {
        "haresources": "node1 192.168.100.100/24/eth0 drbddisk::r0\n",
        "hbcore.yaml": "schema: 1\ngroups:\n  192.168.100.100: {name: db}\n",
    }
    return write_config(tmp_path / "ha.d", {**BASE, **files})


def hbctl(directory: Path, line: str) -> tuple[int, Any]:
    result = run_module("hbcore.cli.hbctl", [*line.split(), "--config", str(directory), "--json"])
    assert result.stdout, result
    return result.returncode, json.loads(result.stdout)


def load(directory: Path) -> ClusterConfig:
    config = load_config(directory).config
    assert config is not None
    return config


def test_check_fails_without_the_tools(directory: Path) -> None:
    result = run_module("hbcore.cli.hbctl", ["config", "check", str(directory), "--json"])
    findings = [(item["severity"], item["code"]) for item in map(json.loads, result.stdout.splitlines())]
    assert result.returncode == 1 and ("error", "drbd-tool-missing") in findings, result


def test_stale_data_is_set_and_reset(directory: Path) -> None:
    for value in (StaleData.ALLOW, StaleData.CONFIRM):
        code, result = hbctl(directory, f"group edit db --stale-data {value}")
        assert (code, result.get("changed")) == (0, True), result
        assert f"--stale-data {value}" in result["command"]
        assert load(directory).groups[0].stale_data is value


def test_third_server_can_be_added_once_the_group_is_limited(directory: Path) -> None:
    for line in ("group edit db --nodes node1,node2", "node add node3 --no-copy --local"):
        code, result = hbctl(directory, line)
        assert code == 0, result
    assert (load(directory).groups[0].prefer, load(directory).groups[0].excluded) == (("node1", "node2"), ("node3",))
    code, result = hbctl(directory, "node remove node2 --local")
    assert (code, result["error"]["code"]) == (1, "node-remove-limited")


def test_third_node_of_an_unlimited_group_must_be_a_witness(directory: Path) -> None:
    code, result = hbctl(directory, "node add node3 --no-copy --local")
    assert code == 1 and "drbddisk-node-count" in json.dumps(result), result
    assert load(directory).nodes == ("node1", "node2")
    code, result = hbctl(directory, "node add node3 --no-copy --local --witness")
    assert code == 0, result
    assert (load(directory).witnesses, load(directory).groups[0].prefer) == (("node3",), ("node1", "node2"))
