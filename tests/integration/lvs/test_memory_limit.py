"""The load balancer process has a memory limit, and the administrator's commands do not inherit it."""

from __future__ import annotations

import resource
import subprocess
import sys
from pathlib import Path

from hbcore.checks.memory_limit import MAX_DATA_BYTES

# Starts the real entry point, which returns at once because its configuration file is missing.
PROGRAM = """
import asyncio, sys, threading
from hbcore.lvs.__main__ import main
from hbcore.checks.external import run_program

assert main() == 2
try:
    bytes({limit})
except MemoryError:
    print("limited")
release = threading.Event()
for _ in range(500):
    threading.Thread(target=release.wait, daemon=True).start()
release.set()
check = "import resource, sys; sys.exit(resource.getrlimit(resource.RLIMIT_DATA)[0] != {hard})"
print(asyncio.run(run_program([sys.executable, "-c", check])))
"""


def test_limit_applies_to_the_process_but_not_to_external_checks(tmp_path: Path) -> None:
    program = PROGRAM.format(limit=MAX_DATA_BYTES, hard=resource.getrlimit(resource.RLIMIT_DATA)[1])
    argv = [sys.executable, "-c", program, str(tmp_path / "missing.cf")]
    result = subprocess.run(argv, capture_output=True, text=True, timeout=60, check=False)
    assert result.stdout.split() == ["limited", "0"], result.stderr
