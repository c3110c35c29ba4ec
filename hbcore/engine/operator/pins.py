"""Set, complete and cancel the pins of groups (docs/decisions/0035).

A pin is a pending move until the group has started on its node, and a preference from then on. MOVED_OVERRIDE describes
the latest pin that has become a preference: its value is that pin's version, its author the pinned node, and it has
the same reason and expiry. It outlasts that pin during a later move, so that canceling the move can restore the pin.

An undo, or a change in two versions, returns a group to a node with a temporary pin. That is a move that is canceled
even if it succeeds.
"""

from __future__ import annotations

from msgspec.structs import replace

from hbcore.engine.operator.overrides import OverrideSet
from hbcore.model.override import Override

PIN_OVERRIDE, MOVED_OVERRIDE = "pin", "moved"
# The authors that mark a temporary pin. After the second, the group's automatic failback is suspended.
RETURN_AUTHOR = "hbctl (temporary)"
HELD_RETURN_AUTHOR = "hbctl (temporary, held)"


def is_move_pending(overrides: OverrideSet, group: str) -> bool:
    """True if the group is pinned to a node on which it has not started since the operator moved it."""
    pin, moved = overrides.get(PIN_OVERRIDE, group), overrides.get(MOVED_OVERRIDE, group)
    if pin is None or not pin.value:
        return False
    return moved is None or (moved.value, moved.by) != (str(pin.version), pin.value)


def set_pin(
    overrides: OverrideSet, group: str, node: str, *, now_s: int, by: str, reason: str = "", expires_s: int = 0
) -> None:
    """Begin a move to `node`, or remove the pin if `node` is "". The other arguments are those of `OverrideSet.put`."""
    if node and not overrides.value(PIN_OVERRIDE, group):  # a pin that was cleared must not be restored
        overrides.put(MOVED_OVERRIDE, group, "", now_s=now_s, by=by)
    overrides.put(PIN_OVERRIDE, group, node, now_s=now_s, by=by, reason=reason, expires_s=expires_s)


def is_returning(overrides: OverrideSet, group: str) -> bool:
    """True if the group has a temporary pin."""
    pin = overrides.get(PIN_OVERRIDE, group)
    return pin is not None and bool(pin.value) and pin.by in (RETURN_AUTHOR, HELD_RETURN_AUTHOR)


def get_lasting_pin(overrides: OverrideSet, group: str) -> Override | None:
    """Return the group's pin or, while it has a temporary one, the pin that it gets back afterward."""
    if not is_returning(overrides, group):
        return overrides.get(PIN_OVERRIDE, group)
    earlier = overrides.get(MOVED_OVERRIDE, group)
    return replace(earlier, value=earlier.by) if earlier is not None and earlier.value else None


def begin_return(overrides: OverrideSet, group: str, node: str, *, now_s: int, held: bool) -> None:
    """Begin a move to `node` that leaves the group's pin as it is. With `held`, it does not fail back from there."""
    pin = get_lasting_pin(overrides, group)
    if pin is not None and pin.value:
        complete_move(overrides, pin, now_s)
    else:
        overrides.put(MOVED_OVERRIDE, group, "", now_s=now_s)
    overrides.put(PIN_OVERRIDE, group, node, now_s=now_s, by=HELD_RETURN_AUTHOR if held else RETURN_AUTHOR)


def complete_move(overrides: OverrideSet, pin: Override, now_s: int) -> None:
    """Turn a pin into a preference."""
    version = str(pin.version)
    overrides.put(
        MOVED_OVERRIDE, pin.subject, version, now_s=now_s, by=pin.value, reason=pin.reason, expires_s=pin.expires_s
    )


def cancel_move(overrides: OverrideSet, group: str, *, now_s: int, by: str) -> None:
    """Restore the pin that the group had before its pending move, or remove the pin if it had none.

    This never outranks a later command that this node has missed.
    """
    pin = overrides.get(PIN_OVERRIDE, group)
    earlier = overrides.get(MOVED_OVERRIDE, group)
    if pin is None or earlier is None or not earlier.value:
        overrides.withdraw(PIN_OVERRIDE, group, now_s=now_s, by=by)
        return
    restored = replace(earlier, kind=PIN_OVERRIDE, value=earlier.by, version=pin.version + 1, at_s=now_s, by=by)
    overrides.merge([restored])
    overrides.amend(MOVED_OVERRIDE, group, str(restored.version))
