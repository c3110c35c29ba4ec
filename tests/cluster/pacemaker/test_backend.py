"""hbctl on a real three-node Pacemaker cluster: backend detection, status and commands.

Results are verified with Pacemaker's own tools.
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
from tests.support.cluster.pacemaker import (
    NODES,
    REQUIREMENTS,
    START_TIMEOUT_S,
    online_nodes,
    status,
    wait_for_website,
    website_owner,
)
from tests.support.cluster.queries import until

pytestmark = REQUIREMENTS


@pytest.fixture(scope="module")
def c() -> Iterator[Cluster]:
    with Cluster(command=(sys.executable, "-m", "hbcore.lab.pacemaker"), nodes=NODES) as cluster:
        cluster.start()
        wait_for_website(cluster)
        yield cluster


def website(c: Cluster) -> dict[str, Any]:
    groups: list[dict[str, Any]] = status(c)["groups"]
    return next(group for group in groups if group["name"] == "website")


def test_status_shows_nodes_quorum_links_and_groups(c: Cluster) -> None:
    current = status(c)
    version = c.run("node1", "crm_mon", "--version").out.splitlines()[0]
    assert (current["cluster"], current["node"], current["version"]) == ("demo", "node1", version)
    assert {node["name"]: node["state"] for node in current["nodes"]} == dict.fromkeys(NODES, "online")
    votes = {"votes": 3, "expected": 3, "needed": 2}
    assert current["quorum"] == {"quorate": True, **votes, "mode": "stop", "forced": False}
    assert {(link["peer"], link["state"]) for link in current["links"]} == {("node2", "up"), ("node3", "up")}
    group = website(c)
    assert (group["kind"], group["state"], group["node"]) == ("group", "started", website_owner(c))
    assert [(resource["name"], resource["state"]) for resource in group["resources"]] == [
        ("website-ip", "started"),
        ("website-httpd", "started"),
    ]
    assert current["protection"] == {"level": "full", "gaps": []}


def test_metrics_and_health_match_the_cluster_state(c: Cluster) -> None:
    lines = c.hbctl("node2", "metrics").out.splitlines()
    assert 'hbcore_group_state{cluster="demo",group="website",state="started"} 1.0' in lines
    assert (
        f'hbcore_group_active{{cluster="demo",group="website",node="node2"}} {float(website_owner(c) == "node2")}'
        in lines
    )
    check = c.hbctl("node2", "health")
    assert check.code == 0 and check.out.startswith("HBTUI OK - 3 of 3 nodes online"), check


def test_all_nodes_report_the_same_event_identities(c: Cluster) -> None:
    """A TUI that is connected to several nodes deduplicates events by time, node and ID."""

    def operations(node: str) -> frozenset[tuple[float, str, str, int]]:
        events = map(json.loads, c.hbctl(node, "events", "--json").out.splitlines())
        return frozenset(
            (event["at"], event["text"], event["node"], event["id"]) for event in events if event["code"] == "pcmk-done"
        )

    # A new event may arrive between the queries.
    until(lambda: len(views := {operations(node) for node in NODES}) == 1 and views != {frozenset()}, START_TIMEOUT_S)


@pytest.mark.slow
def test_repeated_commands_succeed_and_leave_the_configuration_alone(c: Cluster) -> None:
    def run(*words: str) -> tuple[bool, str]:
        result = c.hbctl("node1", *words, "--json")
        assert result.code == 0, result
        header = c.run("node1", "cibadmin", "--query", "--no-children").out
        return json.loads(result.out)["changed"], re.findall(r' epoch="(\d+)"', header)[0]

    other = next(node for node in NODES if node != website_owner(c))
    for words in (
        ("standby", other),
        ("online", other),
        ("group", "move", "website", other),
        ("group", "unpin", "website"),
        ("group", "stop", "website"),
        ("group", "start", "website"),
        ("maintenance", "on", "--group", "website"),
        ("maintenance", "off", "--group", "website"),
    ):
        changed, epoch = run(*words)
        assert changed and run(*words) == (False, epoch), words
    assert run("group", "cleanup", "website") == (False, epoch)


def test_group_stop_succeeds_and_status_shows_the_reason(c: Cluster) -> None:
    """ClusterLabs/pcs#107: with `--wait`, the command failed although the resource had stopped."""
    assert c.hbctl("node1", "group", "stop", "website", "--yes", "--wait").code == 0
    group = website(c)
    assert (group["state"], group["target_state"]) == ("stopped", "stopped")
    assert group["reasons"][0]["text"] == "website was stopped by an operator. Start it: hbctl group start website"
    assert c.hbctl("node1", "group", "start", "website", "--yes", "--wait").code == 0
    assert website_owner(c)


