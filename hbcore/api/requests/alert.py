"""Requests that list, add, remove and test the recipients of alerts. No result contains a recipient's URL."""

from __future__ import annotations

from typing import Annotated, ClassVar

from msgspec import UNSET, Meta, UnsetType

from hbcore.api.requests.base import ChangeRequest, QueryRequest
from hbcore.api.schema.base import TextStruct
from hbcore.messages.coded_text import MessageRef

NAME_PATTERN = r"^[A-Za-z0-9][A-Za-z0-9_-]{0,39}$"


class AlertRecipient(TextStruct, frozen=True, kw_only=True):
    """A recipient of alerts, as one node sees it.

    Attributes:
        name: The name given to `AddAlertRecipient`. An entry written by hand is named after its file, or is "url-"
            followed by a digest.
        node: The node that reports it.
        location: Where its URL is stored, as FILE:LINE.
        target: Its scheme, with the host of a webhook, followed by `location`.
        error: Why it is unusable or, in a test, why the alert was not delivered; otherwise "".
    """

    TEXT_FIELD: ClassVar[str] = "error"

    name: str
    node: str
    location: str = ""
    target: str = ""
    error: str = ""
    error_ref: MessageRef | UnsetType = UNSET


class ListAlertRecipients(QueryRequest[list[AlertRecipient]], frozen=True, kw_only=True):
    """Return the recipients in the configuration, without contacting them."""

    COMMAND = "alert list"


class SendTestAlert(QueryRequest[list[AlertRecipient]], frozen=True, kw_only=True):
    """Send a test alert, and return the result for each recipient and sending node.

    Attributes:
        name: Send it only to this recipient; "" for all.
        all_nodes: Send one from every node, instead of only from the node that handles the request.
        url: Send it to this URL instead, which need not be in the configuration yet.
    """

    COMMAND = "alert test"

    name: str = ""
    all_nodes: bool = False
    url: Annotated[bytes, Meta(max_length=4096)] = b""


class AddAlertRecipient(ChangeRequest, frozen=True, kw_only=True):
    """Add a recipient. Its URL is stored in a private file on each node.

    Attributes:
        name: A name for it.
        url: An Apprise URL or a webhook's URL, in UTF-8.
        replace: Replace the URL of an existing recipient with this name.
    """

    COMMAND = "alert add"
    ARGUMENTS = ("name",)

    name: Annotated[str, Meta(pattern=NAME_PATTERN)]
    url: Annotated[bytes, Meta(max_length=4096)]
    replace: bool = False


class RemoveAlertRecipient(ChangeRequest, frozen=True, kw_only=True):
    """Remove the recipient with this `AlertRecipient.name`."""

    COMMAND = "alert remove"
    ARGUMENTS = ("name",)

    name: str
