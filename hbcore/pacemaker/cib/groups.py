"""Implement `hbctl group add`, `edit` and `delete` on a CIB tree.

A standalone primitive counts as a group of one, as crm_mon shows it. The functions modify the given tree in place and
leave unrelated elements untouched. Pacemaker's own tools validate the result later.
"""

from __future__ import annotations

from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from xml.etree.ElementTree import Element, SubElement

from msgspec import Struct, field

from hbcore.api.errors import ControlError
from hbcore.messages import format_message
from hbcore.pacemaker.cib import attributes, clones, constraint_edit, ids, node_limits, policies, primitives, roles
from hbcore.pacemaker.cib.constraints import RESOURCE_TAGS
from hbcore.pacemaker.cib.primitives import VIP_AGENT, PrimitiveSpec

RESOURCES_PATH = "configuration/resources"
DEFAULT_OP_TIMEOUT = f"{primitives.DEFAULT_OP_TIMEOUT_S}s"
TimeoutLookup = Callable[[PrimitiveSpec], Mapping[str, int]]  # the agent's recommended timeouts in seconds, by action
OTHER_CONSTRAINTS = "other constraints"  # with the space, it cannot be the ID of a group
HOLD_ID_SUFFIX = "-held-by-hbctl"  # marks the meta attributes that hold_stopped() adds
WRAPPER_ID_SUFFIX = "-group"  # names the group that is created when a resource is added to a standalone one


class CibGroupSettings(Struct, frozen=True):
    """Settings of the group itself. None leaves a setting unchanged.

    Attributes:
        note: The description; "" removes it.
        relations: By relation, the other groups or the preferred node. See `constraint_edit.write_relations`.
        clone: Whether it runs as a clone.
        meta: The meta attributes to set; "" removes one.
        nodes: The only nodes that may run it; an empty list removes the limit.
    """

    name: str | None = None
    note: str | None = None
    relations: Mapping[str, Sequence[str]] = field(default_factory=dict)
    clone: roles.CloneMode | None = None
    meta: Mapping[str, str] = field(default_factory=dict)
    nodes: Sequence[str] | None = None


class CibMemberEdits(Struct, frozen=True):
    """Changes to the members of an existing group. Members are identified by ID, and specs use haresources syntax.

    Attributes:
        changed: The new spec of each changed member.
        dropped: The members to remove.
        added: (predecessor, spec) for each new member. The predecessor "" inserts it first.
    """

    changed: Mapping[str, str] = field(default_factory=dict)
    dropped: Sequence[str] = ()
    added: Sequence[tuple[str, str]] = ()


def list_names(cib: Element) -> list[str]:
    """Return the IDs of all top-level groups, clones, bundles and primitives."""
    return [element.get("id", "") for element in cib.iterfind(f"{RESOURCES_PATH}/*") if element.tag in RESOURCE_TAGS]


def map_resources_to_groups(cib: Element) -> dict[str, str]:
    return {member: name for name in list_names(cib) for member in get_members(cib, name)}


def find_element(cib: Element, name: str) -> Element:
    """Return the top-level element with this ID, which must be one of `list_names`."""
    return next(element for element in cib.iterfind(f"{RESOURCES_PATH}/*") if element.get("id") == name)


def find_primitive(cib: Element, member: str) -> Element:
    return next(item for item in cib.iterfind(f"{RESOURCES_PATH}//primitive") if item.get("id") == member)


def read_meta(item: Element) -> dict[str, str]:
    """Return the meta attributes of a top-level element. Those of a group in a clone override the clone's."""
    content = clones.get_content(item)
    values = attributes.read_values(item) | (attributes.read_values(content) if content.tag == "group" else {})
    return {name: value for name, value in values.items() if name != "promotable"}


def get_members(cib: Element, name: str) -> dict[str, PrimitiveSpec]:
    """Return the primitives of a group by ID, in start order."""
    return {
        primitive.get("id", ""): primitives.from_element(primitive)
        for primitive in find_element(cib, name).iter("primitive")
    }


