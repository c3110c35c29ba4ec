"""One voter and one node that wants a group: everything that can happen between them, and the rules that keep it safe.

Two majorities share a voter. So there are never two owners in a cluster of any size, if no voter gives its vote to
another node while the first one still counts it. That is searched here, breadth first: messages are lost, late and out
of order, and both sides restart at any time. Rules are left out by name, to see what each is good for.

Owns the two models of decision 0021. Must not know the engine: the simulator plays that.
"""

from __future__ import annotations

from collections import deque
from collections.abc import Callable, Collection, Iterator
from typing import NamedTuple, TypeVar

LEASE, TICKET, DEADTIME = 3, 1, 4  # ticks
OLD = LEASE + 1  # an age that proves nothing
WIRE = 2  # heartbeats on their way, at most, in each direction
LIVES = 2  # restarts of the node
NOBODY, NODE, ANOTHER = range(3)  # whom the voter votes for

State = TypeVar("State")
Moves = Callable[[State], Iterator[tuple[str, State]]]


def search(start: State, moves: Moves[State], wrong: Callable[[State], bool]) -> tuple[int, list[str]]:
    """How many states there are, and the shortest way to a wrong one, [] where there is none."""
    came: dict[State, tuple[State, str] | None] = {start: None}
    queue = deque([start])
    while queue:
        state = queue.popleft()
        for name, new in moves(state):
            if new in came:
                continue
            came[new] = (state, name)
            if wrong(new):
                return len(came), _way(came, new)
            queue.append(new)
    return len(came), []


def _way(came: dict[State, tuple[State, str] | None], state: State) -> list[str]:
    names: list[str] = []
    while (before := came[state]) is not None:
        state, name = before
        names.insert(0, name)
    return names


def _without(sent: tuple[tuple[int, ...], ...], number: int) -> tuple[tuple[int, ...], ...]:
    return sent[:number] + sent[number + 1 :]


# -- a light group: a vote ends by time --------------------------------------------------------------------------------


class Light(NamedTuple):
    """`wants`: the node votes for itself. `counts`: so long it still counts the voter's vote, its ticket included.

    Of the voter: its `vote`; `silent`, how long it has not heard the node; `sent`, how long ago the node sent the
    newest heartbeat it has, and `said`, whether it wanted the group then; `mute`, so long it gives no vote after it
    restarted.
    `up`: heartbeats of the node (age, wants). `down`: of the voter (it votes for the node, age of the one it echoes).
    """

    wants: int = 0
    counts: int = 0
    vote: int = NOBODY
    silent: int = DEADTIME
    sent: int = OLD
    said: int = 0
    mute: int = 0
    up: tuple[tuple[int, ...], ...] = ()
    down: tuple[tuple[int, ...], ...] = ()


LIGHT_RULES = {
    "promise": "a vote stays until the node was silent for a deadtime, or says that it does not want it",
    "mute": "a voter that restarts gives no vote for a deadtime",
    "since": "a node counts no echo of a heartbeat from before its present claim",
    "sending": "the age of an echo is reckoned from when its heartbeat was sent",
    "order": "an older heartbeat is not believed after a newer one",
    "look": "a node that restarts stops what it finds, before it says that it does not want it",
    "stop first": "a node stops the group before it says that it does not want it",
}


def light(left_out: Collection[str] = (), deadtime: int = DEADTIME) -> tuple[int, list[str]]:
    """`left_out`: of LIGHT_RULES."""

    def moves(s: Light) -> Iterator[tuple[str, Light]]:
        yield "time passes", s._replace(
            counts=max(0, s.counts - 1), silent=min(s.silent + 1, deadtime), sent=min(s.sent + 1, OLD),
            mute=max(0, s.mute - 1), up=tuple((min(age + 1, OLD), wants) for age, wants in s.up),
            down=tuple((mine, min(age + 1, OLD)) for mine, age in s.down),
        )  # fmt: skip
        if s.wants:
            yield "the node gives up", s._replace(wants=0, counts=s.counts if "stop first" in left_out else 0)
        elif "since" in left_out:
            yield "the node claims", s._replace(wants=1)
        else:
            up, down = tuple((OLD, wants) for _, wants in s.up), tuple((mine, OLD) for mine, _ in s.down)
            yield "the node claims", s._replace(wants=1, sent=OLD, up=up, down=down)
        yield "the node restarts", s._replace(wants=0, counts=s.counts if "look" in left_out else 0, down=())
        if len(s.up) < WIRE:
            yield "the node sends", s._replace(up=(*s.up, (0, s.wants)))
        if len(s.down) < WIRE:
            yield "the voter sends", s._replace(down=(*s.down, (int(s.vote == NODE), s.sent)))
        bound = s.said and s.silent < deadtime and "promise" not in left_out
        if s.vote == ANOTHER or (s.vote == NODE and not bound):
            yield "the voter takes its vote back", s._replace(vote=NOBODY)
        if s.vote == NOBODY and not s.mute:
            yield "the voter votes for another one", s._replace(vote=ANOTHER)
            if s.said and s.silent < deadtime:
                yield "the voter votes for the node", s._replace(vote=NODE)
        mute = 0 if "mute" in left_out else deadtime
        yield "the voter restarts", s._replace(vote=NOBODY, silent=deadtime, sent=OLD, said=0, mute=mute, up=())
        for number, (age, wants) in enumerate(s.up):
            yield "a heartbeat is lost", s._replace(up=_without(s.up, number))
            rest = _without(s.up, number) if "order" in left_out else s.up[number + 1 :]
            yield "the voter hears the node", s._replace(silent=0, sent=age, said=wants, up=rest)
        for number, (mine, echo) in enumerate(s.down):
            yield "a heartbeat is lost", s._replace(down=_without(s.down, number))
            age = 0 if "sending" in left_out and echo < OLD else echo
            counts = LEASE - age + TICKET if mine and s.wants and age < LEASE else 0
            yield "the node hears the voter", s._replace(counts=max(s.counts, counts), down=s.down[number + 1 :])

    return search(Light(), moves, lambda s: s.counts > 0 and s.vote == ANOTHER)


