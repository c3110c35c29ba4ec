"""`hbctl group add | edit | delete` in Pacemaker's configuration.

Owns where a group and its resources stand there, and their names. A resource alone is a group of one, as crm_mon shows
it. Invariant: pure; it changes the Element that it is given, and only what the change is about. Must not know whether
the result is right: Pacemaker's own tools say that.
"""

from __future__ import annotations

import re
from collections.abc import Callable, Iterable, Iterator, Mapping, Sequence
from xml.etree.ElementTree import Element, SubElement

from msgspec import Struct, field

from hbcore.api.errors import ControlError
from hbcore.messages import format_message
from hbcore.pacemaker.cib import constraint_edit, primitives
from hbcore.pacemaker.cib.constraints import RESOURCE_TAGS
from hbcore.pacemaker.cib.primitives import VIP_AGENT, PrimitiveSpec

RESOURCES_PATH = "configuration/resources"
DEFAULT_OP_TIMEOUT = f"{primitives.DEFAULT_OP_TIMEOUT_S}s"
TimeoutLookup = Callable[[PrimitiveSpec], Mapping[str, int]]  # seconds that its agent asks for, by action
HOLD_ID_SUFFIX = "-held-by-hbctl"  # the end of the id of what stops something for a while
_ID_PATTERN = re.compile(r"[A-Za-z_][A-Za-z0-9_.-]*")  # an XML name without a colon


class CibGroupSettings(Struct, frozen=True):
    """Settings of the group itself; None leaves one unchanged. `relations`: by kind, the names of other groups or of a
    node.
    """

    name: str | None = None
    note: str | None = None
    relations: Mapping[str, Sequence[str]] = field(default_factory=dict)


class CibMemberEdits(Struct, frozen=True):
    """Changes of a group that is there. Its resources are known by their names.

    `added`: (name of the resource before it, word), "" for the first place.
    """

    changed: Mapping[str, str] = field(default_factory=dict)
    dropped: Sequence[str] = ()
    added: Sequence[tuple[str, str]] = ()


def list_names(cib: Element) -> list[str]:
    """Of all groups, clones, bundles and resources that stand alone."""
    return [element.get("id", "") for element in cib.iterfind(f"{RESOURCES_PATH}/*") if element.tag in RESOURCE_TAGS]


def map_resources_to_groups(cib: Element) -> dict[str, str]:
    return {member: name for name in list_names(cib) for member in get_members(cib, name)}


def find_element(cib: Element, name: str) -> Element:
    """`name`: one of `names`."""
    return next(element for element in cib.iterfind(f"{RESOURCES_PATH}/*") if element.get("id") == name)


def get_members(cib: Element, name: str) -> dict[str, PrimitiveSpec]:
    """The resources of a group by their names, in the order in which they start."""
    return {
        primitive.get("id", ""): primitives.from_element(primitive)
        for primitive in find_element(cib, name).iter("primitive")
    }


def add(cib: Element, spec_texts: Sequence[str], settings: CibGroupSettings, get_timeouts: TimeoutLookup) -> str:
    """The name of the new group. Raises ControlError for words and names that cannot be."""
    existing = set(cib.iter())
    specs = [primitives.parse(text) for text in spec_texts]
    services = [spec for spec in specs if spec.agent != VIP_AGENT] or specs
    name = _choose_free_id(cib, services[-1].short_name) if not settings.name else _validate_new_id(cib, settings.name)
    section = cib.find(RESOURCES_PATH)
    assert section is not None, "every configuration has that part"
    if len(specs) == 1:
        section.append(primitives.build_element(name, specs[0], get_timeouts(specs[0])))
    else:
        group = SubElement(section, "group", {"id": name})
        for spec in specs:
            group.append(_build_member(cib, name, spec, get_timeouts))
    _apply_settings(cib, name, settings)
    _deduplicate_ids(cib, existing)
    return name


