"""Requests that list, add and remove the constraints between groups."""

from __future__ import annotations

from typing import Annotated, Literal

from msgspec import Meta

from hbcore.api.requests.base import ChangeRequest, QueryRequest
from hbcore.api.schema.base import ApiStruct

ConstraintKind = Literal["runs-with", "prefers-apart", "starts-after", "prefers", "avoids"]
ConstraintRole = Literal["started", "promoted", "unpromoted"]
LOCATION_KINDS = ("prefers", "avoids")  # their other side is a node
SCORE_PATTERN = r"^(INFINITY|[0-9]{1,6})$"


class ConstraintInfo(ApiStruct, frozen=True, kw_only=True):
    """A constraint between groups, or between a group and a node.

    Attributes:
        group: The constrained group.
        kind: A `ConstraintKind`, or "other" for a Pacemaker constraint that can only be removed, by its ID.
        other: The group or node that it depends on or avoids. For "other", all further resources, separated by spaces.
        id: With Pacemaker, the constraint's ID.
        role: As in `AddConstraint`; "" with hbcored and for "other".
        other_role: Likewise.
        score: Likewise.
    """

    group: str
    kind: str
    other: str
    id: str = ""
    role: str = ""
    other_role: str = ""
    score: str = ""

    @property
    def sides(self) -> tuple[str, str]:
        """`group` and `other` for display, each with its role unless that covers all instances."""
        first, second = (
            name if role in ("", "started") else f"{name} ({role})"
            for name, role in ((self.group, self.role), (self.other, self.other_role))
        )
        return first, second


class ListConstraints(QueryRequest[list[ConstraintInfo]], frozen=True, kw_only=True):
    """Return the colocation, anti-colocation and ordering constraints, and with Pacemaker all others too."""

    COMMAND = "constraint list"


class AddConstraint(ChangeRequest, frozen=True, kw_only=True):
    """Add a constraint, or give an existing one another `other_role` or `score`.

    Locations, roles and scores require Pacemaker.

    Attributes:
        group: The constrained group.
        kind: Colocation ("runs-with"), anti-colocation ("prefers-apart"), ordering ("starts-after") or location
            ("prefers", "avoids").
        other: The group that it depends on or avoids. For a location, the node.
        role: The instances of `group` that are meant, if it is a promotable clone; "started" means all. The default is
            "promoted" for a colocation with anything but a plain clone, and otherwise "started".
        other_role: The same for `other`. The default is "promoted".
        score: The strength; "INFINITY" is mandatory. That is the default, except for "prefers" with 100 and
            "prefers-apart" with 10000. An ordering is either mandatory or, with "0", optional.
    """

    COMMAND = "constraint add"
    ARGUMENTS = ("group", "kind", "other")

    group: str
    kind: ConstraintKind
    other: str
    role: ConstraintRole | None = None
    other_role: ConstraintRole | None = None
    score: Annotated[str, Meta(pattern=SCORE_PATTERN)] | None = None


class RemoveConstraint(ChangeRequest, frozen=True, kw_only=True):
    """Remove the constraints of one kind between two groups in any role, or one Pacemaker constraint by its `id`.

    The other fields are those of `AddConstraint`; "prefers-apart" matches in either direction.
    """

    COMMAND = "constraint remove"
    ARGUMENTS = ("group", "kind", "other")

    group: str = ""
    kind: ConstraintKind | None = None
    other: str = ""
    id: str = ""
