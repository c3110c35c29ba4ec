"""Faults of units, init scripts and OCF agents, on servers with real systemd."""

from __future__ import annotations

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
printf '[Service]\nExecStart=/bin/sleep infinity\n' | tee db.service app.service
printf '[Unit]\nWants=db.service\n[Service]\nType=oneshot\nExecStart=/bin/true\n' >wrapper.service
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
[ -e /run/uninstalled ] && exit $OCF_ERR_INSTALLED
case $1 in
start) touch /run/vault;;
stop) rm -f /run/vault;;
monitor) [ -e /run/vault ] || exit $OCF_NOT_RUNNING; ocf_is_probe || [ ! -e /run/read-only ] || exit $OCF_ERR_PERM;;
esac
EOF
systemctl daemon-reload
"""
DETACHED_UNIT = "[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=touch /run/detached\nExecStop=rm /run/detached"
ADD_DEPENDENCY = r"printf '[Unit]\nWants=wrapper.service\n' >>/etc/systemd/system/app.service; systemctl daemon-reload"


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


@pytest.mark.parametrize("spec", ["legacy", "systemd:legacy"])
def test_dead_service_of_an_init_script_is_restarted(servers: list[Container], spec: str) -> None:
    node1, _ = servers
    add_group(node1, spec)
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
    assert node1.execute("hbctl group move main node2 --yes").returncode == 1
    node1.run("kill -0 $(cat /run/legacy)")
    assert not node2.path("/run/legacy").exists()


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


def test_dependency_on_the_unit_of_another_group_is_reported_and_refused(servers: list[Container]) -> None:
    node1, node2 = servers
    add_group(node1, "systemd:db")
    node1.run("hbctl group add systemd:app --name app --prefer node2 --yes")
    node2.run(ADD_DEPENDENCY)
    until(lambda: "alarm-unit-dependency" in [alarm["code"] for alarm in node2.status()["alarms"]], 45, 2)
    refused = node2.execute("hbctl config check --json")
    assert refused.returncode == 1 and '"unit-dependency"' in refused.stdout
    node2.run("systemctl restart hbcored")
    until(lambda: "alarm-unit-dependency" in node2.run("hbctl status --json", check=False), 45, 2)


def test_unit_that_pulls_in_another_before_its_mount_is_refused(servers: list[Container]) -> None:
    node1, _ = servers
    node1.run(ADD_DEPENDENCY)
    mount = "ocf:heartbeat:Filesystem::device=tmpfs::directory=/srv::fstype=tmpfs"
    refused = node1.execute(f"hbctl group add systemd:app {mount} systemd:db --yes --json")
    assert refused.returncode == 1 and '"unit-order"' in refused.stdout
    add_group(node1, f"{mount} systemd:app systemd:db")


def test_dependency_through_a_target_is_refused(servers: list[Container]) -> None:
    node1, _ = servers
    add_group(node1, "systemd:db")
    node1.run("cd /etc/systemd/system; echo '[Unit]' >stack.target; systemctl add-wants stack.target db")
    node1.run("systemctl add-wants app.service stack.target")
    refused = node1.execute("hbctl group add systemd:app --yes --json")
    assert refused.returncode == 1 and '"unit-dependency"' in refused.stdout
    node1.run("systemctl add-wants sysinit.target db")
    node1.run("hbctl group add systemd:apache2 --yes")


def test_masked_unit_does_not_run_on_two_nodes(servers: list[Container]) -> None:
    node1, node2 = servers
    for server in servers:
        server.path("/usr/lib/systemd/system/detached.service").write_text(DETACHED_UNIT)
    add_group(node1, "apache2 systemd:detached")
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


def test_group_returns_from_a_node_that_lacks_the_software(servers: list[Container]) -> None:
    node1, node2 = servers
    node2.run("touch /run/uninstalled")
    add_group(node1, "ocf:site:vault")
    until(lambda: node1.execute("hbctl health").returncode == 1, 30, 1)
    assert node1.execute("hbctl group move main node2 --yes").returncode == 1
    until(node1.path("/run/vault").exists, 30)
