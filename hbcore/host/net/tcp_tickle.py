"""List the clients' TCP connections, and send tickle ACKs that cause dead connections to be reset.

Connections are listed through sock_diag(7) (linux/inet_diag.h). A client responds to an out-of-window ACK with an ACK
of its own (RFC 9293 3.10.7.4). A host that does not know the connection then sends a reset with exactly the sequence
number that the client expects, so that number need not be known here.

Packets are sent only to unicast addresses, and only from an address that this host has, because the kernel refuses to
bind to any other.
"""

from __future__ import annotations

import os
import socket
import struct
from collections.abc import Iterable, Iterator, Sequence
from contextlib import closing, suppress

from hbcore.host.netlink import codec
from hbcore.host.netlink.rtnetlink import open_socket, pack_ip, send_requests
from hbcore.model.tcp_flows import Flow, is_remote_unicast

MAX_SOCKETS = 8192  # per family, about 20 ms of work; further connections are not listed
REPLY_TIMEOUT_S = 1.0

_SOCK_DIAG, _BY_FAMILY, _BYTECODE = 4, 20, 1  # NETLINK_SOCK_DIAG, SOCK_DIAG_BY_FAMILY, INET_DIAG_REQ_BYTECODE
_DIAG_REQUEST = struct.Struct("=BBBxI48x")  # inet_diag_req_v2: family, protocol, extensions, states, id
# inet_diag_msg: family, state, ..., ports and addresses of both ends
_DIAG_MESSAGE = struct.Struct("=BBBB2s2s16s16s12x20x")
_OPERATION = struct.Struct("=BBH")  # inet_diag_bc_op: opcode, offset if true, offset if false
_CONDITION = struct.Struct("=BBxxi")  # inet_diag_hostcond: family, prefix length, port (-1: any); the address follows
_JUMP, _SOURCE = 1, 7  # INET_DIAG_BC_JMP, INET_DIAG_BC_S_COND
# States in which the client may be waiting: ESTABLISHED, FIN_WAIT1 and LAST_ACK (it has not acknowledged the FIN), and
# CLOSE_WAIT (it has finished sending).
_TCP_STATE_MASK = 1 << 1 | 1 << 4 | 1 << 8 | 1 << 9
_IPV4_MAPPED_PREFIX = bytes(10) + b"\xff\xff"

_GET_ROUTE, _LOCAL_ROUTE = 26, 2  # RTM_GETROUTE, RTN_LOCAL
_ROUTE_DESTINATION, _ROUTE_INTERFACE = 1, 4  # RTA_DST, RTA_OIF
_ROUTE = struct.Struct("=BB5xB4x")  # rtmsg: family, prefix length, ..., type

# ports, sequence, acknowledgment, data offset, flags, window, checksum, urgent pointer
_TCP_HEADER = struct.Struct(">HHIIBBHHH")
_ACK, _DATA_OFFSET, _WINDOW = 0x10, 5 << 4, 1024
_HALF_SEQUENCE_SPACE = 1 << 31


def read_tcp_counters() -> tuple[int, int]:
    """Return the total number of accepted TCP connections and the number that are currently established.

    These are tcpPassiveOpens and tcpCurrEstab (RFC 4022, proc(5)).

    Raises:
        OSError: The counters cannot be read.
    """
    with open("/proc/self/net/snmp", encoding="ascii") as lines:
        names, values = (line.split() for line in lines if line.startswith("Tcp:"))
    counters = dict(zip(names, values, strict=True))
    return int(counters["PassiveOpens"]), int(counters["CurrEstab"])


def list_established(ips: Iterable[str]) -> dict[str, list[Flow]]:
    """Return the connections from remote clients to each of these local addresses.

    Raises:
        OSError: The query failed. ENOENT and EPROTONOSUPPORT mean that the kernel lacks inet_diag or tcp_diag.
    """
    ip_by_packed = {pack_ip(ip)[1]: ip for ip in ips}
    flows: dict[str, list[Flow]] = {ip: [] for ip in ip_by_packed.values()}
    if not ip_by_packed:
        return flows
    program = build_source_filter(list(ip_by_packed))
    has_ipv4 = any(len(address) == 4 for address in ip_by_packed)
    # A server with an IPv6 socket also has its IPv4 clients listed under AF_INET6.
    for family in (socket.AF_INET, socket.AF_INET6) if has_ipv4 else (socket.AF_INET6,):
        for address, flow in _dump_sockets(family, program):
            if (ip := ip_by_packed.get(address)) and is_remote_unicast(flow.client) and flow.client != address:
                flows[ip].append(flow)
    return flows


def build_source_filter(addresses: Sequence[bytes]) -> bytes:
    """Build inet_diag bytecode that selects sockets whose local address is one of the packed `addresses`.

    A matching condition continues with the jump after it, which leads to the end of the program and accepts the socket.
    A failing one skips that jump and reaches the next condition, or goes past the end, which rejects the socket. The
    kernel allows no jumps backward or into the middle of an instruction.
    """
    program = b""
    for address in reversed(addresses):
        if program:
            program = _OPERATION.pack(_JUMP, _OPERATION.size, _OPERATION.size + len(program)) + program
        family = socket.AF_INET if len(address) == 4 else socket.AF_INET6
        size = _OPERATION.size + _CONDITION.size + len(address)
        condition = _OPERATION.pack(_SOURCE, size, size + _OPERATION.size)
        program = condition + _CONDITION.pack(family, 8 * len(address), -1) + address + program
    return program


