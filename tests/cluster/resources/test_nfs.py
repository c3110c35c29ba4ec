"""The tutorial's web site and its database on a share of a third machine, with a real NFS server: they move with their
address; a server that hangs holds up neither hbcored nor the status, which names it.

In User Mode Linux, whose kernel has NFS. Must not know the engine.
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
SERVE = (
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
JOIN = (
    LOAD_MODULES % "nfsv4"
    + """mkdir -p /srv/www && cp -r /run/host/ha.d /run/ && chown -R root: /run/ha.d
export HBCORE_CONFIG=/run/ha.d HBCORE_STATE=/run/state
setsid python -m hbcore.cli.hbcored >>/run/host/hbcored.err 2>&1 &
"""
)
HANGS_S = 30.0  # a status is killed after 20 s, and a second one counts
PAGE = f"wget -q -T 5 -t 1 -O - http://{VIP}/"


def machines(place: Path, service: str, care: str) -> UmlCluster:
    """Nodes one and two with a group whose files are on the third."""
    for name in ("one", "two"):
        config = place / name / "ha.d"
        (config / "resource.d").mkdir(parents=True)
        (config / "resource.d/www").write_text(WWW)
        (config / "resource.d/www").chmod(0o755)
        (config / "www.conf").write_text(CONF)
        # MariaDB reserves 8 TB of addresses otherwise, which User Mode Linux does not have.
        (config / "my.cnf").write_text(f"{(DATA_DIR / 'my.cnf').read_text()}loose_innodb_buffer_pool_size_max = 32M\n")
        (config / "ha.cf").write_text(HA_CF)
        (config / "haresources").write_text(
            f"one {VIP}/24/vec0 Filesystem::{SERVER}:/::/srv/www::nfs::timeo=20,retrans=1 {service}\n"
        )
        (config / "hbcore.yaml").write_text(f"schema: 1\nprofile: vm\ngroups:\n  {VIP}: {{{care}}}\n")
        shutil.copy(TUTORIAL / "authkeys", config)
        (config / "authkeys").chmod(0o600)
    return UmlCluster(("one", "two", "files"), place, VIP)


def status(m: UmlCluster, name: str) -> dict[str, object]:
    said: dict[str, object] = json.loads(m.run(name, "python -m hbcore.cli.hbctl status --json"))
    return said


@pytest.mark.slow
def test_a_site_on_a_share_moves_and_a_server_that_hangs_is_named(tmp_path: Path) -> None:
    with machines(tmp_path, "www", "weight: light") as three:
        assert three.run("files", SERVE).strip() == "4"
        for name in ("one", "two"):
            three.run(name, JOIN)
        three.wait_served("one", 90)
        until(lambda: "from the share" in three.run("two", PAGE), 60)
        assert "from the share" in three.run("one", "cat /srv/www/index.html")

        three.run("one", "python -m hbcore.cli.hbctl standby --wait")
        three.wait_served("two", 60)
        until(lambda: "from the share" in three.run("files", PAGE), 30)
        assert "srv/www" not in three.run("one", "cat /proc/mounts")

        three.unplug("files")
        until(lambda: "alarm-share" in str(status(three, "two")), 60)
        time.sleep(HANGS_S)
        known = set(three.event_codes("two"))
        begun = time.monotonic()
        assert f"{SERVER}:/ does not answer" in str(status(three, "two"))
        print(f"the status took {time.monotonic() - begun:.1f} s beside a server that hangs")
        three.wait_served("two", 5)
        assert not {"resource-failed", "group-stopped"} & known, "stopping or moving it would mend nothing"
        three.unplug()
        until(lambda: "alarm-share" not in str(status(three, "two")), 150)
        until(lambda: "from the share" in three.run("one", PAGE), 30)


@pytest.mark.slow
def test_a_database_on_a_share_moves_and_outlives_its_machine(tmp_path: Path) -> None:
    """The server keeps a dead machine's locks for its lease time, and MariaDB waits for them."""
    with tempfile.TemporaryDirectory() as place:
        os.chmod(place, 0o755)  # MariaDB's own user makes them, and may not enter `tmp_path`
        init_database(Path(place) / "mysql")
        shutil.copytree(Path(place) / "mysql", tmp_path / "files/mysql")
    with machines(tmp_path, DATABASE, "resources: {mysql: {start: 300, stop: 120}}") as three:
        assert three.run("files", SERVE).strip() == "4"
        three.run("files", "cp -r /run/host/mysql /run/data/ && chown -R mysql: /run/data/mysql")
        for name in ("one", "two"):
            three.run(name, JOIN)

        def ask(name: str, question: str) -> list[str]:
            return three.run(name, f"mariadb -S /var/run/mysqld/mysqld.sock -N -B site -e '{question}' 2>&1").split()

        until(lambda: ask("one", ROWS) == [], 120)
        ask("one", "INSERT INTO posts (number) VALUES (1)")
        three.run("one", f"python -m hbcore.cli.hbctl group move {VIP} two --yes")
        until(lambda: ask("two", ROWS) == ["1"], 120)
        ask("two", "INSERT INTO posts (number) VALUES (2)")
        assert "srv/www" not in three.run("one", "cat /proc/mounts")

        begun = time.monotonic()
        three.power_off("two")
        until(lambda: ask("one", ROWS) == ["1", "2"], 120)
        print(f"the database answered {time.monotonic() - begun:.1f} s after its machine lost its power")
        three.wait_served("one", 5)
