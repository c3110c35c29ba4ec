"""Starts of units that coincide with a stop, or with a restart of hbcored, on servers with real systemd."""

from __future__ import annotations

import pytest

from tests.support.cluster.containers import VIP, Container
from tests.support.cluster.queries import until
from tests.support.cluster.workstation import NEEDS_SERVERS, Workstation, admin

__all__ = ["admin"]  # fixtures

pytestmark = NEEDS_SERVERS
# As with the unit of an init script, systemd leaves the service running if it cancels the start.
INSTALL = r"""set -e
systemctl disable --now apache2
install /dev/stdin /usr/local/bin/start-db <<'EOF'
#!/bin/sh
setsid sleep 12345 &
echo $! >/run/db.pid
[ ! -e /var/dirty ] || echo $! >>/var/attempts
while [ -e /var/dirty ]; do sleep 0.2; done
EOF
cat >/etc/systemd/system/db.service <<'EOF'
[Service]
Type=forking
PIDFile=/run/db.pid
ExecStart=/usr/local/bin/start-db
KillMode=process
TimeoutStartSec=2
EOF
touch /var/attempts
systemctl daemon-reload
"""
# The hot restart begins only when Apache is back, which is what it would wait for if it lost the race with the check.
DELAY_RESTART = r"""set -e
install -D -m 644 /dev/stdin /run/systemd/system/hbcored.service.d/delay.conf <<EOF
[Service]
ExecStop=
ExecStop=sh -c 'touch /run/stopping; until test -e /run/stopped && systemctl -q is-active apache2; do sleep 1; done'
$(grep ^ExecStop= "$(systemctl show -P FragmentPath hbcored)")
EOF
install -D -m 644 /dev/stdin /run/systemd/system/apache2.service.d/delay.conf <<EOF
[Service]
ExecStopPost=sh -c 'until test -e /run/stopping; do sleep 0.2; done; touch /run/stopped'
EOF
systemctl daemon-reload
"""
TIMEOUT_S = 120


@pytest.fixture
def servers(admin: Workstation) -> list[Container]:
    pair = [admin.add_server(), admin.add_server()]
    for server in pair:
        server.run(INSTALL)
    admin.run("cluster", "setup", "--profile", "vm", "node1", "node2", "--yes")
    return pair


def read_pid(server: Container) -> str:
    return server.run("cat /run/hbcore/hbcored.lock").strip()


def wait_restarted(server: Container, old_pid: str) -> None:
    until(lambda: read_pid(server) != old_pid and "daemon-reloaded" in server.run("cat /var/log/ha-log"), TIMEOUT_S, 1)


def wait_started(server: Container) -> None:
    until(lambda: not server.run("systemctl list-jobs --no-legend").strip(), TIMEOUT_S, 1)
    until(lambda: server.status()["groups"][0]["state"] == "started", TIMEOUT_S, 1)
    assert server.status()["groups"][0]["node"] == "node1"
    assert "start-failed" not in server.run("hbctl events --json")


def begin_recovery(server: Container) -> str:
    """Start the stopped group, and return the PID of its database."""
    server.run(": >/var/attempts; touch /var/dirty; hbctl group start main --yes --no-wait")
    return until(lambda: server.run("cat /var/attempts").strip(), TIMEOUT_S, 1)


@pytest.mark.slow
def test_recovery_ends_with_a_stop_but_outlasts_the_unit_timeout_and_a_restart(servers: list[Container]) -> None:
    node1, _ = servers
    node1.run(f"hbctl group add {VIP} systemd:db --name main --prefer node1 --yes && hbctl group stop main --yes")
    database = begin_recovery(node1)
    node1.run("hbctl group stop main --yes")
    assert node1.execute(f"kill -0 {database}").returncode != 0

    database = begin_recovery(node1)
    pid = read_pid(node1)
    node1.run("systemctl restart --no-block hbcored")
    wait_restarted(node1, pid)
    assert node1.run("systemctl show -P ActiveState db").strip() == "activating"
    node1.run("rm /var/dirty")
    wait_started(node1)
    assert node1.run("systemctl show -P MainPID db").strip() == database


@pytest.mark.system
@pytest.mark.parametrize("exclusive", ["false", pytest.param("true", marks=pytest.mark.slow)])
def test_restart_of_a_unit_together_with_hbcored_does_not_deadlock(servers: list[Container], exclusive: str) -> None:
    """Needrestart runs `systemctl restart apache2 hbcored` after the upgrade of a library."""
    node1, _ = servers
    options = f"--exclusive {exclusive} --resource-check apache2 http=http://127.0.0.1/ --prefer node1"
    node1.run(f"hbctl group add {VIP} systemd:apache2 --name main {options} --yes")
    node1.run(DELAY_RESTART)
    pid = read_pid(node1)
    # systemctl queues one job after the other. The deadlock needs the first to begin in between.
    node1.run("systemctl restart --no-block apache2")
    until(lambda: node1.run("systemctl show -P ActiveState apache2").strip() == "deactivating")
    node1.run("systemctl restart --no-block hbcored")
    wait_restarted(node1, pid)
    wait_started(node1)
    node1.run(f"curl --fail --silent http://{VIP}/")
