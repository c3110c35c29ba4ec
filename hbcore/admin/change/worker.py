"""`python -m hbcore.admin.change.worker METHOD`: what the control API asks of the configuration's files, in a process
of its own. Parameters come on standard input, the answer goes to standard output, both as JSON.

Owns the translation between the API and the files. Invariant: what is refused leaves every file as it was. Must not
know who asks.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import sys
from collections.abc import Sequence
from pathlib import Path
from typing import Any

import msgspec

from hbcore.admin import inventory
from hbcore.admin.change import changeset
from hbcore.admin.change.changeset import Draft
from hbcore.admin.change.rollout import Cluster
from hbcore.admin.change.staging import examine_offered
from hbcore.api.client.public import ConnectionTarget, ControlError, connect
from hbcore.api.methods import METHODS
from hbcore.api.sanitize import decode
from hbcore.api.schema import (
    ApplyParams,
    ApplyResult,
    ConfigVersionInfo,
    ConfigVersionParams,
    DraftParams,
    DraftResult,
    GroupConfigParams,
    InstallConfigParams,
    InstallConfigResult,
    InventoryParams,
    Message,
    NodeChange,
    NodeInventory,
    ValidateConfigParams,
)
from hbcore.cli.configure import group, lvs
from hbcore.config.edit import node_edit
from hbcore.daemon.api.config_worker import CatchUpResult
from hbcore.host.storage import config_versions
from hbcore.host.storage.config_versions import (
    SHARED_FILES,
    ConcurrentChangeError,
    VersionRef,
    VersionRelation,
    VersionStore,
)
from hbcore.messages.coded_text import coded, ref_of
from hbcore.tunnel.protocol import node_socket_path


def main() -> int:
    folder, runtime = Path(os.environ["HBCORE_CONFIG"]), Path(os.environ["HBCORE_RUNTIME"])
    method, said = sys.argv[1], sys.stdin.buffer.read()
    if method == "catch-up":
        result = asyncio.run(catch_up(folder, runtime, msgspec.json.decode(said, type=str)))
        if result.taken or result.definition:
            with contextlib.suppress(ControlError):  # the daemon then refuses to load, and logs what still runs
                changeset.stop_leftovers(folder)
        put(result)
        return 0
    params = decode(said, METHODS[method].params)
    if isinstance(params, ApplyParams):
        return apply(folder, params)
    try:
        put(_answer(VersionStore(folder), folder, params))
    except ControlError as error:
        put({"error": error.message})
    except OSError as error:
        put({"error": _unwritable(error)})
    return 0


def _unwritable(error: OSError) -> Message:
    text = coded("receive-failed", path=error.filename or "-", error=error.strerror or error)
    return Message(code="receive-failed", text=text)


def put(answer: Any) -> None:
    """One line, and nothing more. The daemon that asked may have ended meanwhile."""
    with contextlib.suppress(BrokenPipeError), open(1, "wb", buffering=0, closefd=False) as out:
        out.write(msgspec.json.encode(answer) + b"\n")


def _answer(kept: VersionStore, folder: Path, params: Any) -> Any:
    kept.complete_pending()
    match params:
        case GroupConfigParams(group=name):
            return group.written(folder, kept, name)
        case InventoryParams(own=own):
            return surveyed(folder, own=own)
        case DraftParams(words=words):
            return drafted(folder, kept, words)
        case ConfigVersionParams(id=id):
            found = next((one for one in kept.list_versions() if one.id == id), None)
            if found is None:
                raise ControlError("no-version", number=id, path=folder)
            return shown(found, files=True)
        case ValidateConfigParams(files=files, nodes=nodes):
            running = os.environ.get("HBCORE_RUNNING", "")
            return examine_offered(
                folder, {name: files.get(name) for name in SHARED_FILES} | listed_here(kept, nodes), running
            )
        case InstallConfigParams(version=version, onto=onto):
            return take(kept, version, onto)
        case _:
            return listed(kept)


def drafted(folder: Path, kept: VersionStore, words: Sequence[str]) -> DraftResult:
    """What a change would do, for a person to read before it is made."""
    command = _of(words).line(words)
    try:
        made = _draft(folder, kept, words)
    except ControlError as error:
        return DraftResult(command=command, refused=error.message)
    found = {node: there.found for node, there in made.found.items()}
    return DraftResult(
        command=command, files=made.differences(), found=found, stops=made.gone, later=made.later, down=made.down,
        base=config_versions.compute_shared_digest(made.before),
    )  # fmt: skip


def surveyed(folder: Path, *, own: bool) -> list[NodeInventory]:
    cluster = None if own else Cluster.around(folder)
    node = cluster.me if cluster else os.environ.get("HBCORE_NODE", "")
    return [inventory.here(node, folder), *(cluster.survey() if cluster else [])]


def apply(folder: Path, asked: ApplyParams) -> int:
    """Answers once all nodes have the files; then they are loaded, here last."""
    kept = VersionStore(folder)
    kept.complete_pending()
    try:
        made = _draft(folder, kept, asked.words)
        if config_versions.compute_shared_digest(made.before) != asked.base:
            raise ControlError("review-changed", name=SHARED_FILES[0])
        if made.refused:
            raise ControlError("review-refused")
        number = made.write(_of(asked.words).line(asked.words), asked.reason, asked.by)
    except ControlError as error:
        put(ApplyResult(refused=error.message))
        return 0
    here = made.found[made.cluster.me if made.cluster else ""]
    put(ApplyResult(version=number, definition=here.definition))
    try:
        made.load()
    except ControlError as error:
        print(f"<3>hbcored: {error}", file=sys.stderr)
        return 1
    return 0


def _draft(folder: Path, kept: VersionStore, words: Sequence[str]) -> Draft:
    """Raises ControlError."""
    change = _of(words)
    return changeset.make(folder, kept, *change.changed(change.parsed(words), folder, kept))


def _of(words: Sequence[str]) -> Any:
    """The command that has them: `lvs` stands before its words, and of `group` those behind it are enough."""
    return lvs if words[:1] == ["lvs"] else group


def listed(kept: VersionStore) -> list[ConfigVersionInfo]:
    """The newest first; what was edited by hand since is the first."""
    known = [shown(one) for one in kept.list_versions()]
    now = kept.list_refs()[0]
    return known if now.id else [ConfigVersionInfo(id="", digest=now.digest), *known]


def shown(one: config_versions.StoredVersion, *, files: bool = False) -> ConfigVersionInfo:
    """As the API has it."""
    texts = {name: one.files.get(name) for name in SHARED_FILES} if files else {}
    return ConfigVersionInfo(
        id=one.id, digest=config_versions.compute_shared_digest(one.files), at=one.at, by=one.by, what=one.command,
        reason=one.reason, files=texts, nodes=msgspec.convert(one.nodes, NodeChange | None),
    )  # fmt: skip


def listed_here(kept: VersionStore, nodes: NodeChange | None) -> dict[str, bytes | None]:
    """This node's ha.cf with another list of nodes; nothing where that stays."""
    if nodes is None:
        return {}
    change = node_edit.NodeEdit(nodes.add, nodes.drop, tuple(nodes.ucast), tuple(nodes.gone))
    text = (kept.read_files()["ha.cf"] or b"").decode("utf-8", "surrogateescape")
    return {"ha.cf": node_edit.edit_ha_cf(text, change).encode("utf-8", "surrogateescape")}


