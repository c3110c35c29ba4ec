"""The catalog of faults: inject and revert them, in clusters of any size.

Each injector applies a `FaultSpec` to the world, and returns a function that reverts it, or None. Faults are plain
data: the same list and seed give the same run, and any sublist is a valid run too, which makes shrinking possible.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from msgspec.structs import replace

from hbcore.model.config import MS, SECOND
from hbcore.model.effects import StoredState
from hbcore.model.events import WallClockRead
from tests.support.sim import network_faults
from tests.support.sim.cluster.daemon import UNIX_OFFSET_NS, AgentBehavior, CrashPoint
from tests.support.sim.cluster.machine import REBOOT_NS, SimMachine
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.fault_spec import FaultSpec
from tests.support.sim.network_faults import Undo

KINDS_WITH_VARIANTS = frozenset({"heartbeats", "interface", "noise", "power", "disk", "agent", "ping"})
HALT_POLL_NS = 100 * MS  # how often the init system checks whether hbcored has exited


def message_code(fault: FaultSpec) -> str:
    """Return the message code that describes a fault. For some kinds it includes the variant."""
    variant = fault.detail.split()[0] if fault.detail and fault.kind in KINDS_WITH_VARIANTS else ""
    return f"fault-{fault.kind}-{variant}" if variant else f"fault-{fault.kind}"


def message_args(world: SimWorld, fault: FaultSpec) -> tuple[tuple[str, str], ...]:
    return (
        ("node", world.machines[fault.node].name),
        ("device", fault.device),
        ("detail", fault.detail),
        ("ms", str(fault.amount)),
        ("permille", str(fault.amount)),
    )


def inject(world: SimWorld, fault: FaultSpec) -> None:
    """Apply a fault now, and schedule its end if it has a duration."""
    machine = world.machines[fault.node]
    world.log_event("", message_code(fault), "warning", *message_args(world, fault))
    world.checker.count(f"fault {fault.kind}")
    undo = INJECTORS[fault.kind](world, machine, fault)
    world.checker.observe()
    if undo is not None and fault.duration_ns:
        world.schedule_repair(fault.duration_ns, partial(_revert, world, fault, undo))


def _revert(world: SimWorld, fault: FaultSpec, undo: Undo) -> None:
    world.checker.observe()
    world.log_event("", "fault-ends", "info", ("fault", message_code(fault)), *message_args(world, fault))
    undo()
    world.checker.observe()


def repair_all(world: SimWorld) -> None:
    """Repair the network, disks and agents, and boot or resume every machine and process."""
    world.checker.observe()
    world.log_event("", "sim-healed")
    network = world.network
    for device in dict.fromkeys((*network.link_interfaces, network.service_interface)):
        for machine in world.machines:
            network_faults.restore_interface(world, machine, device)
    network.heal()
    del world.noises[1:]
    world.noises[0].loss = min(world.noises[0].loss, 0.01)
    for machine in world.machines:
        machine.crash_point = None
        machine.disk_latency_ns = MS
        machine.disk_full = False
        for key, agent in machine.agents.items():
            machine.agents[key] = replace(agent, failing=frozenset(), hanging=frozenset())
        if machine.paused:
            machine.resume()
        if machine.daemon_hung:
            machine.resume_daemon()
        if machine.pulse_suspended:
            machine.resume_pulse()
        if machine.frozen:
            machine.thaw()
        if not machine.powered:
            machine.boot()
        elif machine.leaving or (machine.pulse_core is None and not machine.restart_pending):
            _restart_hbcored(world, machine)
    world.checker.observe()


def repair_agents(machine: SimMachine) -> None:
    """Make the machine's agents work again. Their starts and stops stay as slow as they are."""
    was_missing = any(agent.is_missing for agent in machine.agents.values())
    machine.agents = {key: AgentBehavior(agent.start_ns, agent.stop_ns) for key, agent in machine.agents.items()}
    if was_missing and machine.daemon is not None:
        machine.daemon.inspect_host()


# -- Stalls and clocks (processes on a paused machine cannot be stopped or killed) -------------------------------------


