"""A fault that isolates a node can also remove the address and the route through which its ping target is found."""

from __future__ import annotations

import time

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.membership import HA_CF, NODES, wait_members, write_config
from tests.support.cluster.queries import GROUP, until, web_pids, write_file

YAML = f"""schema: 1
timing: {{grace: 4s, stop_allowance: 5s}}
groups: {{{GROUP}: {{exclusive: true, unfenced_disk: accept}}}}
"""


@pytest.mark.slow
@pytest.mark.needs("ip")
@pytest.mark.parametrize(
    ("ha_cf", "fault", "restarts"),
    [(HA_CF, "-4 addr flush dev eth0", True), (HA_CF.partition("ping")[0], "route del default", False)],
    ids=["address-and-daemon", "gateway"],
)
def test_isolated_owner_stops_before_a_timed_takeover(ha_cf: str, fault: str, restarts: bool) -> None:
    nodes = NODES[:2]
    with Cluster(nodes=nodes) as c:
        write_config(c, nodes, ha_cf)
        for node in nodes:
            write_file(c.directory(node, "config") / "haresources", f"node1 {GROUP}/24 httpd\n")
            write_file(c.directory(node, "config") / "hbcore.yaml", YAML)
        c.start()
        wait_members(c, *nodes)
        c.wait_served(by="node1")
        c.cut_link("node1", silent=True)
        assert c.run("node1", "ip", *fault.split()).code == 0
        if restarts:
            time.sleep(0.5)
            c.kill("node1", "daemon")
        else:  # a route causes no inspection of the host, but any address does
            assert c.run("node1", "ip", "addr", "add", "127.0.0.2/8", "dev", "lo").code == 0
        until(lambda: web_pids(c, "node2"), 60)
        assert not web_pids(c, "node1")
