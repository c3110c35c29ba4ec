"""hbcored as a service of a real systemd on two guests.

A restart must keep all resources running, a stop must release them, and the units that hbcored manages must be ordered
to stop before it at shutdown. The test uses User Mode Linux, where systemd can be PID 1, and the `vm` profile, because
the guests are slow. Judged by which node answers for the address on the network.
"""

from __future__ import annotations

import re
import shutil
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.cluster.harness import TUTORIAL
from tests.support.cluster.queries import until
from tests.support.cluster.uml import HA_CF, UmlCluster

pytestmark = [pytest.mark.needs("linux.uml", "/lib/systemd/systemd", "dbus-daemon"), pytest.mark.timeout(600)]
VIP = "192.168.100.100"
INSTALL_AND_START = """cp -r /run/host/ha.d /run/ && chown -R root: /run/ha.d && mkdir -p /run/state
cat >/etc/systemd/system/web.service <<END
[Service]
ExecStart=/usr/bin/sleep infinity
END
python -m hbcore.cli.hbctl system install service >/dev/null &&
  python -m hbcore.cli.hbctl system install compat >/dev/null
mkdir -p /etc/systemd/system/hbcored.service.d
cat >/etc/systemd/system/hbcored.service.d/here.conf <<END
[Service]
Environment=PYTHONPATH=$PYTHONPATH HBCORE_CONFIG=/run/ha.d HBCORE_STATE=/run/state
END
systemctl daemon-reload && systemctl start heartbeat && systemctl is-active hbcored
"""
RESTARTS = 3
MAX_OUTAGE_S = 1.0  # the observer probes every 50 ms, and the guests are slow


# An unprivileged process in the unit's cgroup tries to make systemd track, and later kill, a different process.
FORGE_NOTIFICATION = """echo $$ >/sys/fs/cgroup/system.slice/hbcored.service/cgroup.procs
setpriv --reuid 65534 python -c 'import socket
socket.socket(socket.AF_UNIX, socket.SOCK_DGRAM).sendto(b"MAINPID=1\\nSTOPPING=1", "/run/systemd/notify")'
"""


@pytest.fixture
def two(tmp_path: Path) -> Iterator[UmlCluster]:
    for name in ("one", "two"):
        config = tmp_path / name / "ha.d"
        config.mkdir(parents=True)
        (config / "ha.cf").write_text(HA_CF)
        (config / "haresources").write_text(f"one {VIP}/24/vec0 systemd:web\n")
        (config / "hbcore.yaml").write_text(f"schema: 1\nprofile: vm\ngroups:\n  {VIP}: {{exclusive: false}}\n")
        shutil.copy(TUTORIAL / "authkeys", config)
        (config / "authkeys").chmod(0o600)
    with UmlCluster(("one", "two"), tmp_path, VIP, systemd=True) as machines:
        yield machines


def unit_property(cluster: UmlCluster, name: str, key: str) -> str:
    return cluster.run(name, f"systemctl show --property={key} --value hbcored").strip()


def tracked_pulse_pid(cluster: UmlCluster, name: str) -> str:
    """Return the unit's MainPID if it is pulse, or "" until the second hbcored process has reported pulse's PID."""
    pid = unit_property(cluster, name, "MainPID")
    return pid if pid == cluster.run(name, "cat /run/hbcore/hbcored.lock").strip() else ""


