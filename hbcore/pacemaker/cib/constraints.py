"""Parse the location, colocation, order and ticket constraints in the CIB.

Rules that test more than a node name and a date are ignored, because only Pacemaker's scheduler can evaluate them.
"""

from __future__ import annotations

import re
from collections.abc import Iterable, Iterator
from math import inf
from xml.etree.ElementTree import Element

from msgspec import Struct

RESOURCE_TAGS = ("primitive", "group", "clone", "master", "bundle")  # elements that a constraint can refer to
MOVE_ID_PREFIX, BAN_ID_PREFIX = "cli-prefer-", "cli-ban-"  # constraints made by crm_resource --move and --ban


class LocationConstraint(Struct, frozen=True):
    """A location constraint for one resource and one node.

    Attributes:
        score: The preference for the node; -inf bans the resource from it.
        until: When it expires, in ISO 8601 format, or "" for never.
        role: The role that it applies to, or "" for all roles.
    """

    id: str
    resource: str
    node: str
    score: float
    until: str = ""
    role: str = ""


class ResourceDependency(Struct, frozen=True):
    """A dependency of `resource` on `requires`, which must run on the same node or start first."""

    resource: str
    requires: str


def parse_locations(cib: Element) -> Iterator[LocationConstraint]:
    """Yield the location constraints, one for each resource that a constraint names or matches."""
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
        role = element.get("role", "").removeprefix("Started")  # "Started" covers every role
        pattern_matches = _match_names(element.get("rsc-pattern", ""), resources)
        for name in (*_list_resource_ids(element), *pattern_matches) if node else ():
            yield LocationConstraint(element.get("id", ""), name, node, parse_score(score), until, role)


def _match_names(pattern: str, names: Iterable[str]) -> list[str]:
    """Return the names that match an `rsc-pattern`.

    The pattern is a POSIX extended regular expression (regcomp(3)). Python interprets the common ones in the same way.
    """
    try:
        return [name for name in names if re.search(pattern, name)] if pattern else []
    except re.error:
        return []


def parse_dependencies(cib: Element) -> Iterator[ResourceDependency]:
    """Yield the mandatory colocations and orderings, which keep a resource stopped while another is not running."""
    for constraint in cib.iterfind("configuration/constraints/rsc_colocation[@rsc]"):
        if parse_score(constraint.get("score", "INFINITY")) == inf:
            yield ResourceDependency(constraint.get("rsc", ""), constraint.get("with-rsc", ""))
    for constraint in cib.iterfind("configuration/constraints/rsc_order[@first]"):
        if constraint.get("kind", "Mandatory") == "Mandatory" and parse_score(constraint.get("score", "INFINITY")) > 0:
            yield ResourceDependency(constraint.get("then", ""), constraint.get("first", ""))


def find_missing_tickets(cib: Element) -> dict[str, list[str]]:
    """Return, by resource, the required tickets (booth(8)) that are not granted to this cluster or are in standby."""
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
    """True if a `ticket_state` element shows the ticket as granted and not in standby."""
    return ticket.get("granted") == "true" and ticket.get("standby", "false") == "false"


def _list_resource_ids(constraint: Element) -> Iterator[str]:
    """Return the resources that a constraint names in its `rsc` attribute or its resource sets."""
    references = (reference.get("id", "") for reference in constraint.iterfind("resource_set/resource_ref"))
    return filter(None, [constraint.get("rsc", ""), *references])


def parse_score(score: str) -> float:
    """Parse a Pacemaker score. A magnitude of 1,000,000 or more is infinite, and invalid text is 0."""
    if score.endswith("INFINITY"):
        return -inf if score.startswith("-") else inf
    try:
        value = float(score or 0)
    except ValueError:
        return 0.0
    return value if abs(value) < 1_000_000 else inf if value > 0 else -inf
