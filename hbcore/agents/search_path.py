"""Folders of programs: what is wrong with one, and which there are.

Owns that look at the disk. Invariant: every listing is bounded. Must not know what the programs are for.
"""

from __future__ import annotations

import os
from collections.abc import Iterator
from pathlib import Path

MAX_LISTING = 2000
_FIRST_LINE = 256  # bytes that the kernel looks at (BINPRM_BUF_SIZE)


def fault_of(path: Path) -> str | None:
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


def interpreter_fault(path: Path) -> tuple[str, str]:
    """What keeps a script from running although it is there: script-line-ends or script-no-interpreter, and the program
    that its first line names (execve(2)); ("", "") where nothing does.
    """
    try:
        with path.open("rb") as file:
            first = file.readline(_FIRST_LINE)
    except OSError:
        return "", ""
    words = first[2:].strip(b" \t\n").split(None, 1)
    if not first.startswith(b"#!") or not words:
        return "", ""
    program = os.fsdecode(words[0].rstrip(b"\r"))
    if first.endswith(b"\r\n"):
        return "script-line-ends", program
    return ("", "") if os.path.exists(program) else ("script-no-interpreter", program)


def listing(place: Path) -> Iterator[str]:
    """Names of the programs there; nothing where it cannot be read."""
    try:
        with os.scandir(place) as entries:
            for entry, _ in zip(entries, range(MAX_LISTING), strict=False):
                if fault_of(Path(entry.path)) is None:
                    yield entry.name
    except OSError:
        return
