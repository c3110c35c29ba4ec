"""Run a case on Pacemaker's scheduler, with its default behavior.

crm_simulate makes every decision. This module has the role of Pacemaker's controller: it runs a transition until an
action fails, records the results in the CIB's status section, and asks again. (crm_simulate's own fault injection has
no timeouts.) The format of that section is described in "Pacemaker Explained", chapter "Status".
"""

from __future__ import annotations

import functools
import hashlib
import re
import subprocess
from collections import Counter
from collections.abc import Mapping
from xml.etree.ElementTree import Element, SubElement, tostring

from msgspec import Struct, field
from msgspec.structs import replace

from hbcore.model.config import OnFail
from tests.tools.differential.cases import SAYS_STOPPED, Case, Operation, Result
from tests.tools.differential.subject import Action, Subject

INFINITY = 1_000_000
STICKINESS = 100
INTERVAL_MS = 1000
DEFAULT_TIMEOUT_MS = 20_000
MAX_TRANSITIONS = 40
FEATURE_SET = "3.16.1"
AGENT = {"class": "ocf", "provider": "test"}
# (op-status, rc-code) where the agent gave no exit code: PCMK_EXEC_TIMEOUT and PCMK_EXEC_NOT_INSTALLED.
_EXECUTION_ERRORS = {Result.TIMEOUT: (2, 1), Result.HUNG_SHARE: (2, 1), Result.MISSING_SCRIPT: (7, 5)}
_ACTION = re.compile(r"\* Resource action: (?!power)(\w+) +(start|stop) on (\w+)|\* Fencing (\w+)")


class Call(Struct, frozen=True):
    """A finished operation. A monitor without an interval is a probe."""

    operation: Operation
    result: Result
    interval_ms: int = 0

    @property
    def is_probe(self) -> bool:
        return self.operation is Operation.MONITOR and not self.interval_ms

    @property
    def expected(self) -> Result:
        return Result.NOT_RUNNING if self.is_probe else Result.SUCCESS

    @property
    def is_failure(self) -> bool:
        return self.result is not self.expected and not (self.is_probe and self.result.is_running)


STARTED = Call(Operation.START, Result.SUCCESS)
STOPPED = Call(Operation.STOP, Result.SUCCESS)


class History(Struct, frozen=True):
    """What Pacemaker keeps about one resource on one node: the last failure, the last call and the fail count."""

    calls: tuple[Call, ...] = ()
    monitor_failures: int = 0
    banned: bool = False  # a start or stop has failed

    @property
    def fail_count(self) -> int:
        return INFINITY if self.banned else self.monitor_failures

    @property
    def is_stopped(self) -> bool:
        return self.calls[-1] in (STOPPED, Call(Operation.MONITOR, Result.NOT_RUNNING))

    @property
    def is_started(self) -> bool:
        last = self.calls[-1]
        return last.result.is_running if last.operation is Operation.MONITOR else last == STARTED

    @property
    def has_failed_stop(self) -> bool:
        return self.calls[-1].operation is Operation.STOP and self.calls[-1].result is not Result.SUCCESS

    def add(self, call: Call) -> History:
        if call.result is call.expected:
            failures = [earlier for earlier in self.calls if earlier.result is not earlier.expected]
            return replace(self, calls=(*failures[-1:], call))
        if call.operation is not Operation.MONITOR:
            return replace(self, calls=(call,), banned=True)
        if call.is_probe:
            return replace(self, calls=(call,))
        last = [earlier for earlier in self.calls if not earlier.interval_ms][-1]
        return replace(self, calls=(last, call), monitor_failures=self.monitor_failures + 1)


