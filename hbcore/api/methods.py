"""The methods of the control API: what each takes, what it answers, and who may call it.

Owns the one table of roles and shapes that server, client and the exported schema share, and how long a request may be.
Invariant: a method that is not in the table does not exist, and roles are decided nowhere else.
Must not know sockets.
"""

from __future__ import annotations

from typing import Any

import msgspec

from hbcore.api.schema import (
    Action,
    Agent,
    AgentParams,
    AgentsParams,
    Applied,
    ApplyParams,
    DirectorsParams,
    Drafted,
    DraftParams,
    Event,
    EventsParams,
    Examined,
    ExamineParams,
    Hello,
    HelloParams,
    LvsDirector,
    Nothing,
    Outcome,
    Output,
    OutputParams,
    Past,
    PastParams,
    Plan,
    Role,
    Settled,
    SettledParams,
    Status,
    Struct,
    Surveyed,
    SurveyParams,
    Taken,
    TakeParams,
    Version,
    VersionParams,
    Written,
    WrittenParams,
)


class Method(msgspec.Struct, frozen=True):
    """`least`: the least role that may call it. `files`: about the configuration's files, and slow."""

    params: type[Struct]
    result: Any
    least: Role
    files: bool = False


METHODS: dict[str, Method] = {
    "hello": Method(HelloParams, Hello, "viewer"),
    "ping": Method(Nothing, Nothing, "viewer"),
    "status": Method(Nothing, Status, "viewer"),
    "subscribe": Method(Nothing, Status, "viewer"),
    "events": Method(EventsParams, list[Event], "viewer"),
    "output": Method(OutputParams, list[Output], "viewer"),
    "directors": Method(DirectorsParams, list[LvsDirector], "viewer"),
    "past": Method(PastParams, Past, "viewer"),
    "agents": Method(AgentsParams, list[str], "viewer"),
    "agent": Method(AgentParams, Agent, "viewer"),
    "plan": Method(Action, Plan, "viewer"),
    "settled": Method(SettledParams, Settled, "viewer"),
    "act": Method(Action, Outcome, "operator"),
    # the configuration's files, in which passwords may stand
    "survey": Method(SurveyParams, list[Surveyed], "admin", files=True),
    "written": Method(WrittenParams, Written, "admin", files=True),
    "draft": Method(DraftParams, Drafted, "admin", files=True),
    "apply": Method(ApplyParams, Applied, "admin", files=True),
    # the same, asked by other nodes
    "versions": Method(Nothing, list[Version], "admin", files=True),
    "version": Method(VersionParams, Version, "admin", files=True),
    "examine": Method(ExamineParams, Examined, "admin", files=True),
    "take": Method(TakeParams, Taken, "admin", files=True),
    "load": Method(Nothing, Nothing, "admin", files=True),
}
FILES = tuple(name for name, method in METHODS.items() if method.files)

# Sent by the server after "subscribe".
NOTES: dict[str, type[Struct]] = {"status": Status, "event": Event}

RANK: dict[Role, int] = {"viewer": 0, "operator": 1, "admin": 2}

# Bytes of a request with its line end. Only an admin's may carry a whole configuration.
LONGEST: dict[Role, int] = {"viewer": 16 << 10, "operator": 16 << 10, "admin": 640 << 10}


# Orders that belong to a change of the files, by the verb of their Action.
FOR_ADMINS = ("group-inherit",)


def may(role: Role, method: Method) -> bool:
    return RANK[role] >= RANK[method.least]


def lowered(role: Role, asked: Role | None) -> Role:
    """The lower one of two roles: a client can give up rights, but not gain any."""
    return asked if asked is not None and RANK[asked] < RANK[role] else role
