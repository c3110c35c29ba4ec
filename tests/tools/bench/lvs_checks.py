"""Measure how often a director checks its real servers. Requires root.

    python -m tests.tools.bench.lvs_checks [COUNT [HUNG [SECONDS]]]

`hbcore.lvs` and, if it is installed, ldirectord run in turn with the same ldirectord.cf. Checks are counted at the real
servers, which are loopback addresses served by one process. HUNG of them accept connections but never respond.
ldirectord gets an ipvsadm that does nothing.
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

PORT, HUNG_PORT, WARMUP_S = 8099, 8098, 5.0
BODY = b"x" * 900 + b"Test Page"
REPLY = b"HTTP/1.1 200 OK\r\nContent-Length: %d\r\nConnection: close\r\n\r\n" % len(BODY) + BODY
CONFIG_HEADER = "checkinterval=1\nnegotiatetimeout=2\nchecktimeout=2\nvirtual=127.0.0.100:80\n"
HTTP_CHECK = '\tservice=http\n\trequest="index.html"\n\treceive="Test Page"\n'
TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")


class RealServers:
    """The emulated real servers. `check_times` has the times of the connections to each healthy address."""

    def __init__(self) -> None:
        self.check_times: defaultdict[str, list[float]] = defaultdict(list)

    async def run(self, result_file: Path) -> None:
        loop = asyncio.get_running_loop()
        loop.add_signal_handler(signal.SIGUSR1, self.check_times.clear)
        loop.add_signal_handler(signal.SIGUSR2, lambda: result_file.write_text(json.dumps(self.check_times)))
        await loop.create_server(asyncio.Protocol, "0.0.0.0", HUNG_PORT, backlog=4096)
        await (await loop.create_server(lambda: HttpResponder(self), "0.0.0.0", PORT, backlog=4096)).serve_forever()


class HttpResponder(asyncio.Protocol):
    def __init__(self, servers: RealServers) -> None:
        self._servers = servers

    def connection_made(self, transport: asyncio.BaseTransport) -> None:
        assert isinstance(transport, asyncio.Transport)
        self._transport = transport
        self._servers.check_times[transport.get_extra_info("sockname")[0]].append(time.monotonic())

    def data_received(self, data: bytes) -> None:
        self._transport.write(REPLY)
        self._transport.close()


def read_usage(pid: int) -> tuple[float, int]:
    """Return the CPU seconds of a process and its reaped children, and its RSS in KiB."""
    fields = Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()
    pages = int(Path(f"/proc/{pid}/statm").read_text().split()[1])
    return sum(map(int, fields[11:15])) / TICKS_PER_SECOND, pages * resource.getpagesize() // 1024


def measure(name: str, argv: list[str], servers_pid: int, result_file: Path, seconds: float) -> None:
    process = subprocess.Popen(argv, stdout=subprocess.DEVNULL, stderr=subprocess.DEVNULL, start_new_session=True)
    try:
        time.sleep(WARMUP_S)
        os.kill(servers_pid, signal.SIGUSR1)
        (before, _), started = read_usage(process.pid), time.monotonic()
        time.sleep(seconds)
        result_file.unlink(missing_ok=True)
        os.kill(servers_pid, signal.SIGUSR2)
        (after, memory_kib), elapsed_s = read_usage(process.pid), time.monotonic() - started
        while not (result_file.exists() and (text := result_file.read_text())):
            time.sleep(0.01)
    finally:
        os.killpg(process.pid, signal.SIGKILL)
        process.wait()
    check_times: dict[str, list[float]] = json.loads(text)
    intervals = sorted(b - a for times in check_times.values() for a, b in itertools.pairwise(times))
    interval = (
        f"median {intervals[len(intervals) // 2]:.2f} s, maximum {intervals[-1]:.2f} s"
        if intervals
        else f"over {elapsed_s:.0f} s"
    )
    rate, load = sum(map(len, check_times.values())) / elapsed_s, (after - before) / elapsed_s
    summary = f"{rate:.0f} checks per second on {len(check_times)} healthy servers; interval: {interval}"
    print(f"{name}: {summary}; {load:.0%} of a core, {memory_kib >> 10} MB", flush=True)


def main() -> None:
    count, hung, seconds = (int(arg) for arg in (*sys.argv[1:], *("50", "5", "20")[len(sys.argv) - 1 :]))
    resource.setrlimit(resource.RLIMIT_NOFILE, (resource.getrlimit(resource.RLIMIT_NOFILE)[1],) * 2)
    with tempfile.TemporaryDirectory() as directory:
        result_file, config, stub = (Path(directory) / name for name in ("asked", "ldirectord.cf", "ipvsadm"))
        if not (servers_pid := os.fork()):
            asyncio.run(RealServers().run(result_file))
        stub.write_text("#!/bin/sh\n")
        stub.chmod(0o755)
        real_lines = [
            f"\treal=127.0.{n // 250 + 1}.{n % 250 + 1}:{HUNG_PORT if n < hung else PORT} masq\n" for n in range(count)
        ]
        ldirectord, ipvsadm = shutil.which("ldirectord"), shutil.which("ipvsadm")
        ldirectord_command = f"mount --bind {stub} {ipvsadm} && exec {ldirectord} -d {config} start"
        programs = {"hbcore": [sys.executable, "-m", "hbcore.lvs", str(config)]}
        if ldirectord and ipvsadm:
            programs["ldirectord"] = ["unshare", "--mount", "sh", "-c", ldirectord_command]
        try:
            for kind, check_config in (("connect", "\tchecktype=connect\n"), ("http", HTTP_CHECK)):
                config.write_text(CONFIG_HEADER + "".join(real_lines) + check_config)
                for name, argv in programs.items():
                    measure(f"{kind}, {name}", argv, servers_pid, result_file, seconds)
        finally:
            os.kill(servers_pid, signal.SIGKILL)
            os.waitpid(servers_pid, 0)


if __name__ == "__main__":
    main()
