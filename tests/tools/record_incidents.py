"""Record the incidents in tests/data/incidents with real daemons.

    python -m tests.tools.record_incidents [NAME ...]
    python -m tests.tools.record_incidents --accept FILE ...

The first form records incidents again; it requires root and takes 15 s for each. The second keeps a recording's events
and replaces its effects with those of the current engine.
"""

from __future__ import annotations

import argparse
import shutil
from collections.abc import Callable
from pathlib import Path
from typing import Any

from msgspec import Struct
from msgspec.structs import replace

from hbcore.admin.replay import list_recordings, replay_recording
from hbcore.api.requests.replay import ReplayResult
from hbcore.engine import checkpoint
from hbcore.engine.engine import Engine
from hbcore.history.quota import RECORDINGS_DIR
from hbcore.history.recording_format import RecordedStep, RecordingEncoder, RecordingHeader, read_recording
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import GROUP, HOST, peer_contact, until, wait_event, wait_two_way
from tests.support.paths import ROOT

INCIDENTS_DIR = ROOT / "tests/data/incidents"


class Incident(Struct, frozen=True):
    """A fault to record, and the decision that identifies it.

    Attributes:
        inject: Causes the incident and returns when it is over.
        node: The node that makes the decision.
        code: The decision's event code.
    """

    inject: Callable[[Cluster], object]
    node: str
    code: str


def _cut_power(cluster: Cluster) -> None:
    cluster.power_off("node1")
    cluster.wait_served(by="node2")


def _freeze_owner(cluster: Cluster) -> None:
    cluster.freeze("node1")
    cluster.wait_served(by="node2")
    cluster.thaw("node1")
    cluster.wait_served(by="node1")


def _pull_cable(cluster: Cluster) -> None:
    cluster.cut_link("node1")
    cluster.wait_served(by="node2")
    cluster.heal()
    cluster.wait_served(by="node1")


def _cut_heartbeats(cluster: Cluster) -> None:
    cluster.cut_heartbeats()
    until(lambda: peer_contact(cluster, "node2") == "lost")
    cluster.heal()
    wait_two_way(cluster)


def _kill_service(cluster: Cluster) -> None:
    # A status script is trusted only after it has reported the service as running.
    until(lambda: any(output["outcome"] == "running" for output in _query_status_outputs(cluster)))
    cluster.kill("node1", "web")
    wait_event(cluster, "node1", "resource-failed", timeout=20)
    cluster.wait_served(by="node1")


def _query_status_outputs(cluster: Cluster) -> Any:
    return cluster.call_api("node1", "output", group=GROUP, resource="httpd", operation="monitor")


def _kill_daemon(cluster: Cluster) -> None:
    cluster.kill("node1", "daemon")
    wait_event(cluster, "node1", "group-found")


def _kill_pulse(cluster: Cluster) -> None:
    old_pids = cluster.pids("node1", "pulse")
    cluster.kill("node1", "pulse")
    until(lambda: cluster.pids("node1", "pulse") not in ([], old_pids))
    wait_two_way(cluster)


def _remove_address(cluster: Cluster) -> None:
    cluster.run("node1", "ip", "addr", "del", f"{VIP}/24", "dev", "eth0")
    wait_event(cluster, "node1", "address-gone")
    cluster.wait_served(by="node1")


def _cause_address_conflict(cluster: Cluster) -> None:
    cluster.set_foreign_host(True)
    wait_event(cluster, "node1", "vip-conflict", timeout=20)
    cluster.set_foreign_host(False)


def _toggle_standby(cluster: Cluster) -> None:
    cluster.call_api("node1", "act", verb="standby", node=HOST["node1"])
    cluster.wait_served(by="node2")
    cluster.call_api("node1", "act", verb="online", node=HOST["node1"])
    cluster.wait_served(by="node1")


INCIDENTS = {
    "power-lost": Incident(_cut_power, "node2", "taken-over"),
    "owner-frozen": Incident(_freeze_owner, "node2", "taken-over"),
    "cable-pulled": Incident(_pull_cable, "node1", "lapsed"),
    "heartbeats-cut": Incident(_cut_heartbeats, "node2", "peer-lost"),
    "service-failed": Incident(_kill_service, "node1", "resource-failed"),
    "daemon-killed": Incident(_kill_daemon, "node1", "group-found"),
    "pulse-killed": Incident(_kill_pulse, "node1", "group-found"),
    "address-removed": Incident(_remove_address, "node1", "address-gone"),
    "address-conflict": Incident(_cause_address_conflict, "node1", "vip-conflict"),
    "standby-command": Incident(_toggle_standby, "node1", "asked-standby"),
}


def record_incident(name: str, directory: Path) -> None:
    """Cause an incident in a new cluster, and replace `directory` with its daemons' recordings."""
    incident = INCIDENTS[name]
    with Cluster() as cluster:
        cluster.start()
        cluster.wait_served(by="node1", timeout=40)
        wait_two_way(cluster)
        incident.inject(cluster)
        # A decision reaches the recording up to a second after it was made.
        until(lambda: incident.code in collect_decision_codes(_list_recordings(cluster, incident.node)), 20)
        shutil.rmtree(directory, ignore_errors=True)
        directory.mkdir(parents=True)
        for node in HOST:
            for number, path in enumerate(_list_recordings(cluster, node), 1):
                shutil.copyfile(path, directory / f"{node}-{number}.gz")


def _list_recordings(cluster: Cluster, node: str) -> list[Path]:
    return list_recordings(cluster.directory(node, "state") / RECORDINGS_DIR, 0)


def replay_recordings(directory: Path) -> dict[str, ReplayResult]:
    """Replay each recording in a directory and return the results by file name."""
    return {path.name: replay_recording(path) for path in sorted(directory.glob("*.gz"))}


def collect_decision_codes(paths: list[Path]) -> set[str]:
    return {decision.code for path in paths for decision in replay_recording(path).decisions}


def accept_recording(path: Path) -> None:
    """Replace a recording's effects with those that the current engine produces for its events."""
    header, steps = read_recording(path)
    engine = Engine.resume(checkpoint.decode(bytes(header.checkpoint)))
    records: list[RecordingHeader | RecordedStep] = [header]
    records += [replace(step, effects=engine.step(step.at_ns, *step.events)) for step in steps]
    path.write_bytes(RecordingEncoder().encode(records))


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.tools.record_incidents")
    parser.add_argument("names", nargs="*", metavar="NAME", help=", ".join(INCIDENTS))
    parser.add_argument("--accept", action="store_true", help="NAME is a recording's path")
    options = parser.parse_args()
    for name in options.names or INCIDENTS:
        print(name, flush=True)
        accept_recording(Path(name)) if options.accept else record_incident(name, INCIDENTS_DIR / name)


if __name__ == "__main__":
    main()
