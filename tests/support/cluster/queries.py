"""Queries, waits and assertions for tests of lab clusters.

The assertions determine the owner of the service from the client's ARP probes and from captures on the switch, never
from a node's own status.
"""

from __future__ import annotations

import json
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
GROUP = "192.168.100.100"  # the tutorial's only group is named after its address
HOST = {"node1": "node1.xiaofei.com", "node2": "node2.xiaofei.com"}
HBCORED = (sys.executable, "-m", "hbcore.cli.hbcored")
MOVE_CODES = frozenset({"moving", "handed-over", "claiming", "taken-over", "group-stopped", "group-started", "yielded"})


def until(condition: Callable[[], T | None], timeout: float = 30.0, interval: float = 0.05) -> T:
    """Wait like `wait.until`, but poll less often and retry while a node's control socket is unavailable."""
    return wait.until(condition, timeout, interval, retry_on=(OSError,))


# -- Node status and events --------------------------------------------------------------------------------------------


def group_status(c: Cluster, node: str) -> dict[str, Any]:
    """Return the node's status of the cluster's only group."""
    (group,) = c.status(node)["groups"]
    return dict(group)


def placement_reasons(c: Cluster, node: str) -> dict[str, str]:
    """Return the node's explanations of the group's placement, as message text by code."""
    return {reason["code"]: reason["text"] for reason in group_status(c, node)["reasons"]}


def alarms(c: Cluster, node: str) -> dict[str, str]:
    """Return the node's active alarms, as message text by code."""
    return {alarm["code"]: alarm["text"] for alarm in c.status(node)["alarms"]}


def peer_contact(c: Cluster, node: str) -> str:
    """Return the node's state of contact with its peer: "two-way", "one-way", "lost", "left" or "never"."""
    (contact,) = (n["contact"] for n in c.status(node)["nodes"] if n["contact"] != "self")
    return str(contact)


def events(c: Cluster, node: str, after: int = 0) -> list[dict[str, Any]]:
    """Return the node's own events with an ID above `after`, oldest first. IDs restart at 1 with each new daemon."""
    all_events: Any = c.call_api(node, "events", limit=1000)
    name = c.status(node)["node"]
    return [event for event in all_events if event["node"] == name and event["id"] > after]


def event_codes(c: Cluster, node: str, after: int = 0) -> list[str]:
    return [event["code"] for event in events(c, node, after)]


def wait_event(c: Cluster, node: str, code: str, after: int = 0, timeout: float = 30.0) -> dict[str, Any]:
    """Wait for an event with this code and an ID above `after`, and return the first one."""
    return until(lambda: next((e for e in events(c, node, after) if e["code"] == code), None), timeout)


def last_event_id(c: Cluster, node: str) -> int:
    """Return the ID of the node's latest event, to be passed as `after` to the other event queries."""
    return max((event["id"] for event in events(c, node)), default=0)


def read_ha_log(c: Cluster, node: str) -> str:
    """Return the node's log file, which survives daemon restarts."""
    return (c.directory(node, "log") / "ha-log").read_text()


def wait_events_shared(c: Cluster) -> None:
    """Wait until each node lists the other's events, which shows that the daemons can query each other."""
    until(lambda: all({e["node"] for e in _all_events(c, node)} == set(HOST.values()) for node in HOST), 40)


def _all_events(c: Cluster, node: str) -> Any:
    return c.call_api(node, "events", limit=1000)


def wait_two_way(c: Cluster, timeout: float = 30.0) -> None:
    """Wait until both nodes report two-way contact."""
    until(lambda: [peer_contact(c, node) for node in HOST] == ["two-way"] * 2, timeout)


def name_first_home(c: Cluster, node: str, group: str = VIP) -> None:
    """Start a group with manual failover from the files on `node`, as soon as the cluster has formed."""
    until(lambda: c.hbctl(node, "group", "move", group, node, "--yes").code == 0, 90, interval=1)


def repair(c: Cluster) -> None:
    """Undo all network faults, thaw frozen nodes, and power on those that are off."""
    c.heal()
    for node, state in c.call_lab("state")["nodes"].items():
        if state["frozen"]:
            c.thaw(node)
        if state["power"] == "off":
            c.power_on(node)


