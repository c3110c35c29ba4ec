"""The rounds of `make chaos` that edit the configuration while a node fails.

Each step makes one edit, interrupts it at a random moment, repairs the fault, and judges the result by the nodes'
files and addresses and by the ledgers that their services write.
"""

from __future__ import annotations

import os
import random
import re
import time
from collections.abc import Callable
from concurrent.futures import ThreadPoolExecutor
from contextlib import suppress
from copy import deepcopy
from enum import StrEnum
from typing import Any

import yaml
from msgspec import Struct
from msgspec.structs import replace

from tests.support.cluster.database import DatabaseCluster
from tests.support.cluster.harness import VIP, LabError
from tests.support.cluster.ledger import SERVICE_SCRIPT, find_overlaps
from tests.support.cluster.queries import start_hbcored, write_file

STEPS_PER_ROUND = 5
RESTART_DELAY_S = 2  # time for the new daemon of a hot restart to detect the crash of pulse and exit
CONVERGENCE_LIMIT_S = 120
ADDRESSES = tuple(f"192.168.100.{host}" for host in range(100, 104))
ALIAS = "192.168.100.104"  # a second address, which a group lists among its services
VOLUMES = ("vol1", "vol2", "vol3", "vol4", "vol5")
NOTIFIER = "MailTo"  # runs the volumes' script, so that an orphan is seen
SERVICES = ("db", *VOLUMES, NOTIFIER)
# This group is never edited. Constraints refer to it, and it has `RISK` on every topology because it is not exclusive.
FIXED_GROUP = "192.168.100.105"
RISK = "paused-vm"
CONSTRAINTS = {
    "starts_after": "starts-after",
    "runs_with": "runs-with",
    "prefers_apart": "prefers-apart",
}  # hbcore.yaml: hbctl
CHECK = "backend"
ALERT_URL = "http://127.0.0.1:9/ops"
ALERT_SECRET = "secrets/alert-ops.00"
# A volume takes one argument. Only a stop with the same argument ends it, and its ledger records end with it.
VOLUME_SCRIPT = (
    SERVICE_SCRIPT.replace(".pid\n", "-$1.pid argument=$1\nshift\n", 1)
    .replace('"$0" write', '"$0" "$argument" write')
    .replace("$EPOCHREALTIME", "$EPOCHREALTIME/$argument")
)


class Group(Struct):
    """A group as the files define it. `services` are written as in haresources; `constraint` is a key or ""."""

    address: str
    services: list[str]
    exclusive: bool = True
    has_check: bool = False
    has_hook: bool = False
    constraint: str = ""


class Layout(Struct):
    """The part of the configuration that is edited. The first group always has `db`, which has the timeouts."""

    groups: list[Group]
    start_timeout_s: int = 30
    stop_timeout_s: int = 30
    fence_timeout_s: int = 20  # of node1's device
    initdead_s: int = 12
    has_alert: bool = False
    accepts_risk: bool = False


class Method(StrEnum):
    """How an edit is made."""

    COMMAND = "by_command"
    HAND_ON_ONE_NODE = "by_hand"
    HAND_ON_ALL_NODES = "by_hand_everywhere"
    LOCAL = "by_hand_with_local"


# -- Edits -------------------------------------------------------------------------------------------------------------

# An edit changes the layout. It returns the equivalent hbctl command, or () if that is `config apply`. If it is not
# applicable, it raises IndexError.
Words = tuple[str, ...]
Edit = Callable[[Layout, random.Random], Words]


def name_of(service: str) -> str:
    return service.partition("::")[0]


def pick_new_volume(layout: Layout, rng: random.Random) -> str:
    used = {name_of(service) for group in layout.groups for service in group.services}
    return rng.choice([f"{name}::0" for name in VOLUMES if name not in used])


def pick_new_address(layout: Layout, rng: random.Random) -> str:
    return rng.choice(sorted({*ADDRESSES} - {group.address for group in layout.groups}))


def pick_volume(group: Group, rng: random.Random) -> str:
    return rng.choice([service for service in group.services if name_of(service) in VOLUMES])


def append(layout: Layout, rng: random.Random) -> Words:
    group = rng.choice(layout.groups)
    group.services.append(pick_new_volume(layout, rng))
    return "resource", "add", group.address, group.services[-1]


