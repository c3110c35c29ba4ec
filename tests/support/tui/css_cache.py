"""Spare Textual the work on style sheets that it would repeat for each app of a test process."""

from __future__ import annotations

from typing import Any

import pytest
from textual.css.model import RuleSet
from textual.css.stylesheet import Stylesheet


def share_css_rules(patch: pytest.MonkeyPatch) -> None:
    """Parse each source once for each theme. Textual's own cache lasts only as long as one style sheet."""
    parse_rules = Stylesheet._parse_rules
    cache: dict[object, list[RuleSet]] = {}

    def parse_once(stylesheet: Stylesheet, *args: Any, **kwargs: Any) -> list[RuleSet]:
        key = args, tuple(kwargs.items()), frozenset(stylesheet._variables.items())
        if key not in cache:
            cache[key] = parse_rules(stylesheet, *args, **kwargs)
        return cache[key]

    patch.setattr(Stylesheet, "_parse_rules", parse_once)
    # Textual's method also hashes by identity, but in Python, and it runs for every pair of a rule and a widget.
    patch.setattr(RuleSet, "__hash__", object.__hash__)
