"""Concurrent status refreshes in `PacemakerBackend`, with shell scripts in place of Pacemaker's tools."""

from __future__ import annotations

import asyncio
import os
from pathlib import Path

import pytest

from hbcore.pacemaker.backend import PacemakerBackend

CRM_MON = """#!/bin/sh
cd "${0%/*}"
read -r name <dc
read -r seconds <delay
sleep "$seconds"
echo "<r><summary><current_dc name='$name'/></summary><nodes><node id='1' name='a'/></nodes></r>"
"""


async def test_older_refresh_that_finishes_last_is_discarded(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """Otherwise a group that has just started is shown as starting again."""
    scripts = {"crm_mon": CRM_MON, "cibadmin": "#!/bin/sh\necho '<cib/>'\n"}
    scripts |= dict.fromkeys(("corosync-quorumtool", "corosync-cmapctl"), "#!/bin/sh\n")
    for name, text in scripts.items():
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")

    def set_crm_mon_reply(dc: str, delay: float) -> None:
        (tmp_path / "dc").write_text(f"{dc}\n")
        (tmp_path / "delay").write_text(f"{delay}\n")

    set_crm_mon_reply("first", 0)
    backend = await PacemakerBackend.create()
    assert backend.get_status().coordinator == "first"
    set_crm_mon_reply("second", 1)
    slow_refresh = asyncio.create_task(backend.refresh())
    await asyncio.sleep(0.5)
    set_crm_mon_reply("third", 0)
    await backend.refresh()
    await slow_refresh
    assert backend.get_status().coordinator == "third"
