"""Pacemaker's scheduler with the differences that docs/reference/pacemaker-differences.md permits.

No rule excuses a case, or knows what hbcored did. Each one changes the scheduler's input, or removes certain actions
from a transition, so the result is still one exact list of actions.
"""

from __future__ import annotations

from collections import Counter
from collections.abc import Collection, Sequence
from enum import StrEnum
from itertools import pairwise

from msgspec.structs import replace

from hbcore.model.config import OnFail
from tests.tools.differential.cases import (
    ADDRESS,
    NOTIFIER,
    SAYS_STOPPED,
    SERVICES,
    UNOBSERVABLE,
    Case,
    Operation,
    Result,
)
from tests.tools.differential.scheduler import STOPPED, Call, Cib, History, SimulatedPacemaker
from tests.tools.differential.subject import Action

# The codes after which Pacemaker does not retry on the same node ("Pacemaker Administration", "OCF Return Codes").
HARD_ERRORS = (Result.ERR_ARGS, Result.ERR_UNIMPLEMENTED, Result.ERR_PERM, Result.ERR_INSTALLED, Result.ERR_CONFIGURED)
PROMOTED = (Result.RUNNING_PROMOTED, Result.FAILED_PROMOTED, Result.DEGRADED_PROMOTED)


class Rule(StrEnum):
    """A permitted difference. Each value is the first cell of its row in the documentation."""

    OWNER_SURVIVES = "The owner survives a stray copy"
    STANDBYS_PROBED = "Standbys are probed"
    ADDRESSES_STAY = "Addresses stay up during recovery"
    MISSING_ADDRESS = "A missing address or notifier restarts nothing"
    FOLLOWERS_RESTART = "What follows a removed or reordered resource restarts"
    INSERTION_RESTARTS = "What follows an inserted service always restarts"
    CHANGE_PROBED = "A changed service is probed again"
    NOTIFIERS = "Notifiers never block"
    UNOBSERVABLE = "A hung share or missing script causes no recovery"
    TIMEOUT_REPEATED = "A monitor that times out is repeated once"
    MAINTENANCE = "Maintenance outlasts a hanging probe"
    START_VERIFIED = "A start must result in a running service"
    FAILED_PROBE = "A failed probe bans no node"
    IGNORED = "`on_fail: ignore` has no exceptions"
    NOTHING_FATAL = "No error is fatal on all nodes"
    FAILURES_EXPIRE = "Failures expire"
    STOPS_RETRIED = "Stops are retried"
    BLOCKED = "A blocked group starts nowhere"
    DEAD_SERVICE = "A dead service restarts despite a failed stop"
    NON_EXCLUSIVE = "Non-exclusive groups are tolerant"
    INDISPENSABLE = "An indispensable node is not fenced"
    UNFENCED = "A takeover needs proof that a lost owner is off"
    HARMLESS_NODE = "A harmless node is not fenced"


