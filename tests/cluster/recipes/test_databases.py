"""Follow the recipes for PostgreSQL, MariaDB and DRBD, and judge each failover with an SQL client."""

from __future__ import annotations

import shlex
import time
from pathlib import Path

import pytest

from tests.support.cluster.containers import VIP
from tests.support.cluster.guests import boot_guests, create_disk_image
from tests.support.cluster.queries import until
from tests.support.cluster.recipe import NEEDS_CLEAN_SYSTEMS, WAIT_S, RecipeCluster
from tests.support.cluster.storage_recipe import Writer, attach_disk, check_failovers, create_fenced_pair
from tests.support.processes.questions import PASSWORD

pytestmark = NEEDS_CLEAN_SYSTEMS

PSQL = f"env PGPASSWORD={PASSWORD} psql -At -h {VIP}"
MARIADB = f"env MYSQL_PWD={PASSWORD} mariadb --skip-column-names -h {VIP} -u app app -e"
INSERT = "INSERT INTO ledger VALUES ($record)"
SELECT = "SELECT * FROM ledger"
READ_POSTMASTER = "head -n 1 /var/lib/postgresql/15/main/postmaster.pid"
# A small database recovers in a moment, so this cannot afford to start a process for each look.
PAUSE_RECOVERY = f"""
import contextlib, os, pathlib, signal, subprocess
postmaster = int(subprocess.getoutput({READ_POSTMASTER!r}))
def find(title):
    while True:
        for pid in pathlib.Path(f"/proc/{{postmaster}}/task/{{postmaster}}/children").read_text().split():
            with contextlib.suppress(OSError):
                if title in pathlib.Path(f"/proc/{{pid}}/cmdline").read_bytes():
                    return int(pid)
signal.alarm(30)
os.kill(find(b"walwriter"), signal.SIGKILL)
os.kill(find(b"startup"), signal.SIGSTOP)
"""


def create_writer(cluster: RecipeCluster, sql_command: str, outage_limit_s: float = 30) -> Writer:
    """Create a table, and return a client for it. `sql_command` takes a statement as its last argument."""
    cluster.client.run(f"{sql_command} 'CREATE TABLE ledger (record int)'")
    write = f'timeout 1 {sql_command} "{INSERT}"'
    return Writer(cluster, write, f"{sql_command} '{SELECT}'", outage_limit_s)


def check_slow_recovery(cluster: RecipeCluster, writer: Writer) -> None:
    """Kill one process of PostgreSQL, and pause the recovery that follows for much longer than its check's `fall`."""
    node1 = cluster.nodes["node1"]
    postmaster = node1.run(READ_POSTMASTER)

    def pause_recovery() -> None:
        node1.run(f"python3 -c {shlex.quote(PAUSE_RECOVERY)}")
        until(lambda: "resource-recovering" in node1.run("hbctl events --json"), WAIT_S, 1)
        time.sleep(10)
        assert "starting" in node1.run("hbctl status", check=False)
        node1.run("pkill -CONT -x postgres")

    assert writer.check_fault("a slow recovery", pause_recovery) is node1
    cluster.wait_healthy()
    assert node1.run(READ_POSTMASTER) == postmaster


def check_hang(cluster: RecipeCluster, unit: str) -> None:
    """Freeze PostgreSQL, so that its stop hangs too. The standby shows when it will be killed."""
    node1, node2 = cluster.nodes.values()
    # systemd follows each of its signals with SIGCONT, but its stop begins with pg_ctl, which does not.
    node1.run(f"systemctl kill -s STOP {unit}")
    until(lambda: "it is killed in" in node2.run("hbctl status", check=False), 90, 2)
    until(lambda: node1.execute("pg_isready").returncode == 0, 60, 2)
    cluster.wait_healthy()
    assert "stop-failed" not in node1.run("hbctl events --json")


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
        writer = create_writer(cluster, sql_command)
        if page == "postgresql.md":
            move_mount = "hbctl resource edit Filesystem directory=/srv --dry-run --json"
            assert "database-outside-storage" in cluster.nodes["node1"].run(move_mount, check=False)
            check_slow_recovery(cluster, writer)
            check_hang(cluster, unit)
        check_failovers(cluster, rack, writer, "db", unit)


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
