"""Put running and enabled services under cluster control, on servers with real systemd and Debian's own units."""

from __future__ import annotations

import json
import shutil
import sys
from typing import Any

import pytest

from tests.support.cluster.containers import NET, Container
from tests.support.cluster.queries import until
from tests.support.cluster.workstation import NEEDS_SERVERS, Workstation, admin

__all__ = ["admin"]  # fixtures

pytestmark = [*NEEDS_SERVERS, pytest.mark.slow]
SETUP = ("cluster", "setup", "--profile", "vm")  # so that a busy test machine moves no group
GENERATOR = "/lib/systemd/system-generators/postgresql-generator"
INSTALL_POSTGRESQL = """set -e
rm -rf /etc/postgresql/*
version=$(ls /usr/lib/postgresql | tail -1)
for name in shop local; do pg_createcluster $version $name -- --no-sync >&2; done
systemctl enable --now postgresql
echo $version
"""
LIST_USABLE_SERVICES = """from hbcore.admin.inventory import Path, list_services
print(*(service.name for service in list_services(Path("/etc/ha.d")) if not service.restriction))"""
INSTALL_SERVICES = r"""set -e
cd /lib/systemd/system
install='[Install]\nWantedBy=multi-user.target\n'
printf "[Service]\nExecStart=/bin/sleep infinity\n${install}Alias=jobs.service\n" >queue.service
printf "[Socket]\nListenStream=/run/queue\n$install" >queue.socket
systemctl enable --now queue.socket queue.service
mkdir -p /etc/ha.d/resource.d /srv/queue
cat >/etc/ha.d/resource.d/worker <<'EOF'
#!/bin/sh
case $1 in
start) touch /run/worker;;
stop) rm -f /run/worker;;
status) if [ -e /run/worker ]; then echo running; else echo stopped; exit 3; fi;;
esac
EOF
chmod +x /etc/ha.d/resource.d/worker
touch /run/worker /srv/queue/data
"""
INSTALL_LINKED_UNIT = r"""set -e
printf '[Service]\nExecStart=sleep infinity\n[Install]\nWantedBy=multi-user.target\n' >/srv/shop.service
cd /etc/systemd/system
printf '[Timer]\nOnCalendar=daily\n' >shop.timer
printf '[Path]\nPathExists=/run/order\n' >shop.path
printf '[Socket]\nListenStream=/run/shop\n' >shop.socket
systemctl enable --now /srv/shop.service
"""
INSTALL_ORDERED_UNITS = """set -e
for unit in multi-user.target hbcored.service; do
cat >/etc/systemd/system/after-${unit%.*}.service <<EOF
[Unit]
After=$unit
[Service]
ExecStart=sleep infinity
ExecStop=sh -c 'systemctl show -P ActiveState hbcored >/srv/hbcored-state'
EOF
done
"""
INSTALL_HELPERS = r"""set -e
unit() { printf "[Service]\nExecStart=sleep infinity\n[Unit]\n$2\n" >/etc/systemd/system/$1.service; }
unit app 'Wants=bound.service direct.service chained.service early.service absent.service'
unit bound 'BindsTo=app.service\nAfter=app.service'
unit direct 'PartOf=app.service\nAfter=app.service'
unit chained 'PartOf=bound.service\nAfter=bound.service'
unit early 'PartOf=app.service\nBefore=app.service'
"""
BREAK_APACHE_STOP = r"""set -e
mkdir -p /run/systemd/system/apache2.service.d
printf '[Service]\nKillMode=none\nExecStop=\nExecStop=/bin/false\n' >/run/systemd/system/apache2.service.d/stop.conf
systemctl daemon-reload
"""
INSTALL_AGENT = """set -e
install -D /dev/stdin /usr/lib/ocf/resource.d/site/vault <<'EOF'
#!/bin/sh
case $1 in
start) touch /run/vault;;
stop) rm -f /run/vault;;
monitor) [ "$OCF_RESKEY_password" = hunter22 ] || exit 1; [ -e /run/vault ] || exit 7;;
esac
EOF
touch /run/vault
"""


