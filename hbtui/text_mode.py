"""Print the cluster status once, as text or JSON: for --once, --json, and when there is no terminal.

The text is the same as that of `hbctl status`, and never contains escape sequences. This module does not import
Textual.
"""

from __future__ import annotations

import asyncio
import subprocess
import sys
from collections.abc import Sequence
from functools import partial

import msgspec

from hbcore import python_argv
from hbcore.api.client.public import (
    INCONCLUSIVE_ERRORS,
    ApiClient,
    ControlError,
    Incident,
    build_status_document,
    evaluate_health,
    fetch_cluster_view,
    fetch_incident_events,
    list_incidents,
    query_node,
)
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import ClusterStatus
from hbcore.messages import format_message
from hbcore.messages.i18n import _
from hbtui.state.model import TOOL_NAME

EXIT_CODES = {"ok": 0, "warning": 1, "critical": 2, "unknown": 3}
MAX_EVENTS = 8


def format_report(status: ClusterStatus, incidents: Sequence[Incident], events: Sequence[ClusterEvent]) -> str:
    """Format the status and events as `hbctl` does, in a helper process because the TUI may not import the CLI."""
    request = msgspec.json.encode((status, incidents, events))
    argv = python_argv("hbcore.cli.format_status")
    return subprocess.run(argv, input=request, stdout=subprocess.PIPE, check=True).stdout.decode()


async def _fetch_status(targets: Sequence[str]) -> tuple[ClusterStatus, list[Incident], list[ClusterEvent]]:
    """Return the status, incidents and recent events from the first target that responds.

    Each failure is printed to stderr.

    Raises:
        ControlError: No target responded. This is the first target's error.
    """

    async def fetch(target: str, client: ApiClient) -> tuple[ClusterStatus, list[Incident], list[ClusterEvent]]:
        status = await fetch_cluster_view(client, target, TOOL_NAME)
        events = await fetch_incident_events(client, status)
        return status, list_incidents(status, events), events[-MAX_EVENTS:]

    first_error: ControlError | None = None
    for target in targets:
        try:
            return await query_node(partial(fetch, target), target or None, tool=TOOL_NAME, may_log_in=True)
        except ControlError as error:
            first_error = first_error or error
            print(format_message("tui-unreachable", target=target or _("local"), reason=error), file=sys.stderr)
    assert first_error is not None, "there is at least one target"
    raise first_error


def run(targets: Sequence[str], as_json: bool) -> int:
    """Print the status and return the exit status: 0 ok, 1 warning, 2 critical or no daemon, 3 unknown."""
    try:
        status, incidents, events = asyncio.run(_fetch_status(targets))
    except ControlError as error:
        return EXIT_CODES["unknown" if error.code in INCONCLUSIVE_ERRORS else "critical"]
    if as_json:
        document = msgspec.json.encode(build_status_document(status, incidents))
        text = msgspec.json.format(document, indent=2).decode()
    else:
        text = format_report(status, incidents, events)
    sys.stdout.write(text + "\n")
    return EXIT_CODES[evaluate_health(status).state]
