"""Why a resource does not run; `crm_resource --why` tells a part of it.

Owns the order in which causes are believed: what holds for the whole cluster, what a person ordered, what stands
against each node, what it depends on. Invariant: pure; where none of them explains it, the answer says so.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence
from math import inf
from xml.etree.ElementTree import Element

from msgspec import Struct

from hbcore.api.errors import make_message
from hbcore.api.schema import Message
from hbcore.messages.coded_text import coded, join_reasons
from hbcore.messages.time_format import format_iso_datetime
from hbcore.pacemaker.cib import constraints
from hbcore.pacemaker.cib.constraints import Bond, Place
from hbcore.pacemaker.history import Operation
from hbcore.pacemaker.snapshot import Picture

NO = ("false", "off", "no", "n", "0")  # crm_is_true() of Pacemaker knows these, too
NOT_CONFIGURED = "6"  # an OCF agent's result: its parameters are wrong, on whatever node


class Causes(Struct, frozen=True):
    """`everywhere`: what keeps all resources from running. `nodes`: by name, why it can run nothing, "" where it can.
    `places`: by resource. `fails`: (resource, node) -> whether it failed there too often to be tried again.
    `said`: (resource, node) -> what the last failure was. `wrong`: resource -> why no node can ever start it.
    `stopped`: those that a person stopped. `active`: names of resources, groups and clones that run.
    """

    everywhere: Message | None
    nodes: Mapping[str, str]
    places: Mapping[str, list[Place]]
    symmetric: bool
    fails: Mapping[tuple[str, str], bool]
    said: Mapping[tuple[str, str], str]
    wrong: Mapping[str, str]
    stopped: frozenset[str]
    unmanaged: frozenset[str]
    bonds: Sequence[Bond]
    tickets: Mapping[str, list[str]]
    active: frozenset[str]


def why_stopped(causes: Causes, names: Sequence[str], after: str = "") -> Message:
    """`names`: of the resource and of the group, clone or bundle that it is in, the outermost last. `after`: the member
    of its group that starts before it, where that does not run.
    """
    if causes.everywhere is not None:
        return causes.everywhere
    for name in names:
        if name in causes.stopped:
            member = name == names[0] and len(names) > 1
            return make_message("pcmk-why-stopped-member" if member else "pcmk-why-stopped", name=name)
        if name in causes.unmanaged:
            return make_message("pcmk-why-unmanaged", name=name)
        if lacking := causes.tickets.get(name):
            return make_message("pcmk-why-ticket", tickets=", ".join(lacking))
        if name in causes.wrong:
            return make_message("pcmk-why-wrong", name=name, why=causes.wrong[name])
    if after:
        return make_message("pcmk-why-after", other=after)
    against = {node: _against(causes, names, node) for node in causes.nodes}
    if against and all(against.values()):
        text = join_reasons(reason for reason in against.values() if reason)
        failed = next((name for name in names for node in causes.nodes if causes.fails.get((name, node))), "")
        return make_message("pcmk-why-nowhere-failed" if failed else "pcmk-why-nowhere", reasons=text, name=failed)
    for bond in causes.bonds:
        if bond.resource in names and bond.other not in causes.active:
            return make_message("pcmk-why-needs", other=bond.other)
    failures = [(node, why) for (name, node), why in causes.said.items() if name in names]
    if failures:
        return make_message("pcmk-why-failed", node=failures[-1][0], why=failures[-1][1], name=names[0])
    return make_message("pcmk-why-unknown")


def _against(causes: Causes, names: Sequence[str], node: str) -> str:
    """Why none of `names` can run on that node, "" where nothing is known to stand against it."""
    if causes.nodes[node]:
        return coded(causes.nodes[node], node=node)
    for name in names:
        if causes.fails.get((name, node)):
            return coded("pcmk-not-failed", node=node, why=causes.said.get((name, node), coded("pcmk-failed-somehow")))
    found = [place for name in names for place in causes.places.get(name, ()) if place.node == node]
    for place in found:
        if place.score == -inf and not place.role:
            until = format_iso_datetime(place.until)[:16] if place.until else ""
            return coded("pcmk-not-banned-until" if until else "pcmk-not-banned", node=node, id=place.id, until=until)
    if not causes.symmetric and not any(place.score > 0 for place in found):
        return coded("pcmk-not-allowed", node=node)
    return ""


def causes_of(picture: Picture, operations: Sequence[Operation]) -> Causes:
    mon, cib = picture.mon, picture.cib
    places: dict[str, list[Place]] = {}
    for place in constraints.places(cib):
        places.setdefault(place.resource, []).append(place)
    failed = {(one.resource, one.node): one.why for one in operations if one.end == "failed"}
    options = mon.find("summary/cluster_options")
    return Causes(
        everywhere=everywhere(picture),
        nodes={node.get("name", ""): _unfit(node) for node in mon.iterfind("nodes/node")},
        places=places,
        symmetric=options is None or options.get("symmetric-cluster", "true") == "true",
        fails=dict(_fails(mon)),
        said=failed,
        wrong={one.resource: one.why for one in operations if one.end == "failed" and one.result == NOT_CONFIGURED},
        stopped=frozenset(_with_meta(cib, "target-role", "stopped")),
        unmanaged=frozenset(_with_meta(cib, "is-managed", *NO)),
        bonds=list(constraints.bonds(cib)),
        tickets=constraints.tickets(cib),
        active=frozenset(_active(mon)),
    )


def everywhere(picture: Picture) -> Message | None:
    """What keeps the cluster from starting anything."""
    mon, cib = picture.mon, picture.cib
    dc, options = mon.find("summary/current_dc"), mon.find("summary/cluster_options")
    if dc is None or dc.get("present") != "true":
        return make_message("pcmk-why-no-dc")
    if options is None:
        return None
    if dc.get("with_quorum") != "true" and options.get("no-quorum-policy") != "ignore":
        return make_message("pcmk-why-no-quorum")
    devices = cib.find("configuration/resources//primitive[@class='stonith']")
    if options.get("stonith-enabled") == "true" and devices is None and cib.get("have-watchdog") != "1":
        return make_message("pcmk-why-no-device")
    if options.get("stop-all-resources") == "true":
        return make_message("pcmk-why-stop-all")
    return make_message("pcmk-why-maintenance") if options.get("maintenance-mode") == "true" else None


def _unfit(node: Element) -> str:
    """A code for `words` that names the node, "" where it can run resources."""
    on = {key for key, value in node.items() if value == "true"}
    for code, holds in (
        ("pcmk-not-unclean", "unclean" in on), ("pcmk-not-offline", "online" not in on),
        ("pcmk-not-joined", "pending" in on), ("pcmk-not-leaving", "shutdown" in on),
        ("pcmk-not-maintained", "maintenance" in on), ("pcmk-not-standby", bool(on & {"standby", "standby_onfail"})),
        ("pcmk-not-healthy", node.get("health") == "red"),
    ):  # fmt: skip
        if holds:
            return code
    return ""


def _fails(mon: Element) -> Iterator[tuple[tuple[str, str], bool]]:
    for node in mon.iterfind("node_history/node"):
        for one in node.iterfind("resource_history"):
            count = constraints.number(one.get("fail-count", "0"))
            most = constraints.number(one.get("migration-threshold", "INFINITY"))
            yield (bare(one.get("id", "")), node.get("name", "")), count >= most > 0


def _with_meta(cib: Element, name: str, *values: str) -> Iterator[str]:
    """Names of resources, groups and clones whose own meta attribute has one of these values, whatever their case."""
    for item in cib.iterfind("configuration/resources//*[meta_attributes]"):
        for pair in item.iterfind(f"meta_attributes/nvpair[@name='{name}']"):
            if pair.get("value", "").lower() in values:
                yield item.get("id", "")


def _active(mon: Element) -> Iterator[str]:
    for item in mon.iterfind("resources/*"):
        parts = [bare(part.get("id", "")) for part in item.iter("resource") if part.get("active") == "true"]
        yield from parts
        if parts:
            yield item.get("id", "")


def bare(name: str) -> str:
    """Of an instance of a clone, the resource: `db:1` is one of `db`."""
    return name.partition(":")[0]
