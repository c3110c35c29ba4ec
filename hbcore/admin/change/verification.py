"""Wait until a committed change has been loaded and has taken effect.

The daemons load and apply a version by themselves (docs/design/configuration.md#versions), so nothing here acts.
"""

from __future__ import annotations

from collections.abc import Callable

from hbcore.admin.change.changeset import (
    Changeset,
)
from hbcore.admin.change.rollout import Rollout
from hbcore.api.schema.actions import PlannedEffect
from hbcore.config.load import parse_draft
from hbcore.engine.policy.constraints import sort_primaries_first
from hbcore.host.storage.config_versions import (
    LDIRECTORD_CF,
    FileContents,
)
from hbcore.model.config import ConfigVersion
from hbcore.model.group_change import has_same_resources


def await_loaded(draft: Changeset, version: ConfigVersion) -> None:
    """Wait until every node that is up runs `version`. Raises ControlError if one does not."""
    if draft.rollout is not None:
        involves_ha_cf = draft.transition is not None or draft.node_change is not None
        draft.rollout.await_loaded(version, draft.validations if involves_ha_cf else {})


def verify(draft: Changeset, report_progress: Callable[[str], object]) -> None:
    """Wait until the loaded change has taken effect: links work, load balancers have it, and changed groups run.

    `report_progress` receives a line of text periodically while a group is starting.

    Raises:
        ControlError: It did not take effect. The change is not rolled back.
    """
    if draft.rollout is None:
        return
    if draft.transition is not None:
        draft.rollout.await_links(draft.transition)
    if LDIRECTORD_CF in draft.changed_files:
        draft.rollout.await_directors(LDIRECTORD_CF)
    for name in draft.removed_groups:
        draft.rollout.await_removed(name)
    for name, move in _list_disturbed_groups(draft, draft.rollout).items():
        dropped = _list_resource_names(draft.before, name) - _list_resource_names(draft.after, name)
        draft.rollout.await_started(name, report_progress, move, dropped)


def _list_disturbed_groups(draft: Changeset, rollout: Rollout) -> dict[str, PlannedEffect | None]:
    """Return the groups that start, and the running ones that change or move, each with its move, if any.

    A failback that has a delay is not included, as it may be minutes away. Nor is a start that waits for a home.
    """
    before = {group.name: group for group in parse_draft(draft.before).groups}
    running = {name for name, group in rollout.groups.items() if group.state in ("started", "starting")}
    moves = {effect.subject: effect for effect in draft.effects if effect.kind == "move" and not effect.group}
    starts = {effect.subject for effect in draft.effects if effect.kind == "start" and not effect.group}
    disturbed: dict[str, PlannedEffect | None] = {}
    waiting = draft.homeless_groups - running
    # A dependent that restarts may not even have stopped until its primary has applied the change.
    for group in sort_primaries_first(parse_draft(draft.after).groups):
        old = before.get(group.name)
        if group.name in waiting or (old is None and waiting & {*group.runs_with, *group.starts_after}):
            waiting.add(group.name)
        elif old is None or group.name in starts:
            disturbed[group.name] = None
        elif group.name in moves and not group.failback_delay_ns:
            disturbed[group.name] = moves[group.name]
        elif group.name in running and (group.name in draft.concerned or not has_same_resources(old, group)):
            disturbed[group.name] = None
    return disturbed


def _list_resource_names(files: FileContents, name: str) -> set[str]:
    """Return the names of a group's enabled resources."""
    return {item.name for group in parse_draft(files).groups if group.name == name for item in group.resources}
