"""Check that this host can use its fence devices and its watchdog, without contacting them."""

from __future__ import annotations

import os
import shutil

from hbcore.config.syntax.lines import ProblemReport
from hbcore.host.fence_agent_paths import SEARCH_PATH
from hbcore.host.watchdog_setup import is_watchdog_unsound
from hbcore.model.config import ClusterConfig, Problem


def find_problems(config: ClusterConfig, node: str) -> tuple[Problem, ...]:
    """Warn about missing fence agents and a missing watchdog, and refuse a watchdog that could be paused.

    What is missing is no error: groups still run without a fence device, and the status shows an alarm.
    """
    findings = ProblemReport("hbcore.yaml")
    for device in config.fencing:
        if shutil.which(device.agent, path=SEARCH_PATH) is None:
            findings.warning(device.location.line, "fencing-missing", agent=device.agent, node=device.node)
    ha_cf = ProblemReport("ha.cf")
    if config.watchdog and not os.path.exists(config.watchdog):
        ha_cf.warning(0, "watchdog-missing", device=config.watchdog)
    if any(group.exclusive for group in config.groups) and is_watchdog_unsound(config, node):
        ha_cf.refuse(0, "watchdog-may-pause", node=node)
    return (*findings.finish(), *ha_cf.finish())
