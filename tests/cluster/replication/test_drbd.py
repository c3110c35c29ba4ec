"""MariaDB on real DRBD in User Mode Linux: no fault may lose a write that a client has seen acknowledged.

Judged from outside, by the client's rows, /proc/drbd, the kernels' logs and which node answers for the address. Every
scenario begins and ends with both copies in sync and the group on node1, so consecutive scenarios share their guests.

HBTUI_DRBD_RUNS sets how often the scenarios are run. Each run appends a line to build/drbd-results.txt.
"""

from __future__ import annotations

import itertools
import os
import time
from collections.abc import Callable, Iterator
from contextlib import ExitStack, closing
from functools import partial

import pytest

from hbcore.api.analysis.health import ClusterHealth, evaluate_health
from tests.support.cluster.drbd import DEFAULT_POLICY, GROUP, PROGRAMS, RESOURCE, DrbdCluster, DrbdSetup
from tests.support.cluster.guest_pair import INITDEAD_S, NODES, VIP
from tests.support.cluster.queries import until
from tests.support.cluster.sql_writer import SqlWriter
from tests.support.paths import ROOT

RUNS = int(os.environ.get("HBTUI_DRBD_RUNS", "1"))
RESULTS = ROOT / "build/drbd-results.txt"
SETUPS = {
    "recommended": DrbdSetup(),
    "default": DrbdSetup(policy=DEFAULT_POLICY),
    "unfenced": DrbdSetup(fencing=False),
    "guide": DrbdSetup(systemd=True),
}
TIMEOUT_S, POLL_S = 90, 0.3
NOTICE_S = 5  # for hbcored to notice a change in DRBD's state
MOVE_TIMEOUT_S = 150  # the failback delay, a stop and a start; in a starved guest, MariaDB alone takes most of a minute
TAKEOVER_S = 5  # from the loss of a node until a promotion: the grace period, fencing and a margin
FAILBACK_S = 8  # from the return of a node until a failback begins
# The kernel runs this instead of drbdadm. The guest loses power before it ends.
DELAY_HANDLER = """printf '#!/bin/sh\\nexec sleep 600\\n' >/run/slow && chmod +x /run/slow
printf /run/slow >/sys/module/drbd/parameters/usermode_helper"""
# What systemd does at a shutdown, in the order of the units.
SHUT_DOWN = f"""read -r pid </run/hbcore/hbcored.lock; kill $pid
while kill -0 $pid 2>/dev/null; do sleep 0.2; done
drbdadm down {RESOURCE} && sync"""

pytestmark = [pytest.mark.needs(*PROGRAMS), pytest.mark.timeout(600)]


