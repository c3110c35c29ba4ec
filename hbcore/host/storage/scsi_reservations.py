"""Read the registered keys of a shared SCSI disk, which determine the nodes that may write to it.

The only command sent is PERSISTENT RESERVE IN (SPC-4), through SG_IO (sg(4)). It changes nothing.
"""

from __future__ import annotations

import ctypes
import errno
import fcntl
import os
import struct
from typing import NamedTuple

SG_IO, FROM_DEVICE = 0x2285, -3
PERSISTENT_RESERVE_IN = 0x5E
READ_KEYS, REPORT_CAPABILITIES = 0, 2  # its service actions
RESPONSE_BYTES = 4096
PTPL_C = 0x01  # in byte 2 of the capabilities: "persist through power loss capable"
HEADER_BYTES, KEY_BYTES = 8, 8  # sizes in the response
TIMEOUT_MS = 5000
MAX_ATTEMPTS = 3  # after a change, the disk rejects the next command with a unit attention


class _SgIoHeader(ctypes.Structure):
    """The kernel's sg_io_hdr_t."""

    _fields_ = (
        ("interface", ctypes.c_int),
        ("direction", ctypes.c_int),
        ("command_length", ctypes.c_ubyte),
        ("sense_length", ctypes.c_ubyte),
        ("vectors", ctypes.c_ushort),
        ("length", ctypes.c_uint),
        ("data", ctypes.c_void_p),
        ("command", ctypes.c_void_p),
        ("sense", ctypes.c_void_p),
        ("timeout_ms", ctypes.c_uint),
        ("flags", ctypes.c_uint),
        ("number", ctypes.c_int),
        ("own", ctypes.c_void_p),
        ("status", ctypes.c_ubyte),
        ("masked", ctypes.c_ubyte),
        ("message", ctypes.c_ubyte),
        ("sense_written", ctypes.c_ubyte),
        ("host_status", ctypes.c_ushort),
        ("driver_status", ctypes.c_ushort),
        ("missing", ctypes.c_int),
        ("took_ms", ctypes.c_uint),
        ("info", ctypes.c_uint),
    )


class RegisteredKeys(NamedTuple):
    """The keys that are registered with a disk.

    `generation` increases whenever the keys change, and restarts at 0 after the disk loses power.
    """

    generation: int
    keys: frozenset[int]


def read_keys(device: str) -> RegisteredKeys:
    """Return the keys that are registered with a block device. This may block for up to 15 s.

    Raises:
        OSError: The device cannot be queried, or does not support persistent reservations.
    """
    response = _query(device, READ_KEYS)
    if response is None:
        raise OSError(errno.EIO, "cannot read the SCSI reservation keys", device)
    generation, length = struct.unpack_from(">II", response)
    count = min(length, len(response) - HEADER_BYTES) // KEY_BYTES
    return RegisteredKeys(generation, frozenset(struct.unpack_from(f">{count}Q", response, HEADER_BYTES)))


def can_persist(device: str) -> bool:
    """True if the disk reports that it can keep its keys through a power failure. Blocks and raises as `read_keys`."""
    response = _query(device, REPORT_CAPABILITIES)
    return response is not None and bool(response[2] & PTPL_C)


def _query(device: str, action: int) -> bytes | None:
    """Return the response to a service action, which has at least HEADER_BYTES, or None if the disk rejects it."""
    fd = os.open(device, os.O_RDONLY | os.O_NONBLOCK | os.O_CLOEXEC)
    try:
        for _ in range(MAX_ATTEMPTS):
            response = _send_command(fd, device, action)
            if response is not None and len(response) >= HEADER_BYTES:
                return response
    finally:
        os.close(fd)
    return None


def _send_command(fd: int, device: str, action: int) -> bytes | None:
    request = struct.pack(">BBxxxxxHx", PERSISTENT_RESERVE_IN, action, RESPONSE_BYTES)
    data = ctypes.create_string_buffer(RESPONSE_BYTES)
    command = ctypes.create_string_buffer(request, len(request))
    sense = ctypes.create_string_buffer(32)
    header = _SgIoHeader(
        interface=ord("S"),
        direction=FROM_DEVICE,
        command_length=len(request),
        sense_length=len(sense),
        length=len(data),
        data=ctypes.addressof(data),
        command=ctypes.addressof(command),
        sense=ctypes.addressof(sense),
        timeout_ms=TIMEOUT_MS,
    )
    try:
        fcntl.ioctl(fd, SG_IO, header)
    except OSError as error:
        raise OSError(error.errno, error.strerror, device) from None
    succeeded = not (header.status or header.host_status or header.driver_status)
    return data.raw[: len(data) - header.missing] if succeeded else None
