"""The facts that `hbctl doctor` collects about a node.

Every string and list has a maximum length, so a remote node's reply is safe to decode.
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


class ClockReply(msgspec.Struct, frozen=True):
    """A node's wall clock, in nanoseconds since the Unix epoch."""

    unix_ns: Annotated[int, Meta(ge=0, le=2**62)]


class ConfigProblemFact(msgspec.Struct, frozen=True):
    """An error, warning or suggestion from `hbctl config check`.

    `location` is "file" or "file:line". `kind` is the problem's argument of that name, such as a missing agent, or "".
    """

    location: BoundedText
    severity: Literal["error", "warning", "note"]
    code: BoundedText
    text: BoundedText
    kind: BoundedText = ""


class ServiceFact(msgspec.Struct, frozen=True):
    """A system service that a group manages. `unit` is its systemd unit or, without systemd, its program name."""

    group: BoundedText
    resource: BoundedText
    unit: BoundedText
    enabled: bool
    running: bool


class ClusterManagerFact(msgspec.Struct, frozen=True):
    """Another cluster manager that is running or enabled on the node."""

    name: BoundedText
    running: bool


class HeldGroupFact(msgspec.Struct, frozen=True):
    """A group of which the node has a virtual IP. `failback_node` is where it would fail back to, or ""."""

    group: BoundedText
    failback_node: BoundedText


class UserFact(msgspec.Struct, frozen=True):
    name: BoundedText
    uid: BoundedInt
    gid: BoundedInt


class OccupiedPort(msgspec.Struct, frozen=True):
    """A heartbeat port that another program holds."""

    port: BoundedInt
    program: BoundedText


class BlockedPort(msgspec.Struct, frozen=True):
    """A port on which the firewall chain `chain` drops a peer's heartbeats (UDP) or tunnel connections (TCP)."""

    interface: BoundedText
    port: BoundedInt
    chain: BoundedText
    protocol: Literal["udp", "tcp"] = "udp"


class UnknownFileOwner(msgspec.Struct, frozen=True):
    """A UID that owns files in a group's file system, and is either unknown on the node or `nobody`."""

    group: BoundedText
    path: BoundedText
    uid: BoundedInt


class ConfigFileDigest(msgspec.Struct, frozen=True):
    """A truncated digest of a configuration file, for comparing the file between nodes.

    The digest of authkeys is deliberately too short to verify a guessed key.
    """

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
        config_dir: The path of the configuration directory.
        has_config_dir: Whether that directory exists.
        is_pacemaker: Pacemaker manages the node, so the facts about hbcored are not collected.
        nodes: The configured nodes.
        problems: The errors and warnings of `hbctl config check`.
        resolved_addresses: The addresses that the node resolves its own name to.
        addresses: Its IP addresses.
        macs: Its MAC addresses.
        pings: The configured ping nodes.
        services: The managed services that are enabled at boot or running.
        users: The accounts that those services may run as.
        managers: Other cluster managers.
        held_groups: The groups whose virtual IPs are on the node, whoever added them.
        occupied_ports: The heartbeat ports that other programs hold.
        blocked_ports: The required ports that the firewall blocks.
        links: The heartbeat links in hbcored's status.
        daemon_running: Whether hbcored is running.
        local_groups: The groups that hbcored has on this node, in any state.
        enabled_at_boot: Whether hbcored is enabled at boot; always True without systemd.
        alarms: The codes of hbcored's alarms.
        critical_incidents: The titles of the critical incidents that hbcored sees.
        files: The digests of the configuration files.
        unknown_owners: The unknown owners of files in the groups' file systems.
        audited: Whether auditd logs every nftables commit, of which hbcored makes 20 per second.
        large_set: The table and name of an nftables set that is large enough to delay heartbeats, or "".
        unchecked: What could not be inspected: "daemon", "firewall" or "systemd".
    """

    node: BoundedText
    uname: BoundedText
    config_dir: BoundedText
    has_config_dir: bool = True
    is_pacemaker: bool = False
    nodes: BoundedTextList = []
    problems: Annotated[list[ConfigProblemFact], Meta(max_length=MAX_ITEMS)] = []
    resolved_addresses: BoundedTextList = []
    addresses: BoundedTextList = []
    macs: BoundedTextList = []
    pings: BoundedTextList = []
    services: Annotated[list[ServiceFact], Meta(max_length=MAX_ITEMS)] = []
    users: Annotated[list[UserFact], Meta(max_length=MAX_ITEMS)] = []
    managers: Annotated[list[ClusterManagerFact], Meta(max_length=MAX_ITEMS)] = []
    held_groups: Annotated[list[HeldGroupFact], Meta(max_length=MAX_ITEMS)] = []
    occupied_ports: Annotated[list[OccupiedPort], Meta(max_length=MAX_ITEMS)] = []
    blocked_ports: Annotated[list[BlockedPort], Meta(max_length=MAX_ITEMS)] = []
    links: Annotated[list[LinkFact], Meta(max_length=MAX_ITEMS)] = []
    daemon_running: bool = False
    local_groups: BoundedTextList = []
    enabled_at_boot: bool = True
    alarms: Annotated[list[BoundedText], Meta(max_length=MAX_ITEMS)] = []
    critical_incidents: BoundedTextList = []
    files: Annotated[list[ConfigFileDigest], Meta(max_length=MAX_ITEMS)] = []
    unknown_owners: Annotated[list[UnknownFileOwner], Meta(max_length=MAX_ITEMS)] = []
    audited: bool = False
    large_set: BoundedText = ""
    unchecked: BoundedTextList = []
