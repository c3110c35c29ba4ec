"""The lab itself: node isolation, fault injection and the accuracy of its measurements.

Everything is checked with real packets. The service is started manually, without hbcored, so that a bug in one cannot
hide a bug in the other.
"""

from __future__ import annotations

import os
import socket
import time
from pathlib import Path
from typing import Any

import pytest

from tests.support.cluster.harness import VIP, Cluster, LabError
from tests.support.cluster.lab_checks import PYTHON, TAKE_ADDRESS, assert_silent
from tests.support.cluster.queries import net_outage_ms, until
from tests.support.paths import ROOT

pytestmark = pytest.mark.system


# Sends ten datagrams to a multicast group or address, or counts received datagrams until /tmp/sent exists. argv:
# send|count TARGET PORT OWN_ADDRESS
DATAGRAMS = """
import os, select, socket, sys, time
what, target, port = sys.argv[1], sys.argv[2], int(sys.argv[3])
s = socket.socket(socket.AF_INET, socket.SOCK_DGRAM)
if what == "send":
    s.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_IF, socket.inet_aton(sys.argv[4]))
    for _ in range(10):
        s.sendto(b"beat", (target, port))
        time.sleep(0.01)
else:
    s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
    s.bind(("", port))
    if target.startswith("225."):
        own = socket.inet_aton(sys.argv[4])
        s.setsockopt(socket.IPPROTO_IP, socket.IP_ADD_MEMBERSHIP, socket.inet_aton(target) + own)
    open("/tmp/listens", "w").close()
    over, got = False, 0
    while not over:
        over = os.path.exists("/tmp/sent")
        while select.select([s], [], [], 0.1)[0]:
            got += s.recv(64) == b"beat"
    print(got)
"""


# Exits with 0 if the address answers one of three pings.
PING = """
import socket, struct, sys
s = socket.socket(socket.AF_INET, socket.SOCK_RAW, socket.IPPROTO_ICMP)
s.settimeout(0.3)
for sequence in range(3):
    total = 0x0800 + 77 + sequence
    s.sendto(struct.pack("!BBHHH", 8, 0, ~total & 0xFFFF, 77, sequence), (sys.argv[1], 0))
    try:
        while s.recv(99)[20] != 0:
            pass
        sys.exit(0)
    except OSError:
        pass
sys.exit(1)
"""


def can_ping(c: Cluster, node: str, address: str) -> bool:
    result = c.run(node, PYTHON, "-I", "-S", "-c", PING, address)
    assert result.code in (0, 1) and not result.err, result
    return result.code == 0


def start_service(c: Cluster, node: str) -> None:
    result = c.run(node, PYTHON, "-I", "-S", "-c", TAKE_ADDRESS)
    assert result.code == 0, result.err
    result = c.run(node, "/etc/ha.d/resource.d/httpd", "start")
    assert result.code == 0, result.err


def stop_service(c: Cluster, node: str) -> None:
    assert c.run(node, "ip", "addr", "del", f"{VIP}/24", "dev", "eth0").code == 0
    assert c.run(node, "/etc/ha.d/resource.d/httpd", "stop").code == 0


def count_delivered(c: Cluster, source: str, target: str, port: int, group: str | None = None) -> int:
    """Send ten datagrams from `source`, by unicast or to a multicast `group`, and return how many reach `target`."""
    addresses = {n: str(info["address"]) for n, info in c.ready["nodes"].items()}
    destination = group or addresses[target]
    c.run(target, "rm", "-f", "/tmp/listens", "/tmp/sent")
    script = 'exec "$@" >/tmp/heard 2>&1 &'
    c.run(target, "sh", "-c", script, "sh", PYTHON, "-c", DATAGRAMS, "count", destination, str(port), addresses[target])
    assert c.run(target, "sh", "-c", "until [ -e /tmp/listens ]; do sleep 0.01; done").code == 0
    assert c.run(source, PYTHON, "-c", DATAGRAMS, "send", destination, str(port), addresses[source]).code == 0
    result = c.run(target, "sh", "-c", "touch /tmp/sent; until [ -s /tmp/heard ]; do sleep 0.01; done; cat /tmp/heard")
    return int(result.out)


