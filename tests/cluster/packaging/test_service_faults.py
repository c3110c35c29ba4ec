"""Faults of units, init scripts and OCF agents, on servers with real systemd."""

from __future__ import annotations

import json
import shutil

import pytest

from tests.support.cluster.containers import VIP, Container
from tests.support.cluster.queries import until
from tests.support.cluster.workstation import NEEDS_SERVERS, Workstation, admin

__all__ = ["admin"]  # fixtures

pytestmark = [*NEEDS_SERVERS, pytest.mark.slow]
GENERATOR = "/lib/systemd/system-generators/systemd-sysv-generator"
INSTALL = r"""set -e
systemctl disable --now apache2
cd /etc/systemd/system
printf '[Service]\nExecStart=/bin/sleep infinity\n' >db.service
printf '[Service]\nType=forking\nKillMode=process\nExecStart=sh -c "sleep 999 & test ! -e /run/bad"\n' >forks.service
install /dev/stdin /etc/init.d/legacy <<'EOF'
#!/bin/sh
. /lib/lsb/init-functions
case $1 in
start) start-stop-daemon --start --oknodo --background --make-pidfile --pidfile /run/legacy --exec /bin/sleep 999;;
stop) start-stop-daemon --stop --oknodo --remove-pidfile --pidfile /run/legacy;;
status) status_of_proc -p /run/legacy /bin/sleep legacy;;
esac
EOF
install -D /dev/stdin /usr/lib/ocf/resource.d/site/vault <<'EOF'
#!/bin/sh
. $OCF_ROOT/lib/heartbeat/ocf-shellfuncs
case $1 in
start) # As in the tomcat agent, the service's user writes below HA_RSCTMP.
    install -d -o nobody $HA_RSCTMP/vault && setpriv --reuid nobody --regid nogroup --clear-groups \
        touch $HA_RSCTMP/vault/pid && touch /run/vault;;
stop) rm -f /run/vault;;
monitor) [ -e /run/vault ] || exit $OCF_NOT_RUNNING; ocf_is_probe || [ ! -e /run/read-only ] || exit $OCF_ERR_PERM;;
esac
EOF
systemctl daemon-reload
"""
DETACHED_UNIT = """[Service]
Type=oneshot
RemainAfterExit=yes
ExecStart=touch /run/detached
ExecStop=rm /run/detached
ExecStopPost=rm -f /run/detached
"""


@pytest.fixture
def servers(admin: Workstation) -> list[Container]:
    pair = [admin.add_server(), admin.add_server()]
    for server in pair:
        server.path(GENERATOR).parent.mkdir()
        shutil.copy(GENERATOR, server.path(GENERATOR))
        server.run(INSTALL)
    admin.run("cluster", "setup", "--profile", "vm", "node1", "node2", "--yes")
    return pair


def add_group(server: Container, arguments: str) -> None:
    server.run(f"hbctl group add {VIP} {arguments} --name main --prefer node1 --yes")


def has_address(server: Container) -> bool:
    return f"{VIP}/" in server.run("ip address")


def test_dead_service_of_a_generated_unit_is_restarted(servers: list[Container]) -> None:
    node1, _ = servers
    add_group(node1, "systemd:legacy")
    pid = node1.run("cat /run/legacy")
    node1.run(f"kill -KILL {pid}")
    until(lambda: node1.run("cat /run/legacy", check=False) not in ("", pid), 40, 1)


def test_helper_process_does_not_hide_a_dead_service(servers: list[Container]) -> None:
    node1, _ = servers
    node1.run(r"sed -i 's|^start)|start) tail -f /dev/null \&|' /etc/init.d/legacy")
    add_group(node1, "legacy")
    pid = node1.run("sleep 3; cat /run/legacy")  # the first monitors must see it running
    node1.run(f"kill -KILL {pid}")
    until(lambda: node1.run("cat /run/legacy", check=False) not in ("", pid), 40, 1)


