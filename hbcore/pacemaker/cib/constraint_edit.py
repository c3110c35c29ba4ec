"""Read, write and describe the order, colocation and location constraints of groups.

Only simple constraints are editable: the forms in `RELATION_FORMS`, and the preferred node. One with a resource set, a
role or another score is described, but changes only when a resource that it names is renamed or deleted.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from xml.etree.ElementTree import Element, SubElement

from msgspec import Struct

from hbcore.messages import format_message
from hbcore.pacemaker.cib.constraints import MOVE_ID_PREFIX, parse_score

CONSTRAINTS_PATH = "configuration/constraints"
PREFERRED_NODE = "home"
PREFERRED_NODE_SCORE = "100"
REFERENCE_ATTRS = {  # By tag, the attributes that name a resource or group. Other tags use CONSTRAINT_REF_ATTRS.
    "resource_ref": ("id",),
    "obj_ref": ("id",),
    "acl_permission": ("reference",),
}
CONSTRAINT_REF_ATTRS = ("rsc", "with-rsc", "first", "then")


class ConstraintForm(Struct, frozen=True):
    """The XML form of a simple constraint between two groups.

    Attributes:
        tag: The element's tag.
        subject_attr: The attribute that names the constrained group.
        other_attr: The attribute that names the other group.
        required: Attributes that must be present with these values.
        defaults: Attributes that may be present, but only with these default values.
    """

    tag: str
    subject_attr: str
    other_attr: str
    required: Mapping[str, str]
    defaults: Mapping[str, str]


RELATION_FORMS = {  # keyed by the option of `hbctl group`
    "starts-after": ConstraintForm(
        "rsc_order",
        "then",
        "first",
        {},
        {"kind": "Mandatory", "symmetrical": "true", "first-action": "start", "then-action": "start"},
    ),
    "runs-with": ConstraintForm("rsc_colocation", "rsc", "with-rsc", {"score": "INFINITY"}, {}),
    "never-with": ConstraintForm("rsc_colocation", "rsc", "with-rsc", {"score": "-INFINITY"}, {}),
}


def read_relations(cib: Element, group: str) -> dict[str, list[str]]:
    """Return a group's simple constraints, as a mapping from kind (such as "starts-after") to the other groups.

    The key `PREFERRED_NODE` holds a list with the group's most preferred node, or [] if it has none.
    """
    relations: dict[str, list[str]] = {relation: [] for relation in (*RELATION_FORMS, PREFERRED_NODE)}
    for constraint in cib.iterfind(f"{CONSTRAINTS_PATH}/*"):
        relation = _classify_constraint(constraint)
        if relation and constraint.get(RELATION_FORMS[relation].subject_attr) == group:
            relations[relation].append(constraint.get(RELATION_FORMS[relation].other_attr, ""))
    relations[PREFERRED_NODE] = [constraint.get("node", "") for constraint in _list_node_preferences(cib, group)[:1]]
    return relations


def write_relations(cib: Element, group: str, relation: str, others: Sequence[str]) -> None:
    """Replace a group's constraints of one kind, such as "starts-after". Those still wanted are kept unchanged.

    Args:
        cib: The tree to modify.
        group: The constrained group.
        relation: A key of `RELATION_FORMS`, or `PREFERRED_NODE`.
        others: The related groups, or at most one node for `PREFERRED_NODE`. Empty removes the relation.
    """
    section = cib.find(CONSTRAINTS_PATH)
    assert section is not None, "every CIB has a constraints section"
    if relation == PREFERRED_NODE:
        _write_preferred_node(cib, section, group, others[0] if others else "")
        return
    form = RELATION_FORMS[relation]
    to_add = list(others)
    for constraint in list(section):
        if _classify_constraint(constraint) != relation or constraint.get(form.subject_attr) != group:
            continue
        if constraint.get(form.other_attr) in to_add:
            to_add.remove(constraint.get(form.other_attr, ""))
        else:
            section.remove(constraint)
    for other in to_add:
        attrs = {form.subject_attr: group, form.other_attr: other, **form.required}
        SubElement(section, form.tag, {"id": f"{group}-{relation}-{other}", **attrs})


def list_relations(cib: Element) -> Iterator[tuple[str, str, list[str]]]:
    """Yield the ID, the kind and the resources of each order and colocation constraint.

    The kind is a key of `RELATION_FORMS`, or "" for a complex constraint. The constrained resource comes first.
    """
    for constraint in cib.iterfind(f"{CONSTRAINTS_PATH}/*"):
        if relation := _classify_constraint(constraint):
            form = RELATION_FORMS[relation]
            yield (
                constraint.get("id", ""),
                relation,
                [constraint.get(a, "") for a in (form.subject_attr, form.other_attr)],
            )
        elif constraint.tag in ("rsc_order", "rsc_colocation") and (names := list(_list_references(constraint))):
            yield constraint.get("id", ""), "", names


def remove_constraint(cib: Element, constraint_id: str) -> None:
    section = cib.find(CONSTRAINTS_PATH)
    assert section is not None, "every CIB has a constraints section"
    section.remove(next(constraint for constraint in section if constraint.get("id") == constraint_id))


def describe_constraints(cib: Element) -> dict[str, list[str]]:
    """Return a sentence that describes each constraint, keyed by the resource or group that it constrains.

    A complex constraint is listed under the first resource that it names, and a fencing level under each of its
    devices.
    """
    descriptions: dict[str, list[str]] = {}
    for constraint in cib.iterfind(f"{CONSTRAINTS_PATH}/*"):
        relation = _classify_constraint(constraint)
        if relation:
            group, other = (
                constraint.get(RELATION_FORMS[relation].subject_attr, ""),
                constraint.get(RELATION_FORMS[relation].other_attr, ""),
            )
            descriptions.setdefault(group, []).append(
                format_message(f"pcmk-constraint-{relation}", group=group, other=other)
            )
        elif _is_node_preference(constraint):
            text = format_message("pcmk-constraint-prefers", group=constraint.get("rsc"), other=constraint.get("node"))
            descriptions.setdefault(constraint.get("rsc", ""), []).append(text)
        elif resources := list(_list_references(constraint)):
            text = format_message(
                "pcmk-constraint-other", id=constraint.get("id"), names=", ".join(dict.fromkeys(resources))
            )
            descriptions.setdefault(resources[0], []).append(text)
    for level in cib.iterfind("configuration/fencing-topology/fencing-level"):
        for device in level.get("devices", "").split(","):
            descriptions.setdefault(device, []).append(
                format_message("pcmk-fencing-level", id=level.get("id"), device=device)
            )
    return descriptions


def rename_references(cib: Element, old: str, new: str) -> None:
    """Update all references in the configuration to a renamed resource or group."""
    for element in cib.iterfind("configuration//*"):
        for attribute in _get_reference_attrs(element):
            if element.get(attribute) == old:
                element.set(attribute, new)
    _replace_fence_device(cib, old, new)


def remove_references(cib: Element, name: str) -> None:
    """Remove a deleted resource or group from constraints, tags and fencing levels.

    Pacemaker rejects a configuration with dangling references.
    """
    for path in (CONSTRAINTS_PATH, "configuration/tags"):
        section = cib.find(path)
        for entry in list(section) if section is not None else ():
            containers = entry.findall("resource_set") if path == CONSTRAINTS_PATH else [entry]
            for container in containers:
                for reference in list(container):
                    if reference.get("id") == name and reference.tag in REFERENCE_ATTRS:
                        container.remove(reference)
            emptied = bool(containers) and not any(
                reference.tag in REFERENCE_ATTRS for container in containers for reference in container
            )
            if section is not None and (
                emptied or name in [entry.get(attribute) for attribute in CONSTRAINT_REF_ATTRS]
            ):
                section.remove(entry)
    _replace_fence_device(cib, name, "")


def _replace_fence_device(cib: Element, old: str, new: str) -> None:
    """Rename a device in the fencing levels, or remove it if `new` is "". A level without devices is removed."""
    topology = cib.find("configuration/fencing-topology")
    for level in list(topology) if topology is not None else ():
        devices = level.get("devices", "").split(",")
        if old in devices:
            remaining = [new if device == old else device for device in devices if new or device != old]
            level.set("devices", ",".join(remaining))
            if not remaining and topology is not None:
                topology.remove(level)


def _get_reference_attrs(element: Element) -> Sequence[str]:
    return REFERENCE_ATTRS.get(element.tag, CONSTRAINT_REF_ATTRS)


def _list_references(constraint: Element) -> Iterator[str]:
    """Yield the resources and groups that a constraint names."""
    for element in constraint.iter():
        yield from (name for attribute in _get_reference_attrs(element) if (name := element.get(attribute)))


def _classify_constraint(constraint: Element) -> str:
    """Return the key in `RELATION_FORMS` that the constraint matches exactly, or ""."""
    for relation, form in RELATION_FORMS.items():
        if (
            constraint.tag != form.tag
            or len(constraint)
            or not constraint.get(form.subject_attr)
            or not constraint.get(form.other_attr)
        ):
            continue
        extra_attrs = {
            key: value for key, value in constraint.items() if key not in ("id", form.subject_attr, form.other_attr)
        }
        allowed = {**form.defaults, **form.required}
        if form.required.keys() <= extra_attrs.keys() and all(
            allowed.get(key) == value for key, value in extra_attrs.items()
        ):
            return relation
    return ""


def _is_node_preference(constraint: Element) -> bool:
    """True for a simple location constraint with a positive score and no role that was not created by a move."""
    plain = set(constraint.keys()) <= {"id", "rsc", "node", "score"} and not constraint.get("id", "").startswith(
        MOVE_ID_PREFIX
    )
    return (
        constraint.tag == "rsc_location"
        and plain
        and bool(constraint.get("rsc"))
        and parse_score(constraint.get("score", "")) > 0
    )


def _list_node_preferences(cib: Element, group: str) -> list[Element]:
    """Return the group's node preferences, highest score first."""
    preferences = [
        constraint
        for constraint in cib.iterfind(f"{CONSTRAINTS_PATH}/rsc_location")
        if _is_node_preference(constraint) and constraint.get("rsc") == group
    ]
    return sorted(preferences, key=lambda constraint: -parse_score(constraint.get("score", "")))


def _write_preferred_node(cib: Element, section: Element, group: str, node: str) -> None:
    """Set the group's preferred node, or remove its highest preference if `node` is "".

    If the node already has a lower preference, it swaps places with the previously preferred node.
    """
    preferences = _list_node_preferences(cib, group)
    if not preferences and node:
        attrs = {"id": f"{group}-{PREFERRED_NODE}", "rsc": group, "node": node, "score": PREFERRED_NODE_SCORE}
        SubElement(section, "rsc_location", attrs)
    elif preferences and not node:
        section.remove(preferences[0])
    elif preferences:
        for constraint in preferences[1:]:
            if constraint.get("node") == node:
                constraint.set("node", preferences[0].get("node", ""))
        preferences[0].set("node", node)
