"""A virtual IP follows real Patroni on three servers, with the `http` checks of the recipe of release 1.0.0.

The lab's ARP observer tells where the address is, and PostgreSQL's log when a node was promoted. For a longer run, set
HBTUI_PATRONI_SWITCHOVERS and HBTUI_PATRONI_POWER_LOSSES. `pytest -s` shows the measured delays.
"""

from __future__ import annotations

import json
import os
import re
import time
from collections.abc import Iterator
from datetime import UTC, datetime
from pathlib import Path
from tempfile import TemporaryDirectory

import msgspec
import pytest
import yaml

from hbcore.api.analysis.health import evaluate_health
from hbcore.api.schema.status import ClusterStatus
from tests.support.cluster.harness import TUTORIAL, VIP, Cluster
from tests.support.cluster.majority import HA_CF, NODES
from tests.support.cluster.queries import HBCORED, until
from tests.support.cluster.tutorial_setups import copy_with_strong_key
from tests.support.paths import ROOT

pytestmark = [pytest.mark.slow, pytest.mark.exclusive, pytest.mark.needs("patroni", "etcd", "pg_virtualenv", "curl")]

SWITCHOVERS = int(os.environ.get("HBTUI_PATRONI_SWITCHOVERS", "2"))
POWER_LOSSES = int(os.environ.get("HBTUI_PATRONI_POWER_LOSSES", "1"))
HBCORE_YAML = """schema: 1
profile: vm
checks:
  pg-leader: {http: "http://127.0.0.1:8008/primary", interval: 1, timeout: 3, rise: 1, fall: 1, leader: true}
  pg-http: {http: "http://127.0.0.1:8008/health", interval: 1, timeout: 3, rise: 1}
groups:
  192.168.100.100: {name: pg, checks: [pg-leader, pg-http], all_fail: stop}
"""
FILES = {"haresources": f"node1 {VIP}/24/eth0\n", "hbcore.yaml": HBCORE_YAML}
# Each of the recipe's shell variables becomes a placeholder with its name.
RECIPE = (ROOT / "docs/recipes/patroni.md").read_text().replace("$", "")
FILES.update(re.findall(r"^cat >/etc/\S+/(\S+) <<END\n(.*?)^END", RECIPE, re.MULTILINE | re.DOTALL))
FILES["config.yml"] = FILES["config.yml"].replace("mode: required", "mode: 'off'")  # the lab's nodes have no watchdog
POSTGRESQL = yaml.safe_load(FILES["config.yml"])["postgresql"]
MAX_DELAY_S = yaml.safe_load(FILES["hbcore.yaml"])["checks"]["pg-leader"]["interval"] + 1.0
TIMEOUT_S = 90.0
PROMOTION = re.compile(r"^(\S+ \S+) UTC \[\d+\] LOG:  received promote request$", re.MULTILINE)
# Does the work of the packages' systemd units. The data is in /var/log, which survives a power loss.
BOOT_SCRIPT = """set -e
name=$(uname -n)
fill() { sed "s/NODE_NAME/$name/; s/NODE_IP/192.168.100.${name#node}/" /etc/ha.d/$1; }
start() { user=$1; shift; TZ=UTC setpriv --reuid $user --regid $user --init-groups "$@" >>/var/log/$user.log 2>&1 & }
mount -t tmpfs shm /dev/shm
install -d -o postgres -g postgres /var/log/data-postgresql /run/postgresql
install -d -o etcd -g etcd /var/log/data-etcd
ln -s /var/log/data-postgresql /var/lib/postgresql
ln -s /var/log/data-etcd /var/lib/etcd
rm /etc/patroni && mkdir /etc/patroni && fill config.yml >/etc/patroni/config.yml
(start etcd env $(fill etcd) etcd)
(export HOME=/var/lib/postgresql PYTHONPATH=; start postgres patroni /etc/patroni/config.yml)
exec "$@"
"""


@pytest.fixture
def patroni(tmp_path: Path) -> Iterator[Cluster]:
    config = copy_with_strong_key(tmp_path, TUTORIAL)
    for name, text in {"ha.cf": HA_CF, **FILES}.items():
        (config / name).write_text(text)
    command = ("sh", "-c", BOOT_SCRIPT, "boot", *HBCORED)
    # The databases do not fit in the lab's tmpfs, and are too large for pytest to keep.
    with TemporaryDirectory(dir=tmp_path) as disk, Cluster(command, config, NODES, Path(disk)) as c:
        c.start()
        yield c


