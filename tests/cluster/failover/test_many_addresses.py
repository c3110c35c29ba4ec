"""Forty addresses start together on one node, while other work keeps the machine busy: all come up, none wanders."""

from __future__ import annotations

import subprocess
import sys
from pathlib import Path

import pytest

from tests.support.cluster.harness import TUTORIAL, Cluster
from tests.support.cluster.queries import HOST, codes, until
from tests.support.cluster.tutorial_setups import strong

ADDRESSES = [f"192.168.100.{number}" for number in range(110, 150)]
BUSY = "while True: pass"


@pytest.mark.slow
@pytest.mark.parametrize("lines", [40, 1])
def test_all_come_up_and_stay(lines: int, tmp_path: Path) -> None:
    config = strong(tmp_path, TUTORIAL)
    each = len(ADDRESSES) // lines
    groups = [ADDRESSES[at : at + each] for at in range(0, len(ADDRESSES), each)]
    (config / "haresources").write_text("".join(f"{HOST['node1']} {' '.join(group)}\n" for group in groups))
    hogs = [subprocess.Popen([sys.executable, "-c", BUSY]) for _ in range(2)]
    try:
        with Cluster(config=config) as c:
            c.start()
            until(lambda: _up(c) == len(ADDRESSES), 100, every=0.2)
            assert not {"group-stopped", "moving", "start-failed"} & {*codes(c, "node1"), *codes(c, "node2")}
    finally:
        for hog in hogs:
            hog.kill()
            hog.wait()


def _up(c: Cluster) -> int:
    groups = c.status("node1", timeout=10)["groups"]
    return sum(resource["state"] == "started" for group in groups for resource in group["resources"])
