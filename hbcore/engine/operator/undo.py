"""Describe the engine's overrides and placement as undo settings, and write recorded ones back.

`planner` plans the command. Undo only writes overrides: a group goes back to its earlier node under a temporary pin
(`pins.begin_return`), by the same rules as for any other move.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from hbcore.engine.operator import pins
from hbcore.engine.state import EngineState
from hbcore.model.commands import Command, CommandPlan, CommandVerb
from hbcore.model.override import (
    HomeOverride,
    MaintenanceOverride,
    NodeMaintenanceOverride,
    Override,
    OverrideKind,
    PinOverride,
    StandbyOverride,
    StopOverride,
    Tombstone,
)
from hbcore.model.undo import Setting, SettingKey, SettingKind, StateChange

OVERRIDE_KINDS: dict[SettingKind, OverrideKind] = {
    SettingKind.PIN: PinOverride,
    SettingKind.HOME: HomeOverride,
    SettingKind.STOPPED: StopOverride,
    SettingKind.GROUP_MAINTENANCE: MaintenanceOverride,
    SettingKind.STANDBY: StandbyOverride,
    SettingKind.NODE_MAINTENANCE: NodeMaintenanceOverride,
}
NODE_KINDS = (SettingKind.STANDBY, SettingKind.NODE_MAINTENANCE)
MAINTENANCE_KINDS = (SettingKind.GROUP_MAINTENANCE, SettingKind.NODE_MAINTENANCE)
# The only value that each of these settings can have, apart from "".
FIXED_VALUES = {
    SettingKind.STOPPED: "stopped",
    SettingKind.GROUP_MAINTENANCE: "on",
    SettingKind.STANDBY: "standby",
    SettingKind.NODE_MAINTENANCE: "on",
}


def is_undoable(plan: CommandPlan) -> bool:
    """True if the plan's whole effect follows from overrides that can be restored, unlike fencing or a cleanup."""
    started = {step.subject for step in plan.steps if step.kind == "start"}
    if plan.command.verb is CommandVerb.START and started - {plan.command.group}:
        return False  # the groups that were waiting for this one would go on running without it
    kinds = {override.kind for override in plan.overrides}
    if any(override.kind is HomeOverride and override.subject in started for override in plan.overrides):
        return False  # after a failover, the former home lacks the new writes
    return bool(kinds) and kinds.issubset(OVERRIDE_KINDS.values()) and plan.command.verb is not CommandVerb.UNDO


def read_settings(state: EngineState, locations: Mapping[str, str]) -> dict[SettingKey, Setting]:
    """Return the settings of the configured nodes and groups. `locations` has each group's node, or "" for none."""
    settings = {}
    groups = [name for name, group in state.groups.items() if not group.is_removed]
    for kind, override_kind in OVERRIDE_KINDS.items():
        for subject in state.config.nodes if kind in NODE_KINDS else groups:
            override = state.overrides.get(override_kind, subject)
            if kind is SettingKind.PIN:
                override = pins.get_lasting_pin(state.overrides, subject)
            if override is None or (isinstance(override, MaintenanceOverride) and override.ending):
                continue
            value = override.node if isinstance(override, (PinOverride, HomeOverride)) else FIXED_VALUES[kind]
            settings[kind, subject] = Setting(value, override.expires_s, override.reason, procedure=override.procedure)
    for name in groups:
        if not state.is_wanted(name):
            settings[SettingKind.LOCATION, name] = Setting()
        elif locations[name]:
            settings[SettingKind.LOCATION, name] = Setting(locations[name], held=state.groups[name].failback.manual)
    return settings


def is_valid(state: EngineState, change: StateChange) -> bool:
    """True if an operator's command could have been preceded by this setting. Its subject is not checked."""
    if change.kind in FIXED_VALUES:
        return change.before.value in ("", FIXED_VALUES[change.kind]) and not change.before.expires_s
    if change.kind in (SettingKind.PIN, SettingKind.HOME):
        return change.before.value in ("", *state.config.nodes)
    return change.kind is SettingKind.LOCATION and change.before.value in state.config.nodes


def list_overrides(changes: Sequence[StateChange], now_s: int) -> Iterator[Override]:
    """Yield the `CommandPlan.overrides` that restore the pins, homes, stops and standby modes among `changes`."""
    for change in changes:
        if change.kind in OVERRIDE_KINDS and change.kind not in MAINTENANCE_KINDS and change.before != change.after:
            yield _build_override(change.kind, change.subject, change.before.at(now_s))


def _build_override(kind: SettingKind, subject: str, setting: Setting) -> Override:
    if not setting.value:
        return Tombstone.of(OVERRIDE_KINDS[kind], subject)
    if kind is SettingKind.PIN:
        return PinOverride(subject, setting.value, expires_s=setting.expires_s)
    if kind is SettingKind.HOME:
        return HomeOverride(subject, setting.value, expires_s=setting.expires_s)
    return StopOverride(subject) if kind is SettingKind.STOPPED else StandbyOverride(subject)


def list_returns(changes: Sequence[StateChange]) -> tuple[StateChange, ...]:
    """Return the locations to restore. That of a group that enters or leaves maintenance is only a precondition."""
    frozen = {change.subject for change in changes if change.kind is SettingKind.GROUP_MAINTENANCE}
    return tuple(change for change in changes if change.kind is SettingKind.LOCATION and change.subject not in frozen)


def find_restored(command: Command, override: Override) -> Setting:
    """Return the setting that `override` restores if the command is an undo, and otherwise an unset one."""
    changes = (change for change in command.restore if change.subject == override.subject)
    return next((change.before for change in changes if OVERRIDE_KINDS.get(change.kind) is override.kind), Setting())
