"""Follow the recipes for PostgreSQL, MariaDB, DRBD and Patroni, and judge each failover with an SQL client."""

from __future__ import annotations

import json
import re
import shutil
import subprocess
import sys
from functools import partial
from pathlib import Path

import pytest

from tests.support.cluster.containers import VIP, Container
from tests.support.cluster.guests import boot_guests, create_disk_image
from tests.support.cluster.queries import until
from tests.support.cluster.recipe import NEEDS_CLEAN_SYSTEMS, WAIT_S, RecipeCluster
from tests.support.cluster.storage_recipe import Writer, attach_disk, check_failovers, create_fenced_pair
from tests.support.guides import read_recipe
from tests.support.processes.questions import PASSWORD

pytestmark = NEEDS_CLEAN_SYSTEMS

PSQL = f"env PGPASSWORD={PASSWORD} psql -At -h {VIP}"
MARIADB = f"env MYSQL_PWD={PASSWORD} mariadb --skip-column-names -h {VIP} -u app app -e"
INSERT = "INSERT INTO ledger VALUES ($record)"
SELECT = "SELECT * FROM ledger"
PATRONICTL = "patronictl -c /etc/patroni/config.yml"


def create_writer(cluster: RecipeCluster, sql_command: str, outage_limit_s: float = 30) -> Writer:
    """Create a table, and return a client for it. `sql_command` takes a statement as its last argument."""
    cluster.client.run(f"{sql_command} 'CREATE TABLE ledger (record int)'")
    write = f'timeout 1 {sql_command} "{INSERT}"'
    return Writer(cluster, write, f"{sql_command} '{SELECT}'", outage_limit_s)


def find_patroni_roles(node: Container) -> set[str]:
    """Return the roles of the members on which PostgreSQL runs."""
    members = json.loads(node.run(f"{PATRONICTL} list --format json", check=False) or "[]")
    return {member["Role"] for member in members if member["State"] in ("running", "streaming")}


def provide_wheels(cluster: RecipeCluster, script: str, directory: Path) -> None:
    """Download what the script installs with pip, and let the nodes find it. They cannot reach a package index."""
    (requirement,) = re.findall(r"pip install '(.+)'", script)
    subprocess.run([sys.executable, "-m", "pip", "wheel", "-q", "--wheel-dir", directory, requirement], check=True)
    for node in cluster.nodes.values():
        shutil.copytree(directory, node.path("/root/wheels"))
        node.path("/etc/pip.conf").write_text("[global]\nno-index = true\nfind-links = /root/wheels\n")


def wait_patroni(node: Container) -> None:
    until(lambda: find_patroni_roles(node) == {"Leader", "Sync Standby", "Replica"}, WAIT_S, 2)


@pytest.mark.parametrize(
    ("page", "unit", "sql_command"),
    [("postgresql.md", "postgresql@15-main", f"{PSQL} -U app -c"), ("mariadb.md", "mariadb", MARIADB)],
    ids=["postgresql", "mariadb"],
)
def test_database_on_a_shared_disk_loses_no_row(
    two_nodes: RecipeCluster, page: str, unit: str, sql_command: str
) -> None:
    cluster = two_nodes
    cluster.run_section(page, "What you need")
    with attach_disk(cluster), create_fenced_pair(cluster) as rack:
        cluster.run_section(page, "Set it up")
        assert "saved" in cluster.run_section(page, "Test it").split()
        check_failovers(cluster, rack, create_writer(cluster, sql_command), "db", unit)


@pytest.mark.needs("linux.uml", "cc")
def test_database_on_drbd_loses_no_row(two_nodes: RecipeCluster, tmp_path: Path) -> None:
    cluster = two_nodes
    cluster.run_section("drbd.md", "What you need")
    for node in cluster.nodes.values():  # by default, MariaDB reserves more address space than a guest has
        node.path("/etc/mysql/conf.d/guest.cnf").write_text("[mysqld]\nloose_innodb_buffer_pool_size_max = 128M\n")
    with create_fenced_pair(cluster) as rack:
        boot_guests(cluster, {name: create_disk_image(tmp_path / f"{name}.img") for name in cluster.nodes}, "/dev/sdb")
        cluster.wait_healthy()
        cluster.run_section("drbd.md", "Set it up")
        assert "saved" in cluster.run_section("drbd.md", "Test it").split()
        check_failovers(cluster, rack, create_writer(cluster, MARIADB, outage_limit_s=60), "db", "mariadb")


def test_address_follows_patroni_and_no_row_is_lost(three_nodes: RecipeCluster, tmp_path: Path) -> None:
    cluster = three_nodes
    node1 = cluster.nodes["node1"]
    (install,) = read_recipe("patroni.md", "What you need")
    provide_wheels(cluster, install.script, tmp_path / "wheels")
    cluster.run_step(install)
    start_patroni, add_address = read_recipe("patroni.md", "Set it up")
    # A container has no watchdog. Patroni's driver for tests writes its requests to an ordinary file instead.
    script = start_patroni.script.replace("mode: required", "mode: required, driver: testing")
    cluster.run_step(start_patroni._replace(script=f"touch /dev/watchdog\n{script}"))
    wait_patroni(node1)
    cluster.run_step(add_address)
    leader = cluster.find_owner(VIP)
    assert "timeout=15" in leader.run("cat /dev/watchdog"), "the reset must come before the leader's ttl ends"
    cluster.run_section("patroni.md", "Test it")
    assert cluster.find_owner(VIP) is not leader
    writer = create_writer(cluster, f"{PSQL} -U postgres -c", outage_limit_s=40)

    wait_patroni(node1)
    leader = cluster.find_owner(VIP)
    assert writer.check_fault("a switchover", partial(node1.run, f"{PATRONICTL} switchover --force")) is not leader
    wait_patroni(node1)
    writer.check_fault("a kill", partial(cluster.find_owner(VIP).run, "pkill -KILL -x postgres"))
    wait_patroni(node1)
    cluster.wait_healthy()
    writer.check_fault("a power loss", cluster.find_owner(VIP).power_off)
