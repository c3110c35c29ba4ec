"""Groups that run here and are not in the files any more: `hbctl restart` would refuse these files.

Owns that warning, before a restart is tried; hbcore/daemon/hot_restart.py refuses it. Must not know how groups are
stopped.
"""

from __future__ import annotations

from hbcore.admin import local_daemon
from hbcore.api.client.public import ControlError
from hbcore.config.syntax.lines import ProblemReport
from hbcore.model.config import ClusterConfig, Problem

STATUS_TIMEOUT_S = 3.0


def check_removed_groups(config: ClusterConfig) -> tuple[Problem, ...]:
    """By what hbcored says now; nothing where none runs."""
    try:
        status = local_daemon.get_status(timeout_s=STATUS_TIMEOUT_S)
    except ControlError:
        return ()
    findings = ProblemReport("haresources")
    configured = {group.name: group for group in config.groups}
    for group in status.groups:
        if group.name in configured or all(r.state == "stopped" or r.node != status.node for r in group.resources):
            continue
        resource_names = {r.name for r in group.resources}
        renamed = next((g for g in config.groups if resource_names & {r.name for r in g.resources}), None)
        if renamed is None:
            findings.warning(0, "group-left-out", group=group.name)
        else:
            findings.warning(renamed.location.line, "group-renamed", group=group.name, now=renamed.name)
    return findings.finish()
