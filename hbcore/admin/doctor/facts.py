"""The facts that `hbctl doctor` collects about a node, and the messages that carry them over SSH.

The protocol is one JSON message per line: a `DoctorRequest` is answered with `NodeFacts` or a `ClockReply`. Every
string and list has a maximum length, so a remote node's reply is safe to decode.
"""

from __future__ import annotations

from typing import Annotated, Literal

import msgspec
from msgspec import Meta

MAX_ITEMS = 256  # for every list
MAX_TEXT_CHARS = 1000
BoundedText = Annotated[str, Meta(max_length=MAX_TEXT_CHARS)]
BoundedTextList = Annotated[list[BoundedText], Meta(max_length=MAX_ITEMS)]
BoundedInt = Annotated[int, Meta(ge=0, le=2**32)]


class DoctorRequest(msgspec.Struct, frozen=True):
    what: Literal["facts", "clock"]


class ClockReply(msgspec.Struct, frozen=True):
    """A node's wall clock, in nanoseconds since the Unix epoch."""

    unix_ns: Annotated[int, Meta(ge=0, le=2**62)]


class ConfigProblemFact(msgspec.Struct, frozen=True):
    """An error or warning from `hbctl check`.

    `place` is "file" or "file:line". `kind` is the problem's argument of that name, such as a missing agent, or "".
    """

    place: BoundedText
    severity: Literal["error", "warning"]
    code: BoundedText
    text: BoundedText
    kind: BoundedText = ""


class ServiceFact(msgspec.Struct, frozen=True):
    """A system service that a group manages. `unit` is its systemd unit or, without systemd, its program name."""

    group: BoundedText
    resource: BoundedText
    unit: BoundedText
    enabled: bool
    runs: bool


class ClusterManagerFact(msgspec.Struct, frozen=True):
    """Another cluster manager that is running or enabled on the node."""

    name: BoundedText
    runs: bool


class UserFact(msgspec.Struct, frozen=True):
    name: BoundedText
    uid: BoundedInt
    gid: BoundedInt


class MissingMountPoint(msgspec.Struct, frozen=True):
    """A group's mount point that is not a directory on the node."""

    group: BoundedText
    path: BoundedText


class OccupiedPort(msgspec.Struct, frozen=True):
    """A heartbeat port that another program holds."""

    port: BoundedInt
    program: BoundedText


class BlockedPort(msgspec.Struct, frozen=True):
    """A port on which the firewall chain `chain` drops a peer's heartbeats (UDP) or tunnel connections (TCP)."""

    device: BoundedText
    port: BoundedInt
    chain: BoundedText
    kind: Literal["udp", "tcp"] = "udp"


class UnknownFileOwner(msgspec.Struct, frozen=True):
    """A UID that owns files in a group's file system, and is either unknown on the node or `nobody`."""

    group: BoundedText
    path: BoundedText
    uid: BoundedInt


class AlarmFact(msgspec.Struct, frozen=True):
    """An alarm from hbcored's status."""

    code: BoundedText
    severity: Literal["warning", "critical"]
    text: BoundedText


class DownGroup(msgspec.Struct, frozen=True):
    """A group that should be running but is not, with the reason that hbcored reports."""

    group: BoundedText
    why: BoundedText


class ConfigFileDigest(msgspec.Struct, frozen=True):
    """A truncated file digest. For authkeys it shows a difference, but is too short for testing guessed keys."""

    name: BoundedText
    digest: BoundedText


class LinkFact(msgspec.Struct, frozen=True):
    name: BoundedText
    state: BoundedText
    reason: BoundedText


class NodeFacts(msgspec.Struct, frozen=True, kw_only=True):
    """Everything that `hbctl doctor` knows about one node.

    Attributes:
        node: The node name that hbcored uses.
        uname: The kernel's host name.
        config: The path of the configuration directory.
        nodes: The configured nodes.
        problems: The errors and warnings of `hbctl check`.
        resolved: The addresses that the node resolves its own name to.
        addresses: Its IP addresses.
        macs: Its MAC addresses.
        pings: The configured ping nodes.
        services: The managed services that are enabled at boot or running.
        users: The accounts that those services may run as.
        folders: The missing mount points.
        managers: Other cluster managers.
        taken: The heartbeat ports that other programs hold.
        shut: The required ports that the firewall blocks.
        links: The heartbeat links in hbcored's status.
        daemon: Whether hbcored is running.
        held: The groups that hbcored has on this node, in any state.
        at_boot: Whether hbcored is enabled at boot; always True without systemd.
        alarms: hbcored's alarms.
        down: The groups that hbcored reports as down.
        files: The digests of the configuration files.
        owners: The unknown owners of files in the groups' file systems.
        audited: Whether auditd logs every renewal of the guard.
        unseen: What could not be inspected: "daemon" or "firewall".
    """

    node: BoundedText
    uname: BoundedText
    config: BoundedText
    nodes: BoundedTextList = []
    problems: Annotated[list[ConfigProblemFact], Meta(max_length=MAX_ITEMS)] = []
    resolved: BoundedTextList = []
    addresses: BoundedTextList = []
    macs: BoundedTextList = []
    pings: BoundedTextList = []
    services: Annotated[list[ServiceFact], Meta(max_length=MAX_ITEMS)] = []
    users: Annotated[list[UserFact], Meta(max_length=MAX_ITEMS)] = []
    folders: Annotated[list[MissingMountPoint], Meta(max_length=MAX_ITEMS)] = []
    managers: Annotated[list[ClusterManagerFact], Meta(max_length=MAX_ITEMS)] = []
    taken: Annotated[list[OccupiedPort], Meta(max_length=MAX_ITEMS)] = []
    shut: Annotated[list[BlockedPort], Meta(max_length=MAX_ITEMS)] = []
    links: Annotated[list[LinkFact], Meta(max_length=MAX_ITEMS)] = []
    daemon: bool = False
    held: BoundedTextList = []
    at_boot: bool = True
    alarms: Annotated[list[AlarmFact], Meta(max_length=MAX_ITEMS)] = []
    down: Annotated[list[DownGroup], Meta(max_length=MAX_ITEMS)] = []
    files: Annotated[list[ConfigFileDigest], Meta(max_length=MAX_ITEMS)] = []
    owners: Annotated[list[UnknownFileOwner], Meta(max_length=MAX_ITEMS)] = []
    audited: bool = False
    unseen: BoundedTextList = []
