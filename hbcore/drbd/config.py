"""Decide whether the configuration of a DRBD resource rules out the loss of acknowledged writes.

Two sources are examined. The configuration files, through `drbdadm dump`, determine the fence-peer handler, because
drbdadm reads them whenever the kernel calls it. All other options must hold both there and in the kernel, which keeps
its old values until `drbdadm adjust`. Both tools print the syntax of drbd.conf(5) and omit options that have their
default value. Their output contains `shared-secret`, so only selected values leave this module.
See docs/design/storage.md#gap-h8.
"""

from __future__ import annotations

import re
import shlex
from collections.abc import Iterator
from pathlib import Path

from msgspec import Struct, field
from msgspec.structs import replace

from hbcore.agents.search_path import check_executable, check_interpreter
from hbcore.drbd import tools
from hbcore.drbd.tools import DrbdError

FENCING_POLICY = "resource-and-stonith"
HANDLER_PROGRAM, HANDLER_ARGUMENTS = "hbctl", ("drbd", "fence-peer")
# The safe values of each option in the `net` section. The first one is DRBD's default.
SAFE_NET_OPTIONS = {
    "protocol": ("C",),
    "allow-two-primaries": ("no",),
    "on-congestion": ("block",),  # the other policies stop replicating while writes continue
    # Even `discard-zero-changes` is excluded: it trusts the bitmaps, and hides the fault that caused the split brain.
    "after-sb-0pri": ("disconnect",),
    "after-sb-1pri": ("disconnect",),
    "after-sb-2pri": ("disconnect",),
    "rr-conflict": ("disconnect", "call-pri-lost", "retry-connect"),  # the others overwrite a primary
}
DEFAULT_PING_INTERVAL_S = 10
MAX_DEPTH = 16
MAX_VALUE_CHARS = 200
_HOST_SECTIONS = ("on", "floating", "stacked-on-top-of")
_TOKEN = re.compile(r'#[^\n]*|"(?:[^"\\]|\\.)*"|[{};]|[^\s{};"#]+|"', re.DOTALL)
_SHELL_SYNTAX = re.compile(r"[;&|<>()$`*?#\\\n]")


class ConfigProblem(Struct, frozen=True):
    """A reason why a resource is not protected, as a message code and all of its arguments."""

    code: str
    arguments: dict[str, str]


class Setting(Struct, frozen=True):
    """An option that the resource needs. `value` is "" for the handler, whose path depends on the installation."""

    section: str
    option: str
    value: str


class ConfigReport(Struct, frozen=True):
    """The configuration of one DRBD resource on this host.

    Attributes:
        problems: Why the resource is not protected.
        readable: The configuration files define the resource and could be read. Otherwise only `problems` is set.
        missing: The settings that have to be added to the resource or changed.
        location: Where the resource is defined, as "FILE:LINE".
        hosts: The names in its `on` sections.
        devices: The block device of each local volume.
        ping_interval_s: The value of `ping-int`.
        wait_timeout_s: The value of `wfc-timeout`. 0 means that drbd.service waits indefinitely for the peer.
        promotes_at_boot: `become-primary-on` is set.
        promotes_on_open: DRBD 9's `auto-promote` is on, as it is by default, in the files or in the kernel.
    """

    problems: tuple[ConfigProblem, ...] = ()
    readable: bool = False
    missing: tuple[Setting, ...] = ()
    location: str = ""
    hosts: tuple[str, ...] = ()
    devices: tuple[str, ...] = ()
    ping_interval_s: int = DEFAULT_PING_INTERVAL_S
    wait_timeout_s: int = 0
    promotes_at_boot: bool = False
    promotes_on_open: bool = False

    @property
    def protected(self) -> bool:
        return self.readable and not self.problems


class _Section(Struct):
    """A block in braces. `words` precede the brace, and each statement is a list of words."""

    words: list[str]
    statements: list[list[str]] = field(default_factory=list)
    children: list[_Section] = field(default_factory=list)

    def select(self, *kinds: str) -> list[_Section]:
        return [child for child in self.children if child.words[0] in kinds]

    def walk(self) -> Iterator[_Section]:
        yield self
        for child in self.children:
            yield from child.walk()

    def get(self, option: str) -> list[str]:
        """Return the values of an option in this section itself. An option without a value means "yes"."""
        return [" ".join(words[1:]) or "yes" for words in self.statements if words[0] == option]

    def collect(self, option: str) -> list[str]:
        """Return the values of an option in this section and in all those that it contains."""
        return [value for section in self.walk() for value in section.get(option)]


