"""Typical configurations behave under hbcored as under real keepalived or heartbeat.

Each runs under its predecessor first, and hbcored must then have the same owners and script calls after every step.
An exception must name its row in the table of differences in docs/reference/migration.md.
"""

from __future__ import annotations

import contextlib
import subprocess
import sys
import time
from collections.abc import Callable, Mapping
from pathlib import Path

import pytest
from msgspec import Struct

from tests.support.cluster.predecessors import (
    HBCORED,
    HEARTBEAT,
    KEEPALIVED,
    NODES,
    NOTIFY_SCRIPT,
    RESOURCE_SCRIPT,
    TIMEOUT_S,
    Manager,
    ObservedPair,
    Step,
    boot_pair,
)
from tests.support.cluster.queries import until
from tests.support.paths import ROOT

pytestmark = [pytest.mark.slow, pytest.mark.timeout(900)]

QUIET_S = 6  # longer than a detection time, so that an unexpected reaction is attributed to its step
NOTIFY = "/etc/ha.d/resource.d/notify"


class Case(Struct, frozen=True):
    """A configuration.

    Attributes:
        files: The text of each file in /etc/ha.d.
        service: The service that fails.
        owners: A word for each `Step`, with the number of the node that has each virtual IP.
        is_exclusive: Under hbcored, an operator must confirm a loss of power.
    """

    files: Mapping[str, str]
    service: str
    owners: str
    is_exclusive: bool = False


class Observation(Struct, frozen=True):
    """The owner of each virtual IP after a step, and the script calls of each node during it."""

    owners: list[str]
    calls: dict[str, list[str]]


def require_listed(difference: str) -> None:
    table = (ROOT / "docs/reference/migration.md").read_text().split("## Differences at run time")[1].split("\n## ")[0]
    assert f"\n| {difference} |" in table


def write_files(directory: Path, files: Mapping[str, str]) -> None:
    (directory / "resource.d").mkdir()
    for name, text in files.items():
        (directory / name).write_text(text)


def observe(pair: ObservedPair) -> Observation:
    # The second group is always called "api". Only the calls within one group have an order.
    calls = {node: sorted(pair.list_calls(node), key=lambda call: "api" in call) for node in NODES}
    return Observation(pair.find_owners(), calls)


def settle(pair: ObservedPair, owners: list[str], min_calls: int) -> Observation:
    """Wait for the owners and for that many calls, and then until nothing changes any more."""
    until(lambda: pair.find_owners() == owners, TIMEOUT_S, interval=0.5)
    with contextlib.suppress(AssertionError):  # the comparison shows which calls are missing
        until(lambda: sum(len(pair.list_calls(node)) for node in NODES) >= min_calls, interval=0.5)
    previous = None
    while (current := observe(pair)) != previous:
        previous = current
        time.sleep(QUIET_S)
    return current


def run_steps(pair: ObservedPair, case: Case, expected: Mapping[Step, Observation]) -> dict[Step, Observation]:
    """Return what each step leads to. Unless `expected` is empty, each step must agree with it."""
    observations = {}
    for step, numbers in zip(Step, case.owners.split(), strict=True):
        min_calls = sum(map(len, expected[step].calls.values())) if expected else 0
        started = time.monotonic()
        pair.perform(step)
        if step is Step.POWER_LOSS and expected and case.is_exclusive:
            require_listed("The owner loses power")
            pair.confirm_power_loss()
        observations[step] = settle(pair, [f"node{number}" for number in numbers], min_calls)
        print(f"{step.name} ({time.monotonic() - started:.0f} s): {observations[step]}")
        if expected:
            assert observations[step] == expected[step], step  # the nodes still have their logs of this step
    return observations


# -- keepalived --------------------------------------------------------------------------------------------------------

STATE_SCRIPTS = "\n".join(f'notify_{state} "{NOTIFY} {state}"' for state in ("master", "backup", "fault", "stop"))


def make_instance(name: str, octet: int, priority: int, options: str) -> str:
    state = "MASTER" if priority > 100 and "nopreempt" not in options else "BACKUP"
    return f"""vrrp_instance {name} {{
    state {state}
    interface eth0
    virtual_router_id {octet}
    priority {priority}
    virtual_ipaddress {{
        192.168.100.{octet}/24
    }}
    track_script {{
        haproxy
    }}
    {options}
}}
"""


