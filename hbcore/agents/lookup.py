"""What runs a resource on this machine: a script of `resource.d` or `/etc/init.d`, an OCF agent, a systemd unit.

Owns the search, for a plain word as heartbeat does it (`resource.d/KIND` under the configuration directory, then
`/etc/init.d/KIND`; a regular, executable file), then the OCF agent that heartbeat's own script of that name stood for;
and what to offer where there is nothing: the service under its other usual names, else the nearest word, and a unit.
Invariant: only looks, never runs; every listing is bounded; a kind with a slash finds nothing.
Must not know configuration files, nor sentences.
"""

from __future__ import annotations

import difflib
from collections.abc import Callable, Sequence
from pathlib import Path

from msgspec import Struct

from hbcore.agents import ocf
from hbcore.agents.exit_status import AgentClass
from hbcore.agents.search_path import check_executable, check_interpreter, iter_executables
from hbcore.model.config import Resource

INIT_DIR = Path("/etc/init.d")
LDIRECTORD, IPVSADM = "ldirectord", "ipvsadm"
LVS_SYNC_DAEMON_SWAP, NO_DIRECTOR_FILE = (
    "LVSSyncDaemonSwap",
    Path("/dev/null"),
)  # heartbeat's script for what our load balancer does by itself
IPVSADM_RULE_FILES = (
    "/etc/sysconfig/ipvsadm",
    "/etc/ipvsadm.rules",
)  # where the packages of Red Hat and Debian keep its table
UNIT_DIRS = tuple(  # systemd.unit(5), "Unit File Load Path"
    Path(path)
    for path in ("/etc/systemd/system", "/run/systemd/system", "/lib/systemd/system", "/usr/lib/systemd/system",
                 "/usr/local/lib/systemd/system", "/run/systemd/generator.late")
)  # fmt: skip
# One service, many names: Red Hat's, Debian's, upstream's.
SERVICE_ALIASES: tuple[tuple[str, ...], ...] = (
    ("httpd", "apache2", "apache"),
    ("mysql", "mysqld", "mariadb"),
    ("named", "bind9", "bind"),
    ("nfs", "nfs-kernel-server", "nfs-server", "nfsserver", "nfsd"),
    ("smb", "smbd", "samba"),
    ("nmb", "nmbd"),
    ("postgresql", "postgres", "pgsql"),
    ("sshd", "ssh"),
    ("crond", "cron"),
    ("squid", "squid3"),
    ("ntpd", "ntp", "ntpsec", "chronyd", "chrony"),
    ("dhcpd", "isc-dhcp-server"),
    ("slapd", "openldap", "ldap"),
    ("vsftpd", "proftpd", "pure-ftpd"),
    ("redis", "redis-server"),
    ("tgtd", "tgt", "iscsi-target", "iscsitarget"),
    ("rsyslog", "syslog", "syslogd"),
    ("nginx", "nginx-full"),
    ("tomcat", "tomcat9", "tomcat10"),
    ("exim", "exim4"),
    ("dovecot", "imapd"),
)


class MissingAgent(Struct, frozen=True):
    """Why there is nothing to run. `code`: script-missing | agent-missing | unit-missing, or what is wrong with the
    file at `path`: script-not-executable | script-is-directory | script-broken-link | script-not-regular |
    script-line-ends | script-no-interpreter. `near`: what is here and may be meant, or the program that the script's
    first line names, or ""; `unit`: a systemd unit that may be meant, or "".
    """

    code: str
    kind: str
    path: str = ""
    suggestion: str = ""
    suggested_unit: str = ""


class ResolvedAgent(Struct, frozen=True):
    """What runs a resource. `path`: of the program (the unit's file is systemd's). `name`: "PROVIDER:TYPE" of an OCF
    agent, whose `args` are "NAME=VALUE"; or of the unit.
    """

    kind: AgentClass
    path: Path
    args: tuple[str, ...] = ()
    name: str = ""


class AgentPaths(Struct, frozen=True):
    """Where agents are looked for. `config_dir`: has resource.d. `init_dir`: None for none."""

    config_dir: Path
    init_dir: Path | None = INIT_DIR
    unit_dirs: tuple[Path, ...] = UNIT_DIRS
    ocf_root: Path = ocf.DEFAULT_ROOT


def find_agent(resource: Resource, paths: AgentPaths) -> ResolvedAgent | MissingAgent:
    """What runs this resource (which is no address) here."""
    agent = FINDERS[resource.agent](resource, paths)
    if isinstance(agent, ResolvedAgent) and agent.kind not in (AgentClass.SYSTEMD, AgentClass.DIRECTOR):
        code, interpreter = check_interpreter(agent.path)
        if code:
            return MissingAgent(code, resource.kind, str(agent.path), interpreter)
    return agent


def _find_script_agent(resource: Resource, paths: AgentPaths) -> ResolvedAgent | MissingAgent:
    if resource.kind == LDIRECTORD:
        return _find_ldirectord_file(resource, paths)
    if resource.kind == LVS_SYNC_DAEMON_SWAP:
        return ResolvedAgent(AgentClass.DIRECTOR, NO_DIRECTOR_FILE)
    path = find_script(resource.kind, paths.config_dir, paths.init_dir, paths.unit_dirs)
    if resource.kind == IPVSADM and (resource.args or not isinstance(path, Path)):
        return _find_ipvsadm_file(resource, paths)
    if isinstance(path, Path):
        kind = AgentClass.LSB if path.parent == paths.init_dir else AgentClass.HEARTBEAT
        return ResolvedAgent(kind, path, resource.args)
    wrapped = ocf.resolve_wrapper(resource.kind, resource.args)
    if path.code == "script-missing" and wrapped is not None:
        file, code = ocf.find(wrapped[0], paths.ocf_root)
        if not code:
            return ResolvedAgent(AgentClass.OCF, file, wrapped[1], wrapped[0])
    return path


