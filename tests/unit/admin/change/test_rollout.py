"""Which logged failures end the wait for a new group."""

from __future__ import annotations

from hbcore.admin.change.rollout import find_start_failure
from hbcore.api.schema import ClusterEvent


def make_event(node: str, code: str, subject: str = "") -> ClusterEvent:
    return ClusterEvent(id=1, at=0.0, node=node, code=code, text="", severity="info", kind="other", subject=subject)


def test_only_a_failure_of_the_group_since_the_reload_counts() -> None:
    earlier = [make_event("a", "start-failed", "web")]
    assert find_start_failure([*earlier, make_event("a", "start-failed", "db")], "web", earlier) is None
    failure = make_event("b", "start-failed", "web")
    assert find_start_failure([*earlier, failure], "web", earlier) is failure
