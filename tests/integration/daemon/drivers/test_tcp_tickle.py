"""Test that `ConnectionResetter` resets the clients of a previous owner, with real connections on loopback.

Each case runs in its own network namespace. TCP_REPAIR closes the server's end of a connection without sending a
packet, as in a power failure. This host then acts as the new owner, and the case checks whether the client is reset.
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
from hbcore.daemon.drivers.guard import AddressGateManager
from hbcore.host.firewall.guard import Guard
from hbcore.host.net import tcp_tickle
from hbcore.ipc.protocol import ClientFlows
from hbcore.messages import format_message
from hbcore.model.config import MS, Address, GroupDef, Resource, Timing
from hbcore.model.tcp_flows import Flow, FlowsByAddress
from tests.support.net.guard_testbed import begin_renewal, commit_renewal
from tests.support.net.tcp import CLIENT4, SERVER4, SERVER6, TCP_REPAIR, TcpServer, add_loopback_addresses, ip
from tests.support.paths import ROOT, module_name
from tests.support.wait import advance_loop_clock, async_until

pytestmark = pytest.mark.system


class Host:
    """A `ConnectionResetter` with fake callbacks. `silenced` returns True for an address whose gate is closed.

    Attributes:
        held: The addresses that this node holds.
        sent: The connection lists that were sent to the peer.
        told: The logged events, as (code, arguments, severity).
        here: Whether addresses are reported as present on lo.
        old: The resetter under test.
    """

    def __init__(self, silenced: Callable[[str], bool] = lambda ip: False) -> None:
        self.held: set[str] = set()
        self.sent: list[FlowsByAddress] = []
        self.told: list[tuple[str, Mapping[str, str], str]] = []
        self.here = True
        self.old = ConnectionResetter(
            [SERVER4, SERVER6],
            lambda: self.held,
            self._send,
            lambda *event: self.told.append(event),
            self._has,
            silenced,
        )

    def _send(self, message: ClientFlows) -> None:
        self.sent.append(message.flows)

    async def _has(self, ips: Mapping[str, str]) -> set[str]:
        return {ip for ip, device in ips.items() if self.here and device == "lo"}

    @asynccontextmanager
    async def watching(self) -> AsyncIterator[None]:
        watch_task = asyncio.create_task(self.old.watch())
        yield
        watch_task.cancel()


def make_orphaned_client(server: TcpServer) -> tuple[socket.socket, Flow]:
    """Return a client socket, and its flow, whose server end was closed silently."""
    client, accepted = server.connect(SERVER4, CLIENT4)
    accepted.setsockopt(socket.IPPROTO_TCP, TCP_REPAIR, 1)
    accepted.close()
    client.setblocking(False)
    return client, server.flow(client)


def nft(command: str) -> None:
    subprocess.run(["nft", command], check=True, timeout=10)


async def wait_for_reset(client: socket.socket, timeout_s: float) -> bool:
    """Return True if the client's connection is reset within `timeout_s`."""
    try:
        assert not await asyncio.wait_for(asyncio.get_running_loop().sock_recv(client, 1), timeout_s)
    except ConnectionResetError:
        return True
    except TimeoutError:
        return False
    raise AssertionError("the connection was closed instead of reset")


# -- Cases, each run in its own network namespace ----------------------------------------------------------------------


async def tickles_wait_for_the_gate_to_open() -> None:
    """Tickles wait until the gate is open, because a closed gate would drop them."""
    connection_reset.TICKLE_SCHEDULE_S = (0.0,)
    add_loopback_addresses(SERVER4, CLIENT4)
    client, flow = make_orphaned_client(TcpServer())
    web = GroupDef("web", ("a", "b"), (Resource(SERVER4, "address", "IPaddr2", (), Address(SERVER4)),), exclusive=False)
    gates = AddressGateManager(Timing(), lambda: (web,), lambda ips: None)
    gates.on_guard_status("")
    assert gates.install_gates([SERVER4]) == "" and gates.is_silenced(SERVER4)
    host, guard = Host(gates.is_silenced), Guard()
    host.old.on_peer_flows(((SERVER4, (flow,)),))
    host.old.announce("lo", [SERVER4])
    assert not await wait_for_reset(client, 0.7) and not host.told
    begin_renewal(guard, [SERVER4], 60_000 * MS)
    commit_renewal(guard, [SERVER4], 60_000 * MS, fresh=True)
    started = time.monotonic()
    assert await wait_for_reset(client, 30)
    print(f"reset {(time.monotonic() - started) * 1000:.0f} ms after the gate opened")
    await async_until(lambda: [code for code, *_ in host.told] == ["connections-reset"])
    assert "1" in format_message(*host.told[0][:1], **host.told[0][1])


