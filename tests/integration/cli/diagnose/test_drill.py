"""Test `hbctl simulate drill` by its output and exit code, and the simulation that it builds from a configuration."""

from __future__ import annotations

import json
import os
import pty
import signal
import subprocess
import sys
import time
from pathlib import Path

import pytest

from hbcore.admin.check.preflight import probe_guard_error
from hbcore.admin.drill import transcript
from hbcore.admin.drill.scenario import load_drill_setup
from hbcore.cli.diagnose.drill import DrillTotals, _format_report
from hbcore.config.load import load_config
from hbcore.model.config import MS, SECOND, ClusterConfig
from hbcore.sim.fault_spec import FaultSpec
from hbcore.sim.invariants.checker import InvariantChecker
from hbcore.sim.run import build_world, run_plan, settle_limit_ns
from hbcore.sim.scenario import REPAIR_AT_NS, RunPlan, draw_plan
from hbcore.sim.shrink import shrink_plan
from tests.support.config.invalid_configs import BASE, write_config
from tests.support.forking import run_module
from tests.support.paths import ROOT

pytestmark = pytest.mark.system  # drill's workers run at low priority, so their duration depends on the load

HBCTL = [sys.executable, "-m", "hbcore.cli.hbctl"]


def drill(directory: Path, *args: str) -> subprocess.CompletedProcess[str]:
    return run_module("hbcore.cli.hbctl", ["simulate", "drill", "--config", str(directory), *args])


# -- invalid input -----------------------------------------------------------------------------------------------------


@pytest.mark.parametrize(
    "files, place, right",
    [
        ({**BASE, "haresources": ""}, "haresources: no groups are defined", "add a line `NODE ADDRESS SERVICE`"),
        ({**BASE, "ha.cf": BASE["ha.cf"].replace("mcast", "mcats")}, "ha.cf:5: ", "mcast"),
        (
            {name: BASE[name] for name in ("ha.cf", "haresources")},
            "authkeys: ",
            "copy it from another node",
        ),
    ],
)
def test_config_error_names_its_location_and_the_fix(
    tmp_path: Path, files: dict[str, str], place: str, right: str
) -> None:
    directory = write_config(tmp_path / "ha.d", files)
    result = drill(directory, "--seeds", "1")
    assert (result.returncode, result.stdout) == (1, "")
    assert result.stderr.startswith(f"hbctl: {directory}/{place}") and right in result.stderr
    assert result.stderr.count("\n") == 1


def test_missing_directory_is_a_usage_error(tmp_path: Path) -> None:
    result = drill(tmp_path / "none")
    assert result.returncode == 2
    assert (
        result.stderr == f"hbctl: {tmp_path}/none does not exist. Run `hbctl config init` to create a configuration.\n"
    )


# -- fault selection ---------------------------------------------------------------------------------------------------

TWO_NETWORKS = {
    **BASE,
    "ha.cf": BASE["ha.cf"].replace("mcast eth0", "mcast ens4"),
    "haresources": "node1 192.168.100.100/24/ens3 httpd\n",
}


def write_and_load(tmp_path: Path, files: dict[str, str]) -> ClusterConfig:
    config = load_config(write_config(tmp_path / "ha.d", files)).config
    assert config is not None
    return config


def draw_faults(config: ClusterConfig, capable: tuple[bool, bool] = (True, True)) -> list[FaultSpec]:
    return [fault for seed in range(100) for fault in draw_plan(seed, config, capable).faults]


def test_network_faults_target_the_configured_interfaces(tmp_path: Path) -> None:
    config = write_and_load(tmp_path, TWO_NETWORKS)
    assert build_world(draw_plan(0, config), InvariantChecker()).network.service_interface == "ens3"
    interfaces = {
        fault.device for fault in draw_faults(config) if fault.kind in ("interface", "flap", "switch", "pair")
    }
    assert interfaces == {"ens3", "ens4"}


@pytest.mark.slow
def test_drbd_group_is_simulated_with_replication_faults_and_its_assumptions(tmp_path: Path) -> None:
    files = {**BASE, "haresources": "node1 drbddisk::r0 192.168.100.100/24/eth0 mysql\n"}
    assert "replication" in {fault.kind for fault in draw_faults(write_and_load(tmp_path, files))}
    result = drill(tmp_path / "ha.d", "--seeds", "2", "--json")
    report = json.loads(result.stdout)
    assert (result.returncode, report["violations"]) == (0, [])
    assert report["counts"]["DRBD promotions"] >= 2
    assert "drill-drbd-untested" in [assumption["code"] for assumption in report["assumptions"]]