def add(cib: Element, spec_texts: Sequence[str], settings: CibGroupSettings, get_timeouts: TimeoutLookup) -> str:
    """Add a group and return its name. A single resource is added as a standalone primitive.

    Args:
        cib: The tree to modify.
        spec_texts: The resources in haresources syntax, in start order.
        settings: The group's settings. Without a name, one is derived from its resources.
        get_timeouts: Looks up the timeouts that a resource's agent recommends.

    Raises:
        ControlError: A resource spec is invalid, or the name is invalid or in use.
    """
    specs = [primitives.parse(text) for text in spec_texts]
    services = [spec for spec in specs if spec.agent != VIP_AGENT] or specs
    name = (
        ids.validate_new_id(cib, settings.name) if settings.name else ids.choose_free_id(cib, services[-1].short_name)
    )
    section = cib.find(RESOURCES_PATH)
    assert section is not None, "every CIB has a resources section"
    is_clone = settings.clone in ("yes", "promotable")
    with ids.ensure_unique(cib):
        if len(specs) == 1 and is_clone:
            section.append(_build_member(cib, name, specs[0], get_timeouts))
        elif len(specs) == 1:
            section.append(primitives.build_element(name, specs[0], get_timeouts(specs[0])))
        else:
            group_id = ids.choose_free_id(cib, f"{name}{WRAPPER_ID_SUFFIX}") if is_clone else name
            group = SubElement(section, "group", {"id": group_id})
            for spec in specs:
                group.append(_build_member(cib, name, spec, get_timeouts))
        clones.set_mode(cib, section[-1], settings.clone or "no").set("id", name)
        _apply_settings(cib, name, settings)
    return name


def edit(
    cib: Element, name: str, edits: CibMemberEdits, settings: CibGroupSettings, get_timeouts: TimeoutLookup
) -> str:
    """Edit a group and return its name, which changes if it is renamed, or is wrapped in or taken out of an element.

    Raises:
        ControlError: A spec or name is invalid, no resource would remain, or the element does not support the edit.
    """
    with ids.ensure_unique(cib):
        item = find_element(cib, name)
        if settings.clone == "no":
            item = clones.set_mode(cib, item, "no")
        if edits.added and item.tag == "primitive":
            item = _wrap_in_group(cib, item)
        _edit_content(cib, item, edits, get_timeouts)
        if settings.clone is not None:
            item = clones.set_mode(cib, item, settings.clone)
        name = item.get("id", "")
        if settings.name and settings.name != name:
            if item.tag == "primitive":
                raise ControlError("pcmk-primitive-rename", group=name)
            item.set("id", ids.validate_new_id(cib, settings.name))
            constraint_edit.rename_references(cib, name, settings.name)
            name = settings.name
        _apply_settings(cib, name, settings)
    return name


def update_member(cib: Element, member: str, parameters: Mapping[str, str], policy: Mapping[str, str]) -> None:
    """Change some parameters of a primitive, and apply a policy as described in `policies`.

    Raises:
        ControlError: The primitive uses a template or shared attributes, or the policy does not fit it.
    """
    primitive = find_primitive(cib, member)
    clone = roles.map_clones(cib).get(member)
    is_promotable = clone is not None and roles.get_clone_mode(clone) == "promotable"
    if not is_promotable and any(policy.get(key) for key in policies.PROMOTION_KEYS):
        raise ControlError("pcmk-not-promotable", name=member)
    with ids.ensure_unique(cib):
        _update_parameters(primitive, primitives.from_element(primitive).with_parameters(parameters))
        policies.set_policy(primitive, policy)
        if is_promotable and "promoted_monitor_interval" in policy:
            policies.set_promoted_monitor(cib, primitive, policy["promoted_monitor_interval"])
    if policy.keys() & {"monitor_interval", "promoted_monitor_interval"}:
        policies.require_distinct_intervals(primitive)


def list_promotable_members(cib: Element) -> set[Element]:
    """Return the primitives of all promotable clones."""
    promotable = (item for item in cib.iterfind(f"{RESOURCES_PATH}/*") if roles.get_clone_mode(item) == "promotable")
    return {primitive for item in promotable for primitive in item.iter("primitive")}


def prepare_promotion(cib: Element, primitive: Element, get_timeouts: TimeoutLookup) -> None:
    """Complete a primitive that has become part of a promotable clone.

    It gets operations for its roles. If its agent takes notifications, which replication agents such as DRBD's require,
    they are enabled unless the clone has that setting.
    """
    timeouts = get_timeouts(primitives.from_element(primitive))
    clone = roles.map_clones(cib)[primitive.get("id", "")]
    with ids.ensure_unique(cib):
        policies.add_role_operations(cib, primitive, timeouts)
        if "notify" in timeouts and "notify" not in attributes.read_values(clone):
            attributes.write_value(clone, "notify", "true")


