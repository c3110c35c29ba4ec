"""Find the agent of a resource on this host: a script, an OCF agent, a systemd unit or a load balancer file.

A plain name is looked up as in heartbeat: an executable regular file in `resource.d` under the configuration directory,
then in /etc/init.d. If there is none, and heartbeat shipped a wrapper of that name for an OCF agent, that agent is
used. A plain name with a slash never matches. `drbddisk` and `IPsrcaddr` are built in, and installed agents of those
names are ignored.

For a missing agent, the result suggests another common name of the service or else the most similar name, and a systemd
unit. Nothing is ever executed here.
"""

from __future__ import annotations

import os
from collections.abc import Callable, Iterable, Sequence
from pathlib import Path

from msgspec import Struct

from hbcore.agents import ocf
from hbcore.agents.exit_status import AgentClass
from hbcore.agents.search_path import check_executable, check_interpreter, iter_executables
from hbcore.model.config import DRBD_AGENT, GroupDef, Resource
from hbcore.suggestions import find_closest

INIT_DIR = Path("/etc/init.d")
LDIRECTORD, IPVSADM = "ldirectord", "ipvsadm"
# A heartbeat script that needs no action, because the built-in load balancer synchronizes connections itself.
LVS_SYNC_DAEMON_SWAP, NO_DIRECTOR_FILE = "LVSSyncDaemonSwap", Path("/dev/null")
DRBDADM = Path("/sbin/drbdadm")  # stands for the built-in agent; `hbcore.drbd` searches for the program itself
IPVSADM_RULE_FILES = ("/etc/sysconfig/ipvsadm", "/etc/ipvsadm.rules")  # the defaults of Red Hat and Debian
DROP_IN_DIR = Path("/run/systemd/system")  # cleared by a reboot, which also stops the units
DROP_IN_NAME = "50-hbcored.conf"  # see `hbcore.agents.systemd`
SYSV_UNIT_DIR = "/run/systemd/generator.late"  # see systemd-sysv-generator(8)
UNIT_DIRS = tuple(  # systemd.unit(5), "Unit File Load Path"
    Path(path)
    for path in (
        "/run/systemd/generator.early",
        "/etc/systemd/system",
        "/etc/systemd/system.attached",
        "/run/systemd/system",
        "/run/systemd/system.attached",
        "/run/systemd/generator",
        "/lib/systemd/system",
        "/usr/lib/systemd/system",
        "/usr/local/lib/systemd/system",
        SYSV_UNIT_DIR,
    )
)
# The names of the same service on Red Hat, on Debian and upstream. Only for suggestions in place of a missing agent.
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
    """The reason why a resource has no usable agent.

    Attributes:
        code: The message code: `script-missing`, `agent-missing`, `unit-missing`, `director-file-missing`, or a code
            from `check_executable` or `check_interpreter` for an unusable file.
        kind: The name that was looked up.
        path: The unusable or expected file, or "".
        suggestion: An installed agent that may have been meant, or "". For a code from `check_interpreter`, the
            script's interpreter.
        suggested_unit: A systemd unit that may have been meant, or "".
    """

    code: str
    kind: str
    path: str = ""
    suggestion: str = ""
    suggested_unit: str = ""


class ResolvedAgent(Struct, frozen=True):
    """The agent that runs a resource.

    Attributes:
        kind: The agent's class.
        path: The executable, the unit file, or the load balancer's configuration file.
        args: A script's arguments, or an OCF agent's parameters as "NAME=VALUE".
        name: "PROVIDER:TYPE" for an OCF agent, the unit's name for systemd, and otherwise "".
    """

    kind: AgentClass
    path: Path
    args: tuple[str, ...] = ()
    name: str = ""


class AgentPaths(Struct, frozen=True):
    """The directories that are searched for agents.

    Attributes:
        config_dir: The configuration directory, which contains `resource.d`.
        init_dir: The directory of LSB init scripts, or None to ignore them.
        unit_dirs: The directories of systemd units, highest precedence first.
        ocf_root: The OCF_ROOT directory.
        read_committed: Returns a file of the committed version by name, or None. If unset, only files on disk count.
    """

    config_dir: Path
    init_dir: Path | None = INIT_DIR
    unit_dirs: tuple[Path, ...] = UNIT_DIRS
    ocf_root: Path = ocf.DEFAULT_ROOT
    read_committed: Callable[[str], bytes | None] | None = None


