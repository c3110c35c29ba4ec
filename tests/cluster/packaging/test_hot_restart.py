"""A new hbcored in the place of the old one, as by an upgrade: nobody misses a beat, an answer or a service."""

from __future__ import annotations

import json
import os
import signal
import time
from collections.abc import Iterator
from pathlib import Path

import pytest

from tests.support.cluster.audit import Auditor
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import (
    GROUP,
    HOST,
    assert_no_split_brain,
    assert_nothing_lost,
    assert_one_owner,
    event_codes,
    events,
    group_status,
    has_address,
    last_event_id,
    peer_contact,
    read_ha_log,
    reset_cluster,
    until,
    wait_event,
    wait_two_way,
    web_pids,
    write_file,
)

pytestmark = pytest.mark.needs("nft")
TURNS = 20


@pytest.fixture
def c(shared: tuple[Cluster, Auditor]) -> Iterator[Cluster]:
    c, auditor = shared
    reset_cluster(c)
    yield c
    reset_cluster(c)
    auditor.check()


def succeed(c: Cluster, node: str) -> None:
    """Returns when the new pulse and its daemon serve."""
    (old,), daemon = c.pids(node, "pulse"), c.pids(node, "daemon")
    c.kill(node, "pulse", "USR2")
    until(lambda: len(c.pids(node, "pulse")) == 1 and old not in c.pids(node, "pulse"))
    until(lambda: c.pids(node, "daemon") not in ([], daemon))
    wait_event(c, node, "daemon-resumed")


@pytest.mark.slow
@pytest.mark.timeout(600)  # two Pythons begin each time: 40 s alone, minutes beside busy neighbours
def test_twenty_restarts_lose_no_answer(c: Cluster) -> None:
    """On both nodes in turn: the page stays up, no address changes its owner, no group moves, no beat comes late."""
    peers = {node: next(n for n in HOST if n != node) for node in HOST}
    begun = time.monotonic()
    with assert_no_split_brain(c):
        for turn in range(TURNS):
            node = ("node1", "node2")[turn % 2]
            after = last_event_id(c, peers[node])
            succeed(c, node)
            seen = {e["code"] for e in events(c, peers[node], after)}
            assert not seen & {"peer-lost", "peer-one-way", "peer-restarted", "taken-over"}, seen
    report = c.report(begun)
    took = time.monotonic() - begun
    print(
        f"{TURNS} restarts in {took:.0f} s: {report['lost']} of {report['sent']} answers lost, longest gap "
        f"{report['echo']['ms']} ms; {report['pages_lost']} of {report['fetches']} pages lost"
    )
    assert_nothing_lost(report)
    assert not {"lapsed", "lapsed-late", "moving"} & set(event_codes(c, "node1"))
    assert group_status(c, "node1")["node"] == HOST["node1"]


@pytest.mark.system
def test_new_files_are_taken_and_bad_ones_change_nothing(c: Cluster) -> None:
    ha_cf = c.directory("node2", "config") / "ha.cf"
    good = ha_cf.read_text()
    before = last_event_id(c, "node1")
    try:
        write_file(ha_cf, good + "keepalive 200ms\n")
        succeed(c, "node2")
        wait_event(c, "node1", "config-differs-now", before)
        write_file(ha_cf, good + "keepalve 200ms\n")
        (pulse,) = c.pids("node2", "pulse")
        after = last_event_id(c, "node2")
        c.kill("node2", "pulse", "USR2")
        wait_event(c, "node2", "successor-failed", after)
        assert c.pids("node2", "pulse") == [pulse]
    finally:
        write_file(ha_cf, good)
        succeed(c, "node2")
    wait_two_way(c)


@pytest.mark.system
def test_what_runs_is_never_left_to_nobody(c: Cluster) -> None:
    """A service of a group is gone from the files: it runs on until the group's next start. The group itself is gone: a
    restart is refused, and what to do is said.
    """
    haresources = c.directory("node1", "config") / "haresources"
    good, home = haresources.read_text(), HOST["node1"]
    begun = time.monotonic()
    try:
        write_file(haresources, good.replace(" httpd", ""), 0o644)
        served = web_pids(c)
        assert c.hbctl("node1", "restart").code == 0
        until(lambda: group_status(c, "node1")["state"] == "started")
        assert served and web_pids(c) == served and len(group_status(c, "node1")["resources"]) == 2
        assert "takes effect at its next start" in read_ha_log(c, "node1")

        write_file(haresources, good.replace(VIP, "192.168.100.123"), 0o644)
        (pulse,), after = c.pids("node1", "pulse"), last_event_id(c, "node1")
        done = c.hbctl("node1", "restart")
        assert done.code == 1 and "they no longer have" in done.err
        said = wait_event(c, "node1", "successor-orphans", after)["text"]
        assert f"no longer have {VIP}, httpd in group {GROUP}" in said and f"hbctl group stop {GROUP}" in said
        assert c.pids("node1", "pulse") == [pulse] and group_status(c, "node1")["node"] == home
        assert_nothing_lost(c.report(begun))
        # the last of the two files, as it was told
        assert c.hbctl("node1", "group", "stop", GROUP, "--wait").code == 0
        assert c.hbctl("node1", "restart").code == 0
        until(lambda: group_status(c, "node1")["name"] == "192.168.100.123", 20)
        assert not web_pids(c) and not has_address(c, "node1")
    finally:
        write_file(haresources, good, 0o644)
        until(lambda: len(c.pids("node1", "pulse")) == 1)  # the former pulse ends last
        succeed(c, "node1")


