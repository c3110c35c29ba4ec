"""The facts of this node that doctor judges.

Owns how each is found out. Invariant: only looks; each look is bounded in time and size, and what cannot be seen is
said (`unseen`) or left out, never guessed. `root`: where /proc, /sys and /etc are. Must not know what is wrong.
"""

from __future__ import annotations

import asyncio
import hashlib
import os
import pwd
import subprocess
from collections.abc import Iterable, Iterator
from pathlib import Path
from typing import Literal

from hbcore.admin import local_daemon
from hbcore.admin.check import preflight
from hbcore.admin.doctor.facts import (
    LONGEST,
    MOST,
    AlarmSeen,
    Checked,
    Down,
    Facts,
    FileSeen,
    Folder,
    LinkSeen,
    Manager,
    Occupied,
    Owner,
    Service,
    Shut,
    User,
)
from hbcore.agents.lookup import list_service_names
from hbcore.api.client.public import ControlError
from hbcore.api.schema import ClusterStatus
from hbcore.cli.install.firewall import openings
from hbcore.config.load import CONFIG_FILES, load_config
from hbcore.config.mounts import iter_mounts
from hbcore.host.firewall import inspect_nftables
from hbcore.host.net import procfs_net
from hbcore.host.procfs import ROOT, find_udp_port_owners, list_directory, list_processes, read_text
from hbcore.messages import format_message
from hbcore.model.config import ClusterConfig, Problem, Resource, Severity

ASK_S = 3.0  # for getent, nft and the daemon each
MOST_BYTES = 4 << 20
NOBODY = 65534  # whose files an NFS server shows where it does not know the user (exports(5), idmapd(8))
MANAGERS = ("heartbeat", "corosync", "pacemakerd", "pacemaker", "keepalived", "ucarp", "vrrpd", "cman", "rgmanager")
# Users that services run as beside those of the services' own names: Debian's, Red Hat's, SUSE's.
USERS = {
    "httpd": ("www-data", "wwwrun"), "nginx": ("www-data",), "named": ("bind",), "slapd": ("openldap",),
    "squid": ("proxy",), "exim": ("Debian-exim",), "nfs": ("nobody", "rpcuser", "statd"), "rsyslog": ("syslog",),
}  # fmt: skip


def facts(folder: Path, root: Path = ROOT) -> Facts:
    """This node, by the configuration in `folder`. Blocks for some seconds at most."""
    uname = os.uname().nodename
    node = preflight.own_name()
    examined = preflight.examine(folder, node)
    config = examined.config or load_config(folder).config
    unseen: list[str] = []
    status, trouble = _status()
    if trouble not in ("", "no-daemon"):
        unseen.append("daemon")
    running = dict(list_processes(root))
    own = sorted(procfs_net.list_local_addresses(root / "proc"))
    known = Facts(
        node=node,
        uname=uname,
        config=str(folder),
        problems=checked(folder, examined.problems),
        resolved=resolved(node),
        addresses=own[:MOST],
        macs=macs(root)[:MOST],
        managers=list(managers(root, set(running.values())))[:MOST],
        daemon=trouble != "no-daemon",
        at_boot=not (root / "run/systemd/system").is_dir() or at_boot("hbcored.service", root),
        files=list(digests(folder)),
        unseen=unseen,
        held=[g.name for g in status.groups if g.node == status.node][:MOST] if status else [],
        alarms=[AlarmSeen(a.code, a.severity, a.text[:LONGEST]) for a in status.alarms][:MOST] if status else [],
        down=list(down(status))[:MOST] if status else [],
        audited=audited(root, set(running.values())),
        links=[LinkSeen(link.name, link.state, link.reason or "") for link in status.links][:MOST] if status else [],
    )
    if config is None:
        return known
    ports = {link.port for link in config.links if link.is_network}
    wanted = openings(config, set(own))
    rules = asyncio.run(inspect_nftables.read_ruleset())
    if rules is None:
        unseen.append("firewall")
    found = {
        "nodes": list(config.nodes),
        "pings": list(config.pings),
        "services": list(services(config, root, set(running.values())))[:MOST],
        "users": list(users(config))[:MOST],
        "folders": list(folders(config, root))[:MOST],
        "owners": list(owners(config, root))[:MOST],
        "taken": [] if status else list(occupied(root, ports)),
        "shut": list(shut(rules or [], wanted))[:MOST],
    }
    return Facts(**{name: getattr(known, name) for name in known.__struct_fields__} | found)