# -- a heavy group: a vote ends by word or by proof --------------------------------------------------------------------


class Heavy(NamedTuple):
    """Without time. Of the node: whether it is `on`, its `life`, whether it `wants` the group, and `runs` it.

    Of the voter, on its disk: its `vote`, and the newest life it was `given` to. In its memory: what the node `said`
    (None: nothing yet), in which life, and whether that was of its `present` claim. `off`: the newest life that was
    proved to be over. `up`: (life, wants, of the present claim). `down`: (it votes for the node, it echoes the present
    claim).
    """

    on: int = 1
    life: int = 0
    wants: int = 0
    runs: int = 0
    vote: int = NOBODY
    given: int = 0
    said: int | None = None
    said_in: int = 0
    present: int = 0
    off: int = -1
    up: tuple[tuple[int, ...], ...] = ()
    down: tuple[tuple[int, ...], ...] = ()


HEAVY_RULES = {
    "for ever": "silence does not end a vote",
    "disk": "a vote is on the disk before anybody hears of it",
    "life": "a proof that the machine is off counts only for the life to which the vote was given",
    **{name: LIGHT_RULES[name] for name in ("since", "look", "stop first")},
}


def heavy(left_out: Collection[str] = ()) -> tuple[int, list[str]]:
    """`left_out`: of HEAVY_RULES."""

    def moves(s: Heavy) -> Iterator[tuple[str, Heavy]]:
        if s.on:
            yield from of_node(s)
        elif s.life < LIVES:
            yield "the node boots", s._replace(on=1, life=s.life + 1, wants=0, runs=0, present=0)
        if len(s.down) < WIRE:
            yield "the voter sends", s._replace(down=(*s.down, (int(s.vote == NODE), s.present)))
        proved = s.off >= (0 if "life" in left_out else s.given)
        if s.vote == ANOTHER or (s.vote == NODE and (s.said == 0 or proved or "for ever" in left_out)):
            yield "the voter takes its vote back", s._replace(vote=NOBODY, given=0)
        if s.vote == NOBODY:
            yield "the voter votes for another one", s._replace(vote=ANOTHER, given=0)
            if s.said:
                yield "the voter votes for the node", s._replace(vote=NODE, given=s.said_in)
        kept = NOBODY if "disk" in left_out else s.vote
        yield "the voter restarts", s._replace(vote=kept, said=None, said_in=0, present=0, up=())
        for number, (life, wants, present) in enumerate(s.up):
            yield "a heartbeat is lost", s._replace(up=_without(s.up, number))
            given = max(s.given, life) if s.vote == NODE and wants else s.given
            yield (
                "the voter hears the node",
                s._replace(given=given, said=wants, said_in=life, present=present, up=s.up[number + 1 :]),
            )
        for number, (mine, present) in enumerate(s.down):
            yield "a heartbeat is lost", s._replace(down=_without(s.down, number))
            runs = int(s.runs or (mine and present and s.wants and s.on))
            yield "the node hears the voter", s._replace(runs=runs, down=s.down[number + 1 :])

    def of_node(s: Heavy) -> Iterator[tuple[str, Heavy]]:
        if s.wants:
            yield "the node gives up", s._replace(wants=0, runs=s.runs if "stop first" in left_out else 0)
        elif "since" in left_out:
            yield "the node claims", s._replace(wants=1)
        else:
            up, down = tuple((life, wants, 0) for life, wants, _ in s.up), tuple((mine, 0) for mine, _ in s.down)
            yield "the node claims", s._replace(wants=1, present=0, up=up, down=down)
        if len(s.up) < WIRE:
            yield "the node sends", s._replace(up=(*s.up, (s.life, s.wants, 1)))
        if s.life < LIVES:
            wants = 0 if "look" in left_out else s.wants
            yield "its daemon restarts", s._replace(life=s.life + 1, wants=wants, present=0, down=())
        yield "the node is switched off", s._replace(on=0, wants=0, runs=0, present=0, off=s.life)

    return search(Heavy(), moves, lambda s: bool(s.runs) and s.vote == ANOTHER)
