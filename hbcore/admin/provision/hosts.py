"""Connect to the hosts that are being provisioned, and find the subnets that they share."""

from __future__ import annotations

import os
from collections.abc import Callable, Iterator, Sequence
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from ipaddress import ip_address, ip_network
from typing import TypeVar

from msgspec import Struct

from hbcore.admin.change import shared_secrets
from hbcore.admin.channel import AdminChannel
from hbcore.api.client.target import ConnectionTarget
from hbcore.api.errors import ControlError
from hbcore.api.requests.config_files import ReadHostFiles
from hbcore.api.requests.provision import HostSubnet, HostSurvey, SurveyHost
from hbcore.api.schema.status import ClusterStatus
from hbcore.config.edit.ha_cf_edit import rename_interfaces
from hbcore.config.load import parse_draft
from hbcore.config.parsers import authkeys
from hbcore.config.syntax import values
from hbcore.file_text import decode_text
from hbcore.host.storage.config_versions import FileContents
from hbcore.messages.coded_text import coded
from hbcore.model.config import is_shared_secret
from hbcore.paths import KEY_FILES, TUNNEL_FILES, get_local_node_name
from hbcore.tunnel import credentials

T = TypeVar("T")


class Host(Struct, frozen=True):
    """A connected host. Creating one raises ControlError if it reports a name that no node can have.

    Attributes:
        channel: The open channel to it.
        survey: Its name, release and network.
        files: Its current configuration files and shared secrets, by relative path.
    """

    channel: AdminChannel
    survey: HostSurvey
    files: dict[str, bytes]

    def __post_init__(self) -> None:
        # Under another spelling than the configuration's, such as uppercase, a witness would get a server's secrets.
        if values.parse_node_name(self.node) != self.node or self.node.startswith("localhost"):
            raise ControlError("setup-bad-name", node=self.node)

    @property
    def node(self) -> str:
        return self.survey.node

    def find_subnet(self, network: str) -> HostSubnet | None:
        return next((subnet for subnet in self.survey.subnets if subnet.network == network), None)

    def find_subnet_of(self, ip: str) -> HostSubnet | None:
        """Return the most specific subnet that contains an address."""
        return next((s for s in self.survey.subnets if ip_address(ip) in ip_network(s.network)), None)

    def shares_key(self, files: FileContents) -> bool:
        """True if this host has one of the keys in `files`."""
        own, other = (_read_keys(contents) for contents in (self.files, files))
        return any(key in other for key in own)

    def has_only(self, files: FileContents) -> bool:
        """True if installing `files` would replace nothing, except keys that no ha.cf uses.

        An installation that was interrupted on its first host leaves such keys.
        """
        unused = () if "ha.cf" in self.files else KEY_FILES
        return all(files.get(name) == data for name, data in self.files.items() if name not in unused)

    def was_member(self, files: FileContents) -> bool:
        """True if this host has some version of the configuration in `files`.

        A common key does not prove that: separate clusters may use the same one, and crc has none.
        """
        peers = set(parse_draft(self.files).nodes) - {self.node}
        return self.shares_key(files) and not peers.isdisjoint(parse_draft(files).nodes)

    def is_member(self, files: FileContents) -> bool:
        """True if this host is configured for the cluster that `files` describe."""
        return self.shares_key(files) and set(parse_draft(self.files).nodes) == set(parse_draft(files).nodes)


def _read_keys(files: FileContents) -> Sequence[object]:
    keyring = authkeys.parse(decode_text(files.get("authkeys")))[0]
    return keyring.keys if keyring else ()


def is_local_root(target: ConnectionTarget) -> bool:
    """True if an SSH target names this machine and the user is root, who then needs no SSH access to it."""
    name = get_local_node_name()
    return target.host.lower() in (name, name.partition(".")[0]) and target.port is None and os.geteuid() == 0


def inspect_host(channel: AdminChannel) -> Host:
    """Survey a host and read its configuration. Raises ControlError if it cannot become a node."""
    survey = channel.query(SurveyHost())
    if not survey.is_root:
        raise ControlError("not-permitted", coded("setup-not-root", node=survey.node))
    if survey.is_pacemaker:
        raise ControlError("setup-pacemaker", node=survey.node)
    return Host(channel, survey, channel.query(ReadHostFiles()).files)


def check_compatible(hosts: Sequence[Host]) -> None:
    """Raise ControlError if two hosts have the same name or different releases."""
    for index, host in enumerate(hosts):
        if any(other.node == host.node for other in hosts[:index]):
            raise ControlError("setup-same-name", node=host.node)
        if host.survey.version != hosts[0].survey.version:
            releases = ", ".join(f"{other.node} {other.survey.version}" for other in hosts)
            raise ControlError("setup-versions-differ", releases=releases)


def check_names_unused(hosts: Sequence[Host], status: ClusterStatus) -> None:
    """Raise ControlError if a host does not run hbcored, but another machine is in the cluster under its name."""
    heard = {node.name for node in status.nodes if node.contact in ("two-way", "one-way")}
    for host in hosts:
        if host.node in heard and not host.survey.daemon_running:
            raise ControlError("setup-name-in-use", node=host.node)


@contextmanager
def attribute_errors(node: str) -> Iterator[None]:
    """Name the node in a ControlError that is raised in the block."""
    try:
        yield
    except ControlError as error:
        raise ControlError(error.code, coded("setup-on-node", node=node, text=error.coded)) from None


def run_on_each(hosts: Sequence[Host], job: Callable[[Host], T]) -> list[T]:
    """Run `job` for all hosts at the same time, and return the results in their order."""

    def run(host: Host) -> T:
        with attribute_errors(host.node):
            return job(host)

    with ThreadPoolExecutor(len(hosts)) as pool:
        return list(pool.map(run, hosts))


def list_common_networks(hosts: Sequence[Host]) -> list[HostSubnet]:
    """Return the first host's IPv4 subnets in which every host has an address of its own.

    A private bridge, such as Docker's, has the same address on all hosts and is therefore left out.
    """
    return [
        subnet
        for subnet in hosts[0].survey.subnets
        if len({found.ip for host in hosts if (found := host.find_subnet(subnet.network)) and found.ip}) == len(hosts)
    ]


def describe_subnets(hosts: Sequence[Host]) -> str:
    return "; ".join(
        f"{host.node}: {', '.join(f'{s.device} {s.network}' for s in host.survey.subnets if s.ip) or '-'}"
        for host in hosts
    )


def adapt_files(files: FileContents, source: Host, host: Host) -> dict[str, bytes | None]:
    """Return `source`'s configuration with `host`'s credential, secrets and names for the heartbeat interfaces.

    ha.cf comes last. Files are installed in order, so a host that has ha.cf has all of them.

    Raises:
        ControlError: The configuration would disclose a secret to a witness.
    """
    shared_secrets.require_no_leak(files)
    common = {subnet.device: host.find_subnet(subnet.network) for subnet in list_common_networks([source, host])}
    names = {device: subnet.device for device, subnet in common.items() if subnet is not None and source is not host}
    ha_cf = rename_interfaces(files["ha.cf"] or b"", parse_draft(files).links, names)
    unneeded = set(filter(is_shared_secret, files)) - set(shared_secrets.list_needed(files, host.node))
    common_files = {name: data for name, data in files.items() if name not in ("ha.cf", *TUNNEL_FILES, *unneeded)}
    return {**common_files, **credentials.derive_files(files, host.node), "ha.cf": ha_cf}
