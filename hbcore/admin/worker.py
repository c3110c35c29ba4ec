"""The helper process that replicates hbcored's configuration: it lists, validates and stores versions.

`hbcore.admin.fork_server` runs it, with the method as argument. It reads the parameters from stdin and writes the
reply to stdout, both as JSON. A node that refuses a request leaves all its files unchanged.
"""

from __future__ import annotations

import contextlib
import os
import sys
from pathlib import Path
from typing import Any

import msgspec

from hbcore.admin.change import commit_checks, ha_cf_change, version_sync
from hbcore.admin.change.staging import problem_to_api, validate_files
from hbcore.admin.check import unicast
from hbcore.api.errors import ControlError, describe_write_error, make_message
from hbcore.api.methods import decode_params
from hbcore.api.schema.replication import (
    ConfigVersionInfo,
    ConfigVersionParams,
    ConfigVersionsParams,
    InstallConfigParams,
    ValidateConfigParams,
    ValidateConfigResult,
)
from hbcore.daemon.api.config_worker import SyncRequest
from hbcore.host.storage import config_versions
from hbcore.host.storage.atomic_file import StateFileError
from hbcore.host.storage.config_versions import (
    SHARED_FILES,
    VersionStore,
)
from hbcore.model.config import is_shared_secret


def main() -> int:
    config_dir = Path(os.environ["HBCORE_CONFIG"])
    runtime_dir = Path(os.environ["HBCORE_RUNTIME"])
    method = sys.argv[1]
    request = sys.stdin.buffer.read()
    if method == "catch-up":
        _write_reply(version_sync.synchronize(config_dir, runtime_dir, msgspec.json.decode(request, type=SyncRequest)))
        return 0
    params = decode_params(method, request)
    try:
        _write_reply(_handle_request(VersionStore(config_dir), config_dir, params))
    except ControlError as error:
        _write_reply({"error": error.message})
    except OSError as error:
        _write_reply({"error": describe_write_error(error)})
    except StateFileError as error:
        _write_reply({"error": make_message(error.code, **error.details)})
    return 0


def _write_reply(reply: Any) -> None:
    """Write the reply to stdout as one line of JSON. A closed pipe is ignored, since the daemon may have exited."""
    with contextlib.suppress(BrokenPipeError), open(1, "wb", buffering=0, closefd=False) as out:
        out.write(msgspec.json.encode(reply) + b"\n")


def _handle_request(store: VersionStore, config_dir: Path, params: Any) -> Any:
    store.complete_pending()
    match params:
        case ConfigVersionParams(id=""):
            current = store.read_files()
            return ConfigVersionInfo(id="", digest=config_versions.compute_shared_digest(current), files=current)
        case ConfigVersionParams(id=id, for_witness=for_witness):
            stored = next((candidate for candidate in _list_versions(store) if candidate.id == id), None)
            if stored is None:
                raise ControlError("no-version", number=id, path=config_dir)
            if for_witness:
                return version_sync.export_to_witness(stored)
            return version_sync.version_to_api(stored, with_files=True)
        case ValidateConfigParams():
            return _validate(store, params)
        case InstallConfigParams(version=version, ha_cf_base=ha_cf_base):
            return version_sync.accept_version(store, version, ha_cf_base)
        case ConfigVersionsParams(for_witness=True):
            return list(map(version_sync.export_outline, _list_versions(store)))
        case _:
            return list(map(version_sync.version_to_api, _list_versions(store)))


def _list_versions(store: VersionStore) -> list[config_versions.StoredVersion]:
    return store.list_versions() or [store.read_committed()]


def _validate(store: VersionStore, change: ValidateConfigParams) -> ValidateConfigResult:
    """Validate another node's change. It must not commit an edit of the members or their roles here."""
    files = {name: change.files.get(name) for name in (*SHARED_FILES, *filter(is_shared_secret, change.files))}
    files |= _edit_ha_cf(store, change)
    result = validate_files(store.config_dir, files, os.environ.get("HBCORE_RUNNING", ""))
    problem = commit_checks.check_members(store, store.read_files() | files, change.nodes)
    if problem is None and change.nodes is not None:
        problem = unicast.check_removed_addresses(os.environ.get("HBCORE_NODE", ""), change.nodes.removed_addresses)
    if problem is None:
        return result
    return msgspec.structs.replace(result, findings=[problem_to_api(problem), *result.findings])


def _edit_ha_cf(store: VersionStore, change: ValidateConfigParams) -> dict[str, bytes | None]:
    return ha_cf_change.edit_local_file(store, os.environ.get("HBCORE_NODE", ""), change.nodes, change.ha_cf)


if __name__ == "__main__":
    sys.exit(main())
