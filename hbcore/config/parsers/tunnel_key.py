"""Parse and generate tunnel.key, which has one key of 64 hexadecimal digits per line.

The format admits no passphrase, so there is no weak key to account for.
"""

from __future__ import annotations

import os
import re
from collections.abc import Iterable

KEY_BYTES = 32


def parse(text: str) -> list[bytes]:
    """Return the keys in order, or none if any line is invalid."""
    words = text.split()
    if not all(re.fullmatch("[0-9a-fA-F]{64}", word) for word in words):
        return []
    return [bytes.fromhex(word) for word in words]


def render(keys: Iterable[bytes]) -> str:
    return "".join(f"{key.hex()}\n" for key in keys)


def generate_key() -> bytes:
    return os.urandom(KEY_BYTES)


def generate_file() -> str:
    """Return the text of a file with one new key."""
    return render([generate_key()])
