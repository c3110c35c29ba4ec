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
from hbcore.pacemaker.cib.constraints import ITEMS
from hbcore.pacemaker.cib.primitives import ADDRESS, Wanted

RESOURCES = "configuration/resources"
USUAL = f"{primitives.OPERATION_S}s"
Advice = Callable[[Wanted], Mapping[str, int]]  # seconds that its agent asks for, by action
HELD = "-held-by-hbctl"  # the end of the id of what stops something for a while
_ID = re.compile(r"[A-Za-z_][A-Za-z0-9_.-]*")  # an XML name without a colon


class About(Struct, frozen=True):
    """Settings of the group itself; None leaves one unchanged. `relations`: by kind, the names of other groups or of a
    node.
    """

    name: str | None = None
    note: str | None = None
    relations: Mapping[str, Sequence[str]] = field(default_factory=dict)


class Edit(Struct, frozen=True):
    """Changes of a group that is there. Its resources are known by their names.

    `added`: (name of the resource before it, word), "" for the first place.
    """

    changed: Mapping[str, str] = field(default_factory=dict)
    dropped: Sequence[str] = ()
    added: Sequence[tuple[str, str]] = ()


def names(cib: Element) -> list[str]:
    """Of all groups, clones, bundles and resources that stand alone."""
    return [one.get("id", "") for one in cib.iterfind(f"{RESOURCES}/*") if one.tag in ITEMS]


def group_of_resource(cib: Element) -> dict[str, str]:
    return {member: name for name in names(cib) for member in members(cib, name)}


def found(cib: Element, name: str) -> Element:
    """`name`: one of `names`."""
    return next(one for one in cib.iterfind(f"{RESOURCES}/*") if one.get("id") == name)


def members(cib: Element, name: str) -> dict[str, Wanted]:
    """The resources of a group by their names, in the order in which they start."""
    return {one.get("id", ""): primitives.of(one) for one in found(cib, name).iter("primitive")}


def add(cib: Element, words: Sequence[str], about: About, advice: Advice) -> str:
    """The name of the new group. Raises ControlError for words and names that cannot be."""
    former = set(cib.iter())
    wanted = [primitives.parse(word) for word in words]
    services = [one for one in wanted if one.agent != ADDRESS] or wanted
    name = _free(cib, services[-1].short) if not about.name else _named(cib, about.name)
    place = cib.find(RESOURCES)
    assert place is not None, "every configuration has that part"
    if len(wanted) == 1:
        place.append(primitives.element(name, wanted[0], advice(wanted[0])))
    else:
        group = SubElement(place, "group", {"id": name})
        for one in wanted:
            group.append(_member(cib, name, one, advice))
    _describe(cib, name, about)
    _tell_apart(cib, former)
    return name


def edit(cib: Element, name: str, wanted: Edit, about: About, advice: Advice) -> str:
    """The group's name from now on. Raises ControlError as `add`, and where nothing would be left."""
    former = set(cib.iter())
    item = found(cib, name)
    if wanted.added and item.tag == "primitive":
        name, item = _grouped(cib, item)
    group = next(item.iter("group"), None)
    parts = {one.get("id", ""): one for one in item.iter("primitive")}
    if len(set(wanted.dropped)) == len(parts) and not wanted.added:
        raise ControlError("group-last-resource", group=name)
    if group is not None:
        _edit_members(cib, group, parts, wanted, advice)
    elif wanted.dropped or wanted.added:
        raise ControlError("pcmk-one-only", group=name)
    else:
        for member, word in wanted.changed.items():
            if not _changed(parts[member], primitives.parse(word)):
                raise ControlError("pcmk-one-only", group=name)
    if about.name and about.name != name:
        if item.tag == "primitive":
            raise ControlError("pcmk-one-name", group=name)
        new_name = _named(cib, about.name)
        item.set("id", new_name)
        constraint_edit.rename(cib, name, new_name)
        name = new_name
    _describe(cib, name, about)
    _tell_apart(cib, former)
    return name


def delete(cib: Element, name: str) -> None:
    item, place = found(cib, name), cib.find(RESOURCES)
    assert place is not None, "the group stands in it"
    for one in item.iter():
        if one.tag in ITEMS:
            constraint_edit.forget(cib, one.get("id", ""))
    place.remove(item)


def hold(cib: Element, name: str, until: str) -> None:
    """Stop a group or resource for a while. Where nobody lets it go, it starts again at `until` (ISO 8601)."""
    rule = f"{name}{HELD}"
    held = SubElement(next(one for one in cib.iter() if one.get("id") == name and one.tag in ITEMS), "meta_attributes")
    held.attrib |= {"id": rule, "score": "INFINITY"}
    date = SubElement(held, "rule", {"id": f"{rule}-rule", "score": "INFINITY"})
    SubElement(date, "date_expression", {"id": f"{rule}-until", "operation": "lt", "end": until})
    SubElement(held, "nvpair", {"id": f"{rule}-role", "name": "target-role", "value": "Stopped"})


def let_go(cib: Element, names: Iterable[str]) -> None:
    """What `hold` stopped."""
    ids = [f"{name}{HELD}" for name in names]
    for item in list(cib.iter()):
        for one in item.findall("meta_attributes"):
            if one.get("id") in ids:
                item.remove(one)


def place_for(cib: Element, name: str, word: str) -> str:
    """The resource behind which a new one starts: an address behind the last one, anything else at the end."""
    parts = members(cib, name)
    addresses = [member for member, one in parts.items() if one.agent == ADDRESS]
    if primitives.parse(word).agent == ADDRESS:
        return addresses[-1] if addresses else ""
    return list(parts)[-1]


