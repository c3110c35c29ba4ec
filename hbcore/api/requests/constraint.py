"""Requests that list, add and remove the constraints between groups."""

from __future__ import annotations

from typing import Literal

from hbcore.api.requests.base import ChangeRequest, QueryRequest
from hbcore.api.schema import ApiStruct

ConstraintKind = Literal["runs-with", "never-with", "starts-after"]


class ConstraintInfo(ApiStruct, frozen=True, kw_only=True):
    """A constraint between groups.

    Attributes:
        group: The constrained group.
        kind: A `ConstraintKind`, or "other" for a Pacemaker constraint that only Pacemaker's own tools can edit.
        other: The group that it depends on or avoids. For "other", all further resources, separated by spaces.
        id: With Pacemaker, the constraint's ID.
    """

    group: str
    kind: str
    other: str
    id: str = ""


class ListConstraints(QueryRequest[list[ConstraintInfo]], frozen=True, kw_only=True):
    """Return the colocation, anti-colocation and ordering constraints in the configuration."""


class AddConstraint(ChangeRequest, frozen=True, kw_only=True):
    """Add a constraint between two groups.

    Attributes:
        group: The constrained group.
        kind: Colocation ("runs-with"), anti-colocation ("never-with") or ordering ("starts-after").
        other: The group that it depends on or avoids.
    """

    COMMAND = "constraint add"
    ARGUMENTS = ("group", "kind", "other")

    group: str
    kind: ConstraintKind
    other: str


class RemoveConstraint(ChangeRequest, frozen=True, kw_only=True):
    """Remove a constraint. The fields are those of `AddConstraint`; "never-with" matches in either direction."""

    COMMAND = "constraint remove"
    ARGUMENTS = ("group", "kind", "other")

    group: str
    kind: ConstraintKind
    other: str