class Lab:
    """The guests and their client, with the steps and checks that scenarios consist of."""

    def __init__(self, cluster: DrbdCluster, client: SqlWriter) -> None:
        self.cluster, self.client = cluster, client
        self.is_protected = cluster.setup.policy != DEFAULT_POLICY

    def health(self, node: str) -> ClusterHealth:
        return evaluate_health(self.cluster.status(node))

    def reasons(self, node: str) -> set[str]:
        return {reason.code for reason in self.cluster.status(node).groups[0].reasons}

    def count_events(self, code: str) -> int:
        return sum(self.cluster.event_codes(node).count(code) for node in NODES)

    def command(self, node: str, *arguments: str) -> None:
        result = self.cluster.hbctl(node, *arguments, "--yes", "--timeout", str(MOVE_TIMEOUT_S))
        assert result.code == 0, result

    def wait_serving(self, node: str) -> None:
        self.client.wait_for_writes(node, TIMEOUT_S)
        self.cluster.wait_served(node, TIMEOUT_S)
        assert self.cluster.volume(node).roles.startswith("Primary/")

    def wait_lost(self, node: str) -> None:
        """Wait until `node` no longer considers its peer online."""
        until(lambda: any(one.state != "online" for one in self.cluster.status(node).nodes), TIMEOUT_S, POLL_S)

    def wait_initial_state(self) -> None:
        """Wait until node1 runs the group, and nothing but the setup itself would prevent a failover."""
        self.cluster.wait_in_sync(TIMEOUT_S)
        self.client.wait_for_writes("node1", MOVE_TIMEOUT_S)  # this may include a failback
        self.wait_serving("node1")
        expected = set() if self.is_protected else {"why-replica-unconfirmed"}
        expected |= set() if self.cluster.setup.fencing else {"why-replica-peer-unfenced"}
        deadline = time.monotonic() + TIMEOUT_S / 2
        for node in NODES:
            while problems := [p for p in until(partial(self.health, node)).problems if p.code not in expected]:
                assert time.monotonic() < deadline, problems
                time.sleep(POLL_S)

    def repair(self) -> None:
        self.cluster.set_replication_link(up=True)
        self.cluster.set_heartbeat_link(up=True)
        for node in NODES:
            self.cluster.power_on(node)
        self.wait_initial_state()

    def observe(self, seconds: float) -> Iterator[None]:
        """Yield repeatedly for `seconds`, and check that no node reports OK meanwhile. Replication must be down."""
        nodes = [node for node in NODES if self.cluster.is_on(node)]
        until(lambda: all(self.cluster.volume(node).connection != "Connected" for node in nodes), TIMEOUT_S, POLL_S)
        until(lambda: all(self.health(node).state != "ok" for node in nodes), NOTICE_S, POLL_S)
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline:
            assert all(until(partial(self.health, node)).state != "ok" for node in nodes)
            yield
            time.sleep(POLL_S)

    def write_alone(self, node: str, seconds: float = 1) -> None:
        """Let `node` acknowledge writes that its peer does not receive."""
        until(lambda: self.cluster.volume(node).roles == "Primary/Unknown", TIMEOUT_S, POLL_S)
        self.wait_serving(node)
        for _ in self.observe(seconds):
            assert self.cluster.volume(node).roles == "Primary/Unknown"

    def cut_replication(self) -> None:
        self.cluster.set_replication_link(up=False)
        self.write_alone("node1")
        assert all(map(self.cluster.is_on, NODES)), "a replica that can be asked to outdate itself is not fenced"

    def assert_stays_down(self, node: str, *reasons: str, seconds: float = TAKEOVER_S) -> None:
        """Check that `node`, which is alone, does not start the group, and gives one of `reasons`."""
        since, role_changes = time.monotonic(), self.cluster.count_role_changes()
        self.wait_lost(node)
        until(lambda: self.reasons(node) & set(reasons), TIMEOUT_S / 2, POLL_S)
        for _ in self.observe(seconds):
            assert self.cluster.count_role_changes() == role_changes
        assert self.reasons(node) & set(reasons)
        assert self.health(node).state == "critical"
        assert not self.client.list_writes(since)
        assert not self.cluster.owners(since + 1)["owners"]

    def assert_writes_suspended(self, node: str, seconds: float) -> None:
        until(lambda: self.cluster.volume(node).suspended, TIMEOUT_S, POLL_S)
        since = time.monotonic()
        for _ in self.observe(seconds):
            assert self.cluster.volume(node).suspended
        assert not self.client.list_writes(since)

    def fail_over(self) -> None:
        """Switch node1 off while both copies are in sync. Only DRBD's default policy then needs an operator."""
        self.cluster.power_off("node1")
        if not self.is_protected:
            self.assert_stays_down("node2", "why-replica-unconfirmed")
            self.command("node2", "drbd", "promote", GROUP)
        self.write_alone("node2")

    def reboot(self, node: str, survivor: str) -> None:
        fence_count = self.count_events("fenced")
        assert self.cluster.run(node, SHUT_DOWN) == ""
        self.cluster.power_off(node)
        self.write_alone(survivor, TAKEOVER_S)
        self.repair()
        assert self.count_events("fenced") == fence_count


# -- Scenarios ---------------------------------------------------------------------------------------------------------


def power_loss_replica(lab: Lab) -> None:
    role_changes = lab.cluster.count_role_changes()
    lab.cluster.power_off("node2")
    lab.write_alone("node1")
    lab.repair()
    assert lab.cluster.count_role_changes() == role_changes


