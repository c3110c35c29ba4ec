"""The actions that inject faults in the demo."""

from __future__ import annotations

from screens.base import UiAction

ACTIONS: tuple[UiAction, ...] = ()
