"""The mode that hbcored gives its runtime directory."""

from __future__ import annotations

import stat
from pathlib import Path

import pytest

from hbcore.cli import hbcored


@pytest.mark.parametrize(
    ("name", "before", "after"), [("default", 0o755, 0o750), ("default", 0o710, 0o710), ("chosen", 0o755, 0o755)]
)
def test_default_runtime_directory_is_closed_to_other_users(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, name: str, before: int, after: int
) -> None:
    monkeypatch.setattr(hbcored, "DEFAULT_RUNTIME_DIR", str(tmp_path / "default"))
    directory = tmp_path / name
    directory.mkdir()
    directory.chmod(before)
    hbcored._create_runtime_dir(directory)
    assert stat.S_IMODE(directory.stat().st_mode) == after
