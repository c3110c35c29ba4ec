"""The entry point for hb_standby, hb_takeover, cl_status, ha_propagate, send_arp and hb_gui.

`hbctl system install compat` links these names to a script that calls `main`; `python -m hbcore.cli.compat.main NAME
...` also works. Each command is delegated to hbctl or to its own module, and keeps heartbeat's exit codes.
"""

from __future__ import annotations

import os
import sys
from collections.abc import Callable, Sequence
from pathlib import Path
from typing import TYPE_CHECKING

from hbcore import reopen_closed_streams
from hbcore.messages import format_message, i18n

if TYPE_CHECKING:
    from hbcore.api.schema.status import ClusterStatus

EXIT_OK, EXIT_FAILURE = 0, 1
SCOPES = ("all", "local", "foreign", "failback")
UNTRANSLATED_COMMANDS = ("cl_status", "send_arp")  # their callers expect English output


def main(argv: Sequence[str] | None = None) -> int:
    """Run the command named by `argv[0]`, or else by `argv[1]`, and return its exit code.

    `argv` defaults to `sys.argv`.
    """
    reopen_closed_streams()
    args = list(sys.argv if argv is None else argv)
    name = Path(args.pop(0)).name
    if name not in COMMANDS and args:
        name = args.pop(0)
    if name not in COMMANDS:
        sys.stderr.write(format_message("compat-unknown-program", names=", ".join(COMMANDS)) + "\n")
        return EXIT_FAILURE
    if name not in UNTRANSLATED_COMMANDS:
        i18n.set_language(os.environ)
    return COMMANDS[name](args)


def _run_hb_standby(argv: Sequence[str]) -> int:
    return _move_groups("hb_standby", "standby", argv)


def _run_hb_takeover(argv: Sequence[str]) -> int:
    """Take over groups, first bringing this node out of standby if necessary.

    In heartbeat, standby was not persistent, so callers expect the takeover to work after hb_standby.
    """
    return _move_groups("hb_takeover", "takeover", argv, leave_standby=True)


def _move_groups(tool: str, command: str, argv: Sequence[str], *, leave_standby: bool = False) -> int:
    """Run hb_standby or hb_takeover as `hbctl COMMAND`. Return 0 once the groups have moved, otherwise 1.

    Unlike heartbeat's commands, this waits for the result. With `leave_standby`, this node is first taken out of
    standby if necessary.
    """
    usage = format_message(f"{command}-usage")
    if list(argv) in (["--help"], ["-h"]):
        sys.stdout.write(usage + "\n")
        return EXIT_OK
    if len(argv) > 1 or (argv and argv[0] not in SCOPES):
        code = "compat-too-many-arguments" if len(argv) > 1 else "compat-bad-scope"
        sys.stderr.write(f"{tool}: {format_message(code, value=' '.join(argv)[:64])}\n{usage}\n")
        return EXIT_FAILURE
    from hbcore.cli import hbctl

    def run(*arguments: str) -> int:
        # Heartbeat's commands ask nothing and have no --yes, so a script that calls them has consented to nothing.
        return EXIT_OK if hbctl.main(arguments, tool, is_routine=True) == EXIT_OK else EXIT_FAILURE

    status = _query_status(tool) if leave_standby else None
    if status is not None and any(n.name == status.node and n.state == "standby" for n in status.nodes):
        if all(group.node == status.node for group in status.groups):  # the groups only have to start here
            return run("online")
        # Do not wait for a failback: it would leave nothing to take over. The takeover verifies both commands.
        if run("online", "--no-wait") != EXIT_OK:
            return EXIT_FAILURE
    return run(command, *argv, "--compat")


def _query_status(tool: str) -> ClusterStatus | None:
    """Return the local status, or None if no daemon answers; the hbctl command that follows reports that."""
    from hbcore.admin import local_daemon
    from hbcore.api.errors import ControlError

    try:
        return local_daemon.get_status(tool=tool)
    except ControlError:
        return None


def _run_cl_status(argv: Sequence[str]) -> int:
    from hbcore.cli.compat import cl_status

    return cl_status.main(argv)


def _run_ha_propagate(argv: Sequence[str]) -> int:
    if list(argv) in (["--help"], ["-h"]):
        sys.stdout.write(format_message("propagate-usage") + "\n")
        return EXIT_OK
    from hbcore.cli import hbctl

    return EXIT_OK if hbctl.main(["config", "copy", "--no-all", *argv], "ha_propagate") == EXIT_OK else EXIT_FAILURE


def _run_send_arp(argv: Sequence[str]) -> int:
    from hbcore.cli.compat import send_arp

    return send_arp.main(argv)


def _exec_tui(argv: Sequence[str]) -> int:
    """Replace this process with the hbtui that is installed next to the Python interpreter."""
    sys.stderr.write(format_message("compat-hb-gui") + "\n")
    program = str(Path(sys.executable).with_name("hbtui"))
    os.execv(program, [program, *argv])


COMMANDS: dict[str, Callable[[Sequence[str]], int]] = {
    "hb_standby": _run_hb_standby,
    "hb_takeover": _run_hb_takeover,
    "ha_propagate": _run_ha_propagate,
    "cl_status": _run_cl_status,
    "send_arp": _run_send_arp,
    "hb_gui": _exec_tui,
}


if __name__ == "__main__":
    sys.exit(main())
