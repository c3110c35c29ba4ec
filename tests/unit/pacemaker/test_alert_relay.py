"""The notices with which the nodes tell each other about sent alerts."""

from __future__ import annotations

from hbcore.pacemaker.alert_relay import SentNotice, drop_superseded


def test_notice_left_by_a_stopped_service_does_not_reopen_a_resolved_incident() -> None:
    sent, resolved, sent_again, other = (
        SentNotice("node1", 1, 10.0, "web", resolved=False, cause="failed").to_event(),
        SentNotice("node1", 2, 20.0, "web", resolved=True, cause="failed").to_event(),
        SentNotice("node2", 1, 30.0, "web", resolved=False, cause="failed").to_event(),
        SentNotice("node2", 2, 10.0, "db", resolved=False, cause="failed").to_event(),
    )
    assert drop_superseded([sent, other], [sent, resolved]) == [other]
    assert drop_superseded([sent_again], [sent, resolved]) == [sent_again]