def insert(layout: Layout, rng: random.Random) -> Words:
    group = rng.choice(layout.groups)
    group.services.insert(0, pick_new_volume(layout, rng))
    return "resource", "add", group.address, group.services[0], "--after", group.address


def remove(layout: Layout, rng: random.Random) -> Words:
    group = rng.choice(layout.groups)
    service = pick_volume(group, rng)
    group.services.remove(service)
    return "group", "edit", group.address, "--drop", service


def change(layout: Layout, rng: random.Random) -> Words:
    group = rng.choice(layout.groups)
    old = pick_volume(group, rng)
    name, _, argument = old.partition("::")
    new = f"{name}::{int(argument) + 1}"
    group.services[group.services.index(old)] = new
    return "group", "edit", group.address, "--set", old, new


def reorder(layout: Layout, rng: random.Random) -> Words:
    group = rng.choice([group for group in layout.groups if len(group.services) > 1])
    group.services.reverse()
    return "group", "edit", group.address, *(f"--start-order={one}" for one in (group.address, *group.services))


def change_address(layout: Layout, rng: random.Random) -> Words:
    group = rng.choice(layout.groups)
    old = group.address
    group.address = pick_new_address(layout, rng)
    return "group", "edit", old, "--set", old, f"{group.address}/24"


def toggle_resource(layout: Layout, rng: random.Random, resource: str) -> Words:
    for group in layout.groups:
        if resource in group.services:
            group.services.remove(resource)
            return "group", "edit", group.address, "--drop", resource
    group = rng.choice(layout.groups)
    predecessor = rng.choice(group.services)
    group.services.insert(group.services.index(predecessor) + 1, resource)
    return "resource", "add", group.address, resource, "--after", predecessor


def toggle_alias(layout: Layout, rng: random.Random) -> Words:
    return toggle_resource(layout, rng, ALIAS)


def toggle_notifier(layout: Layout, rng: random.Random) -> Words:
    return toggle_resource(layout, rng, f"{NOTIFIER}::0")


def add_group(layout: Layout, rng: random.Random) -> Words:
    group = Group(pick_new_address(layout, rng), [pick_new_volume(layout, rng)])
    layout.groups.append(group)
    return "group", "add", f"{group.address}/24", *group.services, "--exclusive", "true", "--prefer", "node2"


def delete_group(layout: Layout, rng: random.Random) -> Words:
    return "group", "remove", layout.groups.pop(1).address


def split(layout: Layout, rng: random.Random) -> Words:
    group = rng.choice(layout.groups)
    service = pick_volume(group, rng)
    group.services.remove(service)
    layout.groups.append(Group(pick_new_address(layout, rng), [service]))
    return ()


def merge(layout: Layout, rng: random.Random) -> Words:
    layout.groups[0].services += layout.groups.pop(1).services
    return ()


def transfer(layout: Layout, rng: random.Random) -> Words:
    source = rng.choice(layout.groups)
    target = rng.choice([group for group in layout.groups if group is not source])
    service = rng.choice([service for service in source.services if service != "db"])
    source.services.remove(service)
    target.services.append(service)
    return ()


def toggle_exclusive(layout: Layout, rng: random.Random) -> Words:
    group = rng.choice([group for group in layout.groups if not group.exclusive] or layout.groups)
    group.exclusive = not group.exclusive
    return "group", "edit", group.address, "--exclusive", str(group.exclusive).lower()


def change_policy(layout: Layout, rng: random.Random) -> Words:
    layout.stop_timeout_s += 1
    return "resource", "edit", "db", "--stop-timeout", str(layout.stop_timeout_s)


def toggle_check(layout: Layout, rng: random.Random) -> Words:
    group = rng.choice(layout.groups)
    group.has_check = not group.has_check
    return "group", "check", group.address, "--name", CHECK, "--run=/bin/true" if group.has_check else "--remove"


def toggle_hook(layout: Layout, rng: random.Random) -> Words:
    group = rng.choice(layout.groups)
    group.has_hook = not group.has_hook
    return ()


