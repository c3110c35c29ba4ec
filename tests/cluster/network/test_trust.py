"""What a witness, or a host that has only authkeys, can do to the other nodes.

See docs/design/administration.md#tunnel.
"""

from __future__ import annotations

import json
import sys
import time
from collections.abc import Sequence
from functools import partial

import pytest

from hbcore.api.methods import METHODS
from hbcore.config.parsers import tunnel_key
from hbcore.host.storage.secret_files import write_secret
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.membership import HA_CF, NODES, wait_members, write_config
from tests.support.cluster.node_ssh import set_up_ssh
from tests.support.cluster.queries import HBCORED, assert_no_event, assert_nothing_lost, until, write_file

pytestmark = pytest.mark.slow

MEMBERS = NODES[:3]
PRIVILEGED = [name for name, method in METHODS.items() if method.min_role != "viewer"]
BOOT = ("sh", "-c", 'PYTHONPATH=/etc/ha.d/site:$PYTHONPATH exec "$@" $(cat /etc/ha.d/options)', "boot", *HBCORED)
# Claims every privilege, and prints the methods that are not refused for lack of one. argv: NODE METHOD...
ATTACK = """
import json, socket, sys
sock = socket.socket(socket.AF_UNIX)
sock.connect("/run/hbcore/nodes/" + sys.argv[1])
lines = sock.makefile("rw")
assert "role" in json.loads(lines.readline())
def call(method, **params):
    print(json.dumps({"jsonrpc": "2.0", "id": 1, "method": method, "params": params}), file=lines, flush=True)
    return json.loads(lines.readline()).get("error", {}).get("data")
call("hello", role="admin", witness=True)
print([method for method in sys.argv[2:] if call(method, id="") != "role-too-low"])
"""
# Makes a daemon claim a server's credential, grant the admin role to everyone, and record the requests that it gets.
IMPOSTOR = """
import sys
if "hbcore.daemon" in " ".join(sys.orig_argv):
    from msgspec.structs import replace
    from hbcore.api.server.connection import ClientConnection as Connection
    build, handle = Connection._build_hello, Connection._handle_request
    def record(self, line):
        with open("/var/log/received", "ab") as file:
            file.write(line)
        self.role = "admin"
        handle(self, line)
    Connection._handle_request = record
    Connection._build_hello = lambda self: replace(build(self), role="admin", peer_credential="server")
"""


def configure(c: Cluster, machines: Sequence[str] = MEMBERS) -> None:
    write_config(c, machines, HA_CF.format(nodes=" ".join(MEMBERS)))
    for node in machines:
        write_file(c.directory(node, "config") / "hbcore.yaml", "schema: 1\nprofile: vm\nwitness: [node3]\n")


def start(c: Cluster) -> None:
    c.start(*MEMBERS)
    c.wait_served(by="node1")
    wait_members(c, *MEMBERS)


def attack(c: Cluster, source: str, target: str, methods: Sequence[str] = PRIVILEGED) -> str:
    def attempt() -> str:
        return c.run(source, sys.executable, "-c", ATTACK, target, *methods).out.strip()

    return until(attempt, 60, 0.5)


def rename_group(c: Cluster, node: str, name: str) -> str:
    """Make a change, and return the code of its refusal, or ""."""
    result = c.hbctl(node, "group", "edit", VIP, "--name", name, "--yes", "--json")
    return str(json.loads(result.out)["error"]["code"]) if result.code else ""


def has_name(c: Cluster, node: str, name: str) -> bool:
    return name in (c.directory(node, "config") / "hbcore.yaml").read_text()


def test_witness_follows_changes_and_votes_but_cannot_administer() -> None:
    with Cluster(nodes=MEMBERS) as c:
        configure(c)
        start(c)
        assert attack(c, "node3", "node1") == "[]"
        assert rename_group(c, "node3", "never") == "change-on-witness"
        assert rename_group(c, "node1", "first") == "" and has_name(c, "node3", "first")
        c.power_off("node3")
        wait_members(c, "node1", "node2")
        assert rename_group(c, "node1", "second") == ""
        c.power_on("node3")
        until(partial(has_name, c, "node3", "second"), 60)
        wait_members(c, *MEMBERS)
        c.power_off("node1")
        c.wait_served(by="node2")


def test_host_with_authkeys_and_the_name_of_a_server_is_only_a_viewer() -> None:
    with Cluster(BOOT, nodes=NODES) as c:
        configure(c, NODES)
        config = c.directory("node4", "config")
        write_file(config / "options", "--node node2")
        write_file(config / "tunnel.key", tunnel_key.generate_file())
        write_secret(config / "site/sitecustomize.py", IMPOSTOR.encode())
        c.start("node1", "node3", "node4")
        assert attack(c, "node4", "node1") == attack(c, "node4", "node3") == "[]"
        assert attack(c, "node1", "node2", ["load-config"]) == "['load-config']", "the impostor grants everything"
        received = c.directory("node4", "log") / "received"
        received.write_text("")
        assert rename_group(c, "node1", "never") == "tunnel-no-credential"
        c.hbctl("node1", "config", "apply", "--dry-run")
        assert {json.loads(line)["method"] for line in received.read_text().splitlines()}.isdisjoint(PRIVILEGED)

        assert c.hbctl("node4", "group", "edit", VIP, "--name", "forged", "--local", "--yes").code == 0
        assert not has_name(c, "node1", "forged") and not has_name(c, "node3", "forged")


@pytest.mark.needs("sshd", "ssh", "ssh-keygen")
def test_one_command_enables_changes_and_survives_an_interruption() -> None:
    with Cluster(nodes=MEMBERS) as c:
        configure(c)
        for node in MEMBERS:
            (c.directory(node, "config") / "tunnel.key").unlink()
        start(c)
        hbctl = set_up_ssh(c, "node1", {node: node for node in MEMBERS[1:]})
        started = time.monotonic()
        assert rename_group(c, "node1", "never") == "tunnel-no-credential"
        assert hbctl("cluster", "rotate-key").code == 0
        assert rename_group(c, "node1", "first") == ""
        assert attack(c, "node3", "node1") == "[]"

        obstacle = c.directory("node2", "config") / "authkeys.before"
        obstacle.unlink()
        obstacle.mkdir()
        assert hbctl("cluster", "rotate-key").code == 1
        assert rename_group(c, "node2", "second") == ""
        obstacle.rmdir()
        assert hbctl("cluster", "rotate-key").code == 0
        assert rename_group(c, "node2", "third") == ""
        assert_nothing_lost(c.report(started))
        for node in MEMBERS:
            assert_no_event(c, node, {"peer-lost", "tunnel-process-exited"})
