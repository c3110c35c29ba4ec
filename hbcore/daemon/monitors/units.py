"""Detect units that systemd cannot start, and those of exclusive groups that it could start unasked."""

from __future__ import annotations

import asyncio
from collections.abc import AsyncIterator, Iterator, Sequence

from msgspec import Struct

from hbcore.agents.lookup import AgentPaths, map_units
from hbcore.host.services import has_systemd, query_activations
from hbcore.host.timer_alignment import sleep_until_tick
from hbcore.host.unit_dependencies import query_unsafe_dependencies
from hbcore.model.config import GroupDef

POLL_INTERVAL_S = 30.0  # each poll runs systemctl
RECHECK_INTERVAL_S = 5.0  # while there is a warning, so that it ends soon after the fix


class UnitWarning(Struct, frozen=True):
    """An alarm about a unit, with its message code and arguments."""

    code: str
    subject: str
    args: dict[str, str]


async def watch_units(groups: Sequence[GroupDef], paths: AgentPaths) -> AsyncIterator[list[UnitWarning]]:
    """Yield the current warnings periodically. Ends at once if there can be none."""
    while has_systemd() and any(resource.is_service for group in groups for resource in group.resources):
        warnings = await asyncio.to_thread(lambda: list(_find_warnings(groups, paths)))
        yield warnings
        await sleep_until_tick(RECHECK_INTERVAL_S if warnings else POLL_INTERVAL_S)


def _find_warnings(groups: Sequence[GroupDef], paths: AgentPaths) -> Iterator[UnitWarning]:
    units = map_units(groups, paths)
    try:
        activations = query_activations(units.values())
        dependencies = query_unsafe_dependencies(groups, units)
    except OSError as error:
        yield UnitWarning("alarm-units-unchecked", "systemd", {"reason": error.strerror or "-"})
        return
    for dependency in dependencies:
        code = "alarm-unit-order" if dependency.mount else "alarm-unit-dependency"
        yield UnitWarning(code, dependency.starter, dependency.message_args)
    for group in groups:
        for resource in group.resources:
            activation = activations.get(units.get(resource, ""))
            if activation is None:
                continue
            unit = activation.unit
            args = {"group": group.display_name, "unit": unit.name}
            if unit.load_state != "loaded":
                yield UnitWarning("alarm-unit-unusable", unit.name, {**args, "state": unit.load_state})
            if not group.exclusive or resource.policy.per_node:
                continue
            for starter in (unit, *activation.dependents):
                if starter.is_enabled:
                    yield UnitWarning("alarm-unit-enabled", starter.name, {**args, "starter": starter.name})
            for trigger in activation.triggers:
                yield UnitWarning("alarm-unit-triggered", trigger.name, {**args, "starter": trigger.name})
