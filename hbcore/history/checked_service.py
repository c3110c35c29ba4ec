"""Find the systemd unit that a group's health check watches, so that its log can be shown and its files compared.

A group may consist of only an address and a check, while a service such as HAProxy runs on every node. The
configuration then names no unit. The result only selects what to display, and never affects a decision.
"""

from __future__ import annotations

import asyncio
import contextlib
import ipaddress
import os
import re
import socket
import sys
from collections.abc import Iterable, Sequence
from pathlib import Path
from typing import NamedTuple
from urllib.parse import urlsplit

from hbcore.check_url import complete_url
from hbcore.host.process.run import capture_output
from hbcore.model.config import CheckDef, CheckKind, GroupDef
from hbcore.service_profiles import CLIENT_PORTS, LISTENING_UNITS, find_profile

_PROCESS_TOOLS = frozenset(("systemctl", "service", "pgrep", "pidof", "pkill", "killall"))  # they name the service
_MAX_WORDS = 20
_WORD = re.compile(r"[A-Za-z][\w@.-]*", re.ASCII)
_URL = re.compile(r"""https?://[^\s'"]+""")
_UNIT_OF_PROCESS = re.compile(r"/([^/\n]+\.service)\b")  # in /proc/PID/cgroup
_LISTENING_STATES = {"tcp": "0A", "tcp6": "0A", "udp": "07", "udp6": "07"}  # linux/tcp_states.h


class CheckedUnit(NamedTuple):
    """A unit, or "" for none. With `is_guess`, nothing ties it to the check."""

    name: str = ""
    is_guess: bool = False


async def find_checked_unit(check: CheckDef, group: GroupDef, groups: Sequence[GroupDef]) -> CheckedUnit:
    """Return the unit of this host that a check most likely watches.

    The check may name the service. Otherwise, it is the one that listens on the checked port. If none does, it is
    probably the known service that has gone down last.

    Args:
        check: One of the checks of `group`.
        group: The group.
        groups: All groups. On a standby, their units are down without any fault.
    """
    if check.kind is CheckKind.SYSTEMD:
        return CheckedUnit(check.target)
    if unit := await _choose_unit(list_named_services(check)):
        return CheckedUnit(unit)
    host, port = _find_endpoint(check)
    if not port or not _is_local(host):
        return CheckedUnit()
    if (listener := await asyncio.to_thread(_find_listener, host, port)) is not None:
        return CheckedUnit(listener)
    if any(resource.is_service for resource in group.resources):
        return CheckedUnit()  # the check is probably about the group's own service, which does not run here
    managed = {resource.kind.removesuffix(".service") for item in groups for resource in item.resources}
    # A service that runs may have lost the port, for example through an edit of its configuration.
    unit = await _choose_unit(name for name in LISTENING_UNITS if name not in managed)
    return CheckedUnit(unit, is_guess=bool(unit))


def list_named_services(check: CheckDef) -> list[str]:
    """Return the names in a check that may be those of units, whether or not this host has them."""
    if check.kind is CheckKind.SYSTEMD:
        return [check.target]
    words = _WORD.findall(_URL.sub("", check.target)) if check.kind is CheckKind.RUN else []
    if _PROCESS_TOOLS.intersection(words):
        return [word for word in words if word not in _PROCESS_TOOLS][:_MAX_WORDS]
    parts = re.split(r"[^a-z0-9]+", " ".join(words))  # as in check_haproxy.sh
    known = [word for word in (check.name, *words) if find_profile(word) is not None][:_MAX_WORDS]
    return list(dict.fromkeys([*known, *(name for name in LISTENING_UNITS if name in parts)]))


