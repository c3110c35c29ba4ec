"""Power loss and kill -9 in the middle of a change of the files: the nodes never keep two versions that both count.

Invariant: what hbctl called done is in the files afterwards. Each round
draws its moment from a random generator whose seed is the number of the round. Every single
step of writing is tried in tests/integration/host/storage/test_config_versions.py.
"""

from __future__ import annotations

import random
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import pytest

from hbcore.lab.lab import TEMPLATE_DIR
from tests.support.cluster.harness import Cluster, LabError, RunResult
from tests.support.cluster.queries import HOST, start_hbcored, until, wait_events_shared
from tests.support.cluster.tutorial_setups import copy_with_strong_key

LONGEST_S = 5.0  # of a change on this machine
GROUP = "192.168.100.101"


def _change(c: Cluster, words: list[str]) -> RunResult:
    try:
        return c.hbctl("node1", "group", *words)
    except LabError as error:  # its node is off
        return RunResult(1, "", str(error))


def _texts(c: Cluster) -> list[str]:
    return [(c.directory(node, "config") / "haresources").read_text() for node in HOST]


def _agree(c: Cluster) -> bool:
    """Both have the same files, and run by them."""
    one, two = (c.status(node)["nodes"] for node in HOST)
    running = {node["definition"] for node in [*one, *two]}
    return len(set(_texts(c))) == 1 and len(running) == 1 and running != {""}


@pytest.mark.slow
@pytest.mark.timeout(900)
def test_a_change_that_is_cut_off_is_whole_or_never_was(tmp_path: Path, soak: bool) -> None:
    config = copy_with_strong_key(tmp_path, TEMPLATE_DIR)
    done, rounds = 0, 20 if soak else 10
    with Cluster(config=config) as c, ThreadPoolExecutor(1) as pool:
        c.start()
        for number in range(rounds):
            wait_events_shared(c)
            until(lambda: _agree(c), 60)
            before = GROUP in _texts(c)[0]
            draw = random.Random(number)
            victim, power, wait_s = draw.choice(list(HOST)), draw.random() < 0.5, draw.uniform(0, LONGEST_S)
            asked = pool.submit(_change, c, ["delete" if before else "add", GROUP])
            time.sleep(wait_s)
            if power:
                c.power_off(victim)
            else:
                c.kill(victim, "ours")
            ran = asked.result()
            if power:
                c.power_on(victim)
            else:
                start_hbcored(c, victim)
            until(lambda: _agree(c), 90)
            after = GROUP in _texts(c)[0]
            if ran.code == 0:
                assert after is not before, f"round {number}: {ran}"
            if after is not before:
                done += 1
                newest = c.call_api("node2", "versions", 20)[0]  # type: ignore[index]
                assert GROUP in newest["what"] and newest["by"] == "root", newest
            how = f"{victim} {'off' if power else 'killed'} after {wait_s:.1f} s"
            print(f"{number}: {how}, exit {ran.code}, in the files: {after}")
    assert 0 < done < rounds, "some were cut off early, some late"
