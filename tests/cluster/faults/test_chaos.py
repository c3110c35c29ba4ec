"""Chaos scenarios on two nodes, each followed by an audit (tests/support/cluster/audit.py).

The capture and the client's ARP probes must never show two owners. At the end there must be one owner and no leftovers.

Where each fault is tested (* without the audit):

    power loss                   here, test_failover *
    flapping link                here
    hbcored frozen               test_guard, test_process_failures
    node frozen                  test_process_failures
    both nodes frozen            here
    only pulse stalled           test_process_failures, here (both nodes)
    daemon killed                test_process_failures, here
    pulse killed                 test_process_failures, here (both nodes)
    all of hbcored killed        test_process_failures, here (both nodes)
    full disk                    here, test_process_failures
    clock jump                   test_clock_jumps *
    one-way and full partitions  test_partitions
    link down, frames dropped    test_partitions
    ping node down               test_partitions, here (flapping)
    foreign host with the VIP    test_partitions
    nft flush ruleset            test_guard, here (repeatedly)
    VIP removed manually         test_process_failures, here (repeatedly)
    hanging or failing scripts   here
    simultaneous boot            here
    boot without the peer        test_failover *
    repeated restarts            here, test_process_failures
    no nf_tables, guard off      test_without_guard *
    CPU and memory pressure      here, make soak
"""

from __future__ import annotations

import re
import shutil
import sys
import time
from collections.abc import Callable, Iterator
from concurrent.futures import ThreadPoolExecutor
from itertools import takewhile
from pathlib import Path

import pytest

from tests.support.cluster.audit import Auditor, read_cmdline
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import (
    GROUP,
    HOST,
    alarms,
    assert_no_split_brain,
    assert_nothing_lost,
    event_codes,
    group_status,
    last_event_id,
    placement_reasons,
    reset_cluster,
    start_hbcored,
    until,
    wait_event,
    wait_two_way,
    web_pids,
)
from tests.support.cluster.switchover_scenario import TEMPLATE

INITDEAD_S = 4
Scenario = Callable[[Cluster], None]
SCENARIOS: dict[str, Scenario] = {}

# Wraps a resource script and injects the faults listed in /etc/ha.d/faults, one "SCRIPT ACTION FAULT" per line.
FAULT_WRAPPER = """#!/bin/bash
name=${0##*/} fault=
while read -r who word what; do [ "$who $word" != "$name $1" ] || fault=$what; done </etc/ha.d/faults
case $fault in
fail) echo "$name: told to fail" >&2; exit 1 ;;
hang) exec -a "$name-$1-hangs" sleep 300 ;;
esac
exec "/etc/ha.d/resource.d/real/$name" "$@"
"""
DUMMY_SCRIPT = """#!/bin/sh
# A service that is a file: heavy on nobody, there until it is stopped.
file=/run/${0##*/}.runs
case $1 in
start) echo >"$file" ;;
stop) rm -f "$file" ;;
status) [ -e "$file" ] && echo "it is running" || { echo "it is stopped"; exit 3; } ;;
esac
"""


def scenario(function: Scenario) -> Scenario:
    SCENARIOS[function.__name__] = function
    return function


def write_faulty_config(folder: Path, haresources: str = "", dummies: tuple[str, ...] = ()) -> Path:
    """Write the lab's configuration with scripts that fail or hang on demand, and return its directory."""
    config = folder / "ha.d"
    shutil.copytree(TEMPLATE, config)
    scripts = config / "resource.d"
    (scripts / "real").mkdir()
    (scripts / "httpd").rename(scripts / "real/httpd")
    for name in ("httpd", *dummies):
        (scripts / name).write_text(FAULT_WRAPPER)
        if name in dummies:
            (scripts / "real" / name).write_text(DUMMY_SCRIPT)
        (scripts / "real" / name).chmod(0o755)
    (config / "faults").write_text("")
    with (config / "ha.cf").open("a") as file:
        file.write(f"initdead {INITDEAD_S}\n")
    if haresources:
        (config / "haresources").write_text(haresources)
    return config


