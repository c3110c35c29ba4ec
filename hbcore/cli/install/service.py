"""`hbctl install-service`: install the systemd unit, log rotation, manual pages and shell completion.

With --pacemaker, the unit of the Pacemaker API backend replaces hbcored's unit and log rotation. --print shows the unit
and the logrotate file exactly as they would be installed. Nothing is enabled or started. The distribution packages are
built from the same templates.
"""

from __future__ import annotations

import argparse
import sys
from collections.abc import Mapping
from importlib import resources
from pathlib import Path

from hbcore import python_argv
from hbcore.cli import manpages
from hbcore.cli.install import files
from hbcore.cli.install.files import MARKER, UNIT_PATH, InstallFile
from hbcore.cli.output import print_json, print_lines
from hbcore.cli.parser import get_default_config_dir
from hbcore.messages import format_message

PACEMAKER_UNIT_PATH = "/etc/systemd/system/hbtui-pacemaker.service"
MAN_DIR = "/usr/local/share/man"
_PACKAGED_UNIT_DIR = "/usr/lib/systemd/system"
_COMPLETIONS = {
    "hbctl.bash": "share/bash-completion/completions/hbctl",
    "hbctl.zsh": "share/zsh/site-functions/_hbctl",
    "hbctl.fish": "share/fish/vendor_completions.d/hbctl.fish",
}
LOGROTATE_PATH = "/etc/logrotate.d/hbcored"


def run_install_service(args: argparse.Namespace) -> int:
    """Install, print or remove the service files and return the exit code."""
    # files from an earlier manual installation can still be removed
    if files.is_packaged() and not (args.remove or args.print):
        return _report_packaged(args)
    if args.pacemaker:
        entries = [InstallFile(PACEMAKER_UNIT_PATH, _render_file("hbtui-pacemaker.service"))]
    else:
        entries = [
            InstallFile(UNIT_PATH, _render_file("hbcored.service")),
            InstallFile(LOGROTATE_PATH, _render_file("hbcored.logrotate")),
        ]
    if args.print:
        if args.json:
            print_json({entry.path: entry.text for entry in entries})
        else:
            print_lines([line for entry in entries for line in (f"# {entry.path}", *entry.text.splitlines(), "")])
        return 0
    chinese_pages = manpages.render_pages("zh_CN")  # man searches this subdirectory in the zh_CN locale
    entries += [InstallFile(f"{MAN_DIR}/zh_CN/man{name[-1]}/{name}", text) for name, text in chinese_pages.items()]
    entries += [InstallFile(f"{MAN_DIR}/man{name[-1]}/{name}", text) for name, text in manpages.render_pages().items()]
    entries += [InstallFile(f"/usr/local/{path}", _render_file(name)) for name, path in _COMPLETIONS.items()]
    exit_code = files.install_or_remove(args, entries)
    if not args.remove and not args.json:
        print_lines(_format_next_steps(args))
    return exit_code


def _format_next_steps(args: argparse.Namespace) -> list[str]:
    if args.pacemaker:
        return [format_message("service-pacemaker-next")]
    has_config = Path(get_default_config_dir(), "ha.cf").exists()
    return [*([] if has_config else [format_message("service-needs-config")]), format_message("service-next")]


def _report_packaged(args: argparse.Namespace) -> int:
    if args.json:
        print_json({"installed": []})
    else:
        print_lines([format_message("service-packaged"), *_format_next_steps(args)])
    return 0


def render_package_files(bin_dir: str) -> dict[str, str]:
    """Return the contents of the service files for a distribution package, by absolute path.

    `bin_dir` is the directory of the package's Python interpreter.
    """
    python = f"{bin_dir}/python"
    substitutions = {
        "@MARK@": "from the package hbtui",
        "@HBCORED@": "/usr/sbin/hbcored",
        "@HBCTL@": "/usr/bin/hbctl",
        "@PACEMAKER@": " ".join([python, *python_argv("hbcore.pacemaker", "--listen")[1:]]),
    }
    paths = {
        "hbcored.service": files.PACKAGED_UNIT_PATH,
        "hbtui-pacemaker.service": f"{_PACKAGED_UNIT_DIR}/hbtui-pacemaker.service",
        "hbcored.logrotate": "/etc/logrotate.d/hbtui",  # does not collide with the file from install-service
        **{name: f"/usr/{path}" for name, path in _COMPLETIONS.items()},
    }
    pages = {f"/usr/share/man/man{name[-1]}/{name}": text for name, text in manpages.render_pages().items()}
    return {path: _fill_template(name, substitutions) for name, path in paths.items()} | pages


def _render_file(name: str) -> str:
    substitutions = {
        "@MARK@": f"{MARKER}-service",
        "@HBCORED@": _find_program("hbcored", python_argv("hbcore.cli.hbcored")),
        "@HBCTL@": _find_program("hbctl", python_argv("hbcore.cli.hbctl")),
        "@PACEMAKER@": " ".join(python_argv("hbcore.pacemaker", "--listen")),
    }
    return _fill_template(name, substitutions)


def _fill_template(name: str, substitutions: Mapping[str, str]) -> str:
    text = resources.files("hbcore.cli").joinpath("files", name).read_text("utf-8")
    for placeholder, value in substitutions.items():
        text = text.replace(placeholder, value)
    return text


def _find_program(name: str, fallback: list[str]) -> str:
    """Return the path of the program installed next to this interpreter, or else the `fallback` command line."""
    path = Path(sys.executable).with_name(name)
    return str(path) if path.exists() else " ".join(fallback)
