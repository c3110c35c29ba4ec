"""The search path for fence agents, and access to their secret files.

This is separate from hbcore/daemon/drivers/fencing.py, which runs the agents, because hbcored imports it before it
becomes pulse. Importing asyncio alone would cost pulse 3 MB.
"""

from __future__ import annotations

import os

SEARCH_PATH = "/usr/sbin:/usr/bin:/sbin:/bin:/usr/local/sbin:/usr/local/bin"
MAX_SECRET_BYTES = 4096


def read_secret(path: str) -> str:
    """Return the first line of a secret file.

    Raises:
        OSError: The file cannot be read, or its mode grants access to the group or to others.
    """
    with open(path, "rb") as file:
        if os.fstat(file.fileno()).st_mode & 0o077:
            raise PermissionError(1, "readable by other users: run chmod 600", path)
        return file.readline(MAX_SECRET_BYTES).decode("utf-8", "replace").rstrip("\r\n")
