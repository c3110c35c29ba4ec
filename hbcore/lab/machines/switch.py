"""The lab's network switch: a bridge with a port for each machine, and nftables rules that drop frames."""

from __future__ import annotations

import errno
from collections.abc import Iterable
from typing import Literal

from msgspec import Struct

from hbcore.lab.machines.link_control import LinkControl
from hbcore.lab.machines.namespace import LabContainer, run_command

BRIDGE = "switch"
SPARE_BRIDGE = "spare"  # a separate network for the nodes' second interfaces
SPARE_SUFFIX = "-spare"  # appended to the name of a machine's first port


class SwitchCut(Struct, frozen=True):
    """A rule that drops heartbeats ("heartbeats") or all frames ("traffic") from port `source` to port `target`."""

    kind: Literal["heartbeats", "traffic"]
    source: str
    target: str


class NetworkImpairment(Struct, frozen=True):
    """Network-wide faults: the share of all frames that is lost, and a limit on ICMP echo requests (0: none)."""

    loss_percent: int = 0
    pings_per_s: int = 0


def build_ruleset(cuts: Iterable[SwitchCut], heartbeat_port: int, impairment: NetworkImpairment) -> str:
    """Return an nftables script that atomically replaces the previous cuts and impairment."""
    rules = []
    if impairment.loss_percent:
        rules.append(f"numgen random mod 100 <= {impairment.loss_percent - 1} drop")
    if impairment.pings_per_s:
        rules.append(f"icmp type echo-request limit rate over {impairment.pings_per_s}/second drop")
    for cut in sorted(cuts, key=lambda c: (c.source, c.target, c.kind)):
        match = f"udp dport {heartbeat_port} " if cut.kind == "heartbeats" else ""
        for suffix in ("", SPARE_SUFFIX):
            rules.append(f'iifname "{cut.source}{suffix}" oifname "{cut.target}{suffix}" {match}drop')
    chain = "\n".join(["chain forward {", "type filter hook forward priority 0;", *rules, "}"])
    return f"table bridge lab\ndelete table bridge lab\ntable bridge lab {{\n{chain}\n}}\n"


class LabSwitch:
    """The bridge and its ports.

    After each call, `cuts`, `impairment` and `down_ports` match the state of the kernel.
    """

    def __init__(self, heartbeat_port: int = 694) -> None:
        self._heartbeat_port = heartbeat_port
        self._links = LinkControl()
        self._plugged: set[str] = set()
        self.cuts: frozenset[SwitchCut] = frozenset()
        self.impairment = NetworkImpairment()
        self.down_ports: frozenset[str] = frozenset()
        run_command(["ip", "link", "set", "lo", "up"])
        self.add_bridge(BRIDGE)

    def add_bridge(self, name: str) -> None:
        bridge = f"link add {name} type bridge forward_delay 0 stp_state 0 mcast_snooping 0"
        run_command(["ip", "-batch", "-"], f"{bridge}\nlink set {name} up\n")

    def plug(self, port: str, container: LabContainer, mac: str, interface: str) -> None:
        """Connect `port` to a new `interface` in the container."""
        lines = [
            f"link add {port} type veth peer name {interface} address {mac} netns {container.netns_path}",
            f"link set {port} master {SPARE_BRIDGE if port.endswith(SPARE_SUFFIX) else BRIDGE}",
            *([f"link set {port} up"] if port not in self.down_ports else []),
        ]
        run_command(["ip", "-batch", "-"], "\n".join(lines) + "\n")
        self._plugged.add(port)

    def unplug(self, port: str) -> None:
        """Delete a port, together with the interface at its other end and that interface's addresses."""
        self._plugged.discard(port)
        try:
            self._links.delete_link(port)
        except OSError as error:
            if error.errno != errno.ENODEV:  # the kernel may have deleted it already, with its namespace
                raise

    def disable_port(self, port: str) -> None:
        """Block all frames on a port. This takes only microseconds, so call it before the slower `unplug`."""
        self._links.set_link(port, up=False)

    def set_down_ports(self, ports: Iterable[str]) -> None:
        """Remove the carrier from these ports and restore it on all others."""
        down_ports = frozenset(ports)
        for port in (down_ports ^ self.down_ports) & self._plugged:
            self._links.set_link(port, up=port not in down_ports)
        self.down_ports = down_ports

    def set_cuts(self, cuts: Iterable[SwitchCut], impairment: NetworkImpairment) -> None:
        """Atomically replace the switch's fault rules: drops between ports, and network-wide loss and limits."""
        new_cuts = frozenset(cuts)
        if (new_cuts, impairment) != (self.cuts, self.impairment):
            run_command(["nft", "-f", "-"], build_ruleset(new_cuts, self._heartbeat_port, impairment))
            self.cuts = new_cuts
            self.impairment = impairment
