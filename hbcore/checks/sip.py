"""SIP health check: the server is healthy if it answers OPTIONS with status 200."""

from __future__ import annotations

import os
import socket

from hbcore.checks.base import CheckFailedError, CheckResult, HealthCheck, make_result, sanitize_reply
from hbcore.checks.datagram import query_udp
from hbcore.checks.line_protocols import expect_line
from hbcore.checks.stream import open_stream

STATUS_OK, STATUS_PROVISIONAL = "SIP/2.0 200", "SIP/2.0 1"


async def check_sip(check: HealthCheck) -> CheckResult:
    """Send OPTIONS (RFC 3261, 11), over UDP for a UDP virtual service and over TCP otherwise."""
    if check.protocol == "udp":
        request = _build_options(check, "UDP", _find_source_ip(check))
        reply = await query_udp(check, request, lambda reply: not reply.startswith(STATUS_PROVISIONAL.encode()))
        if not reply.startswith(STATUS_OK.encode()):
            raise CheckFailedError("server-response", response=sanitize_reply(reply.partition(b"\n")[0]))
        return make_result(True, "server-healthy")
    async with open_stream(check) as (reader, writer):
        writer.write(_build_options(check, "TCP", writer.get_extra_info("sockname")[0]))
        await expect_line(reader, STATUS_OK, rf"{STATUS_PROVISIONAL}|(?!SIP/)")
    return make_result(True, "server-healthy")


def _find_source_ip(check: HealthCheck) -> str:
    """Return the local address that the kernel selects for reaching the real server."""
    with socket.socket(socket.AF_INET6 if ":" in check.ip else socket.AF_INET, socket.SOCK_DGRAM) as sock:
        sock.connect((check.ip, check.port))
        return str(sock.getsockname()[0])


def _build_options(check: HealthCheck, transport: str, local: str) -> bytes:
    """Build an OPTIONS request. Its `rport` makes the server reply to the request's source port (RFC 3581)."""
    local, remote = (f"[{ip}]" if ":" in ip else ip for ip in (local, check.ip))
    uri = f"sip:{check.login or f'{remote}:{check.port}'}"
    tag = os.urandom(8).hex()
    return "\r\n".join(
        [
            f"OPTIONS {uri} SIP/2.0",
            f"Via: SIP/2.0/{transport} {local};branch=z9hG4bK{tag};rport",
            "Max-Forwards: 70",
            f"From: <sip:hbcored@{local}>;tag={tag}",
            f"To: <{uri}>",
            f"Call-ID: {tag}@{local}",
            "CSeq: 1 OPTIONS",
            f"Contact: <sip:hbcored@{local}>",
            "Accept: application/sdp",
            "Content-Length: 0",
            "\r\n",
        ]
    ).encode()
