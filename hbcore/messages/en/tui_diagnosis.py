"""Messages of the TUI's doctor and report pages."""

from __future__ import annotations

from hbcore.messages.plural import Plural

MESSAGES: dict[str, str] = {
    "tui-doctor-examining": "examining {nodes}",
    "tui-doctor-comparing": "comparing the nodes",
    "tui-doctor-examined": Plural("{count} node examined at {time}", "{count} nodes examined at {time}"),
    "tui-doctor-errors": Plural("{count} error", "{count} errors"),
    "tui-doctor-warnings": Plural("{count} warning", "{count} warnings"),
    "tui-doctor-notes": Plural("{count} note", "{count} notes"),
    "tui-doctor-no-problems": "no problems found",
    "tui-doctor-no-findings": "No findings.",
    "tui-doctor-failed": "the nodes could not be examined",
    "tui-doctor-no-route": "the TUI has no connection to {node}",
    "tui-report-loading": "Reading the history of all nodes.",
    "tui-report-incomplete": "history incomplete",
    "tui-report-summary": "Summary",
    "tui-report-all-groups": "all groups",
    "tui-report-outages": Plural("{count} outage", "{count} outages"),
    "tui-report-ongoing": "still down",
    "tui-report-unconfirmed": "may be down",
    "tui-report-split-brain": "split brain",
    "tui-report-cause-node-lost": "node lost",
    "tui-report-cause-failure": "failure",
    "tui-report-cause-move": "move",
    "tui-report-cause-restart": "restart",
    "tui-report-cause-stop": "stop",
}
