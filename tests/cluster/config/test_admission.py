"""Structural changes happen one at a time, with real daemons and a write ledger.

See docs/design/configuration.md#changes.
"""

from __future__ import annotations

import json
import sys

import pytest

from tests.support.cluster.database import PAIR, PAIR_WITH_WITNESS, DatabaseCluster
from tests.support.cluster.harness import VIP
from tests.support.cluster.queries import until, write_file

pytestmark = pytest.mark.slow

PROFILE = "profile: vm\n"
SECOND = "192.168.100.101"
# No command can be paused between its forecast and its commit, so this omits the forecast.
COMMIT_WITHOUT_FORECAST = f"""
from hbcore.admin.change import commit, preparation
from hbcore.api.errors import ControlError
from hbcore.host.storage.config_versions import VersionStore
from hbcore.paths import get_config_dir

store = VersionStore(get_config_dir())
before = store.read_files()
after = before | dict(haresources=before["haresources"] + b"node2 {SECOND}/24 db\\n")
draft = preparation.prepare(store.config_dir, store, before, after)
try:
    commit.write(draft, "test")
except ControlError as error:
    print(error.code)
"""


def run(c: DatabaseCluster, line: str) -> None:
    result = c.hbctl("node2", *line.split(), "--yes")
    assert result.code == 0, result


def assert_refused(c: DatabaseCluster, line: str, code: str) -> None:
    versions = c.call_api("node2", "versions", 20)
    result = c.hbctl("node2", *line.split(), "--yes", "--json")
    assert (result.code, json.loads(result.out).get("error", {}).get("code")) == (1, code), result
    assert c.call_api("node2", "versions", 20) == versions


def test_group_of_an_unreachable_owner_cannot_be_deleted() -> None:
    with DatabaseCluster(PAIR_WITH_WITNESS, fencing=False, yaml=PROFILE) as c:
        c.start()
        c.wait_serving("node1")
        for node in c.nodes[1:]:
            c.cut_heartbeats("node1", node)
            c.cut_heartbeats(node, "node1")
        until(lambda: c.status("node2")["nodes"][0]["state"] == "offline")
        assert_refused(c, f"group remove {VIP} --no-wait", "change-node-unreachable")
        write_file(c.directory("node2", "log") / "haresources", f"node1 {VIP}/24 db\n")
        assert_refused(c, "config apply /var/log --force", "change-node-unreachable")
        run(c, "resource edit db --stop-timeout 77")
        assert c.sole_writer() == "node1"
        c.heal()
        until(lambda: c.status("node2")["nodes"][0]["state"] == "online")
        run(c, f"group remove {VIP}")
        assert c.sole_writer() is None


def test_addition_waits_for_a_slow_stop_and_is_refused_after_a_failed_one() -> None:
    with DatabaseCluster(PAIR, fencing=False, yaml=PROFILE) as c:
        c.configure("node1", "db-stop-fails")
        c.configure("node2", "db-stop-seconds", 5)
        c.start()
        c.wait_serving("node1")
        run(c, f"group edit {VIP} --drop db --no-wait")
        until(lambda: c.status("node2")["groups"][0]["state"] == "blocked", 60)
        add = f"group add {SECOND}/24 db --prefer node2"
        assert_refused(c, add, "change-stop-failed")
        run(c, "resource edit proxy --stop-timeout 77")
        result = c.run("node2", sys.executable, "-c", COMMIT_WITHOUT_FORECAST, timeout=120)
        assert result.out.strip() == "change-stop-failed", result

        (c.directory("node1", "log") / "db-stop-fails").unlink()
        assert c.run("node1", "/etc/ha.d/resource.d/db", "stop").code == 0
        run(c, f"group cleanup {VIP}")
        run(c, add)
        until(lambda: c.sole_writer() == "node2", 30)
        run(c, f"group remove {SECOND} --no-wait")
        run(c, "group add 192.168.100.102/24 db --prefer node1")
        until(lambda: c.sole_writer() == "node1", 30)
        assert c.starts() == ["node1", "node2", "node1"]
