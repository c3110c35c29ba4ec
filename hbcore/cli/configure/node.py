"""`hbctl node add | remove | replace`: the list of nodes, in the files and in the running cluster.

Owns the steps of such a change, and what is asked of the nodes before. Invariant: nothing is written before every node
that stays is up and accepts the files of all steps. Must not know when a daemon may go on with another list
(hbcore/engine/policy/reconfiguration.py), nor how files are replaced (hbcore.admin.change.changeset).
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
from hbcore.cli.operate.status import print_json, print_lines
from hbcore.config.edit import node_edit
from hbcore.config.edit.node_edit import NodeEdit
from hbcore.config.load import CONFIG_FILES, load_config
from hbcore.config.parsers import ha_cf, haresources
from hbcore.config.syntax import values
from hbcore.host.storage.config_versions import FileContents, VersionStore
from hbcore.messages import format_message
from hbcore.model.config import SECOND

SETTLE_TIMEOUT_S = 30.0  # until all hear each other again
JOIN_TIMEOUT_S = 10.0  # until a new node is heard that was started
POLL_INTERVAL_S = 0.1


def run_node_edit(args: argparse.Namespace) -> int:
    """Exit code. Raises ControlError where the list cannot change now."""
    config_dir = Path(args.config).absolute()
    versions = VersionStore(config_dir)
    versions.complete_pending()
    current = versions.read_files()
    if current["ha.cf"] is None:
        raise ControlError("node-no-files", path=config_dir / "ha.cf")
    cluster = None if args.only_here else Rollout.from_config_dir(config_dir)
    if cluster is None and not args.only_here:
        raise ControlError("node-no-daemon")
    revert = _plan_revert(current, cluster)
    before = _apply_edit(current, revert, witness=False)
    edit = _build_edit(args, before)
    after = _apply_edit(before, edit, witness=getattr(args, "witness", False))
    if cluster is not None and edit != NodeEdit():
        _check_preconditions(cluster, edit)
    steps = [(after, edit)] if args.only_here else list(_plan_steps(before, after, edit, revert))
    drafts = [
        changeset.prepare(config_dir, versions, current, texts, local_only=args.only_here, node_change=step_edit)
        for texts, step_edit in steps
    ]
    joined = None
    if not args.json:
        confirm.print_preview(drafts[-1], config_dir)
    refused = any(draft.has_errors for draft in drafts)
    if not refused and not args.dry_run:
        if not confirm.confirm_write(args):
            raise ControlError("act-nothing-done")
        joined = _execute_steps(args, config_dir, versions, steps, edit)
    if args.json:
        problems = {node: result.found for node, result in drafts[-1].validations.items()}
        print_json({"files": drafts[-1].diff_files(), "found": problems, "nodes": _list_nodes(after), "heard": joined})
    elif refused:
        raise ControlError("review-refused")
    elif not args.dry_run:
        print_lines(list(_format_result(args, _list_nodes(after), edit, joined=bool(joined))))
    return 1 if refused else 0


def _plan_revert(current: FileContents, cluster: Rollout | None) -> NodeEdit:
    """What leads from the files back to the list that is in use: another change was written, and never loaded."""
    if cluster is None:
        return NodeEdit()
    configured = _list_nodes(current)
    added, removed = (
        [n for n in configured if n not in cluster.nodes],
        [n for n in cluster.nodes if n not in configured],
    )
    if len(added) > 1 or len(removed) > 1:
        raise ControlError("node-other-list", nodes=", ".join(configured), running=", ".join(cluster.nodes))
    return NodeEdit("".join(removed), "".join(added))


def _list_nodes(texts: FileContents) -> list[str]:
    return [node.word for node in ha_cf.parse((texts["ha.cf"] or b"").decode("utf-8", "replace"))[0].nodes]


def _build_edit(args: argparse.Namespace, before: FileContents) -> NodeEdit:
    """Raises ControlError for what the files cannot have."""
    if args.act == "cancel":
        return NodeEdit()
    nodes = _list_nodes(before)
    add = _parse_node_name(args.new) if args.act != "remove" else ""
    drop = name_matching.resolve_name("node", args.node, nodes) if args.act != "add" else ""
    if add in nodes:
        raise ControlError("node-there", node=add)
    preferring_groups = [
        group.name for group in haresources.parse(_decode_file(before, "haresources"))[0] if group.node == drop
    ]
    if preferring_groups and not add:
        raise ControlError("node-drop-home", node=drop, group=preferring_groups[0])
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
    """The node that an SSH target means. Raises ControlError for what cannot be a node's name."""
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
    """Two nodes alone go by what the network tells them, and three by their votes. Between the two both nodes have to
    agree, so that no node ever goes by the one while another goes by the other. `back`: see _interrupted.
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
        raise ControlError("node-drop-me", node=edit.remove)
    if edit.remove in cluster.peers:
        raise ControlError("node-drop-runs", node=edit.remove)
    if edit.remove and edit.remove not in cluster.confirmed_down:
        raise ControlError("node-drop-unproved", node=edit.remove)
    down = [node for node in cluster.down_nodes if node != edit.remove]
    if cluster.quorum_forced:
        if unconfirmed := [node for node in down if node not in cluster.confirmed_down]:
            raise ControlError("node-drop-unproved", node=unconfirmed[0])
    elif down:
        raise ControlError("node-down", node=", ".join(down))


def _execute_steps(
    args: argparse.Namespace,
    config_dir: Path,
    versions: VersionStore,
    steps: list[tuple[FileContents, NodeEdit]],
    edit: NodeEdit,
) -> bool:
    """Whether a new node is heard."""
    copy_to_new_node = bool(edit.add) and not args.only_here and not args.no_copy
    if copy_to_new_node:
        _copy_to_new_node(args, config_dir, steps[-1][0])
    if edit.remove and not args.only_here:
        _sleep_deadtime(config_dir)  # it may have left just now
    for index, (texts, step_edit) in enumerate(steps):
        # The last step from three nodes to two must go through, or a pair that has just lost a node serves nothing.
        needs_quorum = index == 0 or bool(step_edit.add)
        current = versions.read_files()
        try:
            step = changeset.prepare(
                config_dir,
                versions,
                current,
                texts,
                local_only=args.only_here,
                node_change=step_edit,
                needs_quorum=needs_quorum,
            )
            if step.rollout is not None and step_edit.add:
                _check_preconditions(step.rollout, edit)  # one may have gone down since the step before
            step.write(args.line, args.reason)
            step.reload(simultaneous=True)
            if step.rollout is not None:
                _wait_until_settled(step.rollout, config_dir)
        except ControlError as error:
            if index == 0 or not step_edit.add:
                raise
            _roll_back(args, config_dir, versions, steps[0][0], edit)
            raise ControlError("node-taken-back", why=error) from None
    return (
        copy_to_new_node and _copy_to_new_node(args, config_dir, steps[-1][0], start=True) and _wait_for_join(edit.add)
    )


def _roll_back(
    args: argparse.Namespace, config_dir: Path, versions: VersionStore, majority_texts: FileContents, edit: NodeEdit
) -> None:
    """Two nodes that both had to agree for a third one go on as before."""
    _sleep_deadtime(config_dir)  # until a node that was lost counts as down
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
    """The new node gets its files, by SSH. `start`: it has them, and hbcored is started there; whether it was. Raises
    ControlError.
    """
    target = parse_host(args.new)
    other_files = {name: (config_dir / name).read_bytes() for name in CONFIG_FILES if name not in texts}
    files = [OfferedFile(name, data) for name, data in {**texts, **other_files}.items() if data is not None]
    with contextlib.redirect_stdout(sys.stderr if args.json else sys.stdout):
        result = asyncio.run(config_copy.propagate(target, files, args, start=start))
    if result.error:
        raise ControlError("node-not-copied", node=target.host, why=result.error)
    return result.started


def _wait_until_settled(cluster: Rollout, config_dir: Path) -> None:
    """Returns when the nodes that stay hear each other again, and have the list for a deadtime. Raises ControlError."""
    deadline = time.monotonic() + SETTLE_TIMEOUT_S
    while missing := set(cluster.peers) - _query_connected_nodes():
        if time.monotonic() > deadline:
            raise ControlError("node-not-settled", nodes=", ".join(sorted(missing)))
        time.sleep(POLL_INTERVAL_S)
    _sleep_deadtime(config_dir)


def _sleep_deadtime(config_dir: Path) -> None:
    """For a deadtime, and some more."""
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
    """The nodes that this one hears, and that hear it."""
    try:
        return {node.name for node in local_daemon.get_status().nodes if node.heard == "two-way"}
    except ControlError:  # the daemon loads its files just now
        return set()


def _format_result(args: argparse.Namespace, nodes: list[str], edit: NodeEdit, *, joined: bool) -> Iterator[str]:
    yield format_message("node-listed", nodes=", ".join(nodes))
    if args.only_here:
        yield format_message("node-only-here")
    elif edit.add and not joined:
        yield format_message("node-start", node=edit.add)
    if edit.remove:
        yield format_message("node-dropped", node=edit.remove)