def described(cib: Element) -> dict[str, list[str]]:
    """Each group for people to read: its resources, times that are not Pacemaker's own, and its rules."""
    rules = constraint_edit.sentences(cib)
    return {name: [*_lines(found(cib, name), rules)] for name in names(cib)}


# -- parts -------------------------------------------------------------------------------------------------------------


def _lines(item: Element, rules: Mapping[str, Sequence[str]]) -> Iterator[str]:
    if note := item.get("description"):
        yield f"# {note}"
    for one in item.iter("primitive"):
        yield f"{one.get('id')}: {primitives.word(primitives.of(one))}"
        operations = [op for op in one.iterfind("operations/op") if op.get("timeout", USUAL) != USUAL]
        times = [f"{op.get('name')} {op.get('timeout')}" for op in operations]
        if times:
            yield "    " + format_message("pcmk-times", times=", ".join(times))
    for one in item.iter():
        if one.tag in ITEMS:
            yield from rules.get(one.get("id", ""), ())


def _edit_members(
    cib: Element, group: Element, parts: Mapping[str, Element], wanted: Edit, advice: Advice
) -> None:  # fmt: skip
    """First the resources, then their order. `slots`: a key for each place; a replaced resource keeps its place."""
    name, slots, here = group.get("id", ""), list(parts), dict(parts)
    gone = {member: primitives.of(parts[member]) for member in wanted.dropped}

    def new(one: Wanted) -> Element:
        group.append(_member(cib, name, one, advice))
        return group[-1]

    for member, word in wanted.changed.items():
        one = primitives.parse(word)
        if not _changed(parts[member], one):  # another agent is another resource
            here[member] = new(one)
            _drop(cib, group, parts[member])
    for number, (after, word) in enumerate(reversed(wanted.added)):  # each is put right behind `after`
        one = primitives.parse(word)
        moved = next((member for member, old in gone.items() if old == one), "")  # it stays the same resource
        gone.pop(moved, None)
        slots.insert(slots.index(after) + 1 if after else 0, f"+{number}")
        here[f"+{number}"] = parts[moved] if moved else new(one)
    for member in gone:
        _drop(cib, group, parts[member])
    ordered = [here[slot] for slot in slots if slot not in wanted.dropped]
    if ordered != group.findall("primitive"):
        place = next(place for place, one in enumerate(group) if one.tag == "primitive")
        for primitive in ordered:
            group.remove(primitive)
        for primitive in reversed(ordered):
            group.insert(place, primitive)


def _changed(primitive: Element, wanted: Wanted) -> bool:
    """Give it new parameters; False where it has another agent. Raises ControlError where it shares them."""
    if primitives.is_shared(primitive):
        raise ControlError("pcmk-template", name=primitive.get("id"))
    if primitives.of(primitive).agent != wanted.agent:
        return False
    primitives.give(primitive, wanted.parameters)
    return True


def _member(cib: Element, group: str, wanted: Wanted, advice: Advice) -> Element:
    short = "service" if wanted.short == group else wanted.short
    return primitives.element(_free(cib, f"{group}-{short}"), wanted, advice(wanted))


def _drop(cib: Element, group: Element, member: Element) -> None:
    constraint_edit.forget(cib, member.get("id", ""))
    group.remove(member)


def _grouped(cib: Element, alone: Element) -> tuple[str, Element]:
    """A resource that stood alone, in a group of its own. It runs on, and the rules about it are the group's."""
    place = cib.find(RESOURCES)
    assert place is not None, "the resource stands in it"
    old = alone.get("id", "")
    group = Element("group", {"id": _free(cib, f"{old}-group")})
    place.insert(list(place).index(alone), group)
    place.remove(alone)
    group.append(alone)
    constraint_edit.rename(cib, old, group.get("id", ""))
    return group.get("id", ""), group


def _describe(cib: Element, name: str, about: About) -> None:
    item = found(cib, name)
    if about.note:
        item.set("description", about.note)
    elif about.note == "":
        item.attrib.pop("description", None)
    for kind, others in about.relations.items():
        constraint_edit.write(cib, name, kind, others)


def _named(cib: Element, name: str) -> str:
    if _ID.fullmatch(name) is None:
        raise ControlError("pcmk-name", name=name)
    if name in _ids(cib.iter()):
        raise ControlError("pcmk-name-used", name=name)
    return name


def _free(cib: Element, wanted: str) -> str:
    """A name that nothing in the configuration has yet."""
    return _unused(wanted if _ID.match(wanted) else f"r-{wanted}", _ids(cib.iter()))


def _unused(wanted: str, used: set[str]) -> str:
    return next(name for n in range(1, len(used) + 2) if (name := f"{wanted}-{n}" if n > 1 else wanted) not in used)


def _tell_apart(cib: Element, former: set[Element]) -> None:
    """Another id for each new parameter, operation and rule whose id something else has."""
    used = _ids(one for one in cib.iter() if one in former or one.tag in ITEMS)
    for one in cib.iter():
        if one not in former and one.tag not in (*ITEMS, *constraint_edit.NAMING) and (wanted := one.get("id")):
            one.set("id", _unused(wanted, used))
            used.add(one.get("id", ""))


def _ids(elements: Iterator[Element]) -> set[str]:
    """`resource_ref` and the like have the id of what they refer to."""
    return {one.get("id", "") for one in elements if one.tag not in constraint_edit.NAMING}
