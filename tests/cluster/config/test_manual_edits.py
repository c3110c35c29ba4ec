"""Files that are edited by hand, and histories that diverge, with real daemons.

See docs/design/configuration.md#edited-files.
"""

from __future__ import annotations

import json
import sys
import time
from collections.abc import Iterator
from contextlib import contextmanager

import pytest

from tests.support.cluster.database import AUTHKEYS, HA_CF
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import event_codes, start_hbcored, stop_hbcored, until, write_file

NODES = ("node1", "node2")
SECOND = "192.168.100.101"
THIRD = "192.168.100.102"
SERVICE = """#!/bin/sh
case $2 in start) touch /var/log/data-$1;; stop) rm -f /var/log/data-$1;;
*) [ -e /var/log/data-$1 ] && echo running || exit 3;; esac
"""


def edit(c: Cluster, node: str, data: str, more: str = "") -> None:
    write_file(c.directory(node, "config") / "haresources", f"node1 {VIP}/24 db::{data}\n{more}")


@contextmanager
def start_cluster(nodes: tuple[str, ...] = NODES, *, has_tunnel_key: bool = True) -> Iterator[Cluster]:
    with Cluster(nodes=nodes) as c:
        for node in nodes:
            config = c.directory(node, "config")
            write_file(config / "ha.cf", HA_CF.format(interface="eth0", nodes=" ".join(nodes)))
            write_file(config / "hbcore.yaml", f"schema: 1\nprofile: vm\ngroups:\n  {VIP}: {{exclusive: true}}\n")
            write_file(config / "authkeys", AUTHKEYS)
            if not has_tunnel_key:
                (config / "tunnel.key").unlink()
            write_file(config / "resource.d/db", SERVICE, 0o755)
            edit(c, node, "old")
        c.start()
        until(lambda: list_running(c) == ["node1 old"], 60)
        yield c


def list_running(c: Cluster) -> list[str]:
    names = ((node, name) for node in NODES for name in c.run(node, "ls", "/var/log").out.split())
    return [f"{node} {name.removeprefix('data-')}" for node, name in names if name.startswith("data-")]


def list_stopped(c: Cluster, node: str) -> list[str]:
    return [override["subject"] for override in c.status(node)["state_overrides"] if override["kind"] == "stopped"]


def list_alarms(c: Cluster, node: str) -> set[str]:
    return {alarm["code"] for alarm in c.status(node)["alarms"]}


def list_versions(c: Cluster) -> list[int]:
    return [(node["config_version"] or {}).get("number", 0) for node in c.status("node1")["nodes"]]


def run(c: Cluster, node: str, line: str) -> set[str]:
    """Run a command that must succeed, and return the codes of its messages."""
    result = c.hbctl(node, *line.split(), "--json", "--yes")
    assert result.code == 0, result
    return {message["code"] for message in json.loads(result.out)["messages"]}


def refuse(c: Cluster, node: str, line: str) -> str:
    """Run a command that must be refused, and return the code of its error."""
    result = c.hbctl(node, *line.split(), "--json", "--yes")
    assert result.code == 1, result
    return str(json.loads(result.out)["error"]["code"])


@pytest.mark.slow
def test_identical_files_need_no_tunnel_but_a_restart_needs_an_operator() -> None:
    with start_cluster(has_tunnel_key=False) as c:
        for node in NODES:
            edit(c, node, "old", f"node2 {SECOND}/24\n")
        until(lambda: "alarm-config-edited" in list_alarms(c, "node1"))
        assert list_versions(c) == [1, 1]
        assert "edits-proposed" in run(c, "node1", "system reload")
        run(c, "node2", "system reload")
        until(lambda: list_versions(c) == [2, 2], 60)

        for node in NODES:
            edit(c, node, "new")
        for node in NODES:
            assert refuse(c, node, "system reload") == "edits-need-operator"
            c.kill(node, "pulse", "USR2")
        until(lambda: all(event_codes(c, node).count("daemon-reloaded") >= 2 for node in NODES), 60)
        until(lambda: all("alarm-config-needs-operator" in list_alarms(c, node) for node in NODES), 30)
        assert (list_versions(c), list_running(c)) == ([2, 2], ["node1 old"])
        run(c, "node2", "config apply")
        assert (list_versions(c), list_running(c)) == ([3, 3], ["node1 new"])
        until(lambda: not list_alarms(c, "node1"))


