"""Test that a command which the loss of an owner holds up names that node, and the next step."""

from __future__ import annotations

import asyncio

import pytest
from msgspec.structs import replace

from hbcore.api.schema.actions import Action
from hbcore.api.schema.base import ActorInfo
from hbcore.model.config import MANUAL_TAKEOVER, MS, SECOND, ClusterConfig, Timing
from tests.support.engine.backend import open_backend, run_script
from tests.support.engine.majority import DB, MajoritySim, database_config, run_exclusively
from tests.support.sim.configs import with_ping_node, with_takeover_delay, with_timed_takeover

GROUP, _ = DB
PAIR = replace(with_ping_node(database_config(2)), timing=Timing(initdead_ns=SECOND, grace_ns=500 * MS))
ADVICE = "node1 is unreachable and may still be running it. Verify that it is off, then run `hbctl fence confirm node1`"


def lose_owner(config: ClusterConfig) -> MajoritySim:
    sim = MajoritySim(config)
    sim.node(1).power_off()
    run_exclusively(sim, 3)
    return sim


@pytest.mark.parametrize(
    ("config", "reason"),
    [(PAIR, ADVICE), (with_timed_takeover(PAIR), "no two-way heartbeat with node1")],
    ids=["waits for proof", "timed takeover"],
)
def test_refused_move_names_the_lost_owner(config: ClusterConfig, reason: str) -> None:
    refusal = run_script(lose_owner(config), 2, Action(verb="group-move", group=GROUP, node="node2")).refusal
    assert refusal is not None and refusal.text.endswith(reason)


def test_start_says_which_confirmation_it_waits_for() -> None:
    with open_backend(lose_owner(PAIR), 2) as backend:
        response = asyncio.run(backend.execute_action(Action(verb="group-start", group=GROUP), ActorInfo()))
        result = asyncio.run(backend.wait_settled(response.command_id, 0.0))
    assert not result.done  # the owner may still return
    assert [message.text for message in result.messages] == [f"{GROUP} has not started: {ADVICE}"]


def test_confirmation_for_a_manual_group_advises_the_move_and_not_itself() -> None:
    sim = lose_owner(with_takeover_delay(PAIR, MANUAL_TAKEOVER))
    plan = run_script(sim, 2, Action(verb="fence", node="node1", confirm_off=True))
    (message,) = (effect.message for effect in plan.effects if effect.kind == "blocked")
    assert message is not None and "fence confirm" not in message.text
    assert message.text.endswith(f"`hbctl group move {GROUP} node2`")
