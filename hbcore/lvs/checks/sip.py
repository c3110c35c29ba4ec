"""Does a telephone server answer OPTIONS?"""

from __future__ import annotations

import os
import socket

from hbcore.lvs.checks.base import Answer, Check, Failure, answer, quoted
from hbcore.lvs.checks.datagram import replied
from hbcore.lvs.checks.line_protocols import heard
from hbcore.lvs.checks.stream import opened

GOOD, PROVISIONAL = "SIP/2.0 200", "SIP/2.0 1"


async def sip(check: Check) -> Answer:
    """RFC 3261, 11. By the protocol that is balanced."""
    if check.protocol == "udp":
        question = _options(check, "UDP", _own_ip(check))
        reply = await replied(check, question, lambda reply: not reply.startswith(PROVISIONAL.encode()))
        if not reply.startswith(GOOD.encode()):
            raise Failure("server-said", said=quoted(reply.partition(b"\n")[0]))
        return answer(True, "server-well")
    async with opened(check) as (reader, writer):
        writer.write(_options(check, "TCP", writer.get_extra_info("sockname")[0]))
        await heard(reader, GOOD, rf"{PROVISIONAL}|(?!SIP/)")
    return answer(True, "server-well")


def _own_ip(check: Check) -> str:
    """From which this machine speaks to the server."""
    with socket.socket(socket.AF_INET6 if ":" in check.ip else socket.AF_INET, socket.SOCK_DGRAM) as sock:
        sock.connect((check.ip, check.port))
        return str(sock.getsockname()[0])


def _options(check: Check, transport: str, own: str) -> bytes:
    """`rport`: the answer comes to the port that asked (RFC 3581)."""
    own, there = (f"[{ip}]" if ":" in ip else ip for ip in (own, check.ip))
    whom = f"sip:{check.login or f'{there}:{check.port}'}"
    mark = os.urandom(8).hex()
    return "\r\n".join(
        [
            f"OPTIONS {whom} SIP/2.0",
            f"Via: SIP/2.0/{transport} {own};branch=z9hG4bK{mark};rport",
            "Max-Forwards: 70",
            f"From: <sip:hbcored@{own}>;tag={mark}",
            f"To: <{whom}>",
            f"Call-ID: {mark}@{own}",
            "CSeq: 1 OPTIONS",
            f"Contact: <sip:hbcored@{own}>",
            "Accept: application/sdp",
            "Content-Length: 0",
            "\r\n",
        ]
    ).encode()
