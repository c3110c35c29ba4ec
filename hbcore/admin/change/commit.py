"""Commit a prepared change on the nodes of a cluster.

Callers check `Changeset.has_errors` first, so that nothing is committed that a node would reject.
"""

from __future__ import annotations

import contextlib
import time
from concurrent.futures import ThreadPoolExecutor

import msgspec

from hbcore.admin.change import identities, shared_secrets
from hbcore.admin.change.changeset import (
    Changeset,
    make_conflict_error,
    select_files,
)
from hbcore.admin.change.rollout import NodeWentDownError, Rollout, node_change_to_api, version_from_ref
from hbcore.admin.change.version_sync import version_to_api
from hbcore.api.client.last_command import get_invoking_user
from hbcore.api.errors import RETRYABLE_ERRORS, ControlError, describe_write_error
from hbcore.api.schema.replication import ConfigVersionInfo
from hbcore.config.load import parse_draft
from hbcore.daemon.api.config_worker import store_prepared
from hbcore.host.storage.config_versions import (
    ConcurrentChangeError,
    StoredVersion,
    compute_wire_digest,
    generate_version_id,
)
from hbcore.model.config import ConfigVersion


def write(draft: Changeset, command: str, reason: str = "", author: str = "") -> ConfigVersion:
    """Commit the change on every node that is up to date, and return the new version. The others fetch it.

    The server whose name sorts first commits first, so that it accepts only one of two concurrent changes.

    Args:
        draft: The change.
        command: The command line to record in the version history.
        reason: The operator's reason for the change.
        author: The user to record; by default, the invoking user.

    Raises:
        ControlError: There is no quorum, the change is no longer admitted, or a node refused it.
    """
    versions = _build_versions(draft, command, reason, author or get_invoking_user())
    rollout = draft.rollout
    if rollout is None:
        _write_locally(draft, versions)
        return versions[-1].ref
    # A node may have been lost while the operator was reading the draft.
    if draft.needs_admission:
        draft.require_admission()  # which implies quorum
    else:
        draft.require_quorum()
    rollout.begin_commit()
    remaining = _list_committers(draft, rollout)
    first_server = remaining[0]
    witnesses = parse_draft(draft.before).witnesses
    _prepare_on_servers(draft, rollout, [node for node in remaining[1:] if node not in witnesses], versions[-1])
    committed: list[str] = []
    while remaining and not committed:
        node = remaining.pop(0)
        if node in witnesses:  # every server that was offered the change went down
            raise ControlError("review-outcome-unknown", node=first_server, reason=NodeWentDownError(first_server))
        _write_in_parallel(draft, rollout, [node], versions, committed)
    if remaining:
        _write_in_parallel(draft, rollout, remaining, versions, committed)
    return versions[-1].ref


def _prepare_on_servers(draft: Changeset, rollout: Rollout, nodes: list[str], version: StoredVersion) -> None:
    """Leave a copy on `nodes`, which would be outdated if the first server were lost just after its commit."""

    def prepare_on(node: str) -> None:
        if node == rollout.local_node:
            store_prepared(draft.store, _export(draft, version, node))
        else:
            rollout.prepare_version(node, _export(draft, version, node))

    with ThreadPoolExecutor(len(nodes) or 1) as pool:
        writes = {node: pool.submit(prepare_on, node) for node in nodes}
    for node, write in writes.items():
        try:
            write.result()
        except NodeWentDownError:
            if draft.node_change is not None:
                raise
            draft.require_quorum()
            draft.require_admission()
        except ControlError as error:
            raise ControlError("review-rejected-by-peer", node=node, reason=error) from None


def _export(draft: Changeset, version: StoredVersion, node: str) -> ConfigVersionInfo:
    """Return the version with the shared files, and the secrets that `node` needs."""
    files = select_files(draft.store.config_dir, draft.after, node)
    return msgspec.structs.replace(version_to_api(version, with_files=True), files=files)


