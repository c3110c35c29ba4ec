"""Check DRBD on this host against the groups that use it.

The checks change nothing, and do not load the kernel module. hbcored does not run them at startup: it examines each
resource itself, and only refuses to promote.
"""

from __future__ import annotations

import asyncio
import os
import re
import sys
from collections.abc import Container, Iterator, Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from hbcore.admin.install.components import is_packaged
from hbcore.config.mounts import iter_mounts, to_device_path
from hbcore.config.syntax.lines import shorten
from hbcore.drbd.config import HANDLER_PROGRAM, ConfigReport, examine_resource, format_settings
from hbcore.host.procfs import is_on_share, read_text
from hbcore.host.services import (
    has_systemd,
    is_enabled_at_boot,
)
from hbcore.model.config import DRBD_AGENT, ClusterConfig, GroupDef, Problem, Severity, StaleData
from hbcore.paths import get_runtime_dir, get_state_dir

SUGGESTED_PING_INTERVAL_S = 3
MAX_PING_INTERVAL_S = 5  # above this, the suggestion is shown
MAX_ARGUMENT_CHARS = 600


def find_problems(
    config: ClusterConfig, config_dir: Path, node: str, previous: ClusterConfig | None = None
) -> tuple[Problem, ...]:
    """Examine the DRBD resources of each group that `node` may run, unless `previous` has the same resources."""
    unchanged = [group.resources for group in previous.groups] if previous else []
    groups = [group for group in config.list_groups_of(node) if group.resources not in unchanged]
    reports = _examine_groups(groups)
    return tuple(diagnose_groups(config, groups, reports, config_dir, set(filter(_is_disabled, reports))))


def list_unprotected_groups(config: ClusterConfig) -> list[str]:
    """Return the names of the groups whose DRBD configuration on this host is known not to rule out stale data."""
    reports = _examine_groups(config.groups)
    unprotected = {name for name, report in reports.items() if report.readable and report.problems}
    return [group.name for group in config.groups if unprotected.intersection(group.drbd_resources)]


def _examine_groups(groups: Sequence[GroupDef]) -> dict[str, ConfigReport]:
    async def examine_all() -> dict[str, ConfigReport]:
        return {name: await examine_resource(name) for group in groups for name in group.drbd_resources}

    if not any(group.drbd_resources for group in groups):
        return {}
    with ThreadPoolExecutor(1) as executor:  # the calling thread may already run an event loop
        return executor.submit(lambda: asyncio.run(examine_all())).result()


def _is_disabled(name: str) -> bool:
    try:
        return has_systemd() and not is_enabled_at_boot("drbd.service", f"drbd@{name}.target")
    except OSError:  # `hbctl doctor` reports that systemd does not answer
        return False


def diagnose_groups(
    config: ClusterConfig,
    groups: Sequence[GroupDef],
    reports: Mapping[str, ConfigReport],
    config_dir: Path,
    disabled: Container[str] = (),
) -> Iterator[Problem]:
    """Yield the problems of `groups`, given the report of each of their DRBD resources.

    `disabled` has the DRBD resources that systemd does not bring up at boot.
    """
    for group in groups:
        yield from _check_mounted_devices(group, reports)
        for name in group.drbd_resources:
            yield from _check_resource(group, name, reports[name])
            if reports[name].readable:
                yield from _check_startup(group, name, reports[name], disabled)
        if group.drbd_resources:
            yield from _check_own_files(group, config, config_dir)
    script = config_dir / "resource.d" / DRBD_AGENT
    first_group = next((group for group in groups if group.drbd_resources), None)
    if first_group is not None and script.is_file():
        is_stock = "LINBIT" in read_text(script)  # drbd-utils installs one
        yield _make_problem(first_group, Severity.NOTE if is_stock else Severity.WARNING, "script-unused", path=script)


def find_hbctl() -> Path:
    """Return the path of this installation's hbctl."""
    return Path("/usr/bin", HANDLER_PROGRAM) if is_packaged() else Path(sys.executable).with_name(HANDLER_PROGRAM)


