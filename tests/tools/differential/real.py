"""Run a case on real daemons in the lab, to confirm that the two simulations are faithful.

The OCF agents on the nodes ask this process for their results, so they behave exactly like the simulated ones. Only
services are supported, not addresses or notifiers.
"""

from __future__ import annotations

import json
import shutil
import sys
import threading
import time
from collections.abc import Iterator, Sequence
from contextlib import ExitStack, contextmanager, suppress
from socketserver import StreamRequestHandler, UnixStreamServer
from xml.etree.ElementTree import SubElement, fromstring, tostring

from tests.support.cluster import pacemaker
from tests.support.cluster.database import AUTHKEYS, HA_CF, INSTALL_AGENT
from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import HBCORED, until, write_file
from tests.tools.differential.cases import SERVICES, Case, Operation, Result
from tests.tools.differential.scheduler import Cib
from tests.tools.differential.subject import Action, Subject, Trace

TIMEOUT_S = 8  # of every operation
PATIENCE_S = 120  # for the expected actions
QUIET_S = 5  # for any further ones
MAINTENANCE_MODE = {"id": "maintenance", "name": "maintenance-mode", "value": "true"}
AGENT = f"""#!{sys.executable} -IS
import _socket, os, sys, time
name, operation = os.path.basename(sys.argv[0]), sys.argv[1]
if operation not in ("start", "stop", "monitor"):
    print('<resource-agent name="test"><version>1.1</version><parameters/><actions/></resource-agent>')
    sys.exit(0)
test = _socket.socket(_socket.AF_UNIX)
test.connect("/var/log/agents/socket")
test.sendall(" ".join((operation, os.uname().nodename, name, "\\n")).encode())
result = int(test.recv(10))
time.sleep(3600 if result < 0 else 0)
sys.exit(result)
"""
MOUNT_AGENTS = "mount -t overlay overlay -o lowerdir=/var/log/agents:/usr/lib/ocf/resource.d /usr/lib/ocf/resource.d"


class RealSubject(Subject):
    """A cluster manager in a lab from `run_lab`. The nodes are rebooted for each case.

    `expected` only says how many actions to wait for.
    """

    BOOT_COMMAND: Sequence[str]

    def __init__(self, case: Case, lab: Cluster, expected: Trace) -> None:
        super().__init__(case)
        self.lab = lab
        self._counts = iter(map(len, expected))
        self._lock = threading.RLock()

    @classmethod
    @contextmanager
    def run_lab(cls, nodes: Sequence[str]) -> Iterator[Cluster]:
        with Cluster(("sh", "-c", f'{MOUNT_AGENTS} && exec "$@"', "boot", *cls.BOOT_COMMAND), nodes=nodes) as lab:
            for node in nodes:
                provider = lab.directory(node, "log") / "agents/test"
                provider.mkdir(parents=True)
                for service in SERVICES:
                    write_file(provider / service, AGENT, 0o755)
            yield lab

    def run(self) -> Trace:
        with ExitStack() as stack:
            for node in self.case.nodes:
                stack.enter_context(self._serve_agents(node))
            stack.callback(self._reset_nodes)
            return super().run()

    def _reset_nodes(self) -> None:
        for node in self._find_powered_nodes():
            self.lab.power_off(node)
        for node in self.case.nodes:
            for path in self.lab.directory(node, "state").iterdir():
                if path.is_dir():
                    shutil.rmtree(path)
                else:
                    path.unlink()

    @contextmanager
    def _serve_agents(self, node: str) -> Iterator[None]:
        run_agent = self._run_agent

        class Handler(StreamRequestHandler):
            def handle(self) -> None:
                with suppress(OSError, ValueError):  # the agent may be killed at any time
                    operation, node, resource = self.rfile.readline().decode().split()
                    self.wfile.write(b"%d" % run_agent(Operation(operation), node, resource))

        path = self.lab.directory(node, "log") / "agents/socket"
        with UnixStreamServer(str(path), Handler) as server:
            threading.Thread(target=server.serve_forever, daemon=True).start()
            try:
                yield
            finally:
                server.shutdown()
                path.unlink()

    def _run_agent(self, operation: Operation, node: str, resource: str) -> Result:
        with self._lock:
            result = self.machines.run_agent(operation, node, resource)
            if operation is not Operation.MONITOR:
                self._record_fencing()
                self.machines.record(Action(operation, node, resource, result))
            return result

    def _find_powered_nodes(self) -> set[str]:
        return {node for node, state in self.lab.call_lab("state")["nodes"].items() if state["power"] != "off"}

    def _record_fencing(self) -> None:
        with self._lock:
            for node in set(self.machines.powered) - self._find_powered_nodes():
                self.machines.power_off(node)
                self.machines.record(Action(Operation.FENCE, node))

    def settle(self) -> None:
        count = next(self._counts, 0)
        deadline = time.monotonic() + PATIENCE_S
        while len(self.machines.actions) < count and time.monotonic() < deadline:
            time.sleep(0.5)
            self._record_fencing()
        time.sleep(QUIET_S)
        self._record_fencing()


