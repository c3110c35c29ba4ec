"""Commit the versions of other nodes, and read the committed configuration for the daemon.

This runs in the daemon's helper process. `hbcore.daemon.config_follower` decides what to do.
See docs/design/configuration.md#versions.
"""

from __future__ import annotations

import asyncio
import contextlib
import time
from collections.abc import Iterable, Sequence
from pathlib import Path

import msgspec
from msgspec.structs import replace

from hbcore.admin.change import commit_checks, ha_cf_change, shared_secrets
from hbcore.admin.change.staging import problem_to_api, validate_files
from hbcore.admin.check import members
from hbcore.admin.check.committed import list_refusals
from hbcore.admin.check.preflight import run_preflight
from hbcore.admin.check.secrets import find_witness_leaks
from hbcore.api.client.connection import connect
from hbcore.api.client.target import ConnectionTarget
from hbcore.api.errors import ControlError, describe_write_error, make_message
from hbcore.api.schema.base import Message
from hbcore.api.schema.replication import ConfigFinding, ConfigVersionInfo, HaCfChange, InstallConfigResult, NodeChange
from hbcore.config.load import load_config, parse_draft
from hbcore.config.lvs.load import parse_committed
from hbcore.config.parsers.ha_cf import list_nodes
from hbcore.daemon.api.config_worker import DIVERGED_CODE, EditedFiles, SyncRequest, SyncResult
from hbcore.host.storage.atomic_file import DECODE_ERRORS, StateFileError
from hbcore.host.storage.config_versions import (
    LDIRECTORD_CF,
    ConcurrentChangeError,
    FileContents,
    StoredVersion,
    StoreSnapshot,
    VersionStore,
    compute_shared_digest,
    compute_wire_digest,
    pack_versions,
    select_shared,
)
from hbcore.model.config import ClusterConfig, ConfigVersion, Problem
from hbcore.model.config_sync import SyncAction, SyncStep, is_ancestor, merge_lineages
from hbcore.model.override import Override
from hbcore.paths import get_local_node_name
from hbcore.tunnel.protocol import node_socket_path


class _HaCfBase(msgspec.Struct, frozen=True):
    """The ha.cf to which a commit applies its edits, and the `expected` argument of `VersionStore.commit`."""

    data: bytes | None
    expected: FileContents


def version_to_api(version: StoredVersion, *, with_files: bool = False) -> ConfigVersionInfo:
    ha_cf = None
    if version.ha_cf is not None:
        ha_cf = msgspec.convert(version.ha_cf if with_files else {}, HaCfChange)
    return ConfigVersionInfo(
        id=version.id,
        number=version.number,
        digest=compute_shared_digest(version.files),
        ancestors=version.ancestors if with_files else b"",
        at=version.at,
        by=version.by,
        command=version.command,
        reason=version.reason,
        files=select_shared(version.files) if with_files else {},
        nodes=msgspec.convert(version.nodes, NodeChange | None),
        ha_cf=ha_cf,
        incomplete=bool(version.replay_after),
        undo_record=version.undo_record if with_files else "",
        overrides=msgspec.json.encode(version.overrides) if with_files else b"",
    )


def export_to_witness(version: StoredVersion) -> ConfigVersionInfo:
    """Return a version as a witness may see it. One from before the cluster had a witness may contain passwords."""
    exported = version_to_api(version, with_files=True)
    if parse_draft(version.files).witnesses and not find_witness_leaks(version.files):
        return exported
    return replace(exported, files={}, command="", reason="", undo_record="")


def export_outline(version: StoredVersion) -> ConfigVersionInfo:
    """Return a version's entry in a witness's list. A command line may repeat a password from the files."""
    return replace(version_to_api(version), command="", reason="")


def version_from_api(version: ConfigVersionInfo, ha_cf: bytes | None = None) -> StoredVersion:
    """Return a version as this node stores it, together with its own `ha_cf`."""
    return StoredVersion(
        number=version.number,
        id=version.id,
        ancestors=version.ancestors,
        at=version.at,
        by=version.by,
        command=version.command,
        reason=version.reason,
        files={"ha.cf": ha_cf, **select_shared(version.files)},
        nodes=msgspec.to_builtins(version.nodes),
        ha_cf=msgspec.to_builtins(version.ha_cf),
        undo_record=version.undo_record,
        overrides=msgspec.json.decode(version.overrides or b"[]", type=tuple[Override, ...]),
    )