def reset_cluster(c: Cluster) -> None:
    """Undo faults and overrides, and wait until the nodes have two-way contact and node1 serves again."""
    repair(c)
    wait_two_way(c)
    commands: list[tuple[str, dict[str, Any]]] = [("online", {"node": host}) for host in HOST.values()]
    commands += [(verb, {"group": GROUP}) for verb in ("group-start", "group-unpin", "cleanup")]
    for verb, params in commands:
        for node in HOST:
            c.call_api(node, "act", verb=verb, **params)  # refused if there is nothing to undo
    until(
        lambda: group_status(c, "node1")["state"] == "started" and group_status(c, "node1")["node"] == HOST["node1"], 30
    )
    c.wait_served(by="node1", timeout=30)


# -- Assertions --------------------------------------------------------------------------------------------------------


def net_outage_ms(c: Cluster, gap: Mapping[str, Any]) -> float:
    """Return the length of an outage, less twice the longest machine stall during it.

    The stall counts twice because the work that it interrupted starts over.
    """
    return float(gap["ms"]) - 2 * c.stalls.longest_ms(gap["from"], gap["to"])


def assert_one_owner(report: Mapping[str, Any]) -> None:
    """Assert that a client report or a capture never shows two owners at once. A capture must be complete."""
    assert not report["two_owners"], report["conflicts"]
    assert not report.get("dropped"), report


def assert_nothing_lost(report: Mapping[str, Any]) -> None:
    """Assert that the service was answered, never by two nodes, and that it neither lost a request nor moved.

    A measured machine stall excuses only the losses and moves during it and the recovery from it.
    """
    assert report["replies"] > 0, report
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
    """Assert that the address never has two owners during the block, using a capture and the client's ARP probes."""
    started = time.monotonic()
    with c.capture() as capture:
        yield
    assert capture["frames"] > 0, capture
    assert_one_owner(capture)
    assert_one_owner(c.report(started))


# -- Processes, addresses and files on a node --------------------------------------------------------------------------


def web_pids(c: Cluster, node: str = "node1") -> list[int]:
    """Return the PIDs of the node's web server."""
    return sorted(c.pids(node, "web"))


def has_address(c: Cluster, node: str) -> bool:
    return f" {VIP}/" in c.run(node, "ip", "-o", "addr", "show", "eth0").out


def start_hbcored(c: Cluster, node: str) -> None:
    """Start hbcored in the background, as an init system would. Its exit status is written to /var/log/exit."""
    log = c.directory(node, "log")
    (log / "exit").unlink(missing_ok=True)
    (log / "boot").write_text(f"{shlex.join(HBCORED)} >>/var/log/hbcored.err 2>&1\necho $? >/var/log/exit\n")
    assert c.run(node, "sh", "-c", "setsid sh /var/log/boot </dev/null >/dev/null 2>&1 &").code == 0


def stop_hbcored(c: Cluster, node: str) -> None:
    """Shut hbcored down cleanly, and wait until it has exited."""
    c.kill(node, "pulse", "TERM")
    until(lambda: not c.pids(node, "hbcore"), 30)


def confirm_off(c: Cluster, node: str, lost: str) -> None:
    """Confirm on `node` that the cluster node named `lost` is off. That is refused until it counts as lost."""
    until(lambda: c.hbctl(node, "fence", "confirm", lost, "--yes").code == 0, 90, 1.0)


def write_file(path: Path, text: str, mode: int = 0o600) -> None:
    """Replace a file atomically by renaming, as an editor does."""
    temporary = path.with_name(f".{path.name}.new")
    temporary.write_text(text)
    temporary.chmod(mode)
    temporary.rename(path)


def find_undo_id(output: str) -> str:
    """Return the undo ID in the JSON output of hbctl, or the version number that ends its text output."""
    if output.startswith("{"):
        result = json.loads(output)
        return str(result.get("plan", result)["undo_id"])
    *_, command, undo_id = output.split()
    assert command == "undo", output
    return undo_id