def test_simulation_predicts_node_loss_and_changes_nothing(c: Cluster) -> None:
    before = website_owner(c)
    forecast = c.hbctl("node1", "simulate", "node-loss", before).out
    assert f"move  website  {before} -> " in forecast and "Quorum is kept: 2 votes, 2 needed" in forecast, forecast
    other = next(node for node in NODES if node not in (before, "node1")) if before != "node1" else "node2"
    forecast = c.hbctl("node1", "simulate", "node-loss", before, other).out
    assert "Quorum is lost: 1 vote, 2 needed" in forecast and "no quorum" in forecast, forecast
    assert (website_owner(c), online_nodes(c)) == (before, set(NODES))


def test_incomplete_fencing_level_is_reported_by_health_and_previews(c: Cluster) -> None:
    def set_level(devices: str) -> None:
        level = f'<fencing-level id="level" index="1" target="node2" devices="{devices}"/>'
        xml = f"<fencing-topology>{level}</fencing-topology>"
        assert c.run("node1", "cibadmin", "--modify", "--allow-create", "-o", "configuration", "-X", xml).code == 0

    def is_fenceable() -> tuple[bool, bool, bool]:
        return (
            all(alarm["code"] != "pcmk-gap-node" for alarm in status(c)["alarms"]),
            "pcmk-no-device" not in c.hbctl("node1", "simulate", "node-loss", "node2", "--json").out,
            c.hbctl("node1", "node", "fence", "node2", "--dry-run").code == 0,
        )

    try:
        set_level("power,deleted")
        until(lambda: not any(is_fenceable()), START_TIMEOUT_S, 0.5)
        set_level("power")
        until(lambda: all(is_fenceable()), START_TIMEOUT_S, 0.5)
    finally:
        assert c.run("node1", "cibadmin", "--delete", "--xpath", "//fencing-topology").code == 0


def test_unplaceable_group_shows_a_reason_for_each_node(c: Cluster) -> None:
    """ClusterLabs/pcs#18: a start had no effect, and no reason was given."""
    owner = website_owner(c)
    in_maintenance, banned = (node for node in NODES if node != owner)
    ban = f"crm_resource --ban -r website -N {banned} --lifetime=PT1H"
    for line in (
        f"crm_attribute -t nodes -N {in_maintenance} -n maintenance -v true",
        ban,
        f"crm_standby -N {owner} -v on",
    ):
        assert c.run("node1", *line.split()).code == 0
    parts = (f"{in_maintenance} is in maintenance", f"bans it from {banned} until", f"{owner} is in standby")
    until(
        lambda: (why := website(c)["reasons"]) and all(part in why[0]["text"] for part in parts), START_TIMEOUT_S, 0.3
    )
    for line in (
        f"crm_standby -N {owner} -D",
        "crm_resource --clear -r website",
        f"crm_attribute -t nodes -N {in_maintenance} -n maintenance -D",
    ):
        assert c.run("node1", *line.split()).code == 0
    until(lambda: website_owner(c), START_TIMEOUT_S, 0.3)


EXECUTE_STALE_PLAN = """
import asyncio, sys, sys
from hbcore.api.client.public import StatusUpdate, connect
from hbcore.api.schema.actions import Action
async def main():
    async with connect() as client, asyncio.timeout(60):
        plan = await client.plan_action(Action(verb="group-stop", group="website"))
        other = await asyncio.create_subprocess_exec("crm_standby", "-N", sys.argv[1], "-v", "on")
        await other.wait()
        async for note in client.subscribe():
            groups = note.status.groups if isinstance(note, StatusUpdate) else []
            if any(g.name == "website" and g.state == "started" and g.node != sys.argv[1] for g in groups):
                break
        late = await client.execute_action(Action(verb="group-stop", group="website", plan_digest=plan.digest))
        print(late.accepted, late.plan.refusal.code)
asyncio.run(main())
"""


