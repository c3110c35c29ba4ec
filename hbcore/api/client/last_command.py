"""Remember the last command that this account has sent from this machine, for a plain `hbctl undo`.

Only commands that can be undone are stored. The file decides what an administrator is offered, so it is private, and is
ignored if another account could have written it.
"""

from __future__ import annotations

import contextlib
import os
import pwd
import shlex
import stat
import time
from pathlib import Path

import msgspec

from hbcore.api.client.target import ConnectionTarget
from hbcore.api.server.listener import default_socket_path
from hbcore.paths import get_user_state_dir

MAX_FILE_BYTES = 64 << 10


def get_invoking_user() -> str:
    """Return the user who called sudo, or else the user of this process."""
    sudo_user = os.environ.get("SUDO_USER", "")
    try:
        return sudo_user or pwd.getpwuid(os.getuid()).pw_name
    except KeyError:
        return str(os.getuid())


class LastCommand(msgspec.Struct, frozen=True):
    """A command that can be undone.

    Attributes:
        command: Its command line, with secrets masked.
        undo_id: The ID that undoes it.
        destination: Where it was sent, as returned by `format_destination`.
        cluster: For an `Action`, the name of the cluster.
        by: Its author. Several people may use one account through sudo.
        at: When it was accepted, in Unix seconds.
    """

    command: str
    undo_id: str
    destination: str
    cluster: str = ""
    by: str = msgspec.field(default_factory=get_invoking_user)
    at: float = msgspec.field(default_factory=time.time)


def format_destination(target: ConnectionTarget | None, config_dir: str | None = None) -> str:
    """Return the options with which hbctl reaches a target from any directory; "" for the cluster of this host."""
    target = target or ConnectionTarget()
    options = []
    if target.host:
        options += ["--host", str(target)]
    elif target.socket is not None and target.socket != default_socket_path():
        options += ["--socket", str(target.socket.absolute())]
    if config_dir:
        options += ["--config", config_dir if target.host else str(Path(config_dir).absolute())]
    return shlex.join(options)


def _get_path() -> Path:
    return get_user_state_dir() / f"last-command-{os.uname().nodename}.json"  # machines may share a home directory


def save_last_command(command: LastCommand) -> bool:
    """Replace the stored command. Return False if that is impossible, as in a read-only home directory."""
    try:
        path = _get_path()
        # After `sudo -E`, root must not create files in the caller's home directory.
        if next(parent for parent in path.parents if parent.exists()).stat().st_uid != os.geteuid():
            return False
        path.parent.mkdir(mode=0o700, parents=True, exist_ok=True)
        path.unlink(missing_ok=True)  # even if the disk is full, the previous command is no longer the last
        with os.fdopen(os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL, 0o600), "wb") as file:
            file.write(msgspec.json.encode(command))
    except (OSError, RuntimeError):
        return False
    return True


def forget_last_command() -> None:
    """Drop the stored command, once it is undone or a configuration change begins.

    An undone command would also match a colleague's repetition of it. A change may take effect without returning its
    undo ID, as after Ctrl+C, and the command before it must not be offered in its place.
    """
    with contextlib.suppress(OSError, RuntimeError):
        _get_path().unlink()


def load_last_command() -> LastCommand | None:
    """Return the stored command, or None if there is none that can be trusted."""
    try:
        with os.fdopen(os.open(_get_path(), os.O_RDONLY | os.O_NOFOLLOW | os.O_NONBLOCK), "rb") as file:
            info = os.fstat(file.fileno())
            if info.st_uid != os.geteuid() or info.st_mode & (stat.S_IWGRP | stat.S_IWOTH):
                return None
            return msgspec.json.decode(file.read(MAX_FILE_BYTES), type=LastCommand)
    except (OSError, RuntimeError, ValueError, msgspec.DecodeError):
        return None
