"""Parse the location, colocation, order and ticket constraints in the CIB, with their roles."""

from __future__ import annotations

import re
from collections.abc import Container, Iterable, Iterator, Mapping, Sequence
from itertools import pairwise, product
from math import inf
from xml.etree.ElementTree import Element

from msgspec import Struct
from msgspec.structs import replace

from hbcore.pacemaker.cib import rules
from hbcore.pacemaker.cib.attributes import TRUE_VALUES, parse_score

RESOURCE_TAGS = ("primitive", "group", "clone", "master", "bundle")  # elements that a constraint can refer to
MOVE_ID_PREFIX, BAN_ID_PREFIX = "cli-prefer-", "cli-ban-"  # constraints made by crm_resource --move and --ban


class LocationConstraint(Struct, frozen=True):
    """A location constraint, as it applies to one resource and one node now.

    Attributes:
        score: The preference for the node; -inf bans the resource from it.
        until: When it expires, in ISO 8601 format, or "" for never.
        promoted: It affects only where the resource is promoted.
        conditional: It depends on other node attributes than the name.
    """

    id: str
    resource: str
    node: str
    score: float
    until: str = ""
    promoted: bool = False
    conditional: bool = False


class ResourceDependency(Struct, frozen=True):
    """A dependency of `resource` on `requires`, which must run on the same node or start first.

    Attributes:
        id: The ID of the constraint.
        promoted: Only the promotion of `resource` depends on it.
        requires_promoted: `requires` must be promoted.
        same_node: It is a colocation.
    """

    id: str
    resource: str
    requires: str
    promoted: bool = False
    requires_promoted: bool = False
    same_node: bool = False


def parse_locations(cib: Element, nodes: Mapping[str, Mapping[str, str]], at: float) -> Iterator[LocationConstraint]:
    """Yield the location constraints in effect, one for each resource and node that a constraint names or matches.

    Args:
        cib: The CIB.
        nodes: The attributes of each node, including `#uname`.
        at: The Unix time for rules with dates.
    """
    resources = [
        element.get("id", "")
        for element in cib.iterfind("configuration/resources//*[@id]")
        if element.tag in RESOURCE_TAGS
    ]
    aliases = _map_aliases(cib)
    for element in cib.iterfind("configuration/constraints/rsc_location"):
        roles = dict.fromkeys(match_names(element.get("rsc-pattern", ""), resources), element.get("role", ""))
        for alias, role in _list_resource_roles(element, "role"):
            roles |= dict.fromkeys(aliases.get(alias, [alias]), role)
        for name, role in roles.items():
            base = LocationConstraint(element.get("id", ""), name, "", 0.0, promoted=is_promoted_role(role))
            if node := element.get("node"):
                yield replace(base, node=node, score=parse_score(element.get("score", "")))
            for rule in element.iterfind("rule"):
                yield from _apply_rule(base, rule, nodes, at)


def _map_aliases(cib: Element) -> dict[str, list[str]]:
    """Return the resources that each tag and template stands for in a constraint."""
    aliases = {
        tag.get("id", ""): [item.get("id", "") for item in tag.iterfind("obj_ref")]
        for tag in cib.iterfind("configuration/tags/tag")
    }
    for primitive in cib.iterfind("configuration/resources//primitive[@template]"):
        aliases.setdefault(primitive.get("template", ""), []).append(primitive.get("id", ""))
    return aliases


def _apply_rule(
    base: LocationConstraint, rule: Element, nodes: Mapping[str, Mapping[str, str]], at: float
) -> Iterator[LocationConstraint]:
    date = rule.find("date_expression")
    score_attribute = rule.get("score-attribute")
    tested = {expression.get("attribute") for expression in rule.iter("expression")}
    for node, attributes in nodes.items():
        if rules.is_match(rule, attributes, at):
            yield replace(
                base,
                node=node,
                score=parse_score(
                    attributes.get(score_attribute, "-INFINITY") if score_attribute else rule.get("score", "")
                ),
                until=date.get("end", "") if date is not None else "",
                promoted=base.promoted or is_promoted_role(rule.get("role", "")),
                conditional=tested != {"#uname"},
            )


def match_names(pattern: str, names: Iterable[str]) -> list[str]:
    """Return the names that match an `rsc-pattern`. A leading "!" inverts it.

    The pattern is a POSIX extended regular expression (regcomp(3)). Python interprets the common ones in the same way.
    """
    is_inverted = pattern.startswith("!")
    expression = pattern.removeprefix("!")
    try:
        return [name for name in names if bool(re.search(expression, name)) != is_inverted] if pattern else []
    except re.error:
        return []