def test_faults_that_cannot_affect_the_cluster_are_skipped(tmp_path: Path) -> None:
    minimal = {
        **BASE,
        "ha.cf": BASE["ha.cf"].replace("ping 192.168.100.254\n", ""),
        "haresources": "node1 httpd\n",
    }
    all_kinds = {fault.kind for fault in draw_faults(write_and_load(tmp_path, TWO_NETWORKS))}
    skipped = all_kinds - {fault.kind for fault in draw_faults(write_and_load(tmp_path / "bare", minimal))}
    assert skipped == {"ping", "foreign", "address", "flush", "renew-pause"}
    unguarded = {fault.kind for fault in draw_faults(write_and_load(tmp_path / "unguarded", BASE), (False, False))}
    assert all_kinds - unguarded == {"flush", "renew-pause"}


def test_fault_description_names_the_affected_node(tmp_path: Path) -> None:
    """Simulated machines are numbered in name order, regardless of the order of the `node` lines."""
    swapped = {**BASE, "ha.cf": BASE["ha.cf"].replace("node node1\nnode node2", "node node2\nnode node1")}
    config = write_and_load(tmp_path, swapped)
    assert config.nodes == ("node2", "node1")
    plan = draw_plan(0, config)
    machines = build_world(plan, InvariantChecker()).machines
    assert plan.faults
    for fault, description in zip(plan.faults, transcript.format_faults(plan), strict=True):
        assert machines[fault.node].name in description.split()


# -- assumptions -------------------------------------------------------------------------------------------------------


def assumption_codes(directory: Path) -> set[str]:
    return {code for code, _ in load_drill_setup(directory).assumptions}


def test_guard_support_is_probed_on_a_cluster_node(tmp_path: Path) -> None:
    local_files = {name: text.replace("node1", os.uname().nodename.lower()) for name, text in BASE.items()}
    directory = write_config(tmp_path / "ha.d", local_files)
    if os.geteuid() != 0:  # probing the guard needs the same privilege as installing it
        assert assumption_codes(directory) == {"drill-guard-untested"}
        return
    error = probe_guard_error()
    assert load_drill_setup(directory).guard_capable == (not error,) * 2
    assert assumption_codes(directory) == {"drill-guard-unavailable" if error else "drill-guard-verified"}
    drop_net_admin = ["setpriv", "--bounding-set=-net_admin"]  # root, but unable to install the guard
    argv = [*drop_net_admin, *HBCTL, "simulate", "drill", "--config", str(directory), "--seeds", "1"]
    result = subprocess.run(argv, cwd=ROOT, capture_output=True, text=True, timeout=120, check=False)
    assert "Simulated without the kernel guard" in result.stdout and "EPERM" in result.stdout


def test_guard_support_is_a_stated_assumption_on_other_hosts(tmp_path: Path) -> None:
    directory = write_config(tmp_path / "ha.d", BASE)
    assert load_drill_setup(directory).guard_capable == (True, True)
    assert assumption_codes(directory) == {"drill-guard-untested"}


def test_no_guard_assumption_without_addresses(tmp_path: Path) -> None:
    assert assumption_codes(write_config(tmp_path / "ha.d", {**BASE, "haresources": "node1 httpd\n"})) == set()


@pytest.mark.parametrize("address, pings", [("192.168.100.100/24", 1), ("10.0.0.1/24", 0), ("192.168.100.100/32", 1)])
def test_ping_node_is_used_unless_outside_the_known_subnets(tmp_path: Path, address: str, pings: int) -> None:
    """This matches hbcored (`hbcore.daemon.monitors.host_facts`)."""
    directory = write_config(tmp_path / "ha.d", {**BASE, "haresources": f"node1 {address}/eth0 httpd\n"})
    assert len(load_drill_setup(directory).config.pings) == pings
    assert ("drill-no-ping-node" in assumption_codes(directory)) is (pings == 0)


def test_merging_of_service_networks_is_a_stated_assumption(tmp_path: Path) -> None:
    files = {**BASE, "haresources": "node1 192.168.100.100/24/eth0 httpd\nnode2 192.168.100.101/24/eth1 named\n"}
    assert load_drill_setup(write_config(tmp_path / "ha.d", files)).assumptions[-1] == (
        "drill-one-network",
        (("service", "eth0"), ("others", "eth1")),
    )


# -- measurements ------------------------------------------------------------------------------------------------------


def test_outage_that_lasts_until_repair_is_measured(tmp_path: Path) -> None:
    both_off = tuple(FaultSpec(40 * SECOND, "power", node) for node in (0, 1))
    plan = RunPlan(0, write_and_load(tmp_path, BASE), faults=both_off)
    outages = [o for o in run_plan(plan, measure_outages=True).outages if o.unplanned]
    assert {o.group for o in outages} == {"192.168.100.100", "192.168.100.101"}
    for outage in outages:
        assert outage.unresolved and abs(outage.duration_ns - (REPAIR_AT_NS - 40 * SECOND)) < 20 * MS


