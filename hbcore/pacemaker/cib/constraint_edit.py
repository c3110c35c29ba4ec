"""Rules between groups, which hb_gui called order, colocation and location.

Owns what their plain forms mean in the configuration, and a sentence for each rule that there is. Invariant: pure; a
rule with more to it than its plain form (a set, a role, another score) is told, and changed only where what it names is
renamed or deleted. Must not know what runs.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from xml.etree.ElementTree import Element, SubElement

from msgspec import Struct

from hbcore.messages import format_message
from hbcore.pacemaker.cib.constraints import MOVED, number

CONSTRAINTS = "configuration/constraints"
HOME = "home"
HOME_SCORE = "100"
NAMING = {  # attributes that name a resource or group, by element; all others are constraints
    "resource_ref": ("id",), "obj_ref": ("id",), "acl_permission": ("reference",),
}  # fmt: skip
CONSTRAINT_NAMING = ("rsc", "with-rsc", "first", "then")


class Kind(Struct, frozen=True):
    """`mine`, `other`: the attributes of `tag` that name the group and the other one. `fixed`: attributes that the rule
    must have. `usual`: default values that it may state.
    """

    tag: str
    mine: str
    other: str
    fixed: Mapping[str, str]
    usual: Mapping[str, str]


KINDS = {  # by option of `hbctl group`
    "starts-after": Kind("rsc_order", "then", "first", {}, {"kind": "Mandatory", "symmetrical": "true",
                                                            "first-action": "start", "then-action": "start"}),
    "runs-with": Kind("rsc_colocation", "rsc", "with-rsc", {"score": "INFINITY"}, {}),
    "never-with": Kind("rsc_colocation", "rsc", "with-rsc", {"score": "-INFINITY"}, {}),
}  # fmt: skip


def read(cib: Element, group: str) -> dict[str, list[str]]:
    """By kind, the other groups; HOME: the node that it prefers."""
    found: dict[str, list[str]] = {name: [] for name in (*KINDS, HOME)}
    for one in cib.iterfind(f"{CONSTRAINTS}/*"):
        name = _kind_of(one)
        if name and one.get(KINDS[name].mine) == group:
            found[name].append(one.get(KINDS[name].other, ""))
    found[HOME] = [one.get("node", "") for one in _homes(cib, group)[:1]]
    return found


def write(cib: Element, group: str, name: str, others: Sequence[str]) -> None:
    """Of this kind it has these rules then. Those that it had already stay as they are."""
    place = cib.find(CONSTRAINTS)
    assert place is not None, "every configuration has that part"
    if name == HOME:
        _write_home(cib, place, group, others[0] if others else "")
        return
    kind = KINDS[name]
    left = list(others)
    for one in list(place):
        if _kind_of(one) != name or one.get(kind.mine) != group:
            continue
        if one.get(kind.other) in left:
            left.remove(one.get(kind.other, ""))
        else:
            place.remove(one)
    for other in left:
        given = {kind.mine: group, kind.other: other, **kind.fixed}
        SubElement(place, kind.tag, {"id": f"{group}-{name}-{other}", **given})


def sentences(cib: Element) -> dict[str, list[str]]:
    """Every rule once, by the resource or group that it is about first."""
    found: dict[str, list[str]] = {}
    for one in cib.iterfind(f"{CONSTRAINTS}/*"):
        name = _kind_of(one)
        if name:
            group, other = one.get(KINDS[name].mine, ""), one.get(KINDS[name].other, "")
            found.setdefault(group, []).append(format_message(f"pcmk-rule-{name}", group=group, other=other))
        elif _is_home(one):
            text = format_message("pcmk-rule-home", group=one.get("rsc"), other=one.get("node"))
            found.setdefault(one.get("rsc", ""), []).append(text)
        elif about := list(_about(one)):
            text = format_message("pcmk-rule-other", id=one.get("id"), names=", ".join(dict.fromkeys(about)))
            found.setdefault(about[0], []).append(text)
    for level in cib.iterfind("configuration/fencing-topology/fencing-level"):
        for device in level.get("devices", "").split(","):
            found.setdefault(device, []).append(format_message("pcmk-rule-level", id=level.get("id"), device=device))
    return found


def rename(cib: Element, old: str, new: str) -> None:
    """Wherever the configuration names it."""
    for one in cib.iterfind("configuration//*"):
        for attribute in _naming(one):
            if one.get(attribute) == old:
                one.set(attribute, new)
    _change_devices(cib, old, new)


def forget(cib: Element, gone: str) -> None:
    """Without what is about a deleted resource or group: Pacemaker refuses to name something unknown."""
    for path in (CONSTRAINTS, "configuration/tags"):
        place = cib.find(path)
        for rule in list(place) if place is not None else ():
            lists = rule.findall("resource_set") if path == CONSTRAINTS else [rule]
            for part in lists:
                for one in list(part):
                    if one.get("id") == gone and one.tag in NAMING:
                        part.remove(one)
            emptied = bool(lists) and not any(one.tag in NAMING for part in lists for one in part)
            if place is not None and (emptied or gone in [rule.get(attribute) for attribute in CONSTRAINT_NAMING]):
                place.remove(rule)
    _change_devices(cib, gone, "")


def _change_devices(cib: Element, old: str, new: str) -> None:
    """In the levels of fencing; one without a device goes."""
    topology = cib.find("configuration/fencing-topology")
    for level in list(topology) if topology is not None else ():
        devices = level.get("devices", "").split(",")
        if old in devices:
            left = [new if one == old else one for one in devices if new or one != old]
            level.set("devices", ",".join(left))
            if not left and topology is not None:
                topology.remove(level)


def _naming(one: Element) -> Sequence[str]:
    return NAMING.get(one.tag, CONSTRAINT_NAMING)


def _about(one: Element) -> Iterator[str]:
    """The resources and groups that a constraint names."""
    for part in one.iter():
        yield from (name for attribute in _naming(part) if (name := part.get(attribute)))


def _kind_of(one: Element) -> str:
    """The name of its plain form, "" where it has more to it."""
    for name, kind in KINDS.items():
        if one.tag != kind.tag or len(one) or not one.get(kind.mine) or not one.get(kind.other):
            continue
        more = {key: value for key, value in one.items() if key not in ("id", kind.mine, kind.other)}
        known = {**kind.usual, **kind.fixed}
        if kind.fixed.keys() <= more.keys() and all(known.get(key) == value for key, value in more.items()):
            return name
    return ""


def _is_home(one: Element) -> bool:
    """It likes a node, for no role in particular. Moves have rules of their own."""
    plain = set(one.keys()) <= {"id", "rsc", "node", "score"} and not one.get("id", "").startswith(MOVED)
    return one.tag == "rsc_location" and plain and bool(one.get("rsc")) and number(one.get("score", "")) > 0


def _homes(cib: Element, group: str) -> list[Element]:
    """The rules by which it likes nodes, that for the node that it likes most first."""
    liked = [one for one in cib.iterfind(f"{CONSTRAINTS}/rsc_location") if _is_home(one) and one.get("rsc") == group]
    return sorted(liked, key=lambda one: -number(one.get("score", "")))


def _write_home(cib: Element, place: Element, group: str, node: str) -> None:
    """The next best node keeps its place, or changes it with the new home."""
    liked = _homes(cib, group)
    if not liked and node:
        given = {"id": f"{group}-{HOME}", "rsc": group, "node": node, "score": HOME_SCORE}
        SubElement(place, "rsc_location", given)
    elif liked and not node:
        place.remove(liked[0])
    elif liked:
        for one in liked[1:]:
            if one.get("node") == node:
                one.set("node", liked[0].get("node", ""))
        liked[0].set("node", node)