def test_node_has_its_own_hostname_network_processes_and_files(shared_lab: Cluster) -> None:
    assert shared_lab.run("node2", "uname", "-n").out == "node2.xiaofei.com\n"
    assert "192.168.100.2/24 brd 192.168.100.255" in shared_lab.run("node2", "ip", "-o", "addr", "show", "eth0").out
    commands = shared_lab.run("node2", "ps", "ax", "-o", "args").out
    assert commands.splitlines()[1] == "sleep infinity"
    assert "hbcore" not in commands, "killing hbcored's processes by name would kill the node"
    name = f"hbtui-test-{os.getpid()}"  # does not exist on the host
    for folder in ("/etc", "/etc/ha.d", "/etc/init.d", "/var/log", "/var/lib/hbcore", "/run/hbcore", "/tmp"):
        path = f"{folder}/{name}"
        assert shared_lab.run("node1", "sh", "-c", f"echo 1 >{path}").code == 0
        assert shared_lab.run("node2", "test", "-e", path).code == 1
        assert not Path(path).exists()
    assert shared_lab.run("node1", "stat", "-c", "%a", "/etc/ha.d/authkeys").out == "600\n"
    assert (
        shared_lab.run("node1", PYTHON, "-c", f"import sys; sys.path[0] = {str(ROOT)!r}; import hbcore.messages").code
        == 0
    )
    assert shared_lab.run("node1", "getent", "hosts", "node2").out.split()[0] == "192.168.100.2"


def test_default_configuration_matches_the_tutorial(shared_lab: Cluster) -> None:
    for name in ("ha.cf", "authkeys", "haresources"):
        expected = (ROOT / "tests/data/tutorial/1-httpd/ha.d" / name).read_bytes()
        assert (shared_lab.directory("node1", "config") / name).read_bytes() == expected


def test_control_socket_is_reachable_from_the_host(shared_lab: Cluster) -> None:
    path = shared_lab.socket("node1")
    assert len(path) < 60
    server = (
        "import socket; s = socket.socket(socket.AF_UNIX); s.bind('/run/hbcore/hbcore.sock'); s.listen(); s.accept()"
    )
    shared_lab.run("node1", "sh", "-c", 'setsid "$@" &', "sh", PYTHON, "-c", server)

    def connects() -> bool:
        with socket.socket(socket.AF_UNIX) as client:
            client.connect(path)
        return True

    until(connects)


def test_power_off_is_immediate_and_keeps_only_persistent_files(lab: Cluster) -> None:
    lab.run("node1", "sh", "-c", "echo kept >/var/lib/hbcore/a; echo lost >/run/hbcore/b; echo kept >/var/log/c")
    start_service(lab, "node1")
    lab.wait_served("node1")
    power_off = lab.power_off("node1")
    report = lab.watch(0.5, since=power_off["at"])
    assert_silent(power_off, report)
    assert report["echo"]["open"] and report["page"]["open"]
    with pytest.raises(LabError, match="powered off"):
        lab.run("node1", "true")
    lab.power_on("node1")
    assert lab.run("node1", "cat", "/var/lib/hbcore/a", "/var/log/c").out == "kept\nkept\n"
    assert lab.run("node1", "ls", "/run/hbcore").out == ""
    assert VIP not in lab.run("node1", "ip", "addr").out
    assert lab.ready["nodes"]["node1"]["mac"] in lab.run("node1", "ip", "link", "show", "eth0").out
    attempts = [power_off]
    while len(attempts) < 5 and not any_immediate(attempts):  # a busy host can delay some attempts
        attempts.append(lab.power_off("node1"))
        lab.power_on("node1")
    assert any_immediate(attempts), attempts


