"""Convert resources between haresources syntax and the CIB's `primitive` elements.

A primitive that is read and written back keeps its agent and parameters.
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
from hbcore.model.config import WRAPPER_PARAMETERS
from hbcore.pacemaker.cib import attributes

# The commonly used classes from `crm_resource --list-standards`.
RESOURCE_CLASSES = ("ocf", "systemd", "lsb", "stonith", "service")
VIP_AGENT = ("ocf", ocf.DEFAULT_PROVIDER, "IPaddr2")
VIP_PARAMS = ("ip", "cidr_netmask", "nic")  # the fields of 192.168.100.100/24/eth0
FILESYSTEM_AGENT = ("ocf", ocf.DEFAULT_PROVIDER, "Filesystem")
MONITOR_INTERVAL_S = 10
FENCE_MONITOR_INTERVAL_S = 60  # as with pcs; each monitor logs in to the device, and BMCs allow only a few sessions
DEFAULT_OP_TIMEOUT_S = 20  # Pacemaker's default operation timeout
TEMPLATE_CLASS = "template"  # pseudo-class of a primitive whose agent comes from a template
_NAMED_PARAM_PATTERN = re.compile(r"[A-Za-z_][A-Za-z0-9_-]*=")
_SEPARATOR_PATTERN = re.compile(r"::(?![^\[]*\])")  # not within the brackets of an IPv6 address
_INVALID_ID_CHARS = re.compile(r"[^A-Za-z0-9_.-]+")
_SHORT_NAMES = {VIP_AGENT: "ip", FILESYSTEM_AGENT: "disk"}


class PrimitiveSpec(Struct, frozen=True):
    """The agent and parameters of a resource.

    Attributes:
        agent: (class, provider, type). Only OCF agents have a provider; for others it is "".
        parameters: The instance attributes, under the agent's own parameter names.
    """

    agent: tuple[str, str, str]
    parameters: Mapping[str, str] = field(default_factory=dict)

    @property
    def agent_name(self) -> str:
        """The agent in Pacemaker's notation, such as `ocf:heartbeat:IPaddr2` or `systemd:apache2`."""
        return ":".join(filter(None, self.agent))

    @property
    def short_name(self) -> str:
        """A short name for the agent that is valid in a resource ID."""
        kind = self.agent[2].removesuffix(".service").lower()
        return _SHORT_NAMES.get(self.agent) or _INVALID_ID_CHARS.sub("-", kind).strip("-.")

    def with_parameters(self, changes: Mapping[str, str]) -> PrimitiveSpec:
        """Return this resource with some parameters changed. An empty value removes a parameter."""
        return PrimitiveSpec(
            self.agent, {name: value for name, value in {**self.parameters, **changes}.items() if value}
        )


def parse(text: str) -> PrimitiveSpec:
    """Parse a resource in haresources syntax.

    Raises:
        ControlError: The text is not a valid resource for Pacemaker.
    """
    agent, *args = _SEPARATOR_PATTERN.split(text)
    if address.looks_like_ipv4(text) or address.looks_like_ipv6(text):
        return _parse_vip(text)
    if agent in ADDRESS_KINDS and args:
        return _parse_vip("::".join(args))
    cls, colon, kind = agent.partition(":")
    if not colon:
        wrapper = ocf.resolve_wrapper(agent, args)
        if wrapper is None and args:
            raise ControlError("pcmk-parameters-ocf-only", value=text)
        if wrapper is None:
            return PrimitiveSpec(("lsb", "", agent))
        return PrimitiveSpec(("ocf", ocf.DEFAULT_PROVIDER, agent), dict(_split_assignments(wrapper[1])))
    if cls not in RESOURCE_CLASSES or not kind:
        raise ControlError("pcmk-bad-resource", value=text, known=", ".join(RESOURCE_CLASSES))
    assignments: list[str] = []
    for arg in args:
        if _NAMED_PARAM_PATTERN.match(arg):
            assignments.append(arg)
        elif assignments:  # the previous value contains "::"
            assignments[-1] += f"::{arg}"
        else:
            raise ControlError("pcmk-parameter-unnamed", value=text, argument=arg)
    provider = kind.rpartition(":")[0] or ocf.DEFAULT_PROVIDER if cls == "ocf" else ""
    return PrimitiveSpec(
        (cls, provider, kind.rpartition(":")[2] if cls == "ocf" else kind), dict(_split_assignments(assignments))
    )


