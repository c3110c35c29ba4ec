"""Run a program on the terminal while the TUI is suspended."""

from __future__ import annotations

import contextlib
import os
import pwd
import signal
import subprocess
import sys
import termios
from collections.abc import Iterator, Mapping, Sequence
from typing import Any

from hbcore.api.client.public import ControlError
from hbcore.messages import format_message
from hbtui.terminal.job_control import leave_keys_to_child


def find_sudo_user() -> pwd.struct_passwd | None:
    """Return the user who has started this process through sudo, or None.

    Raises:
        ControlError: That user has no account.
    """
    uid = os.environ.get("SUDO_UID", "")
    try:
        return pwd.getpwuid(int(uid)) if os.geteuid() == 0 and uid.isdecimal() and int(uid) else None
    except KeyError:
        raise ControlError("tui-command-no-account", uid=uid) from None


def run_in_foreground(argv: Sequence[str], variables: Mapping[str, str]) -> int:
    """Run a program with further environment variables, and return its exit status, or the negated number of a signal.

    Under sudo, it runs as the user who has called sudo. A rule that permits only hbtui must not give away a root
    shell, or root's SSH keys.

    Raises:
        OSError: The program could not be started.
        ControlError: As for `find_sudo_user`.
    """
    environment = {**os.environ, **variables}
    identity: dict[str, Any] = {}
    if (user := find_sudo_user()) is not None:
        environment |= {"HOME": user.pw_dir, "USER": user.pw_name, "LOGNAME": user.pw_name}
        groups = os.getgrouplist(user.pw_name, user.pw_gid)
        identity = {"user": user.pw_uid, "group": user.pw_gid, "extra_groups": groups}
    with leave_keys_to_child(), _restore_terminal():
        return subprocess.run(argv, env=environment, check=False, **identity).returncode


@contextlib.contextmanager
def _restore_terminal() -> Iterator[None]:
    """Take the terminal back afterwards. A program that is killed leaves it raw, or to a process group that is gone."""
    try:
        attributes = termios.tcgetattr(0)
    except termios.error:
        attributes = None
    try:
        yield
    finally:
        handler = signal.signal(signal.SIGTTOU, signal.SIG_IGN)  # tcsetpgrp(3)
        with contextlib.suppress(OSError, termios.error):  # the terminal is gone
            if attributes is not None:
                termios.tcsetattr(0, termios.TCSAFLUSH, attributes)
                os.tcsetpgrp(0, os.getpgrp())
        signal.signal(signal.SIGTTOU, handler)


def announce(text: str) -> None:
    """Print a line to the terminal. Textual has replaced `sys.stdout`."""
    with contextlib.suppress(OSError):
        print(f"\n{text}", file=sys.__stdout__, flush=True)


def wait_for_enter(status: int) -> None:
    """Keep a program's output on the screen until the user presses Enter or Ctrl+C."""
    announce(format_message("tui-command-failed" if status else "tui-command-ended", status=status))
    on_interrupt = signal.signal(signal.SIGINT, signal.default_int_handler)
    try:
        with contextlib.suppress(OSError, KeyboardInterrupt):
            os.read(0, 4096)
    finally:
        signal.signal(signal.SIGINT, on_interrupt)
