"""Simulate the fence devices, and one daemon's use of them (see `hbcore.daemon.drivers.fencing`).

A node has one device. An attempt waits out its `delay`, asks for the status, waits for the engine's permission, and
sends `off`. A command that fails is tried once more, through the same steps.
"""

from __future__ import annotations

from collections.abc import Callable
from dataclasses import dataclass
from functools import partial
from typing import TYPE_CHECKING

from hbcore.daemon.drivers.fencing import MAX_ATTEMPTS
from hbcore.model.config import MS, SECOND
from hbcore.model.effects import FenceNode, PermitFence
from hbcore.model.events import FenceDeviceReady, FenceFinished

if TYPE_CHECKING:
    from tests.support.sim.cluster.daemon import SimDaemon
    from tests.support.sim.cluster.machine import SimMachine

POWER_OFF_DELAY_NS, POWER_ON_DELAY_NS = 800 * MS, 2 * SECOND  # the default delays of a device
VERIFICATION_NS = MS
RESEND_INTERVAL_NS = 250 * MS  # how often an agent repeats a request that gets no reply


@dataclass
class _Attempt:
    request: FenceNode
    target: SimMachine
    timeout_ns: int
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
        device = next(device for device in self._machine.config.fencing if device.node == request.node)
        attempt = self._attempts[request.node] = _Attempt(request, target, device.timeout_ns)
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

    def _is_reachable(self, attempt: _Attempt) -> bool:
        world = self._machine.world
        if not world.fence_devices_share_links:
            return True
        return world.network.can_reach_link_of(self._machine.index, attempt.target.index)

    def _query(self, attempt: _Attempt, waited_ns: int = 0) -> None:
        """Ask for the status. Like a real agent, keep asking an unreachable device until the timeout."""
        world = self._machine.world
        if attempt.is_over:
            return
        if self._machine.index in world.network.output_dropped or waited_ns >= attempt.timeout_ns:
            self._finish_soon(attempt, "the device is unreachable")
        elif self._is_reachable(attempt):
            self._schedule(world.fence_status_delay_ns, partial(self._report_ready, attempt))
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
        if not world.fence_devices_fail and self._is_reachable(attempt):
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
            result = FenceFinished(attempt.request.node, attempt.request.incarnation, error)
            self._schedule(VERIFICATION_NS, partial(self._daemon.send_events, result))


def _power_on(machine: SimMachine) -> None:
    if not machine.powered:
        machine.boot()
