"""Where the tests look for programs: in PATH, and where Debian keeps root's, which no user's PATH names; other files
by their whole path.

Must not know pytest, nor any package: Debian's own Python loads this in the machine of tests/tools/kernel61.
"""

from __future__ import annotations

import os
import shutil

_SEARCH_PATH = os.pathsep.join([os.environ.get("PATH", os.defpath), "/usr/local/sbin", "/usr/sbin", "/sbin"])


def find_program(program: str) -> str | None:
    """Its path, or None."""
    if program.startswith("/"):
        return program if os.path.exists(program) else None
    return shutil.which(program, path=_SEARCH_PATH)
