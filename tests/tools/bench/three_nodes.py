"""Measure the outage of an address in a three-node cluster, after a power loss and during a manual move.

    python -m tests.tools.bench.three_nodes [RUNS]

Outages are measured by the lab's client, which sends requests continuously.
"""

from __future__ import annotations

import json
import os
import sys
import time
from statistics import median

from tests.support.cluster.harness import Cluster
from tests.support.cluster.majority import NODES, write_config
from tests.support.cluster.queries import until

GROUP = "192.168.100.100"


def wait_for_all_nodes(cluster: Cluster) -> None:
    """Wait until all nodes have joined and node1 serves the address."""
    cluster.wait_served(by="node1")
    until(lambda: all(cluster.status(node)["quorum"]["votes"] == 3 for node in NODES))
    time.sleep(1.0)


def main() -> None:
    runs = int((*sys.argv[1:], "20")[0])
    off_ms, move_ms = list[float](), list[float]()
    with Cluster(nodes=NODES) as cluster:
        write_config(cluster)
        cluster.start()
        for _ in range(runs):
            wait_for_all_nodes(cluster)
            started = time.monotonic()
            assert cluster.hbctl("node2", "group", "move", GROUP, "node3").code == 0
            cluster.wait_served(by="node3")
            move_ms.append(cluster.outage_ms(since=started))
            assert cluster.hbctl("node2", "group", "unpin", GROUP).code == 0
            wait_for_all_nodes(cluster)
            power_off_at = cluster.power_off("node1")["at"]
            cluster.wait_served(by="node2")
            off_ms.append(cluster.outage_ms(since=power_off_at))
            cluster.power_on("node1")
    summary = {
        name: {"median": round(median(outages)), "worst": round(max(outages))}
        for name, outages in (("power_off_ms", off_ms), ("move_ms", move_ms))
    }
    print(json.dumps({"runs": runs, "load": os.getloadavg()[0], **summary}))


if __name__ == "__main__":
    main()
