"""Detect units that systemd cannot start, could start unasked or stop out of order, or would report wrongly."""

from __future__ import annotations

import errno
import time
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import TypeVar

from msgspec import Struct

from hbcore.host.services import (
    SystemdUnit,
    find_cycle_cause,
    hides_failure,
    list_unbound_helpers,
    list_unordered_jobs,
    map_hbcored_successors,
    query_units,
)
from hbcore.host.unit_gates import UnitGate, is_gate_loaded
from hbcore.model.config import GroupDef, Resource

RETRY_DELAY_S = 1.0

T = TypeVar("T")


class UnitWarning(Struct, frozen=True):
    """An alarm about a unit, with its message code and arguments."""

    code: str
    subject: str
    args: dict[str, str]


class UnitReport(Struct, frozen=True):
    """The result of `check_units`.

    Attributes:
        warnings: The alarms.
        unmonitored_groups: The IDs of the groups with a unit whose failure would go unnoticed.
    """

    warnings: list[UnitWarning]
    unmonitored_groups: frozenset[str] = frozenset()


def check_units(groups: Sequence[GroupDef], names: Mapping[Resource, str], gates: Mapping[str, UnitGate]) -> UnitReport:
    """Ask systemd about the units in `names`, a result of `map_units`. This blocks while systemd reloads."""
    try:
        units = _query_with_retry(lambda: query_units(names.values()))
        related_names = [name for unit in units.values() for name in (*unit.pulls_in, *unit.dependents)]
        related = _query_with_retry(lambda: query_units(related_names))
        successors = _query_with_retry(map_hbcored_successors) if units else {}
    except OSError as error:
        return UnitReport([UnitWarning("alarm-units-unchecked", "systemd", {"reason": error.strerror or "-"})])
    warnings = {}
    unmonitored_groups = set()
    for group in groups:
        managed = {unit.name for unit in units.values()} | {member.kind for member in group.disabled}
        for resource in group.resources:
            name = names.get(resource, "")
            if unit := units.get(name):
                if hides_failure(unit, resource):
                    unmonitored_groups.add(group.name)
                is_exclusive = group.exclusive and not resource.policy.per_node
                found = list(_check_unit(unit, gates.get(name), group.display_name, is_exclusive))
                if resource.agent == "systemd" and (cause := find_cycle_cause(unit, successors)):
                    found.append(UnitWarning("alarm-unit-order", unit.name, {"unit": unit.name, "other": cause}))
                if is_exclusive:
                    helpers = list_unbound_helpers(unit, related, managed)
                    for helper in (*helpers, *list_unordered_jobs(unit, related, managed)):
                        found.append(UnitWarning("alarm-unit-helper", helper, {"unit": unit.name, "helper": helper}))
                for warning in found:
                    warnings[warning.code, warning.subject] = warning
    return UnitReport(list(warnings.values()), frozenset(unmonitored_groups))


def _query_with_retry(query: Callable[[], T]) -> T:
    """Ask again after an error, because systemd drops its connections when an upgrade re-executes it."""
    try:
        return query()
    except OSError as error:
        if error.errno == errno.ETIMEDOUT:
            raise
    time.sleep(RETRY_DELAY_S)
    return query()


def _check_unit(unit: SystemdUnit, gate: UnitGate | None, group: str, is_exclusive: bool) -> Iterator[UnitWarning]:
    args = {"group": group, "unit": unit.name}
    if unit.load_state != "loaded":
        yield UnitWarning("alarm-unit-unusable", unit.name, {**args, "state": unit.load_state})
    elif gate is not None and not is_gate_loaded(unit):
        yield UnitWarning("alarm-unit-ungated", unit.name, args)
    needs_permit = gate is not None and gate.needs_permit
    if is_exclusive and unit.is_enabled and not needs_permit:
        yield UnitWarning("alarm-unit-enabled", unit.name, args)
