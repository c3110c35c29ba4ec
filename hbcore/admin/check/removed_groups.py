"""Warn about groups that run on this node but are no longer in the configuration.

`hbctl system reload` would refuse such a configuration (`hbcore.daemon.hot_restart`); this check reports it in advance.
"""

from __future__ import annotations

from hbcore.admin import local_daemon
from hbcore.api.client.public import ControlError
from hbcore.api.schema import ClusterStatus
from hbcore.config.syntax.lines import ProblemReport
from hbcore.model.config import ClusterConfig, Problem

STATUS_TIMEOUT_S = 3.0


def check_removed_groups(config: ClusterConfig) -> tuple[Problem, ...]:
    """Return a warning for each removed or renamed group that is active here, or () if hbcored does not answer."""
    try:
        status = local_daemon.get_status(timeout_s=STATUS_TIMEOUT_S)
    except ControlError:
        return ()
    return find_removed_groups(config, status)


def find_removed_groups(config: ClusterConfig, status: ClusterStatus) -> tuple[Problem, ...]:
    """Return a warning for each group that hbcored runs on the status's node, but that `config` lacks."""
    if status.is_pacemaker:  # its groups do not come from haresources
        return ()
    findings = ProblemReport("haresources")
    configured = {group.name: group for group in config.groups}
    for group in status.groups:
        if group.name in configured or all(r.state == "stopped" or r.node != status.node for r in group.resources):
            continue
        resource_names = {r.name for r in group.resources}
        renamed = next((g for g in config.groups if resource_names & {r.name for r in g.resources}), None)
        if renamed is None:
            findings.warning(0, "group-removed-while-running", group=group.display_name)
        else:
            findings.warning(renamed.location.line, "group-renamed", group=group.name, new_name=renamed.name)
    return findings.finish()