@pytest.mark.slow
def test_status_advises_the_commands_that_apply_a_refused_edit() -> None:
    with start_cluster() as c:
        assert c.hbctl("node1", "maintenance", "on", "--yes").code == 0
        edit(c, "node1", "new")
        until(lambda: "alarm-config-needs-operator" in list_alarms(c, "node1"), 30)
        advice = " ".join(c.hbctl("node1", "status").out.split())
        assert "hbctl maintenance off" in advice and "Preview the edit" not in advice
        assert refuse(c, "node1", "config apply") == "group-in-maintenance"
        assert c.hbctl("node1", "maintenance", "off", "--yes").code == 0
        until(lambda: "Preview the edit" in " ".join(c.hbctl("node1", "status").out.split()), 30)
        run(c, "node1", "config apply")
        assert list_running(c) == ["node1 new"]


@pytest.mark.slow
def test_edit_that_takes_an_address_away_from_its_check_is_not_committed() -> None:
    with start_cluster() as c:
        edit(c, "node1", "old", f"node2 {SECOND}/24 {THIRD}/24 db::web\n")
        run(c, "node1", "config apply")
        run(c, "node1", f"group edit {SECOND} --policy 3:on_fail=ignore --resource-check 3 tcp={THIRD}:22 --force")
        for node in NODES:
            edit(c, node, "old", f"node2 {SECOND}/24 db::web\n")
        for node in NODES:
            assert refuse(c, node, "system reload") == "change-checked-address"
        until(lambda: all("alarm-config-invalid" in list_alarms(c, node) for node in NODES))
        assert list_versions(c) == [3, 3]
        run(c, "node1", "config apply --force")
        assert list_versions(c) == [4, 4]


@pytest.mark.slow
def test_local_change_of_resources_needs_a_confirmation_that_is_not_visibly_false() -> None:
    add = f"group add {SECOND}/24"
    with start_cluster() as c:
        assert refuse(c, "node2", f"{add} --local --others-stopped") == "local-server-running"
        run(c, "node2", "resource edit db --start-timeout 77 --local")
        until(lambda: list_versions(c) == [2, 2], 30)
        stop_hbcored(c, "node2")
        assert refuse(c, "node2", f"{add} --others-stopped") == "local-address-answers"
        assert refuse(c, "node1", f"{add} --local") == "local-unconfirmed"
        run(c, "node1", f"{add} --local --others-stopped")
        assert list_versions(c) == [3, 2]
        assert "declared-off" not in {reason["code"] for reason in c.status("node1")["nodes"][1]["reasons"]}
        assert c.hbctl("node1", "maintenance", "on", "--yes").code == 0
        assert refuse(c, "node1", f"group remove {VIP} --local --others-stopped") == "group-in-maintenance"


@pytest.mark.slow
def test_node_is_not_excluded_locally_from_a_group_that_has_outlived_its_hbcored() -> None:
    exclude = f"group edit {VIP} --nodes node2,node3 --local --others-stopped"
    with start_cluster((*NODES, "node3")) as c:
        c.kill("node1", "hbcore")
        for node in ("node2", "node3"):
            stop_hbcored(c, node)
        assert refuse(c, "node1", exclude) == "local-group-left-running"
        assert list_running(c) == ["node1 old"]
        start_hbcored(c, "node1")
        until(lambda: c.status("node1")["groups"][0]["state"] != "unknown", 30)
        stop_hbcored(c, "node1")
        run(c, "node1", exclude)
        assert list_running(c) == []


@pytest.mark.slow
def test_standby_that_starts_with_an_edit_takes_over_a_group_that_it_has_seen_running() -> None:
    with start_cluster() as c:
        stop_hbcored(c, "node2")
        edit(c, "node2", "new")
        start_hbcored(c, "node2")
        until(lambda: c.status("node2")["groups"][0]["state"] == "started", 30)
        until(lambda: "why-edited-here" not in list_alarms(c, "node2"), 30)
        stop_hbcored(c, "node1")
        until(lambda: list_running(c) == ["node2 old"], 30)


