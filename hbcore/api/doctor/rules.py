"""Diagnostic rules that turn the facts of one node, or of a pair of nodes, into findings.

The rules are pure functions. A finding refers to its description and its fix by message code. Problems from `hbctl
config check` are passed through with their original severity.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator, Mapping
from typing import Literal, get_args

from msgspec import Struct, field

from hbcore.api.analysis.alarms import get_alarm_kind
from hbcore.api.node_facts import ConfigProblemFact, NodeFacts, ServiceFact
from hbcore.duration import UNITS_NS
from hbcore.messages import format_message
from hbcore.messages.coded_text import localize, with_ref
from hbcore.paths import TUNNEL_FILES, TUNNEL_KEY

FindingSeverity = Literal["error", "warning", "note"]  # the most severe first

SECOND = UNITS_NS["s"]
MAX_CLOCK_SKEW_NS = SECOND  # skew confuses logs and the expiry of overrides; leases do not use the wall clock
PROBLEM_FIXES = {
    "hostname-not-listed": "name",
    "key-weak": "key",
    "key-crc-network": "key",
    "key-guessable": "key",
    "authkeys-mode": "mode",
    "guard-unsupported": "guard",
    "fast-needs-realtime": "realtime",
    "device-missing": "device",
    "device-missing-near": "device",
    "file-missing": "init",
    "directory-missing": "init",
    "file-unreadable": "root",
}
UNCHECKED_FIXES = {"daemon": "unchecked-daemon", "systemd": "unchecked-systemd", "root": "root"}
MISSING_AGENT_CODES = ("script-missing", "agent-missing", "unit-missing")


class DoctorFinding(Struct, frozen=True):
    """A problem found on a node.

    Attributes:
        node: The affected node.
        severity: How serious the problem is.
        code: A "dr-" message code, or the original code of a check problem.
        fix: A "fix-" message code, or "" if the text already explains what to do.
        args: The arguments of both messages.
        text: The formatted text of a check problem, otherwise "".
    """

    node: str
    severity: FindingSeverity
    code: str
    fix: str
    args: Mapping[str, object] = field(default_factory=dict)
    text: str = ""

    def format_text(self) -> str:
        args = {name: format_message(str(value)) if name == "direction" else value for name, value in self.args.items()}
        return self.text or format_message(self.code, **args)

    def format_fix(self) -> str:
        return format_message(self.fix, **self.args) if self.fix else ""


def diagnose_node(facts: NodeFacts, peer: NodeFacts | None = None) -> Iterator[DoctorFinding]:
    """Yield the problems found in the facts that `hbctl doctor` has collected about one node.

    If another node's facts are given as `peer`, a suggested fix can mention that the peer has what this node lacks.
    """
    yield from _diagnose_config(facts, peer)
    if not facts.is_pacemaker:
        yield from _diagnose_daemon(facts, peer)
    if facts.audited:
        yield _make_warning(facts, "audit-flood", "audit-flood")
    if facts.large_set:
        yield _make_warning(facts, "large-set", "large-set", name=facts.large_set)
    if facts.listing_obstructed:
        yield _make_warning(facts, "many-rules", "many-rules")
    yield from _diagnose_hostname(facts)
    yield from _diagnose_services(facts)
    for manager in facts.managers:
        if manager.running and manager.name == "keepalived" and facts.held_groups:
            yield from _diagnose_keepalived_master(facts)
        elif manager.name == "hbcored":
            yield _make_error(facts, "two-managers", "two-managers", config=facts.config_dir)
        elif manager.running:
            yield _make_error(facts, "manager-running", "manager", name=manager.name)
        else:
            yield _make_warning(facts, "manager-enabled", "manager-enabled", name=manager.name)
    for occupied in facts.occupied_ports:
        yield _make_error(facts, "port-in-use", "port-in-use", port=occupied.port, program=occupied.program or "?")
    for failed in facts.failed_connections:
        args = {"other": failed.peer, "address": failed.address, "port": failed.port, "reason": failed.reason}
        yield _make_warning(facts, "tunnel-port-blocked", "port-blocked", **args)
    for item in facts.unchecked:
        yield make_unchecked(facts.node, item.subject, UNCHECKED_FIXES.get(item.subject, ""), names=item.names)


def diagnose_pair(local: NodeFacts, peer: NodeFacts, offset_ns: int, uncertainty_ns: int) -> Iterator[DoctorFinding]:
    """Yield the findings that come from comparing two nodes.

    Args:
        local: The facts of this node.
        peer: The facts of the other node.
        offset_ns: The peer's wall clock minus this node's.
        uncertainty_ns: The measurement error of `offset_ns`.
    """
    if local.macs and local.macs == peer.macs:
        yield _make_error(local, "peer-is-self", "peer-is-self", node=local.node)
        return
    if local.node == peer.node:
        macs = {"local_macs": ", ".join(local.macs) or "?", "peer_macs": ", ".join(peer.macs) or "?"}
        yield _make_error(local, "duplicate-node-name", "duplicate-node-name", node=local.node, **macs)
    elif local.nodes and peer.node not in local.nodes:
        yield _make_error(peer, "unlisted-host", "unlisted-host", node=peer.node, nodes=", ".join(local.nodes))
    if abs(offset_ns) - uncertainty_ns > MAX_CLOCK_SKEW_NS:
        direction = "dr-ahead" if offset_ns > 0 else "dr-behind"
        seconds = f"{abs(offset_ns) / SECOND:.1f}"
        yield _make_warning(
            peer, "clock-skew", "clock", node=peer.node, other=local.node, direction=direction, seconds=seconds
        )
    elif abs(offset_ns) + uncertainty_ns > MAX_CLOCK_SKEW_NS:
        yield make_unchecked(peer.node, "clock", other=local.node, seconds=f"{uncertainty_ns / SECOND:.1f}")
    file_findings = list(_compare_files(local, peer))
    yield from file_findings
    if any(facts.code == "dr-keys-differ" for facts in file_findings):
        return  # with different keys, the nodes cannot read each other's heartbeats anyway
    for facts, other in ((local, peer), (peer, local)):
        for ping in facts.pings:
            if ping in other.addresses:
                yield _make_error(facts, "ping-member", "ping-member", ping=ping, node=other.node)
        if facts.daemon_running and other.daemon_running:
            for link in facts.links:
                if link.peer == other.node and link.state in ("down", "one-way"):
                    yield _make_error(facts, "link-down", "link", link=link.name, state=link.state, other=other.node)


def sort_findings(findings: Iterable[DoctorFinding]) -> list[DoctorFinding]:
    """Return the findings without duplicates, the most severe first."""
    severities = get_args(FindingSeverity)
    unique: dict[tuple[object, ...], DoctorFinding] = {}
    for finding in findings:
        unique.setdefault((finding.node, finding.code, finding.text, tuple(finding.args.items())), finding)
    # An incident may only be a symptom of the other errors.
    return sorted(unique.values(), key=lambda item: (severities.index(item.severity), item.code == "dr-critical"))


def has_problems(findings: Iterable[DoctorFinding]) -> bool:
    return any(finding.severity != "note" for finding in findings)


def _diagnose_config(facts: NodeFacts, peer: NodeFacts | None) -> Iterator[DoctorFinding]:
    for problem in facts.problems:
        fix = PROBLEM_FIXES.get(problem.code, "")  # the text of any other problem includes its fix
        if peer is not None and problem.code.startswith(MISSING_AGENT_CODES) and not _lacks_same_agent(peer, problem):
            fix = "install-like-peer"
        args = {
            "config": facts.config_dir,
            "location": problem.location,
            "kind": problem.kind,
            "node": facts.node,
            "other": peer.node if peer else "",
        }
        yield DoctorFinding(
            facts.node,
            problem.severity,
            problem.code,
            fix and f"fix-{fix}",
            args,
            f"{problem.location}: {localize(with_ref(problem.text, problem.text_ref))}",
        )


def _diagnose_daemon(facts: NodeFacts, peer: NodeFacts | None) -> Iterator[DoctorFinding]:
    """Yield findings if hbcored is not running, is not enabled or has alarms, which `hbctl status` explains."""
    if not facts.daemon_running:
        severity: FindingSeverity = "error" if peer is not None and peer.daemon_running else "note"
        yield DoctorFinding(facts.node, severity, "dr-daemon-stopped", "fix-daemon-stopped")
    elif not facts.enabled_at_boot:
        yield _make_warning(facts, "daemon-not-enabled", "daemon-not-enabled")
    for title in facts.critical_incidents:
        yield _make_error(facts, "critical", "alarms", title=localize(with_ref(title, facts.incident_refs.get(title))))
    if facts.alarms and not facts.critical_incidents:
        yield _make_warning(facts, "alarms", "alarms")


def _diagnose_keepalived_master(facts: NodeFacts) -> Iterator[DoctorFinding]:
    """Yield what a live migration must observe on the node where keepalived holds virtual IPs.

    hbcored blocks an address that it finds at startup until its peer joins, so it must start on this node last. If the
    group then fails back, keepalived restores the address here, and both nodes have it.
    """
    groups = ", ".join(held.group for held in facts.held_groups)
    fix = "manager" if facts.daemon_running else "keepalived-order"
    yield _make_error(facts, "keepalived-master", fix, name="keepalived", groups=groups, node=facts.node)
    for held in facts.held_groups:
        if held.failback_node:
            args = {"group": held.group, "node": facts.node, "other": held.failback_node}
            yield _make_error(facts, "keepalived-failback", "keepalived-prefer", **args)


def _compare_files(local: NodeFacts, peer: NodeFacts) -> Iterator[DoctorFinding]:
    """Yield a finding for each configuration file that differs, unless hbcored already has an alarm for that."""
    if any(get_alarm_kind(code).cause in ("config", "config-diverged") for code in (*local.alarms, *peer.alarms)):
        return
    peer_digests = {file.name: file.digest for file in peer.files}
    local_digests = {file.name: file.digest for file in local.files}
    unreadable = {file.name for file in (*local.files, *peer.files) if not file.digest}
    if unreadable:
        yield make_unchecked(peer.node, "files", "root", names=", ".join(sorted(unreadable)), other=local.node)
    if not local_digests or not peer_digests:  # a missing configuration is an error of its own
        return
    if unreadable.isdisjoint(TUNNEL_FILES) and _have_different_credentials(local_digests, peer_digests):
        yield _make_warning(peer, "credentials-differ", "key", node=local.node)
    for name in sorted({*local_digests, *peer_digests} - {*TUNNEL_FILES, *unreadable}):
        if local_digests.get(name) == peer_digests.get(name):
            continue
        if name == "authkeys":
            yield _make_error(peer, "keys-differ", "keys", name=name, node=local.node)
        else:
            yield _make_warning(peer, "config-differs", "config-differs", name=name, node=local.node)


def _have_different_credentials(first: Mapping[str, str], second: Mapping[str, str]) -> bool:
    """True if two nodes' file digests show different tunnel keys, or a credential on only one of them."""
    if TUNNEL_KEY in first and TUNNEL_KEY in second:
        return first[TUNNEL_KEY] != second[TUNNEL_KEY]
    return first.keys().isdisjoint(TUNNEL_FILES) != second.keys().isdisjoint(TUNNEL_FILES)


