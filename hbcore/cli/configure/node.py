"""`hbctl node add | remove | replace | cancel`: change the node list of a running cluster.

A change takes one or two steps, each applied by `hbcore.admin.change.changeset`. Nothing is written until every
remaining node is up (see `_check_preconditions` for forced quorum) and has validated the files of all steps. Each
daemon decides in `hbcore.engine.policy.reconfiguration` whether it may switch to the new list.
"""

from __future__ import annotations

import argparse
import asyncio
import contextlib
import sys
import time
from collections.abc import Iterator
from pathlib import Path

from hbcore.admin import local_daemon, name_matching
from hbcore.admin.change import changeset
from hbcore.admin.change.receive import OfferedFile
from hbcore.admin.change.rollout import Rollout
from hbcore.admin.check import unicast
from hbcore.api.client.target import parse_host
from hbcore.api.errors import ControlError
from hbcore.cli import confirm
from hbcore.cli.configure import config_copy
from hbcore.cli.output import print_json, print_lines
from hbcore.config.edit import node_edit
from hbcore.config.edit.node_edit import NodeEdit
from hbcore.config.load import CONFIG_FILES, load_config
from hbcore.config.parsers import ha_cf, haresources
from hbcore.config.syntax import values
from hbcore.host.storage.config_versions import FileContents, VersionStore
from hbcore.messages import format_message
from hbcore.model.config import SECOND

SETTLE_TIMEOUT_S = 30.0  # for the remaining nodes to reconnect after a step
JOIN_TIMEOUT_S = 10.0  # for a new node to join after it was started
POLL_INTERVAL_S = 0.1


def run_node_edit(args: argparse.Namespace) -> int:
    """Preview and apply a change to the node list, and return the exit code.

    Raises:
        ControlError: The change is invalid, is not possible now, was declined, or failed.
    """
    config_dir = Path(args.config).absolute()
    versions = VersionStore(config_dir)
    versions.complete_pending()
    current = versions.read_files()
    if current["ha.cf"] is None:
        raise ControlError("node-no-config", path=config_dir / "ha.cf")
    cluster = None if args.local else Rollout.from_config_dir(config_dir)
    if cluster is None and not args.local:
        raise ControlError("node-no-daemon")
    revert = _plan_revert(current, cluster)
    before = _apply_edit(current, revert, witness=False)
    edit = _build_edit(args, before)
    after = _apply_edit(before, edit, witness=getattr(args, "witness", False))
    if cluster is not None and edit != NodeEdit():
        _check_preconditions(cluster, edit)
    steps = [(after, edit)] if args.local else list(_plan_steps(before, after, edit, revert))
    drafts = [
        changeset.prepare(config_dir, versions, current, texts, local_only=args.local, node_change=step_edit)
        for texts, step_edit in steps
    ]
    joined = None
    if not args.json:
        confirm.print_preview(drafts[-1], config_dir)
    refused = any(draft.has_errors for draft in drafts)
    if not refused and not args.dry_run:
        if not confirm.confirm_write(args):
            raise ControlError("action-no-changes")
        joined = _execute_steps(args, config_dir, versions, steps, edit)
    if args.json:
        problems = {node: result.findings for node, result in drafts[-1].validations.items()}
        print_json(
            {"files": drafts[-1].diff_files(), "findings": problems, "nodes": _list_nodes(after), "joined": joined}
        )
    elif refused:
        raise ControlError("review-refused")
    elif not args.dry_run:
        print_lines(list(_format_result(args, _list_nodes(after), edit, joined=bool(joined))))
    return 1 if refused else 0


def _plan_revert(current: FileContents, cluster: Rollout | None) -> NodeEdit:
    """Return the edit that makes the node list in ha.cf match the running cluster's again.

    The two differ if a node change was written but never loaded. The edit is empty if they match, or if `cluster` is
    None.
    """
    if cluster is None:
        return NodeEdit()
    configured = _list_nodes(current)
    added, removed = (
        [n for n in configured if n not in cluster.nodes],
        [n for n in cluster.nodes if n not in configured],
    )
    if len(added) > 1 or len(removed) > 1:
        raise ControlError("node-list-mismatch", nodes=", ".join(configured), running=", ".join(cluster.nodes))
    return NodeEdit("".join(removed), "".join(added))


def _list_nodes(texts: FileContents) -> list[str]:
    return [node.word for node in ha_cf.parse((texts["ha.cf"] or b"").decode("utf-8", "replace"))[0].nodes]


