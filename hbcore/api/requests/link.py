"""Requests that add and remove heartbeat links in the ha.cf of all nodes."""

from __future__ import annotations

from typing import Annotated, Literal

from msgspec import Meta

from hbcore.api.requests.base import ChangeRequest
from hbcore.api.requests.config import Word

LinkMedia = Literal["ucast", "mcast", "bcast", "serial"]
Words = Annotated[list[Word], Meta(max_length=64)]


class AddLink(ChangeRequest, frozen=True, kw_only=True):
    """Add a heartbeat link.

    Attributes:
        media: The type of the link. An IPv6 address selects ucast6 or mcast6.
        device: The network interface, or the path of the serial port.
        addresses: For ucast, the address of every node, each as NODE=ADDRESS. For mcast, the group, if it is not the
            default one.
        node_device: The nodes on which the device has another name, each as NODE=DEVICE.
        port: The UDP port of an mcast link; null for 694.
        ttl: The time to live of an mcast link; null for 1.
    """

    COMMAND = "link add"
    ARGUMENTS = ("media", "device", "addresses")

    media: LinkMedia
    device: Word
    addresses: Words = []
    node_device: Words = []
    port: Annotated[int, Meta(ge=1, le=65535)] | None = None
    ttl: Annotated[int, Meta(ge=1, le=255)] | None = None


class RemoveLink(ChangeRequest, frozen=True, kw_only=True):
    """Remove the heartbeat links of one type on a device.

    Attributes:
        media: As in `AddLink`.
        device: As in `AddLink`.
        addresses: Remove only the links to these unicast addresses or multicast groups; empty for all.
        node_device: As in `AddLink`.
    """

    COMMAND = "link remove"
    ARGUMENTS = ("media", "device", "addresses")

    media: LinkMedia
    device: Word
    addresses: Words = []
    node_device: Words = []
