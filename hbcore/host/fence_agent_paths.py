"""The search path for fence agents.

This is separate from hbcore/daemon/drivers/fencing.py, which runs the agents, because hbcored imports it before it
becomes pulse. Importing asyncio alone would cost pulse 3 MB.
"""

from __future__ import annotations

SEARCH_PATH = "/usr/sbin:/usr/bin:/sbin:/bin:/usr/local/sbin:/usr/local/bin"
