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
START_TIMEOUT_S = 60.0


def crm_mon(c: Cluster, node: str = "node1") -> str:
    return c.run(node, "crm_mon", "-1", "--output-as=xml").out


def online_nodes(c: Cluster) -> set[str]:
    return set(re.findall(r'<node name="([^"]*)" id="\d+" online="true" standby="false"', crm_mon(c)))


def website_owner(c: Cluster) -> str:
    """Return the node that runs the whole website group according to Pacemaker, or "" if none does."""
    match = re.search(r'<group id="website".*?</group>', crm_mon(c), re.S)
    nodes = re.findall(r'role="Started".*?<node name="([^"]*)"', match[0], re.S) if match else []
    return str(nodes[0]) if len(nodes) == 2 and len(set(nodes)) == 1 else ""


def status(c: Cluster, node: str = "node1") -> dict[str, Any]:
    result = c.hbctl(node, "status", "--json")
    assert result.code == 0, result
    parsed: dict[str, Any] = json.loads(result.out)
    return parsed
