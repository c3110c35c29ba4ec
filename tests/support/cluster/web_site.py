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
from tests.support.cluster.queries import HOST, both_hear, until
from tests.support.cluster.shared_disk import SharedDisk
from tests.support.cluster.tutorial_setups import SETUPS, configuration, fill
from tests.support.paths import ROOT

NEEDS = ("apache2", "mariadbd", "mkfs.ext4", "losetup", "/usr/lib/ocf/resource.d/heartbeat/Filesystem")
HURRY = 60  # a database's start and stop on two busy cores
QUICK = "{monitor: 1}"  # a killed service is noticed within a second, not ten


@contextmanager
def site(name: str, folder: Path, yaml: str = "") -> Iterator[tuple[Cluster, SharedDisk]]:
    """Setup `name`, started and served by node1. At its end the disk was never mounted twice, and is whole."""
    setup = SETUPS[name]
    with SharedDisk(folder) as disk:
        fill(setup, disk)
        config = configuration(setup, folder)
        if yaml:
            (config / "hbcore.yaml").write_text(f"schema: 1\ngroups:\n  {VIP}:\n    resources:\n{yaml}")
        with Cluster(config=config) as c:
            disk.attach(c)
            c.start()
            home(c)
            yield c, disk
            assert disk.double == [] and disk.looks > 50, disk.double
        until(lambda: disk.mounted() == [], 10)
        disk.check()


def at(c: Cluster) -> str:
    """The node that says it runs the group, "" while it does not run whole."""
    for node in HOST:
        try:
            (found,) = (g for g in c.status(node)["groups"] if g["name"] == VIP)
        except OSError:
            continue
        if found["state"] == "started" and found["node"] == HOST[node]:
            return node
    return ""


def home(c: Cluster) -> None:
    both_hear(c)
    until(lambda: at(c) == "node1", HURRY)


class Writer:
    """Writes numbered rows through the address while inside; `kept` afterwards."""

    def __init__(self, c: Cluster, kind: str, folder: Path) -> None:
        self._c, self._stop = c, folder / "stop"
        self._argv = [
            sys.executable,
            str(ROOT / "tests/support/processes/database_writer.py"),
            kind,
            VIP,
            str(self._stop),
        ]
        self._pool = ThreadPoolExecutor(1)
        self._done: Future[Any] | None = None

    def __enter__(self) -> Writer:
        self._done = self._pool.submit(self._c.run, "client", *self._argv, timeout=800)
        return self

    def __exit__(self, *_: object) -> None:
        self._stop.touch()
        self._pool.shutdown()

    def finish(self) -> None:
        """The end of it; `said` is what it came to."""
        self._stop.touch()
        assert self._done is not None
        ran = self._done.result(20)
        assert ran.code == 0, ran.err
        self.said = json.loads(ran.out)


def rows(c: Cluster) -> set[int]:
    node = until(lambda: at(c), HURRY)
    done = c.run(node, "mariadb", "-S", "/run/mysqld/mysqld.sock", "-N", "-B", "site", "-e", "SELECT number FROM posts")
    assert done.code == 0, done.err
    return set(map(int, done.out.split()))


def told_rows(writer: Writer, found: set[int]) -> None:
    kept, said = set(writer.said["kept"]), writer.said
    lost = sorted(kept - found)
    print(
        f"{len(kept)} rows acknowledged of {said['tried']}, {len(lost)} lost; longest without an acknowledgement "
        f"{said['gap_s']} s; {said['lost_connections']} writes failed"
    )
    assert lost == [] and len(kept) > 100