@pytest.mark.slow
def test_edit_found_at_startup_holds_the_group_and_diverged_histories_wait_for_a_choice() -> None:
    with start_cluster() as c:
        assert c.hbctl("node1", "group", "stop", VIP, "--yes").code == 0
        stop_hbcored(c, "node2")
        edit(c, "node2", "new", "nobody 300.1.1.1\n")
        start_hbcored(c, "node2")
        until(lambda: "alarm-config-invalid" in list_alarms(c, "node2"), 30)
        assert any("haresources:2" in alarm["text"] for alarm in c.status("node2")["alarms"])
        until(lambda: c.status("node2")["nodes"][0]["state"] == "online")  # or it would not learn of the clean stop
        stop_hbcored(c, "node1")
        until(lambda: c.status("node2")["nodes"][0]["state"] == "offline")
        c.hbctl("node2", "group", "start", VIP, "--yes", "--no-wait")
        until(lambda: "why-edited-here" in list_alarms(c, "node2"), 30)
        assert c.hbctl("node2", "system", "reload").code == 1
        assert list_running(c) == []
        edit(c, "node1", "other")
        run(c, "node1", "config apply --local --others-stopped")
        run(c, "node2", "config discard")
        until(lambda: list_running(c) == ["node2 old"], 30)

        for data in ("new", "newer"):
            edit(c, "node2", data)
            run(c, "node2", "config apply --local --others-stopped")
        until(lambda: list_running(c) == ["node2 newer"], 30)
        start_hbcored(c, "node1")
        until(lambda: "alarm-config-diverged" in list_alarms(c, "node1"), 30)
        until(lambda: [c.hbctl(node, "health").code for node in NODES] == [2, 2], 30)
        assert c.hbctl("node1", "config", "apply", "--yes").code == 1
        assert refuse(c, "node1", "config apply --local --force") == "local-server-running"
        assert (list_versions(c), list_running(c)) == ([2, 3], ["node2 newer"])
        run(c, "node1", "config apply --force")
        until(lambda: (list_versions(c), list_running(c)) == ([4, 4], ["node1 other"]), 30)
        assert "db::newer" in c.hbctl("node2", "config", "show", "3").out


@pytest.mark.slow
def test_node_with_a_damaged_newest_version_does_not_start_the_previous_one() -> None:
    with start_cluster() as c:
        edit(c, "node1", "new")
        run(c, "node1", "config apply")
        stop_hbcored(c, "node2")
        stop_hbcored(c, "node1")
        for node in NODES:
            (c.directory(node, "config") / ".versions/2").write_text("damaged")
            edit(c, node, "old")  # nothing but the damaged record shows that version 1 is superseded
            start_hbcored(c, node)
        until(lambda: all("alarm-config-lost" in list_alarms(c, node) for node in NODES), 30)
        until(lambda: list_versions(c) == [1, 1] and c.status("node1")["groups"][0]["state"] == "stopped", 30)
        time.sleep(2)
        assert list_running(c) == []
        edit(c, "node2", "new # retyped")  # identical files would recover version 2
        run(c, "node2", "config apply --force")
        until(lambda: (list_versions(c), list_running(c)) == ([3, 3], ["node1 new"]), 30)

        stop_hbcored(c, "node1")
        (c.directory("node1", "config") / ".versions/3").write_text("damaged")
        start_hbcored(c, "node1")
        until(lambda: list_versions(c) == [3, 3] and not list_alarms(c, "node1"), 30)


@pytest.mark.slow
def test_owner_with_a_damaged_newest_version_does_not_return_to_the_previous_one() -> None:
    with start_cluster() as c:
        edit(c, "node1", "new")
        run(c, "node1", "config apply")
        stop_hbcored(c, "node2")
        c.kill("node1", "hbcore")
        for node in NODES:
            (c.directory(node, "config") / ".versions/2").write_text("damaged")
            edit(c, node, "old")
            start_hbcored(c, node)
        until(lambda: list_versions(c) == [1, 1] and "alarm-config-lost" in list_alarms(c, "node1"), 30)
        for _ in range(10):
            assert list_running(c) == ["node1 new"]
            time.sleep(0.5)
        edit(c, "node1", "new # retyped")  # identical files would recover version 2
        run(c, "node1", "config apply --force")
        until(lambda: list_versions(c) == [3, 3] and not list_alarms(c, "node1"), 30)
        assert list_running(c) == ["node1 new"]


@pytest.mark.slow
def test_host_of_ha_cf_that_is_removed_from_etc_hosts_raises_an_alarm_until_it_is_back() -> None:
    with start_cluster() as c:
        add_host = "echo 192.168.100.200 router >>/etc/hosts"
        for node in NODES:
            assert c.run(node, "sh", "-c", f"{add_host} && echo ping router >>/etc/ha.d/ha.cf").code == 0
            stop_hbcored(c, node)
        for node in NODES:
            start_hbcored(c, node)
        until(lambda: all(c.hbctl(node, "health").code == 0 for node in NODES), 90, 1.0)
        assert c.run("node2", "sed", "-i", "/router/d", "/etc/hosts").code == 0
        until(lambda: "alarm-ha-cf-invalid" in list_alarms(c, "node2"), 30)
        assert c.run("node2", "sh", "-c", add_host).code == 0
        until(lambda: not list_alarms(c, "node2"), 30)


