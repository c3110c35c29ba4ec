"""Inspect what the health checks and hooks in hbcore.yaml need on this host: programs, users, units and interfaces."""

from __future__ import annotations

import os
import pwd
import re
import shlex
from collections.abc import Iterator, Sequence
from pathlib import Path
from typing import NamedTuple

from hbcore.admin.check import keepalived_use
from hbcore.agents.lookup import AgentPaths, MissingAgent, find_agent
from hbcore.agents.search_path import SEARCH_PATH, check_executable, check_interpreter
from hbcore.config.syntax.lines import ProblemReport
from hbcore.file_text import decode_text, replace_invalid
from hbcore.host.net.procfs_net import list_interfaces
from hbcore.messages import format_message
from hbcore.model.config import CheckDef, CheckKind, ClusterConfig, Problem, Resource
from hbcore.redact import redact_secrets
from hbcore.trusted_paths import find_replaceable

MAX_SCRIPT_BYTES = 256 << 10  # how much of a script is searched
INTERPRETER = re.compile(r"(ba|da|k|z)?sh|perl|python[0-9.]*")


class ConfiguredCommand(NamedTuple):
    """The command of a check or hook. `subject` names it in messages, and `line` is 0 if unknown."""

    subject: str
    command: str
    user: str
    line: int
    is_check: bool = False


class KeepalivedReliance(NamedTuple):
    """A command that relies on keepalived, and the code of the message that says how."""

    code: str
    command: str


def find_problems(config: ClusterConfig, config_dir: Path, proc: Path) -> tuple[Problem, ...]:
    """Report missing, unsafe and unsuitable programs, and missing units and interfaces. This opens no socket."""
    findings = ProblemReport("hbcore.yaml")
    for command in _iter_commands(config):
        inspect_command(command, findings)
    for check in _list_checks(config):
        # These are only warnings, because the check can tell when its target appears.
        if check.kind is CheckKind.LINK and check.target not in list_interfaces(proc):
            findings.warning(check.location.line, "check-target-missing", name=check.name, target=check.target)
        elif check.kind is CheckKind.SYSTEMD and keepalived_use.is_keepalived(check.target):
            subject = format_message("subject-check", name=check.name)
            setting = f"systemd: {check.target}"
            findings.refuse(check.location.line, "program-needs-keepalived", subject=subject, command=setting)
        elif check.kind is CheckKind.SYSTEMD:
            unit = Resource(check.target, "systemd", check.target)
            if isinstance(find_agent(unit, AgentPaths(config_dir)), MissingAgent):
                findings.warning(check.location.line, "check-target-missing", name=check.name, target=check.target)
    return findings.finish()


def find_user_problems(config: ClusterConfig) -> tuple[Problem, ...]:
    """Check the commands that run as another user than root, which may need a directory service.

    An unknown user is only a warning, because that service may start after hbcored.
    """
    findings = ProblemReport("hbcore.yaml")
    for command in (command for command in _iter_commands(config) if command.user not in ("", "root")):
        try:
            user = pwd.getpwnam(command.user)
        except KeyError:
            findings.warning(command.line, "program-no-user", subject=command.subject, user=command.user)
        else:
            _check_owners(command, user, findings)
    return findings.finish()


def _check_owners(command: ConfiguredCommand, user: pwd.struct_passwd | None, findings: ProblemReport) -> None:
    argv = shlex.split(command.command)
    if path := find_writable_path(argv, user):
        findings.refuse(command.line, "program-writable", program=argv[0], user=command.user or "root", path=path)


def _list_checks(config: ClusterConfig) -> list[CheckDef]:
    """Return each check once, however many groups and resources use it."""
    return list(dict.fromkeys(check for group in config.groups for check in group.all_checks))


def _iter_commands(config: ClusterConfig) -> Iterator[ConfiguredCommand]:
    for check in _list_checks(config):
        if check.kind is CheckKind.RUN:
            subject = format_message("subject-check", name=check.name)
            yield ConfiguredCommand(subject, check.target, check.user, check.location.line, is_check=True)
    for group in config.groups:
        for hook in group.hooks:
            subject = format_message("subject-hook", event=hook.event, group=group.display_name)
            yield ConfiguredCommand(subject, hook.command, hook.user, 0)


def inspect_command(command: ConfiguredCommand, findings: ProblemReport) -> None:
    """Add to `findings` if the command's program is missing or unsafe, or if it relies on keepalived."""
    argv = shlex.split(command.command)
    if reliance := find_keepalived_reliance(argv, is_check=command.is_check):
        findings.refuse(command.line, reliance.code, subject=command.subject, command=reliance.command)
    codes = {path: check_executable(path) for path in _list_candidates(argv[0])}
    program = next((path for path, code in codes.items() if code is None), None)
    if program is None:
        path, code = next(((path, code) for path, code in codes.items() if code), (Path(argv[0]), "program-missing"))
        findings.error(command.line, code, subject=command.subject, path=path, kind=path.name)
        return
    code, interpreter = check_interpreter(program)
    if code:
        findings.error(command.line, code, path=program, interpreter=interpreter)
    for path in _list_program_files(program, argv):
        if not os.path.isfile(path):
            findings.error(command.line, "program-missing", subject=command.subject, path=path)
    if command.user in ("", "root"):
        _check_owners(command, None, findings)


def find_keepalived_reliance(argv: Sequence[str], *, is_check: bool) -> KeepalivedReliance | None:
    """Return how a command, or its script if this host has that, relies on keepalived; None if it does not."""
    program = _find_program(argv[0])
    scripts = map(_read_script, _list_program_files(program, argv)) if program else ()
    command = " ".join(argv)
    text = "\n".join((command, *scripts))
    if stop := keepalived_use.find_keepalived_stop(text):
        return KeepalivedReliance("program-stops-keepalived", redact_secrets(stop))
    if need := keepalived_use.find_keepalived_need(text):
        return KeepalivedReliance("program-needs-keepalived", redact_secrets(need))
    # A hook is different: its arguments include the name of the VRRP instance.
    if is_check and keepalived_use.is_given_keepalived(argv[1:]):
        return KeepalivedReliance("program-needs-keepalived", redact_secrets(command))
    return None


def find_writable_path(argv: Sequence[str], user: pwd.struct_passwd | None = None) -> Path | None:
    """Return a file or directory through which another user can replace the program or script of a command.

    The result is None if there is no such path, or if the program does not exist on this host.
    """
    program = _find_program(argv[0])
    if program is None:
        return None
    files = filter(os.path.isfile, _list_program_files(program, argv))
    return next(filter(None, (find_replaceable(file, user) for file in files)), None)


def _find_program(name: str) -> Path | None:
    return next((path for path in _list_candidates(name) if check_executable(path) is None), None)


def _list_candidates(name: str) -> list[Path]:
    return [Path("/", name)] if "/" in name else [Path(directory, name) for directory in SEARCH_PATH.split(":")]


def _list_program_files(program: Path, argv: Sequence[str]) -> list[Path]:
    """Return the program, followed by its script if it is an interpreter."""
    if INTERPRETER.fullmatch(program.name) and argv[1:] and argv[1].startswith("/"):
        return [program, Path(argv[1])]
    return [program]


def _read_script(path: Path) -> str:
    """Return the beginning of a text file, or "" if it is binary or unreadable."""
    try:
        if not path.is_file():  # opening a FIFO would block
            return ""
        with path.open("rb") as file:
            data = file.read(MAX_SCRIPT_BYTES)
    except OSError:
        return ""
    return "" if b"\0" in data else replace_invalid(decode_text(data))
