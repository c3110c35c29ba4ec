"""Query a Pacemaker cluster that runs in the lab."""

from __future__ import annotations

import json
import os
import re
import shlex
import sys
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from typing import Any
from xml.etree.ElementTree import Element

import pytest

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import until
from tests.support.pacemaker.file_cluster import locate_resource, parse_xml

REQUIREMENTS = [
    pytest.mark.needs("pacemakerd", "crm_mon", "corosync"),
    pytest.mark.skipif(os.geteuid() != 0, reason="Pacemaker's processes change their user, which takes root"),
]
NODES = ("node1", "node2", "node3")
START_TIMEOUT_S = 60.0
BOOT_COMMAND = (sys.executable, "-m", "hbcore.lab.pacemaker")
WEBHOOK_URL = "http://127.0.0.1:8099/"
WEBHOOK_LOG = "/tmp/webhook.log"
_WEBHOOK = """from http.server import *
class Handler(BaseHTTPRequestHandler):
    def do_POST(self):
        self.rfile.read(int(self.headers["Content-Length"]))
        self.send_response(200)
        self.end_headers()
HTTPServer(("127.0.0.1", 8099), Handler).serve_forever()"""


def start_webhook(c: Cluster) -> None:
    """Accept alerts at `WEBHOOK_URL` on node1, and log the requests to `WEBHOOK_LOG` there."""
    c.run("node1", "sh", "-c", f'setsid "$0" -c "$1" >{WEBHOOK_LOG} 2>&1 &', sys.executable, _WEBHOOK)


def crm_mon(c: Cluster, node: str = "node1") -> str:
    return c.run(node, "crm_mon", "-1", "--output-as=xml").out


def online_nodes(c: Cluster) -> set[str]:
    return set(re.findall(r'<node name="([^"]*)" id="\d+" online="true" standby="false"', crm_mon(c)))


def website_owner(c: Cluster) -> str:
    """Return the node that runs the whole website group according to Pacemaker, or "" if none does."""
    match = re.search(r'<group id="website".*?</group>', crm_mon(c), re.S)
    nodes = re.findall(r'role="Started".*?<node name="([^"]*)"', match[0], re.S) if match else []
    return str(nodes[0]) if len(nodes) == 2 and len(set(nodes)) == 1 else ""


def wait_for_website(c: Cluster) -> None:
    """Wait until all nodes are online and report the website as started.

    hbtui-pacemaker polls the cluster, so its status can be older than that of crm_mon.
    """

    def is_reported(node: str) -> bool:
        return any(group["name"] == "website" and group["state"] == "started" for group in status(c, node)["groups"])

    until(lambda: website_owner(c) and online_nodes(c) == set(NODES), START_TIMEOUT_S, 0.5)
    until(lambda: all(map(is_reported, NODES)), 30, 0.2)


def status(c: Cluster, node: str = "node1") -> dict[str, Any]:
    result = c.hbctl(node, "status", "--json")
    assert result.code == 0, result
    parsed: dict[str, Any] = json.loads(result.out)
    return parsed


# -- A cluster that tests share ----------------------------------------------------------------------------------------

PRIMITIVE = """<primitive id="{0}" class="ocf" provider="pacemaker" type="{1}"><operations>
  <op id="{0}-monitor" name="monitor" interval="10s"/>{2}</operations></primitive>"""
_PROMOTED_MONITOR = '<op id="db-monitor-promoted" name="monitor" interval="11s" role="Promoted"/>'
_SAMPLE_RESOURCES = f"""<resources>
<group id="app">{PRIMITIVE.format("disk", "Dummy", "")}{PRIMITIVE.format("web", "Dummy", "")}</group>
<clone id="data">{PRIMITIVE.format("db", "Stateful", _PROMOTED_MONITOR)}
  <meta_attributes id="data-meta"><nvpair id="data-promotable" name="promotable" value="true"/></meta_attributes>
</clone></resources>"""


