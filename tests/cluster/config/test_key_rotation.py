"""`hbctl cluster rotate-key` with real daemons: the nodes get new keys, keep their peers, and never log a key."""

from __future__ import annotations

import contextlib
import time
from collections.abc import Iterator, Sequence
from pathlib import Path

import pytest

from hbcore.admin.channel import RemoteChannel
from hbcore.admin.cluster_nodes import ClusterNodes
from hbcore.admin.dispatch import ProgressCallback
from hbcore.admin.key_rotation import plan_rotation
from hbcore.api.client.target import ConnectionTarget
from hbcore.api.errors import ControlError
from hbcore.api.requests.base import ChangeRequest
from hbcore.api.requests.config_files import InstallFiles
from hbcore.api.requests.host import DescribeNode
from hbcore.api.schema.changes import ApplyResult
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.membership import HA_CF, NODES, wait_members, write_config
from tests.support.cluster.node_ssh import set_up_ssh
from tests.support.cluster.queries import (
    HOST,
    alarms,
    assert_no_event,
    assert_nothing_lost,
    event_codes,
    last_event_id,
    read_ha_log,
    until,
    wait_event,
    wait_two_way,
    write_file,
)

STEPS = 3


@pytest.mark.needs("sshd", "ssh", "ssh-keygen")
def test_rotation_replaces_weak_key_on_both_nodes_without_peer_loss() -> None:
    with Cluster() as c:
        c.start()
        c.wait_served(by="node1")
        result = set_up_ssh(c, "node1", {"node2": HOST["node2"]})("cluster", "rotate-key")
        assert result.code == 0, result
        texts = {(c.directory(node, "config") / "authkeys").read_text() for node in HOST}
        (text,) = texts
        assert text.startswith("auth 1\n1 sha256 ") and len(text.split()[-1]) == 64 and len(text.splitlines()) == 2
        for node in HOST:
            assert event_codes(c, node).count("authkeys-reloaded") == 3
            assert_no_event(c, node, {"peer-lost"})
            assert text.split()[-1] not in read_ha_log(c, node) + result.out + result.err


@pytest.mark.slow
@pytest.mark.needs("sshd", "ssh", "ssh-keygen")
def test_removed_node_loses_its_keys_or_leaves_an_alarm() -> None:
    def list_alarmed(*nodes: str) -> list[str]:
        return [node for node in nodes if "alarm-keys-not-rotated" in alarms(c, node)]

    def read_keys(node: str) -> set[str]:
        return {(c.directory(node, "config") / name).read_text() for name in ("authkeys", "tunnel.key")}

    with Cluster(nodes=NODES[:4]) as c:
        write_config(c, NODES[:4])
        c.start(*NODES[:4])
        wait_members(c, *NODES[:4])
        hbctl = set_up_ssh(c, "node1", {"node2": "node2"})
        assert c.hbctl("node4", "cluster", "stop").code == 0
        result = hbctl("node", "remove", "node4", "--yes")  # node3 has no sshd
        assert result.code == 0 and "could not be rotated" in result.out and read_keys("node1") == read_keys("node4")
        c.power_off("node3")
        c.power_on("node3")
        wait_members(c, *NODES[:3])
        until(lambda: list_alarmed(*NODES[:3]) == list(NODES[:3]))

        assert c.hbctl("node3", "cluster", "stop").code == 0
        result = hbctl("node", "remove", "node3", "--yes")
        assert result.code == 0 and "remain valid" not in result.out, result
        assert read_keys("node1") == read_keys("node2") and not read_keys("node1") & read_keys("node3")
        until(lambda: not list_alarmed("node1", "node2"))
        c.wait_served(by="node1")


class InterruptedChannel(RemoteChannel):
    """A channel that fails between authkeys and the credential once `writes`, which all nodes share, is exhausted."""

    def __init__(self, socket: str, writes: Iterator[int]) -> None:
        super().__init__(ConnectionTarget(socket=Path(socket)), "", False, None)
        self._writes = writes

    def apply(
        self, request: ChangeRequest, base: str, on_progress: ProgressCallback, *, reason: str = "", wait: bool = True
    ) -> ApplyResult:
        if next(self._writes, None) is not None:
            return super().apply(request, base, on_progress)
        assert isinstance(request, InstallFiles)
        part = InstallFiles(files={"authkeys": request.files["authkeys"]}, reload_keys=True)
        assert super().apply(part, self.preview(part).base, on_progress).refusal is None
        raise ControlError("lost", "connection lost")


def rotate(c: Cluster, nodes: Sequence[str], first: str, write_count: int) -> ApplyResult:
    writes = iter(range(write_count))
    with contextlib.ExitStack() as stack:
        channels = ClusterNodes(first, {}, {}, {})
        for node in nodes:
            channel = InterruptedChannel(c.socket(node), writes)
            channels.channels[node] = stack.enter_context(contextlib.closing(channel))
        channels.descriptions[first] = channels.channels[first].query(DescribeNode())
        return plan_rotation(channels).apply(lambda message: None)


@pytest.mark.slow
@pytest.mark.timeout(900)
@pytest.mark.parametrize("has_witness", [True, False], ids=["witness", "three files"])
def test_rotation_that_is_interrupted_at_any_write_keeps_service_and_administration(has_witness: bool) -> None:
    nodes = NODES[:3] if has_witness else NODES[:2]
    with Cluster(nodes=nodes) as c:
        write_config(c, nodes, f"{HA_CF}keepalive 500ms\ndeadtime 5\n")
        for node in nodes:
            if has_witness:
                write_file(c.directory(node, "config") / "hbcore.yaml", "schema: 1\nwitness: [node3]\n")
            else:
                (c.directory(node, "config") / "tunnel.key").unlink()
        c.start(*nodes)
        c.wait_served(by="node1")
        wait_members(c, *nodes)
        started = time.monotonic()
        total = STEPS * len(nodes)
        for write_count in range(total + 1):
            server = nodes[write_count % 2]
            assert (rotate(c, nodes, server, write_count).refusal is None) is (write_count == total)
            changed = c.hbctl(server, "group", "edit", VIP, "--name", f"web{write_count}", "--yes", "--json")
            if has_witness or write_count >= len(nodes):
                assert changed.code == 0, changed
                for node in nodes:
                    assert f"web{write_count}" in (c.directory(node, "config") / "hbcore.yaml").read_text()
            else:
                assert '"tunnel-no-credential"' in changed.out, changed
        assert_nothing_lost(c.report(started))
        for node in nodes:
            assert_no_event(c, node, {"peer-lost", "tunnel-process-exited"})


@pytest.mark.system
def test_key_that_is_replaced_on_one_node_is_not_loaded() -> None:
    with Cluster() as c:
        c.start()
        c.wait_served(by="node1")
        wait_two_way(c)
        write_file(c.directory("node2", "config") / "authkeys", f"auth 1\n1 sha256 {'5a' * 32}\n")
        for signal in ("HUP", "USR2"):
            after = last_event_id(c, "node2")
            c.kill("node2", "pulse", signal)
            wait_event(c, "node2", "reload-keys-incompatible", after)
            wait_two_way(c)
