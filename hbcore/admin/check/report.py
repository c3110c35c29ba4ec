"""Collect everything that `hbctl config check` reports. `hbctl doctor` builds on the same result."""

from __future__ import annotations

import contextlib
import os
from pathlib import Path

from msgspec.structs import replace

from hbcore.admin import local_daemon
from hbcore.admin.check import drbd, members, readiness
from hbcore.admin.check.ocf_validate import validate_ocf_resources
from hbcore.admin.check.outcomes import list_outcomes
from hbcore.admin.check.preflight import PreflightResult, location_sort_key, run_preflight, select_duties
from hbcore.api.errors import ControlError
from hbcore.config.load import CONFIG_FILES
from hbcore.host.storage.config_versions import VersionStore
from hbcore.model.config import Problem, Severity
from hbcore.paths import get_config_dir, get_local_node_name, is_present

_SEVERITY_ORDER = (Severity.ERROR, Severity.WARNING, Severity.NOTE)


def check_path(path: Path, node: str = "") -> list[Problem]:
    """Return the problems of a configuration directory or of one of its files, by severity and then by location.

    The outcome of a power loss for each group comes last.

    Args:
        path: The directory or file.
        node: The node for which the configuration is meant; "" for this host.

    Raises:
        ControlError: The path does not exist, or is not a configuration file.
    """
    if not is_present(path):
        raise ControlError("no-such-path", path=path)
    if path.is_file() and path.name not in CONFIG_FILES:
        raise ControlError("not-a-config-file", path=path, names=", ".join(CONFIG_FILES))
    config_dir = path.parent if path.is_file() else path
    is_local = node in ("", os.uname().nodename.lower())  # another node's interfaces cannot be checked on this host
    checked = check_directory(config_dir, node, is_local=is_local)
    problems = list(checked.problems)
    problems.sort(key=lambda problem: (_SEVERITY_ORDER.index(problem.severity), location_sort_key(problem)))
    if checked.config is not None:
        problems += list_outcomes(checked.config, check_host=is_local, locations=_locate_groups(config_dir))
    return [problem for problem in problems if not path.is_file() or problem.location.file == path.name]


def _locate_groups(config_dir: Path) -> dict[str, str]:
    """Return the node of each group, if hbcored on this host uses the directory and answers."""
    if config_dir.resolve() == Path(get_config_dir()).resolve():
        with contextlib.suppress(ControlError):  # the forecast then assumes the placement of a healthy cluster
            return {group.name: group.node or "" for group in local_daemon.get_status().groups}
    return {}


def check_directory(config_dir: Path, node: str, *, is_local: bool = True) -> PreflightResult:
    """Run the preflight checks for `node`, and add the problems that all other checks find if that is this host."""
    in_use = config_dir.resolve() == Path(get_config_dir()).resolve()  # hbcored on this host starts with these files
    checked = run_preflight(config_dir, node or (get_local_node_name() if in_use else None), check_host=is_local)
    problems = list(checked.problems)
    store = VersionStore(config_dir)
    with contextlib.suppress(OSError):  # an unreadable file is among the problems already
        if in_use and (problem := members.check_files(store, store.read_files())):
            problems.append(problem)
    if is_local and checked.draft is not None:
        node = node or get_local_node_name()
        config = select_duties(checked.draft, node)
        if node in config.nodes:
            problems += readiness.find_problems(config, config_dir, node)
        problems += validate_ocf_resources(config, config_dir)
        problems += drbd.find_problems(config, config_dir, node)
        if targets := config.list_alert_targets(node):
            from hbcore.alerts.delivery import check_alert_targets  # slow to load

            problems += check_alert_targets(targets, config_dir)
    return replace(checked, problems=tuple(problems))
