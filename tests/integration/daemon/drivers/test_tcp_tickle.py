"""The daemon's share of old connections against the real kernel: on loopback, in a network namespace for each case.

The server's end of a connection is closed in silence (TCP_REPAIR), as by a loss of power; the new owner is this host.
"""

from __future__ import annotations

import asyncio
import os
import socket
import subprocess
import sys
import time
from collections.abc import AsyncIterator, Callable, Coroutine, Mapping
from contextlib import asynccontextmanager

import pytest

from hbcore.daemon.drivers import connection_reset
from hbcore.daemon.drivers.connection_reset import ConnectionResetter
from hbcore.daemon.drivers.guard import GateManager
from hbcore.host.firewall.guard import Guard
from hbcore.host.net import tcp_tickle
from hbcore.ipc.protocol import ClientFlows
from hbcore.messages import format_message
from hbcore.model.config import MS, Address, GroupDef, Resource, Timing, Weight
from hbcore.model.tcp_flows import Flow, FlowsByAddress
from tests.support.net.guard_testbed import begin_renewal, commit_renewal
from tests.support.net.tcp import CLIENT4, SERVER4, SERVER6, TCP_REPAIR, TcpServer, add_loopback_addresses, ip
from tests.support.paths import ROOT, module_name
from tests.support.wait import advance_loop_clock, async_until

pytestmark = pytest.mark.system


class Host:
    """An OldConnections and what it says. `held`: what it holds; `silenced`: what the guard shuts."""

    def __init__(self, silenced: Callable[[str], bool] = lambda ip: False) -> None:
        self.held: set[str] = set()
        self.sent: list[FlowsByAddress] = []
        self.told: list[tuple[str, Mapping[str, str], str]] = []
        self.here = True
        self.old = ConnectionResetter(
            [SERVER4, SERVER6], lambda: self.held, self._send, lambda *note: self.told.append(note), self._has, silenced
        )

    def _send(self, message: ClientFlows) -> None:
        self.sent.append(message.flows)

    async def _has(self, ips: Mapping[str, str]) -> set[str]:
        return {ip for ip, device in ips.items() if self.here and device == "lo"}

    @asynccontextmanager
    async def watching(self) -> AsyncIterator[None]:
        watching = asyncio.create_task(self.old.watch())
        yield
        watching.cancel()


def orphan(server: TcpServer) -> tuple[socket.socket, Flow]:
    """A client that waits, whose server's end is no more."""
    theirs, ours = server.connect(SERVER4, CLIENT4)
    ours.setsockopt(socket.IPPROTO_TCP, TCP_REPAIR, 1)
    ours.close()
    theirs.setblocking(False)
    return theirs, server.flow(theirs)


def nft(words: str) -> None:
    subprocess.run(["nft", words], check=True, timeout=10)


async def ended(theirs: socket.socket, seconds: float) -> bool:
    """Whether it was reset within this time."""
    try:
        assert not await asyncio.wait_for(asyncio.get_running_loop().sock_recv(theirs, 1), seconds)
    except ConnectionResetError:
        return True
    except TimeoutError:
        return False
    raise AssertionError("closed")


# -- in a world of their own -------------------------------------------------------------------------------------------


async def nothing_is_sent_before_the_gate_is_open() -> None:
    """What is sent before would be lost."""
    connection_reset.TICKLE_SCHEDULE_S = (0.0,)
    add_loopback_addresses(SERVER4, CLIENT4)
    theirs, flow = orphan(TcpServer())
    web = GroupDef("web", ("a", "b"), (Resource(SERVER4, "address", "IPaddr2", (), Address(SERVER4)),), Weight.LIGHT)
    gates = GateManager(Timing(), lambda: (web,), lambda ips: None)
    gates.on_guard_status("")
    assert gates.install_gates([SERVER4]) == "" and gates.is_silenced(SERVER4)
    host, guard = Host(gates.is_silenced), Guard()
    host.old.on_peer_flows(((SERVER4, (flow,)),))
    host.old.announce("lo", [SERVER4])
    assert not await ended(theirs, 0.7) and not host.told
    begin_renewal(guard, [SERVER4], 60_000 * MS)
    commit_renewal(guard, [SERVER4], 60_000 * MS, fresh=True)
    begun = time.monotonic()
    assert await ended(theirs, 30)
    print(f"reset {(time.monotonic() - begun) * 1000:.0f} ms after the gate opened")
    await async_until(lambda: [code for code, *_ in host.told] == ["clients-told"])
    assert "1" in format_message(*host.told[0][:1], **host.told[0][1])