class RealPacemaker(RealSubject):
    BOOT_COMMAND = pacemaker.BOOT_COMMAND

    def boot(self) -> None:
        case = self.case
        self.lab.start()
        until(lambda: pacemaker.online_nodes(self.lab) == set(case.nodes), PATIENCE_S, 1)
        configuration = Cib(case, self.resources, case.fencing, frozenset(case.nodes)).build_configuration()
        defaults = SubElement(SubElement(configuration, "op_defaults"), "meta_attributes", id="defaults")
        SubElement(defaults, "nvpair", id="timeout", name="timeout", value=f"{TIMEOUT_S}s")
        # Maintenance mode delays all starts until the probes have finished, as in the simulation.
        SubElement(next(configuration.iter("cluster_property_set")), "nvpair", MAINTENANCE_MODE)
        self._run("cibadmin", "--replace", "--scope", "configuration", "--xml-text", tostring(configuration, "unicode"))
        until(lambda: self._count_probes() >= len(case.nodes) * len(self.resources), PATIENCE_S, 1)
        self._run("crm_attribute", "--name", MAINTENANCE_MODE["name"], "--delete")

    def _count_probes(self) -> int:
        """Return the number of pairs of a node and a service whose probe has ended."""
        status = fromstring(self._run("cibadmin", "--query", "--scope", "status"))  # noqa: S314
        histories = status.iterfind(".//lrm_resource[@class='ocf']")
        return sum(history.find("lrm_rsc_op[@op-status!='-1']") is not None for history in histories)  # -1 is pending

    def set_standby(self, node: str) -> None:
        self._run("crm_standby", "--node", node, "--update", "on")

    def _run(self, *argv: str) -> str:
        result = self.lab.run(self.machines.powered[0], *argv)
        assert result.code == 0, result
        return result.out


class RealHbcored(RealSubject):
    BOOT_COMMAND = ("sh", "-c", f'{INSTALL_AGENT} && exec "$@"', "boot", *HBCORED)

    def boot(self) -> None:
        case = self.case
        names = [f"test:{resource}" for resource in self.resources]
        policy = {"monitor_interval": 1, "settle": 1, "restarts": case.restarts, "on_fail": case.on_fail}
        policy |= dict.fromkeys(("start_timeout", "stop_timeout", "monitor_timeout"), TIMEOUT_S)
        group = {"exclusive": case.exclusive, "failback": "manual", "resources": dict.fromkeys(self.resources, policy)}
        settings = {
            "schema": 1,
            "profile": "vm",
            "groups": {names[0]: group},
            "fencing": {node: {"agent": "fence_lab", "action": "off"} for node in case.nodes if case.fencing},
        }
        for node in case.nodes:
            config = self.lab.directory(node, "config")
            write_file(config / "ha.cf", HA_CF.format(interface="eth0", nodes=" ".join(case.nodes)))
            write_file(config / "haresources", f"node1 {' '.join(f'ocf:{name}' for name in names)}\n")
            write_file(config / "hbcore.yaml", json.dumps(settings))
            write_file(config / "authkeys", AUTHKEYS)
        self.lab.start()
        until(lambda: self.lab.status("node1"))  # a rejected configuration must not look like a different decision

    def set_standby(self, node: str) -> None:
        other = next(name for name in self.case.nodes if name != node)
        self.lab.hbctl(other, "standby", node, "--yes", "--timeout", "5")  # fails if the stop does