@pytest.mark.slow
@pytest.mark.exclusive  # in a guest that lacks CPU time, systemd times out on the system bus
def test_systemd_restart_keeps_resources_and_stop_releases_them(two: UmlCluster) -> None:
    for name in ("one", "two"):
        assert two.run(name, INSTALL_AND_START).strip() == "active"
    two.wait_served("one", 60)
    until(lambda: "group-started" in two.event_codes("one"), 30)
    assert two.run("one", "systemctl is-active web").strip() == "active"
    web = two.run("one", "systemctl show --property=MainPID --value web")

    before = {name: len(two.event_codes(name)) for name in ("one", "two")}
    started_at, pid = time.monotonic(), unit_property(two, "one", "MainPID")
    for turn in range(1, RESTARTS + 1):
        assert two.run("one", "systemctl restart hbcored && systemctl is-active hbcored").strip() == "active"
        old_pid, pid = pid, until(lambda: tracked_pulse_pid(two, "one"), 20)
        assert pid not in (old_pid, "0") and two.run("one", f"tr '\\0' ' ' </proc/{pid}/cmdline").count("hbcored")
        until(lambda: two.event_codes("one").count("daemon-reloaded") >= turn, 20)  # noqa: B023
        time.sleep(1)
    outage_s = two.longest_silence(started_at)
    print(f"{RESTARTS} restarts by systemd: longest silence {outage_s:.3f} s")
    assert outage_s < MAX_OUTAGE_S and not two.owners(started_at)["two_owners"]
    assert two.run("one", "systemctl show --property=MainPID --value web") == web, "the service must not be restarted"
    assert unit_property(two, "one", "NRestarts") == "0"
    for name, count in before.items():
        assert not {"lapsed", "lease-expired-stall", "moving", "peer-lost", "abandoned"} & set(
            two.event_codes(name)[count:]
        )
    assert "hbcored.service" in two.run("one", "systemctl show --property=Before --value web"), (
        "web.service must be ordered before hbcored.service"
    )

    two.run("one", FORGE_NOTIFICATION)
    time.sleep(1)
    assert tracked_pulse_pid(two, "one") == pid and two.run("one", "systemctl is-active hbcored").strip() == "active"
    two.run("one", f"kill -9 {pid}")  # the daemon becomes the new pulse
    until(lambda: tracked_pulse_pid(two, "one") not in ("", pid), 40)
    assert not two.owners(started_at)["two_owners"] and "moving" not in two.event_codes("two")

    two.run("one", "python -m hbcore.cli.hbctl cluster stop")
    two.wait_served("two", 60)
    time.sleep(4)  # the unit has Restart=always
    assert two.run("one", "systemctl is-active hbcored").strip() == "inactive"
    assert two.run("one", "systemctl is-active web").strip() == "inactive"
    until(lambda: two.run("two", "systemctl is-active web").strip() == "active", 30)  # it starts after the address
    assert two.run("one", "pgrep -fc hbcore.daemon").strip() == "0"
    two.run("one", "HBCORE_CONFIG=/run/ha.d python -m hbcore.cli.hbctl cluster start --enable")
    assert two.run("one", "systemctl is-enabled hbcored").strip() == "enabled"
    assert len(two.run("one", "getent group haclient haviewer").split()) == 2
    two.wait_served("one", 90)


CHECKS_AND_STOP_HOOK = f"""schema: 1
profile: vm
checks:
  helper: {{systemd: helper, interval: 1, timeout: 20, rise: 1, fall: 1}}
  absent: {{systemd: absent.service, interval: 1, timeout: 20, rise: 1, fall: 1}}
groups:
  {VIP}:
    exclusive: false
    checks: [helper, absent]
    hooks: {{stop: {{run: "sh -c 'sleep 8; touch /run/host/hook-finished'", timeout: 10m}}}}
"""
PREPARE_UNITS = """mkdir -p /etc/systemd/system/hbcored.service.d
printf '[Service]\\nTimeoutStopSec=5\\nExecStop=\\n' >/etc/systemd/system/hbcored.service.d/short.conf
printf '[Service]\\nExecStart=/usr/bin/sleep infinity\\n' >/etc/systemd/system/helper.service
install -D /bin/true /run/host/ha.d/resource.d/spare
"""


@pytest.mark.slow
@pytest.mark.exclusive  # see above
def test_systemd_check_follows_its_unit_and_a_long_stop_hook_extends_the_stop_timeout(tmp_path: Path) -> None:
    config = tmp_path / "one" / "ha.d"
    config.mkdir(parents=True)
    (config / "ha.cf").write_text(HA_CF)
    (config / "haresources").write_text(f"one {VIP}/24/vec0 spare\n")
    (config / "hbcore.yaml").write_text(CHECKS_AND_STOP_HOOK)
    shutil.copy(TUTORIAL / "authkeys", config)
    (config / "authkeys").chmod(0o600)
    with UmlCluster(("one",), tmp_path, VIP, systemd=True) as guest:

        def wait_for_event(pattern: str) -> None:
            until(lambda: re.search(pattern, (tmp_path / "one/ha-log").read_text()), 90)

        assert guest.run("one", PREPARE_UNITS + INSTALL_AND_START).strip() == "active"
        for unit in ("absent", "helper"):
            wait_for_event(f"check-failed: .*{unit}.service .*inactive")
        guest.run("one", "systemctl start helper")
        wait_for_event("check-passed: .*helper")
        assert guest.run("one", "systemctl show --property=DropInPaths --value helper").strip() == ""
        guest.run("one", "systemctl kill --signal=KILL helper")
        wait_for_event("check-failed: .*helper.service .*failed")

        guest.run("one", "systemctl stop hbcored")
        assert unit_property(guest, "one", "Result") == "success" and (tmp_path / "one/hook-finished").exists()
        restarted = guest.run(
            "one", "rm /run/ha.d/resource.d/spare; systemctl start hbcored; systemctl is-active hbcored"
        )
        assert restarted.strip() == "active", "a removed agent must not keep hbcored from starting"
