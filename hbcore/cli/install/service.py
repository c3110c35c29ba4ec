"""`hbctl install-service`: hbcored as a service of systemd, its log's rotation, its manual, and what shells complete;
or what stands in front of Pacemaker.

Owns which files that takes, and where they go: on a machine, and in a package. Invariant: what --print shows is what
would be installed. Must not know systemd: nothing is started or enabled here.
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
from hbcore.cli.install.files import MARK, UNIT, Piece
from hbcore.cli.operate.status import put_json, put_lines
from hbcore.cli.parser import default_config
from hbcore.messages import format_message

PACEMAKER = "/etc/systemd/system/hbtui-pacemaker.service"
MANUAL = "/usr/local/share/man"
_UNITS = "/usr/lib/systemd/system"
_COMPLETIONS = {
    "hbctl.bash": "share/bash-completion/completions/hbctl",
    "hbctl.zsh": "share/zsh/site-functions/_hbctl",
    "hbctl.fish": "share/fish/vendor_completions.d/hbctl.fish",
}
ROTATION = "/etc/logrotate.d/hbcored"


def service(args: argparse.Namespace) -> int:
    if files.packaged() and not (args.remove or args.print):  # what an earlier installation made can still go
        return _there(args)
    if args.pacemaker:
        pieces = [Piece(PACEMAKER, _file("hbtui-pacemaker.service"))]
    else:
        pieces = [Piece(UNIT, _file("hbcored.service")), Piece(ROTATION, _file("hbcored.logrotate"))]
    if args.print:
        if args.json:
            put_json({piece.path: piece.text for piece in pieces})
        else:
            put_lines([line for piece in pieces for line in (f"# {piece.path}", *piece.text.splitlines(), "")])
        return 0
    chinese = manpages.pages("zh_CN")  # man looks there where the locale is zh_CN
    pieces += [Piece(f"{MANUAL}/zh_CN/man{name[-1]}/{name}", text) for name, text in chinese.items()]
    pieces += [Piece(f"{MANUAL}/man{name[-1]}/{name}", text) for name, text in manpages.pages().items()]
    pieces += [Piece(f"/usr/local/{place}", _file(name)) for name, place in _COMPLETIONS.items()]
    done = files.carry_out(args, pieces)
    if not args.remove and not args.json:
        put_lines(_next(args))
    return done


def _next(args: argparse.Namespace) -> list[str]:
    if args.pacemaker:
        return [format_message("service-pacemaker-next")]
    there = Path(default_config(), "ha.cf").exists()
    return [*([] if there else [format_message("service-files-first")]), format_message("service-next")]


def _there(args: argparse.Namespace) -> int:
    if args.json:
        put_json({"installed": []})
    else:
        put_lines([format_message("service-packaged"), *_next(args)])
    return 0


def packaged(programs: str) -> dict[str, str]:
    """All of it by its place in a package, whose programs are in the folder `programs`."""
    python = f"{programs}/python"
    known = {
        "@MARK@": "from the package hbtui",
        "@HBCORED@": "/usr/sbin/hbcored",
        "@HBCTL@": "/usr/bin/hbctl",
        "@PACEMAKER@": " ".join([python, *python_argv("hbcore.pacemaker", "--listen")[1:]]),
    }
    places = {
        "hbcored.service": files.PACKAGED_UNIT,
        "hbtui-pacemaker.service": f"{_UNITS}/hbtui-pacemaker.service",
        "hbcored.logrotate": "/etc/logrotate.d/hbtui",  # beside one that install-service made before
        **{name: f"/usr/{place}" for name, place in _COMPLETIONS.items()},
    }
    pages = {f"/usr/share/man/man{name[-1]}/{name}": text for name, text in manpages.pages().items()}
    return {place: _filled(name, known) for name, place in places.items()} | pages


def _file(name: str) -> str:
    known = {
        "@MARK@": f"{MARK}-service",
        "@HBCORED@": _program("hbcored", python_argv("hbcore.cli.hbcored")),
        "@HBCTL@": _program("hbctl", python_argv("hbcore.cli.hbctl")),
        "@PACEMAKER@": " ".join(python_argv("hbcore.pacemaker", "--listen")),
    }
    return _filled(name, known)


def _filled(name: str, known: Mapping[str, str]) -> str:
    text = resources.files("hbcore.cli").joinpath("files", name).read_text("utf-8")
    for word, value in known.items():
        text = text.replace(word, value)
    return text


def _program(name: str, fallback: list[str]) -> str:
    """Return the path of the program installed next to this interpreter, or else the `fallback` command line."""
    beside = Path(sys.executable).with_name(name)
    return str(beside) if beside.exists() else " ".join(fallback)
