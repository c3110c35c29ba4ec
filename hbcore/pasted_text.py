"""The rule for characters that come from a web page, a word processor or an input method.

Such a character is invisible, or looks like an ASCII one without having its function: a typographic quote does not
quote, and a full-width space does not separate. It would become part of a path or a user name. It is refused rather
than corrected, because every program that later reads the file would have to make the same correction.

The rule applies to files, command lines and forms. Letters of any script are not affected, and neither is free text.
"""

from __future__ import annotations

import re
import unicodedata
from typing import NamedTuple

from hbcore.file_text import find_invalid

NOT_UTF8 = "not-utf8-column"
TYPOGRAPHIC_QUOTES = "\u2018\u2019\u201a\u201b\u2032\u201c\u201d\u201e\u201f\u2033\u00ab\u00bb"
ASCII_EQUIVALENTS = str.maketrans(
    {
        **dict.fromkeys(TYPOGRAPHIC_QUOTES, ""),
        "\u2010": "-", "\u2011": "-", "\u2012": "-", "\u2013": "-", "\u2014": "-", "\u2015": "-", "\u2212": "-",
        "\u3002": ".", "\u3001": ",", "\u2044": "/", "\u2215": "/", "\u2236": ":",
    }
)  # fmt: skip
# Cyrillic letters that look like Latin ones. Next to an ASCII letter or digit, they are treated as typos.
HOMOGLYPHS = str.maketrans("асеорхуіјѕАВСЕНКМОРТХ", "aceopxyijsABCEHKMOPTX")
# The last word of the name of a setting, an option or a field that holds text for people, or that a page must contain.
FREE_TEXT_NAMES = ("reason", "by", "note", "description", "comment", "subject", "message", "receive", "pattern")
_PATH = re.compile(r"(?:\w+=)?[/\uff0f]\S*")
# Blogs turn the - and -- of an option into a dash. In a sentence, a dash has a space on both sides or on neither.
_OPTION_DASH = re.compile(r"(?<= )[\u2010-\u2015\u2212\uff0d]+[A-Za-z]")
_QUOTED_OR_SPECIAL = re.compile(r"""("[^"]*"|'[^']*')|[^ -~\t\r\n]""")


class PastedCharacter(NamedTuple):
    """A character that the rule refuses.

    Attributes:
        code: The message code for its kind.
        char: The character.
        replacement: The ASCII text that was probably meant.
    """

    code: str
    char: str
    replacement: str

    @property
    def args(self) -> dict[str, str]:
        """The message arguments that identify it, even if it is invisible."""
        name = unicodedata.name(self.char, "control character").lower()
        return {"name": name, "number": f"U+{ord(self.char):04X}"}


def is_free_text(name: str) -> bool:
    """True if the setting, option or field with this name may contain any character."""
    return re.split(r"[-_.]", name)[-1].lower() in FREE_TEXT_NAMES


def find_pasted(text: str) -> PastedCharacter | None:
    """Return the first pasted character of text from a file, or None. Between straight quotes, see `find_in_value`."""
    if (index := find_invalid(text)) >= 0:
        return match_pasted(text, index)
    for match in _QUOTED_OR_SPECIAL.finditer(text):
        if pasted := find_in_value(match[1][1:-1]) if match[1] else match_pasted(text, match.start()):
            return pasted
    return None


def find_in_value(value: str) -> PastedCharacter | None:
    """Return the first pasted character of a value that is delimited, by quotes or as an argument or a field.

    Delimiters alone do not make it legal, because people also quote what they paste. But a value with a letter outside
    ASCII may be a sentence, unless it is a path, and a sentence keeps the punctuation of its script.
    """
    found = {n: pasted for n, char in enumerate(value) if char not in "\r\n" and (pasted := match_pasted(value, n))}
    has_other_script = any(char.isalpha() and not char.isascii() and n not in found for n, char in enumerate(value))
    if has_other_script and not _PATH.fullmatch(value):
        found = {n: pasted for n, pasted in found.items() if not _may_be_in_sentence(value, n)}
    return next(iter(found.values()), None)


def _may_be_in_sentence(value: str, index: int) -> bool:
    """False for an invisible character, an option's dash, and a typographic quote that opens the value or a path."""
    if _OPTION_DASH.match(value, index):
        return False
    opens_value = value[index - 1 : index] in ("", "=") or value[index + 1 : index + 2] == "/"
    return value[index].isprintable() and not (value[index] in TYPOGRAPHIC_QUOTES and opens_value)


def match_pasted(text: str, index: int) -> PastedCharacter | None:
    """Return the character at `index` if the rule refuses it."""
    char = text[index]
    if " " <= char <= "~" or char in "\t\f":
        return None
    category = unicodedata.category(char)
    if category == "Cs":
        return PastedCharacter(NOT_UTF8, char, "")
    if category in ("Zs", "Zl", "Zp"):
        return PastedCharacter("non-ascii-space", char, " ")
    normalized = unicodedata.normalize("NFKC", char.translate(ASCII_EQUIVALENTS))
    if normalized != char and normalized.isascii() and (normalized.isprintable() or not normalized):
        return PastedCharacter("non-ascii-character", char, normalized)
    if category in ("Cc", "Cf", "Cn", "Co"):
        return PastedCharacter("invisible-character", char, "")
    latin = char.translate(HOMOGLYPHS)
    neighbors = text[max(0, index - 1) : index] + text[index + 1 : index + 2]
    if latin != char and any(c.isascii() and c.isalnum() for c in neighbors):
        return PastedCharacter("lookalike", char, latin)
    return None
