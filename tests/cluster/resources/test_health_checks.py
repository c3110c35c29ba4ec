"""Health checks of groups and resources on real nodes, judged by the client and by what each node reports."""

from __future__ import annotations

import json
import os
import time
from pathlib import Path
from typing import Any

import pytest

from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import (
    HOST,
    event_codes,
    group_status,
    last_event_id,
    until,
    wait_event,
    wait_events_shared,
    web_pids,
    write_file,
)
from tests.support.cluster.tutorial_setups import SETUPS, write_setup_config

HEADER = "schema: 1\nprofile: vm\n"


def check_states(c: Cluster, node: str) -> dict[str, str]:
    """Return the states of the checks that the node runs, by name."""
    return {check["name"]: check["state"] for check in c.status(node)["checks"]}


def test_resource_check_restarts_the_resource_and_status_shows_every_node() -> None:
    yaml = f"""{HEADER}checks:
  name: {{run: uname -n}}
groups:
  {VIP}:
    checks: [name]
    resources:
      httpd: {{check: {{run: test -s /run/httpd/www/index.html, interval: 0.3, timeout: 10}}}}
"""
    with Cluster() as c:
        for node in HOST:
            write_file(c.directory(node, "config") / "hbcore.yaml", yaml)
        c.start()
        until(lambda: check_states(c, "node1") == {"name": "passing", "httpd": "passing"})
        pids = web_pids(c)
        assert c.run("node1", "rm", "/run/httpd/www/index.html").code == 0  # the start operation writes it again
        wait_event(c, "node1", "resource-failed")
        until(lambda: web_pids(c) not in ([], pids) and check_states(c, "node1").get("httpd") == "passing")
        c.wait_served(by="node1")
        assert event_codes(c, "node1").count("resource-failed") == 1

        wait_events_shared(c)
        status = json.loads(c.hbctl("node2", "status", "--json").out)
        checks = {(check["name"], check["node"]): check for check in status["checks"]}
        assert set(checks) == {("httpd", HOST["node1"]), *(("name", host) for host in HOST.values())}
        assert all(checks["name", host]["output"].endswith(host) for host in HOST.values())
        assert status["groups"][0]["health"] == dict.fromkeys(HOST.values(), "passing")


@pytest.mark.slow
def test_commands_try_a_new_check_once_on_the_node_of_its_service() -> None:
    probe = "#!/bin/sh\necho $HA_CURHOST >>/var/log/tried; echo no such table, password=hunter2; exit 7\n"
    with Cluster() as c:
        for node in HOST:
            write_file(c.directory(node, "config") / "hbcore.yaml", HEADER)
            write_file(c.directory(node, "config") / "probe", probe, 0o755)
        c.start()
        c.wait_served(by="node1")
        wait_events_shared(c)
        until(lambda: all(group_status(c, node)["state"] == "started" for node in HOST))
        pids = web_pids(c)

        def change(node: str, line: str) -> Any:
            return json.loads(c.hbctl(node, *line.split(), "--yes", "--json").out)

        def list_runs(node: str) -> list[str]:
            return c.run(node, "cat", "/var/log/tried").out.split()

        add = "resource check httpd --run /etc/ha.d/probe"
        assert [step["code"] for step in change("node1", f"{add} --dry-run")["steps"]] == ["check-trial"]
        assert not list_runs("node1"), "a preview executes nothing"
        commands = [
            ("node1", add),
            ("node2", add),
            ("node2", f"--socket /run/hbcore/hbcore.sock group check {VIP} --run /etc/ha.d/probe"),
            ("node1", f"group edit {VIP} --resource-check httpd run=/etc/ha.d/probe"),
        ]
        for node, line in commands:
            error = change(node, line)["error"]
            assert error["code"] == "check-trial-failed", error
            assert "no such table" in error["text"] and "hunter2" not in error["text"]
        assert (list_runs("node1"), list_runs("node2")) == ([HOST["node1"]] * len(commands), [])
        assert all((c.directory(node, "config") / "hbcore.yaml").read_text() == HEADER for node in HOST)

        assert change("node2", "resource check httpd --http / --timeout 20s")["changed"]
        assert change("node2", "resource check httpd --tcp 81")["error"]["code"] == "check-trial-failed"
        assert c.hbctl("node1", "maintenance", "on", "--yes").code == 0
        assert change("node2", "resource check httpd --tcp 81")["error"]["code"] == "check-trial-failed"
        assert c.hbctl("node1", "maintenance", "off", "--yes").code == 0
        assert change("node2", "resource check httpd --tcp 81 --fall 1000 --force")["changed"]
        undo_id = change("node2", "resource check httpd --remove")["undo_id"]
        assert change("node2", f"undo {undo_id}")["changed"], "undo restores the failing check"
        assert web_pids(c) == pids


@pytest.mark.slow  # the agent waits for half of its stop timeout before it kills the server
@pytest.mark.needs("apache2", "/usr/lib/ocf/resource.d/heartbeat/apache")
@pytest.mark.skipif(os.geteuid() != 0, reason="Apache changes to its own user")
@pytest.mark.timeout(240)
def test_frozen_apache_is_detected_and_restarted(tmp_path: Path) -> None:
    config = write_setup_config(SETUPS["a"], tmp_path)
    check = f'{{http: "http://{VIP}/", interval: 1, timeout: 1, fall: 2}}'
    (config / "hbcore.yaml").write_text(
        f"{HEADER}groups:\n  {VIP}:\n    resources:\n      apache: {{check: {check}}}\n"
    )
    with Cluster(config=config) as c:
        c.start()
        c.wait_served(by="node1", timeout=60)
        until(lambda: check_states(c, "node1") == {"apache": "passing"})
        frozen, after, frozen_at = web_pids(c), last_event_id(c, "node1"), time.time()
        c.kill("node1", "web", "STOP")
        failure = wait_event(c, "node1", "resource-failed", after)
        assert failure["text_ref"]["args"]["detail"]["code"] == "server-timeout"  # the check, not the agent's monitor
        wait_event(c, "node1", "group-started", after, timeout=120)
        c.wait_served(by="node1")
        print(f"detected after {failure['at'] - frozen_at:.2f} s, serving after {time.time() - frozen_at:.1f} s")
        assert not set(frozen) & set(web_pids(c))
        until(lambda: check_states(c, "node1") == {"apache": "passing"})
