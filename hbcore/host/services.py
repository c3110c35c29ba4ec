"""Ask systemd about units: whether they run, and whether they start at boot.

The properties come from `systemctl show`, which needs no system bus for root (org.freedesktop.systemd1(5)). Every query
raises OSError if systemd does not answer. A host without systemd has no units.
"""

from __future__ import annotations

import contextlib
import errno
import functools
import os
import re
import shlex
import subprocess
from collections import defaultdict
from collections.abc import Iterable, Iterator, Mapping, Set
from pathlib import Path

from msgspec import Struct

from hbcore.host.procfs import ROOT, list_directory
from hbcore.model.config import Resource

HBCORED_UNIT = "hbcored.service"
QUERY_TIMEOUT_S = 20.0  # systemd does not answer while it reloads
LINK_DIR = Path("/etc/systemd/system")  # `systemctl disable` deletes the aliases and linked unit files here
POSTGRESQL_CONFIG_DIR = Path("/etc/postgresql")
MAX_START_CONF_BYTES = 1 << 16  # it has one word and a few comments
_START_COMMANDS = ("ExecStartPre", "ExecStart", "ExecStartPost")
_STOP_SETTINGS = ("Type", "ExecStop", "ExecStopPost")
_REQUIREMENTS = ("Requires", "BindsTo")
_STATES = ("Id", "LoadState", "ActiveState", "UnitFileState", "Description")
_ORDER = ("After", "Before")
_DEPENDENCIES = (*_REQUIREMENTS, *_ORDER, "Wants", "WantedBy", "ConsistsOf", "Triggers", "Requisite", "PartOf")
_DEPENDENTS = ("RequiredBy", "BoundBy", "RequisiteOf", "TriggeredBy")
_PROPERTIES = (
    *_STATES, *_START_COMMANDS, *_DEPENDENCIES, *_DEPENDENTS, *_STOP_SETTINGS, "RemainAfterExit", "DropInPaths",
)  # fmt: skip
_POSTGRESQL_INSTANCE = re.compile(r"postgresql@(?P<version>\d[\d.]*)-(?P<cluster>[\w.-]+)\.service")
_NO_OP_COMMAND = re.compile(r"\{ path=(\S*/)?true ;")


class SystemdUnit(Struct, frozen=True, kw_only=True):
    """What systemd knows about a unit.

    Attributes:
        name: Its primary name, which differs from the requested one for an alias.
        description: Its Description=.
        load_state: "loaded", or the reason why systemd cannot start it, such as "masked" or "bad-setting".
        is_active: It is running, starting or stopping.
        is_pending: It is starting or stopping. So is, most of the time, a unit that keeps crashing.
        is_enabled: It starts at boot, and `systemctl disable` prevents that.
        is_wrapper: It runs nothing itself, so its state says nothing about the services that it pulls in.
        remains_active: It stays active without a process, so its state does not reveal a failure. This is False for an
            init script, which has its own status action.
        skips_cleanup: It is a oneshot service that only ExecStop= can undo, which systemd skips after a failed start.
        triggers: For a timer, path or socket, the units that it starts.
        after: The units that it is ordered after.
        before: The loaded units that are ordered after it.
        pulls_in: The services that a request to start it starts too.
        requires: The units in its Requires=, Requisite= and BindsTo=.
        part_of: The units in its PartOf=.
        started_by: The loaded units that pull it in or trigger it.
        is_triggered: A loaded timer, path or socket starts it.
        dependents: The loaded services that require it or are part of it.
        drop_ins: The paths of its loaded drop-ins, in the order in which they apply.
    """

    name: str
    description: str
    load_state: str
    is_active: bool
    is_pending: bool
    is_enabled: bool
    is_wrapper: bool
    remains_active: bool
    skips_cleanup: bool
    triggers: tuple[str, ...]
    after: tuple[str, ...]
    before: tuple[str, ...]
    pulls_in: tuple[str, ...]
    requires: tuple[str, ...]
    part_of: tuple[str, ...]
    started_by: tuple[str, ...]
    is_triggered: bool
    dependents: tuple[str, ...]
    drop_ins: tuple[str, ...]

    @property
    def instances(self) -> tuple[str, ...]:
        """The services that a wrapper pulls in; empty for any other unit."""
        return self.pulls_in if self.is_wrapper else ()


