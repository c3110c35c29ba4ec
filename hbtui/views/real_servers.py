"""Build the rows of the load balancer tab from the directors' reports.

Each server is shown as the active director sees it, with a note if another director disagrees.
"""

from __future__ import annotations

from collections.abc import Iterator, Mapping, Sequence

from hbcore.api.schema.lvs import LvsDirector, LvsServer, LvsService
from hbcore.messages import format_message
from hbtui.data.latency_history import SampleSeries
from hbtui.views import formatting
from hbtui.views.glyphs import SERVER_STYLES, get_state_style
from hbtui.views.rows import EMPTY_CELL, Cell, Column, Row, ViewContext, cell, note_rows
from hbtui.views.sparkline import render_sparkline

MAX_SERVER_WIDTH = 44  # on a wide terminal, the values stay near their server
SPARKLINE_WIDTH = 12  # cells
SCALE_MAX_CONNECTIONS = 1e6  # open connections at the top of the sparkline's scale
NO_WARN_THRESHOLD = float("inf")


def build_columns(width: int) -> tuple[Column, ...]:
    columns = (
        Column("SERVER", MAX_SERVER_WIDTH if width >= 100 else 0),
        Column("STATE", 8),
        Column("WEIGHT", 6, align_right=True),
        Column("CONNS", 7, align_right=True),
    )
    sparkline_column = (Column("LAST 60 s", SPARKLINE_WIDTH, align_right=True),) if width >= 60 else ()
    return (*columns, *sparkline_column, Column("SINCE", 6, align_right=True))


def server_key(service: LvsService, server: LvsServer) -> str:
    """Return the key of a real server's row and of its sample series."""
    return f"server:{service.endpoint} {server.endpoint}"


def placeholder_key(service: LvsService) -> str:
    """Return the key of the row that stands in for the servers of an empty service, so that it can be selected."""
    return f"empty:{service.endpoint}"


def build_rows(
    directors: Sequence[LvsDirector], view: ViewContext, series_by_key: Mapping[str, SampleSeries], now: float
) -> list[Row]:
    """Return the rows of all virtual services and their real servers.

    Args:
        directors: The reports from all nodes.
        view: The rendering context.
        series_by_key: Recent counts of open connections, by `server_key`.
        now: The current time on the nodes' clock, in Unix seconds.
    """
    return [
        row
        for director in primary_directors(directors)
        for row in _director_rows(director, directors, view, series_by_key, now)
    ]


def primary_directors(directors: Sequence[LvsDirector]) -> list[LvsDirector]:
    """Return one load balancer report per configuration file, preferably from the node that is balancing.

    If no node is, the first report is used, which comes from the connected node.
    """
    by_file: dict[str, LvsDirector] = {}
    for director in directors:
        if director.file not in by_file or (director.serving and not by_file[director.file].serving):
            by_file[director.file] = director
    return list(by_file.values())


def _director_rows(
    director: LvsDirector,
    directors: Sequence[LvsDirector],
    view: ViewContext,
    series_by_key: Mapping[str, SampleSeries],
    now: float,
) -> Iterator[Row]:
    role_text = format_message("tui-lvs-active" if director.serving else "tui-lvs-standby", node=director.node)
    for problem in director.errors:
        yield from note_rows(f"why:{director.file}/{problem.code}", problem.text, True, view)
    for service in director.services:
        title = "  ".join(filter(None, (service.endpoint, service.title, service.scheduler)))
        yield Row(f"service:{service.endpoint}", (((title, "strong"), (f"  {role_text}", "muted")),), is_note=True)
        if not service.servers:
            blanks = (EMPTY_CELL,) * (len(build_columns(view.width)) - 1)
            yield Row(placeholder_key(service), (cell(f"  {format_message('tui-lvs-no-servers')}", "muted"), *blanks))
        for server in service.servers:
            key = server_key(service, server)
            yield Row(key, tuple(_server_cells(server, view, series_by_key.get(key), now)))
            if server.state == "down":
                yield from note_rows(f"why:{key}", server.detail, True, view)
            peers = [peer for peer in directors if peer.file == director.file and peer.node != director.node]
            yield from _disagreement_rows(key, service, server, peers, view)


def _server_cells(server: LvsServer, view: ViewContext, series: SampleSeries | None, now: float) -> Iterator[Cell]:
    style = get_state_style(SERVER_STYLES, server.state)
    yield ((f"  {view.glyphs[style.glyph]} ", style.tone), (server.endpoint, "strong"), (f"  {server.name}", "muted"))
    yield cell(style.label, style.tone)
    yield cell(str(server.weight))
    yield cell("-" if server.connections is None else str(server.connections))
    if view.width >= 60:
        yield (
            render_sparkline(
                series.recent(view.now, SPARKLINE_WIDTH), view.glyphs, NO_WARN_THRESHOLD, SCALE_MAX_CONNECTIONS
            )
            if series
            else EMPTY_CELL
        )
    yield cell(formatting.format_duration(now - server.since) if server.since else "-", "muted")


def _disagreement_rows(
    key: str, service: LvsService, server: LvsServer, peers: Sequence[LvsDirector], view: ViewContext
) -> Iterator[Row]:
    """Yield a note for each peer director whose health check of the server has the opposite result.

    A server that only some directors can reach indicates a network fault.
    """
    for peer in peers:
        servers = [
            peer_server
            for peer_service in peer.services
            if peer_service.endpoint == service.endpoint
            for peer_server in peer_service.servers
        ]
        matches = [
            peer_server
            for peer_server in servers
            if peer_server.endpoint == server.endpoint and peer_server.state != "fallback"
        ]
        if matches and {matches[0].state, server.state} == {"up", "down"}:
            text = format_message(f"tui-lvs-{matches[0].state}-from-peer", node=peer.node, reason=matches[0].detail)
            yield from note_rows(f"why:{key}/{peer.node}", text, True, view)