def _build_edit(args: argparse.Namespace, before: FileContents) -> NodeEdit:
    """Return the change of the node list that the command line requests.

    Raises:
        ControlError: The request is incomplete or conflicts with the current configuration, `before`.
    """
    if args.act == "cancel":
        return NodeEdit()
    nodes = _list_nodes(before)
    add = _parse_node_name(args.new) if args.act != "remove" else ""
    drop = name_matching.resolve_name("node", args.node, nodes) if args.act != "add" else ""
    if add in nodes:
        raise ControlError("node-already-member", node=add)
    preferring_groups = [
        group.name for group in haresources.parse(_decode_file(before, "haresources"))[0] if group.node == drop
    ]
    if preferring_groups and not add:
        raise ControlError("node-remove-preferred", node=drop, group=preferring_groups[0])
    ucast = tuple(" ".join(pair) for pair in getattr(args, "ucast", None) or ())
    targets = {link.target for link in ha_cf.parse(_decode_file(before, "ha.cf"))[0].links if link.is_unicast}
    if add and targets and not ucast:
        raise ControlError("node-ucast", node=add)
    old_address: list[str] = getattr(args, "old_address", None) or [*unicast.read_hosts_file().get(drop, ())]
    stale_targets = targets.intersection(old_address)
    if drop and targets and not stale_targets:
        raise ControlError("node-old-address", node=drop)
    return NodeEdit(add, drop, ucast, tuple(sorted(stale_targets)))


def _parse_node_name(target: str) -> str:
    """Return the node name in an SSH target. Raise ControlError if it is not a valid node name."""
    name = values.parse_node_name(parse_host(target).host)
    if isinstance(name, values.ParseFailure):
        raise ControlError("node-name", text=format_message(name.code, option="NODE", **dict(name.args)))
    return name


def _decode_file(texts: FileContents, name: str) -> str:
    return (texts[name] or b"").decode("utf-8", "surrogateescape")


def _apply_edit(before: FileContents, edit: NodeEdit, *, witness: bool) -> FileContents:
    yaml = node_edit.edit_yaml(_decode_file(before, "hbcore.yaml"), edit, witness=witness)
    edited = {
        "ha.cf": node_edit.edit_ha_cf(_decode_file(before, "ha.cf"), edit),
        "haresources": node_edit.edit_haresources(_decode_file(before, "haresources"), edit),
        "hbcore.yaml": node_edit.set_majority(yaml, enabled=False),
    }
    encoded = {name: text.encode("utf-8", "surrogateescape") for name, text in edited.items() if text}
    return {**before, **encoded}


def _plan_steps(
    before: FileContents, after: FileContents, edit: NodeEdit, revert: NodeEdit
) -> Iterator[tuple[FileContents, NodeEdit]]:
    """Yield the steps of a node list change, each as (new configuration file contents, node list edit).

    A cluster of two runs in two-node mode, and a larger one uses majority voting. A change between these sizes has an
    intermediate step: two nodes with majority voting, so that quorum needs both. This ensures that no node decides by
    the two-node rules while another decides by majority. `revert` is the result of `_plan_revert`.
    """
    majority_before, majority_after = len(_list_nodes(before)) > 2, len(_list_nodes(after)) > 2
    if majority_after and not majority_before:
        yield _enable_majority(before), revert
    if majority_before and not majority_after:
        yield _enable_majority(after), edit
        edit = NodeEdit()
    yield after, edit if edit != NodeEdit() else revert


def _enable_majority(texts: FileContents) -> FileContents:
    yaml = node_edit.set_majority(_decode_file(texts, "hbcore.yaml"), enabled=True)
    return {**texts, "hbcore.yaml": yaml.encode("utf-8", "surrogateescape")}


def _check_preconditions(cluster: Rollout, edit: NodeEdit) -> None:
    """Raise ControlError if the node to remove may be running, or if a remaining node is down.

    Under forced quorum, remaining nodes may be down if they have left cleanly, or are fenced or confirmed off.
    """
    if edit.remove == cluster.local_node:
        raise ControlError("node-remove-self", node=edit.remove)
    if edit.remove in cluster.peers:
        raise ControlError("node-remove-running", node=edit.remove)
    if edit.remove and edit.remove not in cluster.confirmed_down:
        raise ControlError("node-remove-unfenced", node=edit.remove)
    down = [node for node in cluster.down_nodes if node != edit.remove]
    if cluster.quorum_forced:
        if unconfirmed := [node for node in down if node not in cluster.confirmed_down]:
            raise ControlError("node-remove-unfenced", node=unconfirmed[0])
    elif down:
        raise ControlError("node-down", node=", ".join(down))


