"""A fenced pair at default timing, in User Mode Linux guests with systemd: `fence add` provides the watchdog.

The guests' own watchdog is of unknown make, so hbcored must load softdog, although it is blacklisted as in Ubuntu. A
guest that is reset stays down until the test boots it, like a server in its power-on self-test. Judged by which node
answers for the address.
"""

from __future__ import annotations

import threading
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.support.cluster.database import AUTHKEYS, TUNNEL_KEY
from tests.support.cluster.ledger import SERVICE_SCRIPT
from tests.support.cluster.queries import until, write_file
from tests.support.cluster.uml import COPY_CONFIG, HA_CF, LOAD_MODULES, NET, UmlCluster

pytestmark = [
    pytest.mark.slow,
    pytest.mark.exclusive,  # two guests at default timing
    pytest.mark.timeout(1200),
    pytest.mark.needs("linux.uml", "cc", "/lib/systemd/systemd", "dbus-daemon"),
]

VIP = f"{NET}.100"
NAMES = ("one", "two")
MAX_FAILOVER_S = 54  # the first turn after the reset begins at 35 or 45 s, by name, and a missed one costs 20 s more
STALL_S = 20
TIMEOUT_S = 27  # of the watchdog
HBCTL = "HBCORE_CONFIG=/run/ha.d HBCORE_STATE=/run/state python -m hbcore.cli.hbctl"
# The agent leaves its request in the guest's directory, and `operate_power_switch` executes it.
FENCE_AGENT = """#!/bin/sh
action=$(sed -n s/^action=//p)
case ${2:-$action} in
metadata) echo '<resource-agent name="fence_guest"><parameters/><actions/></resource-agent>' ;;
off) touch /run/host/cut-power; until [ -e /run/host/peer-is-off ]; do sleep 0.05; done ;;
status) [ ! -e /run/host/peer-is-off ] || exit 2 ;;
esac
"""
START = f"""{LOAD_MODULES % ""}cp /run/host/fence_guest /usr/sbin/ && mkdir -p /var/log /run/state
mkdir -p /etc/modprobe.d && echo blacklist softdog >/etc/modprobe.d/blacklist.conf
if [ -e /run/host/disk.tar ]; then tar -C /run -xf /run/host/disk.tar; else {COPY_CONFIG}; fi
{HBCTL} system install service >/dev/null
mkdir -p /etc/systemd/system/hbcored.service.d
cat >/etc/systemd/system/hbcored.service.d/here.conf <<END
[Service]
Environment=PYTHONPATH=$PYTHONPATH HBCORE_CONFIG=/run/ha.d HBCORE_STATE=/run/state
END
systemctl daemon-reload && systemctl start hbcored
"""
SAVE_DISK = "tar -C /run -cf /run/host/disk.tar ha.d state"  # a guest has no file system that outlasts a reset
SIGNAL = "kill -%s $(pgrep -f 'hbcored|hbcore.daemon')"


def operate_power_switch(machines: UmlCluster, is_done: threading.Event) -> None:
    while not is_done.wait(0.05):
        for name, peer in (NAMES, NAMES[::-1]):
            if (request := machines.directory(name) / "cut-power").exists():
                request.unlink()
                machines.power_off(peer)
                (machines.directory(name) / "peer-is-off").touch()


@pytest.fixture
def machines(tmp_path: Path) -> Iterator[UmlCluster]:
    for name in NAMES:
        config = tmp_path / name / "ha.d"
        (config / "resource.d").mkdir(parents=True)
        write_file(config / "resource.d/db", SERVICE_SCRIPT, 0o755)
        write_file(config / "ha.cf", f"{HA_CF}auto_failback off\n", 0o644)
        write_file(config / "haresources", f"one {VIP}/24/vec0 db\n", 0o644)
        write_file(config / "authkeys", AUTHKEYS, 0o600)
        write_file(config / "tunnel.key", TUNNEL_KEY, 0o600)
        write_file(tmp_path / name / "fence_guest", FENCE_AGENT, 0o755)
    is_done = threading.Event()
    with UmlCluster(NAMES, tmp_path, VIP, systemd=True) as cluster:
        switch = threading.Thread(target=operate_power_switch, args=(cluster, is_done))
        switch.start()
        try:
            yield cluster
        finally:
            is_done.set()
            switch.join()


