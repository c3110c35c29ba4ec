"""The methods of the control API, with their parameters, results and required roles.

The server, the client and the exported JSON Schema all use `METHODS`. A method that is not in this table does not
exist, and the role that a request requires is defined only in this module.
"""

from __future__ import annotations

import contextlib
from typing import Any

import msgspec

from hbcore.api.errors import ControlError
from hbcore.api.sanitize import MalformedMessageError, decode, decode_envelope, sanitize_text
from hbcore.api.schema.actions import (
    Action,
    ActionPlan,
    ActionResponse,
    ExclusionAnswer,
    ExclusionParams,
    PlannedEffect,
    SettleParams,
    SettleResult,
)
from hbcore.api.schema.agents import (
    AgentDetails,
    AgentParams,
    AgentsParams,
    JournalExcerpt,
    JournalParams,
    OperationOutput,
    OutputParams,
)
from hbcore.api.schema.base import ApiStruct, EmptyPayload, Role
from hbcore.api.schema.changes import (
    ApplyParams,
    DraftParams,
    DraftResult,
    JobParams,
    JobStatus,
    QueryParams,
    RequestParams,
)
from hbcore.api.schema.events import (
    ArchivePage,
    ArchiveParams,
    ClusterEvent,
    EventsParams,
    HistoryParams,
    HistorySegment,
    RecoveryEventParams,
)
from hbcore.api.schema.lvs import DirectorsParams, LvsDirector
from hbcore.api.schema.protocol import AwaitChangeParams, HelloParams, PingReply, ServerHello
from hbcore.api.schema.replication import (
    ConfigVersionInfo,
    ConfigVersionParams,
    ConfigVersionsParams,
    ExpectChangeParams,
    ForecastParams,
    InstallConfigParams,
    InstallConfigResult,
    SecretsParams,
    SecretsResult,
    ValidateConfigParams,
    ValidateConfigResult,
)
from hbcore.api.schema.status import ChecksParams, CheckStatus, ClusterStatus, FullStatusParams, StatusForPeer


class MethodSpec(msgspec.Struct, frozen=True):
    """The signature and access rule of one API method.

    Attributes:
        params: The type of its parameters.
        result: The type of its result.
        min_role: The lowest role that may call it.
        is_config: It reads or changes the configuration, and may be slow.
    """

    params: type[ApiStruct]
    result: Any
    min_role: Role
    is_config: bool = False


