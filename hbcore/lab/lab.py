"""Build the lab's machines and inject faults into them.

One switch connects the nodes, a ping node, a client, an observer (which sends the ARP probes) and a foreign host (a
non-member that can cause an address conflict). Faults are applied one at a time, and `Lab.get_state` reports those
in effect.

The addresses match the tutorial's configuration in ha.d. Node N is 192.168.100.N, the ping node and gateway is .254,
the client .200, the observer .201, the foreign host .66, and the service address .100. Each machine also has the IPv6
address fd00:100::N. If `LabSpec.address` is an IPv6 address, all probes use IPv6. In the demo, node N also has
10.0.1.N on eth1, for a second heartbeat link.
"""

from __future__ import annotations

import asyncio
import os
import signal
from collections.abc import Sequence
from contextlib import suppress
from pathlib import Path
from tempfile import TemporaryFile
from typing import Any, Literal

from msgspec import Struct, field

from hbcore import python_argv
from hbcore.lab import credentials
from hbcore.lab.demo import config as demo_config
from hbcore.lab.demo import software
from hbcore.lab.errors import LabError
from hbcore.lab.machines import namespace
from hbcore.lab.machines.namespace import HOST_NAMESPACES, PATH, LabContainer
from hbcore.lab.machines.node import ECHO_PORT, LabMachine, LabNode, PowerOffTiming
from hbcore.lab.machines.rootfs import NodeDisk
from hbcore.lab.machines.sandbox import SANDBOX_DIR, LabSandbox
from hbcore.lab.machines.switch import SPARE_BRIDGE, LabSwitch, NetworkImpairment, SwitchCut
from hbcore.lab.probes.capture import PacketCapture
from hbcore.lab.probes.client import LabClient

IPV4_PREFIX, IPV6_PREFIX = "192.168.100", "fd00:100:"
SPARE_PREFIX = "10.0.1"
DEMO_CONFIG_DIR = SANDBOX_DIR / "demo"
TEMPLATE_DIR = Path(__file__).with_name("ha.d")
MAX_OUTPUT_BYTES = 16 << 20


def build_hbcored_argv() -> tuple[str, ...]:
    return tuple(python_argv("hbcore.cli.hbcored"))


class LabSpec(Struct, frozen=True):
    """The parameters of a lab.

    Attributes:
        nodes: The host names of the nodes.
        config: The directory that is copied to each node as /etc/ha.d.
        command: The command that each node starts at boot; empty for none.
        address: The service address that the client probes.
        heartbeat_port: The UDP port that `Lab.cut_heartbeats` blocks.
        disk: A host directory in which the nodes' configuration, state and logs outlive the lab. With None, they are
            kept in memory.
        demo: Run the cluster of `hbcore.lab.demo` instead of `config`.
        host_services: Whether the nodes have the host's init scripts. Most of those need the host's /var, so the TUI
            would offer services that cannot start.
        interfaces: The interface names of the first nodes; the others use eth0.
        state_mb: The size of each node's state file system in MiB; 0 for no separate file system.
    """

    nodes: tuple[str, ...] = ("node1.xiaofei.com", "node2.xiaofei.com")
    config: Path = TEMPLATE_DIR
    command: tuple[str, ...] = field(default_factory=build_hbcored_argv)
    address: str = f"{IPV4_PREFIX}.100"
    heartbeat_port: int = 694
    disk: Path | None = None
    demo: bool = False
    host_services: bool = True
    interfaces: tuple[str, ...] = ()
    state_mb: int = 0


def _make_machine(name: str, hostname: str, number: int, interface: str = "eth0", spare: bool = False) -> LabMachine:
    return LabMachine(
        name,
        hostname,
        name,
        f"{IPV4_PREFIX}.{number}",
        f"{IPV6_PREFIX}:{number}",
        f"02:68:62:00:00:{number:02x}",
        interface,
        f"{SPARE_PREFIX}.{number}" if spare else "",
    )


