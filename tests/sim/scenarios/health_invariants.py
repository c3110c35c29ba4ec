"""Check that groups follow their health checks (L4).

Whether a check passes is taken from the simulated machine, not from what its engine believes.
"""

from __future__ import annotations

from collections.abc import Callable
from typing import TYPE_CHECKING

from hbcore.engine.groups.blockers import Blocker
from hbcore.engine.groups.group import Group
from hbcore.engine.groups.lifecycle import GroupPhase
from hbcore.engine.membership import quorum
from hbcore.engine.policy import eligibility
from hbcore.model.config import MS, SECOND, AllFail, GroupDef

if TYPE_CHECKING:
    from hbcore.engine.engine import Engine
    from tests.support.sim.cluster.machine import SimMachine
    from tests.support.sim.cluster.world import SimWorld

SAMPLE_INTERVAL_NS = 100 * MS
MARGIN_NS = SECOND  # for a first result, heartbeats and the sampling


def passes_checks(machine: SimMachine, group: GroupDef) -> bool:
    return machine.failing_checks.isdisjoint(check.name for check in group.checks)


class UnhealthyOwnerWatch:
    """A check that no group stays on an unhealthy node if a healthy one is eligible, or with `all_fail: stop`.

    A new engine has no check results, so the time limit starts again when either node restarts or reloads
    (docs/design/placement.md#health).
    """

    def __init__(self, world: SimWorld, report: Callable[[str, str, str], None]) -> None:
        self._world, self._report = world, report
        # By group, the better choice, and the engines of the owner and of that choice.
        self._since_ns: dict[tuple[str, str, Engine | None, Engine | None], int] = {}
        world.schedule(SAMPLE_INTERVAL_NS, self._sample)

    def _sample(self) -> None:
        world, previous = self._world, self._since_ns
        self._since_ns = {}
        engines = {machine.name: machine.engine for machine in world.machines}
        for machine in filter(_is_checking, world.machines):
            for group in machine.engine.state.groups.values() if machine.engine is not None else ():
                for choice in _list_better_choices(machine, group):
                    key = (group.name, choice, machine.engine, engines.get(choice))
                    self._since_ns[key] = previous.get(key, world.now)
                    limit_ns = _limit_ns(machine, group.definition)
                    if 0 < world.now - self._since_ns[key] - limit_ns <= SAMPLE_INTERVAL_NS:
                        self._report("L4", group.name, f"it runs on unhealthy {machine.name} instead of {choice}")
        world.schedule(SAMPLE_INTERVAL_NS, self._sample)


def _is_checking(machine: SimMachine) -> bool:
    stalled = not machine.awake or machine.daemon_hung or machine.pulse_suspended
    return machine.engine is not None and not stalled and not machine.checker_down


def _list_better_choices(machine: SimMachine, group: Group) -> list[str]:
    """Return where the group should be instead of on `machine`: the names of nodes, or "nowhere"."""
    assert machine.engine is not None
    state, now_ns, definition = machine.engine.state, machine.now, group.definition
    if group.phase is not GroupPhase.RUNNING or passes_checks(machine, definition):
        return []
    if candidates := _list_candidates(machine, definition):
        return ["nowhere"] if definition.all_fail is AllFail.STOP else candidates
    # While other faults last, the engine must at least act on its own view.
    if not group.ownership.verified:
        return []
    if definition.all_fail is AllFail.STOP:
        return ["nowhere"]
    if not quorum.is_quorate(state, quorum.contact_peers(state, now_ns)):
        return []
    return [
        peer.name
        for peer in machine.peers
        if peer.name in definition.prefer
        and _is_checking(peer)
        and passes_checks(peer, definition)
        and not eligibility.find_blocker(
            state, peer.name, group, now_ns, (Blocker.PEER_CHECK_FAILED, Blocker.PEER_CHECK_UNKNOWN)
        )
    ]


def _list_candidates(owner: SimMachine, group: GroupDef) -> list[str]:
    """Return the nodes that could take the group at once, whatever the engines believe."""
    strict = owner.world.checker.strict
    if strict is None or any(not peer.powered or peer.config.version != owner.config.version for peer in owner.peers):
        return []
    candidates = strict.liveness.list_candidates(owner.config, group)
    return [machine.name for machine in candidates if not strict.history.nodes[machine].failures]


def _limit_ns(owner: SimMachine, group: GroupDef) -> int:
    """Return the time to detect a change, and to rule out that every node shares it.

    See docs/design/placement.md#health.
    """
    checks_ns = max(check.interval_ns * (max(check.rise, check.fall) + 1) + check.timeout_ns for check in group.checks)
    return checks_ns + owner.lease.lease_ns + MARGIN_NS