def test_split_brain_duration_is_measured_until_repair(tmp_path: Path) -> None:
    """This is protection gap H3: there is no ping node, and the nodes cannot reach each other."""
    no_ping = {**BASE, "ha.cf": BASE["ha.cf"].replace("ping", "# ping")}
    result = run_plan(
        RunPlan(0, write_and_load(tmp_path, no_ping), faults=(FaultSpec(60 * SECOND, "pair", 0, "eth0"),))
    )
    lengths = [o.until_ns - o.from_ns for o in result.overlaps]
    assert lengths and all(13 * SECOND < length < 17 * SECOND for length in lengths), lengths


def test_run_duration_scales_with_slow_timing(tmp_path: Path) -> None:
    """With heartbeat's traditional timing, a two-minute run would be too short for a takeover."""
    slow = BASE["ha.cf"] + "keepalive 2\ndeadtime 30\ninitdead 120\n"
    slow = "".join(line + "\n" for line in dict.fromkeys(slow.splitlines()))
    config = write_and_load(tmp_path, {**BASE, "ha.cf": slow})
    assert config.timing.deadtime_ns == 30 * SECOND
    plan = draw_plan(3, config)
    assert (plan.time_scale, plan.duration_ns, plan.repair_ns) == (10, 1200 * SECOND, 750 * SECOND)
    assert any(fault.at_ns > 75 * SECOND for n in range(5) for fault in draw_plan(n, config).faults)
    power_off = RunPlan(0, config, faults=(FaultSpec(200 * SECOND, "power", 0),), time_scale=plan.time_scale)
    assert run_plan(power_off).counts["takeovers"] == 1


def test_report_warns_if_no_takeover_occurred(tmp_path: Path) -> None:
    assert "INCONCLUSIVE" in "\n".join(
        _format_report(load_drill_setup(write_config(tmp_path / "ha.d", BASE)), DrillTotals(runs=1), (), 1.0)
    )


def test_killed_worker_is_reported(tmp_path: Path) -> None:
    argv = [*HBCTL, "simulate", "drill", "--config", str(write_config(tmp_path / "ha.d", BASE)), "--seeds", "1000"]
    with subprocess.Popen(argv, cwd=ROOT, stdout=subprocess.PIPE, stderr=subprocess.PIPE, text=True) as process:
        children = Path(f"/proc/{process.pid}/task/{process.pid}/children")
        deadline = time.monotonic() + 60
        while not (workers := children.read_text().split()):
            assert time.monotonic() < deadline and process.poll() is None
            time.sleep(0.1)
        os.kill(int(workers[0]), signal.SIGKILL)
        out, error = process.communicate(timeout=60)
    assert (process.returncode, out) == (1, "") and "was killed" in error and error.count("\n") == 1


@pytest.mark.slow
def test_output_write_error_is_one_line_and_ascii_stdout_works(tmp_path: Path) -> None:
    argv = [*HBCTL, "simulate", "drill", "--config", str(write_config(tmp_path / "ha.d", BASE)), "--seeds", "1"]
    with open("/dev/full", "w") as full:
        result = subprocess.run(
            argv, cwd=ROOT, stdout=full, stderr=subprocess.PIPE, text=True, timeout=120, check=False
        )
    assert result.returncode == 1 and result.stderr.startswith("hbctl: Cannot write the output")
    assert result.stderr.count("\n") == 1
    ascii_only = {**os.environ, "PYTHONIOENCODING": "ascii"}
    result = subprocess.run(
        [*argv[:-1], "6"], cwd=ROOT, env=ascii_only, capture_output=True, text=True, timeout=120, check=False
    )
    assert (result.returncode, result.stderr) == (0, "")


@pytest.mark.slow
def test_results_cover_all_runs_and_are_deterministic(tmp_path: Path) -> None:
    directory = write_config(tmp_path / "ha.d", BASE)
    first, second = (json.loads(drill(directory, "--seeds", "3", "--json").stdout) for _ in range(2))
    bounds = [settle_limit_ns(draw_plan(seed, load_config(directory).config)) / MS for seed in range(3)]
    assert first["bound_ms"] == max(bounds) > bounds[0]
    assert first["runs"] == 3 and first["simulated_s"] == 360 and first["violations"] == []
    assert {**first, "speed": 0} == {**second, "speed": 0}


def test_unguarded_non_exclusive_group_overlaps_only_if_its_address_does(tmp_path: Path) -> None:
    """The service keeps running for a while after pulse removes the address, but that is not a second owner."""
    unguarded = {**BASE, "hbcore.yaml": "schema: 1\nguard: off\n"}
    hangs = (FaultSpec(15 * SECOND, "hang", 0, "eth0", 20 * SECOND),)
    result = run_plan(RunPlan(0, write_and_load(tmp_path, unguarded), faults=hangs))
    assert result.counts["peer losses"] and not result.overlaps and result.passed


