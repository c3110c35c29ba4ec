"""A web site and a database on an NFS share from a third host, in User Mode Linux, whose kernel has NFS.

Both must move with their address. A hung NFS server must block neither hbcored nor its status, and must be reported.
Judged by page requests, queries and the nodes' mounts.
"""

from __future__ import annotations

import json
import os
import shutil
import tempfile
import time
from pathlib import Path

import pytest

from tests.support.cluster.harness import TUTORIAL
from tests.support.cluster.queries import until
from tests.support.cluster.tutorial_setups import DATA_DIR, init_database
from tests.support.cluster.uml import HA_CF, LOAD_MODULES, NET, UmlCluster

pytestmark = [
    pytest.mark.exclusive,  # three guests
    pytest.mark.needs("linux.uml", "cc", "rpc.nfsd", "mount.nfs", "lighttpd", "mariadbd"),
    pytest.mark.timeout(400),
]
VIP, SERVER = f"{NET}.100", f"{NET}.3"
START_NFS_SERVER = (
    LOAD_MODULES % "nfsd"
    + f"""mkdir -p /run/data /var/lib/nfs && mount -t tmpfs tmpfs /run/data
echo 'from the share' >/run/data/index.html && chmod 755 /run/data
echo '/run/data {NET}.0/24(rw,no_root_squash,no_subtree_check,fsid=0)' >/etc/exports
mount -t nfsd nfsd /proc/fs/nfsd && mount -t tmpfs tmpfs /var/lib/nfs && mkdir -p /var/lib/nfs/v4recovery
touch /var/lib/nfs/etab /var/lib/nfs/rmtab
echo 10 >/proc/fs/nfsd/nfsv4gracetime; echo 10 >/proc/fs/nfsd/nfsv4leasetime
exportfs -ra && rpc.mountd --no-nfs-version 3 && rpc.nfsd --no-nfs-version 3 4 && cat /proc/fs/nfsd/threads
"""
)
WWW = """#!/bin/sh
case $1 in
start) lighttpd -f /run/ha.d/www.conf ;;
stop) kill $(cat /run/www.pid) && while [ -e /run/www.pid ]; do sleep 0.1; done ;;
status) if kill -0 $(cat /run/www.pid) 2>/dev/null; then echo running; else echo stopped; fi ;;
esac
"""
DATABASE = "ocf:heartbeat:mysql::config=/run/ha.d/my.cnf::datadir=/srv/www/mysql::log=/run/host/mysql.log"
ROWS = "SELECT number FROM posts"
CONF = """server.document-root = "/srv/www"
server.pid-file = "/run/www.pid"
index-file.names = ("index.html")
"""
START_HBCORED = (
    LOAD_MODULES % "nfsv4"
    + """mkdir -p /srv/www && cp -r /run/host/ha.d /run/ && chown -R root: /run/ha.d
export HBCORE_CONFIG=/run/ha.d HBCORE_STATE=/run/state
setsid python -m hbcore.cli.hbcored >>/run/host/hbcored.err 2>&1 &
"""
)
HANG_S = 30.0  # long enough for a status call to time out (20 s) and the next one to begin
FETCH_PAGE = f"wget -q -T 5 -t 1 -O - http://{VIP}/"


def make_cluster(directory: Path, service: str, group_settings: str) -> UmlCluster:
    """Configure nodes one and two with a group whose data is on the third guest, `files`."""
    for name in ("one", "two"):
        config = directory / name / "ha.d"
        (config / "resource.d").mkdir(parents=True)
        (config / "resource.d/www").write_text(WWW)
        (config / "resource.d/www").chmod(0o755)
        (config / "www.conf").write_text(CONF)
        # Otherwise MariaDB reserves 8 TB of address space, which User Mode Linux does not have.
        (config / "my.cnf").write_text(f"{(DATA_DIR / 'my.cnf').read_text()}loose_innodb_buffer_pool_size_max = 32M\n")
        (config / "ha.cf").write_text(HA_CF)
        (config / "haresources").write_text(
            f"one {VIP}/24/vec0 Filesystem::{SERVER}:/::/srv/www::nfs::timeo=20,retrans=1 {service}\n"
        )
        (config / "hbcore.yaml").write_text(f"schema: 1\nprofile: vm\ngroups:\n  {VIP}: {{{group_settings}}}\n")
        shutil.copy(TUTORIAL / "authkeys", config)
        (config / "authkeys").chmod(0o600)
    return UmlCluster(("one", "two", "files"), directory, VIP)


