"""DNS, SIP and ping health checks.

DNS and SIP run against fake servers over UDP and TCP, and ping against a host in another network namespace.
"""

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

from hbcore.checks.base import HealthCheck
from hbcore.checks.runner import CheckRunner
from tests.support.lvs.checks import make_check, run_check
from tests.support.lvs.servers import listening
from tests.support.net.netns import in_namespace, ip, namespace_pair

pytestmark = pytest.mark.system

Reply = Callable[[bytes], list[bytes]]


class LossyUdpServer(asyncio.DatagramProtocol):
    """A UDP server that drops the first request, so that the check must retransmit."""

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
async def udp_server(reply: Reply, port: int = 0) -> AsyncIterator[int]:
    loop = asyncio.get_running_loop()
    transport, _ = await loop.create_datagram_endpoint(lambda: LossyUdpServer(reply), ("127.0.0.1", port))
    try:
        yield transport.get_extra_info("sockname")[1]
    finally:
        transport.close()


# DNS

RECORDS = {
    ("www.example.com.", "A"): ["www.example.com. 9 IN CNAME web.example.com.", "web.example.com. 9 IN A 10.1.2.3"],
    ("six.example.com.", "AAAA"): ["six.example.com. 9 IN AAAA 2001:db8::5"],
    ("5.2.1.10.in-addr.arpa.", "PTR"): ["5.2.1.10.in-addr.arpa. 9 IN PTR web.example.com."],
    ("alias.example.com.", "A"): ["alias.example.com. 9 IN CNAME web.example.com."],
}


def dns_response(wire: bytes) -> bytes:
    query = dns.message.from_wire(wire)
    reply = dns.message.make_response(query)
    (question,) = query.question
    key = (str(question.name), dns.rdatatype.to_text(question.rdtype))
    for record in RECORDS.get(key, []):
        name, ttl, rdclass, rdtype, data = record.split()
        reply.answer.append(dns.rrset.from_text(name, int(ttl), rdclass, rdtype, data))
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
async def test_dns_check_requires_a_matching_record(text: str, healthy: bool, protocol: str) -> None:
    """In ldirectord 4.12, a DNS check without `receive` always failed."""

    async def serve_tcp(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        (size,) = struct.unpack("!H", await reader.readexactly(2))
        reply = dns_response(await reader.readexactly(size))
        writer.write(struct.pack("!H", len(reply)) + reply)

    async with listening(serve_tcp) as port, udp_server(lambda wire: [b"x", b"other", dns_response(wire)], port):
        assert (
            await run_check(make_check(f"service=dns\n protocol={protocol}\n {text}", port, timeout=20))
        ).ok is healthy


async def test_truncated_dns_response_is_retried_over_tcp() -> None:
    def truncated_response(wire: bytes) -> list[bytes]:
        return [wire[:2] + bytes([wire[2] | 0x82]) + wire[3:]]

    async def serve_tcp(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        reply = dns_response((await reader.read(1000))[2:])
        writer.write(struct.pack("!H", len(reply)) + reply)

    async with listening(serve_tcp) as port, udp_server(truncated_response, port):
        text = "service=dns\n protocol=udp\n request=www.example.com\n receive=10.1.2.3"
        assert (await run_check(make_check(text, port, timeout=20))).ok


# SIP


@pytest.mark.parametrize(("status", "healthy"), [("200 OK", True), ("503 Service Unavailable", False)])
async def test_sip_check_uses_the_final_response_to_options(status: str, healthy: bool) -> None:
    """The check uses the virtual service's protocol, UDP or TCP. The server sends a provisional response first."""

    def reply(request: bytes) -> list[bytes]:
        head, *fields = request.decode().split("\r\n")
        assert head == f"OPTIONS sip:127.0.0.1:{port} SIP/2.0" and "CSeq: 1 OPTIONS" in fields
        via = next(line for line in fields if line.startswith("Via: "))
        return [f"SIP/2.0 {line}\r\n{via}\r\n\r\n".encode() for line in ("100 Trying", status)]

    async def serve_tcp(reader: asyncio.StreamReader, writer: asyncio.StreamWriter) -> None:
        writer.writelines(reply(await reader.readuntil(b"\r\n\r\n")))
        await reader.read()

    async with listening(serve_tcp) as port, udp_server(reply, port):
        for protocol in ("udp", "tcp"):
            result = await run_check(make_check(f"service=sip\n protocol={protocol}", port, timeout=20))
            assert result.ok is healthy, protocol


# Ping


@in_namespace
def test_ping_check_passes_only_while_the_host_replies() -> None:
    director, real_server = namespace_pair()
    with real_server:
        ip("address add fd00::2/64 dev eth0 nodad")
    with director:
        ip("address add fd00::1/64 dev eth0 nodad")

        def healthy_hosts(*ips: str, timeout: int, kind: str = "ping") -> set[str]:
            async def run_checks() -> list[bool]:
                async with CheckRunner() as runner:
                    checks = [HealthCheck(ip, 0, kind, 0, 1, timeout, 3, 1, protocol="udp") for ip in ips]
                    return [result.ok for result in await asyncio.gather(*map(runner.run, checks))]

            return {ip for ip, ok in zip(ips, asyncio.run(run_checks()), strict=True) if ok}

        for allowed in ("1 0", "0 0"):  # a raw socket, then an unprivileged one
            Path("/proc/sys/net/ipv4/ping_group_range").write_text(allowed)
            assert healthy_hosts("10.0.0.2", "fd00::2", timeout=20) == {"10.0.0.2", "fd00::2"}
        # a connect check of a UDP service falls back to ping
        assert healthy_hosts("10.0.0.2", timeout=60, kind="connect") == {"10.0.0.2"}
        assert healthy_hosts("10.0.0.2", "10.0.0.9", "192.0.2.1", "fd00::9", timeout=3) == {"10.0.0.2"}
        assert len(healthy_hosts(*(f"127.0.{n // 200}.{n % 200 + 1}" for n in range(2000)), timeout=20)) == 2000
    with real_server:
        Path("/proc/sys/net/ipv4/icmp_echo_ignore_all").write_text("1")
    with director:
        assert healthy_hosts("10.0.0.2", timeout=1) == set()