def has_systemd(root: Path = ROOT) -> bool:
    return (root / "run/systemd/system").is_dir()  # sd_booted(3)


@functools.cache
def is_virtual_machine() -> bool | None:
    """Return whether systemd-detect-virt(1) finds a hypervisor, or None if it cannot be run."""
    command = ["systemd-detect-virt", "--vm", "--quiet"]
    try:
        return subprocess.run(command, capture_output=True, timeout=QUERY_TIMEOUT_S, check=False).returncode == 0
    except (OSError, subprocess.TimeoutExpired):
        return None


def query_units(names: Iterable[str]) -> dict[str, SystemdUnit]:
    """Return the units that exist, by the name requested. Templates are skipped, because they have no state."""
    requested = [name for name in dict.fromkeys(names) if name and "@." not in name]
    if not requested or not has_systemd():
        return {}
    output = _run_systemctl("show", f"--property={','.join(_PROPERTIES)}", "--", *requested)
    blocks = output.strip().split("\n\n")
    if len(blocks) != len(requested):
        raise OSError(errno.EPROTO, "unexpected output", "systemctl")
    return {name: unit for name, block in zip(requested, blocks, strict=True) if (unit := parse_unit(block))}


def list_unbound_helpers(unit: SystemdUnit, pulled_in: Mapping[str, SystemdUnit], managed: set[str]) -> list[str]:
    """Return the services that are part of the unit or its helpers, but start even if its gate refuses the unit.

    A failed assertion spreads only through ordered requirements, and PartOf= is none. Services that start before the
    unit, like rpc-svcgssd for nfs-server, are left out, because no dependency could make them wait for the gate.
    """
    helpers = [pulled_in[name] for name in unit.pulls_in if name in pulled_in and name not in {*unit.after, *managed}]
    bound = {unit.name} | {helper.name for helper in helpers if unit.name in helper.requires}
    parts = (helper for helper in helpers if bound.intersection(helper.part_of))
    return [helper.name for helper in parts if not (bound | managed).intersection(helper.requires, helper.after)]


def list_unordered_jobs(unit: SystemdUnit, others: Mapping[str, SystemdUnit], managed: set[str]) -> list[str]:
    """Return the services that depend on the unit and start by themselves, but do not wait for it.

    They run on a standby too, and nothing waits for them when the group stops. `others` has the unit's `dependents`.
    """
    jobs = (others[name] for name in unit.dependents if name in others and name not in {*unit.after, *managed})
    tied = {unit.name, *managed}
    return [
        job.name
        for job in jobs
        if (job.is_enabled or job.is_triggered) and not tied.intersection(job.requires, job.after)
    ]


def find_starter(name: str, disabled: Set[str], managed: Set[str] = frozenset()) -> str:
    """Return a unit that would still start this one, directly or not, after `disable_unit`; "" if there is none.

    Args:
        name: The unit.
        disabled: The units that `disable_unit` is called for.
        managed: The units that start although they are not enabled.
    """
    seen = {name}
    level = query_units([name])
    disabled = {*disabled, *(unit.name for unit in level.values())}  # `name` may be an alias
    while level:
        names = set()
        for unit in level.values():
            if unit.name not in disabled and (unit.is_enabled or unit.name in managed):
                return unit.name
            is_manual = unit.name in disabled and _POSTGRESQL_INSTANCE.fullmatch(unit.name)  # see `_set_manual_start`
            names |= set(unit.started_by) - ({"postgresql.service"} if is_manual else set())
        level = query_units(sorted(names - seen))
        seen |= names
    return ""


