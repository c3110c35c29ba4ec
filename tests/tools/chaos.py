"""Inject random faults into real clusters, and judge them by the ledger that their database writes: `make chaos`.

Each round builds a cluster (two nodes, two and a witness, or three) with fence devices and default timing, injects a
few faults, repairs them, and waits for the database. A round fails if two instances ever wrote at the same time, if the
database does not come back, or if a daemon logged a traceback. `--seed N` repeats a round's faults.

Rounds are appended to build/measurements/chaos.jsonl, so an interrupted run resumes. Logs of failed rounds are saved
next to it.
"""

from __future__ import annotations

import argparse
import json
import random
import shlex
import sys
import time
from collections.abc import Callable
from contextlib import suppress
from typing import Any

from tests.support.cluster.harness import VIP, Cluster, Refused
from tests.support.cluster.ledger import Ledger, find_overlaps
from tests.support.cluster.queries import HBCORED, repair, write
from tests.tools.digest import RAW_RESULTS, commit

RESULTS = RAW_RESULTS / "chaos.jsonl"
TOPOLOGIES = {"two nodes": (2, 2), "two and a witness": (3, 2), "three nodes": (3, 3)}  # nodes, servers
FAULTS_PER_ROUND, RECOVERY_LIMIT_S = 5, 120
SECOND_VIP = "192.168.100.101"
HA_CF = "logfile /var/log/ha-log\nmcast eth0 225.100.0.1 694 1 0\nnode {nodes}\nping 192.168.100.254\n"
INSTALL_AGENT = shlex.join((sys.executable, "-c", "from hbcore.lab.pacemaker import agent; agent()"))
BOOT = ("sh", "-c", f'[ -x /usr/sbin/fence_lab ] || {INSTALL_AGENT}; . /var/log/at-boot; exec "$@"', "boot", *HBCORED)
DROP_INPUT = "add table inet chaos; add chain inet chaos input { type filter hook input priority 0; policy drop; }"
UNDO_FAULTS = "nft delete table inet chaos; [ -w /var/lib/hbcore ] || umount -l /var/lib/hbcore"
Result = dict[str, Any]


class Round:
    """One cluster and its faults. Each fault returns without repairing anything."""

    def __init__(self, cluster: Cluster, server_count: int, dice: random.Random) -> None:
        self.cluster, self.dice = cluster, dice
        self.nodes: list[str] = list(cluster.ready["nodes"])
        self.servers = self.nodes[:server_count]
        self.ledger = Ledger(cluster, self.servers)  # a witness has no service installed
        devices = "".join(f"  {node}: {{agent: fence_lab}}\n" for node in self.servers)
        yaml = f"schema: 1\nwitness: [{', '.join(self.nodes[server_count:])}]\nfencing:\n{devices}"
        for node in self.nodes:
            config = cluster.folder(node, "config")
            write(config / "ha.cf", HA_CF.format(nodes=" ".join(self.nodes)))
            write(config / "haresources", f"node1 {VIP}/24/eth0 db\n")
            write(config / "hbcore.yaml", yaml)
            self.set_switch(node, "at-boot", f"sleep {dice.choice((0, 1, 4))}")

    def set_switch(self, node: str, name: str, value: str) -> None:
        write(self.cluster.folder(node, "log") / name, value)

    def pick_node(self) -> str:
        """Return the latest writer more often than the other nodes."""
        writers = [record.partition("/")[0] for record in self.ledger.records()[-1:]]
        return self.dice.choice(self.nodes + 2 * writers)

    def hbctl(self, *arguments: str) -> None:
        """Run a command on any node. It may well be refused."""
        self.cluster.hbctl(self.dice.choice(self.nodes), *arguments, "--yes")

    # -- Faults --------------------------------------------------------------------------------------------------------

    def power_loss(self, node: str) -> None:
        self.cluster.power_off(node)

    def pause(self, node: str) -> None:
        self.cluster.freeze(node, whole=True)

    def freeze(self, node: str) -> None:
        self.cluster.freeze(node)

    def kill(self, node: str) -> None:
        self.cluster.kill(node, self.dice.choice(("pulse", "daemon")))

    def unplug(self, node: str) -> None:
        self.cluster.cut_link(node, silent=self.dice.random() < 0.5)

    def one_way_link(self, node: str) -> None:
        self.cluster.cut_beats(*self.dice.sample([node, self.dice.choice([n for n in self.nodes if n != node])], 2))

    def drop_input(self, node: str) -> None:
        self.cluster.run(node, "nft", DROP_INPUT)

    def gateway_down(self, node: str) -> None:
        self.cluster.ping(on=False)

    def slow_stop(self, node: str) -> None:
        self.set_switch(node, "db-stop-seconds", str(self.dice.randint(1, 8)))
        self.move(node)

    def failing_stop(self, node: str) -> None:
        self.set_switch(node, "db-stop-fails", "")
        self.move(node)

    def read_only_disk(self, node: str) -> None:
        self.cluster.run(node, "mount", "-o", "bind,ro", "/var/lib/hbcore", "/var/lib/hbcore")

    def move(self, node: str) -> None:
        self.hbctl("group", "move", VIP)

    def edit(self, node: str) -> None:
        present = SECOND_VIP in (self.cluster.folder(node, "config") / "haresources").read_text()
        self.hbctl("group", "edit", VIP, "--drop" if present else "--add", SECOND_VIP)

    # -- Recovery ------------------------------------------------------------------------------------------------------

    def repair(self) -> None:
        repair(self.cluster)
        self.cluster.ping(on=True)
        for node in self.nodes:
            (self.cluster.folder(node, "log") / "db-stop-fails").unlink(missing_ok=True)
            with suppress(Refused):  # a fence that was under way has just switched it off
                self.cluster.run(node, "sh", "-c", UNDO_FAULTS)

    def wait_for_writer(self) -> bool:
        """True once one instance has written for three seconds in a row. No operator command is given."""
        end = time.monotonic() + RECOVERY_LIMIT_S
        while time.monotonic() < end:
            count = len(self.ledger.records())
            time.sleep(3)
            recent = self.ledger.records()[count:]
            if len(recent) >= 20 and len(set(recent)) == 1:
                return True
        return False