def status(cluster: UmlCluster, name: str) -> dict[str, object]:
    parsed: dict[str, object] = json.loads(cluster.run(name, "python -m hbcore.cli.hbctl status --json"))
    return parsed


@pytest.mark.slow
def test_nfs_site_moves_and_a_hung_server_raises_an_alarm_without_failover(tmp_path: Path) -> None:
    with make_cluster(tmp_path, "www", "exclusive: false") as cluster:
        assert cluster.run("files", START_NFS_SERVER).strip() == "4"
        for name in ("one", "two"):
            cluster.run(name, START_HBCORED)
        cluster.wait_served("one", 90)
        until(lambda: "from the share" in cluster.run("two", FETCH_PAGE), 60)
        assert "from the share" in cluster.run("one", "cat /srv/www/index.html")

        cluster.run("one", "python -m hbcore.cli.hbctl standby --wait")
        cluster.wait_served("two", 60)
        until(lambda: "from the share" in cluster.run("files", FETCH_PAGE), 30)
        assert "srv/www" not in cluster.run("one", "cat /proc/mounts")

        cluster.unplug("files")
        until(lambda: "alarm-share" in str(status(cluster, "two")), 60)
        time.sleep(HANG_S)
        codes = set(cluster.event_codes("two"))
        started_at = time.monotonic()
        assert f"{SERVER}:/ is not responding" in str(status(cluster, "two"))
        print(f"the status took {time.monotonic() - started_at:.1f} s beside a server that hangs")
        cluster.wait_served("two", 5)
        assert not {"resource-failed", "group-stopped"} & codes, "stopping or moving the group would not help"
        cluster.unplug()
        until(lambda: "alarm-share" not in str(status(cluster, "two")), 150)
        until(lambda: "from the share" in cluster.run("one", FETCH_PAGE), 30)


@pytest.mark.slow
def test_nfs_database_keeps_its_rows_through_a_move_and_a_power_loss(tmp_path: Path) -> None:
    """The NFS server keeps a dead node's locks for its lease time, and MariaDB waits for them."""
    with tempfile.TemporaryDirectory() as directory:
        os.chmod(directory, 0o755)  # the mysql user creates the files and cannot enter `tmp_path`
        init_database(Path(directory) / "mysql")
        shutil.copytree(Path(directory) / "mysql", tmp_path / "files/mysql")
    with make_cluster(tmp_path, DATABASE, "resources: {mysql: {start_timeout: 300, stop_timeout: 120}}") as cluster:
        assert cluster.run("files", START_NFS_SERVER).strip() == "4"
        cluster.run("files", "cp -r /run/host/mysql /run/data/ && chown -R mysql: /run/data/mysql")
        for name in ("one", "two"):
            cluster.run(name, START_HBCORED)

        def query(name: str, sql: str) -> list[str]:
            return cluster.run(name, f"mariadb -S /var/run/mysqld/mysqld.sock -N -B site -e '{sql}' 2>&1").split()

        until(lambda: query("one", ROWS) == [], 120)
        query("one", "INSERT INTO posts (number) VALUES (1)")
        cluster.run("one", f"python -m hbcore.cli.hbctl group move {VIP} two --yes")
        until(lambda: query("two", ROWS) == ["1"], 120)
        query("two", "INSERT INTO posts (number) VALUES (2)")
        assert "srv/www" not in cluster.run("one", "cat /proc/mounts")

        started_at = time.monotonic()
        cluster.power_off("two")
        until(lambda: query("one", ROWS) == ["1", "2"], 120)
        print(f"the database answered {time.monotonic() - started_at:.1f} s after its machine lost its power")
        cluster.wait_served("one", 5)
