"""A new user's first cluster: Debian's package of a service, and the README's command."""

from __future__ import annotations

import shutil
import socket
import threading
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from itertools import pairwise
from pathlib import Path
from typing import NamedTuple

from tests.support.cluster.containers import NET, VIP, Network
from tests.support.cluster.queries import until
from tests.support.cluster.setup_command import read_readme_options
from tests.support.cluster.workstation import Workstation

REQUEST_TIMEOUT_S = 0.1  # a client's retries bound the precision of the measurement
WAIT_S = 60.0
# A recursive query for the address of "localhost", which a resolver answers without an uplink (RFC 1035, 4.1).
DNS_QUERY = bytes.fromhex("4842 0100 0001 0000 0000 0000") + b"\x09localhost\x00" + bytes.fromhex("0001 0001")
# Debian's Unbound serves only its own host. `interface-automatic` replies from the address that was queried.
OPEN_UNBOUND = f"""
cd /etc/unbound/unbound.conf.d
printf 'server:\\n interface-automatic: yes\\n access-control: {NET}.0/24 allow\\n' >lan.conf
"""


def is_page_served(network: Network) -> bool:
    with suppress(OSError), network.open_connection(VIP, 80, REQUEST_TIMEOUT_S) as connection:
        connection.sendall(b"GET / HTTP/1.0\r\n\r\n")
        return b" 200 " in connection.recv(64)
    return False


def is_name_resolved(network: Network) -> bool:
    with suppress(OSError), network.create_socket(socket.SOCK_DGRAM) as client:
        client.settimeout(REQUEST_TIMEOUT_S)
        client.connect((VIP, 53))  # like a resolver library, accept a reply only from that address
        client.send(DNS_QUERY)
        return client.recv(512).endswith(socket.inet_aton("127.0.0.1"))
    return False


class FirstService(NamedTuple):
    """A Debian package and its unit, a client's request, and the commands that open the service to the network."""

    name: str
    is_answering: Callable[[Network], bool]
    configure: str = ""
    has_profile: bool = False  # otherwise the setup asks whether it may run twice


FIRST_SERVICES = (
    FirstService("caddy", is_page_served, has_profile=True),
    FirstService("dnsmasq", is_name_resolved),
    FirstService("unbound", is_name_resolved, OPEN_UNBOUND),
)


def measure_failover(network: Network, tree: Path, package: Path, service: FirstService) -> float:
    """Set up three nodes, cut the owner's power, and return a client's longest wait for an answer, in seconds.

    Args:
        network: A network without containers.
        tree: A Debian system with sshd and Apache, which is removed.
        package: hbtui's Debian package.
        service: The service.
    """
    for name in ("key", "key.pub", "known_hosts"):  # of an earlier workstation
        (network.directory / name).unlink(missing_ok=True)
    admin = Workstation(network)
    nodes = [admin.add_server(base=tree) for _ in range(3)]
    for node in nodes:
        shutil.copy(package, node.path("/root/hbtui.deb"))
        node.run("apt-get update -q && apt-get remove -q -y apache2", internet=True)
        node.run("apt-get install -q -y --no-install-recommends /root/hbtui.deb nftables", internet=True)
        node.run(f"apt-get install -q -y {service.name}", internet=True)  # Unbound needs what it recommends
        node.run(f"{service.configure}\nsystemctl restart {service.name}")
    options = read_readme_options(service.name)
    answers = ["y"] if service.has_profile else ["y", "y"]
    admin.answer_questions(["cluster", "setup", *(f"root@{node.name}" for node in nodes), *options], answers)
    until(lambda: service.is_answering(network), WAIT_S)
    until(lambda: all(node.execute("hbctl health").returncode == 0 for node in nodes), WAIT_S, 1)
    (owner,) = (node for node in nodes if f" {VIP}/" in node.run("ip -o address"))
    answered_at: list[float] = []
    is_done = threading.Event()

    def run_client() -> None:
        while not is_done.wait(0.01):
            if service.is_answering(network):
                answered_at.append(time.monotonic())

    with ThreadPoolExecutor(1) as pool:  # removing a container can take longer than the failover
        client = pool.submit(run_client)
        try:
            until(lambda: answered_at, WAIT_S)
            owner.power_off()
            off_at = time.monotonic()
            until(lambda: answered_at[-1] > off_at, WAIT_S)
        finally:
            is_done.set()
        client.result()
    return max(later - earlier for earlier, later in pairwise(answered_at))
