"""A cluster of 32 real daemons keeps serving the client when 15 nodes, including the owner, lose power.

The nodes share the host's CPUs, so they send only one heartbeat per second.
"""

from __future__ import annotations

import time

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import until, write_file

NODES = tuple(f"node{number}" for number in range(1, 33))
HA_CF = f"""logfile /var/log/ha-log
keepalive 1
deadtime 5
warntime 3
initdead 15
mcast eth0 225.100.0.1 694 1 0
node {" ".join(NODES)}
ping 192.168.100.254
"""


@pytest.mark.slow
@pytest.mark.exclusive  # 32 real-time processes starve every other test
@pytest.mark.timeout(300)
def test_cluster_of_32_nodes_survives_power_loss_of_15() -> None:
    with Cluster(nodes=NODES) as c:
        for node in NODES:
            write_file(c.directory(node, "config") / "ha.cf", HA_CF)
            write_file(c.directory(node, "config") / "haresources", "node1 192.168.100.100/24/eth0 httpd\n")
        c.call_lab("start", nodes=[], wait_s=120)  # the first nodes slow down the boot of the others
        c.wait_served(by="node1", timeout=60)
        until(lambda: c.status("node32")["quorum"]["votes"] == len(NODES), 60, interval=1)
        started_at = time.monotonic()
        for node in NODES[:15]:
            c.power_off(node)
        elapsed = time.monotonic() - started_at
        c.wait_served(by="node16", timeout=60)
        print(
            f"{c.outage_ms(since=started_at) / 1000:.1f} s without an answer; "
            f"switching 15 machines off took {elapsed:.1f} s"
        )
        assert not c.report(started_at)["two_owners"]
        assert c.status("node32")["quorum"]["votes"] == 17
