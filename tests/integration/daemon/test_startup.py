"""Test the daemon's startup and shutdown. The tests act as pulse on a real IPC socket."""

from __future__ import annotations

import asyncio
import os
import select
import socket
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path
from unittest.mock import patch

import pytest
from msgspec.structs import replace

from hbcore.daemon.loop import DaemonLoop
from hbcore.host import clock
from hbcore.host.process import async_writer
from hbcore.host.storage.config_versions import VersionStore
from hbcore.ipc import protocol
from hbcore.model.config import MS, SECOND, ClusterConfig, GroupDef, Resource, Timing
from hbcore.model.effects import PublishReport
from hbcore.model.events import HeartbeatReceived
from hbcore.model.heartbeat import MAX_GROUPS, Heartbeat, HeartbeatHeader, NodeReport
from hbcore.model.pulse_snapshot import PeerSnapshot, PulseSnapshot
from tests.support.daemon.pulse_hello import make_hello
from tests.support.engine.two_nodes import NAMES, two_node_config
from tests.support.net.netns import in_namespace, ip


def read_first_report(cluster: ClusterConfig) -> NodeReport:
    """Start a daemon process and return the first node report that it publishes."""
    pulse_sock, daemon_sock = protocol.create_socket_pair()
    with tempfile.TemporaryDirectory() as folder:
        directory_args = ["--state", folder, "--runtime", folder]
        argv = [sys.executable, "-m", "hbcore.daemon", "--fd", str(daemon_sock.fileno()), *directory_args]
        daemon = subprocess.Popen(argv, pass_fds=[daemon_sock.fileno()])
        daemon_sock.close()
        try:
            channel = protocol.IpcChannel(pulse_sock)
            channel.send(make_hello(cluster, folder))
            while True:
                assert select.select([channel], [], [], 120)[0], "the daemon sent no report"
                for message in channel.drain():
                    if isinstance(message, PublishReport):
                        return message.report
                assert not channel.closed, "the daemon exited"
        finally:
            daemon.kill()
            daemon.wait()


@pytest.mark.parametrize("is_importing", [False, True], ids=["before the imports", "during the imports"])
def test_preloaded_daemon_exits_quietly_if_pulse_dies(is_importing: bool) -> None:
    pulse_sock, daemon_sock = protocol.create_socket_pair()
    argv = [sys.executable, "-m", "hbcore.daemon", "--preload", "--fd", str(daemon_sock.fileno())]
    with pulse_sock, daemon_sock:
        daemon = subprocess.Popen(argv, pass_fds=[daemon_sock.fileno()], stderr=subprocess.PIPE)
        if is_importing:
            assert select.select([pulse_sock], [], [], 120)[0]
    assert daemon.communicate()[1] == b""
    assert daemon.returncode == 0


@in_namespace
def test_first_report_lists_service_interfaces() -> None:
    """Pulse needs the local interfaces to detect a duplicate node name, and would send heartbeats without them."""
    ip("link add eth0 type veth peer name eth1")
    ip("addr add 192.168.100.1/24 dev eth0")
    ip("link set eth0 up")
    assert [interface.ip for interface in read_first_report(two_node_config()).interfaces] == ["192.168.100.1"]


@pytest.mark.system
@pytest.mark.skipif(os.geteuid() != 0, reason="without root, the host limits the socket buffer size")
@in_namespace
def test_config_with_the_maximum_number_of_groups_reaches_the_daemon() -> None:
    ip("link add eth0 type veth peer name eth1")
    resources = tuple(Resource(f"service{n}", "script", "service", (str(n),)) for n in range(30))
    groups = tuple(GroupDef(f"group{n}", NAMES, resources) for n in range(MAX_GROUPS))
    assert len(read_first_report(replace(two_node_config(), groups=groups)).groups) == MAX_GROUPS


