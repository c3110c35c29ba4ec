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

ITEMS = ("primitive", "group", "clone", "master", "bundle")  # what a rule can be about
MOVED, BANNED = "cli-prefer-", "cli-ban-"  # ids of what crm_resource --move and --ban leave behind


class Place(Struct, frozen=True):
    """`score`: -inf keeps it off the node. `until`: ISO 8601, "" for ever. `role`: "" or the only one it is about."""

    id: str
    resource: str
    node: str
    score: float
    until: str = ""
    role: str = ""


class Bond(Struct, frozen=True):
    """`resource` needs `other`: there, or before it."""

    resource: str
    other: str


def places(cib: Element) -> Iterator[Place]:
    resources = [one.get("id", "") for one in cib.iterfind("configuration/resources//*[@id]") if one.tag in ITEMS]
    for one in cib.iterfind("configuration/constraints/rsc_location"):
        node, score, until = one.get("node", ""), one.get("score", ""), ""
        if (rule := one.find("rule")) is not None:
            if [part.get("operation") for part in rule.iterfind("expression")] != ["eq"]:
                continue
            named = rule.find("expression[@attribute='#uname']")
            date = rule.find("date_expression")
            node = named.get("value", "") if named is not None else ""
            score, until = rule.get("score", score), date.get("end", "") if date is not None else ""
        role = one.get("role", "").removeprefix("Started")  # which is every role
        named_by = _matching(one.get("rsc-pattern", ""), resources)
        for name in (*_about(one), *named_by) if node else ():
            yield Place(one.get("id", ""), name, node, number(score), until, role)


def _matching(pattern: str, names: Iterable[str]) -> list[str]:
    """An extended regular expression, as regcomp(3) has it; Python reads the usual ones alike."""
    try:
        return [name for name in names if re.search(pattern, name)] if pattern else []
    except re.error:
        return []


def bonds(cib: Element) -> Iterator[Bond]:
    """Those that keep a resource from starting while the other one does not run."""
    for one in cib.iterfind("configuration/constraints/rsc_colocation[@rsc]"):
        if number(one.get("score", "INFINITY")) == inf:
            yield Bond(one.get("rsc", ""), one.get("with-rsc", ""))
    for one in cib.iterfind("configuration/constraints/rsc_order[@first]"):
        if one.get("kind", "Mandatory") == "Mandatory" and number(one.get("score", "INFINITY")) > 0:
            yield Bond(one.get("then", ""), one.get("first", ""))


def tickets(cib: Element) -> dict[str, list[str]]:
    """By resource, the tickets that it needs (booth(8)) and this cluster has not, or holds in standby."""
    here = {one.get("id", "") for one in cib.iterfind("status/tickets/ticket_state") if held(one)}
    lacking: dict[str, list[str]] = {}
    for one in cib.iterfind("configuration/constraints/rsc_ticket"):
        if (ticket := one.get("ticket", "")) not in here and one.get("rsc-role", "Started") == "Started":
            for name in _about(one):
                lacking.setdefault(name, []).append(ticket)
    return lacking


def held(ticket: Element) -> bool:
    """Whether this cluster has that ticket (a `ticket_state`), and may use it."""
    return ticket.get("granted") == "true" and ticket.get("standby", "false") == "false"


def _about(constraint: Element) -> Iterator[str]:
    """Names of the resources that it is about: one, or those of a set."""
    references = (one.get("id", "") for one in constraint.iterfind("resource_set/resource_ref"))
    return filter(None, [constraint.get("rsc", ""), *references])


def number(score: str) -> float:
    """A score as Pacemaker writes it; 1000000 is infinity there."""
    if score.endswith("INFINITY"):
        return -inf if score.startswith("-") else inf
    try:
        value = float(score or 0)
    except ValueError:
        return 0.0
    return value if abs(value) < 1_000_000 else inf if value > 0 else -inf
