"""A resource as a word of haresources, and as the `primitive` that it is in Pacemaker's configuration.

Owns the translation, both ways. Invariant: pure; a primitive that is read and written again has the same agent and the
same parameters. Must not know groups.
"""

from __future__ import annotations

import re
from collections.abc import Iterator, Mapping
from ipaddress import ip_address
from xml.etree.ElementTree import Element, SubElement

from msgspec import Struct, field

from hbcore.agents import ocf
from hbcore.api.errors import ControlError
from hbcore.config.parsers.haresources import ADDRESS_KINDS
from hbcore.config.syntax import address
from hbcore.config.syntax.values import ParseFailure

CLASSES = ("ocf", "systemd", "lsb", "stonith", "service")  # those of crm_resource --list-standards that people use
ADDRESS = ("ocf", ocf.DEFAULT_PROVIDER, "IPaddr2")
ADDRESS_WORDS = ("ip", "cidr_netmask", "nic")  # of which 192.168.100.100/24/eth0 consists
DISK = ("ocf", ocf.DEFAULT_PROVIDER, "Filesystem")
MONITOR_S = 10  # how often Pacemaker asks whether it runs
OPERATION_S = 20  # what Pacemaker gives an operation that has no time of its own
TEMPLATE = "template"  # the class of a resource that has its agent from a template
_NAMED = re.compile(r"[A-Za-z_][A-Za-z0-9_-]*=")
_BETWEEN = re.compile(r"::(?![^\[]*\])")  # not within the brackets of an IPv6 address
_IDS = re.compile(r"[^A-Za-z0-9_.-]+")
_SHORT = {ADDRESS: "ip", DISK: "disk"}


class Wanted(Struct, frozen=True):
    """`agent`: class, provider ("" but for OCF agents) and type. `parameters`: as the agent names them."""

    agent: tuple[str, str, str]
    parameters: Mapping[str, str] = field(default_factory=dict)

    @property
    def name(self) -> str:
        """As Pacemaker's tools write it: ocf:heartbeat:IPaddr2, systemd:apache2."""
        return ":".join(filter(None, self.agent))

    @property
    def short(self) -> str:
        """What can stand in the name of a resource."""
        kind = self.agent[2].removesuffix(".service").lower()
        return _SHORT.get(self.agent) or _IDS.sub("-", kind).strip("-.")


def parse(word: str) -> Wanted:
    """Raises ControlError for a word that means no resource."""
    agent, *pieces = _BETWEEN.split(word)
    if address.looks_like_ipv4(word) or address.looks_like_ipv6(word):
        return _address(word)
    if agent in ADDRESS_KINDS and pieces:
        return _address("::".join(pieces))
    cls, colon, kind = agent.partition(":")
    if not colon:
        script = ocf.resolve_wrapper(agent, pieces)
        if script is None and pieces:
            raise ControlError("pcmk-word-arguments", word=word)
        if script is None:
            return Wanted(("lsb", "", agent))
        return Wanted(("ocf", ocf.DEFAULT_PROVIDER, agent), dict(_pairs(script[1])))
    if cls not in CLASSES or not kind:
        raise ControlError("pcmk-word", word=word, known=", ".join(CLASSES))
    given: list[str] = []
    for piece in pieces:
        if _NAMED.match(piece):
            given.append(piece)
        elif given:  # a value with colons of its own
            given[-1] += f"::{piece}"
        else:
            raise ControlError("pcmk-word-named", word=word, given=piece)
    provider = kind.rpartition(":")[0] or ocf.DEFAULT_PROVIDER if cls == "ocf" else ""
    return Wanted((cls, provider, kind.rpartition(":")[2] if cls == "ocf" else kind), dict(_pairs(given)))


def of(primitive: Element) -> Wanted:
    """What the configuration has. A parameter without a value is none."""
    agent = primitive.get("class", ""), primitive.get("provider", ""), primitive.get("type", "")
    if template := primitive.get("template"):
        agent = TEMPLATE, "", template
    return Wanted(agent, {name: pair.get("value", "") for name, pair in _pairs_of(primitive).items()})


