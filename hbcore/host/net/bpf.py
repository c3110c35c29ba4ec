"""Filters in the kernel, which keep from a socket what its reader does not want: classic BPF, socket(7).

Owns how one is attached. Must not know what it lets through. hbcore/links has its own (hbcore/links/flood_filter.py):
it may not import the host.
"""

from __future__ import annotations

import socket
import struct
from array import array

_SO_ATTACH_FILTER = 26  # SO_ATTACH_FILTER of asm-generic/socket.h


def attach(sock: socket.socket, program: bytes) -> None:
    """`program`: an array of struct sock_filter, 8 bytes each. Raises OSError."""
    buffer = array("B", program)  # lives until the kernel has copied it
    address, length = buffer.buffer_info()
    sock.setsockopt(socket.SOL_SOCKET, _SO_ATTACH_FILTER, struct.pack("HP", length // 8, address))