def _execute_steps(
    args: argparse.Namespace,
    config_dir: Path,
    versions: VersionStore,
    steps: list[tuple[FileContents, NodeEdit]],
    edit: NodeEdit,
) -> bool:
    """Write and load each step of a node list change. Return True if a new node was started and has joined."""
    copy_to_new_node = bool(edit.add) and not args.local and not args.no_copy
    if copy_to_new_node:
        _copy_to_new_node(args, config_dir, steps[-1][0])
    if edit.remove and not args.local:
        _sleep_deadtime(config_dir)  # the node may have left only a moment ago
    for index, (texts, step_edit) in enumerate(steps):
        # The last step from three nodes to two must not require quorum: if it were refused, a pair that has just lost a
        # node would run no groups.
        needs_quorum = index == 0 or bool(step_edit.add)
        current = versions.read_files()
        try:
            step = changeset.prepare(
                config_dir,
                versions,
                current,
                texts,
                local_only=args.local,
                node_change=step_edit,
                needs_quorum=needs_quorum,
            )
            if step.rollout is not None and step_edit.add:
                _check_preconditions(step.rollout, edit)  # a node may have gone down since the previous step
            step.write(args.line, args.reason)
            step.reload(simultaneous=True)
            if step.rollout is not None:
                _wait_until_settled(step.rollout, config_dir)
        except ControlError as error:
            if index == 0 or not step_edit.add:
                raise
            _roll_back(args, config_dir, versions, steps[0][0], edit)
            raise ControlError("node-change-rolled-back", reason=error) from None
    return (
        copy_to_new_node and _copy_to_new_node(args, config_dir, steps[-1][0], start=True) and _wait_for_join(edit.add)
    )


def _roll_back(
    args: argparse.Namespace, config_dir: Path, versions: VersionStore, majority_texts: FileContents, edit: NodeEdit
) -> None:
    """Return to two-node mode after a failed attempt to add a third node."""
    _sleep_deadtime(config_dir)  # so that a lost node is declared down
    yaml = node_edit.set_majority(_decode_file(majority_texts, "hbcore.yaml"), enabled=False)
    before = {**majority_texts, "hbcore.yaml": yaml.encode("utf-8", "surrogateescape")}
    targets = tuple(link.split()[-1] for link in edit.ucast)
    revert = NodeEdit("", edit.add, (), targets)
    step = changeset.prepare(
        config_dir, versions, versions.read_files(), before, node_change=revert, needs_quorum=False
    )
    step.write(args.line, args.reason)
    step.reload(simultaneous=True)


def _copy_to_new_node(args: argparse.Namespace, config_dir: Path, texts: FileContents, *, start: bool = False) -> bool:
    """Copy the configuration to the new node over SSH, and return whether hbcored was started there.

    hbcored is started only if `start` is set.

    Raises:
        ControlError: The files could not be copied.
    """
    target = parse_host(args.new)
    other_files = {name: (config_dir / name).read_bytes() for name in CONFIG_FILES if name not in texts}
    files = [OfferedFile(name, data) for name, data in {**texts, **other_files}.items() if data is not None]
    files = config_copy.add_secrets(config_dir, files, target)
    with contextlib.redirect_stdout(sys.stderr if args.json else sys.stdout):
        result = asyncio.run(config_copy.propagate(target, files, args, start=start))
    if result.error:
        raise ControlError("node-not-copied", node=target.host, reason=result.error)
    return result.started


def _wait_until_settled(cluster: Rollout, config_dir: Path) -> None:
    """After a change of the node list, wait until all running peers have reconnected, then for one more deadtime.

    Raises:
        ControlError: A peer did not reconnect within `SETTLE_TIMEOUT_S`.
    """
    deadline = time.monotonic() + SETTLE_TIMEOUT_S
    while missing := set(cluster.peers) - _query_connected_nodes():
        if time.monotonic() > deadline:
            raise ControlError("node-list-not-loaded", nodes=", ".join(sorted(missing)))
        time.sleep(POLL_INTERVAL_S)
    _sleep_deadtime(config_dir)


def _sleep_deadtime(config_dir: Path) -> None:
    """Sleep for one deadtime plus a margin."""
    config = load_config(config_dir, None).config
    time.sleep(0.5 + (config.timing.deadtime_ns / SECOND if config else 0))


def _wait_for_join(node: str) -> bool:
    deadline = time.monotonic() + JOIN_TIMEOUT_S
    while node not in _query_connected_nodes():
        if time.monotonic() > deadline:
            return False
        time.sleep(POLL_INTERVAL_S)
    return True


def _query_connected_nodes() -> set[str]:
    """Return the nodes with which this node exchanges heartbeats in both directions."""
    try:
        return {node.name for node in local_daemon.get_status().nodes if node.contact == "two-way"}
    except ControlError:  # the daemon is reloading its configuration
        return set()


def _format_result(args: argparse.Namespace, nodes: list[str], edit: NodeEdit, *, joined: bool) -> Iterator[str]:
    yield format_message("node-listed", nodes=", ".join(nodes))
    if args.local:
        yield format_message("node-change-local-only")
    elif edit.add and not joined:
        yield format_message("node-start", node=edit.add)
    if edit.remove:
        yield format_message("node-removed-old-config", node=edit.remove)
