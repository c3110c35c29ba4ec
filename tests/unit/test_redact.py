"""Test that `redact_secrets` masks passwords and keys in script output and user input."""

from __future__ import annotations

import pytest

from hbcore.redact import redact_secrets


@pytest.mark.parametrize(
    "text",
    [
        "mysql: password=SECRET failed",
        "Filesystem::x::password=SECRET",
        "--passwd 'x' pwd: 'SECRET more'",
        "GRANT ALL TO app IDENTIFIED BY 'SECRET'",
        "https://operator:SECRET@host/hook",
        "api_token=SECRET",
        "1 sha256 6b1f0c9a7e2d4f58b3a1c0d9e8f70615",
        "snmp community = SECRET",
    ],
)
def test_secrets_are_masked(text: str) -> None:
    redacted = redact_secrets(text)
    assert "SECRET" not in redacted and "6b1f0c" not in redacted and "****" in redacted


@pytest.mark.parametrize(
    "text",
    [
        "passbolt::web did not start",
        "token::a::b",
        "node1 is lost",
        "hb1 has no carrier: is its cable plugged in?",
        "MAC 02:68:62:00:00:01 answers",
    ],
)
def test_text_without_secrets_is_unchanged(text: str) -> None:
    assert redact_secrets(text) == text


@pytest.mark.parametrize("text", ["pass" * 500_000, "password='" * 200_000, "://a:" * 400_000, "a" * 2_000_000])
def test_pathological_input_is_redacted_quickly(text: str) -> None:
    """Script output must not stall the daemon. In quadratic time, each of these inputs would take hours."""
    redact_secrets(text)
