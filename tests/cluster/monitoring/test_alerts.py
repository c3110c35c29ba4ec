"""Who is woken by what: a real mail server and a real webhook beside a cluster that fails.

Owns the proof that of one incident one message comes, with its cause, and one when it is over; and none of planned
work.
"""

from __future__ import annotations

import random
import sys
import time
from collections.abc import Iterator
from concurrent.futures import ThreadPoolExecutor
from contextlib import contextmanager
from pathlib import Path

import pytest

from hbcore.lab.lab import TEMPLATE_DIR
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import HOST, alarms, events, peer_contact, until
from tests.support.cluster.tutorial_setups import copy_with_strong_key
from tests.support.paths import ROOT
from tests.support.processes.alert_receiver import read_alerts

pytestmark = pytest.mark.system

CLIENT = "192.168.100.200"
YAML = f"""schema: 1
alerts:
  to:
    - mailto://{CLIENT}:2525/ops@example.com?from=cluster@example.com
    - /etc/ha.d/alerts.secret
"""
HOOK = f"http://operator:wordofsecrecy@{CLIENT}:8080/hook\n"
LOST = f"{HOST['node1']} is lost: no heartbeat arrives from it"
# The stop file ends the receiver. Its own limit must not expire during a test, so it is the longest test timeout here.
RECEIVER_TIMEOUT_S = 900
# Alerts are sent by a new process at nice 10, which a busy machine delays. hbcored gives it 40 s and then tries again.
DELIVERY_TIMEOUT_S = 120


@contextmanager
def told_by_letter(folder: Path) -> Iterator[tuple[Cluster, Path]]:
    """A pair that runs, and the file in which its messages arrive."""
    config, box = copy_with_strong_key(folder, TEMPLATE_DIR), folder / "letters"
    (config / "hbcore.yaml").write_text(YAML)
    (config / "alerts.secret").write_text(HOOK)
    (config / "alerts.secret").chmod(0o600)
    program, stop = str(ROOT / "tests/support/processes/alert_receiver.py"), folder / "stop"
    with Cluster(config=config) as cluster, ThreadPoolExecutor(1) as pool:
        words = (str(box), "2525", "8080", str(stop))
        serving = pool.submit(cluster.run, "client", sys.executable, program, *words, timeout=RECEIVER_TIMEOUT_S)
        try:
            cluster.start()
            cluster.wait_served(by="node1")
            yield cluster, box
        finally:
            stop.touch()
        assert serving.result().code == 0, serving.result()


@pytest.fixture
def told(tmp_path: Path) -> Iterator[tuple[Cluster, Path]]:
    with told_by_letter(tmp_path) as both:
        yield both


def titles(box: Path, word: str) -> list[list[str]]:
    """Of the messages with this word that came by mail, and by the webhook, in order."""
    said = [(one["by"], one["title"]) for one in read_alerts(box) if word in one["title"]]
    return [[title for by, title in said if by == way] for way in ("mail", "hook")]


def test_a_person_is_told_once_of_a_fault_and_of_its_end_and_never_of_planned_work(told: tuple[Cluster, Path]) -> None:
    pair, box = told
    said = pair.hbctl("node1", "alert", "test")
    assert said.code == 0 and said.out.count(": sent") == 2, said
    assert [len(each) for each in titles(box, "Test")] == [1, 1]

    # planned: the owner is out of service, and loses its power for so long that another fault is told meanwhile
    assert pair.hbctl("node1", "standby", "--wait").code == 0
    pair.power_off("node1")
    until(lambda: "alarm-lost" in alarms(pair, "node2"))
    pair.set_foreign_host(True)
    until(lambda: all(titles(box, "conflict")), DELIVERY_TIMEOUT_S)
    pair.set_foreign_host(False)
    pair.power_on("node1")
    until(lambda: peer_contact(pair, "node2") == "two-way", 30)
    assert titles(box, "lost") == [[], []]
    assert pair.hbctl("node1", "online", "--wait").code == 0
    pair.wait_served(by="node1")

    # not planned
    off = pair.power_off("node1")["at"]
    pair.wait_served(by="node2")
    until(lambda: titles(box, "lost") == [[LOST], [LOST]], DELIVERY_TIMEOUT_S)
    letter = next(one for one in read_alerts(box) if one["title"] == LOST)
    print(f"{float(letter['at']) - off:.1f} s after the loss of power:\n{letter['title']}\n{letter['text']}")
    assert f"{VIP} runs on {HOST['node2']}." in letter["text"] and "hbctl status" in letter["text"]

    pair.power_on("node1")
    until(lambda: [len(each) for each in titles(box, "lost")] == [2, 2], DELIVERY_TIMEOUT_S)
    assert all(each[0] == LOST and "over after" in each[1] for each in titles(box, "lost"))
    assert "wordofsecrecy" not in pair.logs()


@pytest.mark.slow
@pytest.mark.exclusive  # it measures the speed of a process that runs at nice 10
@pytest.mark.timeout(900)
def test_power_is_lost_at_any_moment_and_one_message_comes_within_five_seconds(tmp_path: Path, soak: bool) -> None:
    """Of the takeover; without the time for which this machine itself stood still."""
    took = []
    for number in range(20 if soak else 4):
        folder = tmp_path / str(number)
        folder.mkdir()
        with told_by_letter(folder) as (pair, box):
            until(lambda: peer_contact(pair, "node2") == "two-way", 30)
            time.sleep(random.uniform(0, 3))
            off = pair.power_off("node1")["at"]
            until(lambda: len(read_alerts(box)) == 2, 30)
            taken = next(e["at"] for e in events(pair, "node2") if e["code"] == "taken-over")
            taken += time.monotonic() - time.time()
            stood_s = pair.report(since=off)["machine_ms"] / 1000
            took += [float(letter["at"]) - taken - stood_s for letter in read_alerts(box)]
            assert titles(box, "") == [[LOST], [LOST]]
    print(f"after the takeover: {min(took):.1f} to {max(took):.1f} s")
    assert max(took) <= 5
