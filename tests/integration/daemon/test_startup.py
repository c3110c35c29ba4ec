"""The daemon's first words to pulse, over the real pipe, and its end."""

from __future__ import annotations

import asyncio
import os
import select
import socket
import subprocess
import sys
import tempfile
import time
from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.daemon.loop import DaemonLoop
from hbcore.host import clock
from hbcore.host.process import async_writer
from hbcore.ipc import protocol
from hbcore.model.config import MS, SECOND, ClusterConfig, GroupDef, Resource, Timing
from hbcore.model.effects import PublishReport
from hbcore.model.events import HeartbeatReceived
from hbcore.model.heartbeat import MAX_GROUPS, Heartbeat, HeartbeatHeader, NodeReport
from tests.support.daemon.pulse_hello import make_hello
from tests.support.engine.two_nodes import NAMES, two_node_config
from tests.support.net.netns import in_namespace, ip


def first_words(cluster: ClusterConfig) -> NodeReport:
    ours, theirs = protocol.create_socket_pair()
    with tempfile.TemporaryDirectory() as folder:
        places = ["--state", folder, "--runtime", folder]
        argv = [sys.executable, "-m", "hbcore.daemon", "--fd", str(theirs.fileno()), *places]
        daemon = subprocess.Popen(argv, pass_fds=[theirs.fileno()])
        theirs.close()
        try:
            end = protocol.IpcChannel(ours)
            end.send(make_hello(cluster, folder))
            while True:
                assert select.select([end], [], [], 120)[0], "it says nothing"
                for message in end.drain():
                    if isinstance(message, PublishReport):
                        return message.report
                assert not end.closed, "it ended"
        finally:
            daemon.kill()
            daemon.wait()


@in_namespace
def test_they_name_the_cards() -> None:
    """A pulse that knows no card of its own cannot hear that its name is taken, and speaks all the same."""
    ip("link add eth0 type veth peer name eth1")
    ip("addr add 192.168.100.1/24 dev eth0")
    ip("link set eth0 up")
    assert [service.ip for service in first_words(two_node_config()).interfaces] == ["192.168.100.1"]


@pytest.mark.system
@pytest.mark.skipif(os.geteuid() != 0, reason="how much a socket of others holds is the machine's to say")
@in_namespace
def test_files_as_long_as_they_may_be_reach_it() -> None:
    ip("link add eth0 type veth peer name eth1")
    many = tuple(Resource(f"service{n}", "script", "service", (str(n),)) for n in range(30))
    groups = tuple(GroupDef(f"group{n}", NAMES, many) for n in range(MAX_GROUPS))
    assert len(first_words(replace(two_node_config(), groups=groups)).groups) == MAX_GROUPS


@in_namespace
def test_one_that_starts_slowly_calls_nobody_lost() -> None:
    """What pulse heard meanwhile waits in the pipe, and counts before anybody is judged."""
    ip("link add eth0 type veth peer name eth1")
    beat = Heartbeat(HeartbeatHeader(two_node_config().cluster_id, 1, 1, 0, 1, 9), NodeReport())

    async def lives_and_leaves(sock: socket.socket, pulse: protocol.IpcChannel, folder: str) -> None:
        now, deadtime = clock.now_ns(), 60 * SECOND  # after which it would rightly call it lost
        cluster = replace(two_node_config(), groups=(), logfile=f"{folder}/log", timing=Timing(deadtime_ns=deadtime))
        words = replace(
            make_hello(cluster, folder), started_ns=now - deadtime, silent_since_ns=now - deadtime + 50 * MS
        )
        manager = DaemonLoop(sock, words, {"state": folder, "runtime": folder}, [])
        time.sleep(0.1)  # noqa: ASYNC251 -- the deadtime passes
        pulse.send(HeartbeatReceived("eth0", clock.now_ns(), beat))
        pulse.send(protocol.SignalReceived("leave"))
        assert await asyncio.wait_for(manager.run(), 60) == 0

    ours, theirs = protocol.create_socket_pair()
    with tempfile.TemporaryDirectory() as folder, ours, theirs:
        asyncio.run(lives_and_leaves(theirs, protocol.IpcChannel(ours), folder))
        assert async_writer.flush_all()
        said = Path(folder, "log").read_text()
        assert "daemon-started" in said and "is lost" not in said, said


@in_namespace
def test_no_job_outlives_the_sockets_that_it_uses() -> None:
    """A probe that went on while the daemon ended met a closed socket, and left a traceback in the log."""
    ip("link add eth0 type veth peer name eth1")

    async def lives_and_leaves(sock: socket.socket, pulse: protocol.IpcChannel, folder: str) -> None:
        words = make_hello(replace(two_node_config(), groups=()), folder)
        daemon = asyncio.create_task(DaemonLoop(sock, words, {"state": folder, "runtime": folder}, []).run())
        pulse.send(protocol.SignalReceived("leave"))
        assert await asyncio.wait_for(daemon, 60) == 0
        assert asyncio.all_tasks() == {asyncio.current_task()}

    ours, theirs = protocol.create_socket_pair()
    with tempfile.TemporaryDirectory() as folder, ours, theirs:
        asyncio.run(lives_and_leaves(theirs, protocol.IpcChannel(ours), folder))
