"""Test the API server over real sockets: roles from peer credentials, limits, and isolation between clients."""

# ruff: noqa: ASYNC240  (file access in a temporary directory does not block)

from __future__ import annotations

import asyncio
import contextlib
import errno
import gc
import json
import os
import shutil
import socket
import stat
import struct
import subprocess
import tempfile
import time
import weakref
from collections.abc import AsyncIterator, Iterator
from pathlib import Path
from typing import Any
from unittest.mock import ANY, Mock

import msgspec
import pytest

from hbcore.api.client.public import ControlError, connect
from hbcore.api.methods import MAX_REQUEST_BYTES, METHODS
from hbcore.api.rate_limit import MAX_REPEATS, RATE_LIMIT_PERIOD_S
from hbcore.api.schema.actions import Action
from hbcore.api.schema.base import Role
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.protocol import RpcResponse
from hbcore.api.schema.status import ClusterStatus
from hbcore.api.server import auth
from hbcore.api.server.auth import CallerCredentials, resolve_role
from hbcore.api.server.connection import ClientConnection
from hbcore.api.server.fair_queue import MAX_VIEWER_REQUESTS
from hbcore.api.server.listener import listen
from hbcore.api.server.log_quota import MAX_COMMANDS_PER_MINUTE, LogQuota
from hbcore.api.server.server import MAX_CLIENTS, RESERVED_ADMIN_SLOTS, SOCKET_CHECK_INTERVAL_S, ApiServer
from hbcore.redact import KNOWN_SECRETS
from tests.support.api.client_probe import PROBE_SOURCE
from tests.support.api.memory_backend import FakeBackend, raw_client, sample_status
from tests.support.wait import advance_loop_clock, async_until

IS_ROOT = os.geteuid() == 0


@pytest.fixture
def path() -> Iterator[Path]:
    """A short socket path that every user can reach, unlike pytest's `tmp_path`."""
    directory = Path(tempfile.mkdtemp(prefix="hbctl-"))
    directory.chmod(0o755)
    yield directory / "hbcore.sock"
    shutil.rmtree(directory)


@pytest.fixture
def cluster() -> FakeBackend:
    return FakeBackend()


@pytest.fixture
async def server(cluster: FakeBackend, path: Path) -> AsyncIterator[ApiServer]:
    api_server = ApiServer(cluster, path)
    await api_server.start()
    yield api_server
    await api_server.close()


async def test_server_sends_hello_first(server: ApiServer, path: Path) -> None:
    reader, writer = await asyncio.open_unix_connection(path)
    hello = json.loads(await reader.readline())
    assert hello["product"] == "hbcore" and hello["api"] == "1.0" and hello["role"] == "admin"
    assert (hello["node"], hello["cluster"]) == ("node1.xiaofei.com", "web")
    writer.close()


async def test_client_methods_return_typed_results(server: ApiServer, path: Path, cluster: FakeBackend) -> None:
    async with connect(str(path), tool="test") as client:
        assert (await client.get_status()).cluster == "web"
        assert [event.id for event in await client.get_events(since=1003.0)] == [3, 4, 5]
        assert [event.id for event in await client.get_events(limit=2)] == [4, 5]
        assert (await client.plan_action(Action(verb="standby"))).level == 2
        (output,) = await client.get_output("vip", "httpd")
        assert (output.operation, output.exit_code, output.lines) == (
            "start",
            7,
            ["Starting httpd", "", "port 80 is taken"],
        )
        assert await client.get_output("vip", "httpd", "stop") == []
        assert await client.list_agents("ocf") == ["ocf:heartbeat:Filesystem"] and len(await client.list_agents()) == 2
        described = await client.describe_agent("ocf:heartbeat:Filesystem")
        assert [p.name for p in described.parameters] == ["device", "slow"] and described.problem is None
        outcome = await client.execute_action(Action(verb="standby", node="node2.xiaofei.com", reason="update"))
        assert outcome.accepted and (await client.wait_settled(outcome.command_id)).ok
        started = time.monotonic()
        assert 0 < await client.ping() <= time.monotonic() - started
    assert cluster.actions[0].reason == "update"


