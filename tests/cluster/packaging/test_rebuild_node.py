"""The guide's procedure for rebuilding a node, on servers with real systemd, sshd and Apache, and without fencing.

The task `rebuild-node` of `make installed` follows it with fencing and a database.
"""

from __future__ import annotations

import json

import pytest

from tests.support.cluster.containers import VIP, Container
from tests.support.cluster.queries import until
from tests.support.cluster.workstation import NEEDS_SERVERS, Workstation, admin
from tests.support.guides import read_procedure

__all__ = ["admin"]  # fixtures

pytestmark = [*NEEDS_SERVERS, pytest.mark.slow]
TIMEOUT_S = 90


def create_cluster(admin: Workstation, count: int) -> list[Container]:
    """Return the servers of a cluster whose exclusive group has run on each of them, and is on the first."""
    servers = [admin.add_server() for _ in range(count)]
    servers[0].run("mkdir -p /root/.ssh")
    admin.share_credentials(servers[0])
    names = " ".join(server.name for server in servers)
    servers[0].run(f"hbctl cluster setup {names} --address {VIP} --service apache2 --name db --profile vm --yes")
    servers[0].run("hbctl group edit db --exclusive true --yes")
    until(lambda: list_untested(servers[0]) == names.split()[1:], TIMEOUT_S)
    servers[0].run("hbctl group test db --yes")
    assert list_untested(servers[0]) == []
    return servers


def list_untested(server: Container) -> list[str] | None:
    """Return the untested nodes; None unless all have answered."""
    (group,) = server.status()["groups"]
    records = group["last_served"]
    if len(records) < len(group["prefer"]):
        return None
    return [record["node"] for record in records if record["at"] is None]


def lose_and_reinstall(server: Container, survivor: Container) -> None:
    server.power_off()
    server.erase_cluster_files()
    server.boot()
    until(lambda: "lost" in {node["contact"] for node in survivor.status()["nodes"]}, TIMEOUT_S)


def test_lost_standby_is_rebuilt_without_a_confirmation_and_is_untested(admin: Workstation) -> None:
    node1, node2 = servers = create_cluster(admin, 2)
    add, test = read_procedure("operation.md", "Rebuild a node")[0].splitlines()
    lose_and_reinstall(node2, node1)
    assert test in node1.run(f"{add} --yes").splitlines()[-1]
    assert admin.network.fetch_page() == "node1"
    for server in servers:
        until(lambda: list_untested(server) == ["node2"], TIMEOUT_S)  # noqa: B023 (called at once)
    until(lambda: node1.execute("hbctl health").returncode == 0, TIMEOUT_S)
    node1.run(f"{test} --yes")
    assert list_untested(node1) == []
    assert not json.loads(node1.run(f"{add} --yes --json"))["offers"]


def test_lost_owner_is_not_rebuilt_while_its_group_may_be_running(admin: Workstation) -> None:
    node1, node2, _ = create_cluster(admin, 3)
    node1.run("hbctl group move db node2 --yes && hbctl maintenance on --group db --yes")
    lose_and_reinstall(node2, node1)
    refusal = admin.run_json("node", "add", "node2", "--host", "node1", "--yes", code=1)
    assert refusal["error"]["code"] == "node-old-may-run" and not node2.path("/etc/ha.d/ha.cf").exists()
    node2.shut_down()
    # This is refused until an address probe has gone unanswered.
    until(lambda: node1.execute("hbctl fence confirm node2 --yes").returncode == 0, TIMEOUT_S)
    node2.boot()
    node2.run("systemctl start --no-block hbcored")  # it keeps failing until it has a configuration
    node1.run("hbctl node add node2 --yes && hbctl maintenance off --yes")
    until(admin.network.fetch_page, TIMEOUT_S)


def test_owner_left_in_maintenance_is_not_replaced_by_a_restored_host(admin: Workstation) -> None:
    node1, node2 = create_cluster(admin, 2)
    node1.run("hbctl group move db node2 --yes && hbctl maintenance on --group db --yes")
    node2.run("systemctl disable --now hbcored")
    assert admin.network.fetch_page() == "node2"
    node2.shut_down()
    node2.boot()  # node1 cannot tell it from another machine with a backup of /etc/ha.d
    # A container can reboot within the deadtime.
    until(
        lambda: "lost" in [node["contact"] for node in admin.run_json("status", "--host", "node1")["nodes"]], TIMEOUT_S
    )
    refusal = admin.run_json("node", "add", "node2", "--host", "node1", "--yes", code=1)
    assert refusal["error"]["code"] == "node-old-may-run"
    node2.shut_down()
    until(lambda: node1.execute("hbctl fence confirm node2 --yes").returncode == 0, TIMEOUT_S)
    node2.boot()
    node1.run("hbctl node add node2 --yes && hbctl maintenance off --yes")
    until(admin.network.fetch_page, TIMEOUT_S)
