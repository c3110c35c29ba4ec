"""Jobs of units that coincide with a stop, or with a restart of hbcored, on servers with real systemd."""

from __future__ import annotations

from functools import partial

import pytest

from hbcore.host import clock
from hbcore.model.config import SECOND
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
# Each service hangs while it opens a FIFO. MariaDB and PostgreSQL then treat signals as in a crash recovery.
STALL_STARTS = r"""set -e
systemd-tmpfiles --create --prefix /run/mysqld --prefix /run/postgresql
rm -rf /var/lib/mysql
install -d -o mysql /var/lib/mysql
runuser -u mysql mkfifo /var/lib/mysql/stall.so
printf '[mariadbd]\nplugin-dir=/var/lib/mysql\nplugin-load=stall.so\n' >/etc/mysql/mariadb.conf.d/zz.cnf
pg_createcluster "$(ls /usr/lib/postgresql)" stalled -d /var/lib/stalled -- --no-sync
runuser -u postgres mkfifo /var/lib/stalled/backup_label
"""
COMPOSE = "systemd:compose --resource-check compose systemd=container"
# Its ExecStopPost= is required but does nothing, so that the container ends only if the start was not interrupted.
INSTALL_COMPOSE = """
cat >/etc/systemd/system/compose.service <<'EOF'
[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=sh -c 'systemd-run --unit container tail -f /dev/null; sleep 15; while test -e /run/slow; do sleep 1; done'
ExecStop=systemctl stop container
ExecStopPost=true
EOF
systemctl daemon-reload
"""
# The unit "disk" stands for a file system. Its own order contradicts that of the group, and would hold up the helpers.
INSTALL_HELPERS = r"""set -e
cd /lib/systemd/system
unit() {
    printf "[Unit]\n$2\n[Service]\nExecStart=sleep infinity\nExecStop=sh -c '$3; echo $1 >>/var/stops'\n" >$1.service
}
unit disk 'After=app.service worker.service' true
unit app 'Wants=job.service unrelated.service' true
unit worker 'PartOf=app.service\nAfter=app.service' 'sleep 2'
unit job 'Requisite=worker.service\nAfter=worker.service' 'sleep 3'
unit unrelated 'Wants=worker.service\nAfter=app.service' 'until grep -q disk /var/stops; do sleep 0.5; done'
ln -s app.service shop.service
systemctl daemon-reload
"""
INSTALL_SLOW_STOP = r"""set -e
install /dev/stdin /etc/init.d/db <<'EOF'
#!/bin/sh
. /lib/lsb/init-functions
EOF
echo "ExecStop=sh -c 'while test -e /run/slow; do sleep 0.2; done'" >>/etc/systemd/system/db.service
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


@pytest.mark.slow
@pytest.mark.needs("mariadbd", "pg_virtualenv")
def test_stop_ends_the_start_of_stock_databases_and_of_a_oneshot_unit(servers: list[Container]) -> None:
    node1, _ = servers
    for server in servers:
        server.run(STALL_STARTS + INSTALL_COMPOSE)
    version = node1.run("ls /usr/lib/postgresql").strip()
    programs = {
        "systemd:mariadb": "mariadbd",
        f"systemd:postgresql@{version}-stalled": "postgres",
        COMPOSE: "tail",
        "mariadb": "mariadbd",  # the init script
    }
    for resource, program in programs.items():
        find_process = partial(node1.run, f"pgrep -x {program}", check=False)
        options = "--name main --exclusive true --local-data accept --prefer node1 --yes --no-wait"
        node1.run(f"hbctl group add {VIP} {resource} {options}")
        until(find_process, TIMEOUT_S, 1)
        node1.run("hbctl group stop main --yes")
        assert not find_process(), resource
        events = node1.run("hbctl events --json")
        assert "start-failed" not in events and "stop-failed" not in events, resource
        node1.run("hbctl group remove main --yes")


@pytest.mark.slow
def test_stop_fails_while_a_oneshot_unit_keeps_starting(servers: list[Container]) -> None:
    node1, node2 = servers
    for server in servers:
        server.run(INSTALL_COMPOSE)
    node1.run("sed /ExecStopPost/d /etc/systemd/system/compose.service >/etc/systemd/system/untidy.service")
    assert "unit-oneshot-no-cleanup" in node1.run("hbctl group add systemd:untidy --dry-run --json", check=False)
    node1.run("touch /run/slow")
    node1.run(f"hbctl group add {VIP} {COMPOSE} --name main --exclusive true --prefer node1 --yes --no-wait")
    until(lambda: node1.run("pgrep -x tail", check=False), TIMEOUT_S, 1)
    node1.run("hbctl group move main node2 --yes --no-wait")
    until(lambda: "stop-failed" in node1.run("hbctl events --json"), TIMEOUT_S, 3)
    assert not node2.run("pgrep -x tail", check=False)

    node1.run("rm /run/slow; hbctl group cleanup main --yes --no-wait")
    until(lambda: node2.run("pgrep -x tail", check=False), TIMEOUT_S, 1)
    assert not node1.run("pgrep -x tail", check=False)


@pytest.mark.slow
def test_start_by_hand_does_not_fail_a_stop_in_progress(servers: list[Container]) -> None:
    node1, _ = servers
    for server in servers:
        server.run(INSTALL_SLOW_STOP)
    for resource in ("systemd:db", "db"):
        node1.run(f"hbctl group add {VIP} {resource} --name main --exclusive true --prefer node1 --yes")
        node1.run("touch /run/slow; hbctl group stop main --yes --no-wait")
        until(lambda: node1.run("systemctl show -P ActiveState db").strip() == "deactivating", TIMEOUT_S)
        node1.run("systemctl restart --no-block db; sleep 3; rm /run/slow")
        node1.run("hbctl group remove main --yes")
        assert "stop-failed" not in node1.run("hbctl events --json"), resource
        assert node1.execute("systemctl is-active db").returncode != 0, resource


@pytest.mark.slow
def test_planned_stop_waits_for_the_units_own_timeout(servers: list[Container]) -> None:
    node1, _ = servers
    for server in servers:
        server.run(INSTALL_SLOW_STOP)
    node1.run(f"hbctl group add {VIP} systemd:db --name main --prefer node1 --policy db:stop_timeout=1 --yes")
    node1.run("touch /run/slow; hbctl group stop main --yes --no-wait")
    until(lambda: node1.run("systemctl show -P ActiveState db").strip() == "deactivating", TIMEOUT_S)
    node1.run("sleep 4; rm /run/slow")
    until(lambda: node1.status()["groups"][0]["state"] == "stopped", TIMEOUT_S, 1)
    assert "stop-failed" not in node1.run("hbctl events --json")
    assert int(node1.run("cat /run/hbcore/stop-deadline")) > clock.now_ns() + 30 * SECOND


@pytest.mark.slow
def test_start_of_hbcored_waits_for_its_stop(servers: list[Container]) -> None:
    node1, _ = servers
    node1.run(INSTALL_SLOW_STOP)
    node1.run(f"hbctl group add {VIP} systemd:db --name main --prefer node1 --yes")
    pid = read_pid(node1)
    node1.run(
        "touch /run/slow; systemctl stop --no-block hbcored; (sleep 10; rm /run/slow) & hbctl cluster start; wait"
    )
    assert node1.run("systemctl is-active hbcored").strip() == "active"
    assert read_pid(node1) != pid


@pytest.mark.slow
def test_stop_that_replaces_a_restart_ends_hbcored(servers: list[Container]) -> None:
    node1, node2 = servers
    node1.run(f"hbctl group add {VIP} systemd:db --name main --prefer node1 --yes")
    await_successor = 'until [ "$(pgrep -c hbcored)" -gt "$count" ]; do sleep 0.02; done'
    node1.run(
        f"count=$(pgrep -c hbcored); systemctl restart --no-block hbcored; {await_successor}; systemctl stop hbcored"
    )
    until(lambda: not node1.run("pgrep hbcored", check=False))
    until(lambda: node2.execute("systemctl is-active db").returncode == 0, TIMEOUT_S, 1)


@pytest.mark.system
def test_restart_of_a_unit_together_with_hbcored_does_not_deadlock(servers: list[Container]) -> None:
    """Needrestart runs `systemctl restart apache2 hbcored` after the upgrade of a library."""
    node1, _ = servers
    options = "--exclusive false --resource-check apache2 http=http://127.0.0.1/ --prefer node1"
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


@pytest.mark.slow
def test_helpers_stop_before_their_unit_when_hbcored_stops_and_at_shutdown(servers: list[Container]) -> None:
    node1, node2 = servers
    for server in servers:
        server.run(INSTALL_HELPERS)
    node1.run(f"hbctl group add {VIP} systemd:disk systemd:shop --name main --prefer node1 --yes")
    node1.run("systemctl stop hbcored")
    assert node1.run("cat /var/stops").split() == ["job", "worker", "app", "disk"]

    until(lambda: node2.status()["groups"][0]["state"] == "started", TIMEOUT_S, 1)
    until(lambda: node2.execute("systemctl is-active job").returncode == 0, TIMEOUT_S, 1)
    node2.shut_down()
    node2.boot()
    assert node2.run("cat /var/stops").split() == ["job", "worker", "app", "disk", "unrelated"]
