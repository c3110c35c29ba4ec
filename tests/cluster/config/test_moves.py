"""Changes that take two versions (docs/design/configuration.md#two-versions), with real daemons."""

from __future__ import annotations

import json
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from functools import partial
from pathlib import Path
from typing import Any

import pytest

from tests.support.cluster.database import AUTHKEYS, HA_CF
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import name_first_home, start_hbcored, stop_hbcored, until, write_file
from tests.support.daemon.advice import extract_advice

NODES = ("node1", "node2")
SECOND = "192.168.100.101"
BEFORE = f"node1 {VIP}/24 db\nnode2 {SECOND}/24\n"
AFTER = f"node1 {VIP}/24\nnode2 {SECOND}/24 db\n"
NOT_EXCLUSIVE = f"groups:\n  {VIP}: {{exclusive: false}}\n  {SECOND}: {{exclusive: false}}\n"
# Its stop lasts for as long as the file "hold" exists.
SERVICE = """#!/bin/sh
cd /var/log
case $1 in start) touch running;; stop) touch stopping; while [ -e hold ]; do sleep 0.1; done; rm -f running stopping;;
*) [ -e running ] && echo running || exit 3;; esac
"""


@contextmanager
def start_cluster(nodes: tuple[str, ...], yaml: str = "", *, has_tunnel_key: bool = True) -> Iterator[Cluster]:
    with Cluster(nodes=nodes) as c:
        for node in nodes:
            config = c.directory(node, "config")
            write_file(config / "ha.cf", HA_CF.format(interface="eth0", nodes=" ".join(nodes)))
            write_file(config / "haresources", BEFORE)
            write_file(config / "hbcore.yaml", f"schema: 1\nprofile: vm\n{yaml}")
            write_file(config / "authkeys", AUTHKEYS)
            write_file(config / "resource.d/db", SERVICE, 0o755)
            if not has_tunnel_key:
                (config / "tunnel.key").unlink()
        c.start()
        if "failover: manual" in yaml:
            name_first_home(c, "node1")
        until(lambda: list_running(c) == ["node1"], 60)
        yield c


start_pair = partial(start_cluster, NODES)


def list_running(c: Cluster) -> list[str]:
    return [node for node in NODES if (c.directory(node, "log") / "running").exists()]


def list_versions(c: Cluster) -> list[int]:
    return [node["config_version"]["number"] for node in c.status("node1")["nodes"]]


def run(c: Cluster, line: str, *, code: int = 0, node: str = "node1") -> Any:
    result = c.hbctl(node, *line.split(), "--json")
    assert result.code == code, result
    return json.loads(result.out)


def list_waits(result: Any) -> list[str]:
    return [effect["message"]["code"] for effect in result["effects"] if effect["kind"] == "blocked"]


@contextmanager
def hold_stop(c: Cluster) -> Iterator[None]:
    hold = c.directory("node1", "log") / "hold"
    hold.touch()
    try:
        yield
    finally:
        hold.unlink()


def await_stopping(c: Cluster) -> None:
    until((c.directory("node1", "log") / "stopping").exists, 60)


@pytest.mark.system
def test_command_stops_the_group_only_if_confirmed_and_can_be_undone() -> None:
    with start_pair() as c:
        command = f"group edit {VIP} --exclusive false"
        assert run(c, command, code=1)["error"]["code"] == "change-needs-stop"
        assert list_versions(c) == [1, 1]
        result = run(c, f"{command} --yes")
        assert (result["stops"], list_versions(c), list_running(c)) == ([VIP], [3, 3], ["node1"])
        run(c, f"undo {result['undo_id']} --yes", node="node2")
        assert c.status("node1")["groups"][0]["exclusive"]
        assert list_running(c) == ["node1"]


@pytest.mark.slow
def test_manual_group_keeps_its_node_and_its_dependent_with_a_new_address() -> None:
    groups = f"{VIP}: {{name: db, failover: manual, failback: manual}}, {SECOND}: {{runs_with: db, starts_after: db}}"
    with start_pair(f"groups: {{{groups}}}\n") as c:
        run(c, "standby node1 --yes")
        run(c, "online node1 --yes")
        result = run(c, f"group edit db --set {VIP} 192.168.100.102/24 --yes")
        assert {effect["node"] for effect in result["effects"]} == {"node2"}
        assert [(group["state"], group["node"]) for group in c.status("node1")["groups"]] == [("started", "node2")] * 2
        run(c, f"undo {result['undo_id']} --yes")
        assert list_running(c) == ["node2"]


