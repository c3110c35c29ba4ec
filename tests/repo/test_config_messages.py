"""The message codes of `hbcore.config` and `hbcore.admin.check` match the catalog.

Codes are collected from the source. Each must have a message, and must be given every argument that the message uses.
"""

from __future__ import annotations

import ast
import string
from collections.abc import Iterator

import hbcore.messages
from hbcore.admin.check.outcomes import OUTCOMES
from hbcore.config.lvs import ldirectord
from hbcore.config.parsers import ha_cf_directives
from hbcore.messages.en.config import MESSAGES
from tests.support.paths import ROOT

SOURCES = [path for package in ("config", "admin/check") for path in sorted((ROOT / "hbcore" / package).rglob("*.py"))]
# Codes that are built or looked up at run time, with their arguments.
DYNAMIC_CODES: dict[str, set[str]] = {
    **{ignored.code: {"option"} for ignored in ha_cf_directives.IGNORED.values()},
    **{code: {"option"} for code in ha_cf_directives.REJECTED.values()},
    **{code: set() for code in (*ldirectord.IGNORED.values(), *ldirectord.UNSUPPORTED_SERVICES.values())},
    **{code: {"group", "node", "to", "delay", "allowance"} for _, code in OUTCOMES.values()},
    "power-loss-confirm-pair": {"group", "node"},
    "power-loss-confirm-storage": {"group", "node"},
    "power-loss-manual-confirm": {"group", "node"},
    "deadtime-slow": {"deadtime", "default"},
    "unsupported-stonith-agent": {"option", "type", "agent"},
    "unsupported-stonith-manual": {"option", "type"},
    "unsupported-stonith-unsafe": {"option", "type"},
    "script-missing": {"kind", "dir"},
    "script-missing-near": {"kind", "dir", "closest"},
    "script-missing-unit": {"kind", "dir", "unit"},
    "script-missing-near-unit": {"kind", "dir", "closest", "unit"},
    "agent-missing": {"kind", "path"},
    "agent-missing-near": {"kind", "path", "closest"},
    "unit-missing": {"kind"},
    "unit-missing-near": {"kind", "closest"},
    "script-not-executable": {"kind", "path"},
    "script-is-directory": {"kind", "path"},
    "script-broken-link": {"kind", "path"},
    "script-not-regular": {"kind", "path"},
    "script-unreadable": {"path"},
    "script-crlf": {"kind", "path"},
    "script-no-interpreter": {"kind", "path", "interpreter"},
    "deadtime-twice-keepalive": {"deadtime", "keepalive", "min_deadtime", "max_keepalive"},
    "deadtime-twice-keepalive-only": {"deadtime", "keepalive", "min_deadtime"},
    "deadtime-lease": {"deadtime", "keepalive", "min_deadtime", "max_keepalive"},
    "deadtime-lease-only": {"deadtime", "keepalive", "min_deadtime"},
    "deadtime-lease-fast": {"deadtime", "keepalive", "min_deadtime"},
    "warntime-long": {"warntime", "suggestion"},
    "warntime-short": {"warntime", "suggestion"},
    "key-weak": {"id", "method", "bits", "min_bits"},
    "non-ascii-space": {"name", "number", "column", "suggestion"},
    "non-ascii-character": {"name", "number", "char", "column", "suggestion"},
    "lookalike": {"name", "number", "char", "latin", "column", "suggestion"},
    "invisible-character": {"name", "number", "column", "suggestion"},
    "pasted-value": {"option", "name", "number"},
    "pasted-column": {"column", "name", "number"},
    "comment-mark": {"mark", "column", "suggestion"},
    "escaped-comment": {"column", "suggestion"},
    "escaped-character": {"char", "column", "suggestion"},
    "doubled-backslash": {"column", "suggestion"},
    "html-entity": {"char", "column", "suggestion"},
    "non-ascii-in-secret": {"column"},
    "not-utf8-column": {"column", "suggestion"},
    "continuation-then-comment": set(),
    "continuation-then-blank": set(),
    "number-bad": {"option", "value", "low", "high"},
    "number-trailing": {"option", "char", "column", "line"},
    "more-problems": {"count"},
    "fencing-undeclared": {"agent"},
    "fencing-effect-known": {"agent"},
    "weight-known-light": {"source"},
    "weight-unknown-agent": {"source"},
    "weight-drbd": {"source"},
    "weight-filesystem": {"source"},
    "weight-storage": {"source"},
    "weight-tagged": {"source"},
    "program-stops-keepalived": {"subject", "command"},
    "subject-check": {"name"},
    "subject-hook": {"event", "group"},
    "group-no-node": {"value"},
}
FAILURE_ARGUMENTS = {"option"}  # added by the code that reports a ParseFailure


def message_calls() -> Iterator[tuple[str, set[str], bool]]:
    """Yield (code, argument names, whether it is a `ParseFailure`) for each diagnostic with a literal code."""
    for source in SOURCES:
        for node in ast.walk(ast.parse(source.read_text())):
            if not isinstance(node, ast.Call):
                continue
            name = node.func.attr if isinstance(node.func, ast.Attribute) else getattr(node.func, "id", "")
            index = {"error": 1, "refuse": 1, "warning": 1, "note": 1, "make_failure": 0}.get(name)
            if index is None or len(node.args) <= index:
                continue
            arguments = {keyword.arg for keyword in node.keywords if keyword.arg is not None}
            if any(keyword.arg is None for keyword in node.keywords):
                continue  # the call uses **kwargs; DYNAMIC_CODES lists its arguments
            for constant in ast.walk(node.args[index]):
                if isinstance(constant, ast.Constant) and isinstance(constant.value, str):
                    yield constant.value, arguments, name == "make_failure"


def placeholders(template: str) -> set[str]:
    return {field for _, field, _, _ in string.Formatter().parse(template) if field}


def test_every_code_has_a_message_and_supplies_its_arguments() -> None:
    count = 0
    for code, arguments, is_failure in message_calls():
        count += 1
        assert code in hbcore.messages.CATALOG, code
        assert placeholders(hbcore.messages.CATALOG[code]) <= arguments | (
            FAILURE_ARGUMENTS if is_failure else set()
        ), code
    assert count > 120
    for code, arguments in DYNAMIC_CODES.items():
        assert placeholders(MESSAGES[code]) <= arguments, code


def test_every_message_is_used() -> None:
    used = {code for code, _, _ in message_calls()} | DYNAMIC_CODES.keys()
    assert sorted(MESSAGES.keys() - used) == []


def test_messages_are_short_single_lines_and_match_the_catalog() -> None:
    for code, template in MESSAGES.items():
        assert "\n" not in template
        assert not template.endswith("."), code
        assert len(template) < 220, code
        assert hbcore.messages.CATALOG[code] == template
