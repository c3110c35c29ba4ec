"""What the tests of real clusters ask, and how they judge the answers.

Owns waiting, reading a node's own words (status, alarms, events), and the verdicts "one owner" and "nothing lost".
Invariant: who owns the service is judged by the client's ARP and the capture, never by what a node says of itself.
Must not know the engine.
"""

from __future__ import annotations

import shlex
import sys
import time
from collections.abc import Callable, Collection, Iterator, Mapping
from contextlib import contextmanager
from pathlib import Path
from typing import Any, TypeVar

from tests.support import wait
from tests.support.cluster.harness import VIP, Cluster

T = TypeVar("T")
GROUP = "192.168.100.100"  # the tutorial's one group is called by its address
HOST = {"node1": "node1.xiaofei.com", "node2": "node2.xiaofei.com"}
HBCORED = (sys.executable, "-m", "hbcore.cli.hbcored")
MOVE_CODES = frozenset(
    {"moving", "right-passed", "claiming", "taken-over", "group-stopped", "group-started", "yielded"}
)


def until(condition: Callable[[], T | None], timeout: float = 30.0, interval: float = 0.05) -> T:
    """Like `wait.until`, but poll less often and retry while a node's control socket is not there."""
    return wait.until(condition, timeout, interval, retry_on=(OSError,))


# -- what a node says of itself ----------------------------------------------------------------------------------------


def group_status(c: Cluster, node: str) -> dict[str, Any]:
    """The tutorial's one group, as this node sees it."""
    (group,) = c.status(node)["groups"]
    return dict(group)


def placement_reasons(c: Cluster, node: str) -> dict[str, str]:
    """code -> sentence: why the group is where it is, or why it is not on this node."""
    return {reason["code"]: reason["text"] for reason in group_status(c, node)["why"]}


def alarms(c: Cluster, node: str) -> dict[str, str]:
    """code -> sentence of what a person must know now."""
    return {alarm["code"]: alarm["text"] for alarm in c.status(node)["alarms"]}


def peer_contact(c: Cluster, node: str) -> str:
    """How this node hears the other: two-way, one-way, lost, left, never."""
    (contact,) = (n["heard"] for n in c.status(node)["nodes"] if n["heard"] != "self")
    return str(contact)


def events(c: Cluster, node: str, after: int = 0) -> list[dict[str, Any]]:
    """The events of this node alone with a higher id, oldest first. A new daemon begins at 1 again."""
    all_events: Any = c.call_api(node, "events", limit=1000)
    name = c.status(node)["node"]
    return [event for event in all_events if event["node"] == name and event["id"] > after]


def event_codes(c: Cluster, node: str, after: int = 0) -> list[str]:
    return [event["code"] for event in events(c, node, after)]


def wait_event(c: Cluster, node: str, code: str, after: int = 0, timeout: float = 30.0) -> dict[str, Any]:
    """The first event of this code with a higher id, waited for."""
    return until(lambda: next((e for e in events(c, node, after) if e["code"] == code), None), timeout)


def last_event_id(c: Cluster, node: str) -> int:
    """The id of the newest event: what happens from now on is `events(c, node, newest)`."""
    return max((event["id"] for event in events(c, node)), default=0)


def read_ha_log(c: Cluster, node: str) -> str:
    """The node's own log file: it outlives the daemon."""
    return (c.directory(node, "log") / "ha-log").read_text()


def wait_events_shared(c: Cluster) -> None:
    """Each node was told the other's events: their daemons can ask each other."""
    until(lambda: all({e["node"] for e in _all_events(c, node)} == set(HOST.values()) for node in HOST), 40)


def _all_events(c: Cluster, node: str) -> Any:
    return c.call_api(node, "events", limit=1000)


def wait_two_way(c: Cluster, timeout: float = 30.0) -> None:
    """Returns when each node hears the other and is heard by it."""
    until(lambda: [peer_contact(c, node) for node in HOST] == ["two-way"] * 2, timeout)


