"""Check that this host can use its fence devices and its watchdog, without contacting them."""

from __future__ import annotations

import os
import shutil

from hbcore.config.syntax.lines import ProblemReport
from hbcore.host.fence_agent_paths import SEARCH_PATH
from hbcore.model.config import ClusterConfig, Problem


def find_problems(config: ClusterConfig) -> tuple[Problem, ...]:
    """Warn about missing fence agents and a missing watchdog.

    These are not errors: groups still run without a fence device, and the status shows an alarm.
    """
    findings = ProblemReport("hbcore.yaml")
    for device in config.fencing:
        if shutil.which(device.agent, path=SEARCH_PATH) is None:
            findings.warning(device.location.line, "fencing-missing", agent=device.agent, node=device.node)
    ha_cf = ProblemReport("ha.cf")
    if config.watchdog and not os.path.exists(config.watchdog):
        ha_cf.warning(0, "watchdog-missing", device=config.watchdog)
    return (*findings.finish(), *ha_cf.finish())
