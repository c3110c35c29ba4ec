"""Wrap the scripts of a `DatabaseCluster`, to make them misbehave and to check the order of their starts."""

from __future__ import annotations

from enum import StrEnum

from tests.support.cluster.database import DatabaseCluster
from tests.support.cluster.ledger import SERVICE_SCRIPT
from tests.support.cluster.queries import write_file

SERVICES = ("db", "proxy")  # in start order
UNWRAPPED_DIR = "/etc/ha.d/resource.d/unwrapped"  # for whatever is started or stopped outside the cluster


class AgentFault(StrEnum):
    """A way in which a script misbehaves."""

    STOP_FAILS = "stop-fails"  # the service keeps writing, but its status says stopped from then on
    STOP_HANGS = "stop-hangs"  # likewise
    STATUS_FAILS = "status-fails"  # until the next stop
    STATUS_SLOW = "status-slow"  # once, within the default timeout
    STATUS_HANGS = "status-hangs"  # once
    DIES = "dies"  # once, just after a successful start


# A service that has died leaves its PID file, so that file shows whether the cluster has started it.
WRAPPER = r"""#!/bin/bash
name=${0##*/} dir=${0%/*}/unwrapped
has() { [ -e "/var/log/fault-$name-$1" ]; }
take() { has "$1" && rm "/var/log/fault-$name-$1"; }
runs() { "$dir/$1" status >/dev/null; }
violation() { echo "$HOSTNAME started $name $1" >>/var/log/order-violations; }
case $1 in
start)
    if [ "$name" = db ] && ! runs db && runs proxy; then violation "while proxy was running"; fi
    if [ "$name" = proxy ] && [ ! -e /run/db.pid ]; then violation "before db"; fi
    "$dir/$name" start || exit
    if take dies; then
        setsid sh -c "sleep 0.3; kill -KILL $(<"/run/$name.pid")" </dev/null >/dev/null 2>&1 &
    fi ;;
stop)
    if { has stop-fails || has stop-hangs; } && runs "$name"; then
        touch "/run/$name.hidden"
        has stop-hangs && sleep 600
        exit 1
    fi
    "$dir/$name" stop || exit
    rm -f "/run/$name.hidden" "/run/$name.pid" "/var/log/fault-$name-status-fails" ;;
status)
    take status-slow && sleep 13
    take status-hangs && sleep 600
    if has status-fails; then echo "NOT OK"; exit 1; fi
    if [ -e "/run/$name.hidden" ]; then echo stopped; exit 3; fi
    exec "$dir/$name" status ;;
esac
"""


class FaultyAgents:
    """The wrapped scripts of all servers. Creating this installs them."""

    def __init__(self, cluster: DatabaseCluster) -> None:
        self._cluster = cluster
        for node in cluster.servers:
            scripts = cluster.directory(node, "config") / "resource.d"
            (scripts / "unwrapped").mkdir()
            for service in SERVICES:
                write_file(scripts / "unwrapped" / service, SERVICE_SCRIPT, 0o755)
                write_file(scripts / service, WRAPPER, 0o755)

    def inject(self, node: str, service: str, fault: AgentFault) -> None:
        self._cluster.configure(node, f"fault-{service}-{fault}")

    def start_at_next_boot(self, node: str, service: str) -> None:
        self._cluster.configure(node, "next-boot", f"{UNWRAPPED_DIR}/{service} start")

    def repair(self) -> None:
        """Let stops succeed again. The cluster must overcome the other faults by itself."""
        for node in self._cluster.servers:
            for path in self._cluster.directory(node, "log").glob("fault-*-stop-*"):
                path.unlink()

    def list_order_violations(self) -> list[str]:
        """Describe each start of a service before its predecessor, or under its running successor."""
        return self._cluster.read_logs("order-violations").splitlines()
