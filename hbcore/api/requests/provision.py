"""Requests with which `hbctl cluster setup` and `hbctl node add` inspect and prepare one host."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from hbcore.api.node_facts import NodeFacts
from hbcore.api.requests.base import QueryRequest
from hbcore.api.requests.config_files import MAX_FILES
from hbcore.api.schema.base import ApiStruct
from hbcore.api.schema.status import ClusterStatus

MAX_ITEMS = 512  # 32 nodes on 16 networks
_Ipv4Address = Annotated[str, Meta(pattern=r"\A\d{1,3}(\.\d{1,3}){3}\Z")]


class HostSubnet(ApiStruct, frozen=True, kw_only=True):
    """A directly connected subnet.

    Attributes:
        network: The subnet in CIDR notation.
        device: The host's interface on it.
        ip: The host's primary address in it; "" for IPv6.
    """

    network: str
    device: str
    ip: str = ""


class HostSurvey(ApiStruct, frozen=True, kw_only=True):
    """What a host offers, whatever its configuration.

    Attributes:
        node: Its node name.
        version: Its hbtui release.
        is_root: Requests run as root.
        is_pacemaker: Pacemaker manages it.
        has_systemd: systemd is its init system.
        is_virtual_machine: It is known to run under a hypervisor.
        daemon_running: hbcored is running.
        gateway: Its IPv4 default gateway, or "".
        subnets: Its subnets, the most specific first.
        services: Its resource scripts and systemd services, as haresources names them.
    """

    node: str
    version: str
    is_root: bool
    is_pacemaker: bool
    has_systemd: bool
    is_virtual_machine: bool = False
    daemon_running: bool
    gateway: str
    subnets: list[HostSubnet]
    services: list[str]


class SurveyHost(QueryRequest[HostSurvey], frozen=True, kw_only=True):
    """Describe the host."""

    COMMAND = "doctor"  # `cluster setup` must be able to ask a Pacemaker host too


class InspectDraft(QueryRequest[NodeFacts], frozen=True, kw_only=True):
    """Return the facts that `hbctl doctor` would collect after `InstallFiles` with these `files`."""

    COMMAND = "cluster setup"

    files: Annotated[dict[str, bytes | None], Meta(max_length=MAX_FILES)]


class LinkProbeResult(ApiStruct, frozen=True, kw_only=True):
    """What a host has found with `ProbeHeartbeats`.

    Attributes:
        heard: The `sources` whose datagrams have arrived.
        failed_connections: Why a TCP connection failed, by address. Only the `members` and those `targets` that have
            answered a datagram are tried.
    """

    heard: Annotated[list[_Ipv4Address], Meta(max_length=MAX_ITEMS)]
    failed_connections: Annotated[dict[_Ipv4Address, str], Meta(max_length=2 * MAX_ITEMS)]


class ProbeHeartbeats(QueryRequest[LinkProbeResult], frozen=True, kw_only=True):
    """Exchange UDP datagrams and TCP connections with hosts that handle this request at the same time.

    Attributes:
        token: Identifies the datagrams of this probe.
        port: The heartbeat port.
        targets: The addresses to send to.
        sources: The addresses to wait for. If there are none, the port is not bound.
        members: The addresses of hosts on which hbcored runs. They are sent no datagrams.
    """

    COMMAND = "cluster setup"

    token: Annotated[str, Meta(min_length=8, max_length=64)]
    port: Annotated[int, Meta(ge=1, le=65535)]
    targets: Annotated[list[_Ipv4Address], Meta(max_length=MAX_ITEMS)]
    sources: Annotated[list[_Ipv4Address], Meta(max_length=MAX_ITEMS)]
    members: Annotated[list[_Ipv4Address], Meta(max_length=MAX_ITEMS)] = []


class ProbeAddress(QueryRequest[list[str]], frozen=True, kw_only=True):
    """Return the MAC addresses of the other hosts that answer ARP or NDP for `ip` on the interface `device`."""

    COMMAND = "cluster setup"

    ip: Annotated[str, Meta(max_length=45)]
    device: Annotated[str, Meta(max_length=15)]


class ReadStatus(QueryRequest[ClusterStatus], frozen=True, kw_only=True):
    """Return the status from the host's daemon; if `merged`, completed from the statuses of its peers."""

    COMMAND = "cluster setup"

    merged: bool = False


class KeepalivedFiles(ApiStruct, frozen=True, kw_only=True):
    """A host's keepalived configuration.

    Attributes:
        files: keepalived.conf and the files that it includes, without their passwords, by path.
        has_default_user: The host has the account keepalived_script, which runs the scripts that name no user.
    """

    files: dict[str, bytes]
    has_default_user: bool


class ReadKeepalivedFiles(QueryRequest[KeepalivedFiles], frozen=True, kw_only=True):
    """Return the keepalived configuration at `path`. It is refused if `enable_script_security` disables a script."""

    COMMAND = "config import"

    path: Annotated[str, Meta(pattern=r"\A/", max_length=4096)]
