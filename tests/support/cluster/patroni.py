"""The cluster of docs/recipes/patroni.md, set up by running that page, and the faults that it must survive."""

from __future__ import annotations

import re
import shutil
import subprocess
import sys
from collections.abc import Callable
from functools import partial
from itertools import pairwise
from pathlib import Path

import msgspec

from hbcore.api.analysis.health import evaluate_health
from hbcore.api.analysis.patroni import PatroniView, view_patroni
from hbcore.api.schema.status import ClusterStatus
from tests.support.cluster.containers import NET, VIP, Container
from tests.support.cluster.queries import until
from tests.support.cluster.recipe import WAIT_S, RecipeCluster
from tests.support.cluster.sql_writer import SqlWriter
from tests.support.cluster.stock.sessions import PostgresSession
from tests.support.guides import read_recipe
from tests.support.processes.questions import PASSWORD

PAGE = "patroni.md"
PATRONICTL = "patronictl -c /etc/patroni/config.yml"
PSQL = f"env PGPASSWORD={PASSWORD} psql -XAtq -h 127.0.0.1 -U postgres -c"
PAUSE_S = 30.0  # longer than Patroni's `ttl`
# A container has no watchdog. Patroni's driver for tests writes its requests to an ordinary file instead.
CREATE_WATCHDOG = "echo f /dev/watchdog >/etc/tmpfiles.d/watchdog.conf; systemd-tmpfiles --create watchdog.conf\n"


class PatroniSite:
    """Two servers and a witness that have followed the recipe up to its test."""

    def __init__(self, cluster: RecipeCluster, directory: Path) -> None:
        self.cluster = cluster
        node1, node2, self.witness = cluster.nodes.values()
        self.servers = node1, node2
        (install,) = read_recipe(PAGE, "What you need")
        self._provide_wheels(install.script, directory / "wheels")
        cluster.run_step(install)
        start_etcd, start_patroni, *add_address = read_recipe(PAGE, "Set it up")
        cluster.run_step(start_etcd)
        script = start_patroni.script.replace("mode: required", "mode: required, driver: testing")
        script = script.replace("pg_hba:\n", f"pg_hba:\n    - host all postgres {NET}.254/32 trust\n")  # the writer
        cluster.run_step(start_patroni._replace(script=CREATE_WATCHDOG + script))
        until(lambda: "Sync Standby" in node1.run(f"{PATRONICTL} list", check=False), WAIT_S, 2)
        for step in add_address:
            cluster.run_step(step)
        self.wait_healthy().run(f"{PSQL} 'CREATE TABLE posts (number int)'")

    def _provide_wheels(self, script: str, directory: Path) -> None:
        """Download what the script installs with pip, and let the servers find it. They cannot reach an index."""
        (requirement,) = re.findall(r"pip install '(.+)'", script)
        subprocess.run([sys.executable, "-m", "pip", "wheel", "-q", "--wheel-dir", directory, requirement], check=True)
        for node in self.servers:
            shutil.copytree(directory, node.path("/root/wheels"))
            node.path("/etc/pip.conf").write_text("[global]\nno-index = true\nfind-links = /root/wheels\n")

    def create_writer(self) -> SqlWriter:
        """Return a client that commits rows through the virtual IP."""
        return SqlWriter(partial(self.cluster.network.open_connection, VIP), PostgresSession)

    def get_other(self, server: Container) -> Container:
        return next(node for node in self.servers if node is not server)

    def wait_healthy(self) -> Container:
        """Wait until every node reports OK, and return the leader."""
        self.cluster.wait_healthy()
        return self.cluster.find_owner(VIP)

    def check_fault(self, writer: SqlWriter, title: str, fault: Callable[[], object]) -> float:
        """Cause a fault, await the recovery, and assert that no commit is lost. Return the longest wait for one."""
        writer.wait_for_writes(self.wait_healthy().name, WAIT_S)
        since = writer.acknowledged[-1].sent_at - 0.001
        fault()
        writer.wait_for_writes(self.wait_healthy().name, WAIT_S)
        wait_s = max(later.sent_at - earlier.sent_at for earlier, later in pairwise(writer.list_writes(since)))
        lost = writer.find_lost()
        print(f"{title}: longest wait {wait_s:.1f} s; lost {len(lost)} of {len(writer.acknowledged)} commits")
        assert not lost
        return wait_s

    def roll(self) -> None:
        """Reboot every node with `hbctl cluster roll`, and act as their firmware."""
        remaining = list(self.cluster.nodes.values())
        self.servers[0].run("hbctl cluster roll --reboot --yes --no-wait")
        while remaining:
            node = until(lambda: next((item for item in remaining if item.has_halted), None), WAIT_S)
            remaining.remove(node)
            node.power_off()
            assert not any(other.has_halted for other in remaining), "two nodes were down"
            node.boot()
            if any(other.has_halted for other in remaining):  # the end of a boot can be noticed late
                states = {item["name"]: item["state"] for item in node.status()["nodes"]}
                assert states[node.name] == "online", "the next turn began before this one had ended"
        self.servers[0].run("hbctl cluster roll --follow")


def read_view(node: Container) -> PatroniView | None:
    """Return what `hbctl status` on a node shows about Patroni."""
    status = msgspec.convert(node.status(), ClusterStatus)
    return view_patroni(status, status.groups[0])


def list_problems(node: Container) -> set[str]:
    """Return the codes of the health problems that a node reports."""
    return {problem.code for problem in evaluate_health(msgspec.convert(node.status(), ClusterStatus)).problems}