def find_agent(resource: Resource, paths: AgentPaths) -> ResolvedAgent | MissingAgent:
    """Return the agent for a resource, or the reason why there is none. The resource must not be an address."""
    if resource.is_source_address:
        return ResolvedAgent(AgentClass.SOURCE_ADDRESS, Path(os.devnull))
    return find_stock_agent(resource, paths)


def find_stock_agent(resource: Resource, paths: AgentPaths) -> ResolvedAgent | MissingAgent:
    """Like `find_agent`, but return the OCF agent for IPsrcaddr, which Pacemaker runs instead of the built-in one."""
    if resource.is_source_address:
        args = tuple(f"{name}={value}" for name, value in resource.parameters.items())
        resource = Resource(resource.name, "ocf", f"{ocf.DEFAULT_PROVIDER}:{resource.base_kind}", args)
    agent = FINDERS[resource.agent](resource, paths)
    if isinstance(agent, ResolvedAgent) and agent.kind not in (
        AgentClass.SYSTEMD,
        AgentClass.DIRECTOR,
        AgentClass.DRBD,
    ):
        code, interpreter = check_interpreter(agent.path)
        if code:
            return MissingAgent(code, resource.kind, str(agent.path), interpreter)
    return agent


def _find_script_agent(resource: Resource, paths: AgentPaths) -> ResolvedAgent | MissingAgent:
    if resource.kind == DRBD_AGENT:
        return ResolvedAgent(AgentClass.DRBD, DRBDADM, resource.args)
    if resource.kind == LDIRECTORD:
        return _find_ldirectord_file(resource, paths)
    if resource.kind == LVS_SYNC_DAEMON_SWAP:
        return ResolvedAgent(AgentClass.DIRECTOR, NO_DIRECTOR_FILE)
    path = find_script(resource.kind, paths.config_dir, paths.init_dir, paths.unit_dirs)
    if resource.kind == IPVSADM and (resource.args or not isinstance(path, Path)):
        return _find_ipvsadm_file(resource, paths)
    wrapped = ocf.resolve_wrapper(resource.kind, resource.args)
    if isinstance(path, Path) and not (wrapped and ocf.is_filesystem_wrapper(path)):
        kind = AgentClass.LSB if path.parent == paths.init_dir else AgentClass.HEARTBEAT
        return ResolvedAgent(kind, path, resource.args)
    if wrapped is not None and (isinstance(path, Path) or path.code == "script-missing"):
        file, code = ocf.find(wrapped[0], paths.ocf_root)
        if code:
            return MissingAgent(code, resource.kind, str(file))
        return ResolvedAgent(AgentClass.OCF, file, wrapped[1], wrapped[0])
    assert isinstance(path, MissingAgent)
    return path


def _find_ldirectord_file(resource: Resource, paths: AgentPaths) -> ResolvedAgent | MissingAgent:
    """Find the file as ldirectord(8) does: in the configuration directory, in its `conf`, or by absolute path.

    A committed ldirectord.cf need not exist, because deleting it is only a proposal
    (docs/design/configuration.md#edited-files).
    """
    shared_name = f"{LDIRECTORD}.cf"
    name = resource.args[0] if resource.args else shared_name
    file = paths.config_dir / name
    is_deleted = file == paths.config_dir / shared_name and not file.is_file()
    if is_deleted and paths.read_committed and paths.read_committed(shared_name) is not None:
        return ResolvedAgent(AgentClass.DIRECTOR, file)
    return _find_first_file(LDIRECTORD, [file, paths.config_dir / "conf" / name])


def _find_ipvsadm_file(resource: Resource, paths: AgentPaths) -> ResolvedAgent | MissingAgent:
    """Find the `ipvsadm-save` output to load: the file in the resource's argument, or a distribution's default."""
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
    if path := _find_unit_file(unit, paths.unit_dirs):
        return ResolvedAgent(AgentClass.SYSTEMD, path, (), unit)
    suggestion = _suggest_unit(unit.rpartition(".")[0].partition("@")[0], paths.unit_dirs)
    return MissingAgent("unit-missing", unit, suggestion=suggestion)


