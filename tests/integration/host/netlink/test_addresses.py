"""Pulse's hand on addresses: who may answer its questions, and hundreds of addresses in one go."""

from __future__ import annotations

import errno
import json
import socket
import subprocess
import time
from contextlib import closing

import pytest

from hbcore.host.netlink import rtnetlink
from tests.support.net.netns import in_namespace, ip


@pytest.mark.parametrize("protocol", [socket.NETLINK_ROUTE, 4])  # 4: NETLINK_SOCK_DIAG, for hbcore.host.net.tcp_tickle
def test_no_other_process_can_answer_for_the_kernel(protocol: int) -> None:
    """Who may administer the network could send to any netlink socket: "your address is off"."""
    forger = socket.socket(socket.AF_NETLINK, socket.SOCK_RAW, protocol)
    with closing(rtnetlink.open_socket(protocol=protocol)) as asking, closing(forger):
        with pytest.raises((ConnectionRefusedError, PermissionError)):  # the latter: not root
            forger.sendto(b"\0" * 16, (asking.getsockname()[0], 0))


class Counted(socket.socket):
    """How often the kernel was called."""

    sent = 0

    def send(self, data: bytes, flags: int = 0, /) -> int:  # type: ignore[override]
        self.sent += 1
        return super().send(data, flags)


def have() -> dict[str, int]:
    """Address -> how long it is to live."""
    told = subprocess.run(["ip", "-j", "address", "show", "dev", "eth0"], check=True, capture_output=True).stdout
    return {a["local"]: a["valid_life_time"] for a in json.loads(told)[0]["addr_info"] if a["scope"] == "global"}


@in_namespace
def test_hundreds_of_addresses_are_refreshed_and_taken_off_in_one_go() -> None:
    """One in three is not there, and each has its own answer; what is others' stays."""
    ip("link add eth0 type veth peer name eth1")
    ip("link set eth0 up")
    ip("address add 10.9.0.1/16 dev eth0")
    index = socket.if_nametoindex("eth0")
    wanted = [rtnetlink.InterfaceAddress(index, f"10.9.{n // 250 + 1}.{n % 250 + 1}", 16) for n in range(500)]
    wanted += [rtnetlink.InterfaceAddress(index, f"fd09::{n:x}", 64) for n in range(1, 101)]
    there = [one for n, one in enumerate(wanted) if n % 3]
    lines = (f"address add {one.ip}/{one.prefix} dev eth0 valid_lft 60 preferred_lft 60\n" for one in there)
    subprocess.run(["ip", "-batch", "-"], check=True, input="".join(lines), text=True)
    with closing(rtnetlink.open_socket()) as plain, closing(Counted(fileno=plain.detach())) as sock:
        sock.settimeout(0.5)
        roomy = sock.getsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF) >= 1 << 20  # as root; else it takes more goes
        begun = time.perf_counter()
        said = rtnetlink.refresh_addresses(sock, wanted, 900)
        took = time.perf_counter() - begun
        assert said == [0 if one in there else errno.EADDRNOTAVAIL for one in wanted]
        assert sock.sent == 2 or not roomy, "IPv6 is asked for its flags before"
        lives = have()
        assert lives.keys() == {"10.9.0.1", *(one.ip for one in there)}
        assert all(890 <= lives[one.ip] <= 900 for one in there)
        begun = time.perf_counter()
        assert rtnetlink.delete_addresses(sock, wanted) == [0] * len(wanted)
        assert sock.sent == 3 or not roomy
        print(f"refreshed in {took * 1000:.1f} ms, taken off in {(time.perf_counter() - begun) * 1000:.1f} ms")
        assert have().keys() == {"10.9.0.1"}


@in_namespace
def test_where_there_is_little_room_for_answers_it_takes_more_goes_and_waits_for_none() -> None:
    """None of them is there, so each is answered; an answer without room would be waited for until the timeout."""
    wanted = [rtnetlink.InterfaceAddress(9999, f"10.9.{n // 250}.{n % 250}", 24) for n in range(1_000)]
    with closing(rtnetlink.open_socket(timeout_s=0)) as sock:
        sock.setsockopt(socket.SOL_SOCKET, socket.SO_RCVBUF, 1 << 13)
        assert rtnetlink.refresh_addresses(sock, wanted, 5) == [errno.EADDRNOTAVAIL] * len(wanted)
