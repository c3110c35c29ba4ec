"""Plan `hbctl node add` and `hbctl node replace`, from the preflight checks to the new node's first heartbeat.

The new node gets its files before the node list changes, so a node that cannot be provisioned never becomes a voter.
It is started only afterwards. For a node that is already listed, the plan completes whatever is missing on it.
"""

from __future__ import annotations

from collections.abc import Iterator

from msgspec.structs import replace

from hbcore.admin.channel import AdminChannel
from hbcore.admin.dispatch import ProgressCallback
from hbcore.admin.provision import plan
from hbcore.admin.provision.hosts import (
    Host,
    adapt_files,
    check_compatible,
    check_names_unused,
    describe_subnets,
    inspect_host,
)
from hbcore.admin.provision.plan import ProvisionOutcome, ProvisionPlan, ProvisionStep
from hbcore.admin.provision.preflight import MISSING_INTERFACE_CODES, check_hosts
from hbcore.api.analysis.standbys import can_test_failover
from hbcore.api.doctor.rules import DoctorFinding
from hbcore.api.errors import ControlError, make_message
from hbcore.api.requests.nodes import AddNode, DraftNodeChange, ReplaceNode
from hbcore.api.requests.provision import ReadStatus
from hbcore.api.schema.base import Message
from hbcore.api.schema.changes import DraftResult
from hbcore.api.schema.status import ClusterStatus
from hbcore.config.load import parse_draft
from hbcore.messages.coded_text import coded
from hbcore.model.config import ClusterConfig, Media

# The warnings that leave the new node unable to fence, or to start a resource.
PROTECTION_WARNINGS = ("secret-file-unusable", "fencing-missing")
MISSING_AGENT_CODES = ("script-missing", "unit-missing", "agent-missing")


def plan_new_node(
    request: AddNode | ReplaceNode,
    cluster: AdminChannel,
    newcomer: AdminChannel,
    on_progress: ProgressCallback,
    *,
    overwrite: bool = False,
) -> ProvisionPlan:
    """Inspect the new host and return what it and the cluster need.

    Args:
        request: The change of the node list. The new node's name is taken from the host, and so are its addresses
            unless the request has them.
        cluster: A channel to a running node.
        newcomer: A channel to the new host.
        on_progress: Called before each step that may take long.
        overwrite: Replace a configuration of another cluster on the new host.

    Raises:
        ControlError: The change is not possible now, or the host is unsuitable or a part of another cluster.
    """
    member = inspect_host(cluster)
    host = inspect_host(newcomer)
    check_compatible([member, host])
    status = plan.read_status(member) if member.survey.daemon_running else None
    if status is not None and not host.survey.daemon_running:
        check_names_unused([host], status)
    request = replace(request, node=host.node) if isinstance(request, AddNode) else replace(request, new=host.node)
    request = replace(request, ucast=request.ucast or list(_detect_unicast_links(member, host)))
    change = plan.preview(member.node, cluster, request)
    draft = cluster.query(DraftNodeChange(change=request))
    files = {**member.files, **draft.files}
    is_configured = host.is_member(files) and not change.changed
    host_files = host.files if is_configured else plan.complete_files(host, adapt_files(files, member, host))
    if not is_configured:
        _check_replaceable(host, member, overwrite=overwrite)
    if status is not None and not host.survey.daemon_running:  # even if it has files, which may be from a backup
        _require_groups_located(status, host.node)
    on_progress(make_message("setup-checking"))
    found = check_hosts([member, host], {member.node: files, host.node: host_files})
    findings = [f for f in found if f.node == host.node or f.fix == "fix-setup-firewall"]
    findings = [*_list_refusals(change), *(f for f in findings if f.code != "node-not-fenced")]  # see `_verify`
    if isinstance(request, AddNode):
        findings = [_advise_limit(finding, parse_draft(member.files)) for finding in findings]
    summary: list[Message] = []
    steps: list[ProvisionStep] = []
    if not plan.has_errors(findings):
        services = plan.plan_services([host], host_files, status)
        findings += plan.list_service_findings(services)
        summary += services.summary
        if status is not None and not is_configured:
            summary += _warn_of_lost_homes(status, request.old if isinstance(request, ReplaceNode) else host.node)
        if isinstance(request, ReplaceNode) and change.changed:
            summary.append(make_message("node-removed-has-keys", node=request.old))
        steps += plan.plan_credential(host, files) if is_configured else plan.plan_files(host, host_files)
        steps += (*plan.plan_unit(host), *plan.plan_adopt_services(host, services))
        if change.changed:
            description = make_message("node-step-load", nodes=", ".join(draft.nodes))
            steps.append(ProvisionStep(member.node, cluster, request, change.base, [description]))
        steps += plan.plan_start(host)
    return ProvisionPlan(
        nodes=draft.nodes,
        findings=findings,
        steps=steps,
        summary=summary,
        files=change.files,
        verify=lambda report, timeout_s: _verify(member, host, parse_draft(files), findings, report, timeout_s),
    )


