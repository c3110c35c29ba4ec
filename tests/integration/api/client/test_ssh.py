"""The SSH transports against a real sshd on loopback: a private port, throw-away keys, the caller's own account.

Nothing of the person's ~/.ssh is read or written: sshd, ssh and we get files of the test's own.
"""

# ruff: noqa: ASYNC220, ASYNC221  (a test's own helpers may hold its own loop for a moment)

from __future__ import annotations

import asyncio
import json
import os
import socket
import subprocess
import sys
import time
from collections.abc import AsyncIterator, Callable
from pathlib import Path
from typing import Any

import pytest

from hbcore.api.client.public import (
    ClientSession,
    Connected,
    ControlError,
    Disconnected,
    StatusUpdate,
    UnknownHostKey,
    connect,
)
from hbcore.api.client.ssh_config import load_ssh_settings
from hbcore.api.client.ssh_paramiko import AUTH_TIMEOUT_S
from hbcore.api.client.target import parse_host
from hbcore.api.client.transport import SSH_CONNECT_TIMEOUT_S
from hbcore.api.schema import Action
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


async def test_look_act_and_follow_from_afar(place: SshNode, way: str) -> None:
    async with connect("node1", tool="hbtui") as client:
        assert client.hello.node == "node1.xiaofei.com" and client.hello.role == "admin"
        assert (await client.get_status()).cluster == "web"
        assert (await client.execute_action(Action(verb="standby", reason="from afar"))).accepted
        notes = client.subscribe()
        assert isinstance(await anext(notes), StatusUpdate)
        place.loop.call_soon_threadsafe(place.server.publish_status, sample_status("node2.xiaofei.com"))
        async with asyncio.timeout(TIMEOUT_S):
            note = await anext(notes)
        assert isinstance(note, StatusUpdate) and note.status.groups[0].node == "node2.xiaofei.com"
    (actor,) = place.cluster.actors
    assert (actor.uid, actor.tool, actor.reason) == (os.geteuid(), "hbtui", "from afar")
    assert actor.ssh.startswith("127.0.0.1 ") and actor.ssh.endswith(f" 127.0.0.1 {place.port}")


async def test_round_trips_are_short(place: SshNode, way: str) -> None:
    async with connect("node1") as client:
        times = sorted([await client.ping() for _ in range(50)])
    assert times[25] < 0.05


async def test_a_forced_command_makes_a_viewer_whatever_is_asked(place: SshNode, way: str) -> None:
    forced = f"{HBCTL} --socket {place.dir}/hbcore.sock stdio --role viewer"
    place.authorize_key(f'command="{forced}",restrict')
    async with connect("node1", role="admin") as client:
        assert client.hello.role == "viewer"
        with pytest.raises(ControlError) as error:
            await client.execute_action(Action(verb="standby"))
        assert error.value.code == "role-too-low"
    assert place.cluster.actions == []