def from_element(primitive: Element) -> PrimitiveSpec:
    """Read the agent and parameters of a `primitive` element. Parameters with empty values are omitted."""
    agent = primitive.get("class", ""), primitive.get("provider", ""), primitive.get("type", "")
    if template := primitive.get("template"):
        agent = TEMPLATE_CLASS, "", template
    return PrimitiveSpec(agent, {name: pair.get("value", "") for name, pair in _index_nvpairs(primitive).items()})


def get_ip(spec: PrimitiveSpec) -> str:
    """Return the normalized IP address of an address resource, or "" for any other resource."""
    if spec.agent[:2] != VIP_AGENT[:2] or spec.agent[2] not in ADDRESS_KINDS:
        return ""
    value = spec.parameters.get("ip", spec.parameters.get("ipv6addr", ""))
    try:
        return str(ip_address(value.partition("/")[0]))
    except ValueError:
        return value


def is_shared(primitive: Element) -> bool:
    """True if the primitive takes its agent from a template, or refers to shared elements with `id-ref`."""
    references = [child for child in primitive.iter() if child.get("id-ref")]
    return bool(references) or primitive.get("template") is not None


def format_spec(spec: PrimitiveSpec) -> str:
    """Return the shortest haresources text that means the same as `spec`."""
    for text in _list_short_forms(spec):
        try:
            if parse(text) == spec:
                return text
        except ControlError:
            continue
    return "::".join([spec.agent_name, *(f"{name}={value}" for name, value in spec.parameters.items())])


def build_element(name: str, spec: PrimitiveSpec, advised_timeouts_s: Mapping[str, int]) -> Element:
    """Build a `primitive` element with a recurring monitor.

    `advised_timeouts_s` holds the agent's recommended timeouts by action. Those above Pacemaker's default are used.
    """
    cls, provider, kind = spec.agent
    primitive = Element("primitive", {"id": name, "class": cls})
    if provider:
        primitive.set("provider", provider)
    primitive.set("type", kind)
    set_parameters(primitive, spec.parameters)
    operations = SubElement(primitive, "operations")
    interval_s = FENCE_MONITOR_INTERVAL_S if cls == "stonith" else MONITOR_INTERVAL_S
    for action in ("start", "stop", "monitor"):
        timeout_s = advised_timeouts_s.get(action, 0)
        if action == "monitor" or timeout_s > DEFAULT_OP_TIMEOUT_S:
            interval = {"interval": f"{interval_s}s" if action == "monitor" else "0s"}
            timeout = {"timeout": f"{max(timeout_s, DEFAULT_OP_TIMEOUT_S)}s"}
            SubElement(operations, "op", {"id": f"{name}-{action}", "name": action, **interval, **timeout})
    return primitive


def set_parameters(primitive: Element, parameters: Mapping[str, str]) -> None:
    """Replace the primitive's parameters. Those that remain keep their position and ID."""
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
    """Return the primitive's own `instance_attributes` by precedence, without sets that have a rule or are shared."""
    return attributes.list_sets(primitive, "instance_attributes")


def _index_nvpairs(primitive: Element) -> dict[str, Element]:
    """Return the primitive's non-empty `nvpair` elements by name. If a name is in several sets, the first wins."""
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
    params = (("ip", parsed.ip), ("cidr_netmask", str(parsed.prefix or "")), ("nic", parsed.labeled_device or ""))
    return PrimitiveSpec(VIP_AGENT, {name: value for name, value in params if value})


def _split_assignments(assignments: tuple[str, ...] | list[str]) -> Iterator[tuple[str, str]]:
    for assignment in assignments:
        name, _, value = assignment.partition("=")
        if value:
            yield name, value


def _list_short_forms(spec: PrimitiveSpec) -> Iterator[str]:
    """Yield candidate spellings in heartbeat's syntax. The caller must check that they parse back to `spec`."""
    cls, _, kind = spec.agent
    values = spec.parameters
    if spec.agent == VIP_AGENT:
        yield "/".join(values[name] for name in VIP_PARAMS if name in values)
    if spec.agent == FILESYSTEM_AGENT:
        yield "::".join([kind, *(values[name] for name in WRAPPER_PARAMETERS[kind] if name in values)])
    if cls == "lsb":
        yield kind
