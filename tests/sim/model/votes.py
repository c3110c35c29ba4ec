"""Model-check the voting rules of docs/design/quorum.md#votes with one voter and one node that requests a group.

Any two majorities share a voter. A cluster of any size therefore never has two owners, provided that no voter grants
its vote to another node while the first one still counts it. A breadth-first search checks this property. Messages can
be lost, delayed and reordered, and both sides can restart at any time. Rules can be omitted by name, to show that each
one is necessary.

These abstract models do not use the engine, which the simulator tests.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection, Iterator
from typing import NamedTuple, TypeVar

LEASE_TICKS, TOKEN_TICKS, DEAD_TICKS = 3, 1, 4
STALE = LEASE_TICKS + 1  # an echo of this age cannot renew a lease
MAX_IN_FLIGHT = 2  # heartbeats in each direction
MAX_RESTARTS = 2  # of the node
NOBODY, NODE, ANOTHER = range(3)  # the holder of the vote

State = TypeVar("State")
Transitions = Callable[[State], Iterator[tuple[str, State]]]


def search(start: State, transitions: Transitions[State], is_unsafe: Callable[[State], bool]) -> tuple[int, list[str]]:
    """Return the number of states visited and the shortest path to an unsafe state, or [] if there is none."""
    parents: dict[State, tuple[State, str] | None] = {start: None}
    queue = deque([start])
    while queue:
        state = queue.popleft()
        for name, successor in transitions(state):
            if successor in parents:
                continue
            parents[successor] = (state, name)
            if is_unsafe(successor):
                return len(parents), _trace_path(parents, successor)
            queue.append(successor)
    return len(parents), []


def _trace_path(parents: dict[State, tuple[State, str] | None], state: State) -> list[str]:
    names: list[str] = []
    while (parent := parents[state]) is not None:
        state, name = parent
        names.insert(0, name)
    return names


def _drop_message(in_flight: tuple[tuple[int, ...], ...], index: int) -> tuple[tuple[int, ...], ...]:
    return in_flight[:index] + in_flight[index + 1 :]


# -- Non-exclusive groups: a vote expires ------------------------------------------------------------------------------


class NonExclusiveState(NamedTuple):
    """A state of the model for non-exclusive groups. Times are in ticks.

    Attributes:
        wants: Whether the node votes for itself.
        valid_for: How long the node still counts the voter's vote, including the renewal token.
        vote: The holder of the voter's vote.
        silent: The time since the voter last heard the node.
        heard_age: The time since the node sent the latest heartbeat that the voter has received.
        requested: Whether the node requested the group in that heartbeat.
        abstain: How long the voter still abstains after a restart.
        up: The node's heartbeats in flight, as (age, wants).
        down: The voter's heartbeats in flight, as (vote granted, age of the echoed heartbeat).
    """

    wants: int = 0
    valid_for: int = 0
    vote: int = NOBODY
    silent: int = DEAD_TICKS
    heard_age: int = STALE
    requested: int = 0
    abstain: int = 0
    up: tuple[tuple[int, ...], ...] = ()
    down: tuple[tuple[int, ...], ...] = ()


NON_EXCLUSIVE_RULES = {
    "promise": "a vote stays until the node was silent for a deadtime, or says that it does not want it",
    "mute": "a voter that restarts gives no vote for a deadtime",
    "since": "a node counts no echo of a heartbeat from before its present claim",
    "sending": "the age of an echo is reckoned from when its heartbeat was sent",
    "order": "an older heartbeat is not believed after a newer one",
    "look": "a node that restarts stops what it finds, before it says that it does not want it",
    "stop first": "a node stops the group before it says that it does not want it",
}


def check_non_exclusive(omitted: Collection[str] = (), deadtime: int = DEAD_TICKS) -> tuple[int, list[str]]:
    """Search the model for non-exclusive groups without the `omitted` keys of `NON_EXCLUSIVE_RULES`; see `search`."""

    def transitions(s: NonExclusiveState) -> Iterator[tuple[str, NonExclusiveState]]:
        yield (
            "time passes",
            s._replace(
                valid_for=max(0, s.valid_for - 1),
                silent=min(s.silent + 1, deadtime),
                heard_age=min(s.heard_age + 1, STALE),
                abstain=max(0, s.abstain - 1),
                up=tuple((min(age + 1, STALE), wants) for age, wants in s.up),
                down=tuple((granted, min(age + 1, STALE)) for granted, age in s.down),
            ),
        )
        if s.wants:
            yield "the node gives up", s._replace(wants=0, valid_for=s.valid_for if "stop first" in omitted else 0)
        elif "since" in omitted:
            yield "the node claims", s._replace(wants=1)
        else:
            up, down = tuple((STALE, wants) for _, wants in s.up), tuple((granted, STALE) for granted, _ in s.down)
            yield "the node claims", s._replace(wants=1, heard_age=STALE, up=up, down=down)
        yield "the node restarts", s._replace(wants=0, valid_for=s.valid_for if "look" in omitted else 0, down=())
        if len(s.up) < MAX_IN_FLIGHT:
            yield "the node sends", s._replace(up=(*s.up, (0, s.wants)))
        if len(s.down) < MAX_IN_FLIGHT:
            yield "the voter sends", s._replace(down=(*s.down, (int(s.vote == NODE), s.heard_age)))
        promised = s.requested and s.silent < deadtime and "promise" not in omitted
        if s.vote == ANOTHER or (s.vote == NODE and not promised):
            yield "the voter takes its vote back", s._replace(vote=NOBODY)
        if s.vote == NOBODY and not s.abstain:
            yield "the voter votes for another one", s._replace(vote=ANOTHER)
            if s.requested and s.silent < deadtime:
                yield "the voter votes for the node", s._replace(vote=NODE)
        abstain = 0 if "mute" in omitted else deadtime
        yield (
            "the voter restarts",
            s._replace(vote=NOBODY, silent=deadtime, heard_age=STALE, requested=0, abstain=abstain, up=()),
        )
        for index, (age, wants) in enumerate(s.up):
            yield "a heartbeat is lost", s._replace(up=_drop_message(s.up, index))
            rest = _drop_message(s.up, index) if "order" in omitted else s.up[index + 1 :]
            yield "the voter hears the node", s._replace(silent=0, heard_age=age, requested=wants, up=rest)
        for index, (granted, echo) in enumerate(s.down):
            yield "a heartbeat is lost", s._replace(down=_drop_message(s.down, index))
            age = 0 if "sending" in omitted and echo < STALE else echo
            valid_for = LEASE_TICKS - age + TOKEN_TICKS if granted and s.wants and age < LEASE_TICKS else 0
            yield (
                "the node hears the voter",
                s._replace(valid_for=max(s.valid_for, valid_for), down=s.down[index + 1 :]),
            )

    return search(NonExclusiveState(), transitions, lambda s: s.valid_for > 0 and s.vote == ANOTHER)


# -- Exclusive groups: a vote ends with a release or a fence -----------------------------------------------------------


class ExclusiveState(NamedTuple):
    """A state of the model for exclusive groups, which has no time.

    Attributes:
        powered: Whether the node is powered on.
        incarnation: The node's incarnation.
        wants: Whether the node requests the group.
        runs: Whether the node runs the group.
        vote: The holder of the voter's vote. Persistent.
        granted_to: The latest incarnation that the vote was granted to. Persistent.
        requested: Whether the last heartbeat received requested the group; None if there was none since the voter
            started.
        requested_in: The incarnation that sent this heartbeat.
        current: Whether this heartbeat belongs to the node's current claim.
        fenced: The latest incarnation that is confirmed to be powered off, or whose departure was relayed.
        up: The node's heartbeats in flight, as (incarnation, wants, belongs to the current claim).
        down: The voter's heartbeats in flight, as (vote granted, echoes the current claim).
    """

    powered: int = 1
    incarnation: int = 0
    wants: int = 0
    runs: int = 0
    vote: int = NOBODY
    granted_to: int = 0
    requested: int | None = None
    requested_in: int = 0
    current: int = 0
    fenced: int = -1
    up: tuple[tuple[int, ...], ...] = ()
    down: tuple[tuple[int, ...], ...] = ()


EXCLUSIVE_RULES = {
    "for ever": "silence does not end a vote",
    "disk": "a vote is on the disk before anybody hears of it",
    "life": "a proof that the machine is off counts only for the life to which the vote was given",
    **{name: NON_EXCLUSIVE_RULES[name] for name in ("since", "look", "stop first")},
}


def check_exclusive(omitted: Collection[str] = ()) -> tuple[int, list[str]]:
    """Search the model for exclusive groups without the `omitted` keys of `EXCLUSIVE_RULES`; see `search`."""

    def transitions(s: ExclusiveState) -> Iterator[tuple[str, ExclusiveState]]:
        if s.powered:
            yield from node_transitions(s)
        elif s.incarnation < MAX_RESTARTS:
            yield "the node boots", s._replace(powered=1, incarnation=s.incarnation + 1, wants=0, runs=0, current=0)
        if len(s.down) < MAX_IN_FLIGHT:
            yield "the voter sends", s._replace(down=(*s.down, (int(s.vote == NODE), s.current)))
        fenced = s.fenced >= (0 if "life" in omitted else s.granted_to)
        if s.vote == ANOTHER or (s.vote == NODE and (s.requested == 0 or fenced or "for ever" in omitted)):
            yield "the voter takes its vote back", s._replace(vote=NOBODY, granted_to=0)
        if s.vote == NOBODY:
            yield "the voter votes for another one", s._replace(vote=ANOTHER, granted_to=0)
            if s.requested:
                yield "the voter votes for the node", s._replace(vote=NODE, granted_to=s.requested_in)
        stored = NOBODY if "disk" in omitted else s.vote
        yield "the voter restarts", s._replace(vote=stored, requested=None, requested_in=0, current=0, up=())
        for index, (incarnation, wants, current) in enumerate(s.up):
            yield "a heartbeat is lost", s._replace(up=_drop_message(s.up, index))
            granted_to = max(s.granted_to, incarnation) if s.vote == NODE and wants else s.granted_to
            yield (
                "the voter hears the node",
                s._replace(
                    granted_to=granted_to,
                    requested=wants,
                    requested_in=incarnation,
                    current=current,
                    up=s.up[index + 1 :],
                ),
            )
        for index, (granted, current) in enumerate(s.down):
            yield "a heartbeat is lost", s._replace(down=_drop_message(s.down, index))
            runs = int(s.runs or (granted and current and s.wants and s.powered))
            yield "the node hears the voter", s._replace(runs=runs, down=s.down[index + 1 :])

    def node_transitions(s: ExclusiveState) -> Iterator[tuple[str, ExclusiveState]]:
        if s.wants:
            yield "the node gives up", s._replace(wants=0, runs=s.runs if "stop first" in omitted else 0)
        elif "since" in omitted:
            yield "the node claims", s._replace(wants=1)
        else:
            up, down = (
                tuple((incarnation, wants, 0) for incarnation, wants, _ in s.up),
                tuple((granted, 0) for granted, _ in s.down),
            )
            yield "the node claims", s._replace(wants=1, current=0, up=up, down=down)
        if len(s.up) < MAX_IN_FLIGHT:
            yield "the node sends", s._replace(up=(*s.up, (s.incarnation, s.wants, 1)))
        if s.incarnation < MAX_RESTARTS:
            wants = 0 if "look" in omitted else s.wants
            yield "its daemon restarts", s._replace(incarnation=s.incarnation + 1, wants=wants, current=0, down=())
        yield "the node is switched off", s._replace(powered=0, wants=0, runs=0, current=0, fenced=s.incarnation)

    return search(ExclusiveState(), transitions, lambda s: bool(s.runs) and s.vote == ANOTHER)
