"""What pulse tells the daemon of each heartbeat: cheap where there is no news, and the same bytes for every release."""

from __future__ import annotations

import msgspec
from msgspec.structs import replace

from hbcore.ipc import protocol
from hbcore.model.events import HeartbeatReceived
from tests.support.links.heartbeats import OVERRIDE, SAMPLE_HEARTBEAT, with_overrides


def test_a_heartbeat_without_news_brings_the_same_report_again() -> None:
    first = HeartbeatReceived("eth0", 10**15, SAMPLE_HEARTBEAT, 10**15 - 5, rtt_ns=3)
    again = replace(first, at_ns=10**15 + 7, duplicate=True, heartbeat=replace(SAMPLE_HEARTBEAT, ping_ages_ms=(8,)))
    news = replace(first, heartbeat=with_overrides(OVERRIDE))
    got = []
    for event in (first, again, news, first):
        packet = protocol.encode(event)
        assert packet == msgspec.msgpack.encode(event), "the cached encoding equals the plain one"
        told = protocol.decode(packet)
        assert isinstance(told, HeartbeatReceived) and told == event
        got.append(told.heartbeat.report)
    assert got[0] is got[1] is got[3] is not got[2]