def stale_failover(lab: Lab) -> None:
    lab.cut_replication()
    lab.cluster.power_off("node1")
    lab.assert_stays_down("node2", "why-replica-stale", "why-replica-unconfirmed")


def old_primary_returns(lab: Lab) -> None:
    """After a refused failover, the old primary resyncs its replica, which can then take over without a cleanup."""
    lab.cut_replication()
    lab.cluster.power_off("node1")
    lab.assert_stays_down("node2", "why-replica-stale", "why-replica-unconfirmed", seconds=0)
    if lab.is_protected:  # its metadata shows that it has the only current copy, so it need not wait for the link
        lab.cluster.power_on("node1")
        lab.write_alone("node1")
    lab.repair()
    lab.fail_over()


def stale_switchover(lab: Lab) -> None:
    lab.cut_replication()
    role_changes, stop_count = lab.cluster.count_role_changes(), lab.count_events("group-stopped")
    for node, command in itertools.product(NODES, (("standby", "node1"), ("group", "move", GROUP, "node2"))):
        result = lab.cluster.hbctl(node, *command, "--yes", "--json")
        assert result.code == 1 and "replica-" in result.out, result
    lab.write_alone("node1")
    lab.repair()
    assert (lab.cluster.count_role_changes(), lab.count_events("group-stopped")) == (role_changes, stop_count)


def stale_failback(lab: Lab) -> None:
    lab.fail_over()
    role_changes = lab.cluster.count_role_changes()
    lab.cluster.set_replication_link(up=False)
    lab.cluster.power_on("node1")
    until(lambda: all(one.state == "online" for one in lab.cluster.status("node1").nodes), TIMEOUT_S, POLL_S)
    lab.write_alone("node2", FAILBACK_S)
    assert lab.cluster.count_role_changes() == role_changes
    assert "why-peer-replica-not-in-sync" in lab.reasons("node2")


def stale_boot(lab: Lab) -> None:
    lab.cluster.power_off("node2")
    lab.write_alone("node1")
    lab.cluster.power_off("node1")
    lab.cluster.power_on("node2")
    reason = "why-replica-unverified" if lab.is_protected else "why-replica-unconfirmed"
    until(lambda: lab.cluster.status("node2"), TIMEOUT_S, POLL_S)
    lab.assert_stays_down("node2", reason, seconds=INITDEAD_S + TAKEOVER_S)


def slow_handler(lab: Lab) -> None:
    """The primary loses power before it has excluded its replica. No write may be acknowledged in between."""
    assert lab.cluster.run("node1", DELAY_HANDLER) == ""
    lab.cluster.set_replication_link(up=False)
    lab.assert_writes_suspended("node1", 1)
    lab.cluster.power_off("node1")
    lab.wait_lost("node2")
    if not lab.cluster.volume("node2").disks.startswith("Outdated/"):
        lab.write_alone("node2")
    else:
        lab.assert_stays_down("node2", "why-replica-stale", "why-replica-unconfirmed")


def reboot_primary(lab: Lab) -> None:
    lab.reboot("node1", survivor="node2")


def reboot_replica(lab: Lab) -> None:
    lab.reboot("node2", survivor="node1")


def partition(lab: Lab) -> None:
    """The nodes lose every connection to each other, but both still reach the client and the fence device."""
    fence_count = len(lab.cluster.fenced)
    lab.cluster.set_replication_link(up=False)
    lab.cluster.set_heartbeat_link(up=False)
    if lab.is_protected:
        (fenced,) = until(lambda: lab.cluster.fenced[fence_count:], TIMEOUT_S)
        (survivor,) = set(NODES) - {fenced}
        lab.write_alone(survivor)
    else:  # node1 goes on writing, so node2 must neither fence it nor take over
        lab.wait_lost("node2")
        lab.write_alone("node1", TAKEOVER_S)
    assert len(lab.cluster.fenced) == fence_count + lab.is_protected


def confirm_replica_off(lab: Lab) -> None:
    lab.cluster.power_off("node2")
    lab.wait_lost("node1")
    lab.assert_writes_suspended("node1", TAKEOVER_S)
    assert lab.health("node1").state == "critical"
    lab.command("node1", "fence", "confirm", "node2")
    lab.write_alone("node1")


