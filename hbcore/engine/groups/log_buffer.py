"""What there is to tell of one group, until the engine's step hands it out.

Owns nothing but the list: each part of the group adds to it. Must not know sentences.
"""

from __future__ import annotations

from collections.abc import Sequence

from msgspec import Struct, field

from hbcore.model.effects import Note

NAMED = 6  # so many names a sentence bears


def listed(names: Sequence[str]) -> str:
    """All of them; of many the first ones and the last, and how many there are."""
    if len(names) <= NAMED:
        return ", ".join(names)
    return f"{', '.join(names[: NAMED - 2])}, ..., {names[-1]} ({len(names)})"


class Notes(Struct):
    """`group`: its name, which every note is about."""

    group: str
    waiting: list[Note] = field(default_factory=list)

    def add(self, code: str, severity: str = "info", kind: str = "other", **args: str) -> None:
        self.waiting.append(Note(code, (("group", self.group), *args.items()), severity, kind, self.group))

    def taken(self) -> list[Note]:
        """All that waited; from now on nothing does."""
        told, self.waiting = self.waiting, []
        return told
