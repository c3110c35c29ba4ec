"""Frames on a line of bytes: Consistent Overhead Byte Stuffing (Cheshire and Baker, 1997).

Owns the framing and nothing of what is framed. Invariant: a frame has no zero in it and zeros stand around it, so
whatever noise does to the line, the next whole frame is read. Must not know beats or devices.
"""

from __future__ import annotations

DELIMITER = b"\0"


def encode(data: bytes) -> bytes:
    """`data` between two zeros, without one inside; the first zero ends what noise may have begun."""
    out = bytearray(DELIMITER)
    for run in data.split(DELIMITER):
        while len(run) >= 254:
            out += b"\xff" + run[:254]
            run = run[254:]
        out += bytes([len(run) + 1]) + run
    return bytes(out + DELIMITER)


def decode(stuffed: bytes) -> bytes | None:
    """What stood between two zeros; None where no frame could have made that."""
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
    """Cuts what a line delivers into frames. Keeps at most `most` bytes of one that is not whole yet."""

    def __init__(self, max_bytes: int) -> None:
        self._max_bytes = max_bytes
        self._partial = bytearray()

    def feed(self, data: bytes) -> list[bytes]:
        """All frames that are whole now, still stuffed; one that got longer than `most` is cut there."""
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
