"""A roll, which runs a command on each node in turn and reboots it (docs/design/administration.md#rolls).

A client gets the plan from any node with `PreviewRoll`, and sends it to every node with `JoinRoll`. From then on, the
nodes need no client. `DescribeRoll` returns the progress of one node.
"""

from __future__ import annotations

from collections.abc import Iterable, Iterator
from typing import Annotated, Any

from msgspec import Meta
from msgspec.structs import replace

from hbcore.api.errors import ControlError
from hbcore.api.requests.base import ChangeRequest, OptionSet, QueryRequest
from hbcore.api.schema.actions import PlannedEffect
from hbcore.api.schema.base import ApiStruct, Message
from hbcore.api.schema.changes import JobId
from hbcore.api.schema.status import RollStatus, RollStep
from hbcore.messages.time_format import format_duration_option
from hbcore.redact import has_command_secret, redact_by_context

REASON = "hbctl cluster roll"  # begins the reason of each command that a roll sends
MAX_COMMAND_BYTES = 16 << 10
DEFAULT_TIMEOUT_S = 900  # a server may spend ten minutes in its firmware
MAX_TIMEOUT_S = 86400

_Name = Annotated[str, Meta(min_length=1, max_length=255)]


class RollOptions(OptionSet, frozen=True, kw_only=True):
    """What the user has asked for.

    Attributes:
        run: The command for `/bin/sh -c`; empty for none. It is binary, so that it arrives as it was typed.
        reboot: Reboot each node after the command.
        stop_manual: The consent to stop each group that cannot leave its node, for the turn of that node.
        place: The node on which a group should end, by group. The others end where they began.
        skip: The nodes to leave alone.
        timeout: How many seconds a node may take to return, and to pass its checks. The command has no limit.
    """

    run: Annotated[bytes, Meta(max_length=MAX_COMMAND_BYTES)] = b""
    reboot: bool = False
    stop_manual: bool = False
    place: dict[_Name, _Name] = {}
    skip: list[_Name] = []
    timeout: Annotated[int, Meta(ge=1, le=MAX_TIMEOUT_S)] = DEFAULT_TIMEOUT_S

    def require_no_password(self) -> None:
        """Raise ControlError if the command has a password that would be refused in a hook.

        The command is an argument of the shell on each node, and every user there can read those (proc(5)).
        """
        if has_command_secret(["/bin/sh", "-c", self.run.decode(errors="replace")]):
            raise ControlError("roll-has-password")

    @property
    def has_secret(self) -> bool:
        """True if the command may contain a secret. Unlike `require_no_password`, this also suspects a checksum."""
        text = self.run.decode(errors="replace")
        return redact_by_context(text) != text

    @property
    def shown_command(self) -> str:
        """The command for display: on one line, with secrets masked, and with escapes for invisible characters."""
        text = redact_by_context(self.run.decode(errors="backslashreplace"))
        return "".join(char if char.isprintable() else char.encode("unicode_escape").decode() for char in text)


def parse_placements(words: Iterable[str]) -> dict[str, str]:
    """Return `RollOptions.place` for words of the form GROUP=NODE. Raises ControlError for any other word."""
    place = {}
    for word in words:
        group, _, node = word.rpartition("=")
        if not (group and node):
            raise ControlError("roll-usage-place", text=word)
        place[group] = node
    return place


class RollTurn(ApiStruct, frozen=True, kw_only=True):
    """What is expected to happen to the groups while one node has its turn.

    Attributes:
        node: The node.
        stays_standby: It is in standby already, and remains so.
        moves: The moves and restarts that its standby causes. They are reversed at the end of the turn.
        placed: The moves that `RollOptions.place` causes, which are not reversed.
        manual: The groups that the roll stops, because they cannot leave the node.
        dependents: The groups that are down meanwhile, because they need one of those.
    """

    node: _Name
    stays_standby: bool = False
    moves: list[PlannedEffect] = []
    placed: list[PlannedEffect] = []
    manual: list[str] = []
    dependents: list[str] = []


class RollPlan(ApiStruct, frozen=True, kw_only=True):
    """The result of `PreviewRoll`.

    Attributes:
        cluster: As in `ClusterStatus`.
        options: The options, with the IDs of groups and the full names of nodes.
        turns: The turns, in order.
        warnings: What the user should know before confirming.
    """

    cluster: str
    options: RollOptions
    turns: list[RollTurn] = []
    warnings: list[Message] = []

    @property
    def order(self) -> list[str]:
        return [turn.node for turn in self.turns]


class GroupOrigin(ApiStruct, frozen=True, kw_only=True):
    """Where a group ran before a standby moved it.

    Attributes:
        node: The node on which it ran, or was promoted.
        is_held: Its automatic failback was suspended there.
        pin: Its pin at that time, as the fields of a setting in an undo record; empty for none.
    """

    node: str
    is_held: bool = False
    pin: tuple[str | int | bool, ...] = ()


class TurnState(ApiStruct, frozen=True, kw_only=True):
    """What a node has to remember during its turn. Each change to the cluster is recorded before it is made.

    Attributes:
        was_standby: The node was in standby when its turn began.
        problems: The cluster's health problems at that time, each as its code, a space and its subject.
        standby_problems: Likewise, once the node was in standby.
        passing: The groups whose health checks passed on the node.
        clones: The clones that had an instance on the node.
        promotable: Those whose instance could have been promoted.
        origins: The groups to take back, by ID.
        stopped: The groups that the roll has stopped, and has not started again.
        pinned: The node on which the roll has pinned a group after a failure, by group.
        holds_standby: The roll has put the node in standby, and has not brought it online again.
        has_run: The command has succeeded.
        has_rebooted: The node has booted since.
    """

    was_standby: bool = False
    problems: list[str] = []
    standby_problems: list[str] = []
    passing: list[str] = []
    clones: list[str] = []
    promotable: list[str] = []
    origins: dict[str, GroupOrigin] = {}
    stopped: list[str] = []
    pinned: dict[str, str] = {}
    holds_standby: bool = False
    has_run: bool = False
    has_rebooted: bool = False


