"""Locations in the source tree. Uses only the standard library, because emulated guests import it."""

from __future__ import annotations

from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]


def module_name(file: str) -> str:
    """Return the dotted name of a source file in this checkout, as `python -m` takes it when run in ROOT."""
    return ".".join(Path(file).resolve().relative_to(ROOT).with_suffix("").parts)
