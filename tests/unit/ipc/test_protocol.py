"""Test the caching of node reports in the heartbeat events that pulse sends to the daemon."""

from __future__ import annotations

import msgspec
from msgspec.structs import replace

from hbcore.ipc import protocol
from hbcore.model.events import HeartbeatReceived
from tests.support.links.heartbeats import OVERRIDE, SAMPLE_HEARTBEAT, with_overrides


def test_unchanged_report_decodes_to_the_same_object() -> None:
    first = HeartbeatReceived("eth0", 10**15, SAMPLE_HEARTBEAT, 10**15 - 5, rtt_ns=3)
    repeated = replace(first, at_ns=10**15 + 7, duplicate=True, heartbeat=replace(SAMPLE_HEARTBEAT, ping_ages_ms=(8,)))
    changed = replace(first, heartbeat=with_overrides(OVERRIDE))
    reports = []
    for event in (first, repeated, changed, first):
        packet = protocol.encode(event)
        assert packet == msgspec.msgpack.encode(event), "the cached encoding equals the plain one"
        decoded = protocol.decode(packet)
        assert isinstance(decoded, HeartbeatReceived) and decoded == event
        reports.append(decoded.heartbeat.report)
    assert reports[0] is reports[1] is reports[3] is not reports[2]
