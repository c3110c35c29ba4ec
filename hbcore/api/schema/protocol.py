"""The JSON-RPC envelope, and the greetings with which a connection begins."""

from __future__ import annotations

from typing import ClassVar, Literal

import msgspec
from msgspec import UNSET, UnsetType

from hbcore.api.schema.base import ApiStruct, Role, TextStruct
from hbcore.messages.coded_text import MessageRef

API_VERSION = "1.0"
TUI_TOOL = "hbtui"  # the `HelloParams.tool` of the TUI
PeerCredential = Literal["authkeys", "witness", "server"]


class BackendCapabilities(ApiStruct, frozen=True, kw_only=True):
    """The features that the cluster software supports. A client should offer only these.

    Attributes:
        engine: "hbcore" or "pacemaker". It determines which administrative requests are supported.
        verbs: The supported values of `Action.verb`.
        queries: The supported optional queries: the methods "full-status", "output", "checks", "directors" and
            "history", and "fence-agents" for `AgentsParams.fencing`.
        options: The options of `hbctl group add` that a form should offer as fields.
    """

    engine: str
    verbs: list[str]
    queries: list[str] = []
    options: list[str] = msgspec.field(default_factory=lambda: ["prefer", "name", "note"])


class ServerHello(ApiStruct, frozen=True, kw_only=True):
    """The first line that the server sends, on the socket or through `hbctl stdio`, and the result of "hello".

    Attributes:
        product: Always "hbcore", whichever backend is in use.
        version: The server's hbcore release.
        api: The API version, as MAJOR.MINOR. Client and server must have the same major version.
        role: The client's role. A viewer can read and preview, an operator can also execute actions, and an admin can
            also read and change the configuration.
        node: The name of the responding node.
        cluster: The name of its cluster.
        capabilities: The supported features; null if the server predates this field.
        peer_credential: On a connection through the tunnel, what the responding node has proved; otherwise null. The
            caller's own tunnel sets it in the first line, and it must be ignored in the result of "hello".
    """

    product: str
    version: str
    api: str
    role: Role
    node: str = ""
    cluster: str = ""
    capabilities: BackendCapabilities | None = None
    peer_credential: PeerCredential | None = None


class HelloParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "hello", with which a client introduces itself.

    Attributes:
        role: The role to use for the rest of the connection. It can only lower the current role; null keeps it.
        tool: The name of the client program, which is recorded with its commands. The number of clients that are
            called "hbtui" is limited, so that they leave room for commands.
        ssh: The client's SSH_CONNECTION. Only its first word, the address, is displayed. Once set, it cannot be
            changed on the same connection.
        node: Set only for connections from another cluster node, to the name of that node. The server then returns only
            its own events, output, directors and history, and sends no "status" notifications.
        witness: That node has proved a witness's credential, so the connection may still fetch committed versions
            after its role is lowered. It is ignored unless the current role is admin.
    """

    role: Role | None = None
    tool: str = ""
    ssh: str = ""
    node: str = ""
    witness: bool = False


class PingReply(ApiStruct, frozen=True, kw_only=True):
    """The result of "ping". `now` is the server's Unix time; null if it does not tell."""

    now: float | None = None


class AwaitChangeParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "await-change", which returns once the status may have changed or an event has occurred.

    A change counts if it has occurred since the previous call returned or, for the first call, since the client
    connected. A client that reads the status between its calls therefore misses none.

    Attributes:
        timeout_s: How long to wait, at most 3600. The result does not tell whether this time has passed.
    """

    timeout_s: float = 1.0


class RpcError(TextStruct, frozen=True, kw_only=True):
    """A JSON-RPC error object.

    Attributes:
        code: A standard JSON-RPC 2.0 error code, or -32000 (refused), -32001 (not permitted), -32002 (too many requests
            in progress) or -32003 (too many clients).
        message: The error message in English.
        data: The code of the error, such as "role-too-low".
    """

    TEXT_FIELD: ClassVar[str] = "message"

    code: int
    message: str
    message_ref: MessageRef | UnsetType = UNSET
    data: str = ""


ABSENT = msgspec.Raw()


class RpcRequest(ApiStruct, frozen=True, kw_only=True, tag_field="jsonrpc", tag="2.0"):
    """A JSON-RPC request. If it has no `id`, the server responds only to report an error."""

    method: str
    id: int | None = None
    params: msgspec.Raw = msgspec.Raw(b"{}")


class RpcResponse(ApiStruct, frozen=True, kw_only=True, omit_defaults=True, tag_field="jsonrpc", tag="2.0"):
    """A JSON-RPC response or notification from the server.

    A response has `id` and either `result` or `error`. A notification has `method` and `params`, and no `id`. An unused
    `result` or `params` is `ABSENT` and is omitted from the JSON, never null.
    """

    id: int | UnsetType | None = UNSET
    result: msgspec.Raw = ABSENT
    error: RpcError | None = None
    method: str | None = None
    params: msgspec.Raw = ABSENT