def _advise_limit(finding: DoctorFinding, config: ClusterConfig) -> DoctorFinding:
    """Return the finding with the alternative to installing an agent, if it says that the new server lacks one."""
    if finding.severity != "error" or not finding.code.startswith(MISSING_AGENT_CODES):
        return finding
    return replace(finding, fix="fix-limit-group", args={"nodes": ",".join(config.resource_nodes)})


def _detect_unicast_links(member: Host, host: Host) -> Iterator[tuple[str, str]]:
    """Yield the member's interface and the new host's address for each subnet that carries unicast heartbeats."""
    links = [link for link in parse_draft(member.files).links if link.media is Media.UCAST]
    subnets = dict.fromkeys((link.device, member.find_subnet_of(link.target)) for link in links)
    local_devices = {device for device, subnet in subnets if subnet is not None}
    for device, subnet in subnets:
        if subnet is None and device in local_devices:
            continue  # this link leads to another node behind a router, such as a witness
        if subnet is None or (found := host.find_subnet(subnet.network)) is None:
            raise ControlError(
                "node-no-subnet", node=host.node, device=device, subnets=describe_subnets([member, host])
            )
        yield device, found.ip


def _check_replaceable(host: Host, member: Host, *, overwrite: bool) -> None:
    if host.survey.daemon_running:
        raise ControlError("node-new-running", node=host.node)
    if "ha.cf" in host.files and not host.was_member(member.files) and not overwrite:
        config = parse_draft(host.files)
        groups = ", ".join(config.display_names.values()) or "-"
        raise ControlError("setup-other-cluster", node=host.node, nodes=", ".join(config.nodes) or "-", groups=groups)


def _warn_of_lost_homes(status: ClusterStatus, old_node: str) -> Iterator[Message]:
    """Yield a message for each group whose home the new host replaces. `old_node` may be an unqualified name."""
    for group in status.groups:
        if group.home and old_node.lower() in (group.home, group.home.partition(".")[0]):
            yield make_message("node-loses-home", node=group.home, group=group.display_name)


def _require_groups_located(status: ClusterStatus, node: str) -> None:
    """Refuse to give a host the name of a lost server on which an exclusive group may still be running.

    The host need not be the machine that was lost. Its heartbeats would report the group as stopped, and so let it
    start without fencing. A group that runs on a node in contact does not depend on that report.
    """
    old = status.find_node(node)
    if old is None or old.contact == "left" or old.is_declared_off:
        return
    for group in status.groups:
        is_stopped = group.state == "stopped" and group.target_state == "stopped"
        is_located = is_stopped or group.node in status.reachable_nodes
        if group.exclusive and node in group.prefer and not is_located:
            raise ControlError("node-old-may-run", group=group.display_name, node=node)


def _list_refusals(change: DraftResult) -> Iterator[DoctorFinding]:
    """Yield the errors that the new node list would cause on the running nodes."""
    for node, findings in change.findings.items():
        for finding in (f for f in findings if f.severity == "error" or f.code.startswith(MISSING_INTERFACE_CODES)):
            yield DoctorFinding(node, "error", finding.code, "", text=f"{finding.location}: {finding.text}")


def _verify(
    member: Host,
    host: Host,
    config: ClusterConfig,
    findings: list[DoctorFinding],
    on_progress: ProgressCallback,
    timeout_s: float,
) -> ProvisionOutcome:
    missing = [
        Message(code=finding.code, text=coded("setup-on-node", node=host.node, text=finding.text))
        for finding in findings
        if finding.code in PROTECTION_WARNINGS
    ]
    if host.node in config.nodes_without_fencing and (
        config.fencing or any(group.exclusive for group in config.groups)
    ):
        missing.insert(0, make_message("node-not-fenced", node=host.node))
    messages = [make_message("node-listed", nodes=", ".join(config.nodes))]
    if not host.survey.has_systemd and not host.survey.daemon_running:
        return ProvisionOutcome(False, messages, [make_message("node-start", node=host.node), *missing])
    on_progress(make_message("node-waiting", node=host.node))
    status = plan.await_status(member, lambda status: plan.list_absent(status, [host.node]), timeout_s)
    offline = [node.name for node in status.nodes if node.state == "offline"]
    missing += [make_message("node-lost-during-change", node=node) for node in offline]
    missing += plan.collect_node_problems(member, [host.node])
    offers = _offer_failover_test(member.channel, host.node)
    return ProvisionOutcome(True, [*messages, make_message("node-joined", node=host.node)], missing, offers)


def _offer_failover_test(cluster: AdminChannel, node: str) -> list[Message]:
    """Return the advice to test the groups that are not known to have served on the node, if there are any."""
    try:
        status = cluster.query(ReadStatus(merged=True))
    except ControlError:
        return []  # the node has joined nevertheless, and `hbctl status` gives the same advice
    names = []
    for group in status.groups:
        has_served = any(record.node == node and record.at is not None for record in group.last_served)
        if node in group.prefer and not has_served and can_test_failover(group):
            names.append(group.display_name)
    return [make_message("node-offer-test", node=node, groups=", ".join(names), group=names[0])] if names else []
