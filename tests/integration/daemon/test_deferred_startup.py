"""What hbcored starts without and waits for: network devices, a port, a disk that takes nothing yet."""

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


def test_missing_devices_are_named_with_what_waits_for_them() -> None:
    wanted = replace(two_node_config(), links=LINKS)
    groups = (group("10.0.0.1", "br7"), group("10.0.0.2", "br8:1"), group("10.0.0.3", "eth0"), group("10.0.0.4", None))
    assert find_missing_devices(wanted, groups, {"lo", "eth0"}) == {
        "br7": ("bcast br7", "10.0.0.1"),
        "br8": ("10.0.0.2",),
    }
    assert find_missing_devices(wanted, groups, {"lo", "eth0", "br7", "br8"}) == {}


async def test_what_the_disk_refuses_is_written_as_soon_as_it_takes_it(tmp_path: Path) -> None:
    """A file where the state's file system is to be mounted refuses everything, as a full disk does."""
    place = tmp_path / "var"
    place.write_text("")
    told: asyncio.Queue[str] = asyncio.Queue()

    def tell(code: str, args: Mapping[str, str], severity: str) -> None:
        told.put_nowait(code)

    disk = StateWriter(place / "hbcore", 7, tell)
    watching = asyncio.create_task(disk.watch(0.02))
    assert await asyncio.wait_for(told.get(), 60) == "persist-failed" and "Not a directory" in disk.error
    assert await disk.save(StoredState(peer_base_ips=("10.0.0.1",))) == disk.error
    newest = StoredState(peer_base_ips=("10.0.0.2",))
    await disk.save(newest)
    place.unlink()
    place.mkdir()
    assert await asyncio.wait_for(told.get(), 60) == "persist-again" and disk.error == ""
    watching.cancel()
    disk.close()
    assert node_state.load(place / "hbcore", 0) == (newest, None)
    assert node_state.advance_incarnation(place / "hbcore", 0) == (8, None)


def test_a_disk_that_takes_nothing_is_no_reason_not_to_start() -> None:
    """/proc refuses new folders, whoever asks."""
    assert node_state.advance_incarnation(Path("/proc/hbcore"), 1000) == (1000, None)
    assert node_state.load(Path("/proc/hbcore"), 1000) == (StoredState(), None)


@in_namespace
def test_a_port_is_waited_for_unless_another_cluster_manager_has_it() -> None:
    name, hbcored.MANAGER_EXIT_TIMEOUT_S = Path("/proc/self/comm"), 0.1
    wanted = replace(two_node_config(), links=(LinkConfig("lo", Media.UCAST, "lo", "127.0.0.1", 694),))
    with contextlib.closing(socket.socket(socket.AF_INET, socket.SOCK_DGRAM)) as other:
        other.bind(("", 694))
        name.write_text("rpc.statd")
        hbcored._check_no_other_manager(wanted)
        name.write_text("heartbeat")
        with pytest.raises(LinkError) as refused:
            hbcored._check_no_other_manager(wanted)
        assert refused.value.code == "link-port-busy"
    hbcored._check_no_other_manager(wanted)


async def test_hanging_disk_is_a_fault_until_the_write_returns(tmp_path: Path) -> None:
    disk = StateWriter(tmp_path, 7, lambda *_: None)
    folder = os.open(tmp_path, os.O_RDONLY)
    fcntl.flock(folder, fcntl.LOCK_EX)  # blocks every state write
    watching = asyncio.create_task(disk.watch(0.02))
    try:
        await async_until(lambda: disk.get_fault(hang_timeout_s=0.1)[0] == AlarmFlag.DISK_HANGS)
        assert not disk.probed
    finally:
        os.close(folder)
    await async_until(lambda: disk.probed and not disk.get_fault()[0])
    watching.cancel()
    disk.close()
