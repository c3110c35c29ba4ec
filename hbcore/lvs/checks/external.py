"""A program of the administrator says whether the server is healthy."""

from __future__ import annotations

import shlex
from collections.abc import Sequence

from hbcore.host.process.run import run_process
from hbcore.lvs.checks.base import CheckResult, HealthCheck, make_result
from hbcore.lvs.memory_limit import lift_memory_limit


async def check_external(check: HealthCheck) -> CheckResult:
    """ldirectord(8): `checkcommand VIP VPORT RIP RPORT`, and 0 is success. Its children end with it."""
    argv = [*shlex.split(check.command or "true"), *check.arguments]
    if check.kind == "external-perl":
        argv.insert(0, "perl")
    status = await run_program(argv)
    return make_result(status == 0, "server-command", command=argv[0], status=status)


async def run_program(argv: Sequence[str]) -> int:
    """Its exit status. Whoever gives up waiting ends it, and all that it started. Raises OSError."""
    result = await run_process(argv, None, kill="group", preexec_fn=lift_memory_limit)
    assert result.returncode is not None, "there is no timeout"
    return result.returncode
