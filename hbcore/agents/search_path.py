"""List the executables in a directory, and diagnose why a file cannot be executed."""

from __future__ import annotations

import errno
import os
import stat
from collections.abc import Iterator
from pathlib import Path

SEARCH_PATH = "/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin"  # PATH of scripts, checks and hooks
MAX_DIR_ENTRIES = 2000
_MAX_SHEBANG_BYTES = 256  # the kernel reads no more of a #! line (BINPRM_BUF_SIZE)
UNREADABLE = "script-unreadable"  # its disk has failed, so whether it exists is unknown
_ABSENT_ERRNOS = (errno.ENOENT, errno.ENOTDIR, errno.ELOOP, errno.ENAMETOOLONG, errno.EACCES, errno.EPERM)


def check_executable(path: Path) -> str | None:
    """Check that `path` is an executable regular file.

    Returns:
        None if it is, and "" if it does not exist or is inaccessible. Otherwise a message code:
        `script-not-executable`, `script-is-directory`, `script-broken-link`, `script-not-regular` or UNREADABLE.
    """
    try:
        mode = path.stat().st_mode
    except ValueError:  # the path contains a null byte
        return ""
    except OSError as error:
        if error.errno not in _ABSENT_ERRNOS:
            return UNREADABLE
        return "script-broken-link" if os.path.islink(path) else ""
    if stat.S_ISDIR(mode):
        return "script-is-directory"
    if not stat.S_ISREG(mode):
        return "script-not-regular"
    return None if os.access(path, os.X_OK) else "script-not-executable"


def check_interpreter(path: Path) -> tuple[str, str]:
    """Check a script's #! line (execve(2)).

    Returns:
        A message code and the interpreter's path, or ("", "") if no problem was found. The code is `script-crlf`
        for a CRLF line ending, or `script-no-interpreter` if the interpreter does not exist.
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
        return "script-crlf", interpreter
    is_missing = not os.path.exists(interpreter) and check_executable(Path(interpreter)) != UNREADABLE
    return ("script-no-interpreter", interpreter) if is_missing else ("", "")


def iter_executables(directory: Path) -> Iterator[str]:
    """Yield the names of the executables among a directory's first MAX_DIR_ENTRIES entries, ignoring errors."""
    try:
        with os.scandir(directory) as entries:
            for entry, _ in zip(entries, range(MAX_DIR_ENTRIES), strict=False):
                if check_executable(Path(entry.path)) is None:
                    yield entry.name
    except OSError:
        return