def toggle_constraint(layout: Layout, rng: random.Random) -> Words:
    group = rng.choice(layout.groups)
    old = group.constraint
    group.constraint = "" if old else rng.choice(list(CONSTRAINTS))
    return "constraint", "remove" if old else "add", group.address, CONSTRAINTS[old or group.constraint], FIXED_GROUP


def toggle_alert(layout: Layout, rng: random.Random) -> Words:
    layout.has_alert = not layout.has_alert
    return ("alert", "add", "ops", "--url-file=/var/log/alert-url") if layout.has_alert else ("alert", "remove", "ops")


def toggle_risk(layout: Layout, rng: random.Random) -> Words:
    layout.accepts_risk = not layout.accepts_risk
    return "risk", "accept" if layout.accepts_risk else "revoke", RISK, "--reason=test"


def change_fence_device(layout: Layout, rng: random.Random) -> Words:
    layout.fence_timeout_s += 1
    return "fence", "add", "node1", "fence_lab", "port=node1", f"timeout={layout.fence_timeout_s}", "--replace"


def change_timing(layout: Layout, rng: random.Random) -> Words:
    layout.initdead_s += 1  # needs a hot restart
    return ()


TOGGLES = (toggle_alias, toggle_notifier, toggle_check, toggle_hook, toggle_constraint, toggle_alert, toggle_risk)
EDITS: tuple[Edit, ...] = (
    *TOGGLES,
    append,
    insert,
    remove,
    change,
    reorder,
    change_address,
    add_group,
    delete_group,
    split,
    merge,
    transfer,
    toggle_exclusive,
    change_policy,
    change_fence_device,
    change_timing,
)
# These stop nothing, so identical files need no `config apply`.
SELF_COMMITTING_EDITS = (append, change_policy, change_fence_device, toggle_hook, toggle_alert, toggle_risk)