async def tickles_are_repeated_and_flows_are_then_forgotten() -> None:
    """Tickles are repeated for a client that missed them, and the flows are forgotten after the last round."""
    connection_reset.TICKLE_SCHEDULE_S = (0.0, 1000, 2000, 2000)
    add_loopback_addresses(SERVER4, CLIENT4)
    client, flow = make_orphaned_client(TcpServer())
    nft("table ip away { chain out { type filter hook output priority 0; ip saddr 10.1.1.1 drop; }; }")
    host = Host()
    host.old.on_peer_flows(((SERVER4, (flow,)), ("10.9.9.9", (flow,))))
    host.old.announce("lo", [SERVER4])
    assert not await wait_for_reset(client, 0.15)
    nft("delete table ip away")
    advance_loop_clock(1000)
    assert await wait_for_reset(client, 30)
    advance_loop_clock(10_000)
    await async_until(lambda: all(reset.done() for reset in host.old._resets.values()))
    new_client, new_flow = make_orphaned_client(TcpServer())
    host.old.announce("lo", [SERVER4])
    assert not await wait_for_reset(new_client, 0.3) and new_flow.port, "an unreported connection must not be reset"
    assert [args["count"] for _, args, _ in host.told] == ["1"]


async def no_tickles_are_sent_from_a_released_address() -> None:
    """No tickle is sent if announcements were stopped, or if the address is reported absent or was deleted."""
    add_loopback_addresses(SERVER4, CLIENT4)
    for scenario in ("hushed", "not here", "gone"):
        client, flow = make_orphaned_client(TcpServer())
        host = Host()
        host.old.on_peer_flows(((SERVER4, (flow,)),))
        host.here = scenario != "not here"
        if scenario == "gone":
            ip("addr", "del", f"{SERVER4}/32", "dev", "lo")
        host.old.announce("lo", [SERVER4])
        if scenario == "hushed":
            host.old.stop_announcing([SERVER4])
        assert not await wait_for_reset(client, 0.2), scenario
        assert not host.told


async def flows_of_an_address_missing_from_a_report_are_kept() -> None:
    """A peer's report replaces the flows of only those addresses that it lists."""
    add_loopback_addresses(SERVER4, CLIENT4)
    client, flow = make_orphaned_client(TcpServer())
    host = Host()
    host.old.on_peer_flows(((SERVER4, (flow,)),))
    host.old.on_peer_flows(((SERVER6, ()),))  # the peer released SERVER4
    host.old.announce("lo", [SERVER4])
    assert await wait_for_reset(client, 30)
    client, flow = make_orphaned_client(TcpServer())
    host.old.on_peer_flows(((SERVER4, (flow,)),))
    host.old.on_peer_flows(((SERVER4, ()),))  # the peer holds SERVER4, and the connection has closed
    host.old.announce("lo", [SERVER4])
    assert not await wait_for_reset(client, 0.2)


async def flows_are_reported_while_held_and_on_release() -> None:
    """The flows of a held address are sent to the peer, and once more when the address is released."""
    add_loopback_addresses(SERVER4, CLIENT4, SERVER6)
    server, host = TcpServer(), Host()
    first, accepted = server.connect(SERVER4, CLIENT4)
    async with host.watching():
        await asyncio.sleep(0.1)
    assert host.sent == [], "nothing is held"
    host.held = {SERVER4, "10.7.7.7"}
    connection_reset.MIN_POLL_INTERVAL_S = connection_reset.MAX_POLL_INTERVAL_S = 3600  # disable periodic polling
    async with host.watching():
        await async_until(lambda: host.sent)
        assert host.sent == [((SERVER4, (server.flow(first),)),)]
        second, accepted2 = server.connect(SERVER4, CLIENT4)
        host.held = set()
        host.old.stop_announcing([SERVER4])
        await async_until(lambda: host.sent[1:])
    assert host.sent[1:] == [((SERVER4, (server.flow(first), server.flow(second))),)]
    assert accepted and accepted2


async def missing_sock_diag_is_logged_once() -> None:
    """A kernel without sock_diag support causes a single warning."""
    tcp_tickle._SOCK_DIAG = 31  # an unused netlink family, so that the kernel itself returns the error
    add_loopback_addresses(SERVER4)
    host = Host()
    host.held = {SERVER4}
    for _ in range(2):
        async with host.watching():
            await async_until(lambda: host.told)
            await asyncio.sleep(0.1)
    assert [(code, args["error"], severity) for code, args, severity in host.told] == [
        ("connection-list-failed", "EPROTONOSUPPORT", "warning")
    ]
    assert format_message(*host.told[0][:1], **host.told[0][1]) and host.sent == []


CASES: list[Callable[[], Coroutine[None, None, None]]] = [
    tickles_wait_for_the_gate_to_open,
    tickles_are_repeated_and_flows_are_then_forgotten,
    no_tickles_are_sent_from_a_released_address,
    flows_of_an_address_missing_from_a_report_are_kept,
    flows_are_reported_while_held_and_on_release,
    missing_sock_diag_is_logged_once,
]


@pytest.mark.needs("ip", "unshare", "nft")
@pytest.mark.parametrize("name", [case.__name__ for case in CASES])
def test_connection_reset(name: str) -> None:
    argv = ["unshare", *([] if os.geteuid() == 0 else ["-Ur"]), "-n"]
    argv += [sys.executable, "-m", module_name(__file__), name]
    result = subprocess.run(argv, cwd=ROOT, capture_output=True, text=True, timeout=60, check=False)
    print(result.stdout)
    assert result.returncode == 0, result.stderr


if __name__ == "__main__":
    chosen = next(case for case in CASES if case.__name__ == sys.argv[1])
    asyncio.run(chosen())