def checked(folder: Path, problems: Iterable[Problem]) -> list[Checked]:
    """What `hbctl check` says, without its notes."""
    found = []
    for one in problems:
        if one.severity is Severity.NOTE:
            continue
        place = f"{folder / one.location.file}" + (f":{one.location.line}" if one.location.line else "")
        args = dict(one.args)
        severity: Literal["error", "warning"] = "error" if one.severity is Severity.ERROR else "warning"
        text, kind = format_message(one.code, **args), args.get("kind", "")
        found.append(Checked(place[:LONGEST], severity, one.code, text[:LONGEST], kind[:LONGEST]))
    return found[:MOST]


def digests(folder: Path) -> Iterator[FileSeen]:
    """Of the files that the two nodes should have alike."""
    for name in CONFIG_FILES:
        if text := read_text(folder / name, MOST_BYTES):
            digest = hashlib.sha256(text.encode("utf-8", "replace")).hexdigest()
            yield FileSeen(name, digest[: 4 if name == "authkeys" else 16])


def down(status: ClusterStatus) -> Iterator[Down]:
    """Groups that should run and do not, without those that an alarm names."""
    told = {alarm.about for alarm in status.alarms}
    for group in status.groups:
        if group.down and group.name not in told:
            yield Down(group.name, "; ".join(said.text for said in group.why)[:LONGEST] or "-")


# -- names, addresses, cards -------------------------------------------------------------------------------------------


def resolved(name: str) -> list[str]:
    """What the resolver of this machine makes of a name; empty where nothing, or not in time."""
    said = output(["getent", "ahosts", "--", name])
    return list(dict.fromkeys(line.split()[0] for line in said.splitlines() if line.strip()))[:MOST]


def macs(root: Path = ROOT) -> list[str]:
    """Hardware addresses of all network cards. The loopback has only zeros and is left out."""
    found = (read_text(path / "address").strip() for path in list_directory(root / "sys/class/net"))
    return sorted({mac for mac in found if mac and mac.strip("0:")})


# -- services ----------------------------------------------------------------------------------------------------------


def services(config: ClusterConfig, root: Path, running: set[str]) -> Iterator[Service]:
    """For each resource every systemd unit that may be the same service; without systemd, the program."""
    booted = (root / "run/systemd/system").is_dir()
    for group in config.groups:
        for resource in (r for r in group.resources if r.address is None):
            names = _names(resource)
            for name in names:
                unit = name if "." in name else f"{name}.service"
                enabled, active = at_boot(unit, root, booted), in_cgroup(unit, root)
                program = not booted and bool({name[:15], f"{name}d"[:15]} & running)
                if enabled or active or program:
                    yield Service(group.name, resource.name, unit if booted else name, enabled, active or program)


def at_boot(unit: str, root: Path, booted: bool = True) -> bool:
    """`systemctl enable` left a link, or, where systemd does not run, update-rc.d did."""
    if booted:
        wanting = (f for f in list_directory(root / "etc/systemd/system") if f.suffix in (".wants", ".requires"))
        return any(os.path.lexists(folder / unit) for folder in wanting)
    name = unit.removesuffix(".service")
    return any(True for level in "2345" for _ in (root / f"etc/rc{level}.d").glob(f"S[0-9][0-9]{name}"))


def in_cgroup(unit: str, root: Path) -> bool:
    """A process of that unit runs: asked of the kernel, not of systemd."""
    for tree in ("sys/fs/cgroup", "sys/fs/cgroup/systemd"):
        place = root / tree / "system.slice" / unit
        if "populated 1" in read_text(place / "cgroup.events") or read_text(place / "cgroup.procs").strip():
            return True
    return False