def _set_node_names(config_dir: Path, nodes: Sequence[str]) -> None:
    """Rewrite the template configuration for `nodes`. The first one becomes the group's preferred node."""
    ha_cf = config_dir / "ha.cf"
    haresources = config_dir / "haresources"
    other_lines = [line for line in ha_cf.read_text().splitlines() if not line.startswith("node")]
    ha_cf.write_text("\n".join([*other_lines, f"node {' '.join(nodes)}", ""]))
    haresources.write_text(f"{nodes[0]} {haresources.read_text().partition(' ')[2]}")


class Lab:
    """The lab's machines and the faults in effect on them.

    It must be created after `enter_sandbox`. Methods accept a node's short name ("node1") or its host name, and raise
    `LabError` for an unknown node or an operation that fails.
    """

    def __init__(self, spec: LabSpec, sandbox: LabSandbox) -> None:
        if not 2 <= len(spec.nodes) <= 32:
            raise LabError("lab-node-count", count=len(spec.nodes))
        self.spec = spec
        self.sandbox = sandbox
        self.switch = LabSwitch(spec.heartbeat_port)
        interfaces = dict(enumerate(spec.interfaces, 1))
        machines = [
            _make_machine(f"node{i}", hostname, i, interfaces.get(i, "eth0"), spare=spec.demo)
            for i, hostname in enumerate(spec.nodes, 1)
        ]
        self._hosts = {
            "ping": _make_machine("ping", f"ping.{IPV4_PREFIX}.254", 254),
            "client": _make_machine("client", "client", 200),
            "observer": _make_machine("observer", "observer", 201),
            "foreign": _make_machine("foreign", "foreign", 66),
        }
        hosts_entries = [(m.address, m.hostname) for m in machines]
        if spec.demo:
            self.switch.add_bridge(SPARE_BRIDGE)
            demo_config.write_config(DEMO_CONFIG_DIR, spec.nodes)
            hosts_entries.append((f"{IPV4_PREFIX}.254", demo_config.WEBHOOK_HOST))
        install = software.install if spec.demo else lambda: None
        self.nodes = {
            m.name: LabNode(m, self._create_disk(m.name), self.switch, f"{IPV4_PREFIX}.254", hosts_entries, install)
            for m in machines
        }
        credentials.provide_key([node.disk.config for node in self.nodes.values()])
        self._containers = {name: self._create_host(machine) for name, machine in self._hosts.items()}
        names = {n.machine.hostname: n.machine.name for n in self.nodes.values()}
        names |= {m.mac: m.name for m in (*machines, *self._hosts.values())}
        self.client = LabClient(
            self._containers["client"], self._containers["observer"], spec.address, ECHO_PORT, names
        )
        self._frozen: dict[str, Literal["hbcore", "node"]] = {}
        self._heartbeat_cuts: set[tuple[str, str]] = set()
        self._unplugged: set[str] = set()
        self._blackholed: set[str] = set()
        self._impairment = NetworkImpairment()
        self.ping_node_up = True
        self.foreign_host_active = False
        self.capture: PacketCapture | None = None

    def _create_disk(self, name: str) -> NodeDisk:
        directory = (self.spec.disk or SANDBOX_DIR / "disk") / name
        config = DEMO_CONFIG_DIR if self.spec.demo else self.spec.config
        disk = NodeDisk.create(directory, SANDBOX_DIR / name, config, self.spec.host_services, self.spec.state_mb)
        if config == TEMPLATE_DIR and self.spec.nodes != LabSpec().nodes:
            _set_node_names(disk.config, self.spec.nodes)
        return disk

    def _create_host(self, machine: LabMachine) -> LabContainer:
        container = namespace.create_container(HOST_NAMESPACES, lambda: None)
        machine.connect(container, self.switch)
        return container

    @property
    def gateway(self) -> LabContainer:
        """The ping node, which is also the nodes' default gateway and hosts their power switch."""
        return self._containers["ping"]

    # -- Nodes ---------------------------------------------------------------------------------------------------------

    def get_node(self, name: str) -> LabNode:
        for node in self.nodes.values():
            if name in (node.machine.name, node.machine.hostname):
                return node
        raise LabError("lab-unknown-node", node=name, nodes=", ".join(self.nodes))

    def get_socket_path(self, name: str) -> str:
        """Return the path of a node's control socket, as seen from outside the sandbox."""
        return f"{self.sandbox.external_root}{self.get_node(name).disk.run}/hbcore.sock"

    def power_on(self, name: str) -> None:
        command = self.spec.command
        node = self.get_node(name)
        credentials.restrict_witness(node.disk.config, node.machine.hostname)
        node.power_on((*software.BOOT_COMMAND, *command) if self.spec.demo else command or None)
        if (node.disk.state / "roll.json").exists():  # on a real node, systemd starts this
            node.container.start(python_argv("hbcore.admin.roll.worker"), node.environment, "/run/roll.err").close()

    def power_off(self, name: str) -> PowerOffTiming:
        node = self.get_node(name)
        timing = node.power_off()
        self._frozen.pop(node.machine.name, None)
        self._apply_faults()
        return timing

    def freeze(self, name: str, whole_node: bool = False) -> list[int]:
        """Stop a node's hbcore processes with SIGSTOP and return their PIDs.

        With `whole_node`, stop all of its processes and drop its traffic, so that its kernel does not respond either.
        """
        node = self.get_node(name)
        self._frozen[node.machine.name] = "node" if whole_node else "hbcore"
        self._apply_faults()
        return node.signal_processes("all" if whole_node else "hbcore", signal.SIGSTOP)

    def thaw(self, name: str) -> list[int]:
        """Undo `freeze` and return the PIDs that were sent SIGCONT."""
        node = self.get_node(name)
        kind = self._frozen.pop(node.machine.name, None)
        pids = node.signal_processes("all", signal.SIGCONT) if kind else []
        self._apply_faults()
        return pids

    def kill(self, name: str, kind: str, signum: signal.Signals = signal.SIGKILL) -> list[int]:
        """Signal a node's processes of one kind (a key of `PROCESS_MATCHERS`) and return their PIDs."""
        node = self.get_node(name)
        pids = node.find_pids(kind)
        if not pids:
            raise LabError("lab-nothing-to-kill", node=node.machine.name, kind=kind)
        for pid in pids:
            with suppress(ProcessLookupError):
                os.kill(pid, signum)
        return pids

    async def run(self, name: str, argv: Sequence[str], timeout_s: float, input_text: str = "") -> tuple[int, str, str]:
        """Run a program on a node, or on the client if `name` is "client".

        Returns:
            The exit code (124 after a timeout), stdout and stderr.

        Raises:
            LabError: An output exceeds `MAX_OUTPUT_BYTES`. Truncating it would mislead a caller that searches it.
        """
        if name == "client":
            options = ["-t", str(self._containers[name].pid), "-u", "-n"]
            env = {**os.environ, "PATH": PATH}
        else:
            node = self.get_node(name)
            options = ["-t", str(node.container.pid), "-m", "-u", "-i", "-n", "-p"]
            env = node.environment
        # Use files instead of pipes, which a background process left by the program could keep open.
        with (
            TemporaryFile(dir=SANDBOX_DIR) as stdin,
            TemporaryFile(dir=SANDBOX_DIR) as out,
            TemporaryFile(dir=SANDBOX_DIR) as err,
        ):
            stdin.write(input_text.encode())
            stdin.seek(0)
            process = await asyncio.create_subprocess_exec(
                *("nsenter", *options, "timeout", "-k", "1", f"{timeout_s:.3f}", *argv),
                stdin=stdin,
                stdout=out,
                stderr=err,
                env=env,
                start_new_session=True,
            )
            exit_code = await process.wait()
            if any(os.fstat(file.fileno()).st_size > MAX_OUTPUT_BYTES for file in (out, err)):
                raise LabError("lab-output-too-long", program=argv[0], limit=MAX_OUTPUT_BYTES)
            out.seek(0)
            err.seek(0)
            outputs = [f.read(MAX_OUTPUT_BYTES).decode(errors="replace") for f in (out, err)]
        return exit_code, outputs[0], outputs[1]

    # -- Network faults ------------------------------------------------------------------------------------------------

    def cut_heartbeats(self, source: str | None = None, target: str | None = None) -> None:
        """Drop heartbeats from `source` to `target` at the switch. None means every node."""
        sources = [self.get_node(source).machine.name] if source else list(self.nodes)
        targets = [self.get_node(target).machine.name] if target else list(self.nodes)
        self._heartbeat_cuts |= {(s, t) for s in sources for t in targets if s != t}
        self._apply_faults()

    def cut_link(self, name: str, silent: bool = False) -> None:
        """Unplug a node's only cable or, with `silent`, drop all of its frames while the carrier stays up."""
        (self._blackholed if silent else self._unplugged).add(self.get_node(name).machine.name)
        self._apply_faults()

    def restore_link(self, name: str) -> None:
        """Undo `cut_link` for one node."""
        for cut in (self._unplugged, self._blackholed):
            cut.discard(self.get_node(name).machine.name)
        self._apply_faults()

    def impair(self, impairment: NetworkImpairment) -> None:
        self._impairment = impairment
        self._apply_faults()

    def heal(self) -> None:
        """Undo the network faults: packet loss, ping rate limits, dropped heartbeats, and cut or silent cables.

        Other faults, such as powered-off or frozen nodes, stay in effect.
        """
        self._impairment = NetworkImpairment()
        self._heartbeat_cuts.clear()
        self._unplugged.clear()
        self._blackholed.clear()
        self._apply_faults()

    def set_ping_node(self, up: bool) -> None:
        self.ping_node_up = up
        self._apply_faults()

    def set_foreign_host(self, active: bool) -> None:
        """Simulate an address conflict by adding the service address to a host outside the cluster, or undo that."""
        if active != self.foreign_host_active:
            verb = "add" if active else "del"
            ipv6 = ":" in self.spec.address
            address = [
                f"{self.spec.address}/{64 if ipv6 else 24}",
                "dev",
                "eth0",
                *(["nodad"] if ipv6 and active else []),
            ]
            self._containers["foreign"].run(["ip", "addr", verb, *address])
            self.foreign_host_active = active

    def _apply_faults(self) -> None:
        isolated = self._blackholed | {name for name, kind in self._frozen.items() if kind == "node"}
        ports = [*self.nodes, *self._hosts]
        cuts = {SwitchCut("heartbeats", s, t) for s, t in self._heartbeat_cuts}
        cuts |= {SwitchCut("traffic", a, b) for m in isolated for p in ports if p != m for a, b in ((m, p), (p, m))}
        self.switch.set_cuts(cuts, self._impairment)
        self.switch.set_down_ports(self._unplugged | (set() if self.ping_node_up else {"ping"}))

    # -- Packet capture and state --------------------------------------------------------------------------------------

    def start_capture(self) -> Path:
        """Start a new packet capture on the switch and return the path of its file in the sandbox.

        It records ARP, heartbeats, ICMP, ICMPv6 and all packets sent from the service address.
        """
        self.stop_capture()
        self.capture = PacketCapture(self.spec.address, self.spec.heartbeat_port)
        return self.capture.file

    def stop_capture(self) -> dict[str, Any] | None:
        """Stop the capture and return its path and analysis, or None if no capture is running."""
        if self.capture is None:
            return None
        capture = self.capture
        self.capture = None
        return {"file": f"{self.sandbox.external_root}{capture.file}", **capture.stop(self.client.resolve_name)}

    def get_state(self) -> dict[str, Any]:
        """Return the faults in effect, in the format of the protocol's "lab" event."""
        return {
            "nodes": {
                name: {
                    "power": "on" if node.is_on else "off",
                    "frozen": self._frozen.get(name),
                    "link": self._get_link_state(name),
                }
                for name, node in self.nodes.items()
            },
            "heartbeats_cut": [{"from": s, "to": t} for s, t in sorted(self._heartbeat_cuts)],
            "ping": self.ping_node_up,
            "foreign": self.foreign_host_active,
            "capture": self.capture is not None,
        }

    def _get_link_state(self, node: str) -> str:
        if node in self._unplugged:
            return "down"
        return "silent" if node in self._blackholed else "up"

    async def close(self) -> None:
        """Stop the client's probes. Everything else ends with the sandbox."""
        await self.client.close()
