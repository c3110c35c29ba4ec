"""The steps that provision a host, and the wait for the cluster that results."""

from __future__ import annotations

import time
from collections.abc import Callable, Iterator, Sequence

from msgspec import Struct
from msgspec.structs import replace

from hbcore.admin.change import adoption
from hbcore.admin.change.adoption import AdoptionPlan, ClusterPlacement
from hbcore.admin.channel import AdminChannel
from hbcore.admin.dispatch import ProgressCallback
from hbcore.admin.provision.hosts import Host, attribute_errors, run_on_each
from hbcore.api.analysis.alarms import get_alarm_kind
from hbcore.api.doctor.rules import DoctorFinding
from hbcore.api.errors import ControlError, make_message
from hbcore.api.requests.adoption import AdoptServices
from hbcore.api.requests.base import ChangeRequest
from hbcore.api.requests.config_files import InstallFiles
from hbcore.api.requests.host import InstallService, StartDaemon
from hbcore.api.requests.provision import ReadStatus
from hbcore.api.schema.base import Message
from hbcore.api.schema.changes import DraftResult, OverlapQuestion
from hbcore.api.schema.status import ClusterStatus
from hbcore.config.load import CONFIG_FILES, parse_draft
from hbcore.host.storage.config_versions import FileContents
from hbcore.messages.coded_text import add_remedy, coded, join_sentences
from hbcore.paths import TUNNEL_FILES
from hbcore.tunnel import credentials

CONTACT_TIMEOUT_S = 10.0
POLL_INTERVAL_S = 0.25
WAIT_TIMEOUT_S = 120.0


class ProvisionStep(Struct, frozen=True):
    """One request to one host.

    Attributes:
        node: The host's node name.
        channel: The channel to it.
        request: The change.
        base: The `DraftResult.base` of its preview.
        descriptions: What it does.
    """

    node: str
    channel: AdminChannel
    request: ChangeRequest
    base: str
    descriptions: list[Message]

    @property
    def text(self) -> str:
        return ", ".join(message.text for message in self.descriptions)

    def run(self, on_progress: ProgressCallback, reason: str = "") -> list[Message]:
        """Apply the request and return its messages. Raises ControlError if it fails."""
        with attribute_errors(self.node):
            result = self.channel.apply(self.request, self.base, on_progress, reason=reason)
            if result.refusal is not None:
                raise ControlError.from_message(result.refusal)
        return result.messages


class ProvisionPlan(Struct, frozen=True, kw_only=True):
    """What remains to be done. Creating a plan modifies nothing.

    Attributes:
        nodes: The node list of the resulting cluster.
        findings: The result of the preflight checks. A plan with errors must not be run.
        steps: The changes, in order; none if everything is already in place.
        files: The lines to show of each configuration file that is written.
        verify: Waits, after the steps, until the result works. It takes a progress callback and a timeout in seconds,
            and raises ControlError if that does not happen.
        summary: Where the keys come from, where the services run now, which copies are kept, and what a power loss
            would do.
        overlap: What to ask the user about a new group. The plan assumes "no".
        is_new_cluster: No host has the configuration yet.
    """

    nodes: list[str]
    findings: list[DoctorFinding]
    steps: list[ProvisionStep]
    files: dict[str, list[str]]
    verify: Callable[[ProgressCallback, float], ProvisionOutcome]
    summary: list[Message] = []
    overlap: OverlapQuestion | None = None
    is_new_cluster: bool = False

    @property
    def has_errors(self) -> bool:
        return has_errors(self.findings)

    @property
    def stopped_units(self) -> list[str]:
        """The running services that the plan stops."""
        requests = (step.request for step in self.steps)
        return sorted({ref.name for request in requests if isinstance(request, AdoptServices) for ref in request.stop})

    def run_steps(self, on_step: Callable[[int], object], on_progress: ProgressCallback, reason: str = "") -> None:
        """Run the steps in order, calling `on_step` with the index of each first. Raises ControlError if one fails."""
        for index, step in enumerate(self.steps):
            on_step(index)
            step.run(on_progress, reason)


class ProvisionOutcome(Struct, frozen=True):
    """The verified result of a plan.

    Attributes:
        joined: The provisioned nodes take part in the cluster.
        messages: What works now.
        missing: What the administrator must still do before the cluster is fully protected.
        offers: The tests that would prove the result.
    """

    joined: bool
    messages: list[Message]
    missing: list[Message]
    offers: list[Message] = []


def has_errors(findings: Sequence[DoctorFinding]) -> bool:
    return any(finding.severity == "error" for finding in findings)


def preview(node: str, channel: AdminChannel, request: ChangeRequest) -> DraftResult:
    """Preview a request. Raises ControlError if it is refused."""
    with attribute_errors(node):
        draft = channel.preview(request)
        if draft.refusal is not None:
            raise ControlError.from_message(draft.refusal)
    return draft


def complete_files(host: Host, files: FileContents) -> dict[str, bytes | None]:
    """Return `files`, preceded by the removal of the host's configuration files that are not among them."""
    names = (*CONFIG_FILES, *TUNNEL_FILES)
    return {**{name: None for name in names if name in host.files and name not in files}, **files}


def plan_files(host: Host, files: FileContents) -> Iterator[ProvisionStep]:
    """Yield the step that installs a configuration, unless the host has it. No backup overwrites an earlier one."""
    suffix = time.strftime(".before-%Y%m%d-%H%M%S")
    request = InstallFiles(files=dict(files), backup_suffix=suffix, clear_overrides=not host.survey.daemon_running)
    if (draft := preview(host.node, host.channel, request)).changed:
        code = "setup-step-replace" if host.files else "setup-step-write"
        description = make_message(code, suffix=request.backup_suffix)
        yield ProvisionStep(host.node, host.channel, request, draft.base, [description])


