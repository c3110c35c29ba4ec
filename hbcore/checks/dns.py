"""DNS health check: look up a name or an address, and match the records in the answer."""

from __future__ import annotations

import struct
from ipaddress import ip_address

from hbcore.checks.base import (
    CheckFailedError,
    CheckResult,
    HealthCheck,
    make_result,
    matches_expected,
    mismatch_result,
)
from hbcore.checks.datagram import query_udp
from hbcore.checks.stream import open_stream

TRUNCATED = 0x02  # the TC bit, in the third byte of the header (RFC 1035, 4.1.1)


async def check_dns(check: HealthCheck) -> CheckResult:
    """Look up `check.request`. The server is healthy if a record in the answer matches `check.receive`.

    A name is queried for A and then AAAA records, and an IP address for PTR records.
    """
    import dns.exception  # imported on demand, because it takes 5 MiB
    import dns.message
    import dns.rcode
    import dns.rdatatype
    import dns.reversename

    records = list[str]()
    rcode = dns.rcode.NOERROR
    try:
        try:
            ip_address(check.request)
            name = dns.reversename.from_address(check.request)
            record_types = ["PTR"]
        except ValueError:
            name = dns.name.from_text(check.request)
            record_types = ["A", "AAAA"]
        for record_type in record_types:
            query = dns.message.make_query(name, record_type)
            reply = dns.message.from_wire(await _send_query(check, query.to_wire()))
            rcode = reply.rcode()
            rdtype = dns.rdatatype.from_text(record_type)
            records += [str(record) for rrset in reply.answer if rrset.rdtype == rdtype for record in rrset]
            if any(matches_expected(check, text.encode()) for text in records):
                return make_result(True, "server-healthy")
    except dns.exception.DNSException as error:
        raise CheckFailedError("server-invalid-response", kind="dns", reason=type(error).__name__) from None
    if records:
        return mismatch_result(check)
    return (
        make_result(False, "server-response", response=dns.rcode.to_text(rcode))
        if rcode
        else make_result(False, "server-empty")
    )


async def _send_query(check: HealthCheck, query: bytes) -> bytes:
    """Send a query and return the reply. TCP is used for a TCP virtual service, or if the UDP reply is truncated."""
    if check.protocol != "tcp":
        reply = await query_udp(check, query, lambda reply: len(reply) > 3 and reply[:2] == query[:2])
        if not reply[2] & TRUNCATED:
            return reply
    async with open_stream(check) as (reader, writer):
        writer.write(struct.pack("!H", len(query)) + query)
        (size,) = struct.unpack("!H", await reader.readexactly(2))
        return await reader.readexactly(size)