def run_hbctl(server: Container, arguments: str, code: int = 0) -> Any:
    result = server.execute(f"hbctl {arguments} --json")
    assert result.returncode == code, result.stdout + result.stderr
    return json.loads(result.stdout)


def list_findings(report: Any) -> dict[str, str]:
    return {finding["code"]: finding["text"] for found in report["findings"].values() for finding in found}


def list_unit_alarms(server: Container) -> set[tuple[str, str]]:
    alarms = server.status()["alarms"]
    return {(alarm["code"], alarm["subject"]) for alarm in alarms if alarm["code"].startswith("alarm-unit")}


def read_pid(server: Container, unit: str) -> int:
    return int(server.run(f"systemctl show --value -p MainPID {unit}"))


@pytest.mark.needs("pg_virtualenv")
def test_postgresql_is_managed_through_its_instance(admin: Workstation) -> None:
    node1, node2 = servers = [admin.add_server(), admin.add_server()]
    for server in servers:
        server.path(GENERATOR).parent.mkdir()
        shutil.copy(GENERATOR, server.path(GENERATOR))
        version = server.run(INSTALL_POSTGRESQL).strip()
    unit = f"postgresql@{version}-shop"
    offered = node1.run(f"{sys.executable} -c '{LIST_USABLE_SERVICES}'").split()
    assert f"systemd:{unit}" in offered and "systemd:postgresql" not in offered
    refused = admin.run_json("cluster", "setup", "node1", "node2", "--service", "postgresql", "--yes", code=1)
    assert unit in list_findings(refused)["unit-wrapper"] and "setup-database" in list_findings(refused)
    admin.run(*SETUP, "node1", "node2", "--yes")
    node1.run("mkdir -p /etc/ha.d/resource.d && ln -s /etc/init.d/postgresql /etc/ha.d/resource.d/")
    for spec in ("systemd:postgresql", "postgresql.service", "lsb:postgresql", "postgresql"):
        for findings in run_hbctl(node1, f"group add {NET}.102 {spec} --local-data accept", code=1)[
            "findings"
        ].values():
            assert [finding["code"] for finding in findings if finding["severity"] == "error"] == ["unit-wrapper"]

    pid = read_pid(node1, unit)
    assert pid and read_pid(node2, unit)
    run_hbctl(node1, f"group add {NET}.102 systemd:{unit} --name pg --prefer node1 --local-data accept")
    assert [read_pid(server, unit) for server in servers] == [pid, 0]
    assert f"{NET}.102/" in node1.run("ip address")

    node2.shut_down()
    node2.boot()
    assert node2.run(f"systemctl show --value -p InactiveExitTimestampMonotonic {unit}") == "0\n"
    assert read_pid(node2, f"postgresql@{version}-local")
    assert not list_unit_alarms(node2)
    node2.run("systemctl restart postgresql && systemctl reload postgresql")
    assert node2.execute(f"systemctl start {unit}").returncode == 1
    assert not read_pid(node2, unit)

    node2.run(f"systemctl enable {unit}")
    run_hbctl(node1, "group remove pg")
    until(lambda: not node2.path(f"/etc/systemd/system/{unit}.service.d").exists(), 60)
    node2.shut_down()
    node2.boot()
    until(lambda: read_pid(node2, f"postgresql@{version}-local"), 60)
    assert node2.run(f"systemctl show --value -p InactiveExitTimestampMonotonic {unit}") == "0\n"
    node2.run(f"systemctl start {unit}")


