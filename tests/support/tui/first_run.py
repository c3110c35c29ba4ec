"""A host on which hbtui runs for the first time."""

from __future__ import annotations

from pathlib import Path

import pytest


@pytest.fixture
def nowhere(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Path:
    """Simulate a host without a daemon, a configuration or settings, whose SSH configuration lists two hosts."""
    (tmp_path / "more").write_text("Host hb2\n")
    (tmp_path / "config").write_text('Host *\n  User root\nHost hb1 !x *.org\n  HostName 10.0.0.1\nInclude "more"\n')
    monkeypatch.setenv("HBCORE_SSH_CONFIG", str(tmp_path / "config"))
    for name in ("HBCORE_RUNTIME", "HBCORE_CONFIG", "XDG_CONFIG_HOME"):
        monkeypatch.setenv(name, str(tmp_path))
    return tmp_path
