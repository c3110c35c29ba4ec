"""Ping nodes, with real ICMP in network namespaces.

Both raw and unprivileged sockets are tested. A reply may count only once, and only for the request that it answers.
"""

from __future__ import annotations

import errno
import select
import socket
import struct
import time
from pathlib import Path

import pytest

from hbcore.host import clock
from hbcore.links.ping import COOKIE_BYTES, MAX_OUTSTANDING, Pinger, PingerSet, PingReply
from hbcore.links.sockets import LinkError
from hbcore.messages.en.links import MESSAGES
from hbcore.model.config import MS
from tests.support.net.netns import NetNamespace, drop_capabilities, in_namespace, ip, namespace_pair
from tests.support.wait import until

TARGET = "10.0.0.2"


def open_pinger(net: NetNamespace, raw: bool = True) -> Pinger:
    with net:
        # A new namespace allows no group to open unprivileged ICMP sockets.
        if not raw:
            Path("/proc/sys/net/ipv4/ping_group_range").write_text("0 0")
        pinger = Pinger(clock)
        pinger.open()
    assert pinger.raw is raw
    return pinger


def receive_replies(pinger: Pinger | PingerSet, count: int = 1) -> list[PingReply]:
    replies: list[PingReply] = []

    def enough() -> bool:
        replies.extend(pinger.drain())
        return len(replies) >= count

    until(enough)
    return replies


def wait_until_reachable(pinger: Pinger, target: str) -> None:
    """Ping until the target replies. On a new network, neighbor discovery may fail and drop the first request."""

    def answered() -> bool:
        sent_ns = clock.now_ns()
        pinger.send(target, sent_ns)
        time.sleep(0.05)
        return any(reply.sent_ns == sent_ns for reply in pinger.drain())  # no earlier reply can arrive after this one

    until(answered)


class ManualResponder:
    """A host whose kernel ignores pings, so that the test can craft the replies."""

    def __init__(self, net: NetNamespace) -> None:
        with net:
            Path("/proc/sys/net/ipv4/icmp_echo_ignore_all").write_text("1")
            self._sock = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP)
            self._sock.settimeout(30)

    def request(self) -> bytes:
        """Return the next ICMP echo request."""
        while True:
            icmp = self._sock.recv(1000)[20:]
            if icmp[0] == 8:
                return icmp

    def reply(self, request: bytes, source: str = TARGET, cookie: bytes | None = None) -> None:
        data = bytes(2) + b"\0\0" + request[4:8] + (request[8:] if cookie is None else cookie)
        total = sum(struct.unpack(f"!{len(data) // 2}H", data))
        while total >> 16:
            total = (total >> 16) + (total & 0xFFFF)
        self._sock.bind((source, 0))
        self._sock.sendto(data[:2] + struct.pack("!H", total ^ 0xFFFF) + data[4:], ("10.0.0.1", 0))


def check_echo(raw: bool) -> None:
    a, b = namespace_pair(2)
    pinger = open_pinger(a, raw)
    poll = select.poll()
    poll.register(pinger.fileno(), select.POLLIN)
    assert pinger.drain() == [] and pinger.is_drained
    before = clock.now_ns()
    assert pinger.send(TARGET, before)
    assert poll.poll(30_000)
    assert pinger.send("10.0.1.2", before + 1)
    replies = receive_replies(pinger, 2)
    assert {(reply.target, reply.sent_ns) for reply in replies} == {(TARGET, before), ("10.0.1.2", before + 1)}
    assert all(before <= reply.at_ns <= clock.now_ns() for reply in replies)
    assert (pinger.sent, pinger.send_errors, pinger.unmatched) == (2, 0, 0)

    # A reply is timestamped on arrival, not when it is read.
    def timestamps_enabled() -> bool:
        pinger.send(TARGET, clock.now_ns())
        time.sleep(0.02)
        return all(clock.now_ns() - reply.at_ns > 10 * MS for reply in receive_replies(pinger))

    until(timestamps_enabled)  # the kernel enables timestamping shortly after the first socket requests it
    sent = clock.now_ns()
    assert pinger.send(TARGET, sent)
    time.sleep(1)
    read = clock.now_ns()
    (late,) = receive_replies(pinger)
    assert late.at_ns < read - 500 * MS
    # There is no route to this target.
    assert not pinger.send("192.0.2.1", sent)
    assert pinger.send_errors == 1
    # The target stops replying.
    ManualResponder(b)
    assert pinger.send(TARGET, sent)
    time.sleep(0.2)
    assert pinger.drain() == []


@in_namespace
def test_echo_with_raw_socket() -> None:
    check_echo(raw=True)


@in_namespace
def test_echo_with_unprivileged_socket() -> None:
    check_echo(raw=False)


def check_invalid_replies(raw: bool) -> None:
    a, b = namespace_pair()
    with b:
        ip("address add 10.0.0.99/24 dev eth0")
    pinger, responder = open_pinger(a, raw), ManualResponder(b)
    assert pinger.send(TARGET, 111)
    first = responder.request()
    assert len(first) == 8 + COOKIE_BYTES
    responder.reply(first, cookie=bytes(COOKIE_BYTES))  # guessed
    responder.reply(first, cookie=b"")
    responder.reply(first, cookie=first[8:] + b"more")
    responder.reply(first, source="10.0.0.99")  # wrong source
    until(lambda: not pinger.drain() and pinger.unmatched == 4)
    responder.reply(first)
    assert [(reply.target, reply.sent_ns) for reply in receive_replies(pinger)] == [(TARGET, 111)]
    responder.reply(first)  # duplicate
    until(lambda: not pinger.drain() and pinger.unmatched == 5)
    # A late reply matches its own request, not the latest one, because cookies never repeat.
    assert pinger.send(TARGET, 222) and pinger.send(TARGET, 333)
    second, third = responder.request(), responder.request()
    assert len({first[8:], second[8:], third[8:]}) == 3
    responder.reply(second)
    assert [reply.sent_ns for reply in receive_replies(pinger)] == [222]
    # A reply to a request from before the socket was reopened is ignored.
    with a:
        pinger.close()
        pinger.open()
    responder.reply(third)
    time.sleep(0.1)
    assert pinger.drain() == []


