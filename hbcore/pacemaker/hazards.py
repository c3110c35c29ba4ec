"""Find out whether an action or a change on a Pacemaker cluster needs the operator's consent.

See docs/design/administration.md#consent.
"""

from __future__ import annotations

from collections.abc import Iterable, Sequence
from xml.etree.ElementTree import Element, canonicalize, tostring

from msgspec.structs import replace

from hbcore.api.errors import make_message
from hbcore.api.schema.actions import CONSENT_LEVEL, Action, ActionPlan, PlannedEffect
from hbcore.api.schema.changes import Hazard
from hbcore.pacemaker.group_status import get_resource_id
from hbcore.pacemaker.postconditions import select_resources
from hbcore.pacemaker.quorum import is_isolated
from hbcore.pacemaker.snapshot import PacemakerSnapshot
from hbcore.pacemaker.status import Observation
from hbcore.pacemaker.stop_reasons import strip_clone_suffix

# The scheduler's node actions for each `stonith-action`. "fence (on)" is omitted: it admits a node to its disks.
FENCE_TASKS = ("fence (reboot)", "fence (off)", "fence (poweroff)")


def raise_level(plan: ActionPlan, action: Action, now: Observation) -> ActionPlan:
    """Return the plan at CONSENT_LEVEL if it gets a node fenced or clears a failed stop, and otherwise unchanged."""
    if not plan.changed or not plan.level:
        return plan
    if action.verb == "cleanup" and (nodes := _list_failed_stops(action, now)):
        # Pacemaker then trusts a new probe, which may call a service stopped while it is still writing.
        warning = make_message("cleanup-confirms-stop", group=action.group, nodes=", ".join(nodes))
        return replace(plan, warnings=[*plan.warnings, warning], level=CONSENT_LEVEL)
    return replace(plan, level=CONSENT_LEVEL) if _find_fenced_node(plan.effects) else plan


def find_change_hazard(now: Observation, after: PacemakerSnapshot, effects: Sequence[PlannedEffect]) -> Hazard | None:
    """Return the hazard of the change that leads to `after`, for which the scheduler has predicted `effects`.

    The scheduler assumes that fencing succeeds. For a node that is waiting for it, the effects therefore show neither
    a device that lets it succeed, nor the starts that no longer wait.
    """
    before = now.snapshot
    if node := _find_fenced_node(effects):
        return Hazard(message=make_message("hazard-fence", node=node), name=node)
    unclean = [node.name for node in now.status.nodes if node.state in ("unclean", "fencing")]
    if unclean and before.get_fencing_enabled() != "false" and after.get_fencing_enabled() == "false":
        return Hazard(message=make_message("hazard-unfenced-start", nodes=", ".join(unclean)), name=unclean[0])
    if unclean and _list_fencing(after.cib) - _list_fencing(before.cib):
        return Hazard(message=make_message("hazard-fence", node=unclean[0]), name=unclean[0])
    silent = [node.name for node in now.status.nodes if node.contact not in ("self", "two-way")]
    if silent and is_isolated(before) and any(effect.kind in ("start", "move") for effect in effects):
        return Hazard(message=make_message("hazard-unfenced-start", nodes=", ".join(silent)), name=silent[0])
    return None


def _find_fenced_node(effects: Iterable[PlannedEffect]) -> str:
    return next((effect.subject for effect in effects if effect.kind == "mode" and effect.to in FENCE_TASKS), "")


def _list_failed_stops(action: Action, now: Observation) -> list[str]:
    """Return the nodes that are up, and on which a resource that the action names has failed to stop or to demote."""
    group = now.find_group(action.group)
    names = set(map(get_resource_id, select_resources(action, group) if group is not None else []))
    down = {node.name for node in now.status.nodes if node.state == "offline"}
    failures = (item for item in now.operations if item.outcome == "failed" and item.task in ("stop", "demote"))
    return sorted({item.node for item in failures if strip_clone_suffix(item.resource) in names} - down)


def _list_fencing(cib: Element) -> set[str]:
    """Return the definitions of the fence devices and levels, in a form that can be compared."""
    elements = [*cib.iterfind("configuration//primitive[@class='stonith']"), *cib.iter("fencing-level")]
    return {canonicalize(tostring(element), strip_text=True) for element in elements}
