"""The `fast` profile with real daemons: it fails over in time, or refuses to start without real-time scheduling.

Judged by the client. Time limits are loose so that a busy host cannot fail a correct cluster.
"""

from __future__ import annotations

import shutil
import sys
from pathlib import Path

import pytest

from hbcore.lab.lab import TEMPLATE_DIR
from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import assert_one_owner, event_codes, until

TRY_REALTIME = "import os; os.sched_setscheduler(0, os.SCHED_RR, os.sched_param(10))"
OUTAGE_MS = 1500.0


@pytest.mark.slow
def test_fast_profile_fails_over_or_reports_missing_realtime_scheduling(tmp_path: Path) -> None:
    config = tmp_path / "ha.d"
    shutil.copytree(TEMPLATE_DIR, config)
    (config / "hbcore.yaml").write_text("schema: 1\nprofile: fast\n")
    with Cluster(config=config) as c:
        c.start()
        if c.run("node1", sys.executable, "-c", TRY_REALTIME).code != 0:
            log = c.directory("node1", "log") / "hbcored.err"
            until(lambda: "profile fast requires real-time scheduling" in log.read_text())
            assert until(lambda: not c.pids("node1", "hbcore")) and "hbcored did not start" in log.read_text()
            return
        c.wait_served(by="node1", timeout=40)
        values = {value["option"]: value for value in c.status("node1")["settings"]}
        assert (values["deadtime"]["value"], values["deadtime"]["profile"]) == ("100 ms", "fast")
        until(lambda: c.status("node1")["nodes"][1]["state"] == "online")
        powered_off_at = c.power_off("node1")["at"]
        c.wait_served(by="node2")
        report = c.report(powered_off_at)
        assert_one_owner(report)
        assert report["echo"]["ms"] <= OUTAGE_MS, report["echo"]
        assert "taken-over" in event_codes(c, "node2")