async def examine_resource(name: str) -> ConfigReport:
    """Examine a resource on this host. A failure to read its configuration is reported as a problem."""
    try:
        # Only in a dry run does drbdadm merge the `common` section into the resource and skip its address check.
        dump = await tools.query("drbdadm", "--dry-run", "dump", resource=name)
    except DrbdError as error:
        return ConfigReport((_convert_error(name, error),))
    try:
        running = await tools.query("drbdsetup", "show", resource=name) if tools.is_module_loaded() else ""
    except DrbdError as error:
        report = examine_output(name, dump, "")
        is_down = "No such" in error.arguments.get("output", "")  # "device" in DRBD 8.4, "resource" in DRBD 9
        return report if is_down else replace(report, problems=(*report.problems, _convert_error(name, error)))
    return examine_output(name, dump, running)


def examine_output(name: str, dump: str, running: str) -> ConfigReport:
    """Examine the output of `drbdadm --dry-run dump` and of `drbdsetup show`, which is "" if the resource is down."""
    resource = _parse_resources(dump).get(name)
    if resource is None:
        return ConfigReport((_make_problem("drbd-config-unparsable", name, command="drbdadm dump"),))
    fencing_section = "net" if resource.collect("node-id") else "disk"  # it moved in DRBD 9
    unsafe = dict(_find_unsafe_options(resource)) | ({} if resource.collect("fencing") else {"fencing": "dont-care"})
    missing = [Setting(fencing_section if key == "fencing" else "net", key, _get_safe_value(key)) for key in unsafe]
    problems = [
        _make_problem("drbd-config-option", name, option=option, value=value, required=_get_safe_value(option))
        for option, value in unsafe.items()
    ]
    if handler_problem := _check_handler(name, resource):
        problems.append(handler_problem)
        missing.append(Setting("handlers", "fence-peer", ""))
    if (count := len(resource.select(*_HOST_SECTIONS))) != 2:
        problems.append(_make_problem("drbd-config-host-count", name, count=str(count)))
    if (kernel := _parse_resources(running).get(name)) is not None:
        problems += (
            _make_problem("drbd-config-not-adjusted", name, option=option, value=value)
            for option, value in _find_unsafe_options(kernel)
            if option not in unsafe
        )
    elif running.strip():
        problems.append(_make_problem("drbd-config-unparsable", name, command="drbdsetup show"))
    location = re.search(r"^# defined at (.+)$", dump, re.MULTILINE)
    local_host = re.search(r"^# resource \S+ on (\S+):", dump, re.MULTILINE)
    return ConfigReport(
        tuple(problems),
        readable=True,
        missing=tuple(missing),
        location=location[1] if location else "/etc/drbd.conf",
        hosts=tuple(host for section in resource.select("on") for host in section.words[1:]),
        devices=_list_devices(resource, local_host[1] if local_host else ""),
        ping_interval_s=_get_number(resource, "ping-int", DEFAULT_PING_INTERVAL_S),
        wait_timeout_s=_get_number(resource, "wfc-timeout", 0),
        promotes_at_boot=bool(resource.collect("become-primary-on")),
        promotes_on_open=any(map(_has_auto_promote, filter(None, (resource, kernel)))),
    )


def list_resources(dump: str) -> dict[str, tuple[str, ...]]:
    """Return the devices of each resource in the output of `drbdadm dump all` that is defined for this host."""
    hosts = dict(re.findall(r"^# resource (\S+) on (\S+): not ignored", dump, re.MULTILINE))
    resources = _parse_resources(dump)
    return {name: _list_devices(resources[name], host) for name, host in hosts.items() if name in resources}


def format_settings(settings: tuple[Setting, ...], hbctl: str) -> list[str]:
    """Return the settings in the syntax of drbd.conf, one line for each section. `hbctl` is that program's path."""
    handler = f'"{shlex.join((hbctl, *HANDLER_ARGUMENTS))}"'
    sections: dict[str, list[str]] = {}
    for setting in settings:
        sections.setdefault(setting.section, []).append(f"{setting.option} {setting.value or handler};")
    return [f"{section} {{ {' '.join(statements)} }}" for section, statements in sections.items()]