async def it_is_repeated_for_who_is_away_and_forgotten_afterwards() -> None:
    connection_reset.TICKLE_SCHEDULE_S = (0.0, 1000, 2000, 2000)
    add_loopback_addresses(SERVER4, CLIENT4)
    theirs, flow = orphan(TcpServer())
    nft("table ip away { chain out { type filter hook output priority 0; ip saddr 10.1.1.1 drop; }; }")
    host = Host()
    host.old.on_peer_flows(((SERVER4, (flow,)), ("10.9.9.9", (flow,))))
    host.old.announce("lo", [SERVER4])
    assert not await ended(theirs, 0.15)
    nft("delete table ip away")
    advance_loop_clock(1000)
    assert await ended(theirs, 30)
    advance_loop_clock(10_000)
    await async_until(lambda: all(reset.done() for reset in host.old._resets.values()))
    again, same = orphan(TcpServer())
    host.old.announce("lo", [SERVER4])
    assert not await ended(again, 0.3) and same.port, "nobody told of this one"
    assert [args["count"] for _, args, _ in host.told] == ["1"]


async def an_address_that_is_gone_sends_nothing() -> None:
    add_loopback_addresses(SERVER4, CLIENT4)
    for how in ("hushed", "not here", "gone"):
        theirs, flow = orphan(TcpServer())
        host = Host()
        host.old.on_peer_flows(((SERVER4, (flow,)),))
        host.here = how != "not here"
        if how == "gone":
            ip("addr", "del", f"{SERVER4}/32", "dev", "lo")
        host.old.announce("lo", [SERVER4])
        if how == "hushed":
            host.old.stop_announcing([SERVER4])
        assert not await ended(theirs, 0.2), how
        assert not host.told


async def what_the_other_node_does_not_name_stays() -> None:
    add_loopback_addresses(SERVER4, CLIENT4)
    theirs, flow = orphan(TcpServer())
    host = Host()
    host.old.on_peer_flows(((SERVER4, (flow,)),))
    host.old.on_peer_flows(((SERVER6, ()),))  # it gave FOUR away
    host.old.announce("lo", [SERVER4])
    assert await ended(theirs, 30)
    theirs, flow = orphan(TcpServer())
    host.old.on_peer_flows(((SERVER4, (flow,)),))
    host.old.on_peer_flows(((SERVER4, ()),))  # it has FOUR, and the connection ended
    host.old.announce("lo", [SERVER4])
    assert not await ended(theirs, 0.2)


async def what_is_held_is_told_and_once_more_when_it_goes() -> None:
    add_loopback_addresses(SERVER4, CLIENT4, SERVER6)
    server, host = TcpServer(), Host()
    first, kept = server.connect(SERVER4, CLIENT4)
    async with host.watching():
        await asyncio.sleep(0.1)
    assert host.sent == [], "nothing is held"
    host.held = {SERVER4, "10.7.7.7"}
    connection_reset.MIN_POLL_INTERVAL_S = connection_reset.MAX_POLL_INTERVAL_S = 3600  # no look comes by itself
    async with host.watching():
        await async_until(lambda: host.sent)
        assert host.sent == [((SERVER4, (server.flow(first),)),)]
        second, kept2 = server.connect(SERVER4, CLIENT4)
        host.held = set()
        host.old.stop_announcing([SERVER4])
        await async_until(lambda: host.sent[1:])
    assert host.sent[1:] == [((SERVER4, (server.flow(first), server.flow(second))),)]
    assert kept and kept2


async def a_kernel_that_lists_nothing_is_told_of_once() -> None:
    tcp_tickle._SOCK_DIAG = 31  # a netlink family that no kernel has: its own refusal
    add_loopback_addresses(SERVER4)
    host = Host()
    host.held = {SERVER4}
    for _ in range(2):
        async with host.watching():
            await async_until(lambda: host.told)
            await asyncio.sleep(0.1)
    assert [(code, args["error"], severity) for code, args, severity in host.told] == [
        ("clients-unseen", "EPROTONOSUPPORT", "warning")
    ]
    assert format_message(*host.told[0][:1], **host.told[0][1]) and host.sent == []


CASES: list[Callable[[], Coroutine[None, None, None]]] = [
    nothing_is_sent_before_the_gate_is_open,
    it_is_repeated_for_who_is_away_and_forgotten_afterwards,
    an_address_that_is_gone_sends_nothing,
    what_the_other_node_does_not_name_stays,
    what_is_held_is_told_and_once_more_when_it_goes,
    a_kernel_that_lists_nothing_is_told_of_once,
]


@pytest.mark.needs("ip", "unshare", "nft")
@pytest.mark.parametrize("name", [case.__name__ for case in CASES])
def test_old_connections(name: str) -> None:
    world = ["unshare", *([] if os.geteuid() == 0 else ["-Ur"]), "-n"]
    world += [sys.executable, "-m", module_name(__file__), name]
    run = subprocess.run(world, cwd=ROOT, capture_output=True, text=True, timeout=60, check=False)
    print(run.stdout)
    assert run.returncode == 0, run.stderr


if __name__ == "__main__":
    chosen = next(case for case in CASES if case.__name__ == sys.argv[1])
    asyncio.run(chosen())
