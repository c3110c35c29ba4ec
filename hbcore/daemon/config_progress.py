"""Describe the nodes' configuration versions for the status: a change in progress, and the alarms.

Loading and probing a change is no fault, for a bounded time. This affects the status only, never a decision.
"""

from __future__ import annotations

from msgspec import Struct, field

from hbcore.api.analysis.alarms import RaiseAlarm
from hbcore.api.errors import RETRYABLE_ERRORS
from hbcore.api.schema.base import Message
from hbcore.api.schema.status import ConfigProgress
from hbcore.engine.groups.group import Group
from hbcore.engine.policy import admission
from hbcore.engine.policy.reconfiguration import find_proposal_refusal, list_node_versions
from hbcore.engine.state import EngineState
from hbcore.messages.coded_text import coded
from hbcore.model.config import SECOND, ClusterConfig, Problem
from hbcore.model.config_sync import NodeVersion, are_siblings
from hbcore.model.group_change import list_resource_keys, list_stops
from hbcore.model.group_identity import resolve_identities
from hbcore.model.heartbeat import NOT_APPLIED, AlarmFlag, CheckHealth, GroupReport, GroupRunState

APPLY_TIMEOUT_NS = 30 * SECOND
# An outdated node takes nothing over. A fetch normally takes well under a second, so it is excused only briefly.
FETCH_TIMEOUT_NS = 5 * SECOND
FAULTY_STATES = (GroupRunState.FAILED, GroupRunState.BLOCKED)


def list_reconciling(state: EngineState, now_ns: int) -> list[str]:
    """Return the value for `ClusterStatus.reconciling`."""
    peers = [state.peers[node.node] for node in list_node_versions(state, now_ns)[1:]]

    def is_reconciling(group: Group) -> bool:
        reports = (peer.group_report(group.wire_id) for peer in peers)
        differs = any(report is None or report.digest != group.digest for report in reports)
        return differs or group.is_removed or group.is_reconciling

    return [name for name, group in state.groups.items() if is_reconciling(group)]


class _GroupChange(Struct, frozen=True):
    deadline_ns: int
    may_be_down: bool  # it is new or removed, so no service is interrupted


