"""Follow a page of docs/recipes on clean Debian systems, and measure what its client sees. Requires root.

The machines are containers with their own systemd. They start as the recipes assume: the nodes have hbtui's package and
can log in to each other as root, and nothing is configured. Their gateway relays connections to Debian's mirror, so
that a page's `apt-get install` works on the private network.
"""

from __future__ import annotations

import os
import select
import shlex
import shutil
import socket
import socketserver
import threading
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager, suppress
from itertools import pairwise
from pathlib import Path

import pytest

from tests.support.cluster.clean_systems import MIRROR_HOST, bootstrap
from tests.support.cluster.containers import Container, Network, create_network
from tests.support.cluster.queries import until
from tests.support.cluster.rack import GATEWAY
from tests.support.cluster.workstation import Workstation
from tests.support.guides import RecipeStep, read_recipe
from tests.support.processes.questions import confirm_questions

NEEDS_CLEAN_SYSTEMS = [
    pytest.mark.needs("mmdebstrap", "ssh-keygen"),
    pytest.mark.skipif(os.geteuid() != 0, reason="containers with their own systemd need root"),
    pytest.mark.exclusive,  # outages are measured, and the package's build directory is shared
    pytest.mark.timeout(1800),
]
# A minimal server, and what hbtui's package depends on or recommends.
SERVER_PACKAGES = (
    "systemd-sysv,dbus,ca-certificates,openssh-server,openssh-client,python3,nftables,iproute2,logrotate,procps,kmod"
)
# A node is a container itself. Its root is an overlay, and it may have neither cgroup controllers nor a kernel keyring.
NESTED_PODMAN_FILES = {
    "storage.conf": '[storage]\ndriver = "vfs"\nrunroot = "/run/containers"\ngraphroot = "/var/lib/containers"\n',
    "containers.conf": "[containers]\npids_limit = 0\nkeyring = false\ndefault_ulimits = []\n",
    # crun fails unless it may raise the limit of locked memory.
    "containers.conf.d/runtime.conf": '[engine]\nruntime = "runc"\n',
}
WAIT_S = 120.0
STABLE_S = 3.0  # an outage is over once the client has been served for this long without a failure


class RecipeCluster:
    """The machines of a recipe.

    Attributes:
        network: Their network.
        nodes: node1 and the following nodes, by name.
        client: One more machine, without hbtui. It has the next node's host name and address.
    """

    def __init__(self, network: Network, package: Path | None, node_count: int, tree: Path | None = None) -> None:
        tree = tree or bootstrap("bookworm-server", "bookworm", SERVER_PACKAGES)
        admin = Workstation(network)
        self.network = network
        self.nodes = {node.name: node for node in (admin.add_server(base=tree) for _ in range(node_count))}
        self.client = admin.add_server(base=tree)
        for machine in network.containers:
            admin.share_credentials(machine)
        if package is None:  # the nodes stand for hosts on which nothing can be installed
            return
        for machine in network.containers:
            machine.run(f"echo {GATEWAY} {MIRROR_HOST} >>/etc/hosts && apt-get update -q --error-on=any")
        for node in self.nodes.values():
            shutil.copy(package, node.path("/root/hbtui.deb"))
            node.run("dpkg -i /root/hbtui.deb")

    def run_section(self, page: str, heading: str) -> str:
        """Run each shell block under a second-level heading of a file in docs/recipes, as `run_step` does."""
        return "".join(self.run_step(step) for step in read_recipe(page, heading))

    def run_step(self, step: RecipeStep) -> str:
        """Run a shell block where its page says, and return what the terminals have shown.

        It runs unchanged in a new Bash, in root's home directory. Every question is answered with yes.

        Raises:
            AssertionError: A command has failed.
        """
        machines = {**self.nodes, "client": self.client}
        script = f"cd && PAGER=cat exec bash -e -o pipefail -c {shlex.quote(step.script)}"
        screens = []
        for name in step.select_machines(list(self.nodes)):
            dialog = confirm_questions(machines[name].build_command(script))
            print(f"{name}$ {step.script}{dialog.screen}")
            assert dialog.code == 0, f"{name}: {step.script}\n{dialog.screen}"
            screens.append(dialog.screen)
        return "".join(screens)

    def find_owner(self, address: str) -> Container:
        """Return the running node that has this virtual IP. Raises ValueError unless there is exactly one."""
        (owner,) = (node for node in self.nodes.values() if node.pid and f" {address}/" in node.run("ip -o address"))
        return owner

    def wait_healthy(self) -> None:
        """Wait until `hbctl health` is OK on every node."""
        for node in self.nodes.values():
            wait_node_healthy(node)


def wait_node_healthy(node: Container) -> None:
    """Wait until `hbctl health` is OK on this node."""
    deadline = time.monotonic() + WAIT_S
    while (health := node.execute("hbctl health")).returncode:
        assert time.monotonic() < deadline, f"{node.name}: {health.stdout}{health.stderr}"
        time.sleep(2)


@contextmanager
def boot_recipe_cluster(
    directory: Path, package: Path | None, node_count: int, tree: Path | None = None
) -> Iterator[RecipeCluster]:
    """Yield two to four nodes with this package of hbtui, and a client. They keep their files in `directory`.

    `tree` is their system, by default a Debian 12 with `SERVER_PACKAGES`.
    """
    with create_network(directory) as network, _relay_mirror(network):
        yield RecipeCluster(network, package, node_count, tree)


def measure_outage(is_served: Callable[[], bool], fault: Callable[[], object]) -> float:
    """Cause a fault while a client repeats a request, and return its longest wait for an answer, in seconds.

    Args:
        is_served: Makes one request, in another thread. Its duration bounds the precision of the result.
        fault: Causes the fault, and returns once it is in effect.

    Raises:
        AssertionError: The client was not served before the fault, or not steadily within `WAIT_S` after it.
    """
    served_at: list[float] = []
    failed_at: list[float] = []
    is_done = threading.Event()

    def run_client() -> None:
        while not is_done.wait(0.05):
            times = served_at if is_served() else failed_at
            times.append(time.monotonic())

    def is_stable(since: float) -> bool:
        since = max([since, *failed_at[-1:]])
        recent = [moment for moment in served_at if moment > since]
        return bool(recent) and recent[-1] - recent[0] >= STABLE_S

    with ThreadPoolExecutor(1) as pool:
        client = pool.submit(run_client)
        try:
            until(lambda: served_at or client.done(), WAIT_S)
            fault()
            fault_at = time.monotonic()
            until(lambda: is_stable(fault_at) or client.done(), WAIT_S)
        finally:
            is_done.set()
        client.result()
    return max(later - earlier for earlier, later in pairwise(served_at))


class _MirrorRelay(socketserver.BaseRequestHandler):
    """Connects a machine to Debian's mirror."""

    def handle(self) -> None:
        with suppress(OSError), socket.create_connection((MIRROR_HOST, 80), WAIT_S) as mirror:
            peers = {self.request: mirror, mirror: self.request}
            while readable := select.select(list(peers), [], [], WAIT_S)[0]:
                for source in readable:
                    data = source.recv(1 << 20)
                    if not data:
                        return
                    peers[source].sendall(data)


@contextmanager
def _relay_mirror(network: Network) -> Iterator[None]:
    with socketserver.ThreadingTCPServer((GATEWAY, 80), _MirrorRelay, bind_and_activate=False) as server:
        server.socket.close()
        server.socket = network.create_socket()
        server.server_bind()
        server.server_activate()
        thread = threading.Thread(target=server.serve_forever)
        thread.start()
        try:
            yield
        finally:
            server.shutdown()
            thread.join()
