"""Inject random faults into real clusters, and judge them by the ledger that their database writes: `make chaos`.

Each round builds a cluster (two nodes, two and a witness, or three) with fence devices and default timing, injects a
few faults, repairs them, and waits for the database. A round fails if two instances ever wrote at the same time, if a
resource was started out of order, if the database does not come back, or if a daemon logged a traceback.
Rounds with an odd seed edit the configuration instead (chaos_edits.py). `--seed N` repeats a round's faults.

The nodes differ in installed services, interface names, boot time and disk speed. In a round of faults, the scripts can
misbehave, two of three databases have a health check, and the only operator command ends a maintenance. In a round of
edits, each is made by command or by hand, and meets a crash, reload, partition or power loss. A divergence must be
reported, and is then ended with `config apply --force`.

Rounds are appended to build/measurements/COMMIT/chaos.jsonl, so an interrupted run resumes. The summary, chaos.txt, and
the logs of failed rounds are saved next to it.
"""

from __future__ import annotations

import argparse
import itertools
import json
import random
import sys
import time
from collections import Counter
from collections.abc import Callable, Iterator
from concurrent.futures import FIRST_COMPLETED, Future, ThreadPoolExecutor, wait
from contextlib import suppress
from typing import Any

from hbcore.model.config import HookEvent
from tests.support.cluster.database import TOPOLOGIES, DatabaseCluster
from tests.support.cluster.faulty_agent import SERVICES, UNWRAPPED_DIR, AgentFault, FaultyAgents
from tests.support.cluster.harness import VIP, LabError
from tests.support.cluster.ledger import find_overlaps
from tests.tools.chaos_edits import EditRound, plan_edits
from tests.tools.digest import get_results_directory

RESULTS, SUMMARY = "chaos.jsonl", "chaos.txt"
FULL_RUN_MINUTES = 120
FAULTS_PER_ROUND, RECOVERY_LIMIT_S = 5, 120
ALL_FAIL_MODES = ("", "keep", "stop")  # "" is a round without health checks
SECOND_VIP, RENAMED_VIP = "192.168.100.101", "192.168.100.102"
# Each hook logs its event. After the round, the last entry on the node that runs the database must be "active".
LOG_EVENT = "sh -c 'echo $HBCORE_EVENT >> /var/log/hooks'"
HOOKS_YAML = f"groups:\n  {VIP}:\n    hooks:\n" + "".join(f"      {event}: {LOG_EVENT}\n" for event in HookEvent)
TIMEOUTS_YAML = (
    "    resources: {db: {stop_timeout: 15}}\n"  # longer than a slow stop, but one that hangs ends within the round
)
# Continues the group in HOOKS_YAML. The check fails while the node has the setting `check-fails`.
CHECKS_YAML = """    checks: [backend]
    all_fail: {all_fail}
checks:
  backend: {{run: "test ! -e /var/log/check-fails", interval: 1}}
"""
Result = dict[str, Any]


