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

RESOURCE_CLASSES = (
    "ocf",
    "systemd",
    "lsb",
    "stonith",
    "service",
)  # those of crm_resource --list-standards that people use
VIP_AGENT = ("ocf", ocf.DEFAULT_PROVIDER, "IPaddr2")
VIP_PARAMS = ("ip", "cidr_netmask", "nic")  # of which 192.168.100.100/24/eth0 consists
FILESYSTEM_AGENT = ("ocf", ocf.DEFAULT_PROVIDER, "Filesystem")
MONITOR_INTERVAL_S = 10  # how often Pacemaker asks whether it runs
DEFAULT_OP_TIMEOUT_S = 20  # what Pacemaker gives an operation that has no time of its own
TEMPLATE_CLASS = "template"  # the class of a resource that has its agent from a template
_NAMED_PARAM_PATTERN = re.compile(r"[A-Za-z_][A-Za-z0-9_-]*=")
_SEPARATOR_PATTERN = re.compile(r"::(?![^\[]*\])")  # not within the brackets of an IPv6 address
_INVALID_ID_CHARS = re.compile(r"[^A-Za-z0-9_.-]+")
_SHORT_NAMES = {VIP_AGENT: "ip", FILESYSTEM_AGENT: "disk"}


class PrimitiveSpec(Struct, frozen=True):
    """`agent`: class, provider ("" but for OCF agents) and type. `parameters`: as the agent names them."""

    agent: tuple[str, str, str]
    parameters: Mapping[str, str] = field(default_factory=dict)

    @property
    def agent_name(self) -> str:
        """As Pacemaker's tools write it: ocf:heartbeat:IPaddr2, systemd:apache2."""
        return ":".join(filter(None, self.agent))

    @property
    def short_name(self) -> str:
        """What can stand in the name of a resource."""
        kind = self.agent[2].removesuffix(".service").lower()
        return _SHORT_NAMES.get(self.agent) or _INVALID_ID_CHARS.sub("-", kind).strip("-.")


def parse(text: str) -> PrimitiveSpec:
    """Raises ControlError for a word that means no resource."""
    agent, *args = _SEPARATOR_PATTERN.split(text)
    if address.looks_like_ipv4(text) or address.looks_like_ipv6(text):
        return _parse_vip(text)
    if agent in ADDRESS_KINDS and args:
        return _parse_vip("::".join(args))
    cls, colon, kind = agent.partition(":")
    if not colon:
        wrapper = ocf.resolve_wrapper(agent, args)
        if wrapper is None and args:
            raise ControlError("pcmk-word-arguments", word=text)
        if wrapper is None:
            return PrimitiveSpec(("lsb", "", agent))
        return PrimitiveSpec(("ocf", ocf.DEFAULT_PROVIDER, agent), dict(_split_assignments(wrapper[1])))
    if cls not in RESOURCE_CLASSES or not kind:
        raise ControlError("pcmk-word", word=text, known=", ".join(RESOURCE_CLASSES))
    assignments: list[str] = []
    for arg in args:
        if _NAMED_PARAM_PATTERN.match(arg):
            assignments.append(arg)
        elif assignments:  # a value with colons of its own
            assignments[-1] += f"::{arg}"
        else:
            raise ControlError("pcmk-word-named", word=text, given=arg)
    provider = kind.rpartition(":")[0] or ocf.DEFAULT_PROVIDER if cls == "ocf" else ""
    return PrimitiveSpec(
        (cls, provider, kind.rpartition(":")[2] if cls == "ocf" else kind), dict(_split_assignments(assignments))
    )


def from_element(primitive: Element) -> PrimitiveSpec:
    """What the configuration has. A parameter without a value is none."""
    agent = primitive.get("class", ""), primitive.get("provider", ""), primitive.get("type", "")
    if template := primitive.get("template"):
        agent = TEMPLATE_CLASS, "", template
    return PrimitiveSpec(agent, {name: pair.get("value", "") for name, pair in _index_nvpairs(primitive).items()})


def get_ip(spec: PrimitiveSpec) -> str:
    """The address that it is, however that is written; "" for all else."""
    if spec.agent[:2] != VIP_AGENT[:2] or spec.agent[2] not in ADDRESS_KINDS:
        return ""
    value = spec.parameters.get("ip", spec.parameters.get("ipv6addr", ""))
    try:
        return str(ip_address(value.partition("/")[0]))
    except ValueError:
        return value


