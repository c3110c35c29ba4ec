"""A replacement for heartbeat's send_arp, which resource.d scripts call to send gratuitous ARP.

The frames come from `hbcore.host.neighbor.arp_frames`. The daemon is not consulted: the caller is responsible for the
address being on this host. A process named in the PID file is terminated only if it is another send_arp.
"""

from __future__ import annotations

import argparse
import contextlib
import os
import re
import signal
import socket
import sys
import time
from collections.abc import Iterator, Sequence
from contextlib import contextmanager
from pathlib import Path
from typing import NoReturn

from hbcore.host.neighbor import arp_frames
from hbcore.messages import format_message

MAX_REPEATS, MAX_INTERVAL_MS = 10_000, 3_600_000


class SendArpError(Exception):
    """An error that stops send_arp. Its message is printed to stderr."""


def main(argv: Sequence[str] | None = None) -> int:
    """Run send_arp. Return 0 if all frames were sent, or 1 after printing an error."""
    arguments = list(sys.argv[1:] if argv is None else argv)
    if arguments in (["--help"], ["-h"]):
        sys.stdout.write(format_message("send-arp-usage") + "\n")
        return 0
    signal.signal(signal.SIGTERM, _exit_on_signal)
    try:
        args = _parse_args(arguments)
        with _hold_pidfile(args.pidfile):
            _send_frames(args)
    except SendArpError as error:
        sys.stderr.write(f"send_arp: {error}\n")
        return 1
    return 0


def _exit_on_signal(signum: int, frame: object) -> NoReturn:
    """Exit with status 0: SIGTERM is a normal way to stop send_arp."""
    raise SystemExit(0)


def _send_frames(args: argparse.Namespace) -> None:
    device = args.device.partition(":")[0]  # an alias such as eth0:0 refers to eth0
    try:
        with socket.socket(socket.AF_PACKET, socket.SOCK_RAW | socket.SOCK_CLOEXEC, 0) as sock:
            sock.bind((device, arp_frames.ETHERTYPE))
            local_mac = bytes(sock.getsockname()[4])
            # Switches learn ports from the Ethernet source, so it is always the interface's own MAC address, even if
            # another one is announced.
            frames = [
                frame[:6] + local_mac + frame[12:]
                for frame in arp_frames.build_announcements(args.mac or local_mac, args.ip)
            ]
            for remaining in range(args.times * len(frames) - 1, -1, -1):
                sock.send(frames[-1 - remaining % len(frames)])
                if remaining:
                    time.sleep(args.interval / 2000)
    except (OSError, OverflowError) as error:
        reason = os.strerror(error.errno) if isinstance(error, OSError) and error.errno else str(error)
        raise SendArpError(format_message("send-arp-device", device=args.device[:64], error=reason)) from None


@contextmanager
def _hold_pidfile(path: Path | None) -> Iterator[None]:
    """Terminate the previous send_arp recorded in `path`, and keep this process's PID there until exit."""
    if path is None:
        yield
        return
    try:
        if not path.is_absolute():
            raise OSError(0, "the path must be absolute")
        path.parent.mkdir(mode=0o750, parents=True, exist_ok=True)
        _terminate_previous(path)
        fd = os.open(path, os.O_WRONLY | os.O_CREAT | os.O_EXCL | os.O_CLOEXEC, 0o600)
        with os.fdopen(fd, "w") as file:
            file.write(f"{os.getpid()}\n")
    except OSError as error:
        raise SendArpError(format_message("send-arp-pidfile", path=path, error=error.strerror)) from None
    try:
        yield
    finally:
        with contextlib.suppress(OSError, ValueError):
            if int(path.read_text()) == os.getpid():
                path.unlink()


def _terminate_previous(path: Path) -> None:
    """Terminate the process in the PID file if it is a send_arp, and remove the file.

    The check is needed because the PID in a stale file may have been reused.
    """
    with contextlib.suppress(OSError, ValueError):
        pid = int(path.read_text()[:20])
        if pid > 1 and any(Path(arg).name == "send_arp" for arg in _read_cmdline(pid)):
            os.kill(pid, signal.SIGTERM)
    path.unlink(missing_ok=True)


def _read_cmdline(pid: int) -> list[str]:
    raw = Path(f"/proc/{pid}/cmdline").read_bytes()
    return [arg.decode("utf-8", "replace") for arg in raw.split(b"\0")]


class _SendArpParser(argparse.ArgumentParser):
    def error(self, message: str) -> NoReturn:
        raise SendArpError(f"{message}\n{format_message('send-arp-usage')}")


def _parse_args(argv: Sequence[str]) -> argparse.Namespace:
    parser = _SendArpParser(prog="send_arp", add_help=False, allow_abbrev=False)
    parser.add_argument("-i", dest="interval", type=int, default=1000)
    parser.add_argument("-r", dest="times", type=int, default=1)
    parser.add_argument("-p", dest="pidfile", type=Path)
    for name in ("device", "ip", "mac", "broadcast", "netmask"):
        parser.add_argument(name)
    args = parser.parse_args(list(argv))
    for value, minimum, maximum in ((args.interval, 0, MAX_INTERVAL_MS), (args.times, 1, MAX_REPEATS)):
        if not minimum <= value <= maximum:
            raise SendArpError(format_message("send-arp-number", value=value, min=minimum, max=maximum))
    try:
        socket.inet_pton(socket.AF_INET, args.ip)
    except OSError:
        raise SendArpError(format_message("send-arp-address", value=args.ip[:64])) from None
    args.mac = _parse_mac(args.mac)
    return args


def _parse_mac(text: str) -> bytes:
    """Parse a MAC address with or without colons. Return empty bytes for "auto"."""
    if text.lower() == "auto":
        return b""
    if not re.fullmatch(r"([0-9A-Fa-f]{2}:?){5}[0-9A-Fa-f]{2}", text):
        raise SendArpError(format_message("send-arp-mac", value=text[:64]))
    return bytes.fromhex(text.replace(":", ""))


if __name__ == "__main__":
    sys.exit(main())
