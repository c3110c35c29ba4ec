"""Parse the connection targets of `hbtui TARGET`, `hbctl --socket` and `hbctl --host`.

The parts of a parsed target are limited in length, and ssh cannot mistake them for options.
"""

from __future__ import annotations

import os
import re
from pathlib import Path

from msgspec import Struct

from hbcore.api.errors import ControlError
from hbcore.api.server.listener import check_socket_path, default_socket_path

# A host name or address: RFC 1123 characters, "_" (common in practice), and ":" and "%zone" for IPv6. No leading "-".
_HOST_PATTERN = re.compile(r"[A-Za-z0-9_:][A-Za-z0-9_.:%-]{0,253}\Z")
_USER_PATTERN = re.compile(r"[A-Za-z0-9_][A-Za-z0-9_.@\\-]{0,63}\Z")
SUDO_PREFIX = "sudo+"  # no user or host name contains a "+"


class ConnectionTarget(Struct, frozen=True):
    """A local socket or an SSH host. With neither of them, it is an hbctl process on this host.

    If `user` or `port` is None, ssh_config determines it. With `sudo`, hbctl runs there as root and relays the calls.

    With `address`, the connection goes there instead, but with the ssh_config settings of `host`. Its host key is
    looked up under the names in `known_as`, and under the address if known_hosts has none of them.
    """

    socket: Path | None = None
    host: str = ""
    user: str | None = None
    port: int | None = None
    sudo: bool = False
    address: str = ""
    known_as: tuple[str, ...] = ()

    @property
    def is_local(self) -> bool:
        return not self.host

    def __str__(self) -> str:
        if self.socket is not None:
            return os.path.join(".", self.socket)  # without a slash, it would name a host
        host = self.address or self.host or "localhost"
        host = f"[{host}]" if ":" in host else host
        return (f"{self.user}@" if self.user else "") + host + (f":{self.port}" if self.port else "")


def parse_target(text: str | None) -> ConnectionTarget:
    """Parse a socket path or [USER@]HOST[:PORT]. None or "" selects the local daemon.

    The text is a path if it contains a "/". Another user's socket in the working directory must not pass for a host.

    Raises:
        ControlError: With the code "bad-target" or "control-path-long".
    """
    if text and "/" not in text:
        return parse_host(text)
    return parse_socket(text)


def parse_socket(text: str | None) -> ConnectionTarget:
    """Parse a socket path. None or "" selects the local daemon. Raises ControlError if the path is too long."""
    path = Path(text) if text else default_socket_path()
    check_socket_path(path)
    return ConnectionTarget(socket=path)


def parse_host(text: str) -> ConnectionTarget:
    """Parse [sudo+][USER@]HOST[:PORT]. HOST may be in brackets, which an IPv6 address with a port requires.

    Raises:
        ControlError: With the code "bad-target".
    """
    user, at_sign, rest = text.removeprefix(SUDO_PREFIX).rpartition("@")
    port = ""
    if rest.startswith("["):
        host, bracket, suffix = rest[1:].partition("]")
        port = suffix.removeprefix(":")
        valid = bool(bracket) and (suffix == "" or suffix.startswith(":")) and suffix != ":"
    elif rest.count(":") == 1:
        host, _, port = rest.partition(":")
        valid = port != ""
    else:
        host = rest
        valid = True
    if at_sign:
        valid = valid and _USER_PATTERN.match(user) is not None
    if port:
        valid = valid and port.isascii() and port.isdigit() and len(port) <= 5 and 0 < int(port) < 65536
    if not valid or _HOST_PATTERN.match(host) is None:
        raise ControlError("bad-target", target=text[:80])
    sudo = text.startswith(SUDO_PREFIX)
    return ConnectionTarget(host=host, user=user or None, port=int(port) if port else None, sudo=sudo)
