"""Does a name server know what it should?"""

from __future__ import annotations

import struct
from ipaddress import ip_address

from hbcore.lvs.checks.base import Answer, Check, Failure, answer, fits, other
from hbcore.lvs.checks.datagram import replied
from hbcore.lvs.checks.stream import opened

TRUNCATED = 0x02  # RFC 1035, 4.1.1: in the third byte


async def look_up(check: Check) -> Answer:
    """`request` is a name, of which an address has to fit `receive`; or an address, of which a name has to."""
    import dns.exception  # 5 MiB that only those need who check a name server
    import dns.message
    import dns.rcode
    import dns.rdatatype
    import dns.reversename

    texts, code = list[str](), dns.rcode.NOERROR
    try:
        try:
            ip_address(check.request)
            name, kinds = dns.reversename.from_address(check.request), ["PTR"]
        except ValueError:
            name, kinds = dns.name.from_text(check.request), ["A", "AAAA"]
        for kind in kinds:
            question = dns.message.make_query(name, kind)
            reply = dns.message.from_wire(await _answered(check, question.to_wire()))
            code = reply.rcode()
            wanted = dns.rdatatype.from_text(kind)
            texts += [str(record) for entry in reply.answer if entry.rdtype == wanted for record in entry]
            if any(fits(check, text.encode()) for text in texts):
                return answer(True, "server-well")
    except dns.exception.DNSException as error:
        raise Failure("server-foreign", kind="dns", why=type(error).__name__) from None
    if texts:
        return other(check)
    return answer(False, "server-said", said=dns.rcode.to_text(code)) if code else answer(False, "server-empty")


async def _answered(check: Check, question: bytes) -> bytes:
    """Asked by the protocol that is balanced; what is too long for a datagram, by TCP."""
    if check.protocol != "tcp":
        reply = await replied(check, question, lambda reply: len(reply) > 3 and reply[:2] == question[:2])
        if not reply[2] & TRUNCATED:
            return reply
    async with opened(check) as (reader, writer):
        writer.write(struct.pack("!H", len(question)) + question)
        (size,) = struct.unpack("!H", await reader.readexactly(2))
        return await reader.readexactly(size)
