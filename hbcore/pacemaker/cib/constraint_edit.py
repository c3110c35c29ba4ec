"""Read, write and describe the order, colocation and location constraints of groups.

A simple constraint relates a resource to one other resource or to one node, with roles and a score. Any other one, such
as one with a resource set or a rule, can only be listed and removed, and follows renamed and deleted resources.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from math import inf
from xml.etree.ElementTree import Element, SubElement

from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.errors import ControlError
from hbcore.api.requests.constraint import LOCATION_KINDS
from hbcore.messages import format_message
from hbcore.pacemaker.cib import node_limits, roles
from hbcore.pacemaker.cib.attributes import parse_score
from hbcore.pacemaker.cib.constraints import BAN_ID_PREFIX, MOVE_ID_PREFIX
from hbcore.pacemaker.cib.ids import REFERENCE_TAGS
from hbcore.pacemaker.cib.roles import PROMOTED, STARTED, UNPROMOTED

CONSTRAINTS_PATH = "configuration/constraints"
RELATIONS = ("starts-after", "runs-with", "prefers-apart")  # the options of `hbctl group`
COMPLEX_KIND = "other"
PREFERRED_NODE = "home"
PREFERRED_NODE_SCORE = 100
APART_SCORE = 10_000  # outranks a preferred node and the usual stickiness of a whole group, as with hbcored
_PREFERENCE_SCORES = {"prefers": PREFERRED_NODE_SCORE, "prefers-apart": APART_SCORE}  # other kinds are mandatory
REFERENCE_ATTRS = {  # By tag, the attributes that name a resource or group. Other tags use CONSTRAINT_REF_ATTRS.
    **dict.fromkeys(REFERENCE_TAGS, ("id",)),
    "acl_permission": ("reference",),
}
CONSTRAINT_REF_ATTRS = ("rsc", "with-rsc", "then", "first")  # the constrained resource comes first
_SIMPLE_ATTRS = {  # by tag: the constrained resource, the other side, and the roles of both
    "rsc_order": ("then", "first", "then-action", "first-action"),
    "rsc_colocation": ("rsc", "with-rsc", "rsc-role", "with-rsc-role"),
    "rsc_location": ("rsc", "node", "role", ""),
}
_ROLES_BY_ACTION = {"start": STARTED, "promote": PROMOTED}
_ORDER_SCORES = {"Mandatory": inf, "Optional": 0.0}


class Constraint(Struct, frozen=True):
    """A constraint in the terms of `hbctl constraint`.

    Attributes:
        group: The constrained resource. A resource within a clone is represented by the clone, as in Pacemaker.
        kind: One of `RELATIONS` or `LOCATION_KINDS`, or `COMPLEX_KIND`.
        other: The other resource, or the node. For a complex constraint, all further resources, separated by spaces.
        role: The role of `group` that is constrained. For an order, `PROMOTED` stands for the promote action.
        other_role: The same for `other`.
        score: The strength, from 0 to infinity; the kind gives the sign. An optional order has 0.
        id: The element's ID.
    """

    group: str
    kind: str
    other: str
    role: str = STARTED
    other_role: str = STARTED
    score: float = inf
    id: str = ""

    @property
    def is_override(self) -> bool:
        """True if a move or ban has created it."""
        return self.id.startswith((MOVE_ID_PREFIX, BAN_ID_PREFIX))

    def relates(self, group: str, kind: str, other: str) -> bool:
        """True if it is of this kind, and between these two in any role. Anti-colocation has no direction."""
        pairs = [(group, other), *([(other, group)] if kind == "prefers-apart" else [])]
        return self.kind == kind and (self.group, self.other) in pairs and not self.is_override


def build_constraint(cib: Element, group: str, kind: str, other: str) -> Constraint:
    """Return a constraint with the default roles and score.

    A promotable clone stands for its promoted instance: a virtual IP that runs with a database must not stay on a
    replica. All instances are meant when the clone is located, starts after something, or is colocated with a plain
    clone, such as a lock manager.
    """
    return _build_default(roles.map_clones(cib), group, kind, other)


def _build_default(clones: Mapping[str, Element], group: str, kind: str, other: str) -> Constraint:
    group = _resolve_clone(clones, group)
    score = _PREFERENCE_SCORES.get(kind, inf)
    if kind in LOCATION_KINDS:
        return Constraint(group, kind, other, score=score)
    mode, other_mode = (roles.get_clone_mode(clones[name]) if name in clones else "no" for name in (group, other))
    role = PROMOTED if mode == "promotable" and kind != "starts-after" and other_mode != "yes" else STARTED
    other_role = PROMOTED if other_mode == "promotable" else STARTED
    return Constraint(group, kind, _resolve_clone(clones, other), role, other_role, score)


def list_constraints(cib: Element) -> list[Constraint]:
    clones = roles.map_clones(cib)
    constraints = []
    for element in cib.iterfind(f"{CONSTRAINTS_PATH}/*[@id]"):
        names = list(dict.fromkeys(_list_references(element))) or [element.get("rsc-pattern", "-")]
        constraint = _parse_simple(element, clones) or Constraint(names[0], COMPLEX_KIND, " ".join(names[1:]))
        constraints.append(replace(constraint, id=element.get("id", "")))
    return constraints


def put_constraint(cib: Element, wanted: Constraint, *, may_weaken: bool = False) -> None:
    """Add a simple constraint, or update the one that differs only in its score or in the role of the other side.

    Raises:
        ControlError: It relates a resource to itself, names a role or score that does not apply, or would make a
            mandatory constraint optional without `may_weaken`.
    """
    _validate(cib, wanted)
    related = [item for item in list_constraints(cib) if item.relates(wanted.group, wanted.kind, wanted.other)]
    for item in related:
        is_reversed = item.group != wanted.group
        role, other_role = (item.other_role, item.role) if is_reversed else (item.role, item.other_role)
        if (role, other_role, item.score) == (wanted.role, wanted.other_role, wanted.score):
            return
    existing = next((item for item in related if (item.group, item.role) == (wanted.group, wanted.role)), None)
    if existing is not None and existing.score == inf and wanted.score < inf and not may_weaken:
        raise ControlError("pcmk-constraint-mandatory", id=existing.id)
    _write(cib, replace(wanted, id=existing.id if existing else ""))


def read_relations(cib: Element, group: str) -> dict[str, list[str]]:
    """Return a group's constraints with default roles and scores, as a mapping from kind to the other groups.

    The key `PREFERRED_NODE` holds a list with the group's most preferred node, or [] if it has none.
    """
    relations = {kind: [item.other for item in _list_default_relations(cib, group, kind)] for kind in RELATIONS}
    return relations | {PREFERRED_NODE: [item.other for item in _list_node_preferences(cib, group)[:1]]}


def write_relations(cib: Element, group: str, relation: str, others: Sequence[str]) -> None:
    """Replace the constraints of one kind that `read_relations` returns. Those still wanted are kept unchanged.

    Args:
        cib: The tree to modify.
        group: The constrained group.
        relation: One of `RELATIONS`, or `PREFERRED_NODE`.
        others: The related groups, or at most one node for `PREFERRED_NODE`. Empty removes the relation.

    Raises:
        ControlError: The group is among `others`.
    """
    if relation == PREFERRED_NODE:
        _write_preferred_node(cib, group, others[0] if others else "")
        return
    wanted = [build_constraint(cib, group, relation, other) for other in others]
    for item in _list_default_relations(cib, group, relation):
        if replace(item, id="") not in wanted:
            remove_constraint(cib, item.id)
    # `read_relations` omits a mandatory anti-colocation, so the caller may be unaware that it would weaken one.
    existing = [replace(item, id="") for item in list_constraints(cib)]
    for item in wanted:
        if replace(item, score=inf) not in existing:
            put_constraint(cib, item)


def add_default_roles(cib: Element, clone: str) -> None:
    """Give the default roles to the simple constraints of a clone that has just become promotable."""
    for item in list_constraints(cib):
        if item.kind in RELATIONS and clone in (item.group, item.other):
            default = build_constraint(cib, item.group, item.kind, item.other)
            if item.group == clone:
                _write(cib, replace(item, role=default.role))
            else:
                _write(cib, replace(item, other_role=default.other_role))


def remove_roles(cib: Element, clone: str) -> None:
    """Remove the roles of a clone that will no longer be promotable. A location constraint goes along with its role.

    Raises:
        ControlError: A complex constraint names one of its roles.
    """
    clones = roles.map_clones(cib)
    for item in list_constraints(cib):
        if item.kind == COMPLEX_KIND:
            element = _find_element(cib, item.id)
            names = [_resolve_clone(clones, name) for name in _list_references(element)]
            if clone in names and _names_role(element):
                raise ControlError("pcmk-clone-constraint", group=clone, id=item.id)
        elif item.group == clone and item.role != STARTED:
            if item.kind in LOCATION_KINDS:
                remove_constraint(cib, item.id)
            else:
                _write(cib, replace(item, role=STARTED))
        elif item.other == clone and item.other_role != STARTED:
            _write(cib, replace(item, other_role=STARTED))


def format_score(score: float) -> str:
    return "INFINITY" if score == inf else str(int(score))


def remove_constraint(cib: Element, constraint_id: str) -> None:
    _find_section(cib).remove(_find_element(cib, constraint_id))


def describe_constraints(cib: Element) -> dict[str, list[str]]:
    """Return a sentence that describes each constraint, keyed by the resource or group that it constrains.

    A complex constraint is listed under the first resource that it names, and a fencing level under each of its
    devices.
    """
    descriptions: dict[str, list[str]] = {}
    limits = {location.get("id"): nodes for location, nodes in node_limits.iter_limits(cib)}
    for constraint in list_constraints(cib):
        text = _describe(constraint)
        if nodes := limits.get(constraint.id):
            text = format_message("pcmk-constraint-nodes", group=constraint.group, nodes=", ".join(nodes))
        descriptions.setdefault(constraint.group, []).append(text)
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

    Pacemaker rejects a configuration with dangling references, or with an empty tag or resource set.
    """
    for tags in cib.findall("configuration/tags"):
        for tag in tags.findall("tag"):
            if _remove_children(tag, "id", name) and tag.find("obj_ref") is None:
                tags.remove(tag)
                remove_references(cib, tag.get("id", ""))
    section = _find_section(cib)
    shrunk = set[Element]()
    for constraint in section:
        for resource_set in constraint.findall("resource_set"):
            if not _remove_children(resource_set, "id", name):
                continue
            shrunk.add(constraint)
            if resource_set.find("resource_ref") is None:
                constraint.remove(resource_set)
                shrunk |= {item for item in section if _remove_children(item, "id-ref", resource_set.get("id", ""))}
    for constraint in list(section):
        is_named = name in [constraint.get(attribute) for attribute in CONSTRAINT_REF_ATTRS]
        if is_named or (constraint in shrunk and _is_void(cib, constraint)):
            section.remove(constraint)
    _replace_fence_device(cib, name, "")


