"""Errors about a number name the field that holds it, and suggest a line only if that line is right."""

from __future__ import annotations

import pytest

from hbcore.admin.check.preflight import format_problems
from hbcore.config.lvs.ldirectord import parse, parse_endpoint
from hbcore.config.syntax.values import ParseFailure
from hbcore.messages import format_message


@pytest.mark.parametrize(
    ("line", "expected"),
    [
        ("checkport=80x", "use `checkport=80`"),
        ("real=10.0.0.2:80x gate", "port must be an integer from 0 to 65535, not 80x"),
        ("real=10.0.0.2:80 gate 70000", "weight must be in the range 0 to 65535, not 70000"),
    ],
)
def test_invalid_number_in_ldirectord_cf(line: str, expected: str) -> None:
    (message,) = format_problems(parse(f"virtual=10.0.0.100:80\n real=10.0.0.1:80 gate\n service=http\n {line}\n")[1])
    assert message.endswith(expected)


@pytest.mark.parametrize("port", ["80x", "70000", "70000x"])
def test_invalid_port_has_all_message_arguments(port: str) -> None:
    """`hbctl lb add` formats this failure without adding arguments."""
    failure = parse_endpoint(f"10.0.0.1:{port}")
    assert isinstance(failure, ParseFailure)
    text = format_message(failure.code, **dict(failure.args))
    assert text.startswith("port must be") and "{" not in text