class Cib(Struct):
    """The input of the scheduler.

    Attributes:
        lost: The nodes that have disappeared and are not fenced.
        avoided: The nodes that are used only if no other is left.
        disabled: The member of the group whose target role is "Stopped", if any.
        restarting_on: The node on which the group keeps its stickiness although it has stopped, if any.
        history: By (node, resource). A removed resource remains here until it has stopped.
        used_parameters: By (node, resource), the value at the last start or probe. The controller stops with that one.
    """

    case: Case
    resources: tuple[str, ...]
    fencing: bool
    online: frozenset[str]
    lost: frozenset[str] = frozenset()
    standby: frozenset[str] = frozenset()
    avoided: frozenset[str] = frozenset()
    stopped: bool = False
    disabled: str = ""
    restarting_on: str = ""
    parameters: Counter[str] = field(default_factory=Counter)
    long_timeouts: frozenset[str] = frozenset()
    history: dict[tuple[str, str], History] = field(default_factory=dict)
    used_parameters: Counter[tuple[str, str]] = field(default_factory=Counter)

    @property
    def migration_threshold(self) -> int:
        return {OnFail.RESTART: self.case.restarts + 1, OnFail.MOVE: 1, OnFail.IGNORE: INFINITY}[self.case.on_fail]

    def schedule(self) -> list[Action]:
        """Return the starts, stops and fencing of the next transition, in a valid order."""
        quorate = self.case.node_count == 2 or len(self.online) > 1  # as with Corosync's two_node
        root = Element("cib", {"validate-with": "none", "have-quorum": str(int(quorate))})
        root.attrib |= {"crm_feature_set": FEATURE_SET, "admin_epoch": "0", "epoch": "1", "num_updates": "0"}
        root.extend([self.build_configuration(), self._build_status()])
        return [
            Action(Operation.FENCE, fenced) if fenced else Action(Operation(operation), node, resource)
            for resource, operation, node, fenced in _ACTION.findall(_simulate(tostring(root, "unicode")))
        ]

    def build_configuration(self) -> Element:
        case = self.case
        root = Element("configuration")
        options = {"stonith-enabled": self.fencing, "stonith-action": "off"}
        _add_pairs(SubElement(root, "crm_config"), "cluster_property_set", "options", options)
        nodes, resources, constraints = (SubElement(root, tag) for tag in ("nodes", "resources", "constraints"))
        for number, node in enumerate(case.nodes, 1):
            element = SubElement(nodes, "node", id=str(number), uname=node)
            _add_pairs(element, "instance_attributes", node, {"standby": node in self.standby})
            score = (10 if node in self.avoided else 20) - number
            if node == self.restarting_on:
                score += STICKINESS
            SubElement(constraints, "rsc_location", id=f"on-{node}", rsc="group", node=node, score=str(score))
        SubElement(resources, "primitive", {"id": "power", "class": "stonith", "type": "fence_lab"})
        group = SubElement(resources, "group", id="group")
        meta = {
            "target-role": "Stopped" if self.stopped else "Started",
            "resource-stickiness": STICKINESS,
            "migration-threshold": self.migration_threshold,
        }
        _add_pairs(group, "meta_attributes", "meta", meta)
        group.extend([self._build_primitive(resource) for resource in self.resources if resource not in case.dependent])
        if case.dependent:
            dependent = SubElement(resources, "group", id="dependent")
            _add_pairs(dependent, "meta_attributes", "dependent-meta", meta | {"target-role": "Started"})
            dependent.extend([self._build_primitive(name) for name in self.resources if name in case.dependent])
            colocation = {"id": "with", "rsc": "dependent", "with-rsc": "group", "score": "INFINITY"}
            SubElement(constraints, "rsc_colocation", colocation)
            SubElement(constraints, "rsc_order", id="after", first="group", then="dependent")
        return root

    def _build_primitive(self, resource: str) -> Element:
        root = Element("primitive", AGENT, id=resource, type=resource)
        if self.parameters[resource]:
            _add_pairs(root, "instance_attributes", f"{resource}-parameters", {"value": self.parameters[resource]})
        if resource == self.disabled:
            _add_pairs(root, "meta_attributes", f"{resource}-meta", {"target-role": "Stopped"})
        operations = SubElement(root, "operations")
        SubElement(operations, "op", id=f"{resource}-probe", name="monitor", interval="0")
        monitor = SubElement(operations, "op", id=f"{resource}-poll", name="monitor", interval=f"{INTERVAL_MS}ms")
        if self.case.on_fail is OnFail.IGNORE:
            monitor.set("on-fail", "ignore")
        if resource in self.long_timeouts:
            timeout = f"{2 * DEFAULT_TIMEOUT_MS}ms"
            for name in ("start", "stop"):
                SubElement(operations, "op", id=f"{resource}-{name}", name=name, interval="0", timeout=timeout)
        return root

    def _build_status(self) -> Element:
        root = Element("status")
        for number, node in enumerate(self.case.nodes, 1):
            state = SubElement(root, "node_state", id=str(number), uname=node)
            if node in self.online:
                state.attrib |= {"in_ccm": "true", "crmd": "online", "join": "member", "expected": "member"}
            else:
                expected = "member" if node in self.lost else "down"
                state.attrib |= {"in_ccm": "false", "crmd": "offline", "join": "down", "expected": expected}
            histories = {name: history for (host, name), history in self.history.items() if host == node}
            # With the fail count of a removed resource, the transition that fences its node would be invalid.
            counted = [name for name in histories if name in self.resources]
            counts = {f"fail-count-{name}#monitor_{INTERVAL_MS}": histories[name].fail_count for name in counted}
            _add_pairs(SubElement(state, "transient_attributes"), "instance_attributes", f"status-{node}", counts)
            resources = SubElement(SubElement(state, "lrm"), "lrm_resources")
            for name, history in histories.items():
                element = SubElement(resources, "lrm_resource", AGENT, id=name, type=name)
                for call_id, call in enumerate(history.calls, 1):
                    element.append(_build_call(name, call, call_id, self.used_parameters[node, name]))
        return root


