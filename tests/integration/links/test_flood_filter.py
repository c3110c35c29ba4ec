"""The socket filter against floods of unauthenticated datagrams.

During a flood, the kernel must pass every datagram from a trusted source and only a sample of the rest. The filter is
tested by counting datagrams on real loopback sockets.
"""

from __future__ import annotations

import socket
from contextlib import suppress

import pytest

from hbcore.links.flood_filter import (
    FILTER_DURATION_NS,
    FLOOD_DATAGRAMS_PER_S,
    MAX_TRUSTED_SOURCES,
    SAMPLE_ONE_IN,
    FloodDetector,
    UdpSource,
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
            detector.trust(UdpSource(source, 694))
        changed = detector.update(at_ns, rejected)
        assert changed is (before != detector.allowlist)
        return None if detector.allowlist is None else sorted(source.address for source in detector.allowlist)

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
        detector.trust(UdpSource(f"10.0.0.{number}", 694))
    detector.update(0, FLOOD_DATAGRAMS_PER_S)
    assert detector.update(SECOND, 0) and detector.allowlist is not None
    assert len(detector.allowlist) == MAX_TRUSTED_SOURCES and UdpSource("10.0.0.4", 694) not in detector.allowlist


@pytest.mark.parametrize(
    ("family", "here", "elsewhere"), [(socket.AF_INET, "127.0.0.1", "192.0.2.1"), (socket.AF_INET6, "::1", "::2")]
)
def test_filter_passes_trusted_sources_and_samples_the_rest(family: int, here: str, elsewhere: str) -> None:
    def count_received(allowlist: list[UdpSource] | None) -> int:
        set_filter(receiver, allowlist)
        count = 0
        for _ in range(SENT // 50):
            for _ in range(50):
                sender.sendto(b"?", receiver.getsockname())
            with suppress(BlockingIOError):
                while receiver.recv(16):
                    count += 1
        return count

    with socket.socket(family, socket.SOCK_DGRAM) as receiver, socket.socket(family, socket.SOCK_DGRAM) as sender:
        receiver.bind((here, 0))
        receiver.setblocking(False)
        sender.bind((here, 0))
        port = sender.getsockname()[1]
        others = [UdpSource(here, 694), UdpSource("192.0.2.1", port), UdpSource("::2", port)]
        others += [UdpSource(elsewhere, number) for number in range(MAX_TRUSTED_SOURCES - 4)]
        for passing in ([*others, UdpSource(here, port)], None):
            assert 0.4 < count_received(others) * SAMPLE_ONE_IN / SENT < 1.8, "six standard deviations"
            assert count_received(passing) == SENT
