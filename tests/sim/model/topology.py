"""Define the three network topologies of the model check and their faults.

Reachability is computed by the simulator's `SimNetwork`, so that any path of the model can be replayed there.
"""

from __future__ import annotations

from collections.abc import Callable

from msgspec import Struct, field

from tests.support.sim.cluster.network import SimNetwork

SERVICE, WIRE = "eth0", "eth1"  # WIRE is a crossover cable in T1 and the management switch in T3b
FaultSpec = tuple[str, ...]


class Reachability(Struct, frozen=True):
    """What each node can reach under a set of faults. The pairs are indexed by node.

    Attributes:
        heartbeat: The node's heartbeats reach its peer.
        client: Clients reach the node.
        ping: The node reaches the ping node.
        neighbor: The node reaches another host on the service network.
        arp: The node's ARP requests reach its peer.
        lan: The nodes can exchange ARP in both directions.
    """

    heartbeat: tuple[bool, bool]
    client: tuple[bool, bool]
    ping: tuple[bool, bool]
    neighbor: tuple[bool, bool]
    arp: tuple[bool, bool]
    lan: bool


class Topology(Struct, frozen=True):
    """A network and the faults that can occur in it.

    `fault_specs` maps each fault's name to a key of `INJECTORS` and its arguments. A set of faults (`broken`) is a bit
    mask in the order of `fault_specs`.
    """

    name: str
    link: str
    fault_specs: dict[str, FaultSpec]
    has_ping_node: bool = True
    has_neighbors: bool = True
    _cache: dict[int, Reachability] = field(default_factory=dict)

    @property
    def faults(self) -> tuple[str, ...]:
        return tuple(self.fault_specs)

    def list_faults(self, broken: int) -> tuple[str, ...]:
        return tuple(name for bit, name in enumerate(self.fault_specs) if broken >> bit & 1)

    def build_network(self, broken: int) -> SimNetwork:
        network = SimNetwork(SERVICE, (self.link,), has_ping_node=self.has_ping_node, has_neighbors=self.has_neighbors)
        for name in self.list_faults(broken):
            kind, *args = self.fault_specs[name]
            INJECTORS[kind](network, *args)
        return network

    def reachability(self, broken: int) -> Reachability:
        if (cached := self._cache.get(broken)) is not None:
            return cached
        net = self.build_network(broken)
        cached = self._cache[broken] = Reachability(
            heartbeat=(net.can_deliver_heartbeat(self.link, 0, 1), net.can_deliver_heartbeat(self.link, 1, 0)),
            client=(net.is_on_lan(0), net.is_on_lan(1)),
            ping=(net.can_ping(0), net.can_ping(1)),
            neighbor=(net.can_reach_neighbor(0), net.can_reach_neighbor(1)),
            arp=(net.can_deliver_broadcast(0, 1), net.can_deliver_broadcast(1, 0)),
            lan=net.can_exchange_arp(0, 1),
        )
        return cached


def _cut_heartbeats(network: SimNetwork, device: str, source: str, target: str) -> None:
    network.heartbeats_cut.add((device, int(source), int(target)))


def _break_interface(network: SimNetwork, node: str, device: str, mode: str) -> None:
    key = (int(node), device)
    network.interface_faults[key] = mode if network.interface_faults.get(key, mode) == mode else "silent"


def _break_switch(network: SimNetwork, device: str) -> None:
    network.switches_down.add(device)


def _cut_pair(network: SimNetwork, device: str) -> None:
    network.pairs_cut.add(device)


def _stop_ping_node(network: SimNetwork) -> None:
    network.ping_down = True


INJECTORS: dict[str, Callable[..., None]] = {
    "heartbeats": _cut_heartbeats,
    "interface": _break_interface,
    "switch": _break_switch,
    "pair": _cut_pair,
    "ping": _stop_ping_node,
}

T1 = Topology(
    "T1",
    WIRE,
    {
        "wire A>B": ("heartbeats", WIRE, "0", "1"),
        "wire B>A": ("heartbeats", WIRE, "1", "0"),
        "interface A": ("interface", "0", SERVICE, "silent"),
        "interface B": ("interface", "1", SERVICE, "silent"),
        "ping": ("ping",),
        "switch": ("switch", SERVICE),
        "pair": ("pair", SERVICE),
    },
)
T2 = Topology(
    "T2",
    SERVICE,
    {
        "heartbeats A>B": ("heartbeats", SERVICE, "0", "1"),
        "heartbeats B>A": ("heartbeats", SERVICE, "1", "0"),
        "A sends": ("interface", "0", SERVICE, "no-tx"),
        "A receives": ("interface", "0", SERVICE, "no-rx"),
        "B sends": ("interface", "1", SERVICE, "no-tx"),
        "B receives": ("interface", "1", SERVICE, "no-rx"),
        "ping": ("ping",),
        "switch": ("switch", SERVICE),
    },
)
T3B = Topology(
    "T3b",
    WIRE,
    {
        "management A": ("interface", "0", WIRE, "silent"),
        "management B": ("interface", "1", WIRE, "silent"),
        "management switch": ("switch", WIRE),
        "interface A": ("interface", "0", SERVICE, "silent"),
        "interface B": ("interface", "1", SERVICE, "silent"),
        "switch": ("switch", SERVICE),
        "gateway": ("ping",),
    },
)
TOPOLOGIES = {t.name: t for t in (T1, T2, T3B)}
