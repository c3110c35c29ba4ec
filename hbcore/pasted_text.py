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
FREE_TEXT_NAMES = ("reason", "by", "description", "desc", "comment", "subject", "message", "receive")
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
    """Return the first pasted character of a value, or None.

    Text between straight quotes is free text if it has a letter outside ASCII, as a Chinese sentence does. Quotes
    alone are not enough, because people also quote what they paste.
    """
    if (index := find_invalid(text)) >= 0:
        return match_pasted(text, index)
    for match in _QUOTED_OR_SPECIAL.finditer(text):
        indexes = [index for index in range(*match.span()) if text[index] not in "\r\n"]
        found = {index: pasted for index in indexes if (pasted := match_pasted(text, index))}
        if found and not any(text[n].isalpha() and not text[n].isascii() and n not in found for n in indexes):
            return found[min(found)]
    return None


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
