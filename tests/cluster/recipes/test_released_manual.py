"""The quick start and the playbook of the latest release (tests/data/upgrade-baseline) work with the working tree.

Only what the page tells its reader to replace or add differs: the repository, the version, the profile and the cipher.
"""

from __future__ import annotations

import hashlib
import re
import shutil
import subprocess
from collections.abc import Iterator
from contextlib import contextmanager
from pathlib import Path

import pytest

from hbcore.lab.fence_agent import PDU_PORT
from tests.support.cluster.baseline import read_baseline_file
from tests.support.cluster.clean_systems import MIRROR_HOST
from tests.support.cluster.containers import NET, VIP, Container
from tests.support.cluster.queries import until
from tests.support.cluster.rack import GATEWAY, Rack, run_rack
from tests.support.cluster.recipe import NEEDS_CLEAN_SYSTEMS, WAIT_S, RecipeCluster, boot_recipe_cluster
from tests.support.cluster.remote_admin import START_BMC
from tests.support.cluster.storage_recipe import attach_disk
from tests.support.guides import RecipeStep
from tests.support.processes.questions import PASSWORD

pytestmark = [*NEEDS_CLEAN_SYSTEMS, pytest.mark.slow, pytest.mark.needs("ansible-playbook")]

REPOSITORY = "/root/repository"
BMC_ADDRESSES = {"node1": "10.0.0.11", "node2": "10.0.0.12"}  # as on the page
IPMI_PORT = 623
ADDED = f"{NET}.102"


def publish(package: Path, version: str, node: Container) -> None:
    """Give the node a directory with the layout of the repository's releases."""
    release = node.path(f"{REPOSITORY}/releases/download/v{version}")
    release.mkdir(parents=True)
    shutil.copy(package, release)
    (release / "SHA256SUMS").write_text(f"{hashlib.sha256(package.read_bytes()).hexdigest()}  {package.name}\n")


@contextmanager
def run_bmcs(cluster: RecipeCluster) -> Iterator[Rack]:
    """Run each node's management controller on the client, behind the gateway, and yield the rack that they switch."""
    client = cluster.client
    client.run("apt-get update -q && apt-get install -qy --no-install-recommends openipmi")
    cluster.network.run(f"echo 1 >/proc/sys/net/ipv4/ip_forward; ip route add 10.0.0.0/24 via {NET}.3")
    with run_rack(cluster.network) as rack:
        for node, address in BMC_ADDRESSES.items():
            client.run(f"ip address add {address} dev eth0")
            pdu = f"{GATEWAY}/{PDU_PORT}"
            client.run(START_BMC.format(node=node, address=address, port=IPMI_PORT, pdu=pdu, password=PASSWORD))
        yield rack


def follow_quick_start(cluster: RecipeCluster, rack: Rack, version: str) -> None:
    def run(place: str, script: str) -> str:
        return cluster.run_step(RecipeStep(place, script))

    def wait_booted(node: Container) -> None:
        rack.switch.power_on(node).result()
        cluster.wait_healthy()

    page = read_baseline_file("docs/quick-start.md").replace("REPOSITORY", f"file://{REPOSITORY}")
    blocks = re.findall(r"```sh\n(.*?)```", page, re.DOTALL)
    install, create, show_page, install_agents, add_fencing, install_database, add_database, write, read = blocks
    node1, node2 = cluster.nodes.values()

    run("both nodes", re.sub(r"(?m)^version=.*", f"version={version}", install))
    output = run("node1", create.replace("cluster setup", "cluster setup --profile vm"))
    assert "HEALTHY" in output and output.split()[-1] == "node1"

    rack.switch.power_off(node1)
    until(lambda: cluster.network.fetch_page() == "node2", WAIT_S, 0.5)
    assert run("node2", show_page).split()[0] == "node2"
    wait_booted(node1)
    assert cluster.find_owner(VIP) is node2

    run("both nodes", install_agents)
    run("node1", add_fencing)
    run("node1", add_fencing.replace("\n", " cipher=3 --replace\n"))  # ipmi_sim does not list its cipher suites
    for node, victim in ((node1, node2), (node2, node1)):
        run(node.name, f"hbctl node fence {victim.name} --yes\n")  # the changelog adds the option
        assert (victim.name, "ForceOff") in rack.resets
        wait_booted(victim)

    with attach_disk(cluster):
        run("both nodes", install_database)
        run("node1", add_database)
        run("node1", write)
        cluster.wait_healthy()
        with rack.power_loss(node1):
            until(lambda: [group["state"] for group in node2.status()["groups"]] == ["started"] * 2, WAIT_S, 1)
            until(lambda: node2.execute(f"pg_isready -h {NET}.101").returncode == 0, WAIT_S, 1)
            output = run("node2", read)
        assert output.split()[0] == "node2" and "saved" in output
        cluster.wait_healthy()
        deploy_with_playbook(cluster)


def deploy_with_playbook(cluster: RecipeCluster) -> None:
    def count_changes(*options: str) -> int:
        environment = ("env", "LC_ALL=C.UTF-8", f"ANSIBLE_HOME={directory}/home")
        argv = [*cluster.network.prefix, *environment, "ansible-playbook", "-i", "inventory", *options, "deploy.yml"]
        result = subprocess.run(argv, cwd=directory, input="", capture_output=True, text=True, check=False)
        assert result.returncode == 0, result.stdout + result.stderr
        (count,) = re.findall(r"changed=(\d+)", result.stdout)
        return int(count)

    node1 = cluster.nodes["node1"]
    directory = cluster.network.directory
    (playbook,) = re.findall(r"# deploy\.yml\n[^`]*", read_baseline_file("docs/guide/configuration.md"))
    (directory / "deploy.yml").write_text(playbook)
    settings = f"ansible_user=root\nansible_ssh_args=-F {directory}/ssh_config\n"
    (directory / "inventory").write_text(f"[cluster]\nnode1\nnode2\n[cluster:vars]\n{settings}")
    node1.run("hbctl config save /root/ha.d")
    shutil.copytree(node1.path("/root/ha.d"), directory / "ha.d")
    with (directory / "ha.d/haresources").open("a") as file:
        file.write(f"node1 {ADDED}\n")
    assert count_changes("--check") == 1
    assert ADDED not in node1.run("cat /etc/ha.d/haresources")
    assert count_changes() == 1
    assert cluster.find_owner(ADDED) is node1
    assert count_changes() == 0


def test_quick_start_and_playbook_of_the_latest_release_work(tmp_path: Path, package: Path) -> None:
    version = package.name.split("_")[1]
    with boot_recipe_cluster(tmp_path, None, 2) as cluster:
        for machine in cluster.network.containers:
            machine.run(f"echo {GATEWAY} {MIRROR_HOST} >>/etc/hosts")
        for node in cluster.nodes.values():
            publish(package, version, node)
        with run_bmcs(cluster) as rack:
            follow_quick_start(cluster, rack, version)
