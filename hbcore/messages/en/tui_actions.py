"""Messages of the TUI's actions, help and confirmation dialog."""

from __future__ import annotations

from hbcore.messages.plural import Plural

MESSAGES: dict[str, str] = {
    # The confirmation dialog
    "tui-confirm-title": "{title}?",
    "tui-title-maintenance-on": "Start maintenance of {subject}",
    "tui-title-maintenance-off": "End maintenance of {subject}",
    "tui-whole-cluster": "the cluster",
    "tui-downtime": "about {time}; open connections are reset",
    "tui-downtime-none": "none",
    "tui-downtime-stopped": "until it is started again",
    "tui-downtime-unknown": "yes, of unknown duration; open connections are reset",
    "tui-move-order": "stop {stops} on {source}, then start {starts} on {destination}",
    "tui-plan-more": Plural("{lines} more line; d shows all", "{lines} more lines; d shows all", by="lines"),
    "tui-plan-other-node": "Now connected through {node}. Review the plan again.",
    "tui-plan-running": "Running for {elapsed}; it continues if you close this dialog.",
    "tui-scope-all": "all",
    "tui-scope-local": "local",
    "tui-scope-foreign": "foreign",
    "tui-scope-failback": "failback",
    "tui-stay-until-moved": "until I move it",
    "tui-stay-until-cleared": "until I clear it",
    "tui-stay-for": "for",
    "tui-undo-left": "Undo the rest ({left} left)",
}