class Reference(SimulatedPacemaker):
    """The behavior that is expected of hbcored.

    Attributes:
        applied: The rules whose conditions were met.
    """

    def __init__(self, case: Case, rules: Collection[Rule] = tuple(Rule)) -> None:
        super().__init__(case)
        self.applied: set[Rule] = set()
        self._rules = rules
        self._owner: str | None = None
        self._failed_nodes: list[str] = []  # in the order of their latest failures
        self._expired_bans = Counter[str]()  # by node; each doubles the length of the next
        self._seen_failing: set[tuple[str, str]] = set()
        self._seen_running: set[tuple[str, str]] = set()
        self._unverified: set[tuple[str, str]] = set()  # started, and not monitored yet
        self._first_displaced = ""  # the edit is not loaded until the group has stopped from this resource on
        self._in_maintenance = False
        self._has_served = False  # the group has run completely since it was last probed
        if not case.exclusive and self._apply_rule(Rule.NON_EXCLUSIVE):
            self.cib.fencing = False

    def _apply_rule(self, rule: Rule) -> bool:
        """Count a use of the rule, and return whether it is enabled."""
        if rule in self._rules:
            self.applied.add(rule)
        return rule in self._rules

    # -- Results of operations -----------------------------------------------------------------------------------------

    def execute(self, action: Action) -> bool:
        """Execute an action. Fencing or a ban ends the transition too, because other rules may then apply."""
        if action.operation is Operation.START and self._probe_before_takeover(action.node):
            return False
        if not super().execute(action) or action.operation is Operation.FENCE:
            return False
        return not self.cib.history[action.node, action.resource].banned

    def run_action(self, action: Action) -> Result:
        key = (action.node, action.resource)
        result = super().run_action(action)
        if action.operation is Operation.START:
            self._owner = action.node
            self._unverified.add(key)
            self.cib.restarting_on = ""
        if action.resource == NOTIFIER and result and self._apply_rule(Rule.NOTIFIERS):
            return Result.SUCCESS
        if action.operation is Operation.START:
            return result
        if result and self._tolerates_failed_stop(action, result):
            return Result.SUCCESS
        if result and self._apply_rule(Rule.STOPS_RETRIED):
            return super().run_action(action)  # a generated fault ends after one call, or never
        return result

    def _tolerates_failed_stop(self, stop: Action, result: Result) -> bool:
        key = (stop.node, stop.resource)
        says_stopped = self.machines.status[key] in SAYS_STOPPED
        if not self.case.exclusive:
            if not (says_stopped or key not in self._seen_running) or not self._apply_rule(Rule.NON_EXCLUSIVE):
                return False
            if not says_stopped:
                self.record_call(*key, Call(Operation.START, Result.ERR_GENERIC))  # bans the node
            return True
        was_dead = says_stopped and self.cib.history[key].calls[-1].result in SAYS_STOPPED
        restarts_here = replace(stop, operation=Operation.START) in self.plan()
        return was_dead and restarts_here and result is not Result.TIMEOUT and self._apply_rule(Rule.DEAD_SERVICE)

    def monitor(self, node: str, resource: str) -> None:
        super().monitor(node, resource)
        self._unverified.discard((node, resource))

    def record_call(self, node: str, resource: str, call: Call) -> None:
        is_back = call.interval_ms and self.machines.status[node, resource].is_running
        if call.result is Result.TIMEOUT and is_back and self._apply_rule(Rule.TIMEOUT_REPEATED):
            return
        if call.result in UNOBSERVABLE and self._apply_rule(Rule.UNOBSERVABLE):
            return
        if call.interval_ms and resource == NOTIFIER and self._apply_rule(Rule.NOTIFIERS):
            return
        if call.interval_ms and resource == ADDRESS and self._apply_rule(Rule.MISSING_ADDRESS):
            call = STOPPED
        is_ignored = call.interval_ms and self.case.on_fail is OnFail.IGNORE
        if is_ignored and call.result in PROMOTED and self._apply_rule(Rule.IGNORED):
            return
        never_ran = call.interval_ms and (node, resource) in self._unverified and not is_ignored
        if never_ran and self._apply_rule(Rule.START_VERIFIED):
            call = Call(Operation.START, Result.ERR_GENERIC)
        if call.is_probe and call.result in HARD_ERRORS and self._apply_rule(Rule.FAILED_PROBE):
            is_absent = call.result is Result.ERR_INSTALLED
            call = replace(call, result=Result.NOT_RUNNING if is_absent else Result.ERR_GENERIC)
        if call.result is Result.ERR_CONFIGURED and self._apply_rule(Rule.NOTHING_FATAL):
            call = replace(call, result=Result.ERR_PERM)  # a hard error, which bans only this node
        if call.is_failure:
            self._seen_failing.add((node, resource))
        if call.result and not call.is_probe:
            self._failed_nodes = [other for other in self._failed_nodes if other != node] + [node]
        super().record_call(node, resource, call)
        history = self.cib.history[node, resource]
        if history.is_started or call.operation is Operation.START:
            self._seen_running.add((node, resource))
        elif history.is_stopped:
            self._seen_running.discard((node, resource))

    def power_off(self, node: str) -> None:
        super().power_off(node)
        if node not in self._find_active_nodes() and self._apply_rule(Rule.HARMLESS_NODE):
            self.forget_node(node)

    # -- The passage of time -------------------------------------------------------------------------------------------

    def end_maintenance(self) -> None:
        if any(history.has_failed_stop for history in self.cib.history.values()) and self._apply_rule(Rule.BLOCKED):
            return
        super().end_maintenance()
        self.cib.avoided = frozenset()
        self._expired_bans.clear()
        self._in_maintenance = Result.TIMEOUT in self.machines.status.values() and self._apply_rule(Rule.MAINTENANCE)

    def settle(self) -> None:
        if self._in_maintenance:
            return
        super().settle()
        while self._expire_next_failure():
            super().settle()
        if self._probe_standbys():
            super().settle()
        owner = self.find_owner()
        self._has_served = owner is not None
        self.cib.avoided -= {owner}

    def reconfigure(self) -> None:
        self._has_served = False
        changed = set(self.parameters - self.cib.parameters)
        removed = set(self.cib.resources) - set(self.resources)
        self._forget_failures(changed | removed)
        displaced = _find_first_displaced(self.cib.resources, self.resources)
        if displaced and self._apply_rule(Rule.FOLLOWERS_RESTART):
            self._first_displaced = displaced
            return
        is_blocked = any(history.has_failed_stop for history in self.cib.history.values())
        if is_blocked and self.cib.resources[-1] in removed and self._apply_rule(Rule.BLOCKED):
            self._first_displaced = self.cib.resources[-1]
            return
        follower = self._find_follower_of_adopted_service()
        if follower and self._apply_rule(Rule.INSERTION_RESTARTS):
            self._first_displaced = follower
            return
        super().reconfigure()
        for (node, resource), history in self.cib.history.items():
            is_outdated = history.is_stopped and self.machines.status[node, resource] not in SAYS_STOPPED
            if resource in changed and is_outdated and self._apply_rule(Rule.CHANGE_PROBED):
                self.probe(node, resource)

    def _forget_failures(self, resources: set[str]) -> None:
        """Stop avoiding the nodes on which these resources failed, because Pacemaker clears their fail counts."""
        for node, resource in self._seen_failing:
            if resource in resources:
                self.cib.avoided -= {node}
                del self._expired_bans[node]

    def _find_follower_of_adopted_service(self) -> str:
        """Return the resource after a new service that already runs on the owner, or ""."""
        for resource, follower in pairwise(self.resources):
            is_new = resource in SERVICES and resource not in self.cib.resources
            if is_new and self.machines.status[self._choose_owner(), resource].is_running:
                return follower
        return ""

    def _probe_standbys(self) -> bool:
        """Report the copies that have appeared on standbys, and return whether there are any."""
        strays = [
            (node, resource)
            for (node, resource), history in self.cib.history.items()
            if history.is_stopped and resource in SERVICES and self.machines.status[node, resource].is_running
        ]
        if not (strays and self.case.exclusive and self._apply_rule(Rule.STANDBYS_PROBED)):
            return False
        for node, resource in strays:
            self.probe(node, resource)
        return True

    def _probe_before_takeover(self, node: str) -> bool:
        """Report the services that are not stopped on an idle node. True if there are any."""
        if not self.case.exclusive or node in self._find_active_nodes():
            return False
        services = [resource for resource in self.resources if resource in SERVICES]
        found = [resource for resource in services if self.machines.status[node, resource] not in SAYS_STOPPED]
        if not (found and self._apply_rule(Rule.STANDBYS_PROBED)):
            return False
        self._owner = node
        for resource in found:
            self.probe(node, resource)
        return True

    def _expire_next_failure(self) -> bool:
        """Lift the ban that ends first on a node where nothing runs, and return whether there was one."""
        idle = [node for node in self._failed_nodes if node not in self._find_active_nodes()]
        if not (idle and self._apply_rule(Rule.FAILURES_EXPIRE)):
            return False
        node = min(idle, key=lambda node: self._expired_bans[node])
        self._expired_bans[node] += 1
        self._failed_nodes.remove(node)
        self.cib.avoided |= {node}
        for key, history in self.cib.history.items():
            if key[0] == node:
                self.cib.history[key] = _lift_ban(replace(history, calls=(STOPPED,)), self.cib)
        return True

    # -- Transitions ---------------------------------------------------------------------------------------------------

    def plan(self) -> list[Action]:
        if self._first_displaced and (stops := self._plan_displaced_stops()):
            return stops
        cib = self.cib
        case = self.case
        if cib.lost and case.exclusive and not case.fencing and self._apply_rule(Rule.UNFENCED):
            return []
        for node in () if cib.fencing else cib.lost:
            self.forget_node(node)
        owner = self._choose_owner()
        active = self._find_active_nodes()
        blocked = {node for (node, _), history in cib.history.items() if history.has_failed_stop}
        has_strays = bool(active - {owner}) and self._apply_rule(Rule.OWNER_SURVIVES)
        if has_strays and (stops := self._plan_stray_stops((active & cib.online) - blocked, owner)):
            return stops
        fences = [action for action in cib.schedule() if action.operation is Operation.FENCE]
        if due := [fence for fence in fences if not self._spares(fence.node, cib)]:
            return due
        if fences:
            cib = replace(cib, fencing=False)
        if not (blocked and self._apply_rule(Rule.BLOCKED)):
            return self._plan_recovery(cib, owner)
        if owner in blocked or not (cib.stopped or all(map(self._has_only_failed_probes, blocked))):
            return []
        if not (self._has_served and owner in active):
            return []
        cib = replace(_isolate(cib, owner), standby=cib.standby | blocked)
        return [action for action in self._plan_recovery(cib, owner) if action.node == owner]

    def _plan_displaced_stops(self) -> list[Action]:
        """Stop the end of the old group, except for an address that remains. Load the edit when that is done."""
        cib = _isolate(self.cib, self._choose_owner())
        if any(history.has_failed_stop for history in cib.history.values()):
            return []
        actions = replace(cib, disabled=self._first_displaced).schedule()
        kept = {ADDRESS} & set(self.resources)
        stops = [action for action in actions if action.operation is Operation.STOP and action.resource not in kept]
        if not stops:
            self._first_displaced = ""
            if not self._find_active_nodes():
                self.cib.restarting_on = self._choose_owner()
            super().reconfigure()
        return stops

    def _plan_stray_stops(self, nodes: set[str], owner: str) -> list[Action]:
        """Stop the group on each of these nodes as if it were alone, except on an owner where something has run."""
        stops = []
        for node in sorted(nodes):
            if node != owner or self._has_only_failed_probes(node):
                stops += replace(_isolate(self.cib, node), stopped=True, fencing=False).schedule()
        return sorted(stops, key=lambda stop: stop.resource != ADDRESS)

    def _has_only_failed_probes(self, node: str) -> bool:
        return all(other != node for other, _ in self._seen_running)

    def _plan_recovery(self, cib: Cib, owner: str) -> list[Action]:
        """Return the scheduler's transition, without the restarts that concern only addresses and notifiers."""
        cib = self._prepare_retry(cib, owner)
        actions = cib.schedule()
        missing = [name for name in (ADDRESS, NOTIFIER) if cib.history.get((owner, name), _NEW).is_stopped]
        if set(missing) & set(cib.resources) and _find_restarts(actions) and self._apply_rule(Rule.MISSING_ADDRESS):
            cib = replace(cib, resources=tuple(name for name in cib.resources if name not in missing))
            actions = _keep_running(actions, set(_find_restarts(actions)) & set(_find_extra_stops(actions, cib)))
        addresses = [stop for stop in _find_restarts(actions) if stop.resource == ADDRESS]
        if addresses and self._apply_rule(Rule.ADDRESSES_STAY):
            actions = _keep_running(actions, addresses)
        return actions

    def _find_active_nodes(self) -> set[str]:
        return {node for (node, _), history in self.cib.history.items() if not history.is_stopped}

    def _choose_owner(self) -> str:
        """Return the node that last ran the group; at boot, the first with a complete copy, or else with any."""
        if self._owner is None:
            found = [node for (node, _), history in self.cib.history.items() if history.is_started]
            complete = [node for node in found if found.count(node) == len(self.resources)]
            self._owner = min(complete or found or self.case.nodes)
        return self._owner

    def _prepare_retry(self, cib: Cib, owner: str) -> Cib:
        """If every node is banned, restart a failed service in place, or stop a group that did not start."""
        is_blocked = any(history.has_failed_stop for history in cib.history.values())
        if is_blocked or cib.stopped or not self._failed_nodes or _ends_running(cib):
            return cib
        if not self._apply_rule(Rule.FAILURES_EXPIRE):
            return cib
        local = {key: history for key, history in cib.history.items() if key[0] == owner}
        has_failed_start = any(history.banned for history in local.values())
        if has_failed_start or owner not in self._find_active_nodes() or owner not in cib.online - cib.standby:
            return replace(cib, stopped=True)
        cib.history |= {key: _lift_ban(history, cib) for key, history in local.items()}
        return cib

    def _spares(self, node: str, cib: Cib) -> bool:
        """True if the node must not be fenced, although the scheduler asks for that."""
        others = cib.online - {node}
        is_needed = not others - cib.standby or len(others) < self.case.node_count - 1
        if is_needed:
            return self._apply_rule(Rule.INDISPENSABLE)
        owner = self.find_owner()
        is_current = owner and all(cib.used_parameters[owner, name] == cib.parameters[name] for name in cib.resources)
        is_running = is_current or (self._has_served and self._owner in self._find_active_nodes() & cib.online)
        is_harmless = cib.stopped or bool(is_running and self._has_only_failed_probes(node))
        return is_harmless and self._apply_rule(Rule.HARMLESS_NODE)


