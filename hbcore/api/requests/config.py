"""Requests that show, check and change the configuration as a whole."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from hbcore.api.requests.base import ChangeRequest

VersionNumber = Annotated[int, Meta(ge=1, le=2**31)]


class UndoChange(ChangeRequest, frozen=True, kw_only=True):
    """Revert the last change. This is refused if the files have since been edited by hand."""

    COMMAND = "config undo"


class RollBack(ChangeRequest, frozen=True, kw_only=True):
    """Restore an earlier version of the configuration, as a new version.

    Attributes:
        version: Its number in the history of the node that handles the request.
    """

    COMMAND = "config rollback"
    ARGUMENTS = ("version",)

    version: VersionNumber
