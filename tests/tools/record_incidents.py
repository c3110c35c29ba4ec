"""Incidents of real daemons, recorded by them: what `tests/data/incidents` has, and how it is made.

    python -m tests.tools.record_incidents [NAME ...]        record them anew (root; 15 s each)
    python -m tests.tools.record_incidents --accept FILE ... keep the events, and what the engine decides by them now

Owns what is done to the cluster in each of the ten, and the decision by which one knows it. Must not know how a
recording is played.
"""

from __future__ import annotations

import argparse
import shutil
from collections.abc import Callable
from pathlib import Path
from typing import Any

from msgspec import Struct
from msgspec.structs import replace

from hbcore.cli.diagnose.replay import ReplayResult, list_recordings, replay_recording
from hbcore.engine import checkpoint
from hbcore.engine.engine import Engine
from hbcore.history.quota import RECORDINGS_DIR
from hbcore.history.recording_format import RecordedStep, RecordingEncoder, RecordingHeader, read_recording
from tests.support.cluster.harness import VIP, Cluster
from tests.support.cluster.queries import GROUP, HOST, both_hear, heard, told, until
from tests.support.paths import ROOT

FOLDER = ROOT / "tests/data/incidents"


class Incident(Struct, frozen=True):
    """`happens`: returns when all is over. `node` decided `code` then."""

    happens: Callable[[Cluster], object]
    node: str
    code: str


def _power_lost(c: Cluster) -> None:
    c.power_off("node1")
    c.wait_served(by="node2")


def _owner_frozen(c: Cluster) -> None:
    c.freeze("node1")
    c.wait_served(by="node2")
    c.thaw("node1")
    c.wait_served(by="node1")


def _cable_pulled(c: Cluster) -> None:
    c.cut_link("node1")
    c.wait_served(by="node2")
    c.heal()
    c.wait_served(by="node1")


def _heartbeats_cut(c: Cluster) -> None:
    c.cut_beats()
    until(lambda: heard(c, "node2") == "lost")
    c.heal()
    both_hear(c)


def _service_failed(c: Cluster) -> None:
    until(lambda: any(one["outcome"] == "running" for one in _asked(c)))  # else its script is not believed
    c.kill("node1", "web")
    told(c, "node1", "resource-failed", timeout=20)
    c.wait_served(by="node1")


def _asked(c: Cluster) -> Any:
    return c.ask("node1", "output", group=GROUP, resource="httpd", operation="status")


def _daemon_killed(c: Cluster) -> None:
    c.kill("node1", "daemon")
    told(c, "node1", "group-found")


def _pulse_killed(c: Cluster) -> None:
    old = c.pids("node1", "pulse")
    c.kill("node1", "pulse")
    until(lambda: c.pids("node1", "pulse") not in ([], old))
    both_hear(c)


def _address_removed(c: Cluster) -> None:
    c.run("node1", "ip", "addr", "del", f"{VIP}/24", "dev", "eth0")
    told(c, "node1", "address-gone")
    c.wait_served(by="node1")


def _foreign_machine(c: Cluster) -> None:
    c.foreign(True)
    told(c, "node1", "vip-conflict", timeout=20)
    c.foreign(False)


def _ordered_away(c: Cluster) -> None:
    c.ask("node1", "act", verb="standby", node=HOST["node1"])
    c.wait_served(by="node2")
    c.ask("node1", "act", verb="online", node=HOST["node1"])
    c.wait_served(by="node1")


INCIDENTS = {
    "power-lost": Incident(_power_lost, "node2", "taken-over"),
    "owner-frozen": Incident(_owner_frozen, "node2", "taken-over"),
    "cable-pulled": Incident(_cable_pulled, "node1", "lapsed"),
    "heartbeats-cut": Incident(_heartbeats_cut, "node2", "peer-lost"),
    "service-failed": Incident(_service_failed, "node1", "resource-failed"),
    "daemon-killed": Incident(_daemon_killed, "node1", "group-found"),
    "pulse-killed": Incident(_pulse_killed, "node1", "group-found"),
    "address-removed": Incident(_address_removed, "node1", "address-gone"),
    "foreign-machine": Incident(_foreign_machine, "node1", "vip-conflict"),
    "ordered-away": Incident(_ordered_away, "node1", "asked-standby"),
}


def record(name: str, folder: Path) -> None:
    """Let it happen to a new cluster, and put there what its daemons recorded."""
    incident = INCIDENTS[name]
    with Cluster() as c:
        c.start()
        c.wait_served(by="node1", timeout=40)
        both_hear(c)
        incident.happens(c)
        until(lambda: incident.code in codes(_recorded(c, incident.node)), 20)  # a second after it was decided
        shutil.rmtree(folder, ignore_errors=True)
        folder.mkdir(parents=True)
        for node in HOST:
            for number, path in enumerate(_recorded(c, node), 1):
                shutil.copyfile(path, folder / f"{node}-{number}.gz")


def _recorded(c: Cluster, node: str) -> list[Path]:
    return list_recordings(c.folder(node, "state") / RECORDINGS_DIR, 0)


def played(folder: Path) -> dict[str, ReplayResult]:
    """Each of its recordings, by name."""
    return {path.name: replay_recording(path) for path in sorted(folder.glob("*.gz"))}


def codes(paths: list[Path]) -> set[str]:
    return {decision.code for path in paths for decision in replay_recording(path).decisions}


def accept(path: Path) -> None:
    """What is decided now is right: the recording has it from now on."""
    beginning, steps = read_recording(path)
    engine = Engine.resume(checkpoint.decode(bytes(beginning.checkpoint)))
    lines: list[RecordingHeader | RecordedStep] = [beginning]
    lines += [replace(step, effects=engine.step(step.at_ns, *step.events)) for step in steps]
    path.write_bytes(RecordingEncoder().encode(lines))


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.tools.record_incidents")
    parser.add_argument("names", nargs="*", metavar="NAME", help=", ".join(INCIDENTS))
    parser.add_argument("--accept", action="store_true", help="NAME is a recording's path")
    options = parser.parse_args()
    for name in options.names or INCIDENTS:
        print(name, flush=True)
        accept(Path(name)) if options.accept else record(name, FOLDER / name)


if __name__ == "__main__":
    main()
