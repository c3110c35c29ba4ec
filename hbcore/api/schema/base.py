"""The base classes of the API's messages, and the types that several topics share."""

from __future__ import annotations

from typing import ClassVar, Literal

import msgspec
from msgspec import UNSET, UnsetType
from msgspec.structs import force_setattr

from hbcore.messages.coded_text import CodedText, MessageRef, is_within_limits, with_ref

Role = Literal["viewer", "operator", "admin"]
Operation = Literal["start", "stop", "monitor"]


class ApiStruct(msgspec.Struct, frozen=True, kw_only=True, gc=False):
    """Base of all messages. They are immutable and keyword-only, and decoding ignores unknown fields."""


class TextStruct(ApiStruct, frozen=True, kw_only=True):
    """Base of the structures that carry a message.

    The field named by `TEXT_FIELD` has the text. The field with the suffix "_ref" has the code and arguments, from
    which a client translates it. Assigning a `CodedText` to the first fills in the second. The reference is absent for
    free text, and is dropped if it is too large. Its code may differ from the structure's own `code`.
    """

    TEXT_FIELD: ClassVar[str] = "text"

    def __post_init__(self) -> None:
        name = self.TEXT_FIELD
        text = getattr(self, name)
        if isinstance(text, CodedText):
            force_setattr(self, name, str(text))
            force_setattr(self, f"{name}_ref", text.ref)
        ref = getattr(self, f"{name}_ref")
        if ref is not UNSET and not is_within_limits(ref):
            force_setattr(self, f"{name}_ref", UNSET)

    def __hash__(self) -> int:
        return hash(getattr(self, self.TEXT_FIELD))  # the default would fail on the reference, which is a dict

    @property
    def coded(self) -> str:
        """The message text as a string that also carries its code and arguments, so that it stays translatable."""
        ref = getattr(self, f"{self.TEXT_FIELD}_ref")
        return with_ref(getattr(self, self.TEXT_FIELD) or "", None if ref is UNSET else ref)


class Message(TextStruct, frozen=True, kw_only=True):
    """A human-readable message with a code for programs.

    Attributes:
        code: An identifier. Match on this, not on the text.
        text: The message in English.
        text_ref: The catalog code and arguments from which a client can translate `text`. Absent for free text. Every
            field with the suffix "_ref" in this API works the same way.
    """

    code: str
    text: str
    text_ref: MessageRef | UnsetType = UNSET


class ActorInfo(ApiStruct, frozen=True, kw_only=True):
    """The user and program that issued a command.

    With hbcored, `uid`, `login` and `name` are derived from the kernel's credentials. The other fields are supplied by
    the client and are not verified.

    Attributes:
        uid: The user ID of the client process; null if unknown.
        login: If that is root, its login user ID, which sudo does not change; otherwise or if unknown, null.
        name: The user name of `login`, or of `uid` if there is no login user ID; "" if unknown.
        ssh: The origin of the client's SSH session, from SSH_CONNECTION; "" if there is none.
        tool: The name of the client program, such as "hbctl".
        reason: The operator's comment on the command.
    """

    uid: int | None = None
    login: int | None = None
    name: str = ""
    ssh: str = ""
    tool: str = ""
    reason: str = ""


class EmptyPayload(ApiStruct, frozen=True, kw_only=True):
    """The parameters of a method that takes none, or the result of one that returns nothing."""