@pytest.mark.parametrize(
    ("line", "code"),
    [
        ("no json", "bad-request"),
        ('{"id":1}', "bad-request"),
        ('{"jsonrpc":"1.0","id":1,"method":"ping"}', "bad-request"),
        ('{"id":1,"method":"reboot"}', "no-such-method"),
        ('{"id":1,"method":"act","params":{}}', "bad-params"),
        ('{"id":1,"method":"act","params":{"verb":"standby","scope":"half"}}', "bad-params"),
        ('{"id":1,"method":"act","params":[1]}', "bad-params"),
        ('{"id":1,"method":"events","params":{"limit":"all"}}', "bad-params"),
        ('{"id":1,"method":"output","params":{"group":"vip"}}', "bad-params"),
        ('{"id":1,"method":"agents","params":{"kind":"snmp"}}', "bad-params"),
        ('{"id":1,"method":"hello","params":{"role":"god"}}', "bad-params"),
        ('{"id":1,"method":"act","params":' + "[" * 50000 + "}", "bad-request"),
    ],
)
async def test_invalid_request_gets_an_error_and_the_connection_stays_usable(
    server: ApiServer, path: Path, cluster: FakeBackend, line: str, code: str
) -> None:
    async with raw_client(path) as client:
        assert (await client.request(line))["error"]["data"] == code
        assert (await client.request('{"id":2,"method":"ping"}')) == {"jsonrpc": "2.0", "id": 2, "result": {"now": ANY}}
    assert cluster.actions == []


async def test_oversized_line_closes_only_its_own_connection(server: ApiServer, path: Path) -> None:
    async with raw_client(path) as other, raw_client(path) as client:
        client.writer.write(b"x" * (MAX_REQUEST_BYTES["admin"] + 10))
        assert (await client.read())["error"]["data"] == "line-too-long"
        assert await client.reader.read() == b""
        assert "result" in await other.request('{"id":2,"method":"ping"}')


async def test_backend_exception_is_an_internal_error_and_the_connection_stays_usable(
    server: ApiServer, path: Path, cluster: FakeBackend, caplog: pytest.LogCaptureFixture
) -> None:
    async def broken(command_id: int, timeout_s: float) -> Any:
        raise RuntimeError("secret detail")

    cluster.wait_settled = broken  # type: ignore[method-assign]
    async with connect(str(path)) as client:
        with pytest.raises(ControlError) as error:
            await client.wait_settled(1)
        assert error.value.code == "control-internal" and "secret" not in str(error.value)
        await client.ping()
    assert "secret detail" in caplog.text


async def test_repeated_internal_error_is_logged_only_a_few_times(
    server: ApiServer, path: Path, cluster: FakeBackend, caplog: pytest.LogCaptureFixture
) -> None:
    cluster.get_events = Mock(side_effect=RuntimeError)  # type: ignore[method-assign]
    for _ in range(3 * MAX_REPEATS):
        async with raw_client(path) as client:
            assert (await client.request('{"id":1,"method":"events"}'))["error"]["data"] == "control-internal"
    assert caplog.text.count("Traceback") == MAX_REPEATS


async def test_excess_commands_of_an_operator_are_refused(server: ApiServer, path: Path, cluster: FakeBackend) -> None:
    async def execute(role: Role, verb: str = "standby", count: int = 1) -> None:
        async with connect(str(path), role=role) as client:
            for _ in range(count):
                await client.execute_action(Action(verb=verb))

    for verb in ("acknowledge", "standby"):
        await execute("operator", verb, MAX_COMMANDS_PER_MINUTE)
        executed = len(cluster.actions)
        with pytest.raises(ControlError) as error:
            await execute("operator", verb)
        assert error.value.code == "too-many-commands" and len(cluster.actions) == executed
    await execute("admin")
    advance_loop_clock(RATE_LIMIT_PERIOD_S)
    await execute("operator")


async def test_each_user_of_sudo_has_a_separate_command_limit() -> None:
    quota = LogQuota()
    for login_uid in (1000, 1001):
        caller = CallerCredentials(1, 0, frozenset(), login_uid, "")
        assert sum(quota.admit_command(caller, "standby") for _ in range(200)) == MAX_COMMANDS_PER_MINUTE


