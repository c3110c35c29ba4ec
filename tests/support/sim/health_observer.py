"""Evaluate health on every node of a simulated cluster, and compare it with what really runs."""

from __future__ import annotations

from collections import Counter

from hbcore.api.analysis.health import evaluate_health
from hbcore.api.schema.status import ClusterStatus
from hbcore.daemon.api.status import build_status, compute_alarm_flags
from hbcore.daemon.api.status_inputs import StatusInputs
from hbcore.engine.groups.resource_state import STANDBY_PROBE_NS
from hbcore.model.config import MS, SECOND, GroupDef
from hbcore.model.events import AlarmsChanged
from hbcore.model.heartbeat import AlarmFlag
from tests.sim.scenarios.health_invariants import passes_checks
from tests.support.daemon.incidents import check_incidents
from tests.support.sim.cluster.machine import SimMachine
from tests.support.sim.cluster.world import SimWorld
from tests.support.sim.invariants.explanations import ExplanationChecker
from tests.support.sim.invariants.liveness import is_serving

INTERVAL_NS = 500 * MS
SPARSE_INTERVAL_NS = 4 * SECOND


def status_of(machine: SimMachine, *, for_merging: bool = False) -> ClusterStatus | None:
    """Return the status that the machine's daemon would give now, or None if it would not answer."""
    if machine.engine is None or not machine.awake or machine.daemon_hung:
        return None
    machine.engine.state.extend_steady_state(machine.now)
    return build_status(machine.engine, _status_inputs(machine), machine.now, for_merging=for_merging)


def is_outage_unreported(world: SimWorld) -> bool:
    """True if a node reports OK now, although no node serves one of the groups that should be running."""
    for machine in world.machines:
        down = {
            group.name for group in machine.config.groups if not any(is_serving(one, group) for one in world.machines)
        }
        status = status_of(machine) if down else None
        if status is None or evaluate_health(status).state != "ok":
            continue
        if any(group.name in down and group.target_state == "started" for group in status.groups):
            return True
    return False


def _status_inputs(machine: SimMachine) -> StatusInputs:
    return StatusInputs(disk_error="ENOSPC", disk_flag=AlarmFlag.DISK_FULL) if machine.disk_full else StatusInputs()


def _list_unrecorded_services(machine: SimMachine) -> list[tuple[str, str]]:
    recorded = {entry.name for record in machine.kernel.records.values() for entry in record.resources}
    return [(group, name) for group, name in machine.kernel.services if name not in recorded]


class HealthObserver:
    """A check that no node reports OK for longer than the detection time while a group is down or duplicated.

    A group is also down if a health check fails on its node. Only groups that should be running count. The observer
    also passes each node's alarm summary to its engine, as the daemon does, so it can change the course of a run.
    Its samples also serve `ExplanationChecker`.

    Attributes:
        violations: A description of each violation.
        counts: How often each health state was seen, and how often a group was "faulty".
    """

    def __init__(self, world: SimWorld, detection_ns: int = 0, *, is_sparse: bool = False) -> None:
        """Start sampling the cluster.

        By default, `detection_ns` covers one monitor interval, a silent daemon and the loss of its node. For a
        copy that the cluster did not start, it begins after the interval of the probes on standbys.
        With `is_sparse`, which is much cheaper, samples are rare until one of them finds a false OK.
        """
        self.violations: list[str] = []
        self.counts = Counter[str]()
        self._world = world
        self._explanations = ExplanationChecker(world, status_of, self.violations.append)
        self._is_sparse = is_sparse
        self._detection_ns = detection_ns or 15 * SECOND + world.config.timing.deadtime_ns
        self._false_ok_since: dict[tuple[str, str], int] = {}  # by node and group
        self._stray_since: dict[tuple[str, tuple[str, str]], int] = {}  # by node and service
        world.schedule(INTERVAL_NS, self._sample)

    def _sample(self) -> None:
        world = self._world
        false_ok = []
        statuses = {}
        strays = ((node.name, service) for node in world.machines for service in _list_unrecorded_services(node))
        self._stray_since = {key: self._stray_since.get(key, world.now) for key in strays}
        for machine in world.machines:
            if (status := status_of(machine)) is None:
                continue
            statuses[machine] = status
            faulty = {group.name for group in machine.config.groups if not self._runs_once(group)}
            self.counts["faulty"] += len(faulty)
            state = evaluate_health(status).state
            self.counts[state] += 1
            check_incidents(status)
            if state == "ok":
                false_ok += [
                    (machine.name, g.name) for g in status.groups if g.target_state == "started" and g.name in faulty
                ]
            self._report_alarms(machine)
        self._explanations.sample(statuses)
        self._false_ok_since = {key: self._false_ok_since.get(key, world.now) for key in false_ok}
        for (node, group), since_ns in self._false_ok_since.items():
            if 0 < world.now - since_ns - self._detection_ns <= INTERVAL_NS:
                at_s = (since_ns - world.started_ns) / SECOND
                self.violations.append(f"{node} says OK since {at_s:.1f} s, but {group} does not run exactly once")
        world.schedule(SPARSE_INTERVAL_NS if self._is_sparse and not false_ok else INTERVAL_NS, self._sample)

    def _runs_once(self, group: GroupDef) -> bool:
        world = self._world
        services = {world.shared_services.get(r.name, (group.name, r.name)) for r in group.resources if r.is_service}
        owners = [
            machine
            for machine in world.machines
            if machine.powered
            and not machine.paused
            and (
                any(machine.kernel.is_answering(group.name, address.ip, machine.now) for address in group.addresses)
                or (not group.can_be_gated and any(self._is_noticeable(machine, service) for service in services))
            )
        ]
        return len(owners) == 1 and services <= owners[0].kernel.services and passes_checks(owners[0], group)

    def _is_noticeable(self, machine: SimMachine, service: tuple[str, str]) -> bool:
        """True if the service runs on the machine, and is not a stray copy that no probe has had time to find."""
        since_ns = self._stray_since.get((machine.name, service))
        return service in machine.kernel.services and (
            since_ns is None or self._world.now - since_ns > STANDBY_PROBE_NS
        )

    @staticmethod
    def _report_alarms(machine: SimMachine) -> None:
        assert machine.daemon is not None and machine.engine is not None
        flags = int(compute_alarm_flags(machine.engine.state, _status_inputs(machine), machine.now))
        if flags != machine.engine.state.alarm_flags:
            machine.daemon.send_events(AlarmsChanged(flags))
