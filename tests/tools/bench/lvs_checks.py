"""How often a director asks its real servers: `python -m tests.tools.bench.lvs_checks [COUNT [HUNG [SECONDS]]]`, as
root.

Both programs run by the same ldirectord.cf, one after the other: ours, and ldirectord where it is installed. Who was
asked, and when, is counted at the servers. They are addresses of the loopback device behind one process; HUNG of them
take connections and never answer. ldirectord gets an ipvsadm that does nothing.
"""

from __future__ import annotations

import asyncio
import itertools
import json
import os
import resource
import shutil
import signal
import subprocess
import sys
import tempfile
import time
from collections import defaultdict
from pathlib import Path

PORT, HUNG_PORT, WARM_S = 8099, 8098, 5.0
TEXT = b"x" * 900 + b"Test Page"
REPLY = b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\nConnection: close\r\n\r\n" % len(TEXT) + TEXT
HEAD = "checkinterval=1\nnegotiatetimeout=2\nchecktimeout=2\nvirtual=127.0.0.100:80\n"
HTTP = '\tservice=http\n\trequest="index.html"\n\treceive="Test Page"\n'
TICKS = os.sysconf("SC_CLK_TCK")


class Servers:
    """`asked`: by address, when."""

    def __init__(self) -> None:
        self.asked: defaultdict[str, list[float]] = defaultdict(list)

    async def run(self, out: Path) -> None:
        loop = asyncio.get_running_loop()
        loop.add_signal_handler(signal.SIGUSR1, self.asked.clear)
        loop.add_signal_handler(signal.SIGUSR2, lambda: out.write_text(json.dumps(self.asked)))
        await loop.create_server(asyncio.Protocol, "0.0.0.0", HUNG_PORT, backlog=4096)
        await (await loop.create_server(lambda: Server(self), "0.0.0.0", PORT, backlog=4096)).serve_forever()


class Server(asyncio.Protocol):
    def __init__(self, all_: Servers) -> None:
        self._all = all_

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self._transport = transport
        self._all.asked[transport.get_extra_info("sockname")[0]].append(time.monotonic())

    def data_received(self, data: bytes) -> None:
        self._transport.write(REPLY)
        self._transport.close()


def cost(pid: int) -> tuple[float, int]:
    """Seconds of processor time with its children's, and KiB of memory."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    pages = int(Path(f"/proc/{pid}/statm").read_text().split()[1])
    return sum(map(int, fields[11:15])) / TICKS, pages * resource.getpagesize() // 1024


def measure(name: str, argv: list[str], servers: int, out: Path, seconds: float) -> None:
    program = subprocess.Popen(argv, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, start_new_session=True)
    try:
        time.sleep(WARM_S)
        os.kill(servers, signal.SIGUSR1)
        (before, _), begun = cost(program.pid), time.monotonic()
        time.sleep(seconds)
        out.unlink(missing_ok=True)
        os.kill(servers, signal.SIGUSR2)
        (after, memory), took = cost(program.pid), time.monotonic() - begun
        while not (out.exists() and (text := out.read_text())):
            time.sleep(0.01)
    finally:
        os.killpg(program.pid, signal.SIGKILL)
        program.wait()
    asked: dict[str, list[float]] = json.loads(text)
    pauses = sorted(b - a for times in asked.values() for a, b in itertools.pairwise(times))
    pause = f"{pauses[len(pauses) // 2]:.2f} s, {pauses[-1]:.2f} s at most" if pauses else f"over {took:.0f} s"
    rate, load = sum(map(len, asked.values())) / took, (after - before) / took
    told = f"{rate:.0f} checks a second of {len(asked)} healthy servers, each after {pause}"
    print(f"{name}: {told}; {load:.0%} of a core, {memory >> 10} MB", flush=True)


def main() -> None:
    count, hung, seconds = (int(word) for word in (*sys.argv[1:], *("50", "5", "20")[len(sys.argv) - 1 :]))
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with tempfile.TemporaryDirectory() as folder:
        out, file, stub = (Path(folder) / name for name in ("asked", "ldirectord.cf", "ipvsadm"))
        if not (servers := os.fork()):
            asyncio.run(Servers().run(out))
        stub.write_text("#!/bin/sh\n")
        stub.chmod(0o755)
        reals = [
            f"\treal=127.0.{n // 250 + 1}.{n % 250 + 1}:{HUNG_PORT if n < hung else PORT} masq\n" for n in range(count)
        ]
        program, ipvsadm = shutil.which("ldirectord"), shutil.which("ipvsadm")
        theirs = f"mount --bind {stub} {ipvsadm} && exec {program} -d {file} start"
        programs = {"ours": [sys.executable, "-m", "hbcore.lvs", str(file)]}
        if program and ipvsadm:
            programs["ldirectord"] = ["unshare", "--mount", "sh", "-c", theirs]
        try:
            for kind, how in (("connect", "\tchecktype=connect\n"), ("http", HTTP)):
                file.write_text(HEAD + "".join(reals) + how)
                for name, argv in programs.items():
                    measure(f"{kind}, {name}", argv, servers, out, seconds)
        finally:
            os.kill(servers, signal.SIGKILL)
            os.waitpid(servers, 0)


if __name__ == "__main__":
    main()
