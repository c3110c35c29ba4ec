"""Read the user's hbtui.conf as lines of words. hbctl takes the saved clusters from it, and the TUI all settings."""

from __future__ import annotations

import errno
import os
import re
import shlex
from pathlib import Path

from hbcore.file_text import decode_text
from hbcore.messages import format_message

MAX_SETTINGS_BYTES = 64 * 1024
_LINE = re.compile(r"[^\r\n]*(?:\r\n?|\n)|[^\r\n]+")  # `str.splitlines` would also split some comments in GBK


def get_settings_path() -> Path:
    return Path(os.environ.get("XDG_CONFIG_HOME") or os.path.expanduser("~/.config")) / "hbtui/hbtui.conf"


def read_settings_file(path: Path) -> bytes:
    """Return nothing for an unreadable file. Raises OSError if it is too large, so that saving does not cut it."""
    try:
        with path.open("rb") as file:
            data = file.read(MAX_SETTINGS_BYTES + 1)
    except OSError:
        return b""
    if len(data) > MAX_SETTINGS_BYTES:
        raise OSError(errno.EFBIG, format_message("file-too-large", limit=MAX_SETTINGS_BYTES))
    return data


def split_settings_lines(data: bytes) -> list[str]:
    """Return the lines of the file, with their line ends."""
    return _LINE.findall(decode_text(data))


def split_settings_words(line: str) -> list[str]:
    """Return the words of a line, without its comment."""
    try:
        return shlex.split(line, comments=True)
    except ValueError:  # unterminated quote
        return line.split()


def load_saved_clusters() -> dict[str, list[str]]:
    """Return the connection targets of each saved cluster, by its name. The TUI reports a file that is unusable."""
    try:
        lines = map(split_settings_words, split_settings_lines(read_settings_file(get_settings_path())))
    except OSError:
        return {}
    return {words[1]: words[2:] for words in lines if len(words) > 2 and words[0] == "cluster"}
