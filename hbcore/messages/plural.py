"""Message templates with a singular and a plural form."""

from __future__ import annotations

from collections.abc import Mapping


class Plural(str):
    """A template whose form depends on the argument named `by`. Its value as a string is the plural form."""

    __slots__ = ("by", "singular")
    by: str
    singular: str

    def __new__(cls, singular: str, plural: str, by: str = "count") -> Plural:
        self = super().__new__(cls, plural)
        self.singular = singular
        self.by = by
        return self

    def get_count(self, args: Mapping[str, object]) -> int:
        """Return the number that selects the form, or 0 (plural) if the argument is missing or not an integer."""
        try:
            return int(str(args.get(self.by)))
        except ValueError:
            return 0
