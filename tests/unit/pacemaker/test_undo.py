"""The temporary constraints with which an undo returns groups on Pacemaker."""

from __future__ import annotations

from xml.etree.ElementTree import Element, SubElement

from hbcore.model.undo import Setting, SettingKind, StateChange
from hbcore.pacemaker import undo
from hbcore.pacemaker.cib.constraints import MOVE_ID_PREFIX


def test_finished_undo_keeps_the_constraint_of_a_concurrent_one() -> None:
    cib = Element("cib")
    constraints = SubElement(SubElement(cib, "configuration"), "constraints")
    for group in ("web", "db"):
        SubElement(constraints, "rsc_location", id=f"{MOVE_ID_PREFIX}{group}{undo.RETURN_ID_SUFFIX}", rsc=group)
    undo.end_returns(cib, [StateChange(SettingKind.LOCATION, "web", Setting("node1"), Setting("node2"))])
    assert [item.get("rsc") for item in constraints] == ["db"]