def accept_version(store: VersionStore, version: ConfigVersionInfo, ha_cf_base: str = "") -> InstallConfigResult:
    """Commit a version that another node sends, or return why it is refused.

    It must descend from this node's version, and ha.cf must have the digest `ha_cf_base`, if that is given.
    """
    try:
        ha_cf = store.read_files()["ha.cf"]
        if store.has_version(version.number, version.id):
            return InstallConfigResult()
        if ha_cf_base not in ("", ha_cf_change.compute_digest(ha_cf)):
            raise ConcurrentChangeError("ha.cf")
        base = _choose_ha_cf(store, ha_cf, [version])
        _commit_received(store, _replay(store, [version], base.data), version.files, base)
    except ConcurrentChangeError:
        if store.has_version(version.number, version.id):  # the daemon has fetched it meanwhile
            return InstallConfigResult()
        head = store.read_committed()
        code = "config-changed-by" if head.command and head.number >= version.number else "config-edited-manually"
        return InstallConfigResult(refusal=make_message(code, by=head.by, command=head.command))
    except OSError as error:
        return InstallConfigResult(refusal=describe_write_error(error))
    return InstallConfigResult()


def _choose_ha_cf(store: VersionStore, on_disk: bytes | None, versions: Sequence[ConfigVersionInfo] = ()) -> _HaCfBase:
    """Return the file on disk if it will list the members after `versions`.

    Otherwise its node list was edited by hand. The file is then left alone, and the accepted one takes its place.
    """

    def list_final_nodes(data: bytes | None) -> list[str]:
        for version in versions:
            data = ha_cf_change.edit_nodes(data, version.nodes)
        return list_nodes(data)

    accepted = store.read_accepted_ha_cf()
    if accepted in (None, on_disk) or list_final_nodes(on_disk) == list_final_nodes(accepted):
        return _HaCfBase(on_disk, {"ha.cf": on_disk})
    return _HaCfBase(accepted, {})


def _replay(store: VersionStore, versions: Sequence[ConfigVersionInfo], ha_cf: bytes | None) -> list[StoredVersion]:
    """Return the versions, oldest first, each with this node's ha.cf as it is after that version's edits."""
    history = store.list_versions() if any(version.ha_cf and version.ha_cf.revert for version in versions) else []
    replayed: list[StoredVersion] = []
    parent = store.read_committed()
    for version in versions:
        ha_cf = ha_cf_change.edit_file(
            [*replayed, *history], get_local_node_name(), ha_cf, version.nodes, version.ha_cf
        )
        parent = version_from_api(version, ha_cf).attach_to(parent)
        replayed.append(parent)
    return replayed


def _commit_received(
    store: VersionStore, versions: Sequence[StoredVersion], secrets: FileContents, ha_cf: _HaCfBase
) -> None:
    shared_secrets.install(store.config_dir, {**secrets, **versions[-1].files}, get_local_node_name())
    store.commit(versions, ha_cf.expected, old_ha_cf=ha_cf.data)


def synchronize(config_dir: Path, runtime_dir: Path, request: SyncRequest) -> SyncResult:
    """Take the requested step, if any, and describe the committed configuration and the edited files."""
    store = VersionStore(config_dir)
    try:
        store.complete_pending()
        store.restrict_files()
        previous = store.read_head()
        if request.step is not None:
            _take_step(store, runtime_dir, request.step)
        _restore_running(store, request.running)
        snapshot = store.read_snapshot()
        head = snapshot.committed
        if not head.is_stored:
            return SyncResult()
        must_load = request.load or head != previous or head.ref != request.running
        # A change that this node has validated adds no refusal, and must not wait for a second check.
        may_be_refused = request.has_refusals or request.step is not None or snapshot.has_ha_cf_edits
        may_be_invalid = snapshot.has_ha_cf_edits or request.has_hosts_changed
        return SyncResult(
            refusals=list_refusals(config_dir, get_local_node_name()) if may_be_refused else (),
            config=_load_committed(store, snapshot) if must_load else None,
            edited=_inspect_edits(store, head, snapshot.files, request.loaded_digest),
            ha_cf_error=_find_ha_cf_error(store, snapshot) if may_be_invalid else None,
            members_error=_describe_problem(members.check_node_list(snapshot.accepted_ha_cf, snapshot.files["ha.cf"])),
        )
    except ConcurrentChangeError as name:
        return SyncResult(failure=make_message("review-changed", name=name))
    except ControlError as error:
        return SyncResult(failure=error.message)
    except OSError as error:
        return SyncResult(failure=describe_write_error(error))
    except StateFileError as error:
        return SyncResult(failure=make_message(error.code, **error.details))


