"""Whether a daemon could be started again by what lies on the disk now.

A running hbcored outlives its files: a new Python of the distribution, or a package that was half removed, would show
only when a process dies, and then nobody manages the groups. Owns trying that, now and then, at low priority.
"""

from __future__ import annotations

import sys

from hbcore.host.process.run import run_process

FIRST_CHECK_DELAY_S, CHECK_INTERVAL_S = 60.0, 600.0
TIMEOUT_S = 60.0  # a machine that is busy proves nothing
IMPORT_SCRIPT = "import hbcore.cli.hbcored, hbcore.daemon.startup"
MAX_STDERR_BYTES = 4096


async def check_imports(interpreter: str = sys.executable) -> str:
    """The last words of a new process that cannot import what it needs, "" where it can, or did not answer in time."""
    try:
        result = await run_process(
            ["nice", "-n", "10", interpreter, "-P", "-c", IMPORT_SCRIPT], TIMEOUT_S, max_stderr=MAX_STDERR_BYTES
        )
    except OSError:  # no room for a process now
        return ""
    if result.returncode in (0, None):
        return ""
    return (result.stderr.decode("utf-8", "replace").strip().splitlines() or ["?"])[-1]
