"""No password that a script prints or a person types is shown, logged or sent."""

from __future__ import annotations

import pytest

from hbcore.redact import redact_secrets


@pytest.mark.parametrize(
    "text",
    [
        "mysql: password=SECRET failed", "Filesystem::x::password=SECRET", "--passwd 'x' pwd: 'SECRET more'",
        "GRANT ALL TO app IDENTIFIED BY 'SECRET'", "https://operator:SECRET@host/hook", "api_token=SECRET",
        "1 sha256 6b1f0c9a7e2d4f58b3a1c0d9e8f70615", "snmp community = SECRET",
    ],
)  # fmt: skip
def test_no_secret_stays(text: str) -> None:
    shown = redact_secrets(text)
    assert "SECRET" not in shown and "6b1f0c" not in shown and "****" in shown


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
def test_what_is_no_secret_stays(text: str) -> None:
    assert redact_secrets(text) == text


@pytest.mark.parametrize("text", ["pass" * 500_000, "password='" * 200_000, "://a:" * 400_000, "a" * 2_000_000])
def test_no_script_can_hold_up_the_daemon_by_what_it_prints(text: str) -> None:
    """In square time each would take hours."""
    redact_secrets(text)
