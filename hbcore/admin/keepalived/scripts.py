"""Read the commands in keepalived.conf, and decide which user runs each.

Checks, notify scripts and MISC_CHECKs all pass through `ScriptReader`, so that none gains privileges unreported.
"""

from __future__ import annotations

import pwd
import re
from collections.abc import Sequence
from enum import Enum, auto

from msgspec import Struct

from hbcore.admin.check.commands import find_writable_path
from hbcore.admin.keepalived.syntax import Directive, ImportReport, merge_global_defs, split_quoted, split_words
from hbcore.model.config import SourceLocation

DEFAULT_SCRIPT_USER = "keepalived_script"
_SHELL_SYNTAX = re.compile(r"[|&;]{1,2}|[0-9&]?[<>].*|`.*|\$\(.*")
# keepalived passes a command that it cannot execute to /bin/sh. This one works only where that is bash.
_PORT_CHECK = re.compile(r"[<>] ?/dev/tcp/[\w.:-]+/\w+")


class NodeAccess(Enum):
    """How the importer can examine a node's accounts and scripts."""

    LOCAL = auto()  # this machine is the node
    REMOTE = auto()  # the node examined them when it sent its files
    NONE = auto()  # there is only a copy of the node's file, so this machine stands in for the node


class ScriptHost(Struct, frozen=True):
    """The node on which the scripts run. `has_default_user` is whether it has the account DEFAULT_SCRIPT_USER."""

    node: str
    access: NodeAccess
    has_default_user: bool


class Script(Struct, frozen=True):
    """A command. `argv` is empty if it is invalid, and `user` is "" for root."""

    argv: tuple[str, ...]
    user: str


class ScriptReader:
    """A reader of one node's commands, which applies `script_user` and `enable_script_security`."""

    def __init__(self, root: Directive, host: ScriptHost, report: ImportReport) -> None:
        self._host = host
        self._report = report
        settings = merge_global_defs(root)
        self._security = report.find(settings, "enable_script_security")
        self._script_user = report.find(settings, "script_user", max_args=2)

    def read_check(self, block: Directive, command: Directive) -> Script:
        """Read the `command` of a vrrp_script or MISC_CHECK block, and the block's `user`."""
        user = self._report.find(block, "user", max_args=2)
        return self._read(command, user.args if user else (), (user or command).location)

    def read_notify(self, directive: Directive) -> Script:
        """Read a directive of the form `KEYWORD COMMAND [USER [GROUP]]`."""
        script = self._read(directive, directive.args[1:], directive.location)
        if script.user and directive.args[1:] and not is_local_user(script.user):
            self._report.warning(directive.location, "import-notify-user", user=script.user)
        return script

    def _read(self, command: Directive, account: Sequence[str], account_location: SourceLocation) -> Script:
        script = Script(self._read_command(command), self._resolve_user(account, account_location))
        if self._security is not None and script.argv and not script.user:
            self._report.warning(self._security.location, "import-script-security")
            if self._host.access is not NodeAccess.REMOTE and (path := find_writable_path(script.argv)):
                self._report.error(command.location, "import-script-unsafe", path=path)
        return script

    def _read_command(self, directive: Directive) -> tuple[str, ...]:
        argv = split_words(directive.args[0]) if directive.args else None
        if not argv or not argv[0] or not all(word.isprintable() for word in argv):
            self._report.error(directive.location, "import-bad-command", keyword=directive.keyword)
            return ()
        if _PORT_CHECK.fullmatch(command := " ".join(argv)):
            return ("/bin/bash", "-c", command)
        if any(_SHELL_SYNTAX.fullmatch(word) for word in split_quoted(directive.args[0]) or ()):
            self._report.error(directive.location, "import-shell-syntax")
            return ()
        return tuple(argv)

    def _resolve_user(self, account: Sequence[str], location: SourceLocation) -> str:
        """Return the user that runs a script, or "" for root. `account` is the user and group given for the script."""
        if not account and self._script_user is not None:
            account = self._script_user.args
            location = self._script_user.location
        if not account or not account[0]:
            return self._resolve_default_user(location)
        if len(account) > 1 and account[1] != account[0]:
            self._report.warning(location, "import-script-group", user=account[0], group=account[1])
        return "" if account[0] == "root" else account[0]

    def _resolve_default_user(self, location: SourceLocation) -> str:
        """Without the default account, keepalived runs a script as root, or with script security not at all."""
        host = self._host
        if host.has_default_user:
            return DEFAULT_SCRIPT_USER
        if self._security is None:
            if host.access is NodeAccess.NONE:
                self._report.warning(location, "import-script-root", node=host.node)
            return ""
        if host.access is NodeAccess.NONE:
            self._report.warning(location, "import-script-user-assumed", node=host.node)
        else:
            self._report.error(location, "import-script-user-missing", node=host.node)
        return DEFAULT_SCRIPT_USER


def is_local_user(name: str) -> bool:
    """True if this machine has an account of that name."""
    try:
        pwd.getpwnam(name)
    except (KeyError, ValueError):
        return False
    return True
