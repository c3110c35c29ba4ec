"""Test that `redact_secrets` masks passwords and keys in script output and user input."""

from __future__ import annotations

import base64
import json

import pytest

from hbcore.redact import (
    KNOWN_SECRETS,
    SecretValues,
    find_secrets,
    mask_arguments,
    mask_config_line,
    mask_secrets,
    mask_shown_line,
    redact_secrets,
)


@pytest.mark.parametrize(
    "text",
    [
        "mysql: password=SECRET failed",
        "Filesystem::x::password=SECRET",
        "--passwd 'x' pwd: 'SECRET more'",
        "GRANT ALL TO app IDENTIFIED BY 'SECRET'",
        "STATEMENT: ALTER ROLE app PASSWORD 'a SECRET'",
        "CREATE USER app WITH ENCRYPTED PASSWORD E'it''s SECRET'",
        "https://operator:SECRET@host/hook",
        "api_token=SECRET",
        '{"user": "app", "password": "a SECRET"}',
        "/etc/app/db.password: SECRET",
        "1 sha256 6b1f0c9a7e2d4f58b3a1c0d9e8f70615",
        "snmp community = SECRET",
        "hexadecimal_kg=SECRET",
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
        "cannot read /etc/ha.d/ipmi.secret: No such file or directory",
        "node1 is lost",
        "hb1 has no carrier: is its cable plugged in?",
        "MAC 02:68:62:00:00:01 answers",
    ],
)
def test_text_without_secrets_is_unchanged(text: str) -> None:
    assert redact_secrets(text) == text


@pytest.mark.system
@pytest.mark.parametrize("text", ["pass" * 500_000, "password='" * 200_000, "://a:" * 400_000, "a" * 2_000_000])
def test_pathological_input_is_redacted_quickly(text: str) -> None:
    """Script output must not stall the daemon. In quadratic time, each of these inputs would take hours."""
    redact_secrets(text)
    mask_config_line(text[:200_000])
    mask_secrets(text[:200_000])


@pytest.mark.parametrize(
    ("secrets", "text", "masked"),
    [
        (["hunter2"], "client -phunter2: denied", "client -p****: denied"),
        (["it's me"], "+ login 'it'\\''s me' http://h/it%27s%20me", "+ login '****' http://h/****"),
        (["abcdef", "defghi"], "<abcdefghi>", "<****>"),
        (["on"], "connection as on failed", "connection as **** failed"),
    ],
)
def test_known_secret_is_masked_by_value(secrets: list[str], text: str, masked: str) -> None:
    KNOWN_SECRETS.add(*secrets)
    assert redact_secrets(text) == masked


def test_secret_is_masked_wherever_it_is_cut() -> None:
    secret = "pä55wörd".encode()
    KNOWN_SECRETS.add(secret.decode())
    for cut in range(1, len(secret)):
        assert KNOWN_SECRETS.mask_bytes(b"<" + secret[:cut], cut_end=True) == b"<****"
        assert KNOWN_SECRETS.mask_bytes(secret[cut:] + b">", cut_start=True) == b"****>"


@pytest.mark.parametrize(
    ("line", "masked"),
    [
        ("+n ocf:a:b::passwd=x:y::log=/l httpd", "+n ocf:a:b::passwd=****::log=/l httpd"),
        ('  passwd = "a b"', "  passwd = ****"),
        ("  db: {params: {password: a b, user: app}}", "  db: {params: {password: ****, user: app}}"),
        ("  db: {params: {password: 'a, b: c'}}", "  db: {params: {password: ****}}"),
        ("    token: a,b}c", "    token: ****"),
        ("    - json://u:x@h/p?pass=y", "    - json://u:****@h/p?pass=****"),
        ("  {password_file: secrets/db, passive: true}", "  {password_file: secrets/db, passive: true}"),
    ],
)
def test_configuration_line_stays_readable_around_a_secret(line: str, masked: str) -> None:
    assert mask_config_line(line) == masked


def test_secrets_are_found_in_parameters_option_lists_and_urls() -> None:
    arguments = ["passwd=a,b", "user=joe,password=c,ro", "url=pg://u:d@h/", "passfile=/e", "token=****", "token="]
    assert find_secrets(arguments) == ["a", "a,b", "c", "d"]


@pytest.mark.parametrize("prefix", [b"", b"a:", b"me:", b"root:"])
def test_secret_is_masked_in_base64_at_any_offset(prefix: bytes) -> None:
    secrets = SecretValues()
    secrets.add("correct horse")
    encoded = base64.b64encode(prefix + b"correct horse").decode()
    assert len(secrets.mask(encoded).replace("****", "")) <= len(encoded) - 16


@pytest.mark.parametrize("secret", ['correct"horse', "correct\\horse", "corr\u00e9ct\\'ho\"rse"])
def test_secret_is_masked_with_the_escapes_of_json_and_python(secret: str) -> None:
    secrets = SecretValues()
    secrets.add(secret)
    for quoted in (json.dumps(secret), json.dumps(secret, ensure_ascii=False), repr(secret)):
        assert secrets.mask(quoted)[1:-1] == "****"


def test_arguments_are_masked_in_output_unless_they_are_plainly_harmless() -> None:
    argv = [
        "client",
        "--no-color",
        "192.168.0.1",
        "/etc/client.conf",
        "ping",
        "--id=CANARY-one",
        "https://h/CANARY-two",
    ]
    output = "--no-color 192.168.0.1 /etc/client.conf ping: CANARY-one, GET /CANARY-two"
    assert mask_arguments(argv, output) == "--no-color 192.168.0.1 /etc/client.conf ping: ****, GET /****"


@pytest.mark.parametrize(
    ("line", "shown"),
    [
        ('alerts: {to: ["https://h/hooks/CANARYtoken"]}', 'alerts: {to: ["https://h/****"]}'),
        ("hooks: {active: curl https://h/update?k=CANARYtoken}", "hooks: {active: curl https://h/****}"),
        ("check: {http: http://h:8008/readiness}", ""),
        ("run: curl http://h/health", ""),
        ("secrets: {password: secrets/db.0123}", ""),
    ],
)
def test_shown_line_has_no_url_path_that_could_be_a_token(line: str, shown: str) -> None:
    assert mask_shown_line(line) == (shown or line)
