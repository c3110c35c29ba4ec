"""Read and write the name-value pairs of the CIB: meta attributes, cluster properties, defaults and node attributes.

An element can have several sets of pairs. Only its own unconditional sets are read and written; a set with a rule, or
one that refers to another with `id-ref`, is left alone. New IDs may be duplicates; see `ids.ensure_unique`.
"""

from __future__ import annotations

import re
from collections.abc import Iterator
from math import inf
from typing import Literal
from xml.etree.ElementTree import Element, SubElement

from msgspec import Struct

META = "meta_attributes"
PROPERTY_SET_ID = "cib-bootstrap-options"  # takes precedence over all other sets of cluster properties
# The cluster properties that Pacemaker writes by itself.
MANAGED_PROPERTIES = ("dc-version", "cluster-infrastructure", "cluster-name", "last-lrm-refresh", "have-watchdog")
# `hbctl cluster migrate pacemaker` keeps this cluster property until it is complete, and this value until it commits.
MIGRATION_PROPERTY, MIGRATION_PASSIVE = "hbtui-migration", "passive"
TRUE_VALUES = ("true", "on", "yes", "y", "1")  # crm_str_to_boolean()
# The new name of each cluster property that Pacemaker 3.0.2 has renamed (lib/common/options.c). It accepts both, and
# prefers the new one, which earlier releases ignore. So the new one is written only where it is known to be read.
RENAMED_PROPERTIES = {
    "stonith-enabled": "fencing-enabled",
    "stonith-action": "fencing-action",
    "stonith-timeout": "fencing-timeout",
    "stonith-watchdog-timeout": "fencing-watchdog-timeout",
    "stonith-max-attempts": "fencing-max-attempts",
    "fence-reaction": "fencing-reaction",
}
RENAMING_FEATURE_SET = "3.20.5"  # CRM_FEATURE_SET of Pacemaker 3.0.2
SECRET_PLACEHOLDER = "lrm://"  # Pacemaker reads such a value from a file; see cibsecret(8)
_INVALID_ID_CHARS = re.compile(r"[^A-Za-z0-9_.-]")
_SECTIONS = {"": "crm_config", "resource": "rsc_defaults", "operation": "op_defaults"}


class SettingScope(Struct, frozen=True):
    """A part of the CIB with settings that belong to no resource. Without arguments, it is the cluster properties.

    Attributes:
        defaults: Selects the defaults of all resources or of all operations.
        node: Selects the permanent attributes of this node.
    """

    defaults: Literal["", "resource", "operation"] = ""
    node: str = ""

    @property
    def title(self) -> str:
        """Its name in a diff. The space tells it from the ID of a group."""
        if self.node:
            return f"node {self.node}"
        return f"{self.defaults} defaults" if self.defaults else "cluster properties"

    @property
    def set_tag(self) -> str:
        if self.node:
            return "instance_attributes"
        return META if self.defaults else "cluster_property_set"

    def find_element(self, cib: Element) -> Element | None:
        """Return the element that holds its sets, if the CIB has one."""
        if self.node:
            return next((n for n in cib.iterfind("configuration/nodes/node") if n.get("uname") == self.node), None)
        return cib.find(f"configuration/{_SECTIONS[self.defaults]}")

    def create_element(self, cib: Element) -> Element:
        """Like `find_element`, but add the element if it is missing."""
        if (element := self.find_element(cib)) is not None:
            return element
        (parent,) = cib.findall("configuration/nodes" if self.node else "configuration")
        if self.node:  # only a Pacemaker Remote node has no entry until it gets an attribute
            return SubElement(parent, "node", {"id": self.node, "uname": self.node, "type": "remote"})
        return SubElement(parent, _SECTIONS[self.defaults])

    def read(self, cib: Element) -> dict[str, str]:
        """Return its settings by name, without those that Pacemaker manages."""
        element = self.find_element(cib)
        values = {} if element is None else read_values(element, self.set_tag)
        managed = MANAGED_PROPERTIES if self == SettingScope() else ()
        return {name: value for name, value in values.items() if name not in managed}


def list_scopes(cib: Element) -> list[SettingScope]:
    nodes = [SettingScope(node=node.get("uname", "")) for node in cib.iterfind("configuration/nodes/node[@uname]")]
    return [SettingScope(), SettingScope("resource"), SettingScope("operation"), *nodes]


