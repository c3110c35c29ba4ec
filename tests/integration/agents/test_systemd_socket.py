"""`SystemdDriver` on the private socket of a real systemd."""

from __future__ import annotations

import sys
from pathlib import Path

from tests.support.cluster.containers import create_network
from tests.support.cluster.workstation import NEEDS_SERVERS

pytestmark = NEEDS_SERVERS
REEXECUTING_UNIT = """[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -c 'systemctl daemon-reexec; echo start >>/operations'
ExecStop=sh -c 'systemctl daemon-reexec; echo stop >>/operations'
"""
SCRIPT = """
import asyncio
from hbcore.agents.systemd import SystemdDriver
for operation in ("start", "status", "stop", "status"):
    print(asyncio.run(SystemdDriver().run("test.service", operation, 60))[0].name)
"""


def test_jobs_need_no_system_bus_and_survive_a_reexecution(tmp_path: Path) -> None:
    with create_network(tmp_path) as network:
        node = network.add()
        node.path("/etc/systemd/system/test.service").write_text(REEXECUTING_UNIT)
        node.run("systemctl mask --now dbus.socket dbus.service")
        assert node.run(f"{sys.executable} -c '{SCRIPT}'").split() == ["OK", "RUNNING", "OK", "STOPPED"]
        assert node.run("cat /operations").split() == ["start", "stop"]
