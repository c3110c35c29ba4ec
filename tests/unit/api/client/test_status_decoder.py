"""A status that is read after others is what it would be alone, and groups that stayed as they were are the same."""

from __future__ import annotations

import msgspec
from msgspec.structs import replace

from hbcore.api.client.status_decoder import StatusDecoder
from hbcore.api.sanitize import decode
from hbcore.api.schema import ClusterStatus
from tests.support.tui.memory_cluster import degraded_status, large_status


def test_what_it_returns_is_what_was_told() -> None:
    first = large_status(4, 6, 2)
    failed = replace(first.groups[2], state="failed")
    second = replace(first, generation=9, groups=[*first.groups[:2], failed, *first.groups[3:5], first.groups[0]])
    hostile = replace(first, groups=[replace(first.groups[0], title="\x1b[31m \u202e")])
    recall, before = StatusDecoder(), None
    for status in (first, second, hostile, degraded_status(), first):
        line = msgspec.json.encode(status)
        found = recall.decode(line)
        assert found == decode(line, ClusterStatus)
        if status is second:
            assert before is not None
            same = [now is then for now, then in zip(found.groups, before.groups, strict=True)]
            assert same == [True, True, False, True, True, False]
        before = found