@in_namespace
def test_slow_startup_does_not_declare_the_peer_lost() -> None:
    """Heartbeats queued on the IPC socket during startup are processed before the deadtime is checked."""
    ip("link add eth0 type veth peer name eth1")
    heartbeat = Heartbeat(HeartbeatHeader(two_node_config().cluster_id, 1, 1, 0, 1, 9), NodeReport())

    async def run_daemon(sock: socket.socket, pulse: protocol.IpcChannel, folder: str) -> None:
        now, deadtime = clock.now_ns(), 60 * SECOND  # long enough not to expire again during the test
        cluster = replace(two_node_config(), groups=(), logfile=f"{folder}/log", timing=Timing(deadtime_ns=deadtime))
        heard_ns = now - deadtime + 50 * MS
        snapshot = PulseSnapshot(peers={1: PeerSnapshot(1, NodeReport(), heard_ns, heard_ns, 0)}, reported_ns=heard_ns)
        hello = replace(make_hello(cluster, folder), started_ns=now - deadtime, snapshot=snapshot)
        daemon_loop = DaemonLoop(sock, hello, {"state": folder, "runtime": folder}, [])
        time.sleep(0.1)  # noqa: ASYNC251  # let the deadtime expire
        pulse.send(HeartbeatReceived("eth0", clock.now_ns(), heartbeat))
        pulse.send(protocol.SignalReceived("leave"))
        assert await asyncio.wait_for(daemon_loop.run(), 60) == 0

    pulse_sock, daemon_sock = protocol.create_socket_pair()
    with tempfile.TemporaryDirectory() as folder, pulse_sock, daemon_sock:
        asyncio.run(run_daemon(daemon_sock, protocol.IpcChannel(pulse_sock), folder))
        assert async_writer.flush_all()
        log_text = Path(folder, "log").read_text()
        assert "daemon-started" in log_text and "is unreachable" not in log_text, log_text


@in_namespace
def test_no_task_outlives_the_daemon_loop() -> None:
    """A probe that outlived the loop would use a closed socket and log a traceback."""
    ip("link add eth0 type veth peer name eth1")

    async def run_daemon(sock: socket.socket, pulse: protocol.IpcChannel, folder: str) -> None:
        hello = make_hello(replace(two_node_config(), groups=()), folder)
        daemon = asyncio.create_task(DaemonLoop(sock, hello, {"state": folder, "runtime": folder}, []).run())
        pulse.send(protocol.SignalReceived("leave"))
        assert await asyncio.wait_for(daemon, 60) == 0
        assert asyncio.all_tasks() == {asyncio.current_task()}

    pulse_sock, daemon_sock = protocol.create_socket_pair()
    with tempfile.TemporaryDirectory() as folder, pulse_sock, daemon_sock:
        asyncio.run(run_daemon(daemon_sock, protocol.IpcChannel(pulse_sock), folder))


@in_namespace
def test_daemon_knows_of_a_damaged_version_without_waiting_for_the_history() -> None:
    ip("link add eth0 type veth peer name eth1")
    disk_responds = threading.Event()

    def list_numbers(_: VersionStore) -> list[int]:
        disk_responds.wait()
        return []

    async def run_daemon(sock: socket.socket, folder: str) -> None:
        cluster = replace(two_node_config(), groups=(), logfile=f"{folder}/log")
        hello = replace(make_hello(cluster, folder), damaged_version=2)
        try:
            assert (
                await asyncio.wait_for(DaemonLoop(sock, hello, {"state": folder, "runtime": folder}, []).run(), 30) == 0
            )
        finally:
            disk_responds.set()

    pulse_sock, daemon_sock = protocol.create_socket_pair()
    with tempfile.TemporaryDirectory() as folder, pulse_sock, daemon_sock:
        protocol.IpcChannel(pulse_sock).send(protocol.SignalReceived("leave"))
        with patch.object(VersionStore, "_list_numbers", list_numbers):
            asyncio.run(run_daemon(daemon_sock, folder))
        assert async_writer.flush_all()
        assert "config-version-damaged" in Path(folder, "log").read_text()