def make_keepalived_case(weight: int, make_instances: Callable[[int, int], str], owners: str) -> Case:
    """`make_instances` is given the priority of a node, and that of its peer."""
    head = f"""global_defs {{
    script_user root
}}
vrrp_script haproxy {{
    script "/usr/bin/test -e /run/haproxy.up"
    interval 1
    fall 2
    weight {weight}
}}
"""
    files = {
        "node1.conf": head + make_instances(110, 100),
        "node2.conf": head + make_instances(100, 110),
        "resource.d/notify": NOTIFY_SCRIPT,
    }
    return Case(files, "haproxy", owners)


KEEPALIVED_CASES = {
    "nopreempt": make_keepalived_case(
        0, lambda own, _: make_instance("web", 100, own, f"nopreempt\n{STATE_SCRIPTS}"), "1 2 2 1 1 2"
    ),
    "active-active": make_keepalived_case(
        20,
        lambda own, peer: (
            make_instance("web", 100, own, f"notify {NOTIFY}") + make_instance("api", 101, peer, f"notify {NOTIFY}")
        ),
        "12 22 12 22 12 22",
    ),
}


def run_proxies(
    manager: Manager, config: Path, case: Case, expected: Mapping[Step, Observation]
) -> dict[Step, Observation]:
    with boot_pair(manager, config, case.service) as pair:
        for node in NODES:
            pair.run(node, f"touch /run/{case.service}.up")
        return run_steps(pair, case, expected)


@pytest.mark.needs("keepalived")
@pytest.mark.parametrize("case", KEEPALIVED_CASES.values(), ids=KEEPALIVED_CASES.keys())
def test_imported_configuration_behaves_as_under_keepalived(case: Case, tmp_path: Path) -> None:
    write_files(tmp_path, case.files)
    require_listed("The priority that `notify` is given")  # so the script does not log it
    expected = run_proxies(KEEPALIVED, tmp_path, case, {})
    require_listed("The backup starts first")
    calls = expected[Step.START].calls["node1"]
    if calls[-2:] == ["INSTANCE api MASTER", "INSTANCE api BACKUP"]:
        del calls[-2:]

    sources = [f"{node}={tmp_path}/{node}.conf" for node in NODES]
    hbctl = [sys.executable, "-m", "hbcore.cli.hbctl"]
    subprocess.run([*hbctl, "config", "import", "keepalived", *sources, "--output", tmp_path], check=True, cwd=ROOT)
    run_proxies(HBCORED, tmp_path, case, expected)


# -- heartbeat ---------------------------------------------------------------------------------------------------------

HA_CF = """logfile /var/log/ha-log
node node1 node2
ping 192.168.100.254
keepalive 1
deadtime 5
initdead 15
ucast eth0 192.168.100.1
ucast eth0 192.168.100.2
auto_failback off
"""
HEARTBEAT_CASE = Case(
    files={
        "ha.cf": HA_CF,
        "haresources": "node1 volume::vg0::/srv IPaddr2::192.168.100.100/24/eth0 database\n",
        "authkeys": "auth 1\n1 sha1 5f0c9d1e7a3b48c6902e4d7f1b8a6c35\n",
        "resource.d/volume": RESOURCE_SCRIPT,
        "resource.d/database": RESOURCE_SCRIPT,
    },
    service="database",
    owners="1 1 1 2 2 1",
    is_exclusive=True,
)


@pytest.mark.needs("apt-get", "gawk", "/usr/lib/heartbeat/plugins", "/usr/lib/ocf/resource.d/heartbeat")
def test_unchanged_configuration_behaves_as_under_heartbeat(tmp_path: Path) -> None:
    case = HEARTBEAT_CASE
    write_files(tmp_path, case.files)
    with boot_pair(HEARTBEAT, tmp_path, case.service) as pair:
        expected = run_steps(pair, case, {})

    require_listed("A clean shutdown")
    calls = expected[Step.CLEAN_STOP].calls
    calls["node1"] = [call for call in calls["node1"] if not call.endswith("stop (redundant)")]
    require_listed("A service dies")
    expected[Step.FAILED_CHECK].calls["node1"] += [f"{case.service} stop (redundant)", f"{case.service} start"]

    with boot_pair(HBCORED, tmp_path, case.service) as pair:
        run_steps(pair, case, expected)