def delete(cib: Element, name: str) -> None:
    """Delete a group, and all references to it and its members."""
    item = find_element(cib, name)
    section = cib.find(RESOURCES_PATH)
    assert section is not None, "every CIB has a resources section"
    for element in item.iter():
        if element.tag in RESOURCE_TAGS:
            constraint_edit.remove_references(cib, element.get("id", ""))
    section.remove(item)


def hold_stopped(cib: Element, name: str, until: str) -> None:
    """Stop a group or resource until `release_holds` is called, or at the latest until `until` (ISO 8601)."""
    hold_id = f"{name}{HOLD_ID_SUFFIX}"
    meta = SubElement(
        next(element for element in cib.iter() if element.get("id") == name and element.tag in RESOURCE_TAGS),
        "meta_attributes",
    )
    meta.attrib |= {"id": hold_id, "score": "INFINITY"}
    date_rule = SubElement(meta, "rule", {"id": f"{hold_id}-rule", "score": "INFINITY"})
    SubElement(date_rule, "date_expression", {"id": f"{hold_id}-until", "operation": "lt", "end": until})
    SubElement(meta, "nvpair", {"id": f"{hold_id}-role", "name": "target-role", "value": "Stopped"})


def release_holds(cib: Element, names: Iterable[str]) -> None:
    """Remove the temporary stop that `hold_stopped` has placed on these groups or resources."""
    holds = [f"{name}{HOLD_ID_SUFFIX}" for name in names]
    for item in list(cib.iter()):
        for meta in item.findall("meta_attributes"):
            if meta.get("id") in holds:
                item.remove(meta)


def choose_predecessor(cib: Element, name: str, spec_text: str) -> str:
    """Return the member after which a new resource is inserted by default, or "" to insert it first.

    An address goes after the last address, and any other resource at the end.
    """
    members = get_members(cib, name)
    addresses = [member for member, spec in members.items() if spec.agent == VIP_AGENT]
    if primitives.parse(spec_text).agent == VIP_AGENT:
        return addresses[-1] if addresses else ""
    return list(members)[-1]


def describe_all(cib: Element) -> dict[str, list[str]]:
    """Return readable lines for each group: its note, resources, non-default policies and constraints.

    The constraints of tags, templates and name patterns are under the key `OTHER_CONSTRAINTS`.
    """
    constraints = constraint_edit.describe_constraints(cib)
    usual_timeout = None if "timeout" in attributes.SettingScope("operation").read(cib) else DEFAULT_OP_TIMEOUT
    described = {}
    for name in list_names(cib):
        item = find_element(cib, name)
        resources = [element.get("id", "") for element in item.iter() if element.tag in RESOURCE_TAGS]
        described[name] = [
            *_describe_group(item, usual_timeout),
            *(t for r in resources for t in constraints.pop(r, ())),
        ]
    remaining = [text for texts in constraints.values() for text in texts]
    return described | ({OTHER_CONSTRAINTS: remaining} if remaining else {})


# -- Helpers -----------------------------------------------------------------------------------------------------------


def _describe_group(item: Element, usual_timeout: str | None) -> Iterator[str]:
    if note := item.get("description"):
        yield f"# {note}"
    if (mode := roles.get_clone_mode(item)) != "no":
        yield format_message("pcmk-describe-promotable" if mode == "promotable" else "pcmk-describe-clone")
    if item.tag != "primitive":
        yield from (f"meta {name}={value}" for name, value in read_meta(item).items())
    for element in item.iter("primitive"):
        yield f"{element.get('id')}: {primitives.format_spec(primitives.from_element(element))}"
        operations = [op for op in element.iterfind("operations/op[@timeout]") if op.get("timeout") != usual_timeout]
        timeouts = [f"{policies.describe_op(op)} {op.get('timeout')}" for op in operations]
        if timeouts:
            yield "    " + format_message("pcmk-timeouts", times=", ".join(timeouts))
        if policy := policies.describe_policy(element):
            yield "    " + ", ".join(policy)


def _edit_content(cib: Element, item: Element, edits: CibMemberEdits, get_timeouts: TimeoutLookup) -> None:
    name = item.get("id")
    group = next(item.iter("group"), None)
    members = {primitive.get("id", ""): primitive for primitive in item.iter("primitive")}
    if len(set(edits.dropped)) == len(members) and not edits.added:
        raise ControlError("group-last-resource", group=name)
    if group is not None:
        _edit_members(cib, group, members, edits, get_timeouts)
    elif edits.dropped or edits.added:
        raise ControlError("pcmk-primitive-add", group=name)
    else:
        for member, spec_text in edits.changed.items():
            if not _update_parameters(members[member], primitives.parse(spec_text)):
                raise ControlError("pcmk-primitive-add", group=name)