@pytest.mark.system
@pytest.mark.parametrize("is_one_edit", [False, True])
def test_manual_group_without_a_home_gets_none_with_a_new_address(is_one_edit: bool) -> None:
    with start_pair(f"groups: {{{VIP}: {{name: db, failback: manual}}}}\n") as c:
        run(c, "standby node1 --yes")
        run(c, "online node1 --yes")
        run(c, "group stop db --yes")
        if not is_one_edit:
            run(c, "group edit db --failover manual --yes")
        run(c, f"group edit db --failover manual --set {VIP} 192.168.100.102/24 --yes")
        (message,) = run(c, "group start db --yes", code=1)["result"]["messages"]
        assert message["code"] == "why-no-home"
        assert list_running(c) == []
        run(c, "group move db node2 --yes")
        assert list_running(c) == ["node2"]


@pytest.mark.slow
def test_undo_of_a_removal_from_a_stopped_cluster_starts_nothing() -> None:
    with start_pair(f"groups: {{{VIP}: {{name: db, failover: manual}}}}\n") as c:
        run(c, "standby node1 --yes")
        run(c, "online node1 --yes")
        for node in NODES:
            stop_hbcored(c, node)
        run(c, "group remove db --local --others-stopped --yes")
        for node in NODES:
            start_hbcored(c, node)
        until(lambda: c.hbctl("node1", "health").code == 0 and list_versions(c) == [2, 2], 60)
        assert list_waits(run(c, "undo 2 --yes")) == ["why-no-home"]
        assert list_running(c) == []
        run(c, "group move db node2 --yes")
        assert list_running(c) == ["node2"]


@pytest.mark.system
def test_manual_group_gets_a_home_from_group_add_but_not_from_an_undo_or_from_files() -> None:
    def copy_of_db(node: str) -> Path:
        return c.directory(node, "log") / "running"

    with start_pair() as c:
        run(c, f"group remove {VIP} --yes")
        copy_of_db("node2").write_text("kept")  # a stop would delete it
        added = run(c, f"group add {VIP}/24 db --name db --failover manual --yes")
        assert "review-first-home" in [step["code"] for step in added["steps"]]
        assert (c.status("node1")["groups"][-1]["home"], list_running(c)) == ("node2", ["node2"])
        assert copy_of_db("node2").read_text() == "kept"

        config = c.directory("node1", "config")
        files = {name: (config / name).read_text() for name in ("haresources", "hbcore.yaml")}
        removal = run(c, "group remove db --yes")
        assert list_waits(run(c, f"undo {removal['undo_id']} --yes")) == ["why-no-home"]
        assert (c.status("node1")["groups"][-1]["home"], list_running(c)) == (None, [])

        run(c, "group remove db --yes")
        copy_of_db("node1").touch()
        for name, text in files.items():
            write_file(config / name, text)
        assert "adopt-no-home" in c.hbctl("node1", "config", "apply", "--yes", "--json").out
        copy_of_db("node1").unlink()
        assert list_waits(run(c, "config apply --yes")) == ["why-no-home"]
        run(c, "group move db node1 --yes")
        assert list_running(c) == ["node1"]


