"""UDP echo on a node: answers each datagram with itself and the node's name, from the address that was asked.

Owns nothing; run as `python3 -c SOURCE NAME PORT`, so that no path of ours is in its command line: what freezes or
kills "all of ours" must leave this alone. Invariant: it answers while the kernel delivers, whatever our daemons do.
"""

import contextlib
import select
import socket
import sys

IP_PKTINFO = 8  # linux/in.h; Python has no name for it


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
            # struct in_pktinfo {interface, address to send from, destination}: any interface, the address asked
            pktinfo = bytes(4) + bytes(info[8:12]) + bytes(4)
        elif (level, kind) == (socket.IPPROTO_IPV6, socket.IPV6_PKTINFO):
            pktinfo = bytes(info[:16]) + bytes(4)  # struct in6_pktinfo {address, interface}
        else:
            continue
        with contextlib.suppress(OSError):  # the address may have gone meanwhile
            server.sendmsg([data + b" " + name], [(level, kind, pktinfo)], 0, peer)


if __name__ == "__main__":
    main(sys.argv[1].encode(), int(sys.argv[2]))