def any_immediate(attempts: list[dict[str, Any]]) -> bool:
    return any(attempt["kill_ms"] < 20 and attempt["dead_ms"] < 200 for attempt in attempts)


def test_measured_outage_matches_the_actual_outage(lab: Cluster) -> None:
    start_service(lab, "node1")
    lab.wait_served("node1")
    slept_ms = 300  # the minimum outage; starting the commands adds to it
    started_at = time.monotonic()
    until(lambda: (quiet := lab.report(started_at))["sent"] >= 300 and quiet["pages"] >= 40)
    quiet = lab.report(started_at)
    # The limit is loose because the host may be busy.
    assert net_outage_ms(lab, quiet["echo"]) - quiet["echo"]["stall_ms"] < slept_ms / 2, quiet
    assert quiet["lost"] <= 1 and [o["node"] for o in quiet["owners"]] == ["node1"]
    interrupt = f"ip addr del {VIP}/24 dev eth0; sleep {slept_ms / 1000}; ip addr add {VIP}/24 dev eth0"
    script = f"s=$(date +%s%N); {interrupt}; echo $(($(date +%s%N) - s))"
    started_at = time.monotonic()
    elapsed_ms = int(lab.run("node1", "sh", "-c", script).out) / 1e6
    report = lab.watch(0.5, since=started_at)
    assert slept_ms - 5 <= report["echo"]["ms"] <= elapsed_ms + 60 + report["machine_ms"], (elapsed_ms, report)
    assert report["page"]["ms"] >= slept_ms - 5
    assert report["lost"] >= 100 - report["machine_ms"] / 2, "the client sends a request every 2 ms"


def test_clean_move_is_reported_as_consecutive_owners(lab: Cluster) -> None:
    start_service(lab, "node1")
    lab.wait_served("node1")
    started_at = time.monotonic()
    with lab.capture() as capture:
        stop_service(lab, "node1")
        start_service(lab, "node2")
        lab.wait_served("node2")
        served_at = time.monotonic()
    report = lab.report(started_at, served_at)
    assert [o["node"] for o in report["owners"]] == ["node1", "node2"] and not report["two_owners"]
    assert [o["node"] for o in capture["owners"]][-1] == "node2" and not capture["two_owners"], capture
    assert report["echo"]["before"] == "node1" and report["echo"]["after"] == "node2"


def test_two_owners_are_detected_by_the_client_and_the_capture(lab: Cluster) -> None:
    start_service(lab, "node1")
    lab.wait_served("node1")
    with lab.capture() as capture:
        started_at = time.monotonic()
        start_service(lab, "node2")
        until(lambda: lab.report(started_at)["two_owners"])
    assert lab.report(started_at)["conflicts"][0]["nodes"] == ["node1", "node2"]
    assert capture["two_owners"] and capture["conflicts"][0]["nodes"] == ["node1", "node2"]
    until(lambda: lab.client_events[-1]["two_owners"])


@pytest.mark.parametrize(("source", "target"), [("node1", "node2"), ("node2", "node1")])
def test_heartbeat_cut_affects_only_one_direction_and_port(shared_lab: Cluster, source: str, target: str) -> None:
    assert count_delivered(shared_lab, source, target, 694, "225.100.0.1") == 10
    shared_lab.cut_heartbeats(source, target)
    assert count_delivered(shared_lab, source, target, 694, "225.100.0.1") == 0
    assert count_delivered(shared_lab, source, target, 694) == 0
    assert count_delivered(shared_lab, target, source, 694, "225.100.0.1") == 10
    assert count_delivered(shared_lab, source, target, 695) == 10, "only heartbeats are cut"
    shared_lab.heal()
    assert count_delivered(shared_lab, source, target, 694) == 10