def _dump_sockets(family: int, program: bytes) -> Iterator[tuple[bytes, Flow]]:
    """Yield the local address and flow of each matching socket, stopping after about MAX_SOCKETS.

    Each dump has its own netlink socket, because one with an unfinished dump rejects further requests (EBUSY).
    """
    body = _DIAG_REQUEST.pack(family, socket.IPPROTO_TCP, 0, _TCP_STATE_MASK) + codec.pack_attribute(_BYTECODE, program)
    with closing(open_socket(REPLY_TIMEOUT_S, _SOCK_DIAG)) as sock:
        sock.send(codec.pack_message(_BY_FAMILY, codec.NLM_F_REQUEST | codec.NLM_F_DUMP, 0, body))
        count = 0
        while count < MAX_SOCKETS:
            for kind, _, _, _, payload in codec.iter_messages(sock.recv(1 << 16)):
                if kind in (codec.NLMSG_DONE, codec.NLMSG_ERROR):
                    if code := codec.unpack_errno(payload):
                        raise OSError(code, os.strerror(code))
                    return
                if kind == _BY_FAMILY:
                    count += 1
                    yield _parse_socket(payload)


def _parse_socket(payload: bytes) -> tuple[bytes, Flow]:
    family, _, _, _, port, client_port, address, client = _DIAG_MESSAGE.unpack_from(payload)
    if family == socket.AF_INET:
        address = address[:4]
        client = client[:4]
    elif address.startswith(_IPV4_MAPPED_PREFIX):
        address = address[12:]
        client = client[12:]
    return address, Flow(int.from_bytes(port, "big"), client, int.from_bytes(client_port, "big"))


def awaits_local_route(ip: str, device: str) -> bool:
    """True if the kernel does not deliver packets for this IPv6 address yet.

    Even without duplicate address detection, a work queue adds the local route only after the address (addrconf.c,
    addrconf_dad_work). Until then, the reply to a neighbor solicitation from that address is lost, and the host can
    send nothing to that neighbor before it repeats the solicitation a second later.

    Raises:
        OSError: The kernel could not be asked.
    """
    family, address = pack_ip(ip)
    if family != socket.AF_INET6:
        return False
    body = _ROUTE.pack(family, 8 * len(address), 0) + codec.pack_attribute(_ROUTE_DESTINATION, address)
    body += codec.pack_attribute(_ROUTE_INTERFACE, struct.pack("=I", socket.if_nametoindex(device)))
    with closing(open_socket(REPLY_TIMEOUT_S)) as sock:
        ((code, reply),) = send_requests(sock, [(_GET_ROUTE, 0, body)])
    return bool(code) or _ROUTE.unpack_from(reply)[2] != _LOCAL_ROUTE


def send_tickles(ip: str, flows: Iterable[Flow], device: str = "") -> int:
    """Send tickle ACKs to clients without blocking, and return the number of connections tickled.

    Args:
        ip: The server address of the connections.
        flows: The connections.
        device: The interface that has `ip`. It is required for a link-local address.

    Raises:
        OSError: The socket cannot be opened. EADDRNOTAVAIL means that this host does not have `ip`.
    """
    family, address = pack_ip(ip)
    scope = socket.if_nametoindex(device) if device and family == socket.AF_INET6 else 0
    sent = 0
    flags = socket.SOCK_RAW | socket.SOCK_NONBLOCK | socket.SOCK_CLOEXEC
    with closing(socket.socket(family, flags, socket.IPPROTO_TCP)) as sock:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 0)  # a raw socket gets copies of incoming segments
        sock.bind((ip, 0) if family == socket.AF_INET else (ip, 0, 0, scope))
        for flow in flows:
            client = socket.inet_ntop(family, flow.client)
            destination = (client, 0) if family == socket.AF_INET else (client, 0, 0, scope)
            with suppress(OSError):  # full buffer, no route or firewall rule; tickles are best effort
                for packet in build_acks(address, flow):
                    sock.sendto(packet, destination)
                sent += 1
    return sent


def build_acks(address: bytes, flow: Flow) -> list[bytes]:
    """Build four bare ACKs, so that at least one is outside the client's window and passes most firewalls.

    A random number falls inside the window about once in a few thousand tries, and the client then takes the packet for
    an ordinary ACK. Also, stateful firewalls treat numbers ahead of the window as invalid, while newer kernels pass
    those behind it as late duplicates (nf_conntrack_proto_tcp.c, tcp_in_window). Of two numbers that are half the
    sequence space apart, one is always behind.
    """
    sequence, acknowledged = struct.unpack(">II", os.urandom(8))
    return [
        build_ack(address, flow, sequence ^ s, acknowledged ^ a)
        for s in (0, _HALF_SEQUENCE_SPACE)
        for a in (0, _HALF_SEQUENCE_SPACE)
    ]


def build_ack(address: bytes, flow: Flow, sequence: int, acknowledged: int) -> bytes:
    """Build a TCP ACK segment without data (RFC 9293 3.1)."""
    fields = flow.port, flow.client_port, sequence, acknowledged, _DATA_OFFSET, _ACK, _WINDOW
    # This is the IPv6 layout of the pseudo-header. With IPv4 addresses, it has the same sum as the IPv4 layout.
    pseudo_header = address + flow.client + struct.pack(">II", _TCP_HEADER.size, socket.IPPROTO_TCP)
    return _TCP_HEADER.pack(*fields, _compute_checksum(pseudo_header + _TCP_HEADER.pack(*fields, 0, 0)), 0)


def _compute_checksum(data: bytes) -> int:
    """Return the Internet checksum of `data`, whose length must be even (RFC 1071)."""
    total: int = sum(struct.unpack(f">{len(data) // 2}H", data))
    while total >> 16:
        total = (total & 0xFFFF) + (total >> 16)
    return ~total & 0xFFFF