class ProgressTracker(Struct):
    """The change that the cluster is applying.

    Attributes:
        current: The value for `ClusterStatus.applying`, as of the last `update`.
        missed_version: The highest number that a peer already had when it came into contact.
        is_late: This node has yet to reach that version.
    """

    current: ConfigProgress | None = None
    missed_version: int = 0
    is_late: bool = False
    _newest: int = 0
    _deadline_ns: int = 0
    _live: set[str] = field(default_factory=set)
    _groups: dict[str, _GroupChange] = field(default_factory=dict)
    _interrupted: set[str] = field(default_factory=set)  # the groups seen to stop while this node was outdated
    _outdated_since_ns: dict[tuple[str, int], int] = field(default_factory=dict)  # by node and its version number

    def resume(self, state: EngineState, now_ns: int) -> None:
        """Continue after a hot restart that has loaded a new version."""
        self._newest = state.config.version.number
        self._deadline_ns = now_ns + APPLY_TIMEOUT_NS

    def begin(self, state: EngineState, config: ClusterConfig, now_ns: int) -> None:
        """Note the groups that `config` changes, before it is loaded. One that restarts is really down meanwhile."""
        if config.version.number <= max(self.missed_version, state.config.version.number):
            return
        old = {group.name: group for group in state.config.groups}
        new = {group.name: group for group in config.groups}
        services = {service for group in old.values() for service in group.services}
        removed_keys = list_resource_keys(item for name in old.keys() - new.keys() for item in old[name].resources)
        identities = resolve_identities(config.groups, (*state.overrides.all(), *config.overrides))
        continued = {name for name in new if identities[name] in state.overrides.identities.values()}
        for name in old.keys() | new.keys():
            if old.get(name) == new.get(name):
                continue
            if name in old and name in new:
                if list_stops(old[name], new[name]):
                    self._groups.pop(name, None)
                elif old[name].digest() != new[name].digest():
                    self._groups.setdefault(name, _GroupChange(now_ns + APPLY_TIMEOUT_NS, may_be_down=False))
            elif name in new and (name in continued or removed_keys & list_resource_keys(new[name].resources)):
                self._groups.pop(name, None)  # its resources were running under another first resource
            elif name in old or not new[name].exclusive or services.isdisjoint(new[name].services):
                self._groups[name] = _GroupChange(now_ns + APPLY_TIMEOUT_NS, may_be_down=True)
        self._note_version(config.version.number, now_ns)

    def _note_version(self, number: int, now_ns: int) -> None:
        if number > self._newest:
            if self._newest and number > self.missed_version:
                self._deadline_ns = now_ns + APPLY_TIMEOUT_NS
            self._newest = number

    def update(self, state: EngineState, now_ns: int) -> None:
        """Bring the attributes up to date."""
        nodes = list_node_versions(state, now_ns)
        running = state.config.version.number
        for node in nodes:
            if node.node not in self._live and node.version.number > running:
                self.missed_version = max(self.missed_version, node.version.number)
        live = {node.node for node in nodes}
        if self._live - live:  # whatever the groups do now may be a consequence of that
            self._deadline_ns = 0
        self._live = live
        self.is_late = self.missed_version > running
        self._note_version(max(node.version.number for node in nodes), now_ns)
        outdated = [(node.node, node.version.number) for node in nodes if node.version.number < self._newest]
        self._outdated_since_ns = {key: self._outdated_since_ns.get(key, now_ns) for key in outdated}
        if now_ns - min(self._outdated_since_ns.values(), default=now_ns) >= APPLY_TIMEOUT_NS:
            self._deadline_ns = 0  # further commits must not hide a node that is stuck
        if running != self._newest and now_ns < self._deadline_ns:
            self._note_interruptions(state)
        self.current = self._measure(state, nodes, now_ns) if now_ns < self._deadline_ns else None
        if self.current is None:
            self._deadline_ns = 0
            self._groups.clear()
        if self.current is None or running == self._newest:
            self._interrupted.clear()

    def _measure(self, state: EngineState, nodes: list[NodeVersion], now_ns: int) -> ConfigProgress | None:
        done = sum(node.version.number == self._newest for node in nodes)
        reconciling = list_reconciling(state, now_ns)
        groups = [
            name for name, group in state.groups.items() if self._is_excused(state, group, name in reconciling, now_ns)
        ]
        if done == len(nodes) and not groups and not reconciling:
            return None
        return ConfigProgress(version=self._newest, done=done, total=len(nodes), groups=groups)

    def _is_excused(self, state: EngineState, group: Group, is_reconciling: bool, now_ns: int) -> bool:
        """True if the change explains the group's state."""
        reports = self._list_live_reports(state, group)
        run_states = _collect_run_states(group, reports)
        if not run_states.isdisjoint(FAULTY_STATES):
            return False
        if state.config.version.number != self._newest:
            is_interrupted = self._is_down(state, group, reports) or self._is_restarting(group, reports)
            return is_reconciling and not is_interrupted
        change = self._groups.get(group.name)
        if change is None or now_ns >= change.deadline_ns:
            return False
        if GroupRunState.STARTED in run_states or not state.is_enabled(group.name):
            return is_reconciling or GroupRunState.UNKNOWN in run_states or _is_unchecked(group, reports)
        return change.may_be_down or GroupRunState.STARTING in run_states

    def _list_live_reports(self, state: EngineState, group: Group) -> list[GroupReport]:
        return [report for node, report in state.reports.of(group).items() if node in self._live]

    def _note_interruptions(self, state: EngineState) -> None:
        for group in state.groups.values():
            reports = self._list_live_reports(state, group)
            if self._is_down(state, group, reports) or GroupRunState.STOPPING in _collect_run_states(group, reports):
                self._interrupted.add(group.name)

    def _is_down(self, state: EngineState, group: Group, reports: list[GroupReport]) -> bool:
        """True if the group should run under the version that this node lacks, but is stopped everywhere."""
        # Peers report a removed group as not applied, and later not at all.
        is_kept = len(reports) == len(self._live) - 1 and all(report.digest != NOT_APPLIED for report in reports)
        is_stopped = _collect_run_states(group, reports) == {GroupRunState.STOPPED}
        return is_kept and is_stopped and state.is_enabled(group.name)

    def _is_restarting(self, group: Group, reports: list[GroupReport]) -> bool:
        """True if the group was seen to stop, and has yet to start under a definition that this node lacks."""
        is_redefined = any(report.digest not in (NOT_APPLIED, group.digest) for report in reports)
        is_started = GroupRunState.STARTED in _collect_run_states(group, reports)
        return is_redefined and group.name in self._interrupted and not is_started

    def is_overdue(self, state: EngineState, now_ns: int) -> bool:
        """True if this node has lacked the newest version for FETCH_TIMEOUT_NS."""
        since_ns = self._outdated_since_ns.get((state.node_name, state.config.version.number), now_ns)
        return now_ns - since_ns >= FETCH_TIMEOUT_NS

    def excuses(self, group: str) -> bool:
        """True if the group is only being loaded, probed or started for the first time."""
        return self.current is not None and group in self.current.groups


def _collect_run_states(group: Group, reports: list[GroupReport]) -> set[GroupRunState]:
    return {group.lifecycle.run_state, *(report.state for report in reports)}


def _is_unchecked(group: Group, reports: list[GroupReport]) -> bool:
    """True if a check of the group has no first result yet."""
    results = (group.checks.health, *(report.health for report in reports))
    witness_count = max(0, len(results) - len(group.definition.prefer))  # they run no checks
    return results.count(CheckHealth.UNKNOWN) > witness_count or any(
        entry.resource.check is not None and entry.check_passing is None for entry in group.lifecycle.running
    )


