"""The catalogue of faults: what each does to the world, and how it is taken back.

Owns the kinds. Invariant: a fault is data; the same list on the same seed gives the same run, and any part of the list
is a run, too, so that a long one can be shrunk. Must not know what should come of it.
"""

from __future__ import annotations

from collections.abc import Callable
from functools import partial

from msgspec.structs import replace

from hbcore.model.config import MS, SECOND
from hbcore.model.effects import StoredState
from hbcore.model.events import WallClockRead
from hbcore.sim import network_faults
from hbcore.sim.cluster.daemon import UNIX_OFFSET_NS, AgentBehavior, CrashPoint
from hbcore.sim.cluster.machine import SimMachine
from hbcore.sim.cluster.world import SimWorld
from hbcore.sim.fault_spec import FaultSpec
from hbcore.sim.network_faults import Undo

KINDS_WITH_VARIANTS = frozenset({"beats", "card", "noise", "power", "disk", "agent", "ping"})


def message_code(fault: FaultSpec) -> str:
    """For words: kinds with variants are told by their variant."""
    variant = fault.detail.split()[0] if fault.detail and fault.kind in KINDS_WITH_VARIANTS else ""
    return f"fault-{fault.kind}-{variant}" if variant else f"fault-{fault.kind}"


def message_args(world: SimWorld, fault: FaultSpec) -> tuple[tuple[str, str], ...]:
    return (
        ("node", world.machines[fault.node].name), ("device", fault.device), ("detail", fault.detail),
        ("ms", str(fault.amount)), ("permille", str(fault.amount)),
    )  # fmt: skip


def inject(world: SimWorld, fault: FaultSpec) -> None:
    """Put it in force now, and plan its end."""
    machine = world.machines[fault.node]
    world.log_event("", message_code(fault), "warning", *message_args(world, fault))
    world.checker.count(f"fault {fault.kind}")
    undo = INJECTORS[fault.kind](world, machine, fault)
    world.checker.observe()
    if undo is not None and fault.duration_ns:
        world.schedule(fault.duration_ns, partial(_revert, world, fault, undo))


def _revert(world: SimWorld, fault: FaultSpec, undo: Undo) -> None:
    world.checker.observe()
    world.log_event("", "fault-ends", "info", ("what", message_code(fault)), *message_args(world, fault))
    undo()
    world.checker.observe()


def repair_all(world: SimWorld) -> None:
    """Everything that can be mended is: nets, disks, agents, power, stopped processes."""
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
        machine.crash_point, machine.disk_latency_ns, machine.disk_full = None, MS, False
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


# -- time: in a machine that its hypervisor paused nobody stops or kills anything --------------------------------------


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
    """The next renewal of a gate stops for `amount` ms between its ticket and its swap."""
    if machine.pulse is not None:
        machine.pulse.renewal_pause_ns = fault.amount * MS


def _step_wall_clock(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> None:
    """The wall clock jumps by `amount` s."""
    machine.send_event(WallClockRead(UNIX_OFFSET_NS + machine.now + fault.amount * SECOND))


# -- machines ----------------------------------------------------------------------------------------------------------


def _cut_power(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> Undo:
    """detail "wiped" | "stale": what the disk has when it comes back."""
    stored = machine.kernel.stored
    if machine.powered:
        machine.power_off()

    def power_on() -> None:
        if machine.powered:
            return
        if fault.detail == "wiped":
            machine.kernel.stored, machine.kernel.incarnation = StoredState(), 0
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
    """All of ours killed; what runs goes on without us, until hbcored is started again."""
    if machine.paused:
        return None
    machine.kill_hbcored()
    return partial(_restart_hbcored, world, machine)


def _shut_down_hbcored(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> Undo:
    """SIGTERM, and later a new start."""
    machine.request_shutdown()
    return partial(_restart_hbcored, world, machine)


def _restart_hbcored(world: SimWorld, machine: SimMachine) -> None:
    """hbcored is started, once the machine runs and the one before has left."""
    if machine.powered and (machine.paused or (machine.leaving and machine.pulse_core is not None)):
        world.schedule(SECOND, partial(_restart_hbcored, world, machine))
    elif machine.powered and machine.pulse_core is None:
        machine.start_hbcored()


def _set_crash_point(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> Undo:
    """A crash or a stop between two effects: detail "WHAT EFFECT EFFECT ...", after `amount` of them."""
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


# -- disks, kernels, scripts -------------------------------------------------------------------------------------------


def _degrade_disk(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> Undo:
    """detail "slow": `amount` ms a write; "full": nothing is written."""
    if fault.detail == "full":
        machine.disk_full = True
    else:
        machine.disk_latency_ns = fault.amount * MS

    def undo() -> None:
        machine.disk_full, machine.disk_latency_ns = False, MS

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
    """detail "fails OPERATION" | "hangs OPERATION": every script of this node."""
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


def _run_command(world: SimWorld, machine: SimMachine, fault: FaultSpec) -> None:
    """An operator on this node: detail "VERB [GROUP]". Of a machine that is on he does not say that it is off."""
    verb, _, group = fault.detail.partition(" ")
    if verb == "fence" and machine.peer.powered:
        return
    node = {"standby": machine.name, "online": machine.name, "fence": machine.peer.name}.get(verb, "")
    refused = machine.run_command(verb, node, group)
    world.checker.count("orders refused" if refused else f"order {verb}")


INJECTORS: dict[str, Callable[[SimWorld, SimMachine, FaultSpec], Undo | None]] = {
    **network_faults.INJECTORS,
    "freeze": _freeze_hbcored,
    "hang": _hang_daemon,
    "still": _suspend_pulse,
    "pause": _pause_machine,
    "renew-pause": _pause_renewal,
    "wall": _step_wall_clock,
    "power": _cut_power,
    "daemon": _kill_daemon,
    "pulse": _kill_pulse,
    "ours": _kill_hbcored,
    "leave": _shut_down_hbcored,
    "edge": _set_crash_point,
    "disk": _degrade_disk,
    "flush": _flush_ruleset,
    "address": _remove_addresses,
    "service": _kill_services,
    "agent": _break_agents,
    "order": _run_command,
}