def _remove_children(parent: Element, attribute: str, value: str) -> bool:
    """Remove the children whose attribute has this value, and return whether there were any."""
    matches = [child for child in parent if child.get(attribute) == value]
    for child in matches:
        parent.remove(child)
    return bool(matches)


def _is_void(cib: Element, constraint: Element) -> bool:
    """True if a constraint has no set left, or has a single resource to order or colocate in a set of its own."""
    sets = constraint.findall("resource_set")
    if len(sets) != 1 or constraint.tag not in ("rsc_order", "rsc_colocation"):
        return not sets
    references = [item.get("id") for item in sets[0].iterfind("resource_ref")]
    is_shared = any(item.get("id-ref") == sets[0].get("id") for item in cib.iter("resource_set"))
    groupings = [item.get("id") for item in cib.iter() if item.tag in ("tag", "template")]  # they stand for several
    return len(references) == 1 and references[0] not in groupings and not is_shared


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


def _find_section(cib: Element) -> Element:
    section = cib.find(CONSTRAINTS_PATH)
    assert section is not None, "every CIB has a constraints section"
    return section


def _find_element(cib: Element, constraint_id: str) -> Element:
    return next(element for element in _find_section(cib) if element.get("id") == constraint_id)


def _resolve_clone(clones: Mapping[str, Element], name: str) -> str:
    return clones[name].get("id", "") if name in clones else name