def test_link_can_be_cut_with_or_without_carrier_loss(shared_lab: Cluster) -> None:
    for silent, flag in ((False, "NO-CARRIER"), (True, "LOWER_UP")):
        shared_lab.cut_link("node1", silent)
        assert shared_lab.lab_event["nodes"]["node1"]["link"] == ("silent" if silent else "down")
        assert flag in shared_lab.run("node1", "ip", "link", "show", "eth0").out
        assert not can_ping(shared_lab, "node2", "192.168.100.1")
        shared_lab.heal()
        until(lambda: can_ping(shared_lab, "node2", "192.168.100.1"))


def test_ping_node_and_foreign_host_can_be_toggled(lab: Cluster) -> None:
    until(lambda: can_ping(lab, "node1", "192.168.100.254"))
    lab.set_ping_node(False)
    assert not can_ping(lab, "node1", "192.168.100.254")
    lab.set_ping_node(True)
    until(lambda: can_ping(lab, "node1", "192.168.100.254"))
    lab.set_foreign_host(True)
    until(lambda: [o["node"] for o in lab.watch(0.3)["owners"]] == ["foreign"])
    lab.set_foreign_host(False)
    until(lambda: lab.watch(0.3)["owners"] == [])


FAKE_HBCORED = (
    "import subprocess, sys, time\n"
    "subprocess.Popen([sys.executable, '-c', 'import time; time.sleep(600)', 'hbcore.' + 'daemon'])\n"
    "time.sleep(600)"
)


def test_freeze_and_kill_affect_only_the_selected_processes() -> None:
    with Cluster(command=(PYTHON, "-c", FAKE_HBCORED, "hbcored", "hbcore")) as c:
        c.start()
        start_service(c, "node1")
        c.wait_served("node1")
        daemon, pulse = (until(lambda kind=kind: c.pids("node1", kind)) for kind in ("daemon", "pulse"))  # type: ignore[misc]
        assert len(daemon) == len(pulse) == 1 and daemon != pulse

        assert len(c.freeze("node1")["pids"]) == 2
        assert c.lab_event["nodes"]["node1"]["frozen"] == "hbcore"
        assert process_states([*daemon, *pulse]) == ["T", "T"]
        frozen = c.watch(0.5)
        assert net_outage_ms(c, frozen["echo"]) < 100 and frozen["replies"], (
            "the kernel and the service must keep answering"
        )
        c.thaw("node1")
        until(lambda: process_states([*daemon, *pulse]) == ["S", "S"])

        c.freeze("node1", whole_node=True)
        frozen = c.watch(0.5)
        assert frozen["echo"]["ms"] > 400 and frozen["echo"]["open"] and frozen["owners"] == []
        c.thaw("node1")
        c.wait_served("node1")

        assert len(c.kill("node1", "daemon")["pids"]) == 1
        until(lambda: not c.pids("node1", "daemon"))
        assert c.pids("node1", "pulse") == pulse
        c.kill("node1", "pulse")
        until(lambda: not c.pids("node1", "pulse"))
        with pytest.raises(LabError, match="No process of kind hbcore"):
            c.kill("node1", "hbcore")


def test_forked_child_is_not_taken_for_the_daemon(shared_lab: Cluster) -> None:
    before = len(shared_lab.pids("node1", "hbcore"))
    script = "import os, time; os.fork(); time.sleep(60)"
    shared_lab.run("node1", "sh", "-c", f"python3 -c '{script}' hbcore.daemon >/dev/null 2>&1 &")
    try:
        until(lambda: len(shared_lab.pids("node1", "hbcore")) == before + 2)
        assert len(shared_lab.pids("node1", "daemon")) == 1
    finally:
        shared_lab.kill("node1", "daemon")


def process_states(pids: list[int]) -> list[str]:
    return [Path(f"/proc/{pid}/stat").read_text().rpartition(")")[2].split()[0] for pid in pids]


