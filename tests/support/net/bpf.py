"""An interpreter for classic BPF socket filters."""

from __future__ import annotations

import struct


def run_filter(program: bytes, frame: bytes) -> int:
    """Run a filter on a frame and return its result. Only the instructions that hbcore uses are supported."""
    pc, accumulator = 0, 0
    instructions = list(struct.iter_unpack("=HBBI", program))
    while True:
        code, jump_true, jump_false, k = instructions[pc]
        if code == 0x06:
            return int(k)
        if code in (0x20, 0x30):
            accumulator = int.from_bytes(frame[k : k + (4 if code == 0x20 else 1)], "big")
            pc += 1
        else:
            matched = {0x15: accumulator == k, 0x25: accumulator > k, 0x35: accumulator >= k}[code]
            pc += 1 + (jump_true if matched else jump_false)