@pytest.mark.slow
@pytest.mark.parametrize("is_abandoned", [False, True])
def test_interruption_between_the_versions_is_critical_until_an_operator_continues(is_abandoned: bool) -> None:
    with start_pair() as c, ThreadPoolExecutor(1) as pool:
        edited = c.directory("node1", "config") / "haresources"
        write_file(edited, AFTER)
        with hold_stop(c):
            command = pool.submit(run, c, "config apply --yes", code=1)
            await_stopping(c)
            until(lambda: list_versions(c) == [2, 2])
            assert c.hbctl("node2", "health").code != 0
            c.kill("node2", "hbcore", "KILL")
            assert command.result()["error"]["code"] == "change-incomplete"
        start_hbcored(c, "node2")
        until(lambda: "two-way" in [node["contact"] for node in c.status("node1")["nodes"]], 60)
        until(lambda: not list_running(c) and all(c.hbctl(node, "health").code == 2 for node in NODES), 60)
        assert "alarm-change-incomplete" in {alarm["code"] for alarm in c.status("node2")["alarms"]}
        run(c, f"group start {VIP} --yes", code=1)
        assert edited.read_text() == AFTER
        if is_abandoned:
            run(c, "config discard --yes")
            for line in ("config rollback 1", "undo 2", f"group edit {VIP} --prefer node1"):
                assert run(c, f"{line} --yes", code=1)["error"]["code"] == "change-still-incomplete"
            unrelated = run(c, f"group edit {SECOND} --name web --dry-run")
            assert [step["code"] for step in unrelated["steps"]] == ["review-resumes"]
        run(c, "config apply --yes")
        assert run(c, "undo 2 --yes", code=1)["error"]["code"] == "undo-intermediate"
        assert list_versions(c) == [3, 3]
        assert edited.read_text() == (BEFORE if is_abandoned else AFTER)
        until(lambda: len(list_running(c)) == 1 and c.hbctl("node1", "health").code == 0, 60)


@pytest.mark.slow
def test_advice_completes_a_change_whose_standby_lost_power_between_the_versions() -> None:
    with start_pair() as c, ThreadPoolExecutor(1) as pool:
        write_file(c.directory("node1", "config") / "haresources", AFTER)
        with hold_stop(c):
            command = pool.submit(run, c, "config apply --yes", code=1)
            await_stopping(c)
            until(lambda: list_versions(c) == [2, 2])
            c.call_lab("power_off", node="node2")
            assert command.result()["error"]["code"] == "change-incomplete"

        def read_advice() -> list[str]:
            incidents = json.loads(c.hbctl("node1", "status", "--json").out)["incidents"]
            return [item["action"]["command"] for item in incidents if item["kind"] == "change-incomplete"]

        until(lambda: not list_running(c) and c.status("node1")["nodes"][1]["contact"] == "lost", 60)
        for expected in ("fence confirm", "config apply"):
            advice = until(read_advice, 60)[0].removeprefix("hbctl ")
            assert advice.startswith(expected)
            run(c, f"{advice} --yes")
        until(lambda: list_running(c) == ["node1"], 60)


@pytest.mark.slow
@pytest.mark.parametrize("yaml", [NOT_EXCLUSIVE, ""], ids=["by themselves", "by config apply"])
def test_identical_files_become_two_versions_without_a_tunnel(yaml: str) -> None:
    with start_pair(yaml, has_tunnel_key=False) as c, ThreadPoolExecutor(1) as pool:
        with hold_stop(c):
            for node in NODES:
                write_file(c.directory(node, "config") / "haresources", AFTER)
                c.kill(node, "pulse", "USR2")
            command = None if yaml else pool.submit(run, c, "config apply --yes")
            await_stopping(c)
            until(lambda: list_versions(c) == [2, 2])
            assert list_running(c) == ["node1"]
        assert command is None or command.result()["version"] == 3
        until(lambda: (list_versions(c), list_running(c)) == ([3, 3], ["node2"]), 60)
        assert {(c.directory(node, "config") / "haresources").read_text() for node in NODES} == {AFTER}


@pytest.mark.slow
def test_forced_version_omits_the_groups_in_which_a_diverged_node_has_the_resource() -> None:
    with start_pair() as c:
        for node in NODES:
            c.kill(node, "pulse", "TERM")
        until(lambda: not any(c.pids(node, "hbcore") for node in NODES), 60)
        for node, text in zip(NODES, (f"{BEFORE}# edited\n", AFTER), strict=True):
            write_file(c.directory(node, "config") / "haresources", text)
            run(c, "config apply --local --others-stopped --yes", node=node)
        for node in NODES:
            start_hbcored(c, node)
        until(lambda: "alarm-config-diverged" in c.hbctl("node2", "health", "--json").out, 60)
        assert run(c, "config apply --force --yes", node="node2")["version"] == 4
        until(lambda: list_running(c) == ["node2"], 60)


