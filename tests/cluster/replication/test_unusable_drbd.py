"""A real daemon on a host that has no DRBD tools, or whose drbd.conf does not define the resource."""

from __future__ import annotations

import shutil
from functools import partial
from pathlib import Path

import pytest

from hbcore.lab.lab import TEMPLATE_DIR
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import has_address, placement_reasons, until, wait_two_way, write_file


def list_errors(c: Cluster, node: str) -> list[str]:
    return [replica["error_ref"]["code"] for replica in c.status(node)["replicas"] if replica.get("error")]


@pytest.mark.slow  # tests/integration/daemon/drivers/test_drbd.py covers each error
def test_group_stays_down_with_an_error(tmp_path: Path) -> None:
    config = tmp_path / "ha.d"
    shutil.copytree(TEMPLATE_DIR, config)
    preferred = (config / "haresources").read_text().split()[0]
    write_file(config / "haresources", f"{preferred} drbddisk::no-such-volume {VIP}\n")
    with Cluster(config=config) as c:
        c.start()
        wait_two_way(c)
        for node in ("node1", "node2"):
            errors = until(partial(list_errors, c, node))
            assert errors in (["drbd-tool-missing"], ["drbd-config-undefined"])
        until(lambda: any("replica-unknown" in code for code in placement_reasons(c, "node1")))
        assert not has_address(c, "node1") and not has_address(c, "node2")
        assert c.hbctl("node1", "health").code == 2
