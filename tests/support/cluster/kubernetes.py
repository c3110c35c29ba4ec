"""Run a Kubernetes control plane on the nodes of a recipe, with the programs from conda-forge. Needs micromamba.

`kubeadm init` runs its servers as containers, whose images cannot be pulled here. Its phases still generate the
certificates and the API server's arguments, and systemd takes the place of the kubelet.
"""

from __future__ import annotations

import json
import shlex
import shutil
import subprocess

import yaml

from tests.support.cluster.containers import NET, VIP, Container
from tests.support.cluster.queries import until
from tests.support.cluster.recipe import WAIT_S, RecipeCluster
from tests.support.paths import ROOT

VERSION = "1.34"
PROGRAMS_DIR = ROOT / f"build/kubernetes-{VERSION}/bin"
PKI = "/etc/kubernetes/pki"
# What `kubeadm join --control-plane` copies from the first node.
SHARED_KEYS = "ca.* sa.* front-proxy-ca.* etcd/ca.*"
# The settings of kubeadm's manifest, which also has options that conda-forge's etcd is too old for.
ETCD_COMMAND = (
    "etcd --name={name} --data-dir=/var/lib/etcd --initial-cluster={members} "
    "--listen-client-urls=https://127.0.0.1:2379,https://{address}:2379 --advertise-client-urls=https://{address}:2379 "
    "--listen-peer-urls=https://{address}:2380 --initial-advertise-peer-urls=https://{address}:2380 "
    "--client-cert-auth --cert-file={pki}/server.crt --key-file={pki}/server.key --trusted-ca-file={pki}/ca.crt "
    "--peer-client-cert-auth --peer-cert-file={pki}/peer.crt --peer-key-file={pki}/peer.key "
    "--peer-trusted-ca-file={pki}/ca.crt"
)
ETCDCTL = f"etcdctl --cacert={PKI}/etcd/ca.crt --cert={PKI}/etcd/peer.crt --key={PKI}/etcd/peer.key"


def start_control_plane(cluster: RecipeCluster) -> None:
    """Start the units `etcd` and `kube-apiserver` on every node, and give the client a configured kubectl."""
    if not (PROGRAMS_DIR / "kubectl").exists():
        packages = [f"kubernetes-server={VERSION}", f"kubernetes-client={VERSION}", "etcd"]
        subprocess.run([ROOT / "scripts/conda-install", PROGRAMS_DIR.parent, *packages], check=True)
    first = cluster.nodes["node1"]
    members = ",".join(f"{name}=https://{_get_address(node)}:2380" for name, node in cluster.nodes.items())
    for node in cluster.nodes.values():
        _install_programs(node, "kubeadm", "kube-apiserver", "etcd", "etcdctl")
        if node is not first:
            node.run(f"mkdir -p {PKI} && ssh node1 'cd {PKI} && tar -c {SHARED_KEYS}' | tar -x -C {PKI}")
        _run_phase(node, "certs all")
        _run_phase(node, "control-plane apiserver")
        etcd = ETCD_COMMAND.format(name=node.name, address=_get_address(node), members=members, pki=f"{PKI}/etcd")
        _start_unit(node, "etcd", etcd)
    for node in cluster.nodes.values():
        manifest = yaml.safe_load(node.path("/etc/kubernetes/manifests/kube-apiserver.yaml").read_text())
        _start_unit(node, "kube-apiserver", shlex.join(manifest["spec"]["containers"][0]["command"]))
    _run_phase(first, "kubeconfig super-admin")  # admin.conf gets its rights only in a later phase
    _install_programs(cluster.client, "kubectl")
    cluster.client.run("mkdir ~/.kube && scp node1:/etc/kubernetes/super-admin.conf ~/.kube/config")
    for node in cluster.nodes.values():
        wait_ready(cluster.client, node)


def is_ready(client: Container, server: str = VIP) -> bool:
    """True if kubectl finds the API server at this address ready, and can read an object from it."""
    get = f"kubectl --server=https://{server}:6443 --request-timeout=500ms get --raw"
    # /readyz alone can pass while etcd has no leader.
    return client.execute(f"{get} /readyz && {get} /api/v1/namespaces/default").returncode == 0


def wait_ready(client: Container, node: Container) -> None:
    until(lambda: is_ready(client, _get_address(node)), WAIT_S, 1)


def make_etcd_leader(node: Container) -> None:
    """Transfer etcd's leadership to this node's member."""
    endpoint = f"https://{_get_address(node)}:2379"
    members = json.loads(node.run(f"{ETCDCTL} --endpoints={endpoint} endpoint status --cluster --write-out=json"))
    ids = {member["Endpoint"]: member["Status"]["header"]["member_id"] for member in members}
    node.run(f"{ETCDCTL} --endpoints={','.join(ids)} move-leader {ids[endpoint]:x}")


def _get_address(node: Container) -> str:
    return f"{NET}.{node.name.removeprefix('node')}"


def _install_programs(machine: Container, *names: str) -> None:
    for name in names:
        shutil.copy(PROGRAMS_DIR / name, machine.path("/usr/local/bin"))


def _run_phase(node: Container, phase: str) -> None:
    options = f"--control-plane-endpoint={VIP}:6443 --apiserver-advertise-address={_get_address(node)}"
    # Without a version, kubeadm asks the internet for the latest.
    node.run(f"kubeadm init phase {phase} {options} --kubernetes-version={VERSION}.0")


def _start_unit(node: Container, name: str, command: str) -> None:
    node.path(f"/etc/systemd/system/{name}.service").write_text(f"[Service]\nExecStart={command}\n")
    node.run(f"systemctl start {name}")
