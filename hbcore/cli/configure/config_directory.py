"""Read, write and edit a copy of the configuration files on the client machine."""

from __future__ import annotations

import hashlib
import os
import shutil
import subprocess
import tempfile
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import get_args

from hbcore.api.errors import ControlError
from hbcore.api.requests.config import ApplyFiles, EditFiles, FileName, ShowConfig
from hbcore.cli.changes import run_change, run_query
from hbcore.cli.command import Invocation
from hbcore.cli.output import EXIT_OK, ask, print_json, print_lines, print_notice
from hbcore.messages import format_message
from hbcore.paths import is_present
from hbcore.trusted_paths import make_directories, open_private

MAX_FILE_BYTES = 256 * 1024  # the limit of ldirectord.cf; the node enforces the lower ones
NEW_YAML = b"schema: 1\n"


def read_directory(directory: Path) -> ApplyFiles:
    """Return the request that applies the files in a directory. Raises ControlError if it has none."""
    if not is_present(directory):
        raise ControlError("no-such-path", path=directory)
    names: tuple[FileName, ...] = get_args(FileName)
    files = {name: _read_file(directory / name) for name in names if os.path.lexists(directory / name)}
    if not files:
        raise ControlError("apply-no-files", path=directory, names=", ".join(names))
    secrets = sorted(path for path in directory.glob("secrets/[!.]*") if path.is_file())
    authkeys = directory / "authkeys"
    return ApplyFiles(
        directory=str(directory),
        files=files,
        secrets={f"secrets/{path.name}": _read_file(path) for path in secrets},
        authkeys_digest=hashlib.sha256(_read_file(authkeys)).digest() if os.access(authkeys, os.R_OK) else b"",
    )


def _read_file(path: Path) -> bytes:
    with path.open("rb") as file:
        data = file.read(MAX_FILE_BYTES + 1)
    if len(data) > MAX_FILE_BYTES:
        raise ControlError("receive-large", name=path, max=MAX_FILE_BYTES)
    return data


def list_differing(directory: Path, files: Mapping[str, bytes]) -> list[str]:
    """Return the names of the files that the directory lacks, or has with other contents."""
    names = [name for name in get_args(FileName) if name in files]  # a node cannot choose other paths
    return [name for name in names if not (directory / name).exists() or _read_file(directory / name) != files[name]]


def write_directory(directory: Path, files: Mapping[str, bytes]) -> None:
    """Write the files. Only the user can read them, because any may contain a password."""
    make_directories(directory)
    for name, data in files.items():
        with open(directory / name, "wb", opener=open_private) as file:
            file.write(data)


def edit_files(invocation: Invocation, names: Sequence[FileName]) -> int:
    """Open copies of the target's files in an editor and apply the result. Return the exit code.

    Unless the edits were applied, the copies are kept and their location is printed.
    """
    originals = _fetch_files(invocation, names)
    shown = {name: data or (NEW_YAML if name == "hbcore.yaml" else b"") for name, data in originals.items()}
    digests = {name: hashlib.sha256(data).digest() for name, data in originals.items()}
    copies = {str(name): data for name, data in shown.items()}
    directory = Path(tempfile.mkdtemp(prefix="hbctl-edit-"))
    write_directory(directory, copies)
    is_applied = False
    try:
        while edited := _edit_copies(directory, shown):
            try:
                exit_code = run_change(invocation, EditFiles(files=edited, originals=digests))
            except ControlError as error:
                _offer_correction(invocation, error)
                continue
            if exit_code == EXIT_OK:
                is_applied = not invocation.dry_run
                return exit_code
            is_applied = _fetch_files(invocation, list(edited)) == edited  # written, but without the expected effect
            if is_applied or not invocation.is_interactive or not _ask_edit_again():
                return exit_code
        if invocation.json:
            print_json({"changed": False})
        else:
            print_lines([format_message("show-nothing")])
        return EXIT_OK
    finally:
        if is_applied or not list_differing(directory, copies):
            shutil.rmtree(directory)
        else:
            print_notice(format_message("edit-kept", path=directory))


def _edit_copies(directory: Path, originals: Mapping[FileName, bytes]) -> dict[FileName, bytes]:
    """Run the editor, and return the files that then differ from `originals`."""
    _run_editor([directory / name for name in originals])
    contents = {name: _read_file(directory / name) for name in originals}
    return {name: data for name, data in contents.items() if data != originals[name]}


def _offer_correction(invocation: Invocation, error: ControlError) -> None:
    """Return if the user wants to edit the files again after `error`. Otherwise raise ControlError."""
    if error.code in ("action-no-changes", "review-changed") or not invocation.is_interactive:
        raise error
    print_notice(f"{invocation.tool}: {error}")
    if not _ask_edit_again():
        raise ControlError("action-no-changes") from None


def _fetch_files(invocation: Invocation, names: Sequence[FileName]) -> dict[FileName, bytes]:
    files = run_query(invocation, ShowConfig(masked=False)).files
    return {name: files.get(name, b"") for name in names}


def _ask_edit_again() -> bool:
    return ask(format_message("edit-again")).lower() in ("", "y", "yes")


def _run_editor(paths: Sequence[Path]) -> None:
    """Run the user's editor, which may be a command with arguments. Raises ControlError if it fails."""
    editor = os.environ.get("VISUAL") or os.environ.get("EDITOR") or ("editor" if shutil.which("editor") else "vi")
    status = subprocess.run(["sh", "-c", f'{editor} "$@"', editor, *paths], check=False).returncode
    if status:
        raise ControlError("edit-editor-failed", editor=editor, status=status)
