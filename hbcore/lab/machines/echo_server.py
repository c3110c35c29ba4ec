"""A UDP echo server that appends the node's name to each datagram and replies from the address it was sent to.

It replies whenever the kernel delivers a packet, regardless of the state of the cluster daemons. It runs as `python3 -c
SOURCE NAME PORT`, which keeps the package's path out of its command line, so that freezing or killing the cluster's
processes does not affect it. For the same reason, this file must not contain the package's name.
"""

import contextlib
import select
import socket
import sys

IP_PKTINFO = 8  # from linux/in.h; the socket module does not define it


def main(name: bytes, port: int) -> None:
    ipv4_socket = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
    ipv4_socket.setsockopt(socket.IPPROTO_IP, IP_PKTINFO, 1)
    ipv4_socket.bind(("0.0.0.0", port))
    servers = [ipv4_socket]
    with contextlib.suppress(OSError):  # a kernel without IPv6
        ipv6_socket = socket.socket(socket.AF_INET6, socket.SOCK_DGRAM)
        ipv6_socket.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_V6ONLY, 1)
        ipv6_socket.setsockopt(socket.IPPROTO_IPV6, socket.IPV6_RECVPKTINFO, 1)
        ipv6_socket.bind(("::", port))
        servers.append(ipv6_socket)
    while True:
        for server in select.select(servers, [], [])[0]:
            echo_datagram(server, name)


def echo_datagram(server: socket.socket, name: bytes) -> None:
    data, ancillary, _, peer = server.recvmsg(256, 64)
    for level, kind, info in ancillary:
        if (level, kind) == (socket.IPPROTO_IP, IP_PKTINFO):
            # struct in_pktinfo {interface, source, destination}: reply from the request's destination, on any interface
            pktinfo = bytes(4) + bytes(info[8:12]) + bytes(4)
        elif (level, kind) == (socket.IPPROTO_IPV6, socket.IPV6_PKTINFO):
            pktinfo = bytes(info[:16]) + bytes(4)  # struct in6_pktinfo {address, interface}
        else:
            continue
        with contextlib.suppress(OSError):  # the address may have been removed in the meantime
            server.sendmsg([data + b" " + name], [(level, kind, pktinfo)], 0, peer)


if __name__ == "__main__":
    main(sys.argv[1].encode(), int(sys.argv[2]))
