"""Upgrade the latest release's package by the steps of the changelog, while clients use a proxy and PostgreSQL.

Until the last node is upgraded, no request may fail, no service may restart, and no node may be lost or fenced. Each
scenario then causes the fault that would reveal what the upgrade has lost.
"""

from __future__ import annotations

import json
import shutil
import time
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any, NamedTuple

from tests.support.cluster.containers import NET, Container
from tests.support.cluster.stock.cluster import PACKAGE_PATH, StockCluster, wait_for

SETTLE_S = 20  # longer than the grace period and a fence delay, after which a misunderstanding would have its effect
DISRUPTIONS = {"peer-lost", "peer-one-way", "peer-restarted", "taken-over", "moving", "claiming", "lapsed"}


class Settings(NamedTuple):
    """What a node reports of the operator's commands."""

    groups: dict[str, tuple[str, str | None, str | None]]  # the state, node and home of each group
    overrides: list[tuple[str, str]]
    pins: list[tuple[str, str]]


def _read_settings(node: Container) -> Settings:
    status = node.status()
    return Settings(
        {group["title"]: (group["state"], group["node"], group["home"]) for group in status["groups"]},
        sorted((override["kind"], override["subject"]) for override in status["state_overrides"]),
        [(pin["group"], pin["node"]) for pin in status["location_overrides"]],
    )


def _wait_settings(c: StockCluster, expected: Settings) -> None:
    def has_settings() -> bool:
        return all(node.status().get("groups") and _read_settings(node) == expected for node in c.nodes)

    wait_for(has_settings, f"all nodes to report {expected}")


@contextmanager
def _assert_uninterrupted(c: StockCluster) -> Iterator[None]:
    def list_invocations() -> list[str]:
        return [
            node.run(f"systemctl show -P InvocationID {service.unit}") for node in c.nodes for service in c.services
        ]

    for service in c.services:
        c.wait_served(service)
    invocations, since_s = list_invocations(), time.time()
    starts = {service: len(client.acknowledged) - 1 for service, client in c.clients.items()}
    yield
    for service, start in starts.items():
        c.wait_served(service)
        writes = c.clients[service].acknowledged[start:]
        failures = writes[-1].number - writes[0].number + 1 - len(writes)  # a failed request uses up its number
        assert not failures, f"{failures} requests to {service.name} have failed"
        assert len({write.node for write in writes}) == 1, f"{service.name} has moved"
    assert list_invocations() == invocations, "a service was restarted"
    assert not c.rack.resets
    events = c.node1.run(f"hbctl events --since {since_s + 1:.0f} --limit 1000 --json").splitlines()
    assert not {json.loads(line)["code"] for line in events} & DISRUPTIONS


def _upgrade(c: StockCluster, package: Path) -> None:
    """Take the numbered steps of the changelog, from the last node to the first. The settings must never change."""
    settings = _read_settings(c.node1)
    c.hbctl("config save /root/ha.d")
    with _assert_uninterrupted(c):
        for node in reversed(c.nodes):
            c.run(node, "tar -c -f /root/backup.tar /etc/ha.d /var/lib/hbcore || [ $? = 1 ]")  # 1: a file has changed
            shutil.copy(package, node.path(PACKAGE_PATH))
            c.run(node, f"apt-get install -qq {PACKAGE_PATH}")
            assert f"_{node.status()['version']}_" in package.name
            time.sleep(SETTLE_S)
            assert [_read_settings(other) for other in c.nodes] == [settings] * len(c.nodes)
        for node in c.nodes:
            c.run(node, "hbctl config check")
        # A deployment tool still has the files of the earlier release.
        assert not json.loads(c.node1.run("hbctl config apply /root/ha.d --yes --json"))["changed"]


def _read_health(node: Container) -> dict[str, Any]:
    return dict(json.loads(node.run("hbctl health --json")))


# -- Scenarios ---------------------------------------------------------------------------------------------------------


def keep_settings(c: StockCluster, package: Path) -> None:
    """A stop, a standby, a pin, a maintenance and a home outlast the upgrade, and then a reboot of all nodes."""
    proxy, database = c.services
    stopped, frozen = f"{NET}.111", f"{NET}.112"
    for command in (
        f"{proxy.format_group_add(proxy.unit)} --failback auto",  # so that the pin decides after the reboot
        f"{database.format_group_add(database.unit)} --failover manual",
        f"group add {stopped} --name stopped",
        f"group add {frozen} --name frozen --prefer node1",
        "group remove vip",
        "group move postgresql node2",
        "group unpin postgresql",
        "group move haproxy node2",
        "group stop stopped",
        "standby node3",
        "maintenance on --group frozen",
    ):
        c.hbctl(f"{command} --yes")
    expected = Settings(
        {
            "haproxy": ("started", "node2", None),
            "postgresql": ("started", "node2", "node2"),
            "stopped": ("stopped", None, None),
            "frozen": ("maintenance", "node1", None),
        },
        [("group-maintenance", frozen), ("standby", "node3"), ("stopped", stopped)],
        [(proxy.address, "node2")],
    )
    _wait_settings(c, expected)
    _upgrade(c, package)
    assert f" {frozen}/" in c.node1.run("ip -o address")
    c.hbctl("maintenance off --group frozen --yes")  # nothing would restore its address
    for node in c.nodes:
        c.rack.switch.power_off(node)
    for node in c.nodes:
        c.rack.switch.power_on(node).result()
    groups = expected.groups | {"frozen": ("started", "node1", None)}
    _wait_settings(c, Settings(groups, expected.overrides[1:], expected.pins))
    for service in c.services:
        c.assert_served(service, c.node2)


def keep_fencing(c: StockCluster, package: Path) -> None:
    """A fenced pair still fails over by itself, and says that it lacks a watchdog. A container cannot have one."""
    for service in c.services:
        c.hbctl(service.format_group_add(service.unit))
    _upgrade(c, package)
    assert not _read_health(c.node1)["manual_failover"]
    assert "no-watchdog" in c.hbctl("risk list")
    with c.rack.power_loss(c.node1):
        for service in c.services:
            c.assert_served(service, c.node2)
    assert ("node1", "ForceOff") in c.rack.resets


def restore_timed_takeover(c: StockCluster, package: Path) -> None:
    """An unfenced pair says that its database now waits for an operator, and the changelog's step ends that."""
    proxy, database = c.services
    c.hbctl(proxy.format_group_add(proxy.unit))
    # The earlier release needed this option only to add the disk, and took the group over without it.
    c.hbctl(f"{database.format_group_add(database.unit)} --unfenced-disk accept")
    c.hbctl("group edit postgresql --unfenced-disk refuse --yes")
    _upgrade(c, package)
    for node in c.nodes:
        assert _read_health(node)["manual_failover"] == ["postgresql"]
        assert "hbctl fence confirm node1" in c.run(node, "hbctl config check")
    with _assert_uninterrupted(c):
        c.hbctl("group edit postgresql --unfenced-disk accept")
    assert not _read_health(c.node1)["manual_failover"]
    with c.rack.power_loss(c.node1):
        for service in c.services:
            c.assert_served(service, c.node2)


class UpgradeCluster(NamedTuple):
    """A cluster of the latest release, and the scenario that upgrades it to a package."""

    size: int
    has_fencing: bool
    scenario: Callable[[StockCluster, Path], None]


UPGRADE_CLUSTERS = {
    "three": UpgradeCluster(3, True, keep_settings),
    "fenced": UpgradeCluster(2, True, keep_fencing),
    "unfenced": UpgradeCluster(2, False, restore_timed_takeover),
}
