"""The facts that `hbctl doctor` collects about a node.

Every string and list has a maximum length, so a remote node's reply is safe to decode.
"""

from __future__ import annotations

from typing import Annotated, Literal

import msgspec
from msgspec import Meta

from hbcore.messages.coded_text import MessageRef

MAX_ITEMS = 256  # for every list
MAX_TEXT_CHARS = 1000
BoundedText = Annotated[str, Meta(max_length=MAX_TEXT_CHARS)]
BoundedTextList = Annotated[list[BoundedText], Meta(max_length=MAX_ITEMS)]
BoundedInt = Annotated[int, Meta(ge=0, le=2**32)]
BoundedIntList = Annotated[list[BoundedInt], Meta(max_length=MAX_ITEMS)]
AccountKind = Literal["user", "group"]
UncheckedSubject = Literal["config", "daemon", "network", "port", "systemd", "init", "starter", "sets", "root"]


class ClockReply(msgspec.Struct, frozen=True):
    """A node's wall clock, in nanoseconds since the Unix epoch."""

    unix_ns: Annotated[int, Meta(ge=0, le=2**62)]


class ConfigProblemFact(msgspec.Struct, frozen=True):
    """An error, warning or suggestion from `hbctl config check`.

    `location` is "file" or "file:line". `kind` is the problem's argument of that name, such as a missing agent, or "".
    `text_ref` lets the client translate `text`.
    """

    location: BoundedText
    severity: Literal["error", "warning", "note"]
    code: BoundedText
    text: BoundedText
    kind: BoundedText = ""
    text_ref: MessageRef | None = None


class ServiceFact(msgspec.Struct, frozen=True):
    """A system service that a group manages. `unit` is its systemd unit or, without systemd, its init script."""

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


class Account(msgspec.Struct, frozen=True):
    """An entry of a node's user or group database."""

    kind: AccountKind
    name: BoundedText
    id: BoundedInt


class OccupiedPort(msgspec.Struct, frozen=True):
    """A heartbeat port that another program holds."""

    port: BoundedInt
    program: BoundedText


class FailedConnection(msgspec.Struct, frozen=True):
    """An address of a peer, from which its heartbeats arrive, but whose TCP port accepts no connection."""

    peer: BoundedText
    address: BoundedText
    port: BoundedInt
    reason: BoundedText


class MountFact(msgspec.Struct, frozen=True):
    """A file system of a group, and the IDs other than root's that own its mount point and its top two levels.

    Attributes:
        group: The group's display name.
        path: The mount point, or the resource's name if the configuration does not tell.
        scan: "unmounted" if the node does not have it mounted, and "partial" if some files could not be listed.
        uids: The user IDs that were found.
        gids: The group IDs.
        is_nfs: It is mounted over NFS, which shows an unmapped owner as `nobody`.
    """

    group: BoundedText
    path: BoundedText
    scan: Literal["unmounted", "partial", "complete"] = "unmounted"
    uids: BoundedIntList = []
    gids: BoundedIntList = []
    is_nfs: bool = False


class PatroniFact(msgspec.Struct, frozen=True):
    """The Patroni that a group follows on one node.

    Attributes:
        group: The group's display name.
        is_http: The group has an `http` check instead of a `patroni` check.
        error: Why Patroni could not be asked. The following fields then mean nothing.
        version: Its release.
        is_synchronous: Commits wait for a replica.
        requires_watchdog: Its `watchdog.mode` is `required`; None if that is unknown.
        has_watchdog_failed: It requires a watchdog, and cannot use it.
    """

    group: BoundedText
    is_http: bool
    error: BoundedText = ""
    version: BoundedText = ""
    is_synchronous: bool = False
    requires_watchdog: bool | None = None
    has_watchdog_failed: bool = False


class UncheckedFact(msgspec.Struct, frozen=True):
    """Something that could not be determined. `names` lists the peers or resources that it concerns, if any."""

    subject: UncheckedSubject
    names: BoundedText = ""


class ConfigFileDigest(msgspec.Struct, frozen=True):
    """A truncated digest of a configuration file, for comparing the file between nodes.

    The digest of authkeys is deliberately too short to verify a guessed key. That of an unreadable file is "".
    """

    name: BoundedText
    digest: BoundedText


class LinkFact(msgspec.Struct, frozen=True):
    """The state of one heartbeat link to one peer."""

    name: BoundedText
    peer: BoundedText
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
        managers: Other cluster managers.
        held_groups: The groups whose virtual IPs are on the node, whoever added them.
        occupied_ports: The heartbeat ports that other programs hold.
        failed_connections: The peers' addresses to which a TCP connection failed.
        links: The heartbeat links in hbcored's status.
        daemon_running: Whether hbcored is running.
        local_groups: The groups that hbcored has on this node, in any state.
        enabled_at_boot: Whether hbcored is enabled at boot; also True if that is in `unchecked`.
        alarms: The codes of hbcored's alarms.
        critical_incidents: The titles of the critical incidents that hbcored sees.
        incident_refs: For some of those titles, the code and arguments from which the client translates it.
        files: The digests of the configuration files.
        mounts: The groups' file systems; none on a witness.
        patroni: The Patroni of each group that follows one.
        audited: Whether auditd logs every nftables commit, of which hbcored can make 20 per second.
        large_set: The table and name of an nftables set that is large enough to delay heartbeats, or "".
        listing_obstructed: Whether the guard changes nftables too often for iptables-save to list all rules.
        unchecked: What could not be determined. The other fields prove nothing about it.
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
    managers: Annotated[list[ClusterManagerFact], Meta(max_length=MAX_ITEMS)] = []
    held_groups: Annotated[list[HeldGroupFact], Meta(max_length=MAX_ITEMS)] = []
    occupied_ports: Annotated[list[OccupiedPort], Meta(max_length=MAX_ITEMS)] = []
    failed_connections: Annotated[list[FailedConnection], Meta(max_length=MAX_ITEMS)] = []
    links: Annotated[list[LinkFact], Meta(max_length=MAX_ITEMS)] = []
    daemon_running: bool = False
    local_groups: BoundedTextList = []
    enabled_at_boot: bool = True
    alarms: Annotated[list[BoundedText], Meta(max_length=MAX_ITEMS)] = []
    critical_incidents: BoundedTextList = []
    incident_refs: Annotated[dict[BoundedText, MessageRef], Meta(max_length=MAX_ITEMS)] = {}
    files: Annotated[list[ConfigFileDigest], Meta(max_length=MAX_ITEMS)] = []
    mounts: Annotated[list[MountFact], Meta(max_length=MAX_ITEMS)] = []
    patroni: Annotated[list[PatroniFact], Meta(max_length=MAX_ITEMS)] = []
    audited: bool = False
    large_set: BoundedText = ""
    listing_obstructed: bool = False
    unchecked: Annotated[list[UncheckedFact], Meta(max_length=MAX_ITEMS)] = []
