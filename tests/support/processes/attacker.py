"""Attack the heartbeat network by flooding, recording, replaying and forging datagrams.

Run `python -m tests.support.processes.attacker COMMAND ...` on a third lab node. It reads the cluster's configuration
there, so it has valid keys. It prints a JSON object with the number of datagrams ("sent") and the counters that each
node should show for them ("counted"). These are computed with `decode_datagram` alone, without querying the daemons.

  fuzz COUNT SEED RATE      send corrupt datagrams, half of them signed with a valid key after the corruption
  record SECONDS FILE       save the received heartbeats, one hex line each
  replay FILE TIMES RATE    send saved datagrams again
  forge SECONDS RATE SEED   send well-formed, validly signed heartbeats as either node, echoing the other's nonce
"""

from __future__ import annotations

import json
import random
import socket
import struct
import sys
import time
from collections import Counter
from collections.abc import Iterable, Iterator
from pathlib import Path

from msgspec.structs import replace

from hbcore.config.load import load_config
from hbcore.links.codec import tcp_flows
from hbcore.links.codec.envelope import decode, encode, sign_payload
from hbcore.links.link_set import decode_datagram
from hbcore.model.config import ClusterConfig
from hbcore.model.heartbeat import Connectivity, Echo, GroupReport, GroupRunState, Heartbeat, NodeMode, OwnershipState
from hbcore.model.keys import Keyring
from hbcore.model.tcp_flows import FlowPage
from tests.support.links.fuzz import corrupt_bytes, corrupt_fields, random_heartbeat, unauthenticated_datagram
from tests.support.links.tcp_flows import sample_flows

CONFIG_DIR = Path("/etc/ha.d")
BURST_S = 0.004
FOREIGN_CLUSTER = b"another1"
CountsByNode = dict[str, Counter[str]]  # the count of each datagram class, by node


class MulticastLink:
    """The multicast group of the cluster's first link."""

    def __init__(self, config: ClusterConfig) -> None:
        link = config.links[0]
        self._destination = (link.target, link.port)
        membership = struct.pack("=4s4si", socket.inet_aton(link.target), bytes(4), socket.if_nametoindex(link.device))
        self.socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
        self.socket.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        self.socket.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_IF, membership)
        self.socket.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_LOOP, 0)
        self.socket.bind(self._destination)
        self.socket.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, membership)

    def send(self, datagrams: Iterable[bytes], rate: float) -> Iterator[bytes]:
        """Send the datagrams evenly, at most `rate` per second, and yield each one after it is sent."""
        burst = max(1, int(rate * BURST_S))
        due_s = 0.0
        for sent, data in enumerate(datagrams):
            if sent % burst == 0:
                time.sleep(max(0.0, due_s - time.monotonic()))
                due_s = time.monotonic() + burst / rate  # catching up after a stall would trigger the flood filter
            self.socket.sendto(data, self._destination)
            yield data

    def receive(self, seconds: float) -> Iterator[bytes]:
        deadline = time.monotonic() + seconds
        while (remaining := deadline - time.monotonic()) > 0:
            self.socket.settimeout(remaining)
            try:
                yield self.socket.recv(2048)
            except TimeoutError:
                return


def expected_counts(datagrams: Iterable[bytes], config: ClusterConfig, keys: Keyring) -> tuple[int, CountsByNode]:
    """Return the number of datagrams and each node's expected counters, assuming that none echoes its nonce."""
    nodes = sorted(config.nodes)
    counts: CountsByNode = {node: Counter() for node in nodes}
    total = 0
    for data in datagrams:
        total += 1
        decoded = decode_datagram(data, keys, config.cluster_id, len(nodes))
        for index, node in enumerate(nodes):
            if isinstance(decoded, Heartbeat):
                own_class = "duplicate-name" if decoded.report.interfaces else "own"  # random MACs are never the node's
                counts[node][own_class if decoded.header.node == index else "unproven"] += 1
            elif isinstance(decoded, FlowPage):
                counts[node]["own" if decoded.node == index else "unproven"] += 1
            else:
                counts[node][decoded.value] += 1
    return total, counts


