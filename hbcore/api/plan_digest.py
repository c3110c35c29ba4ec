"""The rule by which both backends decide whether a plan is still the one that the user has confirmed."""

from __future__ import annotations

import hashlib
from collections.abc import Container

from msgspec.structs import replace

from hbcore.api.errors import make_message
from hbcore.api.schema.actions import Action, ActionPlan, PlannedEffect


def add_digest(plan: ActionPlan, premise: object = None, *, down_groups: Container[str] = ()) -> ActionPlan:
    """Return the plan with its `digest`.

    Args:
        plan: The plan.
        premise: A value that the plan does not show, but that must not change.
        down_groups: The groups in an outage. Moving one counts as starting it, because the plan alternates between
            the two while a failed start is retried.
    """
    effects = [_describe_effect(effect, down_groups) for effect in plan.effects]
    warnings = [warning.text for warning in plan.warnings]
    content = repr((plan.command, plan.level, sorted(effects), sorted(warnings), premise))
    return replace(plan, digest=hashlib.blake2b(content.encode(), digest_size=8).hexdigest())


def refuse_unless_confirmed(plan: ActionPlan, action: Action) -> ActionPlan:
    """Return the plan, with a refusal if it changes something and is not what the user has agreed to.

    A script agrees to any plan up to a level, and not to one digest: a stop on a failing cluster must not be refused
    because a group has moved since the preview.
    """
    if plan.changed and plan.level > action.max_level:
        return replace(plan, refusal=make_message("consent-required"))
    if plan.changed and action.plan_digest not in (None, plan.digest):
        return replace(plan, refusal=make_message("state-changed"))
    return plan


def _describe_effect(effect: PlannedEffect, down_groups: Container[str]) -> str:
    """Return what an effect does, without its estimated downtime."""
    if effect.kind == "move" and effect.subject in down_groups and not effect.in_place_operation:
        effect = PlannedEffect(kind="start", subject=effect.subject, node=effect.to)
    explanation = ""
    if effect.message is not None:
        # These quote the output of the latest failure, or the time that is left of a pin.
        is_volatile = effect.kind in ("blocked", "override")
        explanation = effect.message.code if is_volatile else effect.message.text
    return repr((effect.kind, effect.subject, effect.group, effect.node, effect.to, explanation))