class RollRecord(ApiStruct, frozen=True, kw_only=True):
    """One node's record of its latest roll.

    Attributes:
        id: Identifies the roll.
        node: The node that keeps this record.
        plan: The plan that the user has confirmed.
        is_pacemaker: Pacemaker manages the node.
        by: The user who has started the roll; "" if unknown.
        reason: That user's comment.
        started_at: Unix time at which the node got the plan.
        attempt: 1, plus the number of times that the roll has been resumed.
        has_begun: The node's worker has begun this attempt.
        step: The step of this node.
        step_at: Unix time at which it began.
        state: The details of this node's turn; null until that begins.
        obstacle: What the step is waiting for; null if nothing.
        turns_done: How many turns this node knows to be complete.
        watched_step: The last known step of the node whose turn is next, if that is another one.
        failure: Why this attempt has stopped; null if it has not.
        is_abandoned: A user has ended the roll.
    """

    id: JobId
    node: str
    plan: RollPlan
    is_pacemaker: bool = False
    by: str = ""
    reason: str = ""
    started_at: float = 0.0
    attempt: int = 1
    has_begun: bool = False
    step: RollStep = "waiting"
    step_at: float = 0.0
    state: TurnState | None = None
    obstacle: Message | None = None
    turns_done: int = 0
    watched_step: RollStep = "waiting"
    failure: Message | None = None
    is_abandoned: bool = False

    @property
    def is_complete(self) -> bool:
        """True if every node has had its turn."""
        return self.turns_done == len(self.plan.turns)

    @property
    def is_over(self) -> bool:
        """True if the roll can neither continue nor be resumed."""
        return self.is_complete or self.is_abandoned

    def to_status(self) -> RollStatus:
        status = RollStatus(id=self.id, attempt=self.attempt, state="running", step=self.step)
        if self.is_over:
            return replace(status, state="done" if self.is_complete else "abandoned")
        return status if self.failure is None else replace(status, state="stopped", failure=self.failure)


class RollLogEntry(ApiStruct, frozen=True, kw_only=True, omit_defaults=True):
    """One line of a node's log: either the command's output, or a message of the roll.

    Attributes:
        at: Unix time.
        output: A line that the command has printed, with secrets masked.
        message: What the roll has done; null for output.
    """

    at: float
    output: str = ""
    message: Message | None = None


class RollReport(ApiStruct, frozen=True, kw_only=True):
    """The result of `DescribeRoll`.

    Attributes:
        record: The node's record; null if it has never taken part in a roll.
        is_active: Its worker is running.
        log: The next entries of its log.
        offset: The `DescribeRoll.offset` that returns the entries after those.
        has_more: There are such entries already.
    """

    record: RollRecord | None = None
    is_active: bool = False
    log: list[RollLogEntry] = []
    offset: int = 0
    has_more: bool = False


class PreviewRoll(QueryRequest[RollPlan], frozen=True, kw_only=True):
    """Plan a roll with these `options`. It is refused if a turn would cost quorum or a group's last eligible node."""

    COMMAND = "cluster roll"

    options: RollOptions


class DescribeRoll(QueryRequest[RollReport], frozen=True, kw_only=True):
    """Return the node's part in its latest roll.

    Attributes:
        offset: The position from which to return the log; null for no entries.
        id: The roll to which `offset` refers. The log of another one is returned from its beginning.
    """

    COMMAND = "cluster roll"

    offset: Annotated[int, Meta(ge=0, lt=2**32)] | None = None
    id: str = ""


class JoinRoll(ChangeRequest, frozen=True, kw_only=True):
    """Make this node take part in a roll. The first turn begins once every node of the plan has joined.

    Attributes:
        id: 16 random hexadecimal digits, which are the same for all nodes.
        node: The name of this node.
        plan: The result of `PreviewRoll`.
        replaces: An earlier roll that another node knows to be over, although this one may not.
    """

    COMMAND = "cluster roll"

    id: JobId
    node: str
    plan: RollPlan
    replaces: str = ""

    def list_arguments(self) -> Iterator[str]:
        return self._format_struct(self.plan.options)

    def format_field(self, name: str, value: Any) -> Iterator[str]:
        if name == "run":
            yield from ("--run", self.plan.options.shown_command)
        elif name == "place":
            for group, node in value.items():
                yield from ("--place", f"{group}={node}")
        else:
            yield from super().format_field(name, format_duration_option(value) if name == "timeout" else value)


class ResumeRoll(ChangeRequest, frozen=True, kw_only=True):
    """Make this node continue a roll that has stopped. It goes on once every node of the plan has been resumed.

    Attributes:
        id: The roll.
        attempt: The new `RollRecord.attempt`, which is the same for all nodes.
    """

    COMMAND = "cluster roll"

    id: JobId
    attempt: int

    def list_arguments(self) -> Iterator[str]:
        yield "--resume"


class AbandonRoll(ChangeRequest, frozen=True, kw_only=True):
    """End the roll `id` on this node. A command that is running there is not interrupted."""

    COMMAND = "cluster roll"

    id: JobId

    def list_arguments(self) -> Iterator[str]:
        yield "--abandon"