def test_external_change_is_detected_and_invalidates_an_older_plan(c: Cluster) -> None:
    owner = website(c)["node"]
    result = c.run("node1", sys.executable, "-c", EXECUTE_STALE_PLAN, owner, timeout=90)
    assert result.out.split() == ["False", "state-changed"], result
    assert c.run("node1", "crm_standby", "-N", owner, "-D").code == 0
    until(lambda: online_nodes(c) == set(NODES) and website_owner(c), START_TIMEOUT_S, 0.3)


CONCURRENT_WRITERS = """
import asyncio, itertools, time
from hbcore.api.client.public import connect
from hbcore.api.schema.actions import Action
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
        while done < 20:
            verb, before = ("online" if done % 2 else "standby"), written
            begun = time.monotonic()
            plan = await client.plan_action(Action(verb=verb, node="node3"))
            plan_s = time.monotonic() - begun
            outcome = await client.execute_action(Action(verb=verb, node="node3", plan_digest=plan.digest))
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
def test_concurrent_writers_lose_no_changes(c: Cluster) -> None:
    """ClusterLabs/crmsh#1201 and #63: one tool's change undid another's, or failed whenever the cluster was busy."""
    result = c.run("node1", sys.executable, "-c", CONCURRENT_WRITERS, timeout=400)
    assert result.code == 0, result.err
    accepted, refused, written = map(int, result.out.split())
    print(f"{accepted} orders carried out and {refused} refused beside {written} changes of the other one")
    assert accepted == 20 and written > 10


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


def test_unprivileged_user_gets_a_permission_message(c: Cluster) -> None:
    result = c.run("node1", sys.executable, "-c", AS_NOBODY)
    assert result.out.startswith("Permission denied. Access to Pacemaker"), result


SHELL_INJECTION = """$(touch /run/odd) `touch /run/odd` '"; touch /run/odd #"""


def test_shell_metacharacters_in_the_cib_are_not_evaluated(c: Cluster) -> None:
    """ClusterLabs/hawk#4: with such a value in the CIB, every change failed with a syntax error."""
    note = "crm_attribute", "--type", "crm_config", "--name", "odd"
    assert c.run("node1", *note, "--update", SHELL_INJECTION).code == 0
    assert [c.hbctl("node1", verb, "node3", "--no-wait").code for verb in ("standby", "online")] == [0, 0]
    assert c.run("node1", *note, "--query", "--quiet").out.strip() == SHELL_INJECTION
    assert c.run("node1", "ls", "/run/odd").code


@pytest.mark.slow
def test_minority_partition_reports_loss_of_quorum(c: Cluster) -> None:
    """ClusterLabs/hawk#194: each partition showed a different state, with no warning about the split."""
    fencing = "crm_attribute", "--type", "crm_config", "--name", "stonith-enabled", "--update"
    assert c.run("node1", *fencing, "false").code == 0  # otherwise node3 is fenced before it can report
    c.cut_link("node3")
    until(
        lambda: any(alarm["code"] == "pcmk-why-no-quorum" for alarm in status(c, "node3")["alarms"]),
        START_TIMEOUT_S,
        0.3,
    )
    assert status(c)["quorum"]["quorate"] and not status(c, "node3")["quorum"]["quorate"]
    c.heal()
    until(lambda: online_nodes(c) == set(NODES) and website_owner(c), START_TIMEOUT_S, 0.5)
    assert c.run("node1", *fencing, "true").code == 0


@pytest.mark.slow
def test_frozen_node_does_not_block_status(c: Cluster) -> None:
    """ClusterLabs/pcs#52: the status command hung for minutes because it queried a hung node."""
    c.freeze("node3", whole_node=True)
    until(
        lambda: next(node for node in status(c)["nodes"] if node["name"] == "node3")["state"] == "offline",
        START_TIMEOUT_S,
        0.3,
    )
    c.power_on("node3")  # it was fenced
    until(lambda: online_nodes(c) == set(NODES) and website_owner(c), START_TIMEOUT_S, 0.5)


