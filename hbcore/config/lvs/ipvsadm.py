"""What `ipvsadm-save` wrote (ipvsadm(8), --restore): a line for each virtual service and each real server.

Owns that language. Its servers are not checked. Invariant: one useful problem a faulty line; no text makes anything
here raise.
"""

from __future__ import annotations

import shlex

from msgspec.structs import replace

from hbcore.config.lvs.ldirectord import MAX_MARK, netmask, place_of
from hbcore.config.lvs.model import Director, Forward, Place, Real, Virtual
from hbcore.config.syntax import values
from hbcore.config.syntax.lines import Findings, Line, lines
from hbcore.config.syntax.values import Fault, fault
from hbcore.model.config import Problem

SHORT = {
    "--add-service": "-A", "--edit-service": "-E", "--add-server": "-a", "--edit-server": "-e", "--tcp-service": "-t",
    "--udp-service": "-u", "--fwmark-service": "-f", "--scheduler": "-s", "--persistent": "-p", "--netmask": "-M",
    "--sched-flags": "-b", "--ops": "-o", "--real-server": "-r", "--gatewaying": "-g", "--ipip": "-i",
    "--masquerading": "-m", "--weight": "-w", "--u-threshold": "-x", "--l-threshold": "-y", "--ipv6": "-6",
}  # fmt: skip
SERVICE, SERVER = ("-A", "-E"), ("-a", "-e")
PROTOCOLS = {"-t": "tcp", "-u": "udp", "-f": "fwm"}
FORWARD = {"-g": Forward.GATE, "-i": Forward.IPIP, "-m": Forward.MASQ}
ALONE = (*SERVICE, *SERVER, *FORWARD, "-o", "-6")
WITH_VALUE = (*PROTOCOLS, "-s", "-M", "-b", "-r", "-w", "-x", "-y")
PERSISTENT_S = 300
Key = tuple[str, Place | int]


def parse(text: str, file: str = "ipvsadm") -> tuple[Director, tuple[Problem, ...]]:
    """As ldirectord.parse."""
    found = Findings(file)
    services: dict[Key, Virtual] = {}
    for line in lines(text, found, quoted=True):
        if line.body:
            wrong = _apply(line, services)
            if wrong is not None:
                found.error(line.number, wrong.code, **dict(wrong.args))
    if not services and not found.failed:
        found.error(0, "ipvsadm-nothing")
    return Director(tuple(services.values())), found.close()


def _apply(line: Line, services: dict[Key, Virtual]) -> Fault | None:
    said = _options(line.body)
    if isinstance(said, Fault):
        return said
    key = _key(said)
    if isinstance(key, Fault):
        return key
    if any(one in said for one in SERVICE):
        virtual = _service(line.number, key, said)
        if isinstance(virtual, Fault):
            return virtual
        services[key] = replace(virtual, reals=services[key].reals if key in services else ())
        return None
    if key not in services:
        return fault("ipvsadm-no-service", word=said[next(one for one in PROTOCOLS if one in said)])
    real = _server(line.number, said)
    if isinstance(real, Fault):
        return real
    others = tuple(one for one in services[key].reals if one.place != real.place)
    services[key] = replace(services[key], reals=(*others, real))
    return None


def _options(body: str) -> dict[str, str] | Fault:
    """By their short names."""
    try:
        words = shlex.split(body)
    except ValueError:
        return fault("lvs-quotes")
    said: dict[str, str] = {}
    words = words[words[:1] == ["ipvsadm"] :]
    while words:
        word = words.pop(0)
        option = SHORT.get(word, word)
        if option == "-p":
            said[option] = words.pop(0) if words and words[0].isdigit() else str(PERSISTENT_S)
        elif option in ALONE:
            said[option] = ""
        elif option not in WITH_VALUE:
            return fault("ipvsadm-option", word=word)
        elif not words:
            return fault("ipvsadm-value", word=word)
        else:
            said[option] = words.pop(0)
    return said if any(one in said for one in (*SERVICE, *SERVER)) else fault("ipvsadm-command")


def _key(said: dict[str, str]) -> Key | Fault:
    kind = next((one for one in PROTOCOLS if one in said), None)
    if kind is None:
        return fault("ipvsadm-command")
    read = values.whole(said[kind], 1, MAX_MARK) if kind == "-f" else place_of(said[kind])
    return read if isinstance(read, Fault) else (PROTOCOLS[kind], read)


def _service(line: int, key: Key, said: dict[str, str]) -> Virtual | Fault:
    protocol, where = key
    persistent = values.whole(said.get("-p", "0"), 0, 999_999_999)
    if isinstance(persistent, Fault):
        return persistent
    mask = netmask(said["-M"]) if "-M" in said else 0
    if isinstance(mask, Fault):
        return mask
    if isinstance(where, Place) and not where.port and not persistent:
        return fault("lvs-no-port", word=where.host)
    return Virtual(
        line, place=where if isinstance(where, Place) else None, mark=where if isinstance(where, int) else 0,
        protocol=protocol, scheduler=said.get("-s", "wlc"), schedflags=said.get("-b", ""), persistent=persistent,
        netmask=mask, ops="-o" in said, checktype="on",
    )  # fmt: skip


def _server(line: int, said: dict[str, str]) -> Real | Fault:
    where = place_of(said.get("-r", ""))
    if isinstance(where, Fault):
        return where
    defaults = {"-w": "1", "-y": "0", "-x": "0"}
    numbers = [values.whole(said.get(one, default), 0, 2**31 - 1) for one, default in defaults.items()]
    wrong = next((one for one in numbers if isinstance(one, Fault)), None)
    if wrong is not None:
        return wrong
    weight, lower, upper = (int(str(one)) for one in numbers)
    forward = next((way for option, way in FORWARD.items() if option in said), Forward.GATE)
    return Real(where, line, forward, weight, lower=lower, upper=upper)


def is_saved(text: str) -> bool:
    """Whether this is no ldirectord.cf, but what ipvsadm-save writes."""
    first = next((line.split() for line in text.splitlines() if line.strip() and not line.lstrip().startswith("#")), [])
    return first[:1] == ["ipvsadm"] or (bool(first) and SHORT.get(first[0], first[0]) in (*SERVICE, *SERVER))
