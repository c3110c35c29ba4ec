"""Take a cluster manager through a case, and record what it starts, stops and fences."""

from __future__ import annotations

from abc import ABC, abstractmethod
from collections import Counter
from itertools import groupby
from typing import assert_never

from msgspec import Struct
from msgspec.structs import replace

from tests.tools.differential.cases import NOTIFIER, Case, Event, EventKind, Fault, Operation, Result, State


class Action(Struct, frozen=True):
    operation: Operation
    node: str
    resource: str = ""
    result: Result = Result.SUCCESS
    parameter: int = 0  # the value that the agent was given

    def __str__(self) -> str:
        resource = f"{self.resource}:{self.parameter}" if self.parameter else self.resource
        target = f"{resource}@{self.node}" if self.resource else self.node
        return f"{self.operation} {target}" + (f"={self.result.name}" if self.result else "")


Trace = list[list[Action]]  # the actions after the boot, and after each event


class Machines:
    """The true state of the nodes, and their resource agents.

    Attributes:
        actions: What has been done since the last event. Repetitions of a failed stop are listed once.
    """

    def __init__(self, case: Case) -> None:
        self.powered = list(case.nodes)
        self.status = {(node, resource): Result.NOT_RUNNING for node in case.nodes for resource in case.resources}
        self.faults = {(fault.node, fault.resource, fault.operation): fault for fault in case.faults}
        self.actions: list[Action] = []
        self._last_action: dict[tuple[str, str], Action] = {}

    def run_agent(self, operation: Operation, node: str, resource: str) -> Result:
        fault = self.faults.get((node, resource, operation))
        if fault is not None and fault.times:
            self.faults[node, resource, operation] = replace(fault, times=fault.times - 1)
            if fault.status is not None:
                self.status[node, resource] = fault.status
            return fault.result
        if operation is Operation.MONITOR:
            return self.status[node, resource]
        self.status[node, resource] = Result.SUCCESS if operation is Operation.START else Result.NOT_RUNNING
        return Result.SUCCESS

    def record(self, action: Action) -> None:
        is_repeated = self._last_action.get((action.node, action.resource)) == action
        self._last_action[action.node, action.resource] = action
        if not (is_repeated and action.operation is Operation.STOP and action.result):
            self.actions.append(action)

    def power_off(self, node: str) -> None:
        self.powered = [other for other in self.powered if other != node]
        self.status |= {key: Result.NOT_RUNNING for key in self.status if key[0] == node}


