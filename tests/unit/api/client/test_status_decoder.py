"""Test that `StatusDecoder` returns the same status as plain decoding and reuses unchanged group objects."""

from __future__ import annotations

import msgspec
from msgspec.structs import replace

from hbcore.api.client.status_decoder import StatusDecoder
from hbcore.api.sanitize import decode
from hbcore.api.schema.status import ClusterStatus
from tests.support.tui.memory_cluster import degraded_status, large_status


def test_decoder_matches_plain_decoding_and_reuses_unchanged_groups() -> None:
    first = large_status(4, 6, 2)
    failed = replace(first.groups[2], state="failed")
    second = replace(first, generation=9, groups=[*first.groups[:2], failed, *first.groups[3:5], first.groups[0]])
    hostile = replace(first, groups=[replace(first.groups[0], title="\x1b[31m \u202e")])
    decoder, previous = StatusDecoder(), None
    for status in (first, second, hostile, degraded_status(), first):
        line = msgspec.json.encode(status)
        decoded = decoder.decode(line)
        assert decoded == decode(line, ClusterStatus)
        if status is second:
            assert previous is not None
            same = [new is old for new, old in zip(decoded.groups, previous.groups, strict=True)]
            assert same == [True, True, False, True, True, False]
        previous = decoded