def _lacks_same_agent(peer: NodeFacts, problem: ConfigProblemFact) -> bool:
    return any(p.code.startswith(MISSING_AGENT_CODES) and p.kind == problem.kind for p in peer.problems)


def _diagnose_hostname(facts: NodeFacts) -> Iterator[DoctorFinding]:
    if facts.uname.lower() != facts.node and not facts.is_pacemaker:
        yield _make_warning(facts, "node-name-override", "uname", node=facts.node, uname=facts.uname)
    if facts.uname.lower().partition(".")[0] == "localhost":
        return  # the host needs a name first, which `hbctl config check` reports
    if not facts.resolved_addresses:
        yield _make_warning(facts, "unresolved", "hosts", node=facts.node, address=_pick_routable_address(facts))
    elif all(ip.startswith("127.") or ip == "::1" for ip in facts.resolved_addresses):
        yield _make_warning(
            facts,
            "loopback",
            "hosts",
            node=facts.node,
            ip=facts.resolved_addresses[0],
            address=_pick_routable_address(facts),
        )


def _pick_routable_address(facts: NodeFacts) -> str:
    """Return an address that other hosts can reach, or the placeholder "ADDRESS"."""
    unroutable_prefixes = ("127.", "fe80:", "::1")
    return next((ip for ip in facts.addresses if not ip.startswith(unroutable_prefixes)), "ADDRESS")