def _parse_resources(text: str) -> dict[str, _Section]:
    """Return the section of each resource by name, or nothing if the text is malformed."""
    stack = [_Section([""])]
    words = list[str]()
    for token in _TOKEN.findall(text):
        if token == "{" and words and len(stack) < MAX_DEPTH:
            stack[-1].children.append(section := _Section(words))
            stack.append(section)
            words = []
        elif token == ";" and words:
            stack[-1].statements.append(words)
            words = []
        elif token == "}" and not words and len(stack) > 1:
            stack.pop()
        elif token in ("{", "}", ";", '"'):
            return {}
        elif not token.startswith("#"):
            words.append(re.sub(r"\\(.)", r"\1", token[1:-1]) if token.startswith('"') else token)
    return {} if words or len(stack) > 1 else {section.words[-1]: section for section in stack[0].select("resource")}


def _get_safe_value(option: str) -> str:
    return FENCING_POLICY if option == "fencing" else SAFE_NET_OPTIONS[option][0]


def _find_unsafe_options(resource: _Section) -> Iterator[tuple[str, str]]:
    """Yield each option that has an unsafe value for any host, volume or connection, with that value."""
    for option, safe_values in {**SAFE_NET_OPTIONS, "fencing": (FENCING_POLICY,)}.items():
        values = resource.collect(option)
        if option == "fencing" and not _has_fencing_throughout(resource):
            values.append("dont-care")
        if unsafe := [value for value in values if value not in safe_values]:
            yield option, unsafe[0]


def _has_auto_promote(resource: _Section) -> bool:
    """True if the resource is one of DRBD 9, which alone has node IDs, and does not turn `auto-promote` off."""
    return bool(resource.collect("node-id")) and set(resource.collect("auto-promote")) != {"no"}


def _has_fencing_throughout(resource: _Section) -> bool:
    """True if a policy is set for the resource, for each connection (DRBD 9) or for each attached disk (DRBD 8.4)."""
    if any(section.get("fencing") for section in resource.select("net", "disk")):
        return True
    scopes = resource.select("connection") or [section for section in resource.walk() if section.get("disk")]
    return all(scope.collect("fencing") for scope in scopes)


def _check_handler(name: str, resource: _Section) -> ConfigProblem | None:
    """Check the fence-peer handler. DRBD passes it to a shell and acts on the exit status, so nothing may be added."""
    commands = resource.collect("fence-peer")
    if not commands:
        return _make_problem("drbd-config-no-handler", name)
    for command in commands:
        try:
            program, *arguments = shlex.split(command)
        except ValueError:
            program, arguments = "", []
        path = Path(program)
        is_ours = path.is_absolute() and path.name == HANDLER_PROGRAM and tuple(arguments) == HANDLER_ARGUMENTS
        if not is_ours or _SHELL_SYNTAX.search(command):
            return _make_problem("drbd-config-other-handler", name)  # its text may include a password
        if check_executable(path) is not None or check_interpreter(path)[0]:
            return _make_problem("drbd-config-handler-unusable", name, path=program)
    return None


def _list_devices(resource: _Section, host: str) -> tuple[str, ...]:
    """Return the local block devices. DRBD 9 prints them outside the `on` sections if all hosts have the same."""
    hosts = resource.select(*_HOST_SECTIONS)
    local = [section for section in hosts if host in section.words[1:]] or hosts[:1]
    values = [value for section in local for value in section.collect("device")] or [
        value for section in (resource, *resource.select("volume")) for value in section.get("device")
    ]
    return tuple(value.split()[0] if value.startswith("/") else f"/dev/drbd{value.split()[-1]}" for value in values)


def _get_number(resource: _Section, option: str, default: int) -> int:
    return next((int(value) for value in resource.collect(option) if re.fullmatch("[0-9]{1,9}", value)), default)


def _make_problem(code: str, name: str, **arguments: str) -> ConfigProblem:
    return ConfigProblem(code, {"name": name} | {key: value[:MAX_VALUE_CHARS] for key, value in arguments.items()})


def _convert_error(name: str, error: DrbdError) -> ConfigProblem:
    output = error.arguments.get("output", "")
    if "not defined in your config" in output or "no resources defined" in output:
        return _make_problem("drbd-config-undefined", name)
    return _make_problem(error.code, name, **error.arguments)
