"""Choose the name to suggest for one that is unknown.

People follow a suggestion without reading the manual, so a wrong one is worse than none. Spelling alone is no guide:
`disallow` is spelled much like `allow`, and following that would permit the loss of data that the user meant to forbid.
"""

from __future__ import annotations

import re
from collections.abc import Iterable

MIN_SIMILARITY = 0.6  # the default of difflib
_MAX_CHARS = 64  # the comparison takes quadratic time
_NEGATION = re.compile(r"(?:anti|dis|de|don'?t|in|never|non|not|no|un)[-_ ]?")
# Each is matched at the start of a word, so "of" also stands for "off" and "offline".
_OPPOSITES = (
    ("enab", "disab"), ("start", "stop"), ("on", "of"), ("up", "down"), ("promot", "demot"), ("min", "max"),
    ("pre", "post"), ("before", "after"), ("with", "apart"), ("with", "without"), ("succe", "fail"), ("lan", "wan"),
    ("accept", "reject"), ("activ", "passiv"), ("import", "export"), ("inclu", "exclu"),
)  # fmt: skip


def find_closest(word: str, candidates: Iterable[str], cutoff: float = MIN_SIMILARITY) -> str | None:
    """Return the candidate most similar to `word`, ignoring case.

    The result is None if its similarity (0 to 1) is below `cutoff`, or if it may mean the opposite.
    """
    import difflib  # only an error needs it

    def compare(first: str, second: str) -> float:
        return difflib.SequenceMatcher(None, first, second).ratio()

    def is_negation(first: str, second: str) -> bool:
        prefix = _NEGATION.match(first)
        if prefix is None or second.startswith(prefix[0].rstrip("-_ ")):
            return False
        return compare(first[prefix.end() :], second) > compare(first, second)

    typed = word[:_MAX_CHARS].lower()
    by_lowercase = {name.lower(): name for name in reversed(list(candidates))}
    for match in difflib.get_close_matches(typed, by_lowercase, 1, cutoff):
        if not (is_negation(typed, match) or is_negation(match, typed) or _has_opposite_words(typed, match)):
            return by_lowercase[match]
    return None


def _has_opposite_words(first: str, second: str) -> bool:
    def list_stems(text: str, pair: tuple[str, str]) -> set[str]:
        return {stem for stem in pair if re.search(f"(?<![a-z]){stem}", text)}

    stems = ((list_stems(first, pair), list_stems(second, pair)) for pair in _OPPOSITES)
    return any(ours and theirs and ours != theirs for ours, theirs in stems)
