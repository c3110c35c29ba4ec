"""Reachability in the simulated network, and the faults of its interfaces, switches and ping node.

Each interface name is a segment with one switch and one NIC per machine. The ping node and the clients are on the
service segment. This module decides only whether a path exists; `SimWorld` adds delay and loss.
"""

from __future__ import annotations

from collections.abc import Callable

from msgspec import Struct, field

from hbcore.model.config import ClusterConfig


def find_service_interface(config: ClusterConfig) -> str:
    """Return the interface that clients use: the first one that an address names, or else that of the first link."""
    configured = next((address.device for group in config.groups for address in group.addresses if address.device), "")
    return configured or config.links[0].device


class SimNetwork(Struct):
    """The topology and current faults of the network. Machines are identified by index.

    Attributes:
        heartbeats_cut: The (interface, source, target) paths that drop heartbeats.
        interface_faults: By (machine, interface): "down" (no carrier), "silent" (carrier but no traffic), "no-tx" or
            "no-rx".
        switches_down: Segments that carry no traffic.
        pairs_cut: Segments on which the nodes cannot reach each other, but still reach the other hosts.
        replication_cuts: One entry for each fault that currently cuts DRBD's connections.
        arp_table: The MAC address with which the network itself answers for an IP address, whatever the state of the
            machine. This is no fault, so `heal` keeps it.
    """

    service_interface: str
    link_interfaces: tuple[str, ...]
    has_ping_node: bool = True
    heartbeats_cut: set[tuple[str, int, int]] = field(default_factory=set)
    interface_faults: dict[tuple[int, str], str] = field(default_factory=dict)
    switches_down: set[str] = field(default_factory=set)
    pairs_cut: set[str] = field(default_factory=set)
    replication_cuts: set[object] = field(default_factory=set)
    lan_cut: bool = False  # the service segment drops ARP between the nodes, but not heartbeats
    ping_down: bool = False
    pings_cut: set[int] = field(default_factory=set)  # cannot reach the ping node, although their NICs work
    icmp_dropped: set[int] = field(default_factory=set)  # the ping node answers their ARP, but not their pings
    firewalled: set[int] = field(default_factory=set)  # these machines drop all IP input; ARP still works
    output_dropped: set[int] = field(default_factory=set)  # these machines drop all IP output; ARP still works
    foreign_ip: str = ""  # an address that a host outside the cluster claims
    has_neighbors: bool = False  # a host outside the cluster responds on the service segment
    arp_table: dict[str, bytes] = field(default_factory=dict)

    def heal(self) -> None:
        """Clear all network faults."""
        self.heartbeats_cut.clear()
        self.interface_faults.clear()
        self.switches_down.clear()
        self.pairs_cut.clear()
        self.replication_cuts.clear()
        self.pings_cut.clear()
        self.icmp_dropped.clear()
        self.firewalled.clear()
        self.output_dropped.clear()
        self.lan_cut = self.ping_down = False
        self.foreign_ip = ""

    def cut_replication(self) -> Callable[[], None]:
        """Drop DRBD's traffic, but no other. Return a function that ends this fault."""
        cut = object()
        self.replication_cuts.add(cut)
        return lambda: self.replication_cuts.discard(cut)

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
        return (device, source, target) not in self.heartbeats_cut and self.can_deliver_ip(device, source, target)

    def can_deliver_ip(self, device: str, source: int, target: int) -> bool:
        return (
            device not in self.pairs_cut
            and source not in self.output_dropped
            and target not in self.firewalled
            and self.can_send(source, device)
            and self.can_receive(target, device)
        )

    def can_reach_link_of(self, source: int, target: int) -> bool:
        """True if `source` can talk to a device that is attached to the heartbeat network beside `target`."""
        return any(
            device not in self.pairs_cut
            and self.can_send(source, device)
            and self.can_receive(source, device)
            and self.heartbeats_cut.isdisjoint({(device, source, target), (device, target, source)})
            for device in self.link_interfaces
        )

    def is_on_lan(self, machine: int) -> bool:
        """True if the machine's service interface works in both directions, so that clients can reach it."""
        return self.can_send(machine, self.service_interface) and self.can_receive(machine, self.service_interface)

    def can_exchange_arp(self, first: int, second: int) -> bool:
        """True if an ARP request and its reply can pass between two machines on the service segment."""
        return self.can_deliver_broadcast(first, second) and self.can_deliver_broadcast(second, first)

    def can_deliver_broadcast(self, source: int, target: int) -> bool:
        """True if a broadcast from `source` reaches `target` on the service segment."""
        cut = self.lan_cut or self.service_interface in self.pairs_cut
        return (
            not cut
            and self.can_send(source, self.service_interface)
            and self.can_receive(target, self.service_interface)
        )

    def can_ping(self, machine: int) -> bool:
        """True if the machine gets ping replies from the ping node."""
        is_filtered = machine in self.icmp_dropped or machine in self.firewalled or machine in self.output_dropped
        return self.gateway_answers_arp(machine) and not is_filtered

    def gateway_answers_arp(self, machine: int) -> bool:
        return self.has_ping_node and not self.ping_down and machine not in self.pings_cut and self.is_on_lan(machine)

    def can_reach_neighbor(self, machine: int) -> bool:
        return self.is_on_lan(machine) and (self.has_neighbors or self.gateway_answers_arp(machine))

    def has_heartbeat_path(self, source: int, target: int) -> bool:
        """True if at least one link carries heartbeats from `source` to `target`."""
        return any(self.can_deliver_heartbeat(device, source, target) for device in self.link_interfaces)

    @property
    def fully_partitioned(self) -> bool:
        """True if machines 0 and 1 cannot exchange ARP, and heartbeats are cut in both directions."""
        return (
            not self.has_heartbeat_path(0, 1) and not self.has_heartbeat_path(1, 0) and not self.can_exchange_arp(0, 1)
        )

    @property
    def partitioned(self) -> bool:
        """True if machines 0 and 1 cannot exchange ARP, and heartbeats are cut in at least one direction."""
        return not (self.has_heartbeat_path(0, 1) and self.has_heartbeat_path(1, 0)) and not self.can_exchange_arp(0, 1)
