"""Open a channel to every node of a cluster, for operations that the client orchestrates."""

from __future__ import annotations

from collections.abc import Callable, Mapping, Sequence
from contextlib import ExitStack, suppress

from msgspec import Struct

from hbcore.admin.channel import AdminChannel, PeerChannelFactory
from hbcore.admin.dispatch import ProgressCallback
from hbcore.api.client.target import parse_target
from hbcore.api.errors import ControlError
from hbcore.api.requests.base import ChangeRequest
from hbcore.api.requests.host import DescribeNode, NodeDescription
from hbcore.api.schema.changes import ApplyResult, DraftResult
from hbcore.api.schema.status import ClusterStatus
from hbcore.model.config import ClusterConfig


class ClusterNodes(Struct, frozen=True):
    """The nodes of a cluster. Each mapping is ordered by node name.

    Attributes:
        first: The node whose configuration named the others.
        channels: An open channel to each node that was reached.
        descriptions: What each of them reported when it was reached.
        errors: Why each other node was not reached.
        ssh_hosts: The host name or address of each node that was reached over SSH.
    """

    first: str
    channels: dict[str, AdminChannel]
    descriptions: dict[str, NodeDescription]
    errors: dict[str, ControlError]
    ssh_hosts: Mapping[str, str] = {}

    @property
    def cluster_name(self) -> str:
        own = self.descriptions[self.first]
        return own.label or own.cluster


def open_nodes(
    stack: ExitStack,
    first: AdminChannel,
    open_host: PeerChannelFactory,
    hosts: Sequence[str] = (),
    describe: Callable[[AdminChannel], NodeDescription] = lambda channel: channel.query(DescribeNode()),
    *,
    first_host: str = "",
) -> ClusterNodes:
    """Connect to the other nodes in the configuration of the node behind `first`.

    These include a node that its daemon still counts as a member, although it has been deleted from ha.cf.

    Args:
        stack: Closes the new channels.
        first: A channel to any node.
        open_host: Opens the other channels.
        hosts: The SSH targets of nodes that cannot be reached by their names.
        describe: Asks a host for its place in the cluster.
        first_host: The host name or address of `first`, if that is an SSH connection.

    Raises:
        ControlError: The first node or one of `hosts` cannot be reached, or is not a node of the cluster.
    """
    own = describe(first)
    if own.node not in own.nodes:
        raise ControlError("nodes-not-configured", node=own.node)
    names = sorted({*own.nodes, *(node.name for node in (own.status.nodes if own.status else ()))})
    channels = {own.node: first}
    descriptions = {own.node: own}
    errors = {}
    ssh_hosts = {own.node: first_host} if first_host else {}

    def add_node(host: str, expected: Sequence[str]) -> None:
        channel = stack.enter_context(open_host(host, own.status))
        description = describe(channel)
        if description.nodes and own.node not in description.nodes:  # a removed node keeps the old list
            raise ControlError("nodes-not-listed", peer=description.node, node=own.node)
        if description.node not in expected or description.cluster != own.cluster:
            raise ControlError("nodes-wrong-host", host=host, node=description.node, cluster=own.cluster)
        if description.node not in channels:
            channels[description.node] = channel
            descriptions[description.node] = description
            ssh_hosts[description.node] = parse_target(host).host

    for host in hosts:
        add_node(host, names)
    for node in sorted(set(names) - set(channels)):
        try:
            add_node(node, [node])
        except ControlError as error:
            errors[node] = error
    return ClusterNodes(
        own.node,
        dict(sorted(channels.items())),
        dict(sorted(descriptions.items())),
        errors,
        dict(sorted(ssh_hosts.items())),
    )


def find_status(channel: AdminChannel) -> ClusterStatus | None:
    """Return the status with which to open channels to a host's peers; None if its hbcored does not answer."""
    with suppress(ControlError):
        return channel.query(DescribeNode()).status
    return None


def require_identity(config: ClusterConfig, host: str, node: str) -> None:
    """Raise ControlError if the SSH host `host`, which claims to be `node`, could be a witness that poses as a server.

    Call this before sending it a credential or a secret. SSH authenticates only the name by which a host is addressed.
    """
    if not config.witnesses or node in config.witnesses:
        return
    if node not in config.nodes:
        raise ControlError("nodes-wrong-host", host=host, node=node, cluster=config.cluster)
    host = host.lower()
    if not _is_name_of(host, node) or any(_is_name_of(host, witness) for witness in config.witnesses):
        raise ControlError("propagate-unnamed-server", host=host, node=node)


def _is_name_of(host: str, node: str) -> bool:
    """True if the names are equal, or one of them is the other without its domain."""
    return host in (node, node.partition(".")[0]) or host.partition(".")[0] == node


def require_preview(channel: AdminChannel, request: ChangeRequest) -> DraftResult:
    """Return the preview of a change. Raise ControlError with its refusal or its first error, if it has one."""
    preview = channel.preview(request)
    if preview.refusal is not None:
        raise ControlError.from_message(preview.refusal)
    for findings in preview.findings.values():
        for finding in findings:
            if finding.severity == "error":
                raise ControlError("nodes-config-error", location=finding.location, error=finding)
    return preview


def require_applied(
    channel: AdminChannel, request: ChangeRequest, on_progress: ProgressCallback, base: str = ""
) -> ApplyResult:
    """Apply a change and return its result. Raise ControlError if it is refused or does not take effect."""
    result = channel.apply(request, base, on_progress)
    if result.refusal is not None:
        raise ControlError.from_message(result.refusal)
    return result
