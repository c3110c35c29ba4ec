"""Test the validation of a configuration change on one node."""

from __future__ import annotations

from pathlib import Path

import pytest

from hbcore.admin.change.staging import validate_files
from tests.support.config.invalid_configs import write_config


def test_warning_about_manual_edits_names_the_directory(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """The digest does not tell which file was edited."""
    monkeypatch.setenv("HBCORE_NODE", "node1")
    files = {"ha.cf": "node node1 node2\nbcast eth0\n", "authkeys": f"auth 1\n1 sha256 {'5d9a8133' * 8}\n"}
    write_config(tmp_path, {**files, "haresources": ""})
    running_digest = validate_files(tmp_path, {}).config_digest
    (tmp_path / "haresources").write_text("node1 192.0.2.100/24/eth0\n")
    findings = validate_files(tmp_path, {}, running_digest).findings
    assert [item.location for item in findings if item.code == "config-edits-pending"] == [str(tmp_path)]
