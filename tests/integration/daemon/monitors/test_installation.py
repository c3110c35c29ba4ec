"""A new Python of the distribution is noticed before a daemon dies, not when."""

from __future__ import annotations

import os
import sys
from pathlib import Path

import pytest

from hbcore.admin.doctor import collect
from hbcore.daemon.monitors.installation import check_imports
from tests.support.paths import ROOT

REAL = os.path.realpath(sys.executable)


async def test_what_could_start_again_has_no_fault(monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("PYTHONPATH", str(ROOT))
    assert await check_imports() == ""


async def test_a_python_that_lacks_our_packages_is_told(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """As after an upgrade: the virtual environment's python is there, and its packages belong to another version."""
    monkeypatch.delenv("PYTHONPATH", raising=False)
    python = tmp_path / "python"
    python.write_text(f'#!/bin/sh\nexec {REAL} -I -S "$@"\n')
    python.chmod(0o755)
    assert await check_imports(str(python)) == "ModuleNotFoundError: No module named 'hbcore'"
    python.unlink()
    assert "No such file" in await check_imports(str(python))


def test_auditd_without_a_rule_that_leaves_the_packet_filter_out(tmp_path: Path) -> None:
    rules = tmp_path / "etc/audit/rules.d"
    rules.mkdir(parents=True)
    (rules / "audit.rules").write_text("-D\n-b 8192\n")
    assert collect.is_netfilter_audited(tmp_path, {"auditd"}) and not collect.is_netfilter_audited(tmp_path, {"sshd"})
    (rules / "hbtui.rules").write_text("-a never,exclude -F msgtype=NETFILTER_CFG\n")
    assert not collect.is_netfilter_audited(tmp_path, {"auditd"})
