"""The exporter as a service of a real systemd. Judged by its process's credentials and by scraping it."""

from __future__ import annotations

import re
import sys

import pytest

from tests.support.cluster.containers import VIP, Container
from tests.support.cluster.queries import until
from tests.support.cluster.workstation import NEEDS_SERVERS, Workstation, admin

__all__ = ["admin"]  # fixtures

pytestmark = NEEDS_SERVERS
SCRAPE = "import urllib.request as r; print(r.urlopen('http://127.0.0.1:9694/metrics').read().decode())"


def wait_for_metric(server: Container, line: str) -> None:
    until(lambda: line in server.run(f'{sys.executable} -c "{SCRAPE}"', check=False).splitlines(), 60, 1)


@pytest.mark.slow
def test_exporter_reports_a_running_and_a_stopped_daemon_without_root(admin: Workstation) -> None:
    server = admin.add_server()
    server.run("install -d -m 750 /run/hbcore")  # as a daemon that fails to start leaves it
    server.run("hbctl system install monitoring && systemctl start hbtui-exporter")
    wait_for_metric(server, "hbcore_up 0.0")
    process = server.run("cat /proc/$(systemctl show --property=MainPID --value hbtui-exporter)/status")
    assert re.search(r"^Uid:(\t[1-9]\d*){4}$", process, re.M)

    admin.add_server()
    admin.run_json("cluster", "setup", "node1", "node2", "--address", VIP, "--yes")
    wait_for_metric(server, "hbcore_up 1.0")
    server.run("systemctl stop hbcored")
    wait_for_metric(server, "hbcore_up 0.0")
