"""Thirty-one nodes in one process: what the daemon of the thirty-second costs at rest.

    python -m tests.tools.bench.large_cluster [NODES] [GROUPS] [SECONDS]

Owns the play of the others: their real pulse cores, which all vote for the second node, on one socket in a machine of
the lab. Must not know what is measured for two nodes.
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
from tests.support.cluster.queries import until, write
from tests.tools.bench import idle
from tests.tools.bench.pair import eyes

GROUP, PORT, OWNER = "225.100.0.1", 694, 1


def words(config: ClusterConfig, node: int) -> NodeReport:
    """That node has joined; the groups run on the second one, and all vote for it."""
    own = node == OWNER
    groups = tuple(
        GroupReport(
            zlib.crc32(g.name.encode()), OwnershipState.HOLDS if own else OwnershipState.NONE, 1, g.digest(), False,
            GroupRunState.STARTED if own else GroupRunState.STOPPED, True, Connectivity.NONE, OWNER + 1,
        )
        for g in config.groups
    )  # fmt: skip
    cards = (InterfaceInfo(bytes((2, 0, 0, 1, 0, node)), ""),)
    return NodeReport(NodeMode.ONLINE, config.digest(), groups, cards, OverrideSet().digest(), (), "0.1.0", 500)


def play(folder: str) -> None:
    """In a node of the lab, until it is ended: all nodes but the first."""
    found = load_config(Path(folder))
    config, keys = found.config, found.keys
    assert config is not None and keys is not None
    count, now = len(config.nodes), clock.now_ns()
    cores = [
        PulseCore(
            node_index=n, cluster=config.cluster_id, incarnation=int(time.time()), generation=0, nonce=n + 1,
            timing=config.timing, ping_targets=(), now_ns=now, node_count=count,
        )
        for n in range(1, count)
    ]  # fmt: skip
    clocks = [n * config.timing.keepalive_ns // count for n in range(1, count)]  # each machine counts from its own boot
    sock = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    sock.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    sock.bind((GROUP, PORT))
    sock.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, struct.pack("4s4s", socket.inet_aton(GROUP), bytes(4)))
    sock.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_LOOP, 0)
    said_ns = 0
    while True:
        now = clock.now_ns()
        if now - said_ns > SECOND:  # each one's daemon lives
            said_ns = now
            for n, (core, ahead) in enumerate(zip(cores, clocks, strict=True), 1):
                core.handle_daemon_message(now + ahead, PublishReport(words(config, n)))
        due = min(core.next_deadline(now + ahead) - ahead for core, ahead in zip(cores, clocks, strict=True))
        sock.settimeout(max(0.0005, (due - now) / 1e9))
        try:
            beat = decode(sock.recv(2000), keys, config.cluster_id, count)
            if not isinstance(beat, RejectReason):
                for core, ahead in zip(cores, clocks, strict=True):
                    core.receive_heartbeat("eth0", clock.now_ns() + ahead, beat)
        except TimeoutError:
            pass
        now = clock.now_ns()
        for core, ahead in zip(cores, clocks, strict=True):
            for effect in core.on_timer(now + ahead) if core.next_deadline(now + ahead) <= now + ahead else ():
                if isinstance(effect, SendHeartbeat):
                    sock.sendto(encode(effect.heartbeat, keys.signing_key), (GROUP, PORT))


def main() -> None:
    nodes, groups, seconds = (int(word) for word in (*sys.argv[1:], *("32", "10", "30")[len(sys.argv) - 1 :]))
    names = [f"node{n:02}" for n in range(1, nodes + 1)]
    ha_cf = f"logfile /var/log/ha-log\nmcast eth0 {GROUP} {PORT} 1 0\nnode {' '.join(names)}\n"
    res = "".join(f"{names[1]} 192.168.100.{100 + n}/24/eth0\n" for n in range(groups))
    with Cluster(nodes=(names[0], "player"), command=()) as c:
        for node in ("node1", "node2"):
            for name, text in (("ha.cf", ha_cf), ("haresources", res)):
                write(c.folder(node, "config") / name, text)
        c.start()
        for eye in eyes(c.ready["pid"]):
            os.kill(eye, signal.SIGSTOP)
        player = 'from tests.tools.bench.large_cluster import play; play("/etc/ha.d")'
        c.run("node2", "sh", "-c", f"{sys.executable} -c '{player}' >/var/log/player.log 2>&1 &")
        c.run("node1", "sh", "-c", f"{sys.executable} -m hbcore.cli.hbcored >/var/log/hbcored.err 2>&1 &")
        until(lambda: c.status("node1")["quorum"]["votes"] == nodes)
        time.sleep(idle.AT_REST_S)  # by then the channel tries nodes that nobody plays for it only now and then
        before, begun = idle.processes(c, "node1"), time.monotonic()
        time.sleep(seconds)
        member = idle.used(before, idle.processes(c, "node1"), time.monotonic() - begun)
        assert c.status("node1")["quorum"]["votes"] == nodes, "they went away meanwhile"
        print(json.dumps({"nodes": nodes, "groups": groups, **asdict(member)}))


if __name__ == "__main__":
    main()
