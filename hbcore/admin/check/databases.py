"""Ask each database of a changed group where its data is, and refuse a place that does not move with the group."""

from __future__ import annotations

import os
import re
import shlex
import subprocess
from collections.abc import Iterator
from pathlib import Path

from hbcore.config.data_location import iter_moving_databases, list_data_mounts, list_resources_with_primaries
from hbcore.config.mounts import ZFS_AGENT
from hbcore.config.syntax.lines import ProblemReport
from hbcore.model.config import ClusterConfig, GroupDef, Problem, Resource
from hbcore.service_profiles import DATA_PARAMETERS, DataQuery

QUERY_TIMEOUT_S = 10.0


def find_problems(config: ClusterConfig, node: str, previous: ClusterConfig | None) -> tuple[Problem, ...]:
    """Return an error for each database outside its group's mounts, unless `previous` has it with the same mounts."""
    findings = ProblemReport("haresources")
    unchanged = {(item.identity, mounts) for _, item, mounts in _iter_databases(previous)} if previous else set()
    for group, database, mounts in _iter_databases(config):
        if node not in group.prefer or (database.identity, mounts) in unchanged:
            continue
        directory = _find_data_directory(database, mounts)
        if not directory:  # a refusal would exclude every build of the database that lacks the tool
            findings.warning(group.location.line, "database-location-unknown", resource=database.name)
        elif not any(_is_inside(directory, mount) for mount in mounts):
            findings.error(group.location.line, "database-outside-storage", resource=database.name, path=directory)
    return findings.finish()


def _iter_databases(config: ClusterConfig) -> Iterator[tuple[GroupDef, Resource, frozenset[str]]]:
    """Yield each database with its group's mount points, if there are any. Those of a ZFS pool are not known."""
    for group in config.groups:
        for database in iter_moving_databases(group):
            resources = list_resources_with_primaries(config.groups, group)
            mounts = frozenset(list_data_mounts(resources))
            if mounts and not any(item.base_kind == ZFS_AGENT for item in resources):
                yield group, database, mounts


def _find_data_directory(database: Resource, mounts: frozenset[str]) -> str:
    """Return where the database keeps its data, or "" if that is unknown."""
    if database.agent == "ocf":
        parameter, default = DATA_PARAMETERS[database.base_kind]
        return database.parameters.get(parameter) or default
    if (profile := database.profile) is None:
        return ""
    if profile.data_query is not None:
        return _ask_data_directory(profile.data_query)
    # This database has no tool to ask, so assume that a mount at its package's data directory holds its data.
    usual = Path(profile.data_dir)
    return next((mount for mount in mounts if usual.is_relative_to(mount) or Path(mount).is_relative_to(usual)), "")


def _ask_data_directory(query: DataQuery) -> str:
    """Return the directory, or "" if the database's tool is missing or fails."""
    try:
        output = subprocess.run(
            shlex.split(query.command), capture_output=True, timeout=QUERY_TIMEOUT_S, check=True
        ).stdout
    except (OSError, subprocess.SubprocessError):
        return ""
    *_, directory = query.default, *re.findall(query.pattern, os.fsdecode(output), re.MULTILINE)
    return str(directory)


def _is_inside(directory: str, mount_point: str) -> bool:
    """True if the directory is on the mount. Links below the mount point are not followed: the mount hides them."""
    if Path(os.path.normpath(directory)).is_relative_to(mount_point):
        return True
    return Path(os.path.realpath(directory)).is_relative_to(os.path.realpath(mount_point))