def remove_overrides(cib: Element, resources: Container[str]) -> None:
    """Remove the location constraints that moves and bans have left for these resources."""
    for section in cib.iterfind("configuration/constraints"):
        for item in section.findall("rsc_location"):
            if item.get("rsc", "") in resources and item.get("id", "").startswith((MOVE_ID_PREFIX, BAN_ID_PREFIX)):
                section.remove(item)


def parse_dependencies(cib: Element) -> Iterator[ResourceDependency]:
    """Yield the mandatory colocations and orderings, which keep a resource from starting or from being promoted."""
    for item in cib.iterfind("configuration/constraints/rsc_colocation"):
        if parse_score(item.get("score", "INFINITY")) == inf:
            pair = (
                (item.get("with-rsc", ""), item.get("with-rsc-role", "")),
                (item.get("rsc", ""), item.get("rsc-role", "")),
            )
            # Each set is colocated with the next one, but each member of a set with the previous one.
            sets = item.findall("resource_set")[::-1]
            for (other, other_role), (name, role) in _pair_members(sets, "role", "") if sets else [pair]:
                roles = is_promoted_role(role), is_promoted_role(other_role)
                yield ResourceDependency(
                    item.get("id", ""), name, other, *roles, same_node=item.get("node-attribute", "#uname") == "#uname"
                )
    for item in cib.iterfind("configuration/constraints/rsc_order"):
        if item.get("kind", "Mandatory") == "Mandatory" and parse_score(item.get("score", "INFINITY")) > 0:
            first = item.get("first-action", "start")
            pair = (item.get("first", ""), first), (item.get("then", ""), item.get("then-action", first))
            sets = item.findall("resource_set")
            for (other, first), (name, then) in _pair_members(sets, "action", "start") if sets else [pair]:
                if {first, then} <= {"start", "promote"}:
                    yield ResourceDependency(item.get("id", ""), name, other, then == "promote", first == "promote")


def _pair_members(
    sets: Sequence[Element], attribute: str, default: str
) -> Iterator[tuple[tuple[str, str], tuple[str, str]]]:
    """Yield (required, dependent) for the members of resource sets, each as its ID and its set's `attribute`."""
    previous: list[tuple[str, str]] = []
    for item in sets:
        members = [(ref.get("id", ""), item.get(attribute, default)) for ref in item.iterfind("resource_ref")]
        yield from product(previous, members)
        if is_true(item.get("sequential", "true")):
            yield from pairwise(members)
        previous = members if is_true(item.get("require-all", "true")) else []


def find_missing_tickets(cib: Element, *, promoted: bool = False) -> dict[str, list[str]]:
    """Return, by resource, the required tickets (booth(8)) that are not granted to this cluster or are in standby.

    With `promoted`, return those that only its promotion requires.
    """
    granted = {
        element.get("id", "") for element in cib.iterfind("status/tickets/ticket_state") if is_ticket_granted(element)
    }
    missing: dict[str, list[str]] = {}
    for element in cib.iterfind("configuration/constraints/rsc_ticket"):
        for name, role in _list_resource_roles(element, "rsc-role"):
            if (ticket := element.get("ticket", "")) not in granted and is_promoted_role(role) == promoted:
                missing.setdefault(name, []).append(ticket)
    return missing


def is_ticket_granted(ticket: Element) -> bool:
    """True if a `ticket_state` element shows the ticket as granted and not in standby."""
    return ticket.get("granted") == "true" and ticket.get("standby", "false") == "false"


def _list_resource_roles(constraint: Element, role_attribute: str) -> Iterator[tuple[str, str]]:
    """Yield each resource that a constraint names in its `rsc` attribute or its resource sets, with its role."""
    role = constraint.get(role_attribute, "")
    if name := constraint.get("rsc"):
        yield name, role
    for item in constraint.iterfind("resource_set"):
        yield from ((reference.get("id", ""), item.get("role", role)) for reference in item.iterfind("resource_ref"))


def is_promoted_role(role: str) -> bool:
    """True for the promoted role, which was called Master before Pacemaker 2.1."""
    return role.lower() in ("promoted", "master")


def is_true(value: str) -> bool:
    """True for Pacemaker's spellings of true; see crm_is_true()."""
    return value.lower() in TRUE_VALUES