async def test_our_own_wish_to_look_only_is_kept(place: SshNode, way: str) -> None:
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
        ("hbctl", {"no-hbctl-there"}),
        ("key", {"ssh-auth", "ssh-failed"}),
        ("sshd", {"unreachable", "ssh-failed"}),
        ("name", {"unknown-host", "ssh-failed"}),
        ("banner", {"ssh-failed"}),
    ],
)
async def test_each_way_to_fail_has_its_sentence(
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
        target = f"127.0.0.3:{place.port}"  # the port is ours there, too, and sshd does not listen
    elif breakage == "name":
        target = "no-such-host.invalid"
    else:
        target = f"127.0.0.1:{web_port}"
    start = time.monotonic()
    with pytest.raises(ControlError) as error:
        async with connect(target):
            pass
    assert error.value.code in codes, str(error.value)
    assert time.monotonic() - start < AUTH_TIMEOUT_S and "{" not in str(error.value), "it was told, not given up"


# -- host keys (ssh itself guards its own; these are paramiko's)


def _fingerprint(place: SshNode) -> str:
    line = subprocess.run(
        ["ssh-keygen", "-lf", str(place.dir / "host.pub")], capture_output=True, text=True, check=True
    ).stdout
    return line.split()[1]


async def test_an_unknown_host_is_refused_where_nobody_can_be_asked(place: SshNode) -> None:
    place.known_hosts.write_text("")
    with pytest.raises(ControlError) as error:
        async with connect("node1"):
            pass
    assert error.value.code == "host-key-unknown" and _fingerprint(place) in str(error.value)


@pytest.mark.parametrize("answer", ["once", "save", "abort"])
async def test_a_person_decides_on_an_unknown_host(place: SshNode, answer: str) -> None:
    place.known_hosts.write_text("")
    asked: list[UnknownHostKey] = []

    async def ask(question: UnknownHostKey) -> str:
        asked.append(question)
        return answer

    async def look() -> None:
        async with connect("node1", host_key_prompt=ask) as client:
            await client.get_status()

    saved = place.dir / "state" / "hbtui" / "known_hosts"
    if answer == "abort":
        with pytest.raises(ControlError) as error:
            await look()
        assert error.value.code == "host-key-refused"
    else:
        await look()
        await look()
    want = UnknownHostKey(host="127.0.0.1", port=place.port, key_type="ssh-ed25519", fingerprint=_fingerprint(place))
    assert asked == [want] * (2 if answer == "once" else 1)
    assert saved.exists() == (answer == "save") and place.known_hosts.read_text() == ""
    if answer == "save":
        assert saved.stat().st_mode & 0o777 == 0o600


async def test_a_changed_host_key_is_never_accepted(place: SshNode, way: str) -> None:
    _keygen(place.dir / "other")
    place.trust_host_key(place.dir / "other.pub")

    async def trusting(question: UnknownHostKey) -> str:
        return "save"

    with pytest.raises(ControlError) as error:
        async with connect("node1", host_key_prompt=trusting):
            pass
    if way == "paramiko":
        assert error.value.code == "host-key-changed"
        assert f"ssh-keygen -R '[127.0.0.1]:{place.port}'" in str(error.value)
        assert _fingerprint(place) in str(error.value)


async def test_the_agents_key_is_used_and_named_when_refused(place: SshNode, monkeypatch: pytest.MonkeyPatch) -> None:
    agent = place.dir / "agent.sock"
    process = subprocess.Popen(["ssh-agent", "-D", "-a", str(agent)], stdout=subprocess.DEVNULL)
    try:
        until(agent.exists, TIMEOUT_S, 0.02)
        monkeypatch.setenv("SSH_AUTH_SOCK", str(agent))
        env = {**os.environ, "SSH_AUTH_SOCK": str(agent)}
        subprocess.run(["ssh-add", "-q", str(place.dir / "key")], env=env, check=True, stderr=subprocess.DEVNULL)
        (place.dir / "key").unlink()  # only the agent still has it; key.pub names it for IdentitiesOnly
        async with connect("node1") as client:
            await client.get_status()
        (place.dir / "authorized_keys").write_text("")
        with pytest.raises(ControlError, match="agent SHA256:"):
            async with connect("node1"):
                pass
    finally:
        process.terminate()
        process.wait()


async def test_a_locked_key_file_is_named(place: SshNode) -> None:
    subprocess.run(["ssh-keygen", "-q", "-p", "-P", "", "-N", "secret", "-f", str(place.dir / "key")], check=True)
    with pytest.raises(ControlError, match=r"key \(locked: ssh-add it\)"):
        async with connect("node1"):
            pass


# -- ssh_config


async def test_a_jump_host_is_jumped_over(place: SshNode, way: str) -> None:
    place.write_ssh_config(f"  ProxyJump {USER}@127.0.0.2:{place.port}")
    text = place.config.read_text().replace("Host node1", "Host behind")
    place.config.write_text(text)
    async with connect("behind") as client:
        assert (await client.get_status()).cluster == "web"


async def test_jumps_without_end_are_refused(place: SshNode) -> None:
    place.write_ssh_config("  ProxyJump node1")
    with pytest.raises(ControlError) as error:
        async with connect("node1"):
            pass
    assert error.value.code == "too-many-jumps"


async def test_a_proxy_command_and_an_alias_are_honoured(place: SshNode, way: str) -> None:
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


def test_settings_are_the_same_from_ssh_and_from_the_parser(place: SshNode, monkeypatch: pytest.MonkeyPatch) -> None:
    place.write_ssh_config("  ProxyJump a.example, b@c:7\n  HostKeyAlias x")
    asked = [load_ssh_settings(parse_host(name)) for name in ("node1", "me@node1:99", "elsewhere")]
    with monkeypatch.context() as without_ssh:
        without_ssh.setenv("PATH", "/nonexistent")
        assert [load_ssh_settings(parse_host(name)) for name in ("node1", "me@node1:99", "elsewhere")] == asked
    assert (asked[0].host, asked[0].port, asked[0].host_key_name) == ("127.0.0.1", place.port, "x")
    assert asked[0].jump_hosts[1] == "b@c:7" and (asked[1].user, asked[1].port) == ("me", 99)


# -- time


async def _until(news: Any, wanted: Callable[[Any], bool]) -> Any:
    async with asyncio.timeout(TIMEOUT_S):
        async for item in news:
            if wanted(item):
                return item
    raise AssertionError("the news ended")


async def test_a_session_comes_back_when_the_node_does(place: SshNode, way: str) -> None:
    session = ClientSession("node1", tool="test")
    news = session.stream_updates()
    await _until(news, lambda n: isinstance(n, StatusUpdate))
    await asyncio.to_thread(place.kill_sshd)
    lost = await _until(news, lambda n: isinstance(n, Disconnected))
    assert lost.retry_in_s is not None and 0.4 < lost.retry_in_s < 0.6
    await asyncio.to_thread(place.start_sshd)
    session.retry_now()
    await _until(news, lambda n: isinstance(n, Connected))
    await session.close()


async def test_leaving_does_not_wait_for_a_host_that_does_not_answer(way: str) -> None:
    with socket.socket() as deaf:
        deaf.bind(("127.0.0.1", 0))
        deaf.listen()
        session = ClientSession(f"127.0.0.1:{deaf.getsockname()[1]}")
        news = session.stream_updates()
        waiting = asyncio.ensure_future(anext(news))
        await asyncio.sleep(0.5)
        start = time.monotonic()
        await session.close()
        assert time.monotonic() - start < SSH_CONNECT_TIMEOUT_S / 2
        waiting.cancel()


def test_the_process_ends_at_once_while_ssh_still_hangs(tmp_path: Path) -> None:
    with socket.socket() as deaf:
        deaf.bind(("127.0.0.1", 0))
        deaf.listen()
        code = (
            "import asyncio, time\nfrom hbcore.api.client.public import ClientSession\n"
            f"async def main():\n s = ClientSession('127.0.0.1:{deaf.getsockname()[1]}')\n n = s.stream_updates()\n"
            " t = asyncio.create_task(anext(n, None))\n await asyncio.sleep(0.7)\n"
            " print(time.monotonic(), flush=True)\n await s.close()\nasyncio.run(main())"
        )
        env = {**os.environ, "PYTHONPATH": str(ROOT)}
        done = subprocess.run(
            [sys.executable, "-c", code], env=env, capture_output=True, text=True, timeout=TIMEOUT_S, check=True
        )
        assert time.monotonic() - float(done.stdout) < SSH_CONNECT_TIMEOUT_S / 2
        assert done.stderr == ""


# -- hbctl


def test_hbctl_from_afar(place: SshNode, way: str) -> None:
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
    done = hbctl("status")
    assert done.returncode == 3 and "hbcored does not run" in done.stderr and "Traceback" not in done.stderr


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
from hbtui.app import HbApp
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
    done = subprocess.run(argv, check=False, capture_output=True, text=True, cwd=ROOT, timeout=TIMEOUT_S)
    assert done.returncode == 0, done.stderr
