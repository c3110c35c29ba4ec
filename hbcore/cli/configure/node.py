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
from hbcore.cli.operate.status import put_json, put_lines
from hbcore.config.edit import node_edit
from hbcore.config.edit.node_edit import NodeEdit
from hbcore.config.load import CONFIG_FILES, load_config
from hbcore.config.parsers import ha_cf, haresources
from hbcore.config.syntax import values
from hbcore.host.storage.config_versions import FileContents, VersionStore
from hbcore.messages import format_message
from hbcore.model.config import SECOND

SETTLED_S = 30.0  # until all hear each other again
HEARD_S = 10.0  # until a new node is heard that was started
STEP_S = 0.1


def change(args: argparse.Namespace) -> int:
    """Exit code. Raises ControlError where the list cannot change now."""
    folder = Path(args.config).absolute()
    versions = VersionStore(folder)
    versions.complete_pending()
    present = versions.read_files()
    if present["ha.cf"] is None:
        raise ControlError("node-no-files", path=folder / "ha.cf")
    cluster = None if args.only_here else Rollout.from_config_dir(folder)
    if cluster is None and not args.only_here:
        raise ControlError("node-no-daemon")
    back = _interrupted(present, cluster)
    before = _after(present, back, witness=False)
    wanted = _wanted(args, before)
    after = _after(before, wanted, witness=getattr(args, "witness", False))
    if cluster is not None and wanted != NodeEdit():
        _refuse(cluster, wanted)
    steps = [(after, wanted)] if args.only_here else list(_steps(before, after, wanted, back))
    drafts = [
        changeset.prepare(folder, versions, present, texts, local_only=args.only_here, node_change=nodes)
        for texts, nodes in steps
    ]
    heard = None
    if not args.json:
        confirm.show(drafts[-1], folder)
    refused = any(one.has_errors for one in drafts)
    if not refused and not args.dry_run:
        if not confirm.agreed(args):
            raise ControlError("act-nothing-done")
        heard = _carried_out(args, folder, versions, steps, wanted)
    if args.json:
        found = {node: there.found for node, there in drafts[-1].validations.items()}
        put_json({"files": drafts[-1].diff_files(), "found": found, "nodes": _nodes(after), "heard": heard})
    elif refused:
        raise ControlError("review-refused")
    elif not args.dry_run:
        put_lines(list(_told(args, _nodes(after), wanted, heard=bool(heard))))
    return 1 if refused else 0


def _interrupted(present: FileContents, cluster: Rollout | None) -> NodeEdit:
    """What leads from the files back to the list that is in use: another change was written, and never loaded."""
    if cluster is None:
        return NodeEdit()
    written = _nodes(present)
    more, less = [n for n in written if n not in cluster.nodes], [n for n in cluster.nodes if n not in written]
    if len(more) > 1 or len(less) > 1:
        raise ControlError("node-other-list", nodes=", ".join(written), running=", ".join(cluster.nodes))
    return NodeEdit("".join(less), "".join(more))


def _nodes(texts: FileContents) -> list[str]:
    return [one.word for one in ha_cf.parse((texts["ha.cf"] or b"").decode("utf-8", "replace"))[0].nodes]


def _wanted(args: argparse.Namespace, before: FileContents) -> NodeEdit:
    """Raises ControlError for what the files cannot have."""
    if args.act == "cancel":
        return NodeEdit()
    old = _nodes(before)
    add = _name(args.new) if args.act != "remove" else ""
    drop = name_matching.resolve_name("node", args.node, old) if args.act != "add" else ""
    if add in old:
        raise ControlError("node-there", node=add)
    home = [one.name for one in haresources.parse(_text(before, "haresources"))[0] if one.node == drop]
    if home and not add:
        raise ControlError("node-drop-home", node=drop, group=home[0])
    ucast = tuple(" ".join(words) for words in getattr(args, "ucast", None) or ())
    targets = {link.target for link in ha_cf.parse(_text(before, "ha.cf"))[0].links if link.is_unicast}
    if add and targets and not ucast:
        raise ControlError("node-ucast", node=add)
    old_address: list[str] = getattr(args, "old_address", None) or [*unicast.read_hosts_file().get(drop, ())]
    gone = targets.intersection(old_address)
    if drop and targets and not gone:
        raise ControlError("node-old-address", node=drop)
    return NodeEdit(add, drop, ucast, tuple(sorted(gone)))