def _find_endpoint(check: CheckDef) -> tuple[str, int]:
    """Return the host and the port to which a check connects. The port is 0 if it is not known."""
    if check.kind is CheckKind.TCP:
        url = f"//localhost:{check.target}" if check.target.isdecimal() else f"//{check.target}"
    elif check.kind in (CheckKind.HTTP, CheckKind.PATRONI):
        url = complete_url(check.target, "localhost")
    else:
        url = "".join(_URL.findall(check.target)[:1])
    if url:
        try:
            parts = urlsplit(url)
            return parts.hostname or "", parts.port or (443 if parts.scheme == "https" else 80)
        except ValueError:
            return "", 0
    programs = _WORD.findall(check.target) if check.kind is CheckKind.RUN else []
    return "localhost", next((CLIENT_PORTS[name] for name in programs if name in CLIENT_PORTS), 0)


def _is_local(host: str) -> bool:
    """True for a name or an address of this host. A connected UDP socket reveals that without sending anything."""
    try:
        address = ipaddress.ip_address(host)
        with socket.socket(socket.AF_INET if address.version == 4 else socket.AF_INET6, socket.SOCK_DGRAM) as probe:
            probe.connect((host, 9))
            return address.is_loopback or ipaddress.ip_address(probe.getsockname()[0]) == address
    except ValueError:
        return host in ("localhost", os.uname().nodename.lower())
    except OSError:
        return False


def _accepts(bound: str, host: str) -> bool:
    """True if a socket gets what is sent to `host`. `bound` is its address as in /proc/net/tcp, in 32-bit words."""
    words = (int(bound[start : start + 8], 16).to_bytes(4, sys.byteorder) for start in range(0, len(bound), 8))
    address = ipaddress.ip_address(b"".join(words))
    try:
        return address.is_unspecified or ipaddress.ip_address(host) in (address, getattr(address, "ipv4_mapped", None))
    except ValueError:  # a name; systemd-resolved has 127.0.0.53 beside a DNS server
        return host != "localhost" or str(address) in ("127.0.0.1", "::1")


def _find_listener(host: str, port: int) -> str | None:
    """Return the unit of a process that listens on a port, "" if it has none, or None if there is no such process."""
    sockets = set()
    for table, state in _LISTENING_STATES.items():
        with contextlib.suppress(OSError), open(f"/proc/net/{table}", encoding="ascii") as rows:
            for fields in map(str.split, rows):
                bound, _, bound_port = fields[1].partition(":")
                if fields[3] == state and bound_port == f"{port:04X}" and _accepts(bound, host):
                    sockets.add(f"socket:[{fields[9]}]")
                elif state == "0A" and fields[3] not in (state, "st"):
                    break  # the kernel lists the listeners first, and a proxy may have a million connections
    if not sockets:
        return None
    for pid in sorted(int(name) for name in os.listdir("/proc") if name.isdigit() and name != "1"):
        with contextlib.suppress(OSError):
            for fd in os.listdir(f"/proc/{pid}/fd"):
                with contextlib.suppress(FileNotFoundError):
                    if os.readlink(f"/proc/{pid}/fd/{fd}") in sockets:
                        units = _UNIT_OF_PROCESS.findall(Path(f"/proc/{pid}/cgroup").read_text("utf-8", "replace"))
                        return str(units[-1]) if units else ""
    return ""


async def _choose_unit(names: Iterable[str]) -> str:
    """Return the unit, among those that are in use on this host, that is down or else has changed its state last."""
    units = [name if name.endswith(".service") else f"{name}.service" for name in names]
    if not units:
        return ""
    properties = "--property=Id,LoadState,ActiveState,UnitFileState,StateChangeTimestampMonotonic"
    output = await capture_output("systemctl", "show", properties, "--", *units) or b""
    candidates = []
    for block in output.decode("utf-8", "replace").split("\n\n"):
        unit = dict(line.partition("=")[::2] for line in block.splitlines())
        state = unit.get("ActiveState")
        if unit.get("LoadState") == "loaded" and (state != "inactive" or unit.get("UnitFileState") == "enabled"):
            candidates.append((state != "active", int(unit.get("StateChangeTimestampMonotonic") or 0), unit["Id"]))
    return max(candidates)[2] if candidates else ""