def _names_role(constraint: Element) -> bool:
    """True if any part of a constraint refers to promoted or unpromoted instances."""
    return any(
        roles.parse_role(value) in (PROMOTED, UNPROMOTED, "promote", "demote")
        for element in constraint.iter()
        for name, value in element.items()
        if name.endswith(("role", "action"))
    )


def _parse_simple(element: Element, clones: Mapping[str, Element]) -> Constraint | None:
    """Return the constraint that an element expresses, or None if it is complex."""
    if element.tag not in _SIMPLE_ATTRS or len(element):
        return None
    extra = {name: value for name, value in element.items() if (name, value) != ("symmetrical", "true")}
    group, other, role, other_role = (extra.pop(name, "") for name in _SIMPLE_ATTRS[element.tag])
    score: float | None
    if element.tag == "rsc_order":
        kind = "starts-after"
        score = _ORDER_SCORES.get(extra.pop("kind", "Mandatory"))
        actions = role or other_role or "start", other_role or "start"  # then-action defaults to first-action
        role, other_role = (_ROLES_BY_ACTION.get(action, "") for action in actions)
    else:
        score = parse_score(extra.pop("score", ""))
        kind = (LOCATION_KINDS if element.tag == "rsc_location" else ("runs-with", "prefers-apart"))[score < 0]
        role, other_role = roles.parse_role(role), roles.parse_role(other_role)
    has_known_roles = {role, other_role} <= {STARTED, PROMOTED, UNPROMOTED}
    if not group or not other or score is None or not has_known_roles or extra.keys() - {"id"}:
        return None
    other = other if kind in LOCATION_KINDS else _resolve_clone(clones, other)
    return Constraint(_resolve_clone(clones, group), kind, other, role, other_role, abs(score))


