"""Check that the installed software could still start a new daemon.

A running hbcored is unaffected by a Python upgrade or a partly removed package. Without this periodic, low-priority
check, the damage would show only when a process dies, leaving the groups unmanaged.
"""

from __future__ import annotations

import sys

from hbcore.host.process.run import run_process

FIRST_CHECK_DELAY_S, CHECK_INTERVAL_S = 60.0, 600.0
TIMEOUT_S = 60.0  # a timeout is not an error, because the host may only be busy
IMPORT_SCRIPT = "import hbcore.cli.hbcored, hbcore.daemon.startup"
MAX_STDERR_BYTES = 4096


async def check_imports(interpreter: str = sys.executable) -> str:
    """Import hbcored's modules in a new process. Return the last line of its stderr if that fails, or else "".

    A process that cannot be created or times out does not count as a failure.
    """
    try:
        result = await run_process(
            ["nice", "-n", "10", interpreter, "-P", "-c", IMPORT_SCRIPT], TIMEOUT_S, max_stderr=MAX_STDERR_BYTES
        )
    except OSError:  # no process can be created now
        return ""
    if result.returncode in (0, None):
        return ""
    return (result.stderr.decode("utf-8", "replace").strip().splitlines() or ["?"])[-1]