def set_faults(c: Cluster, node: str, *lines: str) -> None:
    (c.directory(node, "config") / "faults").write_text("".join(f"{line}\n" for line in lines))


@pytest.fixture(scope="module")
def shared(tmp_path_factory: pytest.TempPathFactory) -> Iterator[tuple[Cluster, Auditor]]:
    with Cluster(config=write_faulty_config(tmp_path_factory.mktemp("chaos"))) as c:
        c.start()
        reset_cluster(c)
        yield c, Auditor(c)


@pytest.mark.slow
@pytest.mark.needs("nft")
@pytest.mark.parametrize("name", SCENARIOS)
def test_cluster_recovers_from_fault_without_split_brain(shared: tuple[Cluster, Auditor], name: str) -> None:
    c, auditor = shared
    reset_cluster(c)
    with assert_no_split_brain(c):
        SCENARIOS[name](c)
        for node in HOST:
            set_faults(c, node)
        reset_cluster(c)
    auditor.check()


# -- power and boot ----------------------------------------------------------------------------------------------------


@scenario
def peer_loses_power_during_takeover(c: Cluster) -> None:
    """The owner loses power, then its peer does just as it takes over. Both nodes then boot again."""
    powered_off_at = c.power_off("node1")["at"]
    time.sleep(max(0.0, powered_off_at + 0.62 - time.monotonic()))
    c.power_off("node2")
    c.start()
    c.wait_served(by="node1", timeout=15)


def power_off_both(c: Cluster) -> None:
    c.power_off("node2")
    c.power_off("node1")
    time.sleep(0.4)  # long enough for the client to see it


@scenario
def both_nodes_boot_simultaneously(c: Cluster) -> None:
    """Neither node waits for initdead, because each hears the other."""

    def reboot_both(initdead_s: int) -> None:
        power_off_both(c)
        for node in HOST:
            ha_cf = c.directory(node, "config") / "ha.cf"
            ha_cf.write_text(re.sub(r"(?m)^initdead .*", f"initdead {initdead_s}", ha_cf.read_text()))
        c.start()

    try:
        reboot_both(120)  # on a busy machine, the daemons can start more than `INITDEAD_S` apart
        c.wait_served(by="node1", timeout=30)
        since_boot = takewhile(lambda code: code != "daemon-started", reversed(event_codes(c, "node1")))
        assert "claiming" not in since_boot, "no claim is needed when the nodes hear each other"
    finally:
        reboot_both(INITDEAD_S)
    c.wait_served(by="node1", timeout=30)


@scenario
def power_loss_during_failback(c: Cluster) -> None:
    c.power_off("node1")
    c.wait_served(by="node2")
    c.power_on("node1")
    after = last_event_id(c, "node2")
    wait_event(c, "node2", "moving", after, timeout=20)
    c.power_off("node1")
    c.wait_served(by="node2", timeout=15)


# -- stopped processes -------------------------------------------------------------------------------------------------


@scenario
def both_nodes_frozen(c: Cluster) -> None:
    """The service is down while both nodes are frozen, and returns on one of them."""
    frozen = c.freeze("node1")["at"]
    c.freeze("node2")
    time.sleep(1.5)
    c.thaw("node2")
    c.thaw("node1")
    c.wait_served(timeout=15)
    assert c.report(frozen)["echo"]["ms"] < 3000


@scenario
def both_heartbeat_processes_stall(c: Cluster) -> None:
    for node in HOST:
        c.kill(node, "pulse", "STOP")
    time.sleep(1.5)
    for node in HOST:
        c.kill(node, "pulse", "CONT")
    c.wait_served(timeout=15)


@scenario
def repeated_short_freezes(c: Cluster) -> None:
    """Freeze for 100 to 600 ms, which brackets the lease time, with 300 ms between freezes."""
    for length in (0.1, 0.25, 0.3, 0.35, 0.45, 0.6):
        c.freeze("node1")
        time.sleep(length)
        c.thaw("node1")
        time.sleep(0.3)


# -- killed processes --------------------------------------------------------------------------------------------------


