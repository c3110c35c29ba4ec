"""Check that this host can use the devices under `fencing` in hbcore.yaml, without contacting them."""

from __future__ import annotations

import shutil
from pathlib import Path

from hbcore.config.syntax.lines import ProblemReport
from hbcore.host.fence_agent_paths import SEARCH_PATH
from hbcore.host.storage.secret_files import read_secret
from hbcore.model.config import ClusterConfig, Problem


def find_problems(config: ClusterConfig) -> tuple[Problem, ...]:
    """Warn about missing fence agents and unreadable secret files.

    These are not errors: groups still run without a fence device, and the status shows an alarm.
    """
    findings = ProblemReport("hbcore.yaml")
    for device in config.fencing:
        if shutil.which(device.agent, path=SEARCH_PATH) is None:
            findings.warning(device.location.line, "fencing-missing", agent=device.agent, node=device.node)
        for _, path in device.secrets:
            try:
                read_secret(Path(path))
            except OSError as error:
                findings.warning(
                    device.location.line, "fencing-file", path=path, node=device.node, reason=error.strerror or ""
                )
    return findings.finish()
