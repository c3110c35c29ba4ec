"""Messages and errors of the API.

Both carry a code and its text. The text comes from `hbcore.messages` or, for a refusal, from the node that refused.
"""

from __future__ import annotations

import errno

import msgspec

from hbcore.api.sanitize import decode, sanitize_text
from hbcore.api.schema.base import Message
from hbcore.api.schema.protocol import RpcError
from hbcore.messages.coded_text import coded, localize

# A peer or the tunnel to it is unavailable, perhaps only while it reloads.
RETRYABLE_ERRORS = (
    "no-daemon",
    "no-remote-daemon",
    "no-response",
    "tunnel-no-heartbeat",
    "tunnel-unreachable",
    "tunnel-full",  # short commands may hold all connections for a moment, which must not fail a change halfway
    "lost",
    "timeout",
    "bad-response",
)
# The daemon has answered, but not with a status. That says nothing about the cluster's health.
INCONCLUSIVE_ERRORS = ("bad-response", "too-many-clients", "too-many-requests", "too-many-tuis")


def make_message(code: str, **args: object) -> Message:
    """Build the message `code` from `hbcore.messages`, with `args` as the values of its placeholders."""
    return Message(code=code, text=coded(code, **args))


class ControlError(Exception):
    """An API failure or refusal, with a `code` for programs and a message for users.

    The message is made from `code` and `args`, unless `text` is given. That must be sanitized already, and is
    translated if it is a `CodedText`.
    """

    def __init__(self, code: str, text: str = "", /, **args: object) -> None:
        super().__init__(code)
        self.code = code
        self.coded = localize(text) if text else coded(code, **args)
        self.text = str(self.coded)

    @classmethod
    def from_message(cls, message: Message) -> ControlError:
        """Build a `ControlError` from a refusal. This is the inverse of `message`."""
        return cls(message.code, message.coded)

    @classmethod
    def from_rpc(cls, error: RpcError) -> ControlError:
        """Build a `ControlError` from a server's JSON-RPC error object, removing unsafe characters from its text."""
        error = decode(msgspec.json.encode(error), RpcError)
        return cls(sanitize_text(error.data, 64) or "refused", error.coded)

    @classmethod
    def from_os_error(cls, error: OSError) -> ControlError:
        """Build a `ControlError` that names the file and the cause of a failed system call."""
        cause = error.strerror or str(error) or type(error).__name__
        if error.errno in (errno.EACCES, errno.EPERM):
            return cls("path-denied", path=error.filename or "-", error=cause)
        return cls("path-failed", path=error.filename or "-", error=cause)

    def __str__(self) -> str:
        return self.text

    @property
    def message(self) -> Message:
        return Message(code=self.code, text=self.coded)


def check_helper_reply(reply: bytes) -> msgspec.Raw:
    """Return a helper process's JSON reply unchanged, unless it reports an error.

    Raises:
        ControlError: The reply has the form {"error": Message}.
    """
    if reply.startswith(b'{"error":'):
        message = msgspec.json.decode(reply, type=dict[str, Message])["error"]
        raise ControlError.from_message(message)
    return msgspec.Raw(reply)


def describe_write_error(error: OSError) -> Message:
    """Return the file and the cause of a failure to store configuration files."""
    return make_message("receive-failed", path=error.filename or "-", error=error.strerror or error)