def ip(wanted: Wanted) -> str:
    """The address that it is, however that is written; "" for all else."""
    if wanted.agent[:2] != ADDRESS[:2] or wanted.agent[2] not in ADDRESS_KINDS:
        return ""
    given = wanted.parameters.get("ip", wanted.parameters.get("ipv6addr", ""))
    try:
        return str(ip_address(given.partition("/")[0]))
    except ValueError:
        return given


def is_shared(primitive: Element) -> bool:
    """Whether it has its agent, or some of its parameters, from elsewhere in the configuration."""
    shared = [one for one in primitive.iter() if one.get("id-ref")]
    return bool(shared) or primitive.get("template") is not None


def word(wanted: Wanted) -> str:
    """The shortest that means the same."""
    for text in _short_words(wanted):
        try:
            if parse(text) == wanted:
                return text
        except ControlError:
            continue
    return "::".join([wanted.name, *(f"{name}={value}" for name, value in wanted.parameters.items())])


def element(name: str, wanted: Wanted, advised: Mapping[str, int]) -> Element:
    """`advised`: seconds that the agent asks for, by its action."""
    cls, provider, kind = wanted.agent
    made = Element("primitive", {"id": name, "class": cls})
    if provider:
        made.set("provider", provider)
    made.set("type", kind)
    give(made, wanted.parameters)
    operations = SubElement(made, "operations")
    for action in ("start", "stop", "monitor"):
        seconds = advised.get(action, 0)
        if action == "monitor" or seconds > OPERATION_S:
            often = {"interval": f"{MONITOR_S}s" if action == "monitor" else "0s"}
            limit = {"timeout": f"{max(seconds, OPERATION_S)}s"}
            SubElement(operations, "op", {"id": f"{name}-{action}", "name": action, **often, **limit})
    return made


def give(primitive: Element, parameters: Mapping[str, str]) -> None:
    """These and no others. What is unchanged keeps its place and its id."""
    here = _pairs_of(primitive)
    for own in _sets(primitive):
        for pair in list(own):
            if pair in here.values() and pair.get("name") not in parameters:
                own.remove(pair)
    for name, value in parameters.items():
        if name in here:
            here[name].set("value", value)
        else:
            if not _sets(primitive):
                primitive.insert(0, Element("instance_attributes", {"id": f"{primitive.get('id')}-parameters"}))
            SubElement(
                _sets(primitive)[0], "nvpair", {"id": f"{primitive.get('id')}-{name}", "name": name, "value": value}
            )
    for own in _sets(primitive):
        if not len(own):
            primitive.remove(own)


def _sets(primitive: Element) -> list[Element]:
    """The sets of parameters that hold always: others have a rule, which says when, or belong to another resource."""
    return [one for one in primitive.findall("instance_attributes") if one.find("rule") is None and one.get("id")]


def _pairs_of(primitive: Element) -> dict[str, Element]:
    """Its parameters by name. Where several sets have one, the first set counts."""
    found: dict[str, Element] = {}
    for own in _sets(primitive):
        for pair in own.iterfind("nvpair"):
            if pair.get("value"):
                found.setdefault(pair.get("name", ""), pair)
    return found


def _address(text: str) -> Wanted:
    read = address.parse(text)
    if isinstance(read, ParseFailure):
        raise ControlError(read.code, **dict(read.args))
    given = (("ip", read.ip), ("cidr_netmask", str(read.prefix or "")), ("nic", read.device or ""))
    return Wanted(ADDRESS, {name: value for name, value in given if value})


def _pairs(given: tuple[str, ...] | list[str]) -> Iterator[tuple[str, str]]:
    for one in given:
        name, _, value = one.partition("=")
        if value:
            yield name, value


def _short_words(wanted: Wanted) -> Iterator[str]:
    """Ways to write it as heartbeat did, some of which may mean something else."""
    cls, _, kind = wanted.agent
    values = wanted.parameters
    if wanted.agent == ADDRESS:
        yield "/".join(values[name] for name in ADDRESS_WORDS if name in values)
    if wanted.agent == DISK:
        yield "::".join([kind, *(values[name] for name in ocf.WRAPPER_PARAMETERS[kind] if name in values)])
    if cls == "lsb":
        yield kind
