"""Find the programs and files that tests need.

Uses only the standard library, because Debian's own Python imports it in the guest of tests/tools/kernel61.
"""

from __future__ import annotations

import os
import shutil

_SEARCH_PATH = os.pathsep.join([os.environ.get("PATH", os.defpath), "/usr/local/sbin", "/usr/sbin", "/sbin"])


def find_program(program: str) -> str | None:
    """Return the path of a program, or None if it is missing.

    Searches PATH and the sbin directories, which Debian omits from an ordinary user's PATH. An absolute path may name
    any file, and only has to exist.
    """
    if program.startswith("/"):
        return program if os.path.exists(program) else None
    return shutil.which(program, path=_SEARCH_PATH)