def find_roles(c: Cluster) -> dict[str, str] | None:
    """Return the node for each of Patroni's roles, or None unless all three run on the same timeline."""
    result = c.run("client", "curl", "-fsm", "5", f"http://{VIP}:8008/cluster")
    members = json.loads(result.out)["members"] if result.code == 0 else []
    roles = {member["role"]: member["name"] for member in members if member["state"] in ("running", "streaming")}
    is_complete = roles.keys() == {"leader", "sync_standby", "replica"}
    return roles if is_complete and len({member.get("timeline") for member in members}) == 1 else None


def wait_healthy(c: Cluster) -> dict[str, str]:
    """Wait until Patroni is complete and every node reports OK, and return the roles."""
    roles = until(lambda: find_roles(c), TIMEOUT_S, 0.3)
    until(lambda: all(get_health(c, node) == "ok" for node in NODES), TIMEOUT_S, 0.2)
    return roles


def get_health(c: Cluster, node: str) -> str:
    return evaluate_health(msgspec.convert(c.status(node, timeout=10), ClusterStatus)).state


def query(c: Cluster, sql: str) -> str | None:
    """Run SQL from the client through the virtual IP. Return the output, or None if it fails."""
    password = POSTGRESQL["authentication"]["superuser"]["password"]
    target = f"host={VIP} user=postgres password={password} connect_timeout=5"
    result = c.run("client", f"{POSTGRESQL['bin_dir']}/psql", "-XAtq", target, "-c", sql)
    return result.out.strip() if result.code == 0 else None


def find_promotion(c: Cluster, since: float) -> tuple[str, float] | None:
    """Return the node that PostgreSQL promoted after `since`, and the time, both by `time.monotonic()`."""
    offset = time.time() - time.monotonic()
    for node in NODES:
        for stamp in PROMOTION.findall((c.directory(node, "log") / "postgres.log").read_text()):
            if (at := datetime.fromisoformat(stamp).replace(tzinfo=UTC).timestamp() - offset) > since:
                return node, at
    return None


@pytest.mark.timeout(900)
def test_address_follows_the_leader(patroni: Cluster) -> None:
    c, delays = patroni, []
    roles = wait_healthy(c)
    assert query(c, "CREATE TABLE writes (step int PRIMARY KEY)") is not None
    observed_until = time.monotonic()
    for step, fault in enumerate(["switchover"] * SWITCHOVERS + ["power loss"] * POWER_LOSSES):
        old = roles["leader"]
        if step < 2:  # a pin must not hold the address back; one of two leaders is not the preferred node
            assert c.hbctl(old, "group", "move", "pg", old, "--yes").code == 0
        started = time.monotonic()
        if fault == "switchover":
            options = ("--leader", old, "--candidate", roles["sync_standby"], "--force")
            result = c.run(old, "patronictl", "-c", "/etc/patroni/config.yml", "switchover", *options, timeout=60)
            assert result.code == 0, result
        else:
            c.power_off(old)
            until(lambda: get_health(c, roles["replica"]) == "critical")  # noqa: B023
        new, promoted_at = until(lambda: find_promotion(c, started), TIMEOUT_S, 0.2)  # noqa: B023
        if fault == "power loss":
            c.power_on(old)
        insert = f"INSERT INTO writes VALUES ({step}) ON CONFLICT DO NOTHING; SELECT pg_read_file('/etc/hostname')"  # noqa: S608
        assert until(lambda: query(c, insert), TIMEOUT_S, 0.3) == new != old  # noqa: B023
        roles = wait_healthy(c)
        report = c.call_lab("report", since=observed_until)
        observed_until = report["until"]
        assert not report["two_owners"], report["conflicts"]
        assert [period["node"] for period in report["owners"]] == [old, new]
        delays.append(report["owners"][-1]["from"] - promoted_at)
        print(
            f"{fault}: {old} -> {new}, promoted after {promoted_at - started:.1f} s, address {delays[-1]:+.2f} s; "
            f"longest stall of the machine {c.stalls.longest_ms(started, observed_until):.0f} ms"
        )
    assert query(c, "SELECT count(*) FROM writes") == str(len(delays))
    assert max(delays) <= MAX_DELAY_S, delays