_NEW = History((STOPPED,))


def _find_first_displaced(old: Sequence[str], new: Sequence[str]) -> str:
    """Return the first resource that was removed or reordered and that others depend on, or ""."""
    remaining = (resource for resource in new if resource in old and resource != NOTIFIER)
    for resource in old[:-1]:
        if resource != NOTIFIER and resource != next(remaining, None):
            return resource
    return ""


def _isolate(cib: Cib, node: str) -> Cib:
    """Return the CIB with everything stopped on the other nodes."""
    return replace(cib, history={key: history if key[0] == node else _NEW for key, history in cib.history.items()})


def _lift_ban(history: History, cib: Cib) -> History:
    """Return the history with only soft errors, and a fail count just below the threshold at most."""
    calls = [replace(call, result=Result.ERR_GENERIC) if call.result in HARD_ERRORS else call for call in history.calls]
    return History(tuple(calls), min(history.monitor_failures, cib.migration_threshold - 1))


def _ends_running(cib: Cib) -> bool:
    """True if the group's last resource runs after the next transition."""
    last = cib.resources[-1]
    operations = [action.operation for action in cib.schedule() if action.resource == last]
    if operations:
        return Operation.START in operations
    return any(not history.is_stopped for (_, resource), history in cib.history.items() if resource == last)


def _find_restarts(actions: list[Action]) -> list[Action]:
    """Return the stops that a start on the same node follows."""
    stops = [action for action in actions if action.operation is Operation.STOP]
    return [stop for stop in stops if replace(stop, operation=Operation.START) in actions]


def _find_extra_stops(actions: list[Action], cib: Cib) -> list[Action]:
    """Return the stops that would not be scheduled for `cib`."""
    needed = cib.schedule()
    return [action for action in actions if action.operation is Operation.STOP and action not in needed]


def _keep_running(actions: list[Action], stops: Collection[Action]) -> list[Action]:
    """Remove these stops, and the starts that undo them."""
    return [action for action in actions if replace(action, operation=Operation.STOP) not in stops]
