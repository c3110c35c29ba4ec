"""Wall clock jumps of +1 and -2 days must cause no lease expiry, peer loss or move.

A node that restarts with its clock set back must still be accepted by its peer. The tests use User Mode Linux, because
namespaces share the host's clock, and the `vm` profile, because the guests are slow. Judged by which node answers for
the address on the network.
"""

from __future__ import annotations

import json
import shutil
import time
from collections.abc import Iterator
from functools import partial
from pathlib import Path

import pytest

from hbcore.api.analysis.clocks import CLOCK_CODES
from tests.support.cluster.harness import TUTORIAL
from tests.support.cluster.queries import MOVE_CODES, until
from tests.support.cluster.uml import COPY_CONFIG, HA_CF, HBCORED, UmlCluster

VIP = "192.168.100.100"
START = f"{COPY_CONFIG}\nsetsid {HBCORED} >>/run/host/hbcored.err 2>&1 &\necho $! >/run/host/pid\n"
UNEXPECTED_CODES = {*MOVE_CODES, "peer-lost", "lapsed", "lease-expired-stall", "stalled", "peer-one-way"}
JUMPS = ("+1 day", "-2 days")
OBSERVE_S = 3.2  # the deadtime is 3 s


@pytest.fixture
def two(tmp_path: Path) -> Iterator[UmlCluster]:
    for name in ("one", "two"):
        config = tmp_path / name / "ha.d"
        config.mkdir(parents=True)
        (config / "ha.cf").write_text(HA_CF)
        (config / "haresources").write_text(f"one {VIP}/24/vec0\n")
        (config / "hbcore.yaml").write_text("schema: 1\nprofile: vm\n")
        shutil.copy(TUTORIAL / "authkeys", config)
        (config / "authkeys").chmod(0o600)
    with UmlCluster(("one", "two"), tmp_path, VIP) as machines:
        yield machines


def read_measured_downtime_ms(two: UmlCluster, name: str) -> float:
    """Return the downtime in a node's preview of a move; 0 until it has the events of both nodes."""
    move = json.loads(two.run(name, "python -m hbcore.cli.hbctl standby one --dry-run --json"))["effects"][0]
    return float(move["outage_ms"]) if move["is_measured"] else 0.0


def has_events_of_both_nodes(two: UmlCluster, name: str) -> bool:
    # Until the tunnel is up, a notice on stderr says so.
    lines = two.run(name, "python -m hbcore.cli.hbctl events --json 2>/dev/null").splitlines()
    return len({json.loads(line)["node"] for line in lines}) == 2


def has_compared_clocks(two: UmlCluster, name: str) -> bool:
    return any(code in CLOCK_CODES for code in two.event_codes(name))


@pytest.mark.slow
@pytest.mark.exclusive  # a guest that stalls under load logs the same events as one that mishandles a jump
@pytest.mark.needs("linux.uml", "cc")
def test_clock_jumps_cause_no_failover(two: UmlCluster) -> None:
    started_at = time.monotonic()
    for name in ("one", "two"):
        two.run(name, START)
    two.wait_served("one", 40)
    until(lambda: all("peer-two-way" in two.event_codes(name) for name in ("one", "two")))
    until(lambda: "group-started" in two.event_codes("one"))  # the address answers before that is logged
    for name in ("one", "two"):  # otherwise the first comparison of the clocks could fall between the jumps
        until(partial(has_events_of_both_nodes, two, name), 60)
    event_counts = {name: len(two.event_codes(name)) for name in ("one", "two")}
    steady_at = time.monotonic()
    for name in ("one", "two"):
        for jump in JUMPS:
            before = int(two.run(name, "date +%s"))
            after = int(two.run(name, f"date -s '{jump}' >/dev/null; date +%s"))
            assert abs(after - before) > 1, "the guest's clock did not change"
            time.sleep(OBSERVE_S)
    for name in ("one", "two"):
        assert not UNEXPECTED_CODES & set(two.event_codes(name)[event_counts[name] :]), two.event_codes(name)
    silence = two.longest_silence(steady_at)
    print(f"longest silence while it jumped: {silence * 1000:.0f} ms")
    assert silence < 2.5, "the outage was as long as a takeover"

    two.run("one", "date -s '-3 days'; kill $(cat /run/host/pid)")  # node one restarts with an earlier clock
    two.wait_served("two", 30)
    two.run("one", START)
    two.wait_served("one", 60)
    for name in ("one", "two"):  # the failback is measured across clocks that are days apart
        until(partial(has_compared_clocks, two, name), 60)
        assert until(partial(read_measured_downtime_ms, two, name), 60) < 30_000, name
    two.run("two", "date -s '+4 days'")
    two.power_off("one")
    two.wait_served("two", 30)
    ownership = two.owners(started_at)
    assert not ownership["two_owners"], ownership["conflicts"]
    assert "Traceback" not in "".join((two.directory(name) / "hbcored.err").read_text() for name in ("one", "two"))