def _write_in_parallel(
    draft: Changeset, rollout: Rollout, nodes: list[str], versions: list[StoredVersion], committed: list[str]
) -> None:
    """Commit the change on `nodes`, and append those that accept it to `committed`."""
    with ThreadPoolExecutor(len(nodes)) as pool:
        writes = {node: pool.submit(_write_on, draft, rollout, node, versions) for node in nodes}
    committed += [node for node, write in writes.items() if write.exception() is None]
    for node, write in writes.items():
        try:
            write.result()
        except NodeWentDownError:
            if draft.node_change is not None and not committed:
                raise  # a change of the node list begins only while all remaining nodes are up
        except ControlError as error:
            if committed:
                code = "review-partly-written"
            elif node in rollout.down_nodes or error.code in RETRYABLE_ERRORS:
                code = "review-outcome-unknown"
            else:
                code = "review-rejected-by-peer"
            raise ControlError(code, node=node, reason=error, done=", ".join(committed)) from None


def _list_committers(draft: Changeset, rollout: Rollout) -> list[str]:
    """Return the nodes to write, in order. Witnesses come last, because nobody could fetch the change from one."""
    accepted = (draft.parent, *draft.superseded)
    peers = [node for node in rollout.peers if version_from_ref(draft.validations[node].version) in accepted]
    witnesses = parse_draft(draft.before).witnesses
    nodes = sorted((rollout.local_node, *peers), key=lambda node: (node in witnesses, node))
    if nodes[0] in witnesses:
        raise ControlError("change-on-witness", node=rollout.local_node)
    return nodes


def _build_versions(draft: Changeset, command: str, reason: str, author: str) -> list[StoredVersion]:
    """Return the new version, preceded by one for any manual edits in a directory that hbcored does not use."""
    head = draft.store.read_committed()
    if head.ref != draft.parent:
        raise make_conflict_error(head)
    versions = []
    if compute_wire_digest(draft.before) != head.ref.digest:
        head = head.derive(draft.before, time.time())
        versions.append(head)
    changes_ha_cf = "ha.cf" in draft.changed_files or (draft.ha_cf and draft.ha_cf.continues)
    version = msgspec.structs.replace(
        head.derive(draft.after, time.time(), draft.lost_number + 1, draft.superseded),
        id=generate_version_id(),
        by=author,
        command=command,
        reason=reason,
        nodes=msgspec.to_builtins(node_change_to_api(draft.node_change)),
        ha_cf=msgspec.to_builtins(draft.ha_cf) if changes_ha_cf else None,
        replay_after=0,
        undo_record=draft.undo_record,
        overrides=draft.derive_overrides(head, author),
    )
    if draft.omitted:
        version = identities.omit_groups(version, draft.omitted)
    return [*versions, version.attach_to(head)]


def _write_on(draft: Changeset, rollout: Rollout, node: str, versions: list[StoredVersion]) -> None:
    """Commit the change on a node.

    Raises:
        NodeWentDownError: The node was lost. The caller decides whether to continue without it.
        ControlError: The node refused the version, or quorum was lost with it.
    """
    if node == rollout.local_node:
        _write_locally(draft, versions)
        with contextlib.suppress(ControlError):  # it also notices the version by itself
            rollout.request_load(node)
        return
    try:
        ha_cf_base = draft.validations[node].ha_cf_base if draft.ha_cf else ""
        rollout.push_version(node, _export(draft, versions[-1], node), ha_cf_base)
    except NodeWentDownError:
        if draft.node_change is None:
            draft.require_quorum()
        raise


def _write_locally(draft: Changeset, versions: list[StoredVersion]) -> None:
    try:
        shared_secrets.install(draft.store.config_dir, draft.after, draft.rollout.local_node if draft.rollout else "")
        replaced = {} if draft.omitted else draft.edited or draft.before  # manual edits await the second version
        draft.store.commit(versions, replaced, old_ha_cf=draft.before["ha.cf"])
    except ConcurrentChangeError as name:
        head = draft.store.read_committed()
        if head.number > draft.parent.number and head.command:
            raise ControlError("config-changed-by", by=head.by, command=head.command) from None
        raise ControlError("review-changed", name=name) from None
    except OSError as error:
        raise ControlError.from_message(describe_write_error(error)) from None
