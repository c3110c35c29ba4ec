"""ldirectord.cf: the language of ldirectord(8) 4.12, from lines to a Director.

Owns which words there are, where each may stand, and what it takes. Two levels: words for the whole file, and below
each `virtual=` those of that service. Which level a word belongs to is told by the word, and where both know it, by the
indent. ldirectord itself insists on four blanks, and an empty line ends its service.
Invariant: one useful problem a faulty line; no text makes anything here raise. Names of machines are not looked up.
Must not know how a server is checked, nor sentences.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable
from ipaddress import IPv4Address, IPv4Network, IPv6Address
from typing import Any

import regex
from msgspec import Struct, field
from msgspec.structs import fields, replace

from hbcore.config.lvs.model import Director, Forward, Place, Real, Virtual
from hbcore.config.syntax import values
from hbcore.config.syntax.lines import Findings, Line, lines, nearest
from hbcore.config.syntax.values import Fault, fault
from hbcore.model.config import Problem

MAX_RANGE = 1024  # real servers that one line may name
MAX_MARK = 2**32 - 1
CHECKS = ("negotiate", "connect", "ping", "external", "external-perl", "on", "off")
STRANGE = {"oracle": "lvs-strange-oracle", "radius": "lvs-strange-radius"}  # only another program can ask these
NEEDS = {"dns": ("request",), "http_proxy": ("request",), "mysql": ("login", "request"), "pgsql": ("login", "request")}
EXAMPLES = {"dns": "www.example.com", "http_proxy": "http://www.example.com/"}  # of a request
BRIEF = ("connect", "ping", "external", "external-perl")  # `checktimeout` is meant for these


def _number(low: int, high: int = 999_999_999) -> Callable[[str], object]:
    return lambda word: values.whole(word, low, high)


def _one_of(*allowed: str) -> Callable[[str], object]:
    return lambda word: word if word in allowed else fault("not-one-of", word=word, allowed=", ".join(allowed))


def _text(word: str) -> str:
    return word


def _host(word: str) -> str | Fault:
    if re.fullmatch(r"[0-9.]+", word):
        return values.ipv4(word)
    if re.fullmatch(r"[A-Za-z0-9_]([A-Za-z0-9_.-]{0,252}[A-Za-z0-9_.])?", word):
        return word
    return fault("lvs-host", word=word)


def place_of(word: str) -> Place | Fault:
    """HOST, HOST:PORT, [IPV6] or [IPV6]:PORT."""
    if word.startswith("["):
        text, _, rest = word[1:].partition("]")
        host: str | Fault = (
            str(IPv6Address(text)) if values.is_ipv6(text) and "%" not in text else fault("ipv6-bad", word=text)
        )
        colon, port = rest[:1], rest[1:]
        if rest and colon != ":":
            return fault("lvs-host", word=word)
    elif word.count(":") > 1:
        return fault("lvs-brackets", word=word)
    else:
        name, colon, port = word.partition(":")
        host = _host(name)
    if isinstance(host, Fault) or not colon:
        return host if isinstance(host, Fault) else Place(host)
    found = values.port_number(port) or (
        values.whole(port, 0, 65535) if port[:1].isdigit() else fault("lvs-port", word=port)
    )
    return found if isinstance(found, Fault) else Place(host, found)


def _checktype(word: str) -> object:
    """A number N stands for N checks that only connect, and then one that speaks the protocol."""
    return values.whole(word, 1, 1000) if word.isdigit() else _one_of(*CHECKS, "a number")(word)


def _pattern(word: str) -> str | Fault:
    """ldirectord's are Perl's."""
    try:
        regex.compile(word.encode("utf-8", "surrogateescape"))
    except (regex.error, OverflowError, RecursionError) as error:
        return fault("lvs-pattern", word=word, why=str(error))
    return word


def netmask(word: str) -> int | Fault:
    """The number of bits: of IPv4 it is written as an address, of IPv6 as a number."""
    if word.isdigit():
        return values.whole(word, 1, 128)
    try:
        return IPv4Network(f"0.0.0.0/{word}").prefixlen
    except ValueError:
        return fault("lvs-netmask", word=word)


def _command(word: str) -> str | Fault:
    try:
        shlex.split(word)
    except ValueError:
        return fault("lvs-quotes")
    return word


_COUNT, _SWITCH = _number(1), values.switch
WHOLE_FILE: dict[str, Callable[[str], object]] = {
    "maintenancedir": values.directory,
}  # fmt: skip
SERVICE: dict[str, Callable[[str], object]] = {
    "checktype": _checktype, "service": _one_of(*values.PORT_BY_SERVICE, "simpletcp", "none"), "checkcommand": _command,
    "checkport": _number(1, 65535), "request": _text, "receive": _pattern,
    "httpmethod": lambda word: _one_of("GET", "HEAD")(word.upper()),
    "virtualhost": _text, "login": _text, "passwd": _text, "database": _text, "scheduler": _text,
    "persistent": _number(0), "netmask": netmask, "schedflags": _text, "protocol": _one_of("tcp", "udp", "fwm"),
    "ops": _SWITCH, "servicename": _text,
}  # fmt: skip
BOTH: dict[str, Callable[[str], object]] = {
    "checktimeout": _COUNT, "negotiatetimeout": _COUNT, "checkinterval": _COUNT, "checkcount": _COUNT,
    "failurecount": _COUNT, "successcount": _COUNT, "fallbackcommand": _command, "quiescent": _SWITCH,
}  # fmt: skip
SERVERS = ("real", "real6")
FALLBACKS = ("fallback", "fallback6")
HEADS = ("virtual", "virtual6")
# Without effect here, with the code that says why.
IDLE = {
    "fork": "lvs-idle-fork", "supervised": "lvs-idle-supervised", "load": "lvs-idle-load",
    "logfile": "lvs-idle-logfile", "execute": "lvs-idle-execute", "autoreload": "lvs-idle-autoreload",
    "callback": "lvs-idle-callback", "readdquiescent": "lvs-idle-readd", "cleanstop": "lvs-idle-cleanstop",
    "secret": "lvs-idle-secret", "monitorfile": "lvs-idle-monitorfile",
    "emailalert": "lvs-idle-mail", "emailalertfrom": "lvs-idle-mail", "emailalertfreq": "lvs-idle-mail",
    "emailalertstatus": "lvs-idle-mail", "smtp": "lvs-idle-mail", "comment": "lvs-idle-mail",
}  # fmt: skip
MEANT = {"timeout": "checktimeout", "connecttimeout": "checktimeout", "interval": "checkinterval", "sorry": "fallback"}
ONLY_SERVICE = frozenset((*SERVICE, *SERVERS))
KNOWN = frozenset((*WHOLE_FILE, *SERVICE, *BOTH, *SERVERS, *FALLBACKS, *HEADS, *IDLE))
_SET = re.compile(r"([A-Za-z0-9_-]+)[ \t]*(?:=[ \t]*(.*))?")
_PART = re.compile(r'"[^"]*"|[^\s,"]+')


class Level(Struct):
    """What was said for the whole file, or for one service. `first`: word -> the line that has it."""

    line: int = 0
    indent: int = -1
    said: dict[str, Any] = field(default_factory=dict)
    first: dict[str, int] = field(default_factory=dict)
    reals: list[Real] = field(default_factory=list)
    lost: bool = False  # its `virtual=` was faulty: what follows is read, and leads to nothing


def parse(text: str, file: str = "ldirectord.cf") -> tuple[Director, tuple[Problem, ...]]:
    """The typed file and all problems in it, sorted by line; what is faulty is left out of the result."""
    reader = _Reader(Findings(file))
    for line in lines(text, reader.found, quoted=True):
        if line.body:
            reader.read(line)
        elif line.faulty and line.raw.lstrip().startswith(HEADS):
            reader.lose(line)
    return reader.result(), reader.found.close()


class _Reader:
    """Applies one line after the other."""

    def __init__(self, found: Findings) -> None:
        self.found = found
        self.whole = Level()
        self.services: list[Level] = []

    def read(self, line: Line) -> None:
        match = _SET.fullmatch(line.body)
        word = match[1] if match else line.words[0]
        if match is None or word not in KNOWN:
            near = MEANT.get(word) or nearest(word, KNOWN) or ""
            self.found.error(line.number, "lvs-unknown-near" if near else "lvs-unknown", word=word, near=near)
            if near in HEADS:
                self.lose(line)
            return
        if word in IDLE:
            self.found.note(line.number, IDLE[word])
            return
        value = (match[2] or "").strip()
        if len(value) > 1 and value[0] == value[-1] == '"' and value.count('"') == 2:
            value = value[1:-1]
        elif not value:
            self.found.error(line.number, "no-value", option=word, example=f"{word}=VALUE")
            return
        if word in HEADS:
            self._head(line, value, six=word.endswith("6"))
        elif (level := self._level(line, word)) is not None:
            self._apply(line, word, value, level)

    def lose(self, line: Line) -> None:
        """The words below a faulty `virtual=` are still read, and lead to nothing."""
        self.services.append(Level(line.number, _indent(line), lost=True))

    def _level(self, line: Line, word: str) -> Level | None:
        """Where the word counts; None after it was told that it stands in the wrong place."""
        service = self.services[-1] if self.services else None
        inside = service is not None and _indent(line) > service.indent
        if word in ONLY_SERVICE:
            if service is None:
                self.found.error(line.number, "lvs-above", word=word)
            return service
        if word in WHOLE_FILE and inside:
            self.found.error(line.number, "lvs-inside", word=word)
            return None
        return service if inside else self.whole

    def _head(self, line: Line, value: str, *, six: bool) -> None:
        service = Level(line.number, _indent(line))
        self.services.append(service)
        place = _mark(value) if value.isdigit() else _of_kind(place_of(value), six)
        if isinstance(place, Place) and not place.port and not value.endswith(":0"):
            place = fault("lvs-no-port", word=value)
        service.lost = isinstance(place, Fault)
        if isinstance(place, Fault):
            self._tell(line, "virtual", place)
        else:
            service.said["place" if isinstance(place, Place) else "mark"] = place

    def _apply(self, line: Line, word: str, value: str, level: Level) -> None:
        if word in SERVERS:
            self._reals(line, value, level, six=word.endswith("6"))
            return
        if word in FALLBACKS:
            servers = _servers(value, line.number, fallback=True, six=word.endswith("6"))
            read: object = servers if isinstance(servers, Fault) else servers[0]
            word = "fallback" if level is not self.whole else word
        else:
            read = (SERVICE | BOTH | WHOLE_FILE)[word](value)
        if isinstance(read, Fault):
            self._tell(line, word, read)
            return
        if word in level.first:
            self.found.warning(line.number, "repeated", option=word, other=level.first[word])
        level.first[word] = line.number
        level.said[word] = read

    def _reals(self, line: Line, value: str, level: Level, *, six: bool) -> None:
        servers = _servers(value, line.number, six=six)
        if isinstance(servers, Fault):
            self._tell(line, "real", servers)
            return
        there = {real.place: real.line for real in level.reals}
        if twin := next((real.place for real in servers if real.place in there), None):
            self.found.warning(line.number, "lvs-real-twice", host=twin.host, other=there[twin])
        level.reals += (real for real in servers if real.place not in there)

    def _tell(self, line: Line, option: str, wrong: Fault) -> None:
        args = dict(wrong.args)
        if "at" in args:  # a foreign character behind a good number
            number = args.pop("write")
            args |= {"column": str(line.raw.find("=") + 2 + int(args.pop("at"))), "line": f"{option}={number}"}
        self.found.error(line.number, wrong.code, option=option, **args)

    def result(self) -> Director:
        if not self.services and not self.found.failed:
            self.found.error(0, "lvs-nothing")
        virtuals: dict[tuple[str, Place | None, int], Virtual] = {}
        for level in self.services:
            if level.lost:
                continue
            virtual = self._virtual(level)
            key = (virtual.protocol, virtual.place, virtual.mark)
            if key in virtuals:
                self.found.error(level.line, "lvs-virtual-twice", other=virtuals[key].line)
            else:
                virtuals[key] = virtual
        said = {name: value for name, value in self.whole.said.items() if name in WHOLE_FILE}
        return replace(Director(tuple(virtuals.values())), **said)

    def _virtual(self, level: Level) -> Virtual:
        """What the service says, then what the whole file says, then what follows from its port."""
        place: Place | None = level.said.get("place")
        port = place.port if place else 0
        six = place is not None and ":" in place.host
        whole = {name: value for name, value in self.whole.said.items() if name not in (*WHOLE_FILE, *FALLBACKS)}
        fallback = self.whole.said.get("fallback6" if six else "fallback")
        said = {"fallback": fallback, **whole, **level.said}
        service = said.setdefault("service", values.SERVICE_BY_PORT.get(level.said.get("checkport", port), "none"))
        said.setdefault("protocol", "fwm" if place is None else "udp" if port == 53 else "tcp")
        if isinstance(kind := said.get("checktype"), int):
            said |= {"checktype": "negotiate", "connects": kind}
        known_port = bool(port or "checkport" in level.said or service in values.PORT_BY_SERVICE)
        known_port = known_port or (bool(level.reals) and all(real.place.port for real in level.reals))
        if service == "none" and "service" not in level.said and kind in (None, "negotiate"):
            # ldirectord takes such a server for healthy without a look
            said["checktype"] = "connect" if known_port else "ping"
            self.found.warning(level.line, "lvs-only-connect" if known_port else "lvs-only-ping")
        elif kind == "connect" and not known_port:
            said["checktype"] = "ping"
            self.found.warning(level.line, "lvs-only-ping")
        if place and not port and not said.get("persistent"):
            self.found.error(level.line, "lvs-all-ports")
        for real in level.reals:
            if port and real.forward is not Forward.MASQ and real.place.port not in (0, port):
                self.found.warning(real.line, "lvs-other-port", port=real.place.port, service=port)
        if not level.reals:
            self.found.warning(level.line, "lvs-no-real")
        if said.get("checktype", "negotiate") == "negotiate":
            self._needs(level, said)
        elif str(said["checktype"]).startswith("external") and "checkcommand" not in said:
            self.found.error(level.first.get("checktype", level.line), "lvs-needs-command")
        said["timeout"] = self._timeout(level, said.get("checktype", "negotiate") in BRIEF)
        known = {one.name for one in fields(Virtual)}
        return replace(Virtual(level.line, reals=tuple(level.reals)), **{k: v for k, v in said.items() if k in known})

    def _needs(self, level: Level, said: dict[str, Any]) -> None:
        """Tells what is missing for the service to be asked, since all its servers would count as dead."""
        service, line = said["service"], level.first.get("service", level.line)
        if service in STRANGE:
            self.found.error(line, STRANGE[service])
        needs, asked = NEEDS.get(service, ()), said.get("request") or all(real.request for real in level.reals)
        if "login" in needs and not said.get("login"):
            self.found.error(line, "lvs-needs-login", service=service)
        if "request" in needs and not asked:
            self.found.error(line, "lvs-needs-request", service=service, example=EXAMPLES.get(service, "SELECT 1"))

    def _timeout(self, level: Level, brief: bool) -> int:
        """ldirectord(8): each of the two stands in for the other, and the service's come before the file's."""
        names = ("checktimeout", "negotiatetimeout")[:: 1 if brief else -1]
        given = [one.said[name] for one in (level, self.whole) for name in names if name in one.said]
        return int(given[0]) if given else 5 if brief else 30


def _indent(line: Line) -> int:
    """ldirectord counts a tab as four blanks."""
    return len(line.raw.expandtabs(4)) - len(line.raw.expandtabs(4).lstrip(" "))


def _mark(word: str) -> int | Fault:
    return int(word) if 0 < int(word[:11]) <= MAX_MARK else fault("number-range", word=word, low=1, high=MAX_MARK)


def _of_kind(place: Place | Fault, six: bool) -> Place | Fault:
    """`six`: it stands behind virtual6, real6 or fallback6, which matters for a name."""
    return replace(place, six=True) if isinstance(place, Place) and six and ":" not in place.host else place


def _servers(value: str, line: int, *, fallback: bool = False, six: bool = False) -> list[Real] | Fault:
    """HOST[->LAST][:PORT] gate|masq|ipip [WEIGHT] ["REQUEST", "RECEIVE"] [l:LOWER] [u:UPPER]."""
    first, *parts = _PART.findall(value) or [""]
    places = _range(first)
    if isinstance(places, Fault):
        return places
    if not parts and not fallback:
        return fault("lvs-forward-missing", write=f"{first} gate")
    more: dict[str, Any] = {}
    if parts:
        if parts[0] not in list(Forward):
            return fault("lvs-forward", word=parts[0], write=f"{first} gate")
        more["forward"] = Forward(parts.pop(0))
    if parts and parts[0].isdigit():
        more["weight"] = values.whole(parts.pop(0), 0, 65535)
    quoted = [part.strip('"') for part in parts if part.startswith('"')]
    if len(quoted) not in (0, 2):
        return fault("lvs-pair", word=quoted[0])
    if quoted:
        more |= {"request": quoted[0], "receive": _pattern(quoted[1])}
    for part in (part for part in parts if not part.startswith('"')):
        name = {"l:": "lower", "u:": "upper"}.get(part[:2])
        if name is None:
            return fault("lvs-rest", word=part)
        more[name] = values.whole(part[2:], 1, 999_999_999)
    wrong = next((one for one in more.values() if isinstance(one, Fault)), None)
    return wrong or [Real(replace(place, six=six and ":" not in place.host), line, **more) for place in places]


def _range(word: str) -> list[Place] | Fault:
    """One server, or all from the first address to the last."""
    start, arrow, end = word.partition("->")
    first = place_of(start)
    if isinstance(first, Fault) or not arrow:
        return first if isinstance(first, Fault) else [first]
    last = place_of(end)
    if isinstance(last, Fault):
        return last
    named = [re.fullmatch(r"(\D+)(\d{1,9})", one.host) for one in (first, last)]  # sql01->sql03
    if named[0] and named[1] and named[0][1] == named[1][1]:
        low, high, width = int(named[0][2]), int(named[1][2]), len(named[0][2])
        hosts = (f"{named[0][1]}{number:0{width}}" for number in range(low, high + 1))
    else:
        try:
            low, high = int(IPv4Address(first.host)), int(IPv4Address(last.host))
        except ValueError:
            return fault("lvs-range", word=word)
        hosts = (str(IPv4Address(ip)) for ip in range(low, high + 1))
    if not 0 <= high - low < MAX_RANGE:
        return fault("lvs-range-size", word=word, limit=MAX_RANGE)
    return [Place(host, last.port) for host in hosts]
