"""The wait for a new group: which logged failures end it, and what it reports."""

from __future__ import annotations

from msgspec.structs import replace

from hbcore.admin.change.rollout import _format_reasons, find_start_failure
from hbcore.api.errors import make_message
from hbcore.api.schema.events import ClusterEvent
from tests.support.tui.memory_cluster import make_group


def make_event(node: str, code: str, subject: str = "") -> ClusterEvent:
    return ClusterEvent(id=1, at=0.0, node=node, code=code, text="", severity="info", kind="other", subject=subject)


def test_only_a_failure_of_the_group_since_the_reload_counts() -> None:
    earlier = [make_event("a", "start-failed", "web")]
    assert find_start_failure([*earlier, make_event("a", "start-failed", "db")], "web", earlier, ()) is None
    failure = make_event("b", "start-failed", "web")
    assert find_start_failure([*earlier, failure], "web", earlier, ()) is failure


def test_failure_of_a_resource_that_the_change_drops_does_not_count() -> None:
    message = make_message("start-failed", group="web", resource="mysql", detail="no space left")
    failure = replace(make_event("a", "start-failed", "web"), text=message.text, text_ref=message.text_ref)
    assert find_start_failure([failure], "web", [], {"mysql"}) is None
    assert find_start_failure([failure], "web", [], {"httpd"}) is failure


def test_reasons_of_a_waiting_group_are_separated() -> None:
    reasons = [make_message("why-check-pending"), make_message("why-follows-leader", checks="pg-leader")]
    group = replace(make_group("pg", None, ["a"], 0.0), reasons=reasons)
    assert "health checks; follows the leader" in _format_reasons(group)