class ConfigState(Struct):
    """What `hbcore.daemon.config_follower` has found.

    Attributes:
        progress: The change in progress.
        committed: The number of this node's newest stored version.
        diverged: The peers whose version has another number, and is neither an ancestor nor a descendant.
        failure: Why this node cannot commit or load a version.
        lacks_source: No node from which this one could fetch the newest version is connected.
        edit_draft: As much of this node's edited files as can be parsed.
        edit_error: Their first error.
        ha_cf_error: See `SyncResult.ha_cf_error`.
        members_error: See `SyncResult.members_error`.
        refusals: The committed settings that a change could no longer introduce (`hbcore.config.refusals`).
    """

    progress: ProgressTracker = field(default_factory=ProgressTracker)
    committed: int = 0
    diverged: list[str] = field(default_factory=list)
    failure: Message | None = None
    lacks_source: bool = False
    edit_draft: ClusterConfig | None = None
    edit_error: Message | None = None
    ha_cf_error: Message | None = None
    members_error: Message | None = None
    refusals: tuple[Problem, ...] = ()


def add_version_alarms(state: EngineState, config: ConfigState, now_ns: int, alarm: RaiseAlarm) -> None:
    """Raise the alarms for diverged histories, outdated nodes and edited files."""
    nodes = list_node_versions(state, now_ns)
    local = nodes[0]
    is_applying = config.progress.current is not None
    diverged = [peer.node for peer in nodes[1:] if peer.node in config.diverged or _conflicts(state, peer)]
    if diverged:
        alarm("alarm-config-diverged", ", ".join(diverged), node=local.node, peers=", ".join(diverged))
    # A retry may succeed, but the owner can fail first. Heartbeats carry these alarms, so no node reports OK meanwhile.
    is_harmless = is_applying and not state.is_outdated
    if config.failure is not None and not (is_harmless and config.failure.code in RETRYABLE_ERRORS):
        alarm("config-sync-failed", local.node, node=local.node, error=config.failure.coded)
    elif is_applying and state.is_outdated and (config.lacks_source or config.progress.is_overdue(state, now_ns)):
        alarm("alarm-config-awaited", local.node, node=local.node, version=str(state.config_sync.newest.number))
    elif config.committed > local.version.number and not is_applying:
        alarm("alarm-config-unloaded", local.node, node=local.node, version=str(config.committed))
    if config.ha_cf_error is not None:
        alarm("alarm-ha-cf-invalid", local.node, node=local.node, error=config.ha_cf_error.coded)
    if config.members_error is not None:
        alarm("alarm-members-edited", local.node, node=local.node, error=config.members_error.coded)
    for problem in config.refusals[:1]:  # the remedy lists the others
        location = problem.location.file + (f":{problem.location.line}" if problem.location.line else "")
        error = coded("problem-at", location=location, text=coded(problem.code, **dict(problem.args)))
        alarm("alarm-config-refused", local.node, node=local.node, error=error)
    newest = max((node.version for node in nodes), key=lambda version: version.number)
    supplied = max((node.version.number for node in nodes if not node.is_witness), default=newest.number)
    known = newest.number
    if state.config_sync.newest.number > config.committed:
        known = max(known, state.config_sync.newest.number)
    for node in nodes:
        if node.version.number < known and not is_applying and not diverged:
            code = "alarm-config-outdated" if supplied == known else "alarm-config-lost"
            alarm(code, node.node, node=node.node, version=str(node.version.number), newest=str(known))
        if node is local and config.edit_error is not None:
            alarm("alarm-config-invalid", node.node, node=node.node, error=config.edit_error.coded)
        elif node is local and node.files_digest != newest.digest and (reason := _explain_wait(state, config, now_ns)):
            alarm("alarm-config-needs-operator", node.node, node=node.node, reason=reason)
        elif node.proposal.digest and not (is_applying and node.proposal.digest == newest.digest):
            alarm("alarm-config-edited", node.node, node=node.node, version=str(node.version.number))


def _explain_wait(state: EngineState, config: ConfigState, now_ns: int) -> str:
    """Return why this node's edited files need an operator, as coded text; "" if they do not."""
    if config.edit_draft is None:
        return ""
    refusal = find_proposal_refusal(state, config.edit_draft, now_ns)
    if refusal is None or refusal.code == admission.PENDING:
        return ""
    args = dict(refusal.args)
    if group := state.groups.get(args.get("group", "")):
        args["group"] = group.definition.display_name
    return coded(refusal.code, **args)


def _conflicts(state: EngineState, peer: NodeVersion) -> bool:
    """True if the peer has other contents under this node's number, or has a higher one and reports a divergence.

    First versions may differ in their comments.
    """
    report = state.peers[peer.node].report
    if peer.version.number > state.config.version.number:  # in one direction only, or the alarm would sustain itself
        return bool(report.alarm_flags & AlarmFlag.CONFIG_DIVERGED)
    has_same_settings = report.config_digest == state.config_sync.digest
    return are_siblings(state.config.version, peer.version) and not (peer.version.number == 1 and has_same_settings)
