"""Every message code in the source has a catalog entry, and every entry can be formatted."""

from __future__ import annotations

import ast
import importlib
import pkgutil
import re
import string

from hbcore.engine.engine import PEER_LOG_CODES
from hbcore.engine.groups import blockers
from hbcore.engine.groups.lifecycle import OwnershipLoss
from hbcore.engine.operator import planner
from hbcore.messages import _CATALOG_MODULES, CATALOG, en, format_message
from hbcore.model.commands import PREVIEW_ONLY
from tests.support.paths import ROOT

PACKAGE = ROOT / "hbcore"
ENGINE_FILES = [*(PACKAGE / "engine").rglob("*.py"), *(PACKAGE / "model").rglob("*.py")]
ENGINE = "".join(path.read_text(encoding="utf-8") for path in ENGINE_FILES)
CALLS = {
    "log.add",
    "LogEvent",
    "PlacementFailure",
    "CommandRefusedError",
    "make_message",
    "format_message",
    "alarm",
    "ControlError",
    "LabError",
    "LinkError",
    "PulseLogEvent",
}


class AnyFormat:
    """A value that accepts any format specification."""

    def __format__(self, specification: str) -> str:
        return "some"

    def __repr__(self) -> str:
        return "some"


def literal_codes() -> set[str]:
    """Return the literal first argument of every call to a function in CALLS."""
    codes, unused = set(), set(CALLS)
    for path in PACKAGE.rglob("*.py"):
        source = path.read_text(encoding="utf-8")
        if not any(f"{name}(" in source for name in CALLS):
            continue  # parsing is the slow part
        for node in ast.walk(ast.parse(source)):
            if not isinstance(node, ast.Call) or not node.args:
                continue
            name = getattr(node.func, "attr", getattr(node.func, "id", ""))
            if name == "add" and ast.unparse(node.func).endswith(".log.add"):
                name = "log.add"
            first = node.args[0]
            if name in CALLS and isinstance(first, ast.Constant) and isinstance(first.value, str):
                codes.add(first.value)
                unused.discard(name)
    assert not unused, "CALLS names a function that was renamed or removed"
    return codes


def test_every_code_in_the_source_has_a_message() -> None:
    unknown = {c for c in literal_codes() if re.fullmatch(r"[a-zA-Z][a-z0-9-]*", c)} - set(CATALOG)
    assert not unknown


def test_each_code_is_defined_in_only_one_catalog_module() -> None:
    seen: dict[str, str] = {}
    assert sorted(_CATALOG_MODULES) == [module.name for module in pkgutil.iter_modules(en.__path__)]
    for module in (importlib.import_module(f"{en.__name__}.{name}") for name in _CATALOG_MODULES):
        for code in module.MESSAGES:
            assert code not in seen, f"{code} in {module.__name__} and {seen[code]}"
            seen[code] = module.__name__


def test_every_template_can_be_formatted() -> None:
    for code, template in CATALOG.items():
        names = {field for _, field, _, _ in string.Formatter().parse(template) if field}
        text = format_message(code, **dict.fromkeys(names, AnyFormat()))
        assert not names or "some" in text, code


def test_every_engine_reason_has_a_message() -> None:
    reasons = set()
    for name in ("state.py", "policy/placement.py"):
        text = (PACKAGE / "engine" / name).read_text(encoding="utf-8")
        reasons |= set(re.findall(r'return "([a-z][a-z-]+)"', text))
        reasons |= set(re.findall(r'Placement\([^)]*"([a-z-]+)"\)', text))
    text = (PACKAGE / "engine/policy/two_node.py").read_text(encoding="utf-8")
    reasons |= set(blockers.Obstacle)
    reasons |= set(re.findall(r'begin_stop\(now_ns, [\w.]+, "([a-z-]+)"', text))
    reasons -= {"why-not"}
    assert reasons and not {r for r in reasons if f"why-{r}" not in CATALOG}
    stops = {r for r in reasons if re.search(rf'begin_stop\([^)]*"{r}"', ENGINE)} | set(OwnershipLoss)
    assert stops and not {r for r in stops if f"cause-{r}" not in CATALOG}
    assert {code for code, _ in PEER_LOG_CODES.values()} <= set(CATALOG)
    assert {f"asked-{verb}" for verb in planner.PLANNERS if verb not in PREVIEW_ONLY} <= set(CATALOG)
    assert {f"why-{code}" for code in OwnershipLoss} <= set(CATALOG)


def test_every_local_blocker_can_be_shown_as_the_cause_of_a_handover() -> None:
    host_problems = {value for name, value in vars(blockers).items() if name.isupper() and isinstance(value, str)}
    local_blockers = {blocker for blocker in blockers.Blocker if not blocker.name.startswith("PEER_")}
    assert not {code for code in host_problems | local_blockers if f"cause-{code}" not in CATALOG}


def test_format_message_tolerates_unknown_codes_and_missing_arguments() -> None:
    assert format_message("no-such-code", a="b") == "no-such-code a=b"
    assert "{node}" in format_message("peer-lost")
