"""What can go wrong between a window and a node, as one exception with a code.

Owns ControlError. Invariant: it always has a sentence, from `words` or, for a refusal, from the node itself.
Must not know transports.
"""

from __future__ import annotations

import msgspec

from hbcore.api.schema import Said
from hbcore.messages import say
from hbcore.messages.i18n import retold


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