@pytest.mark.parametrize("spec", ["legacy", "systemd:legacy"])
def test_service_whose_script_ignores_the_stop_does_not_run_on_two_nodes(servers: list[Container], spec: str) -> None:
    node1, node2 = servers
    add_group(node1, spec)
    node1.run("sed -i '1a test -x /usr/sbin/removed || exit 0' /etc/init.d/legacy")
    node1.run("hbctl group move main node2 --yes")
    node1.run("! kill -0 $(cat /run/legacy)")
    node2.run("kill -0 $(cat /run/legacy)")


def test_group_moves_when_its_unit_is_uninstalled(servers: list[Container]) -> None:
    node1, node2 = servers
    add_group(node1, "systemd:db")
    node1.run("systemctl stop db; rm /etc/systemd/system/db.service; systemctl daemon-reload")
    until(lambda: has_address(node2), 40, 1)


def test_helper_process_does_not_block_a_nonexclusive_group(servers: list[Container]) -> None:
    node1, node2 = servers
    add_group(node1, "systemd:forks --exclusive false")
    node1.run("touch /run/bad; systemctl stop forks")
    until(lambda: has_address(node2), 40, 1)


def test_helper_process_of_an_exclusive_group_is_killed_unless_its_unit_forbids_that(servers: list[Container]) -> None:
    node1, node2 = servers
    unit_file = "/etc/systemd/system/forks.service"
    node1.run(f"sed -i 's/sleep/env --ignore-signal=TERM sleep/' {unit_file}")
    node2.run(f"echo SendSIGKILL=no >>{unit_file}")
    add_group(node1, "systemd:forks")
    node1.run("touch /run/bad; pkill -KILL -xf 'sleep 999'")
    until(lambda: node2.execute("systemctl is-active forks").returncode == 0, 90, 1)
    node1.run("! pgrep -xf 'sleep 999'")
    node2.run("touch /run/bad; pkill -KILL -xf 'sleep 999'")
    until(lambda: '"blocked"' in node2.run("hbctl status --json", check=False), 90, 2)
    node2.run("pgrep -xf 'sleep 999'")


def test_unit_without_a_process_is_refused_or_a_risk_until_it_has_a_health_check(servers: list[Container]) -> None:
    node1, _ = servers

    def list_affected(server: Container) -> list[str]:
        risks = json.loads(server.run("hbctl risk list --json"))
        return [group for risk in risks if risk["name"] == "no-status" for group in risk["groups"]]

    def is_refused(command: str) -> bool:
        result = node1.execute(f"hbctl {command} --json")
        assert ('"unit-no-status"' in result.stdout) is bool(result.returncode), result
        return bool(result.returncode)

    for server in servers:
        server.path("/usr/lib/systemd/system/detached.service").write_text(DETACHED_UNIT)
    assert not is_refused("group add systemd:db systemd:legacy --name other --yes")
    add = f"group add {VIP} systemd:detached --name main --yes"
    assert is_refused(add) and not is_refused(f"{add} --policy detached:monitor_interval=never")
    until(lambda: all(list_affected(server) == [VIP] for server in servers), 30, 1)
    node1.run("hbctl resource check detached --group main --run 'test -e /run/detached' --yes")
    until(lambda: not any(map(list_affected, servers)), 30, 1)
    assert not is_refused("config check")


def test_masked_unit_does_not_run_on_two_nodes(servers: list[Container]) -> None:
    node1, node2 = servers
    for server in servers:
        server.path("/usr/lib/systemd/system/detached.service").write_text(DETACHED_UNIT)
    add_group(node1, "apache2 systemd:detached --resource-check detached run=true")
    node1.run("systemctl mask apache2; hbctl group move main node2 --yes")
    assert node1.execute("pgrep apache2").returncode == 1
    node1.run("systemctl unmask apache2")
    node2.run("systemctl mask detached")
    assert node2.execute("hbctl group move main node1 --yes").returncode == 1
    assert not node1.path("/run/detached").exists()
    assert "detached.service is masked" in node2.run("cat /var/log/ha-log")


def test_fault_that_an_agent_ignores_in_a_probe_is_detected(servers: list[Container]) -> None:
    node1, node2 = servers
    add_group(node1, "ocf:site:vault")
    node1.run("touch /run/read-only")
    until(lambda: has_address(node2), 40, 1)
