"""The past on the screen: one moment of it, from what the node wrote down that the window looks at.

Owns which moment comes before and after another one, and the lines of the timeline. Invariant: the status of a moment
is the node's own of that second; nothing here changes what is live. Must not know widgets.
"""

from __future__ import annotations

from collections.abc import AsyncIterator, Awaitable, Callable, Sequence

from msgspec import Struct
from msgspec.structs import replace

from hbcore.api.client.public import ControlError, replay_records
from hbcore.api.schema import ClusterEvent, ClusterStatus, HistorySegment
from hbcore.messages.time_format import format_time
from hbtui.views import formatting
from hbtui.views.glyphs import EVENT, SEVERITY, Glyphs
from hbtui.views.rows import Cell
from hbtui.views.sparkline import Run

STARTED_S = 10.0  # so long after its first event a daemon writes its first status down
SETTLED_S = 1.5  # so long after an event its status is written down at the latest
SPANS_S = (120.0, 600.0, 3600.0, 6 * 3600.0, 86400.0)  # of the timeline: half of it on either side of the moment
ENOUGH = 8  # events, for which a shorter time is shown
MOST_LINES = 8  # of the timeline
WORSE = ("info", "warning", "error")
GRAVE = WORSE[1:]


class Moment(Struct, frozen=True):
    """`at`: unix seconds. `events`: all that are known around it, in their order."""

    at: float
    status: ClusterStatus
    events: list[ClusterEvent]

    @property
    def before(self) -> list[ClusterEvent]:
        """What had happened by then."""
        return [event for event in self.events if event.at <= self.at]


class Travel:
    """`ask`: for what a node wrote down around a second; "" is the one that the window looks at. `others`: names of
    other nodes, which know what happened while that one was off.
    """

    def __init__(
        self, ask: Callable[[float, str], Awaitable[HistorySegment]], others: Callable[[], Sequence[str]]
    ) -> None:
        self._ask = ask
        self._others = others
        self._kept: dict[str, HistorySegment] = {}
        self._away: set[str] = set()

    def end(self) -> None:
        """Back in the present: what was kept is old by the next journey."""
        self._kept.clear()
        self._away.clear()

    async def to(self, at: float) -> Moment | None:
        """As the window's own node had it; while that was off, as another one did. None: nothing was written down."""
        async for node, past in self._each(at):
            status = _after(past, at)
            if status is not None and await self._was_there(node, past, at):
                return Moment(at, replace(status, at=at), _events(past))
        return None

    async def step(self, at: float, way: int, *, grave: bool = False) -> Moment | None:
        """To the event before `at` (`way` -1) or after it; `grave`: that is a warning or an error. None: no more."""
        found = [await self._next(node, past, at, way, grave=grave) async for node, past in self._each(at)]
        nearest = min((one for one in found if one is not None), key=lambda then: abs(then - at), default=None)
        return await self.to(nearest) if nearest is not None else None

    async def _each(self, at: float) -> AsyncIterator[tuple[str, HistorySegment]]:
        """Each node that answers, with its part around `at`; the window's own first. Raises ControlError for that."""
        for node in ("", *self._others()):
            if node not in self._away:
                try:
                    past = await self._past(node, at)
                except ControlError:
                    if not node:
                        raise
                    self._away.add(node)
                else:
                    yield node, past

    async def _past(self, node: str, at: float) -> HistorySegment:
        """The part around `at`, asked for once."""
        kept = self._kept.get(node)
        if kept is None or not kept.records or not kept.records[0].at <= at < (kept.until or kept.records[-1].at + 1):
            kept = self._kept[node] = await self._ask(at, node)
        return kept

    async def _next(self, node: str, past: HistorySegment, at: float, way: int, *, grave: bool) -> float | None:
        while True:
            begun = past.records[0].at - STARTED_S if past.records else 0.0  # older ones were told a second time
            found = [
                event.at for event in _events(past)
                if begun <= event.at and (event.at - at) * way > 0 and (not grave or event.severity in GRAVE)
            ]  # fmt: skip
            edge = past.until if way > 0 else past.before
            if found or edge is None:
                return min(found, key=lambda then: abs(then - at), default=None)
            past = await self._past(node, edge)

    async def _was_there(self, node: str, past: HistorySegment, at: float) -> bool:
        """Whether hbcored ran there at that moment: at rest it writes nothing down, and neither does it while off."""
        if past.until is None or not past.records or at <= past.records[-1].at + SETTLED_S:
            return True
        following = await self._ask(past.until, node)
        if not following.records:
            return True
        begun = following.records[0].at
        starts = [event.at for event in _events(following) if (event.code, event.node) == ("daemon-started", past.node)]
        return not any(abs(then - begun) < STARTED_S for then in starts)


def _events(past: HistorySegment) -> list[ClusterEvent]:
    found = {(e.node, e.id, e.at): e for record in past.records if (e := record.event) is not None}
    return sorted(found.values(), key=lambda event: event.at)


def _after(past: HistorySegment, at: float) -> ClusterStatus | None:
    """With what an event at that moment did."""
    known = [(r.at, status) for r, status in replay_records(past.records) if status is not None and r.event is None]
    later = [status for then, status in known if at <= then <= at + SETTLED_S]
    earlier = [status for then, status in known if then <= at]
    first = [status for then, status in known[:1] if then - at < STARTED_S]
    return next(iter(later or earlier[-1:] or first), None)


def timeline(moment: Moment, glyphs: Glyphs, width: int) -> list[Cell]:
    """A line for each node with its links, moves and failures, the worst of each cell; `|` is the moment."""
    names = [node.name for node in moment.status.nodes]
    short = formatting.build_short_names(names)
    head = max(len(name) for name in short.values()) + 2
    cells = max(10, width - head - 1)
    near = sorted(abs(event.at - moment.at) * 2 for event in moment.events)
    wanted = near[:ENOUGH][-1] if near else 0.0
    span = next((one for one in SPANS_S if one > wanted), SPANS_S[-1])
    begin = moment.at - span / 2
    seen = [event for event in moment.events if begin <= event.at < begin + span]
    told = sorted(names, key=lambda name: -sum(event.node == name for event in seen))[:MOST_LINES]
    lines: list[Cell] = []
    for name in (name for name in names if name in told):
        marks: list[Run] = [(glyphs.dot, "muted")] * cells
        for event in sorted((e for e in seen if e.node == name), key=lambda e: WORSE.index(e.severity)):
            mark = glyphs[EVENT.get(event.kind, "dot")], SEVERITY[event.severity]
            marks[int((event.at - begin) / span * cells)] = mark
        marks[cells // 2] = (marks[cells // 2][0] if marks[cells // 2][0] != glyphs.dot else glyphs.bar, "alarm")
        lines.append(((f" {short[name]:{head - 1}}", "muted"), *marks))
    left, right = format_time(begin), format_time(begin + span)
    lines.append(((f"{'':{head}}{left}{format_time(moment.at):^{max(8, cells - 16)}}{right}", "muted"),))
    return lines
