"""Check that hosts can run a configuration together, before it is installed.

The rules are those of `hbctl doctor`, applied to the draft. In addition, UDP and TCP are really tried on each unicast
link, and the virtual IPs are probed.
"""

from __future__ import annotations

import asyncio
import secrets
from collections.abc import Iterator, Mapping, Sequence
from itertools import permutations

from msgspec import Struct
from msgspec.structs import replace

from hbcore.admin.channel import ThreadedChannel
from hbcore.admin.provision.hosts import Host, attribute_errors, run_on_each
from hbcore.api.doctor import rules
from hbcore.api.doctor.examine import ExaminedNode, diagnose_nodes, examine_node
from hbcore.api.doctor.rules import DoctorFinding
from hbcore.api.node_facts import NodeFacts
from hbcore.api.requests.provision import InspectDraft, LinkProbeResult, ProbeAddress, ProbeHeartbeats
from hbcore.config.load import parse_draft
from hbcore.host.storage.config_versions import FileContents
from hbcore.model.config import ClusterConfig, Media

# hbcored only warns about these, because an interface may appear later. A new node must have it now.
MISSING_INTERFACE_CODES = ("device-missing", "address-no-subnet", "address-no-prefix", "address-device-down")
# Provisioning starts the daemons, probes the network and inspects the services itself, and concerns only its own hosts.
IGNORED_DOCTOR_CODES = (
    "dr-daemon-stopped",
    "dr-unchecked-network",
    "dr-unchecked-port",
    "dr-unchecked-init",
    "dr-unchecked-starter",
    "dr-unchecked-node",
)


def check_hosts(hosts: Sequence[Host], drafts: Mapping[str, FileContents]) -> list[DoctorFinding]:
    """Check the hosts with the configuration that each would have, given by node name in `drafts`.

    Returns:
        The findings, the most severe first. Enabled and running units are left to `plan.plan_services`.
    """
    config = parse_draft(drafts[hosts[0].node])

    def examine(host: Host) -> ExaminedNode:
        return asyncio.run(examine_node(ThreadedChannel(host.channel), InspectDraft(files=dict(drafts[host.node]))))

    examined = run_on_each(hosts, examine)
    first, *peers = (_keep_relevant_facts(node) for node in examined)
    findings = [
        _adapt_finding(finding)
        for finding in asyncio.run(diagnose_nodes(first, {peer.facts.node: peer for peer in peers}))
        if finding.code not in IGNORED_DOCTOR_CODES
    ]
    findings += (
        DoctorFinding(host.node, "warning", "setup-no-systemd", "")
        for host in hosts
        if not host.survey.has_systemd and not host.survey.daemon_running
    )
    facts = {node.facts.node: node.facts for node in examined}
    findings += check_unicast_targets(hosts, drafts, {node: found.addresses for node, found in facts.items()})
    has_free_ports = not any(node.facts.occupied_ports for node in examined)
    findings += _probe_heartbeats(hosts, _list_heartbeat_paths(hosts, config) if has_free_ports else [])
    if not any(host.survey.daemon_running for host in hosts):
        findings += _probe_addresses(hosts, config, facts)
    return rules.sort_findings(findings)


def _keep_relevant_facts(node: ExaminedNode) -> ExaminedNode:
    """Drop what provisioning fixes, and the state of a daemon that may still be waiting for its peers."""
    facts = replace(
        node.facts,
        alarms=[],
        critical_incidents=[],
        links=[],
        failed_connections=[],
        files=[],
        enabled_at_boot=True,
        services=[service for service in node.facts.services if not rules.is_systemd_unit(service)],
    )
    return replace(node, facts=facts)


def _adapt_finding(finding: DoctorFinding) -> DoctorFinding:
    if finding.code.startswith(MISSING_INTERFACE_CODES):
        finding = replace(finding, severity="error")
    if finding.code.startswith(rules.MISSING_AGENT_CODES) and not finding.fix:
        return replace(finding, fix="fix-setup-install")
    return replace(finding, fix="") if finding.fix == "fix-device" else finding  # its file does not exist yet


