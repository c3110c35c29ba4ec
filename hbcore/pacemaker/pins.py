"""Finish a move or promotion, so that its location constraint causes no later, unattended outage.

`crm_resource --move` leaves a constraint with the score INFINITY, which overrides stickiness: after a failover, the
group returns as soon as the node does. As with hbcored (docs/design/placement.md#moves), a pin should
act as a command only until the group has arrived, and then merely replace its preferred node.
"""

from __future__ import annotations

from collections.abc import Mapping, Sequence
from functools import partial
from math import inf
from xml.etree.ElementTree import Element

from hbcore.api.errors import make_message
from hbcore.api.schema.actions import Action
from hbcore.api.schema.base import Message
from hbcore.pacemaker import patches, planner, tools
from hbcore.pacemaker.cib import constraints
from hbcore.pacemaker.cib.constraints import MOVE_ID_PREFIX
from hbcore.pacemaker.status import Observation
from hbcore.pacemaker.stop_reasons import strip_clone_suffix

PINNING_VERBS = ("group-move", "group-promote", "takeover")


async def finish_moves(moves: Sequence[Action], now: Observation) -> list[Message]:
    """Turn the pins of completed moves into preferences, and remove those of failed ones.

    Returns:
        A notice for the operator about each pin that has not simply become a preference.

    Raises:
        ControlError: A tool timed out, or the temporary files could not be written.
    """
    pins = {(item.group, item.node) for item in now.status.location_overrides if item.kind == "pin"}
    pinned = {move.group or "": move for move in moves if (move.group, move.node) in pins}
    scores = {name: _compute_preference(move, now) for name, move in pinned.items() if _has_arrived(move, now)}
    removed = await _apply_scores(dict.fromkeys(pinned.keys() - scores.keys()), now)
    lowered = await _apply_scores(scores, now)
    return [
        make_message("pcmk-pin-removed" if name in removed else "pcmk-pin-mandatory", group=name, node=move.node)
        for name, move in pinned.items()
        if name not in lowered
    ]


def _has_arrived(move: Action, now: Observation) -> bool:
    if (group := now.find_group(move.group)) is None:
        return False
    nodes = group.primaries if move.verb == "group-promote" else group.nodes
    return move.node in nodes or group.target_state == "stopped"


async def _apply_scores(scores: Mapping[str, int | None], now: Observation) -> set[str]:
    """Apply `_edit_pins` to the live CIB, and return the groups whose pins have changed.

    A score is lowered only if the scheduler would then move nothing.
    """
    group_by_resource = planner.map_resources_to_groups(now.status)
    for _ in range(planner.MAX_PATCH_ATTEMPTS):
        if not scores:
            break
        with tools.private_temp_dir() as folder:
            before, after = await planner.copy_cib(folder, partial(_edit_pins, scores))
            actions, patch = await planner.simulate_change(before, after, now.status)
        if actions and any(scores.values()):
            moved = {group_by_resource.get(strip_clone_suffix(item.get("resource", ""))) for item in actions}
            if moved.isdisjoint(scores):
                break
            scores = {name: score for name, score in scores.items() if name not in moved}
            continue
        refusal = await patches.apply_patch(patch)
        if refusal is None:
            return set(scores)
        if refusal.code != "state-changed":
            break
    return set()


def _edit_pins(scores: Mapping[str, int | None], cib: Element) -> None:
    """Set the score of each group's pin and its rules, or remove the pin if the score is None."""
    by_id = {MOVE_ID_PREFIX + group: score for group, score in scores.items()}
    for section in cib.iterfind("configuration/constraints"):
        for pin in [item for item in section if item.get("id") in by_id]:
            if (score := by_id[pin.attrib["id"]]) is None:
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