class SampleCluster:
    """A cluster with a group, a promotable clone and a fence device, seen only through Pacemaker's own tools.

    The group `app` consists of `disk` and `web`. The clone `data` has an instance of `db` on every node.

    Attributes:
        lab: The lab in which the nodes run.
    """

    def __init__(self, lab: Cluster, nodes: Sequence[str]) -> None:
        self.lab, self._nodes = lab, set(nodes)
        lab.start()
        until(lambda: online_nodes(lab) == self._nodes, START_TIMEOUT_S, 0.5)
        for node in nodes[1:]:
            lab.kill(node, "hbcore")  # only node1's service is used, and each one polls the cluster after a change
        self.run("cibadmin --delete --xpath //group[@id=\\'website\\']")
        self.run(f"cibadmin --modify --allow-create --scope resources --xml-text '{_SAMPLE_RESOURCES}'")
        self._configuration = self.run("cibadmin --query --scope configuration")

    def reset(self) -> None:
        """Restore the configuration, and wait until `app` and the primary run on node1."""
        for item in self.read_mon("nodes/node[@online='false']"):
            self.lab.power_on(item.attrib["name"])
        replace = f"cibadmin --replace --scope configuration --xml-text {shlex.quote(self._configuration)}"
        self.run(replace)
        until(lambda: online_nodes(self.lab) == self._nodes, START_TIMEOUT_S, 0.5)
        if self.read_mon("failures/failure"):
            self.run("crm_resource --cleanup")
        self.settle()
        if (self.locate("web"), self.locate("db", "Promoted")) != (["node1"], ["node1"]):
            self.add_constraint('<rsc_location id="app-home" rsc="app" node="node1" score="INFINITY"/>')
            self.add_constraint('<rsc_location id="home" rsc="data" role="Promoted" node="node1" score="INFINITY"/>')
            self.settle()
            self.run(replace)
        until(lambda: (self.locate("web"), self.locate("db", "Promoted")) == (["node1"], ["node1"]), START_TIMEOUT_S)

    def run(self, command: str, node: str = "node1") -> str:
        result = self.lab.run(node, *shlex.split(command), timeout=2 * START_TIMEOUT_S)
        assert result.code == 0, result
        return result.out

    def add_constraint(self, xml: str) -> None:
        self.run(f"cibadmin --create --scope constraints --xml-text '{xml}'")

    def settle(self) -> None:
        self.run("crm_resource --wait")

    def read_mon(self, path: str) -> list[Element]:
        """Return the elements of crm_mon's output at an XPath."""
        return parse_xml(crm_mon(self.lab)).findall(path)

    def read_cib(self, path: str) -> list[Element]:
        """Return the elements of the CIB at an XPath that may begin anywhere."""
        return parse_xml(self.run("cibadmin --query")).findall(f".//{path}")

    def read_values(self, path: str) -> dict[str, str]:
        """Return the name-value pairs below an XPath of the CIB."""
        return {pair.attrib["name"]: pair.attrib["value"] for pair in self.read_cib(f"{path}//nvpair")}

    def locate(self, resource: str, role: str = "") -> list[str]:
        return locate_resource(parse_xml(crm_mon(self.lab)), resource, role)

    def read_last_call(self, resource: str, node: str = "node1") -> tuple[str, int]:
        """Return the resource's latest operation other than a recurring monitor, with its sequence number."""
        (item,) = self.read_cib(f"node_state[@uname='{node}']//lrm_rsc_op[@id='{resource}_last_0']")
        return item.attrib["operation"], int(item.attrib["call-id"])


@contextmanager
def run_sample_cluster(nodes: Sequence[str] = NODES) -> Iterator[SampleCluster]:
    with Cluster(command=BOOT_COMMAND, nodes=nodes) as lab:
        yield SampleCluster(lab, nodes)


def lengthen_token(c: Cluster, nodes: tuple[str, ...] = NODES) -> None:
    """Make Pacemaker learn of a lost node only after 40 s, while its links fail as quickly as before."""
    timers = "s/version: 2/&\\ntoken: 40000\\nconsensus: 1000\\ninterface {\\nlinknumber: 0\\n"
    timers += "knet_ping_interval: 500\\nknet_ping_timeout: 2000\\n}/"
    for node in nodes:
        c.run(node, "sed", "-i", timers, "/etc/corosync/corosync.conf")
    assert c.run("node1", "corosync-cfgtool", "-R").code == 0