def _edit_members(
    cib: Element, group: Element, members: Mapping[str, Element], edits: CibMemberEdits, get_timeouts: TimeoutLookup
) -> None:
    """Change, add and remove the primitives of a `group` element as `edits` specifies, and put them in start order.

    A replaced resource keeps its position. One that is removed and added again unchanged is moved, and keeps its ID.
    """
    name = group.get("id", "")
    slots = list(members)
    by_slot = dict(members)
    dropped = {member: primitives.from_element(members[member]) for member in edits.dropped}

    def append_member(spec: PrimitiveSpec) -> Element:
        group.append(_build_member(cib, name, spec, get_timeouts))
        return group[-1]

    for member, spec_text in edits.changed.items():
        entry = primitives.parse(spec_text)
        if not _update_parameters(members[member], entry):  # a different agent needs a new primitive
            by_slot[member] = append_member(entry)
            _remove_member(cib, group, members[member])
    for index, (after, spec_text) in enumerate(reversed(edits.added)):  # each goes directly after `after`
        entry = primitives.parse(spec_text)
        # A resource that is dropped and added again is only moved, and keeps its element.
        moved = next((member for member, old_spec in dropped.items() if old_spec == entry), "")
        dropped.pop(moved, None)
        slots.insert(slots.index(after) + 1 if after else 0, f"+{index}")
        by_slot[f"+{index}"] = members[moved] if moved else append_member(entry)
    for member in dropped:
        _remove_member(cib, group, members[member])
    ordered = [by_slot[slot] for slot in slots if slot not in edits.dropped]
    if ordered != group.findall("primitive"):
        position = next(position for position, entry in enumerate(group) if entry.tag == "primitive")
        for primitive in ordered:
            group.remove(primitive)
        for primitive in reversed(ordered):
            group.insert(position, primitive)


def _update_parameters(primitive: Element, spec: PrimitiveSpec) -> bool:
    """Set the primitive's parameters from `spec`. Return False, and change nothing, if the agent differs.

    Raises:
        ControlError: The primitive uses a template or shared attributes.
    """
    if primitives.is_shared(primitive):
        raise ControlError("pcmk-template", name=primitive.get("id"))
    if primitives.from_element(primitive).agent != spec.agent:
        return False
    primitives.set_parameters(primitive, spec.parameters)
    return True


def _build_member(cib: Element, group: str, spec: PrimitiveSpec, get_timeouts: TimeoutLookup) -> Element:
    suffix = "service" if spec.short_name == group else spec.short_name
    return primitives.build_element(ids.choose_free_id(cib, f"{group}-{suffix}"), spec, get_timeouts(spec))


def _remove_member(cib: Element, group: Element, member: Element) -> None:
    constraint_edit.remove_references(cib, member.get("id", ""))
    group.remove(member)


def _wrap_in_group(cib: Element, primitive: Element) -> Element:
    """Wrap a standalone primitive in a new group, and return that group.

    The resource keeps running, and its constraints now apply to the group.
    """
    section = cib.find(RESOURCES_PATH)
    assert section is not None, "every CIB has a resources section"
    primitive_id = primitive.get("id", "")
    group = Element("group", {"id": ids.choose_free_id(cib, f"{primitive_id}{WRAPPER_ID_SUFFIX}")})
    section.insert(list(section).index(primitive), group)
    section.remove(primitive)
    group.append(primitive)
    constraint_edit.rename_references(cib, primitive_id, group.get("id", ""))
    return group


def _apply_settings(cib: Element, name: str, settings: CibGroupSettings) -> None:
    item = find_element(cib, name)
    if settings.note:
        item.set("description", settings.note)
    elif settings.note == "":
        item.attrib.pop("description", None)
    content = clones.get_content(item)
    for attribute, value in settings.meta.items():
        if content is not item and content.tag == "group":
            attributes.write_value(content, attribute, "")  # it would override the clone's
        attributes.write_value(item, attribute, value)
    for kind, others in settings.relations.items():
        constraint_edit.write_relations(cib, name, kind, others)
    if settings.nodes is not None:
        node_limits.write_nodes(cib, name, settings.nodes)
    nodes = node_limits.read_nodes(cib, name)
    for node in settings.relations.get(constraint_edit.PREFERRED_NODE, ()):
        if nodes and node not in nodes:
            raise ControlError("nodes-omit-preferred", group=name, node=node)
