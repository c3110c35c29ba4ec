"""What the status says where two nodes differ, and of groups with many addresses."""

from __future__ import annotations

import pytest
from msgspec.structs import replace

from hbcore.daemon.api.status import Extra, snapshot
from hbcore.engine.groups.log_buffer import abbreviate_names
from hbcore.engine.membership.peer import PeerLink
from hbcore.model.heartbeat import GroupRunState, OwnershipState
from tests.support.daemon.incidents import Watch
from tests.support.engine.single_node import Lone, owner, standby


def where(lone: Lone) -> str:
    (text,) = (alarm.text for alarm in snapshot(lone.engine, Extra(), lone.now).alarms if alarm.code == "alarm-config")
    return text.partition("(")[2].partition(")")[0]


def test_the_file_is_named_in_which_the_other_node_has_more() -> None:
    lone = owner()
    same = lone.beat(epoch=4)
    report = replace(same.heartbeat.report, config_digest=1)
    (word,) = report.groups
    another = replace(word, group=word.group + 1)
    for groups, file in (((word,), "ha.cf"), ((word, another), "haresources")):
        lone.step(
            replace(same, heartbeat=replace(same.heartbeat, report=replace(report, groups=groups)), at_ns=lone.now)
        )
        assert where(lone) == file
        lone.now += 100_000_000
        same = lone.beat(epoch=4)


def test_a_group_there_is_told_since_when_it_is_so() -> None:
    """Not since when this node last had anything to do with it."""
    lone, extra = standby(), Extra()
    snapshot(lone.engine, extra, lone.now)
    kept = extra.there["web"] = "failed", lone.engine.state.peer.name, 1000.0
    (group,) = snapshot(lone.engine, extra, lone.now).groups
    assert group.state == "started" and group.since and group.since > 1000.0, "it changed just now"
    lone.run(200, lone.beat(OwnershipState.HOLDS, 4, state=GroupRunState.STARTED))
    assert snapshot(lone.engine, extra, lone.now).groups[0].since == group.since != kept[2]


def test_a_link_that_was_silent_before_is_not_why_a_node_is_lost() -> None:
    """Its power went; what is first in the status is also the first line of a message."""
    lone = owner()
    lone.engine.state.peer.links["eth1"] = PeerLink("eth1", "ucast")
    lone.run(3000)
    unplugged = {name: ("link-no-carrier", {"device": name}) for name in ("eth0", "eth1")}
    for causes, first in (
        ({"eth1": unplugged["eth1"]}, "alarm-lost"),
        ({**unplugged, "eth0": ("link-none-comes", {"port": "694"})}, "alarm-lost"),
        (unplugged, "alarm-unheard"),
    ):
        now = snapshot(lone.engine, Extra(causes=causes), lone.now)
        assert now.alarms[0].code == first and "alarm-unheard" in [alarm.code for alarm in now.alarms]
        ((_, told),) = Watch().see(now, 5)
        assert told.alarms[0].code == first


@pytest.mark.parametrize(
    ("count", "text"), [(0, ""), (1, "a0"), (6, "a0, a1, a2, a3, a4, a5"), (80, "a0, a1, a2, a3, ..., a79 (80)")]
)
def test_a_sentence_bears_a_few_names(count: int, text: str) -> None:
    assert abbreviate_names([f"a{n}" for n in range(count)]) == text
