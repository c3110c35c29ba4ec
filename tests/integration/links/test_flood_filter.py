"""The socket filter against floods of unauthenticated datagrams.

During a flood, the kernel must pass every datagram from a trusted source and only a sample of the rest. The filter is
tested by counting datagrams on real loopback sockets.
"""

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


def test_filter_starts_with_a_flood_and_ends_a_minute_after_it() -> None:
    detector = FloodDetector()

    def update_allowlist(at_ns: int, trusted: list[str], rejected: int) -> list[str] | None:
        """Update the detector and return the sorted allowlist, or None if the filter is off."""
        before = detector.allowlist
        for source in trusted:
            detector.trust(source)
        changed = detector.update(at_ns, rejected)
        assert changed is (before != detector.allowlist)
        return None if detector.allowlist is None else sorted(detector.allowlist)

    assert update_allowlist(SECOND, ["10.0.0.2"], FLOOD_DATAGRAMS_PER_S - 1) is None
    assert update_allowlist(2 * SECOND, [], 0) is None
    assert update_allowlist(2 * SECOND + 1, [], FLOOD_DATAGRAMS_PER_S) is None
    assert update_allowlist(3 * SECOND, [], 0) == ["10.0.0.2"]
    assert (
        update_allowlist(4 * SECOND, ["10.0.0.3"], 0)
        == update_allowlist(2 * SECOND + FILTER_DURATION_NS, [], 0)
        == ["10.0.0.2", "10.0.0.3"]
    )
    assert update_allowlist(3 * SECOND + FILTER_DURATION_NS, [], 0) is None


def test_allowlist_keeps_the_most_recent_sources() -> None:
    detector = FloodDetector()
    for number in range(MAX_TRUSTED_SOURCES + 5):
        detector.trust(f"10.0.0.{number}")
    detector.update(0, FLOOD_DATAGRAMS_PER_S)
    assert detector.update(SECOND, 0) and detector.allowlist is not None
    assert len(detector.allowlist) == MAX_TRUSTED_SOURCES and "10.0.0.4" not in detector.allowlist


@pytest.mark.parametrize(
    ("family", "here", "known", "others"),
    [
        (socket.AF_INET, "127.0.0.1", ["10.9.9.9", "127.0.0.2"], True),
        (socket.AF_INET6, "::1", ["127.0.0.2", "::1"], False),
        (socket.AF_INET6, "::1", ["::2"], True),
    ],
)
def test_filter_passes_trusted_sources_and_samples_the_rest(
    family: int, here: str, known: list[str], others: bool
) -> None:
    def count_received(source: str) -> int:
        with socket.socket(family, socket.SOCK_DGRAM) as sender:
            sender.bind((source, 0))
            count = 0
            for n in range(SENT):
                sender.sendto(b"?", receiver.getsockname())
                if n % 50 == 49:
                    while True:
                        try:
                            receiver.recv(16)
                        except BlockingIOError:
                            break
                        count += 1
            return count

    with socket.socket(family, socket.SOCK_DGRAM) as receiver:
        receiver.bind((here, 0))
        receiver.setblocking(False)
        set_filter(receiver, known)
        if others:
            assert 0.4 < count_received(here) * SAMPLE_ONE_IN / SENT < 1.8, "six standard deviations"
        if family == socket.AF_INET:
            assert count_received("127.0.0.2") == SENT
        if not others:
            assert count_received(here) == SENT
        set_filter(receiver, None)
        assert count_received(here) == SENT
