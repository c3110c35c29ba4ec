"""Interrupt `hbctl cluster migrate pacemaker` at each step, by killing the client or by cutting a node's power.

The group has an IPv4 address, an IPv6 address and the ledger's service, and runs on node1. An interruption "at" a step
comes when node1 has finished it and node2 has begun it. The nodes' own disks keep unsynced data across a power loss.
"""

from __future__ import annotations

import json
import re
import subprocess
from collections.abc import Callable, Iterator
from contextlib import ExitStack, contextmanager, suppress

import pytest

from tests.support.cluster.containers import Container
from tests.support.cluster.migration import (
    LEDGER_GROUP,
    LEDGER_VIP,
    LEDGER_VIP6,
    REQUIREMENTS,
    TIMEOUT_S,
    MigrationCluster,
    run_cluster,
)
from tests.support.cluster.migration_checks import (
    MIGRATE,
    assert_migrated,
    assert_one_manager,
    can_pacemaker_act,
    describe_setup,
    list_units,
    measure_outage_s,
    ping,
    read_cibs,
)
from tests.support.wait import until

pytestmark = REQUIREMENTS
REVERSIBLE_STEPS = ("record", "freeze", "install", "start", "observe", "retire", "prepare", "commit", "verify")
STEPS = (*REVERSIBLE_STEPS, "finish", "cleanup")
STATE_FILE = "/var/lib/hbcore/migration.json"
ALIAS = "/etc/systemd/system/heartbeat.service"
Position = tuple[str, str]  # a step and a node


class ReusedCluster:
    """Keeps a cluster for the next test, as long as each test has returned it to hbcored."""

    def __init__(self, directories: pytest.TempPathFactory) -> None:
        self.stack = ExitStack()
        self._directories = directories
        self._clean: MigrationCluster | None = None

    def take(self) -> MigrationCluster:
        cluster, self._clean = self._clean, None
        if cluster is None:
            self.stack.close()
            cluster = self.stack.enter_context(run_cluster(self._directories.mktemp("cluster"), LEDGER_GROUP))
        cluster.wait_writing(cluster.node1)
        cluster.clear_records()
        return cluster

    @contextmanager
    def expect_no_change(self) -> Iterator[MigrationCluster]:
        """Yield a cluster, and then assert that hbcored alone manages it again, with the files and units it had."""
        c = self.take()
        before = [describe_setup(node) for node in c.nodes]
        yield c
        assert_managed_by_hbcored(c)
        assert [describe_setup(node) for node in c.nodes] == before
        self._clean = c


def assert_managed_by_hbcored(c: MigrationCluster) -> None:
    c.wait_healthy()
    c.wait_writing(c.node1)
    for node in c.nodes:
        assert list_units(node, "active") == {"hbcored"} and not read_cibs(node) and not is_frozen(node)
    assert c.list_holders(LEDGER_VIP) == c.list_holders(LEDGER_VIP6) == ["node1"]


@pytest.fixture(scope="module")
def clusters(tmp_path_factory: pytest.TempPathFactory) -> Iterator[ReusedCluster]:
    reused = ReusedCluster(tmp_path_factory)
    with reused.stack:
        yield reused


def is_frozen(node: Container) -> bool:
    return any(group["maintenance"] != "off" for group in node.status()["groups"])


def has_begun(node: Container, step: str) -> bool:
    """True if the node is at this step, or has just removed its state."""
    with suppress(FileNotFoundError):
        return str(json.loads(node.path(STATE_FILE).read_text())["step"]) == step
    return step != "record"


@contextmanager
def run_until(c: MigrationCluster, is_due: Callable[[Position], bool], *options: str) -> Iterator[Position | None]:
    """Run the command until it announces a step that is due, and yield that. None means that it has succeeded.

    node1 may not have received the step yet, while node2 has begun it. The client is killed when the context ends.
    """
    print("$ hbctl", *MIGRATE, *options)
    with c.admin.start(*MIGRATE, "--json", *options) as client:
        try:
            position = next(filter(is_due, read_positions(client)), None)
            if position is None:
                assert client.wait() == 0
            elif position[1] == "node2":
                with suppress(AssertionError):  # on a stalled machine, a short step can pass unseen
                    until(lambda: has_begun(c.node2, position[0]), 5)
            yield position
        finally:
            client.kill()


def read_positions(client: subprocess.Popen[str]) -> Iterator[Position]:
    assert client.stdout is not None
    for line in client.stdout:
        print(line, end="")
        if line.startswith('{"step"'):
            yield json.loads(line)["step"], json.loads(line)["node"]


def kill_at(c: MigrationCluster, step: str) -> None:
    with run_until(c, lambda position: position == (step, "node2")) as position:
        assert position is not None


