"""Short random runs in which the configuration is changed by command and by hand, with a fault around each change.

The clusters have two nodes, two and a witness, or three, and most have fence devices. After the repair, the nodes
must agree on a version or report a divergence, which the operator ends with `config apply --force`. Exactly the
configured resources must then run (L1). The other invariants are in `tests.sim.scenarios.edit_invariants`.

The operator is impatient, and repeats a refused command until it is admitted. But every refusal is obeyed, and every
confirmation is true.
"""

from __future__ import annotations

import itertools
from collections import Counter
from collections.abc import Callable, Sequence
from functools import partial

from msgspec.structs import replace

from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.membership import off
from hbcore.engine.operator.config_forecast import ProposedGroups, forecast_change, require_admission
from hbcore.engine.policy.reconfiguration import list_node_versions
from hbcore.engine.state import EngineState
from hbcore.model.commands import CommandRefusedError, CommandVerb
from hbcore.model.config import DEFAULT_RESOURCE_POLICY, MS, SECOND, ConfigVersion, GroupDef
from hbcore.model.config_sync import is_ancestor
from hbcore.model.group_change import is_structural, list_abandoned_groups, list_concerned_groups
from hbcore.model.timing import PROFILES
from tests.sim.scenarios import actions, drills, recovery, routine, shapes
from tests.sim.scenarios.config_follower import SimConfigFollower, SimFiles, SimVersion
from tests.sim.scenarios.edit_invariants import EditChecker
from tests.sim.scenarios.edits import (
    ADDRESSES,
    SERVICES,
    build_group,
    draw_edit,
    has_cross_group_edits,
    has_different_software,
    remove_moving_resources,
)
from tests.support.sim.cluster.daemon import AgentBehavior, CrashPoint
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.configs import (
    DEVICE,
    build_cluster,
    with_fence_devices,
    with_ping_node,
    with_short_waits,
    with_watchdog,
)
from tests.support.sim.invariants.liveness import is_serving
from tests.support.sim.majority_scenario import MajorityRunResult, repair_all
from tests.support.sim.rng import RandomStream
from tests.support.sim.swarm import FULL_MIX, Swarm

TOPOLOGIES = ((2, 0), (3, 1), (3, 0))  # (nodes, witnesses)
TIMING = replace(PROFILES["vm"], keepalive_ns=500 * MS)  # heartbeats are most of a run's cost
CRASH_EFFECTS = frozenset({"persist-state", "write-record", "run-operation", "publish-report"})
FAULTS = (
    "kill-daemon",
    "kill-pulse",
    "crash-point",
    "reload",
    "partition",
    "unplug",
    "power",
    "blackout",
    "shutdown",
    "kill-hbcored",
)
NETWORK_FAULTS = (actions.from_catalog("interface", "down", "silent", "no-tx", "no-rx"), actions.from_catalog("switch"))
PROCESS_FAULTS = (actions.from_catalog("kill-daemon"), actions.from_catalog("kill-pulse"))
SETTLE_TIMEOUT_S = 40
REJOIN_S = 15
EDIT_ATTEMPTS = 6
INSIST_S = 3
RETRY_NS = 100 * MS
PATIENCE_NS = 15 * SECOND  # for how long the next step of a move is repeated
SHUTDOWN_WAIT_S = 3
CLEANUP_DELAY_S = 20  # the stops work again by then, and fencing has had its turn


