"""Upgrade Debian's Apache under maintenance, with real daemons. Judged by the client and by Apache's process ID."""

from __future__ import annotations

import json
import secrets
import shlex
import time
from pathlib import Path

import pytest

from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import (
    HBCORED,
    HOST,
    event_codes,
    group_status,
    last_event_id,
    until,
    wait_two_way,
    write_file,
)
from tests.support.cluster.tutorial_setups import SETUPS, VIP_RESOURCE, write_setup_config

pytestmark = [pytest.mark.system, pytest.mark.needs("apache2"), pytest.mark.timeout(400)]

PID_FILE = f"/run/apache2-{VIP}.pid"
INIT_SCRIPT = f"""#!/bin/sh
running() {{ [ -s {PID_FILE} ] && kill -0 "$(cat {PID_FILE})" 2>/dev/null; }}
case $1 in
start) running || apache2 -f /etc/ha.d/apache-{VIP}.conf -k start; until running; do sleep 0.1; done ;;
stop) running && kill "$(cat {PID_FILE})"; while running; do sleep 0.1; done ;;
status) running && echo running || {{ echo stopped; exit 3; }} ;;
esac
"""
SCRIPT = "/etc/ha.d/resource.d/site"
ACTIONS = {"resource-failed", "group-stopped", "moving", "claiming", "taken-over", "lapsed", "address-gone"}


def shell(c: Cluster, command: str) -> str:
    result = c.run("node1", "sh", "-c", command)
    assert result.code == 0, result
    return result.out


@pytest.mark.slow
def test_apache_is_upgraded_and_hbcored_restarted_while_the_address_answers(tmp_path: Path) -> None:
    config = write_setup_config(SETUPS["a"], tmp_path)
    write_file(
        config / "ha.cf", f"mcast eth0 225.100.0.1 694 1 0\nnode {' '.join(HOST.values())}\nping 192.168.100.254\n"
    )
    write_file(config / "haresources", f"{HOST['node1']} {VIP_RESOURCE} site\n")
    write_file(config / "authkeys", f"auth 1\n1 sha1 {secrets.token_hex(32)}\n", 0o600)
    (config / "resource.d").mkdir()
    write_file(config / "resource.d/site", INIT_SCRIPT, 0o755)
    settings = f"groups:\n  {VIP}:\n    exclusive: false\n    resources:\n      site: {{monitor_interval: 1}}\n"
    write_file(config / "hbcore.yaml", f"schema: 1\nprofile: vm\n{settings}")
    with Cluster(config=config) as c:
        c.start()
        wait_two_way(c)
        c.wait_served(by="node1", timeout=90)
        until(lambda: c.hbctl("node2", "standby", HOST["node1"], "--dry-run").code == 0, 60)
        began, first_event = time.monotonic(), last_event_id(c, "node2")

        entry = c.hbctl("node2", "maintenance", "on", "--group", VIP, "--json")
        assert entry.code == 0 and json.loads(entry.out)["result"]["ok"], entry
        assert (c.hbctl("node2", "health").code, group_status(c, "node2")["state"]) == (1, "maintenance")
        assert VIP not in shell(c, "nft list ruleset")
        files = shell(c, "cat /etc/ha.d/haresources /etc/ha.d/hbcore.yaml")
        for change in (("--drop", "site"), ("--exclusive", "true")):
            edit = c.hbctl("node1", "group", "edit", VIP, *change, "--yes", "--json")
            assert edit.code == 1 and "group-in-maintenance" in edit.out + edit.err, edit
        assert shell(c, "cat /etc/ha.d/haresources /etc/ha.d/hbcore.yaml") == files
        shell(c, f"{SCRIPT} stop")
        until(lambda: group_status(c, "node2")["reasons"][0]["code"] == "maintenance-partly-running", 30)
        assert c.run("node1", SCRIPT, "status").code == 3
        shell(
            c, f"mkdir -p /var/log/new && cp /usr/sbin/apache2 /var/log/new && PATH=/var/log/new:$PATH {SCRIPT} start"
        )
        assert shell(c, f"readlink /proc/$(cat {PID_FILE})/exe").strip() == "/var/log/new/apache2"
        pid = shell(c, f"cat {PID_FILE}")

        assert c.hbctl("node1", "cluster", "stop", "--yes").code == 0
        until(lambda: c.hbctl("node2", "health").code == 2, 30)
        assert int(shell(c, f"ip -o address show to {VIP}").split("valid_lft ")[1].split("sec")[0]) > 86400
        c.wait_served(by="node1")
        shell(c, f"setsid {shlex.join(HBCORED)} >>/var/log/hbcored.err 2>&1 </dev/null &")
        wait_two_way(c)

        leaving = c.hbctl("node2", "maintenance", "off")
        assert leaving.code == 0, leaving
        assert shell(c, f"cat {PID_FILE}") == pid and VIP in shell(c, "nft list ruleset")
        until(lambda: int(shell(c, f"ip -o address show to {VIP}").split("valid_lft ")[1].split("sec")[0]) < 600)
        report = c.watch(1, since=began)
        print(f"{report['replies']} replies, {report['lost']} lost, longest gap {report['echo']['ms']} ms")
        assert {owner["node"] for owner in report["owners"]} == {"node1"}
        assert all(part["lost"] <= 0 for part in report["undisturbed"]), report
        assert ACTIONS.isdisjoint(event_codes(c, "node2", first_event))

        c.freeze("node1")  # the guard protects the address again
        c.wait_served(by="node2", timeout=60)
