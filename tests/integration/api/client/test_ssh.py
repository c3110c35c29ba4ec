"""Test the SSH transports against a real sshd on loopback, with a private port, temporary keys and the current user.

The user's ~/.ssh is never read or written: sshd, ssh and the client all use the test's files.
"""

# ruff: noqa: ASYNC220, ASYNC221  (test helpers may briefly block the event loop)

from __future__ import annotations

import asyncio
import json
import os
import socket
import subprocess
import sys
import tempfile
import time
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from typing import Any
from unittest.mock import AsyncMock

import pytest

from hbcore.api.client.known_hosts import hbtui_known_hosts_path
from hbcore.api.client.public import (
    ClientSession,
    Connected,
    ControlError,
    Disconnected,
    StatusUpdate,
    UnknownHostKey,
    connect,
)
from hbcore.api.client.ssh import create_ssh_transport
from hbcore.api.client.ssh_config import load_ssh_settings
from hbcore.api.client.ssh_paramiko import AUTH_TIMEOUT_S
from hbcore.api.client.ssh_program import OpenSshTransport
from hbcore.api.client.target import ConnectionTarget, parse_host
from hbcore.api.client.transport import SSH_CONNECT_TIMEOUT_S, HostKeyPrompt
from hbcore.api.schema.actions import Action
from tests.support.api.memory_backend import sample_status
from tests.support.api.sshd import HBCTL, TIMEOUT_S, USER, SshNode, _keygen, place
from tests.support.cluster.queries import until
from tests.support.lvs.servers import listening
from tests.support.paths import ROOT

__all__ = ["place"]  # fixtures

pytestmark = pytest.mark.needs("sshd", "ssh", "ssh-keygen", "ssh-agent", "ps", "setpriv")


@pytest.fixture(params=["paramiko", "ssh"])
def way(request: pytest.FixtureRequest, monkeypatch: pytest.MonkeyPatch) -> str:
    monkeypatch.setenv("HBCORE_SSH", request.param)
    return str(request.param)


async def test_status_commands_and_subscription_work_over_ssh(place: SshNode, way: str) -> None:
    async with connect("node1", tool="hbtui") as client:
        assert client.hello.node == "node1.xiaofei.com" and client.hello.role == "admin"
        assert (await client.get_status()).cluster == "web"
        assert (await client.execute_action(Action(verb="standby", reason="from afar"))).accepted
        updates = client.subscribe()
        assert isinstance(await anext(updates), StatusUpdate)
        place.loop.call_soon_threadsafe(place.server.publish_status, sample_status("node2.xiaofei.com"))
        async with asyncio.timeout(TIMEOUT_S):
            update = await anext(updates)
        assert isinstance(update, StatusUpdate) and update.status.groups[0].node == "node2.xiaofei.com"
    (actor,) = place.cluster.actors
    assert (actor.uid, actor.tool, actor.reason) == (os.geteuid(), "hbtui", "from afar")
    assert actor.ssh.startswith("127.0.0.1 ") and actor.ssh.endswith(f" 127.0.0.1 {place.port}")


async def test_median_round_trip_is_under_50_ms(place: SshNode, way: str) -> None:
    async with connect("node1") as client:
        times = sorted([await client.ping() for _ in range(50)])
    assert times[25] < 0.05


async def test_forced_command_limits_the_role_to_viewer(place: SshNode, way: str) -> None:
    forced = f"{HBCTL} --socket {place.dir}/hbcore.sock stdio --role viewer"
    place.authorize_key(f'command="{forced}",restrict')
    async with connect("node1", role="admin") as client:
        assert client.hello.role == "viewer"
        with pytest.raises(ControlError) as error:
            await client.execute_action(Action(verb="standby"))
        assert error.value.code == "role-too-low"
    assert place.cluster.actions == []


async def test_requested_viewer_role_is_honored(place: SshNode, way: str) -> None:
    async with connect("node1", role="viewer") as client:
        assert client.hello.role == "viewer"


