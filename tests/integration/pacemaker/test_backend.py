"""Concurrent refreshes and ACL detection in `PacemakerBackend`, with stand-ins for Pacemaker's tools."""

from __future__ import annotations

import asyncio
import os
from pathlib import Path
from xml.etree.ElementTree import XML

import pytest

from hbcore.api.analysis.incidents import list_incidents
from hbcore.pacemaker.backend import PacemakerBackend
from hbcore.pacemaker.cib.attributes import MIGRATION_PASSIVE, MIGRATION_PROPERTY
from hbcore.pacemaker.snapshot import PacemakerSnapshot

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


@pytest.mark.parametrize(("values", "expected"), [((), False), (("false",), False), (("no", "Yes"), True)])
def test_acls_count_as_enabled_if_any_property_set_enables_them(values: tuple[str, ...], expected: bool) -> None:
    template = "<cluster_property_set><nvpair name='enable-acl' value='{}'/></cluster_property_set>"
    sets = "".join(map(template.format, values))
    cib = XML(f"<cib><configuration><crm_config>{sets}</crm_config></configuration></cib>")
    mon = XML("<r><nodes><node id='1' name='a'/></nodes></r>")
    assert PacemakerBackend(PacemakerSnapshot(mon, cib, {})).uses_acls() is expected


@pytest.mark.parametrize("is_migrating", [False, True])
def test_command_is_advised_only_if_the_planner_accepts_it(is_migrating: bool) -> None:
    pair = f"<nvpair name='{MIGRATION_PROPERTY}' value='{MIGRATION_PASSIVE}'/>" if is_migrating else ""
    settings = f"<crm_config><cluster_property_set id='options'>{pair}</cluster_property_set></crm_config>"
    nodes = "<node id='1' name='a' online='true'/><node id='2' name='b' online='true' standby='true'/>"
    mon = XML(
        f"<r><summary><current_dc name='a' present='true' with_quorum='true'/></summary><nodes>{nodes}</nodes></r>"
    )
    cib = XML(f"<cib have-quorum='1'><configuration>{settings}</configuration></cib>")
    status = PacemakerBackend(PacemakerSnapshot(mon, cib, {})).get_status()
    assert (status.find_refusal("hbctl online b") is not None) == is_migrating
    assert ("hbctl online b" in {incident.action.command for incident in list_incidents(status)}) != is_migrating
