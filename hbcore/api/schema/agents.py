"""Resource agents: their metadata, their output and the journals of their services."""

from __future__ import annotations

from typing import ClassVar, Literal

from msgspec import UNSET, UnsetType

from hbcore.api.schema.base import ApiStruct, Message, Operation, TextStruct
from hbcore.messages.coded_text import MessageRef

HOOKS_RESOURCE = "hooks"  # as `OutputParams.resource`, selects the hooks of a group
AgentClass = Literal["script", "lsb", "ocf", "systemd"]


class OutputParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "output", which returns the output of a resource's latest operations.

    Attributes:
        resource: The name of a resource in `group`, or "hooks" for its hooks.
        operation: The operation of interest; null for all.
    """

    group: str
    resource: str
    operation: Operation | None = None


class OperationOutput(TextStruct, frozen=True, kw_only=True):
    """The result and output of the latest run of one resource operation on one node.

    Attributes:
        outcome: "ok" or "failed"; for a monitor operation, "running", "stopped", "unknown" or "unproved" (it
            succeeded, but the script may not implement it).
        exit_code: The exit code, or the negated number of the signal that ended the process; null if there was neither.
        detail: A description of the outcome.
        at: Unix time at which the operation finished.
        duration_ms: Its duration.
        lines: The last 64 KiB of its output. A very long line is split into several entries.
        node: The node on which it ran.
        event: For a command of a hook, its event, such as "active"; `operation` is then "start". Otherwise "".
    """

    TEXT_FIELD: ClassVar[str] = "detail"

    group: str
    resource: str
    operation: Operation
    outcome: str
    exit_code: int | None
    detail: str
    detail_ref: MessageRef | UnsetType = UNSET
    at: float
    duration_ms: float
    lines: list[str]
    node: str = ""
    event: str = ""


MAX_LOG_ENTRIES = 2000


class JournalParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "journal", which returns entries of a service's journal, and of the log files in its profile.

    Attributes:
        group: The ID of a group.
        resource: The name of a resource in `group`; for a Pacemaker clone, without "@NODE". "" with `check`.
        node: The node whose journal to read; "" for the responding node. With Pacemaker, it must be that node.
        after: The `cursor` of an earlier result, to get the entries that follow it; "" for the last entries.
        check: The name of a health check of `group`, to read the logs of the service that it watches.
        limit: The maximum number of entries from the journal and from each file, up to 2000.
        failed_at: A Unix time. A log without a cursor then also has up to `limit` entries from before that time.
        files_after: Like `after`, for each `LogFileExcerpt.path` that has a cursor. If null, no file is read.
    """

    group: str
    resource: str
    node: str = ""
    after: str = ""
    check: str = ""
    limit: int = 100
    failed_at: float | None = None
    files_after: dict[str, str] | None = None


class JournalEntry(ApiStruct, frozen=True, kw_only=True):
    """One message in a unit's journal, or one line of a log file.

    Attributes:
        at: Its Unix time. A line without one has that of the line before it.
        source: The name of the program that wrote it, as that program gives it; or the name of the file.
        text: Its first 1000 bytes, without control characters and with known secrets masked. "[...]" stands for text
            that is left out.
    """

    at: float
    source: str
    text: str


class LogFileExcerpt(ApiStruct, frozen=True, kw_only=True):
    """Consecutive lines of one log file. `entries`, `cursor` and `has_more` are as in `JournalExcerpt`.

    Attributes:
        path: The file or directory, as the service's profile names it.
        error: Why it could not be read; otherwise null.
    """

    path: str
    entries: list[JournalEntry] = []
    cursor: str = ""
    has_more: bool = False
    error: Message | None = None


class JournalExcerpt(ApiStruct, frozen=True, kw_only=True):
    """Consecutive entries of the logs of one service on one node.

    Attributes:
        node: The node on which they were written.
        unit: The name of the unit; "" if the resource has none, or if none was found for the check.
        entries: The entries of the journal, oldest first.
        cursor: The position of the last entry that has been returned so far; "" if there is none.
        resource: In the output of hbctl, the name of the resource; otherwise "".
        error: Why the journal could not be read; otherwise null. Without `files_after`, the request fails instead.
        check: In the output of hbctl, the name of the check; otherwise "".
        has_more: The limit was reached. There may be later entries if a cursor was given, and otherwise earlier ones.
        files: The log files that exist. Null if none were requested, or if the node's release does not read them.
        is_guess: Nothing listens where the check connects, and `unit` is only the known service that has changed last.
    """

    node: str
    unit: str = ""
    entries: list[JournalEntry] = []
    cursor: str = ""
    resource: str = ""
    error: Message | None = None
    check: str = ""
    has_more: bool = False
    files: list[LogFileExcerpt] | None = None
    is_guess: bool = False


class AgentsParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "agents", which lists the names of the installed agents.

    Attributes:
        kind: List only agents of this class; null for all classes.
        fencing: List fence agents instead of resource agents. Only the Pacemaker backend returns any.
    """

    kind: AgentClass | None = None
    fencing: bool = False


class AgentParams(ApiStruct, frozen=True, kw_only=True):
    """Parameters of "agent", which describes one agent.

    Attributes:
        name: The agent as written in haresources: "ocf:heartbeat:Filesystem", "systemd:apache2", "lsb:nginx" or the
            name of a script. With Pacemaker, also a fence agent such as "stonith:fence_ipmilan".
    """

    name: str


class AgentParameter(ApiStruct, frozen=True, kw_only=True):
    """One parameter of an agent, from its metadata.

    Attributes:
        type: The declared type of the value, such as "string", "integer" or "boolean".
        default: The default value; null if there is none.
        summary: A one-line description.
        description: The long description.
        choices: The permitted values if the type is "select"; otherwise empty.
    """

    name: str
    required: bool
    type: str
    default: str | None
    summary: str
    description: str
    choices: list[str] = []


class AgentDetails(ApiStruct, frozen=True, kw_only=True):
    """The description of an agent.

    Attributes:
        kind: The calling convention: "heartbeat", "lsb", "ocf" or "systemd"; "drbd" for the built-in `drbddisk`;
            "stonith" for a Pacemaker fence agent.
        path: The path of the agent on the responding node; "" if unknown.
        summary: A one-line description.
        description: The lines of the long description.
        parameters: Its parameters, required ones first.
        problem: Why the description is missing or incomplete; otherwise null.
    """

    name: str
    kind: str
    path: str
    summary: str
    description: list[str]
    parameters: list[AgentParameter]
    problem: Message | None = None