FAULTS: tuple[Callable[[Round, str], None], ...] = (
    Round.power_loss, Round.pause, Round.freeze, Round.kill, Round.unplug, Round.one_way_link, Round.drop_input,
    Round.gateway_down, Round.slow_stop, Round.failing_stop, Round.read_only_disk, Round.move, Round.edit,
)  # fmt: skip


def play(seed: int) -> Result:
    """Play one round and return its record."""
    dice, begun = random.Random(seed), time.monotonic()
    topology = list(TOPOLOGIES)[seed % len(TOPOLOGIES)]
    node_count, server_count = TOPOLOGIES[topology]
    faults, problems = [], []
    with Cluster(nodes=[f"node{number + 1}" for number in range(node_count)], command=BOOT) as cluster:
        current = Round(cluster, server_count, dice)
        cluster.start()
        if not current.wait_for_writer():
            problems.append("the database never started")
        for _ in range(FAULTS_PER_ROUND):
            fault, node = dice.choice(FAULTS), current.pick_node()
            with suppress(Refused):  # the node is off or frozen
                fault(current, node)
                faults.append(f"{fault.__name__} {node}")
            time.sleep(dice.choice((0.3, 1, 3, 7, 9)))
            if dice.random() < 0.5:
                current.repair()
        current.repair()
        if not current.wait_for_writer():
            problems.append("the database did not come back")
        records = current.ledger.records()
        logs, errors = _read_logs(cluster, "ha-log"), _read_logs(cluster, "hbcored.err")
    problems += [f"{older} wrote after {newer} had started" for older, newer in sorted(find_overlaps(records))]
    problems += ["a daemon logged a traceback"] if "Traceback" in errors else []
    if problems:
        (RAW_RESULTS / f"chaos-{seed}.log").write_text(errors)
    return {
        "seed": seed, "commit": commit(), "topology": topology, "seconds": round(time.monotonic() - begun),
        "faults": faults, "starts": len(set(records)), "fences": logs.count(" fenced: "), "problems": problems,
    }  # fmt: skip


def _read_logs(cluster: Cluster, name: str) -> str:
    paths = [cluster.folder(node, "log") / name for node in cluster.ready["nodes"]]
    return "".join(path.read_text(errors="replace") for path in paths if path.exists())


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.tools.chaos", description=__doc__)
    parser.add_argument("--minutes", type=float, default=120, help="stop when the recorded rounds add up to this")
    parser.add_argument("--seed", type=int, help="play only this round, and do not record it")
    parser.add_argument("--fresh", action="store_true", help="discard the recorded rounds")
    parser.add_argument("--json", action="store_true", help="print one JSON object per round")
    options = parser.parse_args()
    RAW_RESULTS.mkdir(parents=True, exist_ok=True)

    def report(result: Result) -> Result:
        verdict = "; ".join(result["problems"]) or "ok"
        text = f"round {result['seed']}, {result['topology']} ({', '.join(result['faults'])}): {verdict}"
        print(json.dumps(result) if options.json else text, flush=True)
        return result

    if options.seed is not None:
        return int(bool(report(play(options.seed))["problems"]))
    lines = RESULTS.read_text().splitlines() if RESULTS.exists() and not options.fresh else []
    results = [json.loads(line) for line in lines]
    while sum(result["seconds"] for result in results) < 60 * options.minutes:
        results.append(report(play(len(results))))
        RESULTS.write_text("".join(json.dumps(result) + "\n" for result in results))
    failed = [result["seed"] for result in results if result["problems"]]
    if not options.json:
        starts, fences = (sum(result[key] for result in results) for key in ("starts", "fences"))
        print(f"{len(results)} rounds, {starts} database starts, {fences} fences; failed rounds: {failed or 'none'}")
    return int(bool(failed))


if __name__ == "__main__":
    sys.exit(main())
