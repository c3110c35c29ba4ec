"""The wait for a new group: which logged failures end it, and what it reports."""

from __future__ import annotations

from msgspec.structs import replace

from hbcore.admin.change.rollout import _format_reasons, describe_start_progress, find_start_failure
from hbcore.api.errors import make_message
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import CheckStatus
from tests.support.api.metrics_status import full_status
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


def test_progress_of_a_start_shows_the_failing_check_that_it_waits_for() -> None:
    status = full_status()
    group = replace(status.groups[0], state="starting")
    resource = group.resources[0]
    check = CheckStatus(
        node="a", group=group.name, name="port", resource=resource.name, state="failing", output="no such table"
    )
    status = replace(status, checks=[check])
    waiting = replace(group, resources=[replace(resource, state="starting")])
    assert check.output in describe_start_progress(status, waiting, 2.0)
    past_it = replace(group, resources=[replace(resource, state="started")])
    assert check.output not in describe_start_progress(status, past_it, 2.0)