@scenario
def both_heartbeat_processes_killed(c: Cluster) -> None:
    """Both are replaced. The outage lasts as long as two interpreters take to start, so its length is not judged."""
    old = {node: c.pids(node, "daemon") for node in HOST}
    for node in HOST:
        c.kill(node, "pulse")
    until(lambda: all(set(c.pids(node, "daemon")).isdisjoint(old[node]) for node in HOST))
    for node in HOST:
        wait_event(c, node, "daemon-reloaded")
    wait_two_way(c)
    c.wait_served()


@scenario
def hbcored_killed_on_both_nodes(c: Cluster) -> None:
    """Only the running resources show who the owner was. They are adopted once the nodes hear each other."""
    service_pids = web_pids(c)
    for node in HOST:
        c.kill(node, "hbcore")
    time.sleep(0.5)
    for node in HOST:
        start_hbcored(c, node)
    c.wait_served(by="node1", timeout=15)
    assert web_pids(c) == service_pids


@scenario
def daemons_killed_repeatedly(c: Cluster) -> None:
    """The service is unaffected as long as the daemon stays within its limit of ten starts per minute."""
    started_at = time.monotonic()
    for _ in range(3):
        for node in HOST:
            old = c.pids(node, "daemon")
            c.kill(node, "daemon")
            until(lambda: c.pids(node, "daemon") not in ([], old))  # noqa: B023
            wait_event(c, node, "daemon-reloaded")
    until(lambda: group_status(c, "node1")["state"] == "started")
    assert_nothing_lost(c.report(started_at))


@scenario
def restarted_ten_times(c: Cluster) -> None:
    """Stop and start hbcored at different stages of its startup, as an impatient administrator would."""
    for turn in range(10):
        c.kill("node1", "pulse", "TERM")
        until(lambda: not c.pids("node1", "hbcore"), 15)
        start_hbcored(c, "node1")
        until(lambda: c.pids("node1", "daemon"))
        time.sleep(0.1 * turn)
    wait_two_way(c)


# -- the network -------------------------------------------------------------------------------------------------------


@scenario
def flapping_link(c: Cluster) -> None:
    for node in HOST:
        for length in (0.05, 0.15, 0.3, 0.5, 0.2):
            c.cut_link(node)
            time.sleep(length)
            c.heal()
            time.sleep(0.25)


@scenario
def flapping_heartbeats_and_ping_node(c: Cluster) -> None:
    """The group stays as long as its lease holds. It may not hold: an outage that costs two pings lasts one lease."""
    started_at = time.monotonic()
    after = last_event_id(c, "node1")
    for length in (0.1, 0.4, 0.6, 0.3):
        c.cut_heartbeats("node1", "node2")
        time.sleep(length)
        c.set_ping_node(False)
        time.sleep(0.15)
        c.heal()
        c.cut_heartbeats("node2", "node1")
        c.set_ping_node(True)
        time.sleep(length)
        c.heal()
        time.sleep(0.2)
    if {owner["node"] for owner in c.report(started_at)["owners"]} != {"node1"}:
        assert {"lapsed", "lease-expired-stall"} & set(event_codes(c, "node1", after)), (
            "it moved although its lease held"
        )


# -- the kernel --------------------------------------------------------------------------------------------------------


@scenario
def ruleset_flushed_repeatedly(c: Cluster) -> None:
    flush = "for n in 1 2 3 4 5 6 7 8 9 10 11 12; do nft flush ruleset; sleep 0.0$n; done"
    started_at = time.monotonic()
    after = last_event_id(c, "node1")
    assert c.run("node1", "sh", "-c", flush).code == 0
    time.sleep(0.3)
    assert {owner["node"] for owner in c.report(started_at)["owners"]} == {"node1"}
    assert {"guard-lost", "guard-restored"} <= set(event_codes(c, "node1", after))


@scenario
def address_removed_repeatedly(c: Cluster) -> None:
    remove = f"for n in 1 2 3 4 5 6; do ip addr del {VIP}/24 dev eth0; sleep 0.1; done 2>/dev/null; true"
    assert c.run("node1", "sh", "-c", remove).code == 0
    c.wait_served(by="node1")


