"""The helper process that serves the API's configuration requests for hbcored.

`hbcore.admin.fork_server` runs it, with the method as argument. It reads the parameters from stdin and writes the
reply to stdout, both as JSON. A node that refuses a request leaves all its files unchanged.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import sys
from pathlib import Path
from typing import Any

import msgspec

from hbcore.admin import inventory
from hbcore.admin.change import changeset, ha_cf_change, shared_secrets
from hbcore.admin.change.rollout import Rollout
from hbcore.admin.change.staging import validate_files
from hbcore.admin.dispatch import AdminContext
from hbcore.admin.groups.file_editor import read_group_definition
from hbcore.api.client.public import ConnectionTarget, ControlError, connect
from hbcore.api.methods import decode_params
from hbcore.api.schema import (
    ConfigVersionInfo,
    ConfigVersionParams,
    GroupConfigParams,
    HaCfChange,
    InstallConfigParams,
    InstallConfigResult,
    InventoryParams,
    Message,
    NodeChange,
    NodeInventory,
    ValidateConfigParams,
)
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
from hbcore.model.config import is_shared_secret
from hbcore.tunnel.protocol import node_socket_path


def main() -> int:
    config_dir, runtime_dir = Path(os.environ["HBCORE_CONFIG"]), Path(os.environ["HBCORE_RUNTIME"])
    method, request = sys.argv[1], sys.stdin.buffer.read()
    if method == "catch-up":
        result = asyncio.run(catch_up(config_dir, runtime_dir, msgspec.json.decode(request, type=str)))
        if result.copied or result.config_digest:
            with contextlib.suppress(ControlError):  # the daemon then refuses to load, and logs what still runs
                changeset.stop_leftovers(config_dir)
        write_reply(result)
        return 0
    params = decode_params(method, request)
    try:
        write_reply(_handle_request(VersionStore(config_dir), config_dir, params))
    except ControlError as error:
        write_reply({"error": error.message})
    except OSError as error:
        write_reply({"error": _describe_write_error(error)})
    return 0


def _describe_write_error(error: OSError) -> Message:
    text = coded("receive-failed", path=error.filename or "-", error=error.strerror or error)
    return Message(code="receive-failed", text=text)


def write_reply(reply: Any) -> None:
    """Write the reply to stdout as one line of JSON. A closed pipe is ignored, since the daemon may have exited."""
    with contextlib.suppress(BrokenPipeError), open(1, "wb", buffering=0, closefd=False) as out:
        out.write(msgspec.json.encode(reply) + b"\n")


def _handle_request(store: VersionStore, config_dir: Path, params: Any) -> Any:
    store.complete_pending()
    match params:
        case GroupConfigParams(group=name):
            return read_group_definition(AdminContext(config_dir=config_dir), name)
        case InventoryParams(local_only=local_only):
            return survey_nodes(config_dir, local_only=local_only)
        case ConfigVersionParams(id=""):
            current = store.read_files()
            return ConfigVersionInfo(id="", digest=config_versions.compute_shared_digest(current), files=current)
        case ConfigVersionParams(id=id):
            stored = next((candidate for candidate in store.list_versions() if candidate.id == id), None)
            if stored is None:
                raise ControlError("no-version", number=id, path=config_dir)
            return version_to_api(stored, with_files=True)
        case ValidateConfigParams(files=files):
            running_digest = os.environ.get("HBCORE_RUNNING", "")
            return validate_files(
                config_dir,
                {name: files.get(name) for name in (*SHARED_FILES, *filter(is_shared_secret, files))}
                | _edit_ha_cf(store, params),
                running_digest,
            )
        case InstallConfigParams(version=version, base=base_digest, ha_cf_base=ha_cf_base):
            return accept_version(store, version, base_digest, ha_cf_base)
        case _:
            return list_versions(store)


def survey_nodes(config_dir: Path, *, local_only: bool) -> list[NodeInventory]:
    rollout = None if local_only else Rollout.from_config_dir(config_dir)
    node = rollout.local_node if rollout else os.environ.get("HBCORE_NODE", "")
    return [inventory.survey_node(node, config_dir), *(rollout.survey_peers() if rollout else [])]


def list_versions(store: VersionStore) -> list[ConfigVersionInfo]:
    """Return the configuration versions, newest first.

    If the configuration was edited by hand since the last version, an extra entry with the ID "" comes first.
    """
    versions = [version_to_api(version) for version in store.list_versions()]
    current = store.list_refs()[0]
    return versions if current.id else [ConfigVersionInfo(id="", digest=current.digest), *versions]


def version_to_api(version: config_versions.StoredVersion, *, with_files: bool = False) -> ConfigVersionInfo:
    texts = {name: version.files.get(name) for name in SHARED_FILES} if with_files else {}
    return ConfigVersionInfo(
        id=version.id,
        digest=config_versions.compute_shared_digest(version.files),
        at=version.at,
        by=version.by,
        command=version.command,
        reason=version.reason,
        files=texts,
        nodes=msgspec.convert(version.nodes, NodeChange | None),
        ha_cf=None if version.ha_cf is None else msgspec.convert(version.ha_cf if with_files else {}, HaCfChange),
    )


def _edit_ha_cf(store: VersionStore, change: ConfigVersionInfo | ValidateConfigParams) -> dict[str, bytes | None]:
    return ha_cf_change.edit_local_file(store, os.environ.get("HBCORE_NODE", ""), change.nodes, change.ha_cf)


def accept_version(
    store: VersionStore, version: ConfigVersionInfo, base_digest: str, ha_cf_base: str = ""
) -> InstallConfigResult:
    """Write a configuration version received from another node, or return why it is refused.

    It is refused unless this node's replicated files (haresources, hbcore.yaml and ldirectord.cf) still have the digest
    `base_digest`, and its ha.cf the digest `ha_cf_base`, if that is given.
    """
    stored = config_versions.StoredVersion(
        number=0,
        id=version.id,
        at=version.at,
        by=version.by,
        command=version.command,
        reason=version.reason,
        files=version.files,
        nodes=msgspec.to_builtins(version.nodes),
        ha_cf=msgspec.to_builtins(version.ha_cf),
    )
    try:
        current, local_files = store.read_files(), _edit_ha_cf(store, version)
        if ha_cf_base not in ("", ha_cf_change.compute_digest(current["ha.cf"])):
            base_digest = ""  # matches nothing, so the version is refused unless this node has it already
        files = {**current, **version.files, **local_files}
        shared_secrets.install(store.config_dir, files, os.environ.get("HBCORE_NODE", ""))
        store.apply_remote(stored, base_digest, local_files)
    except ConcurrentChangeError:
        newest = store.list_versions()[0]
        code = "config-changed-by" if newest.command else "config-edited-manually"
        return InstallConfigResult(refusal=Message(code=code, text=coded(code, by=newest.by, command=newest.command)))
    except OSError as error:
        return InstallConfigResult(refusal=_describe_write_error(error))
    return InstallConfigResult()


async def catch_up(config_dir: Path, runtime_dir: Path, node: str) -> CatchUpResult:
    """Fetch the newer configuration versions of a peer, and write them if they are valid on this node.

    Loading them is left to the daemon.
    """
    store = VersionStore(config_dir)
    store.complete_pending()
    try:
        async with connect(ConnectionTarget(socket=node_socket_path(runtime_dir, node)), tool="hbcored") as client:
            if client.hello.role != "admin":
                return CatchUpResult()  # the key is weak; the configuration mismatch alarm explains what to do
            peer_versions = await client.list_config_versions()
            local_refs = store.list_refs()
            relation = config_versions.compare_histories(
                local_refs, [VersionRef(version.id, version.digest) for version in peer_versions]
            )
            if relation is VersionRelation.DIVERGED:
                return CatchUpResult(code="config-diverged", args={"node": node})
            missed = peer_versions[
                : config_versions.count_missing(
                    local_refs, [VersionRef(version.id, version.digest) for version in peer_versions]
                )
            ]
            # Versions do not contain ha.cf, so every missed change of it must be replayed.
            replays = [version for version in missed if version.nodes is not None or version.ha_cf is not None]
            if (
                relation is VersionRelation.SAME
                and not replays
                and local_refs[0].id
                and store.read_files() == store.list_versions()[0].files
            ):
                # ha.cf was not edited either
                result = validate_files(config_dir, {})
                local_digest = result.settings.digest if result.settings else ""
                return CatchUpResult(config_digest=result.config_digest, local_digest=local_digest)
            if relation is not VersionRelation.BEHIND and not replays:
                return CatchUpResult()
            to_fetch = [*reversed(replays), *([] if peer_versions[0] in replays else peer_versions[:1])]
            fetched = [await client.get_config_version(version.id) for version in to_fetch]
            newest = {**store.read_files(), **fetched[-1].files}
            if needed := shared_secrets.list_needed(newest, os.environ.get("HBCORE_NODE", "")):
                secrets = (await client.get_secrets(needed)).files  # the daemon asks other peers for the rest
                fetched[-1] = msgspec.structs.replace(fetched[-1], files={**fetched[-1].files, **secrets})
    except ControlError:  # the peer is reloading; the daemon retries when it is back
        return CatchUpResult()
    for version in fetched:
        if refusal := _validate_and_accept(store, config_dir, version):
            return CatchUpResult(
                code="config-sync-failed", args={"node": node, "error": str(refusal)}, error_ref=ref_of(refusal)
            )
    return CatchUpResult(True, "config-synced", {"node": node, "command": fetched[-1].command, "by": fetched[-1].by})


def _validate_and_accept(store: VersionStore, config_dir: Path, version: ConfigVersionInfo) -> str:
    """Validate and write a peer's version. Return the reason for refusing it, or "" on success."""
    try:
        findings = validate_files(config_dir, {**version.files, **_edit_ha_cf(store, version)}).findings
    except ControlError as error:
        return error.coded
    if errors := [finding for finding in findings if finding.severity == "error"]:
        return errors[0].coded
    refusal = accept_version(store, version, store.list_refs()[0].digest).refusal
    return refusal.coded if refusal is not None else ""


if __name__ == "__main__":
    sys.exit(main())