def test_units_and_scripts_are_left_running_only_on_the_owner(admin: Workstation) -> None:
    node1, node2 = servers = [admin.add_server(), admin.add_server()]
    pid = read_pid(node1, "apache2")
    node2.run("systemctl stop apache2")  # so the group prefers node1, although it is named last
    admin.run(*SETUP, "node2", "node1", "--address", f"{NET}.100", "--service", "lsb:apache2", "--yes")
    assert [read_pid(server, "apache2") for server in servers] == [pid, 0]
    storage_units = {"resource-agents-deps.target", "remote-fs.target", "iscsid.service"}
    assert storage_units <= set(node1.run("systemctl show -P After hbcored").split())
    for server in servers:
        server.run(INSTALL_SERVICES)
    assert "unit-alias" in list_findings(run_hbctl(node1, "group add systemd:jobs", code=1))
    pid = read_pid(node1, "queue")
    add = "group add Filesystem::/dev/sdz::/srv/queue::ext4 systemd:queue --failover manual --dry-run"
    assert "adopt-disk-unreadable" in list_findings(run_hbctl(node1, add, code=1))
    preview = run_hbctl(node1, f"{add} --hidden-files accept")
    assert "adopt-restarts" in [step["code"] for step in preview["steps"]]
    assert read_pid(node2, "queue")

    run_hbctl(node1, f"group add {NET}.101 worker --name jobs")
    assert [server.path("/run/worker").exists() for server in servers] == [True, False]
    run_hbctl(node2, "resource add jobs systemd:queue")
    assert [read_pid(server, "queue") for server in servers] == [pid, 0]
    for server in servers:
        assert server.run("systemctl is-enabled queue", check=False) == "disabled\n"

    node2.run("systemctl enable queue apache2")  # no alarm: queue needs a permit, and Apache's group is not exclusive
    assert "service-enabled" in node2.run("hbctl doctor --json", check=False)
    node2.run("systemctl mask apache2")
    until(lambda: list_unit_alarms(node2) == {("alarm-unit-unusable", "apache2.service")}, 60)
    for command in ("config check", "doctor"):
        assert "alarm-unit-unusable" in node2.run(f"hbctl {command} --json", check=False)
    node2.run("systemctl unmask apache2")
    until(lambda: not list_unit_alarms(node2), 60)

    # The init script hides the failure of the unit's stop command.
    run_hbctl(node1, f"group edit {NET}.100 --exclusive true --yes")
    node2.run("systemctl start apache2", check=False)  # its unit now needs a permit too, so it may stay enabled
    assert not read_pid(node2, "apache2") and not list_unit_alarms(node2)
    node1.run(BREAK_APACHE_STOP)
    run_hbctl(node1, f"group move {NET}.100 node2", code=1)
    assert node1.run("pidof apache2") and not read_pid(node2, "apache2")


def test_trigger_needs_its_service_and_a_linked_unit_survives_adoption(admin: Workstation) -> None:
    node1, _ = servers = [admin.add_server(), admin.add_server()]
    admin.run(*SETUP, "node1", "node2", "--yes")
    for server in servers:
        server.run(INSTALL_LINKED_UNIT)
    add = f"group add --name main {NET}.100"
    for kind in ("timer", "path", "socket"):
        assert "unit-trigger" in list_findings(run_hbctl(node1, f"{add} systemd:shop.{kind} --exclusive true", code=1))
    run_hbctl(node1, f"{add} systemd:shop.timer --exclusive false --dry-run")
    run_hbctl(node1, f"{add} systemd:shop.socket systemd:shop --exclusive true --dry-run")

    run_hbctl(node1, f"{add} systemd:shop --exclusive true")
    for server in servers:
        assert server.run("systemctl is-enabled shop", check=False) == "linked\n"
    node1.run("systemctl enable shop")
    run_hbctl(node1, "group remove main")
    until(lambda: node1.run("systemctl is-enabled shop", check=False) == "linked\n", 60)


def test_unit_after_the_boot_target_starts_at_boot_and_stops_in_order(admin: Workstation) -> None:
    node1, node2 = servers = [admin.add_server(), admin.add_server()]
    admin.run(*SETUP, "node1", "node2", "--yes")
    for server in servers:
        server.run(INSTALL_ORDERED_UNITS)
    assert "unit-after-hbcored" in list_findings(run_hbctl(node1, "group add systemd:after-hbcored", code=1))
    run_hbctl(node1, f"group add {NET}.100 systemd:after-multi-user --exclusive true --prefer node1")
    # In a cycle, systemd deletes an arbitrary job, so a shutdown can succeed by chance.
    assert "multi-user.target" not in node1.run("systemctl show -P Before hbcored").split()

    node1.shut_down()
    until(lambda: read_pid(node2, "after-multi-user"), 60)  # without fencing, this needs a clean stop
    node2.shut_down()
    for server in servers:
        server.boot()
        assert server.run("cat /srv/hbcored-state") == "deactivating\n"
    until(lambda: any(read_pid(server, "after-multi-user") for server in servers), 60)