def plan_edits(round_number: int) -> list[Edit]:
    """Return a round's edits. Consecutive rounds go through permutations of `EDITS`, so a short run has every kind."""
    steps = range(round_number * STEPS_PER_ROUND, (round_number + 1) * STEPS_PER_ROUND)
    count = len(EDITS)
    return [random.Random(step // count).sample(EDITS, count)[step % count] for step in steps]


def retry(attempt: Callable[[], bool]) -> None:
    """Repeat `attempt` until it succeeds, for at most `CONVERGENCE_LIMIT_S`."""
    deadline = time.monotonic() + CONVERGENCE_LIMIT_S
    while not attempt() and time.monotonic() < deadline:
        time.sleep(5)


def parse_seconds(value: object) -> int:
    return int(str(value).removesuffix("s"))


class EditRound:
    """One cluster and its edits. Creating this installs the services and the first layout.

    Attributes:
        history: The edits and faults so far, each followed by its node.
        refused: The commands that have failed, with their output.
        problems: The promises that the cluster has broken.
    """

    def __init__(self, cluster: DatabaseCluster, rng: random.Random) -> None:
        self.history: list[str] = []
        self.refused: list[str] = []
        self.problems: list[str] = []
        self._cluster = cluster
        self._rng = rng
        self._base_yaml = (cluster.directory("node1", "config") / "hbcore.yaml").read_text()
        self._layout = Layout([Group(VIP, ["db", "vol1::0"]), Group(ADDRESSES[1], ["vol2::0"])])
        for toggle in TOGGLES:
            if rng.random() < 0.4:  # so that the edits also remove settings
                toggle(self._layout, rng)
        for name in (*VOLUMES, NOTIFIER):
            ledger, *links = (cluster.directory(node, "log") / f"{name}.ledger" for node in cluster.servers)
            ledger.touch()
            for link in links:
                os.link(ledger, link)
            for node in cluster.servers:
                write_file(cluster.directory(node, "config") / "resource.d" / name, VOLUME_SCRIPT, 0o755)
        for node in cluster.nodes:
            self._write_files(node, "config", self._layout)
            cluster.configure(node, "alert-url", ALERT_URL)

    def run(self, edits: list[Edit]) -> None:
        """Start the cluster, and edit it until the last step or the first problem."""
        self._cluster.start()
        self._await_convergence([self._layout])
        for edit in edits:
            if self.problems:
                return
            self._run_step(edit)

    def _run_step(self, planned: Edit) -> None:
        rng = self._rng
        old = self._layout
        edit, new, words = self._draw_edit(planned)
        method = rng.choice((Method.COMMAND, *Method))
        node = rng.choice(self._cluster.servers)
        self.history.append(f"{edit.__name__}_{method} {node}")
        offsets = self._count_records()
        with ThreadPoolExecutor(1) as pool:
            editing = pool.submit(self._make_edit, edit, new, words, method, node)
            time.sleep(rng.uniform(0, 4))
            self._inject_fault()
        is_acknowledged = editing.result()
        time.sleep(rng.choice((0, 2, 9)))
        allowed = [new] if is_acknowledged or method is not Method.COMMAND else [old, new]
        has_competitor = method is Method.COMMAND and rng.random() < 0.5
        if has_competitor:
            allowed = self._make_competing_edit(allowed)
        self._cluster.repair()
        if method is not Method.COMMAND and not is_acknowledged:
            # A proposal waits for its author, who repeats the interrupted commands.
            retry(lambda: self._load_proposal(edit, method, node))
        elif not is_acknowledged:
            retry(lambda: self._end_interrupted_change(node))
        self._await_convergence(allowed, may_diverge=has_competitor)
        if not self.problems and self._is_divergence_reported():
            self._resolve_divergence()
        new.start_timeout_s = self._layout.start_timeout_s  # which the competing edit may have changed
        if not self.problems and self._layout != new:
            # Without this repetition, a command that is always refused would pass.
            retry(lambda: self._make_edit(edit, new, words, method, node))
            self._await_convergence([new])
        groups = (*old.groups, *new.groups)
        may_overlap = {name_of(service) for group in groups if not group.exclusive for service in group.services}
        for name in sorted({*SERVICES} - may_overlap - {NOTIFIER}):
            for older, newer in sorted(find_overlaps(self._read_records(name)[offsets[name] :])):
                self.problems.append(f"{name}: {older} wrote after {newer} had started")

    # -- Actions -------------------------------------------------------------------------------------------------------

    def _draw_edit(self, edit: Edit) -> tuple[Edit, Layout, Words]:
        """Return `edit`, or a random one if it is not applicable, with its result and its command."""
        while True:
            layout = deepcopy(self._layout)
            with suppress(IndexError):
                return edit, layout, edit(layout, self._rng)
            edit = self._rng.choice(EDITS)

    def _make_edit(self, edit: Edit, new: Layout, words: Words, method: Method, node: str) -> bool:
        """Make the edit, and return whether every command reported success."""
        if method is not Method.COMMAND:
            for target in self._cluster.nodes if method is Method.HAND_ON_ALL_NODES else [node]:
                self._write_files(target, "config", new)
            return self._load_proposal(edit, method, node)
        if words:
            return self._run_command(node, *words)
        self._write_files(node, "log", new)
        return self._run_command(node, "config", "apply", "/var/log")

    def _load_proposal(self, edit: Edit, method: Method, node: str) -> bool:
        if method is Method.HAND_ON_ALL_NODES:
            reloaded = [self._run_command(target, "system", "reload") for target in self._cluster.nodes]
            if edit in SELF_COMMITTING_EDITS:
                return all(reloaded)
        # The other servers are running, so a structural change is refused with --local.
        if method is Method.LOCAL and self._run_command(node, "config", "apply", "/etc/ha.d", "--local"):
            return True
        return self._run_command(node, "config", "apply", "/etc/ha.d")

    def _end_interrupted_change(self, node: str) -> bool:
        """Follow the alarm about a change that has only its first version. Return False until that is settled."""
        with suppress(OSError, LabError):
            if self._is_divergence_reported():
                return True
            if not any("alarm-change-incomplete" in self._list_alarms(server) for server in self._cluster.servers):
                return True
            return self._run_command(node, "config", "apply")
        return False

    def _resolve_divergence(self) -> None:
        """Choose the version of a random server, and wait until all nodes run it."""
        node = self._rng.choice(self._cluster.servers)
        self.history.append(f"apply_with_force {node}")
        chosen = self._read_layout(node)
        retry(lambda: self._run_command(node, "config", "apply", "/etc/ha.d", "--force"))
        self._await_convergence([chosen])

    def _make_competing_edit(self, allowed: list[Layout]) -> list[Layout]:
        """Change an unrelated setting while the fault lasts, and return the layouts that may then result."""
        node = self._rng.choice(self._cluster.servers)
        self.history.append(f"competing_edit {node}")
        timeout_s = self._layout.start_timeout_s + 1
        changed = [replace(layout, start_timeout_s=timeout_s) for layout in allowed]
        options = ["--local"] if self._rng.random() < 0.5 else []
        if self._run_command(node, "resource", "edit", "db", "--start-timeout", str(timeout_s), *options):
            return changed
        return allowed + changed

    def _inject_fault(self) -> None:
        cluster = self._cluster
        node = self._rng.choice(cluster.nodes)
        faults: dict[str, Callable[[], object]] = {
            "daemon_crash": lambda: cluster.kill(node, "daemon"),
            "pulse_crash": lambda: cluster.kill(node, "pulse"),
            "reload": lambda: cluster.kill(node, "pulse", "USR2"),
            "partition": lambda: cluster.cut_link(node, silent=True),
            "power_loss": lambda: cluster.power_off(node),
            "blackout": lambda: [cluster.power_off(one) for one in cluster.nodes],
        }
        name = self._rng.choice(list(faults))
        with suppress(LabError):  # the process is just being replaced
            faults[name]()
            self.history.append(f"{name}_during_edit {node}")
            if name == "pulse_crash":
                self._restart_like_systemd(node)

    def _restart_like_systemd(self, node: str) -> None:
        """Start hbcored if none of its processes is running, as `Restart=always` does on an installed node.

        This is necessary if pulse is killed during a hot restart, after the old daemon has exited.
        """
        time.sleep(RESTART_DELAY_S)
        if not self._cluster.pids(node, "pulse") and not self._cluster.pids(node, "daemon"):
            self.history.append(f"restarted_by_init {node}")
            start_hbcored(self._cluster, node)

    def _run_command(self, node: str, *words: str) -> bool:
        try:
            result = self._cluster.hbctl(node, *words, "--yes", timeout=60)
        except LabError as error:  # the node has lost power
            self.refused.append(f"{' '.join(words)} on {node}: {error}")
            return False
        if "Traceback" in result.err:
            self.problems.append(f"hbctl {' '.join(words)} crashed: {result.err[-500:]}")
        if result.code:
            self.refused.append(f"{' '.join(words)} on {node}: {(result.err or result.out).strip()[-200:]}")
        return result.code == 0

    def _write_files(self, node: str, directory: str, layout: Layout) -> None:
        path = self._cluster.directory(node, directory)
        resources = f"node1 {FIXED_GROUP}/24\n"
        settings = yaml.safe_load(self._base_yaml) | {"timing": {"initdead": layout.initdead_s}, "groups": {}}
        settings["fencing"]["node1"] |= {"port": "node1", "timeout": layout.fence_timeout_s}
        for group in layout.groups:
            has_database = "db" in group.services
            resources += f"{'node1' if has_database else 'node2'} {group.address}/24 {' '.join(group.services)}\n"
            options: dict[str, Any] = {"exclusive": group.exclusive}
            if has_database:
                options["resources"] = {
                    "db": {"start_timeout": layout.start_timeout_s, "stop_timeout": layout.stop_timeout_s}
                }
            if group.has_check:
                options["checks"] = [CHECK]
                settings["checks"] = {CHECK: {"run": "/bin/true"}}
            if group.has_hook:
                options["hooks"] = {"active": "/bin/true"}
            if group.constraint:
                options[group.constraint] = FIXED_GROUP
            settings["groups"][group.address] = options
        if layout.has_alert:
            settings["alerts"] = {"to": [ALERT_SECRET]}
            (path / ALERT_SECRET).parent.mkdir(0o700, exist_ok=True)
            write_file(path / ALERT_SECRET, f"{ALERT_URL}\n", 0o600)
        if layout.accepts_risk:
            settings["accepted_risks"] = {RISK: {"reason": "test"}}
        write_file(path / "haresources", resources)
        write_file(path / "hbcore.yaml", yaml.safe_dump(settings, sort_keys=False))

    # -- Observations --------------------------------------------------------------------------------------------------

    def _await_convergence(self, allowed: list[Layout], *, may_diverge: bool = False) -> None:
        """Wait until all nodes have one of the `allowed` layouts, and exactly its resources run."""
        deadline = time.monotonic() + CONVERGENCE_LIMIT_S
        while True:
            try:
                difference = self._find_difference(allowed)
            except (OSError, LabError, KeyError) as error:  # a node is booting, or has written only one of its files
                difference = repr(error)
            if not difference:
                return
            if may_diverge and self._is_divergence_reported():
                self.history.append("reported_divergence")
                return
            if time.monotonic() > deadline:
                self.problems.append(f"no convergence: {difference}")
                return
            time.sleep(1)

    def _find_difference(self, allowed: list[Layout]) -> str:
        """Describe what keeps the cluster from having converged, or return ""."""
        self._layout = self._read_layout("node1")
        if self._layout not in allowed:
            return f"a change was discarded: node1 has {self._layout}, not one of {allowed}"
        for node in self._cluster.nodes:
            if self._read_layout(node) != self._layout:
                return f"the files of {node} differ"
            if alarms := [code for code in self._list_alarms(node) if "config" in code]:
                return f"{node} reports {alarms}"
            if not self._has_loaded_settings(node):
                return f"the daemon of {node} runs other checks or accepts other risks than its files"
        running = self._list_running()
        nodes = dict(running)
        expected = [
            (resource, nodes.get(group.address, "nowhere"))
            for group in (*self._layout.groups, Group(FIXED_GROUP, []))
            for resource in (group.address, *group.services)
        ]
        return "" if running == sorted(expected) else f"{running} run instead of {sorted(expected)}"

    def _has_loaded_settings(self, node: str) -> bool:
        status = self._cluster.status(node)
        has_check = node in self._cluster.servers and any(group.has_check for group in self._layout.groups)
        return bool(status["checks"]) == has_check and bool(status["accepted_risks"]) == self._layout.accepts_risk

    def _read_layout(self, node: str) -> Layout:
        directory = self._cluster.directory(node, "config")
        settings = yaml.safe_load((directory / "hbcore.yaml").read_text())
        groups = []
        for line in filter(None, (directory / "haresources").read_text().splitlines()):
            _, first, *services = line.split()
            address = first.partition("/")[0]
            if address == FIXED_GROUP:
                continue
            options = settings["groups"][address]
            group = Group(address, services, options["exclusive"], "checks" in options, "hooks" in options)
            group.constraint = next((key for key in CONSTRAINTS if key in options), "")
            groups.append(group)
        policy = settings["groups"][groups[0].address]["resources"]["db"]
        return Layout(
            groups,
            start_timeout_s=parse_seconds(policy["start_timeout"]),
            stop_timeout_s=parse_seconds(policy["stop_timeout"]),
            fence_timeout_s=parse_seconds(settings["fencing"]["node1"]["timeout"]),
            initdead_s=parse_seconds(settings["timing"]["initdead"]),
            has_alert="alerts" in settings,
            accepts_risk="accepted_risks" in settings,
        )

    def _list_running(self) -> list[tuple[str, str]]:
        """Return (resource, node) for each configured address, and each instance that writes within two seconds."""
        offsets = self._count_records()
        time.sleep(2)
        running = []
        for name in SERVICES:
            for instance in set(self._read_records(name)[offsets[name] :]):
                node, _, *arguments = instance.split("/")
                running.append(("::".join((name, *arguments)), node))
        for node in self._cluster.nodes:
            configured = re.findall(r"inet ([\d.]+)", self._cluster.run(node, "ip", "-4", "address").out)
            running += [(address, node) for address in configured if address in (*ADDRESSES, ALIAS, FIXED_GROUP)]
        return sorted(running)

    def _read_records(self, service: str) -> list[str]:
        return (self._cluster.directory("node1", "log") / f"{service}.ledger").read_text().split("\n")[:-1]

    def _count_records(self) -> dict[str, int]:
        return {name: len(self._read_records(name)) for name in SERVICES}

    def _list_alarms(self, node: str) -> list[str]:
        return [alarm["code"] for alarm in self._cluster.status(node)["alarms"]]

    def _is_divergence_reported(self) -> bool:
        with suppress(OSError, LabError):
            return any("diverged" in code for node in self._cluster.servers for code in self._list_alarms(node))
        return False
