"""Test that text for people uses a group's name, while fields that programs read keep its ID."""

from __future__ import annotations

from pathlib import Path

from msgspec.structs import replace

from hbcore.api.schema.actions import Action
from hbcore.engine.groups.log_buffer import GroupLog
from hbcore.history.event_log import EventLog
from tests.support.daemon.backend import create_backend
from tests.support.engine.single_node import owner_node

ADDRESS = "192.168.100.100"


def test_event_text_uses_the_name_and_its_subject_keeps_the_id() -> None:
    log, group_log = EventLog("node1", None, lambda event: None, {ADDRESS: "shop"}), GroupLog(ADDRESS)
    group_log.add("start-failed", "error", "failure", resource="httpd", detail="exit code 1")
    log.write(*group_log.drain())
    (event,) = log.events
    assert event.subject == ADDRESS and ADDRESS not in event.text
    assert event.text == f"shop: {log.failures['node1', ADDRESS]}"


async def test_explanation_and_suggested_commands_use_the_name(tmp_path: Path) -> None:
    engine = owner_node().engine
    config = engine.state.config
    engine.state.config = replace(config, groups=(replace(config.groups[0], title="shop"),))
    backend = create_backend(engine, tmp_path)
    repeated = await backend.plan_action(Action(verb="group-move", group="web", node=engine.state.node_name))
    assert repeated.unchanged is not None and repeated.unchanged.code == "already-on-node"
    assert "shop" in repeated.unchanged.text and "web" not in repeated.unchanged.text
    for group in ("web", "shop"):
        plan = await backend.plan_action(Action(verb="group-stop", group=group))
        assert plan.command == "hbctl group stop shop"