def edit(
    cib: Element, name: str, edits: CibMemberEdits, settings: CibGroupSettings, get_timeouts: TimeoutLookup
) -> str:
    """The group's name from now on. Raises ControlError as `add`, and where nothing would be left."""
    existing = set(cib.iter())
    item = find_element(cib, name)
    if edits.added and item.tag == "primitive":
        name, item = _wrap_in_group(cib, item)
    group = next(item.iter("group"), None)
    members = {primitive.get("id", ""): primitive for primitive in item.iter("primitive")}
    if len(set(edits.dropped)) == len(members) and not edits.added:
        raise ControlError("group-last-resource", group=name)
    if group is not None:
        _edit_members(cib, group, members, edits, get_timeouts)
    elif edits.dropped or edits.added:
        raise ControlError("pcmk-one-only", group=name)
    else:
        for member, spec_text in edits.changed.items():
            if not _update_parameters(members[member], primitives.parse(spec_text)):
                raise ControlError("pcmk-one-only", group=name)
    if settings.name and settings.name != name:
        if item.tag == "primitive":
            raise ControlError("pcmk-one-name", group=name)
        new_name = _validate_new_id(cib, settings.name)
        item.set("id", new_name)
        constraint_edit.rename_references(cib, name, new_name)
        name = new_name
    _apply_settings(cib, name, settings)
    _deduplicate_ids(cib, existing)
    return name


def delete(cib: Element, name: str) -> None:
    item, section = find_element(cib, name), cib.find(RESOURCES_PATH)
    assert section is not None, "the group stands in it"
    for element in item.iter():
        if element.tag in RESOURCE_TAGS:
            constraint_edit.remove_references(cib, element.get("id", ""))
    section.remove(item)


def hold_stopped(cib: Element, name: str, until: str) -> None:
    """Stop a group or resource for a while. Where nobody lets it go, it starts again at `until` (ISO 8601)."""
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
    """What `hold` stopped."""
    ids = [f"{name}{HOLD_ID_SUFFIX}" for name in names]
    for item in list(cib.iter()):
        for meta in item.findall("meta_attributes"):
            if meta.get("id") in ids:
                item.remove(meta)


def choose_predecessor(cib: Element, name: str, spec_text: str) -> str:
    """The resource behind which a new one starts: an address behind the last one, anything else at the end."""
    members = get_members(cib, name)
    addresses = [member for member, spec in members.items() if spec.agent == VIP_AGENT]
    if primitives.parse(spec_text).agent == VIP_AGENT:
        return addresses[-1] if addresses else ""
    return list(members)[-1]


def describe_all(cib: Element) -> dict[str, list[str]]:
    """Each group for people to read: its resources, times that are not Pacemaker's own, and its rules."""
    constraints = constraint_edit.describe_constraints(cib)
    return {name: [*_describe_group(find_element(cib, name), constraints)] for name in list_names(cib)}


# -- parts -------------------------------------------------------------------------------------------------------------


def _describe_group(item: Element, constraints: Mapping[str, Sequence[str]]) -> Iterator[str]:
    if note := item.get("description"):
        yield f"# {note}"
    for element in item.iter("primitive"):
        yield f"{element.get('id')}: {primitives.format_spec(primitives.from_element(element))}"
        operations = [
            op
            for op in element.iterfind("operations/op")
            if op.get("timeout", DEFAULT_OP_TIMEOUT) != DEFAULT_OP_TIMEOUT
        ]
        timeouts = [f"{op.get('name')} {op.get('timeout')}" for op in operations]
        if timeouts:
            yield "    " + format_message("pcmk-times", times=", ".join(timeouts))
    for element in item.iter():
        if element.tag in RESOURCE_TAGS:
            yield from constraints.get(element.get("id", ""), ())


