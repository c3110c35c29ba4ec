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
    ActionPlan,
    ActionResponse,
    AgentDetails,
    AgentParams,
    AgentsParams,
    ApiStruct,
    ApplyParams,
    ApplyResult,
    ClusterEvent,
    ClusterStatus,
    ConfigVersionInfo,
    ConfigVersionParams,
    DirectorsParams,
    DraftParams,
    DraftResult,
    EmptyPayload,
    EventsParams,
    GroupConfigInfo,
    GroupConfigParams,
    HelloParams,
    HistoryParams,
    HistorySegment,
    InstallConfigParams,
    InstallConfigResult,
    InventoryParams,
    LvsDirector,
    NodeInventory,
    OperationOutput,
    OutputParams,
    Role,
    ServerHello,
    SettleParams,
    SettleResult,
    ValidateConfigParams,
    ValidateConfigResult,
)


class MethodSpec(msgspec.Struct, frozen=True):
    """`least`: the least role that may call it. `files`: about the configuration's files, and slow."""

    params: type[ApiStruct]
    result: Any
    min_role: Role
    is_config: bool = False


METHODS: dict[str, MethodSpec] = {
    "hello": MethodSpec(HelloParams, ServerHello, "viewer"),
    "ping": MethodSpec(EmptyPayload, EmptyPayload, "viewer"),
    "status": MethodSpec(EmptyPayload, ClusterStatus, "viewer"),
    "subscribe": MethodSpec(EmptyPayload, ClusterStatus, "viewer"),
    "events": MethodSpec(EventsParams, list[ClusterEvent], "viewer"),
    "output": MethodSpec(OutputParams, list[OperationOutput], "viewer"),
    "directors": MethodSpec(DirectorsParams, list[LvsDirector], "viewer"),
    "past": MethodSpec(HistoryParams, HistorySegment, "viewer"),
    "agents": MethodSpec(AgentsParams, list[str], "viewer"),
    "agent": MethodSpec(AgentParams, AgentDetails, "viewer"),
    "plan": MethodSpec(Action, ActionPlan, "viewer"),
    "settled": MethodSpec(SettleParams, SettleResult, "viewer"),
    "act": MethodSpec(Action, ActionResponse, "operator"),
    # the configuration's files, in which passwords may stand
    "survey": MethodSpec(InventoryParams, list[NodeInventory], "admin", is_config=True),
    "written": MethodSpec(GroupConfigParams, GroupConfigInfo, "admin", is_config=True),
    "draft": MethodSpec(DraftParams, DraftResult, "admin", is_config=True),
    "apply": MethodSpec(ApplyParams, ApplyResult, "admin", is_config=True),
    # the same, asked by other nodes
    "versions": MethodSpec(EmptyPayload, list[ConfigVersionInfo], "admin", is_config=True),
    "version": MethodSpec(ConfigVersionParams, ConfigVersionInfo, "admin", is_config=True),
    "examine": MethodSpec(ValidateConfigParams, ValidateConfigResult, "admin", is_config=True),
    "take": MethodSpec(InstallConfigParams, InstallConfigResult, "admin", is_config=True),
    "load": MethodSpec(EmptyPayload, EmptyPayload, "admin", is_config=True),
}
CONFIG_METHODS = tuple(name for name, method in METHODS.items() if method.is_config)

# Sent by the server after "subscribe".
NOTIFICATIONS: dict[str, type[ApiStruct]] = {"status": ClusterStatus, "event": ClusterEvent}

ROLE_RANK: dict[Role, int] = {"viewer": 0, "operator": 1, "admin": 2}

# Bytes of a request with its line end. Only an admin's may carry a whole configuration.
MAX_REQUEST_BYTES: dict[Role, int] = {"viewer": 16 << 10, "operator": 16 << 10, "admin": 640 << 10}


# Orders that belong to a change of the files, by the verb of their Action.
ADMIN_VERBS = ("group-inherit",)


def can_call(role: Role, method: MethodSpec) -> bool:
    return ROLE_RANK[role] >= ROLE_RANK[method.min_role]


def lower_role(role: Role, requested: Role | None) -> Role:
    """The lower one of two roles: a client can give up rights, but not gain any."""
    return requested if requested is not None and ROLE_RANK[requested] < ROLE_RANK[role] else role
