"""Read and override the meta attributes and monitors that decide whether Pacemaker runs and watches a resource.

A meta attribute may be set on a resource, on its members, in several sets of one element, and in the resource defaults.
`crm_resource` changes one of these places, or refuses. The functions here consider all of them, except sets with a
rule, which only the scheduler can evaluate. Templates and the sets that resources share through `id-ref` are never
changed, since that would affect other resources.
"""

from __future__ import annotations

import re
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from xml.etree.ElementTree import Element, SubElement

from hbcore.pacemaker.cib import attributes, ids, roles
from hbcore.pacemaker.cib.constraints import RESOURCE_TAGS, is_promoted_role, is_true

DEFAULTS = {"target-role": "Started", "maintenance": "false"}
_ZERO_INTERVAL = re.compile(r"0+\s*[a-z]*|P(T?0+[A-Z])+")  # with a unit, or in ISO 8601
# As in crm_parse_interval_spec(), the fractional part is ignored, and units are matched by prefix.
_PLAIN_INTERVAL = re.compile(r"\s*([0-9]{1,18})(?:\.[0-9]*)?\s*(ms|us|s|m|h|$)", re.IGNORECASE | re.ASCII)
_UNIT_US = {"us": 1, "ms": 10**3, "": 10**6, "s": 10**6, "m": 60 * 10**6, "h": 3600 * 10**6}
# As in crm_time_parse_duration(), there are no fractions. "M" means months before the "T", and minutes ("m") after it.
_ISO_INTERVAL = re.compile(r"P(?:[0-9]{1,10}[YMWDHS])*(?:T(?:[0-9]{1,10}[YMWDHS])*)?")
_ISO_UNIT_S = {"S": 1, "m": 60, "H": 3600, "D": 86400, "W": 7 * 86400, "M": 30 * 86400, "Y": 365 * 86400}
_MISREAD_INTERVALS = ("P1D", "P1Y")  # Pacemaker 2.1.5 reads these as zero, and does not run the monitor
_OVERRIDE_SCORE = "1000"  # of a set that must take precedence over shared ones, which normally have no score


def index_resources(cib: Element) -> dict[str, Element]:
    """Return all primitives, groups, clones, bundles and templates by ID."""
    tags = (*RESOURCE_TAGS, "template")
    return {item.get("id", ""): item for item in cib.iterfind("configuration/resources//*[@id]") if item.tag in tags}


def read_attribute(element: Element, *names: str) -> str | None:
    """Return the first of these meta attributes that the element itself sets, or None."""
    return next((pair.get("value", "") for name in names for _, pair in _iter_pairs(element, name)), None)


def override_attribute(cib: Element, resource: str, name: str, value: str) -> None:
    """Make a meta attribute in `DEFAULTS` have this value for a resource and all of its members.

    Conflicting values are removed. The value is written only if the resource would not inherit it. Nothing happens if
    the resource is not in the configuration.
    """
    resources = index_resources(cib)
    if (element := resources.get(resource)) is None:
        return
    for member in [item for item in element.iter() if item.tag in RESOURCE_TAGS]:
        _remove_conflicts(cib, member, name, value)
    parents = [item for item in resources.values() if item is not element and element in item.iter()]
    shared = _collect_shared_sets(cib, element, resources)
    sources = [element, shared, *reversed(parents), *cib.iterfind("configuration/rsc_defaults")]
    effective = next((found for item in sources if (found := read_attribute(item, name)) is not None), DEFAULTS[name])
    if _is_equal(name, effective, value):
        return
    with ids.ensure_unique(cib):
        if len(shared):
            set_id = f"{resource}-{name}"
            # It goes last, because crm_diff would mistake it for a following reference, which has no ID.
            override = SubElement(element, attributes.META, {"id": set_id, "score": _OVERRIDE_SCORE})
            SubElement(override, "nvpair", {"id": f"{set_id}-value", "name": name, "value": value})
        else:
            attributes.write_value(element, name, value)


def _collect_shared_sets(cib: Element, element: Element, resources: Mapping[str, Element]) -> Element:
    """Return a detached element with the sets that a resource shares with others or inherits from its template."""
    by_id = {item.get("id"): item for item in cib.iter(attributes.META)}
    shared = Element("shared")
    for item in element.findall(attributes.META):
        if (reference := item.get("id-ref")) or _is_referenced(cib, item):
            shared.append(by_id.get(reference, item) if reference else item)
    shared.extend(resources.get(element.get("template", ""), Element("none")).findall(attributes.META))
    return shared


def _is_referenced(cib: Element, item: Element) -> bool:
    return "id" in item.attrib and any(other.get("id-ref") == item.get("id") for other in cib.iter(item.tag))


