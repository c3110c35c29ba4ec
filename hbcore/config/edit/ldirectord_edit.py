"""One real server more, less or drained in an ldirectord.cf.

Invariant: every other line stays as it is. A drained server keeps its weight in a comment behind its line, so that who
reads the file sees it, and ldirectord(8) understands it, too.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Sequence

from hbcore.config.lvs.ldirectord import parse, place_of
from hbcore.config.lvs.model import Place, Real, Virtual, called, placed
from hbcore.config.syntax.values import Fault

NEW = "checkinterval=2\nchecktimeout=3\n"  # for the whole file; ldirectord's own are 10 and 5 s
_REAL = re.compile(r"(\s*real6?\s*=\s*\S+\s+(?:gate|masq|ipip))(?:\s+(\d+)(?!\S))?(.*)", re.DOTALL)
_DRAINED = re.compile(r"[ \t]*# drained, weight (\d+) before")


class Unfit(Exception):
    """The change means nothing in this file: a code for `words`, and its arguments."""

    def __init__(self, code: str, **args: object) -> None:
        super().__init__(code)
        self.code, self.args_of = code, args


def drained(text: str, server: str, service: str = "") -> str:
    """`server`: HOST or HOST:PORT, in each service, or in this one. Raises Unfit, as all here."""

    def drain(line: str) -> str:
        head, weight, rest = _parts(line)
        if weight == "0":
            return line
        end = rest[len(rest.rstrip()) :]
        return f"{head} 0{rest.rstrip()}  # drained, weight {weight or 1} before{end}"

    return _each(text, server, service, drain)


def restored(text: str, server: str, service: str = "") -> str:
    """With the weight that it had."""

    def restore(line: str) -> str:
        head, weight, rest = _parts(line)
        before = _DRAINED.search(rest)
        if weight != "0":
            return line
        return f"{head} {before[1] if before else 1}{_DRAINED.sub('', rest)}"

    return _each(text, server, service, restore)


def removed(text: str, server: str, service: str = "") -> str:
    return _each(text, server, service, lambda _: None)


def added(text: str, server: str, service: str = "", forward: str = "", weight: int = 0) -> str:
    """Behind the service's last server, in its manner. `service` may be left out where there is one alone."""
    every = _read(text)
    virtuals = [one for one in every if service in ("", called(one))]
    if len(virtuals) != 1:
        code = "lvs-which-service" if virtuals else "lvs-no-service"
        raise Unfit(code, service=service, known=", ".join(map(called, every)))
    (virtual,), where = virtuals, _place(server)
    if any(_is(one, virtual, where) for one in virtual.reals):
        raise Unfit("lvs-server-there", server=server, service=called(virtual))
    lines = text.split("\n")
    last = max((one.line for one in virtual.reals), default=virtual.line)
    indent = re.match(r"\s*", lines[last - 1])
    before = indent[0] if indent and virtual.reals else "    "
    port = where.port or (virtual.place.port if virtual.place else 0)
    how = forward or (virtual.reals[-1].forward if virtual.reals else "gate")
    weight = weight or next((one.weight for one in reversed(virtual.reals) if one.weight), 1)
    word = "real6" if virtual.place and ":" in virtual.place.host else "real"
    host = placed(where.host, port) if port else where.host
    lines.insert(last, f"{before}{word}={host} {how}{f' {weight}' if weight != 1 else ''}")
    return "\n".join(lines)


def balanced(text: str, ip: str, servers: Sequence[str]) -> str:
    """One more service, on this address, at the port of the first server, else 80. Raises Unfit."""
    wanted = [_place(server) for server in servers]
    service = placed(ip, wanted[0].port or 80)
    there = next((one for one in (_read(text) if text else ()) if called(one) == service), None)
    if there is not None and all(any(_is(real, there, server) for real in there.reals) for server in wanted):
        return text  # of a group that was deleted
    if there is not None:
        raise Unfit("lvs-service-there", service=service)
    new = f"virtual{'6' * (':' in ip)}={service}\n"
    for server in servers:
        new = added(new, server)
    return (text.rstrip("\n") + "\n" if text else NEW) + new


def _each(text: str, server: str, service: str, change: Callable[[str], str | None]) -> str:
    """Every line that names the server. `change` gives None for a line that goes."""
    virtuals, where = _read(text), _place(server)
    found = [(one, real) for one in virtuals if service in ("", called(one)) for real in one.reals]
    if not found and service:
        raise Unfit("lvs-no-service", service=service, known=", ".join(map(called, virtuals)))
    named = {real.line for virtual, real in found if _is(real, virtual, where)}
    if not named:
        known = dict.fromkeys(real.place.host for one in virtuals for real in one.reals)
        raise Unfit("lvs-no-server", server=server, known=", ".join(known))
    if shared := next((line for line in named if sum(real.line == line for _, real in found) > 1), None):
        raise Unfit("lvs-server-of-many", server=server, line=shared)
    changed = [change(line) if at in named else line for at, line in enumerate(text.split("\n"), 1)]
    return "\n".join(line for line in changed if line is not None)


def _read(text: str) -> tuple[Virtual, ...]:
    """A file with errors is not edited: a server may be named in lines that cannot be read."""
    director, problems = parse(text)
    if wrong := next((one for one in problems if one.severity == "error"), None):
        raise Unfit("lvs-file-wrong", line=wrong.location.line)
    return director.virtuals


def _place(server: str) -> Place:
    bare = server.count(":") > 1 and not server.startswith("[")
    found = place_of(f"[{server}]" if bare else server)
    if isinstance(found, Fault):
        raise Unfit(found.code, **dict(found.args))
    return found


def _parts(line: str) -> tuple[str, str, str]:
    """What comes before the weight, the weight, "" where there is none, and the rest."""
    found = _REAL.fullmatch(line)
    assert found is not None, "the parser found a server there"
    return found[1], found[2] or "", found[3]


def _is(real: Real, virtual: Virtual, server: Place) -> bool:
    port = real.place.port or (virtual.place.port if virtual.place else 0)
    return server.host == real.place.host and server.port in (0, port)
