"""Attach classic BPF filters to sockets, so that the kernel discards unwanted packets (socket(7)).

hbcore/links/flood_filter.py has its own implementation, because `hbcore.links` may not import `hbcore.host`.
"""

from __future__ import annotations

import socket
import struct
from array import array

_SO_ATTACH_FILTER = 26  # asm-generic/socket.h


def attach(sock: socket.socket, program: bytes) -> None:
    """Attach `program`, an array of 8-byte struct sock_filter, to the socket.

    Raises:
        OSError: The kernel rejected the filter.
    """
    buffer = array("B", program)  # must stay alive until the kernel has copied it
    address, length = buffer.buffer_info()
    sock.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, struct.pack("HP", length // 8, address))
