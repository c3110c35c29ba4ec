"""Format the differences between two versions of a file for review."""

from __future__ import annotations

import difflib

from hbcore.api.sanitize import sanitize_text
from hbcore.file_text import decode_text, replace_invalid
from hbcore.redact import mask_shown_line

MAX_DIFF_LINES = 400  # a configuration file can be up to 64 KiB


def format_diff(before: bytes, after: bytes, old_label: str, new_label: str) -> list[str]:
    """Return a unified diff, sanitized for terminals and truncated to `MAX_DIFF_LINES`."""
    if before == after:  # the usual case for ha.cf, and the first diff takes 15 ms in Python 3.15
        return []
    old_lines, new_lines = (replace_invalid(decode_text(data)).splitlines() for data in (before, after))
    lines = list(difflib.unified_diff(old_lines, new_lines, old_label, new_label, lineterm=""))
    truncation = [f"... {len(lines) - MAX_DIFF_LINES}"] if len(lines) > MAX_DIFF_LINES else []
    return [
        line[:1] + sanitize_text(line[1:].replace("\t", " " * 4), 500) for line in lines[:MAX_DIFF_LINES]
    ] + truncation


def format_config_diff(before: bytes, after: bytes, old_label: str, new_label: str) -> list[str]:
    """Like `format_diff`, for a configuration file. Passwords are masked."""
    return [line[:1] + mask_shown_line(line[1:]) for line in format_diff(before, after, old_label, new_label)]