def repair(c: Cluster) -> None:
    """The network is whole again, and both machines are on and run."""
    c.heal()
    for node, state in c.call_lab("state")["nodes"].items():
        if state["frozen"]:
            c.thaw(node)
        if state["power"] == "off":
            c.power_on(node)


def reset_cluster(c: Cluster) -> None:
    """Returns when the service is on node1 and both nodes hear each other: faults are mended, orders taken back."""
    repair(c)
    wait_two_way(c)
    commands: list[tuple[str, dict[str, Any]]] = [("online", {"node": host}) for host in HOST.values()]
    commands += [(verb, {"group": GROUP}) for verb in ("group-start", "group-clear")]
    for verb, params in commands:
        for node in HOST:
            c.call_api(node, "act", verb=verb, **params)  # refused where there is nothing to take back
    until(
        lambda: group_status(c, "node1")["state"] == "started" and group_status(c, "node1")["node"] == HOST["node1"], 30
    )
    c.wait_served(by="node1", timeout=30)


# -- verdicts ----------------------------------------------------------------------------------------------------------


def net_outage_ms(c: Cluster, gap: Mapping[str, Any]) -> float:
    """How long nobody answered, less what the machine itself stood still: twice, for what was under way begins anew."""
    return float(gap["ms"]) - 2 * c.stalls.longest_ms(gap["from"], gap["to"])


def assert_one_owner(report: Mapping[str, Any]) -> None:
    """Never two at once: of a report (the client's ARP) or of a capture on the switch that lost nothing."""
    assert not report["two_owners"], report["conflicts"]
    assert not report.get("dropped"), report


def assert_nothing_lost(report: Mapping[str, Any]) -> None:
    """Assert that the service was answered, never by two nodes, and that it neither lost a request nor moved.

    A measured machine stall excuses only the losses and moves during it and the recovery from it.
    """
    assert report["answered"] > 0, report
    assert_one_owner(report)
    for part in report["undisturbed"]:
        # Negative where a request that was counted as lost in an earlier part was answered late.
        assert part["lost"] <= 0 and part["pages_lost"] <= 0, part
    assert len({owner["node"] for part in report["undisturbed"] for owner in part["owners"]}) <= 1, report


def assert_no_event(c: Cluster, node: str, unwanted: Collection[str], after: int = 0) -> None:
    """Assert that the node logged none of these event codes after event `after`, except during a measured stall."""
    to_monotonic = time.monotonic() - time.time()
    matching = [event for event in events(c, node, after) if event["code"] in unwanted]
    unexplained = [event for event in matching if not c.stalls.explains(event["at"] + to_monotonic)]
    assert not unexplained, unexplained


@contextmanager
def assert_no_split_brain(c: Cluster) -> Iterator[None]:
    """All that happens inside is captured on the switch: never two owners, by the capture and by the client's ARP."""
    started = time.monotonic()
    with c.capture() as capture:
        yield
    assert capture["frames"] > 0, capture
    assert_one_owner(capture)
    assert_one_owner(c.report(started))


# -- what is on a node -------------------------------------------------------------------------------------------------


def web_pids(c: Cluster, node: str = "node1") -> list[int]:
    """The service's processes."""
    return sorted(c.pids(node, "web"))


def has_address(c: Cluster, node: str) -> bool:
    return f" {VIP}/" in c.run(node, "ip", "-o", "addr", "show", "eth0").out


def start_hbcored(c: Cluster, node: str) -> None:
    """hbcored as its init system would start it again; its exit status goes to `exit` in the log folder."""
    log = c.directory(node, "log")
    (log / "exit").unlink(missing_ok=True)
    (log / "boot").write_text(f"{shlex.join(HBCORED)} >>/var/log/hbcored.err 2>&1\necho $? >/var/log/exit\n")
    assert c.run(node, "sh", "-c", "setsid sh /var/log/boot </dev/null >/dev/null 2>&1 &").code == 0


def write_file(path: Path, text: str, mode: int = 0o600) -> None:
    """A file as an administrator's editor leaves it: whole, by renaming."""
    temporary = path.with_name(f".{path.name}.new")
    temporary.write_text(text)
    temporary.chmod(mode)
    temporary.rename(path)
