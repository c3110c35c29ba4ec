"""Records that the UDP and serial transports share: received data and per-link statistics."""

from __future__ import annotations

from collections.abc import Mapping

from msgspec import Struct, field


class Datagram(Struct, frozen=True):
    """A UDP datagram or serial frame as received, not yet authenticated.

    Attributes:
        link: The name of the link on which it arrived.
        data: Its content. UDP data is truncated to MAX_BYTES + 1, so that an oversized datagram stays oversized.
        at_ns: The CLOCK_BOOTTIME time at which the kernel received the datagram, or at which the frame was read.
        source: The sender's IP address, or the path of the serial device.
        port: The sender's UDP port, or None on a serial link.
    """

    link: str
    data: bytes
    at_ns: int
    source: str
    port: int | None = None


class LinkStats(Struct):
    """The counters and the current error of one link. Counters never decrease.

    Attributes:
        stray: Datagrams that reached the link's socket but were not addressed to any of its links.
        dropped: Datagrams that the kernel dropped on the link's socket, usually because its buffer was full.
        is_local: This is a unicast link to one of this host's own addresses. Nothing is sent on it.
        error_code: The message code of the current error, or "" if the link works.
        details: The arguments of that message.
    """

    sent: int = 0
    send_errors: int = 0
    received: int = 0
    stray: int = 0
    dropped: int = 0
    is_local: bool = False
    error_code: str = "link-closed"
    details: Mapping[str, str] = field(default_factory=dict)
