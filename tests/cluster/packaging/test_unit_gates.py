"""systemd refuses to start a unit without this node's permit or without its disk, on servers with real systemd."""

from __future__ import annotations

import json

import pytest

from tests.support.cluster.containers import VIP, Container
from tests.support.cluster.queries import until
from tests.support.cluster.workstation import NEEDS_SERVERS, Workstation, admin

__all__ = ["admin"]  # fixtures

pytestmark = NEEDS_SERVERS
# Like Debian's postgresql.service, the wrapper starts the database at boot. Every start is recorded on the root disk.
INSTALL = r"""set -e
systemctl disable --now apache2
mkdir -p /srv/db
cd /etc/systemd/system
install='[Install]\nWantedBy=multi-user.target\n'
printf "[Service]\nExecStartPre=touch /var/db-started\nExecStart=sleep infinity\n$install" >db.service
printf '[Unit]\nRequires=db.service\nAfter=db.service\n[Service]\nExecStart=sleep infinity\n' >app.service
printf "[Unit]\nWants=db.service\nAfter=db.service\n[Service]\nType=oneshot\nExecStart=true\n$install" >wrapper.service
systemctl enable wrapper
"""
INSTALL_GENERATOR = r"""set -e
install -D /dev/stdin /etc/systemd/system-generators/site <<'EOF'
#!/bin/sh
printf '[Mount]\nWhat=tmpfs\nType=tmpfs\nWhere=/srv/my-db\n' >"$1"/'srv-my\x2ddb.mount'
printf '[Service]\nExecStart=sleep infinity\n' >"$1/pod.service"
EOF
systemctl daemon-reload
"""
# Like Debian's postgresql@.service, the database requires its mounts.
REQUIRE_MOUNT = r"""set -e
printf '[Mount]\nWhat=tmpfs\nType=tmpfs\nWhere=/srv/db\n' >/etc/systemd/system/srv-db.mount
printf '[Unit]\nRequiresMountsFor=/srv/db/main\n' >>/etc/systemd/system/db.service
systemctl daemon-reload
"""
INSTALL_POOL_SCRIPT = """install -D /dev/stdin /etc/ha.d/resource.d/ZFS <<'EOF'
#!/bin/sh
case $2 in start) touch /run/$1 ;; stop) rm -f /run/$1 ;; *) [ -e /run/$1 ] && echo running || exit 3 ;; esac
EOF
"""
INSTALL_JOB = r"""set -e
cd /etc/systemd/system
printf '[Unit]\nRequisite=db.service\n[Service]\nType=oneshot\nExecStart=true\n' >job.service
printf '[Timer]\nOnCalendar=yearly\n' >job.timer
systemctl start job.timer
"""
FILESYSTEM = "ocf:heartbeat:Filesystem::device=tmpfs::directory=/srv/db::fstype=tmpfs"
MOUNT = "mount -t tmpfs tmpfs /srv/db"
EMERGENCY_PERMIT = "install -D /dev/null /run/hbcore/permits/db.service"  # docs/reference/systemd.md
DROP_IN_DIR = "/etc/systemd/system/db.service.d"
TIMEOUT_S = 90


@pytest.fixture
def servers(admin: Workstation) -> list[Container]:
    pair = [admin.add_server(), admin.add_server()]
    for server in pair:
        server.run(INSTALL)
    admin.run("cluster", "setup", "--profile", "vm", "node1", "node2", "--yes")
    return pair


def add_group(servers: list[Container], resources: str, unit: str = "db") -> None:
    servers[0].run(f"hbctl group add {VIP} {resources} --name main --prefer node1 --yes")
    until(lambda: all(has_gate(server, unit) for server in servers), TIMEOUT_S, 0.5)


def has_gate(server: Container, unit: str = "db") -> bool:
    return "gate" in server.run(f"systemctl show -P DropInPaths {unit}")


def try_start(server: Container, unit: str = "db") -> bool:
    return server.execute(f"systemctl restart {unit}").returncode == 0


def list_unit_alarms(server: Container) -> set[str]:
    return {alarm["code"] for alarm in server.status()["alarms"] if alarm["code"].startswith("alarm-unit")}


def test_unit_starts_only_on_the_owner_or_in_maintenance(servers: list[Container]) -> None:
    node1, node2 = servers
    add_group(servers, f"{FILESYSTEM} systemd:db")
    assert not try_start(node2)
    assert not try_start(node2, "app")
    assert try_start(node2, "wrapper")  # as in a package's postinst
    assert not node2.path("/var/db-started").exists()
    node1.run("systemctl restart hbcored")
    assert try_start(node1)

    node2.run("hbctl maintenance on --yes")
    node1.run("systemctl stop db && umount /srv/db")
    assert not try_start(node1)
    node2.run(MOUNT)
    assert try_start(node2)
    node2.run("systemctl stop db && umount /srv/db && hbctl maintenance off --yes")
    node1.run(f"hbctl group move main node2 --yes && systemctl stop hbcored && {MOUNT}")
    assert not try_start(node1)
    assert try_start(node2)


