"""hbctl on a real Pacemaker cluster of three nodes: it finds the engine, shows all of it, and gives orders.

What Pacemaker did is judged by its own tools. Must not know how a status is made.
"""

from __future__ import annotations

import json
import re
import sys
import time
from collections.abc import Iterator
from typing import Any

import pytest

from tests.support.cluster.harness import Cluster, RunResult
from tests.support.cluster.pacemaker import NODES, REQUIREMENTS, START_TIMEOUT_S, online_nodes, status, website_owner
from tests.support.cluster.queries import until

pytestmark = REQUIREMENTS


@pytest.fixture(scope="module")
def c() -> Iterator[Cluster]:
    with Cluster(command=(sys.executable, "-m", "hbcore.lab.pacemaker"), nodes=NODES) as cluster:
        cluster.start()
        until(lambda: website_owner(cluster) and len(online_nodes(cluster)) == 3, START_TIMEOUT_S, 0.5)
        yield cluster


def website(c: Cluster) -> dict[str, Any]:
    return next(group for group in status(c)["groups"] if group["name"] == "website")


def test_all_that_is_there_is_shown(c: Cluster) -> None:
    found = status(c)
    version = c.run("node1", "crm_mon", "--version").out.splitlines()[0]
    assert (found["cluster"], found["node"], found["version"]) == ("demo", "node1", version)
    assert {node["name"]: node["state"] for node in found["nodes"]} == dict.fromkeys(NODES, "online")
    assert found["quorum"] == {"quorate": True, "votes": 3, "expected": 3, "mode": "stop", "forced": False}
    assert {(link["peer"], link["state"]) for link in found["links"]} == {("node2", "up"), ("node3", "up")}
    group = website(c)
    assert (group["kind"], group["state"], group["node"]) == ("group", "started", website_owner(c))
    assert [(one["name"], one["state"]) for one in group["resources"]] == [
        ("website-ip", "started"), ("website-httpd", "started")
    ]  # fmt: skip
    assert found["protection"] == {"level": "full", "holes": []}


def test_other_monitoring_is_told_the_same(c: Cluster) -> None:
    lines = c.hbctl("node2", "metrics").out.splitlines()
    assert 'hbcore_group_state{cluster="demo",group="website",state="started"} 1.0' in lines
    assert (
        f'hbcore_group_here{{cluster="demo",group="website",node="node2"}} {float(website_owner(c) == "node2")}'
        in lines
    )
    check = c.hbctl("node2", "health")
    assert check.code == 0 and check.out.startswith("HBTUI OK - 3 of 3 nodes online"), check


def test_a_window_on_three_nodes_shows_each_event_once(c: Cluster) -> None:
    """It knows an event by its time, node and number, whoever tells it."""

    def done(node: str) -> frozenset[tuple[float, str, str, int]]:
        events = map(json.loads, c.hbctl(node, "events", "--json").out.splitlines())
        return frozenset(
            (one["at"], one["text"], one["node"], one["id"]) for one in events if one["code"] == "pcmk-done"
        )

    # one more may come between the questions
    until(lambda: len(told := {done(node) for node in NODES}) == 1 and told != {frozenset()}, START_TIMEOUT_S)


def test_a_group_is_moved_and_sent_home(c: Cluster) -> None:
    """ClusterLabs/pcs#697: a move left a rule behind for ever, and nothing told of it."""
    to = next(node for node in NODES if node != website_owner(c))
    plan = c.hbctl("node1", "group", "move", "website", to, "--dry-run").out
    assert f"-> {to}" in plan and "crm_resource --resource website --move" in plan
    assert c.hbctl("node1", "group", "move", "website", to, "--yes", "--wait").code == 0
    assert website_owner(c) == to
    (rule,) = status(c)["rules"]
    assert (rule["kind"], rule["node"]) == ("pin", to) and rule["expires"]
    assert c.hbctl("node1", "group", "clear", "website", "--yes", "--wait").code == 0
    assert status(c)["rules"] == []


def test_a_node_is_put_to_standby_and_back(c: Cluster) -> None:
    node = website_owner(c)
    assert c.hbctl("node1", "standby", node, "--yes", "--wait").code == 0
    assert website_owner(c) not in ("", node)
    assert next(one["state"] for one in status(c)["nodes"] if one["name"] == node) == "standby"
    assert c.hbctl("node1", "online", node, "--yes", "--wait").code == 0
    assert online_nodes(c) == set(NODES)


