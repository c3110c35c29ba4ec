"""An operator without root sends odd input and too many commands to a real daemon."""

from __future__ import annotations

import os
import shutil
import sys
from collections.abc import Iterator

import pytest

from hbcore.api.client.public import ControlError, connect
from hbcore.api.schema.actions import Action
from hbcore.api.server.log_quota import MAX_COMMANDS_PER_MINUTE
from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import wait_event
from tests.support.cluster.switchover_scenario import TEMPLATE

pytestmark = [
    pytest.mark.slow,
    pytest.mark.needs("setpriv"),
    pytest.mark.skipif(os.geteuid() != 0, reason="needs root"),
]
BOOT = f"rm /etc/group; echo haclient:x:901: >/etc/group; exec {sys.executable} -m hbcore.cli.hbcored"
# The interpreter and the checkout may be in root's home directory.
READ_ALL = ("--inh-caps=+dac_read_search", "--ambient-caps=+dac_read_search")
AS_OPERATOR = ("setpriv", "--reuid=65534", "--regid=901", "--clear-groups", *READ_ALL)


@pytest.fixture(scope="module")
def c(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Cluster]:
    config = shutil.copytree(TEMPLATE, tmp_path_factory.mktemp("operator") / "ha.d")
    for path in (config / "ha.cf", config / "haresources"):
        path.write_text(path.read_text().replace(".xiaofei.com", ""))
    with Cluster(("sh", "-c", BOOT), config, ("node1", "node2")) as cluster:
        cluster.start()
        cluster.wait_served("node1")
        yield cluster


@pytest.mark.parametrize(
    ("target", "count"), [("config", 60), ("importer", 150), ("requests", 150), ("cli", 150), ("api", 500)]
)
def test_odd_input_causes_no_exception_and_no_hang(c: Cluster, target: str, count: int) -> None:
    daemon = c.pids("node1", "daemon")
    fuzzer = (sys.executable, "-m", "tests.support.processes.fuzzer", target, str(count))
    result = c.run("node1", *AS_OPERATOR, *fuzzer, timeout=110)
    assert result.code == 0, result.err
    accepted, refused = map(int, result.out.split()[-2:])
    assert accepted and refused
    assert c.pids("node1", "daemon") == daemon


async def test_command_after_a_flood_of_acknowledgments_is_recorded(c: Cluster) -> None:
    acknowledgment = Action(verb="acknowledge", alarm="x y")
    async with connect(c.socket("node2"), role="operator") as client:
        for _ in range(MAX_COMMANDS_PER_MINUTE):
            await client.execute_action(acknowledgment)
        assert (await client.execute_action(Action(verb="standby", node="node2", reason="marker"))).accepted
        with pytest.raises(ControlError) as error:
            await client.execute_action(acknowledgment)
    assert error.value.code == "too-many-commands"
    assert wait_event(c, "node2", "asked-standby")["actor"]["reason"] == "marker"
