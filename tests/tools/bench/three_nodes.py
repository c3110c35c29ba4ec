"""Three nodes: how long the address is silent when its owner loses its power, and when a person moves it.

    python -m tests.tools.bench.three_nodes [RUNS]

Owns the order of both. Must not know how an outage is seen: the lab's client asks for the page all the time.
"""

from __future__ import annotations

import json
import os
import sys
import time
from statistics import median

from tests.support.cluster.harness import Cluster
from tests.support.cluster.majority import NODES, files
from tests.support.cluster.queries import until

GROUP = "192.168.100.100"


def whole(c: Cluster) -> None:
    """All nodes have joined, and node1 serves."""
    c.wait_served(by="node1")
    until(lambda: all(c.status(node)["quorum"]["votes"] == 3 for node in NODES))
    time.sleep(1.0)


def main() -> None:
    runs = int((*sys.argv[1:], "20")[0])
    off_ms, move_ms = list[float](), list[float]()
    with Cluster(nodes=NODES) as c:
        files(c)
        c.start()
        for _ in range(runs):
            whole(c)
            begun = time.monotonic()
            assert c.hbctl("node2", "group", "move", GROUP, "node3").code == 0
            c.wait_served(by="node3")
            move_ms.append(c.outage_ms(since=begun))
            assert c.hbctl("node2", "group", "clear", GROUP).code == 0
            whole(c)
            off = c.power_off("node1")["at"]
            c.wait_served(by="node2")
            off_ms.append(c.outage_ms(since=off))
            c.power_on("node1")
    found = {
        name: {"median": round(median(took)), "worst": round(max(took))}
        for name, took in (("power_off_ms", off_ms), ("move_ms", move_ms))
    }
    print(json.dumps({"runs": runs, "load": os.getloadavg()[0], **found}))


if __name__ == "__main__":
    main()
