"""A null modem cable: two pseudo terminals, between which bytes pass as fast as a baud rate lets them and no faster.

Owns that process and its two names (symbolic links, so that a cable plugged in again is found under the same). For
tests: pseudo terminals alone know no speed. Must not know what passes.
"""

from __future__ import annotations

import contextlib
import os
import pty
import random
import select
import subprocess
import sys
import time
from collections import deque
from pathlib import Path
from types import TracebackType
from typing import Self

from tests.support.cluster.stall_monitor import PRIORITY
from tests.support.paths import ROOT

QUEUE_BYTES = 4096  # bytes a sender's driver holds
STEP_S = 0.002
NOISE_INTERVAL_BYTES = 250  # noise damages one place in so many bytes of each direction, however busy this machine is


class NullModem:
    """`a`, `b`: the two ends, at any path. Leaving the `with` ends the process."""

    def __init__(self, a: Path, b: Path, baud: int) -> None:
        self._argv = [sys.executable, "-m", "tests.support.net.null_modem", str(a), str(b), str(baud)]

    def __enter__(self) -> Self:
        self._process = subprocess.Popen(
            self._argv, cwd=ROOT, stdin=subprocess.PIPE, stdout=subprocess.PIPE, start_new_session=True
        )
        self._read_counts()
        return self

    def __exit__(
        self, exc_type: type[BaseException] | None, error: BaseException | None, tb: TracebackType | None
    ) -> None:
        self._process.kill()
        self._process.communicate()

    def send_command(self, command: str) -> list[int]:
        """ "cut", "join", "unplug", "plug", "noise", "quiet", "stick" (takes nothing), or "count": bytes sent by a and
        by b so far."""
        assert self._process.stdin is not None
        self._process.stdin.write(f"{command}\n".encode())
        self._process.stdin.flush()
        return self._read_counts()

    def _read_counts(self) -> list[int]:
        assert self._process.stdout is not None
        line = self._process.stdout.readline()
        assert line, "the cable broke"
        return [int(n) for n in line.split()]


class _Endpoint:
    """One end: `name` leads to the terminal whose other side we hold."""

    def __init__(self, path: Path, byte_s: float) -> None:
        self.path = path
        self.byte_s = byte_s
        self.in_flight: deque[tuple[float, int]] = deque()  # what it sent, each byte with the time it arrives
        self.sent = 0
        self.until_noise = NOISE_INTERVAL_BYTES
        self.master = self.slave = -1
        self.plug()

    def plug(self) -> None:
        self.master, self.slave = pty.openpty()
        os.set_blocking(self.master, False)
        temporary = self.path.with_name(self.path.name + ".new")
        temporary.symlink_to(os.ttyname(self.slave))
        temporary.rename(self.path)
        # this side stays open, so that a node that closes its own hangs nobody up; raw, so that nothing is echoed
        subprocess.run(["stty", "-F", os.ttyname(self.slave), "raw", "-echo"], check=True)

    def unplug(self) -> None:
        for fd in (self.master, self.slave):
            os.close(fd)
        self.path.unlink()
        self.master = self.slave = -1
        self.in_flight.clear()

    def collect(self, now: float) -> None:
        if self.master < 0 or len(self.in_flight) >= QUEUE_BYTES:
            return
        with contextlib.suppress(BlockingIOError, OSError):
            for byte in os.read(self.master, QUEUE_BYTES - len(self.in_flight)):
                last = self.in_flight[-1][0] if self.in_flight else now
                self.in_flight.append((max(last, now) + self.byte_s, byte))
                self.sent += 1

    def take_due(self, now: float) -> bytes:
        out = bytearray()
        while self.in_flight and self.in_flight[0][0] <= now:
            out.append(self.in_flight.popleft()[1])
        return bytes(out)

    def add_noise(self, data: bytes, rng: random.Random) -> bytes:
        """`data` with noise in it: a changed byte here, 30 bytes that nobody sent there."""
        out = bytearray()
        for byte in data:
            self.until_noise -= 1
            if self.until_noise:
                out.append(byte)
                continue
            self.until_noise = NOISE_INTERVAL_BYTES
            out += bytes([byte ^ 0x20]) if rng.random() < 0.5 else bytes([byte]) + rng.randbytes(30)
        return bytes(out)

    def deliver(self, data: bytes) -> None:
        if data and self.master >= 0:
            with contextlib.suppress(BlockingIOError, OSError):
                os.write(self.master, data)


def main(a: Path, b: Path, baud: int) -> None:
    ends = (_Endpoint(a, 10 / baud), _Endpoint(b, 10 / baud))
    connected, noisy, stuck = True, False, False
    rng = random.Random(baud)
    with contextlib.suppress(OSError):  # no program of this machine holds up a cable
        os.sched_setscheduler(0, os.SCHED_RR, os.sched_param(PRIORITY))
    print(flush=True)
    while True:
        if select.select([0], [], [], STEP_S)[0]:
            line = os.read(0, 64)
            if not line:
                return
            match line.decode().strip():
                case "cut" | "join" as command:
                    connected = command == "join"
                case "noise" | "quiet" as command:
                    noisy = command == "noise"
                case "stick":
                    stuck = True
                case "unplug":
                    for end in ends:
                        end.unplug()
                case "plug":
                    for end in ends:
                        end.plug()
            print(*(end.sent for end in ends), flush=True)
        now = time.monotonic()
        for end, other in (ends, ends[::-1]):
            if not stuck:
                end.collect(now)
            data = end.take_due(now)
            if noisy:
                data = end.add_noise(data, rng)
            if connected:
                other.deliver(data)


if __name__ == "__main__":
    main(Path(sys.argv[1]), Path(sys.argv[2]), int(sys.argv[3]))
