"""Ask several nodes for their facts, each through its own connection, and diagnose them."""

from __future__ import annotations

import asyncio
import os
import time
from collections.abc import Awaitable, Mapping, Sequence
from typing import Protocol, TypeVar

from msgspec import Struct

from hbcore.api.doctor import owners, patroni, rules, service_files, standbys
from hbcore.api.doctor.rules import DoctorFinding
from hbcore.api.errors import ControlError
from hbcore.api.node_facts import Account, AccountKind, NodeFacts
from hbcore.api.requests.base import QueryRequest
from hbcore.api.requests.host import CollectFacts, LookUpAccounts, ReadClock
from hbcore.api.requests.provision import ReadStatus
from hbcore.api.requests.service_files import KEY_BYTES, DigestServiceFiles, KnownServices, ListKnownServices
from hbcore.messages import format_message
from hbcore.paths import is_in_image

T = TypeVar("T")


class Querier(Protocol):
    """A connection to one node, such as an `ApiClient`."""

    async def query(self, request: QueryRequest[T], /) -> T:
        """Return the result of a query, or raise ControlError."""


class ExaminedNode(Struct, frozen=True):
    """The facts of a node, and its wall clock minus this host's, to within `uncertainty_ns`."""

    channel: Querier
    facts: NodeFacts
    offset_ns: int
    uncertainty_ns: int


class Diagnosis(Struct, frozen=True):
    """The result of `hbctl doctor`.

    Attributes:
        nodes: The nodes that were examined.
        findings: What was found, the most severe first.
        all_clear: The summary if there are only notes, and otherwise "".
    """

    nodes: list[str]
    findings: list[DoctorFinding]
    all_clear: str


Peers = Mapping[str, ExaminedNode | ControlError]  # by host; an error is the reason why it could not be examined


async def examine_node(channel: Querier, request: QueryRequest[NodeFacts] | None = None) -> ExaminedNode:
    """Collect a node's facts, by default with `CollectFacts`, and measure its clock. Raises ControlError."""
    facts = await channel.query(request or CollectFacts())
    sent_unix_ns = time.time_ns()
    started_ns = time.monotonic_ns()
    clock = await channel.query(ReadClock())
    half_rtt_ns = (time.monotonic_ns() - started_ns) // 2
    return ExaminedNode(channel, facts, clock.unix_ns - sent_unix_ns - half_rtt_ns, half_rtt_ns)


async def gather_by_node(calls: Mapping[str, Awaitable[T]]) -> dict[str, T | ControlError]:
    """Await all calls at the same time, and return the result or the error of each."""

    async def attempt(call: Awaitable[T]) -> T | ControlError:
        try:
            return await call
        except ControlError as error:
            return error

    return dict(zip(calls, await asyncio.gather(*map(attempt, calls.values())), strict=True))


async def diagnose_cluster(first: ExaminedNode, peers: Peers) -> Diagnosis:
    """Like `diagnose_nodes`, but also compare the files of known services, and add the notes on the standbys."""
    nodes = [first, *(peer for peer in peers.values() if isinstance(peer, ExaminedNode))]
    findings = rules.sort_findings([*await diagnose_nodes(first, peers), *await _compare_service_files(nodes)])
    findings += await _examine_standbys(first)
    names = [node.facts.node for node in nodes]
    # The summary names no subjects, because some may not have been checked.
    code = "doctor-good-with-notes" if findings else "doctor-good"
    summary = format_message("doctor-good-pacemaker" if first.facts.is_pacemaker else code, nodes=", ".join(names))
    return Diagnosis(names, findings, "" if rules.has_problems(findings) else summary)


