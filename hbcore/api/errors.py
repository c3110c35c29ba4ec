"""Messages and errors of the API.

Both carry a code and its text. The text comes from `hbcore.messages` or, for a refusal, from the node that refused.
"""

from __future__ import annotations

import msgspec

from hbcore.api.sanitize import clean, decode
from hbcore.api.schema import RpcError, Said
from hbcore.messages.coded_text import coded, localize


def said(code: str, **args: object) -> Said:
    """`args`: what stands in the braces of the sentence of `code` (hbcore.messages)."""
    return Said(code=code, text=coded(code, **args))


class ControlError(Exception):
    """`code` is stable, for programs; str() is for people.

    The message is made from `code` and `args`, unless `text` is given. That must be sanitized already, and is
    translated if it is a `CodedText`.
    """

    def __init__(self, code: str, text: str = "", /, **args: object) -> None:
        super().__init__(code)
        self.code = code
        self.coded = localize(text) if text else coded(code, **args)
        self.text = str(self.coded)

    @classmethod
    def from_rpc(cls, error: RpcError) -> ControlError:
        """Convert a server's error object, which has not been sanitized."""
        error = decode(msgspec.json.encode(error), RpcError)
        return cls(clean(error.data, 64) or "refused", error.coded)

    def __str__(self) -> str:
        return self.text

    @property
    def said(self) -> Said:
        return Said(code=self.code, text=self.coded)


def unrefused(answer: bytes) -> msgspec.Raw:
    """JSON in which a program of ours answers. Raises the ControlError that it has in its place: {"error": Said}."""
    if answer.startswith(b'{"error":'):
        said = msgspec.json.decode(answer, type=dict[str, Said])["error"]
        raise ControlError(said.code, said.coded)
    return msgspec.Raw(answer)
