"""A web site on an NFS share from a third host, in User Mode Linux, whose kernel has NFS.

It must move with its address. A hung NFS server must block neither hbcored nor its status, and must be reported.
Judged by page requests and the nodes' mounts.
"""

from __future__ import annotations

import json
import shutil
import time
from pathlib import Path

import pytest

from tests.support.cluster.harness import TUTORIAL
from tests.support.cluster.queries import until
from tests.support.cluster.uml import HA_CF, LOAD_MODULES, NET, UmlCluster

pytestmark = [
    pytest.mark.exclusive,  # three guests
    pytest.mark.needs("linux.uml", "cc", "rpc.nfsd", "mount.nfs", "lighttpd"),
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
CACHED_WRITER = """import os, signal
os.write(os.open("/home/app/data/ledger", os.O_WRONLY | os.O_CREAT), b"cached")
os.mkdir("/run/written")
signal.pause()
"""
HANG_S = 30.0  # long enough for a status call to time out (20 s) and the next one to begin
FETCH_PAGE = f"wget -q -T 5 -t 1 -O - http://{VIP}/"


def make_cluster(directory: Path) -> UmlCluster:
    """Configure nodes one and two with a group whose data is on the third guest, `files`."""
    for name in ("one", "two"):
        config = directory / name / "ha.d"
        (config / "resource.d").mkdir(parents=True)
        (config / "resource.d/www").write_text(WWW)
        (config / "resource.d/www").chmod(0o755)
        (config / "www.conf").write_text(CONF)
        (config / "ha.cf").write_text(HA_CF)
        (config / "haresources").write_text(
            f"one {VIP}/24/vec0 Filesystem::{SERVER}:/::/srv/www::nfs::timeo=20,retrans=1 www\n"
        )
        (config / "hbcore.yaml").write_text(f"schema: 1\nprofile: vm\ngroups:\n  {VIP}: {{exclusive: false}}\n")
        shutil.copy(TUTORIAL / "authkeys", config)
        (config / "authkeys").chmod(0o600)
    return UmlCluster(("one", "two", "files"), directory, VIP)


def status(cluster: UmlCluster, name: str) -> dict[str, object]:
    parsed: dict[str, object] = json.loads(cluster.run(name, "python -m hbcore.cli.hbctl status --json"))
    return parsed


@pytest.mark.slow
def test_nfs_site_moves_and_a_hung_server_raises_an_alarm_without_failover(tmp_path: Path) -> None:
    with make_cluster(tmp_path) as cluster:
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
def test_lost_share_stays_mounted_until_its_cached_writes_have_arrived(tmp_path: Path) -> None:
    """Otherwise the stop would succeed, and they would be lost, or overwrite what the next owner writes."""

    def operate(action: str) -> str:
        parameters = f"OCF_RESKEY_device={SERVER}:/ OCF_RESKEY_directory=/home/app/data OCF_RESKEY_fstype=nfs"
        helper = f"timeout -s KILL 15 python -m hbcore.agents.mount_helper Filesystem {action}"
        return cluster.run("one", f"{parameters} {helper} >>/run/host/helper.log 2>&1; echo $?").split()[-1]

    with UmlCluster(("one", "two", "files"), tmp_path, VIP) as cluster:
        cluster.run("files", START_NFS_SERVER)
        cluster.run("one", LOAD_MODULES % "nfsv4" + "install -d -o nobody /home/app")
        assert [operate(action) for action in ("start", "stop", "monitor", "start")] == ["0", "0", "7", "0"]
        cluster.run("one", f"setsid python -c '{CACHED_WRITER}' >/dev/null 2>&1 &")
        until(lambda: "written" in cluster.run("one", "ls /run"), 60, 1)
        cluster.unplug("files")
        assert "0" not in [operate("stop"), operate("stop")]
        cluster.unplug()
        until(lambda: operate("stop") == "0", 150)
        assert cluster.run("files", "cat /run/data/ledger").strip() == "cached"