def kill_at_every_step(c: MigrationCluster, *options: str) -> list[str]:
    """Repeat the command until it succeeds, and kill it whenever it has come further. Return the steps."""
    seen: list[Position] = []
    while True:
        with run_until(c, lambda position: position not in seen, *options) as position:
            if position is None:
                return list(dict.fromkeys(step for step, _ in seen))
            seen.append(position)
        assert_one_manager(c)


def cut_power_at(c: MigrationCluster, step: str, victim: Container) -> None:
    with run_until(c, lambda position: position == (step, "node2")) as position:
        assert position is not None
        c.rack.switch.power_off(victim)


def boot_again(c: MigrationCluster, victim: Container) -> None:
    """Boot a node that has lost power. If a manager is in control and has to fence it, let that happen first."""
    (survivor,) = (node for node in c.nodes if node is not victim)
    count = len(c.rack.resets)
    is_hbcored_in_control = "hbcored" in list_units(survivor, "active") and not is_frozen(survivor)
    # Recheck the unit, because `is_frozen` returns False if hbcored stops between the two queries.
    is_hbcored_in_control = is_hbcored_in_control and "hbcored" in list_units(survivor, "active")
    if can_pacemaker_act(survivor) or (is_hbcored_in_control and victim is c.node1):
        try:
            until(lambda: (victim.name, "On") in c.rack.resets[count:], TIMEOUT_S, 0.2)
        except AssertionError as error:
            report = "crm_mon --one-shot --fence-history=3; journalctl -n 80 -u pacemaker -u corosync -u hbcored"
            error.add_note(f"{c.rack.resets}\n{survivor.execute(report).stdout}")
            raise
    c.rack.switch.power_on(victim).result()
    if can_pacemaker_act(survivor):  # a node that loses power again before it has rejoined needs no fencing
        online = re.compile(rf'<node name="{victim.name}" [^>]* online="true"')
        until(lambda: online.search(survivor.run("crm_mon --output-as=xml", check=False)), TIMEOUT_S, 0.5)
    assert_one_manager(c)


# -- Back to hbcored ---------------------------------------------------------------------------------------------------


# The other reversible steps are rolled back in the tests below.
@pytest.mark.parametrize("step", ["record", "start", "observe", "verify"])
def test_rollback_restarts_nothing(step: str, clusters: ReusedCluster) -> None:
    with clusters.expect_no_change() as c, ping(c, LEDGER_VIP) as pings, ping(c, LEDGER_VIP6) as pings6:
        kill_at(c, step)
        assert_one_manager(c)
        if step == REVERSIBLE_STEPS[-1]:
            assert len(kill_at_every_step(c, "--rollback")) > 3
        else:
            c.admin.run(*MIGRATE, "--rollback")
    assert c.list_writers() == ["node1"] and c.rack.resets == []
    assert [call for call in c.list_calls() if call[:2] != ("stop", "node2")] == []
    assert max(measure_outage_s(pings), measure_outage_s(pings6)) < 1


@pytest.mark.parametrize(("victim", "step"), [("node1", "freeze"), ("node2", "install"), ("node1", "commit")])
def test_rollback_after_a_power_loss(victim: str, step: str, clusters: ReusedCluster) -> None:
    with clusters.expect_no_change() as c:
        cut_power_at(c, step, getattr(c, victim))
        boot_again(c, getattr(c, victim))
        c.admin.run(*MIGRATE, "--rollback")
    assert victim == "node1" or c.list_writers() == ["node1"]
    assert step == "commit" or all(call.unit == "hbcored.service" for call in c.list_calls())


def test_owner_that_misses_the_rollback_returns_without_acting(clusters: ReusedCluster) -> None:
    with clusters.expect_no_change() as c:
        cut_power_at(c, "retire", c.node1)
        c.node2.run("hbctl cluster migrate pacemaker --rollback --confirm-off node1 --yes")
        c.wait_writing(c.node2)
        c.rack.switch.power_on(c.node1).result()
        assert_one_manager(c)
        c.admin.run(*MIGRATE, "--rollback")
    assert c.list_writers() == ["node1", "node2", "node1"]
    assert all(call.unit == "hbcored.service" for call in c.list_calls())


@pytest.mark.needs("drbdadm")
def test_drbd_is_refused_and_nothing_changes(clusters: ReusedCluster) -> None:
    c = clusters.take()
    hosts = "on node1 { address 192.0.2.1:7788; } on node2 { address 192.0.2.2:7788; }"
    resource = f"resource r0 {{ device minor 0; disk /dev/missing; meta-disk internal; {hosts} }}"
    c.run_everywhere(f"echo '{resource}' >/etc/drbd.conf")
    c.run_everywhere("echo node2 drbddisk::r0 >>/etc/ha.d/haresources")
    c.nodes[0].run("hbctl config apply --yes --no-wait")
    before = [describe_setup(node) for node in c.nodes]
    assert "export-drbd" in json.dumps(c.admin.run_json(*MIGRATE, code=1))
    assert [describe_setup(node) for node in c.nodes] == before
    assert not any(node.path(STATE_FILE).exists() or is_frozen(node) for node in c.nodes)
    c.run_everywhere("sed -i /drbddisk/d /etc/ha.d/haresources")
    c.nodes[0].run("hbctl config apply --yes")
    assert_managed_by_hbcored(c)
    assert c.list_writers() == ["node1"]