def map_hbcored_successors() -> dict[str, str]:
    """Return the units that are ordered after hbcored, directly or not, each with the first unit on that path.

    A managed unit is ordered before hbcored, so it forms a cycle if it follows one of them. Only jobs form cycles, and
    a unit that neither runs nor starts at boot gets none.
    """
    found: dict[str, str] = {}
    level = {name: name for unit in query_units([HBCORED_UNIT]).values() for name in unit.before}
    while level:
        units = {name: unit for name, unit in query_units(level).items() if unit.is_active or unit.is_enabled}
        found |= {name: level[name] for name in units}
        level = {later: found[name] for name, unit in units.items() for later in unit.before}
        level = {name: first for name, first in level.items() if name not in found and name != HBCORED_UNIT}
    return found


def find_cycle_cause(unit: SystemdUnit, successors: Mapping[str, str]) -> str:
    """Return the unit whose order after hbcored makes this one follow hbcored too, or "". That may be the unit itself.

    `successors` is the result of `map_hbcored_successors`.
    """
    if HBCORED_UNIT in unit.after:
        return unit.name
    return next((successors[name] for name in unit.after if name in successors), "")


def hides_failure(unit: SystemdUnit, resource: Resource) -> bool:
    """True if nothing would notice that the service behind a resource's unit has failed."""
    return unit.remains_active and resource.check is None


def read_unit_files(name: str) -> str:
    """Return the text of a unit's file, followed by that of its drop-ins; "" if systemd cannot tell."""
    try:
        return _run_systemctl("cat", "--", name)
    except OSError:
        return ""


def reload_systemd() -> None:
    """Make systemd read the unit files again, and wait until it has."""
    _run_systemctl("daemon-reload")


@contextlib.contextmanager
def preserve_unit_links(names: Iterable[str]) -> Iterator[None]:
    """Restore the linked unit files afterward. Without its link, a unit in /opt, for example, does not exist.

    Those of other units are restored too, because `systemctl disable` follows Also=. Their aliases are not.
    """
    named = set(names)
    links = {path: path.readlink() for path in list_directory(LINK_DIR) if path.is_symlink()}
    targets = {path: target for path, target in links.items() if path.name in named or path.name == target.name}
    try:
        yield
    finally:
        for path, target in targets.items():
            with contextlib.suppress(FileExistsError):
                path.symlink_to(target)


def disable_unit(name: str) -> None:
    """Keep a unit from starting at boot. The caller reloads systemd."""
    if is_enabled_at_boot(name):
        with preserve_unit_links([name]):
            _run_systemctl("disable", "--no-reload", "--", name)
    if instance := _POSTGRESQL_INSTANCE.fullmatch(name):
        _set_manual_start(Path(POSTGRESQL_CONFIG_DIR, instance["version"], instance["cluster"], "start.conf"))


def _set_manual_start(path: Path) -> None:
    """Keep Debian's postgresql.service from starting an instance, which it does even if that is disabled.

    See pg_createcluster(1). The database's user owns /etc/postgresql, and can replace its directories with links.
    Raises OSError if those lead to another user's file, or if the file itself is a link.
    """
    flags = os.O_RDWR | os.O_NOFOLLOW | os.O_NONBLOCK
    with contextlib.suppress(FileNotFoundError), open(os.open(path, flags), "r+b") as file:
        is_linked = Path(f"/proc/self/fd/{file.fileno()}").readlink() != path
        owner = os.fstat(file.fileno()).st_uid
        if is_linked and (owner == 0 or owner != POSTGRESQL_CONFIG_DIR.stat().st_uid):
            raise OSError(errno.EPERM, "is linked to a file of another user", str(path))
        text = file.read(MAX_START_CONF_BYTES)
        file.seek(0)
        file.write(re.sub(rb"(?m)^([ \t]*)auto\b", rb"\1manual", text))
        file.flush()
        os.fsync(file)


def list_loaded_instances() -> list[str]:
    """Return the instances of service templates that systemd has loaded. They have no unit file of their own."""
    output = _run_systemctl("list-units", "--all", "--plain", "--full", "--no-legend", "*@*.service")
    return [line.split()[0] for line in output.splitlines() if line.strip()]


