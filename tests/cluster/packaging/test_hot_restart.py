"""Hot restart, as in an upgrade: a new hbcored replaces the old one without losing a heartbeat, request or service.

Judged by the client, the nodes' events and an audit of the shared cluster after each test.
"""

from __future__ import annotations

import json
import os
import signal
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from tests.support.cluster.audit import Auditor
from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import (
    HOST,
    assert_no_split_brain,
    assert_nothing_lost,
    assert_one_owner,
    event_codes,
    events,
    group_status,
    last_event_id,
    peer_contact,
    reset_cluster,
    start_hbcored,
    until,
    wait_event,
    wait_two_way,
    write_file,
)

pytestmark = pytest.mark.needs("nft")
TURNS = 4  # each node replaces an hbcored that was booted, and one that was itself a successor


@pytest.fixture
def c(shared: tuple[Cluster, Auditor]) -> Iterator[Cluster]:
    c, auditor = shared
    reset_cluster(c)
    yield c
    reset_cluster(c)
    auditor.check()


def hot_restart(c: Cluster, node: str) -> None:
    """Trigger a hot restart and wait until the new pulse and its daemon are running."""
    (old,), daemon = c.pids(node, "pulse"), c.pids(node, "daemon")
    c.kill(node, "pulse", "USR2")
    until(lambda: len(c.pids(node, "pulse")) == 1 and old not in c.pids(node, "pulse"))
    until(lambda: c.pids(node, "daemon") not in ([], daemon))
    wait_event(c, node, "daemon-reloaded")


@pytest.mark.slow
def test_repeated_hot_restarts_lose_no_requests(c: Cluster) -> None:
    """The nodes restart in turn. No group may move, and neither node may lose contact with its peer."""
    peers = {node: next(n for n in HOST if n != node) for node in HOST}
    started_at = time.monotonic()
    with assert_no_split_brain(c):
        for turn in range(TURNS):
            node = ("node1", "node2")[turn % 2]
            after = last_event_id(c, peers[node])
            hot_restart(c, node)
            codes = {e["code"] for e in events(c, peers[node], after)}
            assert not codes & {"peer-lost", "peer-one-way", "peer-restarted", "taken-over"}, codes
    report = c.report(started_at)
    elapsed = time.monotonic() - started_at
    print(
        f"{TURNS} restarts in {elapsed:.0f} s: {report['lost']} of {report['sent']} answers lost, longest gap "
        f"{report['echo']['ms']} ms; {report['pages_lost']} of {report['fetches']} pages lost"
    )
    assert_nothing_lost(report)
    assert not {"lapsed", "lease-expired-stall", "moving"} & set(event_codes(c, "node1"))
    assert group_status(c, "node1")["node"] == HOST["node1"]


@pytest.mark.system
def test_hot_restart_loads_a_valid_configuration_and_rejects_an_invalid_one(c: Cluster) -> None:
    ha_cf = c.directory("node2", "config") / "ha.cf"
    original = ha_cf.read_text()
    before = last_event_id(c, "node1")
    try:
        write_file(ha_cf, original + "keepalive 200ms\n")
        hot_restart(c, "node2")
        wait_event(c, "node1", "config-mismatch", before)
        write_file(ha_cf, original + "keepalve 200ms\n")
        (pulse,) = c.pids("node2", "pulse")
        after = last_event_id(c, "node2")
        c.kill("node2", "pulse", "USR2")
        wait_event(c, "node2", "reload-failed", after)
        assert c.pids("node2", "pulse") == [pulse]
    finally:
        write_file(ha_cf, original)
        hot_restart(c, "node2")
    wait_two_way(c)


def is_idle(c: Cluster, excluded: set[int]) -> bool:
    """True if node1's pulse and daemon processes, except `excluded`, are neither running nor runnable for 0.5 s."""

    def sample() -> dict[int, list[str]]:
        pids = {*c.pids("node1", "pulse"), *c.pids("node1", "daemon")} - excluded
        stats = {pid: Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split() for pid in pids}
        return {pid: [stat[0], *stat[11:13]] for pid, stat in stats.items()}

    before = sample()
    time.sleep(0.5)
    return sample() == before and {state for state, *_ in before.values()} <= {"S", "T"}


def stop_daemon_with_successor_ready(c: Cluster, pulse: int, daemon: int) -> int:
    """Start a successor, suspend the old daemon before it learns that the successor is ready, and return the new PID.

    Pulse reports a suspended daemon as alive for only 5 s. The successor's daemon is therefore allowed to finish
    loading first, however long that takes.
    """
    c.kill("node1", "pulse", "USR2")
    until(lambda: len(c.pids("node1", "daemon")) == 2, interval=0.005)
    (successor,) = set(c.pids("node1", "pulse")) - {pulse}
    os.kill(successor, signal.SIGSTOP)
    until(lambda: is_idle(c, {pulse, daemon}), 60)
    os.kill(daemon, signal.SIGSTOP)
    os.kill(successor, signal.SIGCONT)
    until(lambda: is_idle(c, {pulse}), 60)
    return successor


@pytest.mark.system
def test_daemon_crash_cancels_a_pending_hot_restart(c: Cluster) -> None:
    """The successor is ready, but the daemon dies before it can agree."""
    started_at = time.monotonic()
    (pulse,) = c.pids("node1", "pulse")
    (daemon,) = c.pids("node1", "daemon")
    stop_daemon_with_successor_ready(c, pulse, daemon)
    os.kill(daemon, signal.SIGKILL)
    assert "70 MB" in wait_event(c, "node1", "reload-process-died")["text"], (
        "the replacement daemon must log the cancellation"
    )
    until(lambda: c.pids("node1", "pulse") == [pulse])
    assert_nothing_lost(c.report(started_at))


