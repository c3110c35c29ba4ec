"""Health checks of the local host: a command's exit status, a systemd unit's state and an interface's carrier.

Each takes its target from `HealthCheck.request`. `hbcore.checks.runner` cancels a check at its timeout.
"""

from __future__ import annotations

import asyncio
import errno
import fcntl
import os
import shlex
import socket
import struct
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING

from hbcore.agents import orphans
from hbcore.agents.script import ScriptRun, lookup_user
from hbcore.checker.protocol import MAX_OUTPUT_CHARS
from hbcore.checks.base import CheckNotRunError, CheckResult, HealthCheck, make_result
from hbcore.checks.runner import LOCAL_ERRNOS
from hbcore.host.storage.secret_files import SecretResolver
from hbcore.model.config import NEVER
from hbcore.model.events import OperationOutcome
from hbcore.redact import mask_arguments

if TYPE_CHECKING:
    from hbcore.agents.systemd import SystemdDriver

REAP_TIMEOUT_S = 0.1  # after SIGKILL; short, because it delays the result
SIOCGIFFLAGS, IFF_UP, IFF_RUNNING = 0x8913, 0x1, 0x40  # netdevice(7)
_IFREQ = struct.Struct("16sH22x")


class CommandChecker:
    """Runs the commands of `run` checks. A command never has two instances, even if one survives SIGKILL."""

    def __init__(self, environment: Mapping[str, str], pid_dir: Path) -> None:
        self._environment = environment
        self._secrets = SecretResolver(Path(environment.get("HA_DIR", "/")))
        self._pid_dir = pid_dir
        self._hung_runs: dict[tuple[str, str], ScriptRun] = {}  # by command and user

    async def run(self, check: HealthCheck) -> CheckResult:
        """Run the command as the user `check.login`. If this is canceled, its session is killed."""
        argv = shlex.split(check.request)
        key = (check.request, check.login)
        if (earlier := self._hung_runs.get(key)) and earlier.hung:
            if survivors := earlier.hung.poll_survivors():
                return make_result(False, "check-command-hangs", command=argv[0], pid=survivors[0])
            orphans.unregister(self._pid_dir, self._hung_runs.pop(key).pid)
        try:
            user = await asyncio.to_thread(lookup_user, check.login) if check.login else None
        except KeyError:
            return make_result(False, "check-no-user", user=check.login)
        try:
            variables = self._secrets.read_values(check.secrets)
        except OSError as error:  # that says nothing about the service, so it must not be restarted
            raise CheckNotRunError(f"{error.filename}: {error.strerror}") from None
        run = ScriptRun.for_command(argv, {**self._environment, **variables}, user, REAP_TIMEOUT_S)
        try:
            result = await run.execute(NEVER, pid_dir=self._pid_dir)
        finally:
            if run.hung:
                self._hung_runs[key] = run
        if result.exit_code is None:  # it could not be started
            number = getattr(errno, result.reason)
            if number in (*LOCAL_ERRNOS, errno.EAGAIN):
                raise CheckNotRunError(os.strerror(number))
            return make_result(False, "script-not-run", path=argv[0], reason=os.strerror(number))
        text = mask_arguments(argv, result.output)[-MAX_OUTPUT_CHARS:]
        status = result.exit_code if result.exit_code >= 0 else 128 - result.exit_code  # as in a shell
        args = (("command", os.path.basename(argv[0])), ("status", str(status)), ("output", text))
        return CheckResult(status == 0, "check-command-output" if text else "server-command", args)


class UnitChecker:
    """Queries the state of systemd units."""

    def __init__(self) -> None:
        self._driver: SystemdDriver | None = None

    async def run(self, check: HealthCheck) -> CheckResult:
        """Check that the unit is active. Raise `CheckNotRunError` if systemd cannot be asked."""
        if self._driver is None:
            from hbcore.agents.systemd import SystemdDriver  # imported on demand, because it loads D-Bus

            self._driver = SystemdDriver(adopts_units=False)
        outcome, code, args = await self._driver.run(check.request, "status", 2 * check.timeout)
        if code == "systemd-unreachable":
            raise CheckNotRunError(f"systemd: {args['reason']}")
        return make_result(outcome is OperationOutcome.RUNNING, code, **args)


async def check_link(check: HealthCheck) -> CheckResult:
    """Check that the interface is up and operational (RFC 2863), which requires a carrier."""
    with socket.socket(socket.AF_INET, socket.SOCK_DGRAM) as sock:
        try:
            _, flags = _IFREQ.unpack(fcntl.ioctl(sock, SIOCGIFFLAGS, _IFREQ.pack(check.request.encode(), 0)))
        except OSError:
            return make_result(False, "check-link-missing", device=check.request)
    if flags & IFF_RUNNING:
        return make_result(True, "check-link-up", device=check.request)
    return make_result(False, "check-link-no-carrier" if flags & IFF_UP else "check-link-down", device=check.request)