# -- authorization -----------------------------------------------------------------------------------------------------


def test_role_is_resolved_from_uid_and_groups() -> None:
    def credentials(uid: int, *gids: int) -> CallerCredentials:
        return CallerCredentials(1, uid, frozenset(gids), None, "")

    groups: dict[int, Role] = {77: "operator", 78: "viewer"}
    assert resolve_role(credentials(0, 0), groups) == "admin"
    assert resolve_role(credentials(os.geteuid(), 5), {}) == "admin"
    assert (
        resolve_role(credentials(54321, 5, 77), groups)
        == resolve_role(credentials(54321, 78, 77), groups)
        == "operator"
    )
    assert resolve_role(credentials(54321, 5, 78), groups) == "viewer"
    assert resolve_role(credentials(54321, 5), groups) is None
    assert resolve_role(credentials(54321, 77), {}) is None


@pytest.mark.parametrize("asked", ["viewer", "operator", "admin"])
async def test_role_can_be_lowered_but_not_raised(server: ApiServer, path: Path, asked: str) -> None:
    async with raw_client(path) as client:
        for role, expected in ((asked, asked), ("admin", asked)):
            hello = await client.request('{"id":1,"method":"hello","params":{"role":"ROLE"}}'.replace("ROLE", role))
            assert hello["result"]["role"] == expected


async def test_viewer_can_call_only_viewer_methods(server: ApiServer, path: Path, cluster: FakeBackend) -> None:
    async with raw_client(path) as client:
        await client.request('{"id":1,"method":"hello","params":{"role":"viewer"}}')
        for name, method in METHODS.items():
            params = {
                "verb": "standby",
                "command_id": 1,
                "timeout_s": 0,
                "group": "vip",
                "resource": "httpd",
                "name": "x",
                "at": 0,
                "archive": "events",
                "since": 0,
            }
            response = await client.request(json.dumps({"id": 3, "method": name, "params": params}))
            assert ("error" in response) == (method.min_role != "viewer")
            if name == "subscribe":
                assert "result" in response
    assert cluster.actions == []


async def test_command_that_is_part_of_a_config_change_requires_admin(
    server: ApiServer, path: Path, cluster: FakeBackend
) -> None:
    act = json.dumps({"id": 3, "method": "act", "params": {"verb": "drbd-promote", "group": "x y"}})
    async with raw_client(path) as client:
        assert "result" in await client.request(act)
        await client.request('{"id":1,"method":"hello","params":{"role":"operator"}}')
        assert (await client.request(act))["error"]["data"] == "role-too-low"
    assert len(cluster.actions) == 1


async def test_reason_does_not_reveal_whether_a_word_is_a_secret(
    server: ApiServer, path: Path, cluster: FakeBackend
) -> None:
    KNOWN_SECRETS.add("swordfish")
    async with raw_client(path) as client:
        action = {"verb": "standby", "reason": "marlin swordfish password=tuna"}
        await client.request(json.dumps({"id": 1, "method": "act", "params": action}))
    assert [actor.reason for actor in cluster.actors] == ["marlin swordfish password=****"]


async def test_actor_uid_comes_from_the_kernel_and_client_fields_are_sanitized(
    server: ApiServer, path: Path, cluster: FakeBackend
) -> None:
    async with raw_client(path) as client:
        for address in ("192.0.2.7 50000 192.0.2.1 22", "198.51.100.1 1 2 3"):
            params = {"tool": "wid\x1bget" + "x" * 500, "ssh": address, "uid": 0}
            await client.request(json.dumps({"id": 1, "method": "hello", "params": params}))
        action = {"verb": "standby", "reason": "up\ndate" + "é" * 500, "actor": {"uid": 12}}
        await client.request(json.dumps({"id": 2, "method": "act", "params": action}))
    (actor,) = cluster.actors
    assert actor.uid == os.geteuid()
    assert actor.ssh == "192.0.2.7 50000 192.0.2.1 22", "a later hello must not override the bridge's"
    assert actor.tool.startswith("wid get") and len(actor.tool.encode()) <= 64
    assert actor.reason.startswith("up date") and len(actor.reason.encode()) <= 120


