"""Test what the status says about configuration versions, and that a change in progress hides no fault."""

from __future__ import annotations

import asyncio
from pathlib import Path
from unittest.mock import AsyncMock, Mock

import pytest
from msgspec.structs import replace

from hbcore.api.analysis.health import evaluate_health
from hbcore.api.analysis.summary import format_applying
from hbcore.api.errors import make_message
from hbcore.api.schema.status import ClusterStatus
from hbcore.daemon.api.config_worker import EditedFiles
from hbcore.daemon.api.status import build_status, compute_alarm_flags
from hbcore.daemon.api.status_inputs import StatusInputs
from hbcore.daemon.config_follower import ConfigFollower
from hbcore.daemon.config_progress import APPLY_TIMEOUT_NS, FETCH_TIMEOUT_NS, ProgressTracker
from hbcore.host import clock
from hbcore.host.storage.config_versions import VersionStore
from hbcore.model.config import MS, ConfigVersion
from hbcore.model.config_sync import NodeVersion, SyncAction, SyncStep, restrict_omissions
from hbcore.model.events import ProposalChanged, VersionDamaged
from hbcore.model.heartbeat import NOT_APPLIED, GroupRunState, OwnershipState, Proposal
from tests.support.engine.single_node import non_owner_node, owner_node

FIRST = ConfigVersion(1, 11)
SECOND = ConfigVersion(2, 22)


class Observer:
    """The owner of a group in a pair, in which both nodes run FIRST."""

    def __init__(self) -> None:
        self.node = owner_node()
        self.inputs = StatusInputs()
        self.node.engine.load_config(replace(self.node.config, version=FIRST), self.node.now)
        assert evaluate_health(self.hear(FIRST)).state == "ok"

    def hear(
        self, version: ConfigVersion, *, differs: bool = False, edited: int = 0, ms: int = 100, flags: int = 0
    ) -> ClusterStatus:
        event = self.node.heartbeat(epoch=4, digest=1 if differs else None)
        report = replace(event.heartbeat.report, config_version=version, proposal=Proposal(edited), alarm_flags=flags)
        report = replace(report, config_digest=report.config_digest ^ differs)
        self.node.run(ms, replace(event, heartbeat=replace(event.heartbeat, report=report)))
        return self.build_status()

    def build_status(self) -> ClusterStatus:
        self.inputs.config.progress.update(self.node.engine.state, self.node.now)
        return build_status(self.node.engine, self.inputs, self.node.now)


def create_follower(observer: Observer, directory: Path) -> ConfigFollower:
    node = observer.node
    return ConfigFollower(
        node.engine.state,
        observer.inputs.config,
        directory,
        directory,
        logged_version=0,
        synchronize=AsyncMock(),
        activate=AsyncMock(return_value=False),
        can_fetch=Mock(),
        on_released=AsyncMock(),
        step=Mock(side_effect=node.step),
        log=Mock(),
    )


def create_history(directory: Path, count: int) -> VersionStore:
    store = VersionStore(directory)
    for number in range(2, count + 1):
        version = store.read_committed().derive({"haresources": b"# %d" % number}, 1.0)
        store.commit([version], store.read_files())
    return store


def list_codes(status: ClusterStatus) -> set[str]:
    return {problem.code for problem in evaluate_health(status).problems}