def _freeze_hbcored(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> Undo | None:
    if machine.paused:
        return None
    machine.freeze()
    return lambda: machine.thaw() if machine.frozen else None


def _hang_daemon(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> Undo | None:
    if machine.paused:
        return None
    machine.hang_daemon()
    return machine.resume_daemon


def _suspend_pulse(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> Undo | None:
    if machine.pulse is None or machine.paused:
        return None
    machine.suspend_pulse()
    return lambda: machine.resume_pulse() if machine.pulse_suspended else None


def _pause_machine(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> Undo | None:
    if not machine.powered:
        return None
    machine.pause()
    return lambda: machine.resume() if machine.paused else None


def _pause_renewal(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> None:
    """Freeze hbcored for `amount` ms in the middle of its next lease renewal, between the two kernel transactions."""
    if machine.pulse is not None:
        machine.pulse.renewal_pause_ns = fault.amount * MS


def _step_wall_clock(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> None:
    """Step the wall clock by `amount` seconds."""
    machine.send_event(WallClockRead(UNIX_OFFSET_NS + machine.now + fault.amount * SECOND))


# -- Power and processes -----------------------------------------------------------------------------------------------


def _cut_power(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> Undo:
    """Power the machine off. With `detail` "wiped" or "stale", it returns with an empty or outdated disk."""
    stored = machine.kernel.stored
    if machine.powered:
        machine.power_off()

    def power_on() -> None:
        if machine.powered:
            return
        if fault.detail == "wiped":
            machine.kernel.stored = StoredState()
            machine.kernel.incarnation = 0
        elif fault.detail == "stale":
            machine.kernel.stored = world.first_stored.get(machine.index, stored)
        machine.boot()

    return power_on


def _kill_daemon(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> None:
    if not machine.paused:
        machine.kill_daemon()


def _kill_pulse(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> None:
    if machine.pulse_core is not None and not machine.paused:
        machine.kill_pulse()


def _kill_hbcored(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> Undo | None:
    """Kill both processes. Resources keep running unmanaged until hbcored is started again."""
    if machine.paused:
        return None
    machine.kill_hbcored()
    return partial(_restart_hbcored, world, machine)


def _shut_down_hbcored(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> Undo:
    """Shut hbcored down cleanly. It is started again when the fault ends."""
    machine.request_shutdown()
    return partial(_restart_hbcored, world, machine)


def _upgrade(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> Undo:
    """Shut hbcored down cleanly. When the fault ends, it is started with the next wire version."""
    machine.request_shutdown()

    def start() -> None:
        machine.wire_version += 1
        _restart_hbcored(world, machine)

    return start


def _reboot(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> Undo:
    """Shut the machine down in an orderly way: first hbcored, then DRBD. It boots again when the fault ends."""
    has_ended = False

    def halt() -> None:
        if machine.pulse is not None or machine.restart_pending or machine.paused:
            machine.request_shutdown()
            machine.schedule_in_kernel(HALT_POLL_NS, halt)
            return
        for replica in machine.replicas.values():
            replica.down()
        machine.power_off()
        if has_ended:
            world.schedule(REBOOT_NS, power_on)

    def power_on() -> None:
        nonlocal has_ended
        has_ended = True
        if not machine.powered:
            machine.boot()

    if machine.powered:
        halt()
    return power_on


def _restart_hbcored(world: SimWorld, machine: SimMachine) -> None:
    """Start hbcored as soon as the machine is not paused and the previous instance has exited."""
    if machine.powered and (machine.paused or (machine.leaving and machine.pulse_core is not None)):
        world.schedule(SECOND, partial(_restart_hbcored, world, machine))
    elif machine.powered and machine.pulse_core is None:
        machine.start_hbcored()


def _set_crash_point(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> Undo:
    """Make the node crash or stall just before its daemon executes a certain kind of effect (see `CrashPoint`).

    `detail` is "ACTION EFFECT_TAG...". The first `amount` matching effects are executed normally.
    """
    action, *effect_tags = fault.detail.split()
    machine.crash_point = CrashPoint(action, frozenset(effect_tags), fault.amount)

    def undo() -> None:
        machine.crash_point = None
        if not machine.powered:
            machine.boot()
        elif machine.frozen and action == "freeze":
            machine.thaw()
        elif machine.daemon_hung and action == "hang":
            machine.resume_daemon()

    return undo


# -- Disks, kernels, scripts and commands ------------------------------------------------------------------------------


def _degrade_disk(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> Undo:
    """Make each write take `amount` ms (`detail` "slow") or fail (`detail` "full")."""
    if fault.detail == "full":
        machine.disk_full = True
    else:
        machine.disk_latency_ns = fault.amount * MS

    def undo() -> None:
        machine.disk_full = False
        machine.disk_latency_ns = MS

    return undo


def _flush_ruleset(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> None:
    if machine.powered:
        machine.flush_guard()


def _remove_addresses(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> None:
    for ip in sorted(machine.kernel.addresses):
        machine.remove_address(ip)


def _kill_services(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> None:
    machine.kill_services()


def _break_agents(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> Undo:
    """Break one operation of every script on the machine. `detail` is "fails OPERATION" or "hangs OPERATION"."""
    mode, operation = fault.detail.split()
    for group in world.config.groups:
        for resource in group.resources:
            key = (group.name, resource.name)
            agent = machine.agents.get(key) or AgentBehavior()
            operations = frozenset({operation})
            machine.agents[key] = (
                replace(agent, failing=operations) if mode == "fails" else replace(agent, hanging=operations)
            )

    def undo() -> None:
        for key, agent in machine.agents.items():
            machine.agents[key] = replace(agent, failing=frozenset(), hanging=frozenset())

    return undo


def _slow_down_stops(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> None:
    """Make services slow to stop. `detail` has the time in ms for each resource, in the order of the configuration."""
    keys = [(group.name, resource.name) for group in world.config.groups for resource in group.resources]
    for key, stop_ms in zip(keys, fault.detail.split(), strict=True):
        machine.agents[key] = AgentBehavior(stop_ns=int(stop_ms) * MS)


def _run_command(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> None:
    """Run the operator command in `detail`, "VERB [GROUP]". "fence" is skipped while the peer is powered on."""
    verb, _, group = fault.detail.partition(" ")
    node = machine.name if verb in ("standby", "online") else ""
    if verb == "fence":
        if machine.peer.powered:
            return
        node = machine.peer.name
    refused = machine.run_command(verb, node, group)
    world.checker.count("commands refused" if refused else f"command {verb}")


INJECTORS: dict[str, Callable[[SimWorld, SimMachine, FaultSpec], Undo | None]] = {
    **network_faults.INJECTORS,
    "freeze": _freeze_hbcored,
    "hang": _hang_daemon,
    "suspend-pulse": _suspend_pulse,
    "pause": _pause_machine,
    "renew-pause": _pause_renewal,
    "clock-step": _step_wall_clock,
    "power": _cut_power,
    "kill-daemon": _kill_daemon,
    "kill-pulse": _kill_pulse,
    "kill-hbcored": _kill_hbcored,
    "shutdown": _shut_down_hbcored,
    "upgrade": _upgrade,
    "reboot": _reboot,
    "crash-point": _set_crash_point,
    "disk": _degrade_disk,
    "flush": _flush_ruleset,
    "address": _remove_addresses,
    "service": _kill_services,
    "agent": _break_agents,
    "slow-stop": _slow_down_stops,
    "command": _run_command,
}
