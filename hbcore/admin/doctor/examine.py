"""Collect the facts of several nodes, each through its own channel, and diagnose them."""

from __future__ import annotations

import time
from collections.abc import Iterable, Mapping

from msgspec import Struct

from hbcore.admin.channel import AdminChannel, ChannelFactory
from hbcore.admin.doctor import rules
from hbcore.admin.doctor.rules import DoctorFinding
from hbcore.api.errors import ControlError
from hbcore.api.node_facts import NodeFacts
from hbcore.api.requests.base import QueryRequest
from hbcore.api.requests.host import CollectFacts, ReadClock
from hbcore.model.config import Severity


class ExaminedNode(Struct, frozen=True):
    """The facts of a node, and its wall clock minus this host's, to within `uncertainty_ns`."""

    facts: NodeFacts
    offset_ns: int
    uncertainty_ns: int


def examine_node(channel: AdminChannel, request: QueryRequest[NodeFacts] | None = None) -> ExaminedNode:
    """Collect a node's facts, by default with `CollectFacts`, and measure its clock. Raises ControlError."""
    facts = channel.query(request or CollectFacts())
    sent_unix_ns = time.time_ns()
    started_ns = time.monotonic_ns()
    clock = channel.query(ReadClock())
    half_rtt_ns = (time.monotonic_ns() - started_ns) // 2
    return ExaminedNode(facts, clock.unix_ns - sent_unix_ns - half_rtt_ns, half_rtt_ns)


def examine_peers(hosts: Iterable[str], open_host: ChannelFactory) -> dict[str, ExaminedNode | ControlError]:
    """Return the result of `examine_node` for each host, or the reason why it could not be examined."""
    results: dict[str, ExaminedNode | ControlError] = {}
    for host in hosts:
        try:
            with open_host(host) as channel:
                results[host] = examine_node(channel)
        except ControlError as error:
            results[host] = error
    return results


def diagnose_nodes(first: ExaminedNode, peers: Mapping[str, ExaminedNode | ControlError]) -> list[DoctorFinding]:
    """Diagnose each node and compare each peer with the first node. Return the findings, the most severe first."""
    reached = [peer.facts for peer in peers.values() if isinstance(peer, ExaminedNode)]
    findings = list(rules.diagnose_node(first.facts, reached[0] if reached else None))
    for host, peer in peers.items():
        if isinstance(peer, ControlError):
            args = {"reason": peer.text.rstrip(".")}
            findings.append(DoctorFinding(host, Severity.WARNING, "dr-unchecked-peer", "fix-unchecked-peer", args))
            continue
        offset_ns, uncertainty_ns = peer.offset_ns - first.offset_ns, peer.uncertainty_ns + first.uncertainty_ns
        findings += rules.diagnose_pair(first.facts, peer.facts, offset_ns, uncertainty_ns)
        findings += rules.diagnose_node(peer.facts, first.facts)
    return rules.sort_findings(findings)