def _restore_running(store: VersionStore, running: ConfigVersion) -> None:
    """If the record of the running version was damaged or deleted, store it again from the files.

    Raises:
        ControlError: The files have other contents. Loading the previous version would start superseded definitions.
    """
    head = store.read_head()
    if head is not None and head.number < running.number:
        try:
            _commit_own_files(store, head, SyncStep(SyncAction.PROPOSE, running))
        except ConcurrentChangeError:
            raise ControlError("no-version", number=running.number, path=store.config_dir) from None


def _take_step(store: VersionStore, runtime_dir: Path, step: SyncStep) -> None:
    head = store.read_committed()
    try:
        if step.version.number > head.number and _commit_prepared(store, head, step):
            return
        if step.action is SyncAction.RECOVER and not step.parents and step.version.digest != head.ref.digest:
            return  # the version is lost, as an alarm says
        if step.action is SyncAction.FETCH:
            _fetch(store, head, runtime_dir, step)
        elif step.version.number > head.number:
            _commit_own_files(store, head, step)
    except ConcurrentChangeError:
        current = store.read_committed()
        is_delivered = current.id != head.id and current.number >= step.version.number  # by a client
        if not is_delivered:  # the daemon repeats only a step that has failed
            raise


def _commit_prepared(store: VersionStore, head: StoredVersion, step: SyncStep) -> bool:
    """Commit the prepared copy of a version that a peer has announced. Return False if there is no usable one.

    Heartbeats identify only the shared files. If those are unchanged, a copy may belong to any change that has failed.
    Copies that differ only in ha.cf are not used either.
    """
    if not step.is_announced or step.version.digest == head.ref.digest:
        return False
    stored = []
    for data in store.read_prepared(step.version.number):
        with contextlib.suppress(*DECODE_ERRORS):  # a copy only saves the fetch
            stored.append(msgspec.msgpack.decode(data, type=ConfigVersionInfo))
    copies = [copy for copy in stored if compute_wire_digest(copy.files) == step.version.digest]
    if not copies or any((copy.nodes, copy.ha_cf) != (copies[0].nodes, copies[0].ha_cf) for copy in copies):
        return False
    return accept_version(store, max(copies, key=lambda copy: copy.at)).refusal is None


def _commit_own_files(store: VersionStore, head: StoredVersion, step: SyncStep) -> None:
    """Commit a version whose contents are those of the committed version or of the edited files."""
    from hbcore.admin.change import identities  # loads much of the engine, which a helper otherwise does not need

    files = store.read_files()
    ha_cf = _choose_ha_cf(store, files["ha.cf"])
    files["ha.cf"] = ha_cf.data
    if step.version.digest == head.ref.digest:
        files |= select_shared(head.files)
    elif step.version.digest == compute_wire_digest(files):
        if step.action is SyncAction.PROPOSE:
            _require_valid(validate_files(store.config_dir, files).findings)
        else:
            _require_loadable(store, files)
    else:
        raise ConcurrentChangeError(store.config_dir)
    version = head.derive(files, time.time(), step.version.number, step.parents)
    if step.action in (SyncAction.ADOPT, SyncAction.RECOVER):
        version = replace(version, replay_after=head.replay_after or head.number)
    if step.action is SyncAction.OMIT:
        version = identities.omit_groups(version, step.omitted)
    elif step.is_new_edit:
        version = replace(version, overrides=identities.derive_overrides(head, files))
    store.commit([version], ha_cf.expected, old_ha_cf=ha_cf.data)


def _fetch(store: VersionStore, head: StoredVersion, runtime_dir: Path, step: SyncStep) -> None:
    """Commit the versions that a peer has and this node lacks, if hbcored could start with the newest."""
    on_disk = store.read_ha_cf()
    base = (store.read_version(head.replay_after) if head.replay_after else None) or head
    fetched = asyncio.run(_download(runtime_dir, step, head, base))
    if not fetched:
        return
    if store.read_committed().id != head.id:
        raise ConcurrentChangeError(store.config_dir)
    ha_cf = _choose_ha_cf(store, on_disk, fetched)
    *earlier, newest = _replay(store, fetched, ha_cf.data)
    if newest.files != {**head.files, "ha.cf": ha_cf.data}:
        _require_loadable(store, newest.files)
    ancestors = [version for version in merge_lineages(newest.lineage, head.lineage) if version != newest.ref]
    newest = replace(newest, ancestors=pack_versions(ancestors))
    if fetched[-1].incomplete:
        newest = replace(newest, replay_after=base.number)
    _commit_received(store, [*earlier, newest], fetched[-1].files, ha_cf)