def take(kept: VersionStore, version: ConfigVersionInfo, onto: str) -> InstallConfigResult:
    """A version that was made on another node."""
    made = config_versions.StoredVersion(
        number=0, id=version.id, at=version.at, by=version.by, command=version.what, reason=version.reason,
        files=version.files, nodes=msgspec.to_builtins(version.nodes),
    )  # fmt: skip
    try:
        kept.apply_remote(made, onto, listed_here(kept, version.nodes))
    except ConcurrentChangeError:
        newest = kept.list_versions()[0]
        code = "take-changed" if newest.command else "take-by-hand"
        return InstallConfigResult(refused=Message(code=code, text=coded(code, by=newest.by, what=newest.command)))
    except OSError as error:
        return InstallConfigResult(refused=_unwritable(error))
    return InstallConfigResult()


async def catch_up(folder: Path, runtime: Path, node: str) -> CatchUpResult:
    """Take the files of `node` where they are newer than ours, and right here. The daemon loads them."""
    kept = VersionStore(folder)
    kept.complete_pending()
    try:
        async with connect(ConnectionTarget(socket=node_socket_path(runtime, node)), tool="hbcored") as client:
            if client.hello.role != "admin":
                return CatchUpResult()  # a weak key: the alarm that the files differ says what to do
            theirs = await client.list_config_versions()
            mine = kept.list_refs()
            relation = config_versions.compare_histories(mine, [VersionRef(one.id, one.digest) for one in theirs])
            if relation is VersionRelation.DIVERGED:
                return CatchUpResult(code="files-apart", args={"node": node})
            missed = theirs[: config_versions.count_missing(mine, [VersionRef(one.id, one.digest) for one in theirs])]
            lists = [one for one in missed if one.nodes is not None]  # each changes ha.cf, which no other one brings
            if (
                relation is VersionRelation.SAME
                and not lists
                and mine[0].id
                and kept.read_files() == kept.list_versions()[0].files
            ):
                return CatchUpResult(definition=examine_offered(folder, {}).definition)  # nor was ha.cf edited
            if relation is not VersionRelation.BEHIND and not lists:
                return CatchUpResult()
            wanted = [*reversed(lists), *([] if theirs[0] in lists else theirs[:1])]
            newer = [await client.get_config_version(one.id) for one in wanted]
    except ControlError:  # the daemon there loads its files just now; it is asked again when it is back
        return CatchUpResult()
    for one in newer:
        if refused := _refused(kept, folder, one):
            return CatchUpResult(
                code="files-not-caught", args={"node": node, "said": str(refused)}, said_ref=ref_of(refused)
            )
    return CatchUpResult(True, "files-caught", {"node": node, "what": newer[-1].what, "by": newer[-1].by})


def _refused(kept: VersionStore, folder: Path, version: ConfigVersionInfo) -> str:
    """Takes a version that another node has; why not, "" where it did."""
    found = examine_offered(folder, {**version.files, **listed_here(kept, version.nodes)}).found
    if wrong := [one for one in found if one.severity == "error"]:
        return wrong[0].coded
    said = take(kept, version, kept.list_refs()[0].digest).refused
    return said.coded if said is not None else ""


if __name__ == "__main__":
    sys.exit(main())
