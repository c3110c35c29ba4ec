"""Quorum and its forecast, from the captured output of corosync-quorumtool on three nodes and variations of it."""

from __future__ import annotations

import pytest

from hbcore.pacemaker.quorum import build_quorum, forecast_quorum
from hbcore.pacemaker.snapshot import PacemakerSnapshot, parse_key_values
from tests.support.pacemaker.file_cluster import QUORUMTOOL_OUTPUT, parse_xml

TWO_NODE = {"Expected votes": "2", "Total votes": "2", "Quorum": "1"}
TIE_BREAKER = {"Expected votes": "2", "Total votes": "2", "Flags": "Quorate AutoTieBreaker"}
WEIGHTED = {"Total votes": "5", "Quorum": "3", "nodelist.node.0.nodeid": "1", "nodelist.node.0.quorum_votes": "3"}


def make_snapshot(names: str, corosync: dict[str, str]) -> PacemakerSnapshot:
    nodes = "".join(f'<node name="{name}" id="{n}" type="member" online="true"/>' for n, name in enumerate(names, 1))
    remote = '<node name="r" id="r" type="remote" online="true"/>'
    mon = f'<r><summary><current_dc with_quorum="true"/></summary><nodes>{nodes}{remote}</nodes></r>'
    return PacemakerSnapshot(parse_xml(mon), parse_xml("<cib/>"), corosync)


@pytest.mark.parametrize(
    ("nodes", "changes", "lost", "is_kept"),
    [
        ("abc", {}, "a", True),
        ("abc", {}, "ab", False),
        ("abc", {}, "ar", True),  # a remote node has no vote
        ("ab", {}, "a", True),  # the third vote is that of a quorum device
        ("ab", TWO_NODE, "a", True),
        ("ab", TWO_NODE, "ab", False),
        ("ab", TIE_BREAKER, "b", True),
        ("ab", TIE_BREAKER, "a", False),
        ("abc", WEIGHTED, "bc", True),
        ("abc", WEIGHTED, "a", False),
    ],
)
def test_forecast_uses_the_votes_of_corosync(nodes: str, changes: dict[str, str], lost: str, is_kept: bool) -> None:
    corosync = parse_key_values(QUORUMTOOL_OUTPUT.read_text(), ":") | changes
    assert forecast_quorum(make_snapshot(nodes, corosync), list(lost)).is_kept is is_kept


def test_corosync_reports_lost_quorum_before_pacemaker_does() -> None:
    corosync = parse_key_values(QUORUMTOOL_OUTPUT.with_stem("quorumtool-no-quorum").read_text(), ":")
    quorum = build_quorum(make_snapshot("abc", corosync))
    assert (quorum.quorate, quorum.votes, quorum.needed) == (False, 1, 2)


def test_forecast_without_access_to_corosync_is_marked_as_an_assumption() -> None:
    assert forecast_quorum(make_snapshot("ab", {}), ["a"]).message.code == "pcmk-quorum-unknown"
