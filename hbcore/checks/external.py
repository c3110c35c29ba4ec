"""External health check: run the administrator's `checkcommand`."""

from __future__ import annotations

import shlex
from collections.abc import Sequence

from hbcore.checks.base import CheckResult, HealthCheck, make_result
from hbcore.checks.memory_limit import lift_memory_limit
from hbcore.host.process.run import run_process


async def check_external(check: HealthCheck) -> CheckResult:
    """Run `checkcommand VIP VPORT RIP RPORT`, as defined by ldirectord(8). Exit status 0 means healthy."""
    argv = [*shlex.split(check.command or "true"), *check.arguments]
    if check.kind == "external-perl":
        argv.insert(0, "perl")
    status = await run_program(argv)
    return make_result(status == 0, "server-command", command=argv[0], status=status)


async def run_program(argv: Sequence[str]) -> int:
    """Run a program without the load balancer's memory limit, and return its exit status.

    There is no timeout. The program's whole process group is killed when it exits or when the caller is canceled.

    Raises:
        OSError: The program could not be started.
    """
    result = await run_process(argv, None, kill="group", preexec_fn=lift_memory_limit)
    assert result.returncode is not None, "a process without a timeout must have an exit code"
    return result.returncode
