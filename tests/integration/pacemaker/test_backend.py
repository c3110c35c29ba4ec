"""What the control socket knows of a Pacemaker cluster while several look at it; its tools are scripts here."""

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


async def test_an_older_look_that_ends_last_changes_nothing(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    """A group that had just started was shown as starting again."""
    scripts = {"crm_mon": CRM_MON, "cibadmin": "#!/bin/sh\necho '<cib/>'\n"}
    scripts |= dict.fromkeys(("corosync-quorumtool", "corosync-cmapctl"), "#!/bin/sh\n")
    for name, text in scripts.items():
        (tmp_path / name).write_text(text)
        (tmp_path / name).chmod(0o755)
    monkeypatch.setenv("PATH", f"{tmp_path}:{os.environ['PATH']}")

    def cluster(dc: str, delay: float) -> None:
        (tmp_path / "dc").write_text(f"{dc}\n")
        (tmp_path / "delay").write_text(f"{delay}\n")

    cluster("first", 0)
    backend = await PacemakerBackend.create()
    assert backend.get_status().coordinator == "first"
    cluster("second", 1)
    late = asyncio.create_task(backend.refresh())
    await asyncio.sleep(0.5)
    cluster("third", 0)
    await backend.refresh()
    await late
    assert backend.get_status().coordinator == "third"
