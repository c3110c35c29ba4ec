"""The kernel's softdog in User Mode Linux: it resets a node whose hbcored is frozen, but not after short faults.

Judged by which node answers for the address and by the database's ledger.
"""

from __future__ import annotations

import shutil
import time
from pathlib import Path

import pytest

from tests.support.cluster.harness import TUTORIAL
from tests.support.cluster.ledger import SERVICE_SCRIPT
from tests.support.cluster.queries import until, write_file
from tests.support.cluster.uml import COPY_CONFIG, FREEZE, HA_CF, HBCORED, LOAD_SOFTDOG, NET, UmlCluster

VIP = f"{NET}.100"
NAMES = ("one", "two", "three")
START = f"{LOAD_SOFTDOG}{COPY_CONFIG}\nsetsid {HBCORED} >>/run/host/hbcored.err 2>&1 &\n"
TAKEOVER_S = 30  # deadtime, grace period and the wait for the watchdog

pytestmark = [pytest.mark.slow, pytest.mark.needs("linux.uml", "cc")]


def configure(directory: Path, resources: str, yaml: str) -> None:
    for name in NAMES:
        config = directory / name / "ha.d"
        (config / "resource.d").mkdir(parents=True)
        write_file(config / "resource.d/db", SERVICE_SCRIPT, 0o755)
        (config / "ha.cf").write_text(HA_CF + "node three\nwatchdog /dev/watchdog1\n")  # /dev/watchdog0 is UML's own
        (config / "haresources").write_text(f"one {resources}\n")
        (config / "hbcore.yaml").write_text(f"schema: 1\nvm_pauses: never\n{yaml}")
        shutil.copy(TUTORIAL / "authkeys", config)
        (config / "authkeys").chmod(0o600)


def test_exclusive_group_of_frozen_owner_fails_over_after_the_watchdog_timeout(tmp_path: Path) -> None:
    configure(tmp_path, f"{VIP}/24/vec0", f"profile: vm\ngroups: {{{VIP}: {{exclusive: true}}}}\n")
    with UmlCluster(NAMES, tmp_path, VIP) as machines:
        started_at = time.monotonic()
        for name in NAMES:
            machines.run(name, START)
        machines.wait_served("one", 60)
        until(lambda: all(machines.event_codes(name).count("peer-two-way") == 2 for name in NAMES), 30)
        time.sleep(5)
        frozen = time.monotonic()
        machines.run("one", FREEZE)
        machines.wait_served("two", 60)
        elapsed = time.monotonic() - frozen
        print(f"served by two {elapsed:.1f} s after one was frozen")
        assert elapsed > 10, "the takeover must wait for the watchdog"
        ownership = machines.owners(started_at)
        assert not ownership["two_owners"], ownership["conflicts"]


@pytest.mark.exclusive  # three guests at default timing
@pytest.mark.timeout(600)
def test_short_faults_cause_no_reset_and_no_database_restart(tmp_path: Path) -> None:
    configure(tmp_path, f"{VIP}/24/vec0 db", f"witness: [three]\ngroups: {{{VIP}: {{failback: manual}}}}\n")
    with UmlCluster(NAMES, tmp_path, VIP) as machines:

        def starts() -> list[int]:
            """Count each guest's database instances. Fails if a guest has been reset."""
            return [int(machines.run(name, "sort -u /var/log/db.ledger | wc -l")) for name in NAMES]

        for name in NAMES:
            machines.run(name, f"mkdir -p /var/log; touch /var/log/db.ledger\n{START}")
        until(lambda: sum(starts()), 120)
        until(lambda: all(machines.event_codes(name).count("peer-two-way") >= 2 for name in NAMES), 60)
        time.sleep(5)
        before, started_at, hub = starts(), time.monotonic(), machines.hub
        owner = NAMES[before.index(1)]
        assert "watchdog-active" in machines.event_codes(owner)

        machines.pause(owner, 3)
        for setting, value, seconds in (
            ("loss", 1.0, 3),
            ("loss", 0.2, 20),
            ("gateway_up", False, 20),
            ("ping_interval_s", 1 / 3, 20),
        ):
            time.sleep(3)
            normal = getattr(hub, setting)
            setattr(hub, setting, value)
            time.sleep(seconds)
            setattr(hub, setting, normal)
        time.sleep(TAKEOVER_S)
        assert starts() == before
        machines.wait_served(owner, 10)

        # A switch reboot that outlasts the watchdog: the owner may stop the database, but must not be reset.
        machines.unplug(*NAMES)
        time.sleep(20)
        machines.unplug(owner)
        time.sleep(3)
        machines.unplug()
        time.sleep(TAKEOVER_S)
        (running,) = (name for name in NAMES if machines.run(name, "/run/ha.d/resource.d/db status") == "running\n")
        machines.wait_served(running, 10)
        assert not machines.owners(started_at)["two_owners"]
