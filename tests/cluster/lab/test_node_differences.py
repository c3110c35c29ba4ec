"""Check from inside the nodes that the differences and disk faults for the lifecycle tests and `make chaos` work."""

from __future__ import annotations

import time

import pytest

from tests.support.cluster.database import INTERFACES, PAIR, SLOW_DISK, STATE_DIR, DatabaseCluster
from tests.support.cluster.queries import until

pytestmark = pytest.mark.system


def test_nodes_differ_in_interfaces_and_disks() -> None:
    with DatabaseCluster(PAIR) as c:
        for node in c.nodes:
            c.configure(node, "boot-seconds", 3600)
        c.start()
        for node, interface in zip(c.nodes, INTERFACES, strict=False):
            assert set(c.run(node, "ls", "/sys/class/net").out.split()) & set(INTERFACES) == {interface}

        c.configure("node2", "fsync-ms", 500)
        started_at = time.monotonic()
        assert c.run("node2", "sh", "-c", f"{SLOW_DISK} dd if=/dev/zero of={STATE_DIR}/a count=1 conv=fsync").code == 0
        assert time.monotonic() - started_at > 0.5

        c.save_state("node2")
        c.fill_disk("node2")
        assert [c.run(node, "sh", "-c", f"echo x >{STATE_DIR}/b").code == 0 for node in c.nodes] == [True, False]

        c.roll_back_at_next_boot("node2")
        c.power_off("node2")
        c.power_on("node2")
        until(lambda: c.run("node2", "ls", STATE_DIR).out == "a\n")
        c.make_disk_read_only("node2")
        assert c.run("node2", "touch", f"{STATE_DIR}/c").code != 0
        c.repair()
        assert c.run("node2", "touch", f"{STATE_DIR}/c").code == 0