def test_a_group_is_stopped_and_the_reason_is_said(c: Cluster) -> None:
    """ClusterLabs/pcs#107: told to wait, the tool ended with an error although the resource had stopped."""
    assert c.hbctl("node1", "group", "stop", "website", "--yes", "--wait").code == 0
    group = website(c)
    assert (group["state"], group["wanted"]) == ("stopped", "stopped")
    assert group["why"][0]["text"] == "website was stopped on request. Start it: hbctl group start website"
    assert c.hbctl("node1", "group", "start", "website", "--yes", "--wait").code == 0
    assert website_owner(c)


def test_a_restart_a_ban_and_maintenance(c: Cluster) -> None:
    here, began = website_owner(c), website(c)["since"]
    time.sleep(1)  # Pacemaker counts in seconds
    assert c.hbctl("node1", "group", "restart", "website", "--yes", "--wait").code == 0
    assert website_owner(c) == here and website(c)["since"] > began
    assert "Name the node" in c.hbctl("node1", "group", "ban", "website", "--yes").err
    assert c.hbctl("node1", "group", "ban", "website", here, "--yes", "--wait").code == 0
    assert website_owner(c) not in ("", here)
    assert c.hbctl("node1", "group", "clear", "website", "--yes", "--wait").code == 0
    assert c.hbctl("node1", "maintenance", "on", "--yes", "--wait").code == 0
    assert "The cluster is in maintenance mode" in status(c)["alarms"][0]["text"]
    assert c.hbctl("node1", "maintenance", "off", "--yes", "--wait").code == 0
    assert c.hbctl("node1", "group", "unmanage", "website", "--yes", "--wait").code == 0
    assert website(c)["why"][0]["code"] == "pcmk-group-unmanaged"
    assert c.hbctl("node1", "group", "manage", "website", "--yes", "--wait").code == 0


def test_what_if_a_machine_dies_is_answered_and_changes_nothing(c: Cluster) -> None:
    before = website_owner(c)
    said = c.hbctl("node1", "whatif", before).out
    assert f"move  website  {before} -> " in said and "A majority remains: 2 votes of the 2" in said, said
    other = next(node for node in NODES if node not in (before, "node1")) if before != "node1" else "node2"
    said = c.hbctl("node1", "whatif", before, other).out
    assert "No majority remains: 1 vote, and it takes 2" in said and "no quorum" in said, said
    assert (website_owner(c), online_nodes(c)) == (before, set(NODES))


def test_what_runs_nowhere_says_why_for_each_node(c: Cluster) -> None:
    """ClusterLabs/pcs#18: it was told to start, nothing happened, and nothing said why. Here each node has a reason."""
    here = website_owner(c)
    one, two = (node for node in NODES if node != here)
    ban = f"crm_resource --ban -r website -N {two} --lifetime=PT1H"
    for line in (f"crm_attribute -t nodes -N {one} -n maintenance -v true", ban, f"crm_standby -N {here} -v on"):
        assert c.run("node1", *line.split()).code == 0
    parts = (f"{one} is in maintenance", f"keeps it off {two} until", f"{here} is in standby")
    until(lambda: (why := website(c)["why"]) and all(part in why[0]["text"] for part in parts), START_TIMEOUT_S, 0.3)
    for line in (f"crm_standby -N {here} -D", "crm_resource --clear -r website",
                 f"crm_attribute -t nodes -N {one} -n maintenance -D"):  # fmt: skip
        assert c.run("node1", *line.split()).code == 0
    until(lambda: website_owner(c), START_TIMEOUT_S, 0.3)


FOLLOW = """
import asyncio, sys
from hbcore.api.client.public import StatusUpdate, connect
from hbcore.api.schema import Action
async def main():
    async with connect() as client, asyncio.timeout(60):
        plan = await client.plan_action(Action(verb="standby", node="node2"))
        other = await asyncio.create_subprocess_exec(*"crm_standby -N node3 -v on".split())
        await other.wait()
        async for note in client.subscribe():
            if isinstance(note, StatusUpdate) and any(n.state == "standby" for n in note.status.nodes):
                break
        late = await client.execute_action(Action(verb="standby", node="node2", generation=plan.generation))
        print(late.accepted, late.plan.refused.code)
asyncio.run(main())
"""


def test_a_change_made_elsewhere_is_seen_and_an_older_plan_refused(c: Cluster) -> None:
    done = c.run("node1", sys.executable, "-c", FOLLOW, timeout=90)
    assert done.out.split() == ["False", "state-changed"], done
    assert c.run("node1", *["crm_standby", "-N", "node3", "-D"]).code == 0
    until(lambda: online_nodes(c) == set(NODES) and website_owner(c), START_TIMEOUT_S, 0.3)


