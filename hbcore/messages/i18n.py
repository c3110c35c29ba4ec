"""The reader's language: Chinese where the locale asks for it, else English.

Owns the choice and the Chinese texts (zh/*.json: code -> the English text that was translated, and the Chinese one).
Invariant: a Chinese text counts only for the English one that it was made from, so a sentence that was changed is
English until somebody translates it anew; and who never calls `choose` speaks English. hbcored does not: its log is
searched, its events go to other nodes, and whoever shows them translates them (`retold`).
Must not know where texts come from or go to.
"""

from __future__ import annotations

import contextlib
import re
from collections.abc import Iterator, Mapping
from functools import lru_cache
from string import Formatter

LOCALE = ("HBCORE_LANG", "LC_ALL", "LC_MESSAGES", "LANG")  # the first that is set counts; POSIX has the last three
SHORT = 160  # letters: so much a pattern may take several tries for
GAP = "_"  # where an argument stands, which may go on with a word or begin one
WORD = re.compile(r"\b[a-zA-Z]{4,}\b")  # by such a one a sentence is known, by shorter ones too much would be

Pair = tuple[str, str]  # English, Chinese


class Value(str):
    """Of an argument, as it already stands in a sentence: no format changes it."""

    __slots__ = ()

    def __format__(self, specification: str) -> str:
        return str(self)


_texts: dict[str, str] = {}  # English -> Chinese
_pairs: dict[str, Pair] = {}


def choose(env: Mapping[str, str]) -> None:
    """For this process, from now on. `env`: its environment."""
    _use(read() if chinese(env) else {})


def _teach_argparse() -> None:
    """It asks gettext for its words, which wants compiled files, and counts letters where it breaks lines."""
    import argparse

    from hbcore.messages.text_width import fold

    def split(self: argparse.HelpFormatter, text: str, width: int) -> list[str]:
        return fold(" ".join(text.split()), width)

    def fill(self: argparse.HelpFormatter, text: str, width: int, indent: str) -> str:
        return "\n".join(fold(indent + " ".join(text.split()), width, indent))

    argparse._ = lambda text: _texts.get(text, text)  # type: ignore[attr-defined]
    argparse.HelpFormatter._split_lines = split  # type: ignore[method-assign]
    argparse.HelpFormatter._fill_text = fill  # type: ignore[method-assign]


def chinese(env: Mapping[str, str]) -> bool:
    """Whether this reader wants Chinese, and can see it: the kernel's own console (TERM=linux) has no such letters."""
    locale = next((env[name] for name in LOCALE if env.get(name)), "")
    return locale.lower().startswith("zh") and (env.get("TERM") != "linux" or bool(env.get("HBCORE_LANG")))


def read() -> dict[str, Pair]:
    """By code."""
    import json  # not for hbcored, which never comes here
    from pathlib import Path

    files = sorted(Path(__file__).parent.joinpath("zh").glob("*.json"))
    return {code: (en, zh) for file in files for code, (en, zh) in json.loads(file.read_text("utf-8")).items()}


def _use(pairs: Mapping[str, Pair]) -> None:
    global _pairs, _texts
    _pairs, _texts = dict(pairs), {en: zh for code, (en, zh) in pairs.items() if not code.startswith("=")}
    if pairs:
        _teach_argparse()
    retold.cache_clear()
    _known.cache_clear()


@contextlib.contextmanager
def reading(env: Mapping[str, str]) -> Iterator[None]:
    """For what is written for readers who are not here, such as a manual page."""
    pairs = _pairs
    _use(read() if chinese(env) else {})
    try:
        yield
    finally:
        _use(pairs)


def foreign() -> bool:
    """Whether the reader has another language than our sentences."""
    return bool(_texts)


def text_of(code: str, text: str) -> str:
    """The reader's text for `code`, which `text` is in English."""
    en, zh = _pairs.get(code, (text, text))
    return zh if en == text else text


