"""The old commands: hb_standby, hb_takeover, cl_status, ha_propagate, send_arp and hb_gui, as `hbctl install-compat`
links them.

Owns the way from the name we are called by to what does it today. Invariant: nothing is done here; each old command is
a line of hbctl or a module of its own, and heartbeat's exit codes are kept. `python -m hbcore.cli.compat.main NAME ...`
too.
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
    from hbcore.api.schema import ClusterStatus

DONE, FAILED = 0, 1
SCOPES = ("all", "local", "foreign", "failback")
FOR_SCRIPTS = ("cl_status", "send_arp")  # which know their English sentences


def main(argv: Sequence[str] | None = None) -> int:
    """`argv` with the name first, as in sys.argv; None takes that."""
    reopen_closed_streams()
    words = list(sys.argv if argv is None else argv)
    name = Path(words.pop(0)).name
    if name not in NAMES and words:
        name = words.pop(0)
    if name not in NAMES:
        sys.stderr.write(format_message("old-which", names=", ".join(NAMES)) + "\n")
        return FAILED
    if name not in FOR_SCRIPTS:
        i18n.set_language(os.environ)
    return NAMES[name](words)


def _standby(words: Sequence[str]) -> int:
    return _moved("hb_standby", "standby", words)


def _takeover(words: Sequence[str]) -> int:
    """Also on a node in standby: heartbeat remembered none, and who calls this here wants it to serve."""
    return _moved("hb_takeover", "takeover", words, serve=True)


def _moved(name: str, command: str, words: Sequence[str], *, serve: bool = False) -> int:
    """Return 0 once the groups have moved, otherwise 1. Unlike heartbeat's commands, this waits for the result."""
    usage = format_message(f"{command}-usage")
    if list(words) in (["--help"], ["-h"]):
        sys.stdout.write(usage + "\n")
        return DONE
    if len(words) > 1 or (words and words[0] not in SCOPES):
        code = "old-many" if len(words) > 1 else "old-scope"
        sys.stderr.write(f"{name}: {format_message(code, given=' '.join(words)[:64])}\n{usage}\n")
        return FAILED
    from hbcore.cli import hbctl

    status = _asked(name) if serve else None
    if status is not None and any(n.name == status.node and n.state == "standby" for n in status.nodes):
        if all(group.node == status.node for group in status.groups):  # the groups only have to start here
            return DONE if hbctl.main(["online", "--yes"], name) == DONE else FAILED
        # Do not wait for a failback: it would leave nothing to take over. The takeover verifies both commands.
        if hbctl.main(["online", "--yes", "--no-wait"], name) != DONE:
            return FAILED
    return DONE if hbctl.main([command, *words, "--yes"], name) == DONE else FAILED


def _asked(name: str) -> ClusterStatus | None:
    """None where no daemon answers, which is told with the order itself."""
    from hbcore.admin import local_daemon
    from hbcore.api.client.public import ControlError

    try:
        return local_daemon.get_status(tool=name)
    except ControlError:
        return None


def _status(words: Sequence[str]) -> int:
    from hbcore.cli.compat import cl_status

    return cl_status.main(words)


def _propagate(words: Sequence[str]) -> int:
    from hbcore.cli.configure import config_copy

    return config_copy.main(words)


def _send_arp(words: Sequence[str]) -> int:
    from hbcore.cli.compat import send_arp

    return send_arp.main(words)


def _window(words: Sequence[str]) -> int:
    """hbtui, which lies beside this Python."""
    sys.stderr.write(format_message("old-window") + "\n")
    program = str(Path(sys.executable).with_name("hbtui"))
    os.execv(program, [program, *words])


NAMES: dict[str, Callable[[Sequence[str]], int]] = {
    "hb_standby": _standby,
    "hb_takeover": _takeover,
    "ha_propagate": _propagate,
    "cl_status": _status,
    "send_arp": _send_arp,
    "hb_gui": _window,
}


if __name__ == "__main__":
    sys.exit(main())