TOGETHER = """
import asyncio, itertools, time
from hbcore.api.client.public import connect
from hbcore.api.schema import Action
written, over, done, refused, plan_s = 0, False, 0, 0, 0.3
pauses = itertools.cycle((0.2, 1, 4))  # in planning times, so that commands collide and succeed on any machine
async def tool(*argv):
    pipe = asyncio.subprocess.PIPE
    process = await asyncio.create_subprocess_exec("crm_attribute", "--type", "crm_config", "--name", "note", *argv,
                                                   stdout=pipe, stderr=pipe)
    return (await process.communicate())[0].decode()
async def other():
    global written
    while not over:
        await tool("--update", str(written + 1))
        written += 1
        await asyncio.sleep(next(pauses) * plan_s)
async def main():
    global over, done, refused, plan_s
    async with connect() as client:
        writing = asyncio.create_task(other())
        while done < 50:
            verb, before = ("online" if done % 2 else "standby"), written
            begun = time.monotonic()
            plan = await client.plan_action(Action(verb=verb, node="node3"))
            plan_s = time.monotonic() - begun
            outcome = await client.execute_action(Action(verb=verb, node="node3", generation=plan.generation))
            done, refused = done + outcome.accepted, refused + (not outcome.accepted)
            assert int((await tool("--query", "--quiet")) or 0) >= before, "a change of the other one is gone"
        over = True
        await writing
    assert int(await tool("--query", "--quiet")) == written
    print(done, refused, written)
asyncio.run(main())
"""


@pytest.mark.slow
@pytest.mark.timeout(420)
def test_two_people_at_once_lose_no_change_of_each_other(c: Cluster) -> None:
    """ClusterLabs/crmsh#1201 and #63: a change by one tool undid another's, or failed whenever the cluster was busy."""
    ran = c.run("node1", sys.executable, "-c", TOGETHER, timeout=400)
    assert ran.code == 0, ran.err
    done, refused, written = map(int, ran.out.split())
    print(f"{done} orders carried out and {refused} refused beside {written} changes of the other one")
    assert done == 50 and written > 25


AS_NOBODY = """
import asyncio, os
from hbcore.api.errors import ControlError
from hbcore.pacemaker import snapshot
os.setgroups([]); os.setgid(65534); os.setuid(65534)
try:
    asyncio.run(snapshot.capture())
except ControlError as error:
    print(error)
"""


def test_who_may_not_look_is_told_so(c: Cluster) -> None:
    done = c.run("node1", sys.executable, "-c", AS_NOBODY)
    assert done.out.startswith("Only root and members of the group haclient"), done


ODD = """$(touch /run/odd) `touch /run/odd` '"; touch /run/odd #"""


def test_no_shell_reads_what_stands_in_the_configuration(c: Cluster) -> None:
    """ClusterLabs/hawk#4: with such a value in it, every change ended in a syntax error."""
    note = "crm_attribute", "--type", "crm_config", "--name", "odd"
    assert c.run("node1", *note, "--update", ODD).code == 0
    assert [c.hbctl("node1", verb, "node3", "--no-wait").code for verb in ("standby", "online")] == [0, 0]
    assert c.run("node1", *note, "--query", "--quiet").out.strip() == ODD
    assert c.run("node1", "ls", "/run/odd").code


def test_a_part_without_a_majority_says_so(c: Cluster) -> None:
    """ClusterLabs/hawk#194: the cluster was split, and each part showed another picture without a word about it."""
    fencing = "crm_attribute", "--type", "crm_config", "--name", "stonith-enabled", "--update"
    assert c.run("node1", *fencing, "false").code == 0  # else it is off before it can say anything
    c.cut_link("node3")
    until(
        lambda: any(one["code"] == "pcmk-why-no-quorum" for one in status(c, "node3")["alarms"]), START_TIMEOUT_S, 0.3
    )
    assert status(c)["quorum"]["quorate"] and not status(c, "node3")["quorum"]["quorate"]
    c.heal()
    until(lambda: online_nodes(c) == set(NODES) and website_owner(c), START_TIMEOUT_S, 0.5)
    assert c.run("node1", *fencing, "true").code == 0


@pytest.mark.slow
def test_a_frozen_machine_holds_up_no_answer(c: Cluster) -> None:
    """ClusterLabs/pcs#52: the status hung for minutes, since it asked a machine that hung."""
    c.freeze("node3", whole=True)
    until(
        lambda: next(one for one in status(c)["nodes"] if one["name"] == "node3")["state"] == "offline",
        START_TIMEOUT_S,
        0.3,
    )
    c.power_on("node3")  # it was fenced
    until(lambda: online_nodes(c) == set(NODES) and website_owner(c), START_TIMEOUT_S, 0.5)