@scenario
def full_disks(c: Cluster) -> None:
    """Failover and failback work after a daemon crash and a freeze, although neither node can write its state."""
    fill = "mount -t tmpfs -o size=128k full /var/lib/hbcore && head -c 1M /dev/zero >/var/lib/hbcore/fill; true"
    for node in HOST:
        assert c.run(node, "sh", "-c", fill).code == 0
    c.kill("node1", "daemon")
    wait_event(c, "node1", "daemon-reloaded")
    c.freeze("node1")
    c.wait_served(by="node2")
    assert "No space left" in until(lambda: alarms(c, "node2").get("alarm-disk"))
    for node in HOST:
        assert c.run(node, "rm", "/var/lib/hbcore/fill").code == 0
    c.thaw("node1")
    c.wait_served(by="node1", timeout=30)
    until(lambda: all("alarm-disk" not in alarms(c, node) for node in HOST), 20)
    for node in HOST:
        assert c.run(node, "umount", "/var/lib/hbcore").code == 0
        # Force a state write now that the real disk is back.
        after = c.call_api(node, "act", verb="standby", node=HOST["node2"])
        assert after is not None
        c.call_api(node, "act", verb="online", node=HOST["node2"])


# -- scripts -----------------------------------------------------------------------------------------------------------


@scenario
def start_fails_on_the_preferred_node(c: Cluster) -> None:
    """The group stays on the other node, which reports why, until the administrator clears the failure."""
    set_faults(c, "node1", "httpd start fail")
    c.power_off("node1")
    c.wait_served(by="node2")
    c.power_on("node1")
    # At first node2 knows only that the start failed. The cause arrives with node1's events.
    until(lambda: "httpd failed to start" in placement_reasons(c, "node2").get("why-start-failed-peer", ""), 20)
    c.wait_served(by="node2", timeout=15)
    assert "start-failed" in event_codes(c, "node1")
    set_faults(c, "node1")


@scenario
def stop_fails_temporarily(c: Cluster) -> None:
    """The resource's status is checked and the stop is retried. The move then completes."""
    set_faults(c, "node1", "httpd stop fail")
    outcome = c.call_api("node1", "act", verb="group-move", group=GROUP, node=HOST["node2"])
    assert outcome["accepted"], outcome
    wait_event(c, "node1", "stop-failed")
    time.sleep(0.5)
    assert group_status(c, "node2")["state"] != "started", "the group must not start while it still runs on node1"
    set_faults(c, "node1")
    c.wait_served(by="node2", timeout=20)


# -- resource pressure -------------------------------------------------------------------------------------------------


@scenario
def cpu_and_memory_pressure(c: Cluster) -> None:
    """Each node runs four busy loops and repeatedly allocates 256 MB."""
    busy = "import time; end = time.monotonic() + 4\nwhile time.monotonic() < end: pass"
    allocate = "import time\nfor n in range(6): x = bytearray(256 << 20); x[::4096] = x[::4096]; time.sleep(0.3); del x"
    hogs = 'for n in 1 2 3 4; do "$0" -S -c "$1" & done; "$0" -S -c "$2"; wait'
    with ThreadPoolExecutor() as pool:
        results = pool.map(lambda node: c.run(node, "sh", "-c", hogs, sys.executable, busy, allocate, timeout=60), HOST)
        assert [result.code for result in results] == [0, 0]


GROUPS = ("192.168.100.101", "192.168.100.102", "192.168.100.103", "192.168.100.104")
DUMMIES = ("nginx", "haproxy", "squid", "varnish")
HARESOURCES = f"""node1.xiaofei.com {VIP}/24/eth0 httpd
node1.xiaofei.com {GROUPS[0]}/24/eth0 nginx
node1.xiaofei.com {GROUPS[1]}/24/eth0 haproxy
node2.xiaofei.com {GROUPS[2]}/24/eth0 squid
node2.xiaofei.com {GROUPS[3]}/24/eth0 varnish
"""
# Sends echo requests to an address every 3 ms and prints the longest gap between replies in ms. argv: ADDRESS SECONDS
MEASURE_OUTAGE = """import socket, sys, time
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM); s.settimeout(0.02)
last = time.monotonic(); end = last + float(sys.argv[2]); worst = 0
while time.monotonic() < end:
    s.sendto(b"1", (sys.argv[1], 7007))
    try: s.recv(99)
    except OSError: continue
    now = time.monotonic(); worst = max(worst, now - last); last = now
    time.sleep(0.003)
print(round(max(worst, time.monotonic() - last) * 1000))
"""


