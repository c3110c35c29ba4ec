"""Folders of programs: what is wrong with one, and which there are.

Owns that look at the disk. Invariant: every listing is bounded. Must not know what the programs are for.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

MAX_DIR_ENTRIES = 2000
_MAX_SHEBANG_BYTES = 256  # bytes that the kernel looks at (BINPRM_BUF_SIZE)


def check_executable(path: Path) -> str | None:
    """None: a program that can be run; "": not there; else script-not-executable | script-is-directory |
    script-broken-link | script-not-regular.
    """
    try:
        if not path.exists():
            return "script-broken-link" if path.is_symlink() else ""
        if path.is_dir():
            return "script-is-directory"
        if not path.is_file():
            return "script-not-regular"
    except OSError:
        return ""
    return None if os.access(path, os.X_OK) else "script-not-executable"


def check_interpreter(path: Path) -> tuple[str, str]:
    """What keeps a script from running although it is there: script-line-ends or script-no-interpreter, and the program
    that its first line names (execve(2)); ("", "") where nothing does.
    """
    try:
        with path.open("rb") as file:
            first_line = file.readline(_MAX_SHEBANG_BYTES)
    except OSError:
        return "", ""
    words = first_line[2:].strip(b" \t\n").split(None, 1)
    if not first_line.startswith(b"#!") or not words:
        return "", ""
    interpreter = os.fsdecode(words[0].rstrip(b"\r"))
    if first_line.endswith(b"\r\n"):
        return "script-line-ends", interpreter
    return ("", "") if os.path.exists(interpreter) else ("script-no-interpreter", interpreter)


def iter_executables(directory: Path) -> Iterator[str]:
    """Names of the programs there; nothing where it cannot be read."""
    try:
        with os.scandir(directory) as entries:
            for entry, _ in zip(entries, range(MAX_DIR_ENTRIES), strict=False):
                if check_executable(Path(entry.path)) is None:
                    yield entry.name
    except OSError:
        return
