"""Test the installation checks: whether Python can still import hbcore, and whether auditd logs netfilter changes.

An upgrade of Python that breaks the installation must be noticed before a daemon has to be restarted.
"""

from __future__ import annotations

import os
import sys
from pathlib import Path

import pytest

from hbcore.admin.doctor import collect
from hbcore.daemon.monitors.installation import check_imports
from tests.support.paths import ROOT

REAL_PYTHON = os.path.realpath(sys.executable)


@pytest.mark.system
async def test_working_installation_has_no_import_error(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    assert await check_imports() == ""


async def test_python_without_hbcore_or_missing_python_is_reported(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    """After an upgrade, the virtual environment's python exists, but its packages belong to another version."""
    monkeypatch.delenv("PYTHONPATH", raising=False)
    python = tmp_path / "python"
    python.write_text(f'#!/bin/sh\nexec {REAL_PYTHON} -I -S "$@"\n')
    python.chmod(0o755)
    assert "ModuleNotFoundError: No module named 'hbcore'" in str(await check_imports(str(python)))
    python.unlink()
    assert "No such file" in await check_imports(str(python))


def test_netfilter_is_audited_if_auditd_runs_without_an_exclude_rule(tmp_path: Path) -> None:
    rules = tmp_path / "etc/audit/rules.d"
    rules.mkdir(parents=True)
    (rules / "audit.rules").write_text("-D\n-b 8192\n")
    assert collect.is_netfilter_audited(tmp_path, {"auditd"}) and not collect.is_netfilter_audited(tmp_path, {"sshd"})
    (rules / "hbtui.rules").write_text("-a never,exclude -F msgtype=NETFILTER_CFG\n")
    assert not collect.is_netfilter_audited(tmp_path, {"auditd"})
