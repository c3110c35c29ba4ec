"""The query for `hbctl replay`, which examines a node's recordings."""

from __future__ import annotations

from typing import Annotated

from msgspec import Meta, Struct, field

from hbcore.api.requests.base import QueryRequest


class ReplayDecision(Struct, frozen=True):
    """A decision of the engine, as a message code and text. `at` is in Unix seconds."""

    at: float
    code: str
    text: str


class ReplayDifference(Struct, frozen=True):
    """A step whose replayed effects differ from the recorded ones.

    Attributes:
        at: The time of the step in Unix seconds.
        recorded: Descriptions of the effects that only the recording has.
        replayed: Descriptions of the effects that only the replay has.
    """

    at: float
    recorded: list[str]
    replayed: list[str]


class ReplayResult(Struct):
    """The result of replaying one recording.

    Attributes:
        path: The recording's file.
        node: The node that made the recording.
        release: The software version that made the recording.
        steps: The number of steps replayed.
        decisions: The replayed decisions within the requested period.
        differing: The number of steps that differ from the recording.
        first_difference: The first such step, if any.
        error: The error that ended the replay early, or "".
        recorded: The decisions as they were made, if the replay has failed, or differs from another release.
    """

    path: str
    node: str
    release: str
    steps: int = 0
    decisions: list[ReplayDecision] = field(default_factory=list)
    differing: int = 0
    first_difference: ReplayDifference | None = None
    error: str = ""
    recorded: list[ReplayDecision] | None = None

    @property
    def is_identical(self) -> bool:
        return not self.differing and not self.error


class ReplayRecordings(QueryRequest[list[ReplayResult]], frozen=True, kw_only=True):
    """Run recordings through the node's engine, and compare its decisions with the recorded ones.

    Attributes:
        file: The path of a recording on the node; "" for the node's own recordings.
        since: The Unix time from which to report decisions, and to select the node's own recordings.
    """

    COMMAND = "replay"

    file: Annotated[str, Meta(max_length=4096)] = ""
    since: float = 0.0