def _find_unit_file(unit: str, unit_dirs: tuple[Path, ...]) -> Path | None:
    """Return a unit's own file, or that of its template if it is an instance such as wg-quick@wg0.service."""
    names = [unit]
    if "@" in unit:
        names.append(f"{unit.partition('@')[0]}@.{unit.rpartition('.')[2]}")
    paths = (directory / name for name in names for directory in unit_dirs)
    return next((path for path in paths if path.exists()), None)


def find_unit_name(agent: ResolvedAgent | MissingAgent) -> str:
    """Return the name of the systemd unit that an agent stands for, or "". The unit need not exist.

    Under systemd, an init script passes its operations to the unit of the same name, also if it is called through a
    link in `resource.d` (/lib/lsb/init-functions).
    """
    if isinstance(agent, MissingAgent):
        return ""
    if agent.kind is AgentClass.SYSTEMD:
        return agent.name
    if agent.kind is AgentClass.LSB or agent.path.resolve().parent == INIT_DIR.resolve():
        return f"{agent.path.name.removesuffix('.sh')}.service"
    return ""


def find_init_script(unit: str) -> ResolvedAgent | None:
    """Return the init script from which systemd has generated a unit, or None for any other unit."""
    if not os.path.isfile(Path(SYSV_UNIT_DIR, unit)):
        return None
    name = unit.removesuffix(".service")
    paths = (INIT_DIR / name, INIT_DIR / f"{name}.sh")
    return next((ResolvedAgent(AgentClass.LSB, path) for path in paths if check_executable(path) is None), None)


def map_units(groups: Iterable[GroupDef], paths: AgentPaths) -> dict[Resource, str]:
    """Return the unit of each resource that has one. The resource may be disabled, and the unit need not exist."""
    units = {}
    for group in groups:
        for resource in (*group.resources, *group.disabled):
            if resource.agent == "systemd":
                units[resource] = resource.kind
            elif resource.may_be_script and (name := find_unit_name(find_agent(resource, paths))):
                units[resource] = name
    return units


def may_have_other_starter(resource: Resource, paths: AgentPaths) -> bool:
    """True for a service that an OCF agent or a custom script starts, so that no unit is known to stand for it.

    A unit with a similar name proves nothing: it may run the same program, or a daemon that the agent only configures.
    """
    if not resource.is_service or resource.is_storage or resource.is_route or resource.policy.per_node:
        return False
    agent = find_agent(resource, paths)
    if isinstance(agent, MissingAgent) or find_unit_name(agent) or resource.package_units:
        return False
    return agent.kind in (AgentClass.OCF, AgentClass.HEARTBEAT)


def list_drop_ins() -> dict[str, Path]:
    """Return the drop-in of each unit that hbcored has put under the cluster's control."""
    return {path.parent.stem: path for path in DROP_IN_DIR.glob(f"*.d/{DROP_IN_NAME}")}


FINDERS: dict[str, Callable[[Resource, AgentPaths], ResolvedAgent | MissingAgent]] = {
    "script": _find_script_agent,
    "lsb": _find_lsb_agent,
    "ocf": _find_ocf_agent,
    "systemd": _find_systemd_unit,
}


def find_script(
    kind: str, config_dir: Path, init_dir: Path | None = INIT_DIR, unit_dirs: tuple[Path, ...] = UNIT_DIRS
) -> Path | MissingAgent:
    """Return the first executable named `kind` in `resource.d` or `init_dir`, or the reason why there is none.

    `unit_dirs` is used only to suggest a systemd unit in place of a missing script.
    """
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


def _list_service_names(kind: str) -> tuple[str, ...]:
    """Return `kind`, followed by the other names under which distributions install the same service."""
    aliases = next((names for names in SERVICE_ALIASES if kind.lower() in names), ())
    return (kind, *(name for name in aliases if name != kind))


def _suggest_script(kind: str, directories: list[Path]) -> str:
    installed = [name for directory in directories for name in iter_executables(directory)]
    for name in _list_service_names(kind)[1:]:
        if name in installed:
            return name
    return find_closest(kind, installed) or ""


def _suggest_unit(kind: str, unit_dirs: tuple[Path, ...]) -> str:
    for name in _list_service_names(kind):
        if _find_unit_file(f"{name}.service", unit_dirs):
            return f"{name}.service"
    return ""