@pytest.mark.slow
def test_forced_version_that_excludes_the_owner_waits_for_the_advised_stop() -> None:
    nodes = (*NODES, "node3")
    with start_cluster(nodes) as c:
        for node in nodes:
            c.kill(node, "pulse", "TERM")
        until(lambda: not any(c.pids(node, "hbcore") for node in nodes), 60)
        for node, extra in zip(NODES, ("# edited\n", f"groups: {{{VIP}: {{nodes: [node2, node3]}}}}\n"), strict=True):
            write_file(c.directory(node, "config") / "hbcore.yaml", f"schema: 1\nprofile: vm\n{extra}")
            write_file(c.directory(node, "config") / "haresources", BEFORE.replace("node1", node))
            run(c, "config apply --local --others-stopped --yes", node=node)
        start_hbcored(c, "node1")
        start_hbcored(c, "node3")
        until(lambda: c.hbctl("node1", "fence", "confirm", "node2", "--yes").code == 0, 60)
        until(lambda: list_running(c) == ["node1"], 60)
        start_hbcored(c, "node2")
        force = ("config", "apply", "--force", "--yes", "--json")
        until(lambda: "change-diverged-excludes" in c.hbctl("node2", *force, "--dry-run").out, 60)
        assert (c.hbctl("node2", *force).code, list_running(c)) == (1, ["node1"])
        run(c, f"group stop {VIP} --yes")
        run(c, "config apply --force --yes", node="node2")
        run(c, f"group start {VIP} --yes", node="node2")
        assert list_running(c) == ["node2"]


@pytest.mark.slow
def test_group_keeps_running_if_its_standby_could_not_probe_it_after_the_change() -> None:
    with start_pair() as c:
        c.kill("node2", "pulse", "TERM")
        until(lambda: not c.pids("node2", "hbcore"), 60)
        crashing = SERVICE.replace("cd /var/log", "kill -9 $$")
        write_file(c.directory("node2", "config") / "resource.d/db", crashing, 0o755)
        start_hbcored(c, "node2")
        until(lambda: c.status("node1")["groups"][1]["node"] == "node2", 60)
        until(lambda: c.hbctl("node1", "group", "edit", SECOND, "--name", "web", "--yes").code == 0, 60)  # the tunnel
        result = run(c, f"group edit {VIP} --set {VIP} 192.168.100.102/24 --yes", code=1)
        assert (result["error"]["code"], list_running(c)) == ("change-group-unprobed", ["node1"])


@pytest.mark.slow
def test_group_keeps_running_if_it_would_wait_for_a_stopped_group() -> None:
    with start_pair(f"groups: {{{VIP}: {{starts_after: {SECOND}}}}}\n") as c:
        run(c, f"group stop {SECOND} --yes")
        for edit in (f"--set {VIP} 192.168.100.102/24", "--exclusive false"):
            result = run(c, f"group edit {VIP} {edit} --yes", code=1)
            assert (result["error"]["code"], list_running(c)) == ("change-cannot-start", ["node1"])


@pytest.mark.slow
def test_advice_removes_a_disk_that_cannot_be_mounted() -> None:
    with start_pair() as c:
        for node in NODES:
            agent = "#!/bin/sh\ncase $4 in start) exit 1;; stop) exit 0;; *) exit 3;; esac\n"
            write_file(c.directory(node, "config") / "resource.d/Filesystem", agent, 0o755)
        added = c.hbctl("node1", "resource", "add", VIP, "Filesystem::nas:/a::/mnt::nfs", "--after", VIP, "--yes")
        assert added.code == 1 and list_versions(c) == [2, 2], added
        assert "hbctl undo" not in added.out + added.err
        assert run(c, "undo 2 --yes", code=1)["error"]["code"] == "service-storage-needed"
        (advice,) = (item for item in extract_advice(added.out + added.err, "") if "disable" in item.command)
        run(c, f"{advice.command} --yes")
        run(c, "resource remove Filesystem --yes")
        run(c, "resource enable db --yes")
        assert len(list_running(c)) == 1