@pytest.mark.skipif(not IS_ROOT, reason="becoming other users takes root")
@pytest.mark.parametrize("count", [0, 1, 200, 300])
async def test_credentials_are_those_at_connect_with_all_groups(path: Path, count: int) -> None:
    groups = list(range(70_000, 70_000 + count))
    with listen(path, ()) as sock:
        path.chmod(0o666)
        source = "import socket, sys; socket.socket(socket.AF_UNIX).connect(sys.argv[1])"
        child = await asyncio.create_subprocess_exec(
            "/usr/bin/python3", "-I", "-c", source, path, user=65534, group=65534, extra_groups=groups
        )
        assert await child.wait() == 0  # another process could now have its PID
        accepted, _ = sock.accept()
        with accepted:
            credentials = auth.read_credentials(accepted)
    assert credentials.gids == {65534, *groups} and credentials.uid == 65534 and credentials.name == "nobody"


@pytest.mark.skipif(not IS_ROOT, reason="becoming other users takes root")
@pytest.mark.parametrize(("uid", "name"), [(65534, "nobody"), (0, "daemon")])
def test_login_uid_names_only_a_caller_that_is_root(path: Path, uid: int, name: str) -> None:
    source = (
        "import os, socket, sys; os.write(os.open('/proc/self/loginuid', os.O_WRONLY), b'1');"
        "os.setuid(int(sys.argv[2])); socket.socket(socket.AF_UNIX).connect(sys.argv[1]); print(flush=True); input()"
    )
    with listen(path, ()) as sock:
        path.chmod(0o666)
        argv = ["/usr/bin/python3", "-I", "-c", source, str(path), str(uid)]
        with subprocess.Popen(argv, stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL) as child:
            assert child.stdout is not None
            if not child.stdout.readline():
                pytest.skip("the login UID cannot be set here")
            with sock.accept()[0] as accepted:
                assert auth.read_credentials(accepted).name == name


@pytest.mark.parametrize("flags", [0, socket.MSG_OOB], ids=["in-band", "out-of-band"])
@pytest.mark.parametrize("is_accepted", [True, False], ids=["accepted", "in-backlog"])
async def test_client_cannot_block_the_server_with_a_lingering_socket(
    cluster: FakeBackend, path: Path, flags: int, is_accepted: bool
) -> None:
    linger_s = 30
    api_server = ApiServer(cluster, path)
    await api_server.start()
    started = time.monotonic()
    with socket.create_server(("127.0.0.1", 0)) as sink, socket.socket(socket.AF_UNIX) as client:
        client.connect(str(path))
        client.setblocking(False)
        with socket.create_connection(sink.getsockname()) as lingering:
            lingering.setsockopt(socket.SOL_SOCKET, socket.SO_LINGER, struct.pack("ii", 1, linger_s))
            with contextlib.suppress(BlockingIOError):
                while True:
                    lingering.send(bytes(65536), socket.MSG_DONTWAIT)
            client.send(b"\n")
            try:
                client.sendmsg(
                    [b"\n"], [(socket.SOL_SOCKET, socket.SCM_RIGHTS, struct.pack("i", lingering.fileno()))], flags
                )
            except OSError as error:  # without CONFIG_AF_UNIX_OOB, the kernel itself prevents this
                assert (flags, error.errno) == (socket.MSG_OOB, errno.EOPNOTSUPP)
                sink.close()
                is_accepted = False
        if is_accepted:
            async with asyncio.timeout(linger_s / 2):
                with contextlib.suppress(ConnectionResetError):  # the server closes its socket with unread data
                    while await asyncio.get_running_loop().sock_recv(client, 4096):  # until it is disconnected
                        pass
        await api_server.close()
    assert time.monotonic() - started < linger_s / 2


def test_credentials_identify_the_peer_process() -> None:
    local, remote = socket.socketpair()
    with local, remote:
        credentials = auth.read_credentials(local)
    assert (credentials.pid, credentials.uid) == (os.getpid(), os.geteuid())
    assert set(os.getgroups()) | {os.getegid()} == set(credentials.gids)


