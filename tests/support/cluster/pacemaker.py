"""Query a Pacemaker cluster that runs in the lab."""

from __future__ import annotations

import json
import os
import re
from typing import Any

import pytest

from tests.support.cluster.harness import Cluster

REQUIREMENTS = [
    pytest.mark.needs("pacemakerd", "crm_mon", "corosync"),
    pytest.mark.skipif(os.geteuid() != 0, reason="Pacemaker's processes change their user, which takes root"),
]
NODES = ("node1", "node2", "node3")
START_S = 60.0


def mon(c: Cluster, node: str = "node1") -> str:
    return c.run(node, "crm_mon", "-1", "--output-as=xml").out


def online(c: Cluster) -> set[str]:
    return set(re.findall(r'<node name="([^"]*)" id="\d+" online="true" standby="false"', mon(c)))


def where(c: Cluster) -> str:
    """The node that runs the website, by Pacemaker's own word; "" while it is not whole."""
    whole = re.search(r'<group id="website".*?</group>', mon(c), re.S)
    found = re.findall(r'role="Started".*?<node name="([^"]*)"', whole[0], re.S) if whole else []
    return str(found[0]) if len(found) == 2 and len(set(found)) == 1 else ""


def status(c: Cluster, node: str = "node1") -> dict[str, Any]:
    done = c.hbctl(node, "status", "--json")
    assert done.code == 0, done
    found: dict[str, Any] = json.loads(done.out)
    return found
