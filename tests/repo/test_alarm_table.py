"""Every alarm and health problem has a definition, and every definition has its messages."""

from __future__ import annotations

import ast
import re

from hbcore.api.analysis.alarms import ALARMS, CAUSES
from hbcore.engine.policy import maintenance
from hbcore.messages import CATALOG
from tests.support.paths import ROOT

# Messages with the prefix of an alarm that are not the code of one.
OTHER_TEXTS = {"alarm-acknowledged", "alarm-acknowledged-by", "alarm-conflicting-states", "alarm-migration-committed"}
OTHER_TEXTS |= {"health-stale"}  # says that there is no status
CODE_POSITIONS = {"alarm": 0, "make_alarm": 0, "_make_problem": 1}


def test_every_alarm_in_the_source_is_defined() -> None:
    codes = {maintenance.UNACCOUNTED, maintenance.DUPLICATE, maintenance.PROBING}
    for path in (ROOT / "hbcore").rglob("*.py"):
        source = path.read_text(encoding="utf-8")
        if path.name != "alarms.py" and path.parent.name != "schema":
            assert not re.search(r"\bAlarm\(", source), f"{path} bypasses make_alarm"
        for node in ast.walk(ast.parse(source)) if "RaiseAlarm" in source or "analysis.alarms" in source else ():
            if isinstance(node, ast.Call) and (name := getattr(node.func, "id", "")) in CODE_POSITIONS:
                code = node.args[CODE_POSITIONS[name]]
                choices = (code.body, code.orelse) if isinstance(code, ast.IfExp) else (code,)
                codes |= {str(choice.value) for choice in choices if isinstance(choice, ast.Constant)}
    assert {"alarm-link", "pcmk-link", "health-link"} <= codes
    codes |= {code for code in CATALOG if re.match("alarm-|peer-alarm-|unverified-|failover-(no|un)", code)}
    assert codes - OTHER_TEXTS - ALARMS.keys() == set()


def test_every_cause_has_its_messages() -> None:
    assert {kind.cause for kind in ALARMS.values()} <= CAUSES.keys()
    needed = {kind.fix for kind in ALARMS.values() if kind.fix}
    for cause in CAUSES.values():
        needed |= {f"incident-{cause.kind}", f"impact-{cause.impact}", f"step-{cause.step or 'wait'}"}
    assert needed - CATALOG.keys() == set()
