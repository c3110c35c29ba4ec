"""The actions that add, edit and delete groups."""

from __future__ import annotations

from screens.base import UiAction

ACTIONS: tuple[UiAction, ...] = ()
