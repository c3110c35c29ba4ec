"""Plug an extra network interface into a running lab node."""

from __future__ import annotations

import os
import subprocess

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import HOST

BRIDGE, WIRE = "br7", "hb1"


def cable(c: Cluster) -> None:
    """A second wire between the nodes, with a device of the same name at both ends."""
    one, two = (c.pids(node, "pulse")[0] for node in HOST)
    user = [] if os.geteuid() == 0 else ["--user", "--preserve-credentials"]
    made = f"ip link add {WIRE} type veth peer name {WIRE} netns {two}"
    subprocess.run(["nsenter", "-t", str(one), *user, "--net", *made.split()], check=True)
    for number, node in enumerate(HOST, 1):
        assert c.run(node, "ip", "link", "set", WIRE, "up").code == 0
        assert c.run(node, "ip", "addr", "add", f"10.92.0.{number}/24", "dev", WIRE).code == 0