async def _download(
    runtime_dir: Path, step: SyncStep, head: StoredVersion, base: StoredVersion
) -> list[ConfigVersionInfo]:
    """Return a peer's versions after `base`, oldest first. The last one includes the secrets that this node needs.

    Raises:
        ControlError: The peer is unreachable or withholds its version, or that does not descend from `head`.
    """
    node = step.node
    async with connect(ConnectionTarget(socket=node_socket_path(runtime_dir, node)), tool="hbcored") as client:
        listed = await client.list_config_versions()
        lowest_useful = head.number if head.replay_after else head.number + 1
        if not listed or listed[0].number < lowest_useful:
            return []
        newest = await client.get_config_version(listed[0].id)
        if not newest.files:
            raise ControlError("version-withheld", node=node, number=newest.number)
        lineage = version_from_api(newest).lineage
        if not is_ancestor(head.ref, lineage):
            raise ControlError(DIVERGED_CODE, node=node)
        known = base.number
        if base.ref not in lineage:  # the files were copied from a later version, and so was ha.cf
            # That copy preceded any version committed since, which may differ from it only in ha.cf.
            latest = head.number if head.replay_after else step.version.number
            sources = [entry.number for entry in lineage if entry.digest == base.ref.digest] or [newest.number]
            known = max((number for number in sources if number <= latest), default=min(sources))
        if known >= newest.number:
            newest = replace(newest, nodes=None, ha_cf=None)
        missed = [await client.get_config_version(entry.id) for entry in reversed(listed[1:]) if entry.number > known]
        if needed := shared_secrets.list_needed({**head.files, **newest.files}, get_local_node_name()):
            secrets = (await client.get_secrets(needed)).files  # the daemon asks other peers for the rest
            newest = replace(newest, files={**secrets, **newest.files})
        return [*missed, newest]


def _find_error(findings: Iterable[ConfigFinding]) -> Message | None:
    error = next((finding for finding in findings if finding.severity == "error"), None)
    return None if error is None else make_message("problem-at", location=error.location, text=error.coded)


def _describe_problem(problem: Problem | None) -> Message | None:
    return None if problem is None else _find_error([problem_to_api(problem)])


def _require_loadable(store: VersionStore, files: FileContents) -> None:
    """Raise ControlError if hbcored could not start with a version that a peer has committed."""
    checked = run_preflight(store.config_dir, get_local_node_name(), joining=True, committed=files)
    if checked.config is None:
        _require_valid(map(problem_to_api, checked.problems))


def _require_valid(findings: Iterable[ConfigFinding]) -> None:
    if (error := _find_error(findings)) is not None:
        raise ControlError.from_message(error)


def _load_committed(store: VersionStore, snapshot: StoreSnapshot) -> ClusterConfig:
    """Return the newest version. Raises ControlError if it is invalid."""
    head = snapshot.committed
    files = members.select_in_effect(snapshot)
    loaded = load_config(store.config_dir, get_local_node_name(), files)
    if loaded.config is None:
        _require_valid(map(problem_to_api, loaded.problems))
    assert loaded.config is not None
    return replace(loaded.config, version=head.ref, overrides=head.overrides)


def _find_ha_cf_error(store: VersionStore, snapshot: StoreSnapshot) -> Message | None:
    """Load ha.cf with the committed files, as a start does. A conflict may be reported in either file."""
    problems = load_config(store.config_dir, get_local_node_name(), members.select_in_effect(snapshot)).problems
    return _find_error(problem_to_api(problem) for problem in problems if problem.location.file in snapshot.files)


def _inspect_edits(
    store: VersionStore, head: StoredVersion, files: FileContents, loaded_digest: str
) -> EditedFiles | None:
    if compute_wire_digest(files) == head.ref.digest:
        return None
    return EditedFiles(
        digest=compute_wire_digest(files),
        draft=parse_draft(files),
        error=commit_checks.check_manual_edit(store, head.files, files),
        is_loaded=compute_shared_digest(files) == loaded_digest or _is_autoreloaded(head, files),
    )


def _is_autoreloaded(head: StoredVersion, files: FileContents) -> bool:
    """True if only ldirectord.cf was edited, and the load balancer rereads it by itself."""
    committed = head.files[LDIRECTORD_CF] or b""
    has_other_edits = compute_wire_digest({**files, LDIRECTORD_CF: committed}) != head.ref.digest
    return not has_other_edits and parse_committed(committed)[0].autoreload
