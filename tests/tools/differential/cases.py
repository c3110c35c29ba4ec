"""The cases of the differential test, and their generator. A case depends only on its seed."""

from __future__ import annotations

from enum import IntEnum, StrEnum

from msgspec import Struct
from msgspec.structs import replace

from hbcore.model.config import OnFail
from tests.support.sim.rng import RandomStream

ADDRESS = "ip"
NOTIFIER = "mail"
SERVICES = ("fs", "db", "app")
ALWAYS = 1_000_000  # value of `Fault.times`
EDIT_PROBABILITY = 0.3
DEPENDENT_PROBABILITY = 0.1


class Result(IntEnum):
    """How an operation ends: with an exit code of the OCF resource agent API 1.1, or without one (negative values)."""

    SUCCESS = 0
    ERR_GENERIC = 1
    ERR_ARGS = 2
    ERR_UNIMPLEMENTED = 3
    ERR_PERM = 4
    ERR_INSTALLED = 5
    ERR_CONFIGURED = 6
    NOT_RUNNING = 7
    RUNNING_PROMOTED = 8
    FAILED_PROMOTED = 9
    DEGRADED = 190
    DEGRADED_PROMOTED = 191
    UNDEFINED = 42  # stands for every code that the API does not define
    TIMEOUT = -1
    HUNG_SHARE = -2  # a monitor's timeout while a network file system of the group does not respond
    MISSING_SCRIPT = -3

    @property
    def is_running(self) -> bool:
        """True if a monitor with this result says that an ordinary resource works."""
        return self in (Result.SUCCESS, Result.DEGRADED)


SAYS_STOPPED = (Result.NOT_RUNNING, Result.ERR_INSTALLED)
UNOBSERVABLE = (Result.HUNG_SHARE, Result.MISSING_SCRIPT)
ERRORS = tuple(result for result in Result if result not in (Result.SUCCESS, *UNOBSERVABLE))


class Operation(StrEnum):
    START = "start"
    STOP = "stop"
    MONITOR = "monitor"
    FENCE = "fence"


class State(Struct, frozen=True):
    """What a resource's monitor returns until the next start or stop.

    `node` is an index into `Case.nodes`. In an `Event`, it counts from the node that runs the group.
    """

    node: int
    resource: str
    status: Result = Result.SUCCESS

    def __str__(self) -> str:
        return f"{self.resource}@+{self.node}={self.status.name}"


class Fault(Struct, frozen=True):
    """The result of the first `times` calls of an operation. Afterward the monitor returns `status`, if that is set."""

    node: str
    resource: str
    operation: Operation
    result: Result
    times: int = 1
    status: Result | None = None

    def __str__(self) -> str:
        times = "always" if self.times == ALWAYS else f"{self.times}x"
        status = "" if self.status is None else f" leaving {self.status.name}"
        return f"{self.operation} {self.resource}@{self.node}={self.result.name} {times}{status}"


class EventKind(StrEnum):
    CHANGE = "change"  # the states change without the cluster's knowledge
    GLITCH = "glitch"  # likewise, but only for one monitor
    MAINTENANCE = "maintenance"  # the owner's states change during a maintenance
    ADD = "add"  # the resource of the states, which the group lacked until now, is added
    REMOVE = "remove"
    REORDER = "reorder"  # the resource changes places with the next one
    SET_PARAMETER = "set-parameter"
    SET_TIMEOUT = "set-timeout"  # of the resource's start and stop
    STANDBY = "standby"
    POWER_OFF = "power-off"
    STOP = "stop"  # the operator stops the group


class Event(Struct, frozen=True):
    """Something that happens to a running group. `node` counts from the node that runs it."""

    kind: EventKind
    states: tuple[State, ...] = ()
    node: int = 0
    resource: str = ""  # the one that is removed, reordered or changed

    def __str__(self) -> str:
        return f"{self.kind} {' '.join(map(str, self.states)) or self.resource or f'+{self.node}'}"


