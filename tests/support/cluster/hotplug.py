"""Plug an extra network interface into a running lab node."""

from __future__ import annotations

import os
import subprocess

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import HOST

BRIDGE, VETH = "br7", "hb1"


def add_second_link(c: Cluster) -> None:
    """Connect the two nodes with a veth pair that is named `VETH` at both ends, on 10.92.0.0/24."""
    pid1, pid2 = (c.pids(node, "pulse")[0] for node in HOST)
    userns_args = [] if os.geteuid() == 0 else ["--user", "--preserve-credentials"]
    command = f"ip link add {VETH} type veth peer name {VETH} netns {pid2}"
    subprocess.run(["nsenter", "-t", str(pid1), *userns_args, "--net", *command.split()], check=True)
    for number, node in enumerate(HOST, 1):
        assert c.run(node, "ip", "link", "set", VETH, "up").code == 0
        assert c.run(node, "ip", "addr", "add", f"10.92.0.{number}/24", "dev", VETH).code == 0