def _name(given: str) -> str:
    """The node that an SSH target means. Raises ControlError for what cannot be a node's name."""
    name = values.parse_node_name(parse_host(given).host)
    if isinstance(name, values.ParseFailure):
        raise ControlError("node-name", text=format_message(name.code, option="NODE", **dict(name.args)))
    return name


def _text(texts: FileContents, name: str) -> str:
    return (texts[name] or b"").decode("utf-8", "surrogateescape")


def _after(before: FileContents, wanted: NodeEdit, *, witness: bool) -> FileContents:
    yaml = node_edit.edit_yaml(_text(before, "hbcore.yaml"), wanted, witness=witness)
    made = {
        "ha.cf": node_edit.edit_ha_cf(_text(before, "ha.cf"), wanted),
        "haresources": node_edit.edit_haresources(_text(before, "haresources"), wanted),
        "hbcore.yaml": node_edit.set_majority(yaml, enabled=False),
    }
    changed = {name: text.encode("utf-8", "surrogateescape") for name, text in made.items() if text}
    return {**before, **changed}


def _steps(
    before: FileContents, after: FileContents, nodes: NodeEdit, back: NodeEdit
) -> Iterator[tuple[FileContents, NodeEdit]]:
    """Two nodes alone go by what the network tells them, and three by their votes. Between the two both nodes have to
    agree, so that no node ever goes by the one while another goes by the other. `back`: see _interrupted.
    """
    many, stay_many = len(_nodes(before)) > 2, len(_nodes(after)) > 2
    if stay_many and not many:
        yield _agreeing(before), back
    if many and not stay_many:
        yield _agreeing(after), nodes
        nodes = NodeEdit()
    yield after, nodes if nodes != NodeEdit() else back


def _agreeing(texts: FileContents) -> FileContents:
    yaml = node_edit.set_majority(_text(texts, "hbcore.yaml"), enabled=True)
    return {**texts, "hbcore.yaml": yaml.encode("utf-8", "surrogateescape")}


def _refuse(cluster: Rollout, wanted: NodeEdit) -> None:
    """Raise ControlError if the node to remove may be running, or if a remaining node is down.

    Under forced quorum, remaining nodes may be down if they have left cleanly, or are fenced or confirmed off.
    """
    if wanted.remove == cluster.local_node:
        raise ControlError("node-drop-me", node=wanted.remove)
    if wanted.remove in cluster.peers:
        raise ControlError("node-drop-runs", node=wanted.remove)
    if wanted.remove and wanted.remove not in cluster.confirmed_down:
        raise ControlError("node-drop-unproved", node=wanted.remove)
    down = [node for node in cluster.down_nodes if node != wanted.remove]
    if cluster.quorum_forced:
        if unconfirmed := [node for node in down if node not in cluster.confirmed_down]:
            raise ControlError("node-drop-unproved", node=unconfirmed[0])
    elif down:
        raise ControlError("node-down", node=", ".join(down))


