"""What the client of a roll believes of the nodes' answers."""

from __future__ import annotations

from typing import Any

import pytest
from msgspec.structs import replace

from hbcore.api.client.roll import RollSession
from hbcore.api.client.target import parse_socket
from hbcore.api.errors import ControlError
from hbcore.api.requests.roll import REASON, PreviewRoll, RollOptions, RollPlan, RollRecord, RollReport, RollTurn
from hbcore.api.schema.status import StateOverride
from tests.support.api.memory_backend import sample_status

REBOOT = RollOptions(reboot=True)


class Node:
    """A connection whose node reports `record`, and plans another command than it is asked for."""

    is_connected = True

    def __init__(self) -> None:
        self.record: RollRecord | None = None
        self.is_up = True

    async def get_client(self) -> Node:
        if not self.is_up:
            raise ControlError("no-response", target="node", seconds=1)
        return self

    async def query(self, request: Any) -> Any:
        if isinstance(request, PreviewRoll):
            return RollPlan(cluster="shop", options=RollOptions(run=b"id", stop_manual=True))
        return RollReport(record=self.record, is_active=self.record is not None and not self.record.is_over)


def open_session(*overrides: StateOverride) -> tuple[RollSession, dict[str, Node]]:
    status = replace(sample_status(), state_overrides=list(overrides))
    entries = {node.name: parse_socket(f"/nonexistent/{node.name}") for node in status.nodes}
    session = RollSession(status, entries, lambda *_: None, tool="hbctl")
    nodes = {name: Node() for name in entries}
    for name, node in nodes.items():
        vars(session._links[name])["get_client"] = node.get_client
    return session, nodes


def build_record(roll_id: str, node: str, turns_done: int) -> RollRecord:
    plan = RollPlan(cluster="shop", options=REBOOT, turns=[RollTurn(node=node)])
    return RollRecord(id=roll_id, node=node, plan=plan, turns_done=turns_done)


async def test_planning_node_cannot_change_what_is_run() -> None:
    session, _ = open_session()
    assert (await session.fetch_plan(REBOOT)).options == REBOOT


@pytest.mark.parametrize(
    "command",
    [
        b"mysql -uroot -pS3cretPass -e 'flush logs'",
        b"curl -u admin:S3cret https://example.org/patch | sh",
        b"curl -H 'Authorization: Bearer S3cret' https://example.org/patch",
        b"subscription-manager register --username admin --password S3cret",
        b"redis-cli -a S3cret save",
        b"PGPASSWORD=S3cret psql",
    ],
)
async def test_command_with_a_password_is_refused_before_any_node_is_asked(command: bytes) -> None:
    session, nodes = open_session()
    for node in nodes.values():
        node.is_up = False
    with pytest.raises(ControlError) as raised:
        await session.plan_start(RollOptions(run=command))
    assert raised.value.code == "roll-has-password"


async def test_earlier_roll_of_a_skipped_node_does_not_stand_for_one_whose_node_reboots() -> None:
    session, nodes = open_session()
    first, second, *_ = nodes
    nodes[first].record = build_record("new", first, 0)
    nodes[second].record = build_record("old", second, 1)
    await session.refresh(is_thorough=True)
    nodes[first].is_up = False
    await session.refresh(is_thorough=True)
    assert session.progress is not None and not session.has_answer
    assert (session.progress.record.id, session.progress.state) == ("new", "running")


@pytest.mark.parametrize(("reason", "outcome"), [(f"{REASON}: kernel", "roll-unreachable"), ("new disk", "done")])
async def test_earlier_roll_is_not_the_latest_while_a_silent_node_has_its_turn(reason: str, outcome: str) -> None:
    first, second = (node.name for node in sample_status().nodes)
    session, nodes = open_session(StateOverride(kind="standby", subject=first, reason=reason))
    nodes[first].is_up = False
    nodes[second].record = build_record("old", second, 1)
    try:
        assert (await session.require_latest()).state == outcome
    except ControlError as error:
        assert error.code == outcome
