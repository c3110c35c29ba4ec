"""`hbctl config check` and `hbctl config`: inspect, change and restore the configuration."""

from __future__ import annotations

import sys
from pathlib import Path
from typing import get_args

import click
from msgspec.structs import replace

from hbcore.api.errors import ControlError
from hbcore.api.requests.config import (
    ApplyFiles,
    CheckConfig,
    DefaultsKind,
    DiffConfig,
    DiscardEdits,
    FileName,
    ListVersions,
    RollBack,
    SetSetting,
    ShowConfig,
)
from hbcore.api.schema.replication import ConfigFinding
from hbcore.cli import render
from hbcore.cli.changes import run_change, run_query
from hbcore.cli.command import (
    Invocation,
    argument,
    command,
    config_option,
    confirmation_options,
    edit_options,
    local_command,
    option,
)
from hbcore.cli.configure import config_directory
from hbcore.cli.output import EXIT_FAILURE, EXIT_OK, print_json, print_lines, print_notice
from hbcore.file_text import decode_text, replace_invalid
from hbcore.messages import format_message
from hbcore.messages.time_format import format_datetime
from hbcore.paths import is_present

_VERSION = click.IntRange(1, 2**31)


@command
@argument("path", required=False, default="", type=click.Path(readable=False), help="help-path")
@option("--node", metavar="NODE", default="", help="help-check-node")
def check(invocation: Invocation, path: str, node: str) -> int:
    result = run_query(invocation, CheckConfig(path=path, node=node))
    is_valid = all(finding.severity != "error" for finding in result.findings)
    if invocation.json:
        for finding in result.findings:
            print_json(_finding_to_json(finding))
    else:
        shown = [finding for finding in result.findings if is_valid or finding.severity != "note"]
        print_lines(f"{item.location}: {format_message(f'severity-{item.severity}')}: {item.text}" for item in shown)
        print_lines([format_message("check-valid", path=result.path)] if is_valid else [])
    return EXIT_OK if is_valid else EXIT_FAILURE


def _finding_to_json(finding: ConfigFinding) -> dict[str, object]:
    file, _, line = finding.location.rpartition(":")
    location = {"file": file, "line": int(line)} if file and line.isdecimal() else {"file": finding.location, "line": 0}
    return {**location, "severity": finding.severity, "code": finding.code, "text": str(finding.text)}


@command
@argument("version", required=False, type=_VERSION, help="help-config-show-version")
@config_option
def show(invocation: Invocation, version: int | None) -> int:
    result = run_query(invocation, ShowConfig(version=version))
    texts = {name: replace_invalid(decode_text(data)) for name, data in result.files.items()}
    if invocation.json:
        print_json({"version": result.version, "files": texts})
    else:
        lines = [line for name, text in texts.items() for line in (f"==> {name} <==", *text.splitlines(), "")]
        print_lines(line.expandtabs() for line in lines[:-1])
    return EXIT_OK


@command
@argument("version", required=False, type=_VERSION, help="help-config-diff-version")
@config_option
def diff(invocation: Invocation, version: int | None) -> int:
    result = run_query(invocation, DiffConfig(version=version))
    if invocation.json:
        print_json(result)
    else:
        print_lines([line for lines in result.files.values() for line in lines] or [format_message("show-nothing")])
    return EXIT_OK


@command
@config_option
def history(invocation: Invocation) -> int:
    result = run_query(invocation, ListVersions())
    for number, path in result.unreadable.items():
        print_notice(format_message("version-unreadable", number=number, path=path))
    if invocation.json:
        print_json(result.versions)
        return EXIT_OK
    if result.versions:
        external = format_message("version-external")
        rows = [
            (
                str(version.number),
                format_datetime(version.at),
                version.by or "-",
                format_message("version-intermediate", command=version.command or external)
                if version.intermediate
                else version.command or external,
                version.reason,
            )
            for version in result.versions
        ]
        header = format_message("version-columns").split()
        print_lines(render.format_table([header, *rows], render.Colorizer(sys.stdout), ""))
    if not result.is_current:
        print_lines(
            [format_message("version-edited-manually" if result.versions else "version-none", path=result.path)]
        )
    return EXIT_OK


@command
@argument("version", type=_VERSION, help="help-config-rollback-version")
@edit_options
def rollback(invocation: Invocation, version: int) -> int:
    return run_change(invocation, RollBack(version=version))


@command
@argument("key", help="help-config-set-key")
@argument("values", metavar="[VALUE]...", nargs=-1, help="help-config-set-value")
@option("--unset", is_flag=True, help="help-config-set-unset")
@option("--defaults", type=click.Choice(get_args(DefaultsKind)), pacemaker_only=True, help="help-config-set-defaults")
@option("--node", metavar="NODE", pacemaker_only=True, help="help-config-set-node")
@edit_options
def set_setting(
    invocation: Invocation,
    *,
    key: str,
    values: tuple[str, ...],
    unset: bool,
    defaults: DefaultsKind | None,
    node: str | None,
) -> int:
    if node == "":  # an unset shell variable must not turn a node attribute into a cluster property
        raise click.BadParameter(format_message("usage-bad-value", value=repr(node)), param_hint="--node")
    if "=" in key and not values:  # as in `pcs property set`
        key, _, value = key.partition("=")
        values = (value,)
    words = [word for value in values for word in value.replace(",", " " if key == "ping" else ",").split()]
    return run_change(invocation, SetSetting(key=key, values=words, unset=unset, defaults=defaults, node=node or ""))


@command
@argument("directory", metavar="[DIR]", required=False, type=click.Path(path_type=Path), help="help-config-apply-dir")
@option("--force", is_flag=True, help="help-config-apply-force")
@edit_options
def apply(invocation: Invocation, directory: Path | None, force: bool) -> int:
    request = ApplyFiles(directory="", files={}) if directory is None else config_directory.read_directory(directory)
    return run_change(invocation, replace(request, force=force))


@command
@confirmation_options
@config_option
def discard(invocation: Invocation) -> int:
    return run_change(invocation, DiscardEdits())


@command
@argument("directory", metavar="DIR", type=click.Path(path_type=Path), help="help-config-save-dir")
@option("--force", is_flag=True, help="help-config-save-force")
@config_option
def save(invocation: Invocation, directory: Path, force: bool) -> int:
    files = run_query(invocation, ShowConfig(masked=False)).files
    differing = config_directory.list_differing(directory, files)
    if not force and (existing := [name for name in differing if is_present(directory / name)]):
        raise ControlError("export-exists", path=directory / existing[0])
    config_directory.write_directory(directory, {name: files[name] for name in differing})
    if invocation.json:
        print_json({"changed": bool(differing), "directory": str(directory), "files": list(files)})
    else:
        print_lines([format_message("export-done", names=", ".join(files), path=directory)])
    return EXIT_OK


@command
@argument("files", metavar="[FILE]...", nargs=-1, type=click.Choice(get_args(FileName)), help="help-config-edit-file")
@edit_options
def edit(invocation: Invocation, files: tuple[FileName, ...]) -> int:
    return config_directory.edit_files(invocation, files or ("hbcore.yaml",))


@local_command
def schema(invocation: Invocation) -> int:
    from hbcore.config.yaml_schema import format_schema

    sys.stdout.write(format_schema())
    return EXIT_OK