@pytest.mark.slow
def test_gate_holds_from_boot_without_hbcored_until_it_is_opened_or_removed(servers: list[Container]) -> None:
    node1, node2 = servers
    add_group(servers, f"{FILESYSTEM} systemd:db")
    assert node1.execute("hbctl system remove-gates --yes").returncode == 1
    node2.run("systemctl disable hbcored && systemctl enable db")
    node2.shut_down()
    node2.boot()
    node2.run(MOUNT)
    assert not try_start(node2)
    assert not node2.path("/var/db-started").exists()
    node2.run(EMERGENCY_PERMIT)
    assert try_start(node2)

    node2.run("systemctl stop db && umount /srv/db && rm /var/db-started")
    node2.run("systemctl start hbcored && systemctl stop hbcored")
    node2.run(MOUNT)
    assert not try_start(node2)
    report = json.loads(node2.run("umount /srv/db && hbctl system remove-gates --yes --json"))
    assert "gates-left-stopped" in [step["code"] for step in report["steps"]]
    assert node2.run("systemctl is-enabled db", check=False) == "disabled\n"
    assert not node2.path("/etc/systemd/system/srv-db.mount.d").exists()
    node2.shut_down()
    node2.boot()
    assert not node2.path("/var/db-started").exists()
    node2.run(MOUNT)
    assert try_start(node2)


@pytest.mark.slow
def test_only_the_owner_keeps_its_permit_when_hbcored_stops_in_maintenance(servers: list[Container]) -> None:
    node1, node2 = servers
    add_group(servers, "systemd:db")
    node1.run("hbctl maintenance on --yes")
    for server in servers:
        server.run("systemctl stop hbcored")
    assert try_start(node1)
    assert not try_start(node2)


@pytest.mark.slow
def test_standby_gets_no_permit_in_maintenance_if_the_data_is_in_a_pool(servers: list[Container]) -> None:
    node1, node2 = servers
    for server in servers:
        server.run(INSTALL_POOL_SCRIPT)
    add_group(servers, "ZFS::tank systemd:db")
    node2.run("hbctl maintenance on --yes")
    assert not try_start(node2)  # as by the upgrade of a package
    node1.run("systemctl stop db")
    assert try_start(node1)


@pytest.mark.slow
def test_gate_follows_the_configuration(servers: list[Container]) -> None:
    node1, node2 = servers
    for server in servers:  # an init script whose unit is an alias, like mysql
        server.run("cp /etc/init.d/apache2 /etc/init.d/httpd; ln -s apache2.service /lib/systemd/system/httpd.service")
        server.run("systemctl daemon-reload")
    add_group(servers, f"{FILESYSTEM} systemd:app systemd:db httpd")  # app pulls in a later unit
    assert not try_start(node2, "apache2")
    assert not list_unit_alarms(node2)
    node1.run("hbctl resource disable app --yes")
    node1.run("sed -i s,/srv/db,/srv/new, /etc/ha.d/haresources && hbctl config apply /etc/ha.d --yes")
    node1.run("hbctl resource enable app --yes")
    node1.run("systemctl is-active db && mountpoint /srv/new")
    node1.run("systemctl disable wrapper")
    assert "unit-left-pulled-in" in node1.execute("hbctl group remove main --yes --json").stdout
    node2.run("systemctl disable wrapper")
    node1.run("hbctl group remove main --yes")
    until(lambda: not any(map(has_gate, servers)), TIMEOUT_S, 0.5)
    assert all(map(try_start, servers))


@pytest.mark.slow
def test_init_script_starts_only_with_a_permit(servers: list[Container]) -> None:
    node1, node2 = servers
    add_group(servers, "lsb:apache2 --exclusive true", "apache2")
    assert node2.execute("/etc/init.d/apache2 start").returncode
    node1.run("systemctl is-active apache2 && hbctl group move main node2 --yes")
    node2.run("systemctl is-active apache2")
    assert node1.execute("/etc/init.d/apache2 start").returncode
    node2.run("hbctl system reload && hbctl maintenance on --yes && /etc/init.d/apache2 restart")


@pytest.mark.slow
def test_unit_with_the_data_of_an_ocf_agent_starts_only_in_maintenance(servers: list[Container]) -> None:
    for server in servers:
        server.run("cp /etc/systemd/system/db.service /etc/systemd/system/mariadb.service")
        server.run("cd /usr/lib/ocf/resource.d && mkdir site && cp heartbeat/Dummy site/mysql")
    add_group(servers, "ocf:site:mysql --exclusive true --local-data accept", "mariadb")
    assert not any(try_start(server, "mariadb") for server in servers)
    servers[0].run("hbctl maintenance on --yes")
    assert try_start(servers[0], "mariadb")


