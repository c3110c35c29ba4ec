"""Groups that run here and are not in the files any more: `hbctl restart` would refuse these files.

Owns that warning, before a restart is tried; hbcore/daemon/hot_restart.py refuses it. Must not know how groups are
stopped.
"""

from __future__ import annotations

from hbcore.admin import local_daemon
from hbcore.api.client.public import ControlError
from hbcore.config.syntax.lines import ProblemReport
from hbcore.model.config import ClusterConfig, Problem

ASK_S = 3.0


def left_out(config: ClusterConfig) -> tuple[Problem, ...]:
    """By what hbcored says now; nothing where none runs."""
    try:
        status = local_daemon.status(seconds=ASK_S)
    except ControlError:
        return ()
    found = ProblemReport("haresources")
    named = {group.name: group for group in config.groups}
    for group in status.groups:
        if group.name in named or all(r.state == "stopped" or r.node != status.node for r in group.resources):
            continue
        known = {r.name for r in group.resources}
        now = next((g for g in config.groups if known & {r.name for r in g.resources}), None)
        if now is None:
            found.warning(0, "group-left-out", group=group.name)
        else:
            found.warning(now.location.line, "group-renamed", group=group.name, now=now.name)
    return found.finish()