def _find_ldirectord_file(resource: Resource, paths: AgentPaths) -> ResolvedAgent | MissingAgent:
    """ldirectord(8): in the configuration directory, in its folder conf, or as it is written."""
    name = resource.args[0] if resource.args else f"{LDIRECTORD}.cf"
    return _find_first_file(LDIRECTORD, [paths.config_dir / name, paths.config_dir / "conf" / name])


def _find_ipvsadm_file(resource: Resource, paths: AgentPaths) -> ResolvedAgent | MissingAgent:
    """What `ipvsadm-save` wrote, where no script of that name loads it."""
    return _find_first_file(IPVSADM, [paths.config_dir / name for name in resource.args[:1] or IPVSADM_RULE_FILES])


def _find_first_file(kind: str, candidates: Sequence[Path]) -> ResolvedAgent | MissingAgent:
    file = next((path for path in candidates if path.is_file()), None)
    return (
        ResolvedAgent(AgentClass.DIRECTOR, file)
        if file
        else MissingAgent("director-file-missing", kind, str(candidates[0]))
    )


def _find_lsb_agent(resource: Resource, paths: AgentPaths) -> ResolvedAgent | MissingAgent:
    if paths.init_dir is None:
        return MissingAgent("script-missing", resource.kind)
    path = paths.init_dir / resource.kind
    code = check_executable(path)
    if code is None:
        return ResolvedAgent(AgentClass.LSB, path, resource.args)
    suggestion = _suggest_script(resource.kind, [paths.init_dir])
    return MissingAgent(code or "script-missing", resource.kind, str(path) if code else "", suggestion)


def _find_ocf_agent(resource: Resource, paths: AgentPaths) -> ResolvedAgent | MissingAgent:
    path, code = ocf.find(resource.kind, paths.ocf_root)
    if not code:
        return ResolvedAgent(AgentClass.OCF, path, resource.args, resource.kind)
    suggestion = ocf.suggest_agent(resource.kind, paths.ocf_root) if code == "agent-missing" else ""
    return MissingAgent(code, resource.kind, str(path), suggestion)


def _find_systemd_unit(resource: Resource, paths: AgentPaths) -> ResolvedAgent | MissingAgent:
    unit = resource.kind
    template = "@".join((unit.partition("@")[0], "." + unit.rpartition(".")[2]))
    for name in dict.fromkeys((unit, template) if "@" in unit else (unit,)):
        for directory in paths.unit_dirs:
            if (directory / name).exists():
                return ResolvedAgent(AgentClass.SYSTEMD, directory / name, (), unit)
    suggestion = _suggest_unit(unit.rpartition(".")[0].partition("@")[0], paths.unit_dirs)
    return MissingAgent("unit-missing", unit, suggestion=suggestion)


FINDERS: dict[str, Callable[[Resource, AgentPaths], ResolvedAgent | MissingAgent]] = {
    "script": _find_script_agent,
    "lsb": _find_lsb_agent,
    "ocf": _find_ocf_agent,
    "systemd": _find_systemd_unit,
}


def find_script(
    kind: str, config_dir: Path, init_dir: Path | None = INIT_DIR, unit_dirs: tuple[Path, ...] = UNIT_DIRS
) -> Path | MissingAgent:
    """The first usable script of that name, as heartbeat would run it; else what stands in its place."""
    if not kind or "/" in kind or kind in (".", ".."):
        return MissingAgent("script-missing", kind)
    directories = [directory for directory in (config_dir / "resource.d", init_dir) if directory is not None]
    unusable: MissingAgent | None = None
    for directory in directories:
        path = directory / kind
        code = check_executable(path)
        if code is None:
            return path
        if code and unusable is None:
            unusable = MissingAgent(code, kind, str(path))
    if unusable is not None:
        return unusable
    return MissingAgent(
        "script-missing",
        kind,
        suggestion=_suggest_script(kind, directories),
        suggested_unit=_suggest_unit(kind, unit_dirs),
    )


def list_service_names(kind: str) -> tuple[str, ...]:
    """The usual names of that service, the given one first."""
    aliases = next((names for names in SERVICE_ALIASES if kind.lower() in names), ())
    return (kind, *(name for name in aliases if name != kind))


def _suggest_script(kind: str, directories: list[Path]) -> str:
    installed = [name for directory in directories for name in iter_executables(directory)]
    for name in list_service_names(kind)[1:]:
        if name in installed:
            return name
    by_lowercase = {name.lower(): name for name in installed}
    matches = difflib.get_close_matches(kind[:64].lower(), by_lowercase, 1, 0.6)
    return by_lowercase[matches[0]] if matches else ""


def _suggest_unit(kind: str, unit_dirs: tuple[Path, ...]) -> str:
    for name in list_service_names(kind):
        if any((directory / f"{name}.service").exists() for directory in unit_dirs):
            return f"{name}.service"
    return ""