def enable_member(cib: Element, group: str, member: str) -> None:
    """Let a member of a group start, with the members before it. A group that is stopped as a whole stays stopped."""
    element = index_resources(cib)[group]
    is_stopped = group != member and _is_equal("target-role", read_attribute(element, "target-role") or "", "Stopped")
    for primitive in element.iter("primitive"):
        if is_stopped:
            _remove_conflicts(cib, primitive, "target-role", "Started")
        else:
            override_attribute(cib, primitive.get("id", ""), "target-role", "Started")
        if primitive.get("id") == member:
            return


def index_operations(resources: Mapping[str, Element]) -> dict[str, list[Element]]:
    """Return the `op` elements that apply to each primitive, by its ID, including shared and inherited ones.

    A primitive inherits an operation from its template unless it has one with the same name and role. The scheduler
    cannot merge the two lists if either is an `id-ref`, and then uses only the primitive's.

    `resources` is the result of `index_resources`.
    """
    by_id = {item.get("id"): item for element in resources.values() for item in element.findall("operations[@id]")}

    def list_own(element: Element) -> list[Element]:
        return [op for item in element.findall("operations") for op in by_id.get(item.get("id-ref"), item)]

    def make_key(op: Element) -> tuple[str, bool, bool]:
        return op.get("name", ""), is_promoted_role(op.get("role", "")), op.get("role") == "Stopped"

    operations = {}
    for name, element in resources.items():
        template = resources.get(element.get("template", ""), Element("none"))
        has_reference = any(item.find("operations[@id-ref]") is not None for item in (element, template))
        inherited = [] if has_reference and element.find("operations") is not None else list_own(template)
        own = list_own(element)
        operations[name] = own + [op for op in inherited if make_key(op) not in map(make_key, own)]
    return operations


def list_monitors(operations: Iterable[Element], role: str) -> list[Element]:
    """Return the recurring monitors for an instance that runs in this role, including disabled ones.

    A monitor without a role applies to every role but the promoted one. The scheduler ignores a monitor whose interval
    is invalid, and all monitors that have the same interval, even if their roles differ.
    """
    role = roles.parse_role(role)

    def applies(op: Element) -> bool:
        return roles.parse_role(op.get("role")) == role if op.get("role") else role != roles.PROMOTED

    intervals = {op: parse_interval_ms(op.get("interval", "")) for op in _iter_monitors(operations)}
    intervals = {op: interval for op, interval in intervals.items() if op.get("interval") not in _MISREAD_INTERVALS}
    counts = Counter(intervals.values())
    return [op for op, interval in intervals.items() if interval and counts[interval] == 1 and applies(op)]


def is_probe_only(operations: Sequence[Element]) -> bool:
    """True if a resource's only monitor has the interval 0, which is how pcs says that it needs no recurring one."""
    return any(op.get("name") == "monitor" for op in operations) and not list(_iter_monitors(operations))


def is_enabled(op: Element) -> bool:
    return is_true(op.get("enabled") or read_attribute(op, "enabled") or "true")


def list_unmanaged(cib: Element, resource: str) -> list[str]:
    """Return the IDs, among a resource and its members, that set `is-managed=false` themselves."""
    element = index_resources(cib).get(resource, Element("none"))
    members = (item for item in element.iter() if item.tag in RESOURCE_TAGS)
    return [item.get("id", "") for item in members if not is_true(read_attribute(item, "is-managed") or "true")]


def _remove_conflicts(cib: Element, element: Element, name: str, value: str) -> None:
    for attribute_set, pair in list(_iter_pairs(element, name)):
        if not _is_equal(name, pair.get("value", ""), value) and not _is_referenced(cib, attribute_set):
            attribute_set.remove(pair)
            if not len(attribute_set):
                element.remove(attribute_set)


def _iter_monitors(operations: Iterable[Element]) -> Iterator[Element]:
    monitors = (op for op in operations if op.get("name") == "monitor")
    return (op for op in monitors if not _ZERO_INTERVAL.fullmatch(op.get("interval", "0")))


def parse_interval_ms(text: str) -> int:
    """Return a number with a unit, or an ISO 8601 duration, in milliseconds. Return 0 if it is invalid."""
    if match := _PLAIN_INTERVAL.match(text):
        return int(match[1]) * _UNIT_US[match[2].lower()] // 1000
    if not _ISO_INTERVAL.fullmatch(text):
        return 0
    date, _, time = text.partition("T")
    parts = re.findall(r"([0-9]+)([A-Za-z])", date + time.replace("M", "m"))
    return 1000 * sum(int(count) * _ISO_UNIT_S[unit] for count, unit in parts)


def _iter_pairs(element: Element, name: str) -> Iterator[tuple[Element, Element]]:
    return ((item, pair) for item, pair in attributes.iter_pairs(element) if pair.get("name") == name)


def _is_equal(name: str, first: str, second: str) -> bool:
    return first.lower() == second.lower() if name == "target-role" else is_true(first) == is_true(second)