async def _probe_as_user(uid: int, groups: list[int], path: Path) -> tuple[int, list[dict[str, Any]]]:
    # that user may have no access to this interpreter
    command = ["/usr/bin/python3", "-I", "-c", PROBE_SOURCE, str(path)]
    child = await asyncio.create_subprocess_exec(
        *command, stdout=subprocess.PIPE, stderr=subprocess.PIPE, user=uid, group=uid, extra_groups=groups
    )
    out, err = await child.communicate()
    assert err == b"" or b"EACCES" in err, err
    return child.returncode or 0, [json.loads(line) for line in out.splitlines()]


@pytest.mark.skipif(not IS_ROOT, reason="becoming other users takes root")
async def test_group_members_get_their_role_and_other_users_are_refused(path: Path, cluster: FakeBackend) -> None:
    nobody, daemon, games = 65534, 1, 60  # IDs that exist on every Debian system
    path.parent.chmod(0o750)  # the mode that hbcored sets
    api_server = ApiServer(cluster, path, group_roles={"daemon": "operator", "games": "viewer"})
    await api_server.start()
    assert stat.S_IMODE(path.stat().st_mode) == 0o660 and path.stat().st_gid == daemon
    code, lines = await _probe_as_user(nobody, [games], path)
    assert code == 0 and lines[0]["role"] == "viewer" and lines[1]["error"]["data"] == "role-too-low"
    code, lines = await _probe_as_user(nobody, [daemon], path)
    assert code == 0 and lines[0]["role"] == "operator" and lines[1]["result"]["accepted"]
    assert cluster.actors[0].uid == nobody
    assert (await _probe_as_user(nobody, [], path))[0] == 1, "the directory's mode denies access"
    path.parent.chmod(0o711)
    assert (await _probe_as_user(nobody, [], path))[0] == 1, "the socket's mode denies access"
    path.chmod(0o666)
    code, lines = await _probe_as_user(nobody, [], path)
    assert [line["error"]["data"] for line in lines] == ["not-permitted"], "the server denies access"
    assert len(cluster.actions) == 1
    await api_server.close()


@pytest.mark.skipif(not IS_ROOT, reason="becoming other users takes root")
async def test_excluded_operators_are_admitted_only_as_members_of_the_viewers_group(
    path: Path, cluster: FakeBackend
) -> None:
    nobody, daemon = 65534, 1
    roles: dict[str, Role] = {"daemon": "admin", "nogroup": "viewer"}
    api_server = ApiServer(cluster, path, group_roles=roles, excludes_operators=lambda: True)
    await api_server.start()
    _, lines = await _probe_as_user(daemon, [daemon], path)
    assert "not-permitted" in str(lines[0]) and "haviewer" in str(lines[0])
    _, lines = await _probe_as_user(daemon, [daemon, nobody], path)
    assert lines[0]["role"] == "viewer" and not cluster.actions
    async with connect(str(path)) as client:
        assert client.hello.role == "admin"
    await api_server.close()


def test_socket_without_groups_is_owner_only(path: Path) -> None:
    with listen(path, ()):
        assert stat.S_IMODE(path.stat().st_mode) == 0o600


# -- socket file -------------------------------------------------------------------------------------------------------


async def test_second_daemon_cannot_take_over_the_socket(server: ApiServer, path: Path, cluster: FakeBackend) -> None:
    with pytest.raises(ControlError) as error:
        await ApiServer(cluster, path).start()
    assert error.value.code == "control-busy"
    async with connect(str(path)) as client:
        await client.ping()


async def test_stale_socket_is_replaced_but_a_regular_file_is_not(path: Path, cluster: FakeBackend) -> None:
    with socket.socket(socket.AF_UNIX) as dead:
        dead.bind(str(path))
        dead.listen()
    api_server = ApiServer(cluster, path)
    await api_server.start()
    async with connect(str(path)) as client:
        await client.ping()
    await api_server.close()
    assert not path.exists()
    path.write_text("mine")
    with pytest.raises(ControlError) as error:
        await ApiServer(cluster, path).start()
    assert error.value.code == "control-path-taken" and path.read_text() == "mine"


async def test_deleted_socket_is_created_again(server: ApiServer, path: Path) -> None:
    async with connect(str(path)) as earlier_client:
        path.unlink()
        advance_loop_clock(SOCKET_CHECK_INTERVAL_S)
        await async_until(path.exists)
        await earlier_client.ping()
    async with connect(str(path)) as client:
        await client.ping()


