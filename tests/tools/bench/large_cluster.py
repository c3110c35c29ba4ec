"""Measure the idle cost of one node in a large cluster (32 nodes by default).

    python -m tests.tools.bench.large_cluster [NODES] [GROUPS] [SECONDS]

One process on a lab machine emulates all other nodes. It runs their real pulse cores on a single socket, and they all
vote for the second node.
"""

from __future__ import annotations

import json
import os
import signal
import socket
import struct
import sys
import time
import zlib
from pathlib import Path

from msgspec.structs import asdict

from hbcore.config.load import load_config
from hbcore.engine.operator.overrides import OverrideSet
from hbcore.engine.pulse.core import PulseCore
from hbcore.engine.pulse.effects import SendHeartbeat
from hbcore.host import clock
from hbcore.links.codec.envelope import RejectReason, decode, encode
from hbcore.model.config import SECOND, ClusterConfig
from hbcore.model.effects import PublishReport
from hbcore.model.heartbeat import (
    Connectivity,
    GroupReport,
    GroupRunState,
    InterfaceInfo,
    NodeMode,
    NodeReport,
    OwnershipState,
)
from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import until, write_file
from tests.tools.bench import idle
from tests.tools.bench.pair import find_probe_pids

MCAST_GROUP, PORT, OWNER = "225.100.0.1", 694, 1


def build_report(config: ClusterConfig, node: int) -> NodeReport:
    """Return the report of an online node. The second node runs all groups and has all votes."""
    is_owner = node == OWNER
    groups = tuple(
        GroupReport(
            zlib.crc32(g.name.encode()),
            OwnershipState.HOLDS if is_owner else OwnershipState.NONE,
            1,
            g.digest(),
            False,
            GroupRunState.STARTED if is_owner else GroupRunState.STOPPED,
            True,
            Connectivity.NONE,
            OWNER + 1,
        )
        for g in config.groups
    )
    interfaces = (InterfaceInfo(bytes((2, 0, 0, 1, 0, node)), ""),)
    return NodeReport(NodeMode.ONLINE, config.digest(), groups, interfaces, OverrideSet().digest(), (), "0.1.0", 500)


def play(directory: str) -> None:
    """Emulate all nodes except the first until killed. Runs on a lab machine."""
    loaded = load_config(Path(directory))
    config, keys = loaded.config, loaded.keys
    assert config is not None and keys is not None
    count, now = len(config.nodes), clock.now_ns()
    cores = [
        PulseCore(
            node_index=n,
            cluster=config.cluster_id,
            incarnation=int(time.time()),
            generation=0,
            nonce=n + 1,
            timing=config.timing,
            ping_targets=(),
            now_ns=now,
            node_count=count,
        )
        for n in range(1, count)
    ]
    # The clocks differ, because each machine's clock starts at its own boot.
    offsets = [n * config.timing.keepalive_ns // count for n in range(1, count)]
    sock = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    sock.bind((MCAST_GROUP, PORT))
    sock.setsockopt(
        socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, struct.pack("4s4s", socket.inet_aton(MCAST_GROUP), bytes(4))
    )
    sock.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_LOOP, 0)
    published_ns = 0
    while True:
        now = clock.now_ns()
        if now - published_ns > SECOND:  # emulate a live daemon on each node
            published_ns = now
            for n, (core, offset) in enumerate(zip(cores, offsets, strict=True), 1):
                core.handle_daemon_message(now + offset, PublishReport(build_report(config, n)))
        due = min(core.next_deadline(now + offset) - offset for core, offset in zip(cores, offsets, strict=True))
        sock.settimeout(max(0.0005, (due - now) / 1e9))
        try:
            heartbeat = decode(sock.recv(2000), keys, config.cluster_id, count)
            if not isinstance(heartbeat, RejectReason):
                for core, offset in zip(cores, offsets, strict=True):
                    core.receive_heartbeat("eth0", clock.now_ns() + offset, heartbeat)
        except TimeoutError:
            pass
        now = clock.now_ns()
        for core, offset in zip(cores, offsets, strict=True):
            for effect in core.on_timer(now + offset) if core.next_deadline(now + offset) <= now + offset else ():
                if isinstance(effect, SendHeartbeat):
                    sock.sendto(encode(effect.heartbeat, keys.signing_key), (MCAST_GROUP, PORT))


def main() -> None:
    nodes, groups, seconds = (int(arg) for arg in (*sys.argv[1:], *("32", "10", "30")[len(sys.argv) - 1 :]))
    names = [f"node{n:02}" for n in range(1, nodes + 1)]
    ha_cf = f"logfile /var/log/ha-log\nmcast eth0 {MCAST_GROUP} {PORT} 1 0\nnode {' '.join(names)}\n"
    haresources = "".join(f"{names[1]} 192.168.100.{100 + n}/24/eth0\n" for n in range(groups))
    with Cluster(nodes=(names[0], "player"), command=()) as cluster:
        for node in ("node1", "node2"):
            for name, text in (("ha.cf", ha_cf), ("haresources", haresources)):
                write_file(cluster.directory(node, "config") / name, text)
        cluster.start()
        for probe_pid in find_probe_pids(cluster.ready["pid"]):
            os.kill(probe_pid, signal.SIGSTOP)
        peer_script = 'from tests.tools.bench.large_cluster import play; play("/etc/ha.d")'
        cluster.run("node2", "sh", "-c", f"{sys.executable} -c '{peer_script}' >/var/log/player.log 2>&1 &")
        cluster.run("node1", "sh", "-c", f"{sys.executable} -m hbcore.cli.hbcored >/var/log/hbcored.err 2>&1 &")
        until(lambda: cluster.status("node1")["quorum"]["votes"] == nodes)
        time.sleep(idle.WARMUP_S)  # by then the tunnel rarely retries its connections to the emulated nodes
        (usage,) = idle.measure_nodes(cluster, ["node1"], seconds)
        assert cluster.status("node1")["quorum"]["votes"] == nodes, "votes were lost during the measurement"
        print(json.dumps({"nodes": nodes, "groups": groups, **asdict(usage)}))


if __name__ == "__main__":
    main()
