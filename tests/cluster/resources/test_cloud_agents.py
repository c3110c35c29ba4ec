"""The groups of "Stock agents" in docs/guide/cloud.md, with the real agents and mocks of the providers' clients."""

from __future__ import annotations

import re
import shlex
from collections.abc import Callable, Iterator

import pytest

from tests.support.cluster.database import HA_CF
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import has_address, until, write_file
from tests.support.paths import ROOT

pytestmark = [pytest.mark.slow, pytest.mark.needs("/usr/lib/ocf/resource.d/heartbeat", "socat")]

NODES = ("node1", "node2", "node3")
GUIDE = (ROOT / "docs/guide/cloud.md").read_text().partition("## Stock agents")[2].replace("\\\n", "")
COMMANDS = {
    words[words.index("--name") + 1]: words
    for words in map(shlex.split, re.findall(r"^hbctl (group add .*)", GUIDE, re.M))
}
# The agents ask the provider's metadata service with curl, so that is replaced too.
INSTALL_MOCKS = """mkdir -p /run/bin/upper /run/bin/work
cat >/run/bin/upper/curl && chmod +x /run/bin/upper/curl
for client in aws gcloud; do ln -s curl /run/bin/upper/$client; done
mount -t overlay -o lowerdir=/usr/bin,upperdir=/run/bin/upper,workdir=/run/bin/work overlay /usr/bin
"""


@pytest.fixture
def c() -> Iterator[Cluster]:
    mocks = (ROOT / "tests/support/cluster/cloud_clients.sh").read_text()
    with Cluster(nodes=NODES) as cluster:
        for node in NODES:
            config = cluster.directory(node, "config")
            write_file(config / "ha.cf", HA_CF.format(interface="eth0", nodes=" ".join(NODES)))
            write_file(config / "haresources", "")
            write_file(config / "hbcore.yaml", "schema: 1\nprofile: vm\narp_replies: untrusted\n")
        cluster.start()
        for node in NODES:
            assert cluster.run(node, "sh", "-ec", INSTALL_MOCKS, stdin=mocks).code == 0
            assert cluster.run(node, "curl").out == "mock\n"
        until(lambda: all(member["state"] == "online" for member in cluster.status("node1")["nodes"]))
        yield cluster


def run(c: Cluster, *arguments: str) -> None:
    result = c.hbctl("node1", *arguments, "--yes")
    assert result.code == 0, result


def list_holders(c: Cluster) -> list[str]:
    return c.run("node3", "cat", "/.storage/holder").out.split()


def list_listeners(port: int) -> Callable[[Cluster], list[str]]:
    """Return a function that probes all nodes, as the provider's load balancer does."""

    def probe(c: Cluster, number: int) -> bool:
        return c.run("client", "socat", "/dev/null", f"TCP:192.168.100.{number}:{port},connect-timeout=2").code == 0

    return lambda c: [node for number, node in enumerate(NODES, 1) if probe(c, number)]


@pytest.mark.parametrize(
    ("name", "list_targets"),
    [
        ("aws", list_holders),
        ("route", list_holders),
        ("azure", list_listeners(61000)),
        ("ilb", list_listeners(60000)),
    ],
)
def test_provider_follows_a_move_and_a_power_loss(
    c: Cluster, name: str, list_targets: Callable[[Cluster], list[str]]
) -> None:
    run(c, *COMMANDS[name], "--prefer", "node1")
    assert list_targets(c) == ["node1"]
    run(c, "group", "move", name, "node2")
    assert list_targets(c) == ["node2"]
    c.power_off("node2")
    until(lambda: list_targets(c) == ["node1"], 60)


@pytest.mark.parametrize(("name", "agent", "ip"), [("aws", "awsvip", VIP), ("route", "gcp-vpc-move-ip", "10.200.0.1")])
def test_outage_of_the_api_raises_an_alarm_and_stops_nothing(c: Cluster, name: str, agent: str, ip: str) -> None:
    run(c, *COMMANDS[name], "--prefer", "node1", "--policy", f"{agent}:monitor_interval=1")
    c.run("node1", "touch", "/.storage/outage")
    until(lambda: c.run("node1", "cat", "/.storage/outage").out.count("node1") >= 4, 60)
    assert c.hbctl("node1", "health").code != 0
    assert f" {ip}/" in c.run("node1", "ip", "-4", "address").out
    c.run("node1", "rm", "/.storage/outage")
    until(lambda: c.status("node1")["groups"][0]["state"] == "started")
    assert list_holders(c) == ["node1"]


def test_openstack_agent_is_refused_and_a_plain_address_works(c: Cluster) -> None:
    agent = "ocf:heartbeat:openstack-floating-ip::ip_id=address-id::subnet_id=subnet::cloud=mock"
    refused = c.hbctl("node1", "group", "add", f"{VIP}/24", agent, "--exclusive", "false", "--yes")
    assert refused.code == 1 and "node attributes" in refused.out + refused.err, refused
    assert c.status("node1")["groups"] == []
    run(c, *COMMANDS["openstack"], "--prefer", "node1")
    assert has_address(c, "node1")