def test_change_is_no_fault_for_a_bounded_time() -> None:
    observer = Observer()
    status = observer.hear(SECOND, differs=True)
    assert status.applying and (status.applying.version, status.applying.done, status.applying.total) == (2, 1, 2)
    assert format_applying(status) and not list_codes(status)
    status = observer.hear(SECOND, differs=True, ms=APPLY_TIMEOUT_NS // MS)
    assert status.applying is None and "alarm-config-outdated" in list_codes(status)


@pytest.mark.parametrize(("digest", "is_excused"), [(1, False), (NOT_APPLIED, True)])
def test_outdated_node_excuses_a_stopped_group_only_if_it_may_be_removed(digest: int, is_excused: bool) -> None:
    node = non_owner_node()
    node.engine.load_config(replace(node.config, version=FIRST), node.now)
    progress = ProgressTracker()
    for version, run_state in ((FIRST, GroupRunState.STARTED), (SECOND, GroupRunState.STOPPED)):
        event = node.heartbeat(OwnershipState.HOLDS, 4, state=run_state, digest=digest)
        report = replace(event.heartbeat.report, config_version=version)
        node.run(100, replace(event, heartbeat=replace(event.heartbeat, report=report)))
        progress.update(node.engine.state, node.now)
    assert progress.current is not None and progress.excuses("web") is is_excused


def test_loss_of_the_only_current_node_ends_the_change() -> None:
    observer = Observer()
    observer.hear(SECOND, differs=True)
    observer.node.run(2000)
    status = observer.build_status()
    assert status.applying is None and {"alarm-lost-node", "alarm-config-lost"} <= list_codes(status)


@pytest.mark.parametrize(("differs", "health"), [(False, "ok"), (True, "critical")])
def test_first_versions_may_differ_only_in_comments(differs: bool, health: str) -> None:
    assert evaluate_health(Observer().hear(ConfigVersion(1, 99), differs=differs)).state == health


def test_edited_files_and_a_version_that_is_not_loaded_are_warnings() -> None:
    observer = Observer()
    observer.inputs.config.committed = SECOND.number
    status = observer.hear(FIRST, edited=5)
    assert list_codes(status) == {"alarm-config-edited", "alarm-config-unloaded"}
    assert evaluate_health(status).state == "warning"


@pytest.mark.parametrize(("peer_digest", "actions"), [(FIRST.digest, [SyncAction.OMIT]), (5, []), (99, [])])
def test_intermediate_version_of_edited_files_waits_for_a_server_with_other_contents(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, peer_digest: int, actions: list[SyncAction]
) -> None:
    observer = Observer()
    node, follower = observer.node, create_follower(observer, tmp_path)
    monkeypatch.setattr(clock, "now_ns", lambda: node.now)
    draft = replace(node.config, groups=(replace(node.config.groups[0], exclusive=True),))
    follower._edited = EditedFiles(5, draft, None, is_loaded=True)
    event = node.heartbeat(epoch=4)
    report = replace(
        event.heartbeat.report,
        config_version=ConfigVersion(1, peer_digest),
        proposal=Proposal() if peer_digest == 5 else Proposal(5, True),
        overrides_digest=node.engine.state.overrides.digest(),
    )
    node.step(ProposalChanged(Proposal(5, True)), replace(event, heartbeat=replace(event.heartbeat, report=report)))
    assert [step.action for step in follower._list_steps()] == actions


def test_intermediate_version_neither_waits_for_a_witness_nor_replaces_its_version() -> None:
    witness = NodeVersion("node3", ConfigVersion(1, 5), is_witness=True)
    step = SyncStep(SyncAction.OMIT, ConfigVersion(2, FIRST.digest), parents=(FIRST, witness.version))
    assert list(restrict_omissions([step], [NodeVersion("node2", FIRST), witness])) == [replace(step, parents=())]


def test_further_commits_do_not_hide_a_stuck_node() -> None:
    observer = Observer()
    observer.hear(SECOND)
    status = observer.hear(ConfigVersion(3, 33), ms=APPLY_TIMEOUT_NS // MS)
    assert status.applying is None and "alarm-config-outdated" in list_codes(status)


@pytest.mark.parametrize(("earlier", "is_excused"), [(GroupRunState.STOPPING, False), (GroupRunState.STARTED, True)])
def test_outdated_node_excuses_an_addition_but_no_restart(earlier: GroupRunState, is_excused: bool) -> None:
    node = non_owner_node()
    node.engine.load_config(replace(node.config, version=FIRST), node.now)
    progress = ProgressTracker()
    reports = (
        (FIRST, GroupRunState.STARTED, None),
        (SECOND, earlier, NOT_APPLIED),
        (SECOND, GroupRunState.STARTING, 1),
    )
    for version, run_state, digest in reports:
        event = node.heartbeat(OwnershipState.HOLDS, 4, state=run_state, digest=digest)
        report = replace(event.heartbeat.report, config_version=version)
        node.run(100, replace(event, heartbeat=replace(event.heartbeat, report=report)))
        progress.update(node.engine.state, node.now)
    assert progress.excuses("web") is is_excused


@pytest.mark.parametrize("is_added", [False, True])
def test_added_group_may_be_down_but_a_renamed_one_may_not(is_added: bool) -> None:
    observer = Observer()
    node = observer.node
    kept = node.config.groups if is_added else ()
    config = replace(node.config, version=SECOND, groups=(*kept, replace(node.config.groups[0], name="new")))
    progress = observer.inputs.config.progress
    progress.begin(node.engine.state, config, node.now)
    node.engine.load_config(config, node.now)
    progress.update(node.engine.state, node.now)
    assert progress.excuses("new") is is_added


@pytest.mark.parametrize("differs", [False, True])
def test_version_that_awaits_a_restart_outdates_the_node_if_it_changes_a_group(tmp_path: Path, differs: bool) -> None:
    observer = Observer()
    node = observer.node
    follower = create_follower(observer, tmp_path)
    asyncio.run(follower._load(replace(node.config, version=SECOND, groups=() if differs else node.config.groups)))
    assert node.engine.state.is_outdated is differs
    observer.inputs.config.committed = SECOND.number
    observer.inputs.config.progress = ProgressTracker()  # the period of the change has ended
    assert list_codes(observer.hear(FIRST)) == {"alarm-config-unloaded"}


def test_damaged_newer_version_outdates_the_node(tmp_path: Path) -> None:
    observer = Observer()
    follower = create_follower(observer, tmp_path)
    assert not follower.report_damage(FIRST.number)
    observer.node.step(*follower.report_damage(SECOND.number))
    assert "alarm-config-lost" in list_codes(observer.hear(FIRST))
    assert observer.node.engine.state.is_outdated


@pytest.mark.parametrize(("is_ancestor", "health"), [(True, "warning"), (False, "critical")])
def test_newer_node_detects_a_divergence_without_a_tunnel(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch, is_ancestor: bool, health: str
) -> None:
    observer = Observer()
    node = observer.node
    monkeypatch.setattr("hbcore.host.clock.now_ns", lambda: node.now)
    head = create_history(tmp_path, 3).read_committed()
    node.engine.load_config(replace(node.config, version=head.ref), node.now)
    observer.inputs.config.progress = ProgressTracker()  # the period of the change has ended
    observer.hear(head.lineage[1] if is_ancestor else SECOND)
    follower = create_follower(observer, tmp_path)
    asyncio.run(follower._poll_store())
    follower._report_failures()
    assert evaluate_health(observer.build_status()).state == health
    assert not replace(head, replay_after=1).has_diverged_from(SECOND)


def test_older_node_learns_of_a_divergence_from_the_heartbeats() -> None:
    newer = Observer()
    newer.inputs.config.diverged = list(newer.node.engine.state.peers)
    flags = compute_alarm_flags(newer.node.engine.state, newer.inputs, newer.node.now)
    older = Observer()
    status = older.hear(SECOND, flags=flags)
    assert (evaluate_health(status).state, list_codes(status)) == ("critical", {"alarm-config-diverged"})
    assert list_codes(older.hear(FIRST, flags=flags)) == {"peer-alarm-config-diverged"}
    assert not compute_alarm_flags(older.node.engine.state, older.inputs, older.node.now)


@pytest.mark.parametrize("is_damaged", [False, True])
def test_owner_does_not_reconcile_with_the_predecessor_of_a_damaged_version(is_damaged: bool) -> None:
    observer = Observer()
    node = observer.node
    group = node.group
    if is_damaged:
        node.step(VersionDamaged(SECOND.number))
    node.engine.load_config(replace(node.config, version=FIRST, groups=()), node.now)
    node.run(200)
    assert group.lifecycle.fully_running is is_damaged


@pytest.mark.parametrize("fault", ["no source", "failed fetch", "hung fetch"])
def test_node_that_cannot_fetch_a_new_version_is_a_warning_on_every_node(tmp_path: Path, fault: str) -> None:
    outdated = Observer()
    assert not list_codes(outdated.hear(SECOND, differs=True))
    if fault == "no source":
        create_follower(outdated, tmp_path)._report_failures()
    elif fault == "failed fetch":
        outdated.inputs.config.failure = make_message("tunnel-full", node="node2")
    status = outdated.hear(SECOND, differs=True, ms=FETCH_TIMEOUT_NS // MS if fault == "hung fetch" else 100)
    assert status.applying is not None and evaluate_health(status).state == "warning"
    flags = compute_alarm_flags(outdated.node.engine.state, outdated.inputs, outdated.node.now)
    current = Observer()
    current.node.engine.load_config(replace(current.node.config, version=SECOND), current.node.now)
    assert not list_codes(current.hear(FIRST))
    assert evaluate_health(current.hear(FIRST, flags=flags)).state == "warning"