METHODS: dict[str, MethodSpec] = {
    "hello": MethodSpec(HelloParams, ServerHello, "viewer"),
    "ping": MethodSpec(EmptyPayload, PingReply, "viewer"),
    "status": MethodSpec(EmptyPayload, ClusterStatus, "viewer"),
    "full-status": MethodSpec(FullStatusParams, ClusterStatus, "viewer"),
    "subscribe": MethodSpec(EmptyPayload, ClusterStatus, "viewer"),
    "await-change": MethodSpec(AwaitChangeParams, EmptyPayload, "viewer"),
    "events": MethodSpec(EventsParams, list[ClusterEvent], "viewer"),
    "output": MethodSpec(OutputParams, list[OperationOutput], "viewer"),
    "checks": MethodSpec(ChecksParams, list[CheckStatus], "viewer"),
    "directors": MethodSpec(DirectorsParams, list[LvsDirector], "viewer"),
    "history": MethodSpec(HistoryParams, HistorySegment, "viewer"),
    "archive": MethodSpec(ArchiveParams, ArchivePage, "viewer"),
    "agents": MethodSpec(AgentsParams, list[str], "viewer"),
    "agent": MethodSpec(AgentParams, AgentDetails, "viewer"),
    "plan": MethodSpec(Action, ActionPlan, "viewer"),
    "act": MethodSpec(Action, ActionResponse, "operator"),
    "wait": MethodSpec(SettleParams, SettleResult, "operator"),  # with Pacemaker, it completes a move in the CIB
    "fence-peer": MethodSpec(ExclusionParams, ExclusionAnswer, "admin"),  # it can cause the peer to be fenced
    "journal": MethodSpec(JournalParams, JournalExcerpt, "admin"),  # a service may log its users' data
    # These require the admin role, because the configuration may contain passwords.
    "query": MethodSpec(QueryParams, Any, "admin", is_config=True),
    "draft": MethodSpec(DraftParams, DraftResult, "admin", is_config=True),
    "apply": MethodSpec(ApplyParams, JobStatus, "admin", is_config=True),
    "job": MethodSpec(JobParams, JobStatus, "admin", is_config=True),
    # A node calls this on the others to answer "full-status". A group that runs elsewhere is only outlined.
    "status-for-merging": MethodSpec(EmptyPayload, StatusForPeer, "viewer"),
    # Nodes call these on each other to replicate the configuration.
    "versions": MethodSpec(ConfigVersionsParams, list[ConfigVersionInfo], "admin", is_config=True),
    "version": MethodSpec(ConfigVersionParams, ConfigVersionInfo, "admin", is_config=True),
    "expect-change": MethodSpec(ExpectChangeParams, EmptyPayload, "admin", is_config=True),
    "validate-config": MethodSpec(ValidateConfigParams, ValidateConfigResult, "admin", is_config=True),
    "forecast-config": MethodSpec(ForecastParams, list[PlannedEffect], "admin", is_config=True),
    "install-config": MethodSpec(InstallConfigParams, InstallConfigResult, "admin", is_config=True),
    "secrets": MethodSpec(SecretsParams, SecretsResult, "admin", is_config=True),
    "load-config": MethodSpec(EmptyPayload, EmptyPayload, "admin", is_config=True),
    # The job that resolves a DRBD split brain calls this on its own node.
    "log-recovery": MethodSpec(RecoveryEventParams, EmptyPayload, "admin", is_config=True),
}
CONFIG_METHODS = tuple(name for name, method in METHODS.items() if method.is_config)
REQUEST_METHODS = tuple(name for name, method in METHODS.items() if issubclass(method.params, RequestParams))

# Sent by the server after "subscribe".
NOTIFICATIONS: dict[str, type[ApiStruct]] = {"status": ClusterStatus, "event": ClusterEvent}

ROLE_RANK: dict[Role, int] = {"viewer": 0, "operator": 1, "admin": 2}

# The maximum length of a request, including its newline. Only an admin needs to send a whole configuration.
MAX_REQUEST_BYTES: dict[Role, int] = {"viewer": 16 << 10, "operator": 16 << 10, "admin": 640 << 10}


# Values of `Action.verb` that require the admin role, because they are part of a configuration change or give up data.
ADMIN_VERBS = ("drbd-promote",)


def require_role(role: Role, method: str) -> None:
    """Raise ControlError unless `role` may call a method of `METHODS`."""
    if ROLE_RANK[role] < ROLE_RANK[required := METHODS[method].min_role]:
        raise ControlError("role-too-low", method=method, role=role, required_role=required)


def is_open_to_witness(method: str, params: bytes) -> bool:
    """True for the calls beyond the viewer role with which a witness catches up. They never return a server's ha.cf."""
    with contextlib.suppress(MalformedMessageError):
        if method == "versions":
            return decode(params, ConfigVersionsParams).for_witness
        if method == "version":
            decoded = decode(params, ConfigVersionParams)
            return bool(decoded.id) and decoded.for_witness
    return False


def decode_params(method: str, data: bytes) -> ApiStruct:
    """Decode and sanitize the parameters of a call. An administrative request and its reason are left to the worker.

    Raises:
        MalformedMessageError: They are invalid.
    """
    params_type = METHODS[method].params
    if not issubclass(params_type, RequestParams):
        return decode(data, params_type)
    params = decode_envelope(data, params_type)
    return msgspec.structs.replace(params, config_dir=sanitize_text(params.config_dir))


def lower_role(role: Role, requested: Role | None) -> Role:
    """Return the lower of two roles: a client can give up privileges, but cannot gain any."""
    return requested if requested is not None and ROLE_RANK[requested] < ROLE_RANK[role] else role
