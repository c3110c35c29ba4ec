"""Floods of datagrams that no key of ours signed: the kernel keeps most of them, and none of the other nodes'."""

from __future__ import annotations

import socket

import pytest

from hbcore.links.flood_filter import (
    FILTER_DURATION_NS,
    FLOOD_DATAGRAMS_PER_S,
    MAX_TRUSTED_SOURCES,
    SAMPLE_ONE_IN,
    FloodDetector,
    set_filter,
)
from hbcore.model.config import SECOND

SENT = 3200


def test_it_begins_with_many_in_a_second_and_ends_a_minute_after_the_last_such_second() -> None:
    strangers = FloodDetector()

    def sifted(at_ns: int, known: list[str], strange: int) -> list[str] | None:
        """Those known, None where nothing is sifted."""
        before = strangers.allowlist
        for source in known:
            strangers.trust(source)
        changed = strangers.update(at_ns, strange)
        assert changed is (before != strangers.allowlist)
        return None if strangers.allowlist is None else sorted(strangers.allowlist)

    assert sifted(SECOND, ["10.0.0.2"], FLOOD_DATAGRAMS_PER_S - 1) is None
    assert sifted(2 * SECOND, [], 0) is None
    assert sifted(2 * SECOND + 1, [], FLOOD_DATAGRAMS_PER_S) is None
    assert sifted(3 * SECOND, [], 0) == ["10.0.0.2"]
    assert (
        sifted(4 * SECOND, ["10.0.0.3"], 0)
        == sifted(2 * SECOND + FILTER_DURATION_NS, [], 0)
        == ["10.0.0.2", "10.0.0.3"]
    )
    assert sifted(3 * SECOND + FILTER_DURATION_NS, [], 0) is None


def test_the_newest_known_ones_stay_known() -> None:
    strangers = FloodDetector()
    for number in range(MAX_TRUSTED_SOURCES + 5):
        strangers.trust(f"10.0.0.{number}")
    strangers.update(0, FLOOD_DATAGRAMS_PER_S)
    assert strangers.update(SECOND, 0) and strangers.allowlist is not None
    assert len(strangers.allowlist) == MAX_TRUSTED_SOURCES and "10.0.0.4" not in strangers.allowlist


@pytest.mark.parametrize(
    ("family", "here", "known", "others"),
    [
        (socket.AF_INET, "127.0.0.1", ["10.9.9.9", "127.0.0.2"], True),
        (socket.AF_INET6, "::1", ["127.0.0.2", "::1"], False),
        (socket.AF_INET6, "::1", ["::2"], True),
    ],
)
def test_all_of_those_known_and_a_part_of_the_rest(family: int, here: str, known: list[str], others: bool) -> None:
    def heard(source: str) -> int:
        with socket.socket(family, socket.SOCK_DGRAM) as sender:
            sender.bind((source, 0))
            count = 0
            for n in range(SENT):
                sender.sendto(b"?", ear.getsockname())
                if n % 50 == 49:
                    while True:
                        try:
                            ear.recv(16)
                        except BlockingIOError:
                            break
                        count += 1
            return count

    with socket.socket(family, socket.SOCK_DGRAM) as ear:
        ear.bind((here, 0))
        ear.setblocking(False)
        set_filter(ear, known)
        if others:
            assert 0.4 < heard(here) * SAMPLE_ONE_IN / SENT < 1.8, "six standard deviations"
        if family == socket.AF_INET:
            assert heard("127.0.0.2") == SENT
        if not others:
            assert heard(here) == SENT
        set_filter(ear, None)
        assert heard(here) == SENT
