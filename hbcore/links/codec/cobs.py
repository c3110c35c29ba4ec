"""Framing for serial links: Consistent Overhead Byte Stuffing (Cheshire and Baker, 1997).

A frame contains no zero byte and is enclosed in zero bytes. After any line noise, the receiver therefore resynchronizes
at the next complete frame.
"""

from __future__ import annotations

DELIMITER = b"\0"


def encode(data: bytes) -> bytes:
    """Return `data` stuffed and enclosed in delimiters. The leading delimiter ends any preceding line noise."""
    out = bytearray(DELIMITER)
    for run in data.split(DELIMITER):
        while len(run) >= 254:
            out += b"\xff" + run[:254]
            run = run[254:]
        out += bytes([len(run) + 1]) + run
    return bytes(out + DELIMITER)


def decode(stuffed: bytes) -> bytes | None:
    """Unstuff the bytes found between two delimiters. Return None if they are not valid COBS."""
    out = bytearray()
    offset = 0
    while offset < len(stuffed):
        code = stuffed[offset]
        run = stuffed[offset + 1 : offset + code]
        if len(run) != code - 1:
            return None
        out += run
        offset += code
        if code < 255 and offset < len(stuffed):
            out += DELIMITER
    return bytes(out)


class Deframer:
    """A splitter that turns a byte stream into frames, buffering at most `max_bytes` of an incomplete one."""

    def __init__(self, max_bytes: int) -> None:
        self._max_bytes = max_bytes
        self._partial = bytearray()

    def feed(self, data: bytes) -> list[bytes]:
        """Add received bytes and return the frames that they complete, still stuffed and truncated to `max_bytes`."""
        frames = []
        *complete, rest = data.split(DELIMITER)
        for part in complete:
            self._append(part)
            if self._partial:
                frames.append(bytes(self._partial))
            self._partial.clear()
        self._append(rest)
        return frames

    def _append(self, part: bytes) -> None:
        self._partial += part[: self._max_bytes - len(self._partial)]
