"""Power loss or SIGKILL during a configuration change: the nodes must converge on one version.

A change that hbctl reported as successful must be in the files afterward. Half of the faults are timed from the
start of the command. The others are timed from its first write, because the duration of a change varies with the load.
tests/integration/host/storage/test_config_versions.py interrupts each individual write step.
"""

from __future__ import annotations

import random
import time
from concurrent.futures import Future, ThreadPoolExecutor
from pathlib import Path

import pytest

from hbcore.lab.lab import TEMPLATE_DIR
from tests.support.cluster.harness import Cluster, LabError, RunResult
from tests.support.cluster.queries import HOST, start_hbcored, until, wait_events_shared
from tests.support.cluster.tutorial_setups import copy_with_strong_key

GROUP = "192.168.100.101"
COMMIT_S = 0.2  # roughly the time from the first write until both nodes have the version


def _change(c: Cluster, args: list[str]) -> RunResult:
    try:
        return c.hbctl("node1", "group", *args, "--yes")
    except LabError as error:  # node1 is powered off
        return RunResult(1, "", str(error))


def _read_haresources(c: Cluster) -> list[str]:
    return [(c.directory(node, "config") / "haresources").read_text() for node in HOST]


def _is_converged(c: Cluster) -> bool:
    """True if both nodes have the same haresources and have loaded the same configuration."""
    node1_view, node2_view = (c.status(node)["nodes"] for node in HOST)
    digests = {node["config_digest"] for node in [*node1_view, *node2_view]}
    return len(set(_read_haresources(c))) == 1 and len(digests) == 1 and digests != {""}


def _await_first_write(c: Cluster, change: Future[RunResult], had_group: bool) -> None:
    while True:
        has_ended = change.done()
        if any((GROUP in text) is not had_group for text in _read_haresources(c)):
            return
        assert not has_ended, change.result()
        time.sleep(0.002)


def _has_author(c: Cluster) -> bool:
    newest = c.call_api("node2", "versions", 20)[0]  # type: ignore[index]
    return GROUP in newest["command"] and newest["by"] == "root"


@pytest.mark.slow
@pytest.mark.timeout(900)
def test_interrupted_change_is_applied_on_both_nodes_or_neither(tmp_path: Path, soak: bool) -> None:
    config = copy_with_strong_key(tmp_path, TEMPLATE_DIR)
    applied, rounds = 0, 20 if soak else 10
    with Cluster(config=config) as c, ThreadPoolExecutor(1) as pool:
        c.start()
        wait_events_shared(c)
        started_at = time.monotonic()
        assert _change(c, ["add", GROUP]).code == 0
        change_s = time.monotonic() - started_at  # the faults must span a whole change, however fast this host is
        print(f"an uninterrupted change takes {change_s:.1f} s")
        for number in range(rounds):
            wait_events_shared(c)
            until(lambda: _is_converged(c), 60)
            before = GROUP in _read_haresources(c)[0]
            rng = random.Random(number)
            victim, power = rng.choice(list(HOST)), rng.random() < 0.5
            follows_write = number % 2 == 1
            span_s = COMMIT_S if follows_write else 1.2 * change_s
            wait_s = span_s * (number + rng.random()) / rounds
            started_at = time.monotonic()
            future = pool.submit(_change, c, ["remove" if before else "add", GROUP])
            if follows_write:
                _await_first_write(c, future, before)
            time.sleep(wait_s)
            elapsed_s = time.monotonic() - started_at
            if power:
                c.power_off(victim)
            else:
                c.kill(victim, "hbcore")
            result = future.result()
            if power:
                c.power_on(victim)
            else:
                start_hbcored(c, victim)
            until(lambda: _is_converged(c), 90)
            after = GROUP in _read_haresources(c)[0]
            if result.code == 0 or follows_write:
                assert after is not before, f"round {number}: {result}"
            if after is not before:
                applied += 1
                until(lambda: _has_author(c), 30)
            fault = f"{victim} {'off' if power else 'killed'} after {elapsed_s:.1f} s"
            print(f"{number}: {fault}, exit {result.code}, in the files: {after}")
    assert 0 < applied < rounds, "expected both early and late interruptions"