@pytest.mark.slow
def test_invalid_ha_cf_raises_an_alarm_until_it_is_corrected() -> None:
    with start_cluster() as c:
        file = c.directory("node2", "config") / "ha.cf"
        original = file.read_text()
        for corrected in (original, f"# edited\n{original}"):
            write_file(file, f"deadtme 3\n{original}")
            until(lambda: "alarm-ha-cf-invalid" in list_alarms(c, "node2"), 30)
            until(lambda: c.status("node1")["nodes"][1]["alarms"], 30)
            assert any("ha.cf:1" in alarm["text"] for alarm in c.status("node2")["alarms"])
            write_file(file, corrected)
            until(lambda: not any(list_alarms(c, node) for node in NODES), 30)


@pytest.mark.slow
def test_group_keeps_running_while_another_with_its_agent_is_added_and_deleted() -> None:
    with start_cluster() as c:
        run(c, "node1", "group add db::first --prefer node1")
        assert c.run("node1", "sh", "-c", "echo kept >/var/log/data-first").code == 0  # a stop deletes the file
        for command in ("group add db::second", "group remove db::second"):
            run(c, "node1", command)
            assert c.run("node1", "cat", "/var/log/data-first").out == "kept\n"


@pytest.mark.slow
def test_stop_follows_an_unnamed_group_through_commands_and_ends_with_it() -> None:
    with start_cluster() as c:
        assert c.hbctl("node1", "group", "stop", VIP, "--yes").code == 0
        for node, line, address in (
            ("node1", f"group edit {VIP} --set {VIP}/24 {SECOND}/24", SECOND),
            ("node2", "config rollback 1", VIP),
        ):
            run(c, node, line)
            assert list_stopped(c, "node1") == list_stopped(c, "node2") == [address]
        run(c, "node1", f"group remove {VIP}")
        run(c, "node2", "undo 6")
        assert (list_stopped(c, "node1"), list_running(c)) == ([VIP], [])
        run(c, "node1", f"group remove {VIP}")
        run(c, "node1", f"group add {VIP}/24 db::new --prefer node1")
        assert list_running(c) == ["node1 new"]


@pytest.mark.slow
def test_stop_keeps_its_group_on_a_node_that_has_missed_versions_and_has_no_tunnel() -> None:
    def write(node: str, names: dict[str, str], old_id: str = VIP) -> None:
        config = c.directory(node, "config")
        write_file(config / "haresources", "".join(f"node1 {ip}/24 db::{name}\n" for ip, name in names.items()))
        ids = {"old": old_id, "new": "new"}
        entries = "".join(f"  {ip}: {{name: {name}, id: {ids[name]}}}\n" for ip, name in names.items())
        write_file(config / "hbcore.yaml", f"schema: 1\nprofile: vm\ngroups:\n{entries}")

    with start_cluster(has_tunnel_key=False) as c:
        assert c.hbctl("node1", "group", "stop", VIP, "--yes").code == 0
        stop_hbcored(c, "node2")
        final = {SECOND: "old", VIP: "new"}
        write("node1", {VIP: "old"})
        run(c, "node1", "config apply --local --others-stopped")
        write("node1", {SECOND: "old"}, old_id=SECOND)
        assert refuse(c, "node1", "config apply --local --others-stopped") == "change-needs-id"
        for names in ({SECOND: "old"}, final):
            write("node1", names)
            run(c, "node1", "config apply --local --others-stopped")
        write("node2", final)
        start_hbcored(c, "node2")
        until(lambda: list_versions(c) == [4, 4], 30)
        assert (list_stopped(c, "node2"), list_running(c)) == ([SECOND], ["node1 new"])
        for node in NODES:
            write(node, {THIRD: "old", VIP: "new"})
            assert c.hbctl(node, "system", "reload", "--yes").code == 0
        until(lambda: list_versions(c) == [6, 6], 30)
        assert list_stopped(c, "node1") == list_stopped(c, "node2") == [THIRD]


@pytest.mark.slow
def test_change_is_not_committed_locally_because_hbcored_has_stopped_since_its_preview() -> None:
    setup = (
        "from hbcore.admin import dispatch; from hbcore.api.requests.config import ApplyFiles; "
        "args = ApplyFiles(directory='', files={}), dispatch.build_context(None, local_only=False); "
    )

    def evaluate(expression: str) -> str:
        return c.run("node2", sys.executable, "-c", f"{setup}print({expression})").out.strip()

    with start_cluster() as c:
        assert c.hbctl("node1", "group", "stop", VIP, "--yes").code == 0  # so that no address reveals node1
        until(lambda: not any(node["unreachable"] for node in c.status("node2")["nodes"]), 60)
        edit(c, "node2", "new")
        base = evaluate("dispatch.preview_change(*args).base")
        assert base
        stop_hbcored(c, "node2")
        assert evaluate(f"dispatch.apply_change(*args, {base!r}, print).changed") == "False"
