"""Every call with a literal message code supplies all placeholders of that message.

A missing argument raises no error at run time: the placeholder is printed as it is. Calls with a computed code or with
`**kwargs` are not checked.
"""

from __future__ import annotations

import ast
import re
from collections.abc import Iterator
from string import Formatter

from hbcore.messages import CATALOG
from tests.support.paths import ROOT

PLACEHOLDERS = {
    code: names for code, text in CATALOG.items() if (names := {field[1] for field in Formatter().parse(text)} - {None})
}
# Functions that take a code and its arguments. The value is the position of the code.
FUNCTIONS = {
    **dict.fromkeys(("format_message", "coded", "make_message", "print_message", "alarm", "_unmet"), 0),
    **dict.fromkeys(("ControlError", "CommandRefusedError", "CheckFailedError", "LabError", "LinkError"), 0),
    **dict.fromkeys(("LogEvent", "PulseLogEvent", "add", "_log", "PlacementFailure"), 0),
    **dict.fromkeys(("make_failure", "LvsEditError"), 0),
    **dict.fromkeys(("error", "warning", "note", "make_result", "_RequestError"), 1),
    "_reject_client": 2,
}
# Arguments that are added later, by the function itself or by the code that formats the message.
IMPLICIT_ARGUMENTS = {
    "LogEvent": {"node"},
    "PulseLogEvent": {"node"},
    "_log": {"node"},
    "add": {"node", "group"},
    "make_failure": {"option", "column", "line"},
    "LvsEditError": {"path"},
}


def literal_strings(node: ast.expr | None) -> list[str]:
    """Return the string literals that an expression such as `"a" if x else "b"` can evaluate to."""
    if isinstance(node, ast.IfExp):
        return literal_strings(node.body) + literal_strings(node.orelse)
    return [node.value] if isinstance(node, ast.Constant) and isinstance(node.value, str) else []


def argument_names(call: ast.Call, function: str) -> set[str] | None:
    """Return the names of a call's message arguments, or None if the call cannot be checked."""
    if function == "ControlError" and len(call.args) > 1:  # the caller supplies the text
        return None
    keys: list[ast.expr | None] = [ast.Constant(keyword.arg) for keyword in call.keywords]
    if function in ("LogEvent", "PulseLogEvent", "PlacementFailure", "_log"):  # these take a dict or a tuple of pairs
        match call.args[1:2]:
            case [ast.Dict(keys=names)]:
                keys += names
            case [ast.Tuple(elts=pairs)]:
                keys += [pair.elts[0] if isinstance(pair, ast.Tuple) else None for pair in pairs]
            case [] | [ast.Constant()]:
                pass
            case _:
                return None
    literals = [literal_strings(key) for key in keys]
    return {texts[0] for texts in literals} if all(literals) else None


def message_calls(source: str) -> Iterator[tuple[int, str, str, set[str | None]]]:
    """Yield the line, function, code and missing arguments of each call that can be checked."""
    if PLACEHOLDERS.keys().isdisjoint(re.findall(r"""["']([\w-]+)["']""", source)):
        return  # parsing is the slow part
    for node in ast.walk(ast.parse(source)):
        if not isinstance(node, ast.Call):
            continue
        function = getattr(node.func, "attr", getattr(node.func, "id", ""))
        if len(node.args) <= FUNCTIONS.get(function, len(node.args)):
            continue
        names = argument_names(node, function)
        for code in literal_strings(node.args[FUNCTIONS[function]]):
            if names is not None and code in PLACEHOLDERS:
                yield node.lineno, function, code, PLACEHOLDERS[code] - names - IMPLICIT_ARGUMENTS.get(function, set())


def test_every_call_supplies_the_placeholders_of_its_message() -> None:
    problems, unused = [], set(FUNCTIONS)
    for package in ("hbcore", "hbtui", "screens"):
        for path in sorted((ROOT / package).rglob("*.py")):
            if path.parent == ROOT / "hbcore/messages/en":
                continue
            for line, function, code, missing in message_calls(path.read_text(encoding="utf-8")):
                unused.discard(function)
                if missing:
                    problems.append(f"{path.relative_to(ROOT)}:{line}: {code} needs {missing}")
    assert not problems, "\n".join(problems)
    assert not unused, "FUNCTIONS names a function that was renamed or removed"


def test_misnamed_argument_is_detected() -> None:
    for call in ('coded("peer-lost", peer=name)', 'PlacementFailure("peer-lost", (("peer", name),))'):
        assert [missing for *_, missing in message_calls(call)] == [{"node"}]