class Round:
    """One cluster and its faults. A fault method repairs nothing, and raises `LabError` if it is not applicable."""

    def __init__(self, cluster: DatabaseCluster, rng: random.Random) -> None:
        self.cluster, self.rng = cluster, rng
        self.agents = FaultyAgents(cluster)
        self.used_maintenance = False
        for node in cluster.nodes:
            cluster.configure(node, "boot-seconds", rng.choice((0, 1, 4)))
            cluster.configure(node, "fsync-ms", rng.choice((0, 0, 20, 60)))

    def pick_node(self) -> str:
        """Return the latest writer more often than the other nodes."""
        writers = [record.partition("/")[0] for record in self.cluster.ledger.records()[-1:]]
        return self.rng.choice([*self.cluster.nodes, *(2 * (writers or ["node1"]))])

    def read_resources(self, node: str) -> list[str]:
        """Return the group's resources as this node has them. The first one is the address that names the group."""
        return (self.cluster.directory(node, "config") / "haresources").read_text().split()[1:]

    def run_group_command(self, node: str, verb: str, *arguments: str) -> None:
        result = self.cluster.hbctl(
            node, "group", verb, self.read_resources(node)[0].partition("/")[0], *arguments, "--yes"
        )
        if result.code:
            raise LabError(verb, result.err)

    def require_server(self, node: str) -> None:
        if node not in self.cluster.servers:
            raise LabError("witness", "it has no services")

    def reboot(self, node: str) -> None:
        self.cluster.power_off(node)
        self.cluster.power_on(node)

    def repair(self) -> None:
        self.agents.repair()
        self.cluster.repair()

    def end_maintenance(self) -> bool:
        """Turn maintenance off, as the administrator would, and return whether every node has left it."""
        deadline = time.monotonic() + RECOVERY_LIMIT_S
        while self.used_maintenance and time.monotonic() < deadline:
            time.sleep(2)
            with suppress(OSError, LabError):  # a node is still booting
                groups = {node: self.cluster.status(node)["groups"][0] for node in self.cluster.nodes}
                self.used_maintenance = any(group["maintenance"] != "off" for group in groups.values())
                for node, group in groups.items():
                    if group["maintenance"] in ("on", "pending"):
                        self.cluster.hbctl(node, "maintenance", "off", "--yes", "--no-wait")
                    elif node in self.cluster.servers and "maintenance-duplicate" in str(group["reasons"]):
                        self.cluster.run(node, f"{UNWRAPPED_DIR}/proxy", "stop")  # it was started at boot
        return not self.used_maintenance

    def wait_for_writer(self) -> bool:
        """True once one instance has written for three seconds in a row. No operator command is given."""
        deadline = time.monotonic() + RECOVERY_LIMIT_S
        while time.monotonic() < deadline:
            if self.cluster.sole_writer(records=60):
                return True
        return False

    def wait_for_active_hook(self) -> bool:
        """True once the latest hook on the writer's node is `active`."""
        deadline = time.monotonic() + RECOVERY_LIMIT_S
        while time.monotonic() < deadline:
            node = self.cluster.ledger.records()[-1].partition("/")[0]
            path = self.cluster.directory(node, "log") / "hooks"
            if path.exists() and path.read_text().split()[-1:] == [HookEvent.ACTIVE]:
                return True
            time.sleep(0.5)
        return False

    # -- Faults --------------------------------------------------------------------------------------------------------

    def power_loss(self, node: str) -> None:
        self.cluster.power_off(node)

    def pause(self, node: str) -> None:
        self.cluster.freeze(node, whole_node=True)

    def freeze(self, node: str) -> None:
        self.cluster.freeze(node)

    def kill(self, node: str) -> None:
        self.cluster.kill(node, self.rng.choice(("pulse", "daemon")))

    def unplug(self, node: str) -> None:
        self.cluster.cut_link(node, silent=self.rng.random() < 0.5)

    def one_way_link(self, node: str) -> None:
        peer = self.rng.choice([other for other in self.cluster.nodes if other != node])
        self.cluster.cut_heartbeats(*self.rng.sample([node, peer], 2))

    def drop_input(self, node: str) -> None:
        self.cluster.drop_input(node)

    def packet_loss(self, node: str) -> None:
        self.cluster.impair(loss_percent=self.rng.choice((20, 50, 100)))

    def gateway_down(self, node: str) -> None:
        self.cluster.set_ping_node(on=False)

    def slow_stop(self, node: str) -> None:
        self.cluster.configure(node, "db-stop-seconds", self.rng.randint(1, 8))
        self.move(node)

    def failing_stop(self, node: str) -> None:
        self.cluster.configure(node, "db-stop-fails")
        self.move(node)

    def slow_disk(self, node: str) -> None:
        self.cluster.configure(node, "fsync-ms", self.rng.choice((150, 400)))

    def full_disk(self, node: str) -> None:
        self.cluster.fill_disk(node)

    def read_only_disk(self, node: str) -> None:
        self.cluster.make_disk_read_only(node)

    def rolled_back_disk(self, node: str) -> None:
        self.cluster.roll_back_at_next_boot(node)
        self.reboot(node)

    def service_at_boot(self, node: str) -> None:
        """Reboot a server with the database's successor running. The database itself would be a second writer."""
        self.require_server(node)
        self.agents.start_at_next_boot(node, "proxy")
        self.reboot(node)

    def failing_stop_with_stopped_status(self, node: str) -> None:
        self.require_server(node)
        self.agents.inject(node, "db", AgentFault.STOP_FAILS)
        self.move(node)

    def hanging_stop_with_stopped_status(self, node: str) -> None:
        self.require_server(node)
        self.agents.inject(node, "db", AgentFault.STOP_HANGS)
        self.move(node)

    def failing_probe(self, node: str) -> None:
        self.require_server(node)
        self.cluster.power_off(node)
        self.agents.inject(node, self.rng.choice(SERVICES), AgentFault.STATUS_FAILS)
        self.cluster.power_on(node)

    def slow_probe(self, node: str) -> None:
        self.require_server(node)
        fault = self.rng.choice((AgentFault.STATUS_SLOW, AgentFault.STATUS_HANGS))
        self.agents.inject(node, self.rng.choice(SERVICES), fault)
        self.cluster.kill(node, "daemon")

    def death_after_start(self, node: str) -> None:
        self.require_server(node)
        self.agents.inject(node, "db", AgentFault.DIES)
        self.restart(node)

    def failing_check(self, node: str) -> None:
        self.cluster.configure(node, "check-fails")

    def failing_check_everywhere(self, node: str) -> None:
        for server in self.cluster.servers:
            self.failing_check(server)

    def move(self, node: str) -> None:
        self.run_group_command(node, "move", "--no-wait")

    def restart(self, node: str) -> None:
        self.run_group_command(node, "restart", "--no-wait")

    def maintenance(self, node: str) -> None:
        """Put the cluster into maintenance, and restart the database by hand if that took effect."""
        self.used_maintenance = True
        result = self.cluster.hbctl(node, "maintenance", "on", "--yes", "--timeout", "10")
        if result.code:
            raise LabError("maintenance", result.err + result.out)
        if (writer := self.cluster.sole_writer()) is not None:
            self.cluster.run(writer, "sh", "-c", f"cd {UNWRAPPED_DIR} && ./db stop && ./db start")
        if self.rng.random() < 0.5:  # otherwise the remaining faults happen during the maintenance
            self.cluster.hbctl(node, "maintenance", "off", "--yes", "--no-wait")

    def edit(self, node: str) -> None:
        present = any(resource.startswith(SECOND_VIP) for resource in self.read_resources(node))
        self.run_group_command(node, "edit", "--drop" if present else "--add", f"{SECOND_VIP}/24", "--no-wait")

    def rename(self, node: str) -> None:
        old = self.read_resources(node)[0]
        self.run_group_command(node, "edit", "--set", old, f"{RENAMED_VIP if old.startswith(VIP) else VIP}/24")