def describe_settings(cib: Element) -> dict[str, list[str]]:
    """Return the NAME=VALUE lines of each scope that has settings, by its title."""
    return {
        scope.title: [f"{name}={value}" for name, value in values.items()]
        for scope in list_scopes(cib)
        if (values := scope.read(cib))
    }


def read_property(cib: Element, name: str) -> str:
    """Return the value of a cluster property, or "" if it is not set. A renamed one may be given by either name."""
    return _read_properties(cib).get(find_effective_name(cib, name), "")


def find_effective_name(cib: Element, name: str) -> str:
    """Return the name under which Pacemaker reads a cluster property from this CIB."""
    for old, new in RENAMED_PROPERTIES.items():
        if name in (old, new):
            return new if has_new_names(cib.get("crm_feature_set", "")) and new in _read_properties(cib) else old
    return name


def has_new_names(feature_set: str) -> bool:
    """True if a Pacemaker with this feature set reads the new names in `RENAMED_PROPERTIES`."""
    return _parse_version(feature_set) >= _parse_version(RENAMING_FEATURE_SET)


def _parse_version(text: str) -> tuple[int, ...]:
    return tuple(map(int, re.findall(r"\d+", text)))


def _read_properties(cib: Element) -> dict[str, str]:
    scope = SettingScope()
    element = scope.find_element(cib)
    return {} if element is None else read_values(element, scope.set_tag)


def read_values(parent: Element, tag: str = META) -> dict[str, str]:
    """Return the values in an element's sets with this tag. If a name is in several sets, the first wins."""
    values: dict[str, str] = {}
    for _, pair in iter_pairs(parent, tag):
        values.setdefault(pair.get("name", ""), pair.get("value", ""))
    return values


def write_value(parent: Element, name: str, value: str, tag: str = META) -> None:
    """Set a value wherever an element's sets with this tag have it, or else add it. "" removes it."""
    existing = [(owner, pair) for owner, pair in iter_pairs(parent, tag) if pair.get("name") == name]
    for owner, pair in existing:
        if value:
            pair.set("value", value)
        else:
            owner.remove(pair)
    if value and not existing:
        sets = list_sets(parent, tag) or [SubElement(parent, tag, {"id": _choose_set_id(parent)})]
        pair_id = _INVALID_ID_CHARS.sub(".", f"{sets[0].get('id')}-{name}")
        SubElement(sets[0], "nvpair", {"id": pair_id, "name": name, "value": value})


def find_overrides(cib: Element, parent: Element, name: str, tag: str = META) -> list[str]:
    """Return the IDs of the sets that `write_value` does not change, and that may take precedence for this name.

    They are the element's conditional and shared sets, and the sets of the resources within it.
    """
    own = list_sets(parent, tag)
    shared = {item.get("id"): item for item in cib.iter(tag)}
    others = [shared.get(item.get("id-ref", item.get("id")), item) for item in parent.iter(tag) if item not in own]
    return [item.get("id", "") for item in others if any(pair.get("name") == name for pair in item.iter("nvpair"))]


def _choose_set_id(parent: Element) -> str:
    if parent.tag == "crm_config":
        return PROPERTY_SET_ID
    return f"nodes-{parent.get('id')}" if parent.tag == "node" else f"{parent.get('id', parent.tag)}-meta"


def list_sets(parent: Element, tag: str) -> list[Element]:
    """Return an element's own unconditional sets in the order of their precedence."""
    sets = [item for item in parent.findall(tag) if item.get("id") and item.find("rule") is None]
    return sorted(sets, key=lambda item: (item.get("id") != PROPERTY_SET_ID, -parse_score(item.get("score", ""))))


def iter_pairs(parent: Element, tag: str = META) -> Iterator[tuple[Element, Element]]:
    """Yield each pair in an element's own unconditional sets with this tag, after the set that contains it."""
    return ((owner, pair) for owner in list_sets(parent, tag) for pair in owner.findall("nvpair[@name]"))


def parse_score(score: str) -> float:
    """Parse a Pacemaker score. A magnitude of 1,000,000 or more is infinite, and invalid text is 0."""
    if score.endswith("INFINITY"):
        return -inf if score.startswith("-") else inf
    try:
        value = float(score or 0)
    except ValueError:
        return 0.0
    if abs(value) < 1_000_000:
        return value
    return inf if value > 0 else -inf
