"""Add, remove, drain and restore real servers in ldirectord.cf, and add and readdress virtual services.

All other lines are preserved. A drained server's previous weight is saved in a trailing comment, which is visible to
administrators and keeps the file valid for ldirectord(8).

`server` is HOST or HOST:PORT, and `service` is a name from `format_service`. Unless stated otherwise, an empty
`service` selects all services. The functions return the new text, or raise `LvsEditError`.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Mapping, Sequence

from hbcore.config.lvs.ldirectord import parse, parse_endpoint
from hbcore.config.lvs.model import LvsEndpoint, RealServerConfig, VirtualServiceConfig, format_endpoint, format_service
from hbcore.config.syntax.values import ParseFailure

NEW_FILE_HEADER = "checkinterval=2\nchecktimeout=3\n"  # global options; ldirectord's defaults are 10 s and 5 s
_REAL_LINE = re.compile(r"(\s*real6?\s*=\s*\S+\s+(?:gate|masq|ipip))(?:\s+(\d+)(?!\S))?(.*)", re.DOTALL)
_VIRTUAL_HOST = re.compile(r"\[[^]]+\]|\d+(?:\.\d+){3}")
_DRAINED_COMMENT = re.compile(r"[ \t]*# drained, weight was (\d+)")


class LvsEditError(Exception):
    """The change cannot be applied to this file. `code` and `message_args` identify the message."""

    def __init__(self, code: str, **args: object) -> None:
        super().__init__(code)
        self.code, self.message_args = code, args


def drain_server(text: str, server: str, service: str = "") -> str:
    """Set a server's weight to 0, and save its previous weight in a comment."""

    def drain(line: str) -> str:
        head, weight, rest = _split_at_weight(line)
        if weight == "0":
            return line
        line_end = rest[len(rest.rstrip()) :]
        return f"{head} 0{rest.rstrip()}  # drained, weight was {weight or 1}{line_end}"

    return _edit_server_lines(text, server, service, drain)


def restore_server(text: str, server: str, service: str = "") -> str:
    """Restore a drained server to its saved weight, or to 1 if none was saved."""

    def restore(line: str) -> str:
        head, weight, rest = _split_at_weight(line)
        saved_weight = _DRAINED_COMMENT.search(rest)
        if weight != "0":
            return line
        return f"{head} {saved_weight[1] if saved_weight else 1}{_DRAINED_COMMENT.sub('', rest)}"

    return _edit_server_lines(text, server, service, restore)


def remove_server(text: str, server: str, service: str = "") -> str:
    return _edit_server_lines(text, server, service, lambda _: None)


def add_server(text: str, server: str, service: str = "", forward: str = "", weight: int = 0) -> str:
    """Add a server after the last one of a service.

    `forward` and `weight` default to those of the preceding servers. `service` may be omitted if there is only one.
    The text is unchanged if the service has this server, and `forward` and `weight` do not contradict it.
    """
    services = _parse_services(text)
    matches = [item for item in services if service in ("", format_service(item))]
    if len(matches) != 1:
        code = "lvs-service-ambiguous" if matches else "lvs-no-service"
        raise LvsEditError(code, service=service, known=", ".join(map(format_service, services)))
    virtual = matches[0]
    endpoint = _parse_server(server)
    if existing := [item for item in virtual.real_servers if _matches_server(item, virtual, endpoint)]:
        if any(forward in ("", item.forward) and weight in (0, item.weight) for item in existing):
            return text
        raise LvsEditError("lvs-server-exists", server=server, service=format_service(virtual))
    lines = text.split("\n")
    last_line = max((item.line for item in virtual.real_servers), default=virtual.line)
    indent_match = re.match(r"\s*", lines[last_line - 1])
    indent = indent_match[0] if indent_match and virtual.real_servers else "    "
    lines.insert(last_line, indent + _format_new_server(virtual, endpoint, forward, weight))
    return "\n".join(lines)


def _format_new_server(virtual: VirtualServiceConfig, endpoint: LvsEndpoint, forward: str, weight: int) -> str:
    """Return the `real=` option for a new server, taking what is not given from the service and its last servers."""
    option = "real6" if virtual.endpoint and ":" in virtual.endpoint.host else "real"
    port = endpoint.port or (virtual.endpoint.port if virtual.endpoint else 0)
    host = format_endpoint(endpoint.host, port) if port else endpoint.host
    forward = forward or (virtual.real_servers[-1].forward if virtual.real_servers else "gate")
    weight = weight or next((item.weight for item in reversed(virtual.real_servers) if item.weight), 1)
    line = f"{option}={host} {forward}"
    return line if weight == 1 else f"{line} {weight}"


