"""Read and write the location constraint that limits a group to some nodes.

It has one rule, which bans every node that it does not name, so it also covers a node that joins later. With
`resource-discovery="never"`, Pacemaker does not probe the group on those nodes, and they need none of its agents
("Pacemaker Explained", Location Properties).
"""

from __future__ import annotations

from collections.abc import Iterator, Sequence
from xml.etree.ElementTree import Element, SubElement

LIMITS_PATH = "configuration/constraints/rsc_location[@resource-discovery='never'][@rsc]"


def build_limit(group: str, nodes: Sequence[str]) -> Element:
    """Return the constraint that keeps `group` on `nodes`."""
    name = f"{group}-nodes"
    location = Element("rsc_location", {"id": name, "rsc": group, "resource-discovery": "never"})
    rule = SubElement(location, "rule", {"id": f"{name}-rule", "score": "-INFINITY", "boolean-op": "and"})
    for number, node in enumerate(nodes, 1):
        SubElement(rule, "expression", id=f"{name}-{number}", attribute="#uname", operation="ne", value=node)
    return location


def map_limits(cib: Element) -> dict[str, list[str]]:
    """Return the nodes of each group that is limited."""
    return {location.get("rsc", ""): nodes for location, nodes in iter_limits(cib)}


def read_nodes(cib: Element, group: str) -> list[str]:
    """Return the nodes to which the group is limited; [] if it is not."""
    return map_limits(cib).get(group, [])


def write_nodes(cib: Element, group: str, nodes: Sequence[str]) -> None:
    """Limit the group to `nodes`, or remove its limit if there are none."""
    if set(nodes) == set(read_nodes(cib, group)):
        return
    (section,) = cib.iterfind("configuration/constraints")
    for location, _ in list(iter_limits(cib)):
        if location.get("rsc") == group:
            section.remove(location)
    if nodes:
        section.append(build_limit(group, nodes))


def list_excluded_resources(cib: Element, node: str) -> set[str]:
    """Return the IDs of the primitives that a limit keeps Pacemaker from probing on `node`."""
    limited = {location.get("rsc") for location, nodes in iter_limits(cib) if node not in nodes}
    items = (item for item in cib.iterfind("configuration/resources//*[@id]") if item.get("id") in limited)
    return {primitive.get("id", "") for item in items for primitive in item.iter("primitive")}


def iter_limits(cib: Element) -> Iterator[tuple[Element, list[str]]]:
    """Yield each constraint that has the form of `build_limit`, with its nodes."""
    for location in cib.iterfind(LIMITS_PATH):
        if len(location) != 1 or location.get("role"):
            continue
        (rule,) = location
        is_ban = rule.get("score") == "-INFINITY" and rule.get("boolean-op", "and") == "and" and not rule.get("role")
        if is_ban and {(test.get("attribute"), test.get("operation")) for test in rule} == {("#uname", "ne")}:
            yield location, [test.get("value", "") for test in rule]
