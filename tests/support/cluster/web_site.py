"""Run the tutorial's web site with its database, and write to it from the client."""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator
from concurrent.futures import Future, ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path
from typing import Any

from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import HOST, until, wait_two_way
from tests.support.cluster.shared_disk import SharedDisk
from tests.support.cluster.tutorial_setups import SETUPS, populate_disk, write_setup_config
from tests.support.paths import ROOT

NEEDED_PROGRAMS = ("apache2", "mariadbd", "mkfs.ext4", "losetup", "/usr/lib/ocf/resource.d/heartbeat/Filesystem")
DATABASE_TIMEOUT_S = 60  # enough to start or stop a database on two busy cores
FAST_MONITOR = "{monitor_interval: 1}"  # a killed service is noticed within a second, not ten


@contextmanager
def running_site(name: str, directory: Path, yaml: str = "") -> Iterator[tuple[Cluster, SharedDisk]]:
    """Run the setup `SETUPS[name]`, and yield its cluster and disk once node1 runs the group.

    `yaml` becomes the group's `resources:` section in hbcore.yaml. On exit, assert that the disk was never mounted
    twice and passes fsck.
    """
    setup = SETUPS[name]
    with SharedDisk(directory) as disk:
        populate_disk(setup, disk)
        config = write_setup_config(setup, directory)
        if yaml:
            (config / "hbcore.yaml").write_text(f"schema: 1\ngroups:\n  {VIP}:\n    resources:\n{yaml}")
        with Cluster(config=config) as c:
            disk.attach(c)
            c.start()
            wait_on_node1(c)
            yield c, disk
            assert disk.double_mounts == [] and disk.poll_count > 50, disk.double_mounts
        until(lambda: disk.mounted_on() == [], 10)
        disk.fsck()


def site_owner(c: Cluster) -> str:
    """Return the node that reports the group as started on itself, or "" if there is none."""
    for node in HOST:
        try:
            (group,) = (g for g in c.status(node)["groups"] if g["name"] == VIP)
        except OSError:
            continue
        if group["state"] == "started" and group["node"] == HOST[node]:
            return node
    return ""


def wait_on_node1(c: Cluster) -> None:
    wait_two_way(c)
    until(lambda: site_owner(c) == "node1", DATABASE_TIMEOUT_S)


class RowWriter:
    """A client that writes numbered rows through the service address while the context is open.

    `kind` is "database" to write over SQL, or "page" to write over HTTP.
    """

    def __init__(self, c: Cluster, kind: str, directory: Path) -> None:
        self._c, self._stop_file = c, directory / "stop"
        self._argv = [
            sys.executable,
            str(ROOT / "tests/support/processes/database_writer.py"),
            kind,
            VIP,
            str(self._stop_file),
        ]
        self._pool = ThreadPoolExecutor(1)
        self._future: Future[Any] | None = None

    def __enter__(self) -> RowWriter:
        self._future = self._pool.submit(self._c.run, "client", *self._argv, timeout=800)
        return self

    def __exit__(self, *_: object) -> None:
        self._stop_file.touch()
        self._pool.shutdown()

    def finish(self) -> None:
        """Stop writing, and store the result of `database_writer.main` in `summary`."""
        self._stop_file.touch()
        assert self._future is not None
        result = self._future.result(20)
        assert result.code == 0, result.err
        self.summary = json.loads(result.out)


def read_rows(c: Cluster) -> set[int]:
    node = until(lambda: site_owner(c), DATABASE_TIMEOUT_S)
    result = c.run(
        node, "mariadb", "-S", "/run/mysqld/mysqld.sock", "-N", "-B", "site", "-e", "SELECT number FROM posts"
    )
    assert result.code == 0, result.err
    return set(map(int, result.out.split()))


def assert_no_rows_lost(writer: RowWriter, stored: set[int]) -> None:
    acknowledged, summary = set(writer.summary["kept"]), writer.summary
    lost = sorted(acknowledged - stored)
    print(
        f"{len(acknowledged)} rows acknowledged of {summary['tried']}, {len(lost)} lost; "
        f"longest without an acknowledgement {summary['gap_s']} s; {summary['lost_connections']} writes failed"
    )
    assert lost == [] and len(acknowledged) > 100