def _check_resource(group: GroupDef, name: str, report: ConfigReport) -> Iterator[Problem]:
    severity = Severity.NOTE if group.stale_data is StaleData.ALLOW else Severity.WARNING
    for problem in report.problems:
        arguments = tuple((key, shorten(value, MAX_ARGUMENT_CHARS)) for key, value in problem.arguments.items())
        yield Problem(group.location, severity if report.readable else Severity.ERROR, problem.code, arguments)
    if report.missing:
        lines = " ".join(format_settings(report.missing, str(find_hbctl())))
        yield _make_problem(group, severity, "add-settings", name=name, file=report.location, lines=lines)
    if report.hosts and {host.lower() for host in report.hosts} != set(group.prefer):
        hosts = ", ".join(report.hosts)
        nodes = ", ".join(group.prefer)
        yield _make_problem(group, Severity.WARNING, "other-hosts", name=name, hosts=hosts, nodes=nodes)
    if report.readable and report.ping_interval_s > MAX_PING_INTERVAL_S:
        times = {"seconds": report.ping_interval_s, "suggested": SUGGESTED_PING_INTERVAL_S}
        yield _make_problem(group, Severity.NOTE, "ping-interval", name=name, file=report.location, **times)


def _check_startup(group: GroupDef, name: str, report: ConfigReport, disabled: Container[str]) -> Iterator[Problem]:
    if report.promotes_at_boot:
        yield _make_problem(group, Severity.WARNING, "promoted-at-boot", name=name, file=report.location)
    if report.promotes_on_open:
        yield _make_problem(group, Severity.WARNING, "auto-promote", name=name, file=report.location)
    if not report.wait_timeout_s:
        yield _make_problem(group, Severity.WARNING, "waits-at-boot", name=name, file=report.location)
    if name in disabled:
        yield _make_problem(group, Severity.WARNING, "not-enabled", name=name)


def _check_mounted_devices(group: GroupDef, reports: Mapping[str, ConfigReport]) -> Iterator[Problem]:
    """Warn about a file system on a DRBD device of another resource than those that the group promotes."""
    promoted: list[str] = []
    for resource in group.resources:
        promoted += filter(None, [resource.drbd_resource])
        device = to_device_path(resource.filesystem[0]) if resource.filesystem else ""
        if not promoted or not device.startswith("/dev/drbd"):
            continue
        if not any(_may_provide(name, reports[name], device) for name in promoted):
            yield _make_problem(group, Severity.WARNING, "mount-other", device=device, names=", ".join(promoted))


def _may_provide(name: str, report: ConfigReport, device: str) -> bool:
    """True unless the device is known not to belong to the resource. udev's links exist only while it is up."""
    if by_resource := re.match("/dev/drbd/by-res/([^/]+)", device):
        return by_resource[1] == name
    path = os.path.realpath(device)
    return not report.readable or path.startswith("/dev/drbd/") or path in map(os.path.realpath, report.devices)


def _check_own_files(group: GroupDef, config: ClusterConfig, config_dir: Path) -> Iterator[Problem]:
    """Warn about files of hbcored on the volume. It could not end a suspension of I/O while it waits for them."""
    logs = [Path(log) for log in (config.logfile, config.debugfile) if log and not is_on_share(log)]
    own_paths = [config_dir, get_state_dir(), get_runtime_dir(), find_hbctl(), *logs]
    for mount in iter_mounts([group]):
        for path in own_paths if mount.directory.startswith("/") else ():
            if Path(os.path.realpath(path)).is_relative_to(os.path.realpath(mount.directory)):
                yield _make_problem(group, Severity.WARNING, "own-file", path=path, directory=mount.directory)


def _make_problem(group: GroupDef, severity: Severity, code: str, **args: object) -> Problem:
    """Return a problem at the group's line. Unlike `ProblemReport`, this keeps long arguments complete."""
    arguments = tuple((key, shorten(str(value), MAX_ARGUMENT_CHARS)) for key, value in args.items())
    return Problem(group.location, severity, f"drbd-check-{code}", arguments)
