"""Test that hbcored starts despite a missing interface, a busy port or an unwritable disk, and recovers later."""

from __future__ import annotations

import asyncio
import contextlib
import fcntl
import os
import socket
from collections.abc import Mapping
from pathlib import Path

import pytest
from msgspec.structs import replace

from hbcore.cli import hbcored
from hbcore.daemon.monitors.host_facts import find_missing_devices
from hbcore.daemon.state_writer import StateWriter
from hbcore.host.storage import node_state
from hbcore.links.sockets import LinkError
from hbcore.model.config import Address, GroupDef, LinkConfig, Media, Resource
from hbcore.model.effects import StoredState
from hbcore.model.heartbeat import AlarmFlag
from tests.support.engine.two_nodes import two_node_config
from tests.support.net.netns import in_namespace
from tests.support.wait import async_until

LINKS = (
    LinkConfig("eth0", Media.MCAST, "eth0", "225.0.0.1", 694),
    LinkConfig("br7", Media.BCAST, "br7", "", 694),
    LinkConfig("/dev/ttyS0", Media.SERIAL, "/dev/ttyS0", "", 0, baud=19200),
)


def group(ip: str, device: str | None) -> GroupDef:
    return GroupDef(ip, ("node1", "node2"), (Resource(ip, "address", "IPaddr", address=Address(ip, 24, device)),))


def test_missing_devices_are_listed_with_their_links_and_addresses() -> None:
    config = replace(two_node_config(), links=LINKS)
    groups = (group("10.0.0.1", "br7"), group("10.0.0.2", "br8"), group("10.0.0.3", "eth0"), group("10.0.0.4", None))
    assert find_missing_devices(config, groups, {"lo", "eth0"}) == {
        "br7": ("bcast br7", "10.0.0.1"),
        "br8": ("10.0.0.2",),
    }
    assert find_missing_devices(config, groups, {"lo", "eth0", "br7", "br8"}) == {}


async def test_latest_state_is_saved_when_the_disk_becomes_writable(tmp_path: Path) -> None:
    """A regular file in place of the state directory's parent makes every write fail, like a full disk."""
    mount_point = tmp_path / "var"
    mount_point.write_text("")
    codes: asyncio.Queue[str] = asyncio.Queue()

    def log_event(code: str, args: Mapping[str, str], severity: str) -> None:
        codes.put_nowait(code)

    writer = StateWriter(mount_point / "hbcore", 7, log_event)
    watch_task = asyncio.create_task(writer.watch(0.02))
    assert await asyncio.wait_for(codes.get(), 60) == "persist-failed" and "Not a directory" in writer.error
    assert await writer.save(StoredState(peer_base_ips=("10.0.0.1",))) == writer.error
    newest = StoredState(peer_base_ips=("10.0.0.2",))
    await writer.save(newest)
    mount_point.unlink()
    mount_point.mkdir()
    assert await asyncio.wait_for(codes.get(), 60) == "persist-restored" and writer.error == ""
    watch_task.cancel()
    writer.close()
    assert node_state.load(mount_point / "hbcore", 0) == (newest, None)
    assert node_state.advance_incarnation(mount_point / "hbcore", 0) == (8, None)


def test_unwritable_state_directory_does_not_prevent_startup() -> None:
    """Not even root can create a directory in /proc."""
    assert node_state.advance_incarnation(Path("/proc/hbcore"), 1000) == (1000, None)
    assert node_state.load(Path("/proc/hbcore"), 1000) == (StoredState(), None)


@in_namespace
def test_busy_port_prevents_startup_only_if_another_cluster_manager_holds_it() -> None:
    process_name, hbcored.MANAGER_EXIT_TIMEOUT_S = Path("/proc/self/comm"), 0.1
    config = replace(two_node_config(), links=(LinkConfig("lo", Media.UCAST, "lo", "127.0.0.1", 694),))
    with contextlib.closing(socket.socket(socket.AF_INET, socket.SOCK_DGRAM)) as other:
        other.bind(("", 694))
        process_name.write_text("rpc.statd")
        hbcored._check_no_other_manager(config)
        process_name.write_text("heartbeat")
        with pytest.raises(LinkError) as raised:
            hbcored._check_no_other_manager(config)
        assert raised.value.code == "link-port-busy"
    hbcored._check_no_other_manager(config)


async def test_hanging_disk_is_a_fault_until_the_write_returns(tmp_path: Path) -> None:
    writer = StateWriter(tmp_path, 7, lambda *_: None)
    directory_fd = os.open(tmp_path, os.O_RDONLY)
    fcntl.flock(directory_fd, fcntl.LOCK_EX)  # blocks every state write
    watch_task = asyncio.create_task(writer.watch(0.02))
    try:
        await async_until(lambda: writer.get_fault(hang_timeout_s=0.1)[0] == AlarmFlag.DISK_HANGS)
        assert not writer.probed
    finally:
        os.close(directory_fd)
    await async_until(lambda: writer.probed and not writer.get_fault()[0])
    watch_task.cancel()
    writer.close()