def is_shared(primitive: Element) -> bool:
    """Whether it has its agent, or some of its parameters, from elsewhere in the configuration."""
    references = [child for child in primitive.iter() if child.get("id-ref")]
    return bool(references) or primitive.get("template") is not None


def format_spec(spec: PrimitiveSpec) -> str:
    """The shortest that means the same."""
    for text in _list_short_forms(spec):
        try:
            if parse(text) == spec:
                return text
        except ControlError:
            continue
    return "::".join([spec.agent_name, *(f"{name}={value}" for name, value in spec.parameters.items())])


def build_element(name: str, spec: PrimitiveSpec, advised_timeouts_s: Mapping[str, int]) -> Element:
    """`advised`: seconds that the agent asks for, by its action."""
    cls, provider, kind = spec.agent
    primitive = Element("primitive", {"id": name, "class": cls})
    if provider:
        primitive.set("provider", provider)
    primitive.set("type", kind)
    set_parameters(primitive, spec.parameters)
    operations = SubElement(primitive, "operations")
    for action in ("start", "stop", "monitor"):
        timeout_s = advised_timeouts_s.get(action, 0)
        if action == "monitor" or timeout_s > DEFAULT_OP_TIMEOUT_S:
            interval = {"interval": f"{MONITOR_INTERVAL_S}s" if action == "monitor" else "0s"}
            timeout = {"timeout": f"{max(timeout_s, DEFAULT_OP_TIMEOUT_S)}s"}
            SubElement(operations, "op", {"id": f"{name}-{action}", "name": action, **interval, **timeout})
    return primitive


def set_parameters(primitive: Element, parameters: Mapping[str, str]) -> None:
    """These and no others. What is unchanged keeps its place and its id."""
    existing = _index_nvpairs(primitive)
    for attribute_set in _list_attribute_sets(primitive):
        for pair in list(attribute_set):
            if pair in existing.values() and pair.get("name") not in parameters:
                attribute_set.remove(pair)
    for name, value in parameters.items():
        if name in existing:
            existing[name].set("value", value)
        else:
            if not _list_attribute_sets(primitive):
                primitive.insert(0, Element("instance_attributes", {"id": f"{primitive.get('id')}-parameters"}))
            SubElement(
                _list_attribute_sets(primitive)[0],
                "nvpair",
                {"id": f"{primitive.get('id')}-{name}", "name": name, "value": value},
            )
    for attribute_set in _list_attribute_sets(primitive):
        if not len(attribute_set):
            primitive.remove(attribute_set)


def _list_attribute_sets(primitive: Element) -> list[Element]:
    """The sets of parameters that hold always: others have a rule, which says when, or belong to another resource."""
    return [
        attribute_set
        for attribute_set in primitive.findall("instance_attributes")
        if attribute_set.find("rule") is None and attribute_set.get("id")
    ]


def _index_nvpairs(primitive: Element) -> dict[str, Element]:
    """Its parameters by name. Where several sets have one, the first set counts."""
    nvpairs: dict[str, Element] = {}
    for attribute_set in _list_attribute_sets(primitive):
        for pair in attribute_set.iterfind("nvpair"):
            if pair.get("value"):
                nvpairs.setdefault(pair.get("name", ""), pair)
    return nvpairs


def _parse_vip(text: str) -> PrimitiveSpec:
    parsed = address.parse(text)
    if isinstance(parsed, ParseFailure):
        raise ControlError(parsed.code, **dict(parsed.args))
    params = (("ip", parsed.ip), ("cidr_netmask", str(parsed.prefix or "")), ("nic", parsed.device or ""))
    return PrimitiveSpec(VIP_AGENT, {name: value for name, value in params if value})


def _split_assignments(assignments: tuple[str, ...] | list[str]) -> Iterator[tuple[str, str]]:
    for assignment in assignments:
        name, _, value = assignment.partition("=")
        if value:
            yield name, value


def _list_short_forms(spec: PrimitiveSpec) -> Iterator[str]:
    """Ways to write it as heartbeat did, some of which may mean something else."""
    cls, _, kind = spec.agent
    values = spec.parameters
    if spec.agent == VIP_AGENT:
        yield "/".join(values[name] for name in VIP_PARAMS if name in values)
    if spec.agent == FILESYSTEM_AGENT:
        yield "::".join([kind, *(values[name] for name in ocf.WRAPPER_PARAMETERS[kind] if name in values)])
    if cls == "lsb":
        yield kind
