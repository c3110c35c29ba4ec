"""What `SystemdDriver` quotes from the journal of a real systemd."""

from __future__ import annotations

import sys
from pathlib import Path

from tests.support.cluster.containers import create_network
from tests.support.cluster.workstation import NEEDS_SERVERS

pytestmark = NEEDS_SERVERS
# The sync lets journald store the message before the job fails.
FAILING_UNIT = """[Service]
Type=oneshot
ExecStart=sh -c 'read cause </cause; echo "Error: $$cause"; journalctl --sync; exit 1'
"""
START_SCRIPT = """
import asyncio
from hbcore.agents.systemd import SystemdDriver
from hbcore.host.process.run import capture_output
print(asyncio.run(SystemdDriver(run_query=capture_output).run("failing.service", "start", 60))[2]["output"])
"""


def test_failed_start_does_not_quote_an_earlier_failure(tmp_path: Path) -> None:
    with create_network(tmp_path) as network:
        node = network.add()
        node.path("/etc/systemd/system/failing.service").write_text(FAILING_UNIT)
        node.run("systemctl start systemd-journald && echo repaired >/cause && ! systemctl start failing")
        output = node.run(f"echo current >/cause; {sys.executable} -c '{START_SCRIPT}'")
    assert "current" in output
    assert "repaired" not in output
