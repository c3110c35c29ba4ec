"""What a fence agent needs of this machine: the folders where it may stand, and the files with its secrets.

Owns these two. Stays small: hbcored imports it before it becomes pulse, and asyncio alone would take 3 MB. Must not
know how an agent is run (hbcore/daemon/drivers/fencing.py).
"""

from __future__ import annotations

import os

SEARCH_PATH = "/usr/sbin:/usr/bin:/sbin:/bin:/usr/local/sbin:/usr/local/bin"
MAX_SECRET_BYTES = 4096


def read_secret(path: str) -> str:
    """The first line. Raises OSError, also where others may read the file."""
    with open(path, "rb") as file:
        if os.fstat(file.fileno()).st_mode & 0o077:
            raise PermissionError(1, "others may read it: chmod 600", path)
        return file.readline(MAX_SECRET_BYTES).decode("utf-8", "replace").rstrip("\r\n")