def _add_pairs(parent: Element, tag: str, set_id: str, values: Mapping[str, object]) -> None:
    element = SubElement(parent, tag, id=set_id)
    for index, (name, value) in enumerate(values.items()):
        SubElement(element, "nvpair", id=f"{set_id}-{index}", name=name, value=str(value))


def _build_call(resource: str, call: Call, call_id: int, parameter: int) -> Element:
    status, code = _EXECUTION_ERRORS.get(call.result, (0, call.result.value))
    key = f"{call_id}:1:{call.expected.value}:{'x' * 36}"
    attributes = {
        "id": f"{resource}_last_failure_0" if call.is_failure else f"{resource}_call_{call_id}",
        "operation": call.operation,
        "operation_key": f"{resource}_{call.operation}_{call.interval_ms}",
        "interval": call.interval_ms,
        "call-id": call_id,
        "transition-key": key,
        "transition-magic": f"{status}:{code};{key}",
        "op-status": status,
        "rc-code": code,
        "op-digest": _compute_digest(call, parameter),
        "crm_feature_set": FEATURE_SET,
    }
    return Element("lrm_rsc_op", {name: str(value) for name, value in attributes.items()})


def _compute_digest(call: Call, parameter: int) -> str:
    """Return the digest by which the scheduler detects a change. That of a recurring operation covers its timeout."""
    timeout = f' CRM_meta_timeout="{DEFAULT_TIMEOUT_MS}"' if call.interval_ms else ""
    value = f' value="{parameter}"' if parameter else ""
    return hashlib.md5(f" <parameters{timeout}{value}/>\n".encode(), usedforsecurity=False).hexdigest()


@functools.lru_cache(maxsize=4096)
def _simulate(cib: str) -> str:
    command = ["crm_simulate", "--simulate", "--xml-pipe"]
    result = subprocess.run(command, input=cib, capture_output=True, text=True, check=False)
    # Pacemaker 2.1.5 plans to move a primary whose dependent is blocked. That transition cannot complete,
    # and the output lists the actions that a cluster would execute until then.
    if "An invalid transition was produced" not in result.stderr:
        result.check_returncode()
    return result.stdout


