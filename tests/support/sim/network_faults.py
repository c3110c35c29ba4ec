"""Inject and revert network faults: cut heartbeats, failed NICs, switches and ping nodes, noise and foreign hosts.

The injectors follow the conventions described in `tests.support.sim.faults`.
"""

from __future__ import annotations

import itertools
from collections.abc import Callable, Iterable
from functools import partial
from typing import TYPE_CHECKING

from msgspec.structs import replace

from hbcore.model.config import MS
from hbcore.model.events import CarrierChanged
from hbcore.model.heartbeat import Echo
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.cluster.world import NetworkNoise, SimWorld

if TYPE_CHECKING:
    from tests.support.sim.fault_spec import FaultSpec

Undo = Callable[[], None]


def _cut_heartbeats(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> Undo:
    """Drop heartbeats on one link of a pair. `detail` is "to" (this node to its peer), "from" or "both"."""
    outbound = (fault.device, machine.index, 1 - machine.index)
    inbound = (fault.device, 1 - machine.index, machine.index)
    paths = {"to": {outbound}, "from": {inbound}}.get(fault.detail, {outbound, inbound})
    world.network.heartbeats_cut |= paths
    return lambda: world.network.heartbeats_cut.difference_update(paths)


def _cut_all_heartbeats(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> Undo:
    return _cut_on_all_links(world, itertools.permutations(range(len(world.machines)), 2))


def _cut_paths(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> Undo:
    """Drop heartbeats between some nodes. Each word of `detail` is SOURCE>TARGET."""
    index_of = {node.name: node.index for node in world.machines}
    paths = (word.split(">") for word in fault.detail.split())
    return _cut_on_all_links(world, ((index_of[source], index_of[target]) for source, target in paths))


def _partition(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> Undo:
    """Drop heartbeats between the nodes named in `detail` and all others."""
    side = {node.index for node in world.machines if node.name in fault.detail.split()}
    pairs = itertools.permutations(range(len(world.machines)), 2)
    return _cut_on_all_links(world, (pair for pair in pairs if len(side.intersection(pair)) == 1))


def _cut_on_all_links(world: SimWorld, pairs: Iterable[tuple[int, int]]) -> Undo:
    paths = {(device, source, target) for source, target in pairs for device in world.network.link_interfaces}
    world.network.heartbeats_cut |= paths
    return lambda: world.network.heartbeats_cut.difference_update(paths)


def _drop_input(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> Undo:
    """Drop all IP input on the machine, which can still send."""
    world.network.firewalled.add(machine.index)
    return lambda: world.network.firewalled.discard(machine.index)


def _fail_interface(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> Undo:
    """Break a NIC. `detail` is "down", "silent", "no-tx" or "no-rx"."""
    previous_fault = world.network.interface_faults.get((machine.index, fault.device))
    world.network.interface_faults[machine.index, fault.device] = fault.detail
    if "down" in (previous_fault, fault.detail):
        report_carrier(machine, fault.device)
    return lambda: restore_interface(world, machine, fault.device)


def restore_interface(world: SimWorld, machine: SimMachine, device: str) -> None:
    previous_fault = world.network.interface_faults.pop((machine.index, device), "")
    if previous_fault == "down":
        report_carrier(machine, device)


def report_carrier(machine: SimMachine, device: str) -> None:
    """Notify the daemon that the interface's carrier has changed. It then reads the interfaces again."""
    machine.send_event(CarrierChanged(device, machine.world.network.has_carrier(machine.index, device)))
    if machine.lacks_own_address:
        for ip in sorted(machine.kernel.addresses):
            machine.remove_address(ip)
    if machine.daemon is not None:
        machine.daemon.inspect_host()


def _flap_interface(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> Undo:
    """Take a NIC down and up repeatedly, for `amount` ms each."""
    active = [True]

    def toggle(down: bool) -> None:
        if not active[0]:
            return
        if down:
            _fail_interface(world, machine, replace(fault, detail="down"))
        else:
            restore_interface(world, machine, fault.device)
        world.checker.observe()
        world.schedule(fault.amount * MS, partial(toggle, not down))

    def stop() -> None:
        active[0] = False
        restore_interface(world, machine, fault.device)

    toggle(True)
    return stop


def _fail_switch(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> Undo:
    world.network.switches_down.add(fault.device)
    return lambda: world.network.switches_down.discard(fault.device)


def _separate_nodes(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> Undo:
    world.network.pairs_cut.add(fault.device)
    return lambda: world.network.pairs_cut.discard(fault.device)


def _cut_replication(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> Undo:
    return world.network.cut_replication()


def _fail_ping_node(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> Undo:
    """Make the ping node unreachable: for this machine only if `detail` is "one", and otherwise for all."""
    network = world.network
    if fault.detail == "one":
        network.pings_cut.add(machine.index)
        return lambda: network.pings_cut.discard(machine.index)
    network.ping_down = True

    def undo() -> None:
        network.ping_down = False

    return undo


def _add_address_conflict(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> Undo:
    """Let a host outside the cluster claim an address of the first group that has one."""
    world.network.foreign_ip = next((ip for ips in world.ips.values() for ip in sorted(ips)), "")

    def undo() -> None:
        world.network.foreign_ip = ""

    return undo


def _add_noise(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> Undo:
    """Drop `amount` per thousand packets (`detail` "loss"), or delay every heartbeat by `amount` ms ("slow")."""
    added = (
        NetworkNoise(loss=fault.amount / 1000) if fault.detail == "loss" else NetworkNoise(delay_ms=float(fault.amount))
    )
    world.noises.append(added)

    def undo() -> None:
        world.noises = [noise for noise in world.noises if noise is not added]

    return undo


def _replay_heartbeats(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> None:
    """Replay accepted heartbeats, and send forged ones that do not echo this node's nonce (invariant S8)."""
    pulse = machine.pulse
    if pulse is None or not machine.awake:
        return
    for link, original in list(pulse.accepted_heartbeats):
        echo = Echo(machine.index, pulse.core.nonce ^ 1, 1)
        forged = replace(original, header=replace(original.header, seq=1 << 40, echoes=(echo,), nonce=1))
        for heartbeat in (original, forged):
            _, forward = pulse.core.receive_heartbeat(link, machine.now, heartbeat)
            world.checker.on_replay(machine, forward is not None)
    pulse.on_timer()


INJECTORS: dict[str, Callable[[SimWorld, SimMachine, FaultSpec], Undo | None]] = {
    "heartbeats": _cut_heartbeats,
    "all-heartbeats": _cut_all_heartbeats,
    "cut-heartbeats": _cut_paths,
    "partition": _partition,
    "firewall": _drop_input,
    "interface": _fail_interface,
    "flap": _flap_interface,
    "switch": _fail_switch,
    "pair": _separate_nodes,
    "replication": _cut_replication,
    "ping": _fail_ping_node,
    "foreign": _add_address_conflict,
    "noise": _add_noise,
    "replay": _replay_heartbeats,
}
