"""Requests that change the node list. They do not contact a new node; see `hbcore.admin.provision.new_node`."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from hbcore.api.requests.base import ChangeRequest, QueryRequest
from hbcore.api.schema.base import ApiStruct

MAX_LINKS = 16
_Word = Annotated[str, Meta(pattern=r"\A[^\s#\\]{1,255}\Z")]
_UnicastLinks = Annotated[list[tuple[_Word, _Word]], Meta(max_length=MAX_LINKS)]
_Addresses = Annotated[list[_Word], Meta(max_length=MAX_LINKS)]


class AddNode(ChangeRequest, frozen=True, kw_only=True):
    """Add a node to the cluster.

    Attributes:
        node: Its name, as `uname -n` prints it there.
        ucast: If heartbeats use unicast, the interface and the node's address for each link.
        witness: It only votes, and runs no groups.
    """

    COMMAND = "node add"
    ARGUMENTS = ("node",)

    node: _Word
    ucast: _UnicastLinks = []
    witness: bool = False


class RemoveNode(ChangeRequest, frozen=True, kw_only=True):
    """Remove a node that is stopped, fenced or confirmed off.

    Attributes:
        node: Its name, with or without its domain.
        old_address: If heartbeats use unicast, its addresses; by default, those to which its name resolves.
    """

    COMMAND = "node remove"
    ARGUMENTS = ("node",)

    node: _Word
    old_address: _Addresses = []


class ReplaceNode(ChangeRequest, frozen=True, kw_only=True):
    """Replace a node with a new one, which also takes its place as the preferred node of groups.

    Attributes:
        old: As `RemoveNode.node`.
        new: As `AddNode.node`.
        ucast: As in `AddNode`.
        old_address: As in `RemoveNode`.
    """

    COMMAND = "node replace"
    ARGUMENTS = ("old", "new")

    old: _Word
    new: _Word
    ucast: _UnicastLinks = []
    old_address: _Addresses = []


class CancelNodeChange(ChangeRequest, frozen=True, kw_only=True):
    """Revert a change of the node list that was interrupted."""

    COMMAND = "node cancel"


NodeRequest = AddNode | RemoveNode | ReplaceNode | CancelNodeChange


class NodeDraft(ApiStruct, frozen=True, kw_only=True):
    """The configuration after a change of the node list.

    Attributes:
        nodes: The node list.
        files: The contents of the versioned configuration files, by name.
    """

    nodes: list[str]
    files: dict[str, bytes]


class DraftNodeChange(QueryRequest[NodeDraft], frozen=True, kw_only=True):
    """Return the configuration that would result from `change`."""

    COMMAND = "node add"

    change: NodeRequest