class EditScenario:
    """One cluster and its operator. `size` is the number of nodes, or 0 to take it from `TOPOLOGIES`."""

    def __init__(self, seed: int, *, has_fencing: bool = True, size: int = 0, swarm: Swarm = FULL_MIX) -> None:
        self.rng = rng = RandomStream(seed, "edits")
        default_size, witnesses = TOPOLOGIES[seed % len(TOPOLOGIES)]
        if swarm.limits_groups:
            default_size, witnesses = (4 if swarm.enables("four-servers", 0.15) else 3), 0
        self._network_rng = RandomStream(seed, "cuts")
        base = with_ping_node(build_cluster(size or default_size, witnesses=witnesses))
        if has_fencing:
            base = with_fence_devices(base)
        elif base.uses_majority and swarm.enables("watchdog", 0.6):
            base = with_watchdog(base)
        servers = base.resource_nodes
        groups = [build_group(servers, ADDRESSES[0], SERVICES["fs"][0], SERVICES["db"][0])]
        if rng.chance(0.4) or has_cross_group_edits(swarm):
            groups.append(build_group(servers[::-1], ADDRESSES[1], SERVICES["web"][0], exclusive=rng.chance(0.5)))
        groups = _vary_groups(groups, swarm)
        groups[0] = replace(groups[0], title="main", id="main")  # the others get another ID with a new address
        config = replace(base, groups=tuple(groups), timing=TIMING, auto_failback=rng.chance(0.3))
        if swarm.limits_groups:
            config = shapes.limit_group(config, rng)
        files = SimFiles(with_short_waits(config) if swarm.enables("short-waits", 0.9) else config)
        self.checker = EditChecker()
        all_groups = tuple(build_group(servers, address) for address in ADDRESSES)
        self.world = world = SimWorld(replace(files.config, groups=all_groups), self.checker, seed=seed, swarm=swarm)
        self.checker.enable_strict_checks()
        world.shared_services = {
            one.name: (kind, one.name) for kind in SERVICES for one in SERVICES[kind] if one.is_service
        }
        self.nodes = [
            SimConfigFollower(one, files, self.checker, RandomStream(seed, one.name)) for one in world.machines
        ]
        self.servers = self.nodes[: len(servers)]
        self._last_change_id = 0  # tests pickle this object, and Python 3.14 cannot pickle `itertools.count`
        longest_stop_ms = 5_000 if _removes_then_adds(swarm) or swarm.enables("slow-stops", 0.2) else 800
        for node in self.nodes:
            node.peers = {other.machine.name: other for other in self.nodes if other is not node}
            node.has_tunnel = rng.chance(0.95)
            behavior = AgentBehavior(start_ns=rng.duration_ns(20, 400), stop_ns=rng.duration_ns(20, longest_stop_ms))
            node.machine.agents = dict.fromkeys(itertools.product(world.ips, world.shared_services), behavior)

    # -- Edits ---------------------------------------------------------------------------------------------------------

    def edit(self) -> None:
        """Make an edit by command or by hand on one server, by hand on all nodes, or another one on each server."""
        rng = self.rng
        if _removes_then_adds(self.world.swarm) or self.world.swarm.enables("commands-only", 0.4):
            self._edit_by_command()
            return
        if rng.chance(0.15):
            self._stop_servers(self.servers)
            for server in self.servers:
                server.files = self._draw_files(server)
                self.apply_locally(server)
            return
        node = rng.choice([server for server in self.servers if server.machine.powered] or self.servers)
        files = self._draw_files(node)
        if not node.has_edits and rng.chance(0.5) and self._run_commands(node, files):
            return
        node.files = files
        if rng.chance(0.35):
            for target in self.nodes:
                self.world.schedule(rng.duration_ns(0, 500), partial(self._copy_files, target, files))
        elif rng.chance(0.55):
            if is_structural(node.head.config.groups, files.config.groups):
                self._stop_servers([server for server in self.servers if server is not node])
            self.apply_locally(node)
        elif rng.chance(0.6):
            self.world.schedule(rng.duration_ns(0, 500), partial(self._apply_edited_files, node))

    def edit_healthy_cluster(self) -> None:
        """Make an edit by command, which must not interrupt the groups that it does not concern."""
        world = self.world
        recovery.await_service(world)
        console = self.rng.choice(self.servers)
        files = self._draw_files(console)
        unchanged = (group for group in console.head.config.groups if group in files.config.groups)
        with routine.expect_no_stops(world, tuple(group for group in unchanged if not group.related_groups)):
            self.apply(console, files)

    def edit_in_a_hurry(self) -> None:
        """Make a few edits, actions and faults in any order, each during the consequences of the previous one."""
        swarm = self.world.swarm
        steps = [self.edit, self._insist_on_edit]
        steps += swarm.sample("disturbances", (self.inject_fault, self.perform_action), most=2)
        for _ in range(self.rng.choice(range(5, 12))):
            step = self.rng.choice(steps)
            step()
            if step != self.perform_action:  # that includes a wait
                actions.wait(self.world, self.rng)
            if self.rng.chance(0.15):
                recovery.await_service(self.world)
            if self.rng.chance(0.2):
                recovery.repair(self.world)

    def edit_in_drills(self) -> None:
        """Make a few edits by command, as the triggers and interruptions of `drills`."""

        def edit(machine: SimMachine, rng: RandomStream) -> None:
            self._insist_on_edit()

        for _ in range(2):
            recovery.repair(self.world)
            if not self.settle():
                self.checker.fail_convergence()
            drills.perform_drill(self.world, self.rng, edit)

    def edit_before_double_faults(self) -> None:
        """Make a few edits by command. While a node applies each, both its network and its hbcored fail."""
        for _ in range(3):
            recovery.repair(self.world)
            if not self.settle():
                self.checker.fail_convergence()
            self._insist_on_edit()
            drills.await_transition(self.world, self.rng)
            target = actions.draw_target(self.world, self.rng)
            for faults in (NETWORK_FAULTS, PROCESS_FAULTS):
                actions.perform(self.rng.choice(faults), target, self.rng)
            recovery.await_quiet(self.world)

    def _insist_on_edit(self) -> None:
        """Repeat a command for a few seconds, so that it takes effect at the first moment at which it is admitted."""
        console = self.rng.choice([server for server in self.servers if server.machine.engine] or self.servers)
        head = console.head
        files = self._draw_files(console)
        recovery.run_until(self.world, lambda: console.head != head or self._run_commands(console, files), INSIST_S)

    def _edit_by_command(self) -> None:
        """Make an edit by command. After a refusal, repair the faults and try again, so that the run tests an edit."""
        for _ in range(EDIT_ATTEMPTS):
            console = self.rng.choice([server for server in self.servers if server.machine.engine] or self.servers)
            if self._run_commands(console, self._draw_files(console)) or has_different_software(self.world.swarm):
                return
            self.repair()
            self.world.run(1)

    def _run_commands(self, node: SimConfigFollower, files: SimFiles) -> bool:
        """Like `apply`, but make a move in the way that this run's operator prefers."""
        swarm = self.world.swarm
        old = node.head.config.groups
        concerned = list_concerned_groups(old, files.config.groups)
        if concerned and _removes_then_adds(swarm):
            return self._remove_then_add(node, files)
        if concerned and swarm.enables("stop-edit-start", 0.3):
            return self._edit_while_stopped(node, files, [group.name for group in old if group.name in concerned])
        return self.apply(node, files)

    def _remove_then_add(self, node: SimConfigFollower, files: SimFiles) -> bool:
        config = remove_moving_resources(node.head.config, files.config)
        if not config.groups:  # `draw_edit` needs one
            return self.apply(node, files)
        removal = SimFiles(config, node.head.files.changes | {self._next_change_id()})
        if not self.apply(node, removal):
            return False
        self.checker.count("move by removal")
        console = self.rng.choice(self.servers)
        self._repeat(lambda: console.head.files == removal and self.apply(console, files))
        return True

    def _edit_while_stopped(self, node: SimConfigFollower, files: SimFiles, names: Sequence[str]) -> bool:
        machine = node.machine
        for name in names:
            machine.run_command(CommandVerb.STOP, group=name)
        actions.wait(self.world, self.rng)

        def start_groups() -> bool:
            if machine.engine is None or machine.config.version.digest != files.digest:
                return False
            for group in files.config.groups:
                machine.run_command(CommandVerb.START, group=group.name)
            return True

        self.checker.count("move after a stop")
        self._repeat(start_groups)
        return self.apply(node, files)

    def _repeat(self, attempt: Callable[[], bool], remaining_ns: int = PATIENCE_NS) -> None:
        """Call `attempt` while the run continues, until it returns True or the operator gives up."""
        if not attempt() and remaining_ns > 0:
            self.world.schedule(RETRY_NS, partial(self._repeat, attempt, remaining_ns - RETRY_NS))

    def _stop_servers(self, servers: Sequence[SimConfigFollower]) -> None:
        """Stop hbcored on the servers or cut their power, to prepare for a local change."""
        for server in servers:
            if self.rng.chance(0.5):
                server.machine.request_shutdown()
            elif server.machine.powered:
                self.world.crash(server.machine, "power")
        self.world.run(SHUTDOWN_WAIT_S)

    def _draw_files(self, node: SimConfigFollower) -> SimFiles:
        if len(node.history) > 1 and self.rng.chance(0.6 if self.world.swarm.enables("undo", 0.25) else 0.15):
            self.checker.count("edit undo")
            return node.history[-2].files
        kind, config = draw_edit(node.files.config, self.rng, self.world.swarm)
        self.checker.count(f"edit {kind}")
        return SimFiles(config, node.files.changes | {self._next_change_id()})

    def _next_change_id(self) -> int:
        self._last_change_id += 1
        return self._last_change_id

    def _copy_files(self, node: SimConfigFollower, files: SimFiles) -> None:
        if node.machine.powered:
            self.checker.give_up(node.head.files, files)
            node.files = files
            node.reload()

    def _apply_edited_files(self, node: SimConfigFollower) -> None:
        if node.has_edits:
            self.apply(node, node.files)

    def apply_locally(self, node: SimConfigFollower) -> bool:
        """Run `config apply --local`. Return False if it is refused, or its confirmation would be false."""
        if not node.has_edits or not node.is_valid(node.files):
            return False
        config = node.files.config
        if is_structural(node.head.config.groups, config.groups):
            if not all(_is_stopped(server.machine) for server in self.servers if server is not node):
                return False
            proposed = ProposedGroups(config.groups, config.auto_failback, local_only=True)
            if node.machine.engine is not None and not _passes(require_admission, node.machine, proposed):
                return False
        if node.machine.engine is None and _list_abandoned(node.machine, config.groups):
            return False
        self.checker.count("version by --local")
        return node.commit(node.derive_edit(node.files, _find_newest_number(node) + 1))

    def apply(self, node: SimConfigFollower, files: SimFiles, *, force: bool = False) -> bool:
        """Begin a cluster-wide change, as `hbcore.admin.change.changeset` does. Return False if it is refused."""
        reached = [other for other in self.nodes if node.can_reach(other)]
        if node not in reached or not all(other.is_valid(files) for other in reached):
            return False
        newest = _find_newest_number(node)
        has_common_base = newest == node.head.number and all(
            is_ancestor(other.head.ref, node.head.lineage) and other.files in (other.head.files, files)
            for other in reached
        )
        if not (force or has_common_base) or not self._has_quorum(node):
            return False
        replaced = [other.head for other in reached] if force else [node.head]
        diverged = [head for head in replaced if not is_ancestor(head.ref, node.head.lineage)]
        old = node.head.config.groups
        new = files.config.groups
        proposed = ProposedGroups(
            new,
            files.config.auto_failback,
            parent=node.head.ref if is_structural(old, new) else None,
            superseded=tuple(head.ref for head in diverged),
        )
        if not _passes(forecast_change, node.machine, proposed):
            return False
        if diverged and any(_list_abandoned(other.machine, old) for other in reached if other is not node):
            return False
        self.checker.count("version by --force" if force else "version by command")
        if not force and is_structural(old, new):
            self.checker.on_structural_command(node.head.config)
        concerned = set(list_concerned_groups(old, new))
        for head, groups in itertools.product(diverged, (old, new)):
            concerned.update(list_concerned_groups(head.config.groups, groups))
        parents = [head.ref for head in replaced]
        if not concerned:
            self._write(node, node.derive_edit(files, newest + 1, parents), parents)
            return True
        first = node.head
        if diverged or not concerned.issubset(node.machine.omitted_groups):
            first = node.derive_intermediate(sorted(concerned), newest + 1, parents)
            self._write(node, first, parents)
        self._repeat(partial(self._commit_second, node, files, first.ref, replace(proposed, parent=first.ref)))
        return True

    def _commit_second(
        self, node: SimConfigFollower, files: SimFiles, first: ConfigVersion, proposed: ProposedGroups
    ) -> bool:
        """Commit a move if its groups have stopped, as `hbcore.admin.change.two_versions` does."""
        if not node.can_reach(node) or node.head.ref != first or not _passes(require_admission, node.machine, proposed):
            return False
        if not all(is_ancestor(other.head.ref, node.head.lineage) for other in self.servers if node.can_reach(other)):
            return False
        self.checker.count("move in two versions")
        self._write(node, node.derive_edit(files), [first])
        return True

    def _write(self, node: SimConfigFollower, version: SimVersion, parents: Sequence[ConfigVersion]) -> None:
        """Commit the version on the first reachable node that has one of its parents, and soon on the others."""
        targets = [other for other in self.nodes if node.can_reach(other) and other.head.ref in parents]
        for target in targets:
            self.checker.give_up(target.head.files, version.files)
        first, *others = targets
        first.commit(version)
        for other in others:
            other.prepared = version if other in self.servers else None
            self.world.schedule(self.rng.duration_ns(0, 300), partial(_deliver, node, other, version))

    def _has_quorum(self, node: SimConfigFollower) -> bool:
        assert node.machine.engine is not None
        state = node.machine.engine.state
        is_survivor = not state.uses_majority and off.runs_nothing(state, state.peer, node.machine.now)
        return is_survivor or 2 * sum(map(node.can_reach, self.nodes)) > len(self.nodes)

    # -- Faults --------------------------------------------------------------------------------------------------------

    def inject_fault(self) -> None:
        """Inject a fault. Unless hbcored recovers from it by itself, it lasts until `repair`."""
        rng = self.rng
        node = rng.choice(self.nodes)
        machine = node.machine
        fault = rng.choice(self.world.swarm.sample("faults", FAULTS, 2))
        if machine.pulse is None:
            return
        self.checker.count(f"fault {fault}")
        match fault:
            case "kill-daemon":
                self.world.crash(machine, "daemon")
            case "kill-pulse":
                self.world.crash(machine, "pulse")
            case "kill-hbcored":
                machine.kill_hbcored()
            case "crash-point":
                action = rng.choice(("power", "daemon", "pulse"))
                machine.crash_point = CrashPoint(action, CRASH_EFFECTS, int(rng.uniform(0, 15)))
            case "reload":
                node.reload()
            case "partition":
                self._cut_heartbeats(machine)
            case "unplug":
                self.world.network.interface_faults[machine.index, DEVICE] = "silent"
            case "power":
                self.world.crash(machine, "power")
            case "blackout":
                for other in self.world.machines:
                    self.world.crash(other, "power")
                    if rng.chance(0.8):
                        other.boot()
            case "shutdown":
                machine.request_shutdown()

    def perform_action(self) -> None:
        """Perform one of the `actions`. A pair without fencing has protection gaps, so it gets no further faults."""
        world = self.world
        weights = actions.OPERATIONS
        if not actions.has_protection_gaps(world.config):
            weights = (
                weights | actions.RESOURCE_FAULTS | {one: 0.3 * weight for one, weight in actions.HOST_FAULTS.items()}
            )
        enabled = list(world.swarm.select("actions", weights, most=2))
        actions.perform(self.rng.choice(enabled), actions.draw_target(world, self.rng), self.rng)
        actions.wait(world, self.rng)

    def remove_unused_agents(self) -> None:
        """Leave the last server with only the agents that it needs so far, and shut it down."""
        machine = self.servers[-1].machine
        machine.missing_agents = SERVICES.keys() - {
            one.kind for group in machine.config.list_groups_of(machine.name) for one in group.resources
        }
        machine.request_shutdown()
        self.world.run(2)

    def _cut_heartbeats(self, machine: SimMachine) -> None:
        """Drop the heartbeats between the machine and one or all of its peers, in one or both directions."""
        rng = self._network_rng
        peers = [rng.choice(machine.peers)] if rng.chance(0.4) else machine.peers
        outgoing = {(DEVICE, machine.index, peer.index) for peer in peers}
        incoming = {(DEVICE, peer.index, machine.index) for peer in peers}
        paths = rng.choice((outgoing, incoming)) if rng.chance(0.4) else outgoing | incoming
        self.world.network.heartbeats_cut |= paths

    def fail_stops(self, machine: SimMachine, duration_ns: int) -> None:
        """Make every stop of a service fail on the machine for this long."""
        working = dict(machine.agents)
        self.checker.count("fault failing-stop")
        machine.agents = {key: replace(behavior, failing=frozenset({"stop"})) for key, behavior in working.items()}

        def restore() -> None:
            lacked_agent = machine.lacks_agent(*machine.config.groups)
            machine.agents.update(working)
            if machine.daemon is not None and lacked_agent != machine.lacks_agent(*machine.config.groups):
                machine.daemon.inspect_host()  # a real daemon does so periodically

        self.world.schedule(duration_ns, restore)

    def repair(self) -> None:
        """End all faults. The agents stay as slow as they are."""
        for machine in self.world.machines:
            agents = dict(machine.agents)
            machine.crash_point = None
            repair_all(self.world, [machine.name])
            machine.agents = agents

    # -- Convergence ---------------------------------------------------------------------------------------------------

    def require_failover(self) -> None:
        """Cut a server's power for good, and require that the others serve, if one of them has the newest version."""
        world = self.world
        newest = max((node.head for node in self.nodes), key=lambda head: head.number)
        victim = actions.draw_target(world, self.rng)
        if any(node.has_edits or not is_ancestor(node.head.ref, newest.lineage) for node in self.nodes):
            return  # an alarm is calling for an operator
        if world.swarm.limits_groups and any(node.machine.omitted_groups for node in self.nodes):
            return  # likewise, for a change that was interrupted between its two versions
        current = (node for node in self.servers if node.head.ref == newest.ref and node.is_valid(newest.files))
        survivors = {node.machine.name for node in current} - {victim.name}
        if any(survivors.isdisjoint(group.prefer) for group in newest.config.groups):
            return
        self._clean_up_blocked_groups()  # likewise
        victim.can_boot = False
        world.crash(victim, "power")
        groups = newest.config.groups
        known = Counter(group.name for peer in victim.peers for group in peer.config.groups)
        if world.config.uses_majority and any(2 * known[group.name] <= len(self.nodes) for group in groups):
            for node in self.nodes:  # a node must fetch a new group before it can vote for it (known-defects.md)
                node.has_tunnel = True
        assert self.checker.strict is not None
        is_stopped = partial(self.checker.strict.commands.may_apply, victim.peers[0], CommandVerb.STOP)
        wanted = [group for group in groups if not is_stopped(group.name)]  # an edit may still await its start
        recovery.require_stable(
            world, lambda: all(any(is_serving(peer, group) for peer in victim.peers) for group in wanted)
        )
        victim.can_boot = True

    def settle(self) -> bool:
        """Repair everything, answer the alarms about edits and divergence, and return whether the cluster converges.

        The time limit is suspended while a target waits out a fence whose result is unknown
        (docs/design/fencing.md#attempts). It is extended by the time for which an agent still hangs, which a repair
        does not end before its timeout.
        """
        world = self.world
        waited_s = 0
        limit_s = SETTLE_TIMEOUT_S
        was_converged = False
        for node in self.nodes:
            node.has_tunnel = True
            if node.machine.missing_agents and node.machine.daemon is not None:
                node.machine.daemon.inspect_host()
            node.machine.missing_agents.clear()
        fence_timeout_ns = max((device.timeout_ns for device in world.config.fencing), default=0)
        for _ in range(SETTLE_TIMEOUT_S + (fence_timeout_ns + DEFAULT_RESOURCE_POLICY.stop_ns) // SECOND):
            self.repair()
            world.run(1)
            if not recovery.end_overrides(world):
                was_converged = False
            if was_converged and self._has_converged():
                return True
            was_converged = self._has_converged()
            waited_s += not self.checker.history.has_unresolved_fence()
            limit_s += any(node.hanging & node.operations.keys() for node in self.checker.history.nodes.values())
            if waited_s >= limit_s:
                break
            if self.rng.chance(0.5):
                self._answer_alarms()
            if waited_s >= CLEANUP_DELAY_S:
                recovery.stop_abandoned_services(world)
                self._clean_up_blocked_groups()
        return False

    def _clean_up_blocked_groups(self) -> None:
        """A failed stop needs an operator if there is no fence device, or if fencing would let nothing start."""
        for machine in self.world.machines:
            for group in list(machine.engine.state.groups.values()) if machine.engine else ():
                if group.phase is GroupPhase.BLOCKED:
                    self.checker.count("blocked until cleanup")
                    machine.run_command(CommandVerb.CLEANUP, group=group.name)

    def _answer_alarms(self) -> None:
        for node in self.nodes:
            if node.has_edits and node in self.servers and self.rng.chance(0.7) and self.apply(node, node.files):
                return
            node.files = node.head.files
        is_diverged = len({node.head.ref for node in self.nodes}) > 1
        if is_diverged and any(node.reports_divergence for node in self.nodes):
            chosen = self.rng.choice(self.servers)
            self.apply(chosen, chosen.files, force=True)
        elif (first := self.servers[0]).machine.omitted_groups and self.rng.chance(0.5):
            # This ends an interrupted move. Like `Changeset.needs_commit`, it goes by the committed version.
            needs_commit = first.machine.config.version == first.head.ref or first.has_edits
            if needs_commit:
                self.apply(first, first.files)

    def _has_converged(self) -> bool:
        """True if all nodes have applied the same version, and exactly its resources run, each group on one node."""
        config = self.nodes[0].head.config
        running: list[str] = []
        for node in self.nodes:
            engine = node.machine.engine
            if engine is None or node.has_edits or not node.head.ref == engine.state.config.version == config.version:
                return False
            if node.machine.leaving:  # its slow stop has yet to end
                return False
            kernel = node.machine.kernel
            present = {name for _, name in kernel.services} | {self.world.group_of[ip] for ip in kernel.addresses}
            groups = [group for group in config.groups if group.name in present]
            resources = [resource for group in groups for resource in group.resources]
            present |= {resource.name for resource in resources if resource.is_notifier}  # its start may fail
            if present != {resource.name for resource in resources}:
                return False
            if any(group.is_reconciling for group in engine.state.groups.values()):
                return False
            running += [group.name for group in groups if self.world.is_active(node.machine, group.name)]
        return sorted(running) == [group.name for group in config.groups]


def _removes_then_adds(swarm: Swarm) -> bool:
    """True if each move is two commands. Stops are slow, so only the refusal of the second one orders them."""
    return has_cross_group_edits(swarm) and swarm.enables("remove-then-add", 0.45)


def _vary_groups(groups: list[GroupDef], swarm: Swarm) -> list[GroupDef]:
    """Return the initial groups with the shapes that the run has enabled. The first has the database."""
    database, *others = groups
    if swarm.enables("second-address", 0.7 if has_cross_group_edits(swarm) else 0.35):
        resources = list(database.resources)
        resources.insert(1 if swarm.enables("address-stops-last", 0.7) else len(resources), ADDRESSES[2])
        database = replace(database, resources=tuple(resources))
    if others and swarm.enables("dependent-group", 0.3):
        others = [replace(group, runs_with=(database.name,), starts_after=(database.name,)) for group in others]
    return [database, *others]


def _passes(
    check: Callable[[EngineState, ProposedGroups, int], object], machine: SimMachine, proposed: ProposedGroups
) -> bool:
    """True unless the machine's daemon refuses the change."""
    assert machine.engine is not None
    machine.engine.state.extend_steady_state(machine.now)
    try:
        check(machine.engine.state, proposed, machine.now)
    except CommandRefusedError as error:
        machine.world.checker.count(f"refusal {error.code}")
        return False
    return True


def _list_abandoned(machine: SimMachine, groups: Sequence[GroupDef]) -> list[str]:
    """Return the groups that run on the machine, although `groups` exclude it from their resources."""
    running = (record.definition for record in machine.kernel.records.values())
    return list_abandoned_groups(machine.name, running, groups)


def _is_stopped(machine: SimMachine) -> bool:
    """True if the machine is off, or has hbcored and its groups stopped."""
    has_hbcored = machine.pulse is not None or machine.restart_pending
    return not (has_hbcored or machine.kernel.services or machine.kernel.addresses)


def _deliver(client: SimConfigFollower, target: SimConfigFollower, version: SimVersion) -> None:
    if client.can_reach(target):
        target.commit(version)


def _find_newest_number(node: SimConfigFollower) -> int:
    """Return the highest version number that the node has, hears or remembers."""
    machine = node.machine
    numbers = [node.head.number, machine.kernel.stored.newest_version.number]
    if machine.engine is not None:
        numbers += [entry.version.number for entry in list_node_versions(machine.engine.state, machine.now)]
    return max(numbers)


def _edit_around_faults(scenario: EditScenario, rng: RandomStream) -> None:
    """Make up to five edits, with a fault shortly before or after each."""
    world = scenario.world
    for _ in range(rng.choice((1, 2, 2, 3)) + 2 * world.swarm.enables("many-edits", 0.5)):
        first, second = scenario.edit, scenario.inject_fault
        if rng.chance(0.35):
            first, second = second, first
        first()
        world.run(rng.uniform(0, rng.choice((0.3, 2.5))))
        second()
        world.run(rng.uniform(0, rng.choice((0.5, 3, 14))))
        if rng.chance(0.4):
            scenario.repair()


def run_seed(
    seed: int, on_start: Callable[[SimWorld], None] | None = None, *, size: int = 0, swarm: Swarm = FULL_MIX
) -> MajorityRunResult:
    """Boot a cluster, edit it under faults, and wait for convergence."""
    scenario = EditScenario(seed, has_fencing=RandomStream(seed, "fencing").chance(0.75), size=size, swarm=swarm)
    world = scenario.world
    checker = scenario.checker
    rng = RandomStream(seed, "course")
    if on_start is not None:
        on_start(world)
    scenario.repair()
    world.run(4 if world.config.uses_majority else 2)
    if swarm.enables("routine", 0.15):
        scenario.edit_healthy_cluster()
    stop_rng = RandomStream(seed, "stops")
    if stop_rng.chance(0.2):
        scenario.fail_stops(world.machines[0], stop_rng.duration_ns(3000, 15000))
    has_actions = not has_different_software(swarm) and swarm.enables("actions", 0.7)
    if has_different_software(swarm):
        scenario.remove_unused_agents()
    if has_actions and swarm.enables("double-faults", 0.3):
        scenario.edit_before_double_faults()
    elif has_actions and swarm.enables("drills", 0.5):
        scenario.edit_in_drills()
    elif has_actions:
        scenario.edit_in_a_hurry()
    else:
        _edit_around_faults(scenario, rng)
    if swarm.enables("patient-operator", 0.9):
        recovery.await_service(world)
    if has_actions:
        recovery.repair(world)
    elif has_different_software(swarm) and world.config.fencing:
        for _ in range(REJOIN_S):
            scenario.repair()
            world.run(1)
        scenario.require_failover()
    has_failures = checker.counts[actions.RESOURCE_FAULT_COUNTER] > 0  # they can keep a group from the survivor
    if not scenario.settle():
        checker.fail_convergence()
    elif world.config.fencing and not has_failures and swarm.enables("final-failover", 0.3):
        scenario.require_failover()
    return MajorityRunResult.from_world(world, seed)