def is_enabled_at_boot(*names: str) -> bool:
    """True if one of these units is enabled."""
    return any(unit.is_enabled for unit in query_units(names).values())


def has_runlevel_link(script: str, root: Path = ROOT) -> bool:
    """True if SysV init starts the script at boot. `root` contains /etc."""
    return any(True for level in "2345" for _ in (root / f"etc/rc{level}.d").glob(f"S[0-9][0-9]{script}"))


def parse_unit(text: str) -> SystemdUnit | None:
    """Parse the output of `systemctl show` for one unit. Return None if the unit does not exist."""
    properties: defaultdict[str, list[str]] = defaultdict(list)
    for line in text.splitlines():
        key, _, value = line.partition("=")
        if value:
            properties[key].append(value)

    def list_names(*keys: str) -> tuple[str, ...]:
        return tuple(sorted({name for key in keys for value in properties[key] for name in shlex.split(value)}))

    name, load_state, active_state, file_state, description = ("".join(properties[key]) for key in _STATES)
    if load_state == "not-found":
        return None
    is_init_script = file_state == "generated" and name.endswith(".service")  # systemd-sysv-generator(8)
    is_wrapper = load_state == "loaded" and _runs_nothing(name, properties)
    pulls_in = tuple(_select_services(list_names("Wants", *_REQUIREMENTS)))
    has_only_stop_command = bool(properties["ExecStop"]) and not properties["ExecStopPost"]
    return SystemdUnit(
        name=name,
        description=description,
        load_state=load_state,
        is_active=active_state not in ("inactive", "failed"),
        is_pending=active_state in ("activating", "deactivating"),
        is_enabled=file_state == "enabled" or (is_init_script and "multi-user.target" in list_names("WantedBy")),
        is_wrapper=is_wrapper,
        remains_active=properties["RemainAfterExit"] == ["yes"] and not is_init_script,
        skips_cleanup=properties["Type"] == ["oneshot"] and has_only_stop_command,
        triggers=list_names("Triggers"),
        after=list_names("After"),
        before=list_names("Before"),
        pulls_in=pulls_in,
        requires=list_names("Requisite", *_REQUIREMENTS),
        part_of=list_names("PartOf"),
        started_by=list_names("WantedBy", "RequiredBy", "BoundBy", "TriggeredBy"),
        is_triggered=bool(properties["TriggeredBy"]),
        dependents=tuple(_select_services(list_names("RequiredBy", "BoundBy", "RequisiteOf", "ConsistsOf"))),
        drop_ins=tuple(shlex.split("".join(properties["DropInPaths"]))),
    )


def _runs_nothing(name: str, properties: Mapping[str, list[str]]) -> bool:
    """True for a target, and for a service whose start command does nothing, unless it exists for its stop command.

    Having no process is not the criterion: nfs-server.service has none, because it starts kernel threads.
    """

    def has_effect(*keys: str) -> bool:
        return any(not _NO_OP_COMMAND.match(command) for key in keys for command in properties[key])

    if not name.endswith(".service"):
        return name.endswith(".target")
    if has_effect(*_START_COMMANDS):
        return False
    return bool(properties["ConsistsOf"]) or not has_effect("ExecStop")


def _select_services(names: Iterable[str]) -> Iterator[str]:
    return (name for name in names if name.endswith(".service"))


def _run_systemctl(*args: str) -> str:
    try:
        result = subprocess.run(
            ["systemctl", *args],
            stdin=subprocess.DEVNULL,
            capture_output=True,
            errors="replace",
            timeout=QUERY_TIMEOUT_S,
            check=False,
        )
    except subprocess.TimeoutExpired:
        raise OSError(errno.ETIMEDOUT, "timed out", "systemctl") from None
    if result.returncode:
        raise OSError(errno.EIO, " ".join(result.stderr.split()), "systemctl")
    return result.stdout
