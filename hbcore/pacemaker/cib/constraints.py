"""What Pacemaker's configuration demands of places and order.

Owns the reading of `constraints` in the CIB. Invariant: pure. Rules that test more than a node's name or a date are not
judged here: only Pacemaker's scheduler can. Must not know what runs.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from math import inf
from xml.etree.ElementTree import Element

from msgspec import Struct

RESOURCE_TAGS = ("primitive", "group", "clone", "master", "bundle")  # what a rule can be about
MOVE_ID_PREFIX, BAN_ID_PREFIX = "cli-prefer-", "cli-ban-"  # ids of what crm_resource --move and --ban leave behind


class LocationConstraint(Struct, frozen=True):
    """`score`: -inf keeps it off the node. `until`: ISO 8601, "" for ever. `role`: "" or the only one it is about."""

    id: str
    resource: str
    node: str
    score: float
    until: str = ""
    role: str = ""


class ResourceDependency(Struct, frozen=True):
    """`resource` needs `other`: there, or before it."""

    resource: str
    requires: str


def parse_locations(cib: Element) -> Iterator[LocationConstraint]:
    resources = [
        element.get("id", "")
        for element in cib.iterfind("configuration/resources//*[@id]")
        if element.tag in RESOURCE_TAGS
    ]
    for element in cib.iterfind("configuration/constraints/rsc_location"):
        node, score, until = element.get("node", ""), element.get("score", ""), ""
        if (rule := element.find("rule")) is not None:
            if [expression.get("operation") for expression in rule.iterfind("expression")] != ["eq"]:
                continue
            uname_test = rule.find("expression[@attribute='#uname']")
            date = rule.find("date_expression")
            node = uname_test.get("value", "") if uname_test is not None else ""
            score, until = rule.get("score", score), date.get("end", "") if date is not None else ""
        role = element.get("role", "").removeprefix("Started")  # which is every role
        pattern_matches = _match_names(element.get("rsc-pattern", ""), resources)
        for name in (*_list_resource_ids(element), *pattern_matches) if node else ():
            yield LocationConstraint(element.get("id", ""), name, node, parse_score(score), until, role)


def _match_names(pattern: str, names: Iterable[str]) -> list[str]:
    """An extended regular expression, as regcomp(3) has it; Python reads the usual ones alike."""
    try:
        return [name for name in names if re.search(pattern, name)] if pattern else []
    except re.error:
        return []


def parse_dependencies(cib: Element) -> Iterator[ResourceDependency]:
    """Those that keep a resource from starting while the other one does not run."""
    for constraint in cib.iterfind("configuration/constraints/rsc_colocation[@rsc]"):
        if parse_score(constraint.get("score", "INFINITY")) == inf:
            yield ResourceDependency(constraint.get("rsc", ""), constraint.get("with-rsc", ""))
    for constraint in cib.iterfind("configuration/constraints/rsc_order[@first]"):
        if constraint.get("kind", "Mandatory") == "Mandatory" and parse_score(constraint.get("score", "INFINITY")) > 0:
            yield ResourceDependency(constraint.get("then", ""), constraint.get("first", ""))


def find_missing_tickets(cib: Element) -> dict[str, list[str]]:
    """By resource, the tickets that it needs (booth(8)) and this cluster has not, or holds in standby."""
    granted = {
        element.get("id", "") for element in cib.iterfind("status/tickets/ticket_state") if is_ticket_granted(element)
    }
    missing: dict[str, list[str]] = {}
    for element in cib.iterfind("configuration/constraints/rsc_ticket"):
        if (ticket := element.get("ticket", "")) not in granted and element.get("rsc-role", "Started") == "Started":
            for name in _list_resource_ids(element):
                missing.setdefault(name, []).append(ticket)
    return missing


def is_ticket_granted(ticket: Element) -> bool:
    """Whether this cluster has that ticket (a `ticket_state`), and may use it."""
    return ticket.get("granted") == "true" and ticket.get("standby", "false") == "false"


def _list_resource_ids(constraint: Element) -> Iterator[str]:
    """Names of the resources that it is about: one, or those of a set."""
    references = (reference.get("id", "") for reference in constraint.iterfind("resource_set/resource_ref"))
    return filter(None, [constraint.get("rsc", ""), *references])


def parse_score(score: str) -> float:
    """A score as Pacemaker writes it; 1000000 is infinity there."""
    if score.endswith("INFINITY"):
        return -inf if score.startswith("-") else inf
    try:
        value = float(score or 0)
    except ValueError:
        return 0.0
    return value if abs(value) < 1_000_000 else inf if value > 0 else -inf