@pytest.mark.slow
def test_gate_that_is_not_in_effect_is_a_warning(servers: list[Container]) -> None:
    node1, node2 = servers
    node2.run(f"mkdir {DROP_IN_DIR} && mount -t tmpfs -o ro tmpfs {DROP_IN_DIR}")
    add_group([node1], "systemd:db")
    until(lambda: "alarm-unit-gates-failed" in list_unit_alarms(node2), TIMEOUT_S, 1)
    until(lambda: node1.execute("hbctl health").returncode == 1, TIMEOUT_S, 1)
    node2.run(rf"umount {DROP_IN_DIR} && printf '[Unit]\nAssertHost=\n' >{DROP_IN_DIR}/zzz.conf")
    until(lambda: list_unit_alarms(node2) == {"alarm-unit-ungated"}, TIMEOUT_S, 1)
    node2.run(f"mv {DROP_IN_DIR}/zzz.conf {DROP_IN_DIR}/override.conf && systemctl enable db")
    until(lambda: not list_unit_alarms(node2), TIMEOUT_S, 1)
    assert not try_start(node2)


@pytest.mark.slow
def test_generated_units_are_managed_and_gated(servers: list[Container]) -> None:
    node1, node2 = servers
    for server in servers:
        server.run(INSTALL_GENERATOR)
    add_group(servers, r"'systemd:srv-my\x2ddb.mount' systemd:pod", "pod")
    assert not try_start(node2, "/srv/my-db")
    assert not try_start(node2, "pod")
    node1.run("rm /run/systemd/generator/pod.service")  # as during a reload
    node1.run("hbctl group move main node2 --yes")
    node2.run("systemctl is-active pod")
    assert not list_unit_alarms(node2)


@pytest.mark.slow
@pytest.mark.parametrize("mount", [FILESYSTEM, "systemd:srv-db.mount"], ids=["agent", "unit"])
def test_refused_unit_does_not_mount_its_disk_on_a_standby(servers: list[Container], mount: str) -> None:
    node1, node2 = servers
    for server in servers:
        server.run(REQUIRE_MOUNT)
    add_group(servers, f"{mount} systemd:db")
    node2.shut_down()
    node2.boot()
    node2.run("systemctl start wrapper hbcored && ! mountpoint /srv/db")
    until(lambda: all(node["state"] == "online" for node in node1.status()["nodes"]), TIMEOUT_S, 1)
    node1.run("hbctl maintenance on --yes")
    node2.run("systemctl restart wrapper && ! mountpoint /srv/db")  # as in an upgrade
    assert not node2.path("/var/db-started").exists()
    assert try_start(node1)
    node1.run("hbctl maintenance off --yes && hbctl group move main node2 --yes")
    node1.run("systemctl stop hbcored && hbctl system remove-gates --yes")
    node1.run("systemctl restart wrapper && ! mountpoint /srv/db")


@pytest.mark.slow
def test_unordered_job_and_removal_of_a_required_mount_are_refused(servers: list[Container]) -> None:
    node1, node2 = servers
    for server in servers:
        server.run(REQUIRE_MOUNT)
        server.run("systemctl disable wrapper")
    node2.run(INSTALL_JOB)
    add = f"hbctl group add {VIP} systemd:srv-db.mount systemd:db --name main --yes --json"
    assert "unit-job-unordered" in node1.execute(add).stdout
    node2.run("sed -i 's/^Requisite=.*/&\\nAfter=db.service/' /etc/systemd/system/job.service; systemctl daemon-reload")
    add_group(servers, "systemd:srv-db.mount systemd:db")
    node1.run("hbctl resource disable db --yes")
    assert "unit-left-pulled-in" in node1.execute("hbctl resource remove srv-db.mount --yes --json").stdout


@pytest.mark.slow
def test_systemctl_reload_commits_an_edit_or_fails_if_it_would_stop_the_database(servers: list[Container]) -> None:
    add_group(servers, "systemd:db")
    database = servers[0].run("systemctl show -P MainPID db")
    for server in servers:
        server.run("systemctl disable wrapper")
        server.run("sed -i 's/systemd:db/& systemd:app/' /etc/ha.d/haresources && systemctl reload hbcored")
    until(lambda: servers[0].execute("systemctl is-active app").returncode == 0, TIMEOUT_S, 0.5)
    until(lambda: all(server.status()["groups"][0]["state"] == "started" for server in servers), TIMEOUT_S, 0.5)
    for server in servers:
        server.run("sed -i 's/ systemd:.*//' /etc/ha.d/haresources")
        assert server.execute("systemctl reload hbcored").returncode == 1
        assert "alarm-config-needs-operator" in {alarm["code"] for alarm in server.status()["alarms"]}
        server.run("systemctl is-active hbcored")
        server.run("test $(systemctl show -P MainPID hbcored) = $(cat /run/hbcore/hbcored.lock)")
    assert servers[0].run("systemctl show -P MainPID db") == database