def here(label: str) -> str:
    """A label or a state, which is its own code: it stands in a table of the window, or comes from the control API."""
    return text_of(f"={label}", label)


def first_sentence(text: str) -> str:
    """Of a text in either language, without its end mark where others follow."""
    return text.partition("。")[0].partition(". ")[0]


# -- sentences that another process made, in English -------------------------------------------------------------------


@lru_cache(8192)
def retold(text: str, code: str = "") -> str:
    """A finished English sentence in the reader's language. Without its code it is looked for among all sentences. What
    is not found stays as it is.
    """
    if not _texts or not text:
        return text
    if code in _pairs and (told := _told(text, _pairs[code])):
        return told
    if text in _texts:
        return _texts[text]
    likely = {one for word in WORD.findall(text) for one in _known().get(word, ())}
    for _, pair in sorted(likely, reverse=True):
        if told := _told(text, pair):
            return told
    parts = text.split("; ")
    anew = [retold(part) for part in parts] if len(parts) > 1 else parts
    return "；".join(anew) if anew != parts else text


def _told(text: str, pair: Pair) -> str:
    """As the Chinese of `pair`, "" where `text` is not the English of it."""
    found = _values(pair[0], text)
    if found is None and len(text) <= SHORT and (match := _pattern(pair[0]).fullmatch(text)):
        found = match.groupdict()
    return "" if found is None else pair[1].format_map({name: _value(name, value) for name, value in found.items()})


def _values(template: str, text: str) -> dict[str, str] | None:
    """By name in `template`: what stands in its place in `text`, as short as can be. It reads `text` once. A regular
    expression could take minutes for a long text, and anybody may write one.
    """
    found: dict[str, str] = {}
    at, name = 0, ""
    pieces = _pieces(template)
    for number, (own, following) in enumerate(pieces):
        last = number == len(pieces) - 1 and not following
        begins = len(text) - len(own) if last else text.find(own, at)
        if begins < at or not text.startswith(own, begins) or (begins > at and not name):
            return None
        if name and found.setdefault(name, text[at:begins]) != text[at:begins]:
            return None
        at, name = begins + len(own), following
    if name and found.setdefault(name, text[at:]) != text[at:]:
        return None
    return found


@lru_cache(4096)
def _pieces(template: str) -> list[tuple[str, str]]:
    """Its own text, and the name that follows, "" at its end."""
    return [(own, name or "") for own, name, _, _ in Formatter().parse(template)]


def _value(name: str, text: str) -> Value:
    """An argument may be a sentence of its own. A single word is a name, but where a reason stands."""
    return Value(retold(text) if " " in text or name == "why" else text)


@lru_cache(1)
def _known() -> dict[str, list[tuple[int, Pair]]]:
    """Sentences by their longest word, with the count of their own letters: of several that fit, that one has the most.

    The first of several sentences is also known alone, and the others together: messages begin with the cause.
    """
    found: dict[str, list[tuple[int, Pair]]] = {}
    for en, zh in {pair for whole in _texts.items() for pair in (whole, *_halves(whole))}:
        own = GAP.join(piece for piece, _, _, _ in Formatter().parse(en))
        if words := WORD.findall(own):
            found.setdefault(max(words, key=len), []).append((len(own), (en, zh)))
    return found


def _halves(pair: Pair) -> Iterator[Pair]:
    (cause, _, rest), (reason, _, advice) = pair[0].partition(". "), pair[1].partition("。")
    if rest and advice:
        yield cause, reason
        yield f"{rest}.", f"{advice}。"


@lru_cache(4096)
def _pattern(template: str) -> re.Pattern[str]:
    """What `template` can become."""
    parts: list[str] = []
    named: set[str] = set()
    for piece, name, _, _ in Formatter().parse(template):
        parts.append(re.escape(piece))
        if name:
            parts.append(f"(?P={name})" if name in named else f"(?P<{name}>.*?)")
            named.add(name)
    return re.compile("".join(parts), re.DOTALL)