def test_passing_plan_is_not_shrunk(tmp_path: Path) -> None:
    plan = draw_plan(1, write_and_load(tmp_path, BASE))
    attempts: list[int] = []
    assert plan.faults
    assert shrink_plan(plan, on_progress=attempts.append) == plan
    assert attempts == [], "the plan passes, so no simpler one is tried"


# -- running on a production node --------------------------------------------------------------------------------------


def start_long_drill(directory: Path) -> tuple[subprocess.Popen[str], list[int], int]:
    """Start a drill that would take hours, and wait for its first runs.

    Returns:
        The process, the PIDs of its workers, and the pty that shows its progress.
    """
    argv = [*HBCTL, "simulate", "drill", "--config", str(directory), "--seeds", "100000"]
    screen, terminal = pty.openpty()
    process = subprocess.Popen(
        argv, cwd=ROOT, stdout=subprocess.PIPE, stderr=terminal, text=True, start_new_session=True
    )
    os.close(terminal)
    output = b""
    while b"\r2 of 100000 runs" not in output:
        output += os.read(screen, 4096)  # raises OSError if the drill has exited
    return (
        process,
        [int(pid) for pid in Path(f"/proc/{process.pid}/task/{process.pid}/children").read_text().split()],
        screen,
    )


def wait_for_exit(pids: list[int]) -> bool:
    deadline = time.monotonic() + 5
    while survivors := [pid for pid in pids if Path(f"/proc/{pid}/cmdline").exists()]:
        if time.monotonic() > deadline:
            for pid in survivors:
                os.kill(pid, signal.SIGKILL)
            return False
        time.sleep(0.05)
    return True


@pytest.mark.slow
def test_drill_runs_at_low_priority_and_ctrl_c_prints_partial_results(tmp_path: Path) -> None:
    process, workers, screen = start_long_drill(write_config(tmp_path / "ha.d", BASE))
    assert {os.getpriority(os.PRIO_PROCESS, pid) for pid in (process.pid, *workers)} == {19}
    os.killpg(process.pid, signal.SIGINT)
    out, _ = process.communicate(timeout=60)
    assert process.returncode == 130 and len(workers) == len(os.sched_getaffinity(0)) and wait_for_exit(workers)
    assert "Traceback" not in os.read(screen, 1 << 20).decode()
    assert "Faults injected: " in out and "PASSED: " in out
    os.close(screen)


@pytest.mark.slow
def test_no_worker_outlives_the_command(tmp_path: Path) -> None:
    process, workers, screen = start_long_drill(write_config(tmp_path / "ha.d", BASE))
    process.kill()
    process.communicate(timeout=60)
    assert workers and wait_for_exit(workers)
    os.close(screen)


def test_closed_pipe_is_not_an_error(tmp_path: Path) -> None:
    directory = write_config(tmp_path / "ha.d", BASE)
    command = f"set -o pipefail; {' '.join(HBCTL)} simulate drill --config {directory} --seeds 1 | true"
    result = subprocess.run(["bash", "-c", command], cwd=ROOT, capture_output=True, timeout=120, check=False)
    assert (result.returncode, result.stderr) == (0, b"")


# -- invariant violations ----------------------------------------------------------------------------------------------

HBCTL_WITH_BUG = """
import sys
from hbcore.cli.hbctl import main
from hbcore.engine.membership.peer import PeerView
from hbcore.sim.scenario import RunPlan

def lost_at_ns(peer):  # a node that boots does not wait for initdead, nor anybody for deadtime
    return max(peer.heard_ns or peer.pulse_started_ns, peer.stall_end_ns) + peer.timing.keepalive_ns

PeerView.lost_at_ns = lost_at_ns
RunPlan.repair_ns = RunPlan.duration_ns = 10 * 10**9  # the bug shows as soon as the nodes have booted
sys.exit(main(sys.argv[1:]))
"""


def test_invariant_violation_is_reported_concisely(tmp_path: Path) -> None:
    argv = [
        sys.executable,
        "-c",
        HBCTL_WITH_BUG,
        "simulate",
        "drill",
        "--config",
        str(write_config(tmp_path / "ha.d", BASE)),
        "--seeds",
        "1",
    ]
    result = subprocess.run(argv, cwd=ROOT, capture_output=True, text=True, timeout=300, check=False)
    assert (result.returncode, result.stderr) == (1, "")
    text, _, events = result.stdout.partition("\nSeed 0, faults: 0. ")
    assert "FAILED: 1 of 1 run " in text and "PASSED: " not in text
    trace = events.splitlines()[1:]
    (violation,) = (line for line in trace if "VIOLATION " in line)
    assert len(trace) < 12 and trace[-1].split()[0] == violation.split()[0], "the trace ends at the violation"