class SimulatedPacemaker(Subject):
    def __init__(self, case: Case) -> None:
        super().__init__(case)
        self.cib = Cib(case, self.resources, case.fencing, frozenset(case.nodes))

    def settle(self) -> None:
        self.run_monitors()
        for _ in range(MAX_TRANSITIONS):
            self._forget_stopped_orphans()
            actions = self.plan()
            if not actions:
                return
            if all(self.execute(action) for action in actions):
                self.run_monitors()
        raise AssertionError(f"Pacemaker does not become stable in {self.case}")

    def _forget_stopped_orphans(self) -> None:
        for (node, resource), history in list(self.cib.history.items()):
            if resource not in self.cib.resources and history.is_stopped:
                del self.cib.history[node, resource]

    def plan(self) -> list[Action]:
        return self.cib.schedule()

    def execute(self, action: Action) -> bool:
        """Execute an action, and return whether the transition continues."""
        if action.operation is Operation.FENCE:
            self.machines.power_off(action.node)
            self.machines.record(action)
            self.forget_node(action.node)
            return True
        result = self.run_action(action)
        self.record_call(action.node, action.resource, Call(action.operation, result))
        return result is Result.SUCCESS

    def run_action(self, action: Action) -> Result:
        """Start or stop a resource, and return the result for the scheduler."""
        key = (action.node, action.resource)
        if action.operation is Operation.START:
            self.cib.used_parameters[key] = self.cib.parameters[action.resource]
        result = self.machines.run_agent(action.operation, *key)
        self.machines.record(replace(action, result=result, parameter=self.cib.used_parameters[key]))
        return result

    def run_monitors(self) -> None:
        for (node, resource), history in self.cib.history.items():
            if node in self.cib.online and history.is_started:
                self.monitor(node, resource)

    def monitor(self, node: str, resource: str) -> None:
        result = self.machines.run_agent(Operation.MONITOR, node, resource)
        if not result.is_running:
            self.record_call(node, resource, Call(Operation.MONITOR, result, INTERVAL_MS))

    def probe(self, node: str, resource: str) -> None:
        self.cib.used_parameters[node, resource] = self.cib.parameters[resource]
        result = self.machines.run_agent(Operation.MONITOR, node, resource)
        self.record_call(node, resource, Call(Operation.MONITOR, result))

    def record_call(self, node: str, resource: str, call: Call) -> None:
        self.cib.history[node, resource] = self.cib.history.get((node, resource), History()).add(call)

    def forget_node(self, node: str) -> None:
        self.cib.online -= {node}
        self.cib.lost -= {node}
        self.cib.history = {key: history for key, history in self.cib.history.items() if key[0] != node}

    def boot(self) -> None:
        self.reconfigure()

    def reconfigure(self) -> None:
        for (node, resource), history in self.cib.history.items():
            if self.parameters[resource] != self.cib.parameters[resource]:  # the scheduler's clear_failcount action
                self.cib.history[node, resource] = History(history.calls[-1:])
        self.cib.resources = self.resources
        self.cib.parameters = self.parameters.copy()
        self.cib.long_timeouts = frozenset(self.long_timeouts)
        for node in self.machines.powered:
            for resource in self.resources:
                if (node, resource) not in self.cib.history:
                    self.probe(node, resource)

    def begin_maintenance(self) -> None:
        """Do nothing: the scheduler is not asked until the maintenance has ended."""

    def end_maintenance(self) -> None:
        """Probe everything again, as `crm_resource --refresh` does. An error that is ignored remains so."""
        kept = {key: history for key, history in self.cib.history.items() if key[0] in self.cib.lost}
        if self.case.on_fail is OnFail.IGNORE:
            active = [key for key, status in self.machines.status.items() if status not in SAYS_STOPPED]
            kept |= {key: self.cib.history[key] for key in active if not self.cib.history[key].is_stopped}
        self.cib.history = kept
        self.reconfigure()

    def set_standby(self, node: str) -> None:
        self.cib.standby |= {node}

    def power_off(self, node: str) -> None:
        self.cib.online -= {node}
        self.cib.lost |= {node}

    def stop_group(self) -> None:
        self.cib.stopped = True
