"""What is asked by single packets: names, telephones, and the ping."""

from __future__ import annotations

import asyncio
import struct
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import cast

import dns.message
import dns.rcode
import dns.rrset
import pytest

from hbcore.lvs.checks.base import HealthCheck
from hbcore.lvs.checks.runner import CheckRunner
from tests.support.lvs.checks import make_check, run_check
from tests.support.lvs.servers import listening
from tests.support.net.netns import in_namespace, ip, namespace_pair

pytestmark = pytest.mark.system

Reply = Callable[[bytes], list[bytes]]


class Answering(asyncio.DatagramProtocol):
    """The first packet is lost, as packets are."""

    def __init__(self, reply: Reply) -> None:
        self.reply, self.asked = reply, 0

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        self.transport = cast("asyncio.DatagramTransport", transport)

    def datagram_received(self, data: bytes, addr: tuple[str, int]) -> None:
        self.asked += 1
        if self.asked > 1:
            for reply in self.reply(data):
                self.transport.sendto(reply, addr)


@asynccontextmanager
async def answering(reply: Reply, port: int = 0) -> AsyncIterator[int]:
    loop = asyncio.get_running_loop()
    transport, _ = await loop.create_datagram_endpoint(lambda: Answering(reply), ("127.0.0.1", port))
    try:
        yield transport.get_extra_info("sockname")[1]
    finally:
        transport.close()


# names

RECORDS = {
    ("www.example.com.", "A"): ["www.example.com. 9 IN CNAME web.example.com.", "web.example.com. 9 IN A 10.1.2.3"],
    ("six.example.com.", "AAAA"): ["six.example.com. 9 IN AAAA 2001:db8::5"],
    ("5.2.1.10.in-addr.arpa.", "PTR"): ["5.2.1.10.in-addr.arpa. 9 IN PTR web.example.com."],
    ("alias.example.com.", "A"): ["alias.example.com. 9 IN CNAME web.example.com."],
}


def named(wire: bytes) -> bytes:
    question = dns.message.from_wire(wire)
    reply = dns.message.make_response(question)
    (asked,) = question.question
    key = (str(asked.name), dns.rdatatype.to_text(asked.rdtype))
    for record in RECORDS.get(key, []):
        name, ttl, kind, rdtype, data = record.split()
        reply.answer.append(dns.rrset.from_text(name, int(ttl), kind, rdtype, data))
    if key[0] == "refused.":
        reply.set_rcode(dns.rcode.REFUSED)
    return reply.to_wire()


@pytest.mark.parametrize("protocol", ["udp", "tcp"])
@pytest.mark.parametrize(
    ("text", "healthy"),
    [
        ("request=www.example.com", True),
        ('request=www.example.com\n receive="10\\.1\\."', True),
        ('request=www.example.com\n receive="^10\\.9\\."', False),
        ("request=six.example.com\n receive=2001", True),
        ("request=10.1.2.5\n receive=^web", True),
        ("request=alias.example.com", False),
        ("request=refused", False),
        ("request=a..b", False),
    ],
)
async def test_a_name_server_has_to_know_an_address(text: str, healthy: bool, protocol: str) -> None:
    """With ldirectord 4.12 no name server was ever healthy without `receive`."""

    async def by_tcp(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        (size,) = struct.unpack("!H", await reader.readexactly(2))
        reply = named(await reader.readexactly(size))
        writer.write(struct.pack("!H", len(reply)) + reply)

    async with listening(by_tcp) as port, answering(lambda wire: [b"x", b"other", named(wire)], port):
        assert (
            await run_check(make_check(f"service=dns\n protocol={protocol}\n {text}", port, timeout=20))
        ).ok is healthy


async def test_what_is_too_long_for_a_datagram_is_asked_by_tcp() -> None:
    def cut(wire: bytes) -> list[bytes]:
        return [wire[:2] + bytes([wire[2] | 0x82]) + wire[3:]]

    async def by_tcp(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        reply = named((await reader.read(1000))[2:])
        writer.write(struct.pack("!H", len(reply)) + reply)

    async with listening(by_tcp) as port, answering(cut, port):
        text = "service=dns\n protocol=udp\n request=www.example.com\n receive=10.1.2.3"
        assert (await run_check(make_check(text, port, timeout=20))).ok


# telephones


@pytest.mark.parametrize(("status", "healthy"), [("200 OK", True), ("503 Service Unavailable", False)])
async def test_a_telephone_server_answers_options(status: str, healthy: bool) -> None:
    """By UDP and by TCP, each as it is balanced; a provisional answer comes first."""

    def reply(question: bytes) -> list[bytes]:
        head, *fields = question.decode().split("\r\n")
        assert head == f"OPTIONS sip:127.0.0.1:{port} SIP/2.0" and "CSeq: 1 OPTIONS" in fields
        via = next(one for one in fields if one.startswith("Via: "))
        return [f"SIP/2.0 {one}\r\n{via}\r\n\r\n".encode() for one in ("100 Trying", status)]

    async def by_tcp(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.writelines(reply(await reader.readuntil(b"\r\n\r\n")))
        await reader.read()

    async with listening(by_tcp) as port, answering(reply, port):
        for protocol in ("udp", "tcp"):
            answer = await run_check(make_check(f"service=sip\n protocol={protocol}", port, timeout=20))
            assert answer.ok is healthy, protocol


# ping


@in_namespace
def test_a_machine_is_healthy_while_it_answers_a_ping() -> None:
    here, there = namespace_pair()
    with there:
        ip("address add fd00::2/64 dev eth0 nodad")
    with here:
        ip("address add fd00::1/64 dev eth0 nodad")

        def up(*ips: str, timeout: int, kind: str = "ping") -> set[str]:
            async def asked() -> list[bool]:
                async with CheckRunner() as asker:
                    checks = [HealthCheck(ip, 0, kind, 0, 1, timeout, 3, 1, protocol="udp") for ip in ips]
                    return [answer.ok for answer in await asyncio.gather(*map(asker.run, checks))]

            return {ip for ip, ok in zip(ips, asyncio.run(asked()), strict=True) if ok}

        for allowed in ("1 0", "0 0"):  # a raw socket, and one that needs no right
            Path("/proc/sys/net/ipv4/ping_group_range").write_text(allowed)
            assert up("10.0.0.2", "fd00::2", timeout=20) == {"10.0.0.2", "fd00::2"}
        assert up("10.0.0.2", timeout=60, kind="connect") == {"10.0.0.2"}  # UDP takes no connections
        assert up("10.0.0.2", "10.0.0.9", "192.0.2.1", "fd00::9", timeout=3) == {"10.0.0.2"}
        assert len(up(*(f"127.0.{n // 200}.{n % 200 + 1}" for n in range(2000)), timeout=20)) == 2000
    with there:
        Path("/proc/sys/net/ipv4/icmp_echo_ignore_all").write_text("1")
    with here:
        assert up("10.0.0.2", timeout=1) == set()
