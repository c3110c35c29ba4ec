"""Read the parameters that an agent gets, by name ("Pacemaker Explained", chapters "Rules" and "Reusing Parts").

Their order in the CIB means nothing: crmsh keeps the order in which they were typed, and pcs sorts them. A parameter
may also come from a template, from the enclosing group or clone, or from another resource through `id-ref`.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping
from xml.etree.ElementTree import Element

from hbcore.pacemaker.cib import rules
from hbcore.pacemaker.cib.attributes import parse_score

_SET_TAG = "instance_attributes"


class ParameterIndex:
    """The parameters of all resources in a CIB."""

    def __init__(self, cib: Element) -> None:
        elements = cib.findall("configuration//*")
        self._by_id = {item.get("id"): item for item in elements if "id" in item.attrib}
        self._parents = {child: item for item in elements for child in item if child.tag in ("primitive", "group")}

    def read(self, primitive: Element | None, node_attributes: Mapping[str, str], at: float) -> dict[str, str]:
        """Return a primitive's parameters on a node with these attributes, at the Unix time `at`."""
        values: dict[str, str] = {}
        for attribute_set in self._iter_sets(primitive):
            conditions = map(self._resolve, attribute_set.iterfind("rule"))
            if all(rules.is_match(rule, node_attributes, at) for rule in conditions):
                for pair in attribute_set.iterfind("nvpair"):
                    source = self._resolve(pair)  # a reference may give the value another name
                    values.setdefault(pair.get("name", source.get("name", "")), source.get("value", ""))
        return values

    def _iter_sets(self, element: Element | None) -> Iterator[Element]:
        """Yield the sets that apply to a resource, in the order of their precedence."""
        while element is not None:
            template = self._by_id.get(element.get("template"), Element("none"))
            sets = map(self._resolve, [*element.iterfind(_SET_TAG), *template.iterfind(_SET_TAG)])
            yield from sorted(sets, key=lambda item: -parse_score(item.get("score", "")))
            element = self._parents.get(element)

    def _resolve(self, element: Element) -> Element:
        return self._by_id.get(element.get("id-ref"), element)