class Case(Struct, frozen=True):
    """A cluster with a group that prefers the nodes in order and does not fail back.

    Attributes:
        resources: The group's resources in start order, including those that an event adds.
        initial: What the probes find at boot. Everything else is stopped.
        events: Each happens once the cluster is stable, provided that the group runs.
        dependent: The last of `resources`, which form a second group. It runs with and starts after the first.
    """

    resources: tuple[str, ...] = ("fs", "db")
    node_count: int = 2
    fencing: bool = True
    exclusive: bool = True
    on_fail: OnFail = OnFail.RESTART
    restarts: int = 1
    initial: tuple[State, ...] = ()
    faults: tuple[Fault, ...] = ()
    events: tuple[Event, ...] = ()
    dependent: tuple[str, ...] = ()

    def __str__(self) -> str:
        lines = [
            f"{' '.join(self.resources)}; nodes={self.node_count} fencing={self.fencing} exclusive={self.exclusive} "
            f"on_fail={self.on_fail} restarts={self.restarts}"
        ]
        if self.dependent:
            lines.append(f"  dependent: {' '.join(self.dependent)}")
        for title, items in (("initial:", self.initial), ("faults:", self.faults), ("events:", self.events)):
            if items:
                lines.append(f"  {title:9} {' | '.join(map(str, items))}")
        return "\n".join(lines)

    @property
    def nodes(self) -> tuple[str, ...]:
        return tuple(f"node{number + 1}" for number in range(self.node_count))

    @property
    def resources_at_boot(self) -> tuple[str, ...]:
        added = {state.resource for event in self.events if event.kind is EventKind.ADD for state in event.states}
        return tuple(resource for resource in self.resources if resource not in added)


def draw_case(seed: int) -> Case:
    if RandomStream(seed, "differential-kind").chance(DEPENDENT_PROBABILITY):
        return draw_dependent_case(seed)
    case = _Generator(seed).draw_case()
    rng = RandomStream(seed, "differential-edit")  # a stream of its own leaves the rest of the case as it is
    return _insert_edit(case, rng) if rng.chance(EDIT_PROBABILITY) else case


def draw_dependent_case(seed: int) -> Case:
    """Draw a case with two groups. The first has the storage, and no service fails often enough to leave its node."""
    rng = RandomStream(seed, "differential-dependent")

    def draw_event() -> Event:
        service = rng.choice(SERVICES)
        status = rng.choice((Result.NOT_RUNNING, Result.ERR_GENERIC))
        return rng.weighted_choice(
            [
                (Event(EventKind.CHANGE, (State(0, service, status),)), 3),
                (Event(EventKind.SET_PARAMETER, resource=service), 2),
                (Event(EventKind.STANDBY), 3),
                (Event(EventKind.POWER_OFF), 1),
                (Event(EventKind.STOP), 1),
            ]
        )

    failed_stop = Fault("node1", rng.choice(SERVICES), Operation.STOP, Result.TIMEOUT, rng.choice((1, ALWAYS)))
    return Case(
        SERVICES,
        node_count=rng.choice((2, 3)),
        fencing=rng.chance(0.65),
        restarts=3,
        faults=(failed_stop,) if rng.chance(0.4) else (),
        events=tuple(draw_event() for _ in range(rng.choice((1, 2, 3)))),
        dependent=SERVICES[rng.choice((1, 2)) :],
    )


def _insert_edit(case: Case, rng: RandomStream) -> Case:
    """Insert an edit among the events, at a point where the group has all its services. It keeps at least one."""
    resources = list(case.resources)
    services = [resource for resource in resources if resource in SERVICES]
    edits = [
        (Event(EventKind.SET_PARAMETER, resource=rng.choice(services)), 3),
        (Event(EventKind.SET_TIMEOUT, resource=rng.choice(services)), 1),
    ]
    if len(resources) > 1:
        removable = [resource for resource in resources if services != [resource]]
        edits.append((Event(EventKind.REMOVE, resource=rng.choice(removable)), 3))
        edits.append((Event(EventKind.REORDER, resource=rng.choice(resources[:-1])), 2))
    absent = [resource for resource in (ADDRESS, NOTIFIER) if resource not in resources]
    edits += [(Event(EventKind.ADD, (State(0, resource, Result.NOT_RUNNING),)), 1) for resource in absent]
    edit = rng.weighted_choice(edits)
    for added in edit.states:
        resources.insert(rng.choice(range(len(resources) + 1)), added.resource)
    events = list(case.events)
    earliest = sum(event.kind is EventKind.ADD for event in events)
    events.insert(rng.choice(range(earliest, len(events) + 1)), edit)
    return replace(case, resources=tuple(resources), events=tuple(events))


def _remove_second_copies(case: Case) -> Case:
    """Adapt a case to a non-exclusive group.

    Its copies may overlap, for which Pacemaker has no equivalent. What runs at boot has no lease, so the address is
    removed, and with three nodes the services are stopped before there is a quorum.
    """
    leased = case.resources if case.node_count > 2 else (ADDRESS,)
    local = [state for state in case.initial if state.node == 0]
    return replace(
        case,
        initial=tuple(state for state in local if not (state.status.is_running and state.resource in leased)),
        events=tuple(event for event in case.events if not any(state.node for state in event.states)),
    )


