"""Check invariant O: a service starts after its predecessors, and with a record (docs/design/resources.md#starts).

The check uses what really runs on the machine, not what the engine believes. A predecessor may have died unnoticed, so
its absence counts only if the cluster has stopped it or, in random runs, has begun a monitor since its death.

A group that is reported as stopped may start on a peer. It must therefore have no resource that may be running.

No service stops under an ordered dependent that the cluster has started, and no such dependent starts after that stop
(docs/design/placement.md#dependents). Only a primary without storage may proceed if the dependent cannot be stopped.
"""

from __future__ import annotations

from collections.abc import Callable, Iterator
from typing import TYPE_CHECKING

from hbcore.engine.engine import Engine
from hbcore.engine.groups.lifecycle import GroupLifecycle, GroupPhase
from hbcore.model.config import GroupDef
from hbcore.model.effects import Effect, RecordStage, RunOperation, WriteRecord
from hbcore.model.heartbeat import GroupRunState

if TYPE_CHECKING:
    from tests.support.sim.cluster.machine import SimMachine
    from tests.support.sim.invariants.history import WorldHistory


class StartOrderChecker:
    """The check of every start. It reports violations by calling `record_violation(invariant, group, text)`."""

    def __init__(self, record_violation: Callable[[str, str, str], None]) -> None:
        self._record_violation = record_violation
        self._stopped: set[tuple[str, str, str]] = set()  # (node, group, resource) whose last operation was a stop

    def on_step(self, machine: SimMachine, engine: Engine, effects: list[Effect]) -> None:
        for group in engine.state.groups.values():
            if _appears_stopped(group.lifecycle) and any(entry.may_run for entry in group.lifecycle.resources):
                self._record_violation("O", group.name, f"{machine.name} reports a stop, but a resource may be running")
        records = machine.kernel.records
        for effect in effects:
            if type(effect) is WriteRecord:
                records = records | {effect.record.definition.name: effect.record}
            if type(effect) is not RunOperation:
                continue
            name = effect.resource.name
            if effect.operation == "stop" and effect.resource.is_service:
                self._check_dependents(machine, engine, effect)
            if effect.operation == "stop":
                self._stopped.add((machine.name, effect.group, name))
            elif effect.operation == "start" or _is_running(machine, effect.group, name):
                self._stopped.discard((machine.name, effect.group, name))
            if effect.operation != "start":
                continue
            record = records.get(effect.group)
            if record is None or all(entry.name != name for entry in record.resources):
                self._record_violation("O", effect.group, f"{machine.name} started {name} without a record")
            if effect.resource.is_service and not _is_running(machine, effect.group, name):
                self._check_order(machine, engine.state.groups[effect.group].definition, name)
                self._check_primaries(machine, engine, effect)

    def _check_dependents(self, machine: SimMachine, engine: Engine, stop: RunOperation) -> None:
        has_storage = engine.state.groups[stop.group].definition.has_storage
        for name, record in machine.kernel.records.items():
            if all(primary.name != stop.group for primary in _iter_primaries(engine, name)):
                continue
            if not has_storage and _cannot_stop(machine, engine, name):
                continue
            for entry in record.resources:
                is_managed = entry.stage not in (RecordStage.SUSPECTED, RecordStage.FOUND)
                if is_managed and _needs_stop(machine, record.definition, entry.name):
                    text = f"{machine.name} stopped {stop.resource.name} while {entry.name} of {name} was running"
                    self._record_violation("O", stop.group, text)

    def _check_primaries(self, machine: SimMachine, engine: Engine, start: RunOperation) -> None:
        for primary in _iter_primaries(engine, start.group):
            for resource in primary.resources:
                if resource.is_service and (machine.name, primary.name, resource.name) in self._stopped:
                    text = f"{machine.name} started {start.resource.name} before {resource.name} of {primary.name}"
                    self._record_violation("O", start.group, text)

    def _check_order(self, machine: SimMachine, group: GroupDef, name: str) -> None:
        services = [resource.name for resource in group.resources if resource.is_service]
        position = services.index(name)
        for earlier in services[:position]:
            if (machine.name, group.name, earlier) in self._stopped and not _is_running(machine, group.name, earlier):
                self._record_violation("O", group.name, f"{machine.name} started {name} before {earlier}")
        # A service that an edit moves here still belongs to its previous group, until that has stopped it.
        holders = {
            entry.name: holder for holder, record in machine.kernel.records.items() for entry in record.resources
        }
        for later in services[position + 1 :]:
            is_arriving = later in machine.world.shared_services and holders.get(later, group.name) != group.name
            if _needs_stop(machine, group, later) and not is_arriving:
                self._record_violation("O", group.name, f"{machine.name} started {name} while {later} was running")


def find_running_successor(machine: SimMachine, stop: RunOperation) -> str:
    """Return a service that the cluster has started on the storage that it is stopping, and that still runs, or ""."""
    record = machine.kernel.records.get(stop.group)
    if record is None or not stop.resource.is_storage or stop.resource not in record.definition.resources:
        return ""
    resources = record.definition.resources
    later = {one.name for one in resources[resources.index(stop.resource) + 1 :] if one.is_service}
    running = (entry.name for entry in record.resources if _is_running(machine, stop.group, entry.name))
    return next((name for name in running if name in later), "")


def find_lost_predecessor(history: WorldHistory, machine: SimMachine, start: RunOperation) -> str:
    """Return a dead service that precedes the one being started, and whose monitor could have shown that, or ""."""
    record = machine.kernel.records.get(start.group)
    if record is None or not start.resource.is_service or start.resource not in record.definition.resources:
        return ""
    resources = record.definition.resources
    earlier = (one.name for one in resources[: resources.index(start.resource)] if one.is_service)
    # "Stopped" is no failure during the settle time, even if a new daemon's probe asks before the group has started.
    settling = {entry.name for entry in record.resources if entry.is_settling}
    dead = (name for name in earlier if name not in settling and not _is_running(machine, start.group, name))
    return next((name for name in dead if (start.group, name) in history.nodes[machine].found_dead), "")


def _cannot_stop(machine: SimMachine, engine: Engine, name: str) -> bool:
    """True if the group's stop has failed, or a maintenance forbids that stop during a shutdown."""
    group = engine.state.groups[name]
    strict = machine.world.checker.strict
    if strict is not None and strict.history.nodes[machine].has_failed_stop(name):  # even if it is being repeated
        return True
    return group.lifecycle.has_failed_stop or group.phase is GroupPhase.BLOCKED or (group.frozen and machine.leaving)


def _iter_primaries(engine: Engine, name: str) -> Iterator[GroupDef]:
    groups = engine.state.groups
    while name in groups and (name := groups[name].definition.ordered_primary):
        yield groups[name].definition


def _appears_stopped(lifecycle: GroupLifecycle) -> bool:
    if lifecycle.phase is GroupPhase.CLAIMING:
        return lifecycle.run_state is GroupRunState.STOPPED
    return lifecycle.phase is GroupPhase.IDLE


def _needs_stop(machine: SimMachine, group: GroupDef, service: str) -> bool:
    """True if the service runs. For a non-exclusive group, a status that says "stopped" overrules a failed stop."""
    is_hidden = not group.exclusive and (group.name, service) in machine.kernel.closed_services
    return not is_hidden and _is_running(machine, group.name, service)


def _is_running(machine: SimMachine, group: str, service: str) -> bool:
    return machine.world.shared_services.get(service, (group, service)) in machine.kernel.services