def test_fence_powers_off_the_node_and_its_group_starts_elsewhere(c: Cluster) -> None:
    node = next(node for node in ("node2", "node3") if node != website_owner(c))
    assert c.hbctl("node1", "group", "move", "website", node, "--yes", "--wait").code == 0
    plan = c.hbctl("node1", "node", "fence", node, "--dry-run").out
    assert f"{node} will be fenced immediately" in plan and re.search("move +website", plan), plan
    assert c.hbctl("node1", "node", "fence", node, "--yes", "--wait").code == 0
    assert website_owner(c) not in ("", node)
    assert any(f"{node}: off requested by node1: success" in line for line in events(c))
    c.power_on(node)
    until(lambda: online_nodes(c) == set(NODES), START_TIMEOUT_S, 0.5)
    assert c.hbctl("node1", "group", "unpin", "website", "--yes", "--wait").code == 0
    result = c.hbctl("node1", "node", "fence", "node1", "--yes")
    assert result.code and "node1 is the local node" in result.err, result


def events(c: Cluster) -> list[str]:
    return [json.loads(line)["text"] for line in c.hbctl("node1", "events", "--json").out.splitlines()]


BROKEN_FENCE_AGENT = "stonith:fence_legacy::plugin=none"


@pytest.mark.slow
def test_confirm_off_allows_failover_when_the_fence_device_fails(c: Cluster) -> None:
    assert c.hbctl("node1", "group", "remove", "power", "--yes").code == 0
    preview = c.hbctl("node1", "group", "add", "192.168.100.101/24", "ocf:heartbeat:Dummy", "--dry-run")
    assert "Pacemaker starts no resources because fencing is enabled" in preview.out, preview
    c.hbctl("node1", "group", "add", BROKEN_FENCE_AGENT, "--name", "deaf", "--yes")
    if website_owner(c) != "node2":
        assert c.hbctl("node1", "group", "move", "website", "node2", "--yes", "--wait").code == 0
    result = c.hbctl("node1", "fence", "confirm", "node2", "--yes")
    assert result.code and "not waiting for node2" in result.err, result
    c.power_off("node2")
    until(lambda: "hbctl fence confirm" in c.hbctl("node1", "status").out, interval=0.3)
    time.sleep(3)
    assert website_owner(c) == "node2"  # Pacemaker does not know yet that node2 is off
    result = c.hbctl("node1", "fence", "confirm", "node2", "--no-wait", "--yes")
    assert result.code == 0, result
    until(lambda: website_owner(c) in ("node1", "node3"), START_TIMEOUT_S, 0.3)
    assert c.hbctl("node1", "group", "remove", "deaf", "--yes").code == 0
    assert c.hbctl("node1", "group", "add", "stonith:fence_lab", "--name", "power", "--yes").code == 0
    c.power_on("node2")
    until(lambda: online_nodes(c) == set(NODES), START_TIMEOUT_S, 0.5)


@pytest.mark.slow
def test_link_state_shows_a_lost_node_before_pacemaker_does(c: Cluster) -> None:
    victim = next(node for node in ("node2", "node3") if node != website_owner(c))
    survivors = [node for node in NODES if node != victim]
    for node in survivors:  # pause the controllers, which would notice the loss a second later
        assert c.run(node, "pkill", "-STOP", "-x", "pacemaker-contr").code == 0
    c.power_off(victim)
    until(lambda: any(link["state"] == "down" for link in status(c)["links"]), interval=0.1)
    assert victim in online_nodes(c)
    for node in survivors:
        assert c.run(node, "pkill", "-CONT", "-x", "pacemaker-contr").code == 0
    until(
        lambda: next(entry for entry in status(c)["nodes"] if entry["name"] == victim)["state"] == "offline",
        START_TIMEOUT_S,
        0.3,
    )


def test_stopped_pacemaker_is_reported_in_one_line(c: Cluster) -> None:
    """ClusterLabs/crmsh#1042: the output was an error number and connection errors.

    This must be the last test in the module, because it stops the cluster on node1.
    """
    for program in ("pacemakerd", "corosync"):
        assert c.run("node1", "pkill", "-x", program).code == 0
        until(lambda program=program: c.run("node1", "pgrep", "-x", program).code, 60, 0.3)  # type: ignore[misc]
        time.sleep(0.1)
    # A request during the shutdown only reports a lost connection.
    result = until(lambda: "start pacemaker" in (run := c.hbctl("node1", "status")).err and run, START_TIMEOUT_S, 0.5)
    assert isinstance(result, RunResult) and result.code, result
    assert len(result.err.strip().splitlines()) == 1, result