@pytest.mark.system
def test_hbctl_restart_reports_the_new_pid_or_the_failure(c: Cluster) -> None:
    result = c.hbctl("node1", "system", "reload", "--json")
    reply = json.loads(result.out)
    assert result.code == 0 and c.run("node1", "cat", "/run/hbcore/hbcored.lock").out.strip() == str(reply["new_pid"])
    wait_event(c, "node1", "daemon-reloaded")
    ha_cf = c.directory("node1", "config") / "ha.cf"
    original = ha_cf.read_text()
    try:
        write_file(ha_cf, original + "keepalve 200ms\n")
        result = c.hbctl("node1", "system", "reload")
        assert result.code == 1 and "hbcored was not reloaded" in result.err
    finally:
        write_file(ha_cf, original)


@pytest.mark.slow
def test_reload_fails_if_pulse_crashes_and_succeeds_when_repeated(c: Cluster) -> None:
    (pulse,) = c.pids("node2", "pulse")
    with ThreadPoolExecutor(1) as pool:
        reloading = pool.submit(c.hbctl, "node2", "system", "reload", "--json")
        until(lambda: len(c.pids("node2", "pulse")) == 2, interval=0.005)
        os.kill(pulse, signal.SIGKILL)
    result = reloading.result()
    assert result.code == 1
    assert json.loads(result.out)["error"]["code"] == "restart-crashed"
    assert c.hbctl("node2", "system", "reload").code == 0


@pytest.mark.slow
@pytest.mark.parametrize("signum", [signal.SIGCONT, signal.SIGKILL], ids=["takes-over", "dies"])
def test_reload_is_repeated_after_a_successor_that_has_read_the_files_earlier(c: Cluster, signum: int) -> None:
    (pulse,) = c.pids("node2", "pulse")
    os.kill(pulse, signal.SIGUSR2)
    until(lambda: len(c.pids("node2", "daemon")) == 2, interval=0.005)
    (earlier,) = set(c.pids("node2", "pulse")) - {pulse}
    os.kill(earlier, signal.SIGSTOP)
    with ThreadPoolExecutor(1) as pool:
        reloading = pool.submit(c.hbctl, "node2", "system", "reload")
        time.sleep(3)  # for hbctl to send its signal
        os.kill(earlier, signum)
    assert reloading.result().code == 0
    until(lambda: {pulse, earlier}.isdisjoint(c.pids("node2", "pulse")))


@pytest.mark.slow
def test_reload_fails_at_once_if_hbcored_exits(c: Cluster) -> None:
    with ThreadPoolExecutor(1) as pool:
        reloading = pool.submit(c.hbctl, "node2", "system", "reload", "--json")
        until(lambda: len(c.pids("node2", "pulse")) == 2, interval=0.005)
        c.kill("node2", "daemon", "STOP")  # or it would replace pulse
        c.kill("node2", "pulse")
        c.kill("node2", "daemon")
    result = reloading.result()
    start_hbcored(c, "node2")
    assert json.loads(result.out)["error"]["code"] == "no-daemon"


@pytest.mark.slow
def test_killed_successor_leaves_the_old_hbcored_running(c: Cluster) -> None:
    started_at = time.monotonic()
    (pulse,) = c.pids("node1", "pulse")
    after = last_event_id(c, "node1")
    c.kill("node1", "pulse", "USR2")
    (successor,) = until(lambda: [p for p in c.pids("node1", "pulse") if p != pulse], interval=0.005)
    os.kill(successor, 9)
    wait_event(c, "node1", "reload-failed", after)
    assert c.pids("node1", "pulse") == [pulse]
    assert_nothing_lost(c.watch(0.5, since=started_at))


@pytest.mark.slow
def test_approval_for_a_dead_successor_does_not_apply_to_the_next_one(c: Cluster) -> None:
    """The second successor has not read its configuration. If it took over and died, no hbcored would remain."""
    started_at = time.monotonic()
    (pulse,), (daemon,) = c.pids("node1", "pulse"), c.pids("node1", "daemon")
    os.kill(stop_daemon_with_successor_ready(c, pulse, daemon), signal.SIGKILL)
    until(lambda: c.pids("node1", "pulse") == [pulse], interval=0.005)
    c.kill("node1", "pulse", "USR2")
    (second,) = until(lambda: set(c.pids("node1", "pulse")) - {pulse}, interval=0.005)
    os.kill(second, signal.SIGSTOP)
    os.kill(daemon, signal.SIGCONT)
    until(lambda: daemon not in c.pids("node1", "daemon"))
    until(lambda: c.pids("node1", "daemon"))
    os.kill(second, signal.SIGKILL)
    until(lambda: c.pids("node1", "pulse") == [pulse])
    wait_event(c, "node1", "reload-process-died")
    assert_nothing_lost(c.report(started_at))


@pytest.mark.slow
def test_repeated_sigusr2_never_terminates_hbcored() -> None:
    """Signals also arrive after a successor has taken over but before it handles them."""
    signal_loop = "for i in $(seq 100); do kill -USR2 $(cat /run/hbcore/hbcored.lock); sleep 0.02; done"
    with Cluster() as c:
        c.start()
        c.wait_served(by="node1")
        started_at = time.monotonic()
        c.run("node1", "sh", "-c", signal_loop)
        until(lambda: peer_contact(c, "node1") == "two-way", 30)
        until(lambda: "daemon-reloaded" in event_codes(c, "node1"))
        assert_one_owner(c.report(started_at))
        until(lambda: group_status(c, "node1")["node"] == HOST["node1"])
        assert "taken-over" not in event_codes(c, "node2")