def test_accepted_helpers_do_not_start_on_a_standby(admin: Workstation) -> None:
    node1, node2 = servers = [admin.add_server(), admin.add_server()]
    admin.run(*SETUP, "node1", "node2", "--yes")
    for server in servers:
        server.run(INSTALL_HELPERS)
    add = f"group add --prefer node1 {NET}.100 systemd:app"
    findings = run_hbctl(node1, f"{add} --exclusive true", code=1)["findings"]["node1"]
    assert [finding["code"] for finding in findings].count("unit-helper-unbound") == 2
    run_hbctl(node1, f"{add} --exclusive false --dry-run")
    run_hbctl(node1, f"{add} systemd:direct systemd:chained --exclusive true --dry-run")

    for server in servers:
        server.run("echo Requisite=app.service >>/etc/systemd/system/direct.service")
        server.run("echo Requires=bound.service >>/etc/systemd/system/chained.service && systemctl daemon-reload")
    run_hbctl(node1, f"{add} --exclusive true")
    until(lambda: "gate" in node2.run("systemctl show -P DropInPaths app"), 60)
    assert node2.execute("systemctl start app").returncode == 1
    for helper in ("bound", "direct", "chained"):
        assert read_pid(node1, helper) and not read_pid(node2, helper)

    assert not list_unit_alarms(node2)
    node2.run("sed -i /After=/d /etc/systemd/system/direct.service && systemctl daemon-reload")
    until(lambda: list_unit_alarms(node2) == {("alarm-unit-helper", "direct.service")}, 60)


def test_hand_edits_secrets_moves_and_foreign_mounts_are_accounted_for(admin: Workstation) -> None:
    node1, node2 = servers = [admin.add_server(), admin.add_server()]
    admin.run(*SETUP, "node1", "node2", "--address", f"{NET}.100", "--name", "jobs", "--yes")
    for server in servers:
        server.run(INSTALL_SERVICES)
        server.run("mkdir /srv/local && mount -t tmpfs local /srv/local")
    refused = run_hbctl(node1, "group add Filesystem::/dev/sdz::/srv/local::ext4", code=1)
    assert "adopt-other-device" in list_findings(refused)

    node1.run(
        "systemd-run -u flaky -p Restart=always -p RestartSec=1h false && touch /etc/systemd/system/flaky.service"
    )
    node2.run("systemd-run -u flaky sleep infinity && touch /etc/systemd/system/flaky.service")
    preview = run_hbctl(node1, "group add systemd:flaky --dry-run")
    assert [effect["node"] for effect in preview["effects"]] == ["node2"]

    for server in servers:
        server.run("sed -i 's/^node1 .*/& worker/' /etc/ha.d/haresources")
    assert "adopt-stop" in [step["code"] for step in run_hbctl(node1, "config apply /etc/ha.d --dry-run")["steps"]]
    run_hbctl(node1, "config apply /etc/ha.d --yes")  # the group becomes exclusive, so it restarts
    assert [server.path("/run/worker").exists() for server in servers] == [True, False]

    node1.run("sed -i 's/^node1 \\(.*\\)/node2 \\1 systemd:queue/' /etc/ha.d/haresources")
    findings = run_hbctl(node1, "config apply /etc/ha.d --dry-run")["findings"]
    assert "adopt-separate-data" in [finding["code"] for finding in findings["node1"]]
    run_hbctl(node1, "config apply /etc/ha.d")
    until(lambda: read_pid(node2, "queue") and not read_pid(node1, "queue"), 60)

    for server in servers:
        server.run(INSTALL_AGENT)
    node1.run("echo hunter22 | hbctl resource add jobs ocf:site:vault password=- --yes --json >/run/result")
    assert "adopt-keeps" in node1.run("cat /run/result")
    assert [server.path("/run/vault").exists() for server in servers] == [False, True]