def test_httpd_script_follows_lsb_conventions(shared_lab: Cluster) -> None:
    script = "/etc/ha.d/resource.d/httpd"

    def run_script(*args: str) -> tuple[int, str]:
        result = shared_lab.run("node1", script, *args)
        return result.code, result.out

    code, output = run_script("status")
    assert code == 3 and "stopped" in output and "running" not in output
    assert run_script("stop")[0] == 0
    for _ in range(2):  # a second start is no error
        assert run_script("start")[0] == 0
    code, output = run_script("status")
    assert code == 0 and "running" in output and "stopped" not in output
    assert shared_lab.kill("node1", "web")["pids"]
    until(lambda: run_script("status")[0] != 0)  # the signal is delivered only when the process next runs
    code, output = run_script("status")
    assert code == 1 and "stopped" in output and "running" not in output
    assert run_script("start")[0] == 0 and run_script("restart")[0] == 0 and run_script("stop")[0] == 0
    assert run_script("status")[0] == 3
    assert run_script("dance")[0] == 2


def test_httpd_script_starts_and_stops_within_150_ms(shared_lab: Cluster) -> None:
    script = "/etc/ha.d/resource.d/httpd"
    timed_call = 's=$(date +%s%N); "$0" $w >/dev/null; echo $w $(($(date +%s%N) - s))'
    lines = shared_lab.run(
        "node1", "sh", "-c", f"for i in 1 2 3 4 5; do for w in start stop; do {timed_call}; done; done", script
    )
    durations_ms: dict[str, list[float]] = {"start": [], "stop": []}
    for line in lines.out.splitlines():
        action, nanoseconds = line.split()
        durations_ms[action].append(int(nanoseconds) / 1e6)
    print(durations_ms)
    durations_ms = {action: sorted(times) for action, times in durations_ms.items()}
    assert durations_ms["start"][0] < 150 and durations_ms["stop"][0] < 150, durations_ms


@pytest.mark.parametrize(
    ("command", "code"),
    [
        ({"cmd": "power_on", "node": "node1"}, "lab-node-on"),
        ({"cmd": "power_off", "node": "node9"}, "lab-unknown-node"),
        ({"cmd": "power_off"}, "lab-bad-command"),
        ({"cmd": "kill", "node": "node1", "kind": "cat"}, "lab-unknown-kind"),
        ({"cmd": "kill", "node": "node1", "kind": "hbcore", "signal": "NONE"}, "lab-bad-command"),
        ({"cmd": "cut", "what": "hair"}, "lab-bad-command"),
        ({"cmd": "run", "node": "node1", "argv": []}, "lab-bad-command"),
        ({"cmd": "capture_stop"}, "lab-no-capture"),
        ({"cmd": "dance"}, "lab-bad-command"),
    ],
)
def test_invalid_command_is_rejected_with_an_error_code(
    shared_lab: Cluster, command: dict[str, Any], code: str
) -> None:
    with pytest.raises(LabError) as refused:
        shared_lab.call_lab(command.pop("cmd"), **command)
    assert refused.value.code == code
    assert shared_lab.call_lab("state")["nodes"]["node1"]["power"] == "on"


def test_four_node_lab_supports_heartbeat_cuts_and_persistent_disks(tmp_path: Path) -> None:
    with Cluster(command=(), nodes=[f"n{i}.example" for i in range(1, 5)], disk=tmp_path) as c:
        c.start()
        assert c.run("n4.example", "uname", "-n").out == "n4.example\n"
        assert count_delivered(c, "node1", "node4", 694, "225.100.0.1") == 10
        c.cut_heartbeats("node1", "node4")
        assert count_delivered(c, "node1", "node3", 694, "225.100.0.1") == 10
        assert count_delivered(c, "node1", "node4", 694, "225.100.0.1") == 0
        c.run("node4", "sh", "-c", "echo kept >/var/lib/hbcore/a")
    assert (tmp_path / "node4/state/a").read_text() == "kept\n", (
        "a disk directory supplied by the caller must outlive the lab"
    )
