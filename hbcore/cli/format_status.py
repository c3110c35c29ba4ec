"""`python -m hbcore.cli.format_status`: print a status and its latest events in the layout of `hbctl`.

`hbtui --once` runs this helper process, because the TUI may not import the CLI. Standard input is the JSON array
`[status, incidents, events]`; standard output is UTF-8 text.
"""

from __future__ import annotations

import os
import sys

import msgspec

from hbcore.api.analysis.incidents import Incident
from hbcore.api.schema.events import ClusterEvent
from hbcore.api.schema.status import ClusterStatus
from hbcore.cli import render, status_text
from hbcore.messages import i18n


def main() -> None:
    """Format standard input in the language of the environment."""
    i18n.set_language(os.environ)
    request_type = tuple[ClusterStatus, list[Incident], list[ClusterEvent]]
    status, incidents, events = msgspec.json.decode(sys.stdin.buffer.read(), type=request_type)
    lines = status_text.format_status(status, render.Colorizer(sys.stdout), None, incidents=incidents)
    if events:
        node_width = max(len(event.node) for event in events)
        lines += ["", *(render.format_event(event, node_width) for event in events)]
    sys.stdout.buffer.write("\n".join(lines).encode())


if __name__ == "__main__":
    main()
