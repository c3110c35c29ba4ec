"""Each of twelve common faults is one incident, which reads the same through every node and agrees with a client."""

from __future__ import annotations

import json
import re
import time
from pathlib import Path

import msgspec
import pytest

from hbcore.api.analysis.incidents import Incident
from hbcore.api.analysis.outages import Outage, find_outages, format_downtime
from tests.support.cluster.common_faults import FAULTS, inject_and_settle, read_view, running_cluster
from tests.support.cluster.harness import Cluster
from tests.support.cluster.queries import net_outage_ms, until

TOLERANCE_S = 1.0
RESOLUTION_S = 0.1  # of a displayed downtime; a service answers just before its start script returns
QUICK_FAULTS = ("power-loss",)
CASES = [pytest.param(name, marks=pytest.mark.system if name in QUICK_FAULTS else pytest.mark.slow) for name in FAULTS]


def read_incident(c: Cluster, node: str) -> Incident | None:
    """Return the incident that `hbctl status` shows on a node. There must be exactly one.

    Return None while something is unverified, as the check of a restarted service is until its first result.
    """
    incidents = msgspec.convert(json.loads(c.hbctl(node, "status", "--json").out)["incidents"], list[Incident])
    if any(incident.kind == "unverified" for incident in incidents):
        return None
    assert len(incidents) == 1, (node, [incident.title.text for incident in incidents])
    return incidents[0]


def read_agreed_incident(c: Cluster, nodes: tuple[str, ...]) -> Incident | None:
    """Return the incident if it reads the same through all nodes. It may change between two of them."""
    incidents = [incident for node in nodes if (incident := read_incident(c, node)) is not None]
    if len(incidents) < len(nodes):
        return None
    readings = {
        (item.key, item.state, item.title.text, item.impact.text, item.action.text.text, item.action.command)
        for item in incidents
    }
    print(*readings, sep="\n")
    return incidents[0] if len(readings) == 1 else None


def assert_downtime_matches_client(c: Cluster, outage: Outage, injected_at: float) -> None:
    now = time.time()
    gap = c.report(injected_at)["page"]
    reported_s = (outage.until or now) - outage.since
    seen_s = gap["ms"] / 1000
    stalled_s = seen_s - net_outage_ms(c, gap) / 1000
    print(f"reported {format_downtime(outage, now)} ({reported_s:.3f}), seen {seen_s:.3f} s")
    assert gap["open"] == (outage.until is None)
    if outage.is_lower_bound:
        assert reported_s <= seen_s + RESOLUTION_S + stalled_s
    else:
        assert abs(reported_s - seen_s) <= TOLERANCE_S + stalled_s


@pytest.mark.needs("ip", "nsenter", "nft")
@pytest.mark.timeout(300)
@pytest.mark.parametrize("name", CASES)
def test_fault_is_one_incident_with_the_downtime_that_a_client_saw(name: str, tmp_path: Path) -> None:
    fault = FAULTS[name]
    with running_cluster(fault, tmp_path / "ha.d") as c:
        injected_at = time.monotonic()
        healthy_at = time.time()
        inject_and_settle(c, fault)
        incident = until(lambda: read_agreed_incident(c, fault.observers))
        assert incident.kind == fault.kind

        for node in fault.observers:
            status, events = read_view(c, node)
            outages = [outage for outage in find_outages(events, status) if outage.is_confirmed]
            # If node1 was the last to join, a failback has preceded the fault.
            outages = [outage for outage in outages if outage.until is None or outage.until > healthy_at]
            assert len(outages) == fault.is_outage, outages
            for outage in outages:
                assert_downtime_matches_client(c, outage, injected_at)
                assert incident.groups == [outage.group]
                assert outage.until is None or format_downtime(outage) in incident.impact.text
        if not fault.is_outage:
            assert not incident.groups
            assert net_outage_ms(c, c.report(injected_at)["page"]) <= 1000 * TOLERANCE_S

        (reported,) = json.loads(c.hbctl(fault.observers[0], "health", "--json").out)["incidents"]
        assert (reported["key"], reported["state"]) == (incident.key, incident.state)
        metrics = c.hbctl(fault.observers[0], "metrics").out
        assert re.search(rf'^hbcore_health{{.*state="{incident.state}"}} 1', metrics, re.MULTILINE)
