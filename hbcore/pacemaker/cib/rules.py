"""Evaluate the rules of location constraints ("Pacemaker Explained", chapter "Rules").

The results only explain what the scheduler has decided. A rule that cannot be evaluated here, such as one with a
`date_spec`, counts as not matching, so it is not reported as the cause.
"""

from __future__ import annotations

import operator
import re
from collections.abc import Callable, Mapping
from datetime import datetime
from typing import Any
from xml.etree.ElementTree import Element

MAX_DEPTH = 16  # of nested rules
_COMPARISONS: Mapping[str, Callable[[Any, Any], bool]] = {
    "eq": operator.eq,
    "ne": operator.ne,
    "lt": operator.lt,
    "lte": operator.le,
    "gt": operator.gt,
    "gte": operator.ge,
}


def is_match(rule: Element, attributes: Mapping[str, str], at: float, depth: int = 0) -> bool:
    """True if a rule holds for a node with these attributes, including `#uname`, at the Unix time `at`."""
    results = []
    for item in rule:
        if item.tag == "expression":
            results.append(_test_attribute(item, attributes))
        elif item.tag == "date_expression":
            results.append(_test_date(item, at))
        elif item.tag == "rule":
            results.append(depth < MAX_DEPTH and is_match(item, attributes, at, depth + 1))
    return any(results) if rule.get("boolean-op") == "or" else bool(results) and all(results)


def _test_attribute(expression: Element, attributes: Mapping[str, str]) -> bool:
    operation = expression.get("operation", "")
    name = expression.get("attribute", "")
    actual, expected = attributes.get(name), expression.get("value", "")
    if "%" in name or expression.get("value-source", "literal") != "literal":  # these depend on the resource
        return False
    if operation in ("defined", "not_defined"):
        return (actual is not None) == (operation == "defined")
    if actual is None or operation not in _COMPARISONS:
        return operation == "ne"
    kind = expression.get("type", "string" if operation in ("eq", "ne") else "number")
    try:
        return _COMPARISONS[operation](_convert(actual, kind), _convert(expected, kind))
    except ValueError:  # Pacemaker falls back to strings too
        return _COMPARISONS[operation](actual.lower(), expected.lower())


def _convert(value: str, kind: str) -> object:
    if kind == "version":
        return [int(part) for part in value.split(".")]
    return value.lower() if kind == "string" else float(value)


def _test_date(expression: Element, at: float) -> bool:
    operation = expression.get("operation", "in_range")
    if operation == "date_spec" or expression.find("duration") is not None:
        return False
    start, end = expression.get("start"), expression.get("end")
    try:
        has_begun = operation == "lt" or start is None or parse_date(start) <= at
        return has_begun and (operation == "gt" or end is None or at < parse_date(end))
    except (ValueError, OverflowError):
        return False


def parse_date(text: str) -> float:
    """Convert an ISO 8601 time to Unix seconds. Pacemaker puts a space before the offset."""
    return datetime.fromisoformat(re.sub(r" (?=[+Z-])", "", text.strip())).timestamp()
