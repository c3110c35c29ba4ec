"""What doctor knows of a node, and what one hbctl tells another of it over SSH.

Owns those shapes. Invariant: every text and list is bounded, so that what another node says of itself can be decoded
and believed to be small. Must not know how anything is found out, nor what it means.

One JSON message a line: Ask, then Facts or Clock.
"""

from __future__ import annotations

from typing import Annotated, Literal

import msgspec
from msgspec import Meta

MAX_ITEMS = 256  # of anything: groups, services, addresses
MAX_TEXT_CHARS = 1000  # letters
BoundedText = Annotated[str, Meta(max_length=MAX_TEXT_CHARS)]
BoundedTextList = Annotated[list[BoundedText], Meta(max_length=MAX_ITEMS)]
BoundedInt = Annotated[int, Meta(ge=0, le=2**32)]


class DoctorRequest(msgspec.Struct, frozen=True):
    what: Literal["facts", "clock"]


class ClockReply(msgspec.Struct, frozen=True):
    """The wall clock, nanoseconds since 1970."""

    unix_ns: Annotated[int, Meta(ge=0, le=2**62)]


class ConfigProblemFact(msgspec.Struct, frozen=True):
    """One line of `hbctl check` that is no note. `place`: file, or file:line. `kind`: what is missing, or ""."""

    place: BoundedText
    severity: Literal["error", "warning"]
    code: BoundedText
    text: BoundedText
    kind: BoundedText = ""


class ServiceFact(msgspec.Struct, frozen=True):
    """What a group manages. `unit`: systemd's for it, or the program where there is none."""

    group: BoundedText
    resource: BoundedText
    unit: BoundedText
    enabled: bool
    runs: bool


class ClusterManagerFact(msgspec.Struct, frozen=True):
    """Another cluster manager on this machine."""

    name: BoundedText
    runs: bool


class UserFact(msgspec.Struct, frozen=True):
    name: BoundedText
    uid: BoundedInt
    gid: BoundedInt


class MissingMountPoint(msgspec.Struct, frozen=True):
    """A mount point that is no directory here."""

    group: BoundedText
    path: BoundedText


class OccupiedPort(msgspec.Struct, frozen=True):
    """A port of ours that another program has."""

    port: BoundedInt
    program: BoundedText


class BlockedPort(msgspec.Struct, frozen=True):
    """What the firewall drops of another node's: heartbeats by UDP, connections by TCP. `chain`: where."""

    device: BoundedText
    port: BoundedInt
    chain: BoundedText
    kind: Literal["udp", "tcp"] = "udp"


class UnknownFileOwner(msgspec.Struct, frozen=True):
    """Files of a mounted folder belong to a user id that no user here has, or to nobody."""

    group: BoundedText
    path: BoundedText
    uid: BoundedInt


class AlarmFact(msgspec.Struct, frozen=True):
    """As the control API has it."""

    code: BoundedText
    severity: Literal["warning", "critical"]
    text: BoundedText


class DownGroup(msgspec.Struct, frozen=True):
    """A group that should run and does not, with the reason as hbcored tells it."""

    group: BoundedText
    why: BoundedText


class ConfigFileDigest(msgspec.Struct, frozen=True):
    """`digest`: enough to see a difference; of authkeys too little to try keys by."""

    name: BoundedText
    digest: BoundedText


class LinkFact(msgspec.Struct, frozen=True):
    name: BoundedText
    state: BoundedText
    reason: BoundedText


class NodeFacts(msgspec.Struct, frozen=True, kw_only=True):
    """`resolved`: what this node's own name leads to here. `held`: groups that its hbcored has here, in whatever state;
    `daemon`: one runs. `at_boot`: the system starts it. `alarms`, `down`: what it reports. `audited`: auditd keeps
    every renewal of the kernel's guard. `files`: those of the configuration. `unseen`: codes of what could not be
    looked at.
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