def groups(c: Cluster, node: str) -> dict[str, tuple[str, str | None]]:
    """Return each group's (state, owner) as reported by `node`."""
    return {g["name"]: (g["state"], g["node"]) for g in c.status(node)["groups"]}


def hung_scripts(c: Cluster, node: str) -> set[str]:
    """Return the scripts that are hanging on the node, as "SCRIPT-ACTION"."""
    lines = [read_cmdline(pid) for pid in c.pids(node, "all")]
    return {line.partition(b"-hangs")[0].decode() for line in lines if b"-hangs\0" in line}


def running_dummies(c: Cluster, node: str) -> set[str]:
    return {name for name in DUMMIES if c.run(node, "test", "-e", f"/run/{name}.runs").code == 0}


@pytest.mark.slow
@pytest.mark.needs("nft")
@pytest.mark.timeout(200)
def test_hung_scripts_time_out_without_blocking_other_groups(tmp_path: Path) -> None:
    """A start, a stop and a status hang at the same time, each in its own group.

    Each script is killed with its children at its timeout (60, 60 and 20 s). The start is retried on the other node,
    the stop and the status on the same node.
    """
    with Cluster(config=write_faulty_config(tmp_path, HARESOURCES, DUMMIES)) as c, ThreadPoolExecutor(1) as pool:
        set_faults(c, "node1", "nginx start hang")
        c.start()
        c.wait_served(by="node1", timeout=20)
        until(lambda: [groups(c, "node2")[g][0] for g in (VIP, *GROUPS[1:])] == ["started"] * 4, 20)
        wait_two_way(c)
        started_at = time.monotonic()
        with assert_no_split_brain(c):
            set_faults(c, "node1", "nginx start hang", "haproxy stop hang")
            c.call_api("node1", "act", verb="group-move", group=GROUPS[1], node=HOST["node2"])
            set_faults(c, "node2", "squid status hang")
            probe = pool.submit(c.run, "node1", sys.executable, "-c", MEASURE_OUTAGE, GROUPS[2], "15")
            c.kill("node2", "daemon")
            wait_event(c, "node2", "daemon-reloaded")
            for node in HOST:
                until(lambda: groups(c, node)[GROUPS[2]] == ("unknown", None))  # noqa: B023
            assert hung_scripts(c, "node1") == {"nginx-start", "haproxy-stop"} and hung_scripts(c, "node2") == {
                "squid-status"
            }
            gap = int(probe.result().out)
            print(f"the address whose state nobody knows: longest gap {gap} ms")
            assert gap < 100 + c.stalls.longest_ms(started_at), (
                "pulse must keep renewing the lease of the running address"
            )

            event = wait_event(c, "node2", "status-unknown", timeout=40)
            assert time.monotonic() - started_at > 19 and "squid" in event["text"]
            set_faults(c, "node2")
            until(lambda: groups(c, "node1")[GROUPS[2]] == ("started", HOST["node2"]), 20)

            failed = wait_event(c, "node1", "start-failed", timeout=60)
            assert "nginx" in failed["text"] and time.monotonic() - started_at > 45
            until(lambda: groups(c, "node2")[GROUPS[0]] == ("started", HOST["node2"]), 10)
            assert "haproxy" in wait_event(c, "node1", "stop-failed", timeout=30)["text"]
            set_faults(c, "node1")
            until(lambda: groups(c, "node2")[GROUPS[1]] == ("started", HOST["node2"]), 15)
        until(lambda: not hung_scripts(c, "node1") and not hung_scripts(c, "node2"))
        assert_nothing_lost(c.report(started_at))
        assert (running_dummies(c, "node1"), running_dummies(c, "node2")) == (set(), set(DUMMIES))
        for node in HOST:
            assert "Traceback" not in (c.directory(node, "log") / "hbcored.err").read_text()
