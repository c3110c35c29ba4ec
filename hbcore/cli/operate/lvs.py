"""`hbctl lb status`: show the load balancers, as reported by each node."""

from __future__ import annotations

import sys
import time
from collections.abc import Iterator, Sequence

from hbcore.api.schema.lvs import LvsDirector, LvsServer, LvsService
from hbcore.cli.command import Invocation, command
from hbcore.cli.output import EXIT_FAILURE, EXIT_OK, print_json, print_lines
from hbcore.cli.render import Colorizer, StateLabel, format_duration, format_titled_table
from hbcore.messages import format_message
from hbcore.messages.i18n import _


@command
def status(invocation: Invocation) -> int:
    """Print each director's services and real servers. It fails if there is no director."""
    directors = invocation.query_api(lambda client: client.get_directors())
    if invocation.json:
        print_json(directors)
    else:
        print_lines(
            [line for director in directors for line in format_director(director, Colorizer(sys.stdout), time.time())]
            or [format_message("lvs-none")]
        )
    return EXIT_OK if directors else EXIT_FAILURE


def format_director(director: LvsDirector, colorize: Colorizer, now: float) -> Iterator[str]:
    """Yield a director's state, problems, services and real servers. `now` is in Unix seconds."""
    code = "lvs-active" if director.serving else "lvs-standby"
    if any(error.code == "director-timeout" for error in director.errors):
        code = "lvs-state-unknown"
    yield format_message(code, node=director.node, file=director.file)
    yield from (f"  {problem.text}" for problem in director.errors)
    titles = _("SERVER"), _("NAME"), _("STATE"), _("WEIGHT"), _("CONNECTIONS"), _("SINCE"), _("DETAIL")
    for service in director.services:
        yield f"  {_format_service_title(service)}"
        rows = [_build_server_row(server, now) for server in service.servers]
        yield from format_titled_table(titles, rows, colorize, "    ")


def _format_service_title(service: LvsService) -> str:
    return "  ".join(filter(None, (service.endpoint, service.title, service.scheduler)))


def _build_server_row(server: LvsServer, now: float) -> Sequence[str]:
    return (
        server.endpoint,
        server.name,
        StateLabel(server.state),
        str(server.weight),
        "" if server.connections is None else str(server.connections),
        format_duration(now - server.since) if server.since else "",
        server.detail,
    )