def hbctl(machines: UmlCluster, name: str, arguments: str) -> str:
    output = machines.run(name, f"{HBCTL} {arguments}; echo exit $?")
    assert output.endswith("exit 0\n"), output
    return output


def await_watchdog(machines: UmlCluster, name: str, count: int) -> None:
    """Wait until the node has loaded softdog this many times, and has armed it since."""

    def is_armed() -> bool:
        codes = [code for code in machines.event_codes(name) if code in ("softdog-loaded", "watchdog-active")]
        return codes.count("softdog-loaded") == count and codes[-1] == "watchdog-active"

    until(is_armed, 60)


def measure_failover(machines: UmlCluster, owner: str, standby: str) -> float:
    """Hang the owner, and return the seconds until the standby serves. Then boot the old owner again."""
    machines.wait_served(owner, 30)
    machines.run(owner, SAVE_DISK)
    started_at = time.monotonic()
    machines.run(owner, SIGNAL % "STOP")
    until(lambda: (machines.directory(standby) / "peer-is-off").exists() or machines.has_exited(owner), 60)
    reset_s = time.monotonic() - started_at
    assert "softdog: Initiating system reboot" in (machines.directory(owner) / "console").read_text(errors="replace")
    machines.wait_served(standby, 60)
    served_at = next(s.t for s in machines.hub.sightings if s.t > started_at and machines.macs[s.mac] == standby)
    print(
        f"{owner} hung: reset after {reset_s:.1f} s, served by {standby} after {served_at - started_at:.1f} s",
        flush=True,
    )
    assert not machines.owners(started_at)["two_owners"]
    contacts = machines.event_codes(standby).count("peer-two-way")
    (machines.directory(standby) / "peer-is-off").unlink()
    machines.power_on(owner)
    machines.run(owner, START)
    until(lambda: machines.event_codes(standby).count("peer-two-way") > contacts, 60)
    await_watchdog(machines, owner, 2)
    return served_at - started_at


def test_hung_owner_fails_over_in_both_directions_but_a_stall_resets_nothing(machines: UmlCluster) -> None:
    with ThreadPoolExecutor() as pool:
        assert not any("Failed" in output for output in pool.map(machines.run, NAMES, [START] * len(NAMES)))
    machines.wait_served("one", 90)
    until(lambda: all("peer-two-way" in machines.event_codes(name) for name in NAMES), 30)
    add_device = "fence add %s fence_guest cuts_power=true action=off --yes"
    assert "watchdog" not in hbctl(machines, "one", add_device % "one")
    assert machines.run("one", "ls /dev/watchdog?* 2>/dev/null") == ""
    assert "+pair_watchdog: /dev/watchdog1" in hbctl(machines, "one", add_device % "two")
    for name in NAMES:
        await_watchdog(machines, name, 1)

    # A stall of hbcored, a stall of the machine, a crash and a restart.
    machines.run("one", f"{SIGNAL % 'STOP'}; sleep {STALL_S}; {SIGNAL % 'CONT'}")
    time.sleep(5)
    machines.pause("two", STALL_S)  # a paused owner would stop answering, and be fenced
    time.sleep(5)
    machines.run("two", SIGNAL % "KILL")
    machines.run("one", "systemctl restart hbcored")
    time.sleep(TIMEOUT_S + 3)
    assert not any(map(machines.has_exited, NAMES))
    machines.wait_served("one", 10)
    assert machines.run("one", "sort -u /var/log/db.ledger | wc -l") == "1\n", "the database must not have restarted"

    seconds = [measure_failover(machines, "one", "two"), measure_failover(machines, "two", "one")]

    # Without the watchdog, nothing resets a node.
    assert "will be disarmed" in hbctl(machines, "one", "fence remove one --yes")
    machines.run("two", SIGNAL % "STOP")
    time.sleep(TIMEOUT_S + 3)
    assert not any(map(machines.has_exited, NAMES))
    assert max(seconds) <= MAX_FAILOVER_S
