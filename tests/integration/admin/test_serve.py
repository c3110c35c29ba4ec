"""The access rules for administrative requests, in the daemon's API server and in `hbctl stdio --direct`."""

from __future__ import annotations

import asyncio
import io
import json
from pathlib import Path
from typing import Any

import pytest

from hbcore.admin.serve import serve_client
from hbcore.api.methods import MAX_REQUEST_BYTES, REQUEST_METHODS
from hbcore.api.requests.registry import load_request_types
from hbcore.api.schema.base import ApiStruct, Role
from hbcore.api.schema.changes import ApplyParams
from hbcore.api.server.server import ApiServer
from tests.support.api.memory_backend import FakeBackend

Call = tuple[str, dict[str, Any]]
JOB = {"job_id": "0123456789abcdef", "base": ""}
EVERY_CALL: list[Call] = [
    *((method, {"request": {"type": tag}, **JOB}) for tag in load_request_types() for method in REQUEST_METHODS),
    ("job", JOB),
]


class RecordingBackend(FakeBackend):
    def __init__(self) -> None:
        super().__init__()
        self.received: list[ApiStruct] = []

    async def handle_config_request(self, method: str, params: ApiStruct) -> Any:
        self.received.append(params)
        return {}


def encode(call: Call) -> bytes:
    return json.dumps({"jsonrpc": "2.0", "id": 1, "method": call[0], "params": call[1]}).encode() + b"\n"


def list_errors(responses: list[bytes]) -> list[str]:
    return [json.loads(line).get("error", {}).get("data", "") for line in responses]


def call_direct(role: Role, calls: list[Call]) -> list[str]:
    """Return the error code of each call, or "" if it succeeded."""
    output = io.BytesIO()
    serve_client(io.BytesIO(b"".join(map(encode, calls))), output, role)
    return list_errors(output.getvalue().splitlines()[1:])


async def call_server(backend: RecordingBackend, directory: Path, calls: list[Call]) -> list[str]:
    server = ApiServer(backend, directory / "s")
    await server.start()
    reader, writer = await asyncio.open_unix_connection(server.path)
    await reader.readline()
    responses = []
    for call in calls:
        writer.write(encode(call))
        responses.append(await reader.readline())
    writer.close()
    await writer.wait_closed()
    await server.close()
    return list_errors(responses)


@pytest.mark.parametrize("role", ["viewer", "operator"])
async def test_every_request_needs_the_admin_role(role: Role, tmp_path_factory: pytest.TempPathFactory) -> None:
    regain: Call = ("hello", {"role": "admin"})
    calls = [("hello", {"role": role}), regain, *EVERY_CALL]
    expected = ["", "", *["role-too-low"] * len(EVERY_CALL)]
    backend = RecordingBackend()
    assert await call_server(backend, tmp_path_factory.mktemp("s"), calls) == expected
    assert backend.received == []
    assert call_direct("admin", calls) == expected
    assert call_direct(role, calls[1:]) == expected[1:]


async def test_daemon_client_chooses_neither_directory_nor_author(tmp_path_factory: pytest.TempPathFactory) -> None:
    params = {"request": {"type": "drain-server", "server": "a"}, **JOB}
    calls: list[Call] = [(method, {**params, "config_dir": "/tmp"}) for method in REQUEST_METHODS]
    backend = RecordingBackend()
    errors = await call_server(backend, tmp_path_factory.mktemp("s"), [*calls, ("apply", {**params, "by": "mallory"})])
    assert errors == [*["config-dir-not-accepted"] * len(calls), ""]
    (received,) = backend.received
    assert isinstance(received, ApplyParams) and received.by not in ("", "mallory")


def test_direct_server_survives_invalid_calls_but_not_an_overlong_one() -> None:
    calls: list[Call] = [
        ("events", {}),
        ("job", {"job_id": "../../etc/passwd"}),
        ("job", JOB),
        ("draft", {"request": {"type": "no-such-thing"}}),
        ("ping", {}),
        ("ping", {"padding": "x" * MAX_REQUEST_BYTES["admin"]}),
        ("ping", {}),
    ]
    expected = ["no-such-method", "bad-request", "no-such-job", "unknown-request", "", "line-too-long"]
    assert call_direct("admin", calls) == expected
