"""Who reaches whom: wires, switches, cards and the ping node, each with its ways to fail.

Owns what is broken. A device name is a segment: every machine has one card on it, all joined by one switch, and the
ping node and the clients are on the service segment. Invariant: nothing here delays or decides; a path is there or not.
Must not know engines.
"""

from __future__ import annotations

from msgspec import Struct, field

from hbcore.model.config import ClusterConfig


def find_service_interface(config: ClusterConfig) -> str:
    """The segment where a cluster is served: the first device that an address names, else the first link's."""
    configured = next((address.device for group in config.groups for address in group.addresses if address.device), "")
    return configured or config.links[0].device


class SimNetwork(Struct):
    """`beats_cut`: (device, from, to). `cards`: (machine, device) -> "down" | "silent" | "no-tx" | "no-rx".

    `pairs_cut`: devices on which the nodes do not reach each other, though both reach the switch's other ports.
    """

    service_interface: str
    link_interfaces: tuple[str, ...]
    has_ping_node: bool = True
    heartbeats_cut: set[tuple[str, int, int]] = field(default_factory=set)
    interface_faults: dict[tuple[int, str], str] = field(default_factory=dict)
    switches_down: set[str] = field(default_factory=set)
    pairs_cut: set[str] = field(default_factory=set)
    lan_cut: bool = False  # questions between the nodes are lost on the service segment, heartbeats are not
    ping_down: bool = False
    pings_cut: set[int] = field(default_factory=set)  # these machines do not reach it, though their cards work
    icmp_dropped: set[int] = field(default_factory=set)  # it answers their ARP requests, but not their pings
    firewalled: set[int] = field(default_factory=set)  # these machines drop all IP input; ARP still works
    foreign_ip: str = ""  # an address that a foreign machine says it has
    has_neighbors: bool = False  # another machine on the service segment answers, too

    def heal(self) -> None:
        self.heartbeats_cut.clear()
        self.interface_faults.clear()
        self.switches_down.clear()
        self.pairs_cut.clear()
        self.pings_cut.clear()
        self.icmp_dropped.clear()
        self.firewalled.clear()
        self.lan_cut = self.ping_down = False
        self.foreign_ip = ""

    def can_send(self, machine: int, device: str) -> bool:
        return (
            self.interface_faults.get((machine, device)) not in ("down", "silent", "no-tx")
            and device not in self.switches_down
        )

    def can_receive(self, machine: int, device: str) -> bool:
        return (
            self.interface_faults.get((machine, device)) not in ("down", "silent", "no-rx")
            and device not in self.switches_down
        )

    def has_carrier(self, machine: int, device: str) -> bool:
        return self.interface_faults.get((machine, device)) != "down"

    def can_deliver_heartbeat(self, device: str, source: int, target: int) -> bool:
        return (
            device not in self.pairs_cut
            and (device, source, target) not in self.heartbeats_cut
            and target not in self.firewalled
            and self.can_send(source, device)
            and self.can_receive(target, device)
        )

    def is_on_lan(self, machine: int) -> bool:
        """The machine's card on the service segment works both ways: a client reaches it."""
        return self.can_send(machine, self.service_interface) and self.can_receive(machine, self.service_interface)

    def can_exchange_arp(self, first: int, second: int) -> bool:
        """A question and its answer pass between two machines on the service segment."""
        return self.can_deliver_broadcast(first, second) and self.can_deliver_broadcast(second, first)

    def can_deliver_broadcast(self, source: int, target: int) -> bool:
        """A broadcast of one is heard by the other on the service segment."""
        cut = self.lan_cut or self.service_interface in self.pairs_cut
        return (
            not cut
            and self.can_send(source, self.service_interface)
            and self.can_receive(target, self.service_interface)
        )

    def can_ping(self, machine: int) -> bool:
        """The ping node is reached, and its answer comes back."""
        return self.gateway_answers_arp(machine) and machine not in self.icmp_dropped and machine not in self.firewalled

    def gateway_answers_arp(self, machine: int) -> bool:
        return self.has_ping_node and not self.ping_down and machine not in self.pings_cut and self.is_on_lan(machine)

    def can_reach_neighbor(self, machine: int) -> bool:
        return self.is_on_lan(machine) and (self.has_neighbors or self.gateway_answers_arp(machine))

    def has_heartbeat_path(self, source: int, target: int) -> bool:
        """Beats from one to the other pass by at least one link."""
        return any(self.can_deliver_heartbeat(device, source, target) for device in self.link_interfaces)

    @property
    def fully_partitioned(self) -> bool:
        """No direct path is left, neither for beats in any direction nor for a question."""
        return (
            not self.has_heartbeat_path(0, 1) and not self.has_heartbeat_path(1, 0) and not self.can_exchange_arp(0, 1)
        )

    @property
    def partitioned(self) -> bool:
        """No direct path is left in one direction or the other, neither for beats nor for a question."""
        return not (self.has_heartbeat_path(0, 1) and self.has_heartbeat_path(1, 0)) and not self.can_exchange_arp(0, 1)