def rests(c: Cluster, without: set[int]) -> bool:
    """Whether all of ours on node1 but these only wait: none uses the processor for half a second, or would like to."""

    def used() -> dict[int, list[str]]:
        pids = {*c.pids("node1", "pulse"), *c.pids("node1", "daemon")} - without
        stats = {pid: Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split() for pid in pids}
        return {pid: [stat[0], *stat[11:13]] for pid, stat in stats.items()}

    before = used()
    time.sleep(0.5)
    return used() == before and {state for state, *_ in before.values()} <= {"S", "T"}


def stop_daemon_beside_successor(c: Cluster, pulse: int, daemon: int) -> int:
    """A successor is ready, and the daemon was stopped before it could hear of that. The successor's number.

    A daemon that is stopped is vouched for five seconds: the successor loads its own one before that, however long it
    takes here."""
    c.kill("node1", "pulse", "USR2")
    until(lambda: len(c.pids("node1", "daemon")) == 2, interval=0.005)
    (successor,) = set(c.pids("node1", "pulse")) - {pulse}
    os.kill(successor, signal.SIGSTOP)
    until(lambda: rests(c, {pulse, daemon}), 60)
    os.kill(daemon, signal.SIGSTOP)
    os.kill(successor, signal.SIGCONT)
    until(lambda: rests(c, {pulse}), 60)
    return successor


@pytest.mark.system
def test_a_daemon_that_dies_beside_a_successor_ends_the_succession(c: Cluster) -> None:
    """The successor is ready and its files lack what runs; the daemon is killed before it could say so."""
    haresources = c.directory("node1", "config") / "haresources"
    good, begun = haresources.read_text(), time.monotonic()
    try:
        write_file(haresources, good.replace(" httpd", ""), 0o644)
        (pulse,) = c.pids("node1", "pulse")
        (daemon,) = c.pids("node1", "daemon")
        stop_daemon_beside_successor(c, pulse, daemon)
        os.kill(daemon, signal.SIGKILL)
        assert "70 MB" in wait_event(c, "node1", "successor-dropped")["text"], (
            "the next daemon, whose events begin anew"
        )
        until(lambda: c.pids("node1", "pulse") == [pulse])
        assert_nothing_lost(c.report(begun))
    finally:
        write_file(haresources, good, 0o644)


@pytest.mark.system
def test_hbctl_restart_says_who_goes_on_or_that_nobody_came(c: Cluster) -> None:
    done = c.hbctl("node1", "restart", "--json")
    said = json.loads(done.out)
    assert done.code == 0 and c.run("node1", "cat", "/run/hbcore/hbcored.lock").out.strip() == str(said["new"])
    wait_event(c, "node1", "daemon-resumed")
    ha_cf = c.directory("node1", "config") / "ha.cf"
    good = ha_cf.read_text()
    try:
        write_file(ha_cf, good + "keepalve 200ms\n")
        done = c.hbctl("node1", "restart")
        assert done.code == 1 and "hbcored was not replaced" in done.err
    finally:
        write_file(ha_cf, good)


@pytest.mark.slow
def test_a_successor_that_is_killed_changes_nothing(c: Cluster) -> None:
    begun = time.monotonic()
    (pulse,) = c.pids("node1", "pulse")
    after = last_event_id(c, "node1")
    c.kill("node1", "pulse", "USR2")
    (successor,) = until(lambda: [p for p in c.pids("node1", "pulse") if p != pulse], interval=0.005)
    os.kill(successor, 9)
    wait_event(c, "node1", "successor-failed", after)
    assert c.pids("node1", "pulse") == [pulse]
    assert_nothing_lost(c.watch(0.5, since=begun))


@pytest.mark.slow
def test_what_was_agreed_with_a_successor_that_died_gives_the_next_one_nothing(c: Cluster) -> None:
    """That one has not read its files yet. It had the place, and when it ended there was nobody."""
    begun = time.monotonic()
    (pulse,), (daemon,) = c.pids("node1", "pulse"), c.pids("node1", "daemon")
    os.kill(stop_daemon_beside_successor(c, pulse, daemon), signal.SIGKILL)
    until(lambda: c.pids("node1", "pulse") == [pulse], interval=0.005)
    c.kill("node1", "pulse", "USR2")
    (second,) = until(lambda: set(c.pids("node1", "pulse")) - {pulse}, interval=0.005)
    os.kill(second, signal.SIGSTOP)
    os.kill(daemon, signal.SIGCONT)
    until(lambda: daemon not in c.pids("node1", "daemon"))
    until(lambda: c.pids("node1", "daemon"))
    os.kill(second, signal.SIGKILL)
    until(lambda: c.pids("node1", "pulse") == [pulse])
    wait_event(c, "node1", "successor-dropped")
    assert_nothing_lost(c.report(begun))


@pytest.mark.slow
def test_an_order_to_load_ends_nobody_however_often_it_comes() -> None:
    """Also while the successor has the place already and takes no signals yet."""
    often = "for i in $(seq 100); do kill -USR2 $(cat /run/hbcore/hbcored.lock); sleep 0.02; done"
    with Cluster() as c:
        c.start()
        c.wait_served(by="node1")
        begun = time.monotonic()
        c.run("node1", "sh", "-c", often)
        until(lambda: peer_contact(c, "node1") == "two-way", 30)
        until(lambda: "daemon-resumed" in event_codes(c, "node1"))
        assert_one_owner(c.report(begun))
        until(lambda: group_status(c, "node1")["node"] == HOST["node1"])
        assert "taken-over" not in event_codes(c, "node2")