FAULTS: tuple[Callable[[Round, str], None], ...] = (
    Round.power_loss,
    Round.pause,
    Round.freeze,
    Round.kill,
    Round.unplug,
    Round.one_way_link,
    Round.drop_input,
    Round.packet_loss,
    Round.gateway_down,
    Round.slow_stop,
    Round.failing_stop,
    Round.slow_disk,
    Round.full_disk,
    Round.read_only_disk,
    Round.rolled_back_disk,
    Round.service_at_boot,
    Round.failing_stop_with_stopped_status,
    Round.hanging_stop_with_stopped_status,
    Round.failing_probe,
    Round.slow_probe,
    Round.death_after_start,
    Round.move,
    Round.restart,
    Round.edit,
    Round.rename,
    Round.maintenance,
)
CHECK_FAULTS = (Round.failing_check, Round.failing_check, Round.failing_check, Round.failing_check_everywhere)


def run_round(seed: int) -> Result:
    """Run one round and return its record."""
    return run_edit_round(seed) if seed % 2 else run_fault_round(seed)


def run_edit_round(seed: int) -> Result:
    started = time.monotonic()
    with DatabaseCluster(TOPOLOGIES[seed % len(TOPOLOGIES)]) as cluster:
        current = EditRound(cluster, random.Random(seed))
        current.run(plan_edits(seed // 2))
        return conclude_round(seed, cluster, started, current.history, current.refused, current.problems)


def run_fault_round(seed: int) -> Result:
    rng, started = random.Random(seed), time.monotonic()
    topology = TOPOLOGIES[seed % len(TOPOLOGIES)]
    faults, refused, problems = [], [], []
    all_fail = ALL_FAIL_MODES[seed // len(TOPOLOGIES) % len(ALL_FAIL_MODES)]
    choices = (*FAULTS, *CHECK_FAULTS) if all_fail else FAULTS
    yaml = HOOKS_YAML + TIMEOUTS_YAML + (CHECKS_YAML.format(all_fail=all_fail) if all_fail else "")
    with DatabaseCluster(topology, yaml=yaml) as cluster:
        current = Round(cluster, rng)
        if rng.random() < 0.3:
            node = rng.choice(cluster.servers)
            current.agents.start_at_next_boot(node, "db")
            faults.append(f"database_at_cold_start {node}")
        elif rng.random() < 0.3:
            current.agents.start_at_next_boot("node1", "proxy")
            faults.append("successor_at_cold_start node1")
        cluster.start()
        if not current.wait_for_writer():
            problems.append("the database never started")
        for node in cluster.nodes:
            cluster.save_state(node)
        for _ in range(FAULTS_PER_ROUND):
            fault, node = rng.choice(choices), current.pick_node()
            try:
                fault(current, node)
                faults.append(f"{fault.__name__} {node}")
            except LabError as refusal:  # for example, the node is off or has no quorum
                refused.append(f"{fault.__name__} {node}: {str(refusal).strip()[:200]}")
            time.sleep(rng.choice((0.3, 1, 3, 7, 9)))
            if rng.random() < 0.5:
                current.repair()
        current.repair()
        if not current.end_maintenance():
            problems.append("the maintenance did not end")
        if not current.wait_for_writer():
            problems.append("the database did not come back")
        elif not current.wait_for_active_hook():
            problems.append("the last hook on the database's node was not `active`")
        problems += current.agents.list_order_violations()
        overlaps = sorted(find_overlaps(cluster.ledger.records()))
        problems += [f"{older} wrote after {newer} had started" for older, newer in overlaps]
        return {**conclude_round(seed, cluster, started, faults, refused, problems), "all_fail": all_fail}


def conclude_round(
    seed: int, cluster: DatabaseCluster, started: float, faults: list[str], refused: list[str], problems: list[str]
) -> Result:
    """Check the daemons' logs, save them if the round has failed, and return its record."""
    logs = "".join(f"--- {node}\n{cluster.read_logs('hbcored.err', [node])}" for node in cluster.nodes)
    problems += ["a daemon logged a traceback"] if "Traceback" in logs else []
    if problems:
        (get_results_directory() / f"chaos-{seed}.log").write_text(logs)
    return {
        "seed": seed,
        "topology": TOPOLOGIES[seed % len(TOPOLOGIES)].name,
        "seconds": round(time.monotonic() - started),
        "faults": faults,
        "refused": refused,
        "starts": len(set(cluster.ledger.records())),
        "fences": cluster.fence_count(),
        "problems": problems,
    }


def run_rounds(results: list[Result], minutes: float, clusters: int, *, only_edits: bool = False) -> Iterator[Result]:
    """Run new seeds on `clusters` clusters at a time, and add them to `results` until those amount to `minutes`."""
    used_seeds = {result["seed"] for result in results}
    candidates = itertools.count(1, 2) if only_edits else itertools.count()
    seeds = (seed for seed in candidates if seed not in used_seeds)
    running = set[Future[Result]]()
    with ThreadPoolExecutor(clusters) as pool:
        while True:
            while len(running) < clusters and sum_field(results, "seconds") < 60 * minutes:
                running.add(pool.submit(run_round, next(seeds)))
            if not running:
                return
            done, running = wait(running, return_when=FIRST_COMPLETED)
            for future in done:
                results.append({**future.result(), "clusters": clusters})
                yield results[-1]


def sum_field(results: list[Result], key: str) -> int:
    return sum(result[key] for result in results)


def summarize_rounds(results: list[Result]) -> Iterator[str]:
    topologies = Counter(result["topology"] for result in results)
    faults = Counter(fault.split()[0] for result in results for fault in result["faults"])
    failed = [result for result in results if result["problems"]]
    minutes, clusters = sum_field(results, "seconds") // 60, max(result["clusters"] for result in results)
    yield f"- {len(results)} rounds: {', '.join(f'{count} with {name}' for name, count in topologies.items())}"
    yield f"- {minutes} minutes, counted per cluster; clusters running side by side: {clusters}"
    yield f"- {sum_field(results, 'starts')} database starts, {sum_field(results, 'fences')} fences"
    yield f"- rounds with two writers, a wrong start order, a lost edit, no recovery or a traceback: {len(failed)}"
    yield from (f"  - seed {result['seed']}: {'; '.join(result['problems'])}" for result in failed)
    yield ""
    yield "| fault | times |"
    yield "|---|---|"
    yield from (f"| {name.replace('_', ' ')} | {count} |" for name, count in sorted(faults.items()))


def main() -> int:
    parser = argparse.ArgumentParser(prog="python -m tests.tools.chaos", description=__doc__)
    parser.add_argument("--minutes", type=float, default=FULL_RUN_MINUTES, help="total length of all recorded rounds")
    parser.add_argument(
        "--clusters", type=int, default=2, help="clusters that run side by side; each one's time counts"
    )
    parser.add_argument("--seed", type=int, help="play only this round, and do not record it")
    parser.add_argument("--only-edits", action="store_true", help="play only the rounds that edit the configuration")
    parser.add_argument("--fresh", action="store_true", help="discard the recorded rounds")
    parser.add_argument("--json", action="store_true", help="print one JSON object per round")
    options = parser.parse_args()
    if options.clusters < 1:
        parser.error("--clusters must be at least 1")
    directory = get_results_directory()

    def report(result: Result) -> Result:
        verdict = "; ".join(result["problems"]) or "ok"
        text = f"round {result['seed']}, {result['topology']} ({', '.join(result['faults'])}): {verdict}"
        print(json.dumps(result) if options.json else text, flush=True)
        return result

    if options.seed is not None:
        return int(bool(report(run_round(options.seed))["problems"]))
    path = directory / RESULTS
    if options.fresh:
        path.unlink(missing_ok=True)
    results = [json.loads(line) for line in path.read_text().splitlines()] if path.exists() else []
    for result in run_rounds(results, options.minutes, options.clusters, only_edits=options.only_edits):
        with (get_results_directory() / RESULTS).open("a") as file:  # raises if the code has changed meanwhile
            file.write(json.dumps(report(result)) + "\n")
        (directory / SUMMARY).write_text("\n".join(summarize_rounds(results)) + "\n")
    failed = [result["seed"] for result in results if result["problems"]]
    if not options.json:
        starts, fences = sum_field(results, "starts"), sum_field(results, "fences")
        print(f"{len(results)} rounds, {starts} database starts, {fences} fences; failed rounds: {failed or 'none'}")
    return int(bool(failed))


if __name__ == "__main__":
    sys.exit(main())
