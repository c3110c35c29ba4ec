"""Set, complete and cancel the pins of groups (docs/design/placement.md#moves).

A pin is a pending move until the group has started on its node, and a preference from then on. A `MovedOverride`
describes the latest pin that has become a preference. It outlasts that pin during a later move, so that canceling the
move can restore the pin.

An undo, or a change in two versions, returns a group to a node with a temporary pin. That is a move that is canceled
even if it succeeds.
"""

from __future__ import annotations

from msgspec.structs import replace

from hbcore.engine.operator.overrides import OverrideSet
from hbcore.model.override import MovedOverride, PinOverride, Tombstone

# What the status shows as the author of a temporary pin.
_RETURN_LABEL = "hbctl (temporary)"
_HELD_RETURN_LABEL = "hbctl (temporary, held)"


def is_move_pending(overrides: OverrideSet, group: str) -> bool:
    """True if the group is pinned to a node on which it has not started since the operator moved it."""
    pin = overrides.get(PinOverride, group)
    if pin is None:
        return False
    moved = overrides.get(MovedOverride, group)
    return moved is None or (moved.pin_version, moved.node) != (pin.version, pin.node)


def set_pin(overrides: OverrideSet, pin: PinOverride, now_s: int) -> None:
    """Begin a move to the pin's node at the Unix time `now_s`."""
    if overrides.get(PinOverride, pin.subject) is None:  # a pin that was cleared must not be restored
        overrides.put(replace(Tombstone.of(MovedOverride, pin.subject), by=pin.by, by_node=pin.by_node), now_s)
    overrides.put(pin, now_s)


def is_returning(overrides: OverrideSet, group: str) -> bool:
    """True if the group has a temporary pin."""
    pin = overrides.get(PinOverride, group)
    return pin is not None and pin.temporary


def get_lasting_pin(overrides: OverrideSet, group: str) -> PinOverride | None:
    """Return the group's pin or, while it has a temporary one, the pin that it gets back afterward."""
    if not is_returning(overrides, group):
        return overrides.get(PinOverride, group)
    earlier = overrides.get(MovedOverride, group)
    return _restore_pin(earlier) if earlier is not None else None


def _restore_pin(moved: MovedOverride) -> PinOverride:
    return PinOverride(
        moved.subject,
        moved.node,
        version=moved.version,
        expires_s=moved.expires_s,
        reason=moved.reason,
        procedure=moved.procedure,
    )


def begin_return(overrides: OverrideSet, group: str, node: str, *, now_s: int, held: bool) -> None:
    """Begin a move to `node` that leaves the group's pin as it is. With `held`, it does not fail back from there."""
    if pin := get_lasting_pin(overrides, group):
        complete_move(overrides, pin, now_s)
    else:
        overrides.put(Tombstone.of(MovedOverride, group), now_s)
    label = _HELD_RETURN_LABEL if held else _RETURN_LABEL
    overrides.put(PinOverride(group, node, temporary=True, holds_failback=held, by=label), now_s)


def complete_move(overrides: OverrideSet, pin: PinOverride, now_s: int) -> None:
    """Turn a pin into a preference."""
    moved = MovedOverride(
        pin.subject,
        pin.node,
        pin.version,
        expires_s=pin.expires_s,
        by_node=pin.node,
        reason=pin.reason,
        procedure=pin.procedure,
    )
    overrides.put(moved, now_s)


def cancel_move(overrides: OverrideSet, group: str, *, now_s: int, by_node: str) -> None:
    """Restore the pin that the group had before its pending move, or remove the pin if it had none.

    This never outranks a later command that this node has missed.
    """
    pin = overrides.get(PinOverride, group)
    earlier = overrides.get(MovedOverride, group)
    if pin is None or earlier is None:
        overrides.withdraw(PinOverride, group, now_s=now_s, by_node=by_node)
        return
    restored = replace(_restore_pin(earlier), version=pin.version + 1, at_s=now_s, by_node=by_node)
    overrides.merge([restored])
    overrides.amend(replace(earlier, pin_version=restored.version))
