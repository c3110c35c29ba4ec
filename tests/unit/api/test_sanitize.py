"""Test that decoding untrusted input yields bounded, printable text or raises only `MalformedMessageError`."""

from __future__ import annotations

import json
import unicodedata
from collections.abc import Iterator
from typing import Any

import msgspec
import pytest
from hypothesis import given
from hypothesis import strategies as st

from hbcore.api.requests.config_files import InstallFiles
from hbcore.api.sanitize import MAX_TEXT_BYTES, MalformedMessageError, decode, sanitize_text
from hbcore.api.schema.base import Message
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import ClusterStatus
from tests.support.api.memory_backend import sample_status

HARMFUL = "\x00\x07\x1b\n\r\t\x7f\x80\x9b\x9d\u061c\u200e\u200f\u2028\u2029\u202e\u2066\u2069\ufeff"


@pytest.mark.system
@given(st.text(), st.integers(4, 300))
def test_sanitized_text_is_bounded_and_has_no_control_characters(text: str, limit: int) -> None:
    sanitized = sanitize_text(text, limit)
    assert not any(c in HARMFUL or unicodedata.category(c) == "Cc" for c in sanitized)
    assert len(sanitized.encode("utf-8", "replace")) <= limit
    assert sanitize_text(sanitized, limit) == sanitized


@pytest.mark.parametrize("char", HARMFUL)
@pytest.mark.parametrize("escape", [True, False])
def test_harmful_character_is_removed_whether_escaped_or_literal(char: str, escape: bool) -> None:
    if not escape and char in "\x00\x07\x1b\n\r\t":
        with pytest.raises(MalformedMessageError):
            decode(f'{{"code":"a{char}b","text":"t"}}'.encode(), Message)
        return
    line = json.dumps({"code": f"a{char}b", "text": "t"}, ensure_ascii=escape).encode()
    assert decode(line, Message).code == "a b"


def test_ordinary_unicode_text_is_unchanged() -> None:
    text = 'naïve "quoted" 节点一 ✔ → é ½ ö'
    assert decode(msgspec.json.encode(Message(code="x", text=text)), Message).text == text


@pytest.mark.parametrize("text", ["x" * (MAX_TEXT_BYTES + 1), '"' * 5000, "é" * 5000])
def test_long_string_is_truncated_to_the_limit(text: str) -> None:
    message = decode(msgspec.json.encode(Message(code="x", text=text)), Message)
    assert 0 < len(message.text.encode()) <= MAX_TEXT_BYTES


def test_file_content_is_not_sanitized_or_truncated() -> None:
    """Regression test: ha_propagate truncated a configuration after 3 KiB."""
    offer = InstallFiles(files={"haresources": bytes(range(256)) * 256})
    assert decode(msgspec.json.encode(offer), InstallFiles) == offer


def test_plain_and_escaped_json_decode_to_the_same_status() -> None:
    plain = msgspec.json.encode(sample_status())
    assert decode(plain, ClusterStatus) == decode(plain.replace(b'"web"', b'"w\\u0065b"'), ClusterStatus)


@pytest.mark.parametrize(
    "line", [b"[" * 100_000, b'{"a":' * 100_000, b'"\xff"', b'"\\ud800"', b"", b"nul", b"1e999999"]
)
def test_invalid_json_raises_malformed_message_error(line: bytes) -> None:
    with pytest.raises(MalformedMessageError):
        decode(line, ClusterStatus)


@given(st.binary(max_size=400))
def test_arbitrary_bytes_decode_or_raise_malformed_message_error(line: bytes) -> None:
    try:
        decode(line, ClusterEvent)
    except MalformedMessageError:
        pass


def _strings(value: Any) -> Iterator[str]:
    match value:
        case str():
            yield value
        case list():
            for item in value:
                yield from _strings(item)
        case dict():
            for key, item in value.items():
                yield from (key, *_strings(item))


LINE = msgspec.json.encode(sample_status())


@given(st.lists(st.tuples(st.integers(0, len(LINE) - 1), st.integers(0, 255)), min_size=1, max_size=4))
def test_corrupted_status_is_sanitized_or_rejected(changes: list[tuple[int, int]]) -> None:
    line = bytearray(LINE)
    for offset, byte in changes:
        line[offset] = byte
    try:
        status = decode(bytes(line), ClusterStatus)
    except MalformedMessageError:
        return
    assert not any(set(text) & set(HARMFUL) for text in _strings(msgspec.to_builtins(status)))
