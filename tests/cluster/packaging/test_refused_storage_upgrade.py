"""A pair of the latest release keeps every service whose storage or unit is now refused. It has a real systemd."""

from __future__ import annotations

import pytest

from tests.support.cluster.baseline import BASELINE_VERSION, extract_baseline
from tests.support.cluster.containers import NET, Container
from tests.support.cluster.queries import until
from tests.support.cluster.workstation import NEEDS_SERVERS, Workstation, admin

__all__ = ["admin"]  # fixtures

pytestmark = [*NEEDS_SERVERS, pytest.mark.slow]
FORMER = "/opt/former"  # precedes the working tree in hbcored's search path for as long as it exists
# A tmpfs takes any name as its device, so it stands for a DRBD volume and a logical volume.
HARESOURCES = """node1 systemd:redis-server
node1 promote Filesystem::/dev/drbd0::/srv/replica::tmpfs
node1 attach Filesystem::/dev/shared/data::/srv/volume::tmpfs
node1 systemd:untidy
node1 Filesystem::outer::/srv/outer::tmpfs
node2 Filesystem::inner::/srv/link/inner::tmpfs
"""
CODES = (
    "database-without-storage",
    "drbd-not-promoted",
    "disk-volume-unmanaged",
    "mount-after-service",
    "mount-point-nested",
    "unit-no-status",
    "unit-oneshot-no-cleanup",
)
INSTALL = rf"""set -e
systemctl disable --now apache2
mkdir -p /srv/outer/inner /etc/ha.d/resource.d /etc/systemd/system/hbcored.service.d
ln -s outer /srv/link
cd /etc/systemd/system
printf '[Service]\nExecStart=sleep infinity\n' >redis-server.service
printf '[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=touch /run/up\nExecStop=rm /run/up\n' >untidy.service
printf '[Service]\nEnvironment=PYTHONPATH={FORMER}\n' >hbcored.service.d/former.conf
cd /etc/ha.d
install /dev/stdin resource.d/promote <<'EOF'
#!/bin/sh
file=/run/${{0##*/}}
case $1 in start) touch $file ;; stop) rm -f $file ;; *) [ -e $file ] && echo running || exit 3 ;; esac
EOF
cp resource.d/promote resource.d/attach
printf 'bcast eth0\nnode node1 node2\nping {NET}.254\n' >ha.cf
printf 'auth 1\n1 sha1 0123456789abcdef0123456789abcdef\n' | install -m 600 /dev/stdin authkeys
printf 'schema: 1\nprofile: vm\n' >hbcore.yaml
printf '{HARESOURCES}' >haresources
PYTHONPATH={FORMER} hbctl system install service
systemctl daemon-reload
systemctl enable --now hbcored
"""
LIST_RUNNING = """ls /run/promote /run/attach; findmnt -rno TARGET | grep ^/srv/
for unit in redis-server untidy; do systemctl -q is-active $unit && echo $unit; done"""
RUNNING = sorted(
    [
        *("/run/promote", "/run/attach", "redis-server", "untidy"),
        *("/srv/replica", "/srv/volume", "/srv/outer", "/srv/outer/inner"),
    ]
)
LIST_INSTANCES = "systemctl show -P InvocationID redis-server untidy; ls /srv/*/kept"
TIMEOUT_S = 120


def wait_running(servers: list[Container]) -> None:
    def list_running() -> list[str]:
        return sorted(name for server in servers for name in server.run(LIST_RUNNING, check=False).split())

    until(lambda: list_running() == RUNNING, TIMEOUT_S, 2)


def wait_alarmed(server: Container) -> None:
    until(lambda: "alarm-config-refused" in str(server.status()), TIMEOUT_S, 2)


def test_services_survive_the_upgrade_and_a_reboot_of_both_nodes(admin: Workstation) -> None:
    node1, _ = servers = [admin.add_server(), admin.add_server()]
    for server in servers:
        extract_baseline(server.path(FORMER))
        server.run(INSTALL)
    wait_running(servers)
    assert node1.status()["version"] == BASELINE_VERSION
    instances = node1.run(f"touch /srv/replica/kept /srv/volume/kept /srv/outer/kept; {LIST_INSTANCES}")

    for server in reversed(servers):
        server.run(f"rm -r {FORMER} && systemctl restart hbcored")
        wait_alarmed(server)
    assert node1.run(LIST_INSTANCES) == instances

    for server in servers:
        server.shut_down()
    for server in servers:
        server.power_on()
    for server in servers:
        server.wait_booted()
    wait_running(servers)
    wait_alarmed(node1)
    report = node1.run("hbctl config check --json", check=False)
    assert [code for code in CODES if code not in report] == []