def test_a_machine_is_switched_off_by_its_device_and_its_group_starts_elsewhere(c: Cluster) -> None:
    node = next(node for node in ("node2", "node3") if node != website_owner(c))
    assert c.hbctl("node1", "group", "move", "website", node, "--yes", "--wait").code == 0
    plan = c.hbctl("node1", "fence", node, "--dry-run").out
    assert f"{node} loses its power at once" in plan and re.search("move +website", plan), plan
    assert c.hbctl("node1", "fence", node, "--yes", "--wait").code == 0
    assert website_owner(c) not in ("", node)
    assert any(f"{node}: off asked for by node1: success" in line for line in events(c))
    c.power_on(node)
    until(lambda: online_nodes(c) == set(NODES), START_TIMEOUT_S, 0.5)
    assert c.hbctl("node1", "group", "clear", "website", "--yes", "--wait").code == 0
    done = c.hbctl("node1", "fence", "node1", "--yes")
    assert done.code and "node1 is this node" in done.err, done


def events(c: Cluster) -> list[str]:
    return [json.loads(line)["text"] for line in c.hbctl("node1", "events", "--json").out.splitlines()]


DEAF = "stonith:fence_legacy::plugin=none"


def test_a_machine_whose_switch_does_not_answer_is_confirmed_off_by_hand(c: Cluster) -> None:
    assert c.hbctl("node1", "group", "delete", "power", "--yes").code == 0
    c.hbctl("node1", "group", "add", DEAF, "--name", "deaf", "--yes")
    if website_owner(c) != "node2":
        assert c.hbctl("node1", "group", "move", "website", "node2", "--yes", "--wait").code == 0
    done = c.hbctl("node1", "fence", "node2", "--confirm-off")
    assert done.code and "Nothing waits for node2" in done.err, done
    c.power_off("node2")
    until(
        lambda: any("hbctl fence node2 --confirm-off" in alarm["text"] for alarm in status(c)["alarms"]), interval=0.3
    )
    time.sleep(3)
    assert website_owner(c) == "node2"  # as far as anyone knows
    done = c.hbctl("node1", "fence", "node2", "--confirm-off", "--no-wait")
    assert done.code == 0, done
    until(lambda: website_owner(c) in ("node1", "node3"), START_TIMEOUT_S, 0.3)
    assert c.hbctl("node1", "group", "delete", "deaf", "--yes").code == 0
    assert c.hbctl("node1", "group", "add", "stonith:fence_lab", "--name", "power", "--yes").code == 0
    c.power_on("node2")
    until(lambda: online_nodes(c) == set(NODES), START_TIMEOUT_S, 0.5)


def test_a_lost_machine_is_seen_on_the_links_before_pacemaker_knows_it(c: Cluster) -> None:
    gone = next(node for node in ("node2", "node3") if node != website_owner(c))
    living = [node for node in NODES if node != gone]
    for node in living:  # Pacemaker learns of it a second later; here only when it may
        assert c.run(node, "pkill", "-STOP", "-x", "pacemaker-contr").code == 0
    c.power_off(gone)
    until(lambda: any(link["state"] == "down" for link in status(c)["links"]), interval=0.1)
    assert gone in online_nodes(c)
    for node in living:
        assert c.run(node, "pkill", "-CONT", "-x", "pacemaker-contr").code == 0
    until(
        lambda: next(one for one in status(c)["nodes"] if one["name"] == gone)["state"] == "offline",
        START_TIMEOUT_S,
        0.3,
    )


def test_where_pacemaker_does_not_run_one_sentence_says_so(c: Cluster) -> None:
    """ClusterLabs/crmsh#1042: the answer was a number and connection errors. The last test: it ends node1's cluster."""
    for program in ("pacemakerd", "corosync"):
        assert c.run("node1", "pkill", "-x", program).code == 0
        until(lambda program=program: c.run("node1", "pgrep", "-x", program).code, 60, 0.3)  # type: ignore[misc]
        time.sleep(0.1)
    # what is asked at the very moment only loses its connection
    done = until(lambda: "start pacemaker" in (run := c.hbctl("node1", "status")).err and run, START_TIMEOUT_S, 0.5)
    assert isinstance(done, RunResult) and done.code, done
    assert len(done.err.strip().splitlines()) == 1, done