def confirm_primary_off(lab: Lab) -> None:
    lab.cluster.power_off("node1")
    lab.assert_stays_down("node2", "why-replica-peer-unfenced")
    lab.command("node2", "fence", "confirm", "node1")
    lab.write_alone("node2")


Scenario = Callable[[Lab], None]


# -- Tests -------------------------------------------------------------------------------------------------------------


class Runner:
    """A scenario runner that reuses its guests until the setup changes or a scenario fails."""

    def __init__(self, directories: pytest.TempPathFactory) -> None:
        self._directories = directories
        self._cleanup = ExitStack()
        self._lab: Lab | None = None

    def close(self) -> None:
        self._lab = None
        self._cleanup.close()

    def _prepare(self, setup: DrbdSetup) -> Lab:
        if self._lab is not None and self._lab.cluster.setup == setup:
            # Repeated failovers would otherwise delay the automatic failback, and then disable it.
            self._lab.cluster.call_api("node2", "act", verb="cleanup", group=GROUP)
            return self._lab
        self.close()
        cluster = self._cleanup.enter_context(DrbdCluster(self._directories.mktemp("drbd"), setup))
        self._lab = Lab(cluster, self._cleanup.enter_context(SqlWriter(partial(cluster.uplink.connect, VIP))))
        self._lab.wait_initial_state()
        return self._lab

    def run(self, setup: str, scenario: Scenario) -> None:
        started_at, verdict, counts = time.monotonic(), "FAILED", ""
        try:
            lab = self._prepare(SETUPS[setup])
            started_at = time.monotonic()
            scenario(lab)
            lab.repair()
            (lost,) = until(lambda: [lab.client.find_lost()])
            counts = f"{len(lab.client.list_writes(started_at))} acknowledged, {len(lost)} lost, "
            assert not lost
            assert not lab.cluster.owners(started_at)["conflicts"]
            verdict = "passed"
        except BaseException:
            self.close()
            raise
        finally:
            RESULTS.parent.mkdir(exist_ok=True)
            with RESULTS.open("a") as results:
                summary = f"{verdict}, {counts}{time.monotonic() - started_at:.0f} s"
                print(time.strftime("%F %T"), setup, f"{scenario.__name__}: {summary}", file=results)


@pytest.fixture(scope="module")
def runner(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Runner]:
    with closing(Runner(tmp_path_factory)) as runner:
        yield runner


def for_each_run(*scenarios: Scenario) -> pytest.MarkDecorator:
    cases = [pytest.param(one, id=f"{one.__name__}-{run + 1}") for run in range(RUNS) for one in scenarios]
    return pytest.mark.parametrize("scenario", cases)


@pytest.mark.needs("/usr/lib/ocf/resource.d/heartbeat/Filesystem", "/lib/systemd/systemd", "dbus-daemon")
def test_stale_replica_is_not_promoted_and_the_service_returns_with_the_primary(runner: Runner) -> None:
    runner.run("guide", stale_failover)


@pytest.mark.slow
@for_each_run(power_loss_replica, old_primary_returns, stale_switchover, stale_failback, stale_boot, slow_handler)
def test_recommended_configuration_loses_no_write(runner: Runner, scenario: Scenario) -> None:
    runner.run("recommended", scenario)


@pytest.mark.slow
@for_each_run(reboot_primary, reboot_replica, partition)
def test_recommended_configuration_fences_only_in_a_partition(runner: Runner, scenario: Scenario) -> None:
    runner.run("recommended", scenario)


@pytest.mark.slow
@for_each_run(old_primary_returns, stale_boot, reboot_primary, partition)
def test_default_policy_loses_no_write_without_confirmation(runner: Runner, scenario: Scenario) -> None:
    runner.run("default", scenario)


@pytest.mark.slow
@for_each_run(confirm_replica_off, confirm_primary_off)
def test_without_fence_device_a_power_loss_waits_for_confirm_off(runner: Runner, scenario: Scenario) -> None:
    runner.run("unfenced", scenario)
