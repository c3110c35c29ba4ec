"""Random runs in which a database is edited, moved and found running while nodes, disks and links fail.

The clusters have two nodes, two and a witness, three or five, and every node has a fence device, so no protection gap
excuses an overlap. The database must never run on two nodes, whichever group it belongs to. After all faults have been
repaired, the running services must match the final configuration.

In half of the runs the groups have health checks, and a non-exclusive group is added. Failing checks are repaired last:
before that, each group must run on a healthy node if there is one, and otherwise as `all_fail` prescribes.
In half of the runs, an administrator also uses maintenance mode, and stops, starts or moves the database by hand.
In half of the runs, the database's agent misbehaves, services crash, and the proxy is started by hand on a standby.
In a quarter of the runs, edited files are also copied to the nodes, which commit them if they need no operator.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from msgspec.structs import replace

from hbcore.engine.engine import Engine
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.groups.resource_state import STANDBY_PROBE_NS, MonitorFinding
from hbcore.engine.membership.off import find_confirmation
from hbcore.engine.policy import eligibility, moves
from hbcore.engine.policy.admission import find_refusal
from hbcore.engine.policy.maintenance import DUPLICATE, find_exit_obstacle, find_unfrozen_nodes
from hbcore.engine.policy.reconfiguration import find_proposal_refusal, list_node_versions
from hbcore.model.config import (
    MS,
    SECOND,
    Address,
    AllFail,
    CheckDef,
    CheckKind,
    ClusterConfig,
    ConfigVersion,
    GroupDef,
    Resource,
    ResourcePolicy,
)
from hbcore.model.config_sync import SyncAction, list_steps
from hbcore.model.effects import Effect, RunOperation, WriteRecord
from hbcore.model.events import ProposalChanged
from hbcore.model.group_identity import find_edit_conflict
from hbcore.model.heartbeat import Proposal
from hbcore.model.omission import derive_omissions
from tests.sim.scenarios.actions import MISBEHAVIORS
from tests.sim.scenarios.health_invariants import UnhealthyOwnerWatch, passes_checks
from tests.support.sim import majority_scenario
from tests.support.sim.cluster.daemon import AgentBehavior
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.configs import (
    DEVICE,
    SLOW_TIMING,
    build_cluster,
    with_fence_devices,
    with_hooks,
    with_ping_node,
    with_short_waits,
)
from tests.support.sim.invariants.majority import MajorityChecker
from tests.support.sim.majority_scenario import MajorityRunResult, repair_all
from tests.support.sim.rng import RandomStream
from tests.support.sim.run import boot_machine
from tests.support.sim.swarm import FULL_MIX, Swarm, feature_name

TOPOLOGIES = {(2, 0): 5.0, (3, 1): 3.5, (3, 0): 3.5, (5, 0): 1.0}  # (nodes, witnesses): weight
DATABASE, PROXY = ("first", "mysqld"), ("first", "proxy")  # keys in `SimKernel.services`
# Each layout maps group names to services. An edit switches between them, which splits, merges or renames groups,
# or adds, removes, reorders or changes services. A group without the database is exclusive in some versions only.
LAYOUTS: tuple[dict[str, tuple[str, ...]], ...] = (
    {"first": ("mysqld", "proxy")},
    {"first": ("proxy",), "second": ("mysqld",)},
    {"renamed": ("mysqld", "proxy")},
    {"first": ("proxy",)},
    {"first": ("mysqld",)},
    {"first": ("proxy", "mysqld")},
    {"first": ("mysqld::moved", "proxy")},
    {"first": ("mysqld",), "second": ("proxy",)},
    {"second": ("proxy",), "renamed": ("mysqld::moved",)},
)
GROUPS = ("first", "second", "renamed")
FRONT_GROUP, FRONT_IP = "front", "192.168.100.110"  # the non-exclusive group, which has only an address
GROUP_CHECK = CheckDef("backend", CheckKind.TCP, "backend:80", 300 * MS, 300 * MS)
PROXY_CHECK = CheckDef("proxy", CheckKind.TCP, "127.0.0.1:80", SECOND, SECOND)
# Short enough for operations to time out while other faults are still occurring.
POLICY = ResourcePolicy(monitor_ns=3 * SECOND, stop_ns=4 * SECOND, status_ns=3 * SECOND, settle_ns=2 * SECOND)
FAULT_PHASE_MS, SETTLE_TIMEOUT_S, FETCH_INTERVAL_NS = 25_000, 40, SECOND // 2


class ResourceExclusionChecker(MajorityChecker):
    """A check that the scenario's database never runs on two machines.

    The scenario's other service, a proxy, is exempt because the init system may start it at boot.
    """

    in_maintenance: tuple[str, ...] = ()  # the groups whose maintenance has taken effect and has not been turned off
    uninformed: frozenset[str] = frozenset()  # the nodes that have yet to freeze a group after a restore or a fence
    unseen_proxies: frozenset[str] = (
        frozenset()
    )  # the nodes with a proxy that the cluster has neither started nor found

    def check_single_owner(self, machine: SimMachine, group: str) -> None:
        hosts = [other.name for other in self.world.machines if DATABASE in other.kernel.services]
        if len(hosts) > 1:
            self._record_violation("S1", "mysqld", f"the database is running on {', '.join(hosts)}")

    def watch_health_checks(self) -> None:
        UnhealthyOwnerWatch(self.world, self._record_violation)

    def on_step(self, machine: SimMachine, engine: Engine, effects: list[Effect]) -> None:
        """Also check M1: no node starts or stops the database while its administrator has it in maintenance.

        A node whose disk was restored, or that was fenced when the maintenance began, cannot know of it until it hears
        a peer. Until then it may stop the database, but not start it (docs/design/placement.md#maintenance).
        """
        super().on_step(machine, engine, effects)
        records = (effect.record for effect in effects if type(effect) is WriteRecord)
        if any(entry.name == PROXY[1] for record in records for entry in record.resources):
            self.unseen_proxies -= {machine.name}
        state = engine.state
        if machine.name in self.uninformed and any(group.frozen for group in state.groups.values()):
            self.uninformed -= {machine.name}
        for effect in effects:
            if (
                type(effect) is RunOperation
                and effect.operation != "status"
                and effect.resource.name == DATABASE[1]
                and effect.group in self.in_maintenance
                and not (
                    effect.operation == "stop"
                    and machine.name in self.uninformed
                    and not eligibility.is_held_for_maintenance(state, state.groups[effect.group], machine.now)
                )
            ):
                self._record_violation("M1", effect.group, f"{machine.name}: {effect.operation} in maintenance")


class LifecycleScenario:
    """One cluster, and the configuration that its administrator is rolling out."""

    def __init__(self, seed: int, swarm: Swarm = FULL_MIX) -> None:
        rng = RandomStream(seed, "lifecycle")
        nodes, witnesses = rng.weighted_choice(list(TOPOLOGIES.items()))
        self._base = replace(
            with_fence_devices(with_ping_node(build_cluster(nodes, witnesses=witnesses))), auto_failback=rng.chance(0.5)
        )
        if swarm.enables("slow-heartbeats", 0.9):
            self._base = replace(self._base, timing=SLOW_TIMING)
        if swarm.enables("short-waits", 0.9):
            self._base = with_short_waits(self._base)
        check_rng = RandomStream(seed, "health checks")
        self.checks = (GROUP_CHECK,) if check_rng.chance(0.5) and not swarm.enables("no-checks", 0.6) else ()
        self._all_fail = AllFail.STOP if self.checks and check_rng.chance(0.4) else AllFail.KEEP
        self.desired_config = self.build_config(LAYOUTS[0])
        all_groups = self.build_config(dict.fromkeys(GROUPS, ()))
        self.checker = ResourceExclusionChecker()
        self.world = SimWorld(all_groups, self.checker, seed=seed, configs=(self.desired_config,) * nodes, swarm=swarm)
        self.checker.enable_strict_checks()
        if self.checks:
            self.checker.watch_health_checks()
        self.world.shared_services = {"mysqld": DATABASE, "proxy": PROXY}
        self.servers = [machine for machine in self.world.machines if machine.name not in self._base.witnesses]
        self.edited_files: dict[str, ClusterConfig] = {}  # by node, until they are committed or discarded
        self._versions = {self.desired_config.version: self.desired_config}
        self._fetch_rng = RandomStream(seed, "fetches")
        self.stray_copy_due_ns = 0  # by when the last stray copy must have been probed, in world time
        self.is_edit_erased = False  # a snapshot has reverted the only server that had the desired configuration

    def build_config(self, layout: dict[str, tuple[str, ...]], number: int = 1) -> ClusterConfig:
        """Return a version of the configuration. Its number also determines `exclusive` and the monitor interval."""
        policy = replace(POLICY, monitor_ns=POLICY.monitor_ns - number % 3 * 100 * MS)
        servers, groups = self._base.resource_nodes, []
        for name, services in layout.items():
            index = GROUPS.index(name)
            ip, first = f"192.168.100.{100 + index}", min(index, 1)
            address = Resource(ip, "address", ip, (), Address(ip, 24, DEVICE))
            scripts = (
                Resource(
                    service,
                    "script",
                    service,
                    tuple(args),
                    policy=policy,
                    check=PROXY_CHECK if self.checks and service == "proxy" else None,
                )
                for service, *args in (spec.split("::") for spec in services)
            )
            exclusive = services != ("proxy",) or number % 2 == 1
            groups.append(GroupDef(name, servers[first:] + servers[:first], (address, *scripts), exclusive))
        if self.checks:
            address = Resource(FRONT_IP, "address", FRONT_IP, (), Address(FRONT_IP, 24, DEVICE))
            groups.append(GroupDef(FRONT_GROUP, servers, (address,), exclusive=False))
        checked = (replace(group, checks=self.checks, all_fail=self._all_fail) for group in groups)
        config = with_hooks(replace(self._base, groups=tuple(checked)))
        return replace(config, version=ConfigVersion(number, config.digest()))

    def roll_out(self, machine: SimMachine) -> None:
        """Keep following the peers' versions, as `hbcore.daemon.config_follower` does. Some need a hot restart."""
        self.world.schedule(
            self._fetch_rng.duration_ns(5, 2 * FETCH_INTERVAL_NS // MS), partial(self.roll_out, machine)
        )
        self._report_proposal(machine)
        if machine.engine is None:
            return
        local, *peers = list_node_versions(machine.engine.state, machine.now)
        steps = list_steps(local, peers, len(self._base.nodes))
        if not steps or steps[0].version.number <= machine.config.version.number:
            return
        if steps[0].action is SyncAction.PROPOSE:
            if machine.name in self.edited_files and self.commit_config(machine, self.edited_files[machine.name]):
                self.checker.count("edits committed without an operator")
            return
        newest = self._versions[steps[0].version]
        if self._fetch_rng.chance(0.2):
            machine.hot_restart(newest)
        else:
            machine.load_config(newest)

    def _report_proposal(self, machine: SimMachine) -> None:
        if machine.engine is None:
            return
        state = machine.engine.state
        edited = self.edited_files.get(machine.name)
        proposal = Proposal()
        if edited is not None and edited.version.number > state.config.version.number:
            proposal = Proposal(edited.version.digest, not find_proposal_refusal(state, edited, machine.now))
        if proposal != state.config_sync.proposal:
            machine.send_event(ProposalChanged(proposal))

    def commit(self, server: SimMachine, layout: dict[str, tuple[str, ...]]) -> None:
        """Commit a new version on one server, as a command does that is interrupted after its first write."""
        self.commit_config(server, self.build_config(layout, self.desired_config.version.number + 1))

    def commit_config(self, server: SimMachine, config: ClusterConfig) -> bool:
        """Commit the successor of the newest version, and return False if the server refuses it."""
        is_next = config.version.number == self.desired_config.version.number + 1
        if not is_next or server.config is not self.desired_config or server.engine is None:
            return False
        state = server.engine.state
        state.extend_steady_state(server.now)
        concerned = moves.list_concerned(state, config.groups)
        needs_omission = not all(map(state.is_omitted, concerned))
        if find_refusal(state, config.groups, server.now, is_preview=needs_omission):
            return False
        stored = server.kernel.stored.overrides
        if not needs_omission:
            return self._load(server, config)
        version = replace(server.config.version, number=config.version.number)
        omissions = derive_omissions(version, concerned, stored)
        first = replace(server.config, version=version, overrides=(*server.config.overrides, *omissions))
        if not self._load(server, first):
            return False
        self._complete_move(first, replace(config, version=replace(config.version, number=version.number + 1)))
        return True

    def _complete_move(self, first: ClusterConfig, second: ClusterConfig) -> None:
        """Commit the second version of a move as soon as a server admits it, unless another edit comes first.

        If a group has been stopped meanwhile, the move may be refused for good. The old files are then applied again.
        """
        if self.desired_config is not first:
            return
        server = self._fetch_rng.choice(self.servers)
        if server.engine and find_edit_conflict(first.groups, second.groups, server.engine.state.overrides.all()):
            second = replace(first, version=replace(first.version, number=second.version.number), overrides=())
        if not self.commit_config(server, second):
            self.world.schedule(FETCH_INTERVAL_NS, partial(self._complete_move, first, second))

    def _load(self, server: SimMachine, config: ClusterConfig) -> bool:
        if not server.load_config(config):
            return False
        self.desired_config = self._versions[config.version] = config
        self.checker.count("edits")
        return True

    def repeat_erased_edit(self) -> None:
        """Apply the desired configuration again if no server has it any more. A witness cannot supply it."""
        server = self.servers[0]
        if self.is_edit_erased and server.engine is not None:
            self.is_edit_erased = not server.load_config(self.desired_config)

    def start_proxy_by_hand(self, machine: SimMachine) -> None:
        if PROXY not in machine.kernel.services:
            machine.kernel.services.add(PROXY)
            self.checker.unseen_proxies |= {machine.name}

    def stop_unmanaged_proxies(self) -> None:
        """Stop the proxies that the cluster has never seen, unless an exclusive group obliges it to find them."""
        exclusive = (group for group in self.desired_config.groups if group.exclusive)
        if all(resource.name != PROXY[1] for group in exclusive for resource in group.resources):
            for server in self.servers:
                if server.name in self.checker.unseen_proxies:
                    server.kernel.services.discard(PROXY)

    def stop_unconfirmed_proxies(self) -> None:
        """Stop a proxy that was started again just after its stop, as the warning advises.

        If its status has never said "stopped", the node cannot tell it from a script that always says "running".
        """
        for server in self.servers:
            groups = server.engine.state.groups.values() if server.engine else ()
            proxies = (one for group in groups for one in group.lifecycle.resources if one.resource.name == PROXY[1])
            if any(one.finding is MonitorFinding.NOT_STOPPED and not one.has_said_stopped for one in proxies):
                server.kernel.services.discard(PROXY)

    def run_group_command(self, machine: SimMachine, verb: str, node: str = "") -> None:
        for group in machine.config.groups:
            machine.run_command(verb, node, group.name)

    def is_serving(self) -> bool:
        """True if every node has the desired configuration, and exactly its services run, once each.

        They must run on healthy nodes if there are any. If not, `all_fail: stop` leaves them all stopped.
        """
        allowed = [server for server in self.servers if passes_checks(server, self.desired_config.groups[0])]
        allowed = allowed or (self.servers if self._all_fail is AllFail.KEEP else [])
        if any(server.kernel.services or server.kernel.addresses for server in self.servers if server not in allowed):
            return False
        if self.checks and len(self.world.active_nodes(FRONT_GROUP)) != bool(allowed):
            return False
        expected = sorted(
            resource.name
            for group in self.desired_config.groups
            for resource in group.resources
            if resource.address is None and allowed
        )
        wanted_ips = sorted(
            address.ip for group in self.desired_config.groups for address in group.addresses if allowed
        )
        if sorted(ip for server in self.servers for ip in server.kernel.addresses) != wanted_ips:
            return False
        digests = {group.digest() for group in self.desired_config.groups}
        if any(
            record.definition.digest() not in digests
            for server in self.servers
            for record in server.kernel.records.values()
        ):
            return False
        running = sorted(name for machine in self.world.machines for _, name in machine.kernel.services)
        return running == expected and all(machine.config is self.desired_config for machine in self.world.machines)


# -- Faults ------------------------------------------------------------------------------------------------------------


def _common(scenario: LifecycleScenario, rng: RandomStream) -> None:
    """Inject a fault of a host, a process or the network."""
    majority_scenario.inject_random_fault(scenario.world, rng)


def _draw_layout(scenario: LifecycleScenario, rng: RandomStream) -> dict[str, tuple[str, ...]]:
    return LAYOUTS[rng.choice(scenario.world.swarm.sample("layouts", range(len(LAYOUTS)), least=2))]


def _edit(scenario: LifecycleScenario, rng: RandomStream) -> None:
    """Commit an edit, often with a fault or another edit while it is being applied."""
    scenario.commit(rng.choice(scenario.servers), _draw_layout(scenario, rng))
    if rng.chance(0.6):
        scenario.world.schedule(rng.duration_ns(0, 1_500), partial(rng.choice([_common, _edit]), scenario, rng))


def _edit_by_hand(scenario: LifecycleScenario, rng: RandomStream) -> None:
    """Copy edited files to the nodes in turn. Later, run `config apply` if possible, or else discard them."""
    world = scenario.world
    config = scenario.build_config(_draw_layout(scenario, rng), scenario.desired_config.version.number + 1)
    for machine in world.machines:
        world.schedule(rng.duration_ns(0, 1_500), partial(scenario.edited_files.update, {machine.name: config}))
    world.schedule(rng.duration_ns(0, 5_000), partial(_common, scenario, rng))

    def finish() -> None:
        scenario.commit_config(rng.choice(scenario.servers), config)
        scenario.edited_files.clear()

    world.schedule(rng.duration_ns(3_000, 8_000), finish)


def _command(scenario: LifecycleScenario, rng: RandomStream) -> None:
    machine, target = rng.choice(scenario.world.machines), rng.choice(scenario.servers).name
    if rng.chance(0.5):
        scenario.run_group_command(machine, "group-move", target)
    elif rng.chance(0.4):
        scenario.run_group_command(machine, "group-restart")
    else:
        scenario.run_group_command(machine, "group-stop")
        scenario.world.schedule(
            rng.duration_ns(200, 4_000), partial(scenario.run_group_command, machine, "group-start")
        )


def _autostart(scenario: LifecycleScenario, rng: RandomStream) -> None:
    """Crash the database's node, and have its init system start the proxy service at boot, outside the cluster.

    In half of the cases, a firewall also cuts the node off from its peers.
    """
    world = scenario.world
    machine = next(
        (server for server in scenario.servers if DATABASE in server.kernel.services), rng.choice(scenario.servers)
    )
    machine.power_off()
    if rng.chance(0.5):
        world.network.firewalled.add(machine.index)

    def boot() -> None:
        if not machine.powered:
            machine.boot()
            scenario.start_proxy_by_hand(machine)

    world.schedule(rng.duration_ns(1_000, 9_000), boot)


def _rollback(scenario: LifecycleScenario, rng: RandomStream) -> None:
    """Take a snapshot of a machine's disk now, and restore it later."""
    machine = rng.choice(scenario.world.machines)
    snapshot = machine.kernel.stored

    def restore() -> None:
        machine.power_off()
        machine.kernel.stored = snapshot
        scenario.checker.uninformed |= {machine.name}
        if len(scenario.checker.uninformed) == len(scenario.world.machines):
            scenario.checker.in_maintenance = ()  # no disk may have it anymore (docs/design/placement.md#maintenance)
        machine.boot()

    scenario.world.schedule(rng.duration_ns(1_000, 8_000), restore)


def _restore_memory(scenario: LifecycleScenario, rng: RandomStream) -> None:
    """Take a snapshot of a virtual machine with its memory now, and revert to it later.

    Two cases are left out, because no protocol can handle them safely (docs/reference/quorum.md): reviving a database
    that has been stopped since, and erasing the machine's vote for a new owner that it cannot hear.
    """
    machine = rng.choice(scenario.world.machines)
    snapshot = machine.take_snapshot()
    if snapshot is None:
        return
    world = scenario.world
    owned = {other: _owned_groups(other) for other in world.machines}
    had_database = DATABASE in machine.kernel.services  # in maintenance, it runs and stops without an owner

    def is_heard(other: SimMachine) -> bool:
        return other.awake and other.pulse is not None and world.network.has_heartbeat_path(other.index, machine.index)

    def restore() -> None:
        changed = [other for other in world.machines if _owned_groups(other) != owned[other]]
        if (owned[machine] and machine in changed) or (had_database and DATABASE not in machine.kernel.services):
            return
        if all(is_heard(other) for other in changed if other is not machine and _may_own(other)):
            world.checker.count("restored with memory")
            machine.restore_snapshot(snapshot)
            scenario.is_edit_erased = all(server.config is not scenario.desired_config for server in scenario.servers)

    world.schedule(rng.duration_ns(200, 10_000), restore)


def _may_own(machine: SimMachine) -> bool:
    return bool(_owned_groups(machine)) or DATABASE in machine.kernel.services


def _owned_groups(machine: SimMachine) -> list[tuple[str, int, GroupPhase]]:
    groups = machine.engine.state.groups.values() if machine.engine is not None else ()
    return [
        (group.name, group.ownership.epoch, group.phase)
        for group in groups
        if group.is_owner or group.phase is not GroupPhase.IDLE
    ]


def _force_quorum(scenario: LifecycleScenario, rng: RandomStream) -> None:
    """Isolate one server or power off all others. Its operator then forces quorum and fences them."""
    world, survivor = scenario.world, rng.choice(scenario.servers)
    if rng.chance(0.5):
        world.network.interface_faults[survivor.index, DEVICE] = "silent"
    else:
        for other in survivor.peers:
            other.power_off()
            world.schedule(rng.duration_ns(2_000, 20_000), partial(boot_machine, world, other.index))

    def fence(node: str) -> None:
        survivor.run_command("fence", node, device=True)

    def force() -> None:
        if survivor.run_command("force-quorum"):
            return
        world.checker.count("quorum forced")
        for other in survivor.peers:
            world.schedule(rng.duration_ns(100, 2_000), partial(fence, other.name))

    world.schedule(rng.duration_ns(600, 4_000), force)


def _failing_stop(scenario: LifecycleScenario, rng: RandomStream) -> None:
    machine = rng.choice(scenario.servers)
    machine.agents |= {(group, "mysqld"): AgentBehavior(failing=frozenset({"stop"})) for group in GROUPS}


def _misbehaving_agent(scenario: LifecycleScenario, rng: RandomStream) -> None:
    """Replace the database's agent on one server or on all, and possibly make a new daemon probe it."""
    behavior = MISBEHAVIORS[rng.choice(scenario.world.swarm.sample("agents", MISBEHAVIORS, 2))]
    for machine in scenario.servers if rng.chance(0.4) else [rng.choice(scenario.servers)]:
        machine.agents |= dict.fromkeys(((group, "mysqld") for group in GROUPS), replace(behavior))
        if rng.chance(0.3):
            machine.kill_daemon()


def _crash_database(scenario: LifecycleScenario, rng: RandomStream) -> None:
    for machine in scenario.servers:
        machine.kernel.services.discard(DATABASE)


def _stray_copy(scenario: LifecycleScenario, rng: RandomStream) -> None:
    """Start the proxy by hand on a standby."""
    machine = rng.choice(scenario.servers)
    if machine.engine is not None and not _may_own(machine):
        scenario.start_proxy_by_hand(machine)
        scenario.stray_copy_due_ns = scenario.world.now + STANDBY_PROBE_NS


AGENT_FAULTS: dict[Callable[[LifecycleScenario, RandomStream], None], float] = {
    _misbehaving_agent: 6.0,
    _crash_database: 2.0,
    _stray_copy: 1.0,
    _command: 3.0,
}


def _fail_group_check(scenario: LifecycleScenario, rng: RandomStream) -> None:
    """Make the groups' check fail on one server or, with some skew, on all. It may last until the final repair."""
    duration_ns = rng.duration_ns(200, 8_000) if rng.chance(0.7) else 0
    for machine in scenario.servers if rng.chance(0.3) else [rng.choice(scenario.servers)]:
        skew_ns = rng.duration_ns(0, 300)
        scenario.world.schedule(skew_ns, partial(machine.failing_checks.add, GROUP_CHECK.name))
        if duration_ns:
            scenario.world.schedule(skew_ns + duration_ns, partial(machine.failing_checks.discard, GROUP_CHECK.name))


def _fail_resource_check(scenario: LifecycleScenario, rng: RandomStream) -> None:
    failing = rng.choice(scenario.servers).failing_checks
    failing.add(PROXY_CHECK.name)
    scenario.world.schedule(rng.duration_ns(1_000, 6_000), partial(failing.discard, PROXY_CHECK.name))


def _crash_checker(scenario: LifecycleScenario, rng: RandomStream) -> None:
    machine = rng.choice(scenario.servers)
    machine.checker_down = True
    scenario.world.schedule(rng.duration_ns(300, 8_000), partial(setattr, machine, "checker_down", False))


CHECK_FAULTS: dict[Callable[[LifecycleScenario, RandomStream], None], float] = {
    _fail_group_check: 5.0,
    _fail_resource_check: 1.0,
    _crash_checker: 1.0,
}


def _maintenance(scenario: LifecycleScenario, rng: RandomStream) -> None:
    """Turn maintenance on and, if it takes effect, work on the database by hand. Then turn it off again."""
    world, checker, console = scenario.world, scenario.checker, rng.choice(scenario.world.machines)
    node = rng.choice(scenario.servers).name if rng.chance(0.2) else ""
    end_ns = world.now + rng.duration_ns(1, 300 if rng.chance(0.3) else 9_000)

    def work() -> None:
        if world.now >= end_ns:
            checker.in_maintenance = ()
            rng.choice(world.machines).run_command("maintenance-off")
            return
        if checker.in_maintenance:
            _work_by_hand(scenario, rng)
        elif not node and _is_maintenance_in_effect(scenario, console):
            checker.in_maintenance = tuple(group.name for group in console.config.groups)
            assert console.engine is not None
            state = console.engine.state
            checker.uninformed |= {name for name, peer in state.peers.items() if find_confirmation(state, peer)}
            checker.count("maintenance in effect")
        world.schedule(min(rng.duration_ns(50, 1_200), end_ns - world.now), work)

    console.run_command("maintenance-on", node)
    work()


def _is_maintenance_in_effect(scenario: LifecycleScenario, console: SimMachine) -> bool:
    """True if `hbctl maintenance on` would report success for all groups, and no edit is being rolled out."""
    engine = console.engine
    if engine is None or not console.awake or console.daemon_hung:
        return False
    return all(machine.config is scenario.desired_config for machine in scenario.world.machines) and all(
        (override := engine.state.maintenance_of(name)) is not None
        and not override.ending
        and not group.is_reconciling
        and not find_unfrozen_nodes(engine.state, group, console.now)
        for name, group in engine.state.groups.items()
    )


def _work_by_hand(scenario: LifecycleScenario, rng: RandomStream) -> None:
    """Stop or start hbcored on a server, stop the database, or start it on any server if it runs nowhere."""
    machine = rng.choice(scenario.servers)
    hosts = [server for server in scenario.servers if DATABASE in server.kernel.services]
    if not machine.powered or machine.paused:
        return
    frozen = (group for group in machine.config.groups if group.name in scenario.checker.in_maintenance)
    if rng.chance(0.6) and any(entry.name == DATABASE[1] for group in frozen for entry in group.resources):
        for host in hosts:
            host.kernel.services.discard(DATABASE)
        if not hosts:
            machine.kernel.services.add(DATABASE)
    elif machine.pulse is not None:
        (machine.request_shutdown if rng.chance(0.5) else machine.kill_hbcored)()
    elif not machine.restart_pending:
        machine.start_hbcored()


FAULTS: dict[Callable[[LifecycleScenario, RandomStream], None], float] = {
    _common: 6.0,
    _edit: 4.0,
    _command: 3.0,
    _autostart: 1.5,
    _rollback: 1.0,
    _failing_stop: 1.0,
    _restore_memory: 1.5,
    _force_quorum: 1.0,
}


def run_seed(
    seed: int, on_start: Callable[[SimWorld], None] | None = None, *, swarm: Swarm = FULL_MIX
) -> MajorityRunResult:
    """Boot a cluster, inject faults of nodes, checks and agents, repair them, and wait for the services."""
    scenario, rng = LifecycleScenario(seed, swarm), RandomStream(seed, "course")
    world = scenario.world
    if on_start is not None:
        on_start(world)
    for machine in world.machines:
        stop_ns = rng.duration_ns(20, 2_000)
        machine.agents |= {(group, "mysqld"): AgentBehavior(stop_ns=stop_ns) for group in GROUPS}
        machine.hook_duration_ns = RandomStream(seed, f"hooks {machine.name}").duration_ns(5, 1_500)
        machine.boot()
        scenario.roll_out(machine)
    if rng.chance(0.3):  # the database was started by hand, before the cluster
        rng.choice(scenario.servers).kernel.services.add(DATABASE)
    streams = [(f"fault {number}", swarm.select("faults", FAULTS)) for number in range(int(rng.uniform(1, 9)))]
    if scenario.checks:
        streams += [(f"check fault {number}", CHECK_FAULTS) for number in range(int(rng.uniform(1, 6)))]
    agent_rng = RandomStream(seed, "agents")
    if agent_rng.chance(0.5):
        enabled = swarm.select("agent faults", AGENT_FAULTS, most=2)
        streams += [(f"agent fault {number}", enabled) for number in range(int(agent_rng.uniform(1, 6)))]
    for stream, faults in streams:
        fault_rng = RandomStream(seed, stream)
        fault = fault_rng.weighted_choice(list(faults.items()))
        world.checker.count(f"fault {feature_name(fault)}")
        world.schedule(
            2 * SECOND + fault_rng.duration_ns(0, FAULT_PHASE_MS - 11_000), partial(fault, scenario, fault_rng)
        )
    edit_rng = RandomStream(seed, "manual edit")
    if edit_rng.chance(0.25):
        world.schedule(edit_rng.duration_ns(0, 10_000), partial(_edit_by_hand, scenario, edit_rng))
    maintenance_rng = RandomStream(seed, "maintenance")
    for begin_ms in (2_000, 13_000) if maintenance_rng.chance(0.5) else ():  # the two periods cannot overlap
        delay_ns = maintenance_rng.duration_ns(begin_ms, begin_ms + 2_000)
        world.schedule(delay_ns, partial(_maintenance, scenario, RandomStream(seed, f"maintenance {begin_ms}")))
    world.run(FAULT_PHASE_MS / 1000)
    settled = _settle(scenario)
    if settled and any(machine.failing_checks for machine in world.machines):
        for machine in world.machines:
            machine.failing_checks.clear()
        settled = _settle(scenario)
    if not settled:
        world.checker.fail_convergence()
    return MajorityRunResult.from_world(world, seed)


def _end_maintenance(scenario: LifecycleScenario) -> bool:
    """Turn off any maintenance, and remove what prevents its end. Return True if a group is still in it."""
    found = False
    for machine in scenario.world.machines:
        if machine.engine is None:
            continue
        state = machine.engine.state
        overrides = {name: override for name in state.groups if (override := state.maintenance_of(name))}
        if any(not override.ending for override in overrides.values()) or state.is_in_maintenance(machine.name):
            machine.run_command("maintenance-off")
        for group in [state.groups[name] for name in overrides if name in state.groups]:
            found = True
            if group.phase is GroupPhase.BLOCKED:
                machine.run_command("cleanup", "", group.name)
            if group.frozen and find_exit_obstacle(state, group, machine.now)[0] == DUPLICATE:
                machine.kernel.services -= {
                    scenario.world.shared_services.get(r.name) for r in group.definition.resources
                }
    return found


def _settle(scenario: LifecycleScenario) -> bool:
    """Repair all faults but failing checks, run the commands that an operator would, and return `is_serving`.

    A failed stop must be cleared, an operator's stop ended, and an edit repeated if a snapshot has erased its only
    copy. Nothing else may need a command.
    The time limit is suspended while the result of a fence is unknown: if the fencer has restarted, its target starts
    nothing for the device's timeout (docs/design/fencing.md#attempts). It is also suspended until a stray copy has been
    probed.
    """
    world, waited_s = scenario.world, 0
    fence_timeout_s = max(device.timeout_ns for device in scenario.desired_config.fencing) // SECOND
    for second in range(SETTLE_TIMEOUT_S + fence_timeout_s + STANDBY_PROBE_NS // SECOND):
        if waited_s >= SETTLE_TIMEOUT_S:
            break
        is_fencing = world.checker.history.has_unresolved_fence()
        waited_s += not is_fencing and world.now >= scenario.stray_copy_due_ns
        repair_all(world)
        scenario.stop_unmanaged_proxies()
        scenario.stop_unconfirmed_proxies()
        world.run(1)
        if _end_maintenance(scenario):
            continue
        scenario.repeat_erased_edit()
        if scenario.is_serving():
            world.run(3)
            if scenario.is_serving():
                return True
        for machine in world.machines:
            groups = list(machine.engine.state.groups.values()) if machine.engine is not None else []
            for group in groups:
                if group.phase is GroupPhase.BLOCKED:
                    machine.run_command("cleanup", "", group.name)
                elif second % 5 == 3:
                    machine.run_command("group-start", "", group.name)
    return False
