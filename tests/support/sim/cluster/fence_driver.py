"""Simulate the fence devices, and one daemon's use of them (see `hbcore.daemon.drivers.fencing`).

An attempt uses one device. It waits out its `delay`, asks for the status, waits for the engine's permission, and
sends `off`. A command that fails is tried once more, through the same steps. A node that is locked out of
its disks reboots, so storage fencing differs only in what it reports.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING

from hbcore.daemon.drivers.fencing import MAX_ATTEMPTS
from hbcore.model.config import MS, SECOND, Timing
from hbcore.model.effects import FenceNode, PermitFence
from hbcore.model.events import FenceDeviceReady, FenceFinished
from tests.support.sim.rng import RandomStream

if TYPE_CHECKING:
    from tests.support.sim.cluster.daemon import SimDaemon
    from tests.support.sim.cluster.machine import SimMachine
    from tests.support.sim.cluster.world import SimWorld

POWER_OFF_DELAY_NS, POWER_ON_DELAY_NS = 800 * MS, 2 * SECOND  # the default delays of a device
VERIFICATION_NS = MS
RESEND_INTERVAL_NS = 250 * MS  # how often an agent repeats a request that gets no reply


def slowest_power_off_ns(timing: Timing) -> int:
    """Return the time of the slowest device that `fence_delay` suits (docs/reference/hbcore.yaml.md)."""
    return min(timing.fence_delay_ns // 2, timing.fence_delay_ns - 3 * timing.keepalive_ns)


def draw_device_faults(world: SimWorld, rng: RandomStream) -> None:
    """Give the devices the lasting weaknesses that the run's swarm enables."""
    config, swarm = world.config, world.swarm
    if not config.fencing:
        return
    if swarm.enables("late-fence-status", 0.3):
        for device in config.fencing:  # an answer can come in the same turn, the peer's, or the next one
            longest_ns = min(device.timeout_ns, 2 * config.timing.fence_delay_ns)
            world.fence_status_delays_ns[device.node] = rng.duration_ns(0, longest_ns // MS)
    if swarm.enables("late-power-off", 0.3):
        world.power_off_delay_ns = max(POWER_OFF_DELAY_NS, slowest_power_off_ns(config.timing))
    world.fence_devices_share_links = swarm.enables("fence-devices-behind-links", 0.25)


def can_reach_device(fencer: SimMachine, target: SimMachine) -> bool:
    world = fencer.world
    return not world.fence_devices_share_links or world.network.can_reach_link_of(fencer.index, target.index)


@dataclass
class _Attempt:
    request: FenceNode
    target: SimMachine
    timeout_ns: int
    is_lockout: bool
    tries: int = 0
    is_sent: bool = False  # a command is in flight, so it is too late to cancel
    is_over: bool = False


class SimFenceDriver:
    """The fence attempts of one daemon. How the devices behave is set in `SimWorld`."""

    def __init__(self, daemon: SimDaemon, schedule: Callable[[int, Callable[[], None]], None]) -> None:
        self._daemon = daemon
        self._schedule = schedule  # drops its work when the daemon ends
        self._machine = daemon.machine
        self._attempts: dict[str, _Attempt] = {}  # the latest one for each node

    def fence(self, request: FenceNode) -> None:
        """Begin an attempt. With `status_only`, only report whether the target is off."""
        (target,) = [peer for peer in self._machine.peers if peer.name == request.node]
        devices = [device for device in self._machine.config.fencing if device.node == request.node]
        device = next(device for device in devices if not (request.needs_power and device.is_storage_fence))
        attempt = self._attempts[request.node] = _Attempt(request, target, device.timeout_ns, device.is_storage_fence)
        if request.status_only:
            self._finish_soon(attempt, "still powered on" if target.powered else "")
        elif request.lacks_sbd:
            self._finish_soon(attempt, "sbd is not running")
        else:
            self._schedule(device.delay_ns, partial(self._query, attempt))

    def permit(self, permit: PermitFence) -> None:
        attempt = self._attempts[permit.node]
        if permit.lacks_sbd:
            self._finish_soon(attempt, "sbd is not running")
        else:
            self._send_off(attempt)

    def cancel(self, node: str) -> None:
        attempt = self._attempts[node]
        attempt.tries = MAX_ATTEMPTS
        if not attempt.is_sent:
            self._finish_soon(attempt, "canceled")

    def _query(self, attempt: _Attempt, waited_ns: int = 0) -> None:
        """Ask for the status. Like a real agent, keep asking an unreachable device until the timeout."""
        world = self._machine.world
        if attempt.is_over:
            return
        if self._machine.index in world.network.output_dropped or waited_ns >= attempt.timeout_ns:
            self._finish_soon(attempt, "the device is unreachable")
        elif can_reach_device(self._machine, attempt.target):
            delay_ns = world.fence_status_delays_ns.get(attempt.request.node, 0)
            self._schedule(delay_ns, partial(self._report_ready, attempt))
        else:
            self._schedule(RESEND_INTERVAL_NS, partial(self._query, attempt, waited_ns + RESEND_INTERVAL_NS))

    def _report_ready(self, attempt: _Attempt) -> None:
        if not attempt.is_over:
            self._daemon.send_events(FenceDeviceReady(attempt.request.node))

    def _send_off(self, attempt: _Attempt) -> None:
        """Send the command. Every `off` of the simulator passes here."""
        machine, world = self._machine, self._machine.world
        attempt.tries += 1
        world.checker.on_fence_command(machine, attempt.target)
        if not world.fence_devices_fail and can_reach_device(self._machine, attempt.target):
            attempt.is_sent = True
            # The device acts even if the sender is lost.
            world.schedule(world.power_off_delay_ns, partial(self._power_off, attempt, world.now))
        elif attempt.tries < MAX_ATTEMPTS:
            self._schedule(0, partial(self._query, attempt))
        else:
            self._finish_soon(attempt, "power-off failed")

    def _power_off(self, attempt: _Attempt, sent_ns: int) -> None:
        target, world = attempt.target, self._machine.world
        world.checker.on_fenced(self._machine, target, sent_ns)
        if target.powered and not target.lacks_sbd:
            target.power_off()
            if not attempt.request.keep_off:
                world.schedule(attempt.request.min_off_ns + POWER_ON_DELAY_NS, partial(_power_on, target))
        self._finish_soon(attempt, "")

    def _finish_soon(self, attempt: _Attempt, error: str) -> None:
        if not attempt.is_over:
            attempt.is_over = True
            result = FenceFinished(attempt.request.node, attempt.request.incarnation, error, attempt.is_lockout)
            self._schedule(VERIFICATION_NS, partial(self._daemon.send_events, result))


def _power_on(machine: SimMachine) -> None:
    if not machine.powered:
        machine.boot()
