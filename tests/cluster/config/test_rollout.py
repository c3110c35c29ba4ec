"""The files of a running cluster are changed by one command on one node: both have them, both run by them.

Invariant: real daemons; who serves an address is judged by the client. Must not know how files travel.
"""

from __future__ import annotations

import json
import sys
import time
from base64 import b64encode
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path
from typing import Any

import pytest

from hbcore.lab.lab import TEMPLATE_DIR
from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import HOST, until, wait_events_shared
from tests.support.cluster.tutorial_setups import copy_with_strong_key
from tests.support.paths import ROOT

ASKERS = ROOT / "tests/support/processes/echo_client.py"
ADDED = "192.168.100.110"
SECOND, THIRD = "192.168.100.101", "192.168.100.102"


@pytest.fixture(scope="module")
def c(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    config = copy_with_strong_key(tmp_path_factory.mktemp("changes"), TEMPLATE_DIR)
    with Cluster(config=config) as cluster:
        cluster.start()
        cluster.wait_served(by="node1")
        wait_events_shared(cluster)
        yield cluster


def _where(c: Cluster, asked: str, group: str) -> str:
    """Where `group` runs, as the node that is asked sees it; "" where it does not or is not known."""
    return next((g["node"] or "" for g in c.status(asked)["groups"] if g["name"] == group), "")


def _haresources(c: Cluster) -> set[str]:
    return {(c.directory(node, "config") / "haresources").read_text() for node in HOST}


def _deleted(c: Cluster, group: str) -> None:
    """Which is another change on all nodes."""
    done = c.hbctl("node1", "group", "delete", group)
    assert done.code == 0, done
    until(lambda: _where(c, "node1", group) == _where(c, "node2", group) == "" and len(_haresources(c)) == 1)


@pytest.mark.system
def test_a_new_group_is_on_both_nodes_and_runs(c: Cluster) -> None:
    before = _haresources(c)
    done = c.hbctl("node1", "group", "add", SECOND, "--home", HOST["node2"], "--note", "mail", "--name", "mail")
    assert done.code == 0, done
    until(lambda: _where(c, "node1", SECOND) == _where(c, "node2", SECOND) == HOST["node2"])
    assert " mail " in c.hbctl("node2", "status").out
    assert c.hbctl("node1", "group", "move", "mail", "node1", "--wait").code == 0
    assert _where(c, "node1", SECOND) == HOST["node1"]
    (text,) = _haresources(c)
    assert text.endswith(f"# mail\n{HOST['node2']} {SECOND}\n")
    done = c.hbctl("node2", "group", "undo")
    assert done.code == 0, done
    assert _haresources(c) == before


@pytest.mark.slow
def test_a_group_that_was_stopped_stays_so_under_another_name(c: Cluster) -> None:
    """A group is called by its first address. What runs by the old name stops first."""
    assert c.hbctl("node1", "group", "add", SECOND, "--name", "mail").code == 0
    until(lambda: _where(c, "node1", SECOND) != "")
    assert c.hbctl("node1", "group", "stop", "mail", "--no-wait").code == 0  # which may take its time
    done = c.hbctl("node1", "group", "edit", "mail", "--set", SECOND, THIRD)
    assert done.code == 0, done
    (found,) = (g for g in c.status("node1")["groups"] if g["name"] == THIRD)
    assert (found["wanted"], found["node"], found["title"]) == ("stopped", None, "mail")
    assert c.hbctl("node1", "group", "start", "mail", "--wait").code == 0
    done = c.hbctl("node1", "group", "edit", "mail", "--set", THIRD, SECOND)
    assert done.code == 0, done
    until(lambda: _where(c, "node1", SECOND) == _where(c, "node2", SECOND) != "")
    _deleted(c, SECOND)


@pytest.mark.slow
def test_a_group_that_did_not_start_can_be_deleted(c: Cluster) -> None:
    for node in HOST:
        script = c.directory(node, "config") / "resource.d/bad"
        script.write_text("#!/bin/sh\n[ $1 != start ] || exit 1\n[ $1 != status ] || exit 3\n")
        script.chmod(0o755)
    added = c.hbctl("node1", "group", "add", SECOND, "bad", "--json")
    assert (added.code, json.loads(added.out)["error"]["code"]) == (1, "group-not-started")
    until(lambda: [g["state"] for g in c.status("node1")["groups"] if g["name"] == SECOND] == ["failed"])
    _deleted(c, SECOND)


@pytest.mark.slow
def test_a_node_that_was_down_takes_the_change_on_its_return(c: Cluster) -> None:
    c.power_off("node2")
    until(lambda: c.status("node1")["nodes"][1]["state"] == "offline")
    assert c.hbctl("node1", "fence", HOST["node2"], "--confirm-off").code == 0
    done = c.hbctl("node1", "group", "add", SECOND)
    assert done.code == 0 and f"{HOST['node2']} is down" in done.out, done
    until(lambda: _where(c, "node1", SECOND) == HOST["node1"])
    c.power_on("node2")
    until(lambda: c.status("node1")["nodes"][1]["state"] == "online", 20)
    back = time.monotonic()
    until(lambda: _where(c, "node2", SECOND) == HOST["node1"], 20)
    print(f"the group is there {time.monotonic() - back:.1f} s after the node is back")
    assert len(_haresources(c)) == 1
    _deleted(c, SECOND)


@pytest.mark.slow
def test_a_change_that_died_on_its_way_reaches_the_other_node_all_the_same(c: Cluster) -> None:
    (text,) = _haresources(c)
    base = c.call_api("node1", "draft", 20, words=["add", SECOND])["base"]
    files = {"haresources": b64encode(f"{text}{HOST['node1']} {SECOND}\n".encode()).decode()}
    version = {"id": "made by a test", "digest": "", "what": "hbctl", "by": "root", "files": files}
    assert c.call_api("node1", "take", 20, version=version, onto=base)["refused"] is None
    until(lambda: len(_haresources(c)) == 1 and (_haresources(c) != {text}), 40)
    _deleted(c, SECOND)


@pytest.mark.slow
def test_of_two_administrators_at_once_one_wins_and_the_other_is_told_by_whom(c: Cluster) -> None:
    with ThreadPoolExecutor(2) as pool:
        one, two = pool.map(lambda n, ip: c.hbctl(n, "group", "add", ip), ("node1", "node2"), (SECOND, THIRD))
    assert sorted((one.code, two.code)) == [0, 1], (one, two)
    won, lost = (SECOND, two) if one.code == 0 else (THIRD, one)
    assert "Nothing was written" in lost.err and "by root" in lost.err, lost
    (text,) = _haresources(c)
    assert text.count("node") == 2 and won in text
    until(lambda: _where(c, "node1", won) == _where(c, "node2", won) != "")
    _deleted(c, won)


@pytest.mark.system
def test_a_window_sees_what_a_change_does_and_makes_exactly_that(c: Cluster) -> None:
    words = ["add", SECOND, "--home", HOST["node2"]]
    drafted = c.call_api("node1", "draft", 20, words=words)
    assert drafted["files"]["haresources"][-1] == f"+{HOST['node2']} {SECOND}"
    assert set(drafted["found"]) == set(HOST.values())
    applied = c.call_api("node1", "apply", 60, words=words, base=drafted["base"], reason="ticket 7")
    assert applied["refused"] is None and applied["version"] > 1
    until(lambda: {n["definition"] for n in c.status("node1")["nodes"]} == {applied["definition"]}, 20)
    until(lambda: _where(c, "node1", SECOND) == HOST["node2"])
    assert c.call_api("node2", "written", 20, group=SECOND)["resources"] == [SECOND]
    listed: Any = c.call_api("node2", "versions", 20)
    assert listed[0]["reason"] == "ticket 7"
    late = c.call_api("node1", "apply", 60, words=["delete", SECOND], base=drafted["base"])
    assert late["refused"]["code"] == "review-changed", "it was made from other files"
    assert c.call_api("node1", "draft", 20, words=["add", "--nonsense"])["refused"]["code"] == "draft-words"


@pytest.mark.slow
def test_one_group_changes_while_five_others_run(tmp_path: Path) -> None:
    """It gets a second address: no answer of any of them is lost, its own first one included."""
    addresses = [f"192.168.100.{number}" for number in range(100, 106)]
    config = copy_with_strong_key(tmp_path, TEMPLATE_DIR)
    lines = [f"{HOST[f'node{place % 2 + 1}']} {address}\n" for place, address in enumerate(addresses)]
    (config / "haresources").write_text("".join(lines))
    stop = tmp_path / "stop"
    with Cluster(config=config) as c, ThreadPoolExecutor(1) as pool:
        c.start()
        wait_events_shared(c)
        until(lambda: all(g["state"] == "started" for g in c.status("node1")["groups"]), 30)
        asking = pool.submit(c.run, "client", sys.executable, str(ASKERS), str(stop), *addresses, timeout=150)
        time.sleep(0.5)
        done = c.hbctl("node1", "group", "edit", addresses[0], "--add", ADDED)
        assert done.code == 0, done
        until(lambda: _serving(c, addresses[0]) == [addresses[0], ADDED])
        stop.touch()
        said = json.loads(asking.result().out)
        assert all(lost == 0 and asked > 100 for lost, asked in said.values()), said


def _serving(c: Cluster, group: str) -> list[str]:
    (found,) = (g for g in c.status("node1")["groups"] if g["name"] == group)
    return [r["name"] for r in found["resources"] if r["state"] == "started"]
