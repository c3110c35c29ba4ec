"""A fact with its sentence, as status, plans and answers hold it.

Owns nothing but putting the two together. Must not know who says it.
"""

from __future__ import annotations

from hbcore.api.schema import Said
from hbcore.messages import say


def said(code: str, **args: object) -> Said:
    """`args`: what stands in the braces of the sentence of `code` (hbcore.messages)."""
    return Said(code=code, text=say(code, **args))
