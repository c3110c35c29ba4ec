"""Every alarm and health problem has a definition, and every definition has its messages."""

from __future__ import annotations

import ast
import re

from msgspec.structs import replace

from hbcore.api.analysis.alarms import ALARMS, CAUSES, make_alarm
from hbcore.api.analysis.incidents import list_incidents
from hbcore.engine.policy import maintenance
from hbcore.messages import CATALOG
from hbcore.messages.coded_text import coded, find_remedy
from tests.support.paths import ROOT
from tests.support.tui.memory_cluster import healthy_status

# Messages with the prefix of an alarm that are not the code of one.
OTHER_TEXTS = {"alarm-acknowledged", "alarm-acknowledged-by", "alarm-conflicting-states", "alarm-migration-committed"}
OTHER_TEXTS |= {"health-stale"}  # says that there is no status
CODE_POSITIONS = {"alarm": 0, "make_alarm": 0, "_make_problem": 1}


def test_every_alarm_in_the_source_is_defined() -> None:
    codes = {maintenance.UNACCOUNTED, maintenance.DUPLICATE, maintenance.PROBING, maintenance.PARTLY_MOVED}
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
    needed = set[str]()
    for cause in CAUSES.values():
        needed |= {f"incident-{cause.kind}", f"impact-{cause.impact}", f"step-{cause.step or 'wait'}"}
    assert needed - CATALOG.keys() == set()


def test_no_alarm_cites_a_command() -> None:
    codes = [code for code in CATALOG if code in ALARMS or code.startswith("pcmk-alarm-")]
    assert [code for code in codes if re.search("hbctl|systemctl", CATALOG[code])] == []


def test_every_remedy_can_be_formatted_from_its_alarm() -> None:
    # Every caller passes these, although the alarm's text omits them.
    unstated = {
        "vip-conflict-director": {"address"},
        "alarm-data-disk-full": {"repair"},
        "alarm-start-slow": {"group"},
        "group-blocked": {"group"},
        **{code: {"repair"} for code in ("failover-unmanaged", "pcmk-failover-blocked", "pcmk-group-unmanaged")},
        "pcmk-alarm-monitor-disabled": {"group"},
    }
    for code in (code.removeprefix("remedy-") for code in CATALOG if code.startswith("remedy-")):
        names = {*re.findall(r"{(\w+)}", CATALOG[code]), *unstated.get(code, ())}
        if code.startswith("why-"):
            names |= {"group", "node", "peer", "repair"}
        assert find_remedy(coded(code, **dict.fromkeys(names, "x"))), code


def test_next_step_is_advice_and_never_the_problem_itself() -> None:
    status = healthy_status()
    for code in ALARMS.keys() & CATALOG.keys():
        args = dict.fromkeys(re.findall(r"{(\w+)}", CATALOG[code]), "1")
        alarm = make_alarm(code, coded(code, **args), 1.0, status.groups[0].name)
        for incident in list_incidents(replace(status, alarms=[alarm])):
            assert incident.action.text.code.startswith(("step-", "remedy-")), incident.action


def test_every_alarm_has_a_remedy_or_a_step_of_its_cause() -> None:
    def has_remedy(code: str) -> bool:
        texts = (code, code.replace("pcmk-", "pcmk-alarm-"))  # some of Pacemaker's alarms have a text by that name
        return any(f"remedy-{text}" in CATALOG for text in texts)

    own = (code for code, kind in ALARMS.items() if not kind.is_summary and not CAUSES[kind.cause].step)
    assert [code for code in own if not has_remedy(code)] == []
