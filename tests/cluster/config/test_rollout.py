"""Configuration changes on a running cluster: one command on one node updates and reloads both nodes.

Judged by each node's files and status. The client checks that running addresses keep answering.
"""

from __future__ import annotations

import json
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from typing import Any

import pytest

from hbcore.lab.lab import TEMPLATE_DIR
from tests.support.cluster.harness import Cluster, LabError
from tests.support.cluster.queries import HOST, find_undo_id, until, wait_events_shared
from tests.support.cluster.tutorial_setups import copy_with_strong_key

SECOND, THIRD = "192.168.100.101", "192.168.100.102"


@pytest.fixture(scope="module")
def c(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    config = copy_with_strong_key(tmp_path_factory.mktemp("changes"), TEMPLATE_DIR)
    with Cluster(config=config) as cluster:
        cluster.start()
        cluster.wait_served(by="node1")
        wait_events_shared(cluster)
        yield cluster


def _owner(c: Cluster, node: str, group: str) -> str:
    """Return the owner of `group` as reported by `node`, or "" if it is stopped or unknown."""
    return next((g["node"] or "" for g in c.status(node)["groups"] if g["name"] == group), "")


def _haresources(c: Cluster) -> set[str]:
    return {(c.directory(node, "config") / "haresources").read_text() for node in HOST}


def _delete_group(c: Cluster, group: str) -> None:
    """Delete the group and wait until both nodes have applied the change."""
    result = c.hbctl("node1", "group", "remove", group, "--yes")
    assert result.code == 0, result
    until(lambda: _owner(c, "node1", group) == _owner(c, "node2", group) == "" and len(_haresources(c)) == 1)


@pytest.mark.slow
def test_undo_restores_placement_and_overrides_through_the_other_node(c: Cluster) -> None:
    def change(*words: str) -> str:
        result = c.hbctl("node1", *words, "--yes", "--json")
        assert result.code == 0, result
        return find_undo_id(result.out)

    def read_state() -> object:
        pins = [(pin["group"], pin["node"], pin["expires"]) for pin in c.status("node2")["location_overrides"]]
        return _owner(c, "node2", SECOND), pins, _haresources(c)

    history = [
        (read_state(), change(*words.split()))
        for words in (
            f"group add {SECOND} --name mail --prefer {HOST['node1']} --failback manual",
            f"group edit mail --prefer {HOST['node2']}",
            "group edit mail --failback auto",
            "group move mail node1 --for 1h",
            "group remove mail",
        )
    ]
    assert '"undo-config-changed"' in c.hbctl("node2", "undo", history[0][1], "--json").out
    for state, undo_id in reversed(history):
        result = c.hbctl("node2", "undo", undo_id, "--yes")
        assert result.code == 0 and read_state() == state, result


@pytest.mark.slow
def test_stopped_group_stays_stopped_when_renamed(c: Cluster) -> None:
    """A group is named after its first address. Renaming stops whatever runs under the old name first."""
    assert c.hbctl("node1", "group", "add", SECOND, "--name", "mail").code == 0
    until(lambda: _owner(c, "node1", SECOND) != "")
    # the stop may still be in progress during the edit
    assert c.hbctl("node1", "group", "stop", "mail", "--no-wait").code == 0
    result = c.hbctl("node1", "group", "edit", "mail", "--set", SECOND, THIRD, "--yes")
    assert result.code == 0, result
    (group,) = (g for g in c.status("node1")["groups"] if g["name"] == THIRD)
    assert (group["target_state"], group["node"], group["title"]) == ("stopped", None, "mail")
    assert c.hbctl("node1", "group", "start", "mail", "--wait").code == 0
    result = c.hbctl("node1", "group", "edit", "mail", "--set", THIRD, SECOND, "--yes")
    assert result.code == 0, result
    until(lambda: _owner(c, "node1", SECOND) == _owner(c, "node2", SECOND) != "")
    _delete_group(c, SECOND)


@pytest.mark.slow
def test_undo_of_a_rename_does_not_revert_a_later_move(c: Cluster) -> None:
    assert c.hbctl("node1", "group", "add", SECOND, "--name", "mail", "--prefer", HOST["node1"]).code == 0
    renamed = c.hbctl("node1", "group", "edit", "mail", "--set", SECOND, THIRD, "--yes")
    moved = c.hbctl("node2", "group", "move", "mail", "node2", "--json")
    assert '"undo-changed"' in c.hbctl("node1", "undo", find_undo_id(renamed.out), "--yes", "--json").out
    for change in (moved, renamed):
        result = c.hbctl("node1", "undo", find_undo_id(change.out), "--yes")
        assert result.code == 0, result
    assert _owner(c, "node1", SECOND) == HOST["node1"]
    _delete_group(c, SECOND)


@pytest.mark.slow
def test_group_that_failed_to_start_can_be_deleted(c: Cluster) -> None:
    for node in HOST:
        script = c.directory(node, "config") / "resource.d/bad"
        script.write_text("#!/bin/sh\n[ $1 != start ] || exit 1\n[ $1 != status ] || exit 3\n")
        script.chmod(0o755)
    added = c.hbctl("node1", "group", "add", SECOND, "bad", "--json")
    assert (added.code, json.loads(added.out)["error"]["code"]) == (1, "group-not-started")
    until(lambda: [g["state"] for g in c.status("node1")["groups"] if g["name"] == SECOND] == ["failed"])
    _delete_group(c, SECOND)


@pytest.mark.slow
def test_one_of_two_concurrent_changes_is_rejected_naming_the_other_author(c: Cluster) -> None:
    with ThreadPoolExecutor(2) as pool:
        first, second = pool.map(lambda n, ip: c.hbctl(n, "group", "add", ip), ("node1", "node2"), (SECOND, THIRD))
    assert sorted((first.code, second.code)) == [0, 1], (first, second)
    added, rejected = (SECOND, second) if first.code == 0 else (THIRD, first)
    assert "Nothing was written" in rejected.err, rejected
    # The wording depends on whether the conflict is detected during validation or while writing.
    assert "root has just changed" in rejected.err or "was changed by root" in rejected.err, rejected
    (text,) = _haresources(c)
    assert text.count("node") == 2 and added in text
    until(lambda: _owner(c, "node1", added) == _owner(c, "node2", added) != "")
    _delete_group(c, added)


@pytest.mark.system
def test_api_applies_the_reviewed_change_and_rejects_a_stale_base(c: Cluster) -> None:
    request = {"type": "add-group", "resources": [SECOND], "settings": {"prefer": HOST["node2"]}}
    drafted = c.call_api("node1", "draft", 20, request=request)
    assert drafted["files"]["haresources"][-1] == f"+{HOST['node2']} {SECOND}"
    assert set(drafted["findings"]) == set(HOST.values())
    applied = c.apply_request("node1", request, drafted["base"], reason="ticket 7")
    assert applied["refusal"] is None and applied["version"] > 1
    until(lambda: {n["config_digest"] for n in c.status("node1")["nodes"]} == {applied["config_digest"]}, 20)
    until(lambda: _owner(c, "node1", SECOND) == HOST["node2"])
    described = c.call_api("node2", "query", 20, request={"type": "describe-group", "group": SECOND})
    assert described["resources"] == [SECOND]
    inventories: Any = c.call_api("node2", "query", 60, request={"type": "list-inventory"})
    assert [inventory["node"] for inventory in inventories] == [HOST["node2"], HOST["node1"]]
    versions: Any = c.call_api("node2", "versions", 20)
    assert versions[0]["reason"] == "ticket 7"
    stale = c.apply_request("node1", {"type": "remove-group", "group": SECOND}, drafted["base"])
    assert stale["refusal"]["code"] == "review-changed", "the draft is based on an older configuration"
    with pytest.raises(LabError, match="nonsense"):
        c.call_api("node1", "draft", 20, request={**request, "settings": {"nonsense": 1}})