def _carried_out(
    args: argparse.Namespace,
    folder: Path,
    versions: VersionStore,
    steps: list[tuple[FileContents, NodeEdit]],
    wanted: NodeEdit,
) -> bool:
    """Whether a new node is heard."""
    new = bool(wanted.add) and not args.only_here and not args.no_copy
    if new:
        _copy(args, folder, steps[-1][0])
    if wanted.remove and not args.only_here:
        _rest(folder)  # it may have left just now
    for number, (texts, nodes) in enumerate(steps):
        # The last step from three nodes to two must go through, or a pair that has just lost a node serves nothing.
        needs_quorum = number == 0 or bool(nodes.add)
        present = versions.read_files()
        try:
            step = changeset.prepare(
                folder,
                versions,
                present,
                texts,
                local_only=args.only_here,
                node_change=nodes,
                needs_quorum=needs_quorum,
            )
            if step.rollout is not None and nodes.add:
                _refuse(step.rollout, wanted)  # one may have gone down since the step before
            step.write(args.line, args.reason)
            step.reload(simultaneous=True)
            if step.rollout is not None:
                _settle(step.rollout, folder)
        except ControlError as error:
            if number == 0 or not nodes.add:
                raise
            _take_back(args, folder, versions, steps[0][0], wanted)
            raise ControlError("node-taken-back", why=error) from None
    return new and _copy(args, folder, steps[-1][0], start=True) and _heard(wanted.add)


def _take_back(
    args: argparse.Namespace, folder: Path, versions: VersionStore, agreeing: FileContents, wanted: NodeEdit
) -> None:
    """Two nodes that both had to agree for a third one go on as before."""
    _rest(folder)  # until a node that was lost counts as down
    yaml = node_edit.set_majority(_text(agreeing, "hbcore.yaml"), enabled=False)
    before = {**agreeing, "hbcore.yaml": yaml.encode("utf-8", "surrogateescape")}
    targets = tuple(words.split()[-1] for words in wanted.ucast)
    nodes = NodeEdit("", wanted.add, (), targets)
    step = changeset.prepare(folder, versions, versions.read_files(), before, node_change=nodes, needs_quorum=False)
    step.write(args.line, args.reason)
    step.reload(simultaneous=True)


def _copy(args: argparse.Namespace, folder: Path, texts: FileContents, *, start: bool = False) -> bool:
    """The new node gets its files, by SSH. `start`: it has them, and hbcored is started there; whether it was. Raises
    ControlError.
    """
    target = parse_host(args.new)
    own = {name: (folder / name).read_bytes() for name in CONFIG_FILES if name not in texts}
    files = [OfferedFile(name, data) for name, data in {**texts, **own}.items() if data is not None]
    with contextlib.redirect_stdout(sys.stderr if args.json else sys.stdout):
        taken = asyncio.run(config_copy.propagate(target, files, args, start=start))
    if taken.error:
        raise ControlError("node-not-copied", node=target.host, why=taken.error)
    return taken.started


def _settle(cluster: Rollout, folder: Path) -> None:
    """Returns when the nodes that stay hear each other again, and have the list for a deadtime. Raises ControlError."""
    end = time.monotonic() + SETTLED_S
    while missing := set(cluster.peers) - _hearing():
        if time.monotonic() > end:
            raise ControlError("node-not-settled", nodes=", ".join(sorted(missing)))
        time.sleep(STEP_S)
    _rest(folder)


def _rest(folder: Path) -> None:
    """For a deadtime, and some more."""
    config = load_config(folder, None).config
    time.sleep(0.5 + (config.timing.deadtime_ns / SECOND if config else 0))


def _heard(node: str) -> bool:
    end = time.monotonic() + HEARD_S
    while node not in _hearing():
        if time.monotonic() > end:
            return False
        time.sleep(STEP_S)
    return True


def _hearing() -> set[str]:
    """The nodes that this one hears, and that hear it."""
    try:
        return {node.name for node in local_daemon.get_status().nodes if node.heard == "two-way"}
    except ControlError:  # the daemon loads its files just now
        return set()


def _told(args: argparse.Namespace, nodes: list[str], wanted: NodeEdit, *, heard: bool) -> Iterator[str]:
    yield format_message("node-listed", nodes=", ".join(nodes))
    if args.only_here:
        yield format_message("node-only-here")
    elif wanted.add and not heard:
        yield format_message("node-start", node=wanted.add)
    if wanted.remove:
        yield format_message("node-dropped", node=wanted.remove)
