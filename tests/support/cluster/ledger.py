"""A test database that appends to one file shared by all lab nodes, so that concurrent writers can be detected.

Two files in a node's log directory control it: with `db-stop-seconds` it keeps writing for that long during a stop, and
with `db-stop-fails` the stop fails.
"""

from __future__ import annotations

import os
from collections.abc import Iterable, Sequence

from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import write_file

SERVICE_SCRIPT = r"""#!/bin/bash
name=${0##*/} pidfile=/run/${0##*/}.pid
alive() { [ -s "$pidfile" ] && kill -0 "$(<"$pidfile")" 2>/dev/null; }
case $1 in
write)
    instance=$HOSTNAME/$EPOCHREALTIME
    echo $$ >"$pidfile"
    exec 9<> <(:)
    while :; do echo "$instance" >>"/var/log/$name.ledger"; read -r -t 0.05 -u 9; done ;;
start)
    alive || setsid "$0" write </dev/null >/dev/null 2>&1 &
    until alive; do sleep 0.01; done ;;
stop)
    alive || exit 0
    [ ! -e "/var/log/$name-stop-fails" ] || exit 1
    [ ! -e "/var/log/$name-stop-seconds" ] || sleep "$(<"/var/log/$name-stop-seconds")"
    kill -KILL "$(<"$pidfile")"
    rm "$pidfile" ;;
status)
    if alive; then echo running; else echo stopped; exit 3; fi ;;
esac
"""


class Ledger:
    """The shared file of the `db` service. Creating a ledger installs that service on `servers`."""

    def __init__(self, cluster: Cluster, servers: Sequence[str]) -> None:
        self._path, *links = (cluster.directory(node, "log") / "db.ledger" for node in servers)
        self._path.touch()
        for link in links:
            os.link(self._path, link)
        for node in servers:
            write_file(cluster.directory(node, "config") / "resource.d/db", SERVICE_SCRIPT, 0o755)

    def records(self) -> list[str]:
        """Return the writer of each record in order, as "node/start time"."""
        return self._path.read_text().split("\n")[:-1]


def find_overlaps(records: Iterable[str]) -> set[tuple[str, str]]:
    """Return (older, newer) for each instance that still wrote after a newer one had begun."""
    seen, newest, overlaps = set[str](), "", set[tuple[str, str]]()
    for instance in records:
        if instance not in seen:
            seen.add(instance)
            newest = instance
        elif instance != newest:
            overlaps.add((instance, newest))
    return overlaps