def check_unicast_targets(
    hosts: Sequence[Host], drafts: Mapping[str, FileContents], addresses: Mapping[str, Sequence[str]]
) -> Iterator[DoctorFinding]:
    """Yield an error if a host would send no heartbeats to another, such as a reinstalled node with a new address.

    `addresses` has each node's IP addresses. A target outside the receiver's subnets may reach it through NAT.
    """
    for sender, receiver in permutations(hosts, 2):
        links = parse_draft(drafts[sender.node]).links
        is_direct = all(link.media is Media.UCAST and receiver.find_subnet_of(link.target) for link in links)
        if links and is_direct and not any(link.target in addresses[receiver.node] for link in links):
            node = sender.node if receiver.survey.daemon_running else receiver.node  # the one being provisioned
            args = {"sender": sender.node, "receiver": receiver.node}
            yield DoctorFinding(node, "error", "setup-no-ucast", "fix-setup-ucast", args)


class _HeartbeatPath(Struct, frozen=True):
    """One direction of a unicast link. `device` is the receiver's interface. If `to_member`, hbcored runs there."""

    sender: str
    source_ip: str
    receiver: str
    target_ip: str
    device: str
    port: int
    to_member: bool


def _probe_heartbeats(hosts: Sequence[Host], all_paths: Sequence[_HeartbeatPath]) -> Iterator[DoctorFinding]:
    """Yield a finding for each path on which UDP or TCP does not arrive, and a note for each new host without a path.

    A running hbcored is sent no datagram, because it would report the sender as an unauthenticated host.
    """
    for host in hosts:
        if not host.survey.daemon_running and not any(path.receiver == host.node for path in all_paths):
            yield rules.make_unchecked(host.node, "network")
    for port in sorted({path.port for path in all_paths}):
        paths = [path for path in all_paths if path.port == port]
        token = secrets.token_hex(8)
        requests = {
            host.node: ProbeHeartbeats(
                token=token,
                port=port,
                targets=[path.target_ip for path in paths if path.sender == host.node and not path.to_member],
                sources=[path.source_ip for path in paths if path.receiver == host.node and not path.to_member],
                members=[path.target_ip for path in paths if path.sender == host.node and path.to_member],
            )
            for host in hosts
        }
        results = dict(zip(requests, _run_probes(hosts, requests), strict=True))
        for path in paths:
            args = {"other": path.sender, "ip": path.source_ip, "port": port, "device": path.device}
            if not path.to_member and path.source_ip not in results[path.receiver].heard:
                yield DoctorFinding(path.receiver, "error", "setup-heartbeats-blocked", "fix-setup-firewall", args)
            elif reason := results[path.sender].failed_connections.get(path.target_ip):
                args |= {"reason": reason}
                yield DoctorFinding(path.receiver, "warning", "setup-tunnel-blocked", "fix-setup-firewall", args)


def _list_heartbeat_paths(hosts: Sequence[Host], config: ClusterConfig) -> list[_HeartbeatPath]:
    ports = {link.target: link.port for link in config.links if link.media is Media.UCAST}
    ends = [(host, subnet) for host in hosts for subnet in host.survey.subnets if subnet.ip in ports]
    return [
        _HeartbeatPath(
            sender.node,
            source.ip,
            receiver.node,
            target.ip,
            target.device,
            ports[target.ip],
            receiver.survey.daemon_running,
        )
        for sender, source in ends
        for receiver, target in ends
        if sender is not receiver and source.network == target.network
    ]


def _run_probes(hosts: Sequence[Host], requests: Mapping[str, ProbeHeartbeats]) -> list[LinkProbeResult]:
    return run_on_each(hosts, lambda host: host.channel.query(requests[host.node]))


def _probe_addresses(
    hosts: Sequence[Host], config: ClusterConfig, facts: Mapping[str, NodeFacts]
) -> Iterator[DoctorFinding]:
    """Yield an error for each virtual IP that some host already has. No daemon may be running."""
    prober = next(host for host in hosts if host.node not in config.witnesses)
    for ip in (address.ip for group in config.groups for address in group.addresses):
        holders = [node for node in facts if ip in facts[node].addresses]
        if not holders and (subnet := prober.find_subnet_of(ip)) is not None:
            with attribute_errors(prober.node):
                holders = prober.channel.query(ProbeAddress(ip=ip, device=subnet.device))
        if holders:
            args = {"ip": ip, "holder": ", ".join(holders)}
            yield DoctorFinding(prober.node, "error", "setup-address-in-use", "fix-setup-address", args)
