"""A machine on which hbcored is frozen is restarted by its watchdog, and its database starts elsewhere: the kernel's
own softdog, in User Mode Linux, with profile vm.
"""

from __future__ import annotations

import shutil
import time
from pathlib import Path

import pytest

from tests.support.cluster.harness import TUTORIAL
from tests.support.cluster.queries import until
from tests.support.cluster.uml import FREEZE, HA_CF, HBCORED, NET, OWN, SOFTDOG, Machines

VIP = f"{NET}.100"
NAMES = ("one", "two", "three")
START = f"{SOFTDOG}{OWN}\nsetsid {HBCORED} >>/run/host/hbcored.err 2>&1 &\n"


@pytest.mark.slow
@pytest.mark.needs("linux.uml", "cc")
def test_a_frozen_owner_restarts_itself_and_the_others_take_its_database(tmp_path: Path) -> None:
    for name in NAMES:
        config = tmp_path / name / "ha.d"
        config.mkdir(parents=True)
        (config / "ha.cf").write_text(HA_CF + "node three\nwatchdog /dev/watchdog1\n")  # the first one is UML's own
        (config / "haresources").write_text(f"one {VIP}/24/vec0\n")
        (config / "hbcore.yaml").write_text(f"schema: 1\nprofile: vm\ngroups: {{{VIP}: {{weight: heavy}}}}\n")
        shutil.copy(TUTORIAL / "authkeys", config)
        (config / "authkeys").chmod(0o600)
    with Machines(NAMES, tmp_path, VIP) as machines:
        begun = time.monotonic()
        for name in NAMES:
            machines.run(name, START)
        machines.served("one", 60)
        until(lambda: all(machines.codes(name).count("peer-two-way") == 2 for name in NAMES), 30)
        time.sleep(5)
        frozen = time.monotonic()
        machines.run("one", FREEZE)
        machines.served("two", 60)
        took = time.monotonic() - frozen
        print(f"served by two {took:.1f} s after one was frozen")
        assert took > 10, "not before its watchdog struck"
        judged = machines.owners(begun)
        assert not judged["two_owners"], judged["conflicts"]