def _validate(cib: Element, constraint: Constraint) -> None:
    kind = constraint.kind
    clones = roles.map_clones(cib)
    if constraint.group == constraint.other and kind in RELATIONS:
        raise ControlError("constraint-self-reference", kind=kind, group=constraint.group)
    for name, role in ((constraint.group, constraint.role), (constraint.other, constraint.other_role)):
        if role != STARTED and (name not in clones or roles.get_clone_mode(clones[name]) != "promotable"):
            raise ControlError("pcmk-not-promotable", name=name)
    if kind == "starts-after" and UNPROMOTED in (constraint.role, constraint.other_role):
        raise ControlError("pcmk-order-role")
    if kind == "starts-after" and constraint.score not in _ORDER_SCORES.values():
        raise ControlError("pcmk-order-score")
    if kind != "starts-after" and constraint.score == 0:
        raise ControlError("pcmk-score-zero")


def _write(cib: Element, constraint: Constraint) -> None:
    """Write a simple constraint over the element with its ID, or to a new element if it has none."""
    kind = constraint.kind
    both_roles = (constraint.role, constraint.other_role)
    if kind == "starts-after":
        tag = "rsc_order"
    else:
        tag = "rsc_location" if kind in LOCATION_KINDS else "rsc_colocation"
    if tag == "rsc_order":
        actions = {role: action for action, role in _ROLES_BY_ACTION.items()}
        role_values = [actions[role] if PROMOTED in both_roles else "" for role in both_roles]
        strength = {"kind": "" if constraint.score else "Optional"}
    else:
        role_values = ["" if role == STARTED else roles.format_role(cib, role) for role in both_roles]
        strength = {"score": ("-" if kind in ("prefers-apart", "avoids") else "") + format_score(constraint.score)}
    values = dict(zip(_SIMPLE_ATTRS[tag], (constraint.group, constraint.other, *role_values), strict=True)) | strength
    element = _find_element(cib, constraint.id) if constraint.id else SubElement(_find_section(cib), tag)
    element.attrib = {"id": constraint.id or f"{constraint.group}-{kind}-{constraint.other}"}
    element.attrib |= {name: value for name, value in values.items() if value}


def _describe(constraint: Constraint) -> str:
    if constraint.kind == COMPLEX_KIND or constraint.is_override:
        names = ", ".join([constraint.group, *constraint.other.split()])
        return format_message("pcmk-constraint-other", id=constraint.id, names=names)
    group, other = (
        name if role == STARTED else f"{name} ({role})"
        for name, role in ((constraint.group, constraint.role), (constraint.other, constraint.other_role))
    )
    if constraint.kind == "prefers-apart" and constraint.score == inf:
        return format_message("pcmk-constraint-always-apart", group=group, other=other)
    text = format_message(f"pcmk-constraint-{constraint.kind}", group=group, other=other)
    if constraint.score == _PREFERENCE_SCORES.get(constraint.kind, inf):
        return text
    return format_message("pcmk-constraint-score", text=text, score=format_score(constraint.score))


def _list_default_relations(cib: Element, group: str, kind: str) -> list[Constraint]:
    clones = roles.map_clones(cib)
    return [
        item
        for item in list_constraints(cib)
        if replace(item, id="") == _build_default(clones, group, kind, item.other)
    ]


def _list_node_preferences(cib: Element, group: str) -> list[Constraint]:
    """Return the group's node preferences that apply to all roles, highest score first."""
    preferences = [
        item
        for item in list_constraints(cib)
        if item.relates(group, "prefers", item.other) and item.role == STARTED and item.score
    ]
    return sorted(preferences, key=lambda item: -item.score)


def _write_preferred_node(cib: Element, group: str, node: str) -> None:
    """Set the group's preferred node, or remove its highest preference if `node` is "".

    If the node already has a lower preference, it swaps places with the previously preferred node.
    """
    preferences = _list_node_preferences(cib, group)
    if not preferences and node:
        _write(cib, build_constraint(cib, group, "prefers", node))
    elif preferences and not node:
        remove_constraint(cib, preferences[0].id)
    elif preferences:
        for item in preferences[1:]:
            if item.other == node:
                _find_element(cib, item.id).set("node", preferences[0].other)
        _find_element(cib, preferences[0].id).set("node", node)