async def test_close_does_not_remove_a_successors_socket(path: Path, cluster: FakeBackend) -> None:
    old = ApiServer(cluster, path)
    await old.start()
    path.unlink()
    new = ApiServer(cluster, path)
    await new.start()
    await old.close()
    async with connect(str(path)) as client:
        await client.ping()
    await new.close()


async def test_overlong_path_or_missing_directory_is_rejected(cluster: FakeBackend, tmp_path: Path) -> None:
    with pytest.raises(ControlError, match="limit is 107"):
        await ApiServer(cluster, tmp_path / ("x" * 120)).start()
    with pytest.raises(ControlError, match="No such file"):
        await ApiServer(cluster, tmp_path / "none" / "s").start()


# -- limits ------------------------------------------------------------------------------------------------------------


async def test_client_over_the_limit_gets_an_error(server: ApiServer, path: Path) -> None:
    async with contextlib.AsyncExitStack() as stack:
        for _ in range(MAX_CLIENTS):
            await stack.enter_async_context(raw_client(path))
        with pytest.raises(ControlError) as error:
            async with connect(str(path)):
                pass
        assert error.value.code == "too-many-clients"
        assert server.client_count == MAX_CLIENTS
    assert 0 < RESERVED_ADMIN_SLOTS < MAX_CLIENTS


async def test_in_flight_requests_are_limited_and_do_not_block_others(
    server: ApiServer, path: Path, cluster: FakeBackend
) -> None:
    cluster.hang = True
    async with raw_client(path) as client:
        for number in range(ClientConnection.MAX_IN_FLIGHT + 1):
            client.writer.write(b'{"id":%d,"method":"wait","params":{"command_id":1,"timeout_s":3600}}\n' % number)
        assert (await client.read())["error"]["data"] == "too-many-requests"
        assert "result" in await client.request('{"id":99,"method":"ping"}')
    await async_until(lambda: server.client_count == 0)  # pending requests end when their client disconnects


def _large_status(number: int) -> ClusterStatus:
    return msgspec.structs.replace(sample_status(), generation=number, counters={f"c{n:05}": n for n in range(20_000)})


@pytest.mark.system
async def test_slow_reader_skips_to_the_latest_status(server: ApiServer, path: Path) -> None:
    async with raw_client(path) as client:
        await client.request('{"id":1,"method":"subscribe"}')
        client.writer.transport.pause_reading()  # type: ignore[attr-defined]
        for number in range(100):
            server.publish_status(_large_status(number))
            await asyncio.sleep(0)
        await asyncio.sleep(0.1)
        client.writer.transport.resume_reading()  # type: ignore[attr-defined]
        generations: list[int] = []
        while not generations or generations[-1] < 99:
            generations.append((await client.read())["params"]["generation"])
    assert len(generations) < 20 and generations == sorted(generations)
    assert server.dropped_clients == 0


async def test_stalled_reader_is_dropped_at_the_queue_limit(server: ApiServer, path: Path) -> None:
    event = ClusterEvent(id=1, at=1.0, node="n", code="c", text="t" * 4000)
    async with raw_client(path) as stuck, raw_client(path) as healthy:
        for client in (stuck, healthy):
            await client.request('{"id":1,"method":"subscribe"}')
        stuck.writer.transport.pause_reading()  # type: ignore[attr-defined]
        last_id = 0
        for number in range(1, 3000):
            server.publish_event(msgspec.structs.replace(event, id=number))
            while last_id < number:
                last_id = (await healthy.read())["params"]["id"]
            if server.dropped_clients:
                break
        assert server.dropped_clients == 1 and server.client_count == 1
        assert number * 4000 < ClientConnection.MAX_QUEUE_BYTES + (1 << 20), (
            "at most the queue limit plus the socket buffer"
        )


