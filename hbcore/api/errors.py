"""Messages and errors of the API.

Both carry a code and its text. The text comes from `hbcore.messages` or, for a refusal, from the node that refused.
"""

from __future__ import annotations

import msgspec

from hbcore.api.schema import Said
from hbcore.messages import say
from hbcore.messages.i18n import retold


def said(code: str, **args: object) -> Said:
    """`args`: what stands in the braces of the sentence of `code` (hbcore.messages)."""
    return Said(code=code, text=say(code, **args))


class ControlError(Exception):
    """`code` is stable, for programs; str() is for people. `text`: the node's own sentence, already cleaned."""

    def __init__(self, code: str, text: str = "", /, **args: object) -> None:
        super().__init__(code)
        self.code = code
        self.text = retold(text, code) if text else say(code, **args)

    def __str__(self) -> str:
        return self.text

    @property
    def said(self) -> Said:
        return Said(code=self.code, text=self.text)


def unrefused(answer: bytes) -> msgspec.Raw:
    """JSON in which a program of ours answers. Raises the ControlError that it has in its place: {"error": Said}."""
    if answer.startswith(b'{"error":'):
        said = msgspec.json.decode(answer, type=dict[str, Said])["error"]
        raise ControlError(said.code, said.text)
    return msgspec.Raw(answer)
