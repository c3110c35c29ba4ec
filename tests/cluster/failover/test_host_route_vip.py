"""Real daemons with a /32 virtual IP, whose own prefix contains no ping node."""

from __future__ import annotations

import shutil
from pathlib import Path

import pytest

from hbcore.lab.lab import TEMPLATE_DIR
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.hotplug import VETH, add_second_link
from tests.support.cluster.queries import HOST, has_address, until


@pytest.mark.system
@pytest.mark.needs("ip", "nft")
def test_group_survives_a_ruleset_reload_and_fails_over_when_the_cable_is_pulled(tmp_path: Path) -> None:
    config = shutil.copytree(TEMPLATE_DIR, tmp_path / "ha.d")
    nodes = " ".join(HOST.values())
    (config / "ha.cf").write_text(f"bcast eth0\nbcast {VETH}\nnode {nodes}\nping 192.168.100.254\n")
    (config / "haresources").write_text(f"{HOST['node1']} {VIP}/32/eth0 httpd\n")
    (config / "hbcore.yaml").write_text("schema: 1\nprofile: vm\n")
    with Cluster(config=config) as c:
        c.start()
        c.wait_served(by="node1", timeout=60)
        add_second_link(c)
        until(lambda: all(link["state"] == "up" for node in HOST for link in c.status(node)["links"]))

        # Both nodes load the owner's saved ruleset: the stale copy must not keep the standby from taking over.
        saved = c.run("node1", "nft", "list", "ruleset").out
        assert VIP in saved
        for node in HOST:
            loaded = c.run(node, "nft", "-f", "-", stdin=f"flush ruleset\n{saved}")
            assert loaded.code == 0, loaded.err
        c.wait_served(by="node1")

        c.cut_link("node1")
        c.wait_served(by="node2", timeout=30)
        assert not has_address(c, "node1")
