"""Simulate a null modem cable between two pseudo terminals.

Pseudo terminals ignore the baud rate, so a separate process relays the bytes at that rate. The two ends are symbolic
links, so that their paths stay the same when the cable is plugged in again.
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

QUEUE_BYTES = 4096  # the size of a serial driver's transmit buffer
STEP_S = 0.002
NOISE_INTERVAL_BYTES = 250  # per direction; counted in bytes so that the error rate does not depend on machine load


class NullModem:
    """A cable whose ends are at the paths `a` and `b`. Its process runs while the context is open."""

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
        """Send a command to the cable, and return how many bytes `a` and `b` have each sent so far.

        The commands are:

        - "cut" and "join": discard the bytes in transit, or deliver them again.
        - "unplug" and "plug": remove the terminals, or create new ones.
        - "noise" and "quiet": start or stop corrupting bytes.
        - "stick": stop reading from the terminals.
        - "count": change nothing.
        """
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
    """One end of the cable. `path` links to the slave side of a pseudo terminal, whose master side is held here."""

    def __init__(self, path: Path, byte_s: float) -> None:
        self.path = path
        self.byte_s = byte_s
        self.in_flight: deque[tuple[float, int]] = deque()  # (arrival time, byte) for the bytes sent from this end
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
        # The slave side stays open here, so that a node closing it causes no hangup. Raw mode without echo passes the
        # bytes unchanged.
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
        """Return `data` with a bit flipped, or 30 random bytes inserted, every `NOISE_INTERVAL_BYTES`."""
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
    with contextlib.suppress(OSError):  # real-time priority, because CPU load does not slow down a real cable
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
