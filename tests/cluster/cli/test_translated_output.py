"""hbctl translates messages from real daemons: its Chinese output must contain no common English words."""

from __future__ import annotations

import re
import sys

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import until, wait_event

pytestmark = pytest.mark.system

ENGLISH = re.compile(r"\b(the|is|was|not|and|of|it|has)\b")


def test_failover_is_shown_in_chinese(cluster: Cluster) -> None:
    cluster.power_off("node1")
    cluster.wait_served(by="node2")
    wait_event(cluster, "node2", "group-started")
    hbctl = "env", "HBCORE_LANG=zh", sys.executable, "-m", "hbcore.cli.hbctl"
    for command in (["status"], ["events"], ["standby", "--dry-run"], ["report"]):
        result = cluster.run("node2", *hbctl, *command)
        output = result.out + result.err
        assert result.code != 2 and not output.isascii() and not ENGLISH.search(output), output
    # The results of operations pass through the engine with their codes, and must still be recorded.
    until(lambda: "taken over by" in cluster.hbctl("node2", "replay").out)
    assert cluster.hbctl("node2", "replay").out.rstrip().endswith("replay matches")