def _edit_members(
    cib: Element, group: Element, members: Mapping[str, Element], edits: CibMemberEdits, get_timeouts: TimeoutLookup
) -> None:  # fmt: skip
    """First the resources, then their order. `slots`: a key for each place; a replaced resource keeps its place."""
    name, slots, by_slot = group.get("id", ""), list(members), dict(members)
    dropped = {member: primitives.from_element(members[member]) for member in edits.dropped}

    def append_member(spec: PrimitiveSpec) -> Element:
        group.append(_build_member(cib, name, spec, get_timeouts))
        return group[-1]

    for member, spec_text in edits.changed.items():
        entry = primitives.parse(spec_text)
        if not _update_parameters(members[member], entry):  # another agent is another resource
            by_slot[member] = append_member(entry)
            _remove_member(cib, group, members[member])
    for index, (after, spec_text) in enumerate(reversed(edits.added)):  # each is put right behind `after`
        entry = primitives.parse(spec_text)
        moved = next(
            (member for member, old_spec in dropped.items() if old_spec == entry), ""
        )  # it stays the same resource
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
    """Give it new parameters; False where it has another agent. Raises ControlError where it shares them."""
    if primitives.is_shared(primitive):
        raise ControlError("pcmk-template", name=primitive.get("id"))
    if primitives.from_element(primitive).agent != spec.agent:
        return False
    primitives.set_parameters(primitive, spec.parameters)
    return True


def _build_member(cib: Element, group: str, spec: PrimitiveSpec, get_timeouts: TimeoutLookup) -> Element:
    suffix = "service" if spec.short_name == group else spec.short_name
    return primitives.build_element(_choose_free_id(cib, f"{group}-{suffix}"), spec, get_timeouts(spec))


def _remove_member(cib: Element, group: Element, member: Element) -> None:
    constraint_edit.remove_references(cib, member.get("id", ""))
    group.remove(member)


def _wrap_in_group(cib: Element, primitive: Element) -> tuple[str, Element]:
    """A resource that stood alone, in a group of its own. It runs on, and the rules about it are the group's."""
    section = cib.find(RESOURCES_PATH)
    assert section is not None, "the resource stands in it"
    primitive_id = primitive.get("id", "")
    group = Element("group", {"id": _choose_free_id(cib, f"{primitive_id}-group")})
    section.insert(list(section).index(primitive), group)
    section.remove(primitive)
    group.append(primitive)
    constraint_edit.rename_references(cib, primitive_id, group.get("id", ""))
    return group.get("id", ""), group


def _apply_settings(cib: Element, name: str, settings: CibGroupSettings) -> None:
    item = find_element(cib, name)
    if settings.note:
        item.set("description", settings.note)
    elif settings.note == "":
        item.attrib.pop("description", None)
    for kind, others in settings.relations.items():
        constraint_edit.write_relations(cib, name, kind, others)


def _validate_new_id(cib: Element, name: str) -> str:
    if _ID_PATTERN.fullmatch(name) is None:
        raise ControlError("pcmk-name", name=name)
    if name in _collect_ids(cib.iter()):
        raise ControlError("pcmk-name-used", name=name)
    return name


def _choose_free_id(cib: Element, base: str) -> str:
    """A name that nothing in the configuration has yet."""
    return _make_unique(base if _ID_PATTERN.match(base) else f"r-{base}", _collect_ids(cib.iter()))


def _make_unique(base: str, used: set[str]) -> str:
    return next(name for n in range(1, len(used) + 2) if (name := f"{base}-{n}" if n > 1 else base) not in used)


def _deduplicate_ids(cib: Element, existing: set[Element]) -> None:
    """Another id for each new parameter, operation and rule whose id something else has."""
    used = _collect_ids(element for element in cib.iter() if element in existing or element.tag in RESOURCE_TAGS)
    for element in cib.iter():
        if (
            element not in existing
            and element.tag not in (*RESOURCE_TAGS, *constraint_edit.REFERENCE_ATTRS)
            and (base := element.get("id"))
        ):
            element.set("id", _make_unique(base, used))
            used.add(element.get("id", ""))


def _collect_ids(elements: Iterator[Element]) -> set[str]:
    """`resource_ref` and the like have the id of what they refer to."""
    return {element.get("id", "") for element in elements if element.tag not in constraint_edit.REFERENCE_ATTRS}