def fuzz_datagrams(count: int, seed: int, config: ClusterConfig, keys: Keyring) -> Iterator[bytes]:
    """Yield corrupt datagrams like those of the unit tests' fuzzer, but with this cluster's ID and keys."""
    rng = random.Random(seed)
    pool = []
    for key in keys.keys:
        for _ in range(100):
            heartbeat = random_heartbeat(rng)
            pool.append(
                (encode(replace(heartbeat, header=replace(heartbeat.header, cluster=config.cluster_id)), key), key)
            )
        for _ in range(20):
            process_id = rng.getrandbits(63), 0, 1 + rng.getrandbits(63)
            pages = tcp_flows.encode(
                rng.choice([0, 1, 2]), process_id, rng.getrandbits(63), sample_flows(50, 5), config.cluster_id, key
            )
            pool += [(data, key) for data in pages]
    for n in range(count):
        valid, key = rng.choice(pool)
        if n % 2:
            yield unauthenticated_datagram(valid, key, rng)
            continue
        payload = valid[len(valid) - int.from_bytes(valid[6:8], "big") :]
        if rng.random() < 0.9:  # few corrupt payloads decode, so the later checks need intact ones
            payload = corrupt_fields(payload, rng) if rng.random() < 0.5 else corrupt_bytes(payload, rng)
        version = valid[4] if rng.random() < 0.98 else valid[4] + 1
        yield sign_payload(
            payload, config.cluster_id if rng.random() < 0.98 else FOREIGN_CLUSTER, key, version, valid[:4]
        )


def forge_heartbeats(
    seconds: float, seed: int, link: MulticastLink, config: ClusterConfig, keys: Keyring
) -> Iterator[bytes]:
    """Yield heartbeats that impersonate either node, with a newer incarnation and a valid echo of the other node.

    Their reports are random, but stay within valid ranges and refer to the cluster's real groups.
    """
    rng = random.Random(seed)
    latest: dict[int, Heartbeat] = {}
    deadline = time.monotonic() + seconds
    sequence = 0
    while time.monotonic() < deadline:
        for data in link.receive(0.002):
            heartbeat = decode(data, keys, config.cluster_id, len(config.nodes))
            if isinstance(heartbeat, Heartbeat):
                latest[heartbeat.header.node] = heartbeat
        if len(latest) < 2:
            continue
        sender = rng.randrange(2)
        real, other = latest[sender], latest[1 - sender]
        sequence += rng.choice([1, 1, 1, 5])
        header = replace(
            real.header,
            incarnation=real.header.incarnation + 1,
            seq=sequence,
            echoes=(Echo(other.header.node, other.header.nonce, other.header.seq - rng.randrange(3)),),
        )
        epoch = max((g.epoch for heartbeat in latest.values() for g in heartbeat.report.groups), default=0)
        group_reports = tuple(
            GroupReport(
                g.group,
                rng.choice(list(OwnershipState)),
                max(0, epoch + rng.randrange(-2, 4)),
                rng.choice([g.digest, 1]),
                rng.random() < 0.2,
                rng.choice(list(GroupRunState)),
                rng.random() < 0.5,
                rng.choice(list(Connectivity)),
            )
            for g in real.report.groups
        )
        report = replace(real.report, mode=rng.choice(list(NodeMode)), groups=group_reports)
        ages_ms = tuple(rng.randrange(2000) for _ in group_reports)
        yield encode(Heartbeat(header, report, ages_ms), keys.signing_key)


def main(command: str, *arguments: str) -> None:
    loaded = load_config(CONFIG_DIR)
    config, keys = loaded.config, loaded.keys
    assert config is not None and keys is not None, loaded.problems
    link = MulticastLink(config)
    match command, *arguments:
        case "fuzz", count, seed, rate:
            total, counts = expected_counts(
                link.send(fuzz_datagrams(int(count), int(seed), config, keys), float(rate)), config, keys
            )
        case "record", seconds, path:
            lines = [
                data.hex()
                for data in link.receive(float(seconds))
                if isinstance(decode_datagram(data, keys, config.cluster_id, len(config.nodes)), Heartbeat)
            ]
            Path(path).write_text("\n".join(lines))
            total, counts = len(lines), {}
        case "replay", path, times, rate:
            recorded = [bytes.fromhex(line) for line in Path(path).read_text().split()]
            total, counts = expected_counts(link.send(recorded * int(times), float(rate)), config, keys)
        case "forge", seconds, rate, seed:
            forgeries = forge_heartbeats(float(seconds), int(seed), link, config, keys)
            total, counts = sum(1 for _ in link.send(forgeries, float(rate))), {}
        case _:
            raise SystemExit(__doc__)
    print(json.dumps({"sent": total, "counted": counts}))


if __name__ == "__main__":
    main(*sys.argv[1:])