def add_service(text: str, ip: str, servers: Sequence[str]) -> str:
    """Add a virtual service on `ip`, using the port of the first server or else 80.

    The text is unchanged if the service already exists with all of these servers.

    Raises:
        LvsEditError: The service exists without one of the servers, or the file or a server is invalid.
    """
    endpoints = [_parse_server(server) for server in servers]
    service = format_endpoint(ip, endpoints[0].port or 80)
    existing = next(
        (virtual for virtual in (_parse_services(text) if text else ()) if format_service(virtual) == service), None
    )
    if existing is not None and all(
        any(_matches_server(real, existing, server) for real in existing.real_servers) for server in endpoints
    ):
        return text
    if existing is not None:
        raise LvsEditError("lvs-service-exists", service=service)
    section = f"virtual{'6' * (':' in ip)}={service}\n"
    for server in servers:
        section = add_server(section, server)
    return (text.rstrip("\n") + "\n" if text else NEW_FILE_HEADER) + section


def readdress_services(text: str, new_ips: Mapping[str, str]) -> str:
    """Move the virtual services on each key of `new_ips` to its value, which is an address of the same family."""
    lines = text.split("\n")
    for virtual in parse(text)[0].services:
        if virtual.endpoint and (ip := new_ips.get(virtual.endpoint.host)):
            host = f"[{ip}]" if ":" in ip else ip
            lines[virtual.line - 1] = _VIRTUAL_HOST.sub(host, lines[virtual.line - 1], count=1)
    return "\n".join(lines)


def _edit_server_lines(text: str, server: str, service: str, edit_line: Callable[[str], str | None]) -> str:
    """Apply `edit_line` to every line that defines the server. A result of None deletes the line."""
    virtuals = _parse_services(text)
    endpoint = _parse_server(server)
    candidates = [
        (entry, real) for entry in virtuals if service in ("", format_service(entry)) for real in entry.real_servers
    ]
    if service and service not in map(format_service, virtuals):
        raise LvsEditError("lvs-no-service", service=service, known=", ".join(map(format_service, virtuals)))
    line_numbers = {real.line for virtual, real in candidates if _matches_server(real, virtual, endpoint)}
    if not line_numbers:
        known = dict.fromkeys(real.endpoint.host for entry in virtuals for real in entry.real_servers)
        raise LvsEditError("lvs-no-server", server=server, known=", ".join(known) or "-")
    if range_line := next(
        (line for line in line_numbers if sum(real.line == line for _, real in candidates) > 1), None
    ):
        raise LvsEditError("lvs-server-in-range", server=server, line=range_line)
    new_lines = [edit_line(line) if number in line_numbers else line for number, line in enumerate(text.split("\n"), 1)]
    return "\n".join(line for line in new_lines if line is not None)


def _parse_services(text: str) -> tuple[VirtualServiceConfig, ...]:
    """Return the file's services. Raise `LvsEditError` if it has errors, as an invalid line may name the server."""
    director, problems = parse(text)
    if error := next((problem for problem in problems if problem.severity == "error"), None):
        raise LvsEditError("lvs-file-invalid", line=error.location.line)
    return director.services


def _parse_server(server: str) -> LvsEndpoint:
    bare_ipv6 = server.count(":") > 1 and not server.startswith("[")
    endpoint = parse_endpoint(f"[{server}]" if bare_ipv6 else server)
    if isinstance(endpoint, ParseFailure):
        raise LvsEditError(endpoint.code, **dict(endpoint.args))
    return endpoint


def _split_at_weight(line: str) -> tuple[str, str, str]:
    """Split a `real=` line into the text before the weight, the weight ("" if omitted) and the rest."""
    match = _REAL_LINE.fullmatch(line)
    assert match is not None, "the parser found a server there"
    return match[1], match[2] or "", match[3]


def _matches_server(real: RealServerConfig, virtual: VirtualServiceConfig, server: LvsEndpoint) -> bool:
    port = real.endpoint.port or (virtual.endpoint.port if virtual.endpoint else 0)
    return server.host == real.endpoint.host and server.port in (0, port)