def describe_key_source(source: Host | None) -> Message:
    """Say that the keys are taken from `source`, or that they are new if it is None."""
    return make_message("setup-keys-new") if source is None else make_message("setup-keys-from", node=source.node)


def plan_credential(host: Host, files: FileContents) -> Iterator[ProvisionStep]:
    """Yield the step that gives a configured host its credential, if it has none. `files` are those of a server."""
    credential = credentials.derive_files(files, host.node)
    if credential and host.files.keys().isdisjoint(TUNNEL_FILES):
        request = InstallFiles(files=credential, reload_keys=True)
        draft = preview(host.node, host.channel, request)
        yield ProvisionStep(host.node, host.channel, request, draft.base, draft.steps)


def plan_unit(host: Host) -> Iterator[ProvisionStep]:
    """Yield the step that installs hbcored's unit and creates its groups, if necessary."""
    if host.survey.has_systemd and (draft := preview(host.node, host.channel, InstallService())).changed:
        yield ProvisionStep(host.node, host.channel, InstallService(), draft.base, [make_message("setup-step-unit")])


def plan_services(hosts: Sequence[Host], files: FileContents, status: ClusterStatus | None) -> AdoptionPlan:
    """Plan how the hosts' services come under the control of the configuration in `files`.

    `status` is None if the cluster is not running yet. Each group then starts on its preferred node.
    """
    config = parse_draft(files)
    inspection = adoption.build_inspection(files)
    servers = [host for host in hosts if host.node not in config.witnesses]
    replies = run_on_each(servers, lambda host: host.channel.query(inspection)) if servers else []
    if status is None:
        owners = {group.name: group.prefer[0] for group in config.groups if not group.follows_leader}
        placement = ClusterPlacement(owners=owners)
    else:
        placement = replace(ClusterPlacement.from_status(status, config.groups), is_joining=True)
    supervised = {host.node: config.list_groups_of(host.node) for host in servers if host.survey.daemon_running}
    placement = replace(placement, running={**placement.running, **supervised})
    copies = {host.node: reply for host, reply in zip(servers, replies, strict=True)}
    return adoption.plan_adoption(inspection, copies, placement)


def list_service_findings(services: AdoptionPlan) -> Iterator[DoctorFinding]:
    for node, findings in services.findings.items():
        for finding in findings:
            yield DoctorFinding(node, finding.severity, finding.code, "", text=finding.text)


def plan_adopt_services(host: Host, services: AdoptionPlan) -> Iterator[ProvisionStep]:
    """Yield the step that leaves the host's services to the cluster, if necessary."""
    if request := services.requests.get(host.node):
        yield ProvisionStep(host.node, host.channel, request, "", adoption.describe_steps(request))


def plan_start(host: Host) -> Iterator[ProvisionStep]:
    """Yield the step that enables and starts hbcored, if necessary."""
    request = StartDaemon(enable=True)
    # A host whose hbcored is not running may lack the unit and the files, without which there is no preview.
    if host.survey.has_systemd and (not host.survey.daemon_running or host.channel.preview(request).changed):
        yield ProvisionStep(host.node, host.channel, request, "", [make_message("setup-step-start")])


def await_status(host: Host, list_pending: Callable[[ClusterStatus], list[str]], timeout_s: float) -> ClusterStatus:
    """Poll a node's status until `list_pending` finds nothing to wait for, and return that status.

    Raises:
        ControlError: The time is up, the connection failed, or `list_pending` raised it.
    """
    deadline = time.monotonic() + timeout_s
    while True:
        try:
            status = host.channel.query(ReadStatus())
        except ControlError as error:
            if error.code not in ("no-daemon", "no-response", "lost"):  # these occur during a reload
                raise
            pending = [error.coded]
        else:
            if not (pending := list_pending(status)):
                return status
        if time.monotonic() > deadline:
            raise ControlError("setup-timeout", seconds=f"{timeout_s:g}", reason=join_sentences(pending))
        time.sleep(POLL_INTERVAL_S)


def read_status(host: Host) -> ClusterStatus:
    """Return the status of a running node, which may be starting or reloading. Raises like `await_status`."""
    return await_status(host, lambda status: [], WAIT_TIMEOUT_S)


def list_absent(status: ClusterStatus, nodes: Sequence[str]) -> list[str]:
    """Return a message for each of `nodes` that has not joined."""
    present = {n.name for n in status.nodes if n.contact in ("self", "two-way") and n.state != "joining"}
    return [coded("setup-node-absent", node=node) for node in nodes if node not in present]


def collect_node_problems(host: Host, nodes: Sequence[str]) -> list[Message]:
    """Return the alarms of `nodes`, as `host` sees them, after waiting a moment for those of a join to end."""
    deadline = time.monotonic() + CONTACT_TIMEOUT_S
    while True:
        problems = list(_list_alarms(read_status(host), nodes))
        is_joining = any(get_alarm_kind(problem.code).is_part_of_join for problem in problems)
        if not is_joining or time.monotonic() > deadline:
            return problems
        time.sleep(POLL_INTERVAL_S)


def _list_alarms(status: ClusterStatus, nodes: Sequence[str]) -> Iterator[Message]:
    for node in (node for node in status.nodes if node.name in nodes):
        for problem in status.alarms if node.name == status.node else node.alarms:
            yield Message(
                code=problem.code, text=coded("setup-on-node", node=node.name, text=add_remedy(problem.coded))
            )
    if status.node not in nodes:  # otherwise these were among its own alarms
        yield from (Message(code=alarm.code, text=alarm.coded) for alarm in status.alarms if alarm.subject in nodes)
