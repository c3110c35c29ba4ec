"""Requests that inspect or set up one host, and that start, stop or reload its hbcored."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta

from hbcore.api.node_facts import Account, AccountKind, BoundedText, ClockReply, NodeFacts
from hbcore.api.requests.base import ChangeRequest, QueryRequest
from hbcore.api.schema.base import ApiStruct
from hbcore.api.schema.status import ClusterStatus

InstallPrefix = Annotated[str, Meta(pattern="^/", max_length=1024)]
StopTimeout = Annotated[float, Meta(gt=0, le=3600)]
DEFAULT_STOP_TIMEOUT_S = 300.0


class NodeDescription(ApiStruct, frozen=True, kw_only=True):
    """A host's place in its cluster.

    Attributes:
        node: Its node name.
        cluster: The `ClusterStatus.cluster` of its configuration.
        label: Its `ClusterStatus.label`.
        nodes: The nodes in its configuration.
        fenceable: Those of them that have a fence device.
        is_running: hbcored is running there.
        status: What that hbcored reports; null if it is not running or does not answer.
    """

    node: str
    cluster: str
    label: str = ""
    nodes: list[str]
    fenceable: list[str] = []
    is_running: bool
    status: ClusterStatus | None = None


class DescribeNode(QueryRequest[NodeDescription], frozen=True, kw_only=True):
    """Return the host's node name, the nodes of its cluster and the state of its hbcored."""

    COMMAND = "cluster start"


class CollectFacts(QueryRequest[NodeFacts], frozen=True, kw_only=True):
    """Inspect the host and its configuration for `hbctl doctor`. A missing configuration is one of the problems."""

    COMMAND = "doctor"


class ReadClock(QueryRequest[ClockReply], frozen=True, kw_only=True):
    """Return the host's wall clock."""

    COMMAND = "doctor"


class LookUpAccounts(QueryRequest[list[Account]], frozen=True, kw_only=True):
    """Return the users or groups that the host has for `keys`, in their order. A key is a name or a decimal ID."""

    COMMAND = "doctor"

    kind: AccountKind
    keys: Annotated[list[BoundedText], Meta(min_length=1, max_length=4096)]


class ListFirewallRules(QueryRequest[dict[str, list[str]]], frozen=True, kw_only=True):
    """Return the shell commands that allow cluster traffic, for "nftables", "iptables", "firewalld" and "ufw"."""

    COMMAND = "system firewall"


class ShowServiceFiles(QueryRequest[dict[str, bytes]], frozen=True, kw_only=True):
    """Return the unit and the logrotate file that `InstallService` would install, by path.

    Attributes:
        pacemaker: As in `InstallService`.
    """

    COMMAND = "system install service"

    pacemaker: bool = False


class InstallService(ChangeRequest, frozen=True, kw_only=True):
    """Install the systemd unit, log rotation, manual pages and completion, and create haclient and haviewer.

    Nothing is enabled or started. A host that has the distribution package needs no change.

    Attributes:
        pacemaker: Install the unit of the Pacemaker API backend instead of hbcored's.
        prefix: The root directory to install into. Unless it is "/", only files are changed.
        remove: Remove the files instead. The groups are kept.
    """

    COMMAND = "system install service"

    pacemaker: bool = False
    prefix: InstallPrefix = "/"
    remove: bool = False


class RemoveGates(ChangeRequest, frozen=True, kw_only=True):
    """Remove the gates of this host's systemd units, and disable those units. This is refused while hbcored runs."""

    COMMAND = "system remove-gates"


class InstallCompat(ChangeRequest, frozen=True, kw_only=True):
    """Install heartbeat's command names and the alias heartbeat.service.

    Attributes:
        prefix: The root directory to install into.
        remove: Remove the files instead.
    """

    COMMAND = "system install compat"

    prefix: InstallPrefix = "/"
    remove: bool = False


class InstallMonitoring(ChangeRequest, frozen=True, kw_only=True):
    """Install the metrics units, and templates for Prometheus, Grafana and Zabbix. Nothing is enabled or started.

    Attributes:
        prefix: The root directory to install into.
        remove: Remove the files instead.
    """

    COMMAND = "system install monitoring"

    prefix: InstallPrefix = "/"
    remove: bool = False


class StartDaemon(ChangeRequest, frozen=True, kw_only=True):
    """Start hbcored through systemd, and wait until it answers.

    Attributes:
        enable: Also start it at boot.
    """

    COMMAND = "cluster start"

    enable: bool = False


class StopDaemon(ChangeRequest, frozen=True, kw_only=True):
    """Stop hbcored, which moves its groups to other nodes, and wait until they run there.

    Attributes:
        force: Stop it even if groups go down.
        timeout: How many seconds to wait.
    """

    COMMAND = "cluster stop"

    force: bool = False
    timeout: StopTimeout = DEFAULT_STOP_TIMEOUT_S


class SuspendGroups(ChangeRequest, frozen=True, kw_only=True):
    """Stop every group that is not in maintenance, as the first step of stopping all nodes.

    Attributes:
        timeout: How many seconds to wait for the groups to stop.
    """

    COMMAND = "cluster stop --all"

    timeout: StopTimeout = DEFAULT_STOP_TIMEOUT_S


class ResumeGroups(ChangeRequest, frozen=True, kw_only=True):
    """Start the groups that `SuspendGroups` has stopped, as the last step of starting all nodes."""

    COMMAND = "cluster start --all"


class ReloadDaemon(ChangeRequest, frozen=True, kw_only=True):
    """Replace hbcored with one that uses the code and configuration on disk. Resources keep running."""

    COMMAND = "system reload"
