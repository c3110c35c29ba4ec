"""The actions that add and remove nodes."""

from __future__ import annotations

from screens.base import UiAction

ACTIONS: tuple[UiAction, ...] = ()
