"""The actions that move through the cluster's history."""

from __future__ import annotations

from screens.base import UiAction

ACTIONS: tuple[UiAction, ...] = ()
