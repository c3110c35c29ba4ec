"""A witness gets no secret, and the servers fence and alert without it.

The witness's name sorts first, so it would have the first turn at both.
"""

from __future__ import annotations

import json
import sys
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from hbcore.host.storage.secret_files import write_secret
from tests.support.cluster.database import DatabaseCluster, Topology
from tests.support.cluster.harness import VIP, RunResult
from tests.support.cluster.queries import until, write_file
from tests.support.paths import ROOT
from tests.support.processes.alert_receiver import read_alerts

pytestmark = pytest.mark.system

WITNESS = "node1"
OWNER = "node2"
STANDBY = "node3"
ALERT_URL = "http://192.168.100.200:8080/CANARY"


@pytest.fixture(scope="module")
def c() -> Iterator[DatabaseCluster]:
    with DatabaseCluster(Topology("witness first", (OWNER, STANDBY), (WITNESS,))) as cluster:
        for node in cluster.nodes:
            config = cluster.directory(node, "config")
            settings = (config / "hbcore.yaml").read_text()
            write_file(config / "hbcore.yaml", settings.replace("fence_lab", "fence_lab, password_file: secrets/bmc"))
            write_file(config / "haresources", f"{OWNER} {VIP}/24 db proxy\n")
        for node in cluster.servers:
            write_secret(cluster.directory(node, "config") / "secrets/bmc", b"CANARYbmc\n")
        cluster.start()
        cluster.wait_healthy()
        argv = (sys.executable, "-m", "hbcore.cli.hbctl", "alert", "add", "ops", "--yes")
        added = cluster.run(OWNER, *argv, stdin=f"{ALERT_URL}\n", timeout=120)
        assert added.code == 0, added
        yield cluster


def find_secrets(c: DatabaseCluster, node: str) -> list[str]:
    return c.run(node, "grep", "-rls", "CANARY", "/etc/ha.d", "/var/log", "/var/lib/hbcore", "/run").out.split()


def is_refused(result: RunResult, code: str) -> bool:
    return result.code == 1 and f'"{code}"' in result.out


def test_witness_is_healthy_without_any_secret(c: DatabaseCluster) -> None:
    until(lambda: c.hbctl(WITNESS, "health").code == 0, 60, interval=1)
    checked = c.hbctl(WITNESS, "config", "check", "--json")
    assert checked.code == 0 and "unusable" not in checked.out, checked
    assert len(find_secrets(c, STANDBY)) == 2
    assert find_secrets(c, WITNESS) == []


def test_only_servers_use_the_fence_devices(c: DatabaseCluster) -> None:
    assert is_refused(c.hbctl(WITNESS, "node", "fence", OWNER, "--dry-run", "--json"), "witness-cannot-fence")
    tested = c.hbctl(OWNER, "fence", "test", "--json")
    assert tested.code == 0, tested
    assert {check["checked_from"] for check in json.loads(tested.out)} == {OWNER, STANDBY}


@pytest.mark.parametrize("options", [(), ("--local",)])
def test_written_out_password_is_not_committed(c: DatabaseCluster, options: tuple[str, ...]) -> None:
    path = c.directory(OWNER, "config") / "hbcore.yaml"
    settings = path.read_text()
    write_file(path, settings + "checks: {login: {http: 'http://app:CANARY@127.0.0.1/'}}\n")
    applied = c.hbctl(OWNER, "config", "apply", *options, "--yes", "--json")
    write_file(path, settings)
    assert is_refused(applied, "witness-sees-command"), applied
    assert find_secrets(c, WITNESS) == []


def test_server_fences_and_alerts_with_the_vote_of_the_witness(c: DatabaseCluster, tmp_path: Path) -> None:
    inbox = tmp_path / "inbox"
    stop = tmp_path / "stop"
    receiver = (sys.executable, str(ROOT / "tests/support/processes/alert_receiver.py"), str(inbox), "2525", "8080")
    with ThreadPoolExecutor(1) as pool:
        pool.submit(c.run, "client", *receiver, str(stop), timeout=300)
        try:
            c.wait_serving(OWNER)
            c.power_off(OWNER)
            until(lambda: STANDBY in c.starts(), 90)
            until(lambda: read_alerts(inbox), 120)
        finally:
            stop.touch()
    assert c.fence_count() == 1
