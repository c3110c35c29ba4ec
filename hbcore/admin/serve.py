"""Serve the API methods that carry administrative requests, with the privileges of this process.

There are two entry points. Either backend runs `main` with the arguments BACKEND METHOD for each call, with the
parameters on stdin and the reply on stdout. `hbctl stdio --direct` calls `serve_client`, which speaks the API's
protocol itself and therefore needs no daemon.

The Pacemaker backend also runs `main` for "agents" and "agent", which hbcored answers from its own catalog.
"""

from __future__ import annotations

import asyncio
import contextlib
import os
import sys
from typing import Any, BinaryIO

import msgspec
from msgspec.structs import replace

from hbcore import __version__
from hbcore.admin import dispatch, local_daemon
from hbcore.admin.dispatch import AdminContext
from hbcore.admin.jobs import start_job
from hbcore.api.errors import ControlError
from hbcore.api.job_log import JobLogs
from hbcore.api.methods import MAX_REQUEST_BYTES, METHODS, decode_params, lower_role, require_role
from hbcore.api.requests.base import ChangeRequest, QueryRequest
from hbcore.api.requests.registry import decode_request, load_request_types
from hbcore.api.sanitize import MalformedMessageError, decode_envelope, sanitize_text
from hbcore.api.schema.agents import AgentDetails, AgentParams, AgentsParams
from hbcore.api.schema.base import ApiStruct, EmptyPayload, Role
from hbcore.api.schema.changes import ApplyParams, JobParams, JobStatus, QueryParams, RequestParams
from hbcore.api.schema.protocol import (
    API_VERSION,
    BackendCapabilities,
    HelloParams,
    RpcError,
    RpcRequest,
    RpcResponse,
    ServerHello,
)
from hbcore.messages import CATALOG
from hbcore.paths import get_config_dir, get_runtime_dir

AGENT_TIMEOUT_S = 23.0  # below hbcore.pacemaker.backend.AGENT_TIMEOUT_S

# Once in the fork server, instead of in each helper.
load_request_types()
CATALOG.load_all()


def handle_request(params: RequestParams, context: AdminContext) -> Any:
    """Return the result of "query", "draft" or "apply". Raises ControlError on failure."""
    if isinstance(params, QueryParams):
        return dispatch.run_query(decode_request(bytes(params.request), QueryRequest), context)
    request = decode_request(bytes(params.request), ChangeRequest)
    if not isinstance(params, ApplyParams):
        return dispatch.preview_change(request, context)
    start_job(params.job_id, request, replace(context, reason=params.reason, wait=params.wait), params.base)
    return JobStatus(job_id=params.job_id)


def serve_client(reader: BinaryIO, writer: BinaryIO, role: Role) -> None:
    """Answer one client's calls in turn until it disconnects. `role` is the highest role that it may have."""
    _send(writer, _build_hello(role))
    while line := reader.readline(MAX_REQUEST_BYTES[role]):
        call_id = None
        try:
            if not line.endswith(b"\n"):
                raise ControlError("line-too-long", max=MAX_REQUEST_BYTES[role])
            call = decode_envelope(line, RpcRequest)
            call_id = call.id
            result = _handle_call(call, role)
        except MalformedMessageError as error:
            _send_error(writer, call_id, ControlError("bad-request", error=error))
        except ControlError as error:
            _send_error(writer, call_id, error)
        else:
            if isinstance(result, ServerHello):
                role = result.role
            _send(writer, RpcResponse(id=call_id, result=msgspec.Raw(msgspec.json.encode(result))))
        if not line.endswith(b"\n"):
            return


def _handle_call(call: RpcRequest, role: Role) -> Any:
    if call.method in METHODS:
        require_role(role, call.method)
        match params := decode_params(call.method, bytes(call.params)):
            case HelloParams():
                return _build_hello(lower_role(role, params.role))
            case EmptyPayload() if call.method == "ping":
                return params
            case EmptyPayload() if call.method == "status":  # tells the client which cluster it has reached
                return local_daemon.get_status()
            case JobParams():
                return JobLogs(get_runtime_dir()).read(params.job_id, params.offset)
            case RequestParams():
                return handle_request(params, dispatch.build_context(params.config_dir, local_only=params.local_only))
    raise ControlError("no-such-method", method=sanitize_text(call.method, 64))


def _build_hello(role: Role) -> ServerHello:
    capabilities = BackendCapabilities(engine=dispatch.build_context(None, local_only=False).engine, verbs=[])
    return ServerHello(
        product="hbcore",
        version=__version__,
        api=API_VERSION,
        role=role,
        node=os.uname().nodename,
        capabilities=capabilities,
    )


def _send_error(writer: BinaryIO, call_id: int | None, error: ControlError) -> None:
    _send(writer, RpcResponse(id=call_id, error=RpcError(code=-32000, message=error.coded, data=error.code)))


def _send(writer: BinaryIO, message: Any) -> None:
    writer.write(msgspec.json.encode(message) + b"\n")
    writer.flush()


def claim_standard_streams() -> tuple[BinaryIO, BinaryIO]:
    """Return private copies of stdin and stdout, so that a handler's child cannot disturb the protocol."""
    reader, writer = os.fdopen(os.dup(0), "rb"), os.fdopen(os.dup(1), "wb")
    with open(os.devnull, "r+b") as null:
        os.dup2(null.fileno(), 0)
        os.dup2(null.fileno(), 1)
    return reader, writer


async def _query_pacemaker_agents(params: AgentsParams | AgentParams) -> list[str] | AgentDetails:
    """List agents or describe one. It times out before the backend kills this process, to remove temporary files."""
    from hbcore.admin import offline_agents  # slow to load
    from hbcore.pacemaker import fence_agents

    try:
        async with asyncio.timeout(AGENT_TIMEOUT_S):
            if isinstance(params, AgentsParams):
                return await (fence_agents.list_agents() if params.fencing else offline_agents.list_agents(params.kind))
            if params.name.startswith(fence_agents.CLASS_PREFIX):
                return await fence_agents.describe_agent(params.name)
            return await offline_agents.describe_agent(params.name)
    except TimeoutError:
        raise ControlError("config-request-timeout", seconds=f"{AGENT_TIMEOUT_S:g}") from None


def _handle_daemon_call(backend: str, params: ApiStruct) -> Any:
    if isinstance(params, AgentsParams | AgentParams):
        return asyncio.run(_query_pacemaker_agents(params))
    assert isinstance(params, RequestParams), "the method carries a request"
    context = AdminContext(
        config_dir=get_config_dir().absolute(),
        is_pacemaker=backend == "pacemaker",
        local_only=params.local_only,
        user=params.by if isinstance(params, ApplyParams) else "",
    )
    return handle_request(params, context)


def main() -> None:
    """Handle one call for a daemon, which has checked the caller's role and filled in `ApplyParams.by`."""
    backend, method = sys.argv[1:]
    reader, writer = claim_standard_streams()
    with contextlib.suppress(BrokenPipeError), reader, writer:  # the daemon may have been replaced
        try:
            _send(writer, _handle_daemon_call(backend, decode_params(method, reader.read())))
        except ControlError as error:
            _send(writer, {"error": error.message})


if __name__ == "__main__":
    main()
