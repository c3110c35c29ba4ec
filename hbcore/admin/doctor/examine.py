"""Collect the facts of several nodes, each through its own channel, and diagnose them."""

from __future__ import annotations

import time
from collections.abc import Iterable, Iterator, Mapping, Sequence
from contextlib import ExitStack, suppress

from msgspec import Struct

from hbcore.admin.channel import AdminChannel, ChannelFactory
from hbcore.admin.doctor import owners, rules
from hbcore.admin.doctor.rules import DoctorFinding
from hbcore.api.errors import ControlError
from hbcore.api.node_facts import Account, AccountKind, NodeFacts
from hbcore.api.requests.base import QueryRequest
from hbcore.api.requests.host import CollectFacts, LookUpAccounts, ReadClock
from hbcore.model.config import Severity


class ExaminedNode(Struct, frozen=True):
    """The facts of a node, and its wall clock minus this host's, to within `uncertainty_ns`."""

    channel: AdminChannel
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
    return ExaminedNode(channel, facts, clock.unix_ns - sent_unix_ns - half_rtt_ns, half_rtt_ns)


def examine_peers(
    stack: ExitStack, hosts: Iterable[str], open_host: ChannelFactory
) -> dict[str, ExaminedNode | ControlError]:
    """Return the result of `examine_node` for each host, or the reason why it could not be examined.

    `stack` closes their channels.
    """
    results: dict[str, ExaminedNode | ControlError] = {}
    for host in hosts:
        try:
            results[host] = examine_node(stack.enter_context(open_host(host)))
        except ControlError as error:
            results[host] = error
    return results


def diagnose_nodes(first: ExaminedNode, peers: Mapping[str, ExaminedNode | ControlError]) -> list[DoctorFinding]:
    """Diagnose each node and compare each peer with the first node. Their channels must still be open.

    Returns:
        The findings, the most severe first.
    """
    reached = [peer for peer in peers.values() if isinstance(peer, ExaminedNode)]
    findings = list(rules.diagnose_node(first.facts, reached[0].facts if reached else None))
    findings += _compare_owners([first, *reached])
    for name in first.facts.nodes:
        if name not in (first.facts.node, *peers, *(peer.facts.node for peer in reached)):
            findings.append(rules.make_unchecked(name, "node", "unchecked-node", other=name))
    for host, peer in peers.items():
        if isinstance(peer, ControlError):
            args = {"reason": peer.text.rstrip(".")}
            findings.append(DoctorFinding(host, Severity.WARNING, "dr-unchecked-peer", "fix-unchecked-peer", args))
            continue
        offset_ns, uncertainty_ns = peer.offset_ns - first.offset_ns, peer.uncertainty_ns + first.uncertainty_ns
        findings += rules.diagnose_pair(first.facts, peer.facts, offset_ns, uncertainty_ns)
        findings += rules.diagnose_node(peer.facts, first.facts)
    return rules.sort_findings(findings)


def _compare_owners(nodes: Sequence[ExaminedNode]) -> Iterator[DoctorFinding]:
    """Have every server resolve the owners that any of them has found on a group's file systems."""
    servers = [node for node in nodes if node.facts.mounts]
    facts = [server.facts for server in servers]
    yield from owners.diagnose_scans(facts)
    group_names: set[str] = set()
    for kind in owners.KINDS:
        if not (ids := [str(number) for number in owners.list_ids(facts, kind)]):
            continue
        names = {account.name for found in _look_up(servers, kind, ids).values() for account in found}
        yield from owners.diagnose_accounts(facts, kind, _look_up(servers, kind, [*ids, *sorted(names)]), group_names)
        if kind == "group":
            group_names = names


def _look_up(servers: Sequence[ExaminedNode], kind: AccountKind, keys: list[str]) -> dict[str, list[Account]]:
    """Return the accounts by node. A node that cannot tell is left out."""
    accounts = {}
    for server in servers:
        with suppress(ControlError):
            accounts[server.facts.node] = server.channel.query(LookUpAccounts(kind=kind, keys=keys))
    return accounts