@in_namespace
def test_raw_socket_ignores_forged_duplicate_and_stale_replies() -> None:
    check_invalid_replies(raw=True)


@in_namespace
def test_unprivileged_socket_ignores_forged_duplicate_and_stale_replies() -> None:
    check_invalid_replies(raw=False)


@in_namespace
def test_outstanding_requests_are_bounded() -> None:
    a, b = namespace_pair()
    pinger, responder = open_pinger(a), ManualResponder(b)
    assert pinger.send(TARGET, 1)
    oldest = responder.request()
    for n in range(MAX_OUTSTANDING):
        assert pinger.send(TARGET, 2 + n)
    responder.reply(oldest)
    until(lambda: not pinger.drain() and pinger.unmatched == 1)


@in_namespace
def test_reply_backlog_is_drained_in_batches() -> None:
    a, _ = namespace_pair()
    pinger = open_pinger(a)
    replies: list[PingReply] = []

    def backlog_remains() -> bool:
        for _ in range(50):
            pinger.send(TARGET, pinger.sent)
        replies.extend(pinger.drain(20))
        return not pinger.is_drained

    until(backlog_remains)
    replies += receive_replies(pinger, pinger.sent - len(replies))
    assert pinger.is_drained
    assert [reply.sent_ns for reply in replies] == list(range(pinger.sent))


@in_namespace
def test_open_without_privileges_is_denied() -> None:
    drop_capabilities()
    with pytest.raises(LinkError) as caught:
        Pinger(clock).open()
    assert caught.value.code == "ping-denied"
    assert caught.value.code in MESSAGES


# -- IPv6 and ping groups ----------------------------------------------------------------------------------------------


@pytest.mark.parametrize("raw", [True, False], ids=["raw", "unprivileged"])
def test_ipv6_echo_with_raw_and_unprivileged_sockets(raw: bool) -> None:
    check_ipv6_raw() if raw else check_ipv6_unprivileged()


@in_namespace
def check_ipv6_raw() -> None:
    check_ipv6(raw=True)


@in_namespace
def check_ipv6_unprivileged() -> None:
    check_ipv6(raw=False)


def check_ipv6(*, raw: bool) -> None:
    """Check that global and link-local addresses reply, and that an unused address does not."""
    a, b = namespace_pair()
    for net, host in ((a, 1), (b, 2)):
        with net:
            ip(f"address add fd00::{host}/64 dev eth0 nodad")
            ip(f"address add fe80::{host}/64 dev eth0 nodad")
    with a:
        if not raw:
            Path("/proc/sys/net/ipv4/ping_group_range").write_text("0 0")
        pinger = Pinger(clock, ipv6=True)
        pinger.open()
        assert pinger.raw is raw
        for target in ("fd00::2", "fe80::2%eth0"):
            wait_until_reachable(pinger, target)
            sent_ns = clock.now_ns()
            assert pinger.send(target, sent_ns)
            (reply,) = receive_replies(pinger)
            assert (reply.target, reply.sent_ns) == (target, sent_ns) and reply.at_ns >= sent_ns
        pinger.send("fd00::3", clock.now_ns())
        assert not pinger.send("fe80::2%eth7", clock.now_ns())
    time.sleep(0.1)
    assert pinger.drain() == []


@in_namespace
def test_ping_group_is_up_while_any_member_replies() -> None:
    a, b = namespace_pair()
    with b:
        ip("address add fd00::2/64 dev eth0 nodad")
    with a:
        ip("address add fd00::1/64 dev eth0 nodad")
        pingers = PingerSet({"routers": ("10.0.0.9", TARGET, "fd00::2"), "nobody": ("10.0.0.9",)}, clock, ipv6=True)
        pingers.open()
        for name in ("routers", "nobody", TARGET):
            pingers.send(name, 5)
        replies = receive_replies(pingers, 3)
        assert sorted((reply.target, reply.sent_ns) for reply in replies) == [
            (TARGET, 5),
            ("routers", 5),
            ("routers", 5),
        ]
        with b:
            ip("address del fd00::2/64 dev eth0")
        pingers.send("routers", 6)
        assert [(reply.target, reply.sent_ns) for reply in receive_replies(pingers)] == [("routers", 6)]


@in_namespace
def test_targets_that_are_off_do_not_block_pings_to_the_others() -> None:
    a, _b = namespace_pair()
    pinger = open_pinger(a, raw=False)
    for _ in range(200):
        pinger.send("10.0.0.3", 1)
        pinger.send("10.0.0.4", 1)
    assert pinger.send(TARGET, 2)
    assert [reply.target for reply in receive_replies(pinger)] == [TARGET]


@in_namespace
def test_another_socket_cannot_take_the_replies() -> None:
    a, _b = namespace_pair()
    pinger = open_pinger(a, raw=False)
    wait_until_reachable(pinger, TARGET)
    with a, socket.socket(socket.AF_INET, socket.SOCK_DGRAM, socket.IPPROTO_ICMP) as thief:
        local_address = Path("/proc/thread-self/net/icmp").read_text().splitlines()[1].split()[1]
        with pytest.raises(OSError) as refusal:
            thief.bind(("", int(local_address.partition(":")[2], 16)))
    assert refusal.value.errno == errno.EADDRINUSE