def test_interruption_after_retire_is_reported_and_its_rollback_restores_the_alias(clusters: ReusedCluster) -> None:
    with clusters.expect_no_change() as c:
        assert "can crash systemd" in c.node2.run("hbctl system install compat --yes 2>&1")
        assert not c.node2.path(ALIAS).is_symlink()
        c.node2.run("systemctl stop hbcored && hbctl system install compat --yes && systemctl start hbcored")
        c.wait_healthy()
        kill_at(c, "prepare")
        health = c.node1.run("hbctl health --json", check=False)
        assert json.loads(health)["state"] == "CRITICAL"
        assert "alarm-migration" in health
        c.admin.run(*MIGRATE, "--rollback")
        assert c.node2.run("systemctl is-active heartbeat") == "active\n"
        assert not c.node1.path(ALIAS).is_symlink()


# -- On to Pacemaker ---------------------------------------------------------------------------------------------------


def test_client_that_is_killed_at_every_step_resumes_without_an_outage(clusters: ReusedCluster) -> None:
    c = clusters.take()
    with ping(c, LEDGER_VIP) as pings, ping(c, LEDGER_VIP6) as pings6:
        assert kill_at_every_step(c) == list(STEPS)
        assert_migrated(c)
    print(f"outage: IPv4 {measure_outage_s(pings):.2f} s, IPv6 {measure_outage_s(pings6):.2f} s")
    assert max(measure_outage_s(pings), measure_outage_s(pings6)) < 1
    assert c.list_writers() == ["node1"] and c.list_calls() == [] and c.rack.resets == []
    assert not c.admin.run_json(*MIGRATE)["changed"]
    c.node1.run("kill -KILL $(cat /run/db.pid)")
    until(lambda: ("start", "node1", "pacemaker.service") in c.list_calls(), TIMEOUT_S, 0.2)


@pytest.mark.parametrize(("victim", "steps"), [("node1", STEPS[::2]), ("node2", STEPS[1::2])], ids=["owner", "standby"])
def test_power_loss_at_every_other_step_resumes(victim: str, steps: tuple[str, ...], clusters: ReusedCluster) -> None:
    c = clusters.take()
    for step in steps:
        cut_power_at(c, step, getattr(c, victim))
        boot_again(c, getattr(c, victim))
        if step == "record":  # nothing has changed yet, so the command starts over and requires a healthy cluster
            until(lambda: c.admin.run(*MIGRATE, "--dry-run"), TIMEOUT_S, 2, retry_on=(AssertionError,))
    c.admin.run(*MIGRATE)
    assert_migrated(c)
    c.wait_writing(c.node1)
    assert victim == "node1" or c.list_writers() == ["node1"]
    units = [call.unit for call in c.list_calls()]
    assert units == sorted(units), "hbcored has acted after Pacemaker"
    assert {node for node, _ in c.rack.resets} == {victim}


def test_node_can_still_be_fenced_after_it_has_left_and_returned_twice(clusters: ReusedCluster) -> None:
    c = clusters.take()
    c.admin.run(*MIGRATE)
    for standby in ("on", "off") * 2:
        c.node1.execute(f"crm_standby --node node2 --update {standby} && crm_resource --wait").check_returncode()
    c.rack.switch.power_off(c.node2)
    until(lambda: ("node2", "On") in c.rack.resets, 60, 0.2)


@pytest.mark.slow
def test_gates_are_removed_for_pacemaker_and_return_with_a_rollback(clusters: ReusedCluster) -> None:
    def count_gates() -> int:
        return sum("gate" in node.run("systemctl show -P DropInPaths queue") for node in c.nodes)

    c = clusters.take()
    c.run_everywhere(r"printf '[Service]\nExecStart=sleep infinity\n' >/etc/systemd/system/queue.service")
    c.node1.run("hbctl group add systemd:queue --name gated --prefer node1 --yes")
    c.wait_healthy()
    kill_at(c, "prepare")
    assert count_gates() == 0
    assert c.admin.run(*MIGRATE, "--rollback")
    until(lambda: count_gates() == 2, TIMEOUT_S, 0.5)
    assert [node.execute("systemctl restart queue").returncode for node in c.nodes] == [0, 1]
    c.wait_healthy()
    assert c.admin.run(*MIGRATE)
    c.node1.run(f"timeout {TIMEOUT_S} systemctl stop pacemaker")
    until(lambda: c.node2.execute("systemctl is-active queue").returncode == 0, TIMEOUT_S, 1)