def _names(resource: Resource) -> tuple[str, ...]:
    """The usual names of the service. A systemd unit has only its own."""
    if resource.agent == "systemd":
        return (resource.kind,)
    return tuple(name for name in list_service_names(resource.kind.rpartition(":")[2]) if "/" not in name)


def users(config: ClusterConfig) -> Iterator[User]:
    """Whom the services may run as, as far as there are such users here, and those of respawn lines."""
    wanted = {one.user for one in config.respawn}
    for resource in (r for group in config.groups for r in group.resources if r.address is None):
        names = set(list_service_names(resource.kind.rpartition(":")[2].removesuffix(".service")))
        wanted |= names | {user for name in names for user in USERS.get(name, ())}
    for name in sorted(wanted - {"root"}):
        try:
            entry = pwd.getpwnam(name)
        except (KeyError, ValueError):
            continue
        yield User(name, entry.pw_uid, entry.pw_gid)


def folders(config: ClusterConfig, root: Path) -> Iterator[Folder]:
    """Mount points that are not there."""
    for mount in iter_mounts(config.groups):
        if mount.directory.startswith("/") and not (root / mount.directory.lstrip("/")).is_dir():
            yield Folder(mount.group.name, mount.directory)


def owners(config: ClusterConfig, root: Path) -> Iterator[Owner]:
    """Of what is mounted here and belongs to nobody. A program looks: the server of a share may hang."""
    at = {line.split()[4] for line in read_text(root / "proc/self/mountinfo").splitlines()}
    for mount in iter_mounts(config.groups):
        if mount.directory in at:
            listed = output(["find", mount.directory, "-maxdepth", "1", "-printf", "%U\\n"])
            for uid in sorted({int(line) for line in listed.splitlines()}):
                if uid == NOBODY or not _is_known(uid):
                    yield Owner(mount.group.name, mount.directory, uid)


def _is_known(uid: int) -> bool:
    try:
        pwd.getpwuid(uid)
    except KeyError:
        return False
    return True


# -- programs and ports ------------------------------------------------------------------------------------------------


def occupied(root: Path, ports: set[int]) -> Iterator[Occupied]:
    """By others than hbcored, which may run though it cannot be asked."""
    for port, program in find_udp_port_owners(root, ports):
        if not program.startswith("hbcored"):
            yield Occupied(port, program)


def managers(root: Path, running: set[str]) -> Iterator[Manager]:
    booted = (root / "run/systemd/system").is_dir()
    for name in MANAGERS:
        if name in running or at_boot(f"{name}.service", root, booted):
            yield Manager(name, name in running)


def audited(root: Path, running: set[str]) -> bool:
    """Whether auditd keeps a line for each commit to the packet filter: 20 a second for each group, which leaves two
    hours of audit history. A rule `exclude` for NETFILTER_CFG ends that (auditctl(8)).
    """
    rules = "".join(read_text(path) for path in sorted((root / "etc/audit/rules.d").glob("*.rules")))
    return "auditd" in running and "NETFILTER_CFG" not in rules + read_text(root / "etc/audit/audit.rules")


def shut(rules: Iterable[dict[str, object]], wanted: Iterable[inspect_nftables.SimulatedPacket]) -> Iterator[Shut]:
    """Those of another node that a rule here surely drops."""
    book = list(rules)
    for packet in wanted:
        ruled = inspect_nftables.find_dropping_chain(book, packet)
        if ruled is not None and ruled.certain:
            yield Shut(packet.device, packet.port, ruled.chain, packet.protocol)


def _status() -> tuple[ClusterStatus | None, str]:
    """What hbcored says here, or None and the code of why not."""
    try:
        return local_daemon.status(seconds=ASK_S), ""
    except ControlError as error:
        return None, error.code


def output(argv: list[str]) -> str:
    """What a program prints, "" where it fails or takes too long."""
    try:
        done = subprocess.run(argv, stdin=subprocess.DEVNULL, capture_output=True, timeout=ASK_S, check=False)
    except (OSError, subprocess.TimeoutExpired):
        return ""
    return done.stdout[:MOST_BYTES].decode("utf-8", "replace") if done.returncode == 0 else ""
