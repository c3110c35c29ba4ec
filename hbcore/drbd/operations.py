"""Run the commands that change a DRBD resource.

An exit status of 0 does not prove that a command had any effect, so the caller must read the state back.
"""

from __future__ import annotations

import contextlib
from collections.abc import Sequence
from pathlib import Path

from msgspec import Struct

from hbcore.agents.orphans import HungOperation
from hbcore.agents.script import ScriptRun
from hbcore.drbd import tools

_DEVICE_IN_USE = "(-12)"  # SS_DEVICE_IN_USE in linux/drbd.h


class CommandResult(Struct, frozen=True):
    """The result of a drbdadm command.

    Attributes:
        command: The command line, for messages.
        exit_code: None if it timed out or could not be started.
        output: What it printed, on one line.
        hung: Its processes that survived SIGKILL. Until they exit, the command can still take effect.
    """

    command: str
    exit_code: int | None
    output: str
    hung: HungOperation | None = None

    @property
    def is_device_in_use(self) -> bool:
        """True if a demotion was refused because a volume is open."""
        return _DEVICE_IN_USE in self.output


async def run_drbdadm(
    *args: str, resource: str, timeout_s: float, pid_dir: Path | None = None, labels: Sequence[str] = ()
) -> CommandResult:
    """Run `drbdadm ARGS RESOURCE`, and kill it after `timeout_s`.

    Args:
        args: The command, such as "primary", "secondary" or "outdate", and its options.
        resource: The name of the DRBD resource.
        timeout_s: The time limit.
        pid_dir: Where to register the process for the next daemon; see `hbcore.agents.orphans`.
        labels: Stored with that registration.

    Raises:
        DrbdError: drbdadm is not installed, or the name is invalid.
    """
    return await _run("drbdadm", args, resource, timeout_s, pid_dir, labels)


async def run_drbdsetup(command: str, devices: Sequence[str], timeout_s: float) -> None:
    """Run `drbdsetup COMMAND MINOR` for each device, such as "/dev/drbd0", within `timeout_s` each.

    Unlike drbdadm, this works while any of DRBD's configuration files has an error. Failures are not reported.
    """
    with contextlib.suppress(tools.DrbdError):
        for device in devices:
            await _run("drbdsetup", (command,), device.removeprefix("/dev/drbd"), timeout_s, None, ())


async def _run(
    program: str, args: Sequence[str], resource: str, timeout_s: float, pid_dir: Path | None, labels: Sequence[str]
) -> CommandResult:
    argv = tools.build_command(program, *args, resource=resource)
    run = ScriptRun.for_command(argv, tools.build_environment(), None)
    result = await run.execute(int(timeout_s * 1e9), None, pid_dir, labels)
    output = tools.summarize_error(result.output) or result.reason or "-"
    return CommandResult(" ".join((program, *args, resource)), result.exit_code, output, result.hung)