async def diagnose_nodes(first: ExaminedNode, peers: Peers) -> list[DoctorFinding]:
    """Diagnose each node and compare each peer with the first node. Their channels must still be open.

    Returns:
        The findings, the most severe first.
    """
    reached = [peer for peer in peers.values() if isinstance(peer, ExaminedNode)]
    findings = list(rules.diagnose_node(first.facts, reached[0].facts if reached else None))
    findings += await _compare_owners([first, *reached])
    findings += (finding for node in (first, *reached) for finding in patroni.diagnose_patroni(node.facts))
    for name in first.facts.nodes:
        if name not in (first.facts.node, *peers, *(peer.facts.node for peer in reached)):
            fix = "unchecked-container" if is_in_image() else "unchecked-node"  # SSH would reach a host without hbctl
            findings.append(rules.make_unchecked(name, "node", fix, other=name))
    for host, peer in peers.items():
        if isinstance(peer, ControlError):
            args = {"reason": peer.text.rstrip(".。")}
            findings.append(DoctorFinding(host, "warning", "dr-unchecked-peer", "fix-unchecked-peer", args))
            continue
        offset_ns, uncertainty_ns = peer.offset_ns - first.offset_ns, peer.uncertainty_ns + first.uncertainty_ns
        findings += rules.diagnose_pair(first.facts, peer.facts, offset_ns, uncertainty_ns)
        findings += rules.diagnose_node(peer.facts, first.facts)
    return rules.sort_findings(findings)


async def _ask_all(nodes: Sequence[ExaminedNode], request: QueryRequest[T]) -> dict[str, T | ControlError]:
    channels = {node.facts.node: node.channel for node in nodes}  # two hosts may have the same name
    return await gather_by_node({name: channel.query(request) for name, channel in channels.items()})


async def _compare_owners(nodes: Sequence[ExaminedNode]) -> list[DoctorFinding]:
    """Have every server resolve the owners that any of them has found on a group's file systems."""
    servers = [node for node in nodes if node.facts.mounts]
    facts = [server.facts for server in servers]
    findings = list(owners.diagnose_scans(facts))
    group_names: set[str] = set()
    for kind in owners.KINDS:
        if not (ids := [str(number) for number in owners.list_ids(facts, kind)]):
            continue
        names = {account.name for found in (await _look_up(servers, kind, ids)).values() for account in found}
        accounts = await _look_up(servers, kind, [*ids, *sorted(names)])
        findings += owners.diagnose_accounts(facts, kind, accounts, group_names)
        if kind == "group":
            group_names = names
    return findings


async def _look_up(servers: Sequence[ExaminedNode], kind: AccountKind, keys: list[str]) -> dict[str, list[Account]]:
    """Return the accounts by node. A node that cannot tell is left out."""
    answers = await _ask_all(servers, LookUpAccounts(kind=kind, keys=keys))
    return {node: answer for node, answer in answers.items() if not isinstance(answer, ControlError)}


async def _compare_service_files(nodes: Sequence[ExaminedNode]) -> list[DoctorFinding]:
    """Compare the files of the services that any server knows of. A witness gets neither the key nor a say."""
    if len(nodes) < 2:  # the other nodes are already listed as not examined
        return []
    answers = await _ask_all(nodes, ListKnownServices())
    known = {node: answer for node, answer in answers.items() if isinstance(answer, KnownServices)}
    servers = next(iter(known.values())).servers if known else list(answers)
    errors = {node: answer for node, answer in answers.items() if isinstance(answer, ControlError) and node in servers}
    known = {node: answer for node, answer in known.items() if node in servers}
    services = [service for answer in known.values() for service in answer.services]
    if known and not services:
        return []
    request = DigestServiceFiles(
        services=sorted({service.name for service in services}),
        group_dirs=sorted({path for answer in known.values() for path in answer.group_dirs}),
        key=os.urandom(KEY_BYTES),
    )
    needed = known.keys() & {node for service in services for node in service.nodes}
    digests = await _ask_all([node for node in nodes if node.facts.node in needed], request)
    errors |= {node: answer for node, answer in digests.items() if isinstance(answer, ControlError)}
    files = {node: answer for node, answer in digests.items() if not isinstance(answer, ControlError)}
    group_nodes = {group: node.facts.node for node in nodes for group in node.facts.local_groups}
    findings = list(service_files.diagnose_files(services, files, group_nodes))
    for node, error in errors.items():
        subject = "service-files-old" if error.code == "unknown-request" else "service-files"
        findings.append(rules.make_unchecked(node, subject, reason=error.text.rstrip(".。")))
    return findings


async def _examine_standbys(node: ExaminedNode) -> list[DoctorFinding]:
    """Return the notes for all standbys, as this node knows them. There are none without hbcored."""
    if node.facts.is_pacemaker or not node.facts.daemon_running:
        return []
    try:
        return standbys.diagnose_standbys(await node.channel.query(ReadStatus(merged=True)))
    except ControlError:
        return [DoctorFinding(node.facts.node, "note", "dr-standby-unknown", "")]