def _diagnose_services(facts: NodeFacts) -> Iterator[DoctorFinding]:
    knows_groups = not any(item.subject == "daemon" for item in facts.unchecked)
    for service in facts.services:
        args = {"unit": service.unit, "group": service.group, "resource": service.resource}
        runs_unmanaged = knows_groups and service.running and service.group not in facts.local_groups
        if service.enabled:
            code, fix = ("service-enabled-running", "disable-now") if runs_unmanaged else ("service-enabled", "disable")
            yield _make_error(facts, code, fix if is_systemd_unit(service) else "rc", **args)
        elif runs_unmanaged:
            code = "service-running" if facts.daemon_running else "service-running-no-daemon"
            yield _make_error(facts, code, "stop", **args)


def is_systemd_unit(service: ServiceFact) -> bool:
    return "." in service.unit


def make_unchecked(node: str, subject: str, fix: str = "", **args: object) -> DoctorFinding:
    """Return the note for something that could not be determined."""
    return DoctorFinding(node, "note", f"dr-unchecked-{subject}", fix and f"fix-{fix}", args)


def _make_error(facts: NodeFacts, code: str, fix: str, **args: object) -> DoctorFinding:
    return DoctorFinding(facts.node, "error", f"dr-{code}", f"fix-{fix}", args)


def _make_warning(facts: NodeFacts, code: str, fix: str, **args: object) -> DoctorFinding:
    return DoctorFinding(facts.node, "warning", f"dr-{code}", f"fix-{fix}", args)