class _Generator:
    def __init__(self, seed: int) -> None:
        self._rng = rng = RandomStream(seed, "differential")
        self._node_count = rng.choice((2, 3))
        self._services = list(SERVICES[: rng.choice((1, 2, 2, 3, 3))])
        self._resources = list(self._services)
        for resource, probability in ((ADDRESS, 0.5), (NOTIFIER, 0.15)):
            if rng.chance(probability):
                self._resources.insert(rng.choice(range(len(self._resources) + 1)), resource)

    def draw_case(self) -> Case:
        rng = self._rng
        events = [self._draw_event() for _ in range(rng.choice((0, 1, 1, 2, 2, 3)))]
        nodes = {self._draw_node() for _ in range(rng.choice((1, 1, 2)))}
        initial = self._draw_states(nodes) if rng.chance(0.4) or not events else ()
        if len(self._services) > 1 and rng.chance(0.1):
            added = rng.choice(self._services)
            events.insert(0, Event(EventKind.ADD, (State(self._draw_node(), added, self._draw_status(added)),)))
            initial = tuple(state for state in initial if state.resource != added)
        faults = [self._draw_fault() for _ in range(rng.choice((0, 1, 1, 2, 3)))]
        case = Case(
            resources=tuple(self._resources),
            node_count=self._node_count,
            fencing=rng.chance(0.65),
            exclusive=rng.chance(0.85),
            on_fail=rng.weighted_choice([(OnFail.RESTART, 8), (OnFail.MOVE, 1), (OnFail.IGNORE, 1)]),
            restarts=rng.choice((0, 1, 1, 3)),
            initial=initial,
            faults=tuple({(fault.node, fault.resource, fault.operation): fault for fault in faults}.values()),
            events=tuple(events),
        )
        return case if case.exclusive else _remove_second_copies(case)

    def _draw_node(self) -> int:
        nodes: list[int] = [0, *range(self._node_count)]  # the first usually runs the group
        return self._rng.choice(nodes)

    def _draw_error(self) -> Result:
        return self._rng.choice((*ERRORS, Result.ERR_GENERIC, Result.TIMEOUT))

    def _draw_status(self, resource: str) -> Result:
        if resource in SERVICES and self._rng.chance(0.4):
            return self._draw_error()
        return self._rng.choice((Result.SUCCESS, Result.SUCCESS, Result.NOT_RUNNING))

    def _draw_states(self, nodes: set[int]) -> tuple[State, ...]:
        return tuple(
            State(node, resource, self._draw_status(resource))
            for node in sorted(nodes)
            for resource in self._resources
            if self._rng.chance(0.6)
        )

    def _draw_fault(self) -> Fault:
        rng = self._rng
        node = f"node{self._draw_node() + 1}"
        resource = rng.choice([resource for resource in self._resources if resource != ADDRESS])
        if resource == NOTIFIER:  # its state changes even if the mail cannot be sent
            operation, state = rng.choice(((Operation.START, Result.SUCCESS), (Operation.STOP, Result.NOT_RUNNING)))
            return Fault(node, resource, operation, self._draw_error(), ALWAYS, state)
        if rng.chance(0.55):
            status = rng.choice((None, None, Result.NOT_RUNNING))
            return Fault(node, resource, Operation.STOP, self._draw_error(), rng.choice((1, ALWAYS, ALWAYS)), status)
        if rng.chance(0.2):
            return Fault(node, resource, Operation.START, Result.SUCCESS, status=Result.NOT_RUNNING)
        return Fault(node, resource, Operation.START, self._draw_error(), status=rng.choice((None, Result.SUCCESS)))

    def _draw_event(self) -> Event:
        rng = self._rng
        service = rng.choice(self._services)
        standby = rng.choice(range(1, self._node_count))
        crashed = rng.choice([resource for resource in self._resources if resource != NOTIFIER])
        glitch = rng.choice((self._draw_error(), Result.TIMEOUT, *UNOBSERVABLE))
        return rng.weighted_choice(
            [
                (Event(EventKind.CHANGE, (State(0, service, self._draw_error()),)), 4),
                (Event(EventKind.CHANGE, (State(0, crashed, Result.NOT_RUNNING),)), 2),
                (Event(EventKind.CHANGE, (State(standby, service, self._draw_status(service)),)), 2),
                (Event(EventKind.GLITCH, (State(0, service, glitch),)), 1),
                (Event(EventKind.MAINTENANCE, self._draw_states({0})), 2),
                (Event(EventKind.STANDBY, node=self._draw_node()), 3),
                (Event(EventKind.POWER_OFF, node=self._draw_node()), 1.5),
                (Event(EventKind.STOP), 0.7),
            ]
        )
