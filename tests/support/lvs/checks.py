"""Build and run a health check of a real server."""

from __future__ import annotations

from msgspec.structs import replace

from hbcore.admin.check.preflight import format_problems
from hbcore.checks.base import CheckResult, HealthCheck
from hbcore.checks.runner import CheckRunner
from hbcore.config.lvs.ldirectord import parse
from hbcore.lvs.desired_table import build_check
from hbcore.messages import CATALOG, format_message
from hbcore.model.config import has_errors


def make_check(text: str, port: int = 0, timeout: int = 60) -> HealthCheck:
    """Return the health check of a real server on 127.0.0.1. `text` holds valid options for its virtual service."""
    director, problems = parse(f"virtual=10.0.0.100:{port or 80}\n real=127.0.0.1:{port or 80} masq\n {text}\n")
    assert not has_errors(problems), format_problems(problems)
    (virtual,) = director.services
    return replace(build_check(virtual, virtual.real_servers[0]), timeout=timeout)


async def run_check(check: HealthCheck) -> CheckResult:
    """Run a check, and assert that its result has a message that does not reveal the password "hunter2"."""
    async with CheckRunner() as runner:
        result = await runner.run(check)
    assert result.code in CATALOG
    assert "hunter2" not in format_message(result.code, **dict(result.args))
    return result
