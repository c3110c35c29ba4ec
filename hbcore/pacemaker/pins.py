"""Finish a move or promotion, so that its location constraint causes no later, unattended outage.

`crm_resource --move` leaves a constraint with the score INFINITY, which overrides stickiness: after a failover, the
group returns as soon as the node does. As with hbcored (docs/decisions/0035-hooks-restarts-and-moves.md), a pin should
act as a command only until the group has arrived, and then merely replace its preferred node.
"""

from __future__ import annotations

from functools import partial
from math import inf
from xml.etree.ElementTree import Element

from hbcore.api.errors import make_message
from hbcore.api.schema.actions import Action
from hbcore.api.schema.base import Message
from hbcore.pacemaker import planner, tools
from hbcore.pacemaker.cib import constraints
from hbcore.pacemaker.cib.constraints import MOVE_ID_PREFIX
from hbcore.pacemaker.status import Observation

PINNING_VERBS = ("group-move", "group-promote")


async def finish_move(action: Action, now: Observation) -> Message | None:
    """Turn the pin of a completed move into a preference, or remove that of a failed one.

    The score is lowered only if the scheduler would then move nothing.

    Returns:
        A notice for the operator, unless the pin has simply become a preference.

    Raises:
        ControlError: A tool timed out, or the temporary files could not be written.
    """
    group = now.find_group(action.group)
    pins = {(item.group, item.node) for item in now.status.location_overrides if item.kind == "pin"}
    if group is None or (action.group, action.node) not in pins:
        return None
    nodes = group.primaries if action.verb == "group-promote" else group.nodes
    has_arrived = action.node in nodes or group.target_state == "stopped"
    score = _compute_preference(action, now) if has_arrived else None
    edit = partial(_edit_pin, f"{MOVE_ID_PREFIX}{action.group}", score)
    for _ in range(planner.MAX_PATCH_ATTEMPTS):
        with tools.private_temp_dir() as folder:
            before, after = await planner.copy_cib(folder, edit)
            actions, patch = await planner.simulate_change(before, after, now.status)
        if has_arrived and actions:
            break
        refusal = await planner.apply_patch(patch)
        if refusal is None:
            return None if has_arrived else make_message("pcmk-pin-removed", group=action.group, node=action.node)
        if refusal.code != "state-changed":
            break
    return make_message("pcmk-pin-mandatory", group=action.group, node=action.node)


def _edit_pin(pin_id: str, score: int | None, cib: Element) -> None:
    """Set the score of a location constraint and its rules, or remove the constraint if `score` is None."""
    for section in cib.iterfind("configuration/constraints"):
        for pin in [item for item in section if item.get("id") == pin_id]:
            if score is None:
                section.remove(pin)
                continue
            for item in pin.iter():
                if "score" in item.attrib:
                    item.set("score", str(score))


def _compute_preference(action: Action, now: Observation) -> int:
    """Return the lowest score that beats the group's other finite preferences."""
    locations = constraints.parse_locations(now.snapshot.cib, now.snapshot.list_node_attributes(), now.status.at)
    scores = [
        item.score
        for item in locations
        if item.resource == action.group and not item.id.startswith(MOVE_ID_PREFIX) and not item.conditional
    ]
    return int(max([0, *(score for score in scores if score < inf)])) + 1