class Subject(ABC):
    """A cluster manager under test.

    Attributes:
        resources: The resources that the group has now.
        parameters: The configured value of each resource's only parameter. 0 means that it is not set.
        long_timeouts: The resources whose start and stop timeouts have been doubled.
    """

    def __init__(self, case: Case) -> None:
        self.case = case
        self.machines = Machines(case)
        self.resources = case.resources_at_boot
        self.parameters = Counter[str]()
        self.long_timeouts: set[str] = set()
        self._standbys: set[str] = set()
        self._has_lost_node = False

    def run(self) -> Trace:
        """Run the case until its events are used up, or the group no longer runs on exactly one node."""
        self._set_states(self.case.initial, self.case.nodes)
        self.boot()
        trace = [self._collect_actions()]
        for event in self.case.events:
            owner = self.find_owner()
            if owner is None:
                break
            index = self.case.nodes.index(owner)
            self.apply(event, self.case.nodes[index:] + self.case.nodes[:index])
            trace.append(self._collect_actions())
        return trace

    def find_owner(self) -> str | None:
        """Return the only node on which the whole group really runs, or None."""
        needed = [resource for resource in self.resources if resource != NOTIFIER]
        status = self.machines.status
        owners = [node for node in self.case.nodes if all(status[node, resource].is_running for resource in needed)]
        return owners[0] if len(owners) == 1 else None

    def _collect_actions(self) -> list[Action]:
        """Wait until nothing happens, and return the actions in a canonical order.

        Between two starts, the nodes stop resources in parallel, so only the order on each node has a meaning.
        """
        self.settle()
        ordered: list[Action] = []
        for is_start, actions in groupby(self.machines.actions, lambda action: action.operation is Operation.START):
            batch = list(actions)
            ordered += batch if is_start else sorted(batch, key=lambda action: action.node)
        self.machines.actions.clear()
        return ordered

    def apply(self, event: Event, nodes: tuple[str, ...]) -> None:
        """Apply an event. `nodes` begins with the owner."""
        node = nodes[event.node]
        match event.kind:
            case EventKind.CHANGE:
                self._set_states(event.states, nodes)
            case EventKind.GLITCH:
                (state,) = event.states
                key = (nodes[state.node], state.resource, Operation.MONITOR)
                self.machines.faults[key] = Fault(*key, state.status)
            case EventKind.MAINTENANCE | EventKind.POWER_OFF if len(self.machines.powered) < len(nodes):
                pass  # quorum is not the subject, and hbcored may refuse maintenance while a node is lost
            case EventKind.MAINTENANCE:
                self.begin_maintenance()
                self._set_states(event.states, nodes)
                self.end_maintenance()
            case EventKind.SET_PARAMETER if self._has_lost_node and self.case.exclusive:
                pass  # hbcored refuses it unless that node has been fenced
            case EventKind.ADD | EventKind.REMOVE | EventKind.REORDER | EventKind.SET_PARAMETER | EventKind.SET_TIMEOUT:
                self._edit(event)
                self._set_states(event.states, nodes)
                self.reconfigure()
            case EventKind.STANDBY:
                available = set(self.machines.powered) - self._standbys
                if available > {node}:  # hbcored would keep the group on its last node
                    self._standbys.add(node)
                    self.set_standby(node)
            case EventKind.POWER_OFF:
                self._has_lost_node = True
                self.machines.power_off(node)
                self.power_off(node)
            case EventKind.STOP:
                self.stop_group()
            case _:
                assert_never(event.kind)

    def _edit(self, event: Event) -> None:
        resources = list(self.resources)
        match event.kind:
            case EventKind.ADD:
                resources += [state.resource for state in event.states]
                resources.sort(key=self.case.resources.index)
            case EventKind.REMOVE:
                resources.remove(event.resource)
            case EventKind.REORDER:
                index = resources.index(event.resource)
                resources.insert(index + 1, resources.pop(index))
            case EventKind.SET_PARAMETER:
                self.parameters[event.resource] += 1
            case EventKind.SET_TIMEOUT:
                self.long_timeouts.add(event.resource)
        self.resources = tuple(resources)

    def _set_states(self, states: tuple[State, ...], nodes: tuple[str, ...]) -> None:
        for state in states:
            if nodes[state.node] in self.machines.powered and state.resource in self.resources:
                self.set_status(nodes[state.node], state.resource, state.status)

    def set_status(self, node: str, resource: str, status: Result) -> None:
        self.machines.status[node, resource] = status

    @abstractmethod
    def boot(self) -> None: ...

    @abstractmethod
    def settle(self) -> None:
        """Let the cluster act until it is stable."""

    @abstractmethod
    def set_standby(self, node: str) -> None: ...

    # Only the simulations support the remaining events.

    def begin_maintenance(self) -> None:
        raise NotImplementedError

    def end_maintenance(self) -> None:
        raise NotImplementedError

    def reconfigure(self) -> None:
        """Load a configuration with the current `resources`, `parameters` and `long_timeouts`."""
        raise NotImplementedError

    def power_off(self, node: str) -> None:
        raise NotImplementedError

    def stop_group(self) -> None:
        raise NotImplementedError


def format_trace(trace: Trace) -> str:
    return " | ".join(", ".join(map(str, actions)) or "nothing" for actions in trace)