async def _web_server(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
    writer.write(b"HTTP/1.1 400 no\r\n\r\n" * 20)


@pytest.fixture
async def web_port() -> AsyncIterator[int]:
    async with listening(_web_server) as port:
        yield port


@pytest.mark.parametrize(
    ("breakage", "codes"),
    [
        ("daemon", {"no-daemon"}),
        ("hbctl", {"no-remote-hbctl"}),
        ("key", {"ssh-auth", "ssh-failed"}),
        ("sshd", {"unreachable", "ssh-failed"}),
        ("name", {"unknown-host", "ssh-failed"}),
        ("banner", {"ssh-failed"}),
    ],
)
async def test_each_connection_failure_has_a_specific_error(
    place: SshNode, way: str, monkeypatch: pytest.MonkeyPatch, breakage: str, codes: set[str], web_port: int
) -> None:
    target = "node1"
    if breakage == "daemon":
        await asyncio.to_thread(place.run, place.server.close())
    elif breakage == "hbctl":
        monkeypatch.setenv("HBCORE_REMOTE", "hbctl-that-is-not-there")
    elif breakage == "key":
        (place.dir / "authorized_keys").write_text("")
    elif breakage == "sshd":
        target = f"127.0.0.3:{place.port}"  # the port is reserved on this address too, but sshd does not listen there
    elif breakage == "name":
        target = "no-such-host.invalid"
    else:
        target = f"127.0.0.1:{web_port}"
    start = time.monotonic()
    with pytest.raises(ControlError) as error:
        async with connect(target):
            pass
    assert error.value.code in codes, str(error.value)
    assert time.monotonic() - start < AUTH_TIMEOUT_S and "{" not in str(error.value), (
        "expected a prompt, fully formatted error"
    )


# -- host keys (paramiko; ssh does its own checking) -------------------------------------------------------------------


def _fingerprint(place: SshNode) -> str:
    line = subprocess.run(
        ["ssh-keygen", "-lf", str(place.dir / "host.pub")], capture_output=True, text=True, check=True
    ).stdout
    return line.split()[1]


async def test_unknown_host_key_is_rejected_without_a_prompt(place: SshNode) -> None:
    place.known_hosts.write_text("")
    with pytest.raises(ControlError) as error:
        async with connect("node1"):
            pass
    assert error.value.code == "host-key-unknown" and _fingerprint(place) in str(error.value)


async def test_accept_new_saves_an_unknown_host_key_but_rejects_a_changed_one(place: SshNode, way: str) -> None:
    place.known_hosts.write_text("")
    place.write_ssh_config("  StrictHostKeyChecking accept-new")
    async with connect("node1") as client:
        assert client.hello.role == "admin"
    place.kill_sshd()
    (place.dir / "host").unlink()
    _keygen(place.dir / "host")
    place.start_sshd()
    with pytest.raises(ControlError) as error:
        async with connect("node1"):
            pass
    assert error.value.code == ("host-key-changed" if way == "paramiko" else "ssh-failed")


async def test_accept_new_does_not_override_a_wildcard_in_known_hosts(place: SshNode, way: str) -> None:
    _keygen(place.dir / "other")
    place.known_hosts.write_text(f"[127.0.0.*]:{place.port} {(place.dir / 'other.pub').read_text()}")
    place.write_ssh_config("  StrictHostKeyChecking accept-new")
    with pytest.raises(ControlError) as error:
        async with connect("node1"):
            pass
    assert error.value.code == ("host-key-changed" if way == "paramiko" else "ssh-failed")


@pytest.mark.parametrize("answer", ["once", "save", "abort"])
async def test_unknown_host_key_is_handled_according_to_the_prompt_answer(place: SshNode, answer: str) -> None:
    place.known_hosts.write_text("")
    prompts: list[UnknownHostKey] = []

    async def prompt(question: UnknownHostKey) -> str:
        prompts.append(question)
        return answer

    async def fetch_status() -> None:
        async with connect("node1", host_key_prompt=prompt) as client:
            await client.get_status()

    saved = place.dir / "state" / "hbtui" / "known_hosts"
    if answer == "abort":
        with pytest.raises(ControlError) as error:
            await fetch_status()
        assert error.value.code == "host-key-refused"
    else:
        await fetch_status()
        await fetch_status()
    expected = UnknownHostKey(
        host="127.0.0.1", port=place.port, key_type="ssh-ed25519", fingerprint=_fingerprint(place)
    )
    assert prompts == [expected] * (2 if answer == "once" else 1)
    assert saved.exists() == (answer == "save") and place.known_hosts.read_text() == ""
    if answer == "save":
        assert saved.stat().st_mode & 0o777 == 0o600


async def test_changed_host_key_is_never_accepted(place: SshNode, way: str) -> None:
    _keygen(place.dir / "other")
    place.trust_host_key(place.dir / "other.pub")

    async def always_save(question: UnknownHostKey) -> str:
        return "save"

    with pytest.raises(ControlError) as error:
        async with connect("node1", host_key_prompt=always_save):
            pass
    if way == "paramiko":
        assert error.value.code == "host-key-changed"
        assert f"ssh-keygen -f {place.known_hosts} -R '[127.0.0.1]:{place.port}'" in str(error.value)
        assert _fingerprint(place) in str(error.value)


async def test_suggested_command_removes_changed_key_that_hbtui_saved(place: SshNode) -> None:
    _keygen(place.dir / "other")
    place.trust_host_key(place.dir / "other.pub")
    saved = place.dir / "state" / "hbtui" / "known_hosts"
    saved.parent.mkdir(parents=True, exist_ok=True)
    place.known_hosts.rename(saved)
    with pytest.raises(ControlError) as error:
        async with connect("node1"):
            pass
    command = str(error.value).partition("run: ")[2]
    assert str(saved) in command  # ssh-keygen would otherwise edit ~/.ssh/known_hosts
    subprocess.run(["sh", "-c", command], check=True, capture_output=True)
    with pytest.raises(ControlError) as error:
        async with connect("node1"):
            pass
    assert error.value.code == "host-key-unknown"


NODE1 = ConnectionTarget(host="node1")
HAND_OVER = "RevokedHostKeys /dev/null"


async def _connects(target: ConnectionTarget = NODE1) -> bool:
    """True if a remote command runs for a user who would accept any unknown host key."""
    transport = create_ssh_transport(target, "echo connected", AsyncMock(return_value="once"))
    try:
        return await (await transport.open()).read() == b"connected\n"
    except ControlError:
        return False
    finally:
        transport.close()
        await transport.wait_closed()


@pytest.mark.parametrize(
    ("known", "setting", "expected"),
    [
        ("", "", False),
        ("{name} {key}", "RevokedHostKeys {dir}/host.pub", False),
        ("{name} {key}", "RevokedHostKeys {dir}/key.pub", True),
        ("{name} {key}@revoked * {key}", "", False),
        ("{name} {key}@revoked * {other}", "", True),
        ("* {key}@revoked [127.0.0.2]:* {key}", "ProxyJump 127.0.0.2:{port}", False),
        ("@cert-authority *.example.com {other}{name} {key}", "", True),
        ("@cert-authority * {key}", "", False),
        ("|1|damaged ssh-ed25519 A\n{name} {other}{name} {key}", "", True),
        ("[127.0.?.*]:{port} {key}", "", True),
        ("[*,!{name} {key}", "", False),
        ("#,{name} {key}", "", False),
        ("", "KnownHostsCommand /bin/echo {name} {key}", True),
        ("", "NoHostAuthenticationForLocalhost yes", True),
        ("{name} {key}", "HostKeyAlgorithms -ssh-ed25519", False),
        ("{name} {key}", "MisspelledKeyword yes", False),
    ],
)
async def test_host_key_decision_is_that_of_openssh(place: SshNode, known: str, setting: str, expected: bool) -> None:
    values = {
        "name": f"[127.0.0.1]:{place.port}",
        "port": place.port,
        "dir": place.dir,
        "key": (place.dir / "host.pub").read_text(),
        "other": (place.dir / "key.pub").read_text(),
    }
    place.known_hosts.write_text(known.format_map(values))
    place.write_ssh_config(f"StrictHostKeyChecking yes\n{setting.format_map(values)}")
    ssh = subprocess.run(["ssh", "-nF", place.config, "node1", "true"], capture_output=True, check=False)
    assert (await _connects(), ssh.returncode == 0) == (expected, expected)


async def test_hashed_rsa_key_is_trusted_unless_it_is_too_short(place: SshNode, way: str) -> None:
    place.kill_sshd()
    (place.dir / "host").unlink()
    _keygen(place.dir / "host", "-t", "rsa", "-b", "2048")
    place.start_sshd()
    place.trust_host_key()
    subprocess.run(["ssh-keygen", "-Hf", place.known_hosts], capture_output=True, check=True)
    for bits in (2048, 3072):
        place.write_ssh_config(f"StrictHostKeyChecking yes\nRequiredRSASize {bits}")
        assert await _connects() is (bits == 2048)


@pytest.mark.parametrize("target", [NODE1, ConnectionTarget(host="node1", address="127.0.0.2", known_as=("node2",))])
async def test_key_that_hbtui_saved_still_counts_when_ssh_takes_over(place: SshNode, target: ConnectionTarget) -> None:
    place.write_ssh_config(f"{HAND_OVER}\nStrictHostKeyChecking no")
    place.known_hosts.write_text("")
    saved = hbtui_known_hosts_path()
    saved.parent.mkdir(parents=True)
    for key in ("key.pub", "host.pub"):
        saved.write_text(f"[127.0.0.1]:{place.port},[node2]:{place.port} {(place.dir / key).read_text()}")
        assert await _connects(target) is (key == "host.pub")


async def test_unsupported_setting_is_refused_without_ssh(place: SshNode, monkeypatch: pytest.MonkeyPatch) -> None:
    place.write_ssh_config(HAND_OVER)
    with monkeypatch.context() as without_ssh:
        without_ssh.setenv("PATH", "/nonexistent")
        with pytest.raises(ControlError) as error:
            await create_ssh_transport(NODE1, "true", None).open()
    assert error.value.code == "ssh-required"


async def test_ssh_agent_key_is_used_and_named_when_rejected(place: SshNode, monkeypatch: pytest.MonkeyPatch) -> None:
    agent = place.dir / "agent.sock"
    process = subprocess.Popen(["ssh-agent", "-D", "-a", str(agent)], stdout=subprocess.DEVNULL)
    try:
        until(agent.exists, TIMEOUT_S, 0.02)
        monkeypatch.setenv("SSH_AUTH_SOCK", str(agent))
        env = {**os.environ, "SSH_AUTH_SOCK": str(agent)}
        subprocess.run(["ssh-add", "-q", str(place.dir / "key")], env=env, check=True, stderr=subprocess.DEVNULL)
        (place.dir / "key").unlink()  # now only the agent has the key; key.pub selects it for IdentitiesOnly
        async with connect("node1") as client:
            await client.get_status()
        (place.dir / "authorized_keys").write_text("")
        with pytest.raises(ControlError, match="agent SHA256:"):
            async with connect("node1"):
                pass
    finally:
        process.terminate()
        process.wait()


async def test_passphrase_protected_key_is_named_in_the_error(place: SshNode) -> None:
    subprocess.run(["ssh-keygen", "-q", "-p", "-P", "", "-N", "secret", "-f", str(place.dir / "key")], check=True)
    with pytest.raises(ControlError, match=r"key \(encrypted: load it with ssh-add\)"):
        async with connect("node1"):
            pass


# -- handing over to ssh -----------------------------------------------------------------------------------------------

ONLY_SSH_FINDS_KEY = "IdentityFile {dir}/%h.key"
ONLY_SSH_CONNECTS = "ProxyCommand ssh -F $HBCORE_SSH_CONFIG -W %h:%p -p %p 127.0.0.2"


def _require_ssh(place: SshNode, setting: str) -> None:
    """Configure a login that the built-in client cannot perform."""
    if setting == ONLY_SSH_FINDS_KEY:
        (place.dir / "key").rename(place.dir / "127.0.0.1.key")
    place.write_ssh_config(setting.format(dir=place.dir))


async def _get_error(prompt: HostKeyPrompt | None = None) -> ControlError:
    with pytest.raises(ControlError) as error:
        async with connect("node1", host_key_prompt=prompt):
            pass
    return error.value


@pytest.mark.parametrize("setting", [ONLY_SSH_FINDS_KEY, ONLY_SSH_CONNECTS], ids=["key", "route"])
async def test_ssh_logs_in_where_the_built_in_client_cannot(
    place: SshNode, monkeypatch: pytest.MonkeyPatch, setting: str
) -> None:
    _require_ssh(place, setting)
    place.config.write_text(place.config.read_text() + "Host node1\nRemoteCommand tmux attach\nRequestTTY force\n")
    assert await _connects()
    monkeypatch.setenv("HBCORE_SSH", "paramiko")
    assert not await _connects()


async def test_key_that_is_trusted_once_reaches_ssh_and_is_not_kept(
    place: SshNode, monkeypatch: pytest.MonkeyPatch, tmp_path: Path
) -> None:
    monkeypatch.setattr(tempfile, "tempdir", str(tmp_path))
    _require_ssh(place, ONLY_SSH_FINDS_KEY)
    place.known_hosts.write_text("")
    assert await _connects()
    assert (os.listdir(tmp_path), place.known_hosts.read_text(), hbtui_known_hosts_path().exists()) == ([], "", False)


@pytest.mark.parametrize(
    ("is_known", "answer", "code"),
    [(True, "save", "host-key-changed"), (False, "abort", "host-key-refused"), (False, "", "host-key-unknown")],
)
async def test_refused_host_key_is_not_handed_over(
    place: SshNode, monkeypatch: pytest.MonkeyPatch, is_known: bool, answer: str, code: str
) -> None:
    monkeypatch.setattr(OpenSshTransport, "open", AsyncMock(side_effect=AssertionError("ssh was started")))
    _require_ssh(place, ONLY_SSH_FINDS_KEY)
    place.trust_host_key(place.dir / "key.pub")
    if not is_known:
        place.known_hosts.write_text("")
    assert (await _get_error(AsyncMock(return_value=answer) if answer else None)).code == code


@pytest.mark.parametrize(("strictness", "code"), [("no", "host-key-changed"), ("ask", "host-key-unknown")])
async def test_ssh_refuses_a_host_key_that_the_built_in_client_never_saw(
    place: SshNode, strictness: str, code: str
) -> None:
    _require_ssh(place, f"{ONLY_SSH_CONNECTS}\nStrictHostKeyChecking {strictness}")
    known = f"[127.0.0.2]:{place.port} {(place.dir / 'host.pub').read_text()}"
    changed = f"[127.0.0.1]:{place.port} {(place.dir / 'key.pub').read_text()}"
    place.known_hosts.write_text(known + changed * (code == "host-key-changed"))
    assert (await _get_error()).code == code


@pytest.mark.parametrize("setting", ["", HAND_OVER])
async def test_login_that_ssh_fails_too_is_not_retried(place: SshNode, setting: str) -> None:
    place.write_ssh_config(setting)
    (place.dir / "authorized_keys").write_text("")
    assert (await _get_error()).code == "ssh-auth"


async def test_unreachable_host_is_handed_over_only_if_ssh_has_another_route(place: SshNode) -> None:
    shared = f"ControlPath {place.dir}/shared"
    argv = ["ssh", "-F", str(place.config), "-o", shared, "-MN", "node1"]
    with subprocess.Popen(argv, stdin=subprocess.DEVNULL) as master:
        try:
            until((place.dir / "shared").exists, TIMEOUT_S, 0.02)
            place.config.write_text(place.config.read_text().replace("127.0.0.1", "127.0.0.3"))
            assert (await _get_error()).code == "unreachable"
            place.config.write_text(f"{shared}\n{place.config.read_text()}")
            assert await _connects()
        finally:
            master.kill()  # ssh does not always exit on SIGTERM, and the block waits for it


# -- ssh_config --------------------------------------------------------------------------------------------------------


async def test_proxy_jump_is_honored(place: SshNode, way: str) -> None:
    place.write_ssh_config(f"  ProxyJump {USER}@127.0.0.2:{place.port}")
    text = place.config.read_text().replace("Host node1", "Host behind")
    place.config.write_text(text)
    async with connect("behind") as client:
        assert (await client.get_status()).cluster == "web"


async def test_proxy_jump_loop_is_rejected(place: SshNode) -> None:
    place.write_ssh_config("  ProxyJump node2\nHost node2\n  ProxyJump node1")
    with pytest.raises(ControlError) as error:
        async with connect("node1"):
            pass
    assert error.value.code == "too-many-jumps"


async def test_proxy_command_and_host_key_alias_are_honored(place: SshNode, way: str) -> None:
    helper = place.dir / "pass"
    helper.write_text(
        f"#!{sys.executable}\nimport os, socket, sys, threading\n"
        "s = socket.create_connection((sys.argv[1], int(sys.argv[2])))\n"
        "def up():\n    while d := os.read(0, 65536): s.sendall(d)\n"
        "threading.Thread(target=up, daemon=True).start()\n"
        "while d := s.recv(65536): os.write(1, d)\n"
    )
    helper.chmod(0o755)
    place.write_ssh_config(f"  ProxyCommand {helper} %h %p\n  HostKeyAlias the-node")
    kind, blob = (place.dir / "host.pub").read_text().split()[:2]
    place.known_hosts.write_text(f"the-node {kind} {blob}\n")
    async with connect("node1") as client:
        await client.get_status()


def test_settings_from_ssh_match_the_fallback_parser(place: SshNode, monkeypatch: pytest.MonkeyPatch) -> None:
    place.write_ssh_config("  ProxyJump a.example,b@c:7\n  HostKeyAlias x")
    from_ssh = [load_ssh_settings(parse_host(name)) for name in ("node1", "me@node1:99", "elsewhere")]
    with monkeypatch.context() as without_ssh:
        without_ssh.setenv("PATH", "/nonexistent")
        assert [load_ssh_settings(parse_host(name)) for name in ("node1", "me@node1:99", "elsewhere")] == from_ssh
    assert (from_ssh[0].host, from_ssh[0].port, from_ssh[0].host_key_name) == ("127.0.0.1", place.port, "x")
    assert from_ssh[0].jump_hosts[1] == "b@c:7" and (from_ssh[1].user, from_ssh[1].port) == ("me", 99)


# -- reconnecting and closing ------------------------------------------------------------------------------------------


async def _wait_for_update(updates: Any, predicate: Callable[[Any], bool]) -> Any:
    async with asyncio.timeout(TIMEOUT_S):
        async for item in updates:
            if predicate(item):
                return item
    raise AssertionError("the update stream ended")


async def test_session_reconnects_when_sshd_returns(place: SshNode, way: str) -> None:
    session = ClientSession("node1", tool="test")
    updates = session.stream_updates()
    await _wait_for_update(updates, lambda n: isinstance(n, StatusUpdate))
    await asyncio.to_thread(place.kill_sshd)
    lost = await _wait_for_update(updates, lambda n: isinstance(n, Disconnected))
    assert lost.retry_in_s is not None and 0.4 < lost.retry_in_s < 0.6
    await asyncio.to_thread(place.start_sshd)
    session.retry_now()
    await _wait_for_update(updates, lambda n: isinstance(n, Connected))
    await session.close()


async def test_close_does_not_wait_for_an_unresponsive_host(way: str) -> None:
    with socket.socket() as silent_socket:
        silent_socket.bind(("127.0.0.1", 0))
        silent_socket.listen()
        session = ClientSession(f"127.0.0.1:{silent_socket.getsockname()[1]}")
        updates = session.stream_updates()
        waiting = asyncio.ensure_future(anext(updates))
        await asyncio.sleep(0.5)
        start = time.monotonic()
        await session.close()
        assert time.monotonic() - start < SSH_CONNECT_TIMEOUT_S / 2
        waiting.cancel()


def test_process_exits_promptly_while_ssh_hangs(tmp_path: Path) -> None:
    with socket.socket() as silent_socket:
        silent_socket.bind(("127.0.0.1", 0))
        silent_socket.listen()
        code = (
            "import asyncio, time\nfrom hbcore.api.client.public import ClientSession\n"
            f"async def main():\n s = ClientSession('127.0.0.1:{silent_socket.getsockname()[1]}')\n"
            " n = s.stream_updates()\n"
            " t = asyncio.create_task(anext(n, None))\n await asyncio.sleep(0.7)\n"
            " print(time.monotonic(), flush=True)\n await s.close()\nasyncio.run(main())"
        )
        env = {**os.environ, "PYTHONPATH": str(ROOT)}
        result = subprocess.run(
            [sys.executable, "-c", code], env=env, capture_output=True, text=True, timeout=TIMEOUT_S, check=True
        )
        assert time.monotonic() - float(result.stdout) < SSH_CONNECT_TIMEOUT_S / 2
        assert result.stderr == ""


# -- hbctl -------------------------------------------------------------------------------------------------------------


def test_hbctl_works_over_ssh(place: SshNode, way: str) -> None:
    env = {**os.environ, "PYTHONPATH": str(ROOT)}

    def hbctl(*words: str) -> subprocess.CompletedProcess[str]:
        argv = [sys.executable, "-m", "hbcore.cli.hbctl", "--host", "node1", *words]
        return subprocess.run(
            argv, env=env, capture_output=True, text=True, timeout=TIMEOUT_S, stdin=subprocess.DEVNULL, check=False
        )

    assert json.loads(hbctl("status", "--json").stdout)["cluster"] == "web"
    assert hbctl("standby", "node2", "--wait").returncode == 0
    assert place.cluster.actions[0].node == "node2.xiaofei.com"
    place.run(place.server.close())
    result = hbctl("status")
    assert result.returncode == 3 and "hbcored is not running" in result.stderr and "Traceback" not in result.stderr


# Run before the client's first import: removes what CPython's standard library lacks on macOS.
WITHOUT_LINUX = """
import importlib, os, re, select, selectors, signal, socket, sys, time
for module, names in {
    socket: "TCP_(USER_TIMEOUT|KEEPIDLE|CORK|QUICKACK|DEFER_ACCEPT|INFO|SYNCNT|CONGESTION)|SOCK_(NONBLOCK|CLOEXEC)"
    "|SO_(PEERCRED|PASSCRED|BINDTODEVICE|MARK|PRIORITY|DOMAIN|PROTOCOL)|AF_(PACKET|NETLINK)|MSG_(MORE|ERRQUEUE)",
    os: "pidfd_open|P_PIDFD|pipe2|eventfd|memfd_create|getrandom|fdatasync|splice|setns|unshare|posix_fa.*|.*xattr"
    "|sched_[gs]et(affinity|scheduler|param)|[gs]etres[ug]id|waitid|O_(PATH|DIRECT|TMPFILE|NOATIME)",
    select: "epoll|EPOLL.*|POLLRDHUP",
    signal: "pidfd_send_signal|sigtimedwait|sigwaitinfo|SIGRTM..|SIGPWR",
    time: "CLOCK_(BOOTTIME|TAI)|pthread_getcpuclockid",
}.items():
    for name in filter(re.compile(names).fullmatch, dir(module)):
        delattr(module, name)
importlib.reload(selectors)  # may have chosen epoll during interpreter startup
"""
HBCTL_MAIN = "from hbcore.cli.hbctl import main; sys.exit(main())"
HBTUI_MAIN = """
import asyncio
import hbtui.__main__
from screens.app import HbApp
async def main():
    app = HbApp(["node1"])
    async with app.run_test() as pilot:
        while "httpd" not in app.export_screenshot():
            await pilot.pause(0.2)
asyncio.run(asyncio.wait_for(main(), 40))
"""


@pytest.mark.parametrize("program", [HBCTL_MAIN, HBTUI_MAIN], ids=["hbctl", "hbtui"])
def test_clients_connect_without_linux_only_names(place: SshNode, way: str, program: str) -> None:
    argv = [sys.executable, "-c", WITHOUT_LINUX + program, "--host", "node1", "status"]
    result = subprocess.run(argv, check=False, capture_output=True, text=True, cwd=ROOT, timeout=TIMEOUT_S)
    assert result.returncode == 0, result.stderr
