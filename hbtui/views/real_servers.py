"""The rows of the page of real servers: pure functions from what the nodes say of their load balancers.

Invariant: the servers are shown as the node has them that balances; where another one sees one otherwise, it is said.
Must not know widgets.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from hbcore.api.schema import LvsDirector, LvsServer, LvsService
from hbcore.messages import format_message
from hbtui.views import formatting
from hbtui.views.glyphs import SERVER, look
from hbtui.views.rows import EMPTY, Cell, Column, Row, View, cell, note_rows
from hbtui.views.sparkline import History, spark

CURVE = 12  # cells
MOST = 1e6  # open connections at the top of the curve's scale
NEVER = float("inf")


def columns(width: int) -> tuple[Column, ...]:
    found = (Column("SERVER", 0), Column("STATE", 8), Column("WEIGHT", 6, right=True), Column("OPEN", 7, right=True))
    curve = (Column("LAST 60 s", CURVE),) if width >= 60 else ()
    return (*found, *curve, Column("SINCE", 6, right=True))


def key_of(service: LvsService, server: LvsServer) -> str:
    """Of its row, and of its curve."""
    return f"server:{service.place} {server.place}"


def rows(directors: Sequence[LvsDirector], view: View, curves: Mapping[str, History], now: float) -> list[Row]:
    """`now`: unix seconds, by the clock of the nodes."""
    return [row for one in leading(directors) for row in _of(one, directors, view, curves, now)]


def leading(directors: Sequence[LvsDirector]) -> list[LvsDirector]:
    """For each file the node that balances by it, else the one that was asked."""
    found: dict[str, LvsDirector] = {}
    for one in directors:
        if one.file not in found or (one.serving and not found[one.file].serving):
            found[one.file] = one
    return list(found.values())


def _of(
    one: LvsDirector, all_: Sequence[LvsDirector], view: View, curves: Mapping[str, History], now: float
) -> Iterator[Row]:
    said = format_message("tui-lvs-serves" if one.serving else "tui-lvs-waits", node=one.node)
    for trouble in one.troubles:
        yield from note_rows(f"why:{one.file}/{trouble.code}", trouble.text, True, view)
    for service in one.services:
        about = "  ".join(filter(None, (service.place, service.title, service.scheduler)))
        yield Row(f"service:{service.place}", (((about, "strong"), (f"  {said}", "muted")),), note=True)
        for server in service.servers:
            key = key_of(service, server)
            yield Row(key, tuple(_cells(server, view, curves.get(key), now)))
            if server.state == "down":
                yield from note_rows(f"why:{key}", server.said, True, view)
            elsewhere = [two for two in all_ if two.file == one.file and two.node != one.node]
            yield from _doubts(key, service, server, elsewhere, view)


def _cells(server: LvsServer, view: View, curve: History | None, now: float) -> Iterator[Cell]:
    shown = look(SERVER, server.state)
    yield ((f"  {view.glyphs[shown.glyph]} ", shown.tone), (server.place, "strong"), (f"  {server.name}", "muted"))
    yield cell(shown.word, shown.tone)
    yield cell(str(server.weight))
    yield cell("-" if server.connections is None else str(server.connections))
    if view.width >= 60:
        yield spark(curve.cells(view.now, CURVE), view.glyphs, NEVER, MOST) if curve else EMPTY
    yield cell(formatting.duration(now - server.since) if server.since else "-", "muted")


def _doubts(
    key: str, service: LvsService, server: LvsServer, elsewhere: Sequence[LvsDirector], view: View
) -> Iterator[Row]:
    """The other directors ask the servers, too: what only one of them reaches is a fault of the network."""
    for other in elsewhere:
        servers = [one for two in other.services if two.place == service.place for one in two.servers]
        found = [one for one in servers if one.place == server.place and one.state != "fallback"]
        if found and {found[0].state, server.state} == {"up", "down"}:
            said = format_message(f"tui-lvs-{found[0].state}-there", node=other.node, said=found[0].said)
            yield from note_rows(f"why:{key}/{other.node}", said, True, view)