async def test_stalled_reader_is_dropped_after_a_timeout(
    server: ApiServer, path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setattr(ClientConnection, "STALL_TIMEOUT_S", 0.3)
    async with raw_client(path) as client:
        await client.request('{"id":1,"method":"subscribe"}')
        client.writer.transport.pause_reading()  # type: ignore[attr-defined]
        while not server.dropped_clients:
            server.publish_status(_large_status(1))
            await asyncio.sleep(0.05)
    assert server.dropped_clients == 1


@pytest.mark.system
async def test_client_that_sends_without_reading_is_throttled_not_dropped(server: ApiServer, path: Path) -> None:
    async with raw_client(path) as client:
        client.writer.transport.pause_reading()  # type: ignore[attr-defined]
        for number in range(4_000):
            client.writer.write(b'{"id":%d,"method":"status"}\n' % number)
        async with connect(str(path)) as other:
            await other.ping()
        client.writer.transport.resume_reading()  # type: ignore[attr-defined]
        numbers = [(await client.read())["id"] for _ in range(4_000)]
    assert numbers == list(range(4_000)) and server.dropped_clients == 0


@pytest.mark.parametrize("is_evicted", [False, True])
async def test_client_with_unread_responses_releases_its_slot_and_memory(
    server: ApiServer, path: Path, is_evicted: bool
) -> None:
    async with raw_client(path) as client:
        connections = weakref.WeakSet(server._connections)
        client.writer.transport.pause_reading()  # type: ignore[attr-defined]
        client.writer.write(b'{"id":1,"method":"subscribe"}\n' * 1000)
        await async_until(lambda: server._connections[0]._queued_bytes > ClientConnection.PAUSE_READING_BYTES)
        if is_evicted:
            server._connections[0].abort()
        else:
            client.writer.transport.abort()
        await async_until(lambda: server.client_count == 0)
    await asyncio.sleep(0.01)
    gc.collect()
    assert not connections


async def test_responses_are_sent_after_the_client_half_closes(
    server: ApiServer, path: Path, cluster: FakeBackend
) -> None:
    async with raw_client(path) as client:
        client.writer.write(b'{"id":1,"method":"act","params":{"verb":"standby"}}\n{"id":2,"method":"ping"}\n')
        client.writer.write_eof()
        responses = [json.loads(line) async for line in client.reader]
    assert {response["id"] for response in responses} == {1, 2}
    assert len(cluster.actions) == 1


async def test_status_is_encoded_once_for_all_subscribers(
    server: ApiServer, path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    async with contextlib.AsyncExitStack() as stack:
        clients = [await stack.enter_async_context(raw_client(path)) for _ in range(10)]
        for client in clients:
            await client.request('{"id":1,"method":"subscribe"}')
        lines: list[bytes] = []
        send = ClientConnection.send_status

        def record_send(peer: ClientConnection, line: bytes) -> None:
            lines.append(line)
            send(peer, line)

        monkeypatch.setattr(ClientConnection, "send_status", record_send)
        server.publish_status(sample_status())
        for client in clients:
            assert (await client.read())["method"] == "status"
    assert len(lines) == 10 and len({id(line) for line in lines}) == 1
    assert msgspec.json.decode(lines[0], type=RpcResponse).method == "status"


async def test_wait_for_a_change_ends_with_the_change_and_misses_none(server: ApiServer, path: Path) -> None:
    async with connect(str(path)) as client:
        server.changes.announce()
        await client.await_change(3600)  # the change came after the connection, and before the call

        waiting = asyncio.create_task(client.await_change(3600))
        for _ in range(3):
            await client.ping()
        assert not waiting.done()
        server.changes.announce()
        await waiting


async def test_viewers_that_wait_for_a_change_do_not_hold_up_queries(server: ApiServer, path: Path) -> None:
    async with connect(str(path), role="viewer") as client:
        waits = [asyncio.create_task(client.await_change(3600)) for _ in range(MAX_VIEWER_REQUESTS)]
        await client.ping()
        await client.get_directors()
        server.changes.announce()
        await asyncio.gather(*waits)


async def test_wait_for_a_change_returns_if_the_server_lacks_the_method(
    server: ApiServer, path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    older = {name: method for name, method in METHODS.items() if name != "await-change"}
    monkeypatch.setattr("hbcore.api.server.connection.METHODS", older)
    async with connect(str(path)) as client:
        await client.await_change(3600)
        assert client.is_connected
